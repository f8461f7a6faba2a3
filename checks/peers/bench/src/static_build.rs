//! `checks/peers/run static`: the first sync of the [`exporter`](crate::exporter) on glibc, on musl, and on musl with mimalloc.

use crate::build::{self, Unbuilt};
use crate::cluster::Cluster;
use crate::exporter::{Exporter, compare};
use crate::process::Variant;
use crate::report::Better::AtMost;
use crate::report::{Bound, Report, Row, Side};
use crate::run::{shuffled, warm};
use std::env::consts::ARCH;
use std::path::PathBuf;
use std::time::Instant;

const GLIBC: &str = "glibc";
const MUSL: &str = "musl";
const MIMALLOC: &str = "musl, mimalloc";
const TUNED: &str = "client-go, tuned";

const PODS: usize = 20_000;

const ROWS: [Row; 4] = [
    Row { name: "first sync", unit: "s" },
    Row { name: "CPU", unit: "s" },
    Row { name: "page faults", unit: "thousands" },
    Row { name: "peak RSS", unit: "MiB" },
];
// Positions in `ROWS`.
const WALL: usize = 0;
const CPU: usize = 1;
const FAULTS: usize = 2;
const PEAK: usize = 3;

/// The built programs.
pub struct Programs {
    variants: [Variant; 4],
    pods: PathBuf,
}

/// Builds all sides.
///
/// # Errors
///
/// If one cannot be built here, as without Rust's musl target or `musl-gcc`.
pub fn build() -> Result<Programs, Unbuilt> {
    let glibc = build::static_sides(&format!("{ARCH}-unknown-linux-gnu"))?;
    let musl = build::static_sides(&format!("{ARCH}-unknown-linux-musl"))?;
    let variants = [
        Variant { name: GLIBC, file: glibc.join("exporter-libc"), argument: "" },
        Variant { name: MUSL, file: musl.join("exporter-libc"), argument: "" },
        Variant { name: MIMALLOC, file: musl.join("exporter-mimalloc"), argument: "" },
        Variant { name: TUNED, file: build::go(TUNED, "client-go", "./cmd/exporter")?, argument: "tuned" },
    ];
    Ok(Programs { variants, pods: build::go("the Pod generator", "client-go", "./cmd/pods")? })
}

impl Programs {
    /// Runs all rounds on one server.
    ///
    /// # Errors
    ///
    /// If the server or a side fails, or the figures of two sides differ.
    pub fn measure(&self, rounds: usize) -> Result<Report, String> {
        let (cluster, size) = Cluster::start(&self.pods, PODS, "large")?;
        // Not counted: the first client waits for the server's watch cache to fill.
        Exporter::start(&self.variants[0], &cluster)?;
        let mut sides = self.variants.each_ref().map(|variant| Side::new(variant.name, ROWS.len()));
        for round in 1..=rounds {
            eprintln!("round {round} of {rounds}");
            let mut exporters = Vec::new();
            for (variant, side) in shuffled(self.variants.iter().zip(&mut sides)) {
                warm(PODS / 4); // tuned client-go, the largest side, takes less than a quarter of whole Pods
                let began = Instant::now();
                let exporter = Exporter::start(variant, &cluster)?;
                side.record(WALL, began.elapsed().as_secs_f64());
                side.record(CPU, exporter.process.cpu_seconds()?);
                side.record(FAULTS, exporter.process.page_faults()? / 1e3);
                side.record(PEAK, exporter.process.memory()?.peak_mib);
                exporters.push(exporter);
            }
            compare(&exporters, PODS, 0)?;
        }
        let title = format!("static: {PODS} Pods of {size}, {rounds} rounds");
        Ok(Report { title, rows: ROWS.into(), sides: sides.into(), bounds: bounds() })
    }
}

fn bounds() -> Vec<Bound> {
    let bound = |side, by, limit| Bound::new(ROWS[CPU].name, (side, CPU), (by, CPU), AtMost(limit));
    // musl's allocator takes 1.8 times glibc's CPU for a compressed list, and 2.3 times for a plain one.
    vec![bound(MUSL, GLIBC, 2.8), bound(MIMALLOC, GLIBC, 1.5), bound(MUSL, TUNED, 1.0)]
}
