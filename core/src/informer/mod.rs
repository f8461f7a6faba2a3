//! The state machine that connects the reflector, the delta queue and the handlers.
//!
//! ```text
//!  Head, Body, End ─► reflector ─► items ─► Decode ─► Decoded ─► queue ─► Commit ─► Committed ─► Attach …
//!                        │                    (the driver, and its store)             (the driver, and its rings)
//!                        └─► Send, Cancel, Pause, Resume
//! ```
//!
//! The driver owns the store and the handlers' rings, with or without locks. The machine holds no object that readers
//! can see, and asks the driver to `Decode` and `Commit`.
//!
//! Pass one input to [`handle`](Informer::handle), then poll outputs until [`Output::Wait`]. Outputs are totally
//! ordered, and polling late only delays them. Due timers fire before the input is processed. A spurious
//! [`Input::Tick`] has no effect, and a response with a stale id is dropped.
//!
//! Only one `Decode` or `Commit` is outstanding at a time, so the store changes in the order received. Passing back a
//! result that was not requested panics. Debug builds also assert that at most one request is in flight, that each
//! handler is attached once and only after a complete list, and that work waits only for the driver or a full handler.
//!
//! A minimal driver:
//!
//! ```
//! use informer_core::decode::{Codec, NoGuard};
//! use informer_core::informer::{HandlerId, Informer, InformerConfig, Input, Output};
//! use informer_core::listener::{Overflow, Ring};
//! use informer_core::reflector::{End, ListStrategy};
//! use informer_core::store::Store;
//! use informer_core::time::Time;
//! use informer_core::wire::{Head, RequestId};
//! use informer_core::{DynamicObject, Resource};
//!
//! let pods = Resource::namespaced("", "v1", "pods", "Pod");
//! let codec = Codec::<DynamicObject>::new(pods.clone());
//! let mut config = InformerConfig::new(pods);
//! config.reflector.strategy = ListStrategy::Paged;
//! let mut informer = Informer::new(config, 7);
//! let mut store = Store::new(7);
//! let mut ring = Ring::new(Overflow::default());
//!
//! let list = br#"{"kind":"PodList","metadata":{"resourceVersion":"5"},"items":[{"metadata":
//!     {"name":"a","namespace":"web","uid":"u","resourceVersion":"4"}}]}"#;
//! let head = Head::new(200);
//! let inputs = vec![
//!     Input::AddHandler { id: HandlerId(1), resync: None },
//!     Input::Start,
//!     Input::Head { id: RequestId(1), head: &head },
//!     Input::Body { id: RequestId(1), bytes: list },
//!     Input::End { id: RequestId(1), end: &End::Closed },
//! ];
//! let mut sent = Vec::new();
//! for input in inputs {
//!     informer.handle(Time::ZERO, input);
//!     loop {
//!         match informer.poll_output() {
//!             Output::Send(request) => sent.push(request.target()),
//!             Output::Decode(mut job) => {
//!                 job.probe(&store);
//!                 let decoded = job.decode(&codec, &store.indexers(), &NoGuard);
//!                 informer.handle(Time::ZERO, Input::Decoded(decoded));
//!             }
//!             Output::Commit(commit) => {
//!                 let mut done = store.commit(commit);
//!                 done.notifications.drain(..).for_each(|n| ring.push(n));
//!                 informer.handle(Time::ZERO, Input::Committed(done.into_receipt()));
//!             }
//!             Output::Attach(_) => ring.replay(store.snapshot()),
//!             Output::Wait(_) => break,
//!             _ => {}
//!         }
//!     }
//! }
//! assert_eq!(sent[0], "/api/v1/pods?limit=500&resourceVersion=0");
//! assert!(sent[1].starts_with("/api/v1/pods?watch=true&allowWatchBookmarks=true&resourceVersion=5"));
//! assert!(store.get("web/a").is_some() && ring.has_work() && informer.has_synced());
//! ```

mod backpressure;
mod config;
mod handlers;
mod io;
pub mod manual;
pub(crate) mod namespaces;
pub mod registry;

pub use config::{IN_FLIGHT_BYTES, InformerConfig, MIN_RESYNC};
pub use io::{HandlerId, Input, Notice, Output};
#[doc(hidden)]
pub use namespaces::MultiNamespace;
pub use namespaces::NamespaceStatus;

