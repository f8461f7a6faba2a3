//! `checks/peers/run operator`: the example operator beside the same operator on controller-runtime.
//!
//! Each side gets a new API server in each round, on which `operator-trial` of `checks/peers/controllers` measures it.

use crate::build::{self, Unbuilt};
use crate::cluster::Cluster;
use crate::forms::CLUSTER;
use crate::options::{pairs, positive, select};
use crate::report::Better::AtMost;
use crate::report::{Bound, Report, Row, Side};
use crate::run::{Program, once_with, shuffled};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// How many reconciles each side runs at once, unless it is on its library's default concurrency.
pub const WORKERS: usize = 8;

const OURS: &str = "ours";
const DEFAULTS: &str = "ours, default timers";
const UPDATE: &str = "controller-runtime, CreateOrUpdate";
const PEER_DEFAULTS: &str = "controller-runtime, one worker";
const APPLY: &str = "controller-runtime, always apply";
const FLOOR: &str = "floor";
/// The names for `--only`, and their columns.
const SIDES: [(&str, &str); 6] = [
    ("ours", OURS),
    ("defaults", DEFAULTS),
    ("update", UPDATE),
    ("update-defaults", PEER_DEFAULTS),
    ("apply", APPLY),
    ("floor", FLOOR),
];

const ROWS: [Row; 12] = [
    Row { name: "time to converge", unit: "s" },
    Row { name: "operator CPU", unit: "s" },
    Row { name: "peak RSS", unit: "MiB" },
    Row { name: "writes", unit: "per App" },
    Row { name: "Events", unit: "per App" },
    Row { name: "reads", unit: "per App" },
    Row { name: "writes at rest", unit: "with Events" },
    Row { name: "writes after a restart", unit: "with Events" },
    Row { name: "operator CPU after a restart", unit: "s" },
    Row { name: "peak RSS after a restart", unit: "MiB" },
    Row { name: "API server CPU", unit: "s" },
    Row { name: "one edit", unit: "ms" },
];
// Positions in `ROWS`.
const CONVERGED: usize = 0;
const CPU: usize = 1;
const PEAK: usize = 2;
const WRITES: usize = 3;
const AT_REST: usize = 6;
const AFTER_RESTART: usize = 7;
const SERVER_CPU: usize = 10;
const EDIT: usize = 11;

/// The largest ratio to the better peer in one row, as a guard against regressions. It is what was measured, and a margin
/// for the machine's noise. The rounds with Pods have 500 Apps, and measure an edit only if the Pods are ready.
struct Limit {
    row: usize,
    pods_ready: f64,
    pods_pending: f64,
    /// Without a controller manager.
    no_pods: f64,
}

const LIMITS: [Limit; 6] = [
    Limit { row: CPU, pods_ready: 1.1, pods_pending: 1.7, no_pods: 1.05 },
    Limit { row: PEAK, pods_ready: 0.6, pods_pending: 0.6, no_pods: 0.6 },
    Limit { row: CONVERGED, pods_ready: 1.15, pods_pending: 1.15, no_pods: 1.3 },
    Limit { row: SERVER_CPU, pods_ready: 1.2, pods_pending: 1.5, no_pods: 1.35 },
    Limit { row: WRITES, pods_ready: 0.8, pods_pending: 0.9, no_pods: 1.0 },
    Limit { row: EDIT, pods_ready: 1.5, pods_pending: 1.5, no_pods: 1.5 },
];

/// What `operator-trial` prints. A phase that it has skipped is `None`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Trial {
    /// From the start of the process until every App is deployed, and ready if its Pods start.
    pub converged_s: f64,
    /// The median time from an edit of one App until it is deployed.
    pub edit_ms: Option<f64>,
    /// From the start of the process until it is idle.
    pub first: Usage,
    /// An interval without changes after that.
    pub rest: Option<Usage>,
    /// From the start of a second process until it is idle.
    pub restart: Option<Usage>,
}

/// What an operator used in one phase of a trial.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Usage {
    /// User and system time.
    pub cpu_s: f64,
    /// The peak RSS since the process started.
    pub peak_mib: f64,
    /// Write requests, without those for Events and Leases.
    pub writes: f64,
    /// Write requests for Events.
    pub events: f64,
    /// Get and list requests, without those for Leases.
    pub reads: f64,
    /// Lists of Pods, with which the example looks for the cause of an unready Deployment.
    pub pod_lists: f64,
    /// The user and system time of kube-apiserver.
    pub server_cpu_s: f64,
}

