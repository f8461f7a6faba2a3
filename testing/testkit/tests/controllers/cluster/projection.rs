//! A `projection!` reads like its kind, and no write through it erases a field.

use informer_blocking::caching::InformerDefaults;
use informer_blocking::monitoring::Observed;
use informer_blocking::prelude::*;
use informer_blocking::requests::PatchType;
use informer_testkit::Cluster;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Pod, Secret};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::sync::{Arc, mpsc};

on_both_servers!(projection_is_read_and_never_erases_a_field, projected_parent_keeps_its_other_fields);

#[derive(Debug, Deserialize, Serialize)]
struct SecretType {
    metadata: LossyObjectMeta,
    r#type: String,
}
projection!(SecretType of Secret);

const SECRET: &str =
    "{apiVersion: v1, kind: Secret, metadata: {name: a, labels: {app: x}}, type: own, data: {k: dg==}}";

fn secret_types() -> InformerSpec<SecretType> {
    InformerSpec::new().namespace("default")
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, Error>, patch: &str) {
    let error = result.unwrap_err();
    let message = error.to_string();
    assert!(error.is_not_sent() && message.contains("SecretType is a projection"), "{message}");
    assert!(message.contains(&format!("use {patch} ")), "{message}");
}

fn projection_is_read_and_never_erases_a_field(cluster: Cluster) {
    cluster.apply(SECRET).unwrap();
    let key = Key::new("default", "a");
    let factory: Factory = cluster.factory().unwrap();
    let secret_types = || secret_types().schema("secrets");
    let secrets = factory.informer_with(secret_types());
    let by_type = secrets.index("type", |secret| secret.r#type.clone());
    cluster.wait_idle(&factory).unwrap();
    assert_eq!(by_type.count("own"), 1);
    assert_eq!(secrets.lister().matching(&"app=x".parse().unwrap()).len(), 1);

    let saved = secrets.saved().unwrap();
    let lines = Vec::from_iter(saved.lines(|secret| Ok(serde_json::to_string(secret)?)).map(Result::unwrap));
    let saved = secret_types().read_saved(lines.iter().map(String::as_str), |json| Ok(serde_json::from_str(json)?));
    let next_run: Factory = cluster.factory().unwrap();
    let cached = next_run.informer_with(secret_types().preloaded(saved.unwrap())).lister().get(&key).unwrap();
    assert_eq!(cached.r#type, "own");

    let whole = factory.client().api::<Secret>().field_manager("test");
    assert_eq!(json!(whole.update(&key, &cached).unwrap())["data"]["k"], "dg==");
    assert_refused(whole.apply(&key, &cached), "merge_patch");
    assert_refused(whole.merge_patch(&key, &cached), "merge_patch");
    assert_refused(whole.patch_subresource::<Value>(&key, "resize", PatchType::Merge, &cached), "patch_subresource");

    let api = factory.client().api::<SecretType>();
    let mut read = api.get(&key).unwrap();
    read.metadata.finalizers.push("example.com/added".into());
    assert_eq!(api.list("default", &ListOptions::default()).unwrap().items[0].r#type, "own");
    assert_refused(api.update(&key, &json!(read)), "merge_patch");
    assert_eq!(api.update(&key, &read).unwrap().metadata.finalizers, ["example.com/added"]);

    api.merge_patch(&key, &json!({"metadata": {"labels": {"app": "y"}}})).unwrap();
    let stored = json!(whole.update(&key, &whole.get(&key).unwrap()).unwrap());
    assert_eq!(stored["metadata"]["labels"]["app"], "y");
    assert_eq!(stored["data"]["k"], "dg==");
}

const WIDGETS: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  names: {plural: widgets, kind: Widget}
  scope: Namespaced
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: example.com/v1
kind: Widget
metadata: {name: a, finalizers: [example.com/other]}
spec: {text: kept}
status: {count: 7, conditions: [{type: Other, status: 'True'}]}
";

#[derive(Default, Deserialize, Serialize)]
struct Fields {
    count: u32,
    note: String,
}

/// Runs an operator whose parent is the projection `P` of a Widget. Returns the result of its report, and the status.
fn reconcile_as<P: Object + Serialize>(cluster: &Cluster) -> (Result<(), Error>, Value) {
    let (sender, results) = mpsc::channel();
    let operator = Operator::new("test", "1").without_leader_election().controller(move |widgets: Controller<P>| {
        let sender = sender.clone();
        widgets
            .manages_kind::<SecretType>()
            .reconcile(move |widget, cx| {
                _ = sender.send(cx.report(&widget, |fields: &mut Fields| fields.note = "seen".into()));
                cx.apply_child(&widget, json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "child"}}))?;
                Ok(End::complete())
            })
            .owns_status()
    });
    let running = cluster.run(&operator).unwrap();
    // This also fails for a request that the printed permissions would not allow.
    cluster.wait_idle(running.factory()).unwrap();
    running.stop().unwrap();

    let mut widget = cluster.get("widgets", "a").unwrap().unwrap();
    assert_eq!(widget["spec"]["text"], "kept");
    assert_eq!(widget["metadata"]["finalizers"][0], "example.com/other");
    assert_eq!(widget["status"]["count"], 7);
    assert_eq!([0, 1].map(|at| &widget["status"]["conditions"][at]["type"]), ["Other", "Ready"]);
    (results.try_recv().unwrap(), widget["status"].take())
}

