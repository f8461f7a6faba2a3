//! Implements `Manager::plan`: the phases of a run, with one pass over the parents in place of the election.

use super::{ManagerCore, ManagerStep, POLL_INTERVAL};
use crate::base::error::Error;
use crate::base::sync::atomic::Ordering;
use crate::base::sync::{Arc, deadline};
use crate::client::api::plan_hook::PlanSwitch;
use crate::informers::factory::FactoryCore;
use crate::informers::informer::{AnyCache, Round};
use crate::operators::controller::{Barrier, ControllerCore, SyncLimits, missing_kind_code, record_if_missing};
use crate::operators::leader::host::Host;
use crate::operators::manager::exit::{ManagerError, StopReason};
use crate::operators::manager::progress::ProgressLine;
use crate::operators::plan::{PlanEntry, PlanLog};
use crate::operators::sharding::{ManagedFactory, ShardGroup};
use informer_operator::Plan;
use std::mem;
use std::time::{Duration, Instant};

/// The state of a manager that makes a plan.
pub(super) struct Planning {
    log: Arc<PlanLog>,
    /// The sharded controllers, which take no Leases.
    groups: Vec<ShardGroup>,
    /// The factories of all their shards.
    shards: Vec<Arc<dyn ManagedFactory>>,
    /// One for the manager's factory, and then one for each shard. Empty until the manager's caches have synced.
    barriers: Vec<Barrier>,
    /// The controllers that were stopped, because the CRD or the permission of a source is missing.
    blocked: Vec<Arc<ControllerCore>>,
    /// When the sources of all controllers must have synced.
    sync_deadline: Option<Instant>,
    is_finished: bool,
    progress: ProgressLine,
}

impl ManagerCore {
    /// Implements `Manager::plan`. `switch` is that of the manager's client.
    pub async fn plan(&mut self, host: &Arc<dyn Host>, switch: &PlanSwitch) -> Result<Plan, ManagerError> {
        let log = PlanLog::new();
        // In this order, because the last step opens the write fence.
        switch.turn_on(Arc::new(PlanEntry { log: Arc::clone(&log), parent: None }));
        PlanLog::of(self.handle.factory()).get_or_init(|| Arc::clone(&log));
        self.handle.0.hooks.is_planning.store(true, Ordering::SeqCst);
        #[cfg(feature = "http-server")]
        drop(self._server.take());
        self.handle.0.tasks.drop_unstarted();
        if !self.check_for_plan(host, &log).await? {
            return Ok(log.finish());
        }
        let mut progress = ProgressLine::new(self.handle.factory().config().terminal);
        progress.show("Planning: waiting for the caches");
        self.planning = Some(Planning {
            log: Arc::clone(&log),
            groups: mem::take(&mut self.groups),
            shards: Vec::new(),
            barriers: Vec::new(),
            blocked: Vec::new(),
            sync_deadline: None,
            is_finished: false,
            progress,
        });

        let result = self.run(host).await;
        if self.planning.take().is_none_or(|planning| !planning.is_finished) {
            log.with(|planner| planner.incomplete(None, "the manager was stopped before the plan was finished"));
        }
        let plan = log.finish();
        result.map(|_| plan)
    }

    /// True in a plan if each cache has synced, or lacks its CRD or permission. That is normal before a release is installed.
    pub(super) fn can_plan_without_missing_kinds(&self) -> bool {
        let is_settled =
            |cache: &Arc<dyn AnyCache>| cache.status().lifecycle.has_synced() || missing_kind_code(&**cache).is_some();
        self.planning.is_some() && self.handle.factory().registry().caches().iter().all(is_settled)
    }

    pub(super) fn supervise_plan(&mut self, seen: u64, now: Instant) -> Option<ManagerStep> {
        if self.stop_if_due(now) {
            return None;
        }
        let planning = self.planning.as_mut().expect("the manager is planning");
        match planning.poll(self.handle.factory(), self.started, now, self.sync_timeout) {
            Ok(false) => Some(ManagerStep::Wait(seen, Some(now + POLL_INTERVAL))),
            Ok(true) => self.begin_drain(now, Ok(StopReason::Requested)),
            Err(error) => self.begin_drain(now, Err(error)),
        }
    }
}

impl Planning {
    /// Returns true once every controller has made its part of the plan.
    fn poll(
        &mut self,
        main: &FactoryCore,
        round: Round,
        now: Instant,
        timeout: Duration,
    ) -> Result<bool, ManagerError> {
        if self.barriers.is_empty() {
            self.start(main, round);
        }
        let is_late = now >= *self.sync_deadline.get_or_insert_with(|| deadline(now, timeout));
        let factories = [main].into_iter().chain(self.shards.iter().map(|shard| shard.core()));
        let mut controllers = Vec::new();
        for (factory, barrier) in factories.zip(&mut self.barriers) {
            if let Some(dead) = factory.lagging().into_iter().find(|informer| informer.dead) {
                return Err(ManagerError::InformerDied(dead.subject));
            }
            // A plan that left a controller out would look complete.
            barrier
                .poll(factory, SyncLimits { timeout, holds_controllers: false })
                .map_err(ManagerError::CachesBehind)?;
            for cache in factory.registry().caches() {
                record_if_missing(&*cache, &self.log);
            }
            for controller in factory.controllers() {
                if controller.leave_plan_if_blocked(&self.log) {
                    self.blocked.push(controller);
                } else if !self.blocked.iter().any(|blocked| Arc::ptr_eq(blocked, &controller)) {
                    controllers.push(controller);
                }
            }
        }
        if is_late && let Some(source) = controllers.iter().flat_map(|controller| controller.unsynced_sources()).next()
        {
            return Err(ManagerError::NotSynced(Error::NotSynced(vec![source])));
        }

        let reconciled = self.log.with(|planner| planner.parents()).unwrap_or_default();
        self.progress.show(&format!("Planning: {reconciled} parents reconciled"));
        if controllers.iter().filter(|controller| !controller.poll_plan()).count() > 0 {
            return Ok(false);
        }
        for controller in &controllers {
            controller.finish_plan(&self.log);
        }
        self.progress.clear();
        self.is_finished = true;
        Ok(true)
    }

    fn start(&mut self, main: &FactoryCore, round: Round) {
        for group in &self.groups {
            self.shards.extend(group.start_all());
        }
        for factory in [main].into_iter().chain(self.shards.iter().map(|shard| shard.core())) {
            self.barriers.push(Barrier::new(factory, round));
            factory.wake_controllers();
        }
    }

    /// Asks the shards to stop, and forgets those that have.
    pub(super) fn stop_shards(&mut self) {
        for shard in &self.shards {
            shard.request_stop();
        }
        self.shards.retain(|shard| shard.core().wait_group().count() > 0);
    }

    pub(super) fn shards(&self) -> &[Arc<dyn ManagedFactory>] {
        &self.shards
    }
}

impl Drop for Planning {
    fn drop(&mut self) {
        for shard in &self.shards {
            shard.core().abort();
            shard.request_stop();
        }
    }
}
