//! [`Barrier`]: holds a managed factory's controllers until the caches contain every write from before a Lease was acquired.
//!
//! It asks each cache to catch up with one [`Round`], and normally waits for all. But one broken cache should not stop
//! every controller, so some are *skipped*. A controller that has declared a skipped cache as a source before its start
//! goes on waiting for it. The other controllers run, and a reconcile that reads the cache fails.
//!
//! Once the barrier has waited for a grace period, [`skip_after`], it skips these caches if they are behind:
//!
//! | The cache | Further condition | Also in a plan |
//! |---|---|---|
//! | Is of another cluster | | No |
//! | Has synced, and gets 403 or 404 | [`SyncLimits`] has `holds_controllers` | Yes |
//! | Has synced, and gets 404 | It is no controller's source | Yes |
//! | Has synced, and gets 503 | It is no controller's source, and no other cache is awaited | No |
//!
//! A cache that has never synced is skipped by its own failures, in [`Wait::of`]:
//!
//! - After a 403 or 404, it is skipped at once. Reconciles read it as empty, and do not fail.
//! - A plan skips it for a 403 or 404 only if its CRD or its permission is missing, and its readers do fail.
//! - After other failures, it is skipped when those have lasted for the grace period.
//!
//! A cache whose informer has not started is not awaited.

use super::running::ControllerCore;
use super::startup::GATE_PATIENCE;
use super::unsynced::{SyncLimits, missing_kind_code, skip_after};
use crate::base::error::Lagging;
use crate::base::observe::Observed;
use crate::base::sync::atomic::Ordering;
use crate::base::sync::{Arc, Weak};
use crate::informers::factory::FactoryCore;
use crate::informers::informer::{AnyCache, Round};
use crate::operators::plan::PlanLog;
use informer_core::time::{Duration, Time};

type Caches = Vec<Arc<dyn AnyCache>>;
type Controllers = [Arc<ControllerCore>];

