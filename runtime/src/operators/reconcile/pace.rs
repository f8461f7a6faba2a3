//! [`DiagnosisPace`]: the rate limits for a controller's lists of Pods and Events.

use crate::base::clock::Clock;
use crate::base::sync::{Arc, Mutex};
use crate::informers::factory::FactoryCore;
use informer_operator::__private::reconcile::{EventTicket, EventTurns, Pace, Permit, SharedPace};
use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) struct DiagnosisPace {
    limits: Arc<FactoryLimits>,
    controller: Arc<str>,
}

/// What a factory's controllers and its shards share. No other lock is taken under these.
struct FactoryLimits {
    /// Each shard's own clock has another start.
    clock: Clock,
    pace: Mutex<Pace>,
    /// By the controller's name, so that more shards do not list more Events.
    event_turns: Mutex<BTreeMap<Arc<str>, EventTurns>>,
}

impl DiagnosisPace {
    pub(crate) fn of(factory: &FactoryCore, controller: &Arc<str>) -> Self {
        let create = || FactoryLimits { clock: factory.clock(), pace: Mutex::default(), event_turns: Mutex::default() };
        DiagnosisPace { limits: factory.attachment(create), controller: Arc::clone(controller) }
    }
}

impl SharedPace for DiagnosisPace {
    fn request(&self, since_reservation: Option<Duration>) -> Permit {
        self.limits.pace.lock().request(self.limits.clock.now(), since_reservation)
    }

    fn request_events(&self, ticket: &EventTicket) -> Option<Duration> {
        let mut turns = self.limits.event_turns.lock();
        turns.entry(Arc::clone(&self.controller)).or_default().request(self.limits.clock.now(), ticket)
    }
}
