//! `checks/peers/run fleet`: what each App costs the example operator in a small and in a large fleet, on a real API server.

use crate::build::{self, Unbuilt};
use crate::cluster::Cluster;
use crate::forms::CLUSTER;
use crate::operator::{Workload, existing_file};
use crate::options::{pairs, positive};
use crate::report::Better::AtMost;
use crate::report::{Bound, Report, Row, Side};
use crate::run::{Program, once_with};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

const SMALL: &str = "a tenth of the Apps";
const LARGE: &str = "all Apps";

/// How much more an App may cost in the large fleet.
const MAX_GROWTH: f64 = 1.3;

const ROWS: [Row; 12] = [
    Row { name: "creation, time", unit: "ms per App" },
    Row { name: "creation, CPU", unit: "ms per App" },
    Row { name: "creation, peak RSS", unit: "KiB per App" },
    Row { name: "restart, time", unit: "ms per App" },
    Row { name: "restart, CPU", unit: "ms per App" },
    Row { name: "restart, peak RSS", unit: "KiB per App" },
    Row { name: "plan, time", unit: "ms per App" },
    Row { name: "plan, CPU", unit: "ms per App" },
    Row { name: "plan, peak RSS", unit: "KiB per App" },
    Row { name: "rollout, time", unit: "ms per App" },
    Row { name: "rollout, CPU", unit: "ms per App" },
    Row { name: "rollout, peak RSS", unit: "KiB per App" },
];

/// What `operator-trial` prints. Each phase has a process of its own.
#[derive(Debug, Serialize, Deserialize)]
pub struct Trial {
    /// Until every new App is ready.
    pub creation: Cost,
    /// Until every unchanged App is reconciled.
    pub restart: Cost,
    /// The plan of a release that changes every Deployment.
    pub plan: Cost,
    /// Until every App is ready with that release.
    pub rollout: Cost,
}

/// What a process has used since its start.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Cost {
    /// Wall time.
    pub seconds: f64,
    /// User and system time.
    pub cpu_s: f64,
    /// The peak RSS.
    pub peak_mib: f64,
}

/// The command's options.
#[derive(Debug)]
pub struct Options {
    apps: usize,
    ours: Option<PathBuf>,
}

impl Options {
    /// Parses the arguments after `fleet`.
    ///
    /// # Errors
    ///
    /// If an option is unknown or its value is invalid.
    pub fn parse(args: &[&str]) -> Result<Self, String> {
        let mut options = Options { apps: 20_000, ours: None };
        for [name, value] in pairs(args)? {
            match name {
                "--apps" => options.apps = positive(name, value)?,
                "--ours" => options.ours = Some(existing_file(name, value)?),
                _ => return Err(format!("unknown option {name}")),
            }
        }
        Ok(options)
    }
}

/// The built programs.
#[derive(Debug)]
pub struct Programs {
    trial: PathBuf,
    operator: PathBuf,
}

/// Builds the programs.
///
/// # Errors
///
/// If one cannot be built here.
pub fn build(options: &Options) -> Result<Programs, Unbuilt> {
    Ok(Programs {
        trial: build::controller_side("operator-trial")?,
        operator: options.ours.clone().map_or_else(build::example_operator, Ok)?,
    })
}

/// Measures each fleet once, on a server of its own.
///
/// # Errors
///
/// If the server or the operator fails.
pub fn measure(programs: &Programs, options: &Options) -> Result<Report, String> {
    let small = options.apps.div_ceil(10);
    let sides = vec![measure_fleet(programs, SMALL, small)?, measure_fleet(programs, LARGE, options.apps)?];
    let bound = |(index, row): (usize, &Row)| Bound::new(row.name, (LARGE, index), (SMALL, index), AtMost(MAX_GROWTH));
    let bounds = ROWS.iter().enumerate().map(bound).collect();
    Ok(Report { title: format!("fleet: {small} and {} Apps", options.apps), rows: ROWS.into(), sides, bounds })
}

fn measure_fleet(programs: &Programs, name: &'static str, apps: usize) -> Result<Side, String> {
    eprintln!("{apps} Apps");
    let cluster = Cluster::empty()?;
    let workload = serde_json::json!(Workload { apps, unread_secrets: 0, controller_manager: None, pods_start: false });
    let args = [workload.to_string(), "fleet".into(), programs.operator.display().to_string(), "--replica".into()];
    let program = Program { name, file: programs.trial.clone() };
    let Trial { creation, restart, plan, rollout } = once_with(&program, &args, &[(CLUSTER, cluster.dir.as_os_str())])?;
    let totals = |cost: Cost| [cost.seconds * 1000.0, cost.cpu_s * 1000.0, cost.peak_mib * 1024.0];
    let totals = [creation, restart, plan, rollout].into_iter().flat_map(totals);
    Ok(Side { name, values: totals.map(|total| vec![Some(total / apps as f64)]).collect() })
}
