//! The last error of each failing key, for the status page and the metrics.

use super::trigger::Trigger;
use crate::informers::workqueue::WorkError;
use informer_core::Key;
use informer_core::controller::{Finished, ReconcileError, Verdict};
use informer_core::time::Time;
use std::collections::BTreeMap;

/// Keys that gave up may never run again, so their number needs a bound. The oldest failure makes room.
const MAX_KEYS: usize = 1_000;

/// An error may quote a whole response.
const MAX_MESSAGE_CHARS: usize = 1_000;

/// The last failed reconcile of a key.
pub(super) struct Failure {
    /// What has enqueued the key, ignoring retries.
    pub(super) trigger: Trigger,
    pub(super) attempts: u32,
    pub(super) message: String,
    pub(super) panicked: bool,
    /// When it is retried.
    pub(super) due: Option<Time>,
    /// The first failure since the key's last success. `None` if the key has not run in this term of the Lease.
    pub(super) since: Option<Time>,
    /// When this reconcile has ended.
    at: Time,
}

/// The last failure of each failing key.
#[derive(Default)]
pub(super) struct Failures {
    by_key: BTreeMap<Key, Failure>,
    /// The key that had failed for longest at the last eviction, and since when. It saves a scan for each failure.
    longest: Option<(Time, Key)>,
}

impl Failures {
    /// Records a failed reconcile, or forgets the key after a successful one. At the limit, the oldest failure is
    /// evicted.
    pub(super) fn record(&mut self, finished: &Finished, trigger: Trigger) {
        let previous = self.by_key.remove(&finished.key);
        let line;
        let message: &str = match &finished.verdict {
            Verdict::Done | Verdict::RequeueAfter(_) => return,
            Verdict::Retry(message) | Verdict::RetryAfter(message, _) | Verdict::GiveUp(message) => message,
            Verdict::Panicked(_) | Verdict::Unanswered | Verdict::CutShort(_) | _ => {
                // These have no error of their own, so the message is the log line without its key.
                line = finished.to_string();
                line.strip_prefix(&format!("{}: ", finished.key)).unwrap_or(&line)
            }
        };
        if self.by_key.len() == MAX_KEYS {
            self.evict();
        }
        let since = previous.as_ref().and_then(|previous| previous.since).unwrap_or(finished.at);
        let trigger = match previous {
            Some(previous) if trigger == Trigger::Timer => previous.trigger,
            Some(_) | None => trigger,
        };
        let failure = Failure {
            since: Some(since),
            trigger,
            attempts: finished.attempt,
            message: message.chars().take(MAX_MESSAGE_CHARS).collect(),
            panicked: matches!(finished.verdict, Verdict::Panicked(_)),
            due: finished.due,
            at: finished.at,
        };
        self.by_key.insert(finished.key.clone(), failure);
    }

    /// Removes the key whose last failure is the oldest.
    ///
    /// The key that has failed for longest stays. Otherwise keys that fail in turn would evict each other, and the
    /// metric of the oldest failure would never grow.
    fn evict(&mut self) {
        let still_fails = |(since, key): &(Time, Key)| self.by_key.get(key).is_some_and(|it| it.since == Some(*since));
        if !self.longest.as_ref().is_some_and(still_fails) {
            self.longest = self.iter().filter_map(|(key, failure)| Some((failure.since?, key.clone()))).min();
        }

        // That key is taken out during the search.
        let spared = self.longest.as_ref().and_then(|(_, key)| self.by_key.remove_entry(key));
        if let Some(oldest) = self.iter().min_by_key(|(_, failure)| failure.at).map(|(key, _)| key.clone()) {
            self.by_key.remove(&oldest);
        }
        self.by_key.extend(spared);
    }

    /// Forgets since when the keys have failed, because another leader may reconcile them successfully.
    pub(super) fn end_term(&mut self) {
        for failure in self.by_key.values_mut() {
            failure.since = None;
        }
    }

    pub(super) fn forget(&mut self, key: &Key) {
        self.by_key.remove(key);
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Key, &Failure)> {
        self.by_key.iter()
    }
}

// A work queue knows nothing of controllers, so this is not beside its trait.
impl WorkError<()> for ReconcileError {
    fn into_boxed(self) -> Box<dyn std::error::Error> {
        self.message().into()
    }
}
