//! [`Barrier`]: holds a managed factory's controllers until the caches contain every write from before a Lease was acquired.

use super::running::ControllerCore;
use super::startup::GATE_PATIENCE;
use crate::error::Lagging;
use crate::factory::FactoryCore;
use crate::informer::{AnyCache, Round};
use crate::observe::{Awaited, Observed};
use crate::sync::atomic::Ordering;
use crate::sync::{Arc, Weak};
use informer_core::reflector::Phase;
use informer_core::time::{Duration, Time};

/// What a manager does about caches that do not sync or catch up.
#[derive(Clone, Copy)]
pub(crate) struct SyncLimits {
    pub(crate) timeout: Duration,
    /// Only the controllers of such a cache wait, and the manager does not fail after the timeout.
    pub(crate) holds_controllers: bool,
}

impl SyncLimits {
    /// True if a shard fails whose sources have not synced after this long.
    pub(crate) fn is_late(self, waited: Duration) -> bool {
        !self.holds_controllers && waited >= self.timeout
    }

    /// True if each of the factory's controllers has a source that has never synced, and keeps failing.
    pub(crate) fn is_every_controller_blocked(self, factory: &FactoryCore) -> bool {
        factory.controllers().iter().all(|controller| {
            let mut sources = Vec::new();
            controller.add_source_caches(&mut sources);
            sources.iter().any(|cache| cache.fails_to_sync(skip_after(self.timeout)))
        })
    }
}

fn is_source(cache: &Arc<dyn AnyCache>, controllers: &[Arc<ControllerCore>]) -> bool {
    let mut sources = Vec::new();
    for controller in controllers {
        controller.add_source_caches(&mut sources);
    }
    sources.iter().any(|source| Arc::ptr_eq(source, cache))
}

/// A wait for all caches of a factory to confirm one round of catching up.
pub(crate) struct Barrier {
    round: Round,
    since: Time,
    reported: bool,
    /// The caches of the factory's own cluster that were skipped for a 503.
    unavailable: Vec<Weak<dyn AnyCache>>,
    /// The caches that the leader tasks wait for, from the first call of `holds_tasks` on.
    awaited_by_tasks: Option<Vec<Weak<dyn AnyCache>>>,
}

impl Barrier {
    pub(crate) fn new(factory: &FactoryCore, round: Round) -> Self {
        // A plan runs each key once, so it could not wait for a cache that it has marked as behind.
        if factory.needs_fresh_caches && factory.plan.get().is_none() {
            *factory.registry().term_round.lock() = Some(round);
        }
        Barrier {
            round,
            since: factory.clock().now(),
            reported: false,
            unavailable: Vec::new(),
            awaited_by_tasks: None,
        }
    }

    /// Releases the controllers if the caches have caught up. Call it until the factory [is fresh](FactoryCore::is_fresh).
    ///
    /// # Errors
    ///
    /// The caches that are still behind after the timeout.
    pub(crate) fn poll(&mut self, factory: &FactoryCore, limits: SyncLimits) -> Result<(), Vec<Lagging>> {
        if factory.is_fresh() {
            return Ok(());
        }
        let controllers = factory.controllers();
        let mut caches = factory.registry().caches();
        controllers.iter().for_each(|controller| controller.add_source_caches(&mut caches));
        let waited = factory.clock().now().since(self.since);
        // A starting server briefly refuses requests too.
        if waited >= skip_after(limits.timeout) {
            let is_plan = factory.plan.get().is_some();
            let may_skip = |cache: &Arc<dyn AnyCache>| {
                let status = cache.status();
                let is_refused = status.synced.load(Ordering::Acquire) && status.is_refused();
                let is_unrelated = || status.is_unserved() && !is_source(cache, &controllers);
                // Neither a restart nor another replica brings back a cluster that is down.
                let is_remote = cache.shared().is_remote_from(factory.shared()) && !is_plan;
                is_remote || (is_refused && (limits.holds_controllers || is_unrelated()))
            };
            caches.retain(|cache| !(may_skip(cache) && self.skip_if_behind(cache, factory)));
            let is_down = |cache: &Arc<dyn AnyCache>| {
                let status = cache.status();
                status.synced.load(Ordering::Acquire) && status.is_unavailable() && !is_source(cache, &controllers)
            };
            // While other caches are behind too, the 503 may be for the whole server, and not for one aggregated API.
            if !is_plan
                && caches.iter().all(|cache| is_down(cache) || self.lag(cache, factory, limits.timeout).is_none())
            {
                let (skipped, others): (Vec<_>, Vec<_>) =
                    caches.into_iter().partition(|cache| is_down(cache) && self.skip_if_behind(cache, factory));
                self.unavailable = skipped.iter().map(Arc::downgrade).collect();
                caches = others;
            }
        }
        let behind: Vec<_> = caches.iter().filter_map(|cache| self.lag(cache, factory, limits.timeout)).collect();
        if behind.is_empty() {
            factory.fresh.store(true, Ordering::SeqCst);
            factory.wake_controllers();
        } else if waited >= limits.timeout {
            self.suggest_member_option(&caches, factory);
            return Err(behind);
        } else if waited >= GATE_PATIENCE && !self.reported {
            self.reported = true;
            factory.observe(&Observed::CachesBehind { informers: &behind });
            self.suggest_member_option(&caches, factory);
        }
        Ok(())
    }

