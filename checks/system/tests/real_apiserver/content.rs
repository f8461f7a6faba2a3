//! The server serves different content under one uid and resource version: after a new default, and in another API version.

use crate::harness::{Cluster, PATIENCE, cluster, eventually};
use crate::sync::DEFINITIONS;
use informer_blocking::caching::{ListStrategy, SavedError};
use informer_blocking::{Client, DynamicObject, Factory, InformerSpec, Lister, Obj, Object, Resource};
use serde_json::{Value, json};

const NAMESPACE: &str = "content";
const GADGETS: Resource = Resource::namespaced("content.example.com", "v1", "gadgets", "Gadget");

/// The transform turns off the comparison of decoded objects, so only the content hash can keep a cached object.
fn spec(resource: &Resource, strategy: ListStrategy) -> InformerSpec<DynamicObject> {
    InformerSpec::of(resource.clone()).namespace(NAMESPACE).strategy(strategy).transform(Ok).schema("content")
}

fn preloaded(resource: &Resource, file: &str) -> Result<InformerSpec<DynamicObject>, SavedError> {
    let spec = spec(resource, ListStrategy::Paged);
    let saved = spec.read_saved(file.lines(), |json| DynamicObject::decode(json.as_bytes(), resource))?;
    Ok(spec.preloaded(saved))
}

struct Run {
    _factory: Factory,
    lister: Lister<DynamicObject>,
    /// The state after the first list.
    file: String,
    /// The names of the preloaded objects that the first list left alone.
    kept: Vec<String>,
}

impl Run {
    fn sync(cluster: &Cluster, spec: InformerSpec<DynamicObject>) -> Self {
        let factory = Factory::new(Client::connect(cluster.config("admin")).unwrap());
        let informer = factory.informer_with(spec);
        let lister = informer.lister().namespace(NAMESPACE);
        let before = lister.list();
        factory.start();
        factory.synced(PATIENCE).unwrap();
        let file = informer
            .saved()
            .unwrap()
            .lines(|object| Ok(object.json().into()))
            .map(|line| line.unwrap() + "\n")
            .collect();
        let kept = before
            .iter()
            .filter(|old| Obj::ptr_eq(old, &lister.get(&old.key()).unwrap()))
            .map(|old| old.key().name().to_string())
            .collect();
        Run { _factory: factory, lister, file, kept }
    }

    fn spec_of(&self, name: &str) -> Value {
        self.lister.named(name).unwrap().parse::<Value>().unwrap()["spec"].take()
    }
}

fn definition(color: &Value) -> String {
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "gadgets.content.example.com"},
        "spec": {
            "group": "content.example.com", "scope": "Namespaced", "names": {"plural": "gadgets", "kind": "Gadget"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {
                "type": "object", "properties": {"spec": {"type": "object", "properties": {"color": color}}},
            }}}],
        },
    })
    .to_string()
}

#[test]
#[ignore = "needs a real API server"]
fn new_default_reaches_the_cache_by_relist_and_after_preload() {
    let cluster = cluster();
    let admin = cluster.admin();
    let path = GADGETS.path(Some(&cluster.namespace(NAMESPACE)));
    admin.must("POST", DEFINITIONS, &definition(&json!({"type": "string"})));
    for (name, spec) in [("unset", json!({})), ("set", json!({"color": "<grün> & \"red\""}))] {
        let gadget =
            json!({"apiVersion": GADGETS.api_version(), "kind": "Gadget", "metadata": {"name": name}, "spec": spec});
        eventually("gadgets are served", || {
            let response = admin.ask("POST", &path, &gadget.to_string());
            if response.status == 201 { Ok(()) } else { Err(response.body) }
        });
    }
    let running = Run::sync(&cluster, spec(&GADGETS, cluster.newest_strategy()));
    let [unset, set] = ["unset", "set"].map(|name| running.lister.named(name).unwrap());

    // The server replaces the resource's watch cache, so the informer's version expires and it lists again.
    let target = format!("{DEFINITIONS}/gadgets.content.example.com");
    admin.must("PATCH", &target, &definition(&json!({"type": "string", "default": "blue"})));
    eventually("the default is cached", || {
        let spec = running.spec_of("unset");
        if spec["color"] == "blue" { Ok(()) } else { Err(spec.to_string()) }
    });
    assert_eq!(running.lister.named("unset").unwrap().version(), unset.version());
    assert!(Obj::ptr_eq(&running.lister.named("set").unwrap(), &set));

    let restarted = Run::sync(&cluster, preloaded(&GADGETS, &running.file).unwrap());
    assert_eq!(restarted.spec_of("unset")["color"], "blue");
    assert_eq!(restarted.kept, ["set"]);
    admin.must("DELETE", &target, "");
}

#[test]
#[ignore = "needs a real API server"]
fn state_saved_in_another_api_version_is_never_served_after_sync() {
    let cluster = cluster();
    let [v1, v2] = ["v1", "v2"].map(|version| {
        Resource::namespaced("autoscaling", version, "horizontalpodautoscalers", "HorizontalPodAutoscaler")
    });
    let hpa = json!({"metadata": {"name": "a", "annotations": {"note": "<grün> &"}}, "spec": {
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "a"},
        "maxReplicas": 3, "targetCPUUtilizationPercentage": 50,
    }});
    cluster.admin().must("POST", &v1.path(Some(&cluster.namespace(NAMESPACE))), &hpa.to_string());
    let file = Run::sync(&cluster, spec(&v1, cluster.newest_strategy())).file;
    assert_eq!(Run::sync(&cluster, preloaded(&v1, &file).unwrap()).kept, ["a"], "a list item hashes like its event");
    assert!(matches!(preloaded(&v2, &file), Err(SavedError::Other { .. })));

    // Release 0.1.0 wrote neither field. Such a file opens, and the first list replaces its objects.
    let old_file = file.replace("\"origin\"", "\"ignored\"").replace("\"contentHash\"", "\"ignored\"");
    let upgraded = Run::sync(&cluster, preloaded(&v2, &old_file).unwrap());
    assert_eq!(upgraded.spec_of("a")["metrics"][0]["resource"]["target"]["averageUtilization"], 50);
}
