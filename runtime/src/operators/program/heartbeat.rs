//! Notices that an async runtime runs no tasks, because reconcilers block all of its threads, and fails liveness then.

use crate::base::sync::{Arc, Mutex};
use crate::informers::factory::FactoryCore;
use crate::operators::controller::last_poll::LastPoll;
use crate::operators::manager::task::BoxError;
use std::pin::Pin;
use std::time::{Duration, Instant};

/// Spawns a task on the runtime.
type Spawner = std::sync::Arc<dyn Fn(Pin<Box<dyn Future<Output = ()> + Send>>) + Send + Sync>;

/// Far above the delay of a runtime that is only busy.
const MAX_DELAY: Duration = Duration::from_secs(15);

/// Measures how long a runtime has made no progress.
///
/// A new task can wait behind many reconciles that block one after the other. So the end of each counts as progress too.
pub(crate) struct Heartbeat {
    spawn: Spawner,
    last_poll: Arc<LastPoll>,
    /// When the task was spawned that has not run yet.
    waiting_since: Arc<Mutex<Option<Instant>>>,
}

impl Heartbeat {
    pub(crate) fn new(spawn: Spawner, last_poll: Arc<LastPoll>) -> Self {
        Heartbeat { spawn, last_poll, waiting_since: Arc::default() }
    }

    /// How long the empty task of an earlier call has been waiting without other progress. If none waits, spawns one and returns zero.
    pub(crate) fn delay(&self) -> Duration {
        let mut waiting_since = self.waiting_since.lock();
        if let Some(since) = *waiting_since {
            return since.elapsed().min(self.last_poll.elapsed().unwrap_or(Duration::MAX));
        }
        *waiting_since = Some(Instant::now());
        drop(waiting_since);
        let waiting_since = Arc::clone(&self.waiting_since);
        (self.spawn)(Box::pin(async move { *waiting_since.lock() = None }));
        Duration::ZERO
    }
}

/// Returns the liveness check.
pub fn heartbeat(spawn: Spawner, factory: &FactoryCore) -> impl Fn() -> Result<(), BoxError> + Send + Sync + use<> {
    with_limit(Heartbeat::new(spawn, LastPoll::of(factory)), MAX_DELAY)
}

fn with_limit(heartbeat: Heartbeat, limit: Duration) -> impl Fn() -> Result<(), BoxError> + Send + Sync {
    move || {
        if heartbeat.delay() > limit {
            return Err("the runtime runs no tasks; move blocking calls out of async reconcilers".into());
        }
        Ok(())
    }
}

#[cfg(all(test, not(shuttle)))]
mod tests {
    use super::*;
    use crate::operators::reconcile::run_blocking;

    #[test]
    fn check_fails_until_its_task_has_run() {
        let tasks = Arc::new(Mutex::new(Vec::new()));
        let queue = Arc::clone(&tasks);
        let heartbeat = Heartbeat::new(std::sync::Arc::new(move |task| queue.lock().push(task)), Arc::default());
        let check = with_limit(heartbeat, Duration::ZERO);
        assert!(check().is_ok());
        std::thread::sleep(Duration::from_millis(1));
        assert!(check().is_err() && check().is_err());
        run_blocking(tasks.lock().pop().unwrap());
        assert!(tasks.lock().is_empty() && check().is_ok());
    }

    #[test]
    fn end_of_a_blocking_poll_counts_as_progress() {
        let last_poll = Arc::<LastPoll>::default();
        let heartbeat = Heartbeat::new(std::sync::Arc::new(drop), Arc::clone(&last_poll));
        heartbeat.delay();
        std::thread::sleep(Duration::from_millis(5));
        let poll_ended = Instant::now();
        last_poll.record();
        assert!(heartbeat.delay() <= poll_ended.elapsed());
    }
}
