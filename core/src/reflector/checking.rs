//! The state `Checking`: an optional resource has responded with 404, and a [`Proof`] finds out why.
//!
//! ```text
//! 404 ──► Checking ── not installed ──► wait 3 s ──► Listing ── 404 ──► wait again; once a minute, Checking
//!            │ known to the server: Listing once more without a report, then Backoff
//!            └ failure: Backoff
//! ```
//!
//! Objects leave the cache only if the proof shows that they were deleted.

use super::absence::{Finding, Objects, Proof};
use super::backoff::{BackingOff, Next, Wait};
use super::exchange::Exchange;
use super::failure::{Fault, reason};
use super::tuning::Tuning;
use super::{Effect, End, Phase, Reflector, State};
use crate::time::{Deadline, Duration, Time};
use crate::wire::{Body, Head, ItemKind, Status, Verb};
use alloc::format;
use alloc::vec::Vec;

/// The delay between two lists of a resource that is not installed. The server rejects them without reading its storage.
const LIST_INTERVAL: Duration = Duration::from_secs(3);

/// How long a proof explains further 404s. A new one notices that another version was installed.
const PROOF_LIFETIME: Duration = Duration::from_secs(60);

/// The largest response that a proof reads. Discovery documents and CRDs have up to a few megabytes.
const MAX_RESPONSE: usize = 16 << 20;

/// What the reflector remembers about an optional resource.
#[derive(Default)]
pub(super) struct Presence {
    /// When it was last proven not to be installed, unless a list has succeeded since.
    proven_absent: Option<Time>,
    /// An estimate of the cached objects. It only decides whether a proof needs the CRD.
    objects: u64,
    /// A 404 of a known resource was retried without a report.
    has_retried: bool,
    /// Another reflector of the same resource looks for it, so this one can list rarely.
    is_passive: bool,
}

impl Presence {
    pub(super) fn is_absent(&self) -> bool {
        self.proven_absent.is_some()
    }

    pub(super) fn listed(&mut self, objects: u64) {
        (self.proven_absent, self.objects) = (None, objects);
    }

    pub(super) fn watch_opened(&mut self) {
        self.has_retried = false;
    }

    pub(super) fn count(&mut self, event: ItemKind) {
        let [added, deleted] = [ItemKind::Added, ItemKind::Deleted].map(|kind| u64::from(event == kind));
        self.objects = (self.objects + added).saturating_sub(deleted);
    }
}

pub(super) struct Checking {
    pub(super) exchange: Exchange,
    proof: Proof,
    reader: Option<Body>,
    text: Vec<u8>,
}

impl Checking {
    pub(super) fn deadline(&self, tuning: &Tuning) -> Option<Deadline> {
        self.exchange.deadline(tuning, Some(tuning.list_silence))
    }
}

impl Reflector {
    /// True if `status` may mean that an optional resource is not installed.
    pub(super) fn may_be_absent(&self, status: &Status) -> bool {
        self.config.optional && status.code == 404
    }

    pub(super) fn begin_check(&mut self, now: Time) {
        let is_proven = self.memory.presence.proven_absent.is_some_and(|at| now.since(at) < PROOF_LIFETIME);
        if is_proven && !self.memory.catch_up.is_pending() && self.health().degraded_since.is_none() {
            self.wait_for_install(now);
        } else {
            self.send_check(now, Proof::new(self.memory.presence.objects > 0));
        }
    }

    fn send_check(&mut self, now: Time, proof: Proof) {
        let id = self.send_to(now, Verb::Get, proof.path(&self.config.resource), Vec::new());
        let exchange = Exchange::new(id, now, self.config.tuning.list_head);
        self.enter(Phase::Listing, State::Checking(Checking { exchange, proof, reader: None, text: Vec::new() }));
    }

    pub(super) fn checking_head(&mut self, now: Time, mut checking: Checking, head: &Head) {
        match checking.exchange.head(now, head).transpose() {
            Ok(reader) => self.state = State::Checking(Checking { reader, ..checking }),
            Err(error) => self.checking_cut(now, &checking, Fault::wire(&error)),
        }
    }

    pub(super) fn checking_body(&mut self, now: Time, mut checking: Checking, bytes: &mut &[u8]) -> bool {
        while let Some(plain) = checking.reader.as_mut().and_then(|reader| reader.pull(bytes).transpose()) {
            let fault = match plain {
                Ok(plain) if checking.text.len() + plain.len() <= MAX_RESPONSE => {
                    checking.text.extend_from_slice(plain);
                    continue;
                }
                Ok(_) => Fault::new(reason::TOO_LARGE, "a discovery response is larger than 16 MiB"),
                Err(error) => Fault::wire(&error),
            };
            self.checking_cut(now, &checking, fault);
            return false;
        }
        self.state = State::Checking(checking);
        false
    }

