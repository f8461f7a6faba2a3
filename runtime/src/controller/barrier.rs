//! [`Barrier`]: holds a managed factory's controllers until the caches contain every write from before a Lease was acquired.

use super::startup::GATE_PATIENCE;
use crate::error::Lagging;
use crate::factory::FactoryCore;
use crate::informer::{AnyCache, Round};
use crate::observe::{Awaited, Observed};
use crate::sync::Arc;
use crate::sync::atomic::Ordering;
use informer_core::time::{Duration, Time};

/// A wait for all caches of a factory to confirm one round of catching up.
pub(crate) struct Barrier {
    round: Round,
    since: Time,
    reported: bool,
}

impl Barrier {
    pub(crate) fn new(factory: &FactoryCore, round: Round) -> Self {
        Barrier { round, since: factory.clock().now(), reported: false }
    }

    /// Releases the controllers if the caches have caught up. Call it until the factory [is fresh](FactoryCore::is_fresh).
    ///
    /// # Errors
    ///
    /// The caches that are still behind after `timeout`.
    pub(crate) fn poll(&mut self, factory: &FactoryCore, timeout: Duration) -> Result<(), Vec<Lagging>> {
        if factory.is_fresh() {
            return Ok(());
        }
        let controllers = factory.controllers();
        let mut caches = factory.registry().caches();
        controllers.iter().for_each(|controller| controller.add_source_caches(&mut caches));
        let behind: Vec<_> = caches.iter().filter_map(|cache| self.lag(cache, timeout)).collect();
        let waited = factory.clock().now().since(self.since);
        if behind.is_empty() {
            factory.fresh.store(true, Ordering::SeqCst);
            factory.controllers().iter().for_each(|controller| controller.signal().notify());
        } else if waited >= timeout {
            return Err(behind);
        } else if waited >= GATE_PATIENCE && !self.reported {
            self.reported = true;
            factory.observe(&Observed::CachesBehind { informers: &behind });
        }
        Ok(())
    }

    /// An informer that has never synced and keeps failing is skipped. Only the controllers that have it as a source wait for it.
    fn lag(&self, cache: &Arc<dyn AnyCache>, timeout: Duration) -> Option<Lagging> {
        let lag = cache.poll_catch_up(self.round).filter(|lag| lag.started)?;
        if !cache.fails_to_sync(skip_after(timeout)) {
            return Some(lag);
        }
        // After a 403 or 404, a reconciler may rely on an empty lister for a kind that it treats as optional.
        if !cache.status().cannot_sync() {
            cache.fail_early_readers();
        }
        cache.skip(self.round);
        None
    }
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
