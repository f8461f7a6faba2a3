//! [`Handlers`]: decides when each handler is attached and resynced, like client-go's `sharedProcessor`.
//!
//! The handlers and their rings belong to the driver. The state machine knows only their ids.

use crate::informer::io::{HandlerId, Notice};
use crate::informer::untyped::Action;
use crate::time::{Duration, Time};
use alloc::collections::VecDeque;
use alloc::vec::Vec;

/// The handlers of one informer, in the order in which they were added.
pub(super) struct Handlers {
    all: Vec<Handler>,
    min_resync: Duration,
}

struct Handler {
    id: HandlerId,
    attachment: Attachment,
    resync: Option<Resync>,
    /// The handler's ring is full, which blocks the informer.
    is_full: bool,
}

/// How much of the initial state a handler's ring has received.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Attachment {
    /// Nothing, because the informer has not synced.
    Waiting,
    /// The preloaded state. The first list follows as changes to it.
    Begun,
    /// All of it.
    Attached,
}

struct Resync {
    period: Duration,
    due: Time,
}

impl Handlers {
    pub(super) fn new(min_resync: Duration) -> Self {
        Handlers { all: Vec::new(), min_resync }
    }

    /// Adds a handler, which waits for [`attach_all`](Self::attach_all).
    pub(super) fn add(&mut self, now: Time, id: HandlerId, resync: Option<Duration>, outputs: &mut VecDeque<Action>) {
        assert!(
            self.all.iter().all(|handler| handler.id != id),
            "{id:?} is already in use: each handler needs its own id"
        );
        let requested = resync.filter(|period| !period.is_zero());
        if let Some(asked) = requested.filter(|period| *period < self.min_resync) {
            outputs.push_back(Action::Notice(Notice::ResyncRaised { handler: id, asked }));
        }
        let period = requested.map(|period| period.max(self.min_resync));
        let resync = period.map(|period| Resync { period, due: now + period });
        self.all.push(Handler { id, attachment: Attachment::Waiting, resync, is_full: false });
    }

    pub(super) fn remove(&mut self, id: HandlerId, outputs: &mut VecDeque<Action>) {
        if let Some(index) = self.all.iter().position(|handler| handler.id == id) {
            self.all.remove(index);
            outputs.push_back(Action::Detach(id));
        }
    }

    /// Gives each handler the preloaded state, just before the first list is committed.
    pub(super) fn begin_all(&mut self, outputs: &mut VecDeque<Action>) {
        for handler in &mut self.all {
            handler.attachment = Attachment::Begun;
            outputs.push_back(Action::Begin(handler.id));
        }
    }

    /// Gives each handler what it lacks of the initial state. The informer must have synced.
    pub(super) fn attach_all(&mut self, outputs: &mut VecDeque<Action>) {
        for handler in &mut self.all {
            match handler.attachment {
                Attachment::Waiting => outputs.push_back(Action::Attach(handler.id)),
                Attachment::Begun => outputs.push_back(Action::Complete(handler.id)),
                Attachment::Attached => {}
            }
            handler.attachment = Attachment::Attached;
        }
    }

    pub(super) fn set_full(&mut self, id: HandlerId, is_full: bool) {
        if let Some(handler) = self.all.iter_mut().find(|handler| handler.id == id) {
            handler.is_full = is_full;
        }
    }

    #[inline]
    pub(super) fn is_any_full(&self) -> bool {
        self.all.iter().any(|handler| handler.is_full)
    }

    /// When the first resync of an attached handler is due.
    #[inline]
    pub(super) fn next_resync(&self) -> Option<Time> {
        let attached = self.all.iter().filter(|handler| handler.attachment == Attachment::Attached);
        attached.filter_map(|handler| Some(handler.resync.as_ref()?.due)).min()
    }

    #[inline]
    pub(super) fn emit_due_resyncs(&mut self, now: Time, outputs: &mut VecDeque<Action>) {
        for handler in &mut self.all {
            let Some(resync) = handler.resync.as_mut().filter(|resync| resync.due <= now) else { continue };
            // Periods that were missed, as in a suspend, cause only one resync.
            resync.due = now + resync.period;
            if handler.attachment == Attachment::Attached {
                outputs.push_back(Action::Resync(handler.id));
            }
        }
    }

    #[cfg(debug_assertions)]
    pub(super) fn check(&self, has_synced: bool) {
        for handler in &self.all {
            let is_attached = handler.attachment == Attachment::Attached;
            assert_eq!(is_attached, has_synced, "handlers are attached exactly when the informer has synced");
        }
    }
}
