//! `checks/peers/run exporter`: the example `exporter` beside the same program on client-go and kube-runtime, on a real server.
//!
//! A side prints `listening on ADDRESS` once it has synced, and serves its figures there. The sides sync in a random order,
//! and then all receive the same updates. After each phase, their figures must be equal.

use crate::build::{self, Unbuilt};
use crate::cluster::Cluster;
use crate::process::{Process, Variant};
use crate::report::Better::AtMost;
use crate::report::{Bound, Report, Row, Side};
use crate::run::{Program, once, shuffled, warm};
use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::thread::sleep;
use std::time::{Duration, Instant};

const THREADS: &str = "ours, threads";
const TOKIO: &str = "ours, tokio";
const SHARED: &str = "ours, tokio, beside four informers";
const STREAMING: &str = "ours, tokio, streaming";
const PAGES: &str = "ours, tokio, pages";
const TUNED: &str = "client-go, tuned";
const STRUCT: &str = "client-go, own struct";
const CLIENT_GO: &str = "client-go";
const KUBE: &str = "kube-runtime";
const FLOOR: &str = "floor";

const ROWS: [Row; 6] = [
    Row { name: "first sync", unit: "s" },
    Row { name: "CPU for the first sync", unit: "µs per Pod" },
    Row { name: "CPU for a single update", unit: "µs" },
    Row { name: "CPU for an update in a burst", unit: "µs" },
    Row { name: "peak RSS", unit: "MiB" },
    Row { name: "RSS after three turnovers", unit: "MiB" },
];
// Positions in `ROWS`.
const WALL: usize = 0;
const SYNC: usize = 1;
const SINGLE: usize = 2;
const BURST: usize = 3;
const PEAK: usize = 4;
const STEADY: usize = 5;

/// Updates that each restart one container of a different Pod.
struct Stream {
    row: usize,
    /// How many of the Pods are updated, in percent.
    share: usize,
    at_once: usize,
    per_second: usize,
}

const STREAMS: [Stream; 2] = [
    Stream { row: SINGLE, share: 10, at_once: 1, per_second: 150 },
    Stream { row: BURST, share: 25, at_once: 10, per_second: 300 },
];

/// How often every Pod is changed after the last round, and how fast.
const TURNOVERS: usize = 3;
const TURNOVER_PER_SECOND: usize = 300;

/// How long the sides get to process the last update before their figures are compared, and how often.
const SETTLE: Duration = Duration::from_secs(2);
const MAX_COMPARISONS: usize = 30;

const PODS: usize = 20_000;

/// Parses `[--rounds N]`.
///
/// # Errors
///
/// For any other argument.
pub fn rounds(args: &[&str]) -> Result<usize, String> {
    match args {
        [] => Ok(3),
        [name @ "--rounds", value] => crate::options::positive(name, value),
        _ => Err(format!("unknown options {args:?}")),
    }
}

/// The built programs.
pub struct Programs {
    variants: [Variant; 10],
    pods: Program,
}

/// Builds all sides.
///
/// # Errors
///
/// If one cannot be built here.
pub fn build() -> Result<Programs, Unbuilt> {
    let [ours, kube] = build::watch_sides(["ours-exporter", "kube-runtime-exporter"])?;
    let go = build::go(CLIENT_GO, "client-go", "./cmd/exporter")?;
    let variants = [
        Variant::with_private_copy(THREADS, &ours, "threads")?,
        Variant::with_private_copy(TOKIO, &ours, "tokio")?,
        Variant::with_private_copy(SHARED, &ours, "shared")?,
        Variant::with_private_copy(STREAMING, &ours, "streaming")?,
        Variant::with_private_copy(PAGES, &ours, "pages")?,
        Variant::with_private_copy(CLIENT_GO, &go, "defaults")?,
        Variant::with_private_copy(TUNED, &go, "tuned")?,
        Variant::with_private_copy(STRUCT, &go, "struct")?,
        Variant::with_private_copy(KUBE, &kube, "cache")?,
        Variant::with_private_copy(FLOOR, &kube, "discard")?,
    ];
    let name = "the Pod generator";
    Ok(Programs { variants, pods: Program { name, file: build::go(name, "client-go", "./cmd/pods")? } })
}

