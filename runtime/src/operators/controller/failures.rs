//! The last error of each failing key, for the status page and the metrics.

use super::trigger::TIMER;
use informer_core::Key;
use informer_core::controller::{Finished, Verdict};
use informer_core::time::Time;
use std::collections::BTreeMap;

/// Keys that gave up may never run again, so their number needs a bound. The oldest failure makes room.
const MAX_KEYS: usize = 1_000;

/// An error may quote a whole response.
const MAX_MESSAGE_CHARS: usize = 1_000;

/// The last failed reconcile of a key.
pub(super) struct Failure {
    pub(super) trigger: u16,
    pub(super) attempts: u32,
    pub(super) message: String,
    pub(super) panicked: bool,
    pub(super) due: Option<Time>,
    /// The first failure since the key's last success. `None` if the key has not run in this term of the Lease.
    pub(super) since: Option<Time>,
    at: Time,
}

/// The last failure of each failing key.
#[derive(Default)]
pub(super) struct Failures(BTreeMap<Key, Failure>);

impl Failures {
    /// Records a failed reconcile, or forgets the key after a successful one. At the limit, the oldest failure is
    /// evicted.
    pub(super) fn record(&mut self, finished: &Finished, trigger: u16) {
        let previous = self.0.remove(&finished.key);
        let line;
        let message: &str = match &finished.verdict {
            Verdict::Done | Verdict::RequeueAfter(_) => return,
            Verdict::Retry(message) | Verdict::RetryAfter(message, _) | Verdict::GiveUp(message) => message,
            Verdict::Panicked(_) | Verdict::Unanswered | Verdict::CutShort(_) | _ => {
                line = finished.to_string();
                line.strip_prefix(&format!("{}: ", finished.key)).unwrap_or(&line)
            }
        };
        if self.0.len() == MAX_KEYS {
            self.evict();
        }
        let failure = Failure {
            since: previous.as_ref().and_then(|previous| previous.since).or(Some(finished.at)),
            trigger: previous.filter(|_| trigger == TIMER).map_or(trigger, |previous| previous.trigger),
            attempts: finished.attempt,
            message: message.chars().take(MAX_MESSAGE_CHARS).collect(),
            panicked: matches!(finished.verdict, Verdict::Panicked(_)),
            due: finished.due,
            at: finished.at,
        };
        self.0.insert(finished.key.clone(), failure);
    }

    /// The key that has failed for longest stays. Otherwise keys that fail in turn would evict each other, and none would age.
    fn evict(&mut self) {
        let longest = self.iter().filter_map(|(key, failure)| Some((failure.since?, key))).min().map(|(_, key)| key);
        let others = self.iter().filter(|(key, _)| Some(*key) != longest);
        if let Some(oldest) = others.min_by_key(|(_, failure)| failure.at).map(|(key, _)| key.clone()) {
            self.0.remove(&oldest);
        }
    }

    /// Forgets since when the keys have failed, because another leader may reconcile them successfully.
    pub(super) fn end_term(&mut self) {
        for failure in self.0.values_mut() {
            failure.since = None;
        }
    }

    pub(super) fn forget(&mut self, key: &Key) {
        self.0.remove(key);
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Key, &Failure)> {
        self.0.iter()
    }
}
