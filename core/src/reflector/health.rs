//! [`Health`]: the state of an informer's connection to the server.
//!
//! ```text
//! healthy ──failure──► degraded ──a watch opens──► on probation ──event, bookmark, or open for 1 s──► healthy
//!                         ▲                             │ failed sooner: keeps the original `degraded_since`
//!                         └─────────────────────────────┘
//! ```
//!
//! Lists that succeed, each followed by a watch that fails, therefore count as one outage with one start time.
//! Probation is reported as healthy.

use crate::time::Time;

/// The state of an informer's connection to the server, as of its last input. Times are on the driver's clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Health {
    /// When the server last sent any headers or body bytes, including errors.
    pub last_contact: Option<Time>,
    /// When the last watch event arrived, not counting bookmarks. In a quiet collection this can be days ago.
    pub last_event: Option<Time>,
    /// When the cache stopped being updated: the first failure since the last open watch or successful poll. The cache
    /// stays readable. An undecodable object does not count.
    pub degraded_since: Option<Time>,
}

/// The state from which [`Health`] is computed.
#[derive(Default)]
pub(super) struct Record {
    last_contact: Option<Time>,
    last_event: Option<Time>,
    first_failure: Option<Time>,
    on_probation: bool,
}

impl Record {
    pub(super) fn contact(&mut self, now: Time) {
        self.last_contact = Some(now);
    }

    pub(super) fn event(&mut self, now: Time) {
        self.last_event = Some(now);
    }

    pub(super) fn failed(&mut self, now: Time) {
        self.first_failure.get_or_insert(now);
        self.on_probation = false;
    }

    /// A watch is open.
    pub(super) fn opened(&mut self) {
        self.on_probation = true;
    }

    /// Ends the outage, if there is one.
    pub(super) fn mark_healthy(&mut self) {
        self.first_failure = None;
    }

    pub(super) fn current(&self) -> Health {
        Health {
            last_contact: self.last_contact,
            last_event: self.last_event,
            degraded_since: self.first_failure.filter(|_| !self.on_probation),
        }
    }
}
