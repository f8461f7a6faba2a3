//! Retry delays: exponential backoff per key ([`Limiter`]) and a token bucket for all keys ([`Bucket`]).

use crate::time::{Duration, Time};

/// The delay before a retry: exponential backoff per key, and optionally a token bucket shared by all keys.
///
/// The longer of the two delays applies. Only retries are limited; a change to an object enqueues its key at once.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Limiter {
    /// The delay after a key's first failure. Zero disables the backoff.
    pub base: Duration,
    /// The longest backoff, even if `base` is longer.
    pub cap: Duration,
    /// The rate at which all keys together are retried, if it is limited.
    pub bucket: Option<Bucket>,
}

impl Limiter {
    /// 5 ms, as in client-go. A conflict with another writer is usually over by then.
    pub const BASE: Duration = Duration::from_millis(5);
    /// 1,000 s, as in client-go. The 19th consecutive failure reaches it.
    pub const CAP: Duration = Duration::from_secs(1_000);

    /// Backoff that starts at `base` and doubles with each failure, up to `cap`.
    pub const fn exponential(base: Duration, cap: Duration) -> Self {
        Limiter { base, cap, bucket: None }
    }

    /// Adds a token bucket to this limiter.
    #[must_use]
    pub const fn with_bucket(mut self, bucket: Bucket) -> Self {
        self.bucket = Some(bucket);
        self
    }

    /// The backoff after `failures` earlier failures: `base` × 2^`failures`, at most `cap`. It does not overflow.
    ///
    /// ```
    /// use core::time::Duration;
    /// use informer_core::queue::Limiter;
    ///
    /// let limiter = Limiter::default();
    /// assert_eq!(limiter.backoff(0), Duration::from_millis(5));
    /// assert_eq!(limiter.backoff(3), Duration::from_millis(40));
    /// assert_eq!(limiter.backoff(u32::MAX), Duration::from_secs(1_000));
    /// ```
    pub fn backoff(&self, failures: u32) -> Duration {
        const SECOND: u128 = 1_000_000_000;
        let base = self.base.as_nanos();
        let cap = self.cap.as_nanos();
        let nanos = match base {
            0 => 0,
            // Shifting by up to the leading zeros loses no bit. A longer shift would exceed any cap.
            _ if failures <= base.leading_zeros() => (base << failures).min(cap),
            _ => cap,
        };
        // The cast is lossless, because `nanos` is at most the cap, which is a `Duration`.
        Duration::new((nanos / SECOND) as u64, (nanos % SECOND) as u32)
    }
}

impl Default for Limiter {
    /// [`BASE`](Self::BASE) and [`CAP`](Self::CAP), no bucket.
    fn default() -> Self {
        Limiter::exponential(Self::BASE, Self::CAP)
    }
}

/// A token bucket that limits the rate of retries over all keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bucket {
    every: Duration,
    burst: u32,
}

impl Bucket {
    /// Holds up to `burst` tokens (at least 1), starts full, and gains one token per `every`. A zero `every` means no
    /// limit.
    pub const fn new(every: Duration, burst: u32) -> Self {
        Bucket { every, burst: if burst == 0 { 1 } else { burst } }
    }

    /// Holds up to `burst` tokens, starts full, and gains `qps` tokens per second.
    ///
    /// # Panics
    ///
    /// If `qps` is not greater than zero.
    pub fn per_second(qps: f64, burst: u32) -> Self {
        assert!(
            qps > 0.0,
            "a bucket of {qps} retries a second would hold back every retry for ever: use a rate above 0"
        );
        Bucket::new(Duration::try_from_secs_f64(1.0 / qps).unwrap_or(Duration::MAX), burst)
    }

    /// The interval between two tokens.
    pub const fn every(&self) -> Duration {
        self.every
    }

    /// The most tokens that the bucket holds.
    pub const fn burst(&self) -> u32 {
        self.burst
    }
}

/// The state of a [`Bucket`]. It starts full, and each token that is taken delays the time at which it is full again.
#[derive(Clone, Debug, Default)]
pub struct Tokens {
    full_at: Time,
}

impl Tokens {
    /// When the bucket is full again.
    pub fn full_at(&self) -> Time {
        self.full_at
    }

