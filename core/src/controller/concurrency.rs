//! [`Concurrency`]: when a `Reconciler` without `workers` starts another reconcile.
//!
//! A fixed number of workers would let a few hung calls to an outside system stop all parents, so a slow reconcile is
//! replaced. But replacing one that waits for the API server would send a server more requests the slower it gets.
//!
//! A running reconcile is:
//!
//! - *waiting* while it has a request to its own API server without a response;
//! - *starting* for its first 50 ms, in which it may be about to send one;
//! - *new* for its first 0.5 s, after which it counts as slow.
//!
//! The *backlog* is the keys of low priority, such as those of the initial list. The first row that applies decides:
//!
//! | The running reconciles | Which keys may start |
//! |---|---|
//! | 16 are waiting or starting, counting at most 12 from the backlog | None |
//! | 8 are new | None |
//! | 12 from the backlog are waiting or new | Those of normal priority |
//!
//! The limits are fixed. A slow response does not show whether our own load has caused it.

use super::dispatch::{Controller, Run};
use super::outcome::Verdict;
use crate::object::Key;
use crate::queue::Priority;
use crate::time::{Duration, Time};
use alloc::vec::Vec;
use core::mem;

/// Most reconciles end within this time.
const NEW_FOR: Duration = Duration::from_millis(500);

/// Most reconciles send their first request within this time. If they did not count until then, one free place under
/// [`MAX_WAITING`] would start eight of them.
const STARTING_FOR: Duration = Duration::from_millis(50);

/// On a fast server, this is the only limit that is reached.
const MAX_NEW: usize = 8;

/// A webhook that admits two requests a second clears this many within its default timeout of 10 s.
const MAX_WAITING: usize = 16;

/// The backlog's share of [`MAX_WAITING`]. The rest is for keys of normal priority.
const MAX_WAITING_FROM_BACKLOG: usize = 12;

/// More reconciles than this at once cause a warning, because they may overload an outside system.
pub const MANY_RUNS: usize = 64;

/// More reconciles than this with a [`LONG_WAIT`] cause a warning. Only those that send their requests late can be so many.
const MANY_WAITING: usize = 24;

/// A healthy server responds well within this time.
const LONG_WAIT: Duration = Duration::from_secs(1);

/// Those numbers of reconciles may be intended, so each warning is rare.
const WARNING_INTERVAL: Duration = Duration::from_secs(3600);

/// How often the log says that keys wait because of the server.
const REPORT_INTERVAL: Duration = Duration::from_secs(30);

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
pub struct Capacity {
    /// The lowest priority that may start, or `None` if no key may.
    pub lowest: Option<Priority>,
    /// When time alone may let more keys start.
    pub recheck_at: Option<Time>,
}

impl Capacity {
    /// Any key may start.
    pub const ANY: Capacity = Capacity { lowest: Some(Priority::Low), recheck_at: None };
}

/// The wait of one run for a worker.
#[derive(Clone, Copy)]
pub struct QueueWait {
    pub(crate) from: Time,
    pub(crate) until: Time,
    /// A slow failure has sent the key to the backlog.
    pub(crate) was_demoted: bool,
    /// For how long the controller's server had been slow in all, when the wait ended.
    pub(crate) server_slow_for: Duration,
}

/// The running reconciles of one controller.
#[derive(Default)]
pub struct Concurrency {
    runs: Vec<Running>,
    /// A worker has found too many reconciles waiting for the server, and has not been woken since.
    has_blocked_worker: bool,
    /// The total time in which over [`MAX_NEW`] reconciles waited for the server, up to `measured_until`.
    server_slow_for: Duration,
    measured_until: Time,
    /// When each of the three messages may next be logged.
    next_warning: Time,
    next_overload_warning: Time,
    next_report: Time,
}

struct Running {
    id: RunId,
    key: Key,
    started: Time,
    priority: Priority,
    /// Its requests to its own API server that have no response yet.
    requests: usize,
    /// When `requests` last rose from zero.
    waiting_since: Time,
    /// How long it had waited for that server before.
    earlier_waits: Duration,
    /// The key stays out of the backlog even if this run fails.
    keeps_priority: bool,
}

/// One count for each row of the table of the [module](self).
struct Load {
    waiting_or_starting: usize,
    new: usize,
    backlog_waiting_or_new: usize,
}

impl Running {
    fn is_younger(&self, now: Time, age: Duration) -> bool {
        now < self.started + age
    }

    /// How long it has had a request without a response.
    fn waited_for_server(&self, now: Time) -> Duration {
        if self.requests > 0 { self.earlier_waits + now.since(self.waiting_since) } else { self.earlier_waits }
    }
}

impl Concurrency {
    /// Decides which keys may start.
    pub fn capacity(&mut self, now: Time) -> Capacity {
        let load = self.load(now);
        if load.waiting_or_starting >= MAX_WAITING {
            self.has_blocked_worker = true;
            Capacity { lowest: None, recheck_at: self.next_to_reach(now, STARTING_FOR) }
        } else if load.new >= MAX_NEW {
            Capacity { lowest: None, recheck_at: self.next_to_reach(now, NEW_FOR) }
        } else if load.backlog_waiting_or_new >= MAX_WAITING_FROM_BACKLOG {
            self.has_blocked_worker = true;
            Capacity { lowest: Some(Priority::Normal), recheck_at: self.next_to_reach(now, NEW_FOR) }
        } else {
            Capacity::ANY
        }
    }

