//! [`FactoryCore`]: the informers of one client, without threads or tasks.

pub(crate) mod halted;
mod options;
mod refcount;
pub(crate) mod registry;
pub(crate) mod save;
pub(crate) mod supervisor;
pub(crate) mod waits;

#[doc(hidden)]
pub use crate::base::sync::{WaitGroup, WaitGroupGuard};
pub(crate) use options::AnyClient;
pub use options::FactoryOptions;
#[doc(hidden)]
pub use refcount::Lease;
pub use refcount::Leased;

use crate::base::clock::{Clock, random_seed, system_wall_clock};
use crate::base::error::{Error, Lagging};
use crate::base::guard;
use crate::base::observe::panics::PanicLog;
use crate::base::observe::trace::Trace;
use crate::base::observe::{Gate, Observed, Observer};
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, Mutex, OnceLock, Signal, Weak, deadline};
use crate::client::config::Config;
use crate::informers::factory::registry::{Hold, InformerRegistry};
use crate::informers::informer::decode_pool::DecodePool;
use crate::informers::informer::driver::Drive;
use crate::informers::informer::manual::{FedSpec, Feeder};
use crate::informers::informer::namespaces::{NamespaceSet, Namespaces, SetKind, checked_names};
use crate::informers::informer::rollbacks::SharedRollbacks;
use crate::informers::informer::shard_setup::ShardSetup;
use crate::informers::informer::source::Source;
use crate::informers::informer::{Abandoned, FactoryShared, Health, InformerHandle, InformerSpec};
use informer_core::__private::registry::Scope;
use informer_core::wire::Request;
use std::any::Any;
use std::io;
use std::time::{Duration, Instant};
use waits::{SyncWait, Wait, block_on_wait};

/// Something that stops when its factory does.
pub(crate) trait Stoppable: std::any::Any + Send + Sync {
    fn stop(&self);
    fn abort(&self);
    fn is_stopping(&self) -> bool;
}

/// A factory's running controllers. Their workers hold the strong references.
#[derive(Default)]
pub(crate) struct Dependents(Mutex<Vec<Weak<dyn Stoppable>>>);

impl Dependents {
    pub(crate) fn all(&self) -> Vec<Arc<dyn Stoppable>> {
        self.0.lock().iter().filter_map(Weak::upgrade).collect()
    }
}

/// See [`FactoryCore::set_run_condition`].
pub(crate) type RunCondition = Arc<OnceLock<Arc<dyn Fn() -> bool + Send + Sync>>>;

/// The informers of one client.
pub struct FactoryCore {
    config: Config,
    shared: Arc<FactoryShared>,
    /// For a shard: that of its manager's factory.
    parent_shared: Weak<FactoryShared>,
    gate: Option<Gate>,
    registry: Arc<InformerRegistry>,
    pub(crate) dependents: Arc<Dependents>,
    pub(crate) halted: Arc<halted::HaltedControllers>,
    run_condition: RunCondition,
    /// Takes the place of the run condition for a controller that runs on every replica. A manager with an election
    /// sets it.
    pub(crate) replica_condition: OnceLock<Arc<dyn Fn() -> bool + Send + Sync>>,
    /// Set if the factory belongs to a manager.
    pub(crate) supervisor: OnceLock<Weak<dyn supervisor::ManagerStatus>>,
    /// False while a manager holds the controllers until the caches have caught up.
    pub(crate) fresh: Arc<AtomicBool>,
    pub(crate) needs_fresh_caches: bool,
    /// The factory's manager continues as a standby after losing a Lease.
    pub(crate) rejoins: bool,
    pub(crate) client: Option<AnyClient>,
    pub(crate) records_runs: bool,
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
        let attachments = options.parent_shared.upgrade().map(|parent| Arc::clone(&parent.attachments));
        let first_list_progress = options.parent_shared.upgrade().map(|parent| Arc::clone(&parent.first_list_progress));
        let core = FactoryCore {
            config,
            shared: Arc::new(FactoryShared {
                server,
                is_member: options.is_member,
                lists_first,
                clock,
                drivers,
                changed: Arc::new(Signal::new()),
                observer: options.observer,
                panics: Arc::default(),
                handlers: Default::default(),
                trace: Trace::default(),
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
                attachments: attachments.unwrap_or_default(),
                lease: options.parent_shared.upgrade().map(|parent| Arc::clone(&parent.lease)).unwrap_or_default(),
                first_list_progress: first_list_progress.unwrap_or_default(),
                created_in: ShardSetup::current(),
            }),
            parent_shared: options.parent_shared,
            gate: options.gate,
            registry: Arc::new(InformerRegistry::new(options.parent, options.needs_fresh_caches || options.is_member)),
            fresh: Arc::new(AtomicBool::new(!options.needs_fresh_caches)),
            needs_fresh_caches: options.needs_fresh_caches,
            rejoins: options.rejoins,
            client: options.client,
            records_runs: options.records_runs,
            dependents: Arc::default(),
            halted: Arc::default(),
            run_condition: RunCondition::default(),
            replica_condition: OnceLock::new(),
            supervisor: OnceLock::new(),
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

    pub(crate) fn shared(&self) -> &FactoryShared {
        &self.shared
    }

    pub(crate) fn rollbacks(&self) -> &Arc<SharedRollbacks> {
        &self.shared.rollbacks
    }

    pub(crate) fn installation_lease(&self) -> &OnceLock<informer_core::Key> {
        &self.shared.lease
    }

    /// The one value of this type that a factory shares with those of its shards. The first call creates it, under a lock.
    pub(crate) fn attachment<T: Any + Send + Sync>(&self, create: impl FnOnce() -> T) -> Arc<T> {
        let mut attachments = self.shared.attachments.lock();
        if let Some(known) = attachments.iter().find_map(|any| Arc::clone(any).downcast().ok()) {
            return known;
        }
        let created = Arc::new(create());
        attachments.push(created.clone());
        created
    }

    pub(crate) fn observer(&self) -> Option<Observer> {
        self.shared.observer.clone()
    }

    pub(crate) fn panics(&self) -> &Arc<PanicLog> {
        &self.shared.panics
    }

    pub(crate) fn trace(&self) -> &Trace {
        &self.shared.trace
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

    /// Like [`informer`](Self::informer). In the factory of a shard, it returns an informer of the manager's factory.
    ///
    /// An informer that the next start of the shard could not use again belongs to the shard, and stops with it.
    pub(crate) fn shared_informer<T: Send + Sync + 'static>(
        &self,
        spec: InformerSpec<T>,
    ) -> Result<InformerHandle<T>, Error> {
        match self.registry.parent().zip(self.parent_shared.upgrade()) {
            Some((registry, shared)) if !spec.settings().needs_new_informer() => {
                registry.informer(spec, &shared, Hold::Pinned)
            }
            Some(_) | None => self.informer(spec),
        }
    }

    /// Returns a cluster-wide informer that falls back to the namespaces of `parents` if its first list is forbidden. `parents`
    /// belongs to an informer of this factory that has `name` as the namespace of its scope. The result stops with that informer.
    pub(crate) fn informer_with_fallback<T: Send + Sync + 'static>(
        &self,
        spec: InformerSpec<T>,
        parents: &NamespaceSet,
        name: &str,
    ) -> Result<InformerHandle<T>, Error> {
        let spec = self.shared.defaults.apply(spec);
        // With a default namespace, there is no cluster-wide list.
        if spec.config.reflector.namespace.is_some() {
            return self.shared_informer(spec);
        }
        let (handle, lease) = self.lease(spec.in_set(SetKind::Fallback(name.into())))?;
        parents.add_follower(handle.0.namespaces.clone().expect("the spec has namespaces"), Box::new(lease));
        Ok(handle)
    }

