//! `checks/peers/run overload`: what the example operator, on its defaults, does to a cluster whose admission is slow.
//!
//! Each side gets a new API server for each case, on which `operator-trial` of `checks/peers/controllers` measures it.

mod cases;
mod table;

pub use cases::Trouble;

use crate::build::{self, Unbuilt};
use crate::cluster::Cluster;
use crate::forms::CLUSTER;
use crate::operator::{WORKERS, existing_file, with_workers};
use crate::options::{pairs, select};
use crate::report::Report;
use crate::run::{Program, once_with};
use cases::{CASES, Case};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// The number of Apps, including those that hang.
pub const APP_COUNT: usize = 300;

const OURS: &str = "ours";
const PEER: &str = "controller-runtime";

/// The cluster that `operator-trial` sets up. It is passed as JSON.
#[derive(Debug, Serialize, Deserialize)]
pub struct Setup {
    /// The program of `checks/peers/controller-runtime/admission`.
    pub webhook: PathBuf,
    /// What is wrong with the cluster.
    pub trouble: Trouble,
}

/// What `operator-trial` prints.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Trial {
    /// From the start of the process until every healthy App has its Deployment, or until the trial stops waiting.
    pub deployed_s: f64,
    /// The Apps that had their Deployment by then.
    pub deployed: usize,
    /// Edits of healthy Apps after that. They are measured only beside hung Apps.
    pub edits: Option<Edits>,
    /// The requests of the second client.
    pub bystander: Requests,
    /// The largest number of the operator's requests that were at the webhook at once.
    pub peak_at_webhook: usize,
    /// How often the operator missed the renew deadline of its Lease.
    pub lease_losses: usize,
    /// The greatest age that the Lease's `renewTime` reached. The renew deadline is 10 s.
    pub lease_age_s: f64,
}

/// The time from an edit of an App until it is deployed, or until the trial stops waiting.
#[derive(Debug, Serialize, Deserialize)]
pub struct Edits {
    /// The median of the edits.
    pub median_s: f64,
    /// The slowest edit.
    pub worst_s: f64,
}

/// The outcomes of a client's requests.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Requests {
    /// All requests.
    pub total: usize,
    /// The requests that failed.
    pub refused: usize,
    /// The highest latency, including that of failed requests.
    pub worst_s: f64,
}

/// The command's options.
#[derive(Debug)]
pub struct Options {
    cases: Vec<Case>,
    sides: Vec<&'static str>,
    ours: Option<PathBuf>,
}

impl Options {
    /// Parses the arguments after `overload`.
    ///
    /// # Errors
    ///
    /// If an option is unknown or its value is invalid.
    pub fn parse(args: &[&str]) -> Result<Self, String> {
        let mut options = Options { cases: CASES.into(), sides: vec![OURS, PEER], ours: None };
        for [name, value] in pairs(args)? {
            match name {
                "--cases" => options.cases = select("case", value, &CASES.map(|case| (case.name, case)))?,
                "--only" => options.sides = select("side", value, &[(OURS, OURS), (PEER, PEER)])?,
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
    webhook: PathBuf,
    operators: Vec<Program>,
}

/// Builds the selected sides, the webhook and `operator-trial`.
///
/// # Errors
///
/// If a program cannot be built here.
pub fn build(options: &Options) -> Result<Programs, Unbuilt> {
    // With the features of `checks/peers/run operator`, so that both commands share one build of the library.
    let [trial, _] = build::trial_and_default_operator()?;
    let webhook = build::go("the webhook", PEER, "./admission")?;
    let mut operators = Vec::new();
    for &name in &options.sides {
        let file = match name {
            OURS => options.ours.clone().map_or_else(build::example_operator, Ok)?,
            _ => build::go(PEER, PEER, ".")?,
        };
        operators.push(Program { name, file });
    }
    Ok(Programs { trial, webhook, operators })
}

/// Measures each side once in each case. The webhook's delays decide the times, so there are no rounds.
///
/// # Errors
///
/// If the server or a side fails.
pub fn measure(programs: &Programs, options: &Options) -> Result<Report, String> {
    let mut report = table::empty(&options.sides);
    for case in &options.cases {
        let trials = programs.operators.iter().map(|operator| run_trial(programs, case, operator));
        table::add_case(&mut report, case, &trials.collect::<Result<Vec<_>, _>>()?);
    }
    Ok(report)
}

fn run_trial(programs: &Programs, case: &Case, operator: &Program) -> Result<Trial, String> {
    eprintln!("{}: {}", case.name, operator.name);
    let cluster = Cluster::empty()?;
    let setup = Setup { webhook: programs.webhook.clone(), trouble: case.trouble };
    let mut args = vec![serde_json::json!(setup).to_string(), "overload".into()];
    args.extend(command_line(operator));
    let program = Program { name: operator.name, file: programs.trial.clone() };
    let trial: Trial = once_with(&program, &args, &[(CLUSTER, cluster.dir.as_os_str())])?;
    eprintln!("  {} Apps in {:.1} s", trial.deployed, trial.deployed_s);
    Ok(trial)
}

fn command_line(operator: &Program) -> Vec<String> {
    match operator.name {
        OURS => [with_workers(&operator.file, None), vec!["--replica".into()]].concat(),
        _ => with_workers(&operator.file, Some(WORKERS)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_options_are_rejected() {
        for args in [&["--cases"][..], &["--cases", "queue,"], &["--only", "floor"], &["--ours", "missing"]] {
            assert!(Options::parse(args).is_err(), "{args:?}");
        }
    }
}
