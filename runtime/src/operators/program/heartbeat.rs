//! A liveness check that fails while an async runtime runs no tasks, because reconcilers block all of its threads.

use crate::base::sync::{Arc, Mutex};
use crate::operators::manager::task::BoxError;
use std::pin::Pin;
use std::time::{Duration, Instant};

/// Spawns a task on the runtime.
type Spawner = std::sync::Arc<dyn Fn(Pin<Box<dyn Future<Output = ()> + Send>>) + Send + Sync>;

/// Far above the delay of a runtime that is only busy.
const MAX_DELAY: Duration = Duration::from_secs(15);

/// Returns the check. Each call spawns an empty task, unless an earlier one still waits to run.
pub fn heartbeat(spawn: Spawner) -> impl Fn() -> Result<(), BoxError> + Send + Sync {
    with_limit(spawn, MAX_DELAY)
}

fn with_limit(spawn: Spawner, limit: Duration) -> impl Fn() -> Result<(), BoxError> + Send + Sync {
    let waiting_since: Arc<Mutex<Option<Instant>>> = Arc::default();
    move || {
        let mut since = waiting_since.lock();
        match *since {
            Some(since) if since.elapsed() < limit => Ok(()),
            Some(_) => Err("the runtime runs no tasks; move blocking calls out of async reconcilers".into()),
            None => {
                *since = Some(Instant::now());
                drop(since);
                let waiting_since = Arc::clone(&waiting_since);
                spawn(Box::pin(async move { *waiting_since.lock() = None }));
                Ok(())
            }
        }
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
        let check = with_limit(std::sync::Arc::new(move |task| queue.lock().push(task)), Duration::ZERO);
        assert!(check().is_ok());
        assert!(check().is_err() && check().is_err());
        run_blocking(tasks.lock().pop().unwrap());
        assert!(tasks.lock().is_empty() && check().is_ok());
    }
}
