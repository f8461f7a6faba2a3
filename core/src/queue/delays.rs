//! Delayed and rate-limited adds: client-go's `DelayingInterface` and `RateLimitingInterface`.
//!
//! A key has at most one timer. No thread waits for it: each call that takes the time first ends the due delays.

use super::entry::Entry;
use super::timers::{NO_TIMER, NO_TOKEN};
use super::{Bucket, Origin, Ticket, WorkQueue};
use crate::time::{Deadline, Duration, Time};
use core::hash::Hash;
use slab::Slab;

impl<K: Clone + Eq + Hash> WorkQueue<K> {
    /// Adds a key after `delay`, or immediately if that is zero. If the key is already delayed, the earlier time
    /// applies.
    ///
    /// Returns false and ignores the key if the queue is shutting down.
    pub fn add_after(&mut self, now: Time, key: K, delay: Duration) -> bool {
        self.advance(now);
        if self.is_shutting_down() {
            self.reject(&key);
            return false;
        }
        let slot = self.find_or_insert(key);
        self.add_at(slot, self.clock.now() + delay, NO_TOKEN);
        self.check_step();
        true
    }

    /// Counts a failure of the key and adds it after the [`Limiter`](super::Limiter)'s delay.
    ///
    /// Delays do not pile up: while a delayed key has reserved a token of the bucket, further calls reuse that token.
    ///
    /// Returns false and ignores the key if the queue is shutting down.
    pub fn add_rate_limited(&mut self, now: Time, key: K) -> bool {
        self.add_rate_limited_after(now, key, Duration::ZERO)
    }

    /// Like [`add_rate_limited`](Self::add_rate_limited), with a delay of at least `min_delay`.
    pub fn add_rate_limited_after(&mut self, now: Time, key: K, min_delay: Duration) -> bool {
        self.advance(now);
        if self.is_shutting_down() {
            self.reject(&key);
            return false;
        }
        let now = self.clock.now();
        let slot = self.find_or_insert(key);
        let entry = &mut self.entries[slot as usize];
        let backoff_ends = now + self.limiter.backoff(entry.failures).max(min_delay);
        entry.failures = entry.failures.saturating_add(1);
        match self.limiter.bucket {
            Some(bucket) => {
                let token = self.reserve_token(bucket, slot);
                self.add_at(slot, backoff_ends.max(token), token);
            }
            None => self.add_at(slot, backoff_ends, NO_TOKEN),
        }
        self.check_step();
        true
    }

    /// Resets the failure count of a key. As in client-go, it does not cancel a pending delay.
    pub fn forget(&mut self, key: &K) {
        let Some(slot) = self.find(key) else { return };
        self.entries[slot as usize].failures = 0;
        self.drop_if_vacant(slot);
        self.check_step();
    }

    /// The number of rate-limited adds of the key since the last [`forget`](Self::forget).
    pub fn retries(&self, key: &K) -> u32 {
        self.find(key).map_or(0, |slot| self.entries[slot as usize].failures)
    }

    /// Cancels the delayed add of a key, if it has one.
    pub(crate) fn cancel_delay_of(&mut self, key: &K) {
        let Some(slot) = self.find(key) else { return };
        self.remove_timer(slot);
        self.drop_if_vacant(slot);
        self.check_step();
    }
}

impl<K> WorkQueue<K> {
    /// When the next delayed key becomes ready, or earlier for a debounced key. This is always later than the last time
    /// passed in.
    pub fn next_deadline(&self) -> Option<Deadline> {
        self.timers.first().map(|timer| Deadline { at: timer.at, why: "a delayed key" })
    }

    /// Makes due keys ready, in the order of their due times. Every other call with a time does this first.
    pub fn advance(&mut self, now: Time) {
        let now = self.clock.advance(now);
        self.end_delays(now, now);
    }

    /// Ends the delays that would end by `until`, in the order of their due times.
    pub(crate) fn skip_delays_until(&mut self, now: Time, until: Time) {
        let now = self.clock.advance(now);
        self.end_delays(now, until);
    }

    /// Cancels the delayed add of a key that is being processed, if it has one.
    pub(crate) fn cancel_delay(&mut self, ticket: &Ticket) {
        self.remove_timer(ticket.slot);
        self.check_step();
    }

    /// Like [`ready_at`](Self::ready_at), for a delay that debounced adds must not postpone.
    fn add_at(&mut self, slot: u32, at: Time, token: Time) {
        if at > self.clock.now() {
            self.bursts.limit_to(slot, at);
        }
        self.ready_at(slot, at, token);
    }

    /// Queues the key at `at`, or now if that time has come. `token` is when the bucket's token for this delay is
    /// available, or [`NO_TOKEN`].
    pub(super) fn ready_at(&mut self, slot: u32, at: Time, token: Time) {
        if at <= self.clock.now() {
            let priority = self.entries[slot as usize].rank.returning();
            return self.make_ready(slot, priority, Origin::UNNAMED, self.clock.now());
        }
        let position = self.entries[slot as usize].timer;
        match self.timers.get_mut(position) {
            None => self.timers.set(at, slot, token, track_timers(&mut self.entries)),
            Some(timer) => {
                timer.token = timer.token.min(token);
                self.timers.make_earlier(position, at, track_timers(&mut self.entries));
            }
        }
    }

    /// Returns when the bucket allows the retry of a key that fails now.
    fn reserve_token(&mut self, bucket: Bucket, slot: u32) -> Time {
        let now = self.clock.now();
        let position = self.entries[slot as usize].timer;
        // Reuse a token that the key has reserved but not used, so that repeated failures do not pile up delays.
        match self.timers.get_mut(position).map(|timer| core::mem::replace(&mut timer.token, NO_TOKEN)) {
            Some(token) if token != NO_TOKEN => token,
            _ => now + self.tokens.reserve(&bucket, now),
        }
    }

    /// Every call of the queue comes here, and few have a due key.
    #[inline]
    fn end_delays(&mut self, now: Time, until: Time) {
        if self.timers.has_due(until) {
            self.end_due_delays(now, until);
        }
    }

    #[inline(never)]
    fn end_due_delays(&mut self, now: Time, until: Time) {
        // The loop terminates, because each iteration removes a timer, or moves it to the end of its burst.
        while let Some(due) = self.timers.pop_due(until, track_timers(&mut self.entries)) {
            if let Some(later) = self.bursts.due(due.slot).filter(|end| *end > due.at) {
                self.timers.set(later, due.slot, due.token, track_timers(&mut self.entries));
                continue;
            }
            self.bursts.end(due.slot);
            let entry = &mut self.entries[due.slot as usize];
            entry.timer = NO_TIMER;
            let priority = entry.rank.returning();
            self.make_ready(due.slot, priority, Origin::UNNAMED, due.at.min(now));
        }
    }

    pub(super) fn remove_timer(&mut self, slot: u32) {
        let position = self.entries[slot as usize].timer;
        if position != NO_TIMER {
            self.timers.remove(position, track_timers(&mut self.entries));
            self.entries[slot as usize].timer = NO_TIMER;
            self.bursts.end(slot);
        }
    }
}

/// The callback through which the heap tells an entry where its timer has moved.
fn track_timers<K>(entries: &mut Slab<Entry<K>>) -> impl FnMut(u32, u32) {
    move |slot, position| entries[slot as usize].timer = position
}
