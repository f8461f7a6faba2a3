//! [`RateLimiter`]: how long a failed key waits before its retry.

use informer_core::queue::{Bucket, Limiter};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

type Backoff<K> = Arc<dyn Fn(&K, u32) -> Duration + Send + Sync>;

/// The retry delays of a [`WorkQueue`](super::WorkQueue) or a controller. The default is exponential, from 5 ms to 1,000 s.
///
/// Unlike client-go's, the default has no token bucket:
///
/// ```
/// # use informer_runtime::informers::workqueue::{RateLimiter, WorkQueue};
/// use std::time::Duration;
///
/// // client-go's DefaultControllerRateLimiter.
/// let queue = WorkQueue::<String>::with_rate_limiter(RateLimiter::max_of([
///     RateLimiter::exponential(Duration::from_millis(5), Duration::from_secs(1_000)),
///     RateLimiter::token_bucket(10.0, 100),
/// ]));
/// ```
#[derive(Clone)]
pub struct RateLimiter<K> {
    backoffs: Vec<Backoff<K>>,
    bucket: Option<Bucket>,
}

impl<K> RateLimiter<K> {
    /// Waits `base` after a key's first failure and twice as long after each further one, up to `cap`.
    #[doc(alias = "ItemExponentialFailureRateLimiter")]
    pub fn exponential(base: Duration, cap: Duration) -> Self {
        Limiter::exponential(base, cap).into()
    }

    /// Waits `fast` after each of a key's first `fast_attempts` failures, and `slow` after later ones.
    #[doc(alias = "ItemFastSlowRateLimiter")]
    pub fn fast_slow(fast: Duration, slow: Duration, fast_attempts: u32) -> Self {
        Self::from_fn(move |_, failures| if failures < fast_attempts { fast } else { slow })
    }

    /// Allows `burst` retries at once and then `per_second`, over all keys.
    ///
    /// # Panics
    ///
    /// If `per_second` is not greater than zero.
    #[doc(alias = "BucketRateLimiter")]
    pub fn token_bucket(per_second: f64, burst: u32) -> Self {
        RateLimiter { backoffs: Vec::new(), bucket: Some(Bucket::per_second(per_second, burst)) }
    }

    /// Calls `delay` with the key and its number of earlier failures, which is 0 the first time. It runs under no lock.
    pub fn from_fn(delay: impl Fn(&K, u32) -> Duration + Send + Sync + 'static) -> Self {
        RateLimiter { backoffs: vec![Arc::new(delay)], bucket: None }
    }

    /// Waits for the longest of several delays. Token buckets merge into one with the lowest rate and the smallest burst.
    #[doc(alias = "MaxOfRateLimiter")]
    pub fn max_of(limiters: impl IntoIterator<Item = Self>) -> Self {
        let stricter = |a: Bucket, b: Bucket| Bucket::new(a.every().max(b.every()), a.burst().min(b.burst()));
        let mut all = RateLimiter { backoffs: Vec::new(), bucket: None };
        for limiter in limiters {
            all.backoffs.extend(limiter.backoffs);
            all.bucket = all.bucket.into_iter().chain(limiter.bucket).reduce(stricter);
        }
        all
    }

    /// The delay of one key, without the bucket. Runs user code.
    pub(crate) fn backoff(&self, key: &K, failures: u32) -> Duration {
        self.backoffs.iter().map(|backoff| backoff(key, failures)).max().unwrap_or_default()
    }

    /// The part that the core queue applies.
    pub(crate) fn bucket_only(&self) -> Limiter {
        let mut limiter = Limiter::exponential(Duration::ZERO, Duration::ZERO);
        limiter.bucket = self.bucket;
        limiter
    }
}

impl<K> From<Limiter> for RateLimiter<K> {
    fn from(limiter: Limiter) -> Self {
        RateLimiter { bucket: limiter.bucket, ..Self::from_fn(move |_, failures| limiter.backoff(failures)) }
    }
}

impl<K> Default for RateLimiter<K> {
    fn default() -> Self {
        Limiter::default().into()
    }
}

impl<K> fmt::Debug for RateLimiter<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RateLimiter").field("bucket", &self.bucket).finish_non_exhaustive()
    }
}