/// The cluster that `operator-trial` sets up. It is passed as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Workload {
    /// The number of Apps.
    pub apps: usize,
    /// The number of Secrets of 32 KiB that no App refers to.
    pub unread_secrets: usize,
    /// A kube-controller-manager, to run its Deployment and ReplicaSet controllers.
    pub controller_manager: Option<PathBuf>,
    /// The trial marks each Pod ready, as a kubelet would. It needs the controller manager.
    pub pods_start: bool,
}

/// The command's options.
#[derive(Debug)]
pub struct Options {
    workload: Workload,
    rounds: usize,
    sides: Vec<&'static str>,
    ours: Option<PathBuf>,
    only_convergence: bool,
}

impl Options {
    /// Parses the arguments after `operator`.
    ///
    /// # Errors
    ///
    /// If an option is unknown or its value is invalid.
    pub fn parse(args: &[&str]) -> Result<Self, String> {
        let workload = Workload { apps: 2_000, unread_secrets: 0, controller_manager: None, pods_start: false };
        let sides = SIDES.map(|side| side.1).into();
        let mut options = Options { workload, rounds: 3, sides, ours: None, only_convergence: false };
        for [name, value] in pairs(args)? {
            match name {
                "--apps" => options.workload.apps = positive(name, value)?,
                "--secrets" => options.workload.unread_secrets = positive(name, value)?,
                "--live" => options.workload.controller_manager = Some(existing_file(name, value)?),
                "--pods" if matches!(value, "ready" | "pending") => options.workload.pods_start = value == "ready",
                "--pods" => return Err(format!("--pods is `ready` or `pending`, not {value:?}")),
                "--phases" if matches!(value, "all" | "convergence") => options.only_convergence = value != "all",
                "--phases" => return Err(format!("--phases is `all` or `convergence`, not {value:?}")),
                "--rounds" => options.rounds = positive(name, value)?,
                // `optimized` is the former name of what `ours` now measures.
                "--only" => options.sides = select("side", &value.replace("optimized", "ours"), &SIDES)?,
                "--ours" => options.ours = Some(existing_file(name, value)?),
                _ => return Err(format!("unknown option {name}")),
            }
        }
        if options.workload.pods_start && options.workload.controller_manager.is_none() {
            return Err("--pods ready needs --live, because the controller manager creates the Pods".into());
        }
        Ok(options)
    }
}

pub(crate) fn existing_file(option: &str, value: &str) -> Result<PathBuf, String> {
    let file = Path::new(&std::env::var_os("PEERS_CALLER_DIR").unwrap_or_default()).join(value);
    file.canonicalize().map_err(|error| format!("{option} {value}: {error}"))
}

/// Builds the selected sides. Returns `operator-trial` with its arguments for each.
///
/// # Errors
///
/// If a program cannot be built here.
pub fn build(options: &Options) -> Result<Vec<(Program, Vec<String>)>, Unbuilt> {
    let [trial, default_operator] = build::trial_and_default_operator()?;
    let phases = if options.only_convergence { "convergence" } else { "all" };
    let go = || build::go("controller-runtime", "controller-runtime", ".");
    let mut trials = Vec::new();
    for &name in &options.sides {
        let (phases, file, flag) = match name {
            DEFAULTS => (phases, default_operator.clone(), Some("--replica")),
            OURS => (phases, options.ours.clone().map_or_else(build::example_operator, Ok)?, Some("--replica")),
            FLOOR => ("first", build::controller_side("operator-floor")?, None),
            peer => (phases, go()?, (peer == APPLY).then_some("--apply")),
        };
        let mut args = vec![serde_json::json!(options.workload).to_string(), phases.into()];
        let workers = if matches!(name, DEFAULTS | PEER_DEFAULTS) { None } else { Some(WORKERS) };
        args.extend(with_workers(&file, workers));
        args.extend(flag.map(String::from));
        trials.push((Program { name, file: trial.clone() }, args));
    }
    Ok(trials)
}

/// Returns the command line that starts an operator with a fixed number of workers, or on its default concurrency.
/// Both operators read `APP_WORKERS`, so the caller's value must not reach them.
pub(crate) fn with_workers(operator: &Path, workers: Option<usize>) -> Vec<String> {
    let setting = match workers {
        Some(workers) => format!("APP_WORKERS={workers}"),
        None => "-uAPP_WORKERS".into(),
    };
    vec!["env".into(), setting, operator.display().to_string()]
}

