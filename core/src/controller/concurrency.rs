//! [`Concurrency`]: when a `Reconciler` without `workers` starts another reconcile.
//!
//! A fixed number of workers would let a few hung calls to an outside system stop all parents, so a slow reconcile is
//! replaced. But replacing one that waits for the API server would send a server more requests the slower it gets. So each
//! running reconcile is in one of three states:
//!
//! ```text
//!           after 0.5 s  ┌─► waits for its own API server     counts toward the 16
//!   new ─────────────────┤      ▲ request   │ response
//!   8 at most, which     │      │           ▼
//!   count toward the 16  └─► waits for anything else          does not count
//! ```
//!
//! A new reconcile counts because it is about to send requests. Otherwise eight would start for one free place.
//!
//! The limits are fixed. A slow response does not show whether our own load has caused it.

use super::dispatch::{Controller, Run};
use super::outcome::Verdict;
use crate::queue::Priority;
use crate::time::{Duration, Time};
use alloc::vec::Vec;
use core::mem;

/// Most reconciles end within this time.
const NEW_FOR: Duration = Duration::from_millis(500);

/// On a fast server, this is the only limit that is reached.
const MAX_NEW: usize = 8;

/// A webhook that admits two requests a second clears this many within its default timeout of 10 s.
const MAX_WAITING: usize = 16;

/// The backlog's share of [`MAX_WAITING`]. The rest is room for live changes.
const MAX_WAITING_FROM_BACKLOG: usize = 12;

/// More reconciles than this at once cause a warning, because they may overload an outside system.
pub const MANY_RUNS: usize = 64;

/// That number of reconciles may be intended, so the warning is rare.
const WARNING_INTERVAL: Duration = Duration::from_secs(3600);

/// Identifies a run. Its key does not, because a request can outlive its reconcile.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct RunId(u64);

impl RunId {
    /// The id of `run` within its controller.
    pub fn of(run: &Run) -> Self {
        RunId(run.serial)
    }
}

/// Which keys may start now.
pub struct Room {
    /// The lowest priority that may start, or `None` if no key may.
    pub lowest: Option<Priority>,
    /// When time alone may make more room.
    pub recheck_at: Option<Time>,
}

impl Room {
    /// Any key may start.
    pub const ANY: Room = Room { lowest: Some(Priority::Low), recheck_at: None };
}

/// The running reconciles of one controller.
#[derive(Default)]
pub struct Concurrency {
    runs: Vec<Running>,
    /// A worker has found too many reconciles waiting for the server, and has not been woken since.
    has_blocked_worker: bool,
    next_warning: Time,
}

struct Running {
    id: RunId,
    new_until: Time,
    priority: Priority,
    /// Its requests to its own API server that have no response yet.
    requests: usize,
}

impl Concurrency {
    /// Decides which keys may start.
    pub fn room(&mut self, now: Time) -> Room {
        let new = self.runs.iter().filter(|run| now < run.new_until);
        let waiting = self.runs.iter().filter(|run| now < run.new_until || run.requests > 0);
        let from_backlog = waiting.clone().filter(|run| run.priority == Priority::Low);

        let is_full = waiting.count() >= MAX_WAITING;
        let is_backlog_full = from_backlog.count() >= MAX_WAITING_FROM_BACKLOG;
        self.has_blocked_worker |= is_full || is_backlog_full;

        let recheck_at = new.clone().map(|run| run.new_until).min();
        if is_full || new.count() >= MAX_NEW {
            Room { lowest: None, recheck_at }
        } else if is_backlog_full {
            Room { lowest: Some(Priority::Normal), recheck_at }
        } else {
            Room::ANY
        }
    }

    /// Records the start of `run`.
    pub fn run_started(&mut self, run: &Run) {
        let new_until = run.started() + NEW_FOR;
        self.runs.push(Running { id: RunId::of(run), new_until, priority: run.priority, requests: 0 });
    }

    /// Returns true if it is time to warn that over [`MANY_RUNS`] reconciles are running.
    pub fn take_warning(&mut self, now: Time) -> bool {
        let is_due = self.runs.len() > MANY_RUNS && now >= self.next_warning;
        if is_due {
            self.next_warning = now + WARNING_INTERVAL;
        }
        is_due
    }

    /// The run `id` sends a request to its own API server. It is ignored if the run has ended.
    pub fn request_started(&mut self, id: RunId) {
        if let Some(run) = self.runs.iter_mut().find(|run| run.id == id) {
            run.requests += 1;
        }
    }

    /// A request of the run `id` has got its response, or was cancelled. Returns true if the workers have to be woken.
    pub fn request_ended(&mut self, id: RunId) -> bool {
        let Some(run) = self.runs.iter_mut().find(|run| run.id == id) else { return false };
        run.requests -= 1;
        run.requests == 0 && mem::take(&mut self.has_blocked_worker)
    }

    /// Records the end of `run`. Returns true if the workers have to be woken.
    ///
    /// A slow failure is retried with the backlog, or a few parents that hang would keep taking all the room. The events that
    /// have enqueued its key meanwhile do not prevent that, because its own writes to children cause such events. Call this
    /// before `Echoes::run_ended`, which enqueues the edits of the parent, and so promotes the key again.
    pub fn run_ended(&mut self, now: Time, controller: &mut Controller, run: &Run, verdict: &Verdict) -> bool {
        self.runs.retain(|running| running.id != RunId::of(run));
        let is_retried = !verdict.is_success() && !matches!(verdict, Verdict::GiveUp(_));
        if is_retried && now.since(run.started()) > NEW_FOR {
            controller.demote(run);
        }
        mem::take(&mut self.has_blocked_worker)
    }
}
