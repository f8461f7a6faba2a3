//! Our storage forms beside client-go on its defaults (protobuf and a streaming list), on the varied Pods of
//! `peers/client-go/cmd/pods`.
//!
//! | command | server | measures |
//! |---|---|---|
//! | `peers/run real` | kube-apiserver over TLS | the first sync |
//! | `peers/run real-large` | the same | the same, for Pods with two containers and larger `managedFields` |
//! | `peers/run wire-protobuf` | prepared bytes | the first sync and watch events |
//! | `peers/run scale` | Pods that are generated while they are sent | compact storage at two sizes |

use crate::build::{self, Unbuilt};
use crate::cluster::Cluster;
use crate::report::Better::{AtLeast, AtMost};
use crate::report::{Bound, Report, Row, Side};
use crate::run::{Program, Server, once_with, shuffled, warm};
use crate::side::{Outcome, Task};
use std::ffi::OsStr;
use std::path::PathBuf;

/// The environment variable that tells a side which form to use.
pub const FORM: &str = "PEERS_FORM";
/// The environment variable with the folder of the real cluster. Empty if there is none.
pub(crate) const CLUSTER: &str = "PEERS_CLUSTER";

/// For a side: the kubeconfig of the real cluster, if it is to use one.
pub fn kubeconfig() -> Option<PathBuf> {
    std::env::var_os(CLUSTER).filter(|dir| !dir.is_empty()).map(|dir| PathBuf::from(dir).join("kubeconfig/admin"))
}

const CLIENT_GO: &str = "client-go";
const CLIENT_GO_LEAN: &str = "client-go, no managedFields";
const KUBE: &str = "kube-runtime";
const POD: &str = "Pod";
const COMPACT: &str = "compact, no managedFields";
const PROJECTION: &str = "projection";

/// Column names, and the forms of `ours-forms`.
const OURS: [(&str, &str); 6] = [
    ("floor: clone a Pod, one thread", "clone"),
    (POD, "pod"),
    ("Pod, no managedFields", "lean"),
    (COMPACT, "compact"),
    (PROJECTION, "projection"),
    ("Pod, JSON", "json"),
];
const REAL_ONLY: [(&str, &str); 2] = [("DynamicObject", "dynamic"), ("metadata, no managedFields", "metadata")];

const ROWS: [Row; 7] = [
    Row { name: "sync, wall time", unit: "s" },
    Row { name: "sync, client CPU", unit: "µs per Pod" },
    Row { name: "peak RSS", unit: "MiB" },
    Row { name: "watch events", unit: "per s" },
    Row { name: "watch events, client CPU", unit: "µs each" },
    Row { name: "sync, server CPU", unit: "s" },
    Row { name: "get and read one Pod", unit: "µs" },
];
// Positions in `ROWS`.
const WALL: usize = 0;
const CPU: usize = 1;
const PEAK: usize = 2;
const EVENTS: usize = 3;

/// The built programs.
#[derive(Debug)]
pub struct Programs {
    rust: PathBuf,
    client_go: PathBuf,
    pods: PathBuf,
}

/// Builds the programs for all of these commands.
///
/// # Errors
///
/// If one cannot be built here.
pub fn build() -> Result<Programs, Unbuilt> {
    let packages = ["informer-served", "informer-sides", "peer-kube-runtime"];
    build::rust_with(&packages, &["--bin", "kube-runtime-real", "--features", "peer-kube-runtime/tls"])?;
    Ok(Programs {
        rust: build::rust_with(&packages, &["--bin", "ours-forms", "--bin", "kube-runtime-wire"])?,
        client_go: build::go(CLIENT_GO, "client-go", "./cmd/wire")?,
        pods: build::go("the Pod generator", "client-go", "./cmd/pods")?,
    })
}

impl Programs {
    /// `peers/run real`.
    ///
    /// # Errors
    ///
    /// If the server or a side fails.
    pub fn real(&self, quick: bool) -> Result<Report, String> {
        let mut columns = self.columns("kube-runtime-real");
        columns.extend(REAL_ONLY.map(|form| self.ours(form)));
        let limits = [(POD, &[1.15, 1.1][..]), (COMPACT, &[0.85, 0.4, 0.15]), (PROJECTION, &[0.85, 0.3, 0.1])];
        self.first_sync("small", quick, columns, &limits)
    }

    /// `peers/run real-large`.
    ///
    /// # Errors
    ///
    /// If the server or a side fails.
    pub fn real_large(&self, quick: bool) -> Result<Report, String> {
        let mut columns = self.columns("kube-runtime-real");
        columns.retain(|column| !["clone", "json"].contains(&column.form));
        self.first_sync("large", quick, columns, &[(POD, &[1.5, 2.0])])
    }

