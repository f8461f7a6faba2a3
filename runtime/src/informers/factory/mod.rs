//! [`FactoryCore`]: the informers of one client, without threads or tasks.

pub mod any_factory;
#[cfg(feature = "operator")]
pub(crate) mod halted;
#[cfg(feature = "operator")]
mod operator;
mod options;
mod refcount;
pub(crate) mod registry;
pub(crate) mod save;
#[cfg(feature = "operator")]
pub(crate) mod supervisor;
pub(crate) mod waits;

pub use crate::base::sync::{WaitGroup, WaitGroupGuard};
#[cfg(feature = "operator")]
pub(crate) use operator::{AnyClient, Dependents, RunCondition, Stoppable};
pub use options::FactoryOptions;
pub use refcount::Lease;
pub use refcount::Leased;

use crate::base::clock::{Clock, random_seed, system_wall_clock};
use crate::base::error::{Error, Lagging};
use crate::base::guard;
use crate::base::observe::panics::PanicLog;
use crate::base::observe::{Gate, Observed};
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, Signal};
use crate::client::config::Config;
use crate::informers::factory::registry::{Hold, InformerRegistry};
use crate::informers::informer::decode_pool::DecodePool;
use crate::informers::informer::driver::Drive;
use crate::informers::informer::manual::{FedSpec, Feeder};
use crate::informers::informer::namespaces::{Namespaces, checked_names};
#[cfg(feature = "operator")]
use crate::informers::informer::operator_shared::OperatorShared;
use crate::informers::informer::source::Source;
use crate::informers::informer::{Abandoned, FactoryShared, Health, InformerHandle, InformerSpec};
use informer_core::__private::registry::Scope;
use informer_core::wire::Request;
use std::io;
use std::time::Duration;
use waits::{SyncWait, Wait, block_on_wait};

/// The informers of one client.
pub struct FactoryCore {
    config: Config,
    shared: Arc<FactoryShared>,
    gate: Option<Gate>,
    registry: Arc<InformerRegistry>,
    #[cfg(feature = "operator")]
    pub(crate) operator: operator::OperatorState,
    /// `start` was called at least once.
    pub(crate) has_started: AtomicBool,
    held: AtomicBool,
    wait_group: Arc<WaitGroup>,
}

impl FactoryCore {
    /// Creates a factory without informers.
    pub fn new(config: Config, options: FactoryOptions) -> Self {
        let wait_group = Arc::new(WaitGroup::default());
        let is_async = options.async_runtime.is_some();
        let decode_threads = options.decode_threads.unwrap_or_else(|| DecodePool::default_threads(is_async));
        let new_pool = if is_async { DecodePool::for_tasks } else { DecodePool::new };
        let server = config.server.to_string().into();
        let lists_first = config.lists_first();
        let drivers = Arc::default();
        let rollbacks = options.parent_shared.upgrade().map(|parent| Arc::clone(&parent.rollbacks)).unwrap_or_default();
        rollbacks.subscribe(&drivers);
        let clock = options.async_runtime.map_or_else(Clock::start, |tasks| Clock::reading(tasks.now));
        let first_list_progress = options.parent_shared.upgrade().map(|parent| Arc::clone(&parent.first_list_progress));
        #[cfg(feature = "operator")]
        let operator = operator::OperatorState::new(&options);
        let core = FactoryCore {
            config,
            shared: Arc::new(FactoryShared {
                server,
                lists_first,
                clock,
                drivers,
                changed: Arc::new(Signal::new()),
                observer: options.observer,
                panics: Arc::default(),
                handlers: Default::default(),
                on_response: options.on_response,
                seed: options.seed.unwrap_or_else(random_seed),
                defaults: options.defaults,
                fixed_seed: options.seed,
                wall_clock: options.wall_clock.unwrap_or_else(|| Arc::new(system_wall_clock)),
                in_async_runtime: options.async_runtime.map(|tasks| tasks.is_here),
                decode_pool: Arc::new(new_pool(decode_threads, Arc::clone(&wait_group))),
                discovery: Default::default(),
                probe_budget: Default::default(),
                routine_failures: Default::default(),
                rollbacks,
                first_list_progress: first_list_progress.unwrap_or_default(),
                #[cfg(feature = "operator")]
                operator: OperatorShared::new(options.is_member, options.parent_shared.upgrade().as_deref()),
            }),
            gate: options.gate,
            registry: Arc::new(InformerRegistry::new(options.parent, options.needs_fresh_caches || options.is_member)),
            #[cfg(feature = "operator")]
            operator,
            has_started: AtomicBool::new(false),
            held: AtomicBool::new(false),
            wait_group,
        };
        for line in core.config.ignored() {
            core.observe(&Observed::Ignored(&line));
        }
        core
    }

