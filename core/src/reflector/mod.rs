//! The reflector: lists and watches one collection, and recovers from server and network failures.
//!
//! ```text
//!            start ───────────────────────────────────────────┐
//!              │                                              │
//!   ┌──────────▼───────────┐  refused by the server   ┌───────▼───────┐
//!   │ Streaming            │─────────────────────────►│ Listing       │◄──┐ next page
//!   │ (watch with initial  │                          │ (paged)       │───┘
//!   │  events)             │                          └──────┬────────┘
//!   └───┬──────────────┬───┘                                 │ committed
//!       │ end marker   │ failure                      ┌──────▼────────┐
//!       │              │          ┌───────────┐       │ Opening       │
//!       │              └─────────►│ Backoff   │◄──────│ (watch sent)  │
//!       │                         │           │       └──────┬────────┘
//!       │        failure, expired │           │              │ 200
//!   ┌───▼──────────────────────┐  │           │              │
//!   │ Watching                 │──►           │       (Watching)
//!   └───┬──────────────────┬───┘  └─┬──────┬──┘
//!       │ clean end        │        │      └──► Streaming or Listing
//!       └──► Opening       │        └─────────► Opening
//!                          │ no event or bookmark for 10 min, or for 15 s after an outage
//!   ┌──────────────────────▼───┐ not older ──► Opening, at the same version
//!   │ Probing                  │ older ──────► Streaming or Listing, for the newest state
//!   │ (list of one object)     │ failure ────► Backoff, then Opening, and soon Probing again
//!   └──────────────────────────┘
//!
//!   Listing ── cannot be watched ──► Polling ──► Listing
//!   an optional resource ── 404 ──► Checking ── not installed ──► Polling
//!   any state ── stop ──► Stopped
//! ```
//!
//! This is client-go's `ListAndWatch` as a state machine. Each state has its own file, and this one passes each input
//! to the current state. To follow an event, read `Reflector::body`, then `watching.rs`, which ends in `Effect::Items`.
//! `exchange.rs` tracks the request in flight, and all timers come from `Reflector::deadline`.
//!
//! The data that outlives a state is divided by what it decides:
//!
//! | File | Decides |
//! |---|---|
//! | `cursor.rs` | From which version the next watch or list starts |
//! | `requests.rs` | Whether the next request needs a new connection or new credentials |
//! | `backoff.rs` | How long a retry waits |
//! | `watch_failures.rs` | When failing watches lead to a list |
//! | `fallbacks.rs`, `cached_list.rs` | Whether to list in one response, page, stream or poll |
//! | `restore_check.rs`, `rollback.rs` | When to check for a restored server, and which informers list after one |
//! | `idle_timeout.rs` | Whether watches must end before a proxy closes them |
//! | `wall_clock.rs` | Whether the host was suspended |
//! | `catch_up.rs` | When the cache has every write that was made before a given moment |
//! | `checking.rs` | Whether an optional resource is installed |
//! | `health.rs`, `failure.rs` | What is reported to users |
//!
//! Invariants:
//!
//! - Every state has a deadline, except `Idle`, `Stopped`, a list that waits for its commit, and a paused body. Debug
//!   builds assert this after every step.
//! - At most one request is in flight.
//! - The version to resume from never comes from an ERROR event, an object of another kind, or one without a version.

mod absence;
pub(crate) mod awaiting_install;
mod backoff;
mod cached_list;
mod catch_up;
mod checking;
mod config;
mod cursor;
mod exchange;
pub(crate) mod failure;
mod fallbacks;
mod health;
mod idle_timeout;
mod initial_events;
mod listing;
mod opening;
mod phase;
mod polling;
pub(crate) mod probe_budget;
mod probing;
pub(crate) mod progress;
mod requests;
mod restore_check;
pub(crate) mod rollback;
mod stream;
mod streaming;
#[cfg(test)]
mod tests;
pub(crate) mod tuning;
mod wall_clock;
mod watch_failures;
mod watching;

pub use config::{ListStrategy, ReflectorConfig};
pub use failure::{Failure, check_installed, reason};
pub use health::Health;
pub use phase::Phase;
pub use progress::ListProgress;
pub use tuning::{Tuning, why};

