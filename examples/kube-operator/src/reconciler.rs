//! The reconciler. It uses only kube, and runs under both `main`s.

use crate::page::{Page, PageStatus};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{DeleteParams, ObjectMeta, Patch, PatchParams};
use kube::runtime::controller::Action;
use kube::runtime::finalizer::{self, Event, finalizer};
use kube::{Api, Client, Resource, ResourceExt};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;

/// Keeps a deleted Page until its ConfigMap is gone.
pub const FINALIZER: &str = "example.com/unpublish";
const FIELD_MANAGER: &str = "page-operator";

/// Why a reconcile failed.
pub type Error = finalizer::Error<kube::Error>;

/// What all reconciles share.
pub struct Context {
    /// The client for all requests.
    pub client: Client,
}

/// Makes a Page's ConfigMap and status match its spec, or cleans up after it.
pub async fn reconcile(page: Arc<Page>, context: Arc<Context>) -> Result<Action, Error> {
    let namespace = page.namespace().unwrap_or_default();
    let pages = Api::<Page>::namespaced(context.client.clone(), &namespace);
    let maps = Api::<ConfigMap>::namespaced(context.client.clone(), &namespace);
    finalizer(&pages, FINALIZER, page, |event| async {
        match event {
            Event::Apply(page) => publish(&page, &pages, &maps).await,
            Event::Cleanup(page) => unpublish(&page, &maps).await,
        }
    })
    .await
}

/// Retries a failed reconcile.
pub fn error_policy(_page: Arc<Page>, _error: &Error, _context: Arc<Context>) -> Action {
    Action::requeue(Duration::from_secs(5))
}

async fn publish(page: &Page, pages: &Api<Page>, maps: &Api<ConfigMap>) -> kube::Result<Action> {
    let name = config_map_name(page);
    let owner_references = page.controller_owner_ref(&()).map(|owner| vec![owner]);
    let content_type = page.spec.content_type.as_deref().unwrap_or("text/plain");
    let map = ConfigMap {
        metadata: ObjectMeta { name: Some(name.clone()), owner_references, ..ObjectMeta::default() },
        data: Some([("content".into(), page.spec.content.clone()), ("type".into(), content_type.into())].into()),
        ..ConfigMap::default()
    };
    maps.patch(&name, &PatchParams::apply(FIELD_MANAGER).force(), &Patch::Apply(map)).await?;

    let status = PageStatus { config_map: name, observed_generation: page.metadata.generation.unwrap_or_default() };
    if page.status.as_ref() != Some(&status) {
        pages.patch_status(&page.name_any(), &PatchParams::default(), &Patch::Merge(json!({"status": status}))).await?;
    }
    Ok(Action::requeue(Duration::from_secs(3600)))
}

async fn unpublish(page: &Page, maps: &Api<ConfigMap>) -> kube::Result<Action> {
    match maps.delete(&config_map_name(page), &DeleteParams::default()).await {
        Err(kube::Error::Api(status)) if status.is_not_found() => Ok(Action::await_change()),
        result => result.map(|_| Action::await_change()),
    }
}

/// The uid keeps the name from colliding with a ConfigMap that this operator does not own.
fn config_map_name(page: &Page) -> String {
    format!("page-{}", page.uid().unwrap_or_default())
}