use crate::decode::{DecodeJob, Decoded, Ticket, Trust};
use crate::fifo::Queue;
use crate::object::{Obj, Resource, Version};
use crate::reflector::failure::subject;
use crate::reflector::{Effect, Failure, Health, Phase, Reflector, ReflectorConfig, reason, why};
use crate::rng::Rng;
use crate::store::{Item, Receipt, Staged};
use crate::time::{Clock, Deadline, Duration, Time};
use crate::wire::{RawBatch, RequestId};
use alloc::collections::VecDeque;
use alloc::format;
use alloc::vec::Vec;
use backpressure::Unparsed;
use core::fmt;
use handlers::Handler;
use manual::{Change, Fed, ManualWork};

/// The most raw bytes that small batches are merged into, which one thread decodes in about two milliseconds. Merging
/// gives the driver batches that are worth sharing among threads. An item is never split.
pub const DECODE_BYTES: usize = 256 * 1024;

/// The attempt number of a manually fed list. The reflector's attempts start at 1.
const NO_ATTEMPT: u64 = 0;

/// Input that waits, in order, to be decoded or queued for a commit.
enum Work<T> {
    Fed(Fed<T>),
    Decode(Ticket, RawBatch),
    Finish { attempt: u64, phase: Phase, version: Version, rolled_back: bool },
    NotInstalled { attempt: u64, version: Version, clear: bool },
    Bookmark(Version),
    CaughtUp(u64),
}

/// The job that the driver is doing for this informer. There is at most one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Busy {
    No,
    /// An `Output::Decode` of `bytes` is outstanding. `wanted` is false if its list has been aborted since.
    Decoding {
        ticket: Ticket,
        bytes: usize,
        wanted: bool,
    },
    /// An `Output::Commit` is outstanding, of this list or else of events.
    Committing(Option<FinishedList>),
}

/// A complete list on its way into the store.
#[derive(Clone, Copy, PartialEq, Eq)]
struct FinishedList {
    attempt: u64,
    /// `Listing` or `Streaming`, for failure reports.
    phase: Phase,
}

/// The state machine of one informer. The [module documentation](self) shows how to drive it.
///
/// # Locks
///
/// If threads share the store, keep user code out of its lock:
///
/// | Call | Store lock | User code |
/// |---|---|---|
/// | `DecodeJob::probe` | read | none |
/// | `DecodeJob::decode`, or `part` and `join` on several threads | none | decoder, transform, index functions |
/// | `Commit::settle`, `Commit::reindex` | read, only inside the lookup that you pass | `Object::is_same`, index functions |
/// | `Store::commit` | write | none, if `settle` and `reindex` ran first |
/// | Dropping notifications, `Committed::dropped` and `Output::Unwanted` | none | `Drop` of your type |
///
/// Rings can share the notifications of a commit as one `Batch`. The initial state and resyncs iterate over a snapshot and copy no
/// objects. Drain the notifications and pass back `into_receipt()`, and the next commit reuses their memory.
///
/// # Unchanged and undecodable objects
///
/// A relist neither decodes nor reports an object whose uid, resource version and 64-bit content hash match the cache.
///
/// An object that fails to decode is quarantined. `Store::get` returns its last good version, if any, and `Store::lookup` returns
/// `Undecodable` with its metadata and error. It produces no notification, so a driver that runs controllers must also read
/// `Committed::quarantine_changes`. Invalid UTF-8 inside a string is not a failure: each bad byte becomes U+FFFD, as in Go.
///
/// # Limits and defaults
///
/// | What | Value | Setting |
/// |---|---|---|
/// | Undecoded bytes before `Pause` | 4 MiB; `Resume` at half | `InformerConfig::in_flight_bytes` |
/// | One object or watch frame | 16 MiB, 128 levels deep | `Limits` |
/// | Watch events per commit | 64 | fixed |
/// | Buffered notifications before coalescing | 1,024 per handler | `Overflow` |
/// | Minimum resync period | 1 s | `InformerConfig::min_resync` |
/// | Error text per quarantined object | 1 KiB | fixed |
///
/// To receive protobuf, set `config.accept = codec.accept()`, and pass each response's `Content-Type` in its `Head`.
#[doc(alias = "Reflector", alias = "ListAndWatch")]
pub struct Informer<T> {
    reflector: Reflector,
    strict: bool,
    /// The limit for `waiting_bytes`, from [`InformerConfig::in_flight_bytes`].
    max_waiting_bytes: usize,
    min_resync: Duration,
    clock: Clock,
    work: VecDeque<Work<T>>,
    /// Bytes in `work`, those that are being decoded included.
    waiting_bytes: usize,
    paused: Option<RequestId>,
    unparsed: Option<Unparsed>,
    /// A request whose response has ended for the driver while some of its body was still in `unparsed`.
    ended: Option<RequestId>,
    /// The request that the driver has in flight.
    sent: Option<RequestId>,
    staged: Staged<T>,
    /// The attempt whose items are in `staged`.
    staging: u64,
    /// Until a list of this attempt or a later one is committed, no object counts as unchanged.
    refresh: Option<u64>,
    queue: Queue<T>,
    finished: Option<FinishedList>,
    busy: Busy,
    handlers: Vec<Handler>,
    preloaded: bool,
    fed: bool,
    /// The first list has been fed.
    has_manual_list: bool,
    populated: bool,
    /// The last attempt that found the resource not installed, until a later list is in the store.
    absent: Option<u64>,
    /// Objects to be handed out as [`Output::Unwanted`].
    dropped: Vec<Obj<T>>,
    outputs: VecDeque<Output<T>>,
    stats: Stats,
}

