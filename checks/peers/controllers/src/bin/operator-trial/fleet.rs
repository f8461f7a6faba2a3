//! The trial of `checks/peers/run fleet`: creation, a restart, a plan and a rollout of the example operator.

use crate::POLL_INTERVAL;
use crate::apps::Apps;
use crate::metrics::wait_until_idle;
use crate::process::Operator;
use crate::stand_ins::mark_deployments_ready;
use crate::workload;
use informer_controller_sides::Result;
use informer_peers::fleet::{Cost, Trial};
use informer_peers::operator::Workload;
use informer_tokio::prelude::*;
use std::time::Instant;
use tokio::time::sleep;

/// The flags of a release that changes every Deployment.
const NEW_RELEASE: [&str; 2] = ["--sidecar-image", "pause:3.10"];
/// The exit code of a plan that lists all of its changes.
const PLAN_HAS_CHANGES: i32 = 2;
/// A restarted operator has reconciled every App when it uses less than a quarter of a core for this long.
const QUIET: Duration = Duration::from_millis(200);

pub(crate) async fn run(client: &Client, workload: &Workload, command: &[String]) -> Result<Trial> {
    let count = workload.apps;
    let timeout = Duration::from_secs(120 + count as u64 / 5);
    workload::create(client, count).await?;
    let apps = Apps::watch(client).await?;
    let _deployment_controller = mark_deployments_ready(client);

    let mut operator = Operator::start(command, timeout)?;
    operator.wait_until("every App was ready", || apps.with("Ready") == count).await?;
    let creation = operator.cost()?;
    let first_revision = apps.first_revision().ok_or("the first App has no revision")?;
    wait_until_idle(client, &mut operator).await?;
    operator.stop().await?;
    workload::verify(client, count).await?;

    workload::delete_service(client).await?;
    let mut operator = Operator::start(command, timeout)?;
    let restart = restart(client, &mut operator).await?;

    let new_release: Vec<String> = command.iter().cloned().chain(NEW_RELEASE.map(String::from)).collect();
    let plan = plan(&new_release, timeout).await?;
    operator.stop().await?;

    let mut operator = Operator::start(&new_release, timeout)?;
    let is_finished = || {
        let revision = apps.first_revision().filter(|revision| *revision != first_revision);
        revision.is_some_and(|revision| apps.at_revision(&revision) == count) && apps.with("Ready") == count
    };
    operator.wait_until("every App had the new release", is_finished).await?;
    Ok(Trial { creation, restart, plan, rollout: operator.cost()? })
}

async fn restart(client: &Client, operator: &mut Operator) -> Result<Cost> {
    while !workload::has_service(client).await? {
        operator.check("it recreated a Service after the restart")?;
        sleep(POLL_INTERVAL).await;
    }
    loop {
        let before = operator.cost()?;
        sleep(QUIET).await;
        operator.check("it became idle")?;
        if operator.cost()?.cpu_s - before.cpu_s < QUIET.as_secs_f64() / 4.0 {
            return Ok(before);
        }
    }
}

async fn plan(command: &[String], timeout: Duration) -> Result<Cost> {
    let command: Vec<String> = command.iter().cloned().chain(["plan".into()]).collect();
    let mut plan = Operator::start(&command, timeout)?;
    let deadline = Instant::now() + timeout;
    // The usage of a process cannot be read once it has exited.
    let mut last = plan.cost()?;
    while Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        last = plan.cost().unwrap_or(last);
        match plan.exit_status()? {
            Some(status) if status.code() == Some(PLAN_HAS_CHANGES) => return Ok(last),
            Some(status) => return Err(format!("the plan ended with {status}").into()),
            None => {}
        }
    }
    Err("the plan timed out".into())
}
