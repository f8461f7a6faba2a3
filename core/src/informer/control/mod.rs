//! [`Control`]: the decisions of an informer, without its object type.
//!
//! It does the job of client-go's `controller.processLoop`. After each input, [`Control::pump`] moves everything along
//! this path until the driver has to act:
//!
//! ```text
//! reflector ──effects──► work list ──► Decode ──► fifo ──► Commit ──► attach, resync
//!     ▲                  work.rs       └────── jobs.rs ─────────┘     handlers.rs
//!     └── chunks of the body, while there is room: backpressure.rs
//! ```
//!
//! `Control` is compiled once. The objects that it decides about, and the fifo, are in a
//! [`Pending`](super::pending::Pending).

mod backpressure;
mod handlers;
mod jobs;
mod work;

use super::pending::AnyPending;
use super::untyped::{Action, ControlInput};
use super::{InformerConfig, Notice, Stats};
use crate::object::Resource;
use crate::reflector::rollback::Relist;
use crate::reflector::{Effect, Failure, Health, Phase, Reflector, ReflectorConfig, why};
use crate::rng::Rng;
use crate::time::{Clock, Deadline, Duration, Time};
use crate::wire::RequestId;
use alloc::collections::VecDeque;
use alloc::format;
use backpressure::FlowControl;
use core::fmt;
use handlers::Handlers;
use jobs::Jobs;
use work::{Work, WorkList};

/// The state of an [`Informer`](super::Informer), which documents the methods that the two have in common.
pub(super) struct Control {
    pub(super) reflector: Reflector,
    pub(super) clock: Clock,
    source: Source,
    flow: FlowControl,
    work: WorkList,
    jobs: Jobs,
    store: StoreState,
    handlers: Handlers,
    /// The last attempt that found the resource not installed, until a later list is in the store.
    pub(super) absent: Option<u64>,
    pub(super) outputs: VecDeque<Action>,
    stats: Stats,
}

/// Where an informer's objects come from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Reflector,
    /// The program passes them as `Input::Fed`, beginning with a list. The reflector never starts.
    Manual {
        has_list: bool,
    },
}

/// What the driver's store holds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum StoreState {
    Empty,
    /// Saved state, which no list has confirmed yet.
    Preloaded,
    Synced,
}

impl Control {
    pub(super) fn new(config: InformerConfig, seed: u64) -> Self {
        // Informers that differ in any of these draw different jitter.
        let ReflectorConfig { resource, namespace, label_selector, field_selector, .. } = &config.reflector;
        let name = format!("{resource:?} {namespace:?} {label_selector:?} {field_selector:?}");
        let rng = Rng::derive(seed, &name);
        let mut reflector = Reflector::new(config.reflector, config.accept, rng);
        let store = if config.preloaded.is_some() { StoreState::Preloaded } else { StoreState::Empty };
        if let Some(version) = config.preloaded {
            reflector.preloaded(version);
        }
        Control {
            reflector,
            clock: Clock::default(),
            source: if config.fed { Source::Manual { has_list: false } } else { Source::Reflector },
            flow: FlowControl::new(config.in_flight_bytes),
            work: WorkList::default(),
            jobs: Jobs::new(config.strict_decode),
            store,
            handlers: Handlers::new(config.min_resync),
            absent: None,
            outputs: VecDeque::new(),
            stats: Stats::default(),
        }
    }

    pub(super) fn phase(&self) -> Phase {
        let phase = self.reflector.phase();
        if self.is_manual() && self.has_synced() && phase == Phase::Idle { Phase::Watching } else { phase }
    }

    pub(super) fn health(&self) -> Health {
        self.reflector.health()
    }

    pub(super) fn has_synced(&self) -> bool {
        self.store == StoreState::Synced
    }

    pub(super) fn is_held_up(&self) -> bool {
        self.handlers.is_any_full()
    }

    fn is_manual(&self) -> bool {
        self.source != Source::Reflector
    }

    fn is_stopped(&self) -> bool {
        self.reflector.phase() == Phase::Stopped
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
        if !self.is_stopped() {
            self.handlers.emit_due_resyncs(now, &mut self.outputs);
        }
        now
    }

