//! The state `Identifying`: reads the server's version before the first list, to make the [`ListChoice`].
//!
//! ```text
//! GET /version ── a version ─────────────► the list for that version
//!      ├─ no connection ─────────────────► Backoff, then Identifying again
//!      └─ any other response or failure ─► a streaming list, without a report
//! ```
//!
//! The version only affects speed, so a proxy that withholds it must not stop the informer. The list that follows
//! reports whatever else is wrong. Informers that start later take the response from the shared discovery cache.

use super::backoff::{Delay, Next};
use super::exchange::Exchange;
use super::failure::{Fault, reason};
use super::list_choice::ListChoice;
use super::tuning::Tuning;
use super::{Effect, End, Phase, Reflector, State};
use crate::time::{Deadline, Duration, Time};
use crate::wire::{Head, Verb};
use alloc::vec::Vec;

const PATH: &str = "/version";

/// How long the first list waits for the response's headers, and for each chunk of its body.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The size limit of the response. A real one has about 400 bytes.
const MAX_RESPONSE: usize = 16 * 1024;

/// The request for the version, and its response so far.
pub(super) struct Identifying {
    pub(super) exchange: Exchange,
    text: Vec<u8>,
}

impl Identifying {
    pub(super) fn deadline(&self, tuning: &Tuning) -> Option<Deadline> {
        self.exchange.deadline(tuning, Some(TIMEOUT))
    }
}

impl Reflector {
    /// Makes the choice from another informer's response and lists, or else requests the version.
    pub(super) fn begin_identifying(&mut self, now: Time) {
        if let Some((response, _)) = self.presence.discovery.as_ref().and_then(|cache| cache.get(PATH)) {
            let choice = ListChoice::for_server(&response, &self.config.resource);
            return self.list_with(now, choice);
        }
        let id = self.send_to(now, Verb::Get, PATH.into(), Vec::new());
        let identifying = Identifying { exchange: Exchange::new(id, now, TIMEOUT), text: Vec::new() };
        self.enter(Phase::Listing, State::Identifying(identifying));
    }

    pub(super) fn identifying_head(&mut self, now: Time, mut identifying: Identifying, head: &Head) {
        // The request accepts no encoding, so the body needs no decoder.
        identifying.exchange.head(now, head);
        self.state = State::Identifying(identifying);
    }

    pub(super) fn identifying_body(&mut self, now: Time, mut identifying: Identifying, bytes: &mut &[u8]) {
        let chunk = core::mem::take(bytes);
        if identifying.text.len() + chunk.len() > MAX_RESPONSE {
            self.effects.push_back(Effect::Cancel(identifying.exchange.id));
            return self.list_with(now, None);
        }
        identifying.text.extend_from_slice(chunk);
        self.state = State::Identifying(identifying);
    }

    pub(super) fn identifying_end(&mut self, now: Time, identifying: &Identifying, end: &End) {
        let Identifying { exchange, text } = identifying;
        match end {
            End::Unsent { reason, message } => self.not_connected(now, Fault::new(reason, message), Delay::Step),
            End::Refused(text) => self.not_connected(now, Fault::new(reason::REFUSED, text), Delay::Refused),
            End::Broken(text) if !exchange.is_connected() => {
                self.not_connected(now, Fault::new(reason::RESET, text), Delay::Refused);
            }
            End::Broken(_) | End::Closed => {
                let choice = ListChoice::for_server(text, &self.config.resource);
                if let (Some(_), Some(cache)) = (choice, &self.presence.discovery) {
                    cache.put(PATH, text, exchange.sent_at);
                }
                self.list_with(now, choice);
            }
        }
    }

    pub(super) fn identifying_timed_out(&mut self, now: Time, identifying: &Identifying) {
        self.effects.push_back(Effect::Cancel(identifying.exchange.id));
        if !identifying.exchange.is_connected() {
            return self.not_connected(now, Fault::timeout("a connection"), Delay::Refused);
        }
        // The cause may also be a dead connection.
        self.requests.require_new_connection();
        self.list_with(now, None);
    }

    /// Reports a failure that a list would have had too. The retry requests the version again.
    fn not_connected(&mut self, now: Time, fault: Fault, delay: Delay) {
        self.fail(now, Phase::Listing, fault, delay, Next::List);
    }

    /// Starts the first list. `choice` is `None` if the version stays unknown.
    fn list_with(&mut self, now: Time, choice: Option<ListChoice>) {
        self.fallbacks.choose(choice.unwrap_or(ListChoice::Stream));
        self.begin_list(now);
    }
}
