//! [`Control`]: the decisions of an informer, without its object type.
//!
//! It is compiled once. The objects that it decides about are in a [`Pending`](super::pending::Pending).

mod backpressure;
mod handlers;

use super::pending::{AnyPending, Content, Destination};
use super::untyped::{Action, ControlInput};
use super::{DECODE_BYTES, InformerConfig, Notice, Stats};
use crate::decode::{DecodeJob, Ticket, Trust};
use crate::object::{Resource, Version};
use crate::reflector::failure::subject;
use crate::reflector::rollback::Relist;
use crate::reflector::{Effect, Failure, Health, Phase, Reflector, ReflectorConfig, reason, why};
use crate::rng::Rng;
use crate::store::BadItem;
use crate::time::{Clock, Deadline, Duration, Time};
use crate::wire::{RawBatch, RequestId};
use alloc::collections::VecDeque;
use alloc::format;
use alloc::vec::Vec;
use backpressure::Unparsed;
use core::fmt;
use handlers::Handler;

/// The attempt number of a manually fed list. The reflector's attempts start at 1.
const NO_ATTEMPT: u64 = 0;

/// Input that waits, in order, to be decoded or queued for a commit.
enum Work {
    /// The oldest manual input that is pending.
    Fed,
    Decode(Ticket, RawBatch),
    Finish {
        attempt: u64,
        phase: Phase,
        version: Version,
        rolled_back: bool,
    },
    NotInstalled {
        attempt: u64,
        version: Version,
        clear: bool,
    },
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

/// The state of an [`Informer`](super::Informer), which documents the methods that the two have in common.
pub(super) struct Control {
    pub(super) reflector: Reflector,
    strict: bool,
    /// The limit for `waiting_bytes`, from [`InformerConfig::in_flight_bytes`].
    max_waiting_bytes: usize,
    min_resync: Duration,
    pub(super) clock: Clock,
    work: VecDeque<Work>,
    /// Bytes in `work`, those that are being decoded included.
    waiting_bytes: usize,
    paused: Option<RequestId>,
    unparsed: Option<Unparsed>,
    /// A request whose response has ended for the driver while some of its body was still in `unparsed`.
    ended: Option<RequestId>,
    /// The request that the driver has in flight.
    sent: Option<RequestId>,
    /// The attempt whose items are staged.
    staging: u64,
    /// Until a list of this attempt or a later one is committed, no object counts as unchanged.
    refresh: Option<u64>,
    finished: Option<FinishedList>,
    busy: Busy,
    handlers: Vec<Handler>,
    preloaded: bool,
    fed: bool,
    /// The first list has been fed.
    has_manual_list: bool,
    populated: bool,
    /// The last attempt that found the resource not installed, until a later list is in the store.
    pub(super) absent: Option<u64>,
    pub(super) outputs: VecDeque<Action>,
    stats: Stats,
}

impl Control {
    pub(super) fn new(config: InformerConfig, seed: u64) -> Self {
        // Informers that differ in any of these draw different jitter.
        let ReflectorConfig { resource, namespace, label_selector, field_selector, .. } = &config.reflector;
        let name = format!("{resource:?} {namespace:?} {label_selector:?} {field_selector:?}");
        let rng = Rng::derive(seed, &name);
        let mut reflector = Reflector::new(config.reflector, config.accept, rng);
        let preloaded = config.preloaded.is_some();
        if let Some(version) = config.preloaded {
            reflector.preloaded(version);
        }
        Control {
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
            staging: 0,
            refresh: None,
            finished: None,
            busy: Busy::No,
            handlers: Vec::new(),
            preloaded,
            fed: config.fed,
            has_manual_list: false,
            populated: false,
            absent: None,
            outputs: VecDeque::new(),
            stats: Stats::default(),
        }
    }

    pub(super) fn phase(&self) -> Phase {
        let phase = self.reflector.phase();
        if self.fed && self.populated && phase == Phase::Idle { Phase::Watching } else { phase }
    }

    pub(super) fn health(&self) -> Health {
        self.reflector.health()
    }

    pub(super) fn has_synced(&self) -> bool {
        self.populated
    }

    pub(super) fn caught_up(&self) -> u64 {
        self.reflector.caught_up()
    }

    pub(super) fn stats(&self) -> Stats {
        self.stats
    }

