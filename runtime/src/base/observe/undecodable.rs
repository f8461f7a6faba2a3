//! [`UndecodableLog`]: keeps one mistake in a type from logging a warning for each object.

use informer_core::reflector::Failure;
use informer_core::time::{Duration, Time};
use std::collections::BTreeMap;

/// How many objects with one cause are logged before only the 10th, the 100th and so on are.
const LOGGED_IN_FULL: u64 = 3;

/// After this long, every cause counts as new.
const PERIOD: Duration = Duration::from_secs(600);

/// Further causes count as one.
const MAX_CAUSES: usize = 32;

/// How many of an informer's objects have recently failed to decode, by cause.
#[derive(Default)]
pub(crate) struct UndecodableLog {
    counts: BTreeMap<String, u64>,
    since: Time,
}

/// How to log one undecodable object.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Entry {
    Warning,
    /// A warning that this many objects have had the cause.
    Count(u64),
    Debug,
}

impl UndecodableLog {
    pub(crate) fn count(&mut self, now: Time, failure: &Failure) -> Entry {
        if self.counts.is_empty() || now.since(self.since) >= PERIOD {
            *self = UndecodableLog { counts: BTreeMap::new(), since: now };
        }
        // The message starts with the object's key, and may have indexes and columns.
        let cause = failure.message.split_once(": ").map_or("", |(_, cause)| cause);
        let mut cause = cause.replace(|letter: char| letter.is_ascii_digit(), "");
        if self.counts.len() >= MAX_CAUSES && !self.counts.contains_key(&cause) {
            cause.clear();
        }
        let count = self.counts.entry(cause).or_default();
        *count += 1;
        match *count {
            ..=LOGGED_IN_FULL => Entry::Warning,
            count if count == 10_u64.pow(count.ilog10()) => Entry::Count(count),
            _ => Entry::Debug,
        }
    }
}
