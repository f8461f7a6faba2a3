//! [`ManagerCore`]: the order in which a manager starts and stops.
//!
//! ```text
//! New ─► Starting ─► Syncing ─► Running ─► Stopping, in the stages of `shutdown`
//!           └───────────┴─────────────────────▲
//! ```
//!
//! While it is running, a replica can become the leader and a standby many times; see `term`.

mod elsewhere;
pub(crate) mod exploration;
mod first_pass;
mod namespaces;
pub(crate) mod needs;
mod plan;
mod rivals;
mod shutdown;
mod term;

use super::checks::Checks;
use super::exit::{ManagerError, StopReason};
use super::handle::{ManagerHandle, ManagerShared};
use super::hooks::Hooks;
use super::options::ManagerOptions;
use super::signals::Subscription;
use super::task::{BoxError, RunWhen, Task, TaskBody, TaskFactory};
use crate::base::error::Error;
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, Mutex, OnceLock, deadline};
use crate::informers::factory::FactoryOptions;
use crate::informers::informer::{InformerSpec, Round};
use crate::operators::controller::{Barrier, SyncLimits, start_without_failing_informers};
use crate::operators::leader::Elector;
use crate::operators::leader::host::Host;
use crate::operators::sharding::{ManagedFactory, ShardFailure, ShardGroup, ShardHost, Sharding};
use elsewhere::OtherInstallations;
use informer_core::time::Time;
use informer_operator::__private::leader::{Holder, Term};
use plan::Planning;
use shutdown::Shutdown;
use std::collections::BTreeSet;
use std::mem;
use std::task::Poll;
use std::time::{Duration, Instant};
use term::TermProgress;

/// How often to check whether work has ended or caches have caught up. Each factory and controller has its own signal.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A manager without its thread or task. Dropping it aborts the controllers.
pub struct ManagerCore {
    handle: ManagerHandle,
    /// Set by `run`. A caller of `step` runs the elections itself, and cannot have tasks.
    host: Option<Arc<dyn Host>>,
    phase: ManagerPhase,
    /// When `run` was called, or last waited for a CRD.
    started: Round,
    term: Term,
    /// Set while this replica leads.
    barrier: Option<Barrier>,
    /// Set while the replica stays out of the election, because its caches could not catch up.
    campaigns_again_at: Option<Instant>,
    /// Set while readiness waits for the first pass of the controllers with `on_every_replica`.
    first_pass_until: Option<Instant>,
    groups: Vec<ShardGroup>,
    planning: Option<Planning>,
    factory_options: FactoryOptions,
    /// The namespaces of the manager's `Operator`, if that names any.
    namespaces: Option<BTreeSet<String>>,
    result: Result<StopReason, ManagerError>,
    sync_timeout: Duration,
    shutdown_timeout: Duration,
    starts_independently: bool,
    /// False if the test kit only wants to know about undeclared requests.
    sends_checks: bool,
    /// Added to the report of `check`.
    check_warnings: Vec<String>,
    other_installations: Option<OtherInstallations>,
    handle_signals: bool,
    signals: Option<Subscription>,
    #[cfg(feature = "http-server")]
    _server: Option<super::http::Server>,
}

/// The phases of a manager, in order.
#[derive(Clone, Copy)]
enum ManagerPhase {
    New,
    /// The informers wait for the `BeforeSync` tasks to run.
    Starting,
    /// With its deadline.
    Syncing(Instant),
    Running,
    Stopping(Shutdown),
    Stopped,
}

/// What `Manager::run` does next.
pub enum ManagerStep {
    /// Start the watch and the request loop of this candidate.
    Campaign(Arc<Elector>),
    /// Wait past this generation of the factory's `changed` signal, or until the instant.
    Wait(u64, Option<Instant>),
    /// Return.
    Done(Result<StopReason, ManagerError>),
}

