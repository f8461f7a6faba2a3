//! [`Cluster`]: changes Apps as a user would, and checks the operator's work.

use super::App;
use informer_blocking::{Api, Client, Config, DeleteOptions, DynamicObject, Error, Key, ListOptions, Object, Resource};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Namespace, Secret, Service};
use k8s_openapi::api::events::v1::Event;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A result with any error.
pub type Result<T, E = Box<dyn std::error::Error + Send + Sync>> = std::result::Result<T, E>;

pub(super) const IMAGE: &str = "registry.k8s.io/pause:3.10";
const SECRET: &str = "credentials";
const TIMEOUT: Duration = Duration::from_secs(120);
/// The demo's Deployments become ready only when it polls, so a longer delay would slow down each step of a rollout.
const MAX_POLL_DELAY: Duration = Duration::from_millis(100);
const DEFINITIONS: Resource =
    Resource::cluster("apiextensions.k8s.io", "v1", "customresourcedefinitions", "CustomResourceDefinition");

/// A namespace, and the state that it should reach.
pub struct Cluster {
    client: Client,
    namespace: String,
    created_namespace: bool,
    created_definition: bool,
    /// The replicas of each App, by name.
    apps: BTreeMap<String, u32>,
    checksum: Option<String>,
}

impl Cluster {
    /// Uses the namespace of `config`.
    pub fn connect(config: Config) -> Result<Self> {
        Ok(Cluster {
            namespace: config.namespace.clone(),
            client: Client::connect(config)?.with_field_manager("demo"),
            created_namespace: false,
            created_definition: false,
            apps: BTreeMap::new(),
            checksum: None,
        })
    }

    /// Creates the namespace, and the CRD unless it exists.
    pub fn install(&mut self) -> Result<()> {
        self.api::<Namespace>().create("", &json!({"metadata": {"name": self.namespace}}))?;
        self.created_namespace = true;
        let definition: Value = serde_saphyr::from_str(include_str!("../../deploy/crd.yaml"))?;
        match self.client.api_of::<DynamicObject>(DEFINITIONS).create("", &definition) {
            Ok(_) => self.created_definition = true,
            Err(error) if error.is_conflict() => {}
            Err(error) => return Err(error.into()),
        }
        wait_until(|| self.list::<App>()).map(drop)
    }

    /// Deletes what [`install`](Self::install) created. The CRD stays if there are Apps in other namespaces.
    pub fn uninstall(self) -> Result<()> {
        if !self.created_namespace {
            return Ok(());
        }
        // After a failure, no operator is left to remove the finalizers.
        for key in self.list::<App>().unwrap_or_default().keys().map(|name| self.key(name)) {
            ignore_not_found(self.api::<App>().delete(&key, DeleteOptions::default()))?;
            ignore_not_found(self.api::<App>().merge_patch(&key, &json!({"metadata": {"finalizers": null}})))?;
        }
        _ = self.api::<Namespace>().delete(&Key::new("", &self.namespace), DeleteOptions::default())?;
        if self.created_definition && self.api::<App>().list("", &ListOptions::default())?.items.is_empty() {
            let (definitions, key) =
                (self.client.api_of::<DynamicObject>(DEFINITIONS), Key::new("", "apps.example.com"));
            _ = definitions.delete(&key, DeleteOptions::default())?;
            wait_until(|| {
                definitions.get(&key).err().filter(Error::is_not_found).ok_or("the CRD still exists".into())
            })?;
        }
        Ok(())
    }

    /// Creates or scales an App. With one replica it has args and env, and with two it has no Service.
    pub fn set_app(&mut self, number: usize, replicas: u32) -> Result<()> {
        let mut app =
            json!({"spec": {"image": IMAGE, "replicas": replicas, "secret": SECRET, "service": replicas != 2}});
        if replicas == 1 {
            (app["spec"]["args"], app["spec"]["env"]) = (json!(["--single"]), json!({"MODE": "single"}));
        }
        self.api::<App>().apply(&self.key(&app_name(number)), &app)?;
        self.apps.insert(app_name(number), replicas);
        Ok(())
    }

    /// Deletes an App if it exists.
    pub fn delete_app(&mut self, number: usize) -> Result<()> {
        self.apps.remove(&app_name(number));
        let (apps, key) = (self.client.api::<App>(), self.key(&app_name(number)));
        // Without a precondition, kube-apiserver ignores a finalizer that is added while it handles the delete. The children
        // would then be left to the garbage collector, which a bare API server does not have.
        ignore_not_found(apps.retry_on_conflict(|| {
            let version = apps.get(&key)?.metadata.resource_version;
            apps.delete(&key, DeleteOptions::default().with_resource_version(version))
        }))
    }

    /// Scales an App's Deployment to zero and deletes its Service, if they exist.
    pub fn damage_children(&self, number: usize) -> Result<()> {
        let key = self.key(&app_name(number));
        ignore_not_found(self.api::<Deployment>().merge_patch(&key, &json!({"spec": {"replicas": 0}})))?;
        ignore_not_found(self.api::<Service>().delete(&key, DeleteOptions::default()))
    }

