//! `checks/peers/run real-large`: our storage forms on a real kube-apiserver, beside the peers on their defaults. It measures
//! the first sync, and then the memory after every object has changed. The objects are from
//! `checks/peers/client-go/cmd/pods`.

mod side;
mod turnovers;

pub use side::{count_update, is_in_turnovers, serve};

use crate::build::{self, Unbuilt};
use crate::cluster::Cluster;
use crate::options;
use crate::report::Better::AtMost;
use crate::report::{Bound, Report, Row, Side};
use crate::run::{Program, once_with, shuffled, warm};
use crate::side::{Outcome, Task};
use std::ffi::OsStr;
use std::path::PathBuf;

/// The environment variable that tells a side which form to use.
pub const FORM: &str = "PEERS_FORM";
/// The environment variable that tells a side which objects the cluster has: one of [`SHAPES`].
pub const SHAPE: &str = "PEERS_SHAPE";
/// Replicated Pods, Pods that each have their own workload, custom resources and Secrets.
pub const SHAPES: [&str; 4] = ["large", "unique", "custom", "secrets"];
/// The environment variable with the folder of the real cluster. Empty if there is none.
pub(crate) const CLUSTER: &str = "PEERS_CLUSTER";

/// For a side: the kubeconfig of the real cluster, if it is to use one.
pub fn kubeconfig() -> Option<PathBuf> {
    std::env::var_os(CLUSTER).filter(|dir| !dir.is_empty()).map(|dir| PathBuf::from(dir).join("kubeconfig/admin"))
}

const CLIENT_GO: &str = "client-go";
const CLIENT_GO_LEAN: &str = "client-go, no managedFields";
const CLIENT_GO_WORKER: &str = "client-go, with an index and a worker";
const README: &str = "the README's program";
const WHOLE_COMPACT: &str = "compact, with managedFields";
const KUBE: &str = "kube-runtime";
const POD: &str = "Pod";
const LEAN: &str = "Pod, no managedFields";
const THREADS: &str = "the same on threads";
const ONE_ARENA: &str = "the same on tokio, MALLOC_ARENA_MAX=1";
const OLDER: &str = "k8s-openapi 0.28, no managedFields";
const COMPACT: &str = "compact, no managedFields";
const INDEXED: &str = "the same, indexed and read by a projection";
const PROJECTION: &str = "projection";

#[derive(Clone, Copy, Debug)]
enum Library {
    ClientGo,
    Kube,
    Ours,
}

/// How a side is started.
#[derive(Clone, Copy, Debug)]
struct Setup {
    /// Its name for `--only`.
    id: &'static str,
    /// The column heading.
    name: &'static str,
    library: Library,
    /// The value of [`FORM`].
    form: &'static str,
    /// Further environment variables.
    variables: &'static [(&'static str, &'static str)],
}

impl Setup {
    const fn new(id: &'static str, name: &'static str, library: Library, form: &'static str) -> Self {
        Setup { id, name, library, form, variables: &[] }
    }
}

const SETUPS: [Setup; 14] = [
    Setup::new("client-go", CLIENT_GO, Library::ClientGo, "defaults"),
    Setup::new("client-go-lean", CLIENT_GO_LEAN, Library::ClientGo, "lean"),
    Setup::new("client-go-worker", CLIENT_GO_WORKER, Library::ClientGo, "worker"),
    Setup::new("kube-runtime", KUBE, Library::Kube, "defaults"),
    Setup::new("pod", POD, Library::Ours, "pod"),
    Setup::new("lean", LEAN, Library::Ours, "lean"),
    Setup::new("threads", THREADS, Library::Ours, "threads"),
    Setup { variables: &[("MALLOC_ARENA_MAX", "1")], ..Setup::new("one-arena", ONE_ARENA, Library::Ours, "lean") },
    Setup::new("older", OLDER, Library::Ours, "older"),
    Setup::new("readme", README, Library::Ours, "readme"),
    Setup::new("whole-compact", WHOLE_COMPACT, Library::Ours, "whole-compact"),
    Setup::new("compact", COMPACT, Library::Ours, "compact"),
    Setup::new("indexed", INDEXED, Library::Ours, "indexed"),
    Setup::new("projection", PROJECTION, Library::Ours, "projection"),
];

/// The sides that can cache other objects than Pods.
const SIDES_OF_ANY_KIND: [&str; 4] = [CLIENT_GO, CLIENT_GO_WORKER, README, WHOLE_COMPACT];

