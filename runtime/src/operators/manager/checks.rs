//! [`Checks`]: the user's readiness or liveness checks.
//!
//! A check runs on its own thread, and probes that arrive meanwhile share that call. So a check that blocks costs one thread,
//! and delays no probe by more than [`TIMEOUT`].

use super::exit::with_sources;
use super::task::BoxError;
use crate::base::guard::{self, CatchDropPanic};
use crate::base::sync::{Arc, Mutex, Signal, thread, thread_local};
use informer_core::Escaped;
use std::cell::Cell;
use std::mem;
use std::time::{Duration, Instant};

/// A call that takes longer counts as failed. It is the default `timeoutSeconds` of a probe.
const TIMEOUT: Duration = Duration::from_secs(1);

thread_local! {
    /// A check that calls `ManagerHandle::is_ready` must not wait for itself.
    static IS_IN_CHECK: Cell<bool> = const { Cell::new(false) };
}

type Function = Box<dyn Fn() -> Result<(), BoxError> + Send + Sync>;

/// The checks of one probe.
pub(super) struct Checks {
    probe: &'static str,
    checks: Mutex<Vec<Arc<Check>>>,
}

/// One named check function.
struct Check {
    name: String,
    probe: &'static str,
    function: CatchDropPanic<Function>,
    state: Mutex<State>,
    /// Notified under the lock of `state` when a call ends.
    ended: Signal,
}

/// The running call of a check, and the result of the last one.
#[derive(Default)]
struct State {
    /// The deadline of the call in flight.
    running_until: Option<Instant>,
    last: Option<Result<(), String>>,
}

impl Checks {
    pub(super) fn new(probe: &'static str) -> Self {
        Checks { probe, checks: Mutex::default() }
    }

    pub(super) fn add(&self, name: String, function: Function) {
        let function = CatchDropPanic::new(function);
        let state = Mutex::default();
        let ended = Signal::new();
        self.checks.lock().push(Arc::new(Check { name, probe: self.probe, function, state, ended }));
    }

    pub(super) fn clear(&self) {
        let checks = mem::take(&mut *self.checks.lock());
        drop(checks); // runs the user's destructors, so not under the lock
    }

    /// Runs the checks in parallel, and returns the names of those that fail.
    pub(super) fn failing(&self) -> Vec<String> {
        if IS_IN_CHECK.with(Cell::get) {
            return Vec::new();
        }
        let checks = self.checks.lock().clone();
        let calls: Vec<_> = checks.iter().map(|check| (check, check.start())).collect();
        let failing = calls.into_iter().filter(|(check, (seen, until))| !check.passes(*seen, *until));
        failing.map(|(check, _)| check.name.clone()).collect()
    }

    /// The name, the probe and the last result of each check.
    #[cfg(feature = "http-server")]
    pub(super) fn statuses(&self) -> Vec<[String; 3]> {
        let status = |check: &Arc<Check>| {
            let last = check.state.lock().last.clone();
            let last = last.map_or("not probed yet".into(), |last| last.err().unwrap_or_else(|| "ok".into()));
            [check.name.clone(), check.probe.into(), last]
        };
        self.checks.lock().iter().map(status).collect()
    }
}

impl Check {
    /// Starts a call unless one is in flight. Returns the generation of `ended` to wait past, and the call's deadline.
    fn start(self: &Arc<Self>) -> (u64, Instant) {
        let mut state = self.state.lock();
        let seen = self.ended.generation();
        let is_running = state.running_until.is_some();
        let until = *state.running_until.get_or_insert_with(|| Instant::now() + TIMEOUT);
        drop(state);
        if !is_running {
            let check = Arc::clone(self);
            if let Err(error) = thread::Builder::new().name("informer-check".into()).spawn(move || check.call()) {
                self.record(Err(format!("cannot start its thread: {error}")), CheckOutcome::Ended);
            }
        }
        (seen, until)
    }

    fn call(&self) {
        IS_IN_CHECK.with(|flag| flag.set(true));
        let result = guard::catch(|| (self.function)().map_err(|error| with_sources(&*error)));
        self.record(result.unwrap_or_else(|panic| Err(format!("panicked: {panic}"))), CheckOutcome::Ended);
    }

    fn passes(&self, seen: u64, until: Instant) -> bool {
        if self.ended.wait_past(seen, Some(until)) {
            return self.state.lock().last == Some(Ok(()));
        }
        self.record(Err(format!("no result within {TIMEOUT:?}")), CheckOutcome::TimedOut);
        false
    }

    /// Logs only changes, because a probe repeats every few seconds.
    fn record(&self, result: Result<(), String>, outcome: CheckOutcome) {
        let mut state = self.state.lock();
        if outcome == CheckOutcome::TimedOut && state.running_until.is_none_or(|until| Instant::now() < until) {
            return; // the call ended just after its timeout
        }
        let previous = state.last.replace(result.clone()).unwrap_or(Ok(()));
        if outcome == CheckOutcome::Ended {
            state.running_until = None;
            self.ended.notify();
        }
        drop(state);
        let probe = self.probe;
        let name = Escaped(&self.name);
        _ = guard::call(|| match &result {
            _ if result == previous => {}
            Ok(()) => tracing::info!("the {probe} check \"{name}\" passes again"),
            Err(error) => tracing::warn!("the {probe} check \"{name}\" failed: {}", Escaped(error)),
        });
    }
}

/// Why a result is recorded.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CheckOutcome {
    /// The check has returned, panicked or failed to start.
    Ended,
    /// A probe has stopped waiting, and the check may still be running.
    TimedOut,
}