/// Counters of one informer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Stats {
    /// Complete lists that were committed to the store.
    pub lists: u64,
    /// Requests sent.
    pub requests: u64,
    /// Inputs that were dropped because their request was no longer in flight.
    pub stale_answers: u64,
    /// Failures reported.
    pub failures: u64,
}

impl<T> Informer<T> {
    /// Creates an informer that has not started. `seed` drives its jitter, so equal seeds and inputs give equal
    /// outputs.
    pub fn new(config: InformerConfig, seed: u64) -> Self {
        // Informers that differ in any of these draw different jitter.
        let ReflectorConfig { resource, namespace, label_selector, field_selector, .. } = &config.reflector;
        let name = format!("{resource:?} {namespace:?} {label_selector:?} {field_selector:?}");
        let rng = Rng::derive(seed, &name);
        let mut reflector = Reflector::new(config.reflector, config.accept, rng);
        let preloaded = config.preloaded.is_some();
        if let Some(version) = config.preloaded {
            reflector.preloaded(version);
        }
        Informer {
            strict: config.strict_decode,
            max_waiting_bytes: config.in_flight_bytes,
            min_resync: config.min_resync,
            reflector,
            clock: Clock::default(),
            work: VecDeque::new(),
            waiting_bytes: 0,
            paused: None,
            unparsed: None,
            ended: None,
            sent: None,
            staged: Staged::default(),
            staging: 0,
            refresh: None,
            queue: Queue::new(config.queue),
            finished: None,
            busy: Busy::No,
            handlers: Vec::new(),
            preloaded,
            fed: config.fed,
            has_manual_list: false,
            populated: false,
            absent: None,
            dropped: Vec::new(),
            outputs: VecDeque::new(),
            stats: Stats::default(),
        }
    }

    /// Returns the reflector's phase. A manually fed informer is `Idle` until its first list is committed, and then
    /// `Watching`.
    pub fn phase(&self) -> Phase {
        let phase = self.reflector.phase();
        if self.fed && self.populated && phase == Phase::Idle { Phase::Watching } else { phase }
    }

    /// Returns the state of the connection to the server.
    pub fn health(&self) -> Health {
        self.reflector.health()
    }

    /// True once a complete list is in the store; it stays true.
    pub fn has_synced(&self) -> bool {
        self.populated
    }

    /// The highest [`Input::CatchUp`] that is complete, or 0.
    pub fn caught_up(&self) -> u64 {
        self.reflector.caught_up()
    }

    /// Returns the counters.
    pub fn stats(&self) -> Stats {
        self.stats
    }

    /// Returns the resource that this informer reads.
    pub fn resource(&self) -> &Resource {
        &self.reflector.config().resource
    }

