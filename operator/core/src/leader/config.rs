//! [`Timing`]: the three durations of an election.

use core::fmt;
use informer_core::time::Duration;

const MIN_RETRY_PERIOD: Duration = Duration::from_millis(10);
const MAX_LEASE_DURATION: Duration = Duration::from_secs(24 * 3_600);

/// The validated durations of an election. The defaults are 15 s, 10 s and 2 s, as in controller-runtime.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    pub(super) lease_duration: Duration,
    pub(super) renew_deadline: Duration,
    pub(super) retry_period: Duration,
}

impl Timing {
    /// Checks the durations.
    ///
    /// - `lease_duration`: how long other candidates wait after the last renewal they saw. Rounded up to whole seconds.
    /// - `renew_deadline`: how long the leader may act after sending its last successful renewal.
    /// - `retry_period`: the interval between renewals.
    ///
    /// # Errors
    ///
    /// Unless 24 h ≥ `lease_duration` > `renew_deadline` > 1.2 × `retry_period`, and `retry_period` ≥ 10 ms.
    pub fn new(
        lease_duration: Duration,
        renew_deadline: Duration,
        retry_period: Duration,
    ) -> Result<Self, TimingError> {
        let given = Timing { lease_duration, renew_deadline, retry_period };
        let require = |holds: bool, rule| if holds { Ok(()) } else { Err(TimingError { given, rule }) };
        require(lease_duration <= MAX_LEASE_DURATION, "the lease duration must be at most 24 hours")?;
        require(lease_duration > renew_deadline, "the lease duration must be longer than the renew deadline")?;
        require(renew_deadline > given.max_jitter(), "the renew deadline must be longer than 1.2 retry periods")?;
        require(retry_period >= MIN_RETRY_PERIOD, "the retry period must be at least 10 ms")?;
        let seconds = lease_duration.as_secs() + u64::from(lease_duration.subsec_nanos() > 0);
        Ok(Timing { lease_duration: Duration::from_secs(seconds), ..given })
    }

    /// How long other candidates wait after the last renewal they saw.
    pub fn lease_duration(&self) -> Duration {
        self.lease_duration
    }

    /// How long a leader may act after sending its last successful renewal.
    pub fn renew_deadline(&self) -> Duration {
        self.renew_deadline
    }

    /// The interval between renewals.
    pub fn retry_period(&self) -> Duration {
        self.retry_period
    }

    /// The most that a standby adds to the retry period: client-go's `JitterFactor` of 1.2.
    pub(super) fn max_jitter(&self) -> Duration {
        self.retry_period.saturating_add(self.retry_period / 5)
    }
}

impl Default for Timing {
    fn default() -> Self {
        Timing {
            lease_duration: Duration::from_secs(15),
            renew_deadline: Duration::from_secs(10),
            retry_period: Duration::from_secs(2),
        }
    }
}

/// The durations given to [`Timing::new`] are invalid.
#[derive(Clone, PartialEq, Eq)]
pub struct TimingError {
    given: Timing,
    rule: &'static str,
}

impl fmt::Display for TimingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TimingError { given: Timing { lease_duration, renew_deadline, retry_period }, rule } = self;
        write!(
            f,
            "{rule} (lease duration {lease_duration:?}, renew deadline {renew_deadline:?}, retry period {retry_period:?})"
        )
    }
}

informer_core::debug_is_display!(TimingError);

impl core::error::Error for TimingError {}
