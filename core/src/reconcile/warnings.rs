//! [`Warnings`]: limits the warning Events of one parent, which every reconcile would otherwise repeat.

use crate::time::{Duration, Time};
use alloc::vec::Vec;
use xxhash_rust::xxh64::xxh64;

/// The server keeps an Event for an hour.
const REPEAT_AFTER: Duration = Duration::from_secs(1800);

/// How many different messages are recorded in that time. An error may have another text each time.
const MAX_MESSAGES: usize = 8;

/// The hash and the time of each recent message.
#[derive(Default)]
pub(super) struct Warnings(Vec<(u64, Time)>);

impl Warnings {
    /// Returns true if `message` should be recorded now.
    pub(super) fn admit(&mut self, now: Time, message: &str) -> bool {
        let hash = xxh64(message.as_bytes(), 0);
        self.0.retain(|(_, at)| now.since(*at) < REPEAT_AFTER);
        let is_new = self.0.len() < MAX_MESSAGES && self.0.iter().all(|(known, _)| *known != hash);
        if is_new {
            self.0.push((hash, now));
        }
        is_new
    }
}
