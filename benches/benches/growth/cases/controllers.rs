//! Controllers by key, without a server. The size is the number of objects.

use super::*;

pub(super) const CASES: &[Case] = &[
    Case { name: "controller/first-runs", unit: "run", size: 1_000, run: first_runs },
    Case { name: "controller/changes", unit: "run", size: 1_000, run: changes },
    Case { name: "controller/tracked-reads", unit: "run", size: 1_000, run: tracked_reads },
];

/// Starts a controller that reads its own object, and counts its runs.
fn start(fed: &Fed) -> Counter {
    let runs = Counter::default();
    let counter = runs.clone();
    Controller::new(fed.widgets.clone()).start(move |key, cx| {
        assert!(cx.get(&key).is_some());
        counter.add();
        reconcile!(Ok(Outcome::done()))
    });
    runs
}

fn first_runs(size: usize) -> Cost {
    let fed = Fed::new(size);
    time(size, || start(&fed).wait_for(size))
}

fn changes(size: usize) -> Cost {
    let fed = Fed::new(size);
    let runs = start(&fed);
    runs.wait_for(size);
    let changes = fed.changes(size);
    time(size, || {
        fed.apply(changes);
        runs.wait_for(2 * size);
    })
}

/// Each object reads its namesake in another informer, and runs again when that changes.
fn tracked_reads(size: usize) -> Cost {
    let fed = Fed::new(size);
    let related = Fed::new(size);
    let lister = related.widgets.lister();
    let runs = Counter::default();
    let counter = runs.clone();
    let controller = Controller::new(fed.widgets.clone()).reads(&related.widgets).start(move |key, cx| {
        assert!(cx.read(&lister, &key).unwrap().is_some());
        counter.add();
        reconcile!(Ok(Outcome::done()))
    });
    until(|| controller.is_idle());

    let earlier = runs.get();
    let changes = related.changes(size);
    time(size, || {
        related.apply(changes);
        runs.wait_for(earlier + size);
    })
}