const ROWS: [Row; 11] = [
    Row { name: "sync, wall time", unit: "s" },
    Row { name: "sync, client CPU", unit: "µs per object" },
    Row { name: "sync, peak RSS", unit: "MiB" },
    Row { name: "sync, server CPU", unit: "s" },
    Row { name: "get and read one object", unit: "µs" },
    Row { name: "RSS after the sync", unit: "MiB" },
    Row { name: "RSS after one turnover", unit: "MiB" },
    Row { name: "RSS after two turnovers", unit: "MiB" },
    Row { name: "RSS after three turnovers", unit: "MiB" },
    Row { name: "peak RSS with the turnovers", unit: "MiB" },
    Row { name: "CPU for an update", unit: "µs" },
];
// Positions in `ROWS`.
const WALL: usize = 0;
const CPU: usize = 1;
const PEAK: usize = 2;
const SERVER_CPU: usize = 3;
const READ: usize = 4;
const AFTER_SYNC: usize = 5;
const AFTER_TURNOVER: [usize; 3] = [6, 7, STEADY];
const STEADY: usize = 8;
const PEAK_IN_TURNOVERS: usize = 9;
const UPDATE: usize = 10;

/// The limit of the RSS after the last turnover, relative to that after the sync.
const MAX_GROWTH: f64 = 1.25;

/// The options of `checks/peers/run real-large`.
#[derive(Debug)]
pub struct Options {
    is_quick: bool,
    objects: usize,
    shape: &'static str,
    setups: Vec<Setup>,
}

impl Options {
    /// Parses `[--quick] [--objects N] [--shape SHAPE] [--only SIDE,...]`.
    ///
    /// # Errors
    ///
    /// For any other argument, and for an unknown side or shape.
    pub fn parse(args: &[&str]) -> Result<Self, String> {
        let others = Vec::from_iter(args.iter().copied().filter(|arg| *arg != "--quick"));
        let is_quick = args.contains(&"--quick");
        let objects = if is_quick { 4_000 } else { 20_000 };
        let mut parsed = Options { is_quick, objects, shape: SHAPES[0], setups: SETUPS.into() };
        for [name, value] in options::pairs(&others)? {
            match name {
                "--only" => parsed.setups = options::select("side", value, &SETUPS.map(|setup| (setup.id, setup)))?,
                "--objects" => parsed.objects = options::positive(name, value)?,
                "--shape" => parsed.shape = options::select("shape", value, &SHAPES.map(|shape| (shape, shape)))?[0],
                _ => return Err(format!("unknown option {name}")),
            }
        }
        if matches!(parsed.shape, "custom" | "secrets") {
            parsed.setups.retain(|setup| SIDES_OF_ANY_KIND.contains(&setup.name));
        }
        Ok(parsed)
    }

    fn has_side(&self, name: &str) -> bool {
        self.setups.iter().any(|setup| setup.name == name)
    }
}

/// The built programs.
#[derive(Debug)]
pub struct Programs {
    columns: Vec<Column>,
    /// A side that is not measured. The first client waits for the server's watch cache to fill.
    first_client: Column,
    pods: Program,
}

/// Builds the sides.
///
/// # Errors
///
/// If one cannot be built here.
pub fn build(options: &Options) -> Result<Programs, Unbuilt> {
    let [ours, kube] = build::watch_sides(["ours-forms", "kube-runtime-real"])?;
    let client_go = build::go(CLIENT_GO, "client-go", "./cmd/real")?;
    let mut columns = Vec::new();
    for &setup in &options.setups {
        let file = match setup.library {
            Library::ClientGo => &client_go,
            Library::Kube => &kube,
            Library::Ours => &ours,
        };
        columns.push(Column::new(setup, options.shape, build::private_copy(file, setup.id)?));
    }
    let first_client = Setup::new("first", "the first client", Library::Ours, "whole-compact");
    let first_client = Column::new(first_client, options.shape, ours);
    let name = "the Pod generator";
    Ok(Programs { columns, first_client, pods: Program { name, file: build::go(name, "client-go", "./cmd/pods")? } })
}

