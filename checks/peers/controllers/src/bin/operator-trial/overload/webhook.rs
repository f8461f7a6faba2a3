//! Runs `checks/peers/controller-runtime/admission` as the validating webhook of all Deployments.

use super::{HUNG_PREFIX, account, bystander, post, wait_for_effect};
use crate::workload::DEPLOYMENTS;
use informer_controller_sides::{NAMESPACE, Result};
use informer_peers::overload::Setup;
use informer_tokio::ErrorKind;
use informer_tokio::prelude::*;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Lines};
use std::process::{Child, ChildStdout, Command, Stdio};

/// The running webhook. Dropping it closes the standard input of the process, which then exits.
pub(super) struct Webhook {
    child: Child,
    output: Lines<BufReader<ChildStdout>>,
}

impl Webhook {
    /// Returns once the server calls the webhook.
    pub(super) async fn start(client: &Client, setup: &Setup) -> Result<Self> {
        let mut command = Command::new(&setup.webhook);
        command.arg(format!("-delay={}ms", setup.trouble.admission_ms));
        command.arg(format!("-serial={}", setup.trouble.is_serial));
        command.args(["-hang", HUNG_PREFIX, "-user", &account::user_name()]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().map_err(|error| format!("cannot start the webhook: {error}"))?;
        let output = BufReader::new(child.stdout.take().expect("it is piped")).lines();
        let mut webhook = Webhook { child, output };

        register(client, serde_json::from_str(&webhook.read_line()?)?).await?;
        wait_for_effect("the webhook", async || is_called(client).await).await?;
        Ok(webhook)
    }

    /// Stops the webhook, and returns the largest number of the operator's requests that it had at once.
    pub(super) fn finish(mut self) -> Result<usize> {
        // `wait` closes the standard input first.
        self.child.wait()?;
        Ok(self.read_line()?.parse()?)
    }

    fn read_line(&mut self) -> Result<String> {
        Ok(self.output.next().ok_or("the webhook has exited")??)
    }
}

/// Keeps the default timeout of 10 s, and the default of refusing a request whose review fails.
async fn register(client: &Client, client_config: Value) -> Result {
    let rule = json!({
        "operations": ["CREATE", "UPDATE"], "apiGroups": ["apps"], "apiVersions": ["v1"], "resources": ["deployments"],
    });
    let configuration = json!({
        "metadata": {"name": "policy"},
        "webhooks": [{
            "name": "policy.example.com", "clientConfig": client_config, "rules": [rule],
            "sideEffects": "None", "admissionReviewVersions": ["v1"],
        }],
    });
    post(client, "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations", &configuration).await?;
    Ok(())
}

/// Sends a dry run, which the webhook denies.
async fn is_called(client: &Client) -> Result<bool> {
    let deployments = client.api_of::<DynamicObject>(DEPLOYMENTS).dry_run();
    match deployments.create(NAMESPACE, &bystander::deployment("probe")).await {
        Ok(_) => Ok(false),
        Err(error) if error.kind() == ErrorKind::Forbidden => Ok(true),
        Err(error) => Err(error.into()),
    }
}
