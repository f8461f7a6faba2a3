//! Shared fields whose plain apply the server refuses.

use super::*;
use k8s_openapi::api::core::v1::Pod;
use test_support::http::Endpoint;

/// The kind of another operator, with objects on which the databases of the same names share fields.
struct Engines {
    site: Site,
    owner: Endpoint,
    group: String,
    /// The required fields of the spec.
    required: &'static [&'static str],
}

impl Engines {
    fn new(namespace: &str) -> Self {
        Engines::requiring(namespace, &[])
    }

    fn requiring(namespace: &str, required: &'static [&'static str]) -> Self {
        let site = Site::live(namespace);
        let owner = Endpoint(Config::from_kubeconfig(site.cluster.kubeconfig().unwrap(), None).unwrap());
        let engines = Engines { site, owner, group: format!("{namespace}.example.com"), required };
        engines.serve(&["v1", "v1beta1"]);
        engines
    }

    fn serve(&self, versions: &[&str]) {
        let labels = json!({"type": "object", "additionalProperties": {"type": "string"}});
        let pool = json!({"type": "object", "required": ["name"], "properties": {"name": {"type": "string"}, "labels": labels}});
        let pools = json!({"type": "array", "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"], "items": pool});
        let size = json!({"type": "integer", "minimum": 0, "x-kubernetes-validations": [{"rule": "self < 10"}]});
        let fields = json!({"podLabels": labels, "pools": pools, "size": size});
        let spec = json!({"type": "object", "properties": fields, "required": self.required});
        let schema = json!({"type": "object", "properties": {"spec": spec}});
        let version = |name: &&str| json!({"name": name, "served": true, "storage": *name == "v1", "schema": {"openAPIV3Schema": schema}});
        let mut crd = claims::engine_crd();
        crd["metadata"]["name"] = format!("engines.{}", self.group).into();
        crd["spec"]["group"] = self.group.as_str().into();
        crd["spec"]["versions"] = versions.iter().map(version).collect();
        self.site.put(crd);
    }

    fn run(&self, version: &str) -> RunningOperator<Factory> {
        let resource = Resource::dynamic(&self.group, version, "engines", "Engine", true);
        self.site.run(&self.site.operator().controller(move |dbs: Controller<Db>| {
            let engines = dbs.related(InformerSpec::<DynamicObject>::of(resource.clone()));
            let version = resource.api_version();
            let reconciler = dbs.manages(&engines).reconcile(move |db, cx| {
                let fields = engine(&version, db.spec["on"].as_str().unwrap_or(db.key().name()), &db.spec["share"]);
                let child = engine(&version, db.key().name(), &db.spec["own"]);
                async move {
                    if child["spec"].is_object() {
                        cx.apply_child(&db, Child::new(child)).await?;
                    }
                    if fields["spec"].is_object() {
                        cx.apply_child(&db, Child::new(fields).shared()).await?;
                    }
                    Ok(End::complete())
                }
            });
            reconciler
                .may_prune_resource(resource.clone())
                .finalizer("example.com/fields", |_, _| async { Ok(End::complete()) })
        }))
    }

    fn path(&self, name: &str) -> String {
        format!("/apis/{}/v1/namespaces/{}/engines/{name}?fieldManager=owner", self.group, self.site.namespace)
    }

    /// True if the server accepts this apply of the owner's.
    fn applies(&self, name: &str, spec: Value) -> bool {
        let body = engine(&format!("{}/v1", self.group), name, &spec);
        self.owner.ask("APPLY", &self.path(name), &body.to_string()).status < 300
    }

    /// Returns the engine's spec once its database has shared these fields.
    fn share(&self, name: &str, fields: Value) -> Value {
        self.site.create(name, json!({"share": fields}));
        self.site.await_ready(name, "True Ready");
        self.owner.must("GET", &self.path(name), "")["spec"].take()
    }
}

fn engine(version: &str, name: &str, spec: &Value) -> Value {
    json!({"apiVersion": version, "kind": "Engine", "metadata": {"name": name}, "spec": spec})
}

#[test]
#[ignore = "needs a live cluster"]
fn shared_entry_migrates_before_or_after_the_crd_drops_its_version() {
    for (namespace, is_early) in [("migrating-early", true), ("migrating-late", false)] {
        let engines = Engines::new(namespace);
        let labels = json!({"podLabels": {"ours": "1"}});
        let running = engines.run("v1beta1");
        for name in ["stays", "withdrawn"] {
            until("the engine", || engines.applies(name, json!({"size": 1})));
            engines.share(name, labels.clone());
        }
        running.stop().unwrap();
        engines.site.edit("withdrawn", json!({"share": null}));
        if !is_early {
            engines.serve(&["v1"]);
            until("the owner's applies to fail", || !engines.applies("stays", json!({"size": 1})));
        }

        let _running = engines.run("v1");
        for name in ["stays", "withdrawn"] {
            until("the migration", || !engines.owner.ask("GET", &engines.path(name), "").body.contains("v1beta1"));
            assert!(engines.applies(name, json!({"size": 2})));
        }
        assert_eq!(engines.share("stays", labels), json!({"size": 2, "podLabels": {"ours": "1"}}));
        for name in ["stays", "withdrawn"] {
            assert_eq!(engines.share(name, json!(false)), json!({"size": 2}));
        }
    }
}

