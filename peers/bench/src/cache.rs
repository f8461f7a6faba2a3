//! `peers/run cache`: the cost of reads, indexes, relists and event delivery.
//!
//! Objects are [`Tiny`]: a name, a namespace, a uid, a version and two labels. Only the relist uses Pods, with 6.9 KB
//! of JSON each. Reads are scattered to defeat prefetching, except in the rows "of the same few", which stay in the CPU
//! caches. Every side gets its events as prebuilt objects, because `peers/run wire` measures decoding.
//!
//! Each job is a separate process. It takes the arguments `JOB …` and prints one line of [`Figures`], whose names are
//! the ids of [`ROWS`].

use crate::build::{self, Unbuilt};
use crate::report::{Better, Bound, Report, Row, Side};
use crate::run::{Program, Server, once, shuffled, warm};
use crate::side::Figures;
use std::net::SocketAddr;
use std::time::Instant;

/// Our column without a network: the core and `informer-runtime`, driven by threads.
const OURS: &str = "ours";
const TOKIO: &str = "ours, tokio";
const BLOCKING: &str = "ours, blocking";
const KUBE: &str = "kube-runtime";
const CLIENT_GO: &str = "client-go";
/// The lower bound for any cache: draining a socket, or reading a standard library map.
const CONTROL: &str = "control";
const COLUMNS: [&str; 6] = [OURS, TOKIO, BLOCKING, KUBE, CLIENT_GO, CONTROL];

/// The size of a run.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    /// The number of tiny objects in a store, and of Pods in the relist.
    pub objects: usize,
    /// The object counts of the small and the large store that are compared.
    pub scale: (usize, usize),
    /// The number of events for 1, 10 and 100 handlers.
    pub events: [usize; 3],
    /// The number of events while one handler is stalled.
    pub stalled: usize,
    /// How often each job runs.
    pub rounds: usize,
}

impl Size {
    /// The sizes that the bounds apply to.
    pub const WHOLE: Size = Size {
        objects: 100_000,
        scale: (1_000, 1_000_000),
        events: [200_000, 100_000, 20_000],
        stalled: 1_000_000,
        rounds: 3,
    };
    /// A run of a minute or two. Too small for a verdict.
    pub const QUICK: Size =
        Size { objects: 20_000, scale: (1_000, 100_000), events: [20_000, 10_000, 2_000], stalled: 50_000, rounds: 1 };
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

    /// How many of `objects` have the part `part-0`.
    pub fn in_part_0(objects: usize) -> usize {
        (0..objects).filter(|n| Self::part(*n) == "part-0").count()
    }
}