    /// Handles one input. If `now` is earlier than in a previous call, the later time is used.
    ///
    /// # Panics
    ///
    /// On a bug in the driver: `Decoded` or `Committed` was not requested, a handler id is already in use, or
    /// [`Input::Fed`] breaks its rules.
    pub fn handle(&mut self, now: Time, input: Input<'_, T>) {
        let now = self.clock.advance(now);
        self.reflector.tick(now);
        self.emit_due_resyncs(now);
        match input {
            Input::Start if self.fed => {}
            Input::Start => self.reflector.start(now),
            Input::Stop => {
                self.reflector.stop();
                for work in self.work.drain(..) {
                    if let Work::Fed(fed) = work {
                        fed.discard(&mut self.dropped);
                    }
                }
                self.waiting_bytes = 0;
                self.dropped.extend(core::mem::take(&mut self.staged).into_objects());
                self.queue.clear(&mut self.dropped);
            }
            Input::Connected { id } => {
                if self.is_current(id) {
                    self.reflector.connected(id);
                }
            }
            Input::Head { id, head } => {
                if self.is_current(id) {
                    self.reflector.connected(id);
                    self.reflector.head(now, id, head);
                }
            }
            Input::Body { id, bytes } => {
                if self.is_current(id) {
                    self.body(now, id, bytes);
                }
            }
            Input::End { id, end } => {
                if self.is_current(id) {
                    self.end(now, id, end);
                }
            }
            Input::Decoded(decoded) => self.decoded(decoded),
            Input::Committed(receipt) => self.committed(now, receipt),
            Input::Fed(fed) => self.feed(fed),
            Input::Tick => {}
            Input::WallClock(unix) => self.reflector.wall_clock(now, unix),
            Input::AddHandler { id, resync } => self.add_handler(now, id, resync),
            Input::RemoveHandler { id } => {
                if let Some(at) = self.handlers.iter().position(|handler| handler.id == id) {
                    self.handlers.remove(at);
                    self.outputs.push_back(Output::Detach(id));
                }
            }
            Input::Backlog { id, full } => {
                if let Some(handler) = self.handlers.iter_mut().find(|handler| handler.id == id) {
                    handler.full = full;
                }
            }
            Input::CatchUp(round) => self.reflector.request_catch_up(round),
            Input::Refresh => {
                // The same uid and version may have different content, so no object of this list counts as unchanged.
                self.refresh = self.reflector.refresh(now).or(self.refresh);
            }
        }
        self.pump(now);
    }

    /// Like [`Fed::changes`], but reuses the buffer of an earlier batch that has been committed. In the steady state,
    /// feeding up to [`COMMIT_EVENTS`](crate::fifo::COMMIT_EVENTS) changes at a time then allocates nothing.
    pub fn changes(&mut self, changes: impl IntoIterator<Item = Change<T>>) -> Fed<T> {
        Fed::changes_in(self.queue.take_spare_buffer(), changes)
    }

    /// Returns the next action for the driver, or [`Output::Wait`] if there is none.
    pub fn poll_output(&mut self) -> Output<T> {
        self.outputs.pop_front().unwrap_or_else(|| Output::Wait(self.deadline()))
    }

    /// Returns when the driver must next pass [`Input::Tick`].
    pub fn deadline(&self) -> Option<Deadline> {
        let resync = self.handlers.iter().filter(|handler| handler.attached).filter_map(|handler| handler.next_resync);
        let resync =
            resync.min().filter(|_| self.phase() != Phase::Stopped).map(|at| Deadline { at, why: why::RESYNC });
        let soonest = Deadline::sooner(self.reflector.deadline(), resync)?;
        // A timer that is already due fires with the next input, so report a deadline just after the current time.
        let at = soonest.at.max(self.clock.now() + Duration::from_nanos(1));
        Some(Deadline { at, ..soonest })
    }

    #[cfg(test)]
    pub(crate) fn reflector(&self) -> &Reflector {
        &self.reflector
    }

    fn is_current(&mut self, id: RequestId) -> bool {
        let current = self.reflector.in_flight() == Some(id);
        self.stats.stale_answers += u64::from(!current);
        current
    }

