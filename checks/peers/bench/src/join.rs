//! `checks/peers/run join`: the example `router` beside the same join on client-go, on a real server.
//!
//! A side prints `N hosts` at its first snapshot, and then responds to each command with one line:
//!
//! | Command | Response |
//! |---|---|
//! | `report` | A [`Reply`] |
//! | `digest` | The counts of the latest snapshot, and the sum of the FNV-1a hashes of its entries |
//!
//! Change `n` gives the host `app-n.example.com` an address that starts with `172.`, by which a side recognizes it.

use crate::build::{self, Unbuilt};
use crate::cluster::Cluster;
use crate::forms::CLUSTER;
use crate::process::{Process, Variant};
use crate::report::Better::AtMost;
use crate::report::{Bound, Report, Row, Side};
use crate::run::{Program, once, shuffled, warm};
use serde::{Deserialize, Serialize};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

const OURS: &str = "ours";
const LEAN: &str = "client-go, no managedFields";
const TUNED: &str = "client-go, tuned";

const ROWS: [Row; 10] = [
    Row { name: "first snapshot", unit: "s" },
    Row { name: "CPU for the first snapshot", unit: "ms" },
    Row { name: "single change: CPU", unit: "µs" },
    Row { name: "single change: median delay", unit: "ms" },
    Row { name: "single change: delay at the 99th percentile", unit: "ms" },
    Row { name: "change in a stream: CPU", unit: "µs" },
    Row { name: "change in a stream: median delay", unit: "ms" },
    Row { name: "change in a stream: delay at the 99th percentile", unit: "ms" },
    Row { name: "peak RSS", unit: "MiB" },
    Row { name: "RSS after the changes", unit: "MiB" },
];
// Positions in `ROWS`.
const WALL: usize = 0;
const SYNC: usize = 1;
const SINGLE: PhaseRows = PhaseRows { cpu: 2, median: 3, tail: 4 };
const STREAM: PhaseRows = PhaseRows { cpu: 5, median: 6, tail: 7 };
const PEAK: usize = 8;
const SETTLED: usize = 9;

struct PhaseRows {
    cpu: usize,
    median: usize,
    tail: usize,
}

/// Changes that each replace one endpoint of a different Service.
struct Phase {
    rows: PhaseRows,
    /// How many of the Services change, in percent.
    share: usize,
    per_second: usize,
}

/// The router's quiet period of 10 ms ends after each change of the first phase, and never in the second.
const PHASES: [Phase; 2] =
    [Phase { rows: SINGLE, share: 6, per_second: 25 }, Phase { rows: STREAM, share: 40, per_second: 200 }];

/// How long the sides get to publish the last change, and how often.
const SETTLE: Duration = Duration::from_millis(500);
const MAX_WAITS: usize = 60;

/// A side's response to `report`.
#[derive(Serialize, Deserialize)]
pub struct Reply {
    /// The CPU time of the process so far.
    pub cpu_s: f64,
    /// The Unix time of the first snapshot with each change, for the changes since the last report.
    pub seen_at: Vec<f64>,
}

/// The built programs.
pub struct Programs {
    variants: [Variant; 3],
    generator: Program,
}

/// Builds all sides.
///
/// # Errors
///
/// If one cannot be built here.
pub fn build() -> Result<Programs, Unbuilt> {
    let ours = build::rust_with(&["ours-router"], &[])?.join("ours-router");
    let go = build::go("client-go", "client-go", "./cmd/router")?;
    let variants = [
        Variant { name: OURS, file: ours, argument: "" },
        Variant::with_private_copy(LEAN, &go, "lean")?,
        Variant::with_private_copy(TUNED, &go, "tuned")?,
    ];
    let name = "the generator";
    Ok(Programs { variants, generator: Program { name, file: build::go(name, "client-go", "./cmd/pods")? } })
}

impl Programs {
    /// Runs three rounds with 5,000 Services. `quick` runs one with 500, and has no bounds.
    ///
    /// # Errors
    ///
    /// If the server or a side fails, or the tables of two sides differ.
    pub fn measure(&self, quick: bool) -> Result<Report, String> {
        let services = if quick { 500 } else { 5_000 };
        let rounds = if quick { 1 } else { 3 };
        let mut sides = self.variants.each_ref().map(|variant| Side::new(variant.name, ROWS.len()));
        for round in 1..=rounds {
            eprintln!("round {round} of {rounds}");
            self.round(services, &mut sides)?;
        }
        let title = format!("join: {services} Services, {rounds} rounds");
        Ok(Report { title, rows: ROWS.into(), sides: sides.into(), bounds: if quick { Vec::new() } else { bounds() } })
    }

