//! Makes one member's copy of a ConfigMap match the original.

use informer_tokio::prelude::*;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::json;
use std::sync::Arc;

/// Marks a ConfigMap of the hub that is to be copied.
pub(crate) const COPY_LABEL: &str = "hub.example.com/copy";

/// Marks a copy, with the id of its hub. The hub changes and deletes no other object.
pub(crate) const OWNER_LABEL: &str = "hub.example.com/copied-by";

/// One member, as its reconciler sees it.
pub(crate) struct Target {
    pub(crate) api: Api<ConfigMap>,
    /// The ConfigMaps whose [`OWNER_LABEL`] is `hub_id`.
    pub(crate) copies: Informer<ConfigMap>,
    pub(crate) hub_id: String,
}

pub(crate) async fn reconcile(
    key: Key,
    cx: Context<ConfigMap>,
    member: Arc<Target>,
) -> Result<Outcome, ReconcileError> {
    if !member.copies.is_readable() {
        return Ok(Outcome::done()); // this key runs again when the cache is readable
    }
    match (cx.get(&key), member.copies.lister().get(&key)) {
        (Some(original), None) => member.create(&original).await?,
        (Some(original), Some(copy)) => member.update(&copy, &original).await?,
        (None, Some(copy)) => member.delete_if_unwanted(&copy, &cx.client()).await?,
        (None, None) => {}
    }
    Ok(Outcome::done())
}

impl Target {
    /// Fails if the member has a ConfigMap of its own with this name. An apply would take that one over.
    async fn create(&self, original: &Obj<ConfigMap>) -> Result<(), Error> {
        let copy = json!({
            "metadata": {"name": original.key().name(), "labels": {OWNER_LABEL: self.hub_id}},
            "data": original.data,
            "binaryData": original.binary_data,
        });
        self.api.create(original.key().namespace(), &copy).await?;
        Ok(())
    }

    /// The body has the cached resource version, so a request that arrives late cannot undo a newer one.
    async fn update(&self, copy: &Obj<ConfigMap>, original: &ConfigMap) -> Result<(), Error> {
        let mut wanted = ConfigMap::clone(copy);
        wanted.data = original.data.clone();
        wanted.binary_data = original.binary_data.clone();
        if wanted != **copy {
            self.api.update(&copy.key(), &wanted).await?;
        }
        Ok(())
    }

    async fn delete_if_unwanted(&self, copy: &Obj<ConfigMap>, hub: &Client) -> Result<(), ReconcileError> {
        if copy.metadata.is_terminating() {
            return Ok(());
        }
        // Absence in a cache is no proof, so ask the hub's server.
        let original = hub.api::<ConfigMap>().get_opt(&copy.key()).await?;
        if original.is_some_and(|original| original.metadata.label(COPY_LABEL).is_some()) {
            return Err(ReconcileError::retry("the original exists, and is not in the cache yet"));
        }
        // The delete fails if someone has replaced the copy, or has removed our label.
        let unchanged = DeleteOptions::default().with_uid(copy.uid()).with_resource_version(copy.version());
        _ = self.api.delete(&copy.key(), unchanged).await?;
        Ok(())
    }
}
