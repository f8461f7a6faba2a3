//! [`Pace`]: limits the requests of all diagnoses to five a second, and serves them in order.

use super::event_turns::EventTicket;
use informer_core::time::{Duration, Time};

const PER_SECOND: usize = 5;
const SECOND: Duration = Duration::from_secs(1);

/// Slightly more than the limit needs, because reconciles do not start exactly on time.
const SPACING: Duration = Duration::from_millis(225);

/// After a stall, all reservations are overdue. They are made again, so that not every parent retries each second.
const RESERVATION_LIFETIME: Duration = Duration::from_secs(5);

/// The rate limit of one operator.
#[derive(Default)]
pub struct Pace {
    next_reservation: Time,
    /// One second after each of the latest requests, oldest first.
    free_at: [Time; PER_SECOND],
}

/// Whether a request may be sent.
pub enum Permit {
    /// Send it now.
    Granted,
    /// A time is reserved for it, after this delay.
    Queued(Duration),
    /// It keeps its reservation. Try again after this delay.
    Busy(Duration),
}

/// The operator's [`Pace`] and one controller's [`EventTurns`](super::EventTurns), with their locks and their clock.
pub trait SharedPace {
    /// Calls [`Pace::request`].
    fn request(&self, since_reservation: Option<Duration>) -> Permit;
    /// Calls [`EventTurns::request`](super::EventTurns::request).
    fn request_events(&self, ticket: &EventTicket) -> Option<Duration>;
}

impl Pace {
    /// Decides about one request. `since_reservation` is `None` unless it was queued.
    pub fn request(&mut self, now: Time, since_reservation: Option<Duration>) -> Permit {
        if self.free_at[0] <= now && (since_reservation.is_some() || self.next_reservation <= now) {
            self.free_at[0] = now + SECOND;
            self.free_at.rotate_left(1);
            self.next_reservation = self.next_reservation.max(now + SPACING);
            return Permit::Granted;
        }
        if since_reservation.is_some_and(|late| late < RESERVATION_LIFETIME) {
            return Permit::Busy(self.free_at[0].since(now));
        }
        let reserved = self.next_reservation.max(self.free_at[0]);
        self.next_reservation = reserved + SPACING;
        Permit::Queued(reserved.since(now))
    }
}
