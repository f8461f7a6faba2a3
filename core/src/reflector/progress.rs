//! Counts what a list has delivered so far, and decides whether that brings it closer to its end.

use crate::time::{Duration, Time};
use crate::wire::RawBatch;
use core::fmt;

/// The minimum time between two reports. A list that is faster than this reports nothing.
const INTERVAL: Duration = Duration::from_secs(1);

/// How often a list may start over and still count as progressing. The fallbacks need two: from one response to pages, and
/// from those to smaller pages.
const MAX_RESTARTS: u32 = 2;

/// How much of a list or streaming list has arrived. A list that is retried counts from zero again.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct ListProgress {
    /// The number of objects received.
    pub objects: u64,
    /// The size of those objects, after decompression.
    pub bytes: u64,
    /// The server's estimate of the number of objects. Only paged lists without a selector have one.
    pub total: Option<u64>,
    is_headway: bool,
}

/// False if the list keeps starting over, and has delivered this much before.
pub fn is_headway(progress: &ListProgress) -> bool {
    progress.is_headway
}

impl fmt::Display for ListProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "received {}", self.objects)?;
        if let Some(total) = self.total {
            write!(f, " of about {total}")?;
        }
        write!(f, " objects ({}.{} MB)", self.bytes / 1_000_000, self.bytes / 100_000 % 10)
    }
}

/// The progress of all attempts at the first list. Those that have ended before their first report do not count.
#[derive(Default)]
pub(super) struct Headway {
    last_attempt: Option<u64>,
    restarts: u32,
    most_objects: u64,
}

impl Headway {
    /// Completes a report of the list `attempt`.
    pub(super) fn judge(&mut self, attempt: u64, progress: ListProgress) -> ListProgress {
        if self.last_attempt.replace(attempt).is_some_and(|last| last != attempt) {
            self.restarts = self.restarts.saturating_add(1);
        }
        let is_record = progress.objects > self.most_objects;
        self.most_objects = self.most_objects.max(progress.objects);
        ListProgress { is_headway: is_record || self.restarts <= MAX_RESTARTS, ..progress }
    }
}

/// The progress of one list attempt.
pub(super) struct Meter {
    progress: ListProgress,
    reported_at: Time,
}

impl Meter {
    pub(super) fn new(now: Time) -> Self {
        Meter { progress: ListProgress::default(), reported_at: now }
    }

    /// Counts `batch`, and returns the progress if a report is due.
    pub(super) fn count(&mut self, now: Time, batch: &RawBatch) -> Option<ListProgress> {
        self.progress.objects += batch.len() as u64;
        self.progress.bytes += batch.content_len() as u64;
        (!batch.is_empty() && now.since(self.reported_at) >= INTERVAL).then(|| {
            self.reported_at = now;
            self.progress
        })
    }

    pub(super) fn objects(&self) -> u64 {
        self.progress.objects
    }

    pub(super) fn bytes(&self) -> u64 {
        self.progress.bytes
    }

    /// Records the `remainingItemCount` of a page.
    pub(super) fn expect(&mut self, remaining: Option<u64>) {
        self.progress.total = remaining.map(|remaining| remaining.saturating_add(self.progress.objects));
    }
}
