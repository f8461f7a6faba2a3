//! `checks/peers/run handover`: the time from stopping a leader to the standby's first reconcile, on a real API server.

use crate::build::{self, Unbuilt};
use crate::cluster::Cluster;
use crate::forms::CLUSTER;
use crate::options::{pairs, positive};
use crate::report::Better::AtMost;
use crate::report::{Bound, Report, Row, Side};
use crate::run::{Program, once_with, shuffled};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

const SMALL: &str = "small caches";
const LARGE: &str = "large cache";
const SMALL_PODS: usize = 100;

/// The default retry period of the election. The rounds spread their stops over it, so that no timer is always just due.
const PERIOD_MS: usize = 2_000;

const ROWS: [Row; 3] = [
    Row { name: "stop to first reconcile", unit: "s" },
    Row { name: "slowest handover", unit: "s" },
    Row { name: "relists of Pods", unit: "in all handovers" },
];
// Positions in `ROWS`.
const TIME: usize = 0;
const RELISTS: usize = 2;

/// What `ours-handover` prints.
#[derive(Debug, Serialize, Deserialize)]
pub struct Handover {
    /// From stopping the leader to the standby's first reconcile.
    pub seconds: f64,
    /// The standby's lists of Pods after its first.
    pub relists: u64,
}

/// The command's options.
#[derive(Debug)]
pub struct Options {
    pods: usize,
    rounds: usize,
}

impl Options {
    /// Parses the arguments after `handover`.
    ///
    /// # Errors
    ///
    /// If an option is unknown or its value is invalid.
    pub fn parse(args: &[&str]) -> Result<Self, String> {
        let mut options = Options { pods: 20_000, rounds: 5 };
        for [name, value] in pairs(args)? {
            match name {
                "--pods" => options.pods = positive(name, value)?,
                "--rounds" => options.rounds = positive(name, value)?,
                _ => return Err(format!("unknown option {name}")),
            }
        }
        Ok(options)
    }
}

/// The built programs.
#[derive(Debug)]
pub struct Programs {
    handover: PathBuf,
    pods: PathBuf,
}

/// Builds the programs.
///
/// # Errors
///
/// If one cannot be built here.
pub fn build() -> Result<Programs, Unbuilt> {
    Ok(Programs {
        handover: build::controller_side("ours-handover")?,
        pods: build::go("the Pod generator", "client-go", "./cmd/pods")?,
    })
}

/// Measures both cache sizes, with and without the wait for fresh caches.
///
/// # Errors
///
/// If the server or a manager fails.
pub fn measure(programs: &Programs, options: &Options) -> Result<Report, String> {
    let Options { pods, rounds } = *options;
    let mut sides = Vec::new();
    for (pods, ours, floor) in [(SMALL_PODS, SMALL, "floor, small caches"), (pods, LARGE, "floor, large cache")] {
        let (cluster, _) = Cluster::start(&programs.pods, pods, "small")?;
        let mut columns = [(ours, "wait", Vec::new()), (floor, "no-wait", Vec::new())];
        for round in 1..=rounds {
            let pause_ms = PERIOD_MS + PERIOD_MS * round / rounds;
            for (name, mode, handovers) in shuffled(&mut columns) {
                let program = Program { name, file: programs.handover.clone() };
                let args = [pods.to_string(), pause_ms.to_string(), mode.to_string()];
                let handover: Handover = once_with(&program, &args, &[(CLUSTER, cluster.dir.as_os_str())])?;
                eprintln!("round {round} of {rounds}: {name} in {:.3} s", handover.seconds);
                handovers.push(handover);
            }
        }
        sides.extend(columns.map(|(name, _, handovers)| side(name, &handovers)));
    }
    let bounds = [(SMALL, TIME, 1.0), (LARGE, TIME, 3.0), (LARGE, RELISTS, 0.0)]
        .map(|(side, row, limit)| Bound::absolute(ROWS[row].name, (side, row), AtMost(limit)));
    let title = format!("handover: {SMALL_PODS} and {pods} Pods, {rounds} rounds");
    Ok(Report { title, rows: ROWS.into(), sides, bounds: bounds.into() })
}

fn side(name: &'static str, handovers: &[Handover]) -> Side {
    let times = || handovers.iter().map(|handover| handover.seconds);
    let relists = handovers.iter().map(|handover| handover.relists as f64).sum();
    Side { name, values: vec![times().map(Some).collect(), vec![times().reduce(f64::max)], vec![Some(relists)]] }
}
