//! Keeps a starting server out of its Service while the API server needs a conversion that it lacks.
//!
//! A rollback to such a server then stalls, and the newer replicas stay. Once ready, a server stays so.
//!
//! A read that fails or times out proves nothing, so it changes nothing. At first there is no obstacle, so a server
//! whose role cannot read CRDs starts. An obstacle that was found stays until its CRD is read again, or is gone.

use crate::conversion::Definition;
use crate::{BoxError, Webhooks};
use informer_core::{DynamicObject, Key, Resource};
use informer_tokio::Client;
use serde_json::Value;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

pub(crate) const DEFINITIONS: Resource =
    Resource::cluster("apiextensions.k8s.io", "v1", "customresourcedefinitions", "CustomResourceDefinition");

/// The first probe waits for the check, and has 5 s. An admission request has 8 s.
const READ_TIMEOUT: Duration = Duration::from_secs(4);
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Why the server is not ready, or `None` during the first check. The channel closes when it becomes ready.
pub(crate) type Obstacle = watch::Receiver<Option<String>>;

/// Compares a server's converters with the installed CRDs that name its Service.
pub(crate) struct StartupCheck {
    /// Has only the user's converters. Those that `with_definitions` adds change nothing, and would lose a renamed field.
    pub(crate) webhooks: Webhooks,
    /// The CRDs that are compiled into this server.
    pub(crate) definitions: Vec<Value>,
    pub(crate) client: Client,
    pub(crate) service: Key,
}

impl StartupCheck {
    /// Returns when the server is ready.
    pub(crate) async fn run(self, report: watch::Sender<Option<String>>) {
        let definitions = Vec::from_iter(self.definitions.iter().map(Definition));
        let mut obstacles = vec![None; definitions.len()];
        loop {
            // The reads overlap, so that one that hangs does not use up the time of the others.
            let reads = Vec::from_iter(definitions.iter().map(|own| self.start_read(own.name())));
            for ((own, read), obstacle) in definitions.iter().zip(reads).zip(&mut obstacles) {
                let name = own.name();
                match read.await.unwrap_or_else(|panic| Err(panic.into())) {
                    Ok(Some(installed)) => *obstacle = self.find_obstacle(*own, Definition(&installed)),
                    Ok(None) => *obstacle = None,
                    Err(error) if obstacle.is_some() => {
                        tracing::warn!("the server stays unready until it can read the CRD {name} again: {error}");
                    }
                    Err(error) => tracing::warn!("the version guard cannot check the CRD {name}: {error}"),
                }
            }
            let Some(first) = obstacles.iter().flatten().next() else { return };
            report.send_replace(Some(first.clone()));
            sleep(CHECK_INTERVAL).await;
        }
    }

    fn start_read(&self, name: &str) -> JoinHandle<Result<Option<Value>, BoxError>> {
        let client = self.client.clone();
        let name = name.to_owned();
        tokio::spawn(async move { read_installed(&client, &name).await })
    }

    fn find_obstacle(&self, own: Definition<'_>, installed: Definition<'_>) -> Option<String> {
        let stored = installed.0["status"]["storedVersions"].as_array();
        let is_stored = |name: &str| stored.into_iter().flatten().any(|it| it == name);
        let used = installed.versions().filter(|it| it.is_served || is_stored(it.name));
        let used = Vec::from_iter(used.map(|version| version.name));
        let lacks_converter = used.len() > 1 && !used.iter().all(|version| self.webhooks.converts(own, version));
        if lacks_converter && installed.converter_service().as_ref() == Some(&self.service) {
            let fix = "run a release that can, or first retire the version or remove the CRD's conversion";
            return Some(format!("not ready: cannot convert {} between {}; {fix}", own.name(), used.join(", ")));
        }
        None
    }
}

/// Why the server is not ready. It waits for the first check.
pub(crate) async fn current(mut obstacle: Obstacle) -> Option<String> {
    obstacle.has_changed().ok()?;
    obstacle.wait_for(Option::is_some).await.ok()?.clone()
}

/// The installed CRD of that name, or `None` after a 404.
pub(crate) async fn read_installed(client: &Client, name: &str) -> Result<Option<Value>, BoxError> {
    let definitions = client.api_of::<DynamicObject>(DEFINITIONS);
    let found = timeout(READ_TIMEOUT, definitions.get_opt(&Key::new("", name))).await;
    let found = found.map_err(|_| format!("no response in {READ_TIMEOUT:?}"))??;
    Ok(found.map(|definition| definition.parse()).transpose()?)
}
