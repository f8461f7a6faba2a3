//! [`Rewrites`]: notices a child or a status that is written again and again, and slows down a fight over it.
//!
//! A write either has new contents, or *corrects* the change of a [`Rival`]. If a rival keeps changing one field back:
//!
//! | Correction | 1 to 4 | 5 | 6 | 7 | 8 | 12 and later |
//! |---|---|---|---|---|---|---|
//! | Time since the previous one, at least | | | 0.5 s | 1 s | 2 s | 30 s |
//! | Flagged | | Yes, and reported | Yes | Yes | Yes | Yes |
//!
//! Writes with new contents are flagged too, but never delayed.

use super::rival::{Client, Rival};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::Key;
use informer_core::time::{Duration, Time};

/// A child is flagged after this many writes in a row. Corrections are delayed once as many were for the same fields.
const THRESHOLD: u32 = 5;
/// The first correction of a field is not a repeat.
const REPEATS_BEFORE_DELAY: u32 = THRESHOLD - 1;

/// Writes are in a row while their parent's generation stays the same, and each is within this time of the last.
const INTERVAL: Duration = Duration::from_secs(60);
/// Replaces [`INTERVAL`] for corrections of one field, because a GitOps tool reverts an object only every few minutes.
const FIGHT_INTERVAL: Duration = Duration::from_secs(600);

const FIRST_DELAY: Duration = Duration::from_millis(500);
const MAX_DELAY: Duration = Duration::from_secs(30);

/// How many corrected fields are remembered for one child.
const MAX_FIELDS: usize = 8;

/// The latest writes in a row to one child.
#[derive(Clone, Debug, Default)]
pub struct Rewrites {
    count: u32,
    last: Time,
    parent_generation: Option<i64>,
    /// The changes that were corrected, the latest last.
    rivals: Vec<Rival>,
    /// How many writes have corrected a change that was already in `rivals`.
    repeats: u32,
    is_delay_skipped: bool,
}

impl Rewrites {
    /// Adds a write to `earlier`. `rival` is `None` if the desired object had changed.
    pub fn add(earlier: Option<Self>, now: Time, parent_generation: Option<i64>, rival: Option<Rival>) -> Self {
        let continues = |earlier: &Self| {
            let is_repeat = rival.as_ref().is_some_and(|rival| earlier.rivals.contains(rival));
            let interval = if is_repeat { FIGHT_INTERVAL } else { INTERVAL };
            earlier.parent_generation == parent_generation && now.since(earlier.last) < interval
        };
        let first = Rewrites { parent_generation, ..Rewrites::default() };
        let mut writes = earlier.filter(continues).unwrap_or(first);
        writes.count = writes.count.saturating_add(1);
        writes.last = now;
        writes.is_delay_skipped = false;

        let Some(rival) = rival else {
            // New contents end any fight over the old ones.
            writes.rivals.clear();
            writes.repeats = 0;
            return writes;
        };
        if let Some(index) = writes.rivals.iter().position(|known| *known == rival) {
            writes.rivals.remove(index);
            writes.repeats = writes.repeats.saturating_add(1);
        } else if writes.rivals.len() == MAX_FIELDS {
            writes.rivals.remove(0);
        }
        writes.rivals.push(rival);
        writes
    }

    /// Like [`add`](Self::add), for a correction that admission undoes at once. It is reported, and starts the delays.
    pub(super) fn add_futile(
        earlier: Option<Self>,
        now: Time,
        parent_generation: Option<i64>,
        rival: Option<Rival>,
    ) -> Self {
        let mut writes = Rewrites::add(earlier, now, parent_generation, rival);
        writes.count = writes.count.max(THRESHOLD);
        writes.repeats = writes.repeats.max(REPEATS_BEFORE_DELAY);
        writes
    }

    /// How much longer the correction of this change has to wait, if at all.
    pub fn delay(&self, now: Time, rival: &Rival) -> Option<Duration> {
        let remaining = self.full_delay()?.saturating_sub(now.since(self.last));
        (self.rivals.contains(rival) && !self.is_delay_skipped && !remaining.is_zero()).then_some(remaining)
    }

    /// The delay between the last write and the next correction. `None` until the delays start.
    fn full_delay(&self) -> Option<Duration> {
        // Five corrections of a field are four repeats, so the sixth waits `FIRST_DELAY`, and the seventh twice that.
        let doublings = self.repeats.checked_sub(REPEATS_BEFORE_DELAY)?;
        Some(FIRST_DELAY.saturating_mul(2u32.saturating_pow(doublings)).min(MAX_DELAY))
    }

    /// Names the two installations that fight over the child, and says how long the fight counts as going on.
    ///
    /// If our delay is 2 s, it is over 5 s after our last write. The other installation would have written again by
    /// then, even if its own delay is one doubling ahead.
    pub(crate) fn installations(&self, now: Time, own_lease: Option<&Key>) -> Option<(String, Duration)> {
        let Client::Installation(other) = &self.rival()?.client else { return None };
        let quiet_time = 2 * (self.full_delay()? + FIRST_DELAY);
        let left = quiet_time.checked_sub(now.since(self.last))?;
        // Both installations get the same text, so that they do not fight over the status too.
        let mut leases =
            [own_lease.map(|key| key.as_str()), other.as_deref()].map(|lease| lease.unwrap_or("(unknown)"));
        leases.sort_unstable();
        let names = format!("two installations of this operator, with the Leases {}", leases.join(" and "));
        (!left.is_zero() && !self.is_delay_skipped).then_some((names, left))
    }

    /// Lets the next correction go ahead, as if its delay had passed. For the test kit.
    pub fn skip_delay(&mut self) {
        self.is_delay_skipped = true;
    }

    /// True if the last write should be reported: it got the child flagged, or it starts the delays.
    pub fn is_newly_flagged(&self) -> bool {
        let starts_delays = self.repeats == REPEATS_BEFORE_DELAY;
        // The fifth write is reported. If the sixth starts the delays, another report would say nothing new.
        let is_long_flagged = self.count > THRESHOLD + 1;
        self.count == THRESHOLD || (starts_delays && is_long_flagged)
    }

    /// The number of writes, while the child is flagged.
    pub fn flagged(&self, now: Time) -> Option<u32> {
        let interval = if self.repeats >= REPEATS_BEFORE_DELAY { FIGHT_INTERVAL } else { INTERVAL };
        (self.count >= THRESHOLD && now.since(self.last) < interval).then_some(self.count)
    }

    /// The change that the last write corrected.
    pub fn rival(&self) -> Option<&Rival> {
        self.rivals.last()
    }

    /// The time of the last write.
    pub fn last(&self) -> Time {
        self.last
    }
}