use crate::object::{Resource, Version};
use crate::rng::Rng;
use crate::time::{Deadline, Duration, Time};
use crate::wire::foreign;
use crate::wire::{Accept, Head, RawBatch, RawItem, Request, RequestId};
use alloc::collections::VecDeque;
use alloc::string::String;
use backoff::{BackingOff, Backoff, Delay, Next};
use catch_up::CatchUp;
use checking::{Checking, Presence};
use cursor::Cursor;
use exchange::Exchange;
use failure::{Fault, Repeats};
use fallbacks::Fallbacks;
use health::Record;
use idle_timeout::IdleTimeout;
use listing::Listing;
use opening::Opening;
use probing::Probing;
use progress::Headway;
use requests::Requests;
use restore_check::RestoreCheck;
use streaming::Streaming;
use wall_clock::WallClock;
use watch_failures::WatchFailures;
use watching::Watching;

/// How a response ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum End {
    /// The body is complete.
    Closed,
    /// No connection was established: it was refused, the host is unreachable, or its name did not resolve.
    Refused(String),
    /// The TLS handshake failed, or the connection broke before the body was complete.
    Broken(String),
    /// The request was not sent, for example because the server's certificate is not trusted. It is retried with
    /// backoff.
    Unsent {
        /// One of [`reason`], for [`Failure::reason`].
        reason: &'static str,
        /// What went wrong.
        message: String,
    },
}

/// What the informer must do next, in order. `informer/control` carries each one out.
pub(crate) enum Effect {
    Send(Request),
    Cancel(RequestId),
    /// Items to decode. If `staged`, they belong to a list and become visible only when it is complete.
    Items {
        attempt: u64,
        staged: bool,
        batch: RawBatch,
    },
    /// The staged list is complete.
    Finish(CompleteList),
    /// The staged list of this attempt was aborted.
    Discard {
        attempt: u64,
    },
    NotInstalled(NotInstalled),
    /// All events up to this version have been emitted.
    Bookmark(Version),
    /// All events that this catch-up round needs have been emitted.
    CaughtUp(u64),
    Failure(Failure),
    /// A watch was delayed in the way that a buffering proxy causes.
    WatchBuffered,
    Phase(Phase),
    Progress(ListProgress),
}

/// A list whose items have all been emitted.
pub(crate) struct CompleteList {
    pub(crate) attempt: u64,
    /// `Listing` or `Streaming`, for failure reports.
    pub(crate) phase: Phase,
    pub(crate) version: Version,
    /// The server was restored to an older state, so a cached version may now have different content.
    pub(crate) rolled_back: bool,
}

/// The finding that an optional resource is not installed. It takes the place of the list of `attempt`.
pub(crate) struct NotInstalled {
    pub(crate) attempt: u64,
    pub(crate) version: Version,
    /// The resource's objects are known to be deleted, so they leave the cache.
    pub(crate) objects_deleted: bool,
}

// There is one per informer. A box would save a kilobyte, but cost an allocation on every transition.
/// The reflector's state. The module documentation has the transitions.
#[allow(clippy::large_enum_variant)]
enum State {
    Idle,
    Listing(Listing),
    Streaming(Streaming),
    Opening(Opening),
    Watching(Watching),
    Probing(Probing),
    Checking(Checking),
    Backoff(BackingOff),
    Stopped,
}

/// Where a batch of items came from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ItemSource {
    List,
    Watch,
}

/// The list-and-watch state machine. Its caller drains the effects with [`poll`](Self::poll) after each input.
///
/// An input moves the current state out of `state`, and passes it to a method such as `watching_body`. That method
/// puts it back, or enters another state.
pub(crate) struct Reflector {
    config: ReflectorConfig,
    accept: Accept,
    rng: Rng,
    state: State,
    /// The state as users see it.
    phase: Phase,
    effects: VecDeque<Effect>,
    /// The number of the latest attempt. Each list, with all its pages, is one attempt, and so is each opened watch.
    attempts: u64,

    // What outlives a state. The module documentation says what each part decides.
    cursor: Cursor,
    requests: Requests,
    backoff: Backoff,
    watch_failures: WatchFailures,
    fallbacks: Fallbacks,
    restore_check: RestoreCheck,
    idle_timeout: IdleTimeout,
    wall_clock: WallClock,
    catch_up: CatchUp,
    presence: Presence,
    headway: Headway,
    health: Record,
    repeats: Repeats,
}

