//! Waits for an optional resource that is known not to be installed.
//!
//! ```text
//! first minute: a list every 3 s
//! later:        the sentinel document, shared ── changed, unreadable or the check is old ──► Listing
//! ```
//!
//! An operator and its CRDs are often installed together, so the first minute is fast. A kind that is still missing
//! then usually stays missing, and all such kinds of a factory share one discovery request. Discovery only decides when
//! to list.

use super::absence::InstallCheck;
use super::backoff::{BackingOff, Next};
use super::{Phase, Reflector, State};
use crate::time::{Duration, Time};
use alloc::sync::Arc;

/// How long after the resource was found missing it is listed every [`POLL_INTERVAL`].
const EAGER_PERIOD: Duration = Duration::from_secs(60);

/// The delay between two lists at first, and between two checks of the shared document later. Jitter adds up to a
/// quarter.
const POLL_INTERVAL: Duration = Duration::from_secs(3);

/// How long a shared document is used. With [`POLL_INTERVAL`], a new CRD is noticed within 26 s.
const DOCUMENT_LIFETIME: Duration = Duration::from_secs(22);

/// The delay between two lists without a [`DiscoveryCache`]. With its jitter it stays below 30 s.
const UNSHARED_INTERVAL: Duration = Duration::from_secs(23);

/// How long further 404s need no new check after an absence was confirmed. A new check notices a resource that was
/// added to another version of its group.
pub(super) const CONFIRMATION_LIFETIME: Duration = Duration::from_secs(600);

/// The latest discovery documents, shared by informers that have the same server and clock.
pub trait DiscoveryCache: Send + Sync + core::panic::RefUnwindSafe {
    /// The document at `path`, and when it was requested.
    fn get(&self, path: &str) -> Option<(Arc<[u8]>, Time)>;
    /// Replaces the document at `path`.
    fn put(&self, path: &str, document: &[u8], requested_at: Time);
}

impl Reflector {
    pub(crate) fn share_discovery(&mut self, cache: Arc<dyn DiscoveryCache>) {
        self.presence.discovery = Some(cache);
    }

    pub(super) fn wait_for_install(&mut self, now: Time) {
        self.health.mark_healthy();
        self.repeats.forget(Phase::Listing);
        self.reset_failures();
        let presence = &self.presence;
        let is_eager = presence.absence.as_ref().is_some_and(|absence| now.since(absence.since) < EAGER_PERIOD);
        let (interval, next) = if presence.is_passive {
            (CONFIRMATION_LIFETIME, Next::List)
        } else if is_eager {
            (POLL_INTERVAL, Next::List)
        } else if presence.discovery.is_some() {
            (POLL_INTERVAL, Next::Discovery)
        } else {
            (UNSHARED_INTERVAL, Next::List)
        };
        let until = now + interval + self.rng.span(interval / 4);
        self.enter(Phase::Polling, State::Backoff(BackingOff { until, next }));
    }

    /// Reads the sentinel from the shared cache, or requests it.
    pub(super) fn check_for_install(&mut self, now: Time) {
        let presence = &self.presence;
        let Some(absence) = presence.confirmed_absence(now).filter(|_| !self.is_catching_up()) else {
            return self.begin_list(now);
        };
        let path = absence.sentinel.path(&self.config.resource);
        let shared = presence.discovery.as_ref().and_then(|cache| cache.get(&path));
        match shared.filter(|(_, requested_at)| now.since(*requested_at) < DOCUMENT_LIFETIME) {
            Some((document, _)) => self.sentinel_read(now, Some(&document)),
            None => self.send_check(now, InstallCheck::poll(absence.sentinel.clone())),
        }
    }

    /// Handles the response to a poll of discovery, and lists if the document has changed. `document` is `None` if the
    /// request has failed. The list then reports what is wrong with the server.
    pub(super) fn sentinel_read(&mut self, now: Time, document: Option<&[u8]>) {
        let Some(absence) = &mut self.presence.absence else { return self.begin_list(now) };
        if document.is_some_and(|document| absence.sentinel.is_unchanged(document, &self.config.resource)) {
            self.wait_for_install(now);
        } else {
            absence.confirmed_at = None;
            self.begin_list(now);
        }
    }

    /// Sets whether another reflector polls for the resource. One that stops being passive lists at once.
    pub(crate) fn set_passive(&mut self, now: Time, is_passive: bool) -> bool {
        let presence = &mut self.presence;
        let was_passive = core::mem::replace(&mut presence.is_passive, is_passive);
        let lists = was_passive && !is_passive && presence.is_absent() && self.phase == Phase::Polling;
        if lists {
            self.abandon();
            self.begin_list(now);
        }
        lists
    }
}
