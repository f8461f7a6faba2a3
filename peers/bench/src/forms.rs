//! `peers/run real-large`: the first sync of our storage forms from a real kube-apiserver, beside the peers on their
//! defaults. The Pods are the large ones of `peers/client-go/cmd/pods`.

use crate::build::{self, Unbuilt};
use crate::cluster::Cluster;
use crate::report::Better::AtMost;
use crate::report::{Bound, Report, Row, Side};
use crate::run::{Program, once_with, shuffled, warm};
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
const LEAN: &str = "Pod, no managedFields";
const OLDER: &str = "the same of k8s-openapi 0.28";
const COMPACT: &str = "compact, no managedFields";
const INDEXED: &str = "the same, indexed and read by a projection";
const PROJECTION: &str = "projection";

/// Column names, and the forms of `ours-forms`.
const OURS: [(&str, &str); 6] = [
    (POD, "pod"),
    (LEAN, "lean"),
    (OLDER, "older"),
    (COMPACT, "compact"),
    (INDEXED, "indexed"),
    (PROJECTION, "projection"),
];

const ROWS: [Row; 5] = [
    Row { name: "sync, wall time", unit: "s" },
    Row { name: "sync, client CPU", unit: "µs per Pod" },
    Row { name: "peak RSS", unit: "MiB" },
    Row { name: "sync, server CPU", unit: "s" },
    Row { name: "get and read one Pod", unit: "µs" },
];
// Positions in `ROWS`.
const WALL: usize = 0;
const CPU: usize = 1;
const PEAK: usize = 2;
const READ: usize = 4;

/// The built programs.
#[derive(Debug)]
pub struct Programs {
    ours: PathBuf,
    kube: PathBuf,
    client_go: PathBuf,
    pods: PathBuf,
}

/// Builds all sides.
///
/// # Errors
///
/// If one cannot be built here.
pub fn build() -> Result<Programs, Unbuilt> {
    let [ours, kube] = build::watch_sides(["ours-forms", "kube-runtime-real"])?;
    let client_go = build::go(CLIENT_GO, "client-go", "./cmd/real")?;
    Ok(Programs { ours, kube, client_go, pods: build::go("the Pod generator", "client-go", "./cmd/pods")? })
}

impl Programs {
    /// Runs all rounds on one server.
    ///
    /// # Errors
    ///
    /// If the server or a side fails.
    pub fn measure(&self, quick: bool) -> Result<Report, String> {
        let (objects, rounds) = if quick { (4_000, 1) } else { (20_000, 3) };
        let (cluster, size) = Cluster::start(&self.pods, objects, "large")?;
        let task = Task { server: cluster.address()?, objects };
        // Not counted: the first client waits for the server's watch cache to fill.
        Column::new(PROJECTION, self.ours.clone(), "projection").run(&task, &cluster)?;
        let mut columns = vec![
            Column::new(CLIENT_GO, self.client_go.clone(), "defaults"),
            Column::new(CLIENT_GO_LEAN, self.client_go.clone(), "lean"),
            Column::new(KUBE, self.kube.clone(), "defaults"),
        ];
        columns.extend(OURS.map(|(name, form)| Column::new(name, self.ours.clone(), form)));
        for round in 1..=rounds {
            for column in shuffled(&mut columns) {
                eprintln!("round {round} of {rounds}: {}", column.side.name);
                warm(objects);
                column.run(&task, &cluster)?;
            }
        }
        Ok(Report {
            title: format!("real-large: {objects} Pods of {size}, {rounds} rounds"),
            rows: ROWS.into(),
            sides: columns.into_iter().map(|column| column.side).collect(),
            bounds: bounds(),
        })
    }
}

/// Those of whole Pods only guard against regressions, and leave a fifth for noise.
fn bounds() -> Vec<Bound> {
    let limits = [
        (POD, KUBE, PEAK, 1.0),
        (POD, CLIENT_GO, WALL, 1.5),
        (POD, CLIENT_GO, CPU, 2.0),
        (OLDER, LEAN, CPU, 1.2),
        (INDEXED, CLIENT_GO, PEAK, 0.15),
        (INDEXED, COMPACT, READ, 0.15),
    ];
    limits.map(|(side, by, row, limit)| Bound::new(ROWS[row].name, (side, row), (by, row), AtMost(limit))).into()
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

    fn run(&mut self, task: &Task, cluster: &Cluster) -> Result<(), String> {
        let dir = cluster.dir.as_os_str();
        let before = cluster.cpu_seconds();
        let Outcome { sync, memory, reads } =
            once_with(&self.program, &task.args(), &[(FORM, OsStr::new(self.form)), (CLUSTER, dir)])?;
        let values: [_; ROWS.len()] = [
            sync.map(|sync| sync.wall_s),
            sync.map(|sync| sync.cpu_us_each),
            memory.map(|memory| memory.peak_mib),
            cluster.cpu_seconds().zip(before).map(|(after, before)| after - before),
            reads.map(|reads| reads.cpu_us_each),
        ];
        self.side.values.iter_mut().zip(values).for_each(|(row, value)| row.push(value));
        Ok(())
    }
}
