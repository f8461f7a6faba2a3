//! The state `Listing`: reads the pages of one list, which becomes visible only when it is complete.
//!
//! ```text
//! first page ──token──► next page … ──last page──► finished ──committed──► Opening
//!     │ 410 or version too large: retry immediately, once, for the newest state
//!     │ 410 on a later page: retry immediately, once, without paging
//!     │ 403, with `ListStrategy::Auto`: a streaming list immediately, which needs only `watch`
//!     └ anything else: Backoff, then list again
//! ```

use super::backoff::{Delay, Next};
use super::cursor::Freshness;
use super::exchange::Exchange;
use super::failure::{Fault, reason};
use super::progress::{ListProgress, Meter};
use super::stream::MAX_BYTES_PER_FEED;
use super::tuning::Tuning;
use super::{CompleteList, Effect, End, ItemSource, Phase, Reflector, State};
use crate::object::{Resource, Version};
use crate::time::{Deadline, Duration, Time};
use crate::wire::page_chain::PageChain;
use crate::wire::{Body, Head, ListEnd, ListParser, RawBatch, Status, Verb, WireError, excerpt};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

/// By default, the server aborts a response after 60 s.
const SLOW_PAGE: Duration = Duration::from_secs(55);

/// A paged list in progress.
pub(super) struct Listing {
    /// The page in flight; `None` when the list is finished and waits for its commit.
    pub(super) exchange: Option<Exchange>,
    attempt: u64,
    freshness: Freshness,
    /// Objects per page; 0 disables paging.
    limit: u32,
    reader: Option<PageReader>,
    pages: u32,
    /// How many objects the page in flight has delivered.
    page_objects: usize,
    tokens: PageChain,
    /// The first page's resource version, which is that of the whole list.
    version: Option<Version>,
    /// Whether any item so far had a resource version; `None` before the first item.
    item_has_version: Option<bool>,
    meter: Meter,
}

/// Reads the body of one page.
pub(super) struct PageReader {
    body: Body,
    list: ListParser,
}

impl PageReader {
    pub(super) fn new(body: Body, list: ListParser) -> Self {
        PageReader { body, list }
    }

    /// Consumes a prefix of `bytes`, up to about [`MAX_BYTES_PER_FEED`] after decompression, and appends the complete
    /// items. Returns true if more may be decoded without new input.
    pub(super) fn feed(&mut self, bytes: &mut &[u8], items: &mut RawBatch) -> Result<bool, WireError> {
        let mut produced = 0;
        while produced < MAX_BYTES_PER_FEED {
            let Some(plain) = self.body.pull(bytes)? else { return Ok(false) };
            produced += plain.len();
            items.reserve(plain.len());
            self.list.feed(plain, items)?;
        }
        Ok(self.body.may_have_more(bytes))
    }

    pub(super) fn finish(self) -> Result<ListEnd, WireError> {
        self.body.finish()?;
        self.list.finish()
    }
}

impl Listing {
    pub(super) fn deadline(&self, tuning: &Tuning) -> Option<Deadline> {
        self.exchange.as_ref()?.deadline(tuning, Some(tuning.list_silence))
    }

    /// The list's version, if this is the list of `attempt` and it only waits for its commit.
    fn finished_version(&self, attempt: u64) -> Option<&Version> {
        if self.is_finished() && self.attempt == attempt { self.version.as_ref() } else { None }
    }

    /// True if the version is already known to be rejected. Built-in kinds send it before their items.
    fn is_known_to_be_too_old(&self) -> bool {
        let version = self.reader.as_ref().map(|reader| reader.list.version());
        version.is_some_and(|version| !version.is_empty() && self.freshness.rejects(version))
    }

    pub(super) fn is_finished(&self) -> bool {
        self.exchange.is_none()
    }
}

impl Reflector {
    /// Starts a streaming or paged list, as the strategy and earlier failures dictate.
    pub(super) fn begin_list(&mut self, now: Time) {
        if self.streams() {
            self.begin_stream(now);
        } else {
            self.begin_pages(now);
        }
    }

