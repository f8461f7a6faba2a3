//! [`Barrier`]: holds a managed factory's controllers until the caches contain every write from before a Lease was acquired.

use super::startup::GATE_PATIENCE;
use crate::error::Lagging;
use crate::factory::FactoryCore;
use crate::informer::{AnyCache, Round};
use crate::observe::Observed;
use crate::sync::Arc;
use crate::sync::atomic::Ordering;
use informer_core::time::{Duration, Time};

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
        let (controllers, mut caches) = (factory.controllers(), factory.registry().caches());
        controllers.iter().for_each(|controller| controller.add_source_caches(&mut caches));
        let behind: Vec<_> = caches.iter().filter_map(|cache| self.lag(cache)).collect();
        let waited = factory.clock().now().since(self.since);
        if behind.is_empty() {
            factory.fresh.store(true, Ordering::SeqCst);
            factory.controllers().iter().for_each(|controller| controller.signal().notify());
        } else if waited >= timeout {
            return Err(behind);
        } else if waited >= GATE_PATIENCE && !std::mem::replace(&mut self.reported, true) {
            factory.observe(&Observed::CachesBehind { informers: &behind });
        }
        Ok(())
    }

    /// An informer that was added to a running manager and cannot list holds no outdated objects. Only the controllers that
    /// have it as a source wait for it.
    fn lag(&self, cache: &Arc<dyn AnyCache>) -> Option<Lagging> {
        let status = cache.status();
        cache
            .poll_catch_up(self.round)
            .filter(|lag| status.synced.load(Ordering::Acquire) || (lag.started && !status.cannot_sync()))
    }
}
