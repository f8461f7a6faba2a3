//! [`KindEvents`]: the events of all followed kinds, for a thread.

use super::feed::{Feed, Polled};
use super::{FollowedCore, KindEvent};
use crate::base::sync::{Arc, deadline};
use std::fmt;
use std::time::{Duration, Instant};

/// The events of all followed kinds, as a blocking iterator. It ends when the factory stops.
#[must_use = "dropping this ends the events"]
pub struct KindEvents<T>(Feed<T>);

impl<T: Send + Sync + 'static> KindEvents<T> {
    #[doc(hidden)]
    pub fn new(followed: Arc<FollowedCore<T>>) -> Self {
        KindEvents(Feed::new(followed))
    }

    /// Waits for the next event. `None` after `timeout`, or when the iterator has ended.
    pub fn next_within(&mut self, timeout: Duration) -> Option<KindEvent<T>> {
        self.wait(Some(deadline(Instant::now(), timeout)))
    }

    fn wait(&mut self, deadline: Option<Instant>) -> Option<KindEvent<T>> {
        loop {
            match self.0.poll() {
                Polled::Event(event) => return Some(event),
                Polled::Empty(seen) if self.0.followed.signal.wait_past(seen, deadline) => {}
                Polled::Empty(_) | Polled::Ended => return None,
            }
        }
    }
}

impl<T: Send + Sync + 'static> Iterator for KindEvents<T> {
    type Item = KindEvent<T>;

    fn next(&mut self) -> Option<KindEvent<T>> {
        self.wait(None)
    }
}

impl<T> fmt::Debug for KindEvents<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KindEvents")
    }
}
