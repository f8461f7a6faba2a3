//! Counts deployed Apps with a watch. Polling would slow the server down, and would count as the operator's reads.

use informer_controller_sides::{APPS, NAMESPACE, Result};
use informer_tokio::prelude::*;
use informer_tokio::{Index, LossyObjectMeta};
use serde::Deserialize;

pub(crate) struct Progress {
    by_deployed: Index<App, bool>,
    _factory: Factory,
}

impl Progress {
    pub(crate) async fn watch(client: &Client) -> Result<Self> {
        let factory = Factory::new(client.clone());
        let apps = factory.informer_with(InformerSpec::<App>::new().namespace(NAMESPACE));
        let by_deployed = apps.index("deployed", |app: &Obj<App>| app.is_deployed());
        factory.start();
        factory.synced(Duration::from_secs(120)).await?;
        Ok(Progress { by_deployed, _factory: factory })
    }

    pub(crate) fn deployed(&self) -> usize {
        self.by_deployed.count(&true)
    }
}

#[derive(Deserialize)]
pub(crate) struct App {
    pub(crate) metadata: LossyObjectMeta,
    #[serde(default)]
    status: Status,
}

#[derive(Default, Deserialize)]
struct Status {
    #[serde(default)]
    conditions: Vec<Condition>,
}

impl App {
    pub(crate) fn is_deployed(&self) -> bool {
        let deployed = self.status.conditions.iter().find(|condition| condition.type_ == "Deployed");
        deployed.is_some_and(|deployed| deployed.is_true() && deployed.observed_generation == self.metadata.generation)
    }
}

impl Object for App {
    type Meta = LossyObjectMeta;

    fn resource() -> Resource {
        APPS
    }

    fn metadata(&self) -> &LossyObjectMeta {
        &self.metadata
    }
}
