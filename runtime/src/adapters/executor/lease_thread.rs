//! [`LeaseThread`]: runs a manager's elections on a thread of their own, so that a reconciler that blocks cannot delay them.
//!
//! The thread has a small runtime, and uses the manager's client with its credentials. It needs no connection that
//! another runtime drives: tokio's connections are kept for each runtime, and an HTTP/1.1 one is driven by its request.
//!
//! A renewal then says nothing about whether the replica works. So [`LeaseThread::check_runtime`] fails once the manager's
//! runtime has made no progress for [`MAX_STALL`], and the Lease expires as it does in an outage.

use super::shared::AsyncFactory;
use super::task::{BoxFuture, Executor, Spawner};
use crate::base::error::Error;
use crate::base::observe::tracing::log_warning;
use crate::base::sync::stack::stack_size;
use crate::base::sync::{Arc, OnceLock, Signal, Weak};
use crate::operators::controller::last_poll::LastPoll;
use crate::operators::program::Heartbeat;
use std::time::{Duration, Instant};
use std::{io, thread};

/// Long enough for a subprocess or a blocking client, and short enough that a standby takes over after a deadlock.
const MAX_STALL: Duration = Duration::from_secs(60);

/// A single-threaded runtime that no thread runs yet.
pub struct SmallRuntime {
    /// Spawns its tasks.
    pub spawner: Spawner,
    /// Runs them on the calling thread until the future completes, and then drops them.
    pub run_until: Box<dyn FnOnce(BoxFuture<'static>) + Send>,
}

/// The thread of one manager. It starts with the first election, and ends at [`stop`](Self::stop).
pub struct LeaseThread {
    new_runtime: fn() -> io::Result<SmallRuntime>,
    /// The factory of the manager's controllers. A task's context can outlive it, and must not keep its caches.
    factory: Weak<AsyncFactory>,
    /// The manager's background factory, whose stop waits for the thread.
    background: Arc<AsyncFactory>,
    /// `None` inside if the elections have to run on `background`.
    started: OnceLock<Option<Started>>,
    stop: Arc<Signal>,
}

struct Started {
    spawner: Spawner,
    /// One for each factory. On smol, they can have different executors.
    heartbeats: Vec<Heartbeat>,
}

impl LeaseThread {
    /// Starts nothing yet.
    pub fn new(
        new_runtime: fn() -> io::Result<SmallRuntime>,
        factory: Weak<AsyncFactory>,
        background: Arc<AsyncFactory>,
    ) -> Self {
        LeaseThread { new_runtime, factory, background, started: OnceLock::new(), stop: Arc::new(Signal::new()) }
    }

    /// Runs `job` on the thread. Make the first call on the manager's runtime, after both factories have started.
    pub fn spawn(&self, job: BoxFuture<'static>) {
        match self.started.get_or_init(|| self.start_if_possible()) {
            Some(started) => (started.spawner)(job),
            None => self.background.spawn(None, || false, job),
        }
    }

    /// Call it before each request of an election.
    ///
    /// # Errors
    ///
    /// If the manager's runtime is stuck. The request must not be sent then.
    pub fn check_runtime(&self) -> Result<(), Error> {
        let Some(Some(started)) = self.started.get() else { return Ok(()) };
        if started.heartbeats.iter().all(|heartbeat| heartbeat.delay() < MAX_STALL) {
            return Ok(());
        }
        let cause = "the runtime has run no new task for a minute; move blocking calls out of async reconcilers";
        Err(Error::not_sent("request for the Lease".into(), cause, None))
    }

    /// Drops the jobs and ends the thread, without waiting.
    pub fn stop(&self) {
        self.stop.notify();
    }

    fn start_if_possible(&self) -> Option<Started> {
        // An election needs one clock, and another thread cannot follow one that a test has paused.
        if !follows_system_clock(self.background.executor) {
            return None;
        }
        let warn = |error: &io::Error| {
            log_warning(format_args!("cannot start the thread that renews the Lease, so a task does that: {error}"));
        };
        self.start().inspect_err(warn).ok()
    }

    fn start(&self) -> io::Result<Started> {
        let SmallRuntime { spawner, run_until } = (self.new_runtime)()?;
        let stop = Arc::clone(&self.stop);
        let wait_guard = self.background.core.wait_group().enter();
        thread::Builder::new().name("informer-lease".into()).stack_size(stack_size()).spawn(move || {
            run_until(Box::pin(async move { stop.past(0).await }));
            drop(wait_guard);
        })?;
        let factory = self.factory.upgrade();
        let runtimes = factory.iter().chain([&self.background]).filter_map(|factory| factory.tasks.runner());
        let last_poll = factory.as_ref().map(|factory| LastPoll::of(&factory.core)).unwrap_or_default();
        let heartbeats = runtimes.map(|spawn| Heartbeat::new(spawn, Arc::clone(&last_poll))).collect();
        Ok(Started { spawner, heartbeats })
    }
}

fn follows_system_clock(executor: &dyn Executor) -> bool {
    let before = Instant::now();
    let reading = executor.now();
    before <= reading && reading <= Instant::now()
}