impl Programs {
    /// Runs all rounds on one server.
    ///
    /// # Errors
    ///
    /// If the server or a side fails, or the figures of two sides differ.
    pub fn measure(&self, rounds: usize) -> Result<Report, String> {
        let (cluster, size) = Cluster::start(&self.pods.file, PODS, "large")?;
        // Not counted: the first client waits for the server's watch cache to fill.
        Exporter::start(&self.variants[0], &cluster)?;
        let mut sides = self.variants.each_ref().map(|variant| Side::new(variant.name, ROWS.len()));
        for round in 1..=rounds {
            eprintln!("round {round} of {rounds}");
            let exporters = self.round(&cluster, PODS, round, &mut sides)?;
            if round == rounds {
                self.turnovers(&cluster, rounds, &exporters, &mut sides)?;
            }
        }
        let title = format!("exporter: {PODS} Pods of {size}, {rounds} rounds");
        Ok(Report { title, rows: ROWS.into(), sides: sides.into(), bounds: bounds() })
    }

    /// After the round, each updated Pod has restarted `round` times. Returns the running sides.
    fn round(
        &self,
        cluster: &Cluster,
        objects: usize,
        round: usize,
        sides: &mut [Side],
    ) -> Result<Vec<Exporter>, String> {
        let mut exporters = Vec::new();
        let (variants, mut sides): (Vec<_>, Vec<_>) = shuffled(self.variants.iter().zip(sides)).into_iter().unzip();
        for (variant, side) in variants.into_iter().zip(&mut sides) {
            warm(objects / 2); // client-go's whole Pods take half of ours
            let began = Instant::now();
            let exporter = Exporter::start(variant, cluster)?;
            side.record(WALL, began.elapsed().as_secs_f64());
            side.record(SYNC, exporter.process.cpu_seconds()? * 1e6 / objects as f64);
            eprintln!("  {} has synced in {:.1?}", variant.name, began.elapsed());
            exporters.push(exporter);
        }
        let earlier_restarts = (round - 1) * STREAMS.iter().map(|stream| objects * stream.share / 100).sum::<usize>();
        compare(&exporters, objects, earlier_restarts)?;

        let mut updated = 0;
        for Stream { row, share, at_once, per_second } in STREAMS {
            let count = objects * share / 100;
            let before = cpu_seconds(&exporters)?;
            let mut arguments = vec!["restart".into(), cluster.etcd_url()?, "large".into()];
            arguments.extend([objects, updated, count, round, at_once, per_second].map(|number| number.to_string()));
            updated += once::<usize>(&self.pods, &arguments)?;
            let after = settle(&exporters, objects, earlier_restarts + updated)?;
            for ((side, before), after) in sides.iter_mut().zip(before).zip(after) {
                side.record(row, (after - before) * 1e6 / count as f64);
            }
        }
        for (exporter, side) in exporters.iter().zip(sides) {
            side.record(PEAK, exporter.process.memory()?.peak_mib);
        }
        Ok(exporters)
    }

    /// Changes every Pod in each turnover, and then records the RSS of each side.
    fn turnovers(
        &self,
        cluster: &Cluster,
        rounds: usize,
        exporters: &[Exporter],
        sides: &mut [Side],
    ) -> Result<(), String> {
        let first = 0;
        let at_once = 1;
        for turnover in 1..=TURNOVERS {
            eprintln!("turnover {turnover} of {TURNOVERS}");
            let restarts = rounds + turnover;
            let mut arguments = vec!["restart".into(), cluster.etcd_url()?, "large".into()];
            arguments
                .extend([PODS, first, PODS, restarts, at_once, TURNOVER_PER_SECOND].map(|number| number.to_string()));
            once::<usize>(&self.pods, &arguments)?;
            settle(exporters, PODS, restarts * PODS)?;
        }
        for exporter in exporters {
            let side = sides.iter_mut().find(|side| side.name == exporter.process.name).expect("each has a side");
            side.record(STEADY, exporter.process.memory()?.settled_mib);
        }
        Ok(())
    }
}