    pub(super) fn resource(&self) -> &Resource {
        &self.reflector.config().resource
    }

    /// Fires the timers that are due, before an input. Returns the time to use for that input.
    pub(super) fn advance(&mut self, now: Time) -> Time {
        let now = self.clock.advance(now);
        self.reflector.tick(now);
        self.emit_due_resyncs(now);
        now
    }

    pub(super) fn handle(&mut self, now: Time, input: ControlInput<'_>, pending: &mut dyn AnyPending) {
        let now = self.advance(now);
        match input {
            ControlInput::Start if self.fed => {}
            ControlInput::Start => self.reflector.start(now),
            ControlInput::Stop => {
                self.reflector.stop();
                self.work.clear();
                self.waiting_bytes = 0;
                pending.discard_all();
            }
            ControlInput::Connected { id } => {
                if self.is_current(id) {
                    self.reflector.connected(id);
                }
            }
            ControlInput::Head { id, head } => {
                if self.is_current(id) {
                    self.reflector.connected(id);
                    self.reflector.head(now, id, head);
                }
            }
            ControlInput::Body { id, bytes } => {
                if self.is_current(id) {
                    self.body(now, id, bytes);
                }
            }
            ControlInput::End { id, end } => {
                if self.is_current(id) {
                    self.end(now, id, end);
                }
            }
            ControlInput::Tick => {}
            ControlInput::WallClock(unix) => self.reflector.wall_clock(now, unix),
            ControlInput::AddHandler { id, resync } => self.add_handler(now, id, resync),
            ControlInput::RemoveHandler { id } => {
                if let Some(at) = self.handlers.iter().position(|handler| handler.id == id) {
                    self.handlers.remove(at);
                    self.outputs.push_back(Action::Detach(id));
                }
            }
            ControlInput::Backlog { id, full } => {
                if let Some(handler) = self.handlers.iter_mut().find(|handler| handler.id == id) {
                    handler.full = full;
                }
            }
            ControlInput::CatchUp(round) => self.reflector.request_catch_up(round),
            ControlInput::Refresh => {
                // The same uid and version may have different content, so no object of this list counts as unchanged.
                self.refresh = self.reflector.refresh(now).or(self.refresh);
            }
        }
        self.pump(now, pending);
    }

    pub(super) fn relist(&mut self, now: Time, relist: Relist, pending: &mut dyn AnyPending) {
        let now = self.clock.advance(now);
        self.reflector.relist(now, relist);
        self.pump(now, pending);
    }

    pub(super) fn poll(&mut self) -> Action {
        self.outputs.pop_front().unwrap_or_else(|| Action::Wait(self.deadline()))
    }

    pub(super) fn deadline(&self) -> Option<Deadline> {
        let resync = self.handlers.iter().filter(|handler| handler.attached).filter_map(|handler| handler.next_resync);
        let resync =
            resync.min().filter(|_| self.phase() != Phase::Stopped).map(|at| Deadline { at, why: why::RESYNC });
        let soonest = Deadline::sooner(self.reflector.deadline(), resync)?;
        // A timer that is already due fires with the next input, so report a deadline just after the current time.
        let at = soonest.at.max(self.clock.now() + Duration::from_nanos(1));
        Some(Deadline { at, ..soonest })
    }

    fn is_current(&mut self, id: RequestId) -> bool {
        let current = self.reflector.in_flight() == Some(id);
        self.stats.stale_answers += u64::from(!current);
        current
    }