    /// Reports what the list `attempt` has delivered, if its meter has returned that.
    pub(super) fn report_progress(&mut self, attempt: u64, progress: Option<ListProgress>) {
        if let Some(progress) = progress {
            self.effects.push_back(Effect::Progress(self.headway.judge(attempt, progress)));
        }
    }

    /// How fresh the next list must be.
    pub(super) fn freshness(&self) -> Freshness {
        if self.is_catching_up() { Freshness::Latest } else { self.cursor.freshness() }
    }

    /// Starts a paged list.
    pub(super) fn begin_pages(&mut self, now: Time) {
        // The server may ignore the limit at any other version.
        if let Some(limit) = self.fallbacks.reduced_page_size() {
            return self.begin_pages_at(now, Freshness::Latest, limit);
        }
        if self.fallbacks.has_postponed_cached_list() {
            return self.begin_pages_at(now, Freshness::Latest, self.config.page_size);
        }
        let freshness = self.freshness();
        // The watch cache can serve an unpaged list at our version, whereas pages would be read from etcd.
        let limit = if matches!(freshness, Freshness::NotOlder(_)) && !self.fallbacks.pages_relists() {
            0
        } else {
            self.config.page_size
        };
        self.begin_pages_at(now, freshness, limit);
    }

    /// Sends the first request of a list. A `limit` of 0 turns paging off.
    pub(super) fn begin_pages_at(&mut self, now: Time, freshness: Freshness, limit: u32) {
        let attempt = self.next_attempt();
        self.catch_up.list_sent(attempt, &freshness);
        let mut query = Vec::new();
        if limit > 0 {
            query.push(("limit", limit.to_string()));
        }
        query.extend(freshness.query());
        if limit > 0 && matches!(freshness, Freshness::NotOlder(_)) {
            // Without this, a version together with a limit means exactly that version.
            query.push(("resourceVersionMatch", "NotOlderThan".into()));
        }
        let id = self.send(now, Verb::List, query);
        let exchange = Some(Exchange::new(id, now, self.config.tuning.list_head));
        let listing = Listing {
            exchange,
            attempt,
            freshness,
            limit,
            reader: None,
            pages: 1,
            page_objects: 0,
            tokens: PageChain::default(),
            version: None,
            item_has_version: None,
            meter: Meter::new(now),
        };
        self.enter(Phase::Listing, State::Listing(listing));
    }

    fn next_page(&mut self, now: Time, mut listing: Listing, token: String) {
        listing.pages += 1;
        listing.page_objects = 0;
        self.give_up_cached_list(&listing.freshness);
        if self.cursor.version().is_unset() || self.fallbacks.is_first_auto_list() {
            self.fallbacks.first_list_was_paged();
        }
        let mut query = Vec::new();
        if listing.limit > 0 {
            query.push(("limit", listing.limit.to_string()));
        }
        // The token contains the resource version, and the server rejects a request that has both.
        query.push(("continue", token));
        let id = self.send(now, Verb::List, query);
        listing.exchange = Some(Exchange::new(id, now, self.config.tuning.list_head));
        listing.reader = None;
        self.state = State::Listing(listing);
    }

    pub(super) fn listing_head(&mut self, now: Time, mut listing: Listing, head: &Head) {
        let body = listing.exchange.as_mut().and_then(|exchange| exchange.head(now, head));
        match body {
            Some(Ok(body)) => {
                listing.reader = Some(PageReader::new(body, self.accept.list_parser(head, self.config.limits)));
                self.state = State::Listing(listing);
            }
            Some(Err(error)) => self.listing_broken(now, listing, &error),
            None => self.state = State::Listing(listing),
        }
    }

    pub(super) fn listing_body(&mut self, now: Time, mut listing: Listing, bytes: &mut &[u8]) -> bool {
        let mut batch = RawBatch::new();
        let outcome = listing.reader.as_mut().map_or(Ok(false), |reader| reader.feed(bytes, &mut batch));
        match outcome {
            Ok(_) if listing.is_known_to_be_too_old() => {
                self.effects.extend(listing.exchange.map(|exchange| Effect::Cancel(exchange.id)));
                self.cached_list_too_old(now);
                false
            }
            Ok(more) => {
                if listing.item_has_version != Some(true) && !batch.is_empty() {
                    listing.item_has_version = Some(batch.iter().any(|item| !item.version.is_empty()));
                }
                listing.page_objects += batch.len();
                self.report_progress(listing.attempt, listing.meter.count(now, &batch));
                self.emit_items(listing.attempt, ItemSource::List, batch);
                self.state = State::Listing(listing);
                more
            }
            Err(error) => {
                self.listing_broken(now, listing, &error);
                false
            }
        }
    }

