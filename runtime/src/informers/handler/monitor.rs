//! [`HandlerMonitor`]: finds the handlers of an informer that are blocked, or have not processed a deletion.

use super::any_channel::AnyChannel;
use super::progress::Marks;
use super::shared::HandlerShared;
use crate::sync::atomic::Ordering;
use crate::sync::{Arc, Weak};
use informer_core::informer::HandlerId;
use informer_core::time::{Duration, Time};

/// A handler is reported once one delivery has taken this long, and again each time its age has doubled.
const SLOW_HANDLER: Duration = Duration::from_secs(30);

/// The shortest interval between two checks. Sampling spares the handlers a reading of the clock for each delivery.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The handlers of one informer. It keeps them after a stop, which may have discarded their backlog.
#[derive(Default)]
pub(crate) struct HandlerMonitor {
    handlers: Vec<Monitored>,
    /// The first handler that was removed by a drain. It has missed the most.
    drained: Option<Arc<HandlerShared>>,
    /// How many commits have deleted an object.
    deletions: u64,
    /// The name of the first handler whose sealed ring has discarded a deletion.
    missed_by: Option<String>,
    has_reported_deletion: bool,
    next_check: Time,
    /// The panics of the handlers that were removed.
    earlier_panics: u64,
}

struct Monitored {
    handler: Arc<HandlerShared>,
    #[cfg_attr(not(feature = "metrics"), allow(dead_code))]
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

/// Which handlers to examine.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Among {
    All,
    /// Those that a drain has sealed. Waiting does not help if they have missed a deletion.
    Drained,
}

impl HandlerMonitor {
    /// Adds a handler, which the earlier deletions do not concern.
    pub(crate) fn add(&mut self, channel: &Arc<dyn AnyChannel>) {
        let handler = Arc::clone(channel.shared());
        handler.progress.advance_to(Marks { barriers: 0, deletions: self.deletions });
        self.handlers.push(Monitored { handler, channel: Arc::downgrade(channel), busy: None });
    }

    /// Forgets a handler that was removed.
    pub(crate) fn remove(&mut self, id: HandlerId) {
        let Some(index) = self.handlers.iter().position(|it| it.handler.id == id) else { return };
        let handler = self.handlers.swap_remove(index).handler;
        self.earlier_panics += handler.panics.load(Ordering::Relaxed);
        if handler.sealed.load(Ordering::Acquire) {
            self.drained.get_or_insert(handler);
        }
    }

    /// The panics of all handlers, including those that were removed.
    #[cfg(feature = "metrics")]
    pub(crate) fn panics(&self) -> u64 {
        let current: u64 = self.handlers.iter().map(|it| it.handler.panics.load(Ordering::Relaxed)).sum();
        self.earlier_panics + current
    }

    /// The handlers' channels. Read and drop them outside the monitor's lock.
    #[cfg(feature = "metrics")]
    pub(crate) fn channels(&self) -> Vec<Arc<dyn AnyChannel>> {
        self.handlers.iter().filter_map(|it| it.channel.upgrade()).collect()
    }

    /// Counts a commit that has deleted an object, and returns the count.
    pub(crate) fn count_deletion(&mut self) -> u64 {
        if self.missed_by.is_none() {
            let sealed = self.users_handlers().find(|it| it.sealed.load(Ordering::Acquire));
            self.missed_by = sealed.map(|it| it.name.clone());
        }
        self.deletions += 1;
        self.deletions
    }

    /// The name of a handler that may not have processed a deletion. It returns one at most once.
    pub(crate) fn take_unhandled_deletion(&mut self, among: Among) -> Option<String> {
        if self.has_reported_deletion {
            return None;
        }
        let name = match among {
            Among::All => {
                self.users_handlers().find(|it| it.progress.processed().deletions < self.deletions)?.name.clone()
            }
            Among::Drained => self.missed_by.clone()?,
        };
        self.has_reported_deletion = true;
        Some(name)
    }

    /// The current handlers and the first drained one, without the sources of controllers.
    fn users_handlers(&self) -> impl Iterator<Item = &Arc<HandlerShared>> {
        self.handlers.iter().map(|it| &it.handler).chain(&self.drained).filter(|it| !it.is_source)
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