    /// Processes the reflector's effects and the queued work until the driver has to act.
    pub(super) fn pump(&mut self, now: Time, pending: &mut dyn AnyPending) {
        loop {
            self.reflector.advance_catch_up(now);
            while let Some(effect) = self.reflector.poll() {
                self.effect(effect, pending);
            }
            let may_work = self.busy == Busy::No && self.reflector.phase() != Phase::Stopped && !self.is_held_up();
            if may_work && self.step(now, pending) {
                continue;
            }
            if !self.resume_parsing(now) {
                break;
            }
        }
        self.apply_backpressure(now);
        if pending.announce_unwanted() {
            self.outputs.push_back(Action::Unwanted);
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
        let bytes_of = |work: &Work| if let Work::Decode(_, batch) = work { batch.bytes_len() } else { 0 };
        let waiting: usize = self.work.iter().map(bytes_of).sum();
        assert_eq!(waiting + decoding, self.waiting_bytes, "waiting_bytes counts every undecoded byte once");
    }

    /// Turns one effect of the reflector into outputs or queued work.
    fn effect(&mut self, effect: Effect, pending: &mut dyn AnyPending) {
        match effect {
            Effect::Send(request) => {
                debug_assert_eq!(self.sent, None, "at most one request is in flight");
                self.sent = Some(request.id);
                self.stats.requests += 1;
                self.paused = None;
                self.outputs.push_back(Action::Send(request));
            }
            Effect::Cancel(id) => {
                self.sent = None;
                if self.paused == Some(id) {
                    self.paused = None;
                }
                // The driver cannot cancel a request that has already ended for it.
                if self.ended != Some(id) {
                    self.outputs.push_back(Action::Cancel(id));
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
            Effect::Discard { attempt } => self.discard(attempt, pending),
            Effect::Bookmark(version) => match self.work.back_mut() {
                // Bookmarks do not count towards `waiting_bytes`, so coalesce them to bound the queue.
                Some(Work::Bookmark(waiting)) => *waiting = version,
                _ => self.work.push_back(Work::Bookmark(version)),
            },
            Effect::CaughtUp(round) => self.work.push_back(Work::CaughtUp(round)),
            Effect::Failure(failure) => self.failure(failure),
            Effect::WatchBuffered => self.outputs.push_back(Action::Notice(Notice::WatchBuffered)),
            Effect::Progress(progress) => self.outputs.push_back(Action::Notice(Notice::Progress(progress))),
            Effect::Phase(phase) => self.outputs.push_back(Action::Notice(Notice::Phase(phase))),
        }
    }

    /// Appends a batch to a `Decode` that the driver has not polled yet, since a driver may pass many chunks before it
    /// polls. Returns false if there is no such job, or the batch cannot join it.
    fn join_job(&mut self, ticket: Ticket, batch: &RawBatch) -> bool {
        let (Some(Action::Decode(job)), Busy::Decoding { bytes, .. }) = (self.outputs.back_mut(), &mut self.busy)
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
    fn discard(&mut self, attempt: u64, pending: &mut dyn AnyPending) {
        let is_discarded = |ticket: &Ticket| ticket.staged && ticket.attempt == attempt;
        if let Busy::Decoding { ticket, wanted, .. } = &mut self.busy {
            *wanted &= !is_discarded(ticket);
        }
        if self.staging == attempt {
            pending.discard_staged();
        }
        let bytes = &mut self.waiting_bytes;
        self.work.retain(|work| match work {
            Work::Decode(ticket, batch) if is_discarded(ticket) => {
                *bytes -= batch.bytes_len();
                false
            }
            Work::Finish { attempt: finished, .. } => *finished != attempt,
            Work::Decode(..) | Work::NotInstalled { .. } | Work::Bookmark(_) | Work::CaughtUp(_) | Work::Fed => true,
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
    fn step(&mut self, now: Time, pending: &mut dyn AnyPending) -> bool {
        if let Some(content) = pending.prepare_commit() {
            let list = if content == Content::List { self.finished.take() } else { None };
            if list.is_some() && self.preloaded && !self.populated {
                // Handlers first receive the preloaded state, and then the list as changes to it.
                for handler in &mut self.handlers {
                    handler.begun = true;
                    self.outputs.push_back(Action::Begin(handler.id));
                }
            }
            self.busy = Busy::Committing(list);
            self.outputs.push_back(Action::Commit);
            return true;
        }
        match self.work.pop_front() {
            None => false,
            Some(Work::Decode(ticket, batch)) => {
                self.busy = Busy::Decoding { ticket, bytes: batch.bytes_len(), wanted: true };
                self.outputs.push_back(Action::Decode(DecodeJob::new(ticket, batch, self.resource())));
                true
            }
            Some(Work::Finish { attempt, phase, version, rolled_back }) => {
                if !version.is_empty() {
                    pending.require_versions();
                }
                match pending.first_bad().filter(|_| self.strict) {
                    Some(bad) => {
                        let text = format!("{bad}");
                        pending.discard_staged();
                        self.drop_events();
                        self.reflector.list_undecodable(now, attempt, &text);
                    }
                    None => {
                        self.finished = Some(FinishedList { attempt, phase });
                        pending.queue_staged(version, rolled_back);
                    }
                }
                true
            }
            Some(Work::NotInstalled { attempt, version, clear }) => {
                self.not_installed(attempt, version, clear, pending);
                true
            }
            Some(Work::Bookmark(version)) => {
                pending.queue_bookmark(version);
                true
            }
            Some(Work::CaughtUp(round)) => {
                self.reflector.catch_up_committed(round);
                true
            }
            Some(Work::Fed) => {
                if pending.queue_fed() == Content::List {
                    self.finished = Some(FinishedList { attempt: NO_ATTEMPT, phase: Phase::Listing });
                }
                true
            }
        }
    }

    fn not_installed(&mut self, attempt: u64, version: Version, clear: bool, pending: &mut dyn AnyPending) {
        if self.absent.replace(attempt).is_none() {
            self.outputs.push_back(Action::Notice(Notice::NotInstalled));
        }
        if clear || !(self.populated || self.preloaded) {
            self.finished = Some(FinishedList { attempt, phase: Phase::Listing });
            pending.queue_empty_list(version);
            return;
        }
        self.reflector.absence_applied(attempt);
        if !self.populated {
            self.mark_synced();
        }
    }

    /// Schedules a manual input. Returns false if it is to be discarded, because the informer has stopped.
    pub(super) fn feed(&mut self, is_list: bool, fed: &dyn fmt::Debug) -> bool {
        assert!(self.fed, "Input::Fed requires InformerConfig::fed, but this informer reads from a server");
        if self.phase() == Phase::Stopped {
            return false;
        }
        assert!(
            !self.is_held_up(),
            "cannot feed an informer while a handler is full: check Informer::is_held_up first"
        );
        self.has_manual_list |= is_list;
        assert!(self.has_manual_list, "the first Input::Fed must be a list, which may be empty; got {fed:?}");
        self.work.push_back(Work::Fed);
        true
    }

    /// Finishes a decode job, and decides where its items go.
    pub(super) fn decoded(&mut self, ticket: Ticket) -> Destination {
        let Busy::Decoding { bytes, wanted, .. } = self.busy else {
            panic!("Input::Decoded without an outstanding Output::Decode")
        };
        self.busy = Busy::No;
        self.waiting_bytes = self.waiting_bytes.saturating_sub(bytes);
        if !wanted || self.phase() == Phase::Stopped {
            Destination::Unwanted
        } else if ticket.staged {
            self.staging = ticket.attempt;
            Destination::Staged
        } else {
            Destination::Queue
        }
    }

    /// Finishes a commit: reports its quarantined objects and, for a list, notifies the reflector that it was applied.
    pub(super) fn committed(&mut self, now: Time, first_list: bool, quarantined: &[BadItem]) {
        let Busy::Committing(list) = self.busy else {
            panic!("Input::Committed without an outstanding Output::Commit")
        };
        self.busy = Busy::No;
        for bad in quarantined {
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
                is_routine: false,
            });
        }
        let Some(FinishedList { attempt, .. }) = list else { return };
        self.stats.lists += 1;
        self.refresh = self.refresh.filter(|from| attempt < *from);
        self.reflector.list_committed(now, attempt);
        if self.absent.take_if(|absent| *absent < attempt).is_some() {
            self.outputs.push_back(Action::Notice(Notice::Installed));
        }
        if !self.populated {
            assert!(
                !(first_list && self.preloaded),
                "InformerConfig::preloaded is set, but the store was not filled with Store::preload"
            );
            debug_assert!(
                first_list || self.preloaded,
                "the store was populated before this informer's first list: give each informer its own store, and set \
                 InformerConfig::preloaded if it was preloaded"
            );
            self.mark_synced();
        }
    }

    pub(super) fn mark_synced(&mut self) {
        self.populated = true;
        if self.fed {
            self.outputs.push_back(Action::Notice(Notice::Phase(Phase::Watching)));
        }
        self.outputs.push_back(Action::Notice(Notice::Synced));
        for handler in &mut self.handlers {
            debug_assert!(!handler.attached, "a handler is attached once");
            handler.attached = true;
            let output = if handler.begun { Action::Complete(handler.id) } else { Action::Attach(handler.id) };
            self.outputs.push_back(output);
        }
    }

    fn failure(&mut self, failure: Failure) {
        self.stats.failures += 1;
        self.outputs.push_back(Action::Notice(Notice::Failure(failure)));
    }
}
