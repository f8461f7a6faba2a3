//! The state `Checking`: an optional resource has responded with 404, and an [`InstallCheck`] finds out why.
//!
//! ```text
//! 404 ──► Checking ── confirmed absent ──► see `awaiting_install`
//!            ├─ the server knows it ─────► list again once without a report; then report the 404 and back off
//!            └─ the check fails ─────────► report and back off
//! ```
//!
//! Objects leave the cache only if the check shows that they were deleted.
//!
//! The discovery polls of `awaiting_install`, which follow no 404, use this state too. A poll that ends with an error
//! status or a broken connection is not reported, and is followed by a list. One that times out, or whose response is
//! malformed or too large, is reported and backs off like a failed check.

use super::absence::{Finding, InstallCheck, Objects, Sentinel};
use super::awaiting_install::{CONFIRMATION_LIFETIME, DiscoveryCache};
use super::backoff::{Delay, Next};
use super::exchange::Exchange;
use super::failure::{Fault, reason};
use super::tuning::Tuning;
use super::{Effect, End, NotInstalled, Phase, Reflector, State};
use crate::object::resource::is_built_in_group;
use crate::time::{Deadline, Time};
use crate::wire::{Body, Head, ItemKind, Status, Verb};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// The largest response that a check reads. Discovery documents and CRDs have up to a few megabytes.
const MAX_RESPONSE: usize = 16 << 20;

/// What the reflector remembers about an optional resource.
#[derive(Default)]
pub(super) struct Presence {
    /// Set once the resource is confirmed absent, and cleared when a list succeeds.
    pub(super) absence: Option<Absence>,
    pub(super) discovery: Option<Arc<dyn DiscoveryCache>>,
    /// An estimate of the cached objects. It only decides whether a check needs the CRD.
    objects: u64,
    /// A 404 of a known resource was retried without a report.
    has_retried: bool,
    /// Another reflector polls for the installation, so this one lists only every [`CONFIRMATION_LIFETIME`].
    pub(super) is_passive: bool,
}

/// What is known while an optional resource is not installed.
pub(super) struct Absence {
    /// When the absence was first confirmed.
    pub(super) since: Time,
    /// When the absence was last confirmed; `None` if a poll has failed or shown a change since.
    pub(super) confirmed_at: Option<Time>,
    /// The discovery document to poll. It changes when the resource is installed.
    pub(super) sentinel: Sentinel,
}

impl Presence {
    /// Returns the absence if it was confirmed within [`CONFIRMATION_LIFETIME`], so that another 404 needs no new
    /// check.
    pub(super) fn confirmed_absence(&self, now: Time) -> Option<&Absence> {
        self.absence
            .as_ref()
            .filter(|absence| absence.confirmed_at.is_some_and(|at| now.since(at) < CONFIRMATION_LIFETIME))
    }

    pub(super) fn is_absent(&self) -> bool {
        self.absence.is_some()
    }

    pub(super) fn listed(&mut self, objects: u64) {
        self.absence = None;
        self.objects = objects;
    }

    pub(super) fn watch_opened(&mut self) {
        self.has_retried = false;
    }

    pub(super) fn count(&mut self, event: ItemKind) {
        let added = u64::from(event == ItemKind::Added);
        let deleted = u64::from(event == ItemKind::Deleted);
        self.objects = (self.objects + added).saturating_sub(deleted);
    }
}

/// A check or poll in progress, and the response to its current request.
pub(super) struct Checking {
    pub(super) exchange: Exchange,
    check: InstallCheck,
    reader: Option<Body>,
    text: Vec<u8>,
}

impl Checking {
    pub(super) fn deadline(&self, tuning: &Tuning) -> Option<Deadline> {
        self.exchange.deadline(tuning, Some(tuning.list_silence))
    }

    /// What the current request reads, for error messages.
    fn subject(&self) -> &'static str {
        if self.check.reads_definition() { "CustomResourceDefinition" } else { "discovery" }
    }
}

impl Reflector {
    /// True if `status` may mean that an optional resource is not installed.
    pub(super) fn may_be_absent(&self, status: &Status) -> bool {
        self.config.optional && status.code == 404
    }

    /// Handles a 404. Reuses a recent confirmation, unless a catch-up needs a fresh one or the informer is degraded.
    pub(super) fn begin_check(&mut self, now: Time) {
        let is_confirmed = self.presence.confirmed_absence(now).is_some();
        if is_confirmed && !self.catch_up.is_pending() && self.health().degraded_since.is_none() {
            self.wait_for_install(now);
        } else {
            self.send_check(now, InstallCheck::new(self.presence.objects > 0));
        }
    }

    pub(super) fn send_check(&mut self, now: Time, check: InstallCheck) {
        let id = self.send_to(now, Verb::Get, check.path(&self.config.resource), Vec::new());
        let exchange = Exchange::new(id, now, self.config.tuning.list_head);
        let phase = if check.is_poll() { Phase::Polling } else { Phase::Listing };
        self.enter(phase, State::Checking(Checking { exchange, check, reader: None, text: Vec::new() }));
    }

    pub(super) fn checking_head(&mut self, now: Time, mut checking: Checking, head: &Head) {
        match checking.exchange.head(now, head).transpose() {
            Ok(reader) => self.state = State::Checking(Checking { reader, ..checking }),
            Err(error) => self.abort_checking(now, &checking, Fault::wire(&error)),
        }
    }

