//! [`Warnings`]: limits the warning Events of one parent, which every reconcile would otherwise repeat.

use alloc::vec::Vec;
use informer_core::time::{Duration, Time};
use xxhash_rust::xxh64::xxh64;

/// The server keeps an Event for an hour.
const REPEAT_AFTER: Duration = Duration::from_secs(1800);

/// How many different messages of one reason are recorded in that time. An error may have another text each time.
const MAX_MESSAGES: usize = 8;

/// The recent warnings.
#[derive(Default)]
pub(super) struct Warnings(Vec<Recorded>);

/// The texts are hashes.
struct Recorded {
    reason: u64,
    message: u64,
    at: Time,
}

impl Warnings {
    /// Returns true if the warning should be recorded now.
    pub(super) fn admit(&mut self, now: Time, reason: &str, message: &str) -> bool {
        let [reason, message] = [reason, message].map(|text| xxh64(text.as_bytes(), 0));
        self.0.retain(|recorded| now.since(recorded.at) < REPEAT_AFTER);
        let mut similar = self.0.iter().filter(|recorded| recorded.reason == reason);
        let is_new = similar.clone().count() < MAX_MESSAGES && similar.all(|recorded| recorded.message != message);
        if is_new {
            self.0.push(Recorded { reason, message, at: now });
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    #[test]
    fn varying_messages_do_not_suppress_another_reason() {
        let mut warnings = Warnings::default();
        assert_eq!((0..20).filter(|n| warnings.admit(Time::ZERO, "PodProblem", &n.to_string())).count(), MAX_MESSAGES);
        let times = [Time::ZERO, Time::ZERO, Time::ZERO + REPEAT_AFTER];
        assert_eq!(times.map(|now| warnings.admit(now, "ClaimDeleted", "a")), [true, false, true]);
    }
}
