//! One projection has one value, by every route on both servers.

use informer_blocking::Compact;
use informer_blocking::caching::ListStrategy;
use informer_blocking::monitoring::Observed;
use informer_blocking::objects::ForeignProtobuf;
use informer_blocking::prelude::*;
use informer_testkit::Cluster;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Event, Pod, ResourceQuota};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::{Arc, mpsc};

on_both_servers!(
    every_shape_has_one_value_by_every_route,
    omitted_fields_are_zero_by_every_route,
    preloaded_projection_gains_a_new_field_without_an_update
);

const OBJECTS: &str = "
apiVersion: v1
kind: Pod
metadata: {name: a}
spec:
  nodeName: node-1
  containers: [{name: main, image: web, resources: {requests: {cpu: 2, memory: 1024Mi}}}]
status:
  podIP: 10.1.2.3
  conditions: [{type: Ready, status: 'False'}, {type: PodScheduled, status: 'True', lastProbeTime: '2026-01-01T00:00:00Z'}]
  containerStatuses: [{name: main, state: {terminated: {exitCode: 137}}}]
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: a}, addressType: IPv4}
---
{apiVersion: v1, kind: Event, metadata: {name: a}, involvedObject: {namespace: default, name: a}}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: a}
spec:
  hard: {cpu: 0.5, memory: 1.5Gi, pods: 1000, requests.cpu: 1u, limits.cpu: 2000m, requests.memory: '10e5', limits.memory: 0.5Ki,
    requests.storage: '1.125', services: '1E3', secrets: '+03Ki', configmaps: '+8Ki', resourcequotas: '1.500k',
    ephemeral-storage: '0.125', requests.ephemeral-storage: '1.000125', limits.ephemeral-storage: '1.000'}
";

/// Defines types with serde's traits and camelCase names.
macro_rules! shapes {
    ($($item:item)*) => {$(
        #[derive(Deserialize, Serialize)]
        #[serde(rename_all = "camelCase")]
        $item
    )*};
}

