//! Protobuf gives the same objects as JSON, in every storage form.

use crate::harness::{Cluster, PATIENCE, cluster, eventually};
use crate::sync::DEFINITIONS;
use informer_blocking::caching::{InformerDefaults, ListStrategy};
use informer_blocking::objects::{DecodeError, LossyObjectMeta};
use informer_blocking::{
    Client, Compact, Controller, DynamicObject, Factory, FactoryOptions, InformerSpec, Key, Lister, MetadataOnly,
    Object, Outcome, Resource,
};
use informer_core::object::{Schema, controller_reference};
use k8s_openapi::api::core::v1::{Pod, Secret};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Everything that the server sent. It rejects JSON, so a silent fallback fails the test.
#[derive(Deserialize)]
struct Whole<const METADATA_ONLY: bool>(Value, LossyObjectMeta);

impl<const METADATA_ONLY: bool> Object for Whole<METADATA_ONLY> {
    type Meta = LossyObjectMeta;

    fn resource() -> Resource {
        Secret::resource()
    }

    fn metadata(&self) -> &LossyObjectMeta {
        &self.1
    }

    fn is_metadata_only() -> bool {
        METADATA_ONLY
    }

    fn decode(_: &[u8], _: &Resource) -> Result<Self, DecodeError> {
        Err(DecodeError::new("the server sent JSON"))
    }

    fn protobuf_schema(resource: &Resource) -> Option<Schema> {
        Schema::find(&resource.api_version(), &resource.kind)
    }

    fn decode_protobuf(bytes: &[u8], schema: Schema, _: &Resource) -> Result<Self, DecodeError> {
        Ok(Whole(schema.deserialize(bytes).unwrap(), LossyObjectMeta::default()))
    }
}

fn factory(cluster: &Cluster, defaults: InformerDefaults) -> Factory {
    Factory::with_options(
        Client::connect(cluster.config("admin")).unwrap(),
        FactoryOptions::default().with_defaults(defaults),
    )
}

fn sync(factory: &Factory) {
    factory.start();
    factory.synced(PATIENCE).unwrap();
}

fn pod_spec() -> Value {
    json!({
        "automountServiceAccountToken": false, "terminationGracePeriodSeconds": 0, "nodeSelector": {}, "affinity": {},
        "tolerations": [{"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": -1}],
        "volumes": [{"name": "a", "emptyDir": {}}, {"name": "b", "projected": {"sources": []}}, {"name": "c", "configMap": {"name": "c"}}],
        "containers": [{
            "name": "a", "image": "a", "args": ["", "<grün> &\u{2028}"], "securityContext": {"runAsUser": 0},
            "env": [{"name": "A", "value": ""}, {"name": "B", "valueFrom": {"resourceFieldRef": {"resource": "limits.cpu"}}}],
            "resources": {"limits": {"cpu": "0.5", "memory": "1e3"}, "requests": {"cpu": 0}},
            "livenessProbe": {"grpc": {"port": 1}}, "readinessProbe": {"httpGet": {"port": "http"}},
        }],
    })
}

