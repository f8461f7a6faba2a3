//! [`Trigger`]: what has enqueued a key.

use informer_core::__private::controller::FOLLOW_UP_SOURCE;
use informer_core::controller::Run;

/// What has enqueued a key. The core stores it as a [number](Self::number), which keeps the queue's entries small.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Trigger {
    /// A retry or a requeue.
    Timer,
    /// A call of the program.
    External,
    /// The source with this index, among those that were declared before the start.
    Source(u16),
    /// Any source that was added to the running controller, or any informer that has become readable for the key.
    Added,
    /// One of the library's own timers. Its run does not call the reconciler.
    FollowUp,
}

/// The core chooses this number and `FOLLOW_UP_SOURCE`.
const TIMER: u16 = 0;
const EXTERNAL: u16 = 1;
const FIRST_SOURCE: u16 = 2;
const ADDED: u16 = u16::MAX;

impl Trigger {
    /// The informer of the reconciled objects.
    pub(super) const PRIMARY: Trigger = Trigger::Source(0);

    pub(super) fn of(run: &Run) -> Self {
        Trigger::from_number(run.source())
    }

    pub(super) fn from_number(number: u16) -> Self {
        match number {
            TIMER => Trigger::Timer,
            EXTERNAL => Trigger::External,
            ADDED => Trigger::Added,
            FOLLOW_UP_SOURCE => Trigger::FollowUp,
            source => Trigger::Source(source - FIRST_SOURCE),
        }
    }

    pub(super) fn number(self) -> u16 {
        match self {
            Trigger::Timer => TIMER,
            Trigger::External => EXTERNAL,
            Trigger::Source(index) => FIRST_SOURCE + index,
            Trigger::Added => ADDED,
            Trigger::FollowUp => FOLLOW_UP_SOURCE,
        }
    }
}