    /// Warns about each of `caches` that is awaited only because its factory has the manager's URL.
    fn suggest_member_option(&self, caches: &[Arc<dyn AnyCache>], factory: &FactoryCore) {
        if factory.plan.get().is_some() {
            return;
        }
        for cache in caches {
            let is_awaited = !cache.has_caught_up(self.round) && !cache.status().freshness.is_skipped();
            if is_awaited && cache.shared().may_be_undeclared_member_of(factory.shared()) {
                factory.observe(&Observed::Ignored(&format!(
                    "all controllers wait for the cache of {}, whose factory has the manager's URL; if they should go on \
                     without it, give that factory FactoryOptions::member_cluster",
                    cache.status().subject
                )));
            }
        }
    }

    /// True while a skipped cache of another cluster is only slow, or one that was skipped for a 503 is behind. Unlike a
    /// reconcile, a task that reads it too early is not cancelled. Call it once the factory is fresh.
    pub(crate) fn holds_tasks(&mut self, factory: &FactoryCore, timeout: Duration) -> bool {
        if self.awaited_by_tasks.as_ref().is_some_and(Vec::is_empty) {
            return false;
        }
        let mut slow = Vec::new();
        for controller in factory.controllers() {
            controller.add_source_caches(&mut slow);
        }
        slow.retain(|cache| cache.shared().is_remote_from(factory.shared()) && is_slow(&**cache, timeout));
        let unavailable = self.unavailable.iter().filter_map(Weak::upgrade);
        slow.extend(unavailable.filter(|cache| may_catch_up(&**cache) && !cache.status().is_unserved()));
        // A failing cache looks slow again during each retry.
        if let Some(earlier) = &self.awaited_by_tasks {
            slow.retain(|cache| earlier.iter().any(|it| it.ptr_eq(&Arc::downgrade(cache))));
        }
        let warn = |finding: &str| {
            for cache in &slow {
                let lag = cache.status().describe_lag();
                factory.observe(&Observed::Ignored(&format!("{finding}: {lag} (server {})", cache.shared().server)));
            }
        };
        if factory.clock().now().since(self.since) >= timeout {
            warn("sync_timeout has passed, so the leader tasks start without this cache");
            slow.clear();
        } else if self.awaited_by_tasks.is_none() {
            warn("the leader tasks wait for this cache, for sync_timeout at most");
        }
        self.awaited_by_tasks = Some(slow.iter().map(Arc::downgrade).collect());
        !slow.is_empty()
    }

    /// Goes on without a cache that has not caught up. Returns true if it is skipped.
    fn skip_if_behind(&self, cache: &Arc<dyn AnyCache>, factory: &FactoryCore) -> bool {
        let status = cache.status();
        let Some(lag) = cache.poll_catch_up(self.round) else { return false };
        if !status.freshness.is_skipped() {
            let finding = if cache.shared().is_member {
                "the leader goes on without this cache of a member cluster, which is not readable until it has caught up"
            } else {
                "the controllers that use this cache wait, and the others run"
            };
            factory.observe(&Observed::Ignored(&format!("{finding}: {lag} (server {})", cache.shared().server)));
            cache.fail_early_readers();
        }
        cache.skip(self.round);
        true
    }

