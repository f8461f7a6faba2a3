//! Which futures of `get_async` are woken, and what becomes of the key of `work_async`. The tests poll by hand.

use super::*;
use crate::base::sync::atomic::AtomicUsize;
use crate::base::sync::atomic::Ordering::SeqCst;
use std::future::{pending, ready};
use std::panic::resume_unwind;
use std::pin::Pin;
use std::task::{Context, Poll, Wake, Waker};

type Queue = WorkQueue<&'static str>;

/// A future with a waker that counts.
struct Task<'a, T> {
    future: Pin<Box<dyn Future<Output = T> + 'a>>,
    wakeups: Arc<Wakeups>,
}

#[derive(Default)]
struct Wakeups(AtomicUsize);

impl Wake for Wakeups {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, SeqCst);
    }
}

impl<'a, T> Task<'a, T> {
    /// Polls the future once, and asserts that it waits.
    fn waiting(future: impl Future<Output = T> + 'a) -> Self {
        let mut task = Task { future: Box::pin(future), wakeups: Arc::default() };
        assert!(task.poll().is_pending());
        task
    }

    fn poll(&mut self) -> Poll<T> {
        self.wakeups.0.store(0, SeqCst);
        self.future.as_mut().poll(&mut Context::from_waker(&Waker::from(Arc::clone(&self.wakeups))))
    }

    fn is_woken(&self) -> bool {
        self.wakeups.0.load(SeqCst) > 0
    }
}

type Getter<'a> = Task<'a, Option<WorkItem<&'static str>>>;

fn idle_workers(queue: &Queue, count: usize) -> Vec<Getter<'_>> {
    (0..count).map(|_| Task::waiting(queue.get_async())).collect()
}

/// Removes one of the workers, which must all be woken.
#[track_caller]
fn take_woken<'a>(workers: &mut Vec<Getter<'a>>) -> Getter<'a> {
    assert!(workers.iter().all(Task::is_woken));
    workers.remove(0)
}

#[track_caller]
fn item_of(mut worker: Getter<'_>) -> WorkItem<&'static str> {
    let Poll::Ready(Some(item)) = worker.poll() else { panic!("the worker has got no key") };
    item
}

#[test]
fn key_reaches_a_task_although_other_futures_are_dropped_or_set_aside() {
    let queue = Queue::new();
    let mut workers = idle_workers(&queue, 3);
    queue.add("a");
    drop(take_woken(&mut workers));
    let _set_aside = take_woken(&mut workers);
    assert_eq!(*item_of(take_woken(&mut workers)), "a");
}

#[test]
fn key_in_flight_wakes_no_task_until_it_is_done() {
    let queue = Queue::new();
    queue.add("a");
    let item = queue.get().unwrap();
    let mut workers = idle_workers(&queue, 2);
    queue.add("a");
    assert!(!workers.iter().any(Task::is_woken));
    item.done();
    assert_eq!(*item_of(take_woken(&mut workers)), "a");
}

#[test]
fn thread_gets_ready_and_delayed_keys_beside_a_future_that_is_set_aside() {
    let queue = Queue::new();
    for delay in [Duration::ZERO, 20 * MS] {
        thread::scope(|scope| {
            let thread = scope.spawn(|| *queue.get().unwrap());
            wait_until_idle(&queue, 1);
            let _set_aside = Task::waiting(queue.get_async());
            queue.add_after("a", delay);
            assert_eq!(thread.join().unwrap(), "a");
        });
    }
}

#[test]
fn workers_that_wait_for_a_dirty_key_after_the_shutdown_all_end() {
    let queue = Queue::new();
    queue.add("a");
    let item = queue.get().unwrap();
    queue.add("a");
    queue.shut_down();
    let mut workers = idle_workers(&queue, 3);
    item.done();
    assert!(workers.iter().all(Task::is_woken));
    let _item = item_of(workers.remove(0));
    assert!(workers.iter_mut().all(|worker| matches!(worker.poll(), Poll::Ready(None))));
}

/// A future with this result that runs a function when it is dropped.
struct OnDrop<F: Fn()>(Poll<Result<(), String>>, F);

impl<F: Fn()> Future for OnDrop<F> {
    type Output = Result<(), String>;

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Self::Output> {
        self.0.clone()
    }
}

impl<F: Fn()> Drop for OnDrop<F> {
    fn drop(&mut self) {
        self.1();
    }
}

fn panic_silently() {
    resume_unwind(Box::new("on purpose"));
}

fn with_slow_retries() -> Queue {
    Queue::with_rate_limiter(RateLimiter::exponential(HOUR, HOUR))
}

#[test]
fn dropped_worker_returns_its_key_after_dropping_the_users_future() {
    let queue = with_slow_retries();
    queue.add("a");
    let ready_at_drop = AtomicUsize::new(usize::MAX);
    let worker = queue.work_async(|_| OnDrop(Poll::Pending, || ready_at_drop.store(queue.len(), SeqCst)));
    let worker = Task::waiting(worker);
    let mut others = idle_workers(&queue, 2);
    drop(worker);
    assert_eq!(ready_at_drop.load(SeqCst), 0);
    assert_eq!(*item_of(take_woken(&mut others)), "a");
    assert_eq!(queue.num_requeues(&"a"), 0);
}

#[test]
fn drain_does_not_count_the_key_of_a_dropped_worker_as_done() {
    let queue = Queue::new();
    queue.add("a");
    let worker = Task::waiting(queue.work_async(|_| pending::<Result<(), String>>()));
    let mut drain = Task::waiting(queue.drain_async());
    drop(worker);
    assert!(drain.poll().is_pending());
    assert_eq!(*queue.get().unwrap(), "a");
    assert!(drain.is_woken() && drain.poll().is_ready());
}

#[test]
fn panic_in_creating_polling_or_dropping_the_future_is_a_failure() {
    let queue = with_slow_retries();
    let keys = ["create", "poll", "drop", "good", "cancel"];
    for key in keys {
        queue.add(key);
    }
    let mut worker = Task::waiting(queue.work_async(|key| -> Pin<Box<dyn Future<Output = _>>> {
        match key {
            "create" => resume_unwind(Box::new("on purpose")),
            "poll" => Box::pin(async { resume_unwind(Box::new("on purpose")) }),
            "drop" => Box::pin(OnDrop(Poll::Ready(Ok(())), panic_silently)),
            "cancel" => Box::pin(OnDrop(Poll::Pending, panic_silently)),
            _ => Box::pin(ready(Ok(()))),
        }
    }));
    while worker.is_woken() {
        assert!(worker.poll().is_pending());
    }
    drop(worker);
    assert_eq!(keys.map(|key| queue.num_requeues(&key)), [1, 1, 1, 0, 1]);
    let state = queue.0.state.lock();
    assert_eq!((state.queue.delayed(), state.queue.processing(), state.queue.len()), (4, 0, 0));
}

#[test]
fn worker_that_never_waits_yields_after_each_key() {
    let queue = WorkQueue::new();
    for key in 0..1_000 {
        queue.add(key);
    }
    let worker = Task::waiting(queue.work_async(|_| ready(Ok::<(), String>(()))));
    assert!(worker.is_woken());
    assert_eq!(queue.len(), 999);
}
