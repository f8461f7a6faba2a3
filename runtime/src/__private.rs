//! Plumbing between this project's crates. It is not public API, and can change in any release.

#[cfg(feature = "operator")]
mod operators;

pub use crate::base::observe::panics::PanicSite;
pub use crate::base::sync::stack::{stack_size, stack_size_for_many};
pub use crate::client::api::execution::{CANCEL_POLL, Cancellation};
pub use crate::client::api::plan_hook::PlanSwitch;
pub use crate::client::api::tracked_write::{WriteCallback, WriteOutcome, WriteTarget};
#[cfg(feature = "async")]
pub use crate::client::transport::plain_writes::join_slices;
#[cfg(feature = "async")]
pub use crate::client::transport::send_queue::SendQueue;
pub use crate::client::transport::socket_option::unless_reset;
pub use crate::client::transport::tcp_options::configure_tcp_with_pings;
pub use crate::client::transport::tls::provider::default_crypto_provider;
pub use crate::informers::factory::save::{AfterSave, SaveWait};
pub use crate::informers::factory::waits::{CatchUpWait, SettleWait, SyncWait, Wait, block_on_wait};
pub use crate::informers::handler::with_filter;
pub use crate::informers::informer::condition::ConditionWait;
pub use crate::informers::informer::wakeups::WakerGuard;
pub use crate::informers::kinds::{FollowedCore, Follower, FollowerStep};
pub use crate::informers::workqueue::enqueue::{enqueuing_handler, mapping_handler};
pub use crate::informers::workqueue::testing::AnyQueue;
#[cfg(feature = "operator")]
pub use operators::*;
pub use serde_json::Value as Json;

/// How a large streaming list is read.
pub mod linger {
    pub use crate::client::transport::linger::*;
}

use crate::base::error::Error;
use crate::base::sync::WaitGroup;
use crate::client::api::adapter::ClientSettings;
use crate::client::config::Config;
use crate::informers::events::acked::{ItemSource, Items};
use crate::informers::factory::{FactoryCore, FactoryOptions};
use crate::informers::informer::driver::Drive;
use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

/// The default settings of a client for this server.
pub fn client_settings(config: &Config) -> ClientSettings {
    ClientSettings { server: config.server.to_string().into(), ..ClientSettings::default() }
}

/// Makes the adapter's client available to the factory's reconcilers.
#[cfg(feature = "operator")]
pub fn with_factory_client(options: FactoryOptions, client: impl Any + Send + Sync) -> FactoryOptions {
    FactoryOptions { client: Some(Arc::new(client)), ..options }
}

/// Without reconcilers, nothing needs the client.
#[cfg(not(feature = "operator"))]
pub fn with_factory_client(options: FactoryOptions, _client: impl Any + Send + Sync) -> FactoryOptions {
    options
}

/// Lets a factory that has started run a further driver by itself.
pub fn set_run_driver(factory: &FactoryCore, run: impl Fn(Box<dyn Drive>) + Send + Sync + 'static) {
    factory.registry().set_run_driver(Arc::new(run));
}

/// Records a `start` that may have no informer to take.
pub fn mark_started(factory: &FactoryCore) {
    factory.mark_started();
}

/// The number of open streams of a connection.
pub fn open_streams(streams: &crate::client::transport::stream_limit::Streams) -> usize {
    streams.count()
}

/// True if `pool` has connections, and the runtime that would expire them has not shut down.
#[cfg(feature = "async")]
pub fn is_pool_live<C: Send + 'static>(pool: &crate::adapters::executor::Pool<C>) -> bool {
    pool.has_timer()
}

/// The blocking iterator over `source`.
pub fn items_from_source<T>(source: ItemSource<T>) -> Items<T> {
    Items(source)
}

/// Lets a client write regardless of the Lease and of the reconcile that it came from.
pub fn remove_fences(settings: &mut ClientSettings) {
    (settings.fences, settings.scope) = Default::default();
}

/// The resource that an informer of `spec` reads.
pub fn resource_of<T>(spec: &crate::informers::informer::InformerSpec<T>) -> informer_core::Resource {
    spec.config.reflector.resource.clone()
}

/// Makes late reads of a `RunningInformer`'s cache panic, unless it was stopped. Call it in the drop, before the stop.
pub fn abandon_running_informer(factory: &crate::informers::factory::FactoryCore) {
    factory.abandon(crate::informers::informer::Abandoned::RunningInformer);
}

/// Makes the factory log `warning` when it is asked for an informer of `spec`.
pub fn add_warning<T>(spec: &mut crate::informers::informer::InformerSpec<T>, warning: String) {
    spec.ignored.push(warning);
}

/// Blocks until the wait group of a factory, or of one of its informers, is empty. A timeout names the stuck handlers in the log.
pub fn wait_stopped(factory: &FactoryCore, wait_group: &WaitGroup, timeout: Duration) -> Result<(), Error> {
    wait_group.wait_none(timeout).inspect_err(|_| factory.report_stuck_handlers())
}

/// The panics of reconcilers, predicates, mappers and handlers since the last call, with their texts.
pub fn take_panics(factory: &FactoryCore) -> Vec<(PanicSite, String)> {
    factory.panics().take()
}
pub use serde_json::Value;