    /// Processes the reflector's effects and the queued work until the driver has to act.
    fn pump(&mut self, now: Time) {
        loop {
            self.reflector.advance_catch_up(now);
            while let Some(effect) = self.reflector.poll() {
                self.effect(effect);
            }
            let may_work = self.busy == Busy::No && self.reflector.phase() != Phase::Stopped && !self.is_held_up();
            if may_work && self.step(now) {
                continue;
            }
            if !self.resume_parsing(now) {
                break;
            }
        }
        self.apply_backpressure(now);
        if !self.dropped.is_empty() {
            self.outputs.push_back(Output::Unwanted(core::mem::take(&mut self.dropped)));
        }
        self.check();
    }

    #[cfg(not(debug_assertions))]
    fn check(&self) {}

    /// Asserts the invariants in the module documentation, and that `waiting_bytes` is exact.
    #[cfg(debug_assertions)]
    fn check(&self) {
        let attached = self.handlers.iter().filter(|handler| handler.attached).count();
        assert_eq!(
            attached,
            if self.populated { self.handlers.len() } else { 0 },
            "handlers are attached exactly when the informer has synced"
        );
        if self.reflector.phase() == Phase::Stopped {
            assert!(self.work.is_empty() && self.deadline().is_none(), "a stopped informer has no work or deadline");
            return;
        }
        assert!(
            self.busy != Busy::No || self.is_held_up() || self.work.is_empty() && self.unparsed.is_none(),
            "work waits only for an outstanding Decode or Commit, or for a full handler"
        );
        if self.is_held_up() {
            let read = self.reflector.reading().filter(|id| self.paused != Some(*id));
            assert_eq!(read, None, "no body is read while a handler is full");
        }
        let decoding = if let Busy::Decoding { bytes, .. } = self.busy { bytes } else { 0 };
        let bytes_of = |work: &Work<T>| if let Work::Decode(_, batch) = work { batch.bytes_len() } else { 0 };
        let waiting: usize = self.work.iter().map(bytes_of).sum();
        assert_eq!(waiting + decoding, self.waiting_bytes, "waiting_bytes counts every undecoded byte once");
    }

    /// Turns one effect of the reflector into outputs or queued work.
    fn effect(&mut self, effect: Effect) {
        match effect {
            Effect::Send(request) => {
                debug_assert_eq!(self.sent, None, "at most one request is in flight");
                self.sent = Some(request.id);
                self.stats.requests += 1;
                self.paused = None;
                self.outputs.push_back(Output::Send(request));
            }
            Effect::Cancel(id) => {
                self.sent = None;
                if self.paused == Some(id) {
                    self.paused = None;
                }
                // The driver cannot cancel a request that has already ended for it.
                if self.ended != Some(id) {
                    self.outputs.push_back(Output::Cancel(id));
                }
            }
            Effect::Items { attempt, staged, batch } => {
                self.waiting_bytes += batch.bytes_len();
                let trust = match self.refresh {
                    Some(_) => Trust::Nothing,
                    None => Trust::Contents,
                };
                let ticket = Ticket { attempt, staged, trust };
                if !self.join_job(ticket, &batch) {
                    self.queue_for_decode(ticket, batch);
                }
            }
            Effect::Finish { attempt, phase, version, rolled_back } => {
                self.work.push_back(Work::Finish { attempt, phase, version, rolled_back });
            }
            Effect::NotInstalled { attempt, version, clear } => {
                self.work.push_back(Work::NotInstalled { attempt, version, clear });
            }
            Effect::Discard { attempt } => self.discard(attempt),
            Effect::Bookmark(version) => match self.work.back_mut() {
                // Bookmarks do not count towards `waiting_bytes`, so coalesce them to bound the queue.
                Some(Work::Bookmark(waiting)) => *waiting = version,
                _ => self.work.push_back(Work::Bookmark(version)),
            },
            Effect::CaughtUp(round) => self.work.push_back(Work::CaughtUp(round)),
            Effect::Failure(failure) => self.failure(failure),
            Effect::Progress(progress) => self.outputs.push_back(Output::Notice(Notice::Progress(progress))),
            Effect::Phase(phase) => self.outputs.push_back(Output::Notice(Notice::Phase(phase))),
        }
    }

