//! The timers and scheduler of smol or async-std, as an [`Executor`].
//!
//! Both runtimes use the same reactor and blocking pool, so they differ only in where tasks are spawned.

#[cfg(feature = "operator")]
use informer_runtime::adapters::executor::SmallRuntime;
use informer_runtime::adapters::executor::{BoxFuture, Executor, Sleep, Spawner};
use informer_runtime::base::clock::AsyncRuntime;
use informer_runtime::base::sync::Arc;
use smol::Timer;
use std::cell::Cell;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

pub(crate) const EXECUTOR: &dyn Executor = &Smol;

/// Makes a factory refuse blocking waits on the executor's threads.
pub(crate) const RUNTIME: AsyncRuntime = AsyncRuntime { is_here: is_executor_thread, now: Instant::now };

thread_local! {
    static RUNS_TASKS: Cell<bool> = const { Cell::new(false) };
}

/// smol cannot be asked for the current task. Its global executor's threads are recognised by name, and those of
/// another executor once they have polled one of our tasks.
fn is_executor_thread() -> bool {
    #[cfg(feature = "async-std")]
    if async_std::task::try_current().is_some() {
        return true;
    }
    RUNS_TASKS.get() || std::thread::current().name().is_some_and(|name| name.starts_with("smol-"))
}

/// Spawns on async-std if the caller is running on it, and otherwise on smol's global executor. The feature alone does not
/// decide, because any crate in a build can enable it.
pub(crate) fn global_spawner() -> Spawner {
    #[cfg(feature = "async-std")]
    if async_std::task::try_current().is_some() {
        return Arc::new(|task| drop(async_std::task::spawn(task)));
    }
    Arc::new(|task| smol::spawn(task).detach())
}

/// Holds `executor` weakly: its tasks hold the spawner, and would otherwise keep it alive.
pub(crate) fn spawner_on(executor: &Arc<smol::Executor<'static>>) -> Spawner {
    let executor = Arc::downgrade(executor);
    Arc::new(move |mut task| {
        let Some(executor) = executor.upgrade() else { return };
        let marked = poll_fn(move |cx| {
            RUNS_TASKS.set(true);
            task.as_mut().poll(cx)
        });
        executor.spawn(marked).detach();
    })
}

/// Creates the executor of a manager's Lease thread. While it waits, that thread drives the reactor if no other does.
#[cfg(feature = "operator")]
pub(crate) fn small_runtime() -> std::io::Result<SmallRuntime> {
    let executor = Arc::new(smol::Executor::new());
    let spawner = spawner_on(&executor);
    Ok(SmallRuntime { spawner, run_until: Box::new(move |end| smol::block_on(executor.run(end))) })
}

struct Smol;

impl Executor for Smol {
    fn spawner(&self) -> Option<Spawner> {
        Some(global_spawner())
    }

    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static> {
        // smol would resume a panic in the awaiting task.
        Box::pin(smol::unblock(move || drop(catch_unwind(AssertUnwindSafe(work)))))
    }

    fn sleep_until(&self, deadline: Instant) -> Sleep {
        Box::pin(async move { _ = Timer::at(deadline).await })
    }
}
