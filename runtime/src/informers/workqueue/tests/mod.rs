#[cfg(feature = "async")]
mod futures;

use super::*;
use std::thread;

const HOUR: Duration = Duration::from_secs(3_600);
const MS: Duration = Duration::from_millis(1);

fn wait_until_idle<K>(queue: &WorkQueue<K>, workers: usize) {
    while queue.0.state.lock().idle.len() != workers {
        thread::sleep(MS);
    }
}

#[test]
fn rate_limiters_give_client_go_delays() {
    let delays = |limiter: RateLimiter<u32>| [0, 1, 2, 3, 4].map(|failures| limiter.backoff(&9, failures).as_millis());
    let exponential = RateLimiter::exponential(MS, 10 * MS);
    let fast_slow = RateLimiter::fast_slow(3 * MS, 9 * MS, 3);
    assert_eq!(delays(exponential.clone()), [1, 2, 4, 8, 10]);
    assert_eq!(delays(fast_slow.clone()), [3, 3, 3, 9, 9]);
    assert_eq!(delays(RateLimiter::max_of([exponential, fast_slow])), [3, 3, 4, 9, 10]);
    assert_eq!(delays(RateLimiter::from_fn(|key: &u32, failures| (key + failures) * MS)), [9, 10, 11, 12, 13]);
}

#[test]
fn token_bucket_and_custom_limiter_both_delay() {
    let custom = RateLimiter::from_fn(|key, _| if *key == 0 { HOUR } else { Duration::ZERO });
    let queue = WorkQueue::with_rate_limiter(RateLimiter::max_of([custom, RateLimiter::token_bucket(0.000_1, 3)]));
    (0..5).for_each(|key| queue.add_rate_limited(key));
    assert_eq!(std::iter::from_fn(|| queue.try_get().map(|item| *item)).collect::<Vec<_>>(), [1, 2]);
}

#[test]
fn key_wakes_one_thread_and_the_shutdown_wakes_all() {
    let mut idle = IdleThreads::default();
    let waiters = Vec::from_iter((0..32).map(|_| idle.add(None)));
    let woken = || waiters.iter().filter(|waiter| waiter.signal.generation() != NOT_WOKEN).count();
    idle.wake_for(Pending::ReadyKey).notify();
    assert_eq!(woken(), 1);
    idle.wake_for(Pending::Shutdown).notify();
    assert_eq!(woken(), 32);
}

#[test]
fn earlier_delay_wakes_a_blocked_thread() {
    let queue = WorkQueue::new();
    queue.add_after("late", HOUR);
    thread::scope(|scope| {
        let worker = scope.spawn(|| *queue.get().unwrap());
        wait_until_idle(&queue, 1);
        queue.add_after("soon", MS);
        assert_eq!(worker.join().unwrap(), "soon");
    });
}

#[test]
fn delayed_keys_reach_every_blocked_thread_while_the_others_keep_theirs() {
    let queue = WorkQueue::new();
    thread::scope(|scope| {
        let workers = [(); 4].map(|()| scope.spawn(|| queue.get().unwrap()));
        wait_until_idle(&queue, 4);
        queue.update(|core, _| {
            let now = queue.0.clock.now();
            for (key, delay) in [(0, 5 * MS), (1, 5 * MS), (2, 5 * MS), (3, 20 * MS)] {
                core.add_after(now, key, delay);
            }
        });
        let items = workers.map(|worker| worker.join().unwrap());
        let mut keys = items.map(|item| *item);
        keys.sort_unstable();
        assert_eq!(keys, [0, 1, 2, 3]);
    });
}

#[test]
fn drain_waits_for_ready_and_running_keys_but_not_delayed_ones() {
    let queue = WorkQueue::new();
    queue.add_after("delayed", HOUR);
    queue.add("a");
    let running = queue.get().unwrap();
    queue.add("a");
    assert!(queue.try_get().is_none());
    assert!(!queue.drain(Duration::ZERO));
    queue.add("too late");
    running.done();
    thread::scope(|scope| {
        let drained = scope.spawn(|| queue.drain(HOUR));
        assert_eq!(*queue.get().unwrap(), "a");
        assert!(drained.join().unwrap());
    });
    assert!(queue.get().is_none());
}

#[cfg(feature = "async")]
#[test]
fn async_get_wakes_for_each_delayed_key_without_a_runtime() {
    struct Unpark(thread::Thread);
    impl std::task::Wake for Unpark {
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }
    fn block_on<F: Future>(future: F) -> F::Output {
        let mut future = std::pin::pin!(future);
        let waker = Arc::new(Unpark(thread::current())).into();
        loop {
            match future.as_mut().poll(&mut std::task::Context::from_waker(&waker)) {
                std::task::Poll::Ready(output) => return output,
                std::task::Poll::Pending => thread::park(),
            }
        }
    }

    let queue = WorkQueue::new();
    queue.add_after(0, HOUR);
    thread::scope(|scope| {
        let worker = scope.spawn(|| [(); 2].map(|()| *block_on(queue.get_async()).unwrap()));
        while queue.0.state.lock().parked_at.is_none() {
            thread::sleep(MS);
        }
        queue.add_after(1, MS);
        queue.add_after(2, 20 * MS);
        assert_eq!(worker.join().unwrap(), [1, 2]);
    });
    block_on(queue.drain_async());
    assert!(block_on(queue.get_async()).is_none());
}
