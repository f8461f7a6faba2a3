//! What a manager does about informers whose first list keeps failing.

use super::startup::GATE_PATIENCE;
use crate::base::observe::{Awaited, Observed};
use crate::base::sync::Arc;
use crate::informers::factory::FactoryCore;
use crate::informers::informer::{AnyCache, Round};
use informer_core::reflector::Phase;
use informer_core::time::Duration;

/// What a manager does about caches that do not sync or catch up.
#[derive(Clone, Copy)]
pub(crate) struct SyncLimits {
    pub(crate) timeout: Duration,
    /// Only the controllers of such a cache wait, and the manager does not fail after the timeout.
    pub(crate) holds_controllers: bool,
}

impl SyncLimits {
    /// True if a shard fails whose sources, in `factory`, have not synced after this long.
    pub(crate) fn is_late(self, waited: Duration, factory: &FactoryCore) -> bool {
        !self.holds_controllers && waited >= self.timeout && factory.progress_deadline(self.timeout).is_none()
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

/// The code with which the cache's first list has failed, if that means that its CRD (404) or its permission (403) is
/// missing.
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
pub(super) fn skip_after(sync_timeout: Duration) -> Duration {
    GATE_PATIENCE.min(sync_timeout / 2)
}

/// Skips the informers that have not synced, if they keep failing and some controller can run without them. Returns
/// true if it did.
///
/// Only sources are skipped, because any controller may read another informer through a lister. With shards, any
/// informer is, because the sources of sharded controllers are not known before they start.
pub(crate) fn start_without_failing_informers(
    factory: &FactoryCore,
    has_shards: bool,
    round: Round,
    sync_timeout: Duration,
) -> bool {
    let mut unsynced = factory.registry().caches();
    unsynced.retain(|cache| !cache.status().lifecycle.has_synced());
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
