//! [`Barrier`]: holds a managed factory's controllers until the caches contain every write from before a Lease was acquired.
//!
//! It asks each cache to catch up with one [`Round`], and normally waits for all. But one broken cache should not stop
//! every controller, so some are *skipped*. Only the controllers that have a skipped cache as a source go on waiting
//! for it. Any other reconcile that reads it fails, except where the table says that it reads as empty.
//!
//! | A cache that is behind | Is skipped | In a plan |
//! |---|---|---|
//! | Is of another cluster | After the grace period | Is not skipped for that |
//! | Has synced, and now gets 403 or 404 | After the grace period, with `holds_controllers` | The same |
//! | Has synced, now gets 404, and is no source | After the grace period | The same |
//! | Has synced, now gets 503, and is no source | After the grace period, once no other cache is awaited | Is not skipped |
//! | Has never synced, and gets 403 or 404 | At once, and reads as empty | If its CRD or permission is missing; reads fail |
//! | Has never synced, and fails otherwise | Once it has failed for the grace period | The same |
//!
//! The grace period is [`skip_after`]. A cache whose informer has not started is not awaited.

use super::running::ControllerCore;
use super::startup::GATE_PATIENCE;
use super::unsynced::{SyncLimits, missing_kind_code, skip_after};
use crate::error::Lagging;
use crate::factory::FactoryCore;
use crate::informer::{AnyCache, Round};
use crate::observe::Observed;
use crate::sync::atomic::Ordering;
use crate::sync::{Arc, Weak};
use informer_core::time::{Duration, Time};

/// A wait for all caches of a factory to confirm one round of catching up.
pub(crate) struct Barrier {
    round: Round,
    since: Time,
    /// The observer has received the caches that are behind.
    reported: bool,
    /// The caches of the factory's own cluster that were skipped for a 503.
    unavailable: Vec<Weak<dyn AnyCache>>,
    /// The caches that the leader tasks wait for, from the first call of `holds_tasks` on.
    awaited_by_tasks: Option<Vec<Weak<dyn AnyCache>>>,
}

/// What to do about a cache that has started and is behind, judging by its first list.
enum Wait {
    Continue,
    /// Go on without it, and let reconciles read it as empty.
    Skip,
    /// Go on without it, and fail the reconciles that read it.
    SkipAndFailReaders,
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
        for controller in &controllers {
            controller.add_source_caches(&mut caches);
        }

        let waited = factory.clock().now().since(self.since);
        // A starting server briefly refuses requests too.
        if waited >= skip_after(limits.timeout) {
            let is_plan = factory.plan.get().is_some();
            caches.retain(|cache| {
                // Neither a restart nor another replica brings back a cluster that is down.
                let is_remote = cache.shared().is_remote_from(factory.shared()) && !is_plan;
                let may_skip = is_remote || may_skip_refused(cache, &controllers, limits);
                !(may_skip && self.skip_if_behind(cache, factory))
            });
            if !is_plan {
                caches = self.skip_unavailable(caches, &controllers, factory, limits.timeout);
            }
        }

        let behind: Vec<_> =
            caches.iter().filter_map(|cache| self.await_or_skip(cache, factory, limits.timeout)).collect();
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