    /// Appends a batch to a `Decode` that the driver has not polled yet, since a driver may pass many chunks before it
    /// polls. Returns false if there is no such job, or the batch cannot join it.
    fn join_job(&mut self, ticket: Ticket, batch: &RawBatch) -> bool {
        let (Some(Output::Decode(job)), Busy::Decoding { bytes, .. }) = (self.outputs.back_mut(), &mut self.busy)
        else {
            return false;
        };
        let joins = self.work.is_empty() && job.ticket == ticket && job.bytes() + batch.bytes_len() <= DECODE_BYTES;
        if joins {
            *bytes += batch.bytes_len();
            job.batch.extend(batch);
        }
        joins
    }

    /// Queues a batch for decoding, merged with the previous one if they fit in [`DECODE_BYTES`].
    fn queue_for_decode(&mut self, ticket: Ticket, batch: RawBatch) {
        match self.work.back_mut() {
            Some(Work::Decode(known, waiting))
                if *known == ticket && waiting.bytes_len() + batch.bytes_len() <= DECODE_BYTES =>
            {
                waiting.extend(&batch);
            }
            _ => self.work.push_back(Work::Decode(ticket, batch)),
        }
    }

    /// Drops what was read of the list of `attempt`. Earlier complete lists and watch events are kept.
    fn discard(&mut self, attempt: u64) {
        let is_discarded = |ticket: &Ticket| ticket.staged && ticket.attempt == attempt;
        if let Busy::Decoding { ticket, wanted, .. } = &mut self.busy {
            *wanted &= !is_discarded(ticket);
        }
        if self.staging == attempt {
            self.dropped.extend(core::mem::take(&mut self.staged).into_objects());
        }
        let bytes = &mut self.waiting_bytes;
        self.work.retain(|work| match work {
            Work::Decode(ticket, batch) if is_discarded(ticket) => {
                *bytes -= batch.bytes_len();
                false
            }
            Work::Finish { attempt: finished, .. } => *finished != attempt,
            Work::Decode(..) | Work::NotInstalled { .. } | Work::Bookmark(_) | Work::CaughtUp(_) | Work::Fed(_) => true,
        });
    }

    /// Drops the events that follow a rejected list, because they depend on it.
    fn drop_events(&mut self) {
        while let Some(Work::Decode(Ticket { staged: false, .. }, _) | Work::Bookmark(_) | Work::CaughtUp(_)) =
            self.work.front()
        {
            if let Some(Work::Decode(_, batch)) = self.work.pop_front() {
                self.waiting_bytes -= batch.bytes_len();
            }
        }
    }

    /// Starts one piece of work, and returns false if there is none. Commits go first, so that the queue stays short.
    fn step(&mut self, now: Time) -> bool {
        if let Some(commit) = self.queue.pop() {
            let list = if commit.is_list() { self.finished.take() } else { None };
            if list.is_some() && self.preloaded && !self.populated {
                // Handlers first receive the preloaded state, and then the list as changes to it.
                for handler in &mut self.handlers {
                    handler.begun = true;
                    self.outputs.push_back(Output::Begin(handler.id));
                }
            }
            self.busy = Busy::Committing(list);
            self.outputs.push_back(Output::Commit(commit));
            return true;
        }
        match self.work.pop_front() {
            None => false,
            Some(Work::Decode(ticket, batch)) => {
                self.busy = Busy::Decoding { ticket, bytes: batch.bytes_len(), wanted: true };
                self.outputs.push_back(Output::Decode(DecodeJob::new(ticket, batch, self.resource())));
                true
            }
            Some(Work::Finish { attempt, phase, version, rolled_back }) => {
                if !version.is_empty() {
                    self.staged.require_versions();
                }
                let staged = core::mem::take(&mut self.staged).complete(rolled_back);
                match staged.first_bad().filter(|_| self.strict) {
                    Some(bad) => {
                        let text = format!("{bad}");
                        self.dropped.extend(staged.into_objects());
                        self.drop_events();
                        self.reflector.rejected(now, attempt, &text);
                    }
                    None => {
                        self.finished = Some(FinishedList { attempt, phase });
                        self.queue.replace(staged, version);
                    }
                }
                true
            }
            Some(Work::NotInstalled { attempt, version, clear }) => {
                self.not_installed(attempt, version, clear);
                true
            }
            Some(Work::Bookmark(version)) => {
                self.queue.bookmark(version);
                true
            }
            Some(Work::CaughtUp(round)) => {
                self.reflector.catch_up_committed(round);
                true
            }
            Some(Work::Fed(fed)) => {
                match fed.into_work(&mut self.dropped) {
                    ManualWork::Changes(items) => self.queue.push_batch(items, &mut self.dropped),
                    ManualWork::List(staged, version) => {
                        self.finished = Some(FinishedList { attempt: NO_ATTEMPT, phase: Phase::Listing });
                        self.queue.replace(staged, version);
                    }
                }
                true
            }
        }
    }

