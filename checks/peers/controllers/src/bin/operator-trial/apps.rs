//! Follows the Apps with a watch. Polling would slow the server down, and would count as the operator's reads.

use crate::workload::key;
use informer_controller_sides::{APPS, NAMESPACE, Result};
use informer_tokio::Index;
use informer_tokio::objects::LossyObjectMeta;
use informer_tokio::prelude::*;
use serde::Deserialize;
use serde_json::json;
use std::time::Instant;

const TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) struct Apps {
    client: Client,
    informer: Informer<App>,
    /// By the types of the conditions that are true for the current generation.
    by_condition: Index<App, String>,
    /// By the revision that they have completed.
    by_revision: Index<App, String>,
    _factory: Factory,
}

impl Apps {
    pub(crate) async fn watch(client: &Client) -> Result<Self> {
        let factory = Factory::new(client.clone());
        let informer = factory.informer_with(InformerSpec::<App>::new().namespace(NAMESPACE));
        let by_condition = informer.index("condition", |app: &Obj<App>| {
            Vec::from_iter(app.true_conditions().map(|condition| condition.type_.clone()))
        });
        let by_revision = informer.index("revision", |app: &Obj<App>| app.revision());
        factory.start();
        factory.synced(TIMEOUT).await?;
        Ok(Apps { client: client.clone(), informer, by_condition, by_revision, _factory: factory })
    }

    /// How many have this condition true for their current generation.
    pub(crate) fn with(&self, condition: &str) -> usize {
        self.by_condition.count(condition)
    }

    pub(crate) fn at_revision(&self, revision: &str) -> usize {
        self.by_revision.count(revision)
    }

    /// The revision that the first App has completed.
    pub(crate) fn first_revision(&self) -> Option<String> {
        self.informer.lister().get(&key(0))?.revision()
    }

    /// Edits one App, and returns the time until it is deployed with that generation.
    pub(crate) async fn time_edit(&self, number: usize, replicas: u32) -> Result<Duration> {
        let key = key(number);
        let started = Instant::now();
        let patch = json!({"spec": {"replicas": replicas}});
        let edited = self.client.api::<App>().merge_patch(&key, &patch).await?;
        let is_deployed = |app: &Obj<App>| app.metadata.generation == edited.metadata.generation && app.is_deployed();
        self.informer.wait_until(&key, |app| app.is_some_and(is_deployed), TIMEOUT).await?;
        Ok(started.elapsed())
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
        self.true_conditions().any(|condition| condition.type_ == "Deployed")
    }

    /// The message of `Ready`, if that is for the current generation.
    pub(crate) fn readiness(&self) -> Option<&str> {
        let ready = self.current_conditions().find(|condition| condition.type_ == "Ready")?;
        Some(&ready.message)
    }

    fn revision(&self) -> Option<String> {
        let rolled_out = self.true_conditions().find(|condition| condition.type_ == "RolledOut")?;
        Some(rolled_out.message.clone())
    }

    fn true_conditions(&self) -> impl Iterator<Item = &Condition> {
        self.current_conditions().filter(|condition| condition.is_true())
    }

    fn current_conditions(&self) -> impl Iterator<Item = &Condition> {
        self.status.conditions.iter().filter(|condition| condition.observed_generation == self.metadata.generation)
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
