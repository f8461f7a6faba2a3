//! `checks/peers/run many`: the cost of each of 100 and of 1,000 informers, on a real server.
//!
//! Each informer has one handler, and watches a namespace with one ConfigMap. All sides run at once, so that they share the
//! idle time and the updates. Only one at a time starts or stops informers.

mod side;

pub use side::{Informers, count_update, serve};

use crate::build::{self, Unbuilt};
use crate::cluster::Cluster;
use crate::process::{Process, Variant};
use crate::report::Better::AtMost;
use crate::report::{Bound, Report, Row, Side};
use crate::run::{Program, once, shuffled};
use side::Reply;
use std::thread::sleep;
use std::time::Duration;

const ROWS: [Row; 7] = [
    Row { name: "RSS for each informer", unit: "KiB" },
    Row { name: "threads", unit: "count" },
    Row { name: "descriptors", unit: "count" },
    Row { name: "idle CPU for each informer", unit: "µs per s" },
    Row { name: "CPU for one event", unit: "µs" },
    Row { name: "start one", unit: "ms" },
    Row { name: "stop one", unit: "µs" },
];
// Positions in `ROWS`.
const MEMORY: usize = 0;
const THREADS: usize = 1;
const DESCRIPTORS: usize = 2;
const IDLE: usize = 3;
const EVENT: usize = 4;
const START: usize = 5;
const STOP: usize = 6;

/// For each row, the limit of tokio's ratio to client-go. A start and a stop are short, and so vary most.
const LIMITS: [f64; 7] = [0.4, 1.0, 1.35, 1.5, 1.15, 2.5, 5.0];
/// The idle minute of the smaller size costs only 1 to 10 ms, so its ratios vary widely.
const IDLE_LIMIT_OF_SMALLER_SIZE: f64 = 2.7;
/// For each row, the limit of its growth from the smaller size to the larger. Threads and descriptors are totals.
const GROWTH_LIMITS: [f64; 7] = [1.2, 11.0, 11.0, 3.4, 2.0, 2.0, 2.0];

const SIZES: [usize; 2] = [100, 1_000];
/// For each size, the columns in the order of the variants.
const COLUMNS: [[&str; 4]; 2] = [
    ["tokio, 100", "threads, 100", "client-go, 100", "kube-runtime, 100"],
    ["tokio, 1,000", "threads, 1,000", "client-go, 1,000", "kube-runtime, 1,000"],
];

/// How many informers are started at once. A larger burst can be throttled by the server.
const BATCH: usize = 100;
const EVENTS: usize = 1_000;
/// How often one more informer is started and stopped.
const CYCLES: usize = 15;
/// How long the sides get to finish their work before they are measured.
const SETTLE: Duration = Duration::from_secs(1);
/// Lets a new informer open its watch before it is stopped, and close it before the next one starts.
const PAUSE: Duration = Duration::from_millis(20);

/// The built programs.
pub struct Programs {
    variants: [Variant; 4],
    writer: Program,
}

/// Builds all sides.
///
/// # Errors
///
/// If one cannot be built here.
pub fn build() -> Result<Programs, Unbuilt> {
    let [ours, kube] = build::watch_sides(["ours-many", "kube-runtime-many"])?;
    let go = build::go("client-go", "client-go", "./cmd/many")?;
    let variants = [
        Variant::with_private_copy("ours, tokio", &ours, "tokio")?,
        Variant::with_private_copy("ours, threads", &ours, "threads")?,
        Variant::with_private_copy("client-go", &go, "watch")?,
        Variant::with_private_copy("kube-runtime", &kube, "watch")?,
    ];
    Ok(Programs { variants, writer: Program { name: "the writer of ConfigMaps", file: go } })
}