    pub(super) fn checking_end(&mut self, now: Time, checking: Checking, end: &End) {
        let Checking { exchange, mut proof, text, .. } = checking;
        let (failure, lost) = (exchange.failure(), exchange.wait_after_loss(now, &self.config.tuning));
        let asked = failure.as_ref().and_then(|(_, asked)| *asked).map_or(Wait::Step, Wait::Asked);
        let failed = |reason, text: &str| Finding::Failed(Fault::new(reason, text));
        let (finding, wait) = match (&failure, end) {
            (Some((status, _)), _) => (proof.record(&self.config.resource, Err(status)), asked),
            (None, End::Closed) if exchange.is_open() => (proof.record(&self.config.resource, Ok(&text)), Wait::Step),
            (None, End::Closed) => (failed(reason::RESET, "the connection ended before the response headers"), lost),
            (None, End::Broken(text)) => (failed(reason::RESET, text), lost),
            (None, End::Refused(text)) => (failed(reason::REFUSED, text), Wait::Refused),
            (None, End::Unsent { reason, message }) => (failed(reason, message), Wait::Step),
        };
        match finding {
            Finding::Continue => self.send_check(now, proof),
            Finding::NotInstalled(objects) => self.not_installed(now, objects),
            Finding::Known(_) if !core::mem::replace(&mut self.memory.presence.has_retried, true) => {
                self.go_on(now, now + self.config.tuning.pace, Next::List);
            }
            Finding::Known(why) => self.fail(now, Phase::Listing, not_found(&why), wait, Next::List),
            Finding::Failed(fault) => self.fail(now, Phase::Listing, fault, wait, Next::List),
        }
    }

    pub(super) fn checking_late(&mut self, now: Time, checking: &Checking) {
        self.checking_cut(now, checking, Fault::late("the response to a discovery request"));
    }

    fn checking_cut(&mut self, now: Time, checking: &Checking, fault: Fault) {
        self.effects.push_back(Effect::Cancel(checking.exchange.id));
        self.fail(now, Phase::Listing, fault, checking.exchange.wait_after_loss(now, &self.config.tuning), Next::List);
    }

    fn not_installed(&mut self, now: Time, objects: Objects) {
        let presence = &mut self.memory.presence;
        let is_news = presence.proven_absent.replace(now).is_none();
        presence.has_retried = false;
        match objects {
            Objects::None | Objects::Deleted => presence.objects = 0,
            Objects::Unknown if is_news => {
                let text = format!(
                    "it is no longer served, but no deletion of its objects was seen, so they stay in the cache; allow \
                     \"get\" on the CustomResourceDefinition {} to have that checked",
                    self.config.resource
                );
                self.report(now, Phase::Listing, not_found(&text), None);
            }
            Objects::Unknown => {}
        }
        self.memory.latest = true;
        self.memory.catch_up.require_list();
        let version = self.memory.version.clone();
        self.effects.push_back(Effect::NotInstalled {
            attempt: self.attempts,
            version,
            clear: objects == Objects::Deleted,
        });
        self.wait_for_install(now);
    }

    fn wait_for_install(&mut self, now: Time) {
        self.memory.record.good();
        self.memory.repeats.forget(Phase::Listing);
        self.alive();
        let interval = if self.memory.presence.is_passive { PROOF_LIFETIME } else { LIST_INTERVAL };
        let until = now + interval + self.rng.span(interval / 4);
        self.enter(Phase::Polling, State::Backoff(BackingOff { until, next: Next::List }));
    }

    /// An [`Effect::NotInstalled`] has taken effect without a commit.
    pub(crate) fn absence_applied(&mut self, attempt: u64) {
        self.memory.catch_up.list_committed(attempt);
    }

    /// Sets whether another reflector looks for the resource. One that stops being passive lists at once.
    pub(crate) fn set_passive(&mut self, now: Time, is_passive: bool) -> bool {
        let presence = &mut self.memory.presence;
        let was_passive = core::mem::replace(&mut presence.is_passive, is_passive);
        let lists = was_passive && !is_passive && presence.is_absent() && self.phase == Phase::Polling;
        if lists {
            self.begin_list(now);
        }
        lists
    }
}

fn not_found(message: &str) -> Fault {
    Fault { code: 404, ..Fault::new("NotFound", message) }
}
