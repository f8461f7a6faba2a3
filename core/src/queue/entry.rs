//! [`Entry`]: what the queue knows of one key.

use super::origin::Origin;
use super::ready::{LowPosition, Priority, Rank, Ready};
use super::timers::NO_TIMER;
use crate::time::Time;

/// The state of one tracked key. Its index among the queue's entries is its *slot*.
pub(super) struct Entry<K> {
    pub(super) key: K,
    /// Kept so that neither growth of the table nor removal reads the key again.
    pub(super) hash: u64,
    pub(super) stage: Stage,
    pub(super) rank: Rank,
    pub(super) failures: u32,
    /// The position of the key's delay among the timers, or [`NO_TIMER`].
    pub(super) timer: u32,
    /// The add that queued the key, and its time.
    pub(super) origin: Origin,
    pub(super) queued_at: Time,
}

const _: () = assert!(size_of::<Entry<()>>() <= 32, "a queue may hold millions of entries");

impl<K> Entry<K> {
    pub(super) fn new(key: K, hash: u64) -> Self {
        Entry {
            key,
            hash,
            stage: Stage::Idle,
            rank: Rank::Normal,
            failures: 0,
            timer: NO_TIMER,
            origin: Origin::UNNAMED,
            queued_at: Time::ZERO,
        }
    }

    /// True if nothing refers to the key any more.
    pub(super) fn is_vacant(&self) -> bool {
        matches!(self.stage, Stage::Idle) && self.failures == 0 && self.timer == NO_TIMER
    }
}

/// A key's [`Place`], with the data that exists only there. It replaces client-go's sets `dirty` and `processing`.
#[derive(Clone, Copy)]
pub(super) enum Stage {
    Idle,
    /// Dirty, and waiting with normal priority.
    Ready,
    /// Dirty, and waiting with low priority.
    ReadyLow(LowPosition),
    Processing(TicketNumber),
    /// Both processing and dirty.
    ProcessingAgain(TicketNumber),
}

/// The number of the ticket that ends a key's processing. It is packed for the same reason as [`LowPosition`].
#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(C, packed)]
pub(super) struct TicketNumber(pub(super) u32);

impl Stage {
    /// Puts `slot` behind the ready keys of `priority`, and returns its new stage.
    #[inline]
    pub(super) fn join(ready: &mut Ready, slot: u32, priority: Priority) -> Stage {
        match priority {
            Priority::Normal => {
                ready.push(slot);
                Stage::Ready
            }
            Priority::Low => Stage::ReadyLow(ready.push_low(slot)),
        }
    }

    #[inline]
    pub(super) fn place(self) -> Place {
        match self {
            Stage::Idle => Place::Idle,
            Stage::Ready | Stage::ReadyLow(_) => Place::Ready,
            Stage::Processing(_) => Place::Processing,
            Stage::ProcessingAgain(_) => Place::ProcessingAgain,
        }
    }
}

/// A key's state, apart from any delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Place {
    /// Neither ready nor in processing. The key is tracked because it is delayed or has failures.
    Idle,
    /// Waiting to be handed out.
    Ready,
    /// Handed out and not yet done.
    Processing,
    /// In processing and added again since. It becomes ready as soon as it is done.
    ProcessingAgain,
}

/// The queue's state for one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyState {
    /// Whether the key is idle, ready or in processing.
    pub place: Place,
    /// When its delay ends, if it has one.
    pub due: Option<Time>,
    /// The number of failures since the last [`forget`](super::WorkQueue::forget).
    pub retries: u32,
}