/// What holds on both adapters, with room for noise.
fn bounds() -> Vec<Bound> {
    let peers = [CLIENT_GO, TUNED, STRUCT, KUBE].map(|peer| (peer, WALL));
    let limits = [(TUNED, [0.35, 0.7, 0.65, 0.15]), (STRUCT, [0.5, 0.75, 0.7, 0.55]), (KUBE, [0.7, 1.5, 1.35, 0.5])];
    let mut bounds = vec![Bound::new(ROWS[SYNC].name, (TOKIO, SYNC), (PAGES, SYNC), AtMost(1.3))];
    for ours in [TOKIO, THREADS] {
        bounds.push(Bound::beside_least(ROWS[WALL].name, (ours, WALL), &peers, AtMost(1.0)));
        for (peer, limits) in limits {
            for (row, limit) in [SYNC, SINGLE, BURST, PEAK].into_iter().zip(limits) {
                bounds.push(Bound::new(ROWS[row].name, (ours, row), (peer, row), AtMost(limit)).over((FLOOR, row)));
            }
        }
    }
    bounds
}

fn cpu_seconds(exporters: &[Exporter]) -> Result<Vec<f64>, String> {
    exporters.iter().map(|exporter| exporter.process.cpu_seconds()).collect()
}

/// Waits until all sides have these totals, because a busy server delays or ends watches. Returns each side's CPU time so
/// far, without that of these scrapes.
fn settle(exporters: &[Exporter], pods: usize, restarts: usize) -> Result<Vec<f64>, String> {
    let mut used = cpu_seconds(exporters)?;
    for _ in 0..MAX_COMPARISONS {
        let before = cpu_seconds(exporters)?;
        sleep(SETTLE);
        for ((used, before), after) in used.iter_mut().zip(before).zip(cpu_seconds(exporters)?) {
            *used += after - before;
        }
        match compare(exporters, pods, restarts) {
            Ok(()) => return Ok(used),
            Err(difference) => eprintln!("  waiting: {difference}"),
        }
    }
    Err("the figures of the sides stay different".into())
}

/// Checks that all sides serve the same figures, with these totals.
pub(crate) fn compare(exporters: &[Exporter], pods: usize, restarts: usize) -> Result<(), String> {
    let mut expected = None;
    for exporter in exporters.iter().filter(|exporter| exporter.process.name != FLOOR) {
        let name = exporter.process.name;
        let figures = exporter.scrape().map_err(|error| format!("cannot scrape {name}: {error}"))?;
        for (metric, wanted) in [("node_pods", pods), ("namespace_container_restarts", restarts)] {
            let lines = figures.iter().filter(|line| line.starts_with(metric));
            let total: usize = lines.filter_map(|line| line.rsplit(' ').next()?.parse::<usize>().ok()).sum();
            if total != wanted {
                return Err(format!("{name} has a total of {total} for {metric}, not {wanted}"));
            }
        }
        if figures != *expected.get_or_insert_with(|| figures.clone()) {
            return Err(format!("the figures of {name} differ from those of another side"));
        }
    }
    Ok(())
}

/// A side that has synced.
pub(crate) struct Exporter {
    pub(crate) process: Process,
    address: String,
}

impl Exporter {
    pub(crate) fn start(variant: &Variant, cluster: &Cluster) -> Result<Self, String> {
        let mut process = Process::start(variant, cluster)?;
        let line = process.read_line()?;
        let address = line.strip_prefix("listening on ").ok_or_else(|| format!("{} says {line:?}", variant.name))?;
        Ok(Exporter { process, address: address.into() })
    }

    /// The lines about namespaces and nodes, sorted, and with whole numbers written alike.
    fn scrape(&self) -> io::Result<BTreeSet<String>> {
        let mut stream = TcpStream::connect(&self.address)?;
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
        let mut page = String::new();
        stream.read_to_string(&mut page)?;
        let figures = page.lines().filter(|line| line.starts_with("namespace_") || line.starts_with("node_"));
        Ok(figures.map(|line| line.trim_end_matches(".0").into()).collect())
    }
}