fn projected_parent_keeps_its_other_fields(cluster: Cluster) {
    #[derive(Deserialize, Serialize)]
    struct WithoutStatus {
        metadata: LossyObjectMeta,
    }
    projection!(WithoutStatus of crate::types::Widget);
    #[derive(Deserialize, Serialize)]
    struct WithStatus {
        metadata: Metadata,
        status: Option<ParentStatus<Fields>>,
    }
    projection!(WithStatus of crate::types::Widget, Metadata);

    cluster.apply(WIDGETS).unwrap();
    let (report, status) = reconcile_as::<WithoutStatus>(&cluster);
    assert!(report.unwrap_err().to_string().contains("merge_patch_status"));
    assert_eq!(status["note"], Value::Null);
    let child = cluster.get("secrets", "child").unwrap().unwrap();
    assert_eq!(child["metadata"]["ownerReferences"][0]["kind"], "Widget");

    let (report, status) = reconcile_as::<WithStatus>(&cluster);
    report.unwrap();
    assert_eq!(status["note"], "seen");
}

#[test]
fn projection_is_refused_as_a_child() {
    let cluster = Cluster::simulated().unwrap();
    cluster.apply(SECRET).unwrap();
    let factory: Factory = cluster.factory().unwrap();
    let (sender, results) = mpsc::channel();
    let secrets = Controller::new(factory.informer_with(secret_types()));
    let reconciler = secrets.field_manager("test").manages_kind::<SecretType>().reconcile(move |secret, cx| {
        _ = sender.send(cx.apply_child(&secret, &*secret).map(drop));
        Ok(End::complete())
    });
    reconciler.start();
    cluster.wait_idle(&factory).unwrap();
    let message = results.try_recv().unwrap().unwrap_err().to_string();
    assert!(message.contains("SecretType is a projection") && message.contains("merge_patch"), "{message}");
}

#[test]
#[allow(dead_code, reason = "only the names of the fields matter")]
fn unknown_fields_of_a_projection_get_one_warning() {
    #[derive(Deserialize)]
    struct Misspelled {
        spec: Spec,
        colour: Option<String>,
    }
    #[derive(Deserialize)]
    struct Spec {
        replicas: i32,
        #[serde(rename = "minReadySecs")]
        min_ready: Option<i32>,
    }
    projection!(Misspelled of Deployment, without metadata);

    let (sender, warnings) = mpsc::channel();
    let observer = move |observed: &Observed<'_>| _ = sender.send(observed.to_string());
    let cluster = Cluster::simulated().unwrap();
    let client = Client::connect(cluster.config()).unwrap();
    let factory = Factory::with_options(client, FactoryOptions::observed(Arc::new(observer)));
    factory.informer_with(secret_types());
    factory.informer::<Misspelled>();
    factory.informer::<Misspelled>();
    let warnings = Vec::from_iter(warnings.try_iter());
    let fields = ": colour, spec.minReadySecs (did you mean minReadySeconds?). ";
    assert!(matches!(&warnings[..], [only] if only.contains(fields)), "{warnings:?}");
}

#[test]
#[allow(dead_code, reason = "only the names of the fields matter")]
fn field_that_cannot_work_fails_the_request() {
    #[derive(Deserialize)]
    struct Wrong {
        spec: Spec,
        status: Status,
    }
    #[derive(Deserialize)]
    struct Spec {
        node_name: Option<String>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Status {
        pod_ip: Option<String>,
        start_time: String,
    }
    projection!(Wrong of Pod, without metadata);

    let cluster = Cluster::simulated().unwrap();
    let factory: Factory = cluster.factory().unwrap();
    for _ in 0..2 {
        let message = factory.try_informer(InformerSpec::<Wrong>::new()).unwrap_err().to_string();
        let misspelled = "the server writes spec.node_name as nodeName, status.podIp as podIP; add #[serde(rename_all";
        assert!(message.contains(misspelled) && message.contains("status.startTime can be unset"), "{message}");
    }
    // A JSON transform can add any field.
    let rewriting = InformerDefaults::new().transform(|_| {});
    factory.try_informer(InformerSpec::<Wrong>::new().with_defaults(&rewriting)).unwrap();
}

#[test]
fn aliased_skipped_and_doubly_spelled_fields_are_accepted() {
    #[derive(Deserialize, Serialize)]
    struct Healthy {
        spec: Spec,
    }
    #[derive(Deserialize, Serialize)]
    struct Spec {
        #[serde(alias = "nodeName")]
        node_name: Option<String>,
        #[serde(rename = "hostNetwork", alias = "host_network")]
        host_network: bool,
        #[serde(skip_deserializing)]
        scheduler_name: u8,
        #[serde(rename = "hostname")]
        current: Option<String>,
        host_name: Option<String>,
    }
    projection!(Healthy of Pod, without metadata);

    let cluster = Cluster::simulated().unwrap();
    let spec = "{nodeName: node, hostname: host, containers: [{name: app, image: app}]}";
    cluster.apply(&format!("{{apiVersion: v1, kind: Pod, metadata: {{name: a}}, spec: {spec}}}")).unwrap();
    let factory: Factory = cluster.factory().unwrap();
    let pods = factory.informer::<Healthy>().lister();
    cluster.wait_idle(&factory).unwrap();
    assert_eq!(
        json!(pods.get(&Key::new("default", "a")).unwrap().spec),
        json!({"node_name": "node", "hostNetwork": false, "scheduler_name": 0, "hostname": "host", "host_name": null})
    );
}