    /// The connection settings.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// The clock of all drivers.
    pub fn clock(&self) -> Clock {
        self.shared.clock
    }

    /// Runs the [request hook](FactoryOptions::gate), if there is one. It may block, so call this where the request is
    /// sent.
    ///
    /// # Errors
    ///
    /// The hook's error or panic. The request then counts as refused.
    pub fn ask_gate(&self, request: &Request) -> io::Result<()> {
        let Some(gate) = &self.gate else { return Ok(()) };
        guard::call(|| gate(request)).unwrap_or_else(|text| Err(io::Error::other(format!("the gate panicked: {text}"))))
    }

    /// Wakes drivers when commands are pending or the factory stops.
    pub fn wake(&self) -> &Signal {
        &self.shared.drivers.any
    }

    pub(crate) fn wake_drivers(&self) {
        self.shared.drivers.wake_all();
    }

    /// The wait group of everything that a stop waits for.
    pub fn wait_group(&self) -> &Arc<WaitGroup> {
        &self.wait_group
    }

    pub(crate) fn registry(&self) -> &Arc<InformerRegistry> {
        &self.registry
    }

    pub(crate) fn panics(&self) -> &Arc<PanicLog> {
        &self.shared.panics
    }

    /// Reports an event to the observer.
    pub fn observe(&self, observed: &Observed<'_>) {
        self.shared.observe(observed);
    }

