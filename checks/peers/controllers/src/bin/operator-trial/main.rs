//! `operator-trial WORKLOAD TRIAL PROGRAM [ARG...]`: measures one operator on an empty server.
//!
//! `all`, `convergence` and `first` are the trials of `checks/peers/run operator`. `fleet` and `overload` are those of the
//! commands with their names. The result is printed as JSON.

mod apps;
mod comparison;
mod fleet;
mod metrics;
mod overload;
mod process;
mod stand_ins;
mod workload;

use comparison::Phases;
use informer_controller_sides::{Result, connect};
use serde_json::{Value, from_str, json};
use std::process::ExitCode;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let result = run().await.map(|trial| println!("{trial}"));
    result
        .inspect_err(|error| eprintln!("{error}\n{}", process::log_tail()))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

async fn run() -> Result<Value> {
    let args: Vec<_> = std::env::args().skip(1).collect();
    let [workload, phases, command @ ..] = &args[..] else {
        return Err("usage: operator-trial WORKLOAD all|convergence|first|fleet|overload PROGRAM [ARG...]".into());
    };
    let client = connect()?;
    Ok(match phases.as_str() {
        "fleet" => json!(fleet::run(&client, &from_str(workload)?, command).await?),
        "overload" => json!(overload::run(&client, &from_str(workload)?, command).await?),
        "all" => json!(comparison::run(&client, &from_str(workload)?, command, Phases::All).await?),
        "convergence" => json!(comparison::run(&client, &from_str(workload)?, command, Phases::Convergence).await?),
        _ => json!(comparison::run(&client, &from_str(workload)?, command, Phases::Floor).await?),
    })
}