    /// Handles the end of a page's response, whether it succeeded or not.
    pub(super) fn listing_end(&mut self, now: Time, mut listing: Listing, end: &End) {
        let failure = listing.exchange.as_ref().and_then(Exchange::failure);
        if let Some((status, retry_after)) = failure {
            listing.exchange = None;
            let delay = retry_after.map_or(Delay::Step, Delay::RetryAfter);
            self.listing_rejected(now, &listing, &status, delay);
            return;
        }
        let tuning = &self.config.tuning;
        let delay = listing.exchange.as_ref().map_or(Delay::Step, |exchange| exchange.delay_after_loss(now, tuning));
        let was_slow = listing.exchange.as_ref().is_some_and(|exchange| now.since(exchange.sent_at) >= SLOW_PAGE);
        if matches!(end, End::Broken(_)) && listing.reader.is_some() {
            self.list_cut_off(&listing);
        }
        match end {
            End::Unsent { reason, message } => self.listing_failed(now, Fault::new(reason, message), Delay::Step),
            End::Refused(text) => {
                self.listing_failed(now, Fault::new(reason::REFUSED, text), Delay::Refused);
            }
            End::Broken(text) if was_slow && listing.page_objects > 0 && self.config.page_size > 0 => {
                let limit = self.fallbacks.reduce_page_size(listing.page_objects, self.config.page_size);
                let text = format!("{text}; the response took too long, so pages now have {limit} objects");
                self.listing_failed(now, Fault::new(reason::RESET, text), delay);
            }
            End::Broken(text) => self.listing_failed(now, Fault::new(reason::RESET, text), delay),
            End::Closed => {
                listing.exchange = None;
                let Some(reader) = listing.reader.take() else {
                    let fault = Fault::new(reason::RESET, "the connection ended before the response headers");
                    self.listing_failed(now, fault, delay);
                    return;
                };
                match reader.finish() {
                    Ok(end) => self.page_complete(now, listing, end),
                    Err(error) => self.listing_broken(now, listing, &error),
                }
            }
        }
    }

    /// Validates a page, and then requests the next one or finishes the list.
    fn page_complete(&mut self, now: Time, mut listing: Listing, end: ListEnd) {
        if let Some(text) = foreign_list(&self.config.resource, &end) {
            self.listing_failed(now, Fault::new(reason::UNDECODABLE, text), Delay::Step);
            return;
        }
        let had_version = listing.version.as_ref().is_some_and(|version| !version.is_empty());
        let lost_version = had_version && listing.item_has_version == Some(true);
        if end.version.is_unset() && (lost_version || !self.is_unversioned(&end, listing.item_has_version)) {
            let text = format!("the list has no metadata.resourceVersion to watch from (found {:?})", end.version);
            self.listing_failed(now, Fault::new(reason::UNDECODABLE, text), Delay::Step);
            return;
        }
        let version = listing.version.get_or_insert(end.version).clone();
        if listing.freshness.rejects(&version) {
            self.cached_list_too_old(now);
            return;
        }
        if !end.continue_token.is_empty() {
            if self.try_cached_list(now, &listing.freshness, &version) {
                return;
            }
            if let Err(text) = listing.tokens.follow(&end.continue_token, self.config.tuning.pages) {
                self.listing_failed(now, Fault::new(reason::UNDECODABLE, text), Delay::Step);
                return;
            }
            listing.meter.expect(end.remaining);
            self.next_page(now, listing, end.continue_token);
            return;
        }
        self.last_page_complete(now, listing, version);
    }