/// A row's id, as the sides print it, its title and its unit.
type Quantity = (&'static str, &'static str, &'static str);

const fn quantity(id: &'static str, name: &'static str, unit: &'static str) -> Quantity {
    (id, name, unit)
}

/// Every quantity, in the order of the table.
pub const ROWS: [Quantity; 72] = [
    quantity("overhead-0", "overhead beside object and key, no index", "B"),
    quantity("overhead-1", "overhead beside object and key, 1 index", "B"),
    quantity("overhead-3", "overhead beside object and key, 3 indexes", "B"),
    quantity("taken-0", "the same as the allocator takes it, no index", "B"),
    quantity("taken-1", "the same as the allocator takes it, 1 index", "B"),
    quantity("taken-3", "the same as the allocator takes it, 3 indexes", "B"),
    quantity("overhead-key-0", "overhead with the key, no index", "B"),
    quantity("overhead-key-1", "overhead with the key, 1 index", "B"),
    quantity("overhead-key-3", "overhead with the key, 3 indexes", "B"),
    quantity("update-0", "update, no index", "ns"),
    quantity("update-1", "update, 1 index", "ns"),
    quantity("update-3", "update, 3 indexes", "ns"),
    quantity("update-all-0", "64 updates by one call, no index, each", "ns"),
    quantity("update-all-1", "64 updates by one call, 1 index, each", "ns"),
    quantity("update-all-3", "64 updates by one call, 3 indexes, each", "ns"),
    quantity("get", "get, quiet, mean", "ns"),
    quantity("get-bare", "the same without a count", "ns"),
    quantity("get-busy-half", "get beside a writer, half of them within", "ns"),
    quantity("get-busy", "get beside a writer, 99.9 % within", "ns"),
    quantity("get-busy-longest", "get beside a writer, the longest", "ns"),
    quantity("get-single-half", "get beside a writer, all fed one per call, half within", "ns"),
    quantity("get-single", "get beside a writer, all fed one per call, 99.9 % within", "ns"),
    quantity("get-single-longest", "get beside a writer, all fed one per call, the longest", "ns"),
    quantity("writes", "what the writer wrote", "per s"),
    quantity("namespace", "500 objects of a namespace", "µs"),
    quantity("selector", "label selector, 8,340 of 100,000 objects, label indexed where that is possible", "µs"),
    quantity("relist", "relist of unchanged Pods, or draining its bytes: time", "s"),
    quantity("relist-stall", "relist: longest stall of a reader", "ms"),
    quantity("relist-peak", "relist: peak memory", "MiB"),
    quantity("relist-settled", "relist: memory before it", "MiB"),
    quantity("relist-told", "relist: notifications", "number"),
    quantity("event-1", "tiny event to 1 handler (we are fed 1,024 at a time), processor time", "µs"),
    quantity("event-10", "tiny event to 10 handlers (likewise), processor time", "µs"),
    quantity("event-100", "tiny event to 100 handlers (likewise), processor time", "µs"),
    quantity("event-single-1", "tiny event to 1 handler, all fed one per call, processor time", "µs"),
    quantity("event-single-10", "tiny event to 10 handlers, all fed one per call, processor time", "µs"),
    quantity("event-single-100", "tiny event to 100 handlers, all fed one per call, processor time", "µs"),
    quantity("stalled-heap", "a stalled handler keeps, for each event", "B"),
    quantity("stalled-per-key", "a stalled handler keeps, for each live key", "notifications"),
    quantity("stalled-others", "beside a stalled handler, another one is told of", "% of events"),
    quantity("idle-heap", "an idle informer, heap", "KiB"),
    quantity("idle-sync", "30 empty collections, start to sync", "ms"),
    quantity("get-small", "get, in the small store", "ns"),
    quantity("get-big", "get, in the big store", "ns"),
    quantity("get-growth", "get, big beside small", "×"),
    quantity("get-few-small", "get, of the same few, in the small store", "ns"),
    quantity("get-few-big", "get, of the same few, in the big store", "ns"),
    quantity("get-few-growth", "get, of the same few, big beside small", "×"),
    quantity("update-0-small", "update, no index, in the small store", "ns"),
    quantity("update-0-big", "update, no index, in the big store", "ns"),
    quantity("update-0-growth", "update, no index, big beside small", "×"),
    quantity("update-0-few-small", "update, no index, of the same few, in the small store", "ns"),
    quantity("update-0-few-big", "update, no index, of the same few, in the big store", "ns"),
    quantity("update-0-few-growth", "update, no index, of the same few, big beside small", "×"),
    quantity("update-3-small", "update, 3 indexes, in the small store", "ns"),
    quantity("update-3-big", "update, 3 indexes, in the big store", "ns"),
    quantity("update-3-growth", "update, 3 indexes, big beside small", "×"),
    quantity("update-3-few-small", "update, 3 indexes, of the same few, in the small store", "ns"),
    quantity("update-3-few-big", "update, 3 indexes, of the same few, in the big store", "ns"),
    quantity("update-3-few-growth", "update, 3 indexes, of the same few, big beside small", "×"),
    quantity("namespace-small", "500 objects of a namespace, in the small store", "ns"),
    quantity("namespace-big", "500 objects of a namespace, in the big store", "ns"),
    quantity("namespace-growth", "500 objects of a namespace, big beside small", "×"),
    quantity("namespace-few-small", "500 objects of a namespace, of the same few, in the small store", "ns"),
    quantity("namespace-few-big", "500 objects of a namespace, of the same few, in the big store", "ns"),
    quantity("namespace-few-growth", "500 objects of a namespace, of the same few, big beside small", "×"),
    quantity("selector-small", "label selector with 100 hits, indexed, in the small store", "ns"),
    quantity("selector-big", "label selector with 100 hits, indexed, in the big store", "ns"),
    quantity("selector-growth", "label selector with 100 hits, indexed, big beside small", "×"),
    quantity("selector-few-small", "label selector with 100 hits, indexed, of the same few, in the small store", "ns"),
    quantity("selector-few-big", "label selector with 100 hits, indexed, of the same few, in the big store", "ns"),
    quantity("selector-few-growth", "label selector with 100 hits, indexed, of the same few, big beside small", "×"),
];

/// The operations that are compared at two store sizes. Scattered access misses the CPU caches only in the large store,
/// so its growth is shown but has no bound. The bound applies to repeated access to the same few objects.
const SCALED: [(&str, &str); 5] = [
    ("get", "get, at 1k and at 1M objects, cache misses aside"),
    ("update-0", "update without an index, at 1k and at 1M objects, cache misses aside"),
    ("update-3", "update with 3 indexes, at 1k and at 1M objects, cache misses aside"),
    ("namespace", "500 objects of a namespace, at 1k and at 1M objects, cache misses aside"),
    ("selector", "label selector with 100 hits, at 1k and at 1M objects, cache misses aside"),
];

/// Returns the position of a row in the table.
///
/// # Panics
///
/// If no row has this id, which is a bug in this file.
fn row(id: &str) -> usize {
    ROWS.iter().position(|(known, ..)| *known == id).unwrap_or_else(|| panic!("there is no row {id}"))
}

/// The performance targets.
fn bounds() -> Vec<Bound> {
    use Better::{AtLeast, AtMost};
    let mut bounds = Vec::new();
    // 72 bytes including the content hash, and 8 for each index value.
    for (what, id, bytes) in [
        ("overhead of an object, no index", "overhead-0", 72.0),
        ("overhead of an object, 1 index", "overhead-1", 80.0),
        ("overhead of an object, 3 indexes", "overhead-3", 96.0),
    ] {
        bounds.push(Bound::absolute(what, (OURS, row(id)), AtMost(bytes)));
    }
    // kube-runtime has no indexes. The control needs no work for the first index, the namespace, which is part of the key.
    for (what, id, peers, control) in [
        ("update, no index", "update-0", &[KUBE, CLIENT_GO][..], "update-0"),
        ("update, 1 index", "update-1", &[CLIENT_GO], "update-0"),
        ("update, 3 indexes", "update-3", &[CLIENT_GO], "update-3"),
        ("get, quiet", "get", &[KUBE, CLIENT_GO], "get"),
        ("get beside a writer, 99.9 %", "get-busy", &[KUBE, CLIENT_GO], "get-busy"),
    ] {
        let peers: Vec<_> = peers.iter().map(|peer| (*peer, row(id))).collect();
        bounds.push(Bound::beside_least(what, (OURS, row(id)), &peers, AtMost(1.0)));
        bounds.push(Bound::new(what, (OURS, row(id)), (CONTROL, row(control)), AtMost(2.0)));
    }
    for (what, id, limit) in
        [("500 objects of a namespace", "namespace", 1.0 / 4.0), ("label selector, indexed", "selector", 1.0 / 200.0)]
    {
        bounds.push(Bound::new(what, (OURS, row(id)), (CLIENT_GO, row(id)), AtMost(limit)));
    }
    for ours in [TOKIO, BLOCKING] {
        let time = (ours, row("relist"));
        let stall = (ours, row("relist-stall"));
        let peak = (ours, row("relist-peak"));
        bounds.extend([
            Bound::new("relist beside draining its bytes", time, (CONTROL, row("relist")), AtMost(4.0)),
            Bound::absolute("relist: stall of a reader, ms", stall, AtMost(1.0)),
            Bound::new("relist: peak memory beside settled memory", peak, (ours, row("relist-settled")), AtMost(1.1)),
            Bound::absolute("relist: notifications", (ours, row("relist-told")), AtMost(0.0)),
        ]);
    }
    for (what, id) in [
        ("event to 1 handler, the better peer", "event-1"),
        ("event to 10 handlers, the better peer", "event-10"),
        ("event to 100 handlers, the better peer", "event-100"),
    ] {
        let peers = [(KUBE, row(id)), (CLIENT_GO, row(id))];
        bounds.push(Bound::beside_least(what, (OURS, row(id)), &peers, AtMost(1.0 / 6.0)));
    }
    // A key can keep a deletion and the change that followed it.
    let kept = (OURS, row("stalled-per-key"));
    let others = (OURS, row("stalled-others"));
    bounds.push(Bound::absolute("a stalled handler: notifications for each live key", kept, AtMost(2.0)));
    bounds.push(Bound::absolute("a stalled handler: events told to another, %", others, AtLeast(100.0)));
    for ours in [TOKIO, BLOCKING] {
        let heap = (ours, row("idle-heap"));
        let sync = row("idle-sync");
        bounds.push(Bound::absolute("an idle informer, KiB", heap, AtMost(16.0)));
        bounds.push(Bound::new("30 empty collections, time to sync", (ours, sync), (CLIENT_GO, sync), AtMost(1.0)));
    }
    for (id, what) in SCALED {
        bounds.push(Bound::absolute(what, (OURS, row(&format!("{id}-few-growth"))), AtMost(1.5)));
    }
    bounds
}

/// The programs of a run.
#[derive(Clone, Debug)]
pub struct Programs {
    server: Program,
    ours: Program,
    ours_heap: Program,
    control: Program,
    kube: Program,
    kube_heap: Program,
    client_go: Program,
}

/// Builds everything.
///
/// # Errors
///
/// If one cannot be built here.
pub fn build() -> Result<Programs, Unbuilt> {
    let folder = build::rust(&["informer-served", "informer-sides", "peer-kube-runtime"])?;
    let of = |name, file: &str| Program { name, file: folder.join(file) };
    let client_go = Program { name: CLIENT_GO, file: build::go(CLIENT_GO, "client-go", "./cmd/cache")? };
    Ok(Programs {
        server: of("the server", "served"),
        ours: of(OURS, "ours-cache"),
        ours_heap: of(OURS, "ours-heap"),
        control: of(CONTROL, "control"),
        kube: of(KUBE, "kube-runtime-cache"),
        kube_heap: of(KUBE, "kube-runtime-heap"),
        client_go,
    })
}

/// One process to run in each round.
struct Job<'a> {
    column: &'static str,
    program: &'a Program,
    args: Vec<String>,
    /// The number of Pods for which memory is pre-faulted.
    pods: usize,
}

