//! The driver's methods for a manually populated informer, whose objects come from a `Feeder` and not from a response.
//!
//! The feeder's thread borrows the driver from the slot in `manual/driver.rs`, and commits its changes itself.

use super::{InformerDriver, IoAction};
use crate::base::error::Refusal;
use crate::base::sync::WaitGroupGuard;
use informer_core::__private::informer::ControlInput;
use informer_core::__private::informer::Fed;
use informer_core::informer::Change;
use informer_core::reflector::Phase;
use informer_core::time::Time;

/// What a feeder is about to pass in.
#[derive(Clone, Copy)]
pub(crate) enum FeedKind {
    /// The whole collection.
    List,
    /// Changes to single objects, which need a list before them.
    Changes,
}

impl InformerDriver {
    /// Returns why the informer cannot accept this kind of input now, or `None` if it can.
    pub(crate) fn refusal(&mut self, now: Time, kind: FeedKind) -> Option<Refusal> {
        if self.phase() == Phase::Stopped {
            return Some(Refusal::Stopped);
        }
        // A handler may have room already, with its `Command::Room` still in the mailbox.
        if self.pipeline.machine().is_held_up()
            && let Some(handler) = self.handlers.update_backlogs(now, self.pipeline.machine_mut())
        {
            return Some(Refusal::Full { handler });
        }
        match kind {
            FeedKind::Changes if !self.pipeline.machine().has_synced() => Some(Refusal::NoList),
            FeedKind::Changes | FeedKind::List => None,
        }
    }

    /// Collects changes for [`feed`](Self::feed), reusing the memory of earlier ones.
    pub(crate) fn changes<T: Send + Sync + 'static>(&mut self, changes: impl IntoIterator<Item = Change<T>>) -> Fed<T> {
        self.pipeline.typed().changes(changes)
    }

    /// Commits a list or changes, pushes the notifications to the handlers' rings, and returns the next deadline. Call
    /// [`wake_handlers`](Self::wake_handlers) after the last feed.
    pub(crate) fn feed<T: Send + Sync + 'static>(&mut self, now: Time, fed: Fed<T>) -> Option<Time> {
        self.pipeline.typed().feed(now, fed);
        self.run_until_idle(now)
    }

    /// Carries out all outputs of the state machine, and returns the next deadline.
    pub(crate) fn run_until_idle(&mut self, now: Time) -> Option<Time> {
        loop {
            match self.next_action(now) {
                // The feeder expects a finished commit, and there is no IO to serve between the detector's slices.
                IoAction::Wait(_) if self.pipeline.has_delayed_commit() => {}
                IoAction::Wait(deadline) => return deadline.map(|deadline| deadline.at),
                IoAction::Send(_) | IoAction::Cancel(_) | IoAction::Pause(_) | IoAction::Resume(_) => {
                    unreachable!("a manually populated informer sends no requests")
                }
            }
        }
    }

    pub(crate) fn wake_handlers(&mut self) {
        self.handlers.wake();
    }

    /// Drops the replaced objects that were kept for the next feed.
    pub(crate) fn drop_replaced(&mut self) {
        self.pipeline.drop_replaced();
    }

    pub(crate) fn has_full_handler(&self) -> bool {
        self.handlers.attached().iter().any(|channel| channel.is_full())
    }

    /// Stops the informer and closes its handlers, without an adapter.
    pub(crate) fn stop(&mut self, now: Time) {
        self.pipeline.handle(now, ControlInput::Stop);
        self.run_until_idle(now);
    }

    /// Takes the wait-group guard. A feeder can keep the driver alive after a stop, which must not wait for it.
    pub(crate) fn take_wait_guard(&mut self) -> Option<WaitGroupGuard> {
        self.wait_guard.take()
    }
}