    /// Skips the caches that get 503 and are no source, if nothing else is awaited. Returns the other caches.
    fn skip_unavailable(
        &mut self,
        caches: Vec<Arc<dyn AnyCache>>,
        controllers: &[Arc<ControllerCore>],
        factory: &FactoryCore,
        timeout: Duration,
    ) -> Vec<Arc<dyn AnyCache>> {
        let is_down = |cache: &Arc<dyn AnyCache>| {
            let status = cache.status();
            status.synced.load(Ordering::Acquire) && status.is_unavailable() && !is_source(cache, controllers)
        };
        // While other caches are behind too, the 503 may be for the whole server, and not for one aggregated API.
        if caches.iter().any(|cache| !is_down(cache) && self.await_or_skip(cache, factory, timeout).is_some()) {
            return caches;
        }
        let (skipped, others): (Vec<_>, Vec<_>) =
            caches.into_iter().partition(|cache| is_down(cache) && self.skip_if_behind(cache, factory));
        self.unavailable = skipped.iter().map(Arc::downgrade).collect();
        others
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

    /// True while the manager's leader tasks have to wait, for `timeout` at most. Call it once the factory is fresh.
    ///
    /// Unlike a reconcile, a task that reads a skipped cache is not cancelled. So the tasks wait for the skipped caches
    /// that are likely to catch up.
    pub(crate) fn holds_tasks(&mut self, factory: &FactoryCore, timeout: Duration) -> bool {
        if self.awaited_by_tasks.as_ref().is_some_and(Vec::is_empty) {
            return false;
        }
        let mut slow = self.likely_to_catch_up(factory, timeout);
        // A failing cache looks slow again during each retry, so none is added after the first call.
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

    /// The skipped sources in other clusters that are only slow, and the caches that were skipped for a 503 and have
    /// not got a 404 since.
    fn likely_to_catch_up(&self, factory: &FactoryCore, timeout: Duration) -> Vec<Arc<dyn AnyCache>> {
        let mut caches = Vec::new();
        for controller in factory.controllers() {
            controller.add_source_caches(&mut caches);
        }
        caches.retain(|cache| cache.shared().is_remote_from(factory.shared()) && is_slow(&**cache, timeout));
        let unavailable = self.unavailable.iter().filter_map(Weak::upgrade);
        caches.extend(unavailable.filter(|cache| may_catch_up(&**cache) && !cache.status().is_unserved()));
        caches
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

    /// Asks the cache to catch up, and returns its lag if it is still awaited. Skips it if its first list keeps
    /// failing.
    fn await_or_skip(&self, cache: &Arc<dyn AnyCache>, factory: &FactoryCore, timeout: Duration) -> Option<Lagging> {
        let lag = cache.poll_catch_up(self.round).filter(|lag| lag.started)?;
        match Wait::of(cache, factory, timeout) {
            Wait::Continue => return Some(lag),
            Wait::Skip => {}
            Wait::SkipAndFailReaders => cache.fail_early_readers(),
        }
        cache.skip(self.round);
        None
    }
}

impl Wait {
    /// The last two rows of the table of the [module](self).
    fn of(cache: &Arc<dyn AnyCache>, factory: &FactoryCore, timeout: Duration) -> Self {
        if !cache.fails_to_sync(skip_after(timeout)) {
            return Wait::Continue;
        }
        let is_plan = factory.plan.get().is_some();
        let gets_403_or_404 = cache.status().cannot_sync();
        match (gets_403_or_404, is_plan) {
            // A reconciler may rely on an empty lister for a kind that it treats as optional.
            (true, false) => Wait::Skip,
            // The informer may still sync.
            (true, true) if missing_kind_code(&**cache).is_none() => Wait::Continue,
            // With an empty lister, a plan would list changes that do not happen once the kind can be read.
            (true, true) | (false, _) => Wait::SkipAndFailReaders,
        }
    }
}

/// True if the cache has synced, now gets 403 or 404, and may be skipped for that.
fn may_skip_refused(cache: &Arc<dyn AnyCache>, controllers: &[Arc<ControllerCore>], limits: SyncLimits) -> bool {
    let status = cache.status();
    let gets_403_or_404 = status.synced.load(Ordering::Acquire) && status.is_refused();
    let is_removed_and_unused = || status.is_unserved() && !is_source(cache, controllers);
    gets_403_or_404 && (limits.holds_controllers || is_removed_and_unused())
}

fn is_source(cache: &Arc<dyn AnyCache>, controllers: &[Arc<ControllerCore>]) -> bool {
    let mut sources = Vec::new();
    for controller in controllers {
        controller.add_source_caches(&mut sources);
    }
    sources.iter().any(|source| Arc::ptr_eq(source, cache))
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