/// The number of idle informers.
const IDLE: usize = 30;

/// The jobs of one round, ordered so that jobs that are compared run back to back.
fn jobs<'a>(programs: &'a Programs, size: Size, server: SocketAddr) -> Vec<Job<'a>> {
    let Programs { ours, ours_heap, control, kube, kube_heap, client_go, .. } = programs;
    let n = |number: usize| number.to_string();
    let in_process = |column, program, words: &[&str], numbers: &[usize]| {
        let args = words.iter().map(ToString::to_string).chain(numbers.iter().copied().map(n)).collect();
        Job { column, program, args, pods: 0 }
    };
    let at_server = |column, program, words: &[&str], number: usize, pods: usize| {
        let args = words.iter().map(ToString::to_string).chain([server.to_string(), n(number)]).collect();
        Job { column, program, args, pods }
    };
    let Size { objects, scale, events, stalled, .. } = size;
    let scale = [scale.0, scale.1];
    vec![
        in_process(OURS, ours_heap, &["overhead"], &[objects]),
        in_process(KUBE, kube_heap, &["overhead"], &[objects]),
        in_process(CLIENT_GO, client_go, &["overhead"], &[objects]),
        in_process(OURS, ours, &["store"], &[objects]),
        in_process(KUBE, kube, &["store"], &[objects]),
        in_process(CLIENT_GO, client_go, &["store"], &[objects]),
        in_process(CONTROL, control, &["store"], &[objects]),
        in_process(OURS, ours, &["scale"], &scale),
        in_process(CONTROL, control, &["scale"], &scale),
        in_process(CLIENT_GO, client_go, &["scale"], &scale),
        in_process(OURS, ours, &["events"], &events),
        in_process(KUBE, kube, &["events"], &events),
        in_process(CLIENT_GO, client_go, &["events"], &events),
        in_process(OURS, ours_heap, &["stalled"], &[stalled]),
        in_process(KUBE, kube, &["stalled"], &[stalled]),
        // A tenth of the events shows the cost per event. All of them would not fit into every machine's memory.
        in_process(CLIENT_GO, client_go, &["stalled"], &[stalled / 10]),
        at_server(TOKIO, ours, &["idle", "tokio"], IDLE, 0),
        at_server(BLOCKING, ours, &["idle", "blocking"], IDLE, 0),
        at_server(CLIENT_GO, client_go, &["idle"], IDLE, 0),
        at_server(TOKIO, ours_heap, &["idle", "tokio"], IDLE, 0),
        at_server(BLOCKING, ours_heap, &["idle", "blocking"], IDLE, 0),
        at_server(CONTROL, control, &["drain"], objects, 0),
        at_server(TOKIO, ours, &["relist", "tokio"], objects, objects),
        at_server(BLOCKING, ours, &["relist", "blocking"], objects, objects),
        at_server(KUBE, kube, &["relist"], objects, objects),
        at_server(CLIENT_GO, client_go, &["relist"], objects, objects),
    ]
}