    /// Measures the first sync. `limits` has the wall time, CPU time and peak RSS of some forms, as ratios to
    /// client-go. Those of whole Pods only guard against regressions, and leave a fifth for noise.
    fn first_sync(
        &self,
        shape: &str,
        quick: bool,
        mut columns: Vec<Column>,
        limits: &[(&'static str, &[f64])],
    ) -> Result<Report, String> {
        let (objects, rounds) = if quick { (4_000, 1) } else { (20_000, 3) };
        let (cluster, size) = Cluster::start(&self.pods, objects, shape)?;
        let task = Task { server: cluster.address()?, objects, events: 0 };
        // Not counted: the first client waits for the server's watch cache to fill.
        self.ours((PROJECTION, "projection")).run(&task, Some(&cluster))?;
        columns.insert(1, Column::new(CLIENT_GO_LEAN, self.client_go.clone(), "lean"));
        let mut bounds = vec![Bound::new("peak RSS", (POD, PEAK), (KUBE, PEAK), AtMost(1.0))];
        for &(form, limits) in limits {
            for (row, limit) in [WALL, CPU, PEAK].into_iter().zip(limits) {
                bounds.push(Bound::new(ROWS[row].name, (form, row), (CLIENT_GO, row), AtMost(*limit)));
            }
        }
        let sides = measure(columns, rounds, &task, Some(&cluster))?;
        Ok(Report {
            title: format!("real: {objects} Pods of {size}, {rounds} rounds"),
            rows: ROWS.into(),
            sides,
            bounds,
        })
    }

    /// `peers/run wire-protobuf`.
    ///
    /// # Errors
    ///
    /// If the server or a side fails.
    pub fn replayed(&self, quick: bool) -> Result<Report, String> {
        let (objects, rounds) = if quick { (5_000, 1) } else { (30_000, 3) };
        let server = Server::start(&self.pods, objects, objects)?;
        let task = Task { server: server.address, objects, events: objects };
        let bound = |(form, ratio)| Bound::new("watch events", (form, EVENTS), (CLIENT_GO, EVENTS), AtLeast(ratio));
        let bytes = server.bytes / objects as u64;
        Ok(Report {
            title: format!("wire-protobuf: {objects} Pods of {bytes} bytes as JSON, {objects} events, {rounds} rounds"),
            rows: ROWS.into(),
            sides: measure(self.columns("kube-runtime-wire"), rounds, &task, None)?,
            bounds: [(POD, 0.9), (COMPACT, 3.0), (PROJECTION, 4.0)].map(bound).into(),
        })
    }

    /// `peers/run scale`. Wall time includes generating the Pods, so growth is judged by CPU time.
    ///
    /// # Errors
    ///
    /// If the server or a side fails.
    pub fn scale(&self, quick: bool) -> Result<Report, String> {
        let target = ("150,000 Pods", 150_000);
        let [small, large] =
            if quick { [("15,000 Pods", 15_000), target] } else { [target, ("1,500,000 Pods", 1_500_000)] };
        let mut sides = Vec::new();
        for (name, objects) in [small, large] {
            let server = Server::start(&self.pods, objects, 0)?;
            let mut column = self.ours((name, "compact"));
            warm(objects / 25); // a compact Pod takes that fraction of a typed one
            column.run(&Task { server: server.address, objects, events: 0 }, None)?;
            sides.push(column.side);
        }
        let bounds = vec![
            Bound::absolute("peak RSS under 300 MB, in MiB", (target.0, PEAK), AtMost(286.0)),
            Bound::new("peak RSS for ten times the Pods", (large.0, PEAK), (small.0, PEAK), AtMost(11.0)),
            Bound::new("CPU per Pod for ten times the Pods", (large.0, CPU), (small.0, CPU), AtMost(1.25)),
        ];
        Ok(Report { title: format!("scale: {COMPACT}, one round"), rows: ROWS.into(), sides, bounds })
    }

    fn columns(&self, kube: &str) -> Vec<Column> {
        let peers = [
            Column::new(CLIENT_GO, self.client_go.clone(), "defaults"),
            Column::new(KUBE, self.rust.join(kube), "defaults"),
        ];
        peers.into_iter().chain(OURS.map(|form| self.ours(form))).collect()
    }

    fn ours(&self, (name, form): (&'static str, &'static str)) -> Column {
        Column::new(name, self.rust.join("ours-forms"), form)
    }
}

fn measure(
    mut columns: Vec<Column>,
    rounds: usize,
    task: &Task,
    cluster: Option<&Cluster>,
) -> Result<Vec<Side>, String> {
    for round in 1..=rounds {
        for column in shuffled(&mut columns) {
            eprintln!("round {round} of {rounds}: {}", column.side.name);
            warm(task.objects);
            column.run(task, cluster)?;
        }
    }
    Ok(columns.into_iter().map(|column| column.side).collect())
}

/// A program in one form, and its results so far.
struct Column {
    program: Program,
    form: &'static str,
    side: Side,
}

impl Column {
    fn new(name: &'static str, file: PathBuf, form: &'static str) -> Self {
        Column { program: Program { name, file }, form, side: Side { name, values: vec![Vec::new(); ROWS.len()] } }
    }

    fn run(&mut self, task: &Task, cluster: Option<&Cluster>) -> Result<(), String> {
        let dir = cluster.map(|cluster| cluster.dir.as_os_str()).unwrap_or_default();
        let before = cluster.and_then(Cluster::cpu_seconds);
        let Outcome { sync, memory, events, reads } =
            once_with(&self.program, &task.args(), &[(FORM, OsStr::new(self.form)), (CLUSTER, dir)])?;
        let values: [_; ROWS.len()] = [
            sync.map(|sync| sync.wall_s),
            sync.map(|sync| sync.cpu_us_each),
            memory.map(|memory| memory.peak_mib),
            events.map(|events| events.per_s),
            events.map(|events| events.cpu_us_each),
            cluster.and_then(Cluster::cpu_seconds).zip(before).map(|(after, before)| after - before),
            reads.map(|reads| reads.cpu_us_each),
        ];
        self.side.values.iter_mut().zip(values).for_each(|(row, value)| row.push(value));
        Ok(())
    }
}
