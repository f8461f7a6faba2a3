//! Plumbing between this project's crates. It is not public API, and can change in any release.

pub use crate::api::execution::{CANCEL_POLL, Cancellation};
pub use crate::api::external::{ExternalClient, ExternalRequest, PreparedRequest};
pub use crate::api::plan_log::{PlanEntry, PlanSwitch};
pub use crate::api::server_wait::ServerWait;
pub use crate::api::tracked_write::{WriteCallback, WriteOutcome, WriteTarget};
pub use crate::controller::calls::{apply_child, delete_children, may_roll_out, prune_children, set_status};
pub use crate::controller::context::context_controller;
pub use crate::controller::context::{context_client, context_events, live_object, with_context_client};
pub use crate::controller::failing_keys::{FailingKey, failing_keys, throttled_keys};
pub use crate::controller::fetch::fetch;
pub use crate::controller::reconciler::{Functions, UserFunction};
pub use crate::controller::related::confine;
pub use crate::controller::traced::{Subscription, last_reconciles, reconcile_again, subscription, trace_reconciles};
pub use crate::factory::save::{AfterSave, SaveWait};
pub use crate::factory::supervisor::is_sharded;
pub use crate::factory::waits::{CatchUpWait, SyncWait, Wait, block_on_wait};
pub use crate::handler::with_filter;
pub use crate::informer::condition::ConditionWait;
pub use crate::informer::wakeups::WakerGuard;
pub use crate::leader::host::{Host, Job};
#[cfg(feature = "http-server")]
pub use crate::manager::http::server::bind;
pub use crate::manager::lifecycle::exploration::{AnyManager, Explored, OnExit, prepare_exploration};
pub use crate::manager::lifecycle::needs::skip_check_requests;
pub use crate::manager::task::{Task, TaskBody, TaskFactory};
pub use crate::observe::panics::PanicSite;
pub use crate::observe::trace::{CacheLookup, Reconciled, StatedChild};
pub use crate::program::{AnyOperator, Placement, Program, Watched, heartbeat};
pub use crate::reconcile::{Pending, SendRequest, run_blocking};
pub use crate::sync::stack::{stack_size, stack_size_for_many};
#[cfg(feature = "async")]
pub use crate::transport::plain_writes::join_slices;
pub use crate::transport::socket_option::unless_reset;
pub use crate::transport::tcp_options::configure_tcp_with_pings;
pub use crate::transport::tls::provider::default_crypto_provider;
pub use crate::workqueue::enqueue::enqueuing_handler;
pub use informer_core::__private::decode::Misfits;
pub use informer_core::__private::reconcile::Policy;
pub use serde_json::Value as Json;
#[cfg(feature = "main")]
pub use {
    crate::program::{AnyWebhooks, Installation, ServeOptions, WEBHOOK_PORT},
    crate::program::{FlagNames, Invocation, ManifestOptions, NoFlags, Step, crds, crds_with, manifests},
    clap::Args,
};

/// How a large streaming list is read.
pub mod linger {
    pub use crate::transport::linger::*;
}

/// Whether a server compresses streaming lists.
pub mod version_check {
    #[cfg(feature = "async")]
    pub use crate::executor::version_check::*;
    pub use crate::transport::version_check::*;
}

use crate::api::adapter::ClientSettings;
use crate::config::Config;
use crate::controller::ControllerBuilder;
use crate::error::Error;
use crate::events::acked::{ItemSource, Items};
use crate::factory::{FactoryCore, FactoryOptions};
use crate::informer::driver::Drive;
use crate::sync::Lives;
use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

/// The default settings of a client for this server.
pub fn client_settings(config: &Config) -> ClientSettings {
    ClientSettings { server: config.server.to_string().into(), ..ClientSettings::default() }
}

/// Makes the adapter's client available to the factory's reconcilers.
pub fn with_factory_client(options: FactoryOptions, client: impl Any + Send + Sync) -> FactoryOptions {
    FactoryOptions { client: Some(Arc::new(client)), ..options }
}

/// Lets a factory that has started run a further driver by itself.
pub fn set_run_driver(factory: &FactoryCore, run: impl Fn(Box<dyn Drive>) + Send + Sync + 'static) {
    factory.registry().set_run_driver(Arc::new(run));
}

/// Records a `start` that may have no informer to take.
pub fn mark_started(factory: &FactoryCore) {
    factory.has_started.store(true, crate::sync::atomic::Ordering::Release);
}

/// The number of open streams of a connection.
pub fn open_streams(streams: &crate::transport::stream_limit::Streams) -> usize {
    streams.count()
}

/// True if `pool` has connections, and the runtime that would expire them has not shut down.
#[cfg(feature = "async")]
pub fn is_pool_live<C: Send + 'static>(pool: &crate::executor::Pool<C>) -> bool {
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

/// Gives a controller the defaults of `informer-kube`.
pub fn for_kube<T: informer_core::Object>(builder: ControllerBuilder<T>) -> ControllerBuilder<T> {
    builder.for_kube()
}

/// Makes the library end the controller's reconciles.
pub fn with_policy<T: informer_core::Object + serde::Serialize>(
    builder: ControllerBuilder<T>,
    policy: Policy,
) -> ControllerBuilder<T> {
    builder.with_policy(policy)
}

/// The resource that an informer of `spec` reads.
pub fn resource_of<T>(spec: &crate::informer::InformerSpec<T>) -> informer_core::Resource {
    spec.config.reflector.resource.clone()
}

/// Makes late reads of a `RunningInformer`'s cache panic, unless it was stopped. Call it in the drop, before the stop.
pub fn abandon_running_informer(factory: &crate::factory::FactoryCore) {
    factory.abandon(crate::informer::Abandoned::RunningInformer);
}

/// Makes the factory log `warning` when it is asked for an informer of `spec`.
pub fn add_warning<T>(spec: &mut crate::informer::InformerSpec<T>, warning: String) {
    spec.ignored.push(warning);
}

/// Gives a controller's rollout the adapter's client.
pub fn connecting<T: informer_core::Object>(
    builder: ControllerBuilder<T>,
    connect: crate::controller::rollout::Connect,
) -> ControllerBuilder<T> {
    builder.connecting(connect)
}

/// Makes the related kinds of a controller follow the namespaces of its `Operator`.
pub fn in_namespaces<T: informer_core::Object>(
    builder: ControllerBuilder<T>,
    namespaces: Option<std::collections::BTreeSet<String>>,
) -> ControllerBuilder<T> {
    builder.in_namespaces(namespaces)
}

/// Gives a controller the namespaces and CRDs of its `Operator`.
pub fn placed<T: informer_core::Object>(builder: ControllerBuilder<T>, placement: &Placement) -> ControllerBuilder<T> {
    in_namespaces(builder, placement.namespaces.clone()).with_own_kinds(&placement.own_parents)
}

/// Blocks until the wait group of a factory, or of one of its informers, is empty. A timeout names the stuck handlers in the log.
pub fn wait_stopped(factory: &FactoryCore, wait_group: &Lives, timeout: Duration) -> Result<(), Error> {
    wait_group.wait_none(timeout).inspect_err(|_| factory.report_stuck_handlers())
}

/// The panics of reconcilers, predicates, mappers and handlers since the last call, with their texts.
pub fn take_panics(factory: &FactoryCore) -> Vec<(PanicSite, String)> {
    factory.panics().take()
}
pub use serde_json::Value;