    /// Makes a factory with these options a shard of this one.
    pub(crate) fn adopt_as_shard(&self, options: FactoryOptions) -> FactoryOptions {
        FactoryOptions {
            parent: Arc::downgrade(&self.registry),
            parent_shared: Arc::downgrade(&self.shared),
            ..options
        }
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
    #[doc(hidden)]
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
        self.has_started.store(true, Ordering::Release);
        self.registry.take_unstarted()
    }

    /// The informers that have no complete list yet or whose driver died, and why.
    pub fn lagging(&self) -> Vec<Lagging> {
        self.registry.statuses().iter().filter_map(|status| status.lagging()).collect()
    }

    /// The moment at which the first lists will have made no progress for `timeout`, unless that has passed.
    pub(crate) fn progress_deadline(&self, timeout: Duration) -> Option<Instant> {
        let last_progress = (*self.shared.first_list_progress.lock())?;
        Some(deadline(last_progress, timeout)).filter(|deadline| self.clock().instant_now() < *deadline)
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

    /// Registers a controller to be stopped with the factory.
    pub(crate) fn adopt(&self, controller: &Arc<dyn Stoppable>) {
        let mut controllers = self.dependents.0.lock();
        controllers.retain(|known| known.strong_count() > 0);
        controllers.push(Arc::downgrade(controller));
        drop(controllers);
        // A stop sets its flag before it reads the list, so either it finds this controller or the flag is seen here.
        if self.is_stopping() {
            controller.stop();
        }
    }

    /// Asks all informers and controllers to stop, without waiting.
    pub fn request_stop(&self) {
        self.registry.close();
        for status in self.registry.statuses() {
            status.health.mark_stopped(self.clock().now());
        }
        self.shared.decode_pool.close();
        self.wake_drivers();
        self.shared.changed.notify();
        self.dependents().iter().for_each(|controller| controller.stop());
    }

    /// Stops everything, cancels the running reconciles and refuses their further writes.
    pub fn abort(&self) {
        self.dependents().iter().for_each(|controller| controller.abort());
        self.request_stop();
    }

    /// The last handle to the factory is being dropped. Unless a stop was requested, this reports what the drop stops, and
    /// makes late reads of the caches panic.
    pub fn report_drop(&self) {
        self.abandon(Abandoned::Factory);
        let controllers = self.dependents().iter().filter(|controller| !controller.is_stopping()).count();
        let informers = self.registry.statuses().iter().filter(|status| status.started.load(Ordering::Acquire)).count();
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

    /// While `may_run` returns false, no reconcile starts and running ones count as cancelled. Sources keep enqueuing. Notify
    /// each controller's signal when it becomes true.
    ///
    /// # Panics
    ///
    /// If a condition is already set.
    #[doc(hidden)]
    pub fn set_run_condition(&self, may_run: Arc<dyn Fn() -> bool + Send + Sync>) {
        assert!(self.run_condition.set(may_run).is_ok(), "this factory already has a run condition");
    }

    pub(crate) fn is_fresh(&self) -> bool {
        self.fresh.load(Ordering::SeqCst)
    }

    pub(crate) fn run_condition(&self) -> RunCondition {
        Arc::clone(&self.run_condition)
    }

    pub(crate) fn dependents(&self) -> Vec<Arc<dyn Stoppable>> {
        self.dependents.all()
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

    /// True once a stop was requested and every thread or task has ended.
    pub(crate) fn has_stopped(&self) -> bool {
        self.is_stopping() && self.wait_group.count() == 0
    }
}