    pub(super) fn handle(&mut self, now: Time, input: ControlInput<'_>, pending: &mut dyn AnyPending) {
        let now = self.advance(now);
        match input {
            ControlInput::Start if self.is_manual() => {}
            ControlInput::Start => self.reflector.start(now),
            ControlInput::Stop => {
                self.reflector.stop();
                self.work.clear();
                pending.discard_all();
            }
            ControlInput::Connected { id }
            | ControlInput::Head { id, .. }
            | ControlInput::Body { id, .. }
            | ControlInput::End { id, .. }
                if self.is_stale(id) =>
            {
                self.stats.stale_answers += 1
            }
            ControlInput::Connected { id } => self.reflector.connected(id),
            ControlInput::Head { id, head } => {
                self.reflector.connected(id);
                self.reflector.head(now, id, head);
            }
            ControlInput::Body { id, bytes } => self.body(now, id, bytes),
            ControlInput::End { id, end } => self.end(now, id, end),
            ControlInput::Tick => {}
            ControlInput::WallClock(unix) => self.reflector.wall_clock(now, unix),
            ControlInput::AddHandler { id, resync } => {
                self.handlers.add(now, id, resync, &mut self.outputs);
                if self.has_synced() {
                    self.handlers.attach_all(&mut self.outputs);
                }
            }
            ControlInput::RemoveHandler { id } => self.handlers.remove(id, &mut self.outputs),
            ControlInput::Backlog { id, full } => self.handlers.set_full(id, full),
            ControlInput::CatchUp(round) => self.reflector.request_catch_up(round),
            ControlInput::Refresh => self.refresh(now),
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
        let next_resync = if self.is_stopped() { None } else { self.handlers.next_resync() };
        let resync = next_resync.map(|at| Deadline { at, why: why::RESYNC });
        let soonest = Deadline::sooner(self.reflector.deadline(), resync)?;
        // A timer that is already due fires with the next input, so report a deadline just after the current time.
        let at = soonest.at.max(self.clock.now() + Duration::from_nanos(1));
        Some(Deadline { at, ..soonest })
    }

    /// True if the request `id` is no longer in flight.
    fn is_stale(&self, id: RequestId) -> bool {
        self.reflector.in_flight() != Some(id)
    }

    /// Processes the reflector's effects and the queued work until the driver has to act.
    pub(super) fn pump(&mut self, now: Time, pending: &mut dyn AnyPending) {
        loop {
            self.reflector.advance_catch_up(now);
            while let Some(effect) = self.reflector.poll() {
                self.effect(effect, pending);
            }

            // A step can cause new effects, as when a list is rejected.
            let may_work = self.jobs.is_idle() && !self.is_stopped() && !self.is_held_up();
            if may_work && self.step(now, pending) {
                continue;
            }
            // The steps may have made room for more of the body.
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

    /// Turns one effect of the reflector into outputs or queued work.
    fn effect(&mut self, effect: Effect, pending: &mut dyn AnyPending) {
        match effect {
            Effect::Send(request) => self.send(request),
            Effect::Cancel(id) => self.cancel(id),
            Effect::Items { attempt, staged, batch } => self.queue_for_decode(self.jobs.ticket(attempt, staged), batch),
            Effect::Finish(list) => self.work.push(Work::Finish(list)),
            Effect::NotInstalled(finding) => self.work.push(Work::NotInstalled(finding)),
            Effect::Discard { attempt } => self.discard_list(attempt, pending),
            Effect::Bookmark(version) => self.work.push(Work::Bookmark(version)),
            Effect::CaughtUp(round) => self.work.push(Work::CaughtUp(round)),
            Effect::Failure(failure) => self.report(failure),
            Effect::WatchBuffered => self.notify(Notice::WatchBuffered),
            Effect::Progress(progress) => self.notify(Notice::Progress(progress)),
            Effect::Phase(phase) => self.notify(Notice::Phase(phase)),
        }
    }

    /// Schedules a manual input. Returns false if it is to be discarded, because the informer has stopped.
    pub(super) fn feed(&mut self, is_list: bool, fed: &dyn fmt::Debug) -> bool {
        assert!(self.is_manual(), "Input::Fed requires InformerConfig::fed, but this informer reads from a server");
        if self.is_stopped() {
            return false;
        }
        assert!(
            !self.is_held_up(),
            "cannot feed an informer while a handler is full: check Informer::is_held_up first"
        );
        let has_list = is_list || self.source == Source::Manual { has_list: true };
        self.source = Source::Manual { has_list };
        assert!(has_list, "the first Input::Fed must be a list, which may be empty; got {fed:?}");
        self.work.push(Work::Fed);
        true
    }

    /// Reports the first sync, and attaches the handlers that have waited for it.
    pub(super) fn mark_synced(&mut self) {
        self.store = StoreState::Synced;
        if self.is_manual() {
            self.notify(Notice::Phase(Phase::Watching));
        }
        self.notify(Notice::Synced);
        self.handlers.attach_all(&mut self.outputs);
    }

    fn report(&mut self, failure: Failure) {
        self.stats.failures += 1;
        self.notify(Notice::Failure(failure));
    }

    fn notify(&mut self, notice: Notice) {
        self.outputs.push_back(Action::Notice(notice));
    }

    #[cfg(not(debug_assertions))]
    fn check(&self) {}

    /// Asserts the invariants in the documentation of the [parent module](super).
    #[cfg(debug_assertions)]
    fn check(&self) {
        self.handlers.check(self.has_synced());
        self.work.check();
        if self.is_stopped() {
            assert!(self.work.is_empty() && self.deadline().is_none(), "a stopped informer has no work or deadline");
        } else if self.is_held_up() {
            let read = self.reflector.reading().filter(|id| !self.flow.is_paused(*id));
            assert_eq!(read, None, "no body is read while a handler is full");
        } else if self.jobs.is_idle() {
            assert!(
                self.work.is_empty() && !self.flow.has_unparsed(),
                "work waits only for an outstanding Decode or Commit, or for a full handler"
            );
        }
    }
}
