//! `peers/run queue`: the shared work queue, delayed keys, and reconciles that do nothing.
//!
//! Each job is its own process, and prints one line of [`Figures`]:
//!
//! - `cycle CALLS WAITING`: one thread adds a key, takes the next one and marks it done.
//! - `delayed KEYS`: schedules keys an hour ahead; then, in a second queue, up to a second ahead, and takes them all.
//! - `reconcile OBJECTS`: feeds prebuilt objects to a synced informer, one per call, until two workers have reconciled them all.
//!   Every object has its own key, so no side saves work by merging.
//!
//! Keys are built beforehand and shared: `string` in Go, `Arc<str>` in Rust. kube-runtime has no shared queue. Its column shows
//! its scheduler, which has no lock, no `done` and no first-in-first-out order. The control is a mutex, a deque and a set.

use crate::build::{self, Unbuilt};
use crate::cache::Tiny;
use crate::meter::{Memory, Meter};
use crate::pace::mean_ns;
use crate::report::{Better, Bound, Report, Row, Side};
use crate::run::{Program, once, shuffled};
use crate::side::Figures;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

const OURS: &str = "ours";
const TOKIO: &str = "ours, tokio";
const BLOCKING: &str = "ours, blocking";
const KUBE: &str = "kube-runtime";
const CLIENT_GO: &str = "client-go";
const CONTROL: &str = "control";
const COLUMNS: [&str; 6] = [OURS, TOKIO, BLOCKING, KUBE, CLIENT_GO, CONTROL];

/// The id, name and unit of each row.
const ROWS: [(&str, &str, &str); 7] = [
    ("cycle-empty", "add + get + done, empty queue", "ns"),
    ("cycle-backlog", "add + get + done, with keys waiting", "ns"),
    ("delayed-add", "delayed keys: time to schedule all", "ms"),
    ("delayed-memory", "delayed keys: resident memory", "MiB"),
    ("delayed-cpu", "delayed keys: processor time to schedule and take all", "ms"),
    ("reconcile-rate", "no-op reconciles, two workers", "per s"),
    ("reconcile-cpu", "no-op reconciles, processor time each", "µs"),
];

/// The workers of the `reconcile` job.
pub const WORKERS: usize = 2;

/// The size of a run.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    calls: usize,
    waiting: usize,
    delayed: usize,
    objects: usize,
    rounds: usize,
}

impl Size {
    /// The sizes that the bounds apply to.
    pub const WHOLE: Size =
        Size { calls: 1_000_000, waiting: 100_000, delayed: 1_000_000, objects: 100_000, rounds: 3 };
    /// Shows that every job works. Too small for a verdict.
    pub const QUICK: Size = Size { calls: 100_000, waiting: 10_000, delayed: 100_000, objects: 10_000, rounds: 1 };
}

fn bounds() -> Vec<Bound> {
    let row = |id| ROWS.iter().position(|(known, ..)| *known == id).expect("a row of the table");
    let limits = [
        ("cycle-empty", 0.6),
        ("cycle-backlog", 0.6),
        ("delayed-add", 1.0),
        ("delayed-memory", 1.0),
        ("delayed-cpu", 1.0),
    ];
    let mut bounds = Vec::new();
    for (id, limit) in limits {
        let at = row(id);
        bounds.push(Bound::new(ROWS[at].1, (OURS, at), (CLIENT_GO, at), Better::AtMost(limit)).over((CONTROL, at)));
    }
    let rate = row("reconcile-rate");
    // These only guard against regressions, and leave a fifth for noise.
    for ours in [TOKIO, BLOCKING] {
        let bound = |(peer, limit)| Bound::new(ROWS[rate].1, (ours, rate), (peer, rate), Better::AtLeast(limit));
        bounds.extend([(KUBE, 4.0), (CLIENT_GO, 1.0)].map(bound));
    }
    bounds
}

/// Builds the program of each column.
///
/// # Errors
///
/// If one cannot be built on this machine.
pub fn build() -> Result<Vec<Program>, Unbuilt> {
    let folder = build::rust(&["informer-served", "informer-sides", "peer-kube-runtime"])?;
    let go = build::go(CLIENT_GO, "client-go", "./cmd/cache")?;
    let file = |column| match column {
        CLIENT_GO => go.clone(),
        KUBE => folder.join("kube-runtime-queue"),
        CONTROL => folder.join("control-queue"),
        _ => folder.join("ours-queue"),
    };
    Ok(COLUMNS.iter().map(|name| Program { name, file: file(*name) }).collect())
}

