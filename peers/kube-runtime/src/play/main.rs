//! Plays scenario files through kube-runtime, in real time over loopback HTTP, and records what it did.
//!
//! ```text
//! kube-runtime-play --out DIR FILE...
//! ```
//!
//! Files run concurrently, each with its own server and client. A scenario that kube-runtime cannot express is reported
//! with the reason. A recorded outcome is not rewritten if only its times differ.
//!
//! Exit codes: 0 on success, 1 if a file cannot be read or written, 2 for bad usage.

mod player;
mod record;

use informer_conformance::recorded::Peer;
use informer_conformance::scenario::{Scenario, ScenarioFile};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, Mutex, PoisonError};

/// The number of concurrent scenarios. They mostly wait, but too many would distort their timing.
const AT_ONCE: usize = 24;

fn main() -> ExitCode {
    let mut out = None;
    let mut files = Vec::new();
    let mut args = std::env::args().skip(1);
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--out" => out = args.next().map(PathBuf::from),
            option if option.starts_with('-') => return usage(&format!("{option} is unknown")),
            file => files.push(PathBuf::from(file)),
        }
    }
    let Some(out) = out else { return usage("--out needs a folder") };
    if files.is_empty() {
        return usage("there is no file to play");
    }
    match play_all(&files, &out) {
        Ok(line) => {
            println!("{line}");
            ExitCode::SUCCESS
        }
        Err(problem) => {
            eprintln!("kube-runtime-play: {problem}");
            ExitCode::from(1)
        }
    }
}

fn usage(problem: &str) -> ExitCode {
    eprintln!("kube-runtime-play: {problem}; usage: kube-runtime-play --out DIR FILE...");
    ExitCode::from(2)
}

/// Plays the scenario files concurrently, records their outcomes in `out`, and returns a summary.
fn play_all(files: &[PathBuf], out: &Path) -> Result<String, String> {
    let mut queue: Vec<Scenario> = Vec::new();
    let mut skipped = 0;
    for file in files {
        let scenario = ScenarioFile::from_file(file).map_err(|error| error.to_string())?;
        if let Some(why) = Peer::KubeRs.cannot_play(&scenario) {
            println!("not played: {}: {why}", scenario.name());
            skipped += 1;
            continue;
        }
        let ScenarioFile::Informer(scenario) = scenario else {
            return Err(format!("{}: no kind of scenario that this player knows", file.display()));
        };
        queue.push(*scenario);
    }
    let played = queue.len();
    // Start the long ones first, so that none of them runs alone at the end.
    queue.sort_by_key(|scenario| scenario.run_for_ms);
    let queue = Arc::new(Mutex::new(queue));
    let outcomes = Arc::new(Mutex::new(Vec::with_capacity(played)));
    let runtime = tokio::runtime::Runtime::new().map_err(|error| format!("no runtime: {error}"))?;
    runtime.block_on(async {
        let workers = (0..AT_ONCE).map(|_| {
            let queue = Arc::clone(&queue);
            let outcomes = Arc::clone(&outcomes);
            tokio::spawn(async move {
                loop {
                    let next = queue.lock().unwrap_or_else(PoisonError::into_inner).pop();
                    let Some(scenario) = next else { return };
                    let outcome = player::play(&scenario).await;
                    outcomes.lock().unwrap_or_else(PoisonError::into_inner).push(outcome);
                }
            })
        });
        for worker in workers.collect::<Vec<_>>() {
            worker.await.map_err(|error| format!("a player failed: {error}"))?;
        }
        Ok::<_, String>(())
    })?;
    let mut written = 0;
    for outcome in outcomes.lock().unwrap_or_else(PoisonError::into_inner).iter() {
        if record::record(out, outcome).map_err(|error| format!("{}: {error}", out.display()))? {
            written += 1;
        }
    }
    Ok(format!("played {played} files, {written} outcomes written, {skipped} not played"))
}
