//! [`InformerReading`]: an informer and its handlers at the time of a scrape.

use super::health::InformerHealth;
use super::status::Status;
use crate::base::clock::Clock;
use std::time::Instant;

/// The sources of controllers count as handlers.
pub(crate) struct InformerReading {
    pub(crate) health: InformerHealth,
    pub(crate) handler_panics: u64,
    pub(crate) pending_notifications: usize,
    /// Since when a handler's full buffer has been blocking the informer.
    pub(crate) paused_since: Option<Instant>,
}

impl Status {
    pub(crate) fn reading(&self, clock: Clock) -> InformerReading {
        let channels = self.handlers.lock().channels();
        let handler_panics = self.handlers.lock().panics();
        let paused_since = self.blocking_handlers.lock().first().and_then(|blocker| clock.at(blocker.since));
        InformerReading {
            health: self.report(clock),
            handler_panics,
            pending_notifications: channels.iter().map(|channel| channel.pending()).sum(),
            paused_since,
        }
    }
}
