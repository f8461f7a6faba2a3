//! [`Health`]: how an informer stands with its server.
//!
//! ```text
//! good ──failure──► degraded ──a watch is answered──► on trial ──news, or open for a second──► good
//!                      ▲                                  │ ended sooner: degraded since before
//!                      └──────────────────────────────────┘
//! ```
//!
//! A list that works and a watch that is refused right after it, for ever, is one trouble with one beginning; on trial
//! counts as good for whoever looks.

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

/// What [`Health`] is told from.
#[derive(Default)]
pub(super) struct Record {
    last_contact: Option<Time>,
    last_event: Option<Time>,
    trouble: Option<Time>,
    on_trial: bool,
}

impl Record {
    pub(super) fn contact(&mut self, now: Time) {
        self.last_contact = Some(now);
    }

    pub(super) fn event(&mut self, now: Time) {
        self.last_event = Some(now);
    }

    pub(super) fn failed(&mut self, now: Time) {
        self.trouble.get_or_insert(now);
        self.on_trial = false;
    }

    /// A watch is open.
    pub(super) fn opened(&mut self) {
        self.on_trial = true;
    }

    /// It proved to be good.
    pub(super) fn good(&mut self) {
        self.trouble = None;
    }

    pub(super) fn health(&self) -> Health {
        Health {
            last_contact: self.last_contact,
            last_event: self.last_event,
            degraded_since: self.trouble.filter(|_| !self.on_trial),
        }
    }
}
