//! Keeps a starting server out of its Service while the API server needs a conversion that it lacks.
//!
//! A rollback to such a server then stalls, and the newer replicas stay. An error or a timeout is no proof, and makes
//! the server ready: it may run under a role that cannot read CRDs. Once ready, it stays so.

use crate::Webhooks;
use crate::conversion::Definition;
use informer_core::{DynamicObject, Key, Resource};
use informer_tokio::Client;
use serde_json::Value;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

pub(crate) const DEFINITIONS: Resource =
    Resource::cluster("apiextensions.k8s.io", "v1", "customresourcedefinitions", "CustomResourceDefinition");

/// The first probe waits for the check, and has 5 s.
const CHECK_TIMEOUT: Duration = Duration::from_secs(4);
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Why the server is not ready, or `None` during the first check. The channel closes when it becomes ready.
pub(crate) type Obstacle = watch::Receiver<Option<String>>;

/// Compares a server's converters with the installed CRDs that name its Service.
pub(crate) struct StartupCheck {
    pub(crate) webhooks: Webhooks,
    pub(crate) client: Client,
    pub(crate) service: Key,
}

impl StartupCheck {
    pub(crate) async fn run(self, obstacle: watch::Sender<Option<String>>) {
        while let Ok(found @ Some(_)) = timeout(CHECK_TIMEOUT, self.find_obstacle()).await {
            obstacle.send_replace(found);
            sleep(CHECK_INTERVAL).await;
        }
    }

    async fn find_obstacle(&self) -> Option<String> {
        for own in self.webhooks.definitions.iter().map(Definition) {
            let Some(installed) = read_installed(&self.client, own).await else { continue };
            let installed = Definition(&installed);
            let stored = installed.0["status"]["storedVersions"].as_array();
            let is_stored = |name: &str| stored.into_iter().flatten().any(|it| it == name);
            let used = installed.versions().filter(|it| it.is_served || is_stored(it.name));
            let used = Vec::from_iter(used.map(|version| version.name));
            let lacks_converter = used.len() > 1 && !used.iter().all(|version| self.webhooks.converts(own, version));
            if lacks_converter && installed.converter_service().as_ref() == Some(&self.service) {
                let fix = "run a release that can, or first retire the version or remove the CRD's conversion";
                return Some(format!("not ready: cannot convert {} between {}; {fix}", own.name(), used.join(", ")));
            }
        }
        None
    }
}

/// Why the server is not ready. It waits for the first check.
pub(crate) async fn current(mut obstacle: Obstacle) -> Option<String> {
    obstacle.has_changed().ok()?;
    obstacle.wait_for(Option::is_some).await.ok()?.clone()
}

/// The installed form of one of the operator's CRDs, unless it is missing or cannot be read.
pub(crate) async fn read_installed(client: &Client, own: Definition<'_>) -> Option<Value> {
    let found = client.api_of::<DynamicObject>(DEFINITIONS).get_opt(&Key::new("", own.name())).await;
    found.inspect_err(|error| tracing::info!("the CRD {} is not checked: {error}", own.name())).ok()??.parse().ok()
}
