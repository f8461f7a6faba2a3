//! `checks/peers/run cache`: the store, its indexes and the work queue, without a network or decoding.
//!
//! Objects are [`Tiny`]: a name, a namespace, a uid, a version and two labels. Access is scattered to defeat prefetching.
//! Each [`Job`] is a separate process. It takes the arguments `JOB OBJECTS`, and prints one line of [`Figures`].

use crate::build::{self, Unbuilt};
use crate::report::Better::{self, AtLeast, AtMost};
use crate::report::{Bound, Report, Row, Side};
use crate::run::{Program, once, shuffled};
use crate::side::Figures;
use std::hint::black_box;
use std::time::Instant;

const OURS: &str = "ours";
const CLIENT_GO: &str = "client-go";
const KUBE: &str = "kube-runtime";

const OBJECTS: usize = 100_000;
const ROUNDS: usize = 5;

/// A row, the name that the sides print for it, and the limit of our ratio to client-go, with room for noise.
struct Quantity {
    id: &'static str,
    row: Row,
    limit: Better,
}

const QUANTITIES: [Quantity; 9] = [
    Quantity { id: "get", row: Row { name: "get by key", unit: "ns" }, limit: AtMost(1.1) },
    Quantity { id: "namespace", row: Row { name: "list a namespace of 500", unit: "µs" }, limit: AtMost(0.02) },
    Quantity { id: "update-0", row: Row { name: "update, no index", unit: "ns" }, limit: AtMost(0.75) },
    Quantity { id: "update-3", row: Row { name: "update, 3 indexes", unit: "ns" }, limit: AtMost(0.45) },
    Quantity { id: "cycle", row: Row { name: "work queue: add, get and done", unit: "ns" }, limit: AtMost(0.6) },
    Quantity {
        id: "reconcile",
        row: Row { name: "CPU from an event to its reconcile", unit: "µs" },
        limit: AtMost(1.45),
    },
    Quantity { id: "relist", row: Row { name: "worst read during a relist", unit: "ms" }, limit: AtMost(0.1) },
    Quantity { id: "additions", row: Row { name: "worst read during additions", unit: "ms" }, limit: AtMost(3.0) },
    Quantity {
        id: "one-key",
        row: Row { name: "two threads read one key", unit: "million per s" },
        limit: AtLeast(0.3),
    },
];

/// What one process measures.
#[derive(Clone, Copy, Debug)]
pub enum Job {
    /// Updates, reads and queries on one thread.
    Store,
    /// One thread adds a key, takes the next one and marks it done, while other keys wait. kube-runtime has no shared
    /// queue. Its side uses its scheduler, which has no lock, no `done` and no first-in-first-out order.
    Queue,
    /// Feeds prebuilt objects to a synced informer, one per call, until two workers have reconciled them all. Every object
    /// has its own key, so no side saves work by merging.
    Reconcile,
    /// One thread applies a list in which every object has changed, while another gets objects by key.
    Relist,
    /// One thread adds a fifth more objects, one per call, while another gets objects by key.
    Additions,
    /// Two threads get the same key. Nothing writes.
    OneKey,
}

const JOBS: [(&str, Job); 6] = [
    ("store", Job::Store),
    ("queue", Job::Queue),
    ("reconcile", Job::Reconcile),
    ("relist", Job::Relist),
    ("additions", Job::Additions),
    ("one-key", Job::OneKey),
];

impl Job {
    /// Reads the job and the number of objects from the arguments of this process.
    ///
    /// # Panics
    ///
    /// If they are missing. Start sides with `checks/peers/run`.
    pub fn from_args() -> (Job, usize) {
        let mut args = std::env::args().skip(1);
        let job = args.next().and_then(|word| JOBS.into_iter().find_map(|(name, job)| (name == word).then_some(job)));
        let objects = args.next().and_then(|word| word.parse().ok());
        job.zip(objects).expect("usage: SIDE store|queue|reconcile|relist|additions|one-key OBJECTS")
    }
}

/// Builds the program of each side.
///
/// # Errors
///
/// If one cannot be built here.
pub fn build() -> Result<[Program; 3], Unbuilt> {
    let [ours, kube] = build::watch_sides(["ours-cache", "kube-runtime-cache"])?;
    let go = build::go(CLIENT_GO, "client-go", "./cmd/cache")?;
    Ok([Program { name: OURS, file: ours }, Program { name: CLIENT_GO, file: go }, Program { name: KUBE, file: kube }])
}

