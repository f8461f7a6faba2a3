//! [`Replica`]: a manager that runs on a thread of its own.

use informer_runtime::operators::manager::{ManagerError, ManagerHandle, StopReason};
use std::thread::{self, JoinHandle};

/// What a manager's `run` returns.
pub type Exit = Result<StopReason, ManagerError>;

/// A running manager of any adapter. Dropping it leaves the manager running.
pub struct Replica {
    /// The manager's handle.
    pub handle: ManagerHandle,
    /// `None` after a join.
    run: Option<JoinHandle<Exit>>,
}

impl Replica {
    /// Call it as `Replica::spawn(manager.handle(), || manager.run())`.
    pub fn spawn(handle: ManagerHandle, run: impl FnOnce() -> Exit + Send + 'static) -> Self {
        Replica { handle, run: Some(thread::spawn(run)) }
    }

    /// True if `run` has returned.
    pub fn is_finished(&self) -> bool {
        self.run.as_ref().is_none_or(JoinHandle::is_finished)
    }

    /// Waits until the manager has ended.
    pub fn join(&mut self) -> Exit {
        self.run.take().expect("it is joined once").join().unwrap()
    }

    /// Stops the manager and waits for it. Panics if it fails, or has stopped by itself.
    #[track_caller]
    pub fn stop(mut self) {
        assert!(!self.is_finished(), "the replica has stopped by itself: {:?}", self.join());
        self.handle.stop();
        self.join().unwrap();
    }
}
