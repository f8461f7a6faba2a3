//! [`Idle`]: the pool of idle HTTP/1.1 connections.
//!
//! ```
//! use informer_runtime::client::transport::idle_pool::Idle;
//!
//! let idle = Idle::default();
//! idle.keep("older");
//! idle.keep("newer");
//! assert_eq!(idle.take(), Some("newer"));
//! idle.clear();
//! assert_eq!(idle.take(), None);
//! ```

#[cfg(all(test, shuttle))]
mod schedules;

use crate::base::sync::Mutex;
use std::time::{Duration, Instant};

/// The maximum number of idle connections. It is enough for the pages of a few lists and a controller's writes.
pub const MAX_IDLE: usize = 8;

/// How long an idle connection stays usable. Middleboxes forget connections after a minute or more, and servers close
/// them.
pub const IDLE_FOR: Duration = Duration::from_secs(30);

/// A pool of at most [`MAX_IDLE`] connections, each usable for [`IDLE_FOR`].
///
/// The pool has no timer. Expired connections are dropped, outside the lock, when one is added or requested; until then
/// even one that the server has closed stays. An adapter with timers calls [`drop_old`](Self::drop_old) at
/// [`next_old`](Self::next_old).
#[derive(Debug)]
pub struct Idle<C>(Mutex<Vec<(Instant, C)>>);

impl<C> Default for Idle<C> {
    fn default() -> Self {
        Idle(Mutex::default())
    }
}

impl<C> Idle<C> {
    /// Adds a connection. Drops the expired ones, and the oldest if the pool is full.
    pub fn keep(&self, connection: C) {
        self.keep_at(connection, Instant::now());
    }

    /// Like [`keep`](Self::keep), with the caller's clock. All calls must then use that clock.
    pub fn keep_at(&self, connection: C, now: Instant) {
        let mut idle = self.0.lock();
        let evicted = expired_count(&idle, now).max((idle.len() + 1).saturating_sub(MAX_IDLE));
        let evicted: Vec<_> = idle.drain(..evicted).collect();
        idle.push((now, connection));
        drop(idle);
        drop(evicted);
    }

    /// Takes the most recently used connection. It has not been checked since, so it may be dead.
    pub fn take(&self) -> Option<C> {
        self.take_at(Instant::now())
    }

    /// Like [`take`](Self::take), with the caller's clock.
    pub fn take_at(&self, now: Instant) -> Option<C> {
        let mut idle = self.0.lock();
        match idle.pop() {
            Some((since, connection)) if is_usable(since, now) => Some(connection),
            // The remaining connections are even older.
            last => {
                let evicted = std::mem::take(&mut *idle);
                drop(idle);
                drop((last, evicted));
                None
            }
        }
    }

    /// Returns when the oldest connection expires, or `None` if the pool is empty.
    pub fn next_old(&self) -> Option<Instant> {
        self.0.lock().first().map(|(since, _)| *since + IDLE_FOR)
    }

    /// Drops the expired connections.
    pub fn drop_old(&self, now: Instant) {
        let mut idle = self.0.lock();
        let count = expired_count(&idle, now);
        let evicted: Vec<_> = idle.drain(..count).collect();
        drop(idle);
        drop(evicted);
    }

    /// Drops all connections.
    pub fn clear(&self) {
        let evicted = std::mem::take(&mut *self.0.lock());
        drop(evicted);
    }
}

/// Counts the expired connections, which are at the front.
fn expired_count<C>(idle: &[(Instant, C)], now: Instant) -> usize {
    idle.iter().take_while(|(since, _)| !is_usable(*since, now)).count()
}

fn is_usable(since: Instant, now: Instant) -> bool {
    now.saturating_duration_since(since) < IDLE_FOR
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_pool_evicts_the_oldest_and_expired_connections_are_not_returned() {
        let idle = Idle::default();
        let start = Instant::now();
        for number in 0..=MAX_IDLE {
            idle.keep_at(number, start);
        }
        let last = start + IDLE_FOR - Duration::from_nanos(1);
        let kept: Vec<_> = std::iter::from_fn(|| idle.take_at(last)).collect();
        assert_eq!(kept, (1..=MAX_IDLE).rev().collect::<Vec<_>>());

        idle.keep_at(100, start);
        idle.keep_at(101, start + IDLE_FOR);
        assert_eq!(idle.0.lock().len(), 1, "adding a connection drops the expired one");
        assert_eq!(idle.take_at(start + 2 * IDLE_FOR), None);
        assert!(idle.0.lock().is_empty());
    }

    #[test]
    fn drop_old_removes_connections_exactly_at_expiry() {
        let idle = Idle::default();
        let start = Instant::now();
        assert_eq!(idle.next_old(), None);
        idle.keep_at(1, start);
        idle.keep_at(2, start + IDLE_FOR / 2);
        let first = start + IDLE_FOR;
        assert_eq!(idle.next_old(), Some(first));
        idle.drop_old(first - Duration::from_nanos(1));
        assert_eq!(idle.0.lock().len(), 2);
        idle.drop_old(first);
        assert_eq!(idle.next_old(), Some(first + IDLE_FOR / 2));
        assert_eq!(idle.take_at(first), Some(2));
        assert_eq!(idle.next_old(), None);
    }
}
