//! The work queue. The size is the number of keys, which are all added before a worker takes the first.

use super::adapter::queues::WorkQueue;
use super::*;

pub(super) const CASES: &[Case] = &[
    Case { name: "queue/add", unit: "key", size: 2_000, run: |size| add_and_work(size, WorkQueue::add) },
    Case { name: "queue/delayed", unit: "key", size: 2_000, run: |size| add_and_work(size, add_delayed) },
    Case { name: "queue/rate-limited", unit: "key", size: 2_000, run: rate_limited },
    Case { name: "queue/debounced", unit: "key", size: 2_000, run: |size| add_and_work(size, add_debounced) },
    Case { name: "queue/flushed", unit: "key", size: 2_000, run: flushed },
    Case { name: "queue/flushed-after-burst", unit: "flush", size: 20_000, run: flushed_after_burst },
    Case { name: "queue/enqueue-mapped", unit: "event", size: 2_000, run: enqueue_mapped },
];

/// Longer than adding all keys takes, so that they wait together.
const DELAY: Duration = Duration::from_millis(300);

fn add_and_work(size: usize, add: fn(&WorkQueue<usize>, usize)) -> Cost {
    let queue = WorkQueue::new();
    let cost = time(size, || {
        for key in 0..size {
            add(&queue, key);
        }
        spawn_worker(&queue).wait_for(size);
    });
    queue.shut_down();
    cost
}

fn add_delayed(queue: &WorkQueue<usize>, key: usize) {
    queue.add_after(key, DELAY);
}

fn add_debounced(queue: &WorkQueue<usize>, key: usize) {
    for _ in 0..2 {
        queue.add_debounced(key, DELAY, TIMEOUT);
    }
}

fn rate_limited(size: usize) -> Cost {
    add_and_work(size, WorkQueue::add_rate_limited)
}

fn flushed(size: usize) -> Cost {
    let queue = WorkQueue::new();
    for key in 0..size {
        queue.add(key);
    }
    let cost = time(size, || {
        let worked = spawn_worker(&queue);
        flush(&queue);
        assert_eq!(worked.get(), size);
    });
    queue.shut_down();
    cost
}

/// The queue is empty, and once had `size` keys.
fn flushed_after_burst(size: usize) -> Cost {
    const FLUSHES: usize = 1_000;
    let queue = WorkQueue::new();
    for key in 0..size {
        queue.add(key);
    }
    spawn_worker(&queue).wait_for(size);
    flush(&queue);
    let cost = time(FLUSHES, || {
        for _ in 0..FLUSHES {
            flush(&queue);
        }
    });
    queue.shut_down();
    cost
}

fn enqueue_mapped(size: usize) -> Cost {
    let fed = Fed::new(size);
    let queue = WorkQueue::new();
    let registration = fed.widgets.enqueue_mapped(&queue, |change| Vec::from_iter(change.objects().map(group_of)));
    until(|| registration.has_synced());
    let changes = fed.changes(size);
    time(size, || {
        fed.apply(changes);
        until(|| queue.len() == size);
    })
}