impl Programs {
    /// Runs one round. Its idle minute includes a bookmark for each watch, unless `quick` shortens it to 10 s.
    ///
    /// # Errors
    ///
    /// If the server or a side fails.
    pub fn measure(&self, quick: bool) -> Result<Report, String> {
        let idle = Duration::from_secs(if quick { 10 } else { 60 });
        let cluster = Cluster::empty()?;
        let namespaces = SIZES[1] + 1;
        self.write(&cluster, namespaces, namespaces)?;
        let mut members = self.variants.iter().map(|it| Member::start(it, &cluster)).collect::<Result<Vec<_>, _>>()?;
        let mut sides = Vec::new();
        for (size, names) in SIZES.into_iter().zip(COLUMNS) {
            eprintln!("{size} informers");
            let mut columns = names.map(|name| Side::new(name, ROWS.len()));
            for member in &mut members {
                member.grow(size)?;
            }
            sleep(SETTLE);
            let started = report(&mut members)?;
            sleep(idle);
            let rested = report(&mut members)?;
            self.write(&cluster, size, EVENTS)?;
            sleep(SETTLE);
            let updated = report(&mut members)?;
            for (at, (member, column)) in shuffled(members.iter_mut().zip(&mut columns).enumerate()) {
                let received = updated[at].updates - rested[at].updates;
                if received != EVENTS {
                    return Err(format!("{} has received {received} of {EVENTS} updates", column.name));
                }
                column.record(IDLE, (rested[at].cpu_s - started[at].cpu_s) * 1e6 / idle.as_secs_f64() / size as f64);
                column.record(EVENT, (updated[at].cpu_s - rested[at].cpu_s) * 1e6 / EVENTS as f64);
                member.record_resources(size, column)?;
                member.record_cycles(size, column)?;
            }
            sides.extend(columns);
        }
        let title = format!("many: informers of one ConfigMap, idle for {idle:?}, then {EVENTS} updates");
        Ok(Report { title, rows: ROWS.into(), sides, bounds: bounds() })
    }

    /// Writes `count` times, to the ConfigMaps of the first namespaces in turn.
    fn write(&self, cluster: &Cluster, namespaces: usize, count: usize) -> Result<usize, String> {
        once(&self.writer, &["write".into(), cluster.etcd_url()?, namespaces.to_string(), count.to_string()])
    }
}

fn bounds() -> Vec<Bound> {
    let mut bounds = Vec::new();
    for (size, [tokio, _, client_go, _]) in SIZES.into_iter().zip(COLUMNS) {
        for (row, Row { name, .. }) in ROWS.into_iter().enumerate() {
            let limit = if row == IDLE && size == SIZES[0] { IDLE_LIMIT_OF_SMALLER_SIZE } else { LIMITS[row] };
            bounds.push(Bound::new(name, (tokio, row), (client_go, row), AtMost(limit)));
        }
    }
    let [few, many] = COLUMNS;
    for (few, many) in few.into_iter().zip(many).take(2) {
        for (row, Row { name, .. }) in ROWS.into_iter().enumerate() {
            bounds.push(Bound::new(name, (many, row), (few, row), AtMost(GROWTH_LIMITS[row])));
        }
    }
    bounds
}

fn report(members: &mut [Member]) -> Result<Vec<Reply>, String> {
    members.iter_mut().map(|member| command(&mut member.process, "report")).collect()
}

fn command(process: &mut Process, line: &str) -> Result<Reply, String> {
    process.write_line(line)?;
    serde_json::from_str(&process.read_line()?).map_err(|error| format!("invalid reply of {}: {error}", process.name))
}

/// A running side.
struct Member {
    process: Process,
    /// The RSS with one informer.
    base_mib: f64,
}

impl Member {
    fn start(variant: &Variant, cluster: &Cluster) -> Result<Self, String> {
        let mut process = Process::start(variant, cluster)?;
        command(&mut process, "grow 1")?;
        sleep(SETTLE);
        Ok(Member { base_mib: process.memory()?.settled_mib, process })
    }

    fn grow(&mut self, size: usize) -> Result<(), String> {
        for count in (BATCH..=size).step_by(BATCH) {
            command(&mut self.process, &format!("grow {count}"))?;
        }
        Ok(())
    }

    fn record_resources(&self, size: usize, column: &mut Side) -> Result<(), String> {
        column.record(MEMORY, (self.process.memory()?.settled_mib - self.base_mib) * 1024.0 / (size - 1) as f64);
        column.record(THREADS, self.process.threads()?);
        column.record(DESCRIPTORS, self.process.descriptors()?);
        Ok(())
    }

    fn record_cycles(&mut self, size: usize, column: &mut Side) -> Result<(), String> {
        for _ in 0..CYCLES {
            column.record(START, command(&mut self.process, &format!("grow {}", size + 1))?.wall_s * 1e3);
            sleep(PAUSE);
            column.record(STOP, command(&mut self.process, "shrink")?.wall_s * 1e6);
            sleep(PAUSE);
        }
        Ok(())
    }
}