    fn load(&self, now: Time) -> Load {
        let waiting_or_younger = |priority: Priority, age: Duration| {
            let runs = self.runs.iter().filter(|run| run.priority == priority);
            runs.filter(|run| run.requests > 0 || run.is_younger(now, age)).count()
        };
        // The backlog can exceed its share if its reconciles send their requests late. That must not block the others.
        let backlog_share = waiting_or_younger(Priority::Low, STARTING_FOR).min(MAX_WAITING_FROM_BACKLOG);
        Load {
            waiting_or_starting: backlog_share + waiting_or_younger(Priority::Normal, STARTING_FOR),
            new: self.runs.iter().filter(|run| run.is_younger(now, NEW_FOR)).count(),
            backlog_waiting_or_new: waiting_or_younger(Priority::Low, NEW_FOR),
        }
    }

    /// When the next run reaches this `age`.
    fn next_to_reach(&self, now: Time, age: Duration) -> Option<Time> {
        self.runs.iter().map(|run| run.started + age).filter(|time| *time > now).min()
    }

    /// Records the start of `run`.
    pub fn run_started(&mut self, run: &Run) {
        self.runs.push(Running {
            id: RunId::of(run),
            key: run.key().clone(),
            started: run.started(),
            priority: run.priority,
            requests: 0,
            waiting_since: run.started(),
            earlier_waits: Duration::ZERO,
            keeps_priority: false,
        });
    }

    /// Describes the wait of `run`, which has just started.
    pub fn queue_wait(&mut self, run: &Run) -> QueueWait {
        self.measure(run.started());
        QueueWait {
            from: run.queued_at,
            until: run.started(),
            was_demoted: run.was_demoted,
            server_slow_for: self.server_slow_for,
        }
    }

    /// Brings `server_slow_for` up to date. Call it before the number of waiting reconciles changes.
    fn measure(&mut self, now: Time) {
        if self.waiting() > MAX_NEW {
            self.server_slow_for += now.since(self.measured_until);
        }
        self.measured_until = self.measured_until.max(now);
    }

    fn waiting(&self) -> usize {
        self.runs.iter().filter(|run| run.requests > 0).count()
    }

    /// Exempts the current run of `key` from the move to the backlog in [`run_ended`](Self::run_ended), because its
    /// retry is urgent. An event of normal priority makes it so, except a child's, which the run may have caused.
    pub fn keep_priority(&mut self, key: &Key) {
        if let Some(run) = self.runs.iter_mut().find(|run| run.key == *key) {
            run.keeps_priority = true;
        }
    }

    /// Returns true if it is time to warn that over [`MANY_RUNS`] reconciles are running.
    pub fn take_warning(&mut self, now: Time) -> bool {
        let is_due = self.runs.len() > MANY_RUNS && now >= self.next_warning;
        if is_due {
            self.next_warning = now + WARNING_INTERVAL;
        }
        is_due
    }

    /// Returns how many reconciles have waited a second for the server, if they may overload it and it is time to warn.
    pub fn take_overload_warning(&mut self, now: Time) -> Option<usize> {
        let waits_long = |run: &&Running| run.requests > 0 && now.since(run.waiting_since) >= LONG_WAIT;
        let waiting = self.runs.iter().filter(waits_long).count();
        if waiting <= MANY_WAITING || now < self.next_overload_warning {
            return None;
        }
        self.next_overload_warning = now + WARNING_INTERVAL;
        Some(waiting)
    }

    /// Returns how many reconciles wait for the server, if they can keep others from starting and it is time to log that.
    pub fn take_report(&mut self, now: Time) -> Option<usize> {
        let waiting = self.waiting();
        if waiting < MAX_WAITING_FROM_BACKLOG || now < self.next_report {
            return None;
        }
        self.next_report = now + REPORT_INTERVAL;
        Some(waiting)
    }

    /// The run `id` sends a request to its own API server. It is ignored if the run has ended.
    pub fn request_started(&mut self, now: Time, id: RunId) {
        self.measure(now);
        let Some(run) = self.runs.iter_mut().find(|run| run.id == id) else { return };
        if run.requests == 0 {
            run.waiting_since = now;
        }
        run.requests += 1;
    }

    /// A request of the run `id` has got its response, or was cancelled. Returns true if the workers have to be woken.
    pub fn request_ended(&mut self, now: Time, id: RunId) -> bool {
        self.measure(now);
        let Some(run) = self.runs.iter_mut().find(|run| run.id == id) else { return false };
        if run.requests == 1 {
            run.earlier_waits = run.waited_for_server(now);
        }
        run.requests -= 1;
        run.requests == 0 && mem::take(&mut self.has_blocked_worker)
    }

    /// Records the end of `run`. Returns true if the workers have to be woken.
    ///
    /// If the run has failed after a long wait for its server, its key moves to the backlog. Otherwise a few parents
    /// whose requests hang would keep taking all the capacity.
    ///
    /// Call this before `Echoes::run_ended`, which enqueues the edits of the parent, and so promotes the key again.
    pub fn run_ended(&mut self, now: Time, controller: &mut Controller, run: &Run, verdict: &Verdict) -> bool {
        self.measure(now);
        let Some(position) = self.runs.iter().position(|it| it.id == RunId::of(run)) else { return false };
        let ended = self.runs.swap_remove(position);
        let is_retried = !verdict.is_success() && !matches!(verdict, Verdict::GiveUp(_));
        if is_retried && ended.waited_for_server(now) > NEW_FOR && !ended.keeps_priority {
            controller.demote(run);
        }
        mem::take(&mut self.has_blocked_worker)
    }
}