    /// An informer that has never synced and keeps failing is skipped. Only the controllers that have it as a source wait for it.
    fn lag(&self, cache: &Arc<dyn AnyCache>, factory: &FactoryCore, timeout: Duration) -> Option<Lagging> {
        let lag = cache.poll_catch_up(self.round).filter(|lag| lag.started)?;
        if !cache.fails_to_sync(skip_after(timeout)) {
            return Some(lag);
        }
        let is_plan = factory.plan.get().is_some();
        let is_refused = cache.status().cannot_sync();
        if is_plan && is_refused && missing_kind_code(&**cache).is_none() {
            return Some(lag);
        }
        // After a 403 or 404, a reconciler may rely on an empty lister for a kind that it treats as optional. A plan would list
        // changes that do not happen once the kind can be read.
        if is_plan || !is_refused {
            cache.fail_early_readers();
        }
        cache.skip(self.round);
        None
    }
}

/// True if a skipped cache is likely to catch up. One that keeps failing is not, and a task may be there to remove its cluster.
fn is_slow(cache: &dyn AnyCache, sync_timeout: Duration) -> bool {
    let is_failing = cache.status().cannot_sync() || cache.has_failed_for(skip_after(sync_timeout));
    may_catch_up(cache) && !is_failing
}

/// True if the cache was skipped, is still behind, and runs.
fn may_catch_up(cache: &dyn AnyCache) -> bool {
    let status = cache.status();
    let is_running = status.started.load(Ordering::Acquire) && !status.stopped.load(Ordering::Acquire);
    status.freshness.is_skipped() && is_running
}

/// The code with which the cache's first list has failed, if that means that its CRD (404) or its permission (403) is missing.
pub(crate) fn missing_kind_code(cache: &dyn AnyCache) -> Option<u16> {
    let failure = cache.status().lagging()?.failure?;
    // A paged list follows at once, which needs no permission to watch.
    let falls_back =
        failure.phase == Phase::Streaming && failure.retry_in == Some(Duration::ZERO) && failure.repeats == 0;
    // A multi-namespace informer syncs without its forbidden namespaces.
    let is_missing = failure.code == 404 || (failure.code == 403 && cache.namespaces().is_none());
    (is_missing && !falls_back).then_some(failure.code)
}

/// How long an informer must have been failing to be skipped. One failed list is no reason.
fn skip_after(sync_timeout: Duration) -> Duration {
    GATE_PATIENCE.min(sync_timeout / 2)
}

/// Skips the informers that have not synced, if they keep failing and some controller can run without them. Returns true if
/// it did.
///
/// An informer that is no controller's source is there to be read through a lister, and any controller may do so. The sources of
/// sharded controllers are not known before they start.
pub(crate) fn start_without_failing_informers(
    factory: &FactoryCore,
    has_shards: bool,
    round: Round,
    sync_timeout: Duration,
) -> bool {
    let mut unsynced = factory.registry().caches();
    unsynced.retain(|cache| !cache.status().synced.load(Ordering::Acquire));
    let controllers = factory.controllers();
    let mut sources = Vec::new();
    for controller in &controllers {
        controller.add_source_caches(&mut sources);
    }
    let is_source = |cache: &Arc<dyn AnyCache>| sources.iter().any(|source| Arc::ptr_eq(source, cache));
    let can_skip =
        |cache: &Arc<dyn AnyCache>| cache.fails_to_sync(skip_after(sync_timeout)) && (has_shards || is_source(cache));
    let has_work = has_shards || controllers.iter().any(|controller| controller.unsynced_sources().is_empty());
    if !has_work || !unsynced.iter().all(can_skip) {
        return false;
    }
    for cache in &unsynced {
        cache.fail_early_readers();
        cache.skip(round);
    }
    for controller in &controllers {
        let sources: Vec<_> = controller.unsynced_sources().into_iter().map(Awaited::Informer).collect();
        if !sources.is_empty() {
            factory.observe(&Observed::ControllerWaits { controller: controller.name(), sources: &sources });
        }
    }
    true
}
