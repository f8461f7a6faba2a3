//! The trial of `checks/peers/run overload`: an operator finds new Apps on a cluster whose admission is slow.

mod account;
mod bystander;
mod edits;
mod lease;
mod priority_level;
mod webhook;

use crate::POLL_INTERVAL;
use crate::apps::Apps;
use crate::process::Operator;
use crate::workload::{self, DEPLOYMENTS};
use bystander::Bystander;
use informer_controller_sides::{NAMESPACE, Result};
use informer_peers::overload::{Setup, Trial};
use informer_tokio::monitoring::Verb;
use informer_tokio::prelude::*;
use informer_tokio::requests::Operation;
use lease::LeaseLosses;
use std::convert::Infallible;
use std::time::Instant;
use tokio::time::sleep;
use webhook::Webhook;

/// How long the trial waits for the Deployments. It then reports how many exist.
const DEPLOY_TIMEOUT: Duration = Duration::from_secs(180);
const SETUP_TIMEOUT: Duration = Duration::from_secs(60);
/// Sorts before the names of the healthy Apps, so that the server lists the hung Apps first.
const HUNG_PREFIX: &str = "a-hung-";

pub(crate) async fn run(client: &Client, setup: &Setup, command: &[String]) -> Result<Trial> {
    let trouble = setup.trouble;
    let kubeconfig = account::create(client).await?;
    let command = [command, &["--kubeconfig".into(), kubeconfig.display().to_string()]].concat();
    workload::create(client, trouble.healthy_apps()).await?;
    for number in 0..trouble.hung_apps {
        workload::create_app(client, &format!("{HUNG_PREFIX}{number}")).await?;
    }
    if trouble.has_few_seats {
        priority_level::create(client).await?;
    }
    let webhook = Webhook::start(client, setup).await?;

    let factory = Factory::new(client.clone());
    let of_an_app = LabelSelector::exists("example.com/app")?;
    let children = InformerSpec::<DynamicObject>::of(DEPLOYMENTS).namespace(NAMESPACE).labels(&of_an_app);
    let children = factory.informer_with(children);
    let lease_losses = LeaseLosses::watch(&factory);
    factory.start();
    factory.synced(SETUP_TIMEOUT).await?;

    let measure = async {
        let started = Instant::now();
        let bystander = Bystander::start(client);
        while children.lister().len() < trouble.healthy_apps() && started.elapsed() < DEPLOY_TIMEOUT {
            sleep(POLL_INTERVAL).await;
        }
        let deployed_s = started.elapsed().as_secs_f64();
        let deployed = children.lister().len();
        let edits = if trouble.hung_apps > 0 { Some(edits::measure(Apps::watch(client).await?).await?) } else { None };
        let bystander = bystander.finish().await?;
        let peak_at_webhook = webhook.finish()?;
        Ok(Trial {
            deployed_s,
            deployed,
            edits,
            bystander,
            peak_at_webhook,
            lease_losses: lease_losses.count()?,
            lease_age_s: lease_losses.greatest_age()?.as_secs_f64(),
        })
    };
    tokio::select! {
        trial = measure => trial,
        Err(error) = run_operator(&command, &lease_losses) => Err(error),
    }
}

/// Runs the operator until the future is dropped. controller-runtime exits when it loses its Lease, and is then
/// restarted, as a kubelet would do. Any other exit is an error.
async fn run_operator(command: &[String], lease_losses: &LeaseLosses) -> Result<Infallible> {
    let mut restarts = 0;
    let mut operator = Operator::start(command, DEPLOY_TIMEOUT)?;
    loop {
        sleep(POLL_INTERVAL).await;
        let Some(status) = operator.exit_status()? else { continue };
        if !lease_losses.count().is_ok_and(|losses| losses > restarts) {
            return Err(format!("the operator ended with {status} without having lost its Lease").into());
        }
        restarts += 1;
        operator = Operator::start(command, DEPLOY_TIMEOUT)?;
    }
}

/// Waits until the server uses a new configuration. `what` names it in the error.
async fn wait_for_effect(what: &str, is_in_effect: impl AsyncFn() -> Result<bool>) -> Result {
    let started = Instant::now();
    while !is_in_effect().await? {
        if started.elapsed() > SETUP_TIMEOUT {
            return Err(format!("{what} is not in effect after {SETUP_TIMEOUT:?}").into());
        }
        sleep(10 * POLL_INTERVAL).await;
    }
    Ok(())
}

/// Posts `object` to `path`, and returns the body of the response.
async fn post(client: &Client, path: &str, object: &serde_json::Value) -> Result<Vec<u8>> {
    Ok(client.execute(Operation::raw(Verb::Create, path)?.with_body("application/json", object.to_string())).await?)
}