/// Runs every job in every round.
///
/// # Errors
///
/// If a job fails.
pub fn measure(programs: &[Program], size: Size) -> Result<Report, String> {
    let Size { calls, waiting, delayed, objects, rounds } = size;
    let jobs: [(&[&str], String); 5] = [
        (&[OURS, KUBE, CLIENT_GO, CONTROL], format!("cycle {calls} {waiting}")),
        (&[OURS, KUBE, CLIENT_GO], format!("delayed {delayed}")),
        (&[TOKIO], format!("reconcile {objects} tokio")),
        (&[BLOCKING], format!("reconcile {objects} blocking")),
        (&[KUBE, CLIENT_GO, CONTROL], format!("reconcile {objects}")),
    ];
    let mut found = vec![vec![Figures::new(); rounds]; programs.len()];
    for round in 0..rounds {
        for (columns, job) in &jobs {
            let args: Vec<String> = job.split(' ').map(String::from).collect();
            for (program, found) in
                shuffled(programs.iter().zip(&mut found).filter(|(program, _)| columns.contains(&program.name)))
            {
                let began = Instant::now();
                found[round].add(once(program, &args).map_err(|error| format!("job {job} of {error}"))?);
                eprintln!("round {} of {rounds}: {}, {job} in {:.1?}", round + 1, program.name, began.elapsed());
            }
        }
    }
    let side = |(program, found): (&Program, Vec<Figures>)| Side {
        name: program.name,
        values: ROWS.iter().map(|(id, ..)| found.iter().map(|round| round.get(id)).collect()).collect(),
    };
    Ok(Report {
        title: format!("queue: {waiting} keys waiting, {delayed} delayed, {objects} reconciles, {rounds} rounds"),
        rows: ROWS.iter().map(|(_, name, unit)| Row { name, unit }).collect(),
        sides: programs.iter().zip(found).map(side).collect(),
        bounds: bounds(),
    })
}

/// The queue of a Rust side. `cmd/cache/queue.go` has the same jobs for client-go.
pub trait Queue: Default {
    /// Adds a key.
    fn add(&mut self, key: Arc<str>);
    /// Waits for the next key, marks it done and returns it.
    fn take(&mut self) -> Arc<str>;
}

/// Builds distinct keys.
pub fn keys(count: usize) -> Vec<Arc<str>> {
    (0..count).map(|n| format!("{}/{}", Tiny::namespace(n), Tiny::name(n)).into()).collect()
}

/// The `cycle` job. The key that is taken is the next one to be added, so the backlog keeps its size.
pub fn cycle<Q: Queue>(calls: usize, waiting: usize) -> Figures {
    let mut figures = Figures::new();
    for (id, waiting) in [("cycle-empty", 0), ("cycle-backlog", waiting)] {
        let mut queue = Q::default();
        let mut keys = keys(waiting + 1);
        let mut next = keys.pop();
        keys.into_iter().for_each(|key| queue.add(key));
        let mut step = |_| {
            queue.add(next.take().expect("the previous step took a key"));
            next = Some(queue.take());
        };
        mean_ns(calls / 10, &mut step);
        figures.set(id, mean_ns(calls, step));
    }
    figures
}

/// The `delayed` job.
pub fn delayed<Q: Queue>(count: usize, add_after: impl Fn(&mut Q, Arc<str>, Duration)) -> Figures {
    let mut figures = Figures::new();
    let keys = keys(count);
    let schedule = |earliest: Duration| {
        let mut queue = Q::default();
        for (n, key) in keys.iter().enumerate() {
            add_after(
                &mut queue,
                Arc::clone(key),
                earliest + Duration::from_micros((n * Tiny::STRIDE % 1_000_000) as u64),
            );
        }
        queue
    };
    let before = Memory::now();
    let meter = Meter::start();
    let mut queue = schedule(Duration::from_secs(3600));
    // A queue that schedules in the background has finished when the last key comes out.
    add_after(&mut queue, "last".into(), Duration::from_millis(1));
    assert_eq!(&*queue.take(), "last");
    figures.set("delayed-add", meter.wall().as_secs_f64() * 1e3);
    figures.set("delayed-memory", Memory::now().settled_mib - before.settled_mib);
    drop(queue);

    let meter = Meter::start();
    let mut queue = schedule(Duration::from_millis(1));
    (0..count).for_each(|_| drop(queue.take()));
    figures.set("delayed-cpu", meter.cpu().as_secs_f64() * 1e3);
    figures
}

/// For the `reconcile` job: a function to call in each reconcile, and one that waits for all of them and reads the meter.
pub fn reconciles(objects: usize) -> (impl Fn() + Clone + Send + Sync, impl FnOnce(Meter) -> Figures) {
    let left = Arc::new(AtomicUsize::new(objects));
    let (done, is_done) = channel();
    let count = move || {
        if left.fetch_sub(1, Ordering::Relaxed) == 1 {
            done.send(()).expect("main waits");
        }
    };
    let wait = move |meter: Meter| {
        is_done.recv_timeout(Duration::from_secs(600)).expect("every object is reconciled");
        let mut figures = Figures::new();
        figures.set("reconcile-rate", objects as f64 / meter.wall().as_secs_f64());
        figures.set("reconcile-cpu", meter.cpu().as_secs_f64() * 1e6 / objects as f64);
        figures
    };
    (count, wait)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_bound_holds_without_figures() {
        assert_eq!(measure(&[], Size::QUICK).unwrap().markdown().matches("**NO**").count(), 9);
    }
}
