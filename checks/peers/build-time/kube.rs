//! The operator of `informer.rs` on kube-runtime.

use futures::StreamExt;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ConfigMap, Secret, Service, ServiceAccount};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::{Patch, PatchParams};
use kube::runtime::controller::{Action, Controller};
use kube::{Api, Client, Resource};
use std::sync::Arc;

#[derive(kube::CustomResource, Clone, Debug, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[kube(group = "example.com", version = "v1", kind = "Site", namespaced)]
struct SiteSpec {
    image: String,
}

/// Sends one child and decodes the result.
async fn apply<K>(client: &Client) -> kube::Result<K>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    K: Clone + Default + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned,
{
    let api = Api::<K>::default_namespaced(client.clone());
    api.patch("child", &PatchParams::apply("site"), &Patch::Apply(K::default())).await
}

async fn reconcile(_: Arc<Site>, client: Arc<Client>) -> kube::Result<Action> {
    println!("EDITED LINE");
    apply::<Deployment>(&client).await?;
    apply::<StatefulSet>(&client).await?;
    apply::<Job>(&client).await?;
    apply::<Service>(&client).await?;
    apply::<ConfigMap>(&client).await?;
    apply::<Secret>(&client).await?;
    apply::<ServiceAccount>(&client).await?;
    apply::<PodDisruptionBudget>(&client).await?;
    Ok(Action::await_change())
}

#[tokio::main]
async fn main() -> kube::Result<()> {
    let client = Client::try_default().await?;
    Controller::new(Api::<Site>::all(client.clone()), Default::default())
        .owns(Api::<Deployment>::all(client.clone()), Default::default())
        .owns(Api::<StatefulSet>::all(client.clone()), Default::default())
        .owns(Api::<Job>::all(client.clone()), Default::default())
        .owns(Api::<Service>::all(client.clone()), Default::default())
        .owns(Api::<ConfigMap>::all(client.clone()), Default::default())
        .owns(Api::<Secret>::all(client.clone()), Default::default())
        .owns(Api::<ServiceAccount>::all(client.clone()), Default::default())
        .owns(Api::<PodDisruptionBudget>::all(client.clone()), Default::default())
        .run(reconcile, |_, _, _| Action::await_change(), Arc::new(client))
        .for_each(|_| async {})
        .await;
    Ok(())
}