    /// The delay until a token is available.
    pub fn delay(&self, bucket: &Bucket, now: Time) -> Duration {
        let saved = u64::try_from(bucket.every.saturating_mul(bucket.burst - 1).as_nanos()).unwrap_or(u64::MAX);
        Time::from_nanos(self.full_at.as_nanos().saturating_sub(saved)).since(now)
    }

    /// Takes one token and returns the delay until it is available.
    pub fn reserve(&mut self, bucket: &Bucket, now: Time) -> Duration {
        let delay = self.delay(bucket, now);
        self.full_at = self.full_at.max(now) + bucket.every;
        delay
    }

    /// Takes one token if it is available now.
    pub fn try_take(&mut self, bucket: &Bucket, now: Time) -> bool {
        let is_available = self.delay(bucket, now).is_zero();
        if is_available {
            self.reserve(bucket, now);
        }
        is_available
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn b142_backoff_is_monotonic_capped_and_never_overflows() {
        let ms = Duration::from_millis;
        for (base, cap) in [
            (ms(5), Duration::from_secs(1_000)),
            (ms(1), Duration::MAX),
            (Duration::from_nanos(1), Duration::MAX),
            (Duration::ZERO, ms(10)),
            (ms(20), ms(10)),
            (Duration::MAX, Duration::MAX),
            (Duration::from_nanos(3), Duration::from_nanos(100)),
        ] {
            let limiter = Limiter::exponential(base, cap);
            let mut last = Duration::ZERO;
            for failures in (0..10_000).chain([u32::MAX]) {
                let wait = limiter.backoff(failures);
                assert!(wait >= last && wait <= cap, "{base:?} {cap:?} {failures}: {wait:?} after {last:?}");
                assert_eq!(wait.is_zero(), base.is_zero());
                last = wait;
            }
            assert_eq!(last, if base.is_zero() { Duration::ZERO } else { cap });
        }
    }

    #[test]
    fn backoff_doubles_exactly() {
        let limiter = Limiter::exponential(Duration::from_nanos(3), Duration::MAX);
        for failures in 0..62 {
            assert_eq!(limiter.backoff(failures), Duration::from_nanos(3 << failures));
        }
        // 3 × 2^80 ns, far beyond 64 bits of nanoseconds
        let nanos = 3_u128 << 80;
        let exact = Duration::new((nanos / 1_000_000_000) as u64, (nanos % 1_000_000_000) as u32);
        assert_eq!(limiter.backoff(80), exact);
    }

    #[test]
    fn a_bucket_gives_its_burst_and_then_one_token_at_a_time() {
        let bucket = Bucket::per_second(10.0, 3);
        let mut tokens = Tokens::default();
        let ms = Duration::from_millis;
        let now = Time::from_millis(1_000);
        let waits: std::vec::Vec<_> = (0..5).map(|_| tokens.reserve(&bucket, now)).collect();
        assert_eq!(waits, [ms(0), ms(0), ms(0), ms(100), ms(200)]);
        // Two intervals later the debt is paid. After a long pause the burst is available again, but no more.
        assert_eq!(tokens.reserve(&bucket, now + ms(200)), ms(100));
        let later = now + ms(60_000);
        let waits: std::vec::Vec<_> = (0..4).map(|_| tokens.reserve(&bucket, later)).collect();
        assert_eq!(waits, [ms(0), ms(0), ms(0), ms(100)]);
    }

    #[test]
    #[should_panic(expected = "use a rate above 0")]
    fn bucket_without_a_rate_panics() {
        Bucket::per_second(f64::NAN, 1);
    }

    #[test]
    fn absurd_buckets_wait_for_ever_or_not_at_all() {
        let mut tokens = Tokens::default();
        let never = Bucket::per_second(1e-300, 0);
        assert_eq!(tokens.reserve(&never, Time::from_millis(1)), Duration::ZERO);
        assert!(tokens.reserve(&never, Time::from_millis(1)) > Duration::from_secs(1 << 33));
        let mut tokens = Tokens::default();
        let always = Bucket::new(Duration::ZERO, u32::MAX);
        assert!((0..1_000).all(|_| tokens.reserve(&always, Time::ZERO).is_zero()));
    }
}