    fn not_installed(&mut self, attempt: u64, version: Version, clear: bool) {
        if self.absent.replace(attempt).is_none() {
            self.outputs.push_back(Output::Notice(Notice::NotInstalled));
        }
        if clear || !(self.populated || self.preloaded) {
            self.finished = Some(FinishedList { attempt, phase: Phase::Listing });
            let rolled_back = false;
            self.queue.replace(Staged::default().complete(rolled_back), version);
            return;
        }
        self.reflector.absence_applied(attempt);
        if !self.populated {
            self.mark_synced();
        }
    }

    fn feed(&mut self, fed: Fed<T>) {
        assert!(self.fed, "Input::Fed requires InformerConfig::fed, but this informer reads from a server");
        if self.phase() == Phase::Stopped {
            fed.discard(&mut self.dropped);
            return;
        }
        assert!(
            !self.is_held_up(),
            "cannot feed an informer while a handler is full: check Informer::is_held_up first"
        );
        self.has_manual_list |= fed.is_list();
        assert!(self.has_manual_list, "the first Input::Fed must be a list, which may be empty; got {fed:?}");
        self.work.push_back(Work::Fed(fed));
    }

    /// Finishes a decode job: stages or queues its items, or discards them if they are no longer wanted.
    fn decoded(&mut self, decoded: Decoded<T>) {
        let Busy::Decoding { bytes, wanted, .. } = self.busy else {
            panic!("Input::Decoded without an outstanding Output::Decode")
        };
        self.busy = Busy::No;
        self.waiting_bytes = self.waiting_bytes.saturating_sub(bytes);
        let Decoded { ticket, items } = decoded;
        if !wanted || self.phase() == Phase::Stopped {
            self.dropped.extend(items.into_iter().filter_map(Item::into_object));
            return;
        }
        if ticket.staged {
            self.staging = ticket.attempt;
            for item in items {
                self.staged.push(item);
            }
            self.dropped.append(self.staged.discarded_mut());
        } else {
            for item in items {
                self.queue.push(item, &mut self.dropped);
            }
        }
    }

    /// Finishes a commit: reports its quarantined objects and, for a list, notifies the reflector that it was applied.
    fn committed(&mut self, now: Time, receipt: Receipt<T>) {
        let Busy::Committing(list) = self.busy else {
            panic!("Input::Committed without an outstanding Output::Commit")
        };
        self.busy = Busy::No;
        self.queue.recycle(receipt.spare);
        for bad in receipt.quarantined {
            let config = self.reflector.config();
            self.failure(Failure {
                subject: subject(&config.resource, config.namespace.as_deref()),
                phase: list.map_or(Phase::Watching, |list| list.phase),
                code: 0,
                reason: reason::UNDECODABLE.into(),
                message: format!("{bad}"),
                repeats: 0,
                retry_in: None,
                quarantined: true,
            });
        }
        let Some(FinishedList { attempt, .. }) = list else { return };
        self.stats.lists += 1;
        self.refresh = self.refresh.filter(|from| attempt < *from);
        self.reflector.applied(now, attempt);
        if self.absent.take_if(|absent| *absent < attempt).is_some() {
            self.outputs.push_back(Output::Notice(Notice::Installed));
        }
        if !self.populated {
            assert!(
                !(receipt.first_list && self.preloaded),
                "InformerConfig::preloaded is set, but the store was not filled with Store::preload"
            );
            debug_assert!(
                receipt.first_list || self.preloaded,
                "the store was populated before this informer's first list: give each informer its own store, and set \
                 InformerConfig::preloaded if it was preloaded"
            );
            self.mark_synced();
        }
    }