shapes! {
    struct Typed { api_version: String, kind: Option<String>, metadata: Metadata, spec: Spec, status: Status }
    struct Spec { #[serde(alias = "nodeName")] node: Option<String>, containers: Vec<Container> }
    struct Container { resources: Resources }
    struct Resources { #[serde(default)] requests: BTreeMap<Name, String> }
    #[derive(PartialEq, Eq, PartialOrd, Ord)]
    struct Name(String);
    struct Status { #[serde(default)] conditions: Vec<Probed>, #[serde(default)] container_statuses: Vec<ContainerStatus> }
    struct Probed { #[serde(default)] last_probe_time: String }
    struct ContainerStatus { state: State }
    #[serde(rename_all_fields = "camelCase")]
    enum State { Running {}, Terminated { exit_code: i32, #[serde(default)] started_at: String } }

    struct Slice { #[serde(default)] endpoints: Vec<Empty>, ports: Option<Vec<Empty>> }
    struct Empty {}
    struct Times { #[serde(default)] last_timestamp: String, #[serde(default = "never")] event_time: String, first_timestamp: Option<String> }
    struct Flattened { #[serde(flatten)] times: Times, kind: String }
    struct Quota { spec: Value }

    struct Zeros { spec: ZeroSpec }
    struct ZeroSpec {
        host_network: bool,
        #[serde(alias = "hostname")] host: String,
        node_selector: BTreeMap<String, String>,
        subdomain: Option<String>,
        #[serde(default = "never")] priority_class_name: String,
        containers: Vec<ZeroContainer>,
    }
    struct ZeroContainer { args: Vec<String>, #[serde(flatten)] terminal: Terminal }
    struct Terminal { tty: bool }

    struct Counted { status: Counts }
    struct Counts { ready_replicas: i32 }

    struct WithAddress { status: Address }
    struct Address { #[serde(rename = "podIP")] pod_ip: Option<String> }
}
projection!(Typed of Pod, Metadata);
projection!(Slice, EndpointSlice::resource(), without metadata);
projection!(Times of Event, without metadata);
projection!(Flattened of Event, without metadata);
projection!(Quota of ResourceQuota, without metadata);
projection!(Zeros of Pod, without metadata);
projection!(Counted of Deployment, without metadata);
projection!(WithAddress of Pod, without metadata);

fn never() -> String {
    "never".into()
}

fn spec<P: Object>() -> InformerSpec<P> {
    InformerSpec::new().namespace("default")
}

/// Keeps all bytes of any kind, with one informer type for all of them.
fn compact<P: Object>() -> InformerSpec<Compact<ForeignProtobuf<Empty>>> {
    InformerSpec::of(P::resource()).namespace("default")
}

/// Checks the value without its metadata, and that no route warns.
fn check_routes<P: Object + Serialize>(cluster: &Cluster, expected: Value) {
    let check = |route: &str, object: &P| {
        let mut value = json!(object);
        value.as_object_mut().unwrap().remove("metadata");
        assert_eq!(value, expected, "{route}");
    };
    let key = Key::new("default", "a");
    let client = Client::connect(cluster.config()).unwrap();
    let api = client.api::<P>();
    check("get", &api.get(&key).unwrap());
    check("list", &api.list("default", &ListOptions::default()).unwrap().items[0]);

    for (route, informer) in [("compact", compact::<P>()), ("json-compact", compact::<P>().json_only())] {
        let factory = Factory::new(client.clone());
        let informer = factory.informer_with(informer);
        factory.start();
        factory.synced(Duration::from_secs(60)).unwrap();
        check(route, &informer.lister().get(&key).unwrap().read().unwrap());
    }

    let paged = || spec().strategy(ListStrategy::Paged);
    let specs = [
        ("stream", spec()),
        ("pages", paged()),
        ("json-stream", spec().json_only()),
        ("json-pages", paged().json_only()),
    ];
    for (route, informer) in specs {
        let (sender, warnings) = mpsc::channel();
        let observer = move |observed: &Observed<'_>| {
            if matches!(observed, Observed::Ignored(_)) {
                _ = sender.send(observed.to_string());
            }
        };
        let factory = Factory::with_options(client.clone(), FactoryOptions::observed(Arc::new(observer)));
        let informer: Informer<P> = factory.informer_with(informer.schema("routes"));
        let (sender, delivered) = mpsc::channel();
        informer.handle(move |event| _ = sender.send(event.object().clone()));
        factory.start();
        factory.synced(Duration::from_secs(60)).unwrap();
        let listed = informer.lister().get(&key).unwrap_or_else(|| panic!("{route}: {}", factory.health()));
        check(route, &listed);
        let label = format!("{route}-{}", listed.version());
        check("patch", &api.merge_patch(&key, &json!({"metadata": {"labels": {"route": label}}})).unwrap());
        let updated = std::iter::from_fn(|| delivered.recv_timeout(Duration::from_secs(60)).ok())
            .find(|object| object.key() == key && object.version() != listed.version());
        check("watch", &updated.unwrap());

        let saved = informer.saved().unwrap();
        let lines = Vec::from_iter(saved.lines(|object| Ok(serde_json::to_string(object)?)).map(Result::unwrap));
        let read = spec::<P>()
            .schema("routes")
            .read_saved(lines.iter().map(String::as_str), |json| Ok(serde_json::from_str(json)?));
        check("saved", read.unwrap().objects().iter().find(|object| object.key() == key).unwrap());
        assert_eq!(warnings.try_recv().ok(), None);
    }
}

fn every_shape_has_one_value_by_every_route(cluster: Cluster) {
    cluster.apply(OBJECTS).unwrap();
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "spec": {"node": "node-1", "containers": [{"resources": {"requests": {"cpu": "2", "memory": "1Gi"}}}]},
        "status": {
            "conditions": [{"lastProbeTime": ""}, {"lastProbeTime": "2026-01-01T00:00:00Z"}],
            "containerStatuses": [{"state": {"terminated": {"exitCode": 137, "startedAt": ""}}}],
        },
    });
    assert!(Typed::protobuf_schema(&Typed::resource()).is_some());
    check_routes::<Typed>(&cluster, pod);
    check_routes::<Slice>(&cluster, json!({"endpoints": [], "ports": null}));
    let mut times = json!({"lastTimestamp": "", "eventTime": "never", "firstTimestamp": null});
    check_routes::<Times>(&cluster, times.clone());
    times["kind"] = "Event".into();
    check_routes::<Flattened>(&cluster, times);
    let hard = json!({
        "cpu": "500m", "memory": "1536Mi", "pods": "1k", "requests.cpu": "1m", "limits.cpu": "2",
        "requests.memory": "1e6", "limits.memory": "512",
        "requests.storage": "1.125", "services": "1E3", "secrets": "+03Ki", "configmaps": "8Ki", "resourcequotas": "1.500k",
        "ephemeral-storage": "125m", "requests.ephemeral-storage": "1001m", "limits.ephemeral-storage": "1",
    });
    check_routes::<Quota>(&cluster, json!({"spec": {"hard": hard}}));
}

const ZEROS: &str = "
apiVersion: v1
kind: Pod
metadata: {name: a}
spec: {containers: [{name: a, image: web}, {name: b, image: web, args: [x], tty: true}, {name: c, image: web}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: a}
spec:
  selector: {matchLabels: {app: a}}
  template: {metadata: {labels: {app: a}}, spec: {containers: [{name: a, image: web}]}}
";

fn omitted_fields_are_zero_by_every_route(cluster: Cluster) {
    cluster.apply(ZEROS).unwrap();
    let plain = json!({"args": [], "tty": false});
    let pod = json!({"spec": {
        "hostNetwork": false, "host": "", "nodeSelector": {}, "subdomain": null, "priorityClassName": "never",
        "containers": [plain, {"args": ["x"], "tty": true}, plain],
    }});
    check_routes::<Zeros>(&cluster, pod);

    assert!(Counted::protobuf_schema(&Counted::resource()).is_some());
    let factory: Factory = cluster.factory().unwrap();
    let deployments = factory.informer_with(spec::<Counted>()).lister();
    let key = Key::new("default", "a");
    for count in [1, 0] {
        let status = json!({"status": {"replicas": 1, "readyReplicas": count}});
        factory.client().api::<Deployment>().merge_patch_status(&key, &status).unwrap();
        cluster.wait_idle(&factory).unwrap();
        assert_eq!(deployments.get(&key).unwrap().status.ready_replicas, count);
    }
    check_routes::<Counted>(&cluster, json!({"status": {"readyReplicas": 0}}));
}

fn preloaded_projection_gains_a_new_field_without_an_update(cluster: Cluster) {
    cluster.apply(OBJECTS).unwrap();
    let plain: fn() -> InformerSpec<WithAddress> = || spec().schema("pods-1");
    for (spec, expected) in [(plain, Some("10.1.2.3")), (|| spec().transform(Ok).schema("pods-1"), None)] {
        let first_run: Factory = cluster.factory().unwrap();
        let pods = first_run.informer_with(spec());
        cluster.wait_idle(&first_run).unwrap();
        // As a release without the field would have saved it.
        let lines = Vec::from_iter(pods.saved().unwrap().lines(|_| Ok(r#"{"status":{}}"#.into())).map(Result::unwrap));
        let saved = spec().read_saved(lines.iter().map(String::as_str), |json| Ok(serde_json::from_str(json)?));

        let factory: Factory = cluster.factory().unwrap();
        let pods = factory.informer_with(spec().preloaded(saved.unwrap()));
        let by_address = pods.index("address", |pod| pod.status.pod_ip.clone());
        let (sender, delivered) = mpsc::channel();
        pods.handle(move |event| _ = sender.send(event.object().status.pod_ip.clone()));
        cluster.wait_idle(&factory).unwrap();
        assert_eq!(Vec::from_iter(delivered.try_iter()), [expected.map(String::from)]);
        assert_eq!(by_address.count("10.1.2.3"), usize::from(expected.is_some()));
    }
}
