//! [`ManagerCore`]: the order in which a manager starts and stops.
//!
//! ```text
//! New ─► Syncing ─► Running ─► Draining ─► Releasing ─► done
//!           └──────────┼──────────▲│
//!                  Lease lost      │ Lease lost, or shutdown timeout
//!                      └───────────┴─► Aborting ─► done
//! ```

pub(crate) mod exploration;

use super::exit::{ManagerError, StopReason};
use super::handle::{ManagerHandle, Shared};
use super::hooks::Hooks;
use super::options::ManagerOptions;
use super::signals::Subscription;
use crate::controller::Barrier;
use crate::error::Error;
use crate::factory::FactoryOptions;
use crate::informer::{InformerSpec, Round};
use crate::leader::Elector;
use crate::sharding::{ABORT_TIMEOUT, ManagedFactory, ShardFailure, ShardGroup, ShardHost, Sharding};
use crate::sync::atomic::{AtomicBool, Ordering};
use crate::sync::{Arc, Mutex, OnceLock, deadline};
use informer_core::leader::Input;
use std::mem;
use std::time::{Duration, Instant};

/// How often to check whether work has ended or caches have caught up. Each factory and controller has its own signal.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A manager without its thread or task. Dropping it aborts the controllers.
pub struct ManagerCore {
    handle: ManagerHandle,
    phase: Phase,
    /// When `run` was called.
    started: Round,
    /// Present once this replica leads.
    barrier: Option<Barrier>,
    groups: Vec<ShardGroup>,
    factory_options: FactoryOptions,
    result: Result<StopReason, ManagerError>,
    sync_timeout: Duration,
    shutdown_timeout: Duration,
    handle_signals: bool,
    signals: Option<Subscription>,
    #[cfg(feature = "http-server")]
    _server: Option<super::http::Server>,
}

