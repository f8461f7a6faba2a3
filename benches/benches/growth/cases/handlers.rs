//! Delivering changes to handlers. The size is the number of objects and of changes, unless a case says otherwise.

use super::adapter::handlers::{HandlerOptions, Overflow};
use super::*;
use std::sync::mpsc;

pub(super) const CASES: &[Case] = &[
    Case { name: "handler/one", unit: "event", size: 2_000, run: |size| deliver(size, 1) },
    Case { name: "handler/many", unit: "delivery", size: 10, run: |handlers| deliver(1_000, handlers) },
    Case { name: "handler/added-after-sync", unit: "object", size: 2_000, run: added_after_sync },
    Case { name: "handler/flushed", unit: "flush", size: 2_000, run: flushed },
    Case { name: "handler/slow-growing-ring", unit: "event", size: 2_000, run: |size| slow(size, Overflow::default()) },
    Case { name: "handler/slow-coalescing", unit: "event", size: 2_000, run: coalescing },
];

fn deliver(size: usize, handlers: usize) -> Cost {
    let fed = Fed::new(size);
    let counters = Vec::from_iter((0..handlers).map(|_| count_updates(&fed.widgets)));
    let changes = fed.changes(size);
    time(size * handlers, || {
        fed.apply(changes);
        for updates in &counters {
            updates.wait_for(size);
        }
    })
}

fn added_after_sync(size: usize) -> Cost {
    let fed = Fed::new(size);
    let events = Counter::default();
    let counter = events.clone();
    time(size, || {
        fed.widgets.handle(move |_| counter.add());
        events.wait_for(size);
    })
}

/// Each flush waits for one change.
fn flushed(size: usize) -> Cost {
    const FLUSHES: usize = 200;
    let fed = Fed::new(size);
    let events = Counter::default();
    let counter = events.clone();
    let registration = fed.widgets.handle(move |_| counter.add());
    flush_handler(&registration);

    let changes = fed.changes(FLUSHES);
    let cost = time(FLUSHES, || {
        for change in changes {
            fed.apply(vec![change]);
            flush_handler(&registration);
        }
    });
    assert_eq!(events.get(), size + FLUSHES);
    cost
}

/// The handler is stuck in its first update until all changes wait in its ring.
fn slow(size: usize, overflow: Overflow) -> Cost {
    let fed = Fed::new(size);
    let (release, released) = mpsc::channel::<()>();
    let updates = Counter::default();
    let counter = updates.clone();
    let options = HandlerOptions::named("slow").with_overflow(overflow);
    let registration = fed.widgets.handle_with(options, move |event| {
        if matches!(event, Notification::Updated { .. }) {
            _ = released.recv();
            counter.add();
        }
    });
    until(|| registration.has_synced());

    let changes = fed.changes(size);
    time(size, || {
        fed.apply(changes);
        drop(release);
        updates.wait_for(size);
    })
}

fn coalescing(size: usize) -> Cost {
    slow(size, Overflow::Coalesce { limit: 100 })
}
