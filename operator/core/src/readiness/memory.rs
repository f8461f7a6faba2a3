//! [`ReadinessMemory`]: turns a [`Finding`] into a verdict, with the schema of the kind and the time since the last write.

use super::evidence::Finding;
use super::{Readiness, StatusSchema};
use alloc::collections::BTreeMap;
use informer_core::object::Key;
use informer_core::queue::Limiter;
use informer_core::time::{Duration, Time};

/// How long a child's controller gets to withdraw a verdict that names no generation. A rollout spends it on each parent
/// whose release changes such a child.
pub(super) const SETTLE_TIME: Duration = Duration::from_secs(10);

/// A schema that decides a verdict is read again after this time, because a new release of the CRD may add a status.
const SCHEMA_MAX_AGE: Duration = Duration::from_secs(300);

/// The delay after the first failure to read a schema. A new CRD appears in `/openapi/v3` a moment late. It doubles up to
/// [`SCHEMA_MAX_AGE`].
const FIRST_SCHEMA_RETRY: Duration = Duration::from_secs(1);

/// The readings of this process's clocks.
#[derive(Clone, Copy)]
pub struct Clocks {
    /// The monotonic clock.
    pub now: Time,
    /// The time since the Unix epoch. It may differ from the server's.
    pub unix: Duration,
}

/// The verdict on one child.
#[derive(Debug)]
pub struct Judgement {
    /// The verdict for now.
    pub readiness: Readiness,
    /// After this delay, it can differ although the child has not changed.
    pub recheck_after: Option<Duration>,
}

/// What a controller remembers about one kind of children. After a restart, `managedFields` take the place of its waits.
#[derive(Default)]
pub struct ReadinessMemory {
    waits: BTreeMap<Key, Wait>,
    next_sweep: Time,
    schema: Option<StatusSchema>,
    /// The schema is not requested before this time.
    next_read: Time,
    failed_reads: u32,
    /// A verdict has depended on the schema since the last request.
    is_schema_wanted: bool,
}

/// The time that one child is given to settle.
struct Wait {
    /// The Unix time of the write, by the server's clock.
    written: Option<u64>,
    until: Time,
}

impl ReadinessMemory {
    /// Starts the wait for a child that this process has just changed. That needs neither `managedFields` nor the wall clock.
    pub fn wrote(&mut self, child: &Key, written: Option<u64>, clocks: Clocks) {
        self.sweep(clocks);
        self.waits.insert(child.clone(), Wait { written, until: clocks.now + SETTLE_TIME });
    }

    /// The verdict on `child`.
    pub fn conclude(&mut self, child: &Key, finding: Finding, clocks: Clocks) -> Judgement {
        self.sweep(clocks);
        match finding {
            Finding::Final(readiness) | Finding::OtherImage { readiness, alias_from: None } => {
                Judgement::lasting(readiness)
            }
            Finding::Undated { readiness, written } => {
                let message = "its status names no generation, and may be older than the latest change";
                let settling = Readiness::in_progress("Settling", message);
                Judgement::changing(settling, self.time_to_settle(child, written, clocks), readiness)
            }
            Finding::OtherImage { readiness, alias_from: Some(time) } => Judgement::changing(
                readiness,
                Duration::from_secs(time).saturating_sub(clocks.unix),
                Readiness::ready(),
            ),
            Finding::Silent { readiness, has_status } => self.conclude_from_schema(readiness, has_status, clocks.now),
        }
    }

    /// True if the schema shows that the kind has no status.
    pub fn lacks_status(&mut self) -> bool {
        self.is_schema_wanted = true;
        self.schema == Some(StatusSchema::Absent)
    }

    /// True if the schema should be requested. Once it is known, it is renewed only while verdicts depend on it.
    pub fn is_schema_due(&self, now: Time) -> bool {
        (self.schema.is_none() || self.is_schema_wanted) && self.next_read <= now
    }

    /// Records the result of a request for the schema. After a failure, an earlier schema stays in use.
    pub fn schema_read(&mut self, schema: Option<StatusSchema>, now: Time) {
        let retry_delay = Limiter::exponential(FIRST_SCHEMA_RETRY, SCHEMA_MAX_AGE).backoff(self.failed_reads);
        self.next_read = now + if schema.is_some() { SCHEMA_MAX_AGE } else { retry_delay };
        self.failed_reads = if schema.is_some() { 0 } else { self.failed_reads.saturating_add(1) };
        self.schema = schema.or(self.schema);
        self.is_schema_wanted = false;
    }

    /// Ends the waits, and the delay after a failed request for the schema. For the test kit.
    pub fn skip_delays(&mut self) {
        for wait in self.waits.values_mut() {
            wait.until = Time::ZERO;
        }
        if self.failed_reads > 0 {
            self.next_read = Time::ZERO;
        }
    }

    fn conclude_from_schema(&mut self, silent: Readiness, has_status: bool, now: Time) -> Judgement {
        self.is_schema_wanted = true;
        match self.schema {
            Some(StatusSchema::Absent) if !has_status => Judgement::lasting(Readiness::ready()),
            Some(StatusSchema::Opaque) => {
                let message = "it can never become ready, because the status in its schema has no conditions; give \
                               its kind a rule with Controller::ready_when";
                Judgement::lasting(Readiness::failed("NoReadinessRule", message))
            }
            // A status that should not exist shows that the schema has changed since it was read.
            Some(StatusSchema::Absent | StatusSchema::Informative) => Judgement::lasting(silent),
            None => {
                Judgement { readiness: silent, recheck_after: Some(self.next_read.since(now).max(FIRST_SCHEMA_RETRY)) }
            }
        }
    }

    fn time_to_settle(&mut self, child: &Key, written: Option<u64>, clocks: Clocks) -> Duration {
        if let Some(wait) = self.waits.get(child).filter(|wait| written <= wait.written) {
            return wait.until.since(clocks.now);
        }
        // Another process has written it. If our clock is behind the server's, the wait is still not longer than usual.
        let left = time_left(written, clocks.unix).min(SETTLE_TIME);
        if !left.is_zero() {
            self.waits.insert(child.clone(), Wait { written, until: clocks.now + left });
        }
        left
    }

    /// Forgets the waits that have ended, once the wall clock would not start them again.
    fn sweep(&mut self, clocks: Clocks) {
        if self.next_sweep <= clocks.now {
            self.next_sweep = clocks.now + SETTLE_TIME;
            self.waits.retain(|_, wait| clocks.now < wait.until || !time_left(wait.written, clocks.unix).is_zero());
        }
    }

    #[cfg(test)]
    pub(super) fn waits(&self) -> usize {
        self.waits.len()
    }
}

/// The rest of the wait by the wall clock. The server rounds times down, so the write may be up to a second younger.
fn time_left(written: Option<u64>, unix: Duration) -> Duration {
    written.map_or(Duration::ZERO, |written| (Duration::from_secs(written + 1) + SETTLE_TIME).saturating_sub(unix))
}

impl Judgement {
    fn lasting(readiness: Readiness) -> Self {
        Judgement { readiness, recheck_after: None }
    }

    fn changing(meanwhile: Readiness, left: Duration, afterwards: Readiness) -> Self {
        if left.is_zero() {
            return Judgement::lasting(afterwards);
        }
        Judgement { readiness: meanwhile, recheck_after: Some(left) }
    }
}
