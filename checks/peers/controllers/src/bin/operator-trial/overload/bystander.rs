//! A second user of the cluster, whose Deployments pass the same webhook as the operator's.

use crate::workload::{DEPLOYMENTS, IMAGE};
use informer_controller_sides::{NAMESPACE, Result};
use informer_peers::overload::Requests;
use informer_tokio::prelude::*;
use serde_json::{Value, json};
use std::time::Instant;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, JoinSet};

const INTERVAL: Duration = Duration::from_secs(3);

/// Creates a Deployment in each [`INTERVAL`], even if earlier requests have no response yet.
pub(super) struct Bystander {
    stop: oneshot::Sender<()>,
    task: JoinHandle<Vec<Outcome>>,
}

struct Outcome {
    is_refused: bool,
    latency: Duration,
}

impl Bystander {
    pub(super) fn start(client: &Client) -> Self {
        let (stop, stopped) = oneshot::channel();
        Bystander { stop, task: tokio::spawn(create_until(client.clone(), stopped)) }
    }

    /// Stops sending, and waits for the requests in flight.
    pub(super) async fn finish(self) -> Result<Requests> {
        drop(self.stop);
        let outcomes = self.task.await?;
        Ok(Requests {
            total: outcomes.len(),
            refused: outcomes.iter().filter(|outcome| outcome.is_refused).count(),
            worst_s: outcomes.iter().map(|outcome| outcome.latency).max().unwrap_or_default().as_secs_f64(),
        })
    }
}

async fn create_until(client: Client, mut stopped: oneshot::Receiver<()>) -> Vec<Outcome> {
    let mut requests = JoinSet::new();
    let mut interval = tokio::time::interval(INTERVAL);
    loop {
        tokio::select! {
            _ = interval.tick() => requests.spawn(create(client.clone(), requests.len())),
            _ = &mut stopped => return requests.join_all().await,
        };
    }
}

async fn create(client: Client, number: usize) -> Outcome {
    let deployment = deployment(&format!("bystander-{number}"));
    let started = Instant::now();
    let result = client.api_of::<DynamicObject>(DEPLOYMENTS).create(NAMESPACE, &deployment).await;
    Outcome { is_refused: result.is_err(), latency: started.elapsed() }
}

/// A Deployment that belongs to no App.
pub(super) fn deployment(name: &str) -> Value {
    let labels = json!({"bystander": name});
    json!({
        "metadata": {"name": name},
        "spec": {
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "app", "image": IMAGE}]}},
        },
    })
}
