//! Builds the reflector's requests, from the query that each state provides.

use super::{Effect, Reflector};
use crate::selector::Shard;
use crate::time::{Duration, Time};
use crate::wire::{Request, RequestId, Verb};
use alloc::string::String;
use alloc::vec::Vec;

/// The upper limit for `min_watch_timeout`, far above any server's own limit.
const MAX_WATCH_TIMEOUT: Duration = Duration::from_secs(86_400);

/// What earlier requests mean for the next one.
#[derive(Default)]
pub(super) struct Requests {
    sent: u64,
    last_sent_at: Time,
    needs_new_connection: bool,
    needs_new_credentials: bool,
}

impl Requests {
    pub(super) fn last_sent_at(&self) -> Time {
        self.last_sent_at
    }

    /// Makes the next request use a new connection.
    pub(super) fn require_new_connection(&mut self) {
        self.needs_new_connection = true;
    }

    /// Makes the next request refresh its credentials.
    pub(super) fn require_new_credentials(&mut self) {
        self.needs_new_credentials = true;
    }
}

impl Reflector {
    /// Sends a request for the collection, with its selectors.
    pub(super) fn send(&mut self, now: Time, verb: Verb, mut query: Vec<(&'static str, String)>) -> RequestId {
        let config = &self.config;
        if let Some(selector) = &config.label_selector {
            query.push(("labelSelector", selector.clone()));
        }
        if let Some(selector) = &config.field_selector {
            query.push(("fieldSelector", selector.clone()));
        }
        query.extend(config.shard.and_then(Shard::to_query).map(|selector| ("shardSelector", selector)));
        self.send_without_selectors(now, verb, query)
    }

    pub(super) fn send_without_selectors(
        &mut self,
        now: Time,
        verb: Verb,
        query: Vec<(&'static str, String)>,
    ) -> RequestId {
        self.send_to(now, verb, self.config.resource.path(self.config.namespace.as_deref()), query)
    }

    pub(super) fn send_to(
        &mut self,
        now: Time,
        verb: Verb,
        path: String,
        query: Vec<(&'static str, String)>,
    ) -> RequestId {
        self.requests.sent += 1;
        self.requests.last_sent_at = now;
        let id = RequestId(self.requests.sent);
        // On a watch, gzip would cost a decoder's memory for its whole life, and a proxy that compresses may hold events back.
        let accept_encoding = if verb == Verb::List { "gzip" } else { "identity" };
        let config = &self.config;
        self.effects.push_back(Effect::Send(Request {
            id,
            verb,
            path,
            query,
            accept: if verb == Verb::Get { "application/json" } else { self.accept.header(verb) },
            accept_encoding,
            fresh_connection: core::mem::take(&mut self.requests.needs_new_connection),
            refresh_credentials: core::mem::take(&mut self.requests.needs_new_credentials),
            connect_within: config.tuning.connect,
        }));
        id
    }

    /// `timeoutSeconds` for a watch, uniform in [min, 2·min], at least 1.
    pub(super) fn watch_timeout(&mut self) -> u64 {
        let min = self.config.min_watch_timeout.min(MAX_WATCH_TIMEOUT);
        let low = min.as_secs() + u64::from(min.subsec_nanos() > 0);
        let high = (min.saturating_mul(2).as_secs()).max(low);
        (low + self.rng.below(high - low + 1)).max(1)
    }
}