    /// Returns the existing informer for this type and scope, or creates one for the next start. An informer whose
    /// driver died is replaced. A namespaced resource gets the index `namespace`.
    ///
    /// Reading one scope as two types creates two informers, each with its own watch and cache.
    ///
    /// # Errors
    ///
    /// [`Error::Conflict`] if it exists with other settings, [`Error::Stopped`] after a stop, and [`Error::Offline`] if
    /// the factory [has no server](Config::offline).
    pub fn informer<T: Send + Sync + 'static>(&self, spec: InformerSpec<T>) -> Result<InformerHandle<T>, Error> {
        self.refuse_offline(&spec)?;
        self.registry.informer(spec, &self.shared, Hold::Pinned)
    }

    /// Like [`informer`](Self::informer), but the informer stops with its last lease unless it was also requested
    /// without one.
    ///
    /// # Errors
    ///
    /// The same as [`informer`](Self::informer).
    pub fn lease<T: Send + Sync + 'static>(&self, spec: InformerSpec<T>) -> Result<(InformerHandle<T>, Lease), Error> {
        self.refuse_offline(&spec)?;
        let handle = self.registry.informer(spec, &self.shared, Hold::Leased)?;
        let lease = Lease::counted(&handle);
        Ok((handle, lease))
    }

    /// Creates an informer with one list and watch per namespace, and the handle that changes the namespaces.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidSpec`] if a name or the spec is unsuitable. Otherwise the same as [`informer`](Self::informer).
    pub fn multi_namespace<T: Send + Sync + 'static>(
        &self,
        spec: InformerSpec<T>,
        namespaces: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Result<(InformerHandle<T>, Namespaces), Error> {
        let handle = self.informer(spec.in_namespaces(checked_names(namespaces)?)?)?;
        let namespaces = handle.0.namespaces.clone().expect("the spec has namespaces");
        Ok((handle, Namespaces(namespaces)))
    }

    fn refuse_offline<T>(&self, spec: &InformerSpec<T>) -> Result<(), Error> {
        match self.config.refuses_declarations() {
            true => Err(Error::Offline(Scope::of(&spec.config.reflector).to_string())),
            false => Ok(()),
        }
    }

    /// Creates a [manually populated informer](crate::informers::informer::manual) and its feeder. It can be fed at once; its
    /// timers run after the next start.
    ///
    /// # Errors
    ///
    /// If an informer of this type and resource exists, or the factory has stopped.
    pub fn fed<T: Send + Sync + 'static>(&self, spec: FedSpec<T>) -> Result<(InformerHandle<T>, Feeder<T>), Error> {
        self.registry.fed(spec, &self.shared)
    }

    /// Implements `Factory::informer_from`.
    pub fn informer_from<T: Send + Sync + 'static>(
        &self,
        source: &Source,
        spec: InformerSpec<T>,
    ) -> Result<InformerHandle<T>, Error> {
        self.registry.with_source(source, spec, &self.shared)
    }

    /// True if [`take_unstarted`](Self::take_unstarted) would return an informer. Create the driver's thread before
    /// taking any, because a taken informer counts as started.
    pub fn has_unstarted(&self) -> bool {
        self.registry.has_unstarted()
    }

    /// Takes the informers requested since the last start, for the caller to drive. Empty after a stop.
    pub fn take_unstarted(&self) -> Vec<Box<dyn Drive>> {
        self.mark_started();
        self.registry.take_unstarted()
    }

    /// The interval of requests for what cannot be watched.
    pub(crate) fn poll_interval(&self) -> Duration {
        self.shared.defaults.tuning.clone().unwrap_or_default().poll_interval
    }

    pub(crate) fn mark_started(&self) {
        if !self.has_started.swap(true, Ordering::AcqRel) {
            self.shared.changed.notify();
        }
    }

    /// The informers that have no complete list yet or whose driver died, and why.
    pub fn lagging(&self) -> Vec<Lagging> {
        self.registry.statuses().iter().filter_map(|status| status.lagging()).collect()
    }

    /// Checks whether all informers have synced. Returns `None` if so, and otherwise the generation of
    /// [`changed`](Self::changed) to wait past.
    ///
    /// # Errors
    ///
    /// If waiting cannot help: the factory has stopped, was never started, or a driver died.
    pub fn check_synced(&self) -> Result<Option<u64>, Error> {
        let seen = self.shared.changed.generation();
        let has_synced = SyncWait::for_all(self).poll(self, false)?;
        Ok((!has_synced).then_some(seen))
    }

    /// Notified when an informer syncs, fails or stops.
    pub fn changed(&self) -> &Arc<Signal> {
        &self.shared.changed
    }

    /// Blocks until all informers have synced.
    ///
    /// # Errors
    ///
    /// The same as [`check_synced`](Self::check_synced), and [`Error::NotSynced`] after `within`.
    pub fn wait_synced(&self, within: Duration) -> Result<(), Error> {
        block_on_wait(self, &mut SyncWait::for_all(self), within)
    }

    /// Asks all informers and controllers to stop, without waiting.
    pub fn request_stop(&self) {
        self.registry.close(self.clock().now());
        self.shared.decode_pool.close();
        self.wake_drivers();
        self.shared.changed.notify();
        #[cfg(feature = "operator")]
        self.dependents().iter().for_each(|controller| controller.stop());
    }

    /// Stops everything, cancels the running reconciles and refuses their further writes.
    pub fn abort(&self) {
        #[cfg(feature = "operator")]
        self.dependents().iter().for_each(|controller| controller.abort());
        self.request_stop();
    }

    /// The last handle to the factory is being dropped. Unless a stop was requested, this reports what the drop stops, and
    /// makes late reads of the caches panic.
    pub fn report_drop(&self) {
        self.abandon(Abandoned::Factory);
        #[cfg(not(feature = "operator"))]
        let controllers = 0;
        #[cfg(feature = "operator")]
        let controllers = self.dependents().iter().filter(|controller| !controller.is_stopping()).count();
        let informers = self.registry.statuses().iter().filter(|status| status.lifecycle.has_started()).count();
        if !self.is_stopping() && controllers + informers > 0 {
            self.observe(&Observed::FactoryDropped { informers, controllers });
        }
    }

    pub(crate) fn abandon(&self, cause: Abandoned) {
        for cache in self.registry.own_caches() {
            cache.abandon(cause);
        }
    }

    /// Warns about each handler that has not returned. Call it when a stop has timed out.
    pub(crate) fn report_stuck_handlers(&self) {
        self.shared.handlers.report_stuck(&self.shared.server, |stuck| self.observe(stuck));
    }

    /// The health of every informer.
    pub fn health(&self) -> Health {
        Health { informers: self.registry.statuses().iter().map(|status| status.report(self.clock())).collect() }
    }

    /// Suspends or resumes the drivers, for tests. Events queue up in order; after resuming, timers fire before they
    /// are handled. A stop is not delayed.
    pub fn hold(&self, held: bool) {
        self.held.store(held, Ordering::Release);
        self.wake_drivers();
    }

    /// True while drivers must not run.
    pub fn is_held(&self) -> bool {
        self.held.load(Ordering::Acquire) && !self.is_stopping()
    }

    /// True once a stop was requested.
    pub fn is_stopping(&self) -> bool {
        self.registry.is_stopping()
    }
}