impl ManagerCore {
    /// Implements `Manager::new`. `factory` and its client were created with `hooks`.
    pub fn new(
        options: ManagerOptions,
        hooks: Arc<Hooks>,
        factory: Box<dyn ManagedFactory>,
    ) -> Result<Self, ManagerError> {
        let factory_options = hooks.factory_options(&options);
        let check_warnings = options.needs.check_warnings.clone();
        let namespaces = options.needs.namespaces.clone();
        let mut needs = options.needs.resolve(&factory.core().config().namespace);
        if let Some(election) = options.election {
            let invalid = |reason| ManagerError::InvalidOptions(format!("leader election: {reason}"));
            let elector = Elector::new(election, factory.core()).map_err(invalid)?;
            needs.add_election(elector.key());
            factory.core().installation_lease().get_or_init(|| elector.key().clone());
            hooks.elector.get_or_init(|| Arc::new(elector));
            let condition = Arc::clone(&hooks);
            factory.core().operator.replica_condition.get_or_init(|| Arc::new(move || condition.is_running()));
        }
        let condition = Arc::clone(&hooks);
        factory.core().set_run_condition(Arc::new(move || condition.may_reconcile()));
        let handle = ManagerHandle(Arc::new(ManagerShared {
            factory,
            shards: Mutex::default(),
            shard_statuses: Mutex::default(),
            can_shards_work: AtomicBool::new(true),
            has_first_pass: AtomicBool::new(false),
            failed: AtomicBool::new(false),
            hooks,
            tasks: Arc::default(),
            checks_needs: options.checks_needs,
            needs_outside_factory: Mutex::new(needs),
            check: OnceLock::new(),
            readiness: Checks::new("readiness"),
            liveness: Checks::new("liveness"),
            stop: OnceLock::new(),
            address: OnceLock::new(),
        }));
        handle.factory().operator.supervisor.get_or_init(|| Arc::<ManagerShared>::downgrade(&handle.0));
        Ok(ManagerCore {
            #[cfg(feature = "http-server")]
            _server: super::http::serve(options.http, &handle)?,
            handle,
            host: None,
            phase: ManagerPhase::New,
            started: Round::now(),
            term: Term::new(Holder::Manager, factory_options.rejoins),
            barrier: None,
            campaigns_again_at: None,
            first_pass_until: None,
            groups: Vec::new(),
            planning: None,
            factory_options,
            namespaces,
            result: Ok(StopReason::Requested),
            sync_timeout: options.sync_timeout,
            shutdown_timeout: options.shutdown_timeout,
            starts_independently: options.starts_independently,
            sends_checks: true,
            check_warnings,
            other_installations: options.other_installations_flag.map(OtherInstallations::new),
            handle_signals: options.handle_signals,
            signals: None,
        })
    }

    /// Implements `Manager::handle`.
    pub fn handle(&self) -> &ManagerHandle {
        &self.handle
    }

    /// Implements `Manager::add_task`.
    pub fn add_task(&self, name: String, when: RunWhen, body: TaskBody) {
        self.handle.0.tasks.add(self.new_task(name, when), body);
    }

    /// Implements `Manager::add_leader_task`.
    pub fn add_leader_task(&self, name: String, factory: TaskFactory) {
        let body = factory();
        self.handle.0.tasks.add(self.new_task(name, RunWhen::Leader).repeated(factory), body);
    }

    fn new_task(&self, name: String, when: RunWhen) -> Task {
        let factory = self.handle.factory();
        Task::new(name, when, Arc::clone(&self.handle.0.hooks), Arc::clone(factory.changed()), factory.clock())
    }

    /// Implements `Manager::add_readiness_check`.
    pub fn add_readiness_check(&self, name: String, check: impl Fn() -> Result<(), BoxError> + Send + Sync + 'static) {
        self.handle.0.readiness.add(name, Box::new(check));
    }

    /// Implements `Manager::add_liveness_check`.
    pub fn add_liveness_check(&self, name: String, check: impl Fn() -> Result<(), BoxError> + Send + Sync + 'static) {
        self.handle.0.liveness.add(name, Box::new(check));
    }

