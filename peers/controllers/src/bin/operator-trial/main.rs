//! `operator-trial WORKLOAD all|first PROGRAM [ARG...]`: measures one operator on an empty server, and prints a [`Trial`].
//!
//! With `first`, it skips the phases at rest and after a restart.

mod metrics;
mod process;
mod progress;
mod workload;

use informer_controller_sides::{Result, connect};
use informer_peers::operator::{Trial, Usage, Workload};
use informer_tokio::Client;
use process::{ControllerManager, Operator};
use std::process::ExitCode;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// An operator is idle when it has written nothing for this long, and has used at most [`IDLE_CPU_S`].
const IDLE: Duration = Duration::from_secs(3);
/// Enough for renewing a Lease.
const IDLE_CPU_S: f64 = 0.05;
/// More than this means that the controller manager is still changing the children.
const IDLE_SERVER_CPU_S: f64 = 0.6;
/// Longer than the operators' timers for own writes and repeated Events, which are 10 s.
const REST: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let result = run().await.map(|trial| println!("{}", serde_json::json!(trial)));
    result
        .inspect_err(|error| eprintln!("{error}\n{}", process::log_tail()))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

async fn run() -> Result<Trial> {
    let args: Vec<_> = std::env::args().skip(1).collect();
    let [workload, phases, program, args @ ..] = &args[..] else {
        return Err("usage: operator-trial WORKLOAD all|first PROGRAM [ARG...]".into());
    };
    let Workload { apps, unread_secrets, controller_manager } = serde_json::from_str(workload)?;
    let client = connect()?;
    // Several times what the slowest side needs on two cores.
    let timeout = Duration::from_secs(120 + apps as u64 / 5);
    let _controller_manager = controller_manager.as_deref().map(ControllerManager::start).transpose()?;
    workload::create(&client, apps).await?;
    workload::create_unread_secrets(&client, unread_secrets).await?;
    let progress = progress::Progress::watch(&client).await?;

    let before = metrics::requests(&client).await?;
    let started = Instant::now();
    let mut operator = Operator::start(program, args, timeout)?;
    while progress.deployed() < apps {
        operator.check("every App was deployed")?;
        sleep(POLL_INTERVAL).await;
    }
    let converged_s = started.elapsed().as_secs_f64();
    let idle = wait_until_idle(&client, &mut operator).await?;
    let mut trial = Trial { converged_s, first: since(before, idle), rest: None, restart: None };
    workload::verify(&client, apps).await?;
    if controller_manager.is_some() {
        workload::verify_observed(&client).await?;
    }
    if phases == "first" {
        return Ok(trial);
    }

    sleep(REST).await;
    trial.rest = Some(since(idle, totals(&client, &operator).await?));
    operator.stop().await?;

    // An operator that has not started to reconcile also writes nothing. A repair shows that it has started.
    workload::delete_service(&client).await?;
    let mut before = metrics::requests(&client).await?;
    before.writes += 1.0; // the repair
    let mut operator = Operator::start(program, args, timeout)?;
    while !workload::has_service(&client).await? {
        operator.check("it recreated a Service after the restart")?;
        sleep(10 * POLL_INTERVAL).await;
    }
    trial.restart = Some(since(before, wait_until_idle(&client, &mut operator).await?));
    workload::verify(&client, apps).await?;
    Ok(trial)
}

/// Returns the [`totals`] once the operator has worked off its queued keys and Events.
async fn wait_until_idle(client: &Client, operator: &mut Operator) -> Result<Usage> {
    let mut last = totals(client, operator).await?;
    loop {
        sleep(IDLE).await;
        operator.check("it became idle")?;
        let now = totals(client, operator).await?;
        let used = since(last, now);
        if used.writes + used.events == 0.0 && used.cpu_s <= IDLE_CPU_S && used.server_cpu_s <= IDLE_SERVER_CPU_S {
            return Ok(now);
        }
        last = now;
    }
}

/// The counters of the server and the operator, each since its start.
async fn totals(client: &Client, operator: &Operator) -> Result<Usage> {
    let (cpu_s, peak_mib) = operator.cpu_and_peak()?;
    Ok(Usage { cpu_s, peak_mib, ..metrics::requests(client).await? })
}

fn since(before: Usage, now: Usage) -> Usage {
    Usage {
        cpu_s: now.cpu_s - before.cpu_s,
        peak_mib: now.peak_mib,
        writes: now.writes - before.writes,
        events: now.events - before.events,
        reads: now.reads - before.reads,
        server_cpu_s: now.server_cpu_s - before.server_cpu_s,
    }
}
