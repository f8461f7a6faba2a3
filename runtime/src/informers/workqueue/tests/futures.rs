//! Which futures of `get_async` are woken, and what becomes of the key of `work_async`. The tests poll by hand.

use super::*;
use crate::sync::atomic::{AtomicUsize, Ordering::SeqCst};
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

/// Removes the only worker that is woken.
#[track_caller]
fn take_woken<'a>(workers: &mut Vec<Getter<'a>>) -> Getter<'a> {
    let woken: Vec<_> = (0..workers.len()).filter(|index| workers[*index].is_woken()).collect();
    assert_eq!(woken.len(), 1, "{woken:?}");
    workers.remove(woken[0])
}

#[track_caller]
fn item_of(mut worker: Getter<'_>) -> WorkItem<&'static str> {
    let Poll::Ready(Some(item)) = worker.poll() else { panic!("the worker has got no key") };
    item
}

#[test]
fn key_wakes_one_worker_and_the_shutdown_wakes_all() {
    let queue = Queue::new();
    let mut workers = idle_workers(&queue, 32);
    queue.add("a");
    let item = item_of(take_woken(&mut workers));
    queue.add("a");
    assert!(!workers.iter().any(Task::is_woken), "the key is in flight");
    item.done();
    item_of(take_woken(&mut workers)).done();
    assert!(!workers.iter().any(Task::is_woken));

    queue.shut_down();
    assert!(workers.iter().all(Task::is_woken));
    assert!(workers.iter_mut().all(|worker| matches!(worker.poll(), Poll::Ready(None))));
}

#[test]
fn dropped_future_passes_its_wakeup_on() {
    let queue = Queue::new();
    let mut workers = idle_workers(&queue, 3);
    queue.add("a");
    drop(take_woken(&mut workers));
    drop(take_woken(&mut workers));
    assert_eq!(*item_of(take_woken(&mut workers)), "a");
    assert_eq!(queue.0.state.lock().idle.len(), 0);
}

#[test]
fn future_that_is_set_aside_uses_up_one_wakeup() {
    let queue = Queue::new();
    let mut workers = idle_workers(&queue, 3);
    queue.add("a");
    let _set_aside = take_woken(&mut workers);
    queue.try_get().unwrap().done();
    queue.add("b");
    assert_eq!(*item_of(take_woken(&mut workers)), "b");
}

#[test]
fn timekeeper_is_woken_last_and_passes_its_timer_on() {
    let queue = Queue::new();
    let mut workers = idle_workers(&queue, 3);
    queue.add_after("late", HOUR);
    let mut timekeeper = take_woken(&mut workers);
    assert!(timekeeper.poll().is_pending());

    queue.add("a");
    item_of(take_woken(&mut workers)).done();
    assert!(!timekeeper.is_woken() && !workers[0].is_woken());
    drop(timekeeper);
    assert!(workers[0].is_woken());
}

#[test]
fn thread_gets_the_delayed_key_of_a_dropped_future() {
    let queue = Queue::new();
    thread::scope(|scope| {
        let thread = scope.spawn(|| *queue.get().unwrap());
        wait_until_idle(&queue, 1);
        let mut task = Task::waiting(queue.get_async());
        queue.add_after("a", 50 * MS);
        assert!(task.is_woken(), "it is the latest arrival");
        // On a slow machine the key is due already.
        if let Poll::Ready(item) = task.poll() {
            queue.add(*item.unwrap());
        }
        drop(task);
        assert_eq!(thread.join().unwrap(), "a");
    });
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
    let worker = Task::waiting(queue.work_async(|key| -> Pin<Box<dyn Future<Output = _>>> {
        match key {
            "create" => resume_unwind(Box::new("on purpose")),
            "poll" => Box::pin(async { resume_unwind(Box::new("on purpose")) }),
            "drop" => Box::pin(OnDrop(Poll::Ready(Ok(())), panic_silently)),
            "cancel" => Box::pin(OnDrop(Poll::Pending, panic_silently)),
            _ => Box::pin(ready(Ok(()))),
        }
    }));
    drop(worker);
    assert_eq!(keys.map(|key| queue.num_requeues(&key)), [1, 1, 1, 0, 1]);
    let state = queue.0.state.lock();
    assert_eq!((state.queue.delayed(), state.queue.processing(), state.queue.len()), (4, 0, 0));
}

#[test]
fn worker_that_never_waits_yields() {
    let queue = WorkQueue::new();
    for key in 0..1_000 {
        queue.add(key);
    }
    let worker = Task::waiting(queue.work_async(|_| ready(Ok::<(), String>(()))));
    assert!(worker.is_woken());
    assert!((1..1_000).contains(&queue.len()));
}
