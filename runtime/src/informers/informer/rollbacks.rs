//! [`SharedRollbacks`]: how often the informers of a factory and its shards have found that the server was restored.

use super::wakeups::Wakeups;
use crate::base::sync::atomic::{AtomicU64, Ordering};
use crate::base::sync::{Arc, Mutex, Weak};

/// The shared count of the core's `Rollbacks`. Each driver compares it with its own before it handles an event.
#[derive(Default)]
pub(crate) struct SharedRollbacks {
    count: AtomicU64,
    /// The drivers of each factory.
    drivers: Mutex<Vec<Weak<Wakeups>>>,
}

impl SharedRollbacks {
    /// Wakes `drivers` whenever the count rises.
    pub(crate) fn subscribe(&self, drivers: &Arc<Wakeups>) {
        let mut known = self.drivers.lock();
        known.retain(|factory| factory.strong_count() > 0);
        known.push(Arc::downgrade(drivers));
    }

    pub(crate) fn count(&self) -> u64 {
        self.count.load(Ordering::SeqCst)
    }

    pub(super) fn raise_to(&self, count: u64) {
        if self.count.fetch_max(count, Ordering::SeqCst) >= count {
            return;
        }
        let drivers = self.drivers.lock().clone();
        for factory in drivers.iter().filter_map(Weak::upgrade) {
            factory.wake_all();
        }
    }
}

#[cfg(all(test, not(shuttle)))]
mod tests {
    use crate::informers::factory::{FactoryCore, FactoryOptions};

    #[test]
    fn rollback_in_one_shard_wakes_the_manager_and_the_other_shards() {
        let factory = |options| FactoryCore::new(crate::Config::from_url("http://127.0.0.1:1").unwrap(), options);
        let manager = factory(FactoryOptions::default());
        let [finder, other] = [(); 2].map(|()| factory(manager.adopt_as_shard(FactoryOptions::default())));
        let unrelated = factory(FactoryOptions::default());
        let seen = [&manager, &other, &unrelated].map(|factory| (factory, factory.wake().generation()));
        finder.rollbacks().raise_to(1);
        let states = seen.map(|(factory, seen)| (factory.rollbacks().count(), factory.wake().generation() != seen));
        assert_eq!(states, [(1, true), (1, true), (0, false)]);
    }
}
