//! Attaches handlers and schedules their resyncs.

use super::Control;
use crate::informer::io::{HandlerId, Notice};
use crate::informer::untyped::Action;
use crate::reflector::Phase;
use crate::time::{Duration, Time};

/// What the state machine knows of one handler.
pub(super) struct Handler {
    pub(super) id: HandlerId,
    pub(super) resync: Option<Duration>,
    pub(super) next_resync: Option<Time>,
    /// The handler's ring began with the preloaded state.
    pub(super) begun: bool,
    pub(super) attached: bool,
    /// The handler's ring is full, which blocks the informer.
    pub(super) full: bool,
}

impl Control {
    pub(super) fn add_handler(&mut self, now: Time, id: HandlerId, resync: Option<Duration>) {
        assert!(
            self.handlers.iter().all(|handler| handler.id != id),
            "{id:?} is already in use: each handler needs its own id"
        );
        let requested = resync.filter(|period| !period.is_zero());
        let resync = requested.map(|period| period.max(self.min_resync));
        if let Some(asked) = requested.filter(|period| *period < self.min_resync) {
            self.outputs.push_back(Action::Notice(Notice::ResyncRaised { handler: id, asked }));
        }
        let next_resync = resync.map(|period| now + period);
        self.handlers.push(Handler { id, resync, next_resync, begun: false, attached: self.populated, full: false });
        if self.populated {
            self.outputs.push_back(Action::Attach(id));
        }
    }

    pub(super) fn emit_due_resyncs(&mut self, now: Time) {
        if self.phase() == Phase::Stopped {
            return;
        }
        for handler in &mut self.handlers {
            let (Some(period), Some(next)) = (handler.resync, handler.next_resync) else { continue };
            if next > now {
                continue;
            }
            // Periods that were missed, as in a suspend, cause only one resync.
            handler.next_resync = Some(now + period);
            if handler.attached {
                self.outputs.push_back(Action::Resync(handler.id));
            }
        }
    }
}
