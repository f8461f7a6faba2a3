//! The worker tasks of a controller.

use super::shared::AsyncFactory;
use super::task::Executor;
use super::time_slice::TimeSlice;
use crate::base::guard::{self, CatchDropPanic};
use crate::base::sync::{Arc, WaitGroup, Weak};
use crate::informers::handler::HandlerLoop;
use crate::informers::informer::InformerHandle;
use crate::operators::controller::{Context, ControllerBuilder, ControllerCore, Work};
use futures_core::Stream;
use informer_core::controller::{Outcome, ReconcileError};
use informer_core::{Key, Object};
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Instant;

/// Reconciles after which a worker yields, unless its [`TimeSlice`] ends first. A reconciler that never waits would
/// otherwise starve the informers.
const BURST: usize = 64;

/// The tasks of a started controller.
#[derive(Clone)]
pub struct Workers {
    /// The queue and its counters.
    pub core: Arc<ControllerCore>,
    /// Counts the tasks.
    pub wait_group: Arc<WaitGroup>,
    /// Spawns the tasks.
    pub factory: Arc<AsyncFactory>,
}

impl Workers {
    /// Spawns the controller's tasks, or queues them until the factory starts.
    pub fn start<T, F, Fut>(
        factory: Arc<AsyncFactory>,
        builder: ControllerBuilder<T>,
        primary: &InformerHandle<T>,
        reconcile: F,
    ) -> Self
    where
        T: Object,
        F: Fn(Key, Context<T>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<Outcome, ReconcileError>> + Send + 'static,
    {
        let executor = factory.executor;
        let (core, sources) = builder.cuts_short().build(&factory.core);
        if factory.awaits_start()
            && let Some(spawn) = executor.spawner()
        {
            spawn(Box::pin(report_missing_start(executor, Arc::clone(&core))));
        }
        let is_over = || {
            let core = Arc::clone(&core);
            move || core.is_stopped()
        };
        for source in sources {
            factory.spawn_handler(is_over(), source);
        }
        let wait_group = Arc::new(WaitGroup::default());
        core.set_adapter(&factory, &wait_group);
        let pool = Arc::new(Pool {
            core: Arc::clone(&core),
            wait_group: Arc::clone(&wait_group),
            factory: Arc::downgrade(&factory),
            executor,
            primary: primary.clone(),
            reconcile: CatchDropPanic::new(reconcile),
        });
        for _ in 0..core.permanent_workers() {
            add_worker(&pool);
        }
        factory.spawn(Some(wait_group.enter()), is_over(), report_overdue(executor, Arc::clone(&core)));
        Workers { core, wait_group, factory }
    }

    /// Spawns the task of an added source.
    pub fn spawn_source(&self, source: Box<dyn HandlerLoop>) {
        let core = Arc::clone(&self.core);
        self.factory.spawn_handler(move || core.is_stopped(), source);
    }

    /// Stops starting reconciles, without waiting for those that are running.
    pub fn stop(&self) {
        self.core.stop();
        self.factory.discard_obsolete();
    }

    /// Spawns a task that enqueues the keys of a stream until the stream ends or the controller stops.
    pub fn enqueue_from(&self, keys: impl Stream<Item = Key> + Send + 'static) {
        let core = Arc::clone(&self.core);
        let stopped = Arc::clone(&self.core);
        let forward = guard::guarded(forward(self.factory.executor, core, keys));
        self.factory.spawn(Some(self.wait_group.enter()), move || stopped.is_stopped(), async { _ = forward.await });
    }

    /// Waits until the tasks have ended. Dropping the future stops them.
    pub async fn run(self) {
        struct StopOnDrop(Workers);
        impl Drop for StopOnDrop {
            fn drop(&mut self) {
                // The end of a controller whose source has ended is not the program's decision.
                if !self.0.core.is_stopping() {
                    self.0.core.stop();
                }
                self.0.factory.discard_obsolete();
            }
        }
        let running = StopOnDrop(self);
        let wait_group = &running.0.wait_group;
        loop {
            let seen = wait_group.signal().generation();
            if wait_group.count() == 0 {
                return;
            }
            wait_group.signal().past(seen).await;
        }
    }
}

/// What the workers of a controller share.
struct Pool<T, F> {
    core: Arc<ControllerCore>,
    wait_group: Arc<WaitGroup>,
    factory: Weak<AsyncFactory>,
    executor: &'static dyn Executor,
    primary: InformerHandle<T>,
    reconcile: CatchDropPanic<F>,
}

fn add_worker<T, F, Fut>(pool: &Arc<Pool<T, F>>)
where
    T: Object,
    F: Fn(Key, Context<T>) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Result<Outcome, ReconcileError>> + Send + 'static,
{
    let Some(factory) = pool.factory.upgrade() else { return };
    let core = Arc::clone(&pool.core);
    factory.spawn(Some(pool.wait_group.enter()), move || core.is_stopped(), work(Arc::clone(pool)));
}

/// The loop of one worker task: reconciles keys until the controller stops or retires the worker.
async fn work<T, F, Fut>(pool: Arc<Pool<T, F>>)
where
    T: Object,
    F: Fn(Key, Context<T>) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Result<Outcome, ReconcileError>> + Send + 'static,
{
    let Pool { core, executor, primary, reconcile, .. } = &*pool;
    loop {
        let mut slice = TimeSlice::start(*executor);
        for _ in 0..BURST {
            match core.next() {
                Work::Run(run) => {
                    if core.needs_worker() {
                        add_worker(&pool);
                        // The new task may be bound to this thread, and a reconciler that blocks would keep it from running.
                        slice.run(pin!(executor.yield_to_woken())).await;
                    }
                    let timeout = core.until(&run).map(|deadline| executor.sleep_until(deadline));
                    slice.run(pin!(core.reconcile_async(primary, run, &**reconcile, timeout))).await;
                    if slice.is_over() {
                        break;
                    }
                }
                Work::Wait(..) if core.retires_worker() => return,
                Work::Wait(seen, deadline) => slice.run(pin!(wait_for_work(*executor, core, seen, deadline))).await,
                Work::Stop => return,
            }
        }
        executor.yield_now().await;
    }
}

async fn wait_for_work(executor: &'static dyn Executor, core: &ControllerCore, seen: u64, deadline: Option<Instant>) {
    match deadline {
        None => core.signal().past(seen).await,
        Some(deadline) => _ = executor.timeout_at(deadline, core.signal().past(seen)).await,
    }
    // This may be the only thread that is awake. Wake another, or a reconciler that blocks would stop all timers.
    executor.yield_to_woken().await;
}

/// Reports a factory that is never started. This cannot be one of the factory's tasks, since they wait for the start.
async fn report_missing_start(executor: &'static dyn Executor, core: Arc<ControllerCore>) {
    while let Some((seen, deadline)) = core.before_start() {
        executor.timeout_at(deadline, core.signal().past(seen)).await;
    }
}

/// Reports slow and overdue reconciles, even when all workers are busy.
async fn report_overdue(executor: &'static dyn Executor, core: Arc<ControllerCore>) {
    while let Some((seen, deadline)) = core.watch() {
        executor.timeout_at(deadline, core.watch_signal().past(seen)).await;
    }
}

async fn forward(executor: &'static dyn Executor, core: Arc<ControllerCore>, keys: impl Stream<Item = Key>) {
    let mut keys = pin!(keys);
    let mut stopping = pin!(core.watch_signal().past(0));
    loop {
        let mut slice = TimeSlice::start(executor);
        for _ in 0..BURST {
            let next = poll_fn(|cx| match stopping.as_mut().poll(cx) {
                Poll::Ready(()) => Poll::Ready(None),
                Poll::Pending => keys.as_mut().poll_next(cx),
            });
            let Some(key) = slice.run(pin!(next)).await else { return };
            core.enqueue(key);
            if slice.is_over() {
                break;
            }
        }
        executor.yield_now().await;
    }
}