    /// Creates or changes the Secret that all Apps refer to.
    pub fn set_secret(&mut self, password: &str) -> Result<()> {
        let secret = json!({"data": {"PASSWORD": k8s_openapi::ByteString(password.into())}});
        self.checksum = Some(super::tasks::checksum(&self.client.api::<Secret>().apply(&self.key(SECRET), &secret)?));
        Ok(())
    }

    /// Returns an error for the first difference between the server's state and the expected one.
    pub fn check(&self) -> Result<()> {
        let apps = self.list_exactly::<App>(self.apps.len())?;
        let (children, status, reason) = match self.checksum {
            Some(_) => (apps.len(), "True", "Applied"),
            None => (0, "False", "SecretNotFound"),
        };
        let services = self.apps.values().filter(|replicas| **replicas != 2).count().min(children);
        let (deployments, services) =
            (self.list_exactly::<Deployment>(children)?, self.list_exactly::<Service>(services)?);
        for (name, replicas) in &self.apps {
            let expect = |objects: &BTreeMap<String, Value>, path: &str, expected: Value| {
                let found = objects.get(name).and_then(|object| object.pointer(path)).unwrap_or(&Value::Null);
                if *found == expected { Ok(()) } else { Err(format!("{name}: {path} is {found}, expected {expected}")) }
            };
            expect(&apps, "/metadata/finalizers", json!(["example.com/cleanup"]))?;
            let metadata = &apps[name]["metadata"];
            let deployed = condition(&apps[name], "Deployed");
            let is_current = deployed["observedGeneration"] == metadata["generation"];
            if deployed["status"] != status || deployed["reason"] != reason || !is_current {
                return Err(format!("{name}: the condition Deployed is {deployed}, expected {reason}").into());
            }
            let Some(checksum) = &self.checksum else { continue };
            expect(&deployments, "/metadata/ownerReferences/0/uid", json!(metadata["uid"]))?;
            expect(&deployments, "/spec/replicas", json!(replicas))?;
            expect(&deployments, "/spec/template/spec/containers/0/image", json!(IMAGE))?;
            expect(&deployments, "/spec/template/metadata/annotations/example.com~1secret-checksum", json!(checksum))?;
            expect(
                &deployments,
                "/spec/template/spec/containers/0/args",
                json!((*replicas == 1).then_some(["--single"])),
            )?;
            expect(
                &deployments,
                "/spec/template/spec/containers/0/env/0/value",
                json!((*replicas == 1).then_some("single")),
            )?;
            if *replicas == 2 {
                continue;
            }
            expect(&services, "/metadata/ownerReferences/0/uid", json!(metadata["uid"]))?;
            expect(&services, "/spec/selector", json!({"example.com/app": name}))?;
        }
        Ok(())
    }

    /// Returns an error unless every App has an `Applied` event.
    pub fn check_events(&self) -> Result<()> {
        let events = self.list::<Event>()?;
        let applied = events.values().filter(|event| event["reason"] == "Applied");
        let names: Vec<_> = applied.filter_map(|event| event["regarding"]["name"].as_str()).collect();
        let missing = self.apps.keys().find(|name| !names.contains(&name.as_str()));
        missing.map_or(Ok(()), |name| Err(format!("{name} has no Applied event").into()))
    }

    fn list_exactly<T: Object>(&self, expected: usize) -> Result<BTreeMap<String, Value>> {
        match self.list::<T>()? {
            objects if objects.len() == expected => Ok(objects),
            objects => Err(format!("found {} {}, expected {expected}", objects.len(), T::resource()).into()),
        }
    }

    pub(super) fn list<T: Object>(&self) -> Result<BTreeMap<String, Value>> {
        let list = self.api::<T>().list(&self.namespace, &ListOptions::default())?;
        list.items.iter().map(|object| Ok((object.metadata().name.clone(), object.parse()?))).collect()
    }

    pub(super) fn api<T: Object>(&self) -> Api<DynamicObject> {
        self.client.api_of(T::resource())
    }

    pub(super) fn key(&self, name: &str) -> Key {
        Key::new(&self.namespace, name)
    }
}

/// Calls `attempt` until it succeeds, for at most two minutes.
pub(super) fn wait_until<T>(mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let start = Instant::now();
    loop {
        match attempt() {
            Ok(value) => return Ok(value),
            Err(error) if start.elapsed() > TIMEOUT => return Err(format!("after {TIMEOUT:?}: {error}").into()),
            Err(_) => std::thread::sleep(MAX_POLL_DELAY.min(Duration::from_millis(2) + start.elapsed() / 2)),
        }
    }
}

/// Null if the object does not have it.
pub(super) fn condition<'a>(object: &'a Value, name: &str) -> &'a Value {
    object["status"]["conditions"]
        .as_array()
        .into_iter()
        .flatten()
        .find(|one| one["type"] == name)
        .unwrap_or(&Value::Null)
}

fn app_name(number: usize) -> String {
    format!("app-{number}")
}

pub(super) fn ignore_not_found<T>(result: Result<T, Error>) -> Result<()> {
    result.err().filter(|error| !error.is_not_found()).map_or(Ok(()), |error| Err(error.into()))
}
