//! Plumbing between this project's crates. It is not public API, and can change in any release.

pub use crate::base::observe::panics::PanicSite;
pub use crate::base::observe::trace::{CacheLookup, Reconciled, StatedChild};
pub use crate::base::sync::stack::{stack_size, stack_size_for_many};
pub use crate::client::api::execution::{CANCEL_POLL, Cancellation};
pub use crate::client::api::external::{ExternalClient, ExternalRequest, PreparedRequest};
pub use crate::client::api::plan_log::{PlanEntry, PlanSwitch};
pub use crate::client::api::server_wait::ServerWait;
pub use crate::client::api::tracked_write::{WriteCallback, WriteOutcome, WriteTarget};
#[cfg(feature = "async")]
pub use crate::client::transport::plain_writes::join_slices;
pub use crate::client::transport::socket_option::unless_reset;
pub use crate::client::transport::tcp_options::configure_tcp_with_pings;
pub use crate::client::transport::tls::provider::default_crypto_provider;
pub use crate::informers::factory::save::{AfterSave, SaveWait};
pub use crate::informers::factory::supervisor::is_sharded;
pub use crate::informers::factory::waits::{CatchUpWait, SyncWait, Wait, block_on_wait};
pub use crate::informers::handler::with_filter;
pub use crate::informers::informer::condition::ConditionWait;
pub use crate::informers::informer::wakeups::WakerGuard;
pub use crate::informers::workqueue::enqueue::enqueuing_handler;
pub use crate::operators::controller::calls::{apply_child, delete_children, may_roll_out, save_status};
pub use crate::operators::controller::context::context_controller;
pub use crate::operators::controller::context::{context_client, context_events, with_context_client};
pub use crate::operators::controller::failing_keys::{FailingKey, failing_keys, throttled_keys};
pub use crate::operators::controller::fetch::fetch;
pub use crate::operators::controller::reconciler::{Functions, UserFunction};
pub use crate::operators::controller::related::confine;
pub use crate::operators::controller::traced::{
    Subscription, last_reconciles, reconcile_again, subscription, trace_reconciles,
};
pub use crate::operators::leader::host::{Host, Job};
#[cfg(feature = "http-server")]
pub use crate::operators::manager::http::server::bind;
pub use crate::operators::manager::lifecycle::exploration::{AnyManager, Explored, OnExit, prepare_exploration};
pub use crate::operators::manager::lifecycle::needs::skip_check_requests;
pub use crate::operators::manager::task::{Task, TaskBody, TaskFactory};
pub use crate::operators::program::{AnyOperator, Placement, Program, Watched, heartbeat};
#[cfg(feature = "main")]
pub use crate::operators::program::{
    AnyWebhooks, FlagNames, Installation, Invocation, ManifestOptions, NoFlags, ServeOptions, Step, WEBHOOK_PORT, crds,
    crds_with, manifests,
};
pub use crate::operators::reconcile::{Pending, SendRequest, run_blocking};
#[cfg(feature = "main")]
pub use clap::Args;
pub use informer_core::__private::reconcile::Policy;
pub use serde_json::Value as Json;

/// How a large streaming list is read.
pub mod linger {
    pub use crate::client::transport::linger::*;
}

/// Whether a server compresses streaming lists.
pub mod version_check {
    #[cfg(feature = "async")]
    pub use crate::adapters::executor::version_check::*;
    pub use crate::client::transport::version_check::*;
}

use crate::base::error::Error;
use crate::base::sync::WaitGroup;
use crate::client::api::adapter::ClientSettings;
use crate::client::config::Config;
use crate::informers::events::acked::{ItemSource, Items};
use crate::informers::factory::{FactoryCore, FactoryOptions};
use crate::informers::informer::driver::Drive;
use crate::operators::controller::ControllerBuilder;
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
    factory.has_started.store(true, crate::base::sync::atomic::Ordering::Release);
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
pub fn wait_stopped(factory: &FactoryCore, wait_group: &WaitGroup, timeout: Duration) -> Result<(), Error> {
    wait_group.wait_none(timeout).inspect_err(|_| factory.report_stuck_handlers())
}

/// The panics of reconcilers, predicates, mappers and handlers since the last call, with their texts.
pub fn take_panics(factory: &FactoryCore) -> Vec<(PanicSite, String)> {
    factory.panics().take()
}
pub use serde_json::Value;