/// Each instant is the deadline of its phase.
#[derive(Clone, Copy)]
enum Phase {
    New,
    Syncing(Instant),
    Running,
    Draining(Instant),
    Releasing,
    Aborting(Instant),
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
        if let Some(election) = options.election {
            let invalid = |reason| ManagerError::InvalidOptions(format!("leader election: {reason}"));
            let elector = Elector::new(election, factory.core()).map_err(invalid)?;
            hooks.elector.get_or_init(|| Arc::new(elector));
        }
        let condition = Arc::clone(&hooks);
        factory.core().set_run_condition(Arc::new(move || condition.may_reconcile()));
        let handle = ManagerHandle(Arc::new(Shared {
            factory,
            shards: Mutex::default(),
            shard_statuses: Mutex::default(),
            failed: AtomicBool::new(false),
            hooks,
            stop: OnceLock::new(),
            address: OnceLock::new(),
        }));
        Ok(ManagerCore {
            #[cfg(feature = "http-server")]
            _server: super::http::serve(options.http, &handle)?,
            handle,
            phase: Phase::New,
            started: Round::now(),
            barrier: None,
            groups: Vec::new(),
            factory_options,
            result: Ok(StopReason::Requested),
            sync_timeout: options.sync_timeout,
            shutdown_timeout: options.shutdown_timeout,
            handle_signals: options.handle_signals,
            signals: None,
        })
    }

    /// Implements `Manager::handle`.
    pub fn handle(&self) -> &ManagerHandle {
        &self.handle
    }

    /// Implements `Manager::sharded`.
    pub fn add_sharded<T>(
        &mut self,
        sharding: Sharding,
        spec: &InformerSpec<T>,
        host: Box<dyn ShardHost>,
    ) -> Result<(), ManagerError> {
        let invalid = |reason| ManagerError::InvalidOptions(format!("sharding: {reason}"));
        let group = ShardGroup::new(sharding, spec.codec.resource(), host, self.handle.factory()).map_err(invalid)?;
        if self.groups.iter().any(|other| other.key() == group.key()) {
            return Err(invalid(format!("two controllers use the name {:?}", group.key().name())));
        }
        self.groups.push(group);
        Ok(())
    }

    /// The options of each shard's factory. Shards decode in parallel, so one decode thread each is the default.
    pub fn shard_factory_options(&self) -> FactoryOptions {
        FactoryOptions {
            decode_threads: self.factory_options.decode_threads.or(Some(1)),
            parent: Arc::downgrade(self.handle.factory().registry()),
            ..self.factory_options.clone()
        }
    }

    /// Advances as far as possible. The factory must have been started.
    pub fn step(&mut self) -> ManagerStep {
        // Each round that returns no step moves to a later phase.
        loop {
            let factory = self.handle.factory();
            let (seen, now) = (factory.changed().generation(), factory.clock().instant_now());
            self.step_shards();
            let step = match self.phase {
                Phase::New => self.start(now),
                Phase::Syncing(until) => self.sync(seen, now, until),
                Phase::Running => self.run(seen, now),
                Phase::Draining(until) => self.drain(seen, now, until),
                Phase::Releasing => {
                    let has_ended = self.handle.elector().is_none_or(|one| one.check().is_err());
                    self.done_if(has_ended && self.groups.iter().all(ShardGroup::has_ended), seen, now)
                }
                Phase::Aborting(until) => self.done_if(self.is_idle() || now >= until, seen, now),
            };
            if let Some(step) = step {
                *self.handle.0.shard_statuses.lock() = self.groups.iter().flat_map(ShardGroup::statuses).collect();
                return step;
            }
        }
    }

    fn step_shards(&mut self) {
        let factory = self.handle.factory();
        for group in &mut self.groups {
            match self.phase {
                Phase::Running if self.handle.stop_reason().is_none() => group.run(factory, self.shutdown_timeout),
                Phase::New | Phase::Syncing(_) | Phase::Running => {}
                Phase::Draining(_) | Phase::Releasing | Phase::Aborting(_) => {
                    group.drain(factory.clock().now(), self.shutdown_timeout)
                }
            }
        }
        let running = self.groups.iter().flat_map(ShardGroup::factories).cloned().collect();
        let previous = mem::replace(&mut *self.handle.0.shards.lock(), running);
        drop(previous); // frees caches, so not under the lock
    }

    /// True if no thread or task of the factory or of a shard is left.
    fn is_idle(&self) -> bool {
        self.handle.factory().lives().count() == 0 && self.handle.0.shards.lock().is_empty()
    }

    /// A replica must not keep a shard that it cannot run. Returns true if the manager has begun to stop.
    fn supervise_shards(&mut self, now: Instant) -> bool {
        let time = self.handle.factory().clock().now();
        match self.groups.iter_mut().find_map(|group| group.supervise(time, self.sync_timeout)) {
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
        self.phase = Phase::Syncing(deadline(now, self.sync_timeout));
        None
    }

    /// The election starts after the sync, so that a replica that cannot work does not take the Lease.
    fn sync(&mut self, seen: u64, now: Instant, until: Instant) -> Option<ManagerStep> {
        if let Some(result) = self.reason_to_drain() {
            return self.begin_drain(now, result);
        }
        let lagging = self.handle.factory().lagging();
        if lagging.is_empty() {
            self.handle.0.hooks.synced.store(true, Ordering::Release);
            self.phase = Phase::Running;
            self.handle.elector().cloned().map(ManagerStep::Campaign)
        } else if now >= until {
            self.begin_drain(now, Err(ManagerError::NotSynced(Error::NotSynced(lagging))))
        } else {
            Some(ManagerStep::Wait(seen, Some(until)))
        }
    }

    fn run(&mut self, seen: u64, now: Instant) -> Option<ManagerStep> {
        if let Some(error) = self.handle.lease_lost() {
            return self.begin_abort(now, error);
        }
        if let Some(result) = self.reason_to_drain() {
            return self.begin_drain(now, result);
        }
        if self.supervise_shards(now) {
            return None;
        }
        let factory = self.handle.factory();
        if self.barrier.is_none() && self.handle.is_leader() {
            let round = if self.handle.elector().is_some() { Round::now() } else { self.started };
            self.barrier = Some(Barrier::new(factory, round));
            factory.controllers().iter().for_each(|controller| controller.signal().notify());
        }
        if let Some(Err(behind)) = self.barrier.as_mut().map(|barrier| barrier.poll(factory, self.sync_timeout)) {
            return self.begin_drain(now, Err(ManagerError::CachesBehind(behind)));
        }
        let is_catching_up = self.barrier.is_some() && !factory.is_fresh();
        if is_catching_up || self.groups.iter().any(ShardGroup::needs_polling) {
            return Some(ManagerStep::Wait(seen, Some(now + POLL_INTERVAL)));
        }
        Some(ManagerStep::Wait(seen, self.handle.elector().and_then(|elector| elector.check().ok()?)))
    }

    /// The caches stay current and the Lease is renewed until the last reconcile has returned.
    fn drain(&mut self, seen: u64, now: Instant, until: Instant) -> Option<ManagerStep> {
        if let Some(error) = self.handle.lease_lost() {
            return self.begin_abort(now, error);
        }
        let factory = self.handle.factory();
        let controllers = self.handle.gather(|factory| factory.controllers());
        controllers.iter().for_each(|controller| controller.stop());
        if !factory.is_stopping() && controllers.iter().all(|controller| controller.is_stopped()) {
            self.handle.0.factory.request_stop();
            // Informers need a moment to end, even if the shutdown timeout is zero or nearly over.
            self.phase = Phase::Draining(until.max(now + ABORT_TIMEOUT));
            return None;
        }
        if factory.is_stopping() && self.is_idle() {
            self.close(Input::Release);
            self.phase = Phase::Releasing;
            None
        } else if now >= until {
            self.begin_abort(now, ManagerError::ShutdownTimeout(self.shutdown_timeout))
        } else {
            Some(ManagerStep::Wait(seen, Some(now + POLL_INTERVAL)))
        }
    }

    fn done_if(&mut self, is_done: bool, seen: u64, now: Instant) -> Option<ManagerStep> {
        Some(match is_done {
            true => ManagerStep::Done(mem::replace(&mut self.result, Ok(StopReason::Requested))),
            false => ManagerStep::Wait(seen, Some(now + POLL_INTERVAL)),
        })
    }

    fn reason_to_drain(&self) -> Option<Result<StopReason, ManagerError>> {
        self.handle.informer_died().map(Err).or_else(|| self.handle.stop_reason().map(Ok))
    }

    fn begin_drain(&mut self, now: Instant, result: Result<StopReason, ManagerError>) -> Option<ManagerStep> {
        self.handle.0.failed.store(result.is_err(), Ordering::Release);
        self.result = result;
        self.phase = Phase::Draining(deadline(now, self.shutdown_timeout));
        None
    }

    fn begin_abort(&mut self, now: Instant, error: ManagerError) -> Option<ManagerStep> {
        self.abort();
        self.handle.0.failed.store(true, Ordering::Release);
        if self.result.is_ok() {
            self.result = Err(error);
        }
        self.phase = Phase::Aborting(now + ABORT_TIMEOUT);
        None
    }

    /// The Lease is not released, because a cancelled reconcile may still be running or have a request in flight.
    fn abort(&mut self) {
        self.groups.iter_mut().for_each(ShardGroup::abort);
        self.close(Input::Abandon);
        self.handle.factory().abort();
        self.handle.0.factory.request_stop();
    }

    fn close(&self, end_election: Input<'_>) {
        self.handle.0.hooks.closed.store(true, Ordering::Release);
        if let Some(elector) = self.handle.elector() {
            elector.handle(end_election);
        }
    }
}

/// Marks the start of `Manager::run`. Without an election, informers that start after this need no second read.
pub fn before_run(manager: &mut ManagerCore) {
    manager.started = Round::now();
}

impl Drop for ManagerCore {
    fn drop(&mut self) {
        self.abort();
    }
}