    fn round(&self, services: usize, sides: &mut [Side]) -> Result<(), String> {
        let cluster = Cluster::empty()?;
        let etcd = cluster.etcd_url()?;
        once::<()>(&self.generator, &["routes".into(), etcd.clone(), services.to_string()])?;
        // Not counted: the first client waits for the server's watch caches to fill.
        start(&self.variants[0], &cluster, services)?;

        let mut routers = Vec::new();
        for (variant, side) in shuffled(self.variants.iter().zip(sides)) {
            warm(services);
            let began = Instant::now();
            let mut router = Router { process: start(variant, &cluster, services)?, side };
            router.side.record(WALL, began.elapsed().as_secs_f64());
            let cpu_s = router.report()?.cpu_s;
            router.side.record(SYNC, cpu_s * 1e3);
            routers.push(router);
        }
        let first = common_digest(&mut routers)?.ok_or("the first snapshots differ")?;
        eprintln!("  the first snapshots have {first}");

        let mut changed = 0;
        for phase in &PHASES {
            let count = services * phase.share / 100;
            let before = routers.iter_mut().map(Router::report).collect::<Result<Vec<_>, _>>()?;
            let mut arguments = vec!["move-endpoints".into(), etcd.clone()];
            arguments.extend([changed, count, phase.per_second].map(|number| number.to_string()));
            let written_at: Vec<f64> = once(&self.generator, &arguments)?;
            for (router, before) in routers.iter_mut().zip(before) {
                router.record(&phase.rows, before.cpu_s, &written_at)?;
            }
            changed += count;
        }
        for Router { process, side } in &mut routers {
            let memory = process.memory()?;
            side.record(PEAK, memory.peak_mib);
            side.record(SETTLED, memory.settled_mib);
        }
        self.check_other_kinds(etcd, &mut routers)
    }

    /// Changes an Ingress, a Service and a Secret in turn. Each change must give all sides the same new table.
    fn check_other_kinds(&self, etcd: String, routers: &mut [Router]) -> Result<(), String> {
        let mut digest = common_digest(routers)?.ok_or("the tables differ after the changes of endpoints")?;
        for kind in ["Ingress", "Service", "Secret"] {
            once::<()>(&self.generator, &["revise".into(), etcd.clone(), kind.into()])?;
            let what = format!("equal tables after the change of one {kind}");
            digest = wait_for(&what, || Ok(common_digest(routers)?.filter(|new| *new != digest)))?;
        }
        eprintln!("  the last snapshots have {digest}");
        Ok(())
    }
}

/// The aim is half of client-go's CPU time and memory, and no more delay.
fn bounds() -> Vec<Bound> {
    let limits = [(WALL, 1.0), (SYNC, 0.5), (SINGLE.cpu, 0.5), (SINGLE.median, 1.0), (STREAM.cpu, 0.5), (PEAK, 0.5)];
    Vec::from(limits.map(|(row, limit)| Bound::new(ROWS[row].name, (OURS, row), (LEAN, row), AtMost(limit))))
}

/// Starts a side, and waits for its first snapshot, which must have every host.
fn start(variant: &Variant, cluster: &Cluster, services: usize) -> Result<Process, String> {
    let mut command = Command::new(&variant.file);
    command.args(variant.argument.split_whitespace()).env("RUST_LOG", "warn");
    command.env(CLUSTER, &cluster.dir).env("KUBECONFIG", cluster.kubeconfig());
    let mut process = Process::spawn(variant.name, &mut command)?;
    match process.read_line()? {
        line if line == format!("{services} hosts") => Ok(process),
        line => Err(format!("the first snapshot of {} has {line}, not {services}", variant.name)),
    }
}

/// The digest of the sides' latest snapshots, or `None` if they differ.
fn common_digest(routers: &mut [Router]) -> Result<Option<String>, String> {
    let mut digests = routers.iter_mut().map(|router| router.request("digest")).collect::<Result<Vec<_>, _>>()?;
    digests.dedup();
    Ok(digests.pop().filter(|_| digests.is_empty()))
}

fn wait_for<T>(what: &str, mut attempt: impl FnMut() -> Result<Option<T>, String>) -> Result<T, String> {
    for _ in 0..MAX_WAITS {
        sleep(SETTLE);
        if let Some(found) = attempt()? {
            return Ok(found);
        }
    }
    Err(format!("timed out waiting for {what}"))
}

/// A side that has published its first snapshot, and its results.
struct Router<'a> {
    process: Process,
    side: &'a mut Side,
}

impl Router<'_> {
    fn request(&mut self, command: &str) -> Result<String, String> {
        self.process.write_line(command)?;
        self.process.read_line()
    }

    fn report(&mut self) -> Result<Reply, String> {
        let line = self.request("report")?;
        serde_json::from_str(&line).map_err(|error| format!("{} says {line:?}: {error}", self.process.name))
    }

    /// Waits until the side has published every change of a phase, and records their costs and delays.
    fn record(&mut self, rows: &PhaseRows, cpu_s_before: f64, written_at: &[f64]) -> Result<(), String> {
        let count = written_at.len();
        let mut seen_at = Vec::new();
        let cpu_s = wait_for(&format!("{} to publish {count} changes", self.process.name), || {
            let reply = self.report()?;
            seen_at.extend(reply.seen_at);
            Ok((seen_at.len() == count).then_some(reply.cpu_s))
        })?;
        let mut delays = Vec::from_iter(seen_at.iter().zip(written_at).map(|(seen, written)| (seen - written) * 1e3));
        delays.sort_by(f64::total_cmp);
        self.side.record(rows.cpu, (cpu_s - cpu_s_before) * 1e6 / count as f64);
        self.side.record(rows.median, delays[count / 2]);
        self.side.record(rows.tail, delays[count * 99 / 100]);
        Ok(())
    }
}
