//! [`WatchFailures`]: counts the failures of a watch that matter only if they repeat.

use super::backoff::Next;
use super::tuning::Tuning;

/// How the latest watches have failed.
#[derive(Default)]
pub(super) struct WatchFailures {
    /// Consecutive watches that ended immediately without an event.
    short_watches: u32,
    /// Consecutive watches that failed with 5xx.
    internal_errors: u32,
    /// Watches that timed out in silence since the last bookmark, not counting the one that delivered it.
    unbookmarked: u32,
    /// A watch has timed out in silence, and nothing has arrived since.
    was_silent: bool,
}

impl WatchFailures {
    /// Counts a watch that ended immediately without an event, and returns what follows it.
    pub(super) fn short_watch(&mut self, tuning: &Tuning) -> Next {
        count_towards_relist(&mut self.short_watches, tuning.short_watches)
    }

    /// Counts a watch that failed with 5xx, and returns what follows it.
    pub(super) fn internal_error(&mut self, tuning: &Tuning) -> Next {
        count_towards_relist(&mut self.internal_errors, tuning.internal_errors)
    }

    /// Counts a watch that timed out in silence. Returns true if that must be reported, because the one before it was
    /// silent too.
    pub(super) fn silent_watch(&mut self, had_bookmark: bool, tuning: &Tuning) -> bool {
        let is_repeated = core::mem::replace(&mut self.was_silent, true);
        if !had_bookmark {
            self.unbookmarked += 1;
        }
        is_repeated && (had_bookmark || self.expects_bookmarks(tuning))
    }

    /// False if the server seems to send no bookmarks, so that silence is normal.
    pub(super) fn expects_bookmarks(&self, tuning: &Tuning) -> bool {
        self.unbookmarked < tuning.unbookmarked_streams
    }

    pub(super) fn bookmark_received(&mut self) {
        self.unbookmarked = 0;
    }

    /// Forgets the short watches and the 5xx.
    pub(super) fn reset_errors(&mut self) {
        self.short_watches = 0;
        self.internal_errors = 0;
    }

    pub(super) fn reset_silence(&mut self) {
        self.was_silent = false;
    }
}

/// Counts one failure. At the `limit`, a list follows and the count starts again.
fn count_towards_relist(failures: &mut u32, limit: u32) -> Next {
    *failures += 1;
    if *failures < limit {
        return Next::Watch;
    }
    *failures = 0;
    Next::List
}