    /// Finishes the list at `version`, unless it came from a stale watch cache.
    fn last_page_complete(&mut self, now: Time, mut listing: Listing, version: Version) {
        let is_older = self.cursor.is_ahead_of(&version);
        if is_older && !self.accept_older(now, &version, &listing.freshness, Phase::Listing) {
            // This happens at most once, because a list of the newest state is always accepted.
            self.discard();
            self.begin_pages_at(now, Freshness::Latest, self.config.page_size);
            return;
        }
        if matches!(listing.freshness, Freshness::CachedSince(_)) && listing.pages == 1 {
            self.fallbacks.cached_list_was_whole();
        }
        self.catch_up.listed(listing.meter.bytes());
        self.presence.listed(listing.meter.objects());
        self.cursor.list_received(&listing.freshness, &version);
        if is_older {
            self.cursor.rollback_found(listing.attempt);
        }
        let rolled_back = !self.cursor.is_trusted();
        self.effects.push_back(Effect::Finish(CompleteList {
            attempt: listing.attempt,
            phase: Phase::Listing,
            version: version.clone(),
            rolled_back,
        }));
        listing.version = Some(version);
        self.state = State::Listing(listing);
    }

    /// Reports a list that is older than the cache, and returns whether to accept it. A consistent read is accepted,
    /// because the server was rolled back. Any other came from a stale watch cache.
    pub(super) fn accept_older(&mut self, now: Time, version: &Version, freshness: &Freshness, phase: Phase) -> bool {
        let known = self.cursor.version();
        if *freshness == Freshness::Latest {
            let text = format!(
                "the server is at version {version} but was at {known}: it may have been restored from a backup"
            );
            self.report(now, phase, Fault::new(reason::WENT_BACKWARDS, text), None);
            self.cursor.rewind(version.clone());
            return true;
        }
        let text =
            format!("the server's cache returned version {version}, older than {known}; requesting the newest state");
        self.report(now, phase, Fault::new(reason::STALE_LIST, text), Some(Duration::ZERO));
        self.cursor.require_latest();
        false
    }

    /// Records that the list of `attempt` was committed to the store, and starts the watch if it was waiting for that.
    pub(crate) fn list_committed(&mut self, now: Time, attempt: u64) {
        self.cursor.list_committed(attempt);
        self.catch_up.list_committed(attempt);
        if let State::Listing(listing) = &self.state
            && let Some(version) = listing.finished_version(attempt)
        {
            self.continue_after_pages(now, version.clone());
        }
        self.check(now);
    }

    /// Watches from the `version` of a committed paged list, or polls if that is empty.
    fn continue_after_pages(&mut self, now: Time, version: Version) {
        self.fallbacks.pages_committed(&version);
        self.cursor.follow_list(version);
        self.restore_check.restart_quiet_period(now);
        self.repeats.forget(Phase::Listing);
        if self.cursor.version().is_empty() {
            self.wait_for_poll(now);
            return;
        }
        // This list shows that the server was not down, and that the resource can be watched.
        if self.fallbacks.take_suspected_buffering() {
            self.effects.push_back(Effect::WatchBuffered);
        }
        self.begin_watch(now);
    }

    /// Records that strict decoding rejected the complete list of `attempt`. It is never committed, so no watch may
    /// continue from its version.
    pub(crate) fn list_undecodable(&mut self, now: Time, attempt: u64, text: &str) {
        let fault = Fault::new(reason::UNDECODABLE, text);
        let (phase, is_replaced) = match &self.state {
            State::Idle | State::Stopped => return,
            State::Listing(listing) => (Phase::Listing, listing.attempt != attempt),
            State::Streaming(_) | State::Checking(_) => (Phase::Streaming, true),
            State::Backoff(state) => (Phase::Streaming, state.next == Next::List),
            // The streaming list has continued as a watch, possibly reopened from its version.
            State::Opening(_) | State::Watching(_) | State::Probing(_) => (Phase::Streaming, false),
        };
        if is_replaced {
            self.report(now, phase, fault, None);
            return;
        }
        self.abandon();
        self.fail(now, phase, fault, Delay::Step, Next::List);
        self.check(now);
    }