/// Objects with zero, empty and absent values, by resource name.
fn sparse_objects() -> Value {
    let selector = json!({"matchLabels": {"a": ""}});
    let template = json!({"metadata": {"labels": {"a": ""}}, "spec": pod_spec()});
    let job = json!({"template": {"spec": {"restartPolicy": "Never", "containers": [{"name": "a", "image": "a"}]}}});
    json!({
        "pods": {"spec": pod_spec()},
        "secrets": {"data": {"empty": "", "binary": "/wD+", "null": null}},
        // Large enough for the server to compress the list.
        "configmaps": {"data": {"empty": "", "large": "x".repeat(200_000)}, "binaryData": {}, "immutable": false},
        "services": {"spec": {"ports": [{"port": 80}]}},
        "events": {"involvedObject": {"namespace": "protobuf"}, "firstTimestamp": "1969-07-20T20:17:40Z"},
        "resourcequotas": {"spec": {"hard": {"pods": "10"}}},
        "limitranges": {"spec": {"limits": []}},
        "persistentvolumeclaims": {"spec": {"accessModes": ["ReadWriteOnce"], "storageClassName": "", "resources": {"requests": {"storage": "1Gi"}}}},
        "deployments": {"spec": {"replicas": 0, "selector": selector, "template": template, "strategy": {"rollingUpdate": {"maxSurge": 0}}}},
        "daemonsets": {"spec": {"selector": selector, "template": template}},
        "statefulsets": {"spec": {"selector": selector, "template": template}},
        "controllerrevisions": {"revision": 0, "data": {"a": [1.5, null, {}]}},
        "cronjobs": {"spec": {"schedule": "* * * * *", "jobTemplate": {"spec": job}}},
        "horizontalpodautoscalers": {"spec": {"scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "a"}, "maxReplicas": 1}},
        "leases": {"spec": {"holderIdentity": "", "renewTime": "2026-01-01T00:00:00.000100Z"}},
        "endpointslices": {"addressType": "IPv4", "endpoints": [], "ports": []},
        "networkpolicies": {"spec": {"podSelector": {}, "ingress": [{}, {"from": [{"namespaceSelector": {}}]}], "egress": []}},
        "poddisruptionbudgets": {"spec": {"selector": {}, "minAvailable": 0}},
        "ingresses": {"spec": {"rules": [{"host": "example.com"}]}},
        "roles": {"rules": []},
        "nodes": {},
        "csinodes": {"spec": {"drivers": []}},
    })
}

fn by_key<T>(lister: &Lister<T>, value: impl Fn(&T) -> Value) -> BTreeMap<String, Value> {
    lister.list().iter().map(|object| (object.key().to_string(), value(object))).collect()
}

/// Older servers send an unset `creationTimestamp`, as in a Pod template, as null in JSON.
fn without_null_timestamps(object: Value) -> Value {
    let text =
        object.to_string().replace(r#""creationTimestamp":null,"#, "").replace(r#""creationTimestamp":null"#, "");
    serde_json::from_str(&text).unwrap()
}

#[test]
#[ignore = "needs a real API server"]
fn sparse_objects_of_all_kinds_equal_their_json() {
    let cluster = cluster();
    let admin = cluster.admin();
    let namespace = cluster.namespace("protobuf");
    let factories = [ListStrategy::Paged, cluster.newest_strategy()]
        .map(|strategy| factory(&cluster, InformerDefaults::new().strategy(strategy)));
    let discovery = factories[0].client().discover().unwrap();
    let mut created = Vec::new();
    for (name, object) in sparse_objects().as_object_mut().unwrap() {
        let path = discovery.resolve(name).unwrap().resource.path(Some(&namespace));
        object["metadata"] = json!({"name": "sparse", "labels": {}});
        admin.must("POST", &path, &object.to_string());
        created.push(path + "/sparse");
    }
    let resources = discovery.preferred().filter(|found| found.supports("watch")).map(|found| &found.resource);
    let resources: Vec<_> = resources.filter(|resource| Whole::<false>::protobuf_schema(resource).is_some()).collect();
    assert!(resources.len() > if cluster.minor_version() >= 36 { 50 } else { 40 });
    for factory in &factories {
        for &resource in &resources {
            // Other tests leave many objects in their namespaces.
            let protobuf =
                factory.informer_with(InformerSpec::<Whole<false>>::of(resource.clone()).namespace(&namespace));
            let json = factory.informer_with(InformerSpec::<DynamicObject>::of(resource.clone()).namespace(&namespace));
            sync(factory);
            eventually(&resource.plural, || {
                let protobuf = by_key(&protobuf.lister(), |whole| whole.0.clone());
                let json = by_key(&json.lister(), |object| without_null_timestamps(json!(object)));
                if protobuf == json { Ok(()) } else { Err(format!("\n{}\n{}", json!(protobuf), json!(json))) }
            });
        }
        let reduced = factory.informer_with(InformerSpec::<Whole<true>>::new().namespace(&namespace));
        sync(factory);
        assert_eq!(reduced.lister().get(&Key::new(&namespace, "sparse")).unwrap().0.get("data"), None);
    }
    created.iter().for_each(|path| drop(admin.must("DELETE", path, "")));

    let forbidden = Factory::new(Client::connect(cluster.config("nobody")).unwrap());
    let secrets = forbidden.informer::<Whole<false>>();
    forbidden.start();
    let failure = eventually("a failure", || secrets.last_failure().ok_or_else(String::new)).to_string();
    assert!(failure.contains("secrets is forbidden: User") && !failure.contains("Status"), "{failure}");
}

#[test]
#[ignore = "needs a real API server"]
fn compact_pods_work_with_indexes_controllers_and_saved_state() {
    let cluster = cluster();
    let admin = cluster.admin();
    let namespace = cluster.namespace("compact");
    let path = Pod::resource().path(Some(&namespace));
    let key = Key::new(&namespace, "a");
    let spec = || InformerSpec::<Compact<Pod>>::new().namespace(&namespace).without_managed_fields().schema("pods");
    let first = factory(&cluster, InformerDefaults::new().namespace(&namespace));
    let typed = first.informer::<Pod>();
    let compact = first.informer_with(spec());
    assert!(
        first.try_informer(spec().json_only()).is_err()
            && first.try_informer(InformerSpec::<Compact<Pod>>::new().schema("pods")).is_err()
    );
    let by_phase = compact.index("phase", |pod| pod.unpack().status?.phase);
    let (sender, reconciled) = std::sync::mpsc::channel();
    let _controller = Controller::new(compact.clone()).start(move |key, cx| {
        _ = sender.send(cx.get(&key).map(|pod| pod.unpack()));
        Ok(Outcome::done())
    });
    sync(&first);

    admin.must(
        "POST",
        &path,
        &json!({"metadata": {"name": "a", "labels": {"app": "shop"}}, "spec": pod_spec()}).to_string(),
    );
    let mut expected =
        Pod::decode(admin.ask("GET", &format!("{path}/a"), "").body.as_bytes(), &Pod::resource()).unwrap();
    assert_eq!(*eventually("the Pod", || typed.lister().get(&key).ok_or_else(String::new)), expected);
    assert!(expected.metadata.managed_fields.take().is_some());
    assert_eq!(reconciled.recv_timeout(PATIENCE).unwrap().unwrap(), expected);
    assert_eq!((by_phase.count("Pending"), compact.lister().matching(&"app=shop".parse().unwrap()).len()), (1, 1));

    let lines: Vec<_> =
        compact.saved().unwrap().lines(|pod| Ok(serde_json::to_string(pod)?)).map(Result::unwrap).collect();
    for (defaults, expected_updates) in [(InformerDefaults::new(), 0), (InformerDefaults::new().json_only(), 1)] {
        let next = factory(&cluster, defaults.strategy(ListStrategy::Paged));
        let saved =
            spec().read_saved(lines.iter().map(String::as_str), |json| Ok(serde_json::from_str(json)?)).unwrap();
        let preloaded = next.informer_with(spec().preloaded(saved));
        let (sender, events) = std::sync::mpsc::channel();
        preloaded.handle(move |event| _ = sender.send(event.to_string()));
        sync(&next);
        _ = preloaded.save(PATIENCE).unwrap(); // waits for the handler
        // The first list decodes the Pod again. That is an update only if the encoding has changed.
        let updates = events.try_iter().filter(|event| event.starts_with("updated")).count();
        assert_eq!((updates, &preloaded.lister().get(&key).unwrap().unpack()), (expected_updates, &expected));
    }
    let next = factory(&cluster, InformerDefaults::new());
    let whole = InformerSpec::<Compact<Pod>>::new().namespace(&namespace).schema("pods");
    let saved = whole.read_saved(lines.iter().map(String::as_str), |json| Ok(serde_json::from_str(json)?)).unwrap();
    let lister = next.informer_with(whole.preloaded(saved)).lister();
    sync(&next);
    assert!(lister.get(&key).unwrap().unpack().metadata.managed_fields.is_some(), "the saved Pod lacks them");
    admin.must("DELETE", &format!("{path}/a"), "");
    while reconciled.recv_timeout(PATIENCE).unwrap().is_some() {}
}

#[test]
#[ignore = "needs a real API server"]
fn custom_resources_work_compact_and_metadata_only() {
    let cluster = cluster();
    let admin = cluster.admin();
    let parts = Resource::cluster("forms.example.com", "v1", "parts", "Part");
    let definition = json!({"metadata": {"name": "parts.forms.example.com"}, "spec": {
        "group": parts.group, "scope": "Cluster", "names": {"plural": "parts", "kind": "Part"},
        "versions": [{"name": "v1", "served": true, "storage": true,
            "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}}],
    }});
    admin.must("POST", DEFINITIONS, &definition.to_string());
    let create = |name: &str| {
        let part = json!({"apiVersion": parts.api_version(), "kind": "Part", "metadata": {"name": name}, "size": 3});
        eventually("parts are served", || {
            let response = admin.ask("POST", &parts.path(None), &part.to_string());
            if response.status == 201 { Ok(response.json()) } else { Err(response.body) }
        })
    };
    let mut expected = vec![create("first")];
    for defaults in [InformerDefaults::new(), InformerDefaults::new().json_only()] {
        for strategy in [ListStrategy::Paged, cluster.newest_strategy()] {
            let factory = factory(&cluster, defaults.clone().strategy(strategy));
            let metadata = factory.informer_of::<MetadataOnly<DynamicObject>>(parts.clone()).lister();
            let without_kind = "parts.v1.forms.example.com".parse().unwrap();
            let without_kind = factory.informer_of::<MetadataOnly<DynamicObject>>(without_kind).lister();
            let compact = factory.informer_of::<Compact<DynamicObject>>(parts.clone()).lister();
            let namespaces = factory.informer_of::<MetadataOnly<DynamicObject>>("namespaces".parse().unwrap()).lister();
            sync(&factory);
            assert!(namespaces.named("default").is_some());
            assert_eq!(controller_reference(&metadata.named("first").unwrap()).unwrap().kind, "Part");
            let error = controller_reference(&without_kind.list()[0]).unwrap_err();
            assert!(error.to_string().starts_with("the owner has no kind"), "{error}");
            expected.push(create(&format!("part-{}", expected.len())));
            for part in &expected {
                let name = part["metadata"]["name"].as_str().unwrap();
                let (metadata, compact) =
                    eventually(name, || metadata.named(name).zip(compact.named(name)).ok_or_else(String::new));
                assert_eq!((&json!(metadata.metadata), &json!(compact)), (&part["metadata"], part));
            }
        }
    }
    admin.must("DELETE", &format!("{DEFINITIONS}/parts.forms.example.com"), "");
}
