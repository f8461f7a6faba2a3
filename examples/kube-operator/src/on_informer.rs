//! The operator's `main` with informer's manager.

use crate::page::Page;
use crate::reconciler::{Context, error_policy, reconcile};
use crate::{Result, webhooks};
use informer_kube::KubeControllerExt;
use informer_tokio::{Client, Controller, LeaderElection, Manager, ManagerOptions, MetadataOnly, RunWhen};
use k8s_openapi::api::core::v1::ConfigMap;
use std::sync::Arc;

/// Runs until SIGTERM, or until the manager or the server fails.
#[tokio::main]
pub async fn main() -> Result {
    tracing_subscriber::fmt::init();
    let options = ManagerOptions::new().leader_election(LeaderElection::new("page-operator")).standby_on_lease_loss();
    let manager = Manager::new(Client::connect_default()?, options)?;
    let client = informer_kube::kube5::client(manager.factory().client(), kube::Config::infer().await?)?;
    Controller::new(manager.factory().informer::<Page>())
        .owns(&manager.factory().informer::<MetadataOnly<ConfigMap>>())
        .workers(16)
        .start_kube(reconcile, error_policy, Arc::new(Context { client }));
    // Do not `join!` the server with `run`. Unlike kube's, this `run` can fail, and the process must then exit.
    manager.add_task("webhooks", RunWhen::BeforeSync, |cx| webhooks::serve_until(cx.stopped()));
    manager.run().await?;
    Ok(())
}
