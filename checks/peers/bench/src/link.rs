//! `checks/peers/run link`: the first sync of the [`exporter`](crate::exporter)'s sides, through a relay with a delay and a rate.

use crate::build::{self, Unbuilt};
use crate::cluster::Cluster;
use crate::exporter::{Exporter, compare};
use crate::process::Variant;
use crate::relay::{Link, Relay};
use crate::report::Better::AtMost;
use crate::report::{Bound, Report, Row, Side};
use crate::run::shuffled;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

const OURS: &str = "ours, tokio";
const THREADS: &str = "ours, threads";
const TUNED: &str = "client-go, tuned";

const PODS: usize = 5_000;
const ROUNDS: usize = 3;

/// Each has the row at its position.
const LINKS: [Link; 3] = [
    Link { round_trip: Duration::from_millis(80), megabits_per_second: 1_000.0 },
    Link { round_trip: Duration::from_millis(30), megabits_per_second: 50.0 },
    Link { round_trip: Duration::from_millis(2), megabits_per_second: 1_000.0 },
];

/// For each link, the limit of our defaults' ratio to client-go, if the server compresses client-go's list too.
const LIMITS_WITH_GZIP: [f64; 3] = [1.4, 1.1, 1.0];

/// The same if client-go gets a plain streaming list, as from Kubernetes 1.34 to 1.36. These are our aims.
const LIMITS_WITHOUT_GZIP: [f64; 3] = [0.55; 3];

/// The list has about 3 MB with gzip, and 38 MB without.
const MAX_COMPRESSED_MB: f64 = 10.0;

const ROWS: [Row; 5] = [
    Row { name: "80 ms, 1 Gbit/s", unit: "s" },
    Row { name: "30 ms, 50 Mbit/s", unit: "s" },
    Row { name: "2 ms, 1 Gbit/s", unit: "s" },
    Row { name: "received", unit: "MB" },
    Row { name: "peak RSS", unit: "MiB" },
];
// Positions in `ROWS`. These are medians over all links.
const RECEIVED: usize = 3;
const PEAK: usize = 4;

/// The built programs.
pub struct Programs {
    variants: [Variant; 4],
    pods: PathBuf,
}

/// Builds all sides.
///
/// # Errors
///
/// If one cannot be built here.
pub fn build() -> Result<Programs, Unbuilt> {
    let [ours] = build::watch_sides(["ours-exporter"])?;
    let variants = [
        Variant { name: OURS, file: ours.clone(), argument: "tokio" },
        Variant { name: THREADS, file: ours.clone(), argument: "threads" },
        Variant { name: "ours, tokio, pages", file: ours, argument: "pages" },
        Variant { name: TUNED, file: build::go(TUNED, "client-go", "./cmd/exporter")?, argument: "tuned" },
    ];
    Ok(Programs { variants, pods: build::go("the Pod generator", "client-go", "./cmd/pods")? })
}

impl Programs {
    /// Runs all rounds on one server.
    ///
    /// # Errors
    ///
    /// If the server or a side fails, or a side lacks a Pod.
    pub fn measure(&self) -> Result<Report, String> {
        let (cluster, size) = Cluster::start(&self.pods, PODS, "large")?;
        // Not counted: the first client waits for the server's watch cache to fill.
        Exporter::start(&self.variants[0], &cluster)?;
        let server = cluster.address()?;
        let direct = fs::read_to_string(cluster.kubeconfig()).map_err(|error| format!("no kubeconfig: {error}"))?;
        let mut sides = self.variants.each_ref().map(|variant| Side::new(variant.name, ROWS.len()));
        let mut limits = LIMITS_WITHOUT_GZIP;
        for (row, link) in LINKS.into_iter().enumerate() {
            eprintln!("{}", ROWS[row].name);
            let relay = Relay::start(server, link).map_err(|error| format!("cannot start the relay: {error}"))?;
            let relayed = direct.replace(&server.to_string(), &relay.address.to_string());
            fs::write(cluster.kubeconfig(), relayed)
                .map_err(|error| format!("cannot write the kubeconfig: {error}"))?;
            for _ in 0..ROUNDS {
                for (variant, side) in shuffled(self.variants.iter().zip(&mut sides)) {
                    let before = relay.received();
                    let began = Instant::now();
                    let exporter = Exporter::start(variant, &cluster)?;
                    side.record(row, began.elapsed().as_secs_f64());
                    let received = (relay.received() - before) as f64 / 1e6;
                    side.record(RECEIVED, received);
                    // client-go always accepts gzip, so it shows what the server can do.
                    if variant.name == TUNED && received < MAX_COMPRESSED_MB {
                        limits = LIMITS_WITH_GZIP;
                    }
                    side.record(PEAK, exporter.process.memory()?.peak_mib);
                    compare(&[exporter], PODS, 0)?;
                }
            }
        }
        let title = format!("link: {PODS} Pods of {size}, {ROUNDS} rounds");
        Ok(Report { title, rows: ROWS.into(), sides: sides.into(), bounds: bounds(limits) })
    }
}

fn bounds(limits_of_defaults: [f64; 3]) -> Vec<Bound> {
    let bound = |side, row: usize, limit| Bound::new(ROWS[row].name, (side, row), (TUNED, row), AtMost(limit));
    let defaults = limits_of_defaults.into_iter().enumerate().map(|(row, limit)| bound(OURS, row, limit));
    defaults.chain([bound(OURS, RECEIVED, 1.2), bound(THREADS, RECEIVED, 1.2)]).collect()
}