impl Programs {
    /// Runs all rounds of the sync on one server, and then the turnovers.
    ///
    /// # Errors
    ///
    /// If the server or a side fails, or a side misses an update.
    pub fn measure(mut self, options: &Options) -> Result<Report, String> {
        let Options { objects, shape, .. } = *options;
        let rounds = if options.is_quick { 1 } else { 3 };
        let (cluster, size) = Cluster::start(&self.pods.file, objects, shape)?;
        let task = Task { server: cluster.address()?, objects };
        self.first_client.sync(&task, &cluster)?;
        for round in 1..=rounds {
            for column in shuffled(&mut self.columns) {
                eprintln!("round {round} of {rounds}: {}", column.side.name);
                warm(objects);
                column.sync(&task, &cluster)?;
            }
        }
        turnovers::measure(&mut self.columns, &task, &cluster, &self.pods, shape)?;
        Ok(Report {
            title: format!(
                "real-large: {objects} objects ({shape}) of {size}, {rounds} syncs and one round of turnovers"
            ),
            rows: ROWS.into(),
            sides: self.columns.into_iter().map(|column| column.side).collect(),
            bounds: bounds(options),
        })
    }
}

/// The bounds among the selected sides. Those of whole Pods beside a peer only guard against regressions, and leave a
/// fifth for noise.
fn bounds(options: &Options) -> Vec<Bound> {
    let limits = [
        (POD, KUBE, PEAK, 1.0),
        (POD, CLIENT_GO, WALL, 1.5),
        (POD, CLIENT_GO, CPU, 2.0),
        (OLDER, LEAN, CPU, 1.2),
        (INDEXED, CLIENT_GO, PEAK, 0.15),
        (INDEXED, COMPACT, READ, 0.15),
    ];
    let limits = if options.shape == SHAPES[0] { &limits[..] } else { &[] };
    let mut bounds = Vec::new();
    for &(side, by, row, limit) in limits {
        if options.has_side(side) && options.has_side(by) {
            bounds.push(Bound::new(ROWS[row].name, (side, row), (by, row), AtMost(limit)));
        }
    }
    for side in [LEAN, THREADS] {
        if options.has_side(side) {
            let what = "steady RSS, beside that after the sync";
            bounds.push(Bound::new(what, (side, STEADY), (side, AFTER_SYNC), AtMost(MAX_GROWTH)));
        }
    }
    bounds
}

/// A program in one form, and its results so far.
#[derive(Debug)]
struct Column {
    program: Program,
    setup: Setup,
    shape: &'static str,
    side: Side,
}

impl Column {
    fn new(setup: Setup, shape: &'static str, file: PathBuf) -> Self {
        Column { program: Program { name: setup.name, file }, setup, shape, side: Side::new(setup.name, ROWS.len()) }
    }

    fn environment<'a>(&self, cluster: &'a Cluster) -> Vec<(&'static str, &'a OsStr)> {
        let mut environment = vec![(FORM, OsStr::new(self.setup.form)), (CLUSTER, cluster.dir.as_os_str())];
        environment.push((SHAPE, OsStr::new(self.shape)));
        environment.extend(self.setup.variables.iter().map(|&(name, value)| (name, OsStr::new(value))));
        environment
    }

    /// Runs a process that syncs and exits, and records one round.
    fn sync(&mut self, task: &Task, cluster: &Cluster) -> Result<(), String> {
        let before = cluster.cpu_seconds();
        let Outcome { sync, memory, reads } = once_with(&self.program, &task.args(), &self.environment(cluster))?;
        let values = [
            (WALL, sync.map(|sync| sync.wall_s)),
            (CPU, sync.map(|sync| sync.cpu_us_each)),
            (PEAK, memory.map(|memory| memory.peak_mib)),
            (SERVER_CPU, cluster.cpu_seconds().zip(before).map(|(after, before)| after - before)),
            (READ, reads.map(|reads| reads.cpu_us_each)),
        ];
        for (row, value) in values {
            self.side.values[row].push(value);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_selects_sides_and_the_bounds_among_them() {
        let all = Options::parse(&[]).unwrap();
        assert_eq!((all.is_quick, all.setups.len(), bounds(&all).len()), (false, 14, 8));

        let some = Options::parse(&["--only", "threads,pod,kube-runtime", "--quick"]).unwrap();
        assert!(some.is_quick);
        assert_eq!(Vec::from_iter(some.setups.iter().map(|setup| setup.name)), [KUBE, POD, THREADS]);
        assert_eq!(bounds(&some).len(), 2, "the peak beside kube-runtime, and the growth on threads");
    }

    #[test]
    fn unknown_side_or_option_is_refused() {
        assert_eq!(Options::parse(&["--only", "lean,fat"]).unwrap_err(), r#"unknown side "fat""#);
        assert_eq!(Options::parse(&["--only"]).unwrap_err(), "expected an option and its value, found only --only");
        assert_eq!(Options::parse(&["--shape", "round"]).unwrap_err(), r#"unknown shape "round""#);
    }
}