/// Runs every job in every round.
///
/// # Errors
///
/// If the server or a job fails, or a job prints a figure that has no row.
pub fn measure(programs: &Programs, size: Size) -> Result<Report, String> {
    let served = Server::start(&programs.server.file, size.objects, 0)?;
    eprintln!("served: {} Pods, {} bytes each", size.objects, served.bytes / size.objects as u64);
    let mut rounds = Vec::new();
    for round in 1..=size.rounds {
        let mut found = COLUMNS.map(|_| Figures::new());
        for Job { column, program, args, pods } in shuffled(jobs(programs, size, served.address)) {
            warm(pods);
            let began = Instant::now();
            let what = args[..args.len().min(2)].join(" ");
            let figures: Figures = once(program, &args).map_err(|error| format!("job {what} of {error}"))?;
            let unknown = figures.rows().find(|id| ROWS.iter().all(|(known, ..)| known != id));
            if let Some(id) = unknown {
                return Err(format!("job {what} of {column} measures {id:?}, which is not a row of the table"));
            }
            found[COLUMNS.iter().position(|known| *known == column).expect("every column is known")].add(figures);
            eprintln!("round {round} of {}: {column}, {what} in {:.1} s", size.rounds, began.elapsed().as_secs_f64());
        }
        growth(&mut found);
        copy_peers_to_single_rows(&mut found);
        rounds.push(found);
    }
    Ok(report(size, &rounds))
}