    /// Implements `Manager::sharded`.
    pub fn add_sharded<T: 'static>(
        &mut self,
        sharding: Sharding,
        spec: &InformerSpec<T>,
        host: Box<dyn ShardHost>,
    ) -> Result<(), ManagerError> {
        let invalid = |reason| ManagerError::InvalidOptions(format!("sharding: {reason}"));
        if spec.saved.is_some() {
            return Err(invalid(crate::informers::informer::SHARD_WITH_SAVED_STATE.into()));
        }
        if spec.lacks_namespace() && !self.handle.factory().shared().defaults.gives_namespace_to(spec) {
            self.handle.factory().registry().note_unscoped(&spec.config.reflector);
        }
        let group = ShardGroup::new(sharding, spec.codec.resource(), host, self.handle.factory()).map_err(invalid)?;
        if self.groups.iter().any(|other| other.key() == group.key()) {
            return Err(invalid(format!("two controllers use the name {:?}", group.key().name())));
        }
        self.handle.0.shard_statuses.lock().extend(group.statuses());
        self.handle.0.can_shards_work.store(false, Ordering::Release);
        self.handle.factory().installation_lease().get_or_init(|| group.key().clone());
        self.groups.push(group);
        Ok(())
    }

    /// The options of each shard's factory. Shards decode in parallel, so one decode thread each is the default.
    pub fn shard_factory_options(&self) -> FactoryOptions {
        let decode_threads = self.factory_options.decode_threads.or(Some(1));
        self.handle.factory().adopt_as_shard(FactoryOptions { decode_threads, ..self.factory_options.clone() })
    }

    /// Implements `Manager::run`. The host must be able to spawn.
    pub async fn run(&mut self, host: &Arc<dyn Host>) -> Result<StopReason, ManagerError> {
        // Without an election, informers that start after this need no second read.
        self.started = Round::now();
        self.host = Some(Arc::clone(host));
        loop {
            match self.step() {
                ManagerStep::Campaign(elector) => {
                    elector.spawn(host);
                    host.watch_lease(elector);
                }
                ManagerStep::Wait(seen, until) => host.wait(self.handle.factory().changed(), seen, until).await,
                ManagerStep::Done(result) => return result,
            }
        }
    }

    /// Advances as far as possible.
    pub fn step(&mut self) -> ManagerStep {
        // Each round that returns no step moves to a later phase.
        loop {
            let factory = self.handle.factory();
            let seen = factory.changed().generation();
            let now = factory.clock().instant_now();
            self.step_shards();
            let step = match self.phase {
                ManagerPhase::New => self.start(now),
                ManagerPhase::Starting => self.start_informers(seen, now),
                ManagerPhase::Syncing(until) => self.sync(seen, now, until),
                ManagerPhase::Running if self.planning.is_some() => self.supervise_plan(seen, now),
                ManagerPhase::Running => self.supervise(seen, now),
                ManagerPhase::Stopping(shutdown) => {
                    self.stop_checks();
                    self.shut_down(shutdown, seen, now)
                }
                ManagerPhase::Stopped => Some(ManagerStep::Done(self.take_result())),
            };
            if let Some(step) = step {
                *self.handle.0.shard_statuses.lock() = self.groups.iter().flat_map(ShardGroup::statuses).collect();
                self.handle.0.can_shards_work.store(self.can_shards_work(), Ordering::Release);
                return step;
            }
        }
    }

    fn step_shards(&mut self) {
        let factory = self.handle.factory();
        // With independent controllers, the unmet need may be another controller's, which must not affect the shards.
        let has_failed_check = !self.starts_independently && self.handle.0.check_error().is_some();
        for group in &mut self.groups {
            match self.phase {
                ManagerPhase::Running if self.handle.stop_reason().is_none() => {
                    group.run(factory, self.shutdown_timeout, has_failed_check)
                }
                ManagerPhase::New | ManagerPhase::Starting | ManagerPhase::Syncing(_) | ManagerPhase::Running => {}
                ManagerPhase::Stopping(_) | ManagerPhase::Stopped => {
                    group.drain(factory.clock().now(), self.shutdown_timeout)
                }
            }
        }
        if let (Some(planning), ManagerPhase::Stopping(_)) = (&mut self.planning, self.phase) {
            planning.stop_shards();
        }
        let planned = self.planning.iter().flat_map(Planning::shards);
        let running = self.groups.iter().flat_map(ShardGroup::factories).chain(planned).cloned().collect();
        let previous = mem::replace(&mut *self.handle.0.shards.lock(), running);
        drop(previous); // frees caches, so not under the lock
    }

    /// The current time, for the core's state machines.
    fn time(&self) -> Time {
        self.handle.factory().clock().now()
    }

    fn sync_limits(&self) -> SyncLimits {
        SyncLimits { timeout: self.sync_timeout, holds_controllers: self.starts_independently }
    }

    /// False until the shards have shown that this replica can do its work. With independent controllers, a part is enough.
    fn can_shards_work(&self) -> bool {
        let has_other_work = || {
            self.starts_independently
                && (self.groups.iter().any(ShardGroup::can_work) || !self.handle.factory().controllers().is_empty())
        };
        self.groups.iter().all(|group| group.can_work() || (group.is_withdrawn() && has_other_work()))
    }

    /// A replica must not keep a shard that it cannot run. Returns true if the manager has begun to stop.
    fn supervise_shards(&mut self, now: Instant) -> bool {
        let time = self.time();
        let limits = self.sync_limits();
        let has_failed_check = self.handle.0.check_error().is_some();
        match self.groups.iter_mut().find_map(|group| group.supervise(time, limits, has_failed_check)) {
            None => return false,
            Some(ShardFailure::Informer(one)) if one.dead => {
                self.begin_drain(now, Err(ManagerError::InformerDied(one.subject)))
            }
            Some(ShardFailure::Informer(one)) => {
                self.begin_drain(now, Err(ManagerError::NotSynced(Error::NotSynced(vec![one]))))
            }
            Some(ShardFailure::CachesBehind(behind)) => self.begin_drain(now, Err(ManagerError::CachesBehind(behind))),
            Some(ShardFailure::Stuck(elector)) => {
                let timeout = ManagerError::ShutdownTimeout(self.shutdown_timeout);
                self.begin_abort(now, ManagerError::if_lease_lost(&elector).unwrap_or(timeout))
            }
        };
        true
    }

    fn start(&mut self, now: Instant) -> Option<ManagerStep> {
        match self.handle_signals.then(|| Subscription::new(&self.handle)).transpose() {
            Ok(signals) => self.signals = signals,
            Err(error) => return self.begin_drain(now, Err(ManagerError::Signals(error))),
        }
        if self.stop_if_due(now) {
            return None;
        }
        if let Err(error) = self.check_leader_tasks().and_then(|()| self.start_checks()) {
            return self.begin_drain(now, Err(error));
        }
        let tasks = &self.handle.0.tasks;
        if !self.groups.is_empty() && self.handle.elector().is_none() && tasks.of(RunWhen::Leader).next().is_some() {
            tracing::warn!("leader tasks run on every replica, because this sharded manager has no leader election");
        }
        self.search_other_installations();
        self.start_tasks(RunWhen::BeforeSync, now);
        self.phase = ManagerPhase::Starting;
        None
    }

    fn start_tasks(&self, when: RunWhen, now: Instant) {
        if let Some(host) = &self.host {
            self.handle.0.tasks.start(when, host, now);
        }
    }

    fn start_informers(&mut self, seen: u64, now: Instant) -> Option<ManagerStep> {
        let starting_until = self.handle.0.tasks.starting_until(now);
        if self.stop_if_due(now) {
            return None;
        }
        if starting_until.is_some() {
            return Some(ManagerStep::Wait(seen, starting_until));
        }
        self.handle.0.factory.start();
        self.phase = ManagerPhase::Syncing(deadline(now, self.sync_timeout));
        None
    }

    /// The election starts after the sync, so that a replica that cannot work does not take the Lease.
    fn sync(&mut self, seen: u64, now: Instant, until: Instant) -> Option<ManagerStep> {
        if self.stop_if_due(now) {
            return None;
        }
        let is_searching = match self.poll_other_installations() {
            Poll::Ready(Err(error)) => return self.begin_drain(now, Err(error)),
            Poll::Ready(Ok(())) => false,
            Poll::Pending => true,
        };
        let lagging = self.handle.factory().lagging();
        // A restart would only begin a slow list again. A plan is run by a person, and keeps its deadline.
        let progress_deadline =
            self.handle.factory().progress_deadline(self.sync_timeout).filter(|_| self.planning.is_none());
        let until = progress_deadline.map_or(until, |later| later.max(until));
        let may_skip = self.starts_independently && self.planning.is_none();
        let has_shards = !self.groups.is_empty();
        let skip =
            || start_without_failing_informers(self.handle.factory(), has_shards, self.started, self.sync_timeout);
        if lagging.is_empty() || (may_skip && skip()) || self.can_plan_without_missing_kinds() {
            // The check notifies the signal when it has a result.
            if self.handle.0.check.get().is_some_and(|check| !check.allows_start()) {
                // A watch from before a CRD is updated prunes by the old schema, so the caches have to catch up afterwards.
                if self.handle.0.check_error().is_some() {
                    self.started = Round::now();
                }
                return Some(ManagerStep::Wait(seen, None));
            }
            if is_searching {
                return Some(ManagerStep::Wait(seen, None));
            }
            // Before the flag below, so that a replica without such a controller is ready as soon as it has synced.
            self.first_pass_until = Some(deadline(now, self.sync_timeout));
            self.awaits_first_pass(now);
            self.handle.0.hooks.synced.store(true, Ordering::Release);
            self.handle.factory().wake_controllers();
            self.start_tasks(RunWhen::AfterSync, now);
            self.phase = ManagerPhase::Running;
            self.handle.elector().filter(|_| self.planning.is_none()).cloned().map(ManagerStep::Campaign)
        } else if self.handle.0.check_error().is_some() {
            // The cause is known and logged, and a restart would not cure it.
            self.phase = ManagerPhase::Syncing(deadline(now, self.sync_timeout));
            Some(ManagerStep::Wait(seen, Some(now + 10 * POLL_INTERVAL)))
        } else if now >= until {
            if self.handle.0.tasks.is_running(RunWhen::BeforeSync) {
                tracing::warn!(
                    "the caches did not sync; if they need a webhook that this Pod serves behind a Service, set \
                     publishNotReadyAddresses on that Service"
                );
            }
            self.begin_drain(now, Err(ManagerError::NotSynced(Error::NotSynced(lagging))))
        } else if may_skip {
            // Nothing signals that an informer has now been failing for long enough.
            Some(ManagerStep::Wait(seen, Some(until.min(now + 10 * POLL_INTERVAL))))
        } else {
            Some(ManagerStep::Wait(seen, Some(until)))
        }
    }

    fn supervise(&mut self, seen: u64, now: Instant) -> Option<ManagerStep> {
        if self.stop_if_due(now) || self.supervise_shards(now) {
            return None;
        }
        let is_settled = match self.advance_term(now) {
            TermProgress::Settled => true,
            TermProgress::Pending => false,
            TermProgress::Stopping => return None,
        };
        if self.awaits_first_pass(now) || !is_settled || self.groups.iter().any(ShardGroup::needs_polling) {
            return Some(ManagerStep::Wait(seen, Some(now + POLL_INTERVAL)));
        }
        // A loss that this check finds notifies the signal, so the wait returns at once.
        let expires_at = self.handle.elector().and_then(|elector| elector.check().ok()?);
        Some(ManagerStep::Wait(seen, self.campaigns_again_at.or(expires_at)))
    }

    /// Begins the shutdown if there is a reason to. Returns true if it did.
    fn stop_if_due(&mut self, now: Instant) -> bool {
        // Taken first: a task that failed because its write was fenced must not hide the loss of the Lease.
        let failure = self.handle.0.tasks.take_failure();
        if let Some(error) = self.check_lease() {
            self.begin_abort(now, error);
        } else if let Some(error) = self.handle.informer_died().or(failure) {
            self.begin_drain(now, Err(error));
        } else if let Some(reason) = self.handle.stop_reason() {
            self.begin_drain(now, Ok(reason));
        }
        matches!(self.phase, ManagerPhase::Stopping(_))
    }
}
