//! [`HandlerMonitor`]: finds the handlers of an informer that are blocked.

use super::any_channel::AnyChannel;
use super::shared::HandlerShared;
use crate::base::sync::atomic::Ordering;
use crate::base::sync::{Arc, Weak};
use informer_core::informer::HandlerId;
use informer_core::time::{Duration, Time};

/// A handler is reported once one delivery has taken this long, and again each time its age has doubled.
const SLOW_HANDLER: Duration = Duration::from_secs(30);

/// The shortest interval between two checks. Sampling spares the handlers a reading of the clock for each delivery.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The handlers of one informer.
#[derive(Default)]
pub(crate) struct HandlerMonitor {
    handlers: Vec<Monitored>,
    next_check: Time,
    /// The panics of the handlers that were removed.
    earlier_panics: u64,
}

struct Monitored {
    handler: Arc<HandlerShared>,
    channel: Weak<dyn AnyChannel>,
    busy: Option<Busy>,
}

/// A delivery that a check has found in progress.
struct Busy {
    delivery: u64,
    since: Time,
    report_at: Time,
}

/// A handler that is due to be reported as blocked.
pub(crate) struct SlowHandler {
    pub(crate) name: String,
    pub(crate) age: Duration,
}

impl HandlerMonitor {
    pub(crate) fn add(&mut self, channel: &Arc<dyn AnyChannel>) {
        let handler = Arc::clone(channel.shared());
        self.handlers.push(Monitored { handler, channel: Arc::downgrade(channel), busy: None });
    }

    /// Forgets a handler that was removed.
    pub(crate) fn remove(&mut self, id: HandlerId) {
        let Some(index) = self.handlers.iter().position(|it| it.handler.id == id) else { return };
        let handler = self.handlers.swap_remove(index).handler;
        self.earlier_panics += handler.panics.load(Ordering::Relaxed);
    }

    /// The panics of all handlers, including those that were removed.
    #[cfg(feature = "metrics")]
    pub(crate) fn panics(&self) -> u64 {
        let current: u64 = self.handlers.iter().map(|it| it.handler.panics.load(Ordering::Relaxed)).sum();
        self.earlier_panics + current
    }

    /// The handlers' channels. Read and drop them outside the monitor's lock.
    pub(crate) fn channels(&self) -> Vec<Arc<dyn AnyChannel>> {
        self.handlers.iter().filter_map(|it| it.channel.upgrade()).collect()
    }

    pub(crate) fn slow_handlers(&mut self, now: Time) -> Vec<SlowHandler> {
        let mut slow = Vec::new();
        if now < self.next_check {
            return slow;
        }
        self.next_check = now + CHECK_INTERVAL;
        for Monitored { handler, busy, .. } in &mut self.handlers {
            let current = handler.progress.delivery();
            match busy {
                Some(busy) if current == Some(busy.delivery) => {
                    if now >= busy.report_at {
                        let age = now.since(busy.since);
                        busy.report_at = now + age;
                        slow.push(SlowHandler { name: handler.name.clone(), age });
                    }
                }
                _ => *busy = current.map(|delivery| Busy { delivery, since: now, report_at: now + SLOW_HANDLER }),
            }
        }
        slow
    }
}
