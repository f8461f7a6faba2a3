//! [`AsyncFactory`]: the state that a factory's tasks and handles share, and how its tasks are spawned and counted.

use super::inbox::ResponseSink;
use super::task::{BoxFuture, Executor, Spawner};
use crate::base::sync::Arc;
use crate::base::sync::WaitGroupGuard;
use crate::base::sync::deferred_spawn::DeferredSpawn;
use crate::client::transport::error::Fault;
use crate::informers::factory::FactoryCore;
use informer_core::wire::Request;
use std::pin::Pin;
use std::sync::atomic::AtomicBool;
use std::task::{Context, Poll};

/// Sends the requests of informers.
pub trait Transport: Send + Sync {
    /// Sends `request` and passes the whole response to `sink`. Dropping the future cancels the request.
    fn exchange<'a>(&'a self, request: Request, sink: &'a ResponseSink) -> BoxFuture<'a, Result<(), Fault>>;

    /// Stops reusing the open connections and closes the idle ones.
    fn close_idle(&self);

    /// Waits until the connections retired by `close_idle` are closed, except those still in use.
    fn wait_closed(&self) -> BoxFuture<'_>;
}

/// A factory whose work runs in tasks.
pub struct AsyncFactory {
    /// The informers.
    pub core: FactoryCore,
    /// The async runtime.
    pub executor: &'static dyn Executor,
    pub(super) transport: Arc<dyn Transport>,
    pub(super) tasks: DeferredSpawn<Spawner, Deferred>,
    /// The runtime has dropped a driver that had not finished.
    pub(super) has_lost_runtime: AtomicBool,
}

/// A task that waits for the factory to start.
pub(super) struct Deferred {
    work: BoxFuture<'static>,
    /// Declared after `work`, so that it is dropped after it.
    wait_guard: Option<WaitGroupGuard>,
    is_over: Box<dyn Fn() -> bool + Send>,
}

impl Deferred {
    fn spawn(self, spawner: &Spawner, of_factory: WaitGroupGuard) {
        spawner(Box::pin(Counted { work: self.work, _wait_guards: (self.wait_guard, of_factory) }));
    }
}

/// A running task. Whatever `work` holds is dropped before the task stops being counted.
struct Counted {
    work: BoxFuture<'static>,
    _wait_guards: (Option<WaitGroupGuard>, WaitGroupGuard),
}

impl Future for Counted {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.work.as_mut().poll(cx)
    }
}

impl AsyncFactory {
    /// Creates a factory that has not started.
    pub fn new(core: FactoryCore, executor: &'static dyn Executor, transport: Arc<dyn Transport>) -> Self {
        AsyncFactory {
            core,
            executor,
            transport,
            tasks: DeferredSpawn::default(),
            has_lost_runtime: AtomicBool::new(false),
        }
    }

    /// Spawns a task that is counted by the factory and by the wait group of `wait_guard`.
    ///
    /// Before the factory starts, the task is queued, and is discarded if `is_over` becomes true. After a stop it is dropped.
    pub fn spawn(
        &self,
        wait_guard: Option<WaitGroupGuard>,
        is_over: impl Fn() -> bool + Send + 'static,
        work: impl Future<Output = ()> + Send + 'static,
    ) {
        self.discard_obsolete();
        let task = Deferred { work: Box::pin(work), wait_guard, is_over: Box::new(is_over) };
        if let Some((spawner, task, counted)) = self.tasks.run(task, self.core.wait_group()) {
            task.spawn(&spawner, counted);
        }
    }

    /// Discards queued tasks that have nothing left to do, so that waiting for them does not require a start.
    pub(super) fn discard_obsolete(&self) {
        self.tasks.forget(|task| (task.is_over)());
    }

    /// Spawns the queued tasks. The first call chooses the runtime for all later tasks.
    pub(super) fn spawn_queued(&self, spawner: &Spawner) {
        for (task, counted) in self.tasks.start(Arc::clone(spawner), self.core.wait_group()) {
            task.spawn(spawner, counted);
        }
    }

    /// True until the factory is started or stopped.
    pub(super) fn awaits_start(&self) -> bool {
        self.tasks.is_waiting()
    }

    /// Asks everything to stop, without waiting.
    pub fn request_stop(&self) {
        self.core.request_stop();
        self.tasks.stop();
        // Another factory of the same client opens new connections.
        self.transport.close_idle();
    }
}