/// A wait for all caches of a factory to confirm one round of catching up.
pub(crate) struct Barrier {
    round: Round,
    since: Time,
    has_reported_lag: bool,
    skipped_for_503: Vec<Weak<dyn AnyCache>>,
    /// The caches that the leader tasks wait for, as of the last call of `holds_tasks`. The list only shrinks.
    awaited_by_tasks: Option<Vec<Weak<dyn AnyCache>>>,
}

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
        if factory.operator.needs_fresh_caches && !is_plan(factory) {
            *factory.registry().term_round.lock() = Some(round);
        }
        Barrier {
            round,
            since: factory.clock().now(),
            has_reported_lag: false,
            skipped_for_503: Vec::new(),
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
        let mut caches = with_sources(factory.registry().caches(), &controllers);
        let waited = factory.clock().now().since(self.since);
        // A starting server briefly refuses requests too.
        if waited >= skip_after(limits.timeout) {
            self.skip_remote_and_refused(&mut caches, &controllers, factory, limits);
            if !is_plan(factory) {
                self.skip_unavailable(&mut caches, &controllers, factory, limits.timeout);
            }
        }

        let behind: Vec<_> =
            caches.iter().filter_map(|cache| self.await_or_skip(cache, factory, limits.timeout)).collect();
        if behind.is_empty() {
            factory.operator.fresh.store(true, Ordering::SeqCst);
            factory.wake_controllers();
        } else if waited >= limits.timeout {
            self.suggest_member_option(&caches, factory);
            return Err(behind);
        } else if waited >= GATE_PATIENCE && !self.has_reported_lag {
            self.has_reported_lag = true;
            factory.observe(&Observed::CachesBehind { informers: &behind });
            self.suggest_member_option(&caches, factory);
        }
        Ok(())
    }

    /// Skips the caches of other clusters, and those that get 403 or 404, and removes them from `caches`.
    fn skip_remote_and_refused(
        &self,
        caches: &mut Caches,
        controllers: &Controllers,
        factory: &FactoryCore,
        limits: SyncLimits,
    ) {
        let is_plan = is_plan(factory);
        caches.retain(|cache| {
            // Neither a restart nor another replica brings back a cluster that is down.
            let is_remote = cache.shared().is_remote_from(factory.shared());
            let may_skip = (is_remote && !is_plan) || may_skip_refused(cache, controllers, limits);
            let is_skipped = may_skip && self.skip_if_behind(cache, factory);
            !is_skipped
        });
    }

    /// Skips the caches that get 503, and removes them from `caches`.
    fn skip_unavailable(
        &mut self,
        caches: &mut Caches,
        controllers: &Controllers,
        factory: &FactoryCore,
        timeout: Duration,
    ) {
        let is_down = |cache: &Arc<dyn AnyCache>| {
            let status = cache.status();
            status.lifecycle.has_synced() && status.is_unavailable() && !is_source(cache, controllers)
        };
        // While other caches are behind too, the 503 may be for the whole server, and not for one aggregated API.
        for other in caches.iter().filter(|cache| !is_down(cache)) {
            let lag = self.await_or_skip(other, factory, timeout);
            if lag.is_some() {
                return;
            }
        }
        let skipped = caches.extract_if(.., |cache| is_down(cache) && self.skip_if_behind(cache, factory));
        self.skipped_for_503 = skipped.map(|cache| Arc::downgrade(&cache)).collect();
    }

    /// Warns about each of `caches` that is awaited only because its factory has the manager's URL.
    fn suggest_member_option(&self, caches: &[Arc<dyn AnyCache>], factory: &FactoryCore) {
        if is_plan(factory) {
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
    /// A task that reads a skipped cache has its writes refused, but it can still act on another system. So the tasks
    /// wait for the skipped caches that are likely to catch up.
    pub(crate) fn holds_tasks(&mut self, factory: &FactoryCore, timeout: Duration) -> bool {
        let is_first_call = self.awaited_by_tasks.is_none();
        let were_tasks_released = self.awaited_by_tasks.as_ref().is_some_and(Vec::is_empty);
        if were_tasks_released {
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
        } else if is_first_call {
            warn("the leader tasks wait for this cache, for sync_timeout at most");
        }
        self.awaited_by_tasks = Some(slow.iter().map(Arc::downgrade).collect());
        !slow.is_empty()
    }

    /// The skipped sources in other clusters that are only slow, and those skipped for a 503 that get no 404 by now.
    fn likely_to_catch_up(&self, factory: &FactoryCore, timeout: Duration) -> Caches {
        let mut caches = with_sources(Vec::new(), &factory.controllers());
        caches.retain(|cache| cache.shared().is_remote_from(factory.shared()) && is_slow(&**cache, timeout));
        let unavailable = self.skipped_for_503.iter().filter_map(Weak::upgrade);
        caches.extend(unavailable.filter(|cache| may_catch_up(&**cache) && !cache.status().is_unserved()));
        caches
    }

    /// Returns true if the cache is skipped, and false if it has caught up.
    fn skip_if_behind(&self, cache: &Arc<dyn AnyCache>, factory: &FactoryCore) -> bool {
        let status = cache.status();
        let Some(lag) = cache.poll_catch_up(self.round) else { return false };
        if !status.freshness.is_skipped() {
            let finding = if cache.shared().operator.is_member {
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

    /// Asks the cache to catch up, and returns its lag if it is still awaited. Skips it if [`Wait::of`] says so.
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
    /// Whether to skip a cache because it has never synced; see the [module](self).
    fn of(cache: &Arc<dyn AnyCache>, factory: &FactoryCore, timeout: Duration) -> Self {
        if !cache.fails_to_sync(skip_after(timeout)) {
            return Wait::Continue;
        }
        let gets_403_or_404 = cache.status().cannot_sync();
        if !gets_403_or_404 {
            Wait::SkipAndFailReaders
        } else if !is_plan(factory) {
            // A reconciler may rely on an empty lister for a kind that it treats as optional.
            Wait::Skip
        } else if missing_kind_code(&**cache).is_some() {
            // With an empty lister, a plan would list changes that do not happen once the kind can be read.
            Wait::SkipAndFailReaders
        } else {
            // Neither its CRD nor its permission is missing, so it may still sync.
            Wait::Continue
        }
    }
}

fn is_plan(factory: &FactoryCore) -> bool {
    PlanLog::of(factory).get().is_some()
}

fn may_skip_refused(cache: &Arc<dyn AnyCache>, controllers: &Controllers, limits: SyncLimits) -> bool {
    let status = cache.status();
    let gets_403_or_404 = status.lifecycle.has_synced() && status.is_refused();
    let gets_404_and_is_no_source = || status.is_unserved() && !is_source(cache, controllers);
    gets_403_or_404 && (limits.holds_controllers || gets_404_and_is_no_source())
}

fn is_source(cache: &Arc<dyn AnyCache>, controllers: &Controllers) -> bool {
    with_sources(Vec::new(), controllers).iter().any(|source| Arc::ptr_eq(source, cache))
}

fn with_sources(mut caches: Caches, controllers: &Controllers) -> Caches {
    for controller in controllers {
        controller.add_source_caches(&mut caches);
    }
    caches
}

/// True if a skipped cache is likely to catch up. One that keeps failing is not, and a task may be there to remove its cluster.
fn is_slow(cache: &dyn AnyCache, sync_timeout: Duration) -> bool {
    let is_failing = cache.status().cannot_sync() || cache.has_failed_for(skip_after(sync_timeout));
    may_catch_up(cache) && !is_failing
}

fn may_catch_up(cache: &dyn AnyCache) -> bool {
    let status = cache.status();
    let is_running = status.lifecycle.has_started() && !status.lifecycle.has_stopped();
    status.freshness.is_skipped() && is_running
}
