//! What a reconcile needs of its controller and its adapter.

use crate::base::clock::system_wall_clock;
use crate::base::error::Error;
use crate::base::observe::Observed;
use crate::client::api::Operation;
use informer_core::Key;
use informer_core::time::{Duration, Time};
use informer_operator::__private::controller::StatusChange;
use informer_operator::__private::readiness::Clocks;
use std::pin::Pin;
use std::task::{Poll, Waker};

/// A running controller.
pub(crate) trait Host: Send + Sync {
    /// The name in logs and metrics.
    fn name(&self) -> &str;
    fn now(&self) -> Time;
    fn observe(&self, observed: &Observed<'_>);
    /// Runs `key` after `delay` at the latest, whatever its current reconcile returns.
    fn enqueue_after(&self, key: Key, delay: Duration);
    /// Follows up on the current run of `key` after `delay`, unless the key runs before that.
    fn follow_up_after(&self, key: Key, delay: Duration);
    /// Keeps `key` out of the backlog if its current run fails.
    fn keep_priority(&self, key: &Key);
    /// The current run of `key` has changed its parent's status.
    fn status_changed(&self, key: &Key, change: StatusChange);

    fn clocks(&self) -> Clocks {
        Clocks { now: self.now(), unix: system_wall_clock() }
    }
}

/// A call in progress.
pub type Pending<'a, R> = Pin<Box<dyn Future<Output = Result<R, Error>> + Send + 'a>>;

/// The `Client` of an adapter.
pub trait SendRequest: Send + Sync {
    /// `Client::execute`.
    fn send_request(&self, operation: Operation<Vec<u8>>) -> Pending<'_, Vec<u8>>;
    /// Runs `job` on a task or thread of its own, and ignores its result.
    fn spawn(&self, job: Pending<'static, ()>);
}

/// Runs a future whose client and host block.
pub fn run_blocking<R>(future: impl Future<Output = R>) -> R {
    match std::pin::pin!(future).poll(&mut std::task::Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => unreachable!("a blocking adapter has nothing to await"),
    }
}
