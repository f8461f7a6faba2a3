//! The spelling of a number changes nothing. `checks/arbitrary-precision` runs these tests again with that
//! feature of serde_json, under which a `Value` keeps the spelling.

use informer_runtime::__private::{ManifestOptions, crds, manifests};
use informer_testkit::{Cluster, Fault};
use informer_tokio::prelude::*;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Go writes the first, and serde_json the second.
const SPELLINGS: [&str; 4] = ["0.000005", "5e-6", "5e-06", "0.0000050"];

/// The parent, whose status has a required field.
#[derive(Deserialize, Serialize)]
struct Sampler {
    metadata: Metadata,
    spec: Spec,
    status: Option<Fields>,
}

#[derive(Deserialize, Serialize)]
struct Spec {
    rate: f64,
    settings: Value,
}

#[derive(Default, Deserialize, Serialize)]
struct Fields {
    rate: f64,
}

/// The child, whose spec is the parent's `settings`.
#[derive(Deserialize, Serialize)]
struct Agent {
    metadata: Metadata,
    spec: Value,
    status: Option<ParentStatus>,
}

impl_object!(Sampler, Resource::namespaced("example.com", "v1", "samplers", "Sampler"));
impl_object!(Agent, Resource::namespaced("example.com", "v1", "agents", "Agent"));

fn crd<T: Object>(properties: Value) -> Value {
    let Resource { plural, kind, .. } = T::resource();
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": properties}});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{plural}.example.com")},
        "spec": {
            "group": "example.com", "scope": "Namespaced", "names": {"kind": *kind, "plural": *plural},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
        },
    })
}

fn operator() -> Operator {
    let any = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let rate = json!({"type": "number", "minimum": -1, "default": 0.25});
    let spec = json!({"type": "object", "properties": {"rate": rate, "settings": any}});
    let status = json!({"type": "object", "properties": {"rate": {"type": "number"}}});
    Operator::new("samplers", "1")
        .crd(crd::<Sampler>(json!({"spec": spec, "status": status})))
        .crd(crd::<Agent>(json!({"spec": any})))
        .controller(|samplers: Controller<Sampler>| {
            samplers.manages_kind::<Agent>().reconcile(reconcile).may_prune::<Agent>()
        })
}

async fn reconcile(sampler: Obj<Sampler>, cx: Context<Sampler>) -> Result<End, ReconcileError> {
    let child = Child::new(agent(&sampler.spec.settings));
    let is_shared = sampler.spec.settings["shared"] == true;
    cx.apply_child(&sampler, if is_shared { child.shared().keep() } else { child }).await?;
    cx.report(&sampler, |status: &mut Fields| status.rate = sampler.spec.rate)?;
    Ok(End::complete())
}

fn agent(spec: &Value) -> Value {
    json!({"apiVersion": "example.com/v1", "kind": "Agent", "metadata": {"name": "a", "namespace": "web"}, "spec": spec})
}

/// Stores the text as it is, which a fixture would not.
fn put<T: Object>(cluster: &Cluster, json: &str) {
    cluster.apply("{apiVersion: v1, kind: Namespace, metadata: {name: web}}").unwrap();
    cluster.server(|server| server.put(&T::resource(), json)).unwrap();
}

