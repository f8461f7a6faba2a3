//! [`WorkList`]: what the reflector has received, and the informer has not yet decoded or queued for a commit.

use crate::decode::Ticket;
use crate::informer::DECODE_BYTES;
use crate::object::Version;
use crate::reflector::{CompleteList, NotInstalled};
use crate::wire::RawBatch;
use alloc::collections::VecDeque;

/// One step on the way to the store. Those that need no decoding wait here too, so that they overtake no event.
pub(super) enum Work {
    Decode(Ticket, RawBatch),
    Finish(CompleteList),
    NotInstalled(NotInstalled),
    Bookmark(Version),
    /// The catch-up round with this number is complete once the work before it is committed.
    CaughtUp(u64),
    /// The oldest manual input that is pending.
    Fed,
}

impl Work {
    fn undecoded_bytes(&self) -> usize {
        if let Work::Decode(_, batch) = self { batch.bytes_len() } else { 0 }
    }

    fn is_of_list(&self, attempt: u64) -> bool {
        match self {
            Work::Decode(ticket, _) => ticket.is_of_list(attempt),
            Work::Finish(list) => list.attempt == attempt,
            Work::NotInstalled(_) | Work::Bookmark(_) | Work::CaughtUp(_) | Work::Fed => false,
        }
    }

    fn is_of_watch(&self) -> bool {
        match self {
            Work::Decode(ticket, _) => !ticket.staged,
            Work::Bookmark(_) | Work::CaughtUp(_) => true,
            Work::Finish(_) | Work::NotInstalled(_) | Work::Fed => false,
        }
    }
}

/// The waiting work, in the order received.
#[derive(Default)]
pub(super) struct WorkList {
    waiting: VecDeque<Work>,
    /// The size of the batches in `waiting`.
    undecoded_bytes: usize,
}

impl WorkList {
    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn undecoded_bytes(&self) -> usize {
        self.undecoded_bytes
    }

    /// Appends `work`, or merges it into the last entry.
    #[inline]
    pub(super) fn push(&mut self, work: Work) {
        self.undecoded_bytes += work.undecoded_bytes();
        match (self.waiting.back_mut(), work) {
            (Some(Work::Decode(last_ticket, last)), Work::Decode(ticket, batch))
                if *last_ticket == ticket && fit_in_one_job(last, &batch) =>
            {
                last.extend(&batch);
            }
            // Bookmarks cause no backpressure, so only coalescing bounds their number.
            (Some(Work::Bookmark(last)), Work::Bookmark(version)) => *last = version,
            (_, work) => self.waiting.push_back(work),
        }
    }

    #[inline]
    pub(super) fn pop(&mut self) -> Option<Work> {
        self.undecoded_bytes -= self.waiting.front()?.undecoded_bytes();
        self.waiting.pop_front()
    }

    /// Drops what waits of the list of `attempt`.
    pub(super) fn discard_list(&mut self, attempt: u64) {
        self.waiting.retain(|work| !work.is_of_list(attempt));
        self.undecoded_bytes = self.count_bytes();
    }

    /// Drops the events and bookmarks at the front, up to the next list.
    pub(super) fn discard_leading_events(&mut self) {
        while self.waiting.front().is_some_and(Work::is_of_watch) {
            self.pop();
        }
    }

    pub(super) fn clear(&mut self) {
        self.waiting.clear();
        self.undecoded_bytes = 0;
    }

    fn count_bytes(&self) -> usize {
        self.waiting.iter().map(Work::undecoded_bytes).sum()
    }

    #[cfg(debug_assertions)]
    pub(super) fn check(&self) {
        assert_eq!(self.count_bytes(), self.undecoded_bytes, "every undecoded byte counts once");
    }
}

/// True if two batches are small enough to be merged.
pub(super) fn fit_in_one_job(first: &RawBatch, second: &RawBatch) -> bool {
    first.bytes_len() + second.bytes_len() <= DECODE_BYTES
}
