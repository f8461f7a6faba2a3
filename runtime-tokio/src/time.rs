//! tokio's timers and scheduler, as an [`Executor`].

use informer_runtime::__private::stack_size;
#[cfg(feature = "operator")]
use informer_runtime::adapters::executor::SmallRuntime;
use informer_runtime::adapters::executor::{BoxFuture, Executor, Sleep, Spawner};
use informer_runtime::base::clock::AsyncRuntime;
use informer_runtime::base::sync::Arc;
use std::pin::pin;
use std::sync::{LazyLock, OnceLock, mpsc};
use std::task::Context;
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};
use tokio::task::{spawn_blocking, unconstrained, yield_now};

pub(crate) const EXECUTOR: &dyn Executor = &Tokio;

/// Makes a factory use tokio's clock and refuse blocking waits inside the runtime.
pub(crate) const RUNTIME: AsyncRuntime = AsyncRuntime { is_here: || Handle::try_current().is_ok(), now };

/// Reads tokio's clock, which a test may have paused.
pub(crate) fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

/// A runtime that is used only for its blocking pool. It is never dropped, so nothing waits for its threads.
static DETACHED: LazyLock<Runtime> = LazyLock::new(|| {
    let runtime = Builder::new_current_thread()
        .thread_name("informer-handler")
        .thread_stack_size(stack_size())
        .thread_keep_alive(*HANDLER_IDLE_TIMEOUT.get().unwrap_or(&IDLE_TIMEOUT))
        .build();
    runtime.expect("a runtime without IO opens nothing")
});

/// How long an idle thread of that pool stays.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// Replaces that timeout, for tests that wait until all threads have ended. Set it before the first callback runs.
pub static HANDLER_IDLE_TIMEOUT: OnceLock<Duration> = OnceLock::new();

/// Creates the runtime of a manager's Lease thread.
#[cfg(feature = "operator")]
pub(crate) fn small_runtime() -> std::io::Result<SmallRuntime> {
    /// A plain drop would wait for a name lookup that hangs, and panic inside another runtime.
    struct Detached(Option<Runtime>);

    impl Drop for Detached {
        fn drop(&mut self) {
            if let Some(runtime) = self.0.take() {
                runtime.shutdown_background();
            }
        }
    }

    let runtime = Builder::new_current_thread().thread_name("informer-lease-io").enable_all().build()?;
    let handle = runtime.handle().clone();
    let runtime = Detached(Some(runtime));
    Ok(SmallRuntime {
        spawner: Arc::new(move |task| drop(handle.spawn(task))),
        run_until: Box::new(move |end| runtime.0.as_ref().expect("it is taken only in the drop").block_on(end)),
    })
}

struct Tokio;

impl Executor for Tokio {
    fn spawner(&self) -> Option<Spawner> {
        let handle = Handle::try_current().ok()?;
        Some(Arc::new(move |task| drop(handle.spawn(task))))
    }

    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static> {
        let task = spawn_blocking(work);
        Box::pin(async { drop(task.await) })
    }

    fn spawn_detached(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static> {
        let runtime = Handle::current();
        let clock_guard = (runtime.runtime_flavor() == RuntimeFlavor::CurrentThread).then(hold_paused_clock);
        let task = DETACHED.spawn_blocking(move || {
            let _entered = runtime.enter();
            work();
        });
        Box::pin(async move {
            drop(task.await);
            drop(clock_guard);
        })
    }

    fn sleep_until(&self, deadline: Instant) -> Sleep {
        // A timeout must fire even if the future it guards uses up the task's budget on every poll.
        Box::pin(unconstrained(tokio::time::sleep_until(deadline.into())))
    }

    fn now(&self) -> Instant {
        now()
    }

    fn reschedule(&self, cx: &mut Context<'_>) {
        // The first poll hands the waker to the scheduler, which wakes it after polling for IO.
        if pin!(yield_now()).poll(cx).is_ready() {
            cx.waker().wake_by_ref();
        }
    }
}

/// Keeps a test's paused clock from advancing until the result is dropped, as a task on the runtime's own blocking pool does.
fn hold_paused_clock() -> mpsc::Sender<()> {
    let (guard, dropped) = mpsc::channel();
    spawn_blocking(move || dropped.recv());
    guard
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn timeout_fires_when_the_future_uses_up_the_task_budget() {
        let busy = async {
            loop {
                tokio::task::coop::consume_budget().await;
            }
        };
        assert_eq!(EXECUTOR.timeout_at(EXECUTOR.deadline(Duration::from_millis(1)), busy).await, None::<()>);
    }

    /// Each blocks until the other runs, so the test would hang if they shared a thread.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn yield_to_woken_runs_both_tasks_in_parallel() {
        let both = Arc::new(std::sync::Barrier::new(2));
        let (woken, wakes) = tokio::sync::oneshot::channel();
        let (waiting, waits) = tokio::sync::oneshot::channel();
        let other = Arc::clone(&both);
        let reader = tokio::spawn(async move {
            waiting.send(()).unwrap();
            wakes.await.unwrap();
            other.wait();
        });
        waits.await.unwrap();
        let driver = tokio::spawn(async move {
            woken.send(()).unwrap();
            EXECUTOR.yield_to_woken().await;
            both.wait();
        });
        driver.await.unwrap();
        reader.await.unwrap();
    }
}
