//! [`EventTurns`]: limits how often one controller lists Events, and serves its workloads in order.
//!
//! The API server has no watch cache of Events, so each list reads all Events of the namespace from etcd. Many Pods fail
//! at once when their cluster is already in trouble.

use alloc::sync::{Arc, Weak};
use alloc::vec::Vec;
use informer_core::time::{Duration, Time};

const INTERVAL: Duration = Duration::from_secs(10);

/// So many lists may be sent at once after a quiet time. A workload whose Event comes late needs several, and five
/// such workloads should not wait.
const BURST: u32 = 20;

/// A waiting workload asks again with each list of its Pods, which is at least this often.
const ASKS_WITHIN: Duration = Duration::from_secs(240);

/// A workload's place in the line. Dropping it leaves the line.
#[derive(Default)]
pub struct EventTicket(Arc<()>);

/// A token bucket with a line in front of it.
#[derive(Default)]
pub struct EventTurns {
    /// When the bucket has all of its tokens again.
    full_at: Time,
    line: Vec<Waiting>,
}

struct Waiting {
    ticket: Weak<()>,
    /// After this time the workload keeps its place, but no token is saved for it. Its parent may be paused or failing.
    expected_by: Time,
}

impl EventTurns {
    /// Returns `None` if the holder of `ticket` may list Events now. Otherwise it returns the delay until its turn.
    pub fn request(&mut self, now: Time, ticket: &EventTicket) -> Option<Duration> {
        let position = self.position(now, ticket);
        let ahead = self.line[..position].iter().filter(|other| now < other.expected_by).count();

        // The bucket needs a token for each workload ahead, and one for this workload.
        let tokens = u32::try_from(ahead + 1).unwrap_or(u32::MAX);
        let delay = (self.full_at.since(now) + INTERVAL * tokens).saturating_sub(INTERVAL * BURST);
        if !delay.is_zero() {
            self.line[position].expected_by = now + delay.min(ASKS_WITHIN) + INTERVAL;
            return Some(delay);
        }

        self.line.remove(position);
        self.full_at = self.full_at.max(now) + INTERVAL;
        None
    }

    /// Finds `ticket` in the line, or adds it to the end.
    fn position(&mut self, now: Time, ticket: &EventTicket) -> usize {
        self.line.retain(|waiting| waiting.ticket.strong_count() > 0);
        let ticket = Arc::downgrade(&ticket.0);
        if let Some(position) = self.line.iter().position(|waiting| waiting.ticket.ptr_eq(&ticket)) {
            return position;
        }
        self.line.push(Waiting { ticket, expected_by: now });
        self.line.len() - 1
    }
}