impl Reflector {
    pub(crate) fn new(config: ReflectorConfig, accept: Accept, rng: Rng) -> Self {
        Reflector {
            accept: accept.within(config.limits),
            rng,
            state: State::Idle,
            phase: Phase::Idle,
            effects: VecDeque::new(),
            attempts: 0,
            cursor: Cursor::new(&config),
            requests: Requests::default(),
            backoff: Backoff::new(&config.tuning),
            watch_failures: WatchFailures::default(),
            fallbacks: Fallbacks::new(&config),
            restore_check: RestoreCheck::default(),
            idle_timeout: IdleTimeout::default(),
            wall_clock: WallClock::default(),
            catch_up: CatchUp::default(),
            presence: Presence::default(),
            headway: Headway::default(),
            health: Record::default(),
            repeats: Repeats::default(),
            config,
        }
    }

    /// Records that the cache was preloaded at `version`, so the first list is compared with it like a relist.
    pub(crate) fn preloaded(&mut self, version: Version) {
        // The number of objects is unknown, so assume that there are some.
        self.presence.listed(1);
        self.cursor.preloaded(version);
        if self.fallbacks.is_first_auto_list() {
            // A list at that version has no limit, and it is not yet known whether the kind has a watch cache.
            self.cursor.require_latest();
        }
    }

    pub(crate) fn config(&self) -> &ReflectorConfig {
        &self.config
    }

    pub(crate) fn phase(&self) -> Phase {
        self.phase
    }

    pub(crate) fn health(&self) -> Health {
        self.health.current()
    }

