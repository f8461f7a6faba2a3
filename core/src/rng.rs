//! A seeded random number generator for jitter.
//!
//! Jitter spreads retries across clients and need not be secret, so SplitMix64 is enough. Each state machine derives
//! its own sequence from the caller's seed.

use core::time::Duration;

/// A deterministic stream of numbers.
#[derive(Clone, Debug)]
pub struct Rng(u64);

impl Rng {
    /// Creates a stream that depends only on `seed`.
    pub fn new(seed: u64) -> Self {
        Rng(seed)
    }

    /// Derives a separate stream for the state machine called `name`. The same seed and name give the same stream.
    pub fn derive(seed: u64, name: &str) -> Self {
        let mut rng = Rng(seed);
        for byte in name.bytes() {
            rng.0 ^= u64::from(byte);
            rng.next();
        }
        Rng(rng.next())
    }

    /// The next number, uniform over all of `u64`.
    #[allow(clippy::should_implement_trait)] // the stream is endless, so an Option would be misleading
    pub fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// A number below `bound` (0 if `bound` is 0).
    pub fn below(&mut self, bound: u64) -> u64 {
        ((u128::from(self.next()) * u128::from(bound)) >> 64) as u64
    }

    /// A duration in `[0, bound)`, uniform to the nanosecond.
    pub fn span(&mut self, bound: Duration) -> Duration {
        Duration::from_nanos(self.below(u64::try_from(bound.as_nanos()).unwrap_or(u64::MAX)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_depend_on_seed_and_name() {
        let draw = |name| Rng::derive(7, name).next();
        assert_eq!(draw("pods"), draw("pods"));
        assert_ne!(draw("pods"), draw("nodes"));
        assert_ne!(Rng::derive(8, "pods").next(), draw("pods"));
    }

    #[test]
    fn bounds_hold() {
        let mut rng = Rng::new(1);
        assert_eq!(rng.below(0), 0);
        let mut seen = [false; 10];
        for _ in 0..1_000 {
            seen[rng.below(10) as usize] = true;
        }
        assert_eq!(seen, [true; 10]);
        assert!(rng.span(Duration::from_millis(1)) < Duration::from_millis(1));
    }
}
