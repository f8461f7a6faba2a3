//! Decides the flow-control window of a connection's HTTP/2 streams.
//!
//! A list arrives at no more than one window for each round trip, so a fast and distant link needs a wide one. Elsewhere
//! that only costs memory. On a slow link it also fills the network's queues, in which a leader's Lease renewal then waits.

use std::time::Duration;
use tokio::time::Instant;

/// The window with which a connection starts.
pub(super) const NARROW: u32 = 1024 * 1024;

/// The window on a fast and distant link. Go always has this size.
pub(super) const WIDE: u32 = 4 * NARROW;

/// Below this round trip, the narrow window allows about 1 Gbit/s.
const DISTANT: Duration = Duration::from_millis(5);

/// A sample is fast if it has this much within [`SAMPLE_TIME`], which is about 50 Mbit/s.
const SAMPLE_BYTES: usize = NARROW as usize / 2;
const SAMPLE_TIME: Duration = Duration::from_millis(80);

/// A link is fast after this many fast samples in a row. The backlog after a stall of a slow link can fill two.
const FAST_SAMPLES: usize = 3;

/// What a connection has received.
pub(super) struct Reads {
    pub(super) last: Instant,
    sample_start: Instant,
    sample_bytes: usize,
    /// The consecutive fast samples before this one.
    fast_samples: usize,
}

impl Reads {
    pub(super) fn new(now: Instant) -> Self {
        Reads { last: now, sample_start: now, sample_bytes: 0, fast_samples: 0 }
    }

    pub(super) fn record(&mut self, now: Instant, bytes: usize) {
        self.last = now;
        if now - self.sample_start > SAMPLE_TIME {
            *self = Reads { fast_samples: self.streak(), ..Reads::new(now) };
        }
        self.sample_bytes += bytes;
    }

    pub(super) fn needs_wide_window(&self, round_trip: Duration) -> bool {
        round_trip >= DISTANT && self.streak() >= FAST_SAMPLES
    }

    /// The consecutive fast samples that end with this one.
    fn streak(&self) -> usize {
        if self.sample_bytes >= SAMPLE_BYTES { self.fast_samples + 1 } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backlogs_after_stalls_do_not_make_a_slow_link_fast() {
        let start = Instant::now();
        let mut reads = Reads::new(start);
        for tick in (0..10_000).filter(|tick| tick % 1_000 < 500) {
            let bytes = if tick % 1_000 < 100 { 40_000 } else { 1_250 };
            reads.record(start + Duration::from_millis(tick), bytes);
            assert!(!reads.needs_wide_window(Duration::from_millis(30)), "{tick} ms");
        }
    }

    #[test]
    fn only_a_fast_and_distant_link_gets_the_wide_window() {
        for (millis, megabits, expected) in [(80, 1_000, true), (200, 100, true), (80, 10, false), (1, 1_000, false)] {
            let start = Instant::now();
            let mut reads = Reads::new(start);
            let is_wide = (0..10_000).any(|tick| {
                reads.record(start + Duration::from_millis(tick), megabits * 125);
                reads.needs_wide_window(Duration::from_millis(millis))
            });
            assert_eq!(is_wide, expected, "{millis} ms, {megabits} Mbit/s");
        }
    }
}
