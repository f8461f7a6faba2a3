//! [`DiagnosisPace`]: the rate limit that a factory's controllers and its shards share for their lists of Pods and Events.

use crate::clock::Clock;
use crate::factory::FactoryCore;
use crate::sync::{Arc, Mutex};
use informer_core::__private::reconcile::{Pace, Permit, SharedPace};
use std::time::Duration;

pub(crate) struct DiagnosisPace {
    /// Each shard's own clock has another start.
    clock: Clock,
    /// No other lock is taken under it.
    pace: Mutex<Pace>,
}

impl DiagnosisPace {
    pub(crate) fn of(factory: &FactoryCore) -> Arc<Self> {
        factory.attachment(|| DiagnosisPace { clock: factory.clock(), pace: Mutex::default() })
    }
}

impl SharedPace for DiagnosisPace {
    fn request(&self, since_turn: Option<Duration>) -> Permit {
        self.pace.lock().request(self.clock.now(), since_turn)
    }
}