fn put_sampler(cluster: &Cluster, members: &str) {
    let metadata = json!({"name": "a", "namespace": "web", "uid": "u"});
    put::<Sampler>(
        cluster,
        &format!(r#"{{"apiVersion":"example.com/v1","kind":"Sampler","metadata":{metadata},{members}}}"#),
    );
}

fn put_agent_as_go_would(cluster: &Cluster, agent: &Value) {
    let json = agent.to_string();
    assert!(json.contains(":5e-6"), "{json}");
    put::<Agent>(cluster, &json.replace(":5e-6", ":0.000005"));
}

fn get(cluster: &Cluster, resource: &str) -> Value {
    cluster.get(resource, "web/a").unwrap().unwrap()
}

async fn settle(cluster: &Cluster, factory: &Factory) {
    assert_eq!(cluster.idle(factory).await.unwrap().problems, [""; 0]);
}

#[test]
fn crds_and_manifests_print_numbers() {
    let printed = crds(&operator()).unwrap();
    assert!(printed.contains(" minimum: -1\n") && printed.contains(" default: 0.25\n"), "{printed}");

    let options = ManifestOptions { image: Some("i".into()), namespace: Some("ops".into()), ..Default::default() };
    let printed = manifests(&operator(), &options).unwrap();
    assert!(printed.contains(" replicas: 2\n") && !printed.contains("serde_json"), "{printed}");
}

#[tokio::test]
async fn parent_with_a_float_and_an_incomplete_status_becomes_ready() {
    for rate in SPELLINGS.into_iter().chain(["100000000000000000000"]) {
        let cluster = Cluster::simulated().unwrap();
        let running = cluster.run(&operator()).unwrap();
        put_sampler(&cluster, &format!(r#""spec":{{"rate":{rate},"settings":{{}}}},"status":{{"conditions":[]}}"#));
        settle(&cluster, running.factory()).await;

        let status = get(&cluster, "samplers")["status"].take();
        assert_eq!(status["conditions"][0]["status"], "True", "{rate}: {status}");
        assert_eq!(status["rate"].as_f64(), rate.parse().ok());
        running.stop_async().await.unwrap();
    }
}

/// The hash is stored, and another one would write every child again after an upgrade.
#[tokio::test]
async fn child_hash_is_that_of_earlier_releases() {
    for rate in SPELLINGS {
        let cluster = Cluster::simulated().unwrap();
        let running = cluster.run(&operator()).unwrap();
        let numbers = format!("[{rate},0.5,-3,2.0,-0,9007199254740993,100000000000000000000]");
        put_sampler(&cluster, &format!(r#""spec":{{"rate":1,"settings":{{"numbers":{numbers}}}}}"#));
        settle(&cluster, running.factory()).await;

        let marker = &get(&cluster, "agents")["metadata"]["annotations"]["informer-child"];
        assert_eq!(marker, "1 u fb3ab95f05f0871a prune samplers", "{rate}");
        running.stop_async().await.unwrap();
    }
}

#[tokio::test]
async fn shared_field_in_another_spelling_is_not_applied_again() {
    let cluster = Cluster::simulated().unwrap();
    let running = cluster.run(&operator()).unwrap();
    cluster.apply(&agent(&json!({"theirs": 1})).to_string()).unwrap();
    put_sampler(&cluster, r#""spec":{"rate":1,"settings":{"shared":true,"rate":5e-6}}"#);
    settle(&cluster, running.factory()).await;
    running.stop_async().await.unwrap();

    put_agent_as_go_would(&cluster, &get(&cluster, "agents"));
    cluster.inject(Fault::fail(500).method("PATCH").resource("agents"));
    let running = cluster.run(&operator()).unwrap();
    settle(&cluster, running.factory()).await;
    assert_eq!(cluster.pending_faults(), 1);
    running.stop_async().await.unwrap();
}

#[tokio::test]
async fn patch_with_the_same_numbers_keeps_the_generation() {
    let cluster = Cluster::simulated().unwrap();
    cluster.apply(&crd::<Agent>(json!({"spec": {"x-kubernetes-preserve-unknown-fields": true}})).to_string()).unwrap();
    put_agent_as_go_would(&cluster, &agent(&json!({"rate": 5e-6, "size": 2})));
    let stored = get(&cluster, "agents");

    let agents = Client::connect(cluster.config()).unwrap().api::<Agent>();
    for spec in [json!({"size": 2.0}), json!({"rate": 5e-6})] {
        agents.merge_patch(&Key::new("web", "a"), &json!({"spec": spec})).await.unwrap();
        assert_eq!(get(&cluster, "agents")["metadata"]["generation"], stored["metadata"]["generation"], "{spec}");
    }
    assert_eq!(stored["spec"], json!({"rate": 5e-6, "size": 2}));
}

#[test]
fn our_types_serialize_numbers_in_other_formats() {
    let json =
        br#"{"metadata":{"name":"a","later":1,"managedFields":[{"later":0.5}]},"spec":{},"status":{"later":-2}}"#;
    let typed = Agent::decode(json, &Agent::resource()).unwrap();
    let dynamic = DynamicObject::decode(json, &Agent::resource()).unwrap();
    for yaml in [serde_saphyr::to_string(&typed).unwrap(), serde_saphyr::to_string(&dynamic).unwrap()] {
        assert!(["later: 1\n", "later: 0.5\n", "later: -2\n"].iter().all(|line| yaml.contains(line)), "{yaml}");
    }
    assert_eq!(typed.metadata.managed_fields.unwrap().json(), r#"[{"later":0.5}]"#);
}