/// The peers take one change per call in any case, so their figures also belong in the rows where all sides are fed that way.
fn copy_peers_to_single_rows(found: &mut [Figures; COLUMNS.len()]) {
    for (_, figures) in COLUMNS.iter().zip(found).filter(|(column, _)| [KUBE, CLIENT_GO].contains(column)) {
        for (id, ..) in ROWS.iter().filter(|(id, ..)| id.contains("-single")) {
            if let Some(value) = figures.get(&id.replace("event-single", "event").replace("get-single", "get-busy")) {
                figures.set(*id, value);
            }
        }
    }
}

/// Adds the derived rows: the cost in the large store relative to the small one.
fn growth(found: &mut [Figures; COLUMNS.len()]) {
    for figures in found {
        for id in SCALED.iter().flat_map(|(id, _)| [id.to_string(), format!("{id}-few")]) {
            if let Some((small, big)) = figures.get(&format!("{id}-small")).zip(figures.get(&format!("{id}-big"))) {
                figures.set(format!("{id}-growth"), big / small);
            }
        }
    }
}

fn report(size: Size, rounds: &[[Figures; COLUMNS.len()]]) -> Report {
    let Size { objects, scale, events, rounds: times, .. } = size;
    let side = |(at, name): (usize, &&'static str)| Side {
        name,
        values: ROWS.iter().map(|(id, ..)| rounds.iter().map(|found| found[at].get(id)).collect()).collect(),
    };
    Report {
        title: format!(
            "cache: {objects} objects, small and big stores of {} and {}, {events:?} events, {times} rounds",
            scale.0, scale.1
        ),
        rows: ROWS.iter().map(|(_, name, unit)| Row { name, unit }).collect(),
        sides: COLUMNS.iter().enumerate().map(side).collect(),
        bounds: bounds(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_row_has_a_name_of_its_own_and_every_bound_a_row() {
        let ids: BTreeSet<_> = ROWS.iter().map(|(id, ..)| id).collect();
        let names: BTreeSet<_> = ROWS.iter().map(|(_, name, _)| name).collect();
        assert_eq!((ids.len(), names.len()), (ROWS.len(), ROWS.len()));
        assert_eq!(bounds().len(), 37);
    }

    #[test]
    fn a_run_without_figures_holds_no_bound() {
        let report = report(Size::QUICK, &[COLUMNS.map(|_| Figures::new())]);
        assert_eq!(report.markdown().matches("**NO**").count(), bounds().len());
    }

    #[test]
    fn a_store_that_grows_is_compared_with_itself_of_everything_and_of_the_same_few() {
        let mut found = COLUMNS.map(|_| Figures::new());
        for (id, nanoseconds) in [("small", 100.0), ("big", 400.0), ("few-small", 50.0), ("few-big", 60.0)] {
            found[0].set(format!("get-{id}"), nanoseconds);
        }
        found[1].set("get-small", 100.0);
        growth(&mut found);
        assert_eq!((found[0].get("get-growth"), found[0].get("get-few-growth")), (Some(4.0), Some(1.2)));
        assert_eq!(found[1].get("get-growth"), None, "nothing is compared with what was not measured");
    }

    #[test]
    fn objects_are_scattered_and_their_labels_have_the_sizes_that_are_asked_for() {
        let objects = 100_000;
        assert_eq!(Tiny::scattered(objects).collect::<BTreeSet<_>>().len(), objects);
        assert_eq!(Tiny::in_part_0(objects), Tiny::IN_PART);
        let same = |f: fn(usize) -> String| (0..objects).filter(|n| f(*n) == f(7)).count();
        assert_eq!((same(Tiny::namespace), same(Tiny::block)), (Tiny::IN_NAMESPACE, Tiny::IN_BLOCK));
    }
}
