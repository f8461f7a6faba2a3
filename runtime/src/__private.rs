//! Plumbing between this project's crates. It is not public API, and can change in any release.

pub use crate::api::tracked_write::{WriteCallback, WriteOutcome, WriteTarget};
pub use crate::controller::context::{context_client, with_context_client};
pub use crate::controller::declarative::{
    Pending, SendRequest, apply_child, delete_children, finish_blocking, prune_children, set_status,
};
pub use crate::controller::failing_keys::{FailingKey, failing_keys};
pub use crate::factory::catch_up::FactoryCatchUp;
pub use crate::manager::lifecycle::before_run;
pub use crate::manager::lifecycle::exploration::{AnyManager, Explored, OnExit, prepare_exploration};

use crate::api::adapter::ClientSettings;
use crate::config::Config;
use crate::factory::FactoryOptions;
use std::any::Any;
use std::sync::Arc;

/// The default settings of a client for this server.
pub fn client_settings(config: &Config) -> ClientSettings {
    ClientSettings { server: config.server.to_string().into(), ..ClientSettings::default() }
}

/// Makes the adapter's client available to the factory's reconcilers.
pub fn with_factory_client(options: FactoryOptions, client: impl Any + Send + Sync) -> FactoryOptions {
    FactoryOptions { client: Some(Arc::new(client)), ..options }
}

/// Lets a client write regardless of the Lease and of the reconcile that it came from.
pub fn remove_fences(settings: &mut ClientSettings) {
    (settings.fences, settings.scope) = Default::default();
}
