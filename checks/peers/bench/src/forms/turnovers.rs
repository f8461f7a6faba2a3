//! The turnovers of `checks/peers/run real-large`. In a turnover, every Pod is changed once.
//!
//! The sides sync one after another and keep running, so that all receive the same updates.

use super::side::IN_TURNOVERS;
use super::{AFTER_SYNC, AFTER_TURNOVER, Column, PEAK_IN_TURNOVERS, UPDATE};
use crate::cluster::Cluster;
use crate::process::Process;
use crate::run::{Program, once, shuffled};
use crate::side::{Outcome, REST, Task};
use std::cmp::Ordering;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Slow enough that two cores keep up with the server and all sides, so that the updates arrive one at a time.
const UPDATES_PER_SECOND: usize = 200;

/// How long a side may lag behind the last update of a turnover, and how often it is asked meanwhile.
const MAX_LAG: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Runs the turnovers once, and records their rows. `pods` is the Pod generator.
pub(super) fn measure(
    columns: &mut [Column],
    task: &Task,
    cluster: &Cluster,
    pods: &Program,
    shape: &str,
) -> Result<(), String> {
    let mut followers = Vec::new();
    for column in shuffled(columns) {
        eprintln!("before the turnovers: {}", column.side.name);
        followers.push(Follower::start(column, task, cluster)?);
    }
    let cpu_before = followers.iter().map(|it| it.process.cpu_seconds()).collect::<Result<Vec<_>, _>>()?;

    let mut updates = 0;
    for (turnover, row) in (1..).zip(AFTER_TURNOVER) {
        let began = Instant::now();
        updates += change_every_pod(pods, shape, cluster, task.objects, turnover)?;
        eprintln!("turnover {turnover} of {}: written in {:.0?}", AFTER_TURNOVER.len(), began.elapsed());
        for follower in &mut followers {
            wait_for_updates(&mut follower.process, updates)?;
        }
        sleep(REST);
        for Follower { column, process } in &mut followers {
            let rss_mib = process.memory()?.settled_mib;
            eprintln!("  {}: {rss_mib:.0} MiB", process.name);
            column.side.record(row, rss_mib);
        }
    }

    for (Follower { column, process }, before) in followers.iter_mut().zip(cpu_before) {
        column.side.record(UPDATE, (process.cpu_seconds()? - before) * 1e6 / updates as f64);
        column.side.record(PEAK_IN_TURNOVERS, process.memory()?.peak_mib);
    }
    Ok(())
}

/// A side that has synced, and keeps watching.
struct Follower<'a> {
    column: &'a mut Column,
    process: Process,
}

impl<'a> Follower<'a> {
    /// Waits for the sync, and records the RSS after it.
    fn start(column: &'a mut Column, task: &Task, cluster: &Cluster) -> Result<Self, String> {
        let name = column.side.name;
        let mut command = Command::new(&column.program.file);
        command.args(task.args()).envs(column.environment(cluster)).env(IN_TURNOVERS, "1");
        let mut process = Process::spawn(name, &mut command)?;

        let line = process.read_line()?;
        let memory = serde_json::from_str::<Outcome>(&line).ok().and_then(|outcome| outcome.memory);
        let rss_mib = memory.ok_or_else(|| format!("{name} says {line:?}"))?.settled_mib;
        eprintln!("  {rss_mib:.0} MiB");
        column.side.record(AFTER_SYNC, rss_mib);
        Ok(Follower { column, process })
    }
}

/// Sets the restarts of every Pod to `turnover`, one Pod at a time. Returns the number of updates.
fn change_every_pod(
    pods: &Program,
    shape: &str,
    cluster: &Cluster,
    objects: usize,
    turnover: usize,
) -> Result<usize, String> {
    let first = 0;
    let at_once = 1;
    let mut arguments = vec!["restart".into(), cluster.etcd_url()?, shape.into()];
    arguments.extend([objects, first, objects, turnover, at_once, UPDATES_PER_SECOND].map(|number| number.to_string()));
    once(pods, &arguments)
}

/// Waits until the side's handler has received exactly this many updates since the sync.
fn wait_for_updates(process: &mut Process, written: usize) -> Result<(), String> {
    let name = process.name;
    let began = Instant::now();
    loop {
        process.write_line("updates")?;
        let line = process.read_line()?;
        let received: usize = line.parse().map_err(|_| format!("{name} says {line:?}"))?;
        match received.cmp(&written) {
            Ordering::Equal => return Ok(()),
            Ordering::Less if began.elapsed() < MAX_LAG => sleep(POLL_INTERVAL),
            Ordering::Less | Ordering::Greater => {
                return Err(format!("{name} has received {received} of {written} updates; it may have listed again"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A side that responds with these counts, and then exits.
    fn side(counts: &str) -> Process {
        let script = format!("for count in {counts}; do read request; echo $count; done");
        Process::spawn("a side", Command::new("sh").args(["-c", &script])).unwrap()
    }

    #[test]
    fn turnover_waits_for_a_side_that_lags() {
        assert_eq!(wait_for_updates(&mut side("6 7"), 7), Ok(()));
        assert_eq!(wait_for_updates(&mut side("6"), 7), Err("a side has ended".into()));
    }

    #[test]
    fn turnover_fails_if_a_side_has_too_many_updates() {
        let error = wait_for_updates(&mut side("8"), 7).unwrap_err();
        assert!(error.starts_with("a side has received 8 of 7 updates"), "{error}");
    }
}