    pub(crate) fn poll(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// The request in flight.
    pub(crate) fn in_flight(&self) -> Option<RequestId> {
        self.exchange().map(|exchange| exchange.id)
    }

    pub(crate) fn start(&mut self, now: Time) {
        if matches!(self.state, State::Idle) {
            self.begin_list(now);
        }
    }

    pub(crate) fn stop(&mut self) {
        if matches!(self.state, State::Stopped) {
            return;
        }
        self.abandon();
        self.enter(Phase::Stopped, State::Stopped);
    }

    /// Aborts the current request and lists the newest state. Returns that list's attempt, or `None` if idle or
    /// stopped.
    pub(crate) fn refresh(&mut self, now: Time) -> Option<u64> {
        match self.state {
            State::Idle | State::Stopped => None,
            State::Listing(_)
            | State::Streaming(_)
            | State::Opening(_)
            | State::Watching(_)
            | State::Probing(_)
            | State::Checking(_)
            | State::Backoff(_) => {
                self.abandon();
                self.cursor.require_latest();
                self.begin_list(now);
                Some(self.attempts)
            }
        }
    }

    pub(crate) fn connected(&mut self, id: RequestId) {
        if let Some(exchange) = self.exchange_mut(id) {
            exchange.connected();
        }
    }

    pub(crate) fn head(&mut self, now: Time, id: RequestId, head: &Head) {
        let unix = self.wall_clock.unix(now);
        // HTTP has one head per response, so a second one is a bug in the adapter and is ignored.
        let Some(exchange) = self.exchange_mut(id).filter(|exchange| exchange.awaits_head()) else { return };
        exchange.set_wall_clock(unix);
        self.health.contact(now);
        match core::mem::replace(&mut self.state, State::Idle) {
            State::Listing(state) => self.listing_head(now, state, head),
            State::Streaming(state) => self.streaming_head(now, state, head),
            State::Opening(state) => self.opening_head(now, state, head),
            State::Probing(state) => self.probing_head(now, state, head),
            State::Checking(state) => self.checking_head(now, state, head),
            state @ (State::Watching(_) | State::Idle | State::Backoff(_) | State::Stopped) => self.state = state,
        }
        self.check(now);
    }

    /// Consumes a prefix of `bytes`. Returns true if the caller must call again once it has room for more items. That
    /// can be so even if `bytes` is now empty, because the decompressor may hold more output.
    pub(crate) fn body(&mut self, now: Time, id: RequestId, bytes: &mut &[u8]) -> bool {
        let Some(exchange) = self.exchange_mut(id) else { return false };
        let needs_parsing = exchange.body(now, bytes);
        self.health.contact(now);
        if !needs_parsing {
            return false;
        }
        let more = match core::mem::replace(&mut self.state, State::Idle) {
            State::Listing(state) => self.listing_body(now, state, bytes),
            State::Streaming(state) => self.streaming_body(now, state, bytes),
            State::Watching(state) => self.watching_body(now, state, bytes),
            State::Probing(state) => self.probing_body(now, state, bytes),
            State::Checking(state) => {
                self.checking_body(now, state, bytes);
                false
            }
            state @ (State::Opening(_) | State::Idle | State::Backoff(_) | State::Stopped) => {
                self.state = state;
                false
            }
        };
        self.check(now);
        more && self.in_flight() == Some(id)
    }

    pub(crate) fn end(&mut self, now: Time, id: RequestId, end: &End) {
        if self.exchange_mut(id).is_none() {
            return;
        }
        match core::mem::replace(&mut self.state, State::Idle) {
            State::Listing(state) => self.listing_end(now, state, end),
            State::Streaming(state) => self.streaming_end(now, state, end),
            State::Opening(state) => self.opening_end(now, state, end),
            State::Watching(state) => self.watching_end(now, state, end),
            State::Probing(state) => self.probing_end(now, state, end),
            State::Checking(state) => self.checking_end(now, state, end),
            state @ (State::Idle | State::Backoff(_) | State::Stopped) => self.state = state,
        }
        self.check(now);
    }

    /// Handles the current state's deadline, if it has passed.
    pub(crate) fn tick(&mut self, now: Time) {
        let Some(due) = self.state_deadline().filter(|deadline| deadline.at <= now) else { return };
        // A late tick is not the server's silence. While watches get no response, the whole period is excluded later,
        // when one opens.
        if !self.restore_check.awaits_open_watch() && !matches!(self.state, State::Opening(_)) {
            self.restore_check.exclude_from_quiet_period(now, due.at);
        }
        match core::mem::replace(&mut self.state, State::Idle) {
            State::Listing(state) => self.listing_timed_out(now, state),
            State::Streaming(state) => self.streaming_timed_out(now, state),
            State::Opening(state) => self.opening_timed_out(now, state),
            State::Watching(state) => self.watching_timed_out(now, state, due.at),
            State::Probing(state) => self.probing_timed_out(now, state),
            State::Checking(state) => self.checking_timed_out(now, &state),
            State::Backoff(state) => self.continue_at(now, now, state.next),
            state @ (State::Idle | State::Stopped) => self.state = state,
        }
        self.check(now);
    }

    /// Returns the next deadline. All of the reflector's timers come from here.
    pub(crate) fn deadline(&self) -> Option<Deadline> {
        Deadline::sooner(self.state_deadline(), self.catch_up_deadline())
    }

    fn state_deadline(&self) -> Option<Deadline> {
        let tuning = &self.config.tuning;
        match &self.state {
            State::Idle | State::Stopped => None,
            State::Listing(state) => state.deadline(tuning),
            State::Streaming(state) => state.deadline(tuning),
            State::Opening(state) => state.deadline(tuning),
            State::Watching(state) => self.watching_deadline(state),
            State::Probing(state) => Some(state.deadline(tuning)),
            State::Checking(state) => state.deadline(tuning),
            State::Backoff(state) => Some(state.deadline()),
        }
    }

    /// Returns the request whose body can be paused. Before the response headers there is nothing to pause.
    pub(crate) fn reading(&self) -> Option<RequestId> {
        // Probes and discovery checks produce nothing to decode, so they are not paused.
        let exchange =
            if matches!(self.state, State::Probing(_) | State::Checking(_)) { None } else { self.exchange() };
        exchange.filter(|exchange| exchange.is_open()).map(|exchange| exchange.id)
    }

    /// Records that the body of `id` is paused. Time spent paused does not count as the server's silence.
    pub(crate) fn pause(&mut self, now: Time, id: RequestId) {
        if let Some(exchange) = self.exchange_mut(id) {
            exchange.pause(now);
        }
    }

    /// The body of `id` is being read again.
    pub(crate) fn resume(&mut self, now: Time, id: RequestId) {
        if let Some(since) = self.exchange_mut(id).and_then(|exchange| exchange.resume(now)) {
            self.restore_check.exclude_from_quiet_period(now, since);
        }
    }

    /// Records the wall clock. If it has jumped ahead of the monotonic clock, the host was suspended.
    pub(crate) fn wall_clock(&mut self, now: Time, unix: Duration) {
        let was_suspended = self.wall_clock.set(now, unix).is_some_and(|gain| gain >= self.config.tuning.suspend);
        if !was_suspended {
            return;
        }
        match core::mem::replace(&mut self.state, State::Idle) {
            State::Watching(state) => self.watching_suspended(now, &state),
            State::Idle => {}
            // These states do not wait on an open watch, so their own deadlines are soon enough.
            state @ (State::Listing(_)
            | State::Streaming(_)
            | State::Opening(_)
            | State::Probing(_)
            | State::Checking(_)
            | State::Backoff(_)
            | State::Stopped) => {
                self.state = state;
                self.requests.require_new_connection();
            }
        }
        self.check(now);
    }

    fn exchange(&self) -> Option<&Exchange> {
        match &self.state {
            State::Listing(state) => state.exchange.as_ref(),
            State::Streaming(state) => Some(&state.exchange),
            State::Opening(state) => Some(&state.exchange),
            State::Watching(state) => Some(&state.exchange),
            State::Probing(state) => Some(&state.exchange),
            State::Checking(state) => Some(&state.exchange),
            State::Idle | State::Backoff(_) | State::Stopped => None,
        }
    }

    fn exchange_mut(&mut self, id: RequestId) -> Option<&mut Exchange> {
        let exchange = match &mut self.state {
            State::Listing(state) => state.exchange.as_mut(),
            State::Streaming(state) => Some(&mut state.exchange),
            State::Opening(state) => Some(&mut state.exchange),
            State::Watching(state) => Some(&mut state.exchange),
            State::Probing(state) => Some(&mut state.exchange),
            State::Checking(state) => Some(&mut state.exchange),
            State::Idle | State::Backoff(_) | State::Stopped => None,
        };
        exchange.filter(|exchange| exchange.id == id)
    }

    fn enter(&mut self, phase: Phase, state: State) {
        self.state = state;
        if self.phase != phase {
            self.phase = phase;
            self.effects.push_back(Effect::Phase(phase));
        }
    }

    /// Cancels the request in flight, if any, and discards the list that it was reading.
    fn abandon(&mut self) {
        if let Some(id) = self.in_flight() {
            self.effects.push_back(Effect::Cancel(id));
        }
        if matches!(self.state, State::Listing(_) | State::Streaming(_)) {
            self.discard();
        }
    }

    /// Discards the list being read, which is always the latest attempt. An earlier list that is complete but not yet
    /// committed is unaffected.
    fn discard(&mut self) {
        self.effects.push_back(Effect::Discard { attempt: self.attempts });
    }

    fn next_attempt(&mut self) -> u64 {
        self.attempts += 1;
        self.attempts
    }

    /// Passes items on for decoding, except those of other shards: the server may have ignored the shard selector.
    fn emit_items(&mut self, attempt: u64, source: ItemSource, mut batch: RawBatch) {
        let staged = source == ItemSource::List;
        let received = batch.len();
        if let Some(shard) = self.config.shard {
            batch.retain(|item| {
                !item.has_key() || shard.contains(item.namespace, item.name, Some(item.uid)) == Some(true)
            });
        }
        let skipped_events = !staged && batch.len() < received;
        if !batch.is_empty() {
            self.effects.push_back(Effect::Items { attempt, staged, batch });
        }
        if skipped_events {
            self.effects.push_back(Effect::Bookmark(self.cursor.version().clone()));
        }
    }

    /// Draws the delay before a retry, and advances the backoff.
    fn next_delay(&mut self, delay: Delay) -> Duration {
        self.backoff.next(delay, &self.config.tuning, &mut self.rng)
    }

    /// Emits a failure, and notes whether the next request needs new credentials or a new connection.
    fn report(&mut self, now: Time, phase: Phase, fault: Fault, retry_in: Option<Duration>) {
        if fault.code == 401 {
            self.requests.require_new_credentials();
        }
        if fault.reason == reason::DEADLINE {
            // The connection of a request that timed out may be dead.
            self.requests.require_new_connection();
        }
        self.health.failed(now);
        let repeats = self.repeats.count(phase, &fault);
        let subject = failure::subject(&self.config.resource, self.config.namespace.as_deref());
        let Fault { code, reason, message, is_routine } = fault;
        self.effects.push_back(Effect::Failure(Failure {
            subject,
            phase,
            code,
            reason,
            message,
            repeats,
            retry_in,
            quarantined: false,
            is_routine,
        }));
    }

    /// Reports a fault, and continues with `next` after the backoff.
    fn fail(&mut self, now: Time, phase: Phase, fault: Fault, delay: Delay, next: Next) {
        let delay = self.next_delay(delay);
        self.backoff.retries_with(next);
        if next == Next::Watch {
            self.catch_up.request_failed(&fault);
        }
        self.report(now, phase, fault, Some(delay));
        self.continue_at(now, now + delay, next);
    }

    /// A watch was accepted, or a streaming list reached its end marker.
    fn watch_opened(&mut self) {
        self.health.opened();
        self.fallbacks.watch_opened();
        self.presence.watch_opened();
        self.backoff.watch_opened(&self.config.tuning);
    }

    /// Resets the backoff and the counts of consecutive watch failures.
    fn reset_failures(&mut self) {
        self.reset_failures_except_silence();
        self.watch_failures.reset_silence();
    }

    fn reset_failures_except_silence(&mut self) {
        self.backoff.reset(&self.config.tuning);
        self.repeats.forget(Phase::Watching);
        self.watch_failures.reset_errors();
    }

    #[cfg(not(debug_assertions))]
    fn check(&self, _now: Time) {}

    #[cfg(debug_assertions)]
    fn check(&self, _now: Time) {
        assert!(
            self.needs_no_deadline() || self.deadline().is_some_and(|deadline| why::ALL.contains(&deadline.why)),
            "a reflector that is {} has no known deadline, so it could hang",
            self.phase
        );
    }

    /// Returns true if no timer has to run: the reflector is idle or stopped, a list awaits its commit, or the body is
    /// paused.
    #[cfg(any(test, debug_assertions))]
    pub(crate) fn needs_no_deadline(&self) -> bool {
        let is_exempt = match &self.state {
            State::Idle | State::Stopped => true,
            State::Listing(state) => state.is_finished(),
            State::Streaming(_)
            | State::Opening(_)
            | State::Watching(_)
            | State::Probing(_)
            | State::Checking(_)
            | State::Backoff(_) => false,
        };
        is_exempt || self.exchange().is_some_and(Exchange::is_paused)
    }

    /// Returns true if the request in flight has no response headers yet.
    #[cfg(test)]
    pub(crate) fn awaits_head(&self) -> bool {
        self.exchange().is_some_and(Exchange::awaits_head)
    }

    /// Names the state, and tells a list in flight from one that awaits its commit.
    #[cfg(test)]
    pub(crate) fn state_name(&self) -> &'static str {
        match &self.state {
            State::Idle => "idle",
            State::Listing(state) if state.is_finished() => "finished list",
            State::Listing(_) => "listing",
            State::Streaming(_) => "streaming",
            State::Opening(_) => "opening",
            State::Watching(_) => "watching",
            State::Probing(_) => "probing",
            State::Checking(_) => "checking",
            State::Backoff(_) => "backoff",
            State::Stopped => "stopped",
        }
    }
}

/// Returns a fault if a watch event cannot be attributed to an object of this collection. The caller must abort the
/// stream: continuing would advance the resource version past a change that was never applied.
fn unreadable(item: &RawItem<'_>, resource: &Resource) -> Option<Fault> {
    if let Some(reason) = foreign(item, resource) {
        return Some(Fault::new(reason::UNDECODABLE, format_args!("watch event contains a foreign object: {reason}")));
    }
    (!item.has_key())
        .then(|| Fault::new(reason::UNDECODABLE, "watch event contains an object without a readable metadata.name"))
}
