//! The operator's `main` with kube-runtime.

use crate::page::Page;
use crate::reconciler::{Context, error_policy, reconcile};
use crate::{Result, webhooks};
use futures_util::StreamExt;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::runtime::reflector::ObjectRef;
use kube::runtime::{Controller, watcher};
use kube::{Api, Client, ResourceExt};
use std::sync::Arc;

/// kube's `owns` does the same, but insists on metadata-only responses, which the simulator does not have.
fn owner(map: ConfigMap) -> Option<ObjectRef<Page>> {
    map.owner_references().iter().find_map(|owner| ObjectRef::from_owner_ref(map.namespace().as_deref(), owner, ()))
}

/// Runs until SIGTERM.
#[tokio::main]
pub async fn main() -> Result {
    tracing_subscriber::fmt::init();
    let client = Client::try_default().await?;
    let controller = Controller::new(Api::<Page>::all(client.clone()), watcher::Config::default())
        .watches(Api::<ConfigMap>::all(client.clone()), watcher::Config::default(), owner)
        .shutdown_on_signal()
        .run(reconcile, error_policy, Arc::new(Context { client }))
        .for_each(|result| async { _ = result.inspect_err(|error| tracing::warn!("{error}")) });
    webhooks::serve_until(controller).await?;
    Ok(())
}