    pub(super) fn listing_timed_out(&mut self, now: Time, mut listing: Listing) {
        let Some(exchange) = listing.exchange.take() else {
            self.state = State::Listing(listing);
            return;
        };
        self.effects.push_back(Effect::Cancel(exchange.id));
        if let Some((status, retry_after)) = exchange.failure() {
            self.listing_rejected(now, &listing, &status, retry_after.map_or(Delay::Step, Delay::RetryAfter));
            return;
        }
        if exchange.is_connected() {
            self.list_cut_off(&listing);
        }
        let what = if exchange.is_open() { "the rest of a list" } else { "the response to a list" };
        self.listing_failed(now, Fault::timeout(what), exchange.delay_after_loss(now, &self.config.tuning));
    }

    fn listing_broken(&mut self, now: Time, listing: Listing, error: &WireError) {
        if let Some(exchange) = &listing.exchange {
            self.effects.push_back(Effect::Cancel(exchange.id));
        }
        if let WireError::Status(status) = error {
            let retry_after = status.retry_after;
            self.listing_rejected(now, &listing, status, retry_after.map_or(Delay::Step, Delay::RetryAfter));
            return;
        }
        self.list_cut_off(&listing);
        self.listing_failed(now, Fault::wire(error), Delay::Step);
    }

    /// Handles an error `Status` in response to a list.
    fn listing_rejected(&mut self, now: Time, listing: &Listing, status: &Status, delay: Delay) {
        if self.may_be_absent(status) {
            self.discard();
            self.begin_check(now);
            return;
        }
        if status.code == 403 && self.fallbacks.list_forbidden() {
            // If the role forbids `watch` too, the streaming list reports that.
            self.discard();
            self.begin_list(now);
            return;
        }
        let fault = Fault::status(status);
        if !status.is_expired() && !status.is_too_large_version() {
            // Other codes are usual in an outage, after which pages from all clients would load etcd.
            if matches!(status.code, 413 | 504) {
                self.list_cut_off(listing);
            }
            self.listing_failed(now, fault, delay);
            return;
        }
        self.discard();
        // This also applies after an expired token: an idle watch cache would return the same compacted version again.
        self.cursor.require_latest();
        if listing.pages > 1 && listing.limit > 0 {
            // The continue token expired because paging takes too long, so list without a limit, as client-go does. If
            // the server pages anyway and that token expires too, this shortcut is not taken again.
            self.report(now, Phase::Listing, fault, Some(Duration::ZERO));
            self.begin_pages_at(now, listing.freshness.clone(), 0);
            return;
        }
        let tried_latest = listing.freshness == Freshness::Latest;
        let delay = if tried_latest { delay } else { Delay::None };
        let delay = self.next_delay(delay);
        self.report(now, Phase::Listing, fault, Some(delay));
        if tried_latest {
            self.continue_at(now, now + delay, Next::List);
        } else {
            self.begin_pages(now);
        }
    }

    /// Makes relists use pages if `listing` has none, because it may have met a limit of the server or a proxy.
    fn list_cut_off(&mut self, listing: &Listing) {
        self.give_up_cached_list(&listing.freshness);
        if listing.limit == 0 {
            self.fallbacks.unpaged_list_cut_off();
        }
    }

    fn listing_failed(&mut self, now: Time, fault: Fault, delay: Delay) {
        self.discard();
        self.fail(now, Phase::Listing, fault, delay, Next::List);
    }
}

/// Returns an error message if the list is recognisably not one of `resource`.
///
/// A misrouted response must not empty the cache, and it may have no items that would reveal the mistake. Groups with a
/// dot are not checked, because a custom resource can choose any `spec.names.listKind`. Groups without one are built
/// in.
pub(super) fn foreign_list(resource: &Resource, end: &ListEnd) -> Option<String> {
    if resource.group.contains('.') || end.kind == "List" {
        return None;
    }
    let item_kind = end.kind.strip_suffix("List").unwrap_or_default();
    let wrong_kind = !item_kind.is_empty() && !resource.kind.is_empty() && item_kind != resource.kind;
    let wrong_version = !end.api_version.is_empty() && !resource.is_api_version(&end.api_version);
    (wrong_kind || wrong_version).then(|| {
        let [kind, version] = [&end.kind, &end.api_version].map(|text| excerpt(text.as_bytes()));
        let expected_kind = &resource.kind;
        let expected_version = resource.api_version();
        format!(
            "the body is a {kind} of {version}, not a {expected_kind}List of {expected_version}: a proxy may have \
             misrouted the request"
        )
    })
}
