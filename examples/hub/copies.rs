//! Makes one member's copy of a ConfigMap match the original.

use informer_tokio::prelude::*;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::json;
use std::sync::Arc;

/// Marks a ConfigMap of the hub that is to be copied.
pub(crate) const COPY_LABEL: &str = "hub.example.com/copy";

/// Marks a copy, with the id of its hub. The hub changes and deletes no other object.
pub(crate) const OWNER_LABEL: &str = "hub.example.com/copied-by";

/// The name under which the hub has written a copy. If a member's user clones the copy, the clone has our label too, but
/// this annotation does not match its name.
const NAME_ANNOTATION: &str = "hub.example.com/copy-name";

/// Who has created a ConfigMap that has our label.
enum Creator {
    Hub,
    /// A member's user has cloned a copy.
    User,
    /// It has no annotation: it is a copy from release 0.1.6, or a clone of one.
    Unknown,
}

impl Creator {
    fn of(copy: &Obj<ConfigMap>) -> Creator {
        match copy.metadata.annotation(NAME_ANNOTATION) {
            Some(name) if name == copy.key().name() => Creator::Hub,
            Some(_) => Creator::User,
            None => Creator::Unknown,
        }
    }
}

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
        (Some(original), Some(copy)) => match Creator::of(&copy) {
            Creator::Hub | Creator::Unknown => member.update(&copy, &original).await?,
            Creator::User => {
                return Err(ReconcileError::give_up("the member has a ConfigMap of its own with this name"));
            }
        },
        (None, Some(copy)) => match Creator::of(&copy) {
            Creator::Hub => member.delete_if_unwanted(&copy, &cx.client()).await?,
            Creator::User | Creator::Unknown => {
                tracing::info!("kept a ConfigMap whose {NAME_ANNOTATION} is not its name")
            }
        },
        (None, None) => {}
    }
    Ok(Outcome::done())
}

impl Target {
    /// Fails if the member has a ConfigMap of its own with this name. An apply would take that one over.
    async fn create(&self, original: &Obj<ConfigMap>) -> Result<(), Error> {
        let name = original.key().name();
        let copy = json!({
            "metadata": {"name": name, "labels": {OWNER_LABEL: self.hub_id}, "annotations": {NAME_ANNOTATION: name}},
            "data": original.data,
            "binaryData": original.binary_data,
        });
        self.api.create(original.key().namespace(), &copy).await?;
        Ok(())
    }

    /// The body has the cached resource version, so a request that arrives late cannot undo a newer one.
    async fn update(&self, copy: &Obj<ConfigMap>, original: &ConfigMap) -> Result<(), Error> {
        let mut wanted = ConfigMap::clone(copy);
        wanted.metadata.annotations.get_or_insert_default().insert(NAME_ANNOTATION.into(), copy.key().name().into());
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
        if original.is_some_and(|original| original.metadata.label(COPY_LABEL).is_some_and(|value| value != "false")) {
            return Err(ReconcileError::retry("the original exists, and is not in the cache yet"));
        }
        // The delete fails if someone has replaced the copy, or has removed our label.
        let unchanged = DeleteOptions::default().with_uid(copy.uid()).with_resource_version(copy.version());
        _ = self.api.delete(&copy.key(), unchanged).await?;
        tracing::info!("deleted the copy, because its original is gone or no longer labelled");
        Ok(())
    }
}
