//! [`LastPoll`]: shows that a runtime whose reconcilers block is slow, and not stuck.

use crate::base::sync::{Arc, Mutex};
use crate::informers::factory::FactoryCore;
use std::time::{Duration, Instant};

/// When a reconciler of a manager or its shards has last returned from a poll in which it blocked.
#[derive(Default)]
pub(crate) struct LastPoll(Mutex<Option<Instant>>);

impl LastPoll {
    pub(crate) fn of(factory: &FactoryCore) -> Arc<Self> {
        factory.attachment(LastPoll::default)
    }

    #[cfg(any(feature = "async", test))]
    pub(crate) fn record(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    pub(crate) fn elapsed(&self) -> Option<Duration> {
        self.0.lock().map(|at| at.elapsed())
    }
}
