//! Polls resources that cannot be watched, such as `componentstatuses` and the metrics API.
//!
//! ```text
//! list without a resource version ──committed──► wait `poll_interval` ──► Listing
//! watch rejected with 405, repeatedly ─────────► wait `poll_interval` ──► Listing ──► Opening
//! ```
//!
//! Polling is never permanent: every list that has a resource version is followed by a watch request.

use super::backoff::{BackingOff, Next};
use super::{Phase, Reflector, State};
use crate::time::Time;
use crate::wire::ListEnd;

impl Reflector {
    /// Whether a page without a resource version comes from a resource that has none. Otherwise it is a broken
    /// response, which must not replace the cache. `item_has_version` is `None` if the list is empty.
    pub(super) fn is_unversioned(&self, page: &ListEnd, item_has_version: Option<bool>) -> bool {
        let is_known = self.fallbacks.seems_unwatchable();
        // An aggregated server, whose group has a dot, may give versions to its objects but not to its lists.
        let is_plausible = self.config.resource.group.contains('.') || item_has_version == Some(false);
        page.version.is_empty()
            && page.kind.ends_with("List")
            && self.cursor.version().is_unset()
            && (is_known || is_plausible)
    }

    /// Waits for the next poll. The cache is as current as this resource allows, so the informer is healthy.
    pub(super) fn wait_for_poll(&mut self, now: Time) {
        self.health.mark_healthy();
        self.reset_failures();
        let interval = self.config.tuning.poll_interval.max(self.config.tuning.pace);
        let until = now + interval + self.rng.span(interval / 4);
        self.enter(Phase::Polling, State::Backoff(BackingOff { until, next: Next::List }));
    }
}