    /// Buffers a chunk of the response.
    pub(super) fn checking_body(&mut self, now: Time, mut checking: Checking, bytes: &mut &[u8]) {
        while let Some(plain) = checking.reader.as_mut().and_then(|reader| reader.pull(bytes).transpose()) {
            let fault = match plain {
                Ok(plain) if checking.text.len() + plain.len() <= MAX_RESPONSE => {
                    checking.text.extend_from_slice(plain);
                    continue;
                }
                Ok(_) => {
                    let subject = checking.subject();
                    Fault::new(reason::TOO_LARGE, format_args!("a {subject} response is larger than 16 MiB"))
                }
                Err(error) => Fault::wire(&error),
            };
            self.abort_checking(now, &checking, fault);
            return;
        }
        self.state = State::Checking(checking);
    }

    /// Handles the end of a response: continues the check, or acts on its finding.
    pub(super) fn checking_end(&mut self, now: Time, checking: Checking, end: &End) {
        let Checking { exchange, mut check, text, .. } = checking;
        let failure = exchange.failure();
        let loss_delay = exchange.delay_after_loss(now, &self.config.tuning);
        let is_complete = failure.is_none() && *end == End::Closed && exchange.is_open();
        if is_complete {
            self.share_document(&check, &text, exchange.sent_at);
        }
        if check.is_poll() {
            return self.sentinel_read(now, is_complete.then_some(&text));
        }
        let error_delay =
            failure.as_ref().and_then(|(_, retry_after)| *retry_after).map_or(Delay::Step, Delay::RetryAfter);
        let failed = |reason, text: &str| Finding::Failed(Fault::new(reason, text));
        let (finding, delay) = match (&failure, end) {
            (Some((status, _)), _) => (check.record(&self.config.resource, Err(status)), error_delay),
            (None, End::Closed) if is_complete => (check.record(&self.config.resource, Ok(&text)), Delay::Step),
            (None, End::Closed) => {
                (failed(reason::RESET, "the connection ended before the response headers"), loss_delay)
            }
            (None, End::Broken(text)) => (failed(reason::RESET, text), loss_delay),
            (None, End::Refused(text)) => (failed(reason::REFUSED, text), Delay::Refused),
            (None, End::Unsent { reason, message }) => (failed(reason, message), Delay::Step),
        };
        match finding {
            Finding::Continue => self.send_check(now, check),
            Finding::NotInstalled(objects) => self.not_installed(now, objects, check.into_sentinel()),
            Finding::Known(_) if !self.presence.has_retried => {
                self.presence.has_retried = true;
                self.continue_at(now, now + self.config.tuning.pace, Next::List);
            }
            Finding::Known(why) => self.fail(now, Phase::Listing, not_found(&why), delay, Next::List),
            Finding::Failed(fault) => self.fail(now, Phase::Listing, fault, delay, Next::List),
        }
    }

    /// Puts the response to the current request of `check` in the shared cache, if it is a discovery document.
    fn share_document(&self, check: &InstallCheck, document: &[u8], requested_at: Time) {
        let Some(cache) = &self.presence.discovery else { return };
        if !check.reads_definition() {
            cache.put(&check.path(&self.config.resource), document, requested_at);
        }
    }

    pub(super) fn checking_timed_out(&mut self, now: Time, checking: &Checking) {
        let fault = Fault::timeout(&format!("the response to a {} request", checking.subject()));
        self.abort_checking(now, checking, fault);
    }

    fn abort_checking(&mut self, now: Time, checking: &Checking, fault: Fault) {
        self.effects.push_back(Effect::Cancel(checking.exchange.id));
        self.fail(now, Phase::Listing, fault, checking.exchange.delay_after_loss(now, &self.config.tuning), Next::List);
    }

    /// Records that the resource is confirmed absent. `objects` says what is known about its cached objects.
    fn not_installed(&mut self, now: Time, objects: Objects, sentinel: Sentinel) {
        let presence = &mut self.presence;
        let is_newly_absent = !presence.is_absent();
        let since = presence.absence.as_ref().map_or(now, |absence| absence.since);
        presence.absence = Some(Absence { since, confirmed_at: Some(now), sentinel });
        presence.has_retried = false;
        match objects {
            Objects::None | Objects::Deleted => presence.objects = 0,
            Objects::Unknown if is_newly_absent => {
                let resource = &self.config.resource;
                let mut text = String::from(
                    "it is no longer served, but no deletion of its objects was seen, so they stay in the cache",
                );
                if !is_built_in_group(&resource.group) {
                    text += &format!("; allow \"get\" on the CustomResourceDefinition {resource} to have that checked");
                }
                self.report(now, Phase::Listing, not_found(&text), None);
            }
            Objects::Unknown => {}
        }
        // There is nothing to watch, so the last version cannot be resumed, and only a list can complete a catch-up.
        self.cursor.require_latest();
        self.catch_up.require_list();
        let version = self.cursor.version().clone();
        self.effects.push_back(Effect::NotInstalled(NotInstalled {
            attempt: self.attempts,
            version,
            objects_deleted: objects == Objects::Deleted,
        }));
        self.wait_for_install(now);
    }

    /// Called when an [`Effect::NotInstalled`] needed no store change. It counts as a committed list.
    pub(crate) fn absence_applied(&mut self, attempt: u64) {
        self.cursor.list_committed(attempt);
        self.catch_up.list_committed(attempt);
    }
}

fn not_found(message: &str) -> Fault {
    Fault { code: 404, ..Fault::new("NotFound", message) }
}
