//! Helpers for controllers that declare their children.

use super::*;
use informer_blocking::{AppliedChild, Child};

pub(super) const SERVICES: Resource = Resource::namespaced("", "v1", "services", "Service");
pub(super) const SITE: &str = "sites.example.com default/a";
pub(super) const DEPLOYMENT: &str = "deployments.apps default/a";

type Step = Box<dyn Fn(&Cluster) -> Result<(), informer_testkit::Error>>;

/// The status fields of all tests.
#[derive(Default, serde::Deserialize, serde::Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Fields {
    last_checked: Value,
    login: Value,
    phase: Value,
    replicas: Value,
}

/// One reconcile of an existing Site. `children` of `site` is the cache of ConfigMaps.
pub(super) struct Declared {
    pub(super) site: Site,
    pub(super) spec: Value,
}

impl Declared {
    pub(super) fn apply(&self, child: impl Into<Child>) -> Result<AppliedChild> {
        Ok(self.site.cx.apply_child(&self.site.object, child.into())?)
    }

    pub(super) fn report(&self, conditions: impl IntoIterator<Item = Condition>) -> Result {
        for condition in conditions {
            self.site.cx.report_condition(condition)?;
        }
        Ok(())
    }

    /// Replaces the [`Fields`] of the status.
    pub(super) fn report_fields(&self, fields: Value) -> Result {
        let fields = serde_json::from_value(fields).unwrap();
        Ok(self.site.cx.report(&self.site.object, |status: &mut Fields| *status = fields)?)
    }

    /// A tracked read of the image in the ConfigMap that the spec names.
    pub(super) fn configured_image(&self) -> Result<Option<Value>> {
        let map = self.site.cx.read(&self.site.children, &key(self.spec["config"].as_str().ok_or("no config")?))?;
        Ok(map.map(|map| map.parse::<Value>().unwrap()["data"]["image"].take()))
    }
}

/// Starts a controller that manages Deployments, Services and Secrets, and may read ConfigMaps.
pub(super) fn start_declared(
    factory: &Factory,
    reconcile: impl Fn(&Declared) -> Result<End> + Send + Sync + 'static,
) -> RunningController {
    let [sites, deployments, services, secrets, maps] =
        [SITES, DEPLOYMENTS, SERVICES, SECRETS, MAPS].map(|it| factory.informer_of::<DynamicObject>(it));
    let controller = Controller::new(sites).field_manager("sites").reads(&maps);
    let reconciler =
        controller.manages(&deployments).manages(&services).manages(&secrets).reconcile(move |object, cx| {
            let site = Site { json: object.parse()?, object, cx, children: maps.lister() };
            reconcile(&Declared { spec: site.json["spec"].clone(), site })
        });
    reconciler.owns_status().start()
}

pub(super) fn declared(
    reconcile: impl Fn(&Declared) -> Result<End> + Clone + Send + Sync + 'static,
) -> Explorer<Factory> {
    Explorer::new(move |factory| Ok(start_declared(factory, reconcile.clone()))).manifest(CRD)
}

pub(super) fn object(resource: Resource, name: &str, mut body: Value) -> Value {
    body["apiVersion"] = resource.api_version().to_string().into();
    body["kind"] = resource.kind.to_string().into();
    body["metadata"]["name"] = name.into();
    body
}

pub(super) fn web(image: &Value) -> Value {
    object(DEPLOYMENTS, "a", deployment(image))
}

pub(super) fn service() -> Value {
    object(SERVICES, "a", json!({"spec": {"selector": {"app": "a"}, "ports": [{"port": 80}]}}))
}

pub(super) fn spec(spec: Value) -> Step {
    Box::new(move |cluster| cluster.apply(&object(SITES, "a", json!({"spec": spec})).to_string()))
}

pub(super) fn config(name: &str, image: &str) -> String {
    object(MAPS, name, json!({"data": {"image": image}})).to_string()
}

pub(super) fn put_config(name: &str, image: &str) -> Step {
    let map = config(name, image);
    Box::new(move |cluster| cluster.apply(&map))
}

/// Acts as the Deployment controller.
pub(super) fn replicas_ready(count: u32) -> Step {
    Box::new(move |cluster| {
        let generation = cluster.get("deployments", "a")?.unwrap_or_default()["metadata"]["generation"].take();
        let status = json!({
            "observedGeneration": generation, "replicas": 1, "updatedReplicas": 1, "readyReplicas": count,
            "availableReplicas": count,
        });
        cluster.patch("deployments", "a", &json!({"status": status}))
    })
}