/// Runs the trials in interleaved rounds.
///
/// # Errors
///
/// If the server or a side fails.
pub fn measure(trials: &[(Program, Vec<String>)], options: &Options) -> Result<Report, String> {
    let Options { workload: Workload { apps, unread_secrets, ref controller_manager, pods_start }, rounds, .. } =
        *options;
    let mut sides: Vec<_> =
        trials.iter().map(|(program, _)| Side { name: program.name, values: vec![Vec::new(); ROWS.len()] }).collect();
    for round in 1..=rounds {
        for ((program, args), side) in shuffled(trials.iter().zip(&mut sides)) {
            eprintln!("round {round} of {rounds}: {}", side.name);
            let cluster = Cluster::empty()?;
            // The peer discards its log too. The sides would log different things, at a cost that is not the libraries'.
            let variables = [(CLUSTER, cluster.dir.as_os_str()), ("RUST_LOG", "off".as_ref())];
            let Trial { converged_s, edit_ms, first, rest, restart } = once_with(program, args, &variables)?;
            eprintln!(
                "  converged in {converged_s:.1} s, with {:.2} s of CPU and {:.0} MiB",
                first.cpu_s, first.peak_mib
            );
            let values: [_; ROWS.len()] = [
                Some(converged_s),
                Some(first.cpu_s),
                Some(first.peak_mib),
                Some(first.writes / apps as f64),
                Some(first.events / apps as f64),
                // The server's metrics do not tell the operator's reads from those of the controller manager.
                controller_manager.is_none().then(|| first.reads / apps as f64),
                rest.map(|usage| usage.writes + usage.events),
                restart.map(|usage| usage.writes + usage.events),
                restart.map(|usage| usage.cpu_s),
                restart.map(|usage| usage.peak_mib),
                Some(first.server_cpu_s),
                edit_ms,
            ];
            side.values.iter_mut().zip(values).for_each(|(row, value)| row.push(value));
        }
    }
    let mut title = format!("operator: {apps} Apps, {rounds} rounds");
    if unread_secrets > 0 {
        title += &format!(", {unread_secrets} unread Secrets");
    }
    if controller_manager.is_some() {
        title += ", with kube-controller-manager";
    }
    if pods_start {
        title += ", Pods become ready";
    }
    Ok(Report { title, rows: ROWS.into(), sides, bounds: bounds(options) })
}

/// The bounds that can be judged with the measured sides and phases.
fn bounds(options: &Options) -> Vec<Bound> {
    let measured = [OURS, DEFAULTS].into_iter().filter(|side| options.sides.contains(side));
    measured.flat_map(|side| bounds_of(side, options)).collect()
}

fn bounds_of(side: &'static str, Options { sides, workload, only_convergence, .. }: &Options) -> Vec<Bound> {
    let mut bounds = Vec::new();
    for Limit { row, pods_ready, pods_pending, no_pods } in LIMITS {
        if row == EDIT && *only_convergence {
            continue;
        }
        let limit = match workload.controller_manager {
            Some(_) if workload.pods_start => pods_ready,
            Some(_) => pods_pending,
            None => no_pods,
        };
        let peers: Vec<_> = [(UPDATE, row), (APPLY, row)].into_iter().filter(|peer| sides.contains(&peer.0)).collect();
        if !peers.is_empty() {
            bounds.push(Bound::beside_least(ROWS[row].name, (side, row), &peers, AtMost(limit)).over((FLOOR, row)));
        }
    }
    if !only_convergence {
        bounds.extend([AT_REST, AFTER_RESTART].map(|row| Bound::absolute(ROWS[row].name, (side, row), AtMost(0.0))));
    }
    bounds
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_omits_aims_that_need_other_sides() {
        let aims = |only| bounds(&Options::parse(&["--only", only]).unwrap()).len();
        assert_eq!(["floor,update", "ours", "apply,ours", "apply,ours,defaults"].map(aims), [0, 2, 8, 16]);
    }

    #[test]
    fn convergence_omits_aims_of_later_phases() {
        let options = Options::parse(&["--only", "defaults,update", "--phases", "convergence"]).unwrap();
        assert_eq!(bounds(&options).len(), 5);
    }

    #[test]
    fn callers_workers_do_not_reach_the_operator() {
        let seen = |workers| {
            let line = with_workers(Path::new("printenv"), workers);
            let mut command = std::process::Command::new(&line[0]);
            command.args(&line[1..]).arg("APP_WORKERS").env("APP_WORKERS", "3").output().unwrap().stdout
        };
        assert_eq!(seen(Some(8)), b"8\n");
        assert_eq!(seen(None), b"");
    }

    #[test]
    fn invalid_options_are_rejected() {
        for args in [&["--apps"][..], &["--apps", "0"], &["--only", "ours,"], &["--pods", "1"], &["--ours", "missing"]]
        {
            assert!(Options::parse(args).is_err(), "{args:?}");
        }
        assert!(Options::parse(&["--pods", "ready"]).is_err());
    }
}
