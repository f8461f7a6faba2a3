//! The trial of `checks/peers/run operator`: convergence, rest, a restart and single edits.

use crate::apps::Apps;
use crate::metrics::{self, since, totals, wait_until_idle};
use crate::process::{ControllerManager, Operator};
use crate::{POLL_INTERVAL, stand_ins, workload};
use informer_controller_sides::Result;
use informer_peers::operator::{Trial, Usage, Workload};
use informer_tokio::Client;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Longer than the delay with which the example writes the progress of a child, so that those writes are counted.
const PROGRESS_DELAY: Duration = Duration::from_secs(31);
/// Longer than the operators' timers for own writes and repeated Events, which are 10 s.
const REST: Duration = Duration::from_secs(15);
const EDITS: usize = 50;
/// Lets the consequences of one edit end before the next.
const EDIT_PAUSE: Duration = Duration::from_millis(150);

/// What a trial measures.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Phases {
    All,
    Convergence,
    /// Convergence and edits, for a program that is not a complete operator.
    Floor,
}

pub(crate) async fn run(client: &Client, workload: &Workload, command: &[String], phases: Phases) -> Result<Trial> {
    let is_operator = phases != Phases::Floor;
    let count = workload.apps;
    // Several times what the slowest side needs on two cores.
    let timeout = Duration::from_secs(240 + count as u64 / 5);
    let controller_manager = workload.controller_manager.as_deref().map(ControllerManager::start).transpose()?;
    workload::create(client, count).await?;
    workload::create_unread_secrets(client, workload.unread_secrets).await?;
    let apps = Apps::watch(client).await?;
    let _kubelet = workload.pods_start.then(|| stand_ins::mark_pods_ready(client));
    // The floor writes the status once.
    let goal = if workload.pods_start && is_operator { "Ready" } else { "Deployed" };

    let before = metrics::requests(client).await?;
    let started = Instant::now();
    let mut operator = Operator::start(command, timeout)?;
    operator.wait_until(&format!("every App was {goal}"), || apps.with(goal) == count).await?;
    let converged_s = started.elapsed().as_secs_f64();
    let mut idle = wait_until_idle(client, &mut operator).await?;
    if controller_manager.is_some() {
        sleep(PROGRESS_DELAY).await;
        idle = wait_until_idle(client, &mut operator).await?;
    }
    workload::verify(client, count).await?;
    if !workload.pods_start {
        let stage = if controller_manager.is_some() { "0 of 2 Pods are available" } else { "latest spec" };
        workload::verify_readiness(client, stage).await?;
    } else if apps.with(goal) != count {
        return Err(format!("an App is no longer {goal}").into());
    }
    let first = since(before, idle);
    if phases == Phases::Convergence {
        return Ok(Trial { converged_s, edit_ms: None, first, rest: None, restart: None });
    }

    let mut rest = None;
    if is_operator {
        sleep(REST).await;
        rest = Some(since(idle, totals(client, &operator).await?));
    }
    let edit_ms = median_edit(&apps, count.min(EDITS), workload::REPLICAS + 1).await?.as_secs_f64() * 1000.0;
    let mut restart = None;
    if is_operator {
        // Restores the specs that `verify` expects.
        median_edit(&apps, count.min(EDITS), workload::REPLICAS).await?;
        if controller_manager.is_some() {
            sleep(PROGRESS_DELAY).await;
        }
        wait_until_idle(client, &mut operator).await?;
        operator.stop().await?;
        restart = Some(self::restart(client, command, timeout).await?);
        workload::verify(client, count).await?;
    }
    Ok(Trial { converged_s, edit_ms: Some(edit_ms), first, rest, restart })
}

async fn median_edit(apps: &Apps, edits: usize, replicas: u32) -> Result<Duration> {
    let mut times = Vec::new();
    for number in 0..edits {
        times.push(apps.time_edit(number, replicas).await?);
        sleep(EDIT_PAUSE).await;
    }
    times.sort();
    Ok(times[times.len() / 2])
}

async fn restart(client: &Client, command: &[String], timeout: Duration) -> Result<Usage> {
    // An operator that has not started to reconcile also writes nothing. A repair shows that it has started.
    workload::delete_service(client).await?;
    let mut before = metrics::requests(client).await?;
    before.writes += 1.0; // the repair
    let mut operator = Operator::start(command, timeout)?;
    while !workload::has_service(client).await? {
        operator.check("it recreated a Service after the restart")?;
        sleep(10 * POLL_INTERVAL).await;
    }
    Ok(since(before, wait_until_idle(client, &mut operator).await?))
}
