//! An operator with a derived resource and eight typed kinds of children, in the form that the manual teaches.

use informer_tokio::prelude::*;
use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ConfigMap, Secret, Service, ServiceAccount};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::CustomResourceExt;

#[derive(kube::CustomResource, Clone, Debug, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[kube(group = "example.com", version = "v1", kind = "Site", namespaced, status = "ParentStatus")]
struct SiteSpec {
    image: String,
}

/// Sends one child and decodes the result.
async fn apply<K: Object + Default + serde::Serialize>(site: &Obj<Site>, cx: &Context<Site>) -> Result<K, Error> {
    cx.apply_child(site, &K::default()).await?.parse()
}

async fn reconcile(site: Obj<Site>, cx: Context<Site>) -> Result<End, ReconcileError> {
    println!("EDITED LINE");
    apply::<Deployment>(&site, &cx).await?;
    apply::<StatefulSet>(&site, &cx).await?;
    apply::<Job>(&site, &cx).await?;
    apply::<Service>(&site, &cx).await?;
    apply::<ConfigMap>(&site, &cx).await?;
    apply::<Secret>(&site, &cx).await?;
    apply::<ServiceAccount>(&site, &cx).await?;
    apply::<PodDisruptionBudget>(&site, &cx).await?;
    Ok(End::complete())
}

fn declare(sites: Controller<Site>) -> Reconciler<Site> {
    sites
        .manages_kind::<Deployment>()
        .manages_kind::<StatefulSet>()
        .manages_kind::<Job>()
        .manages_kind::<Service>()
        .manages_kind::<ConfigMap>()
        .manages_kind::<Secret>()
        .manages_kind::<ServiceAccount>()
        .manages_kind::<PodDisruptionBudget>()
        .reconcile(reconcile)
}

#[tokio::main]
async fn main() -> std::process::ExitCode {
    Operator::new("site", env!("CARGO_PKG_VERSION")).crd(Site::crd()).controller(declare).main().await
}