    fn mark_synced(&mut self) {
        self.populated = true;
        if self.fed {
            self.outputs.push_back(Output::Notice(Notice::Phase(Phase::Watching)));
        }
        self.outputs.push_back(Output::Notice(Notice::Synced));
        for handler in &mut self.handlers {
            debug_assert!(!handler.attached, "a handler is attached once");
            handler.attached = true;
            let output = if handler.begun { Output::Complete(handler.id) } else { Output::Attach(handler.id) };
            self.outputs.push_back(output);
        }
    }

    fn failure(&mut self, failure: Failure) {
        self.stats.failures += 1;
        self.outputs.push_back(Output::Notice(Notice::Failure(failure)));
    }
}

impl<T> fmt::Debug for Informer<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "informer of {}, {}", self.resource(), self.phase())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::DynamicObject;
    use crate::reflector::ListStrategy;
    use crate::wire::Head;
    use alloc::string::String;

    fn item(n: usize, bytes: usize) -> String {
        format!(r#"{{"metadata":{{"name":"n{n}","uid":"u","resourceVersion":"1"}},"pad":"{}"}},"#, "x".repeat(bytes))
    }

    /// Returns an informer that has received `pieces` of its list, and the decode jobs that it has emitted.
    fn listing(pieces: &[String]) -> (Informer<DynamicObject>, Vec<DecodeJob>) {
        let mut config = InformerConfig::new(Resource::namespaced("", "v1", "pods", "Pod"));
        config.reflector.strategy = ListStrategy::Paged;
        let mut machine = Informer::new(config, 7);
        let head = Head::new(200);
        let id = RequestId(1);
        machine.handle(Time::ZERO, Input::Start);
        machine.handle(Time::ZERO, Input::Head { id, head: &head });
        let begin = br#"{"kind":"PodList","metadata":{"resourceVersion":"5"},"items":["#;
        machine.handle(Time::ZERO, Input::Body { id, bytes: begin });
        for piece in pieces {
            machine.handle(Time::ZERO, Input::Body { id, bytes: piece.as_bytes() });
        }
        let jobs = jobs(&mut machine);
        (machine, jobs)
    }

    #[allow(clippy::wildcard_enum_match_arm)] // other outputs are irrelevant
    fn jobs(machine: &mut Informer<DynamicObject>) -> Vec<DecodeJob> {
        let mut jobs = Vec::new();
        loop {
            match machine.poll_output() {
                Output::Decode(job) => jobs.push(job),
                Output::Wait(_) => return jobs,
                _ => {}
            }
        }
    }

    /// Completes a job with no items.
    fn complete_job(machine: &mut Informer<DynamicObject>, job: &DecodeJob) {
        machine.handle(Time::ZERO, Input::Decoded(Decoded { ticket: job.ticket, items: Default::default() }));
    }

    #[test]
    fn small_chunks_join_an_unpolled_job_and_later_ones_form_one_batch() {
        let pieces: Vec<String> = (0..10).map(|n| item(n, 10)).collect();
        let (mut machine, first) = listing(&pieces[..4]);
        assert_eq!(first.iter().map(DecodeJob::len).collect::<Vec<_>>(), [4], "one job is outstanding at a time");
        for piece in &pieces[4..] {
            machine.handle(Time::ZERO, Input::Body { id: RequestId(1), bytes: piece.as_bytes() });
            assert!(jobs(&mut machine).is_empty(), "the first job is still outstanding");
        }
        complete_job(&mut machine, &first[0]);
        assert_eq!(jobs(&mut machine).iter().map(DecodeJob::len).collect::<Vec<_>>(), [6]);
    }

    #[test]
    fn merged_batch_does_not_exceed_decode_bytes() {
        let pieces: Vec<String> = (0..8).map(|n| item(n, DECODE_BYTES / 3)).collect();
        let (mut machine, mut found) = listing(&pieces);
        let mut sizes = Vec::new();
        while let Some(job) = found.pop() {
            assert!(job.bytes() <= DECODE_BYTES);
            sizes.push(job.len());
            complete_job(&mut machine, &job);
            found = jobs(&mut machine);
        }
        assert_eq!(sizes, [2, 2, 2, 2]);
    }
}