#[test]
#[ignore = "needs a live cluster"]
fn only_key_of_the_owners_empty_map_is_withdrawn() {
    let engines = Engines::new("emptied");
    let _running = engines.run("v1");
    until("the engine", || engines.applies("emptied", json!({"podLabels": {}})));
    for rest in [json!({"size": 1}), json!({"podLabels": {}}), json!(false)] {
        assert_eq!(engines.share("emptied", json!({"podLabels": {"k": "v"}}))["podLabels"]["k"], "v");
        assert_eq!(engines.share("emptied", rest)["podLabels"], json!({}));
    }
    let pool = |labels| json!({"pools": [{"name": "p", "labels": labels}]});
    assert!(engines.applies("emptied", pool(json!({}))));
    engines.share("emptied", pool(json!({"k": "v"})));
    assert_eq!(engines.share("emptied", json!({"pools": [{"name": "p"}]})), pool(json!({})));
    assert_eq!(engines.site.events("emptied"), [""; 0]);
}

#[test]
#[ignore = "needs a live cluster"]
fn only_key_of_the_owners_empty_map_stays_if_a_stated_field_is_invalid() {
    let engines = Engines::new("not-emptied");
    let _running = engines.run("v1");
    until("the engine", || engines.applies("kept", json!({"podLabels": {}})));
    let before = engines.share("kept", json!({"podLabels": {"k": "v"}}));
    for (size, cause) in [(-1, "greater than or equal to 0"), (10, "self < 10")] {
        engines.site.create("kept", json!({"share": {"size": size}}));
        engines.site.await_ready("kept", cause);
        assert_eq!(engines.owner.must("GET", &engines.path("kept"), "")["spec"], before);
    }
}

#[test]
#[ignore = "needs a live cluster"]
fn only_key_of_a_map_in_our_own_child_moves() {
    let engines = Engines::requiring("moved", &["size"]);
    let _running = engines.run("v1");
    engines.site.create("host", json!({"own": {"size": 1, "podLabels": {}}}));
    engines.site.await_ready("host", "True Ready");
    let pools = json!([{"name": "p", "labels": {"k": "v"}}]);
    for fields in [json!({"podLabels": {"k": "v"}}), json!({"pools": pools})] {
        engines.site.create("guest", json!({"on": "host", "share": fields}));
        engines.site.await_ready("guest", "True Ready");
    }
    let stored = engines.owner.must("GET", &engines.path("host"), "");
    assert_eq!(stored["spec"], json!({"size": 1, "podLabels": {}, "pools": pools}));
    assert!(!stored.to_string().contains("-repair"), "a dry run stores no field manager");
}

#[test]
#[ignore = "needs a live cluster"]
fn impossible_withdrawal_warns_and_lets_the_parent_go() {
    let site = Site::live("deadlines");
    let pod = |name: &str, spec| json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec});
    let _running = site.run(&site.operator().controller_with(
        || InformerSpec::<DynamicObject>::of(Pod::resource()),
        move |pods| {
            let members = pods.only(|pod| pod.metadata().annotation("out").is_none()).manages_kind::<Pod>();
            let reconciler = members.reconcile(move |parent, cx| async move {
                let mut deadline = pod(parent.key().name(), json!({"activeDeadlineSeconds": 600}));
                deadline["metadata"]["labels"] = json!({"limited": "yes"});
                if parent.metadata().annotation("unlimited").is_some() {
                    deadline["spec"].take();
                }
                cx.apply_child(&parent, Child::new(deadline).shared()).await?;
                Ok(End::complete())
            });
            reconciler.finalizer("example.com/deadline", |_, _| async { Ok(End::complete()) })
        },
    ));
    until("the default account", || site.get("serviceaccounts", "default").is_object());
    for name in ["pod-deleted", "pod-leaving", "pod-staying"] {
        site.put(placed(pod(name, json!({"containers": [{"name": "a", "image": "a"}]})), &site.namespace));
        until("the deadline", || site.get("pods", name)["spec"]["activeDeadlineSeconds"] == 600);
    }
    site.annotate("pods", "pod-staying", json!({"unlimited": ""}));
    until("the warning", || site.events("pod-staying").iter().any(|event| event.starts_with("FieldsAbandoned: ")));
    assert_eq!(site.get("pods", "pod-staying")["metadata"]["labels"], json!({"limited": "yes"}));
    site.cluster.delete("pods", &site.key("pod-deleted")).unwrap();
    site.annotate("pods", "pod-leaving", json!({"out": ""}));
    for name in ["pod-deleted", "pod-leaving"] {
        until("the finalizer to go", || site.get("pods", name)["metadata"]["finalizers"].is_null());
        assert!(
            site.events(name).iter().any(|event| event.starts_with("FieldsAbandoned: ")),
            "{:?}",
            site.events(name)
        );
        assert!(!site.get("pods", name).to_string().contains("informer-shared-"));
        assert!(site.get("pods", name)["metadata"]["labels"].is_null(), "the other fields are withdrawn");
    }
}