/// Runs every job in every round.
///
/// # Errors
///
/// If a job fails.
pub fn measure(programs: &[Program]) -> Result<Report, String> {
    let mut sides = Vec::from_iter(programs.iter().map(|program| Side::new(program.name, QUANTITIES.len())));
    for round in 1..=ROUNDS {
        eprintln!("round {round} of {ROUNDS}");
        for (job, _) in JOBS {
            for (program, side) in shuffled(programs.iter().zip(&mut sides)) {
                let figures: Figures = once(program, &[job.into(), OBJECTS.to_string()])?;
                for (row, quantity) in QUANTITIES.iter().enumerate() {
                    if let Some(value) = figures.get(quantity.id) {
                        side.record(row, value);
                    }
                }
            }
        }
    }
    let bounds = QUANTITIES.iter().enumerate();
    let bounds = bounds.map(|(at, it)| Bound::new(it.row.name, (OURS, at), (CLIENT_GO, at), it.limit));
    Ok(Report {
        title: format!("cache: {OBJECTS} objects, {ROUNDS} rounds"),
        rows: QUANTITIES.map(|quantity| quantity.row).into(),
        sides,
        bounds: bounds.collect(),
    })
}

/// The mean time of `calls` calls of `call`, in nanoseconds. Each call gets its index, and its result is not optimised
/// away.
pub fn mean_ns<R>(calls: usize, mut call: impl FnMut(usize) -> R) -> f64 {
    let began = Instant::now();
    for number in 0..calls {
        black_box(call(number));
    }
    began.elapsed().as_nanos() as f64 / calls as f64
}

/// The names and labels of the test objects, shared by all Rust sides. The Go sides duplicate these definitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tiny;

impl Tiny {
    /// The number of objects in each namespace.
    pub const IN_NAMESPACE: usize = 500;
    /// The number of objects, out of 100,000, that one value of the label [`PART`](Self::PART) selects.
    pub const IN_PART: usize = 8_340;
    /// Objects that one value of the label [`BLOCK`](Self::BLOCK) selects, in a store of any size.
    pub const IN_BLOCK: usize = 100;
    /// A label with few values.
    pub const PART: &'static str = "part";
    /// A label with many values.
    pub const BLOCK: &'static str = "block";
    /// Shares no factor with the numbers of objects: multiples of it visit every object in a scattered order.
    pub const STRIDE: usize = 54_321;

    /// Every number below `size` once, scattered.
    pub fn scattered(size: usize) -> impl ExactSizeIterator<Item = usize> + Clone {
        (0..size).map(move |n| n * Self::STRIDE % size)
    }

    /// The namespace of object `n`.
    pub fn namespace(n: usize) -> String {
        format!("team-{:05}", n / Self::IN_NAMESPACE)
    }

    /// The name of object `n`.
    pub fn name(n: usize) -> String {
        format!("object-{n:07}")
    }

    /// The uid of object `n`, in the form of a UUID.
    pub fn uid(n: usize) -> String {
        format!("{n:08x}-0000-4000-8000-{:012x}", n * Self::STRIDE)
    }

    /// The value of [`PART`](Self::PART) that object `n` has.
    pub fn part(n: usize) -> String {
        format!("part-{}", n * Self::STRIDE % 100_000 / Self::IN_PART)
    }

    /// The value of [`BLOCK`](Self::BLOCK) that object `n` has.
    pub fn block(n: usize) -> String {
        format!("block-{:05}", n / Self::IN_BLOCK)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn no_bound_holds_without_figures() {
        assert_eq!(measure(&[]).unwrap().markdown().matches("**NO**").count(), QUANTITIES.len());
    }

    #[test]
    fn objects_are_scattered_and_their_labels_have_the_sizes_that_are_asked_for() {
        let objects = 100_000;
        assert_eq!(Tiny::scattered(objects).collect::<BTreeSet<_>>().len(), objects);
        let same = |f: fn(usize) -> String| (0..objects).filter(|n| f(*n) == f(7)).count();
        assert_eq!((same(Tiny::namespace), same(Tiny::block)), (Tiny::IN_NAMESPACE, Tiny::IN_BLOCK));
    }
}
