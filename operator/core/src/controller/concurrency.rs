//! [`Concurrency`]: how a `Reconciler` without `workers` shares its workers between new changes and the backlog.
//!
//! The *backlog* is the keys of low priority: those of the initial list and of resyncs, and the retries after a slow
//! failure. It takes at most 12 of the 16 workers, so parents whose calls hang leave room for a user's edit.
//!
//! The limits are fixed. Replacing a slow reconcile would send a system more requests the slower it gets.

use alloc::vec::Vec;
use informer_core::__private::controller::{demote, is_success, priority_of};
use informer_core::controller::Verdict;
use informer_core::controller::{Controller, Run};
use informer_core::object::Key;
use informer_core::queue::Priority;
use informer_core::time::{Duration, Time};

/// The backlog's share of [`Concurrency::WORKERS`].
const BACKLOG_WORKERS: usize = 12;

/// Most reconciles end within this time. A later failure counts as a timeout, because an error does not say if it is one.
const SLOW_FAILURE: Duration = Duration::from_millis(500);

/// The running reconciles of one controller.
#[derive(Default)]
pub struct Concurrency {
    runs: Vec<Running>,
}

struct Running {
    key: Key,
    started: Time,
    priority: Priority,
    /// The key stays out of the backlog even if this run fails.
    keeps_priority: bool,
}

impl Concurrency {
    /// The limit for the dispatcher. A webhook that admits two requests a second clears this many within its default
    /// timeout of 10 s.
    pub const WORKERS: usize = 16;

    /// The lowest priority that a free worker may take.
    pub fn lowest_priority(&self) -> Priority {
        let from_backlog = self.runs.iter().filter(|run| run.priority == Priority::Low).count();
        if from_backlog < BACKLOG_WORKERS { Priority::Low } else { Priority::Normal }
    }

    /// True if runs that are at least `age` old have all workers, or all of the backlog's.
    pub fn is_blocked(&self, now: Time, age: Duration) -> bool {
        let old = || self.runs.iter().filter(|run| now.since(run.started) >= age);
        old().count() >= Self::WORKERS || old().filter(|run| run.priority == Priority::Low).count() >= BACKLOG_WORKERS
    }

    /// Records the start of `run`.
    pub fn run_started(&mut self, run: &Run) {
        let key = run.key().clone();
        self.runs.push(Running { key, started: run.started(), priority: priority_of(run), keeps_priority: false });
    }

    /// Exempts the current run of `key` from the move to the backlog in [`run_ended`](Self::run_ended), because its
    /// retry is urgent. An event of normal priority makes it so, except a child's, which the run may have caused.
    pub fn keep_priority(&mut self, key: &Key) {
        if let Some(run) = self.runs.iter_mut().find(|run| run.key == *key) {
            run.keeps_priority = true;
        }
    }

    /// Records the end of `run`. After a timeout or a slow failure, its key moves to the backlog. Otherwise the retries of
    /// parents that hang would keep taking all workers.
    ///
    /// Call this before `Echoes::run_ended`, which enqueues the edits of the parent, and so promotes the key again.
    pub fn run_ended(&mut self, now: Time, controller: &mut Controller, run: &Run, verdict: &Verdict) {
        let Some(position) = self.runs.iter().position(|running| running.key == *run.key()) else { return };
        let ended = self.runs.swap_remove(position);
        let is_retried = !is_success(verdict) && !matches!(verdict, Verdict::GiveUp(_));
        let is_slow = now.since(ended.started) > SLOW_FAILURE || matches!(verdict, Verdict::CutShort(_));
        if is_retried && is_slow && !ended.keeps_priority {
            demote(controller, run);
        }
    }
}
