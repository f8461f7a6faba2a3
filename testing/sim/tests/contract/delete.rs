//! Deletion and metadata validation. `checks/system/tests/real_apiserver/compare/deleting.rs` compares the same requests
//! with a real kube-apiserver; these tests check versions, times and events.

use crate::support::*;
use informer_core::object::Resource;
use informer_sim::{Config, HttpRequest, Options};
use proptest::prelude::*;
use serde_json::{Value, json};

const PODS: &str = "/api/v1/namespaces/n/pods";
const WIDGETS: &str = "/apis/example.com/v1/namespaces/n/widgets";
const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

fn with_finalizer(name: &str) -> String {
    format!(r#"{{"metadata":{{"name":"{name}","finalizers":["example.com/hold"]}}}}"#)
}

fn pod(name: &str, node: &str) -> String {
    format!(r#"{{"metadata":{{"name":"{name}"}},"spec":{{"nodeName":"{node}"}}}}"#)
}

/// `deletionTimestamp`, grace period, finalizers, version and generation.
fn deletion_fields(object: &Value) -> Value {
    let meta = &object["metadata"];
    json!([
        meta["deletionTimestamp"],
        meta["deletionGracePeriodSeconds"],
        meta["finalizers"],
        meta["resourceVersion"],
        meta["generation"]
    ])
}

#[test]
fn finalizers_delay_removal_until_the_last_is_removed() {
    let mut world = World::new(Config::default());
    world.send("POST", CM, r#"{"metadata":{"name":"a","finalizers":["example.com/x","example.com/y"]}}"#);
    let watch = world.watch("resourceVersion=2");
    world.advance(secs(61));
    let deleted = world.send("DELETE", &format!("{CM}/a"), "");
    const NOW: &str = "2026-01-01T00:01:01Z";
    assert_eq!(deleted.status, 200);
    assert_eq!(deletion_fields(&deleted.json()), json!([NOW, 0, ["example.com/x", "example.com/y"], "3", null]));
    world.advance(secs(61));
    let again = world.send("DELETE", &format!("{CM}/a"), "").json();
    assert_eq!(again, deleted.json(), "a second delete changes nothing");

    let one = world.send("PATCH", &format!("{CM}/a"), r#"{"metadata":{"finalizers":["example.com/y"]}}"#).json();
    assert_eq!(deletion_fields(&one), json!([NOW, 0, ["example.com/y"], "4", null]));
    // The write that removes the last finalizer gets its own content back, with the previous version.
    let patch = r#"{"metadata":{"finalizers":null,"labels":{"l":"m"}}}"#;
    let last = world.send("PATCH", &format!("{CM}/a"), patch).json();
    assert_eq!(deletion_fields(&last), json!([NOW, 0, null, "4", null]));
    assert_eq!(last["metadata"]["labels"]["l"], "m");
    assert_eq!(world.get(&format!("{CM}/a")).status, 404);

    let frames = world.response(watch).frames();
    assert_eq!(world.response(watch).events(), ["MODIFIED a@3", "MODIFIED a@4", "DELETED a@5"]);
    // The DELETED event has the last stored state.
    assert_eq!(deletion_fields(&frames[2]["object"]), json!([NOW, 0, ["example.com/y"], "5", null]));
    assert_eq!(frames[2]["object"]["metadata"]["labels"], Value::Null);
}

#[test]
fn marked_object_cannot_be_unmarked_or_gain_finalizers() {
    let mut world = World::new(Config::default());
    world.send("POST", CM, &with_finalizer("a"));
    let target = &format!("{CM}/a");
    let marked = world.send("DELETE", target, "").json();
    for clear in [r#"{"deletionTimestamp":null}"#, r#"{"deletionGracePeriodSeconds":null}"#] {
        let patch = format!(r#"{{"metadata":{clear}}}"#);
        assert_eq!(world.send("PATCH", target, &patch).json(), marked, "{clear}");
    }
    for (patch, field) in [
        (r#"{"finalizers":["example.com/hold","example.com/more"]}"#, "metadata.finalizers"),
        (r#"{"deletionGracePeriodSeconds":1}"#, "metadata.deletionGracePeriodSeconds"),
    ] {
        let rejected = world.send("PATCH", target, &format!(r#"{{"metadata":{patch}}}"#));
        assert_eq!((rejected.status, &rejected.json()["reason"]), (422, &"Invalid".into()), "{patch}");
        assert_eq!(rejected.json()["details"]["causes"][0]["field"], field);
    }
    let free = world.send("POST", CM, r#"{"metadata":{"name":"b","deletionTimestamp":"2020-01-01T00:00:00Z"}}"#);
    assert_eq!(
        deletion_fields(&free.json()),
        json!([null, null, null, "4", null]),
        "a create ignores deletionTimestamp"
    );
    let set_timestamp = r#"{"metadata":{"deletionTimestamp":"2020-01-01T00:00:00Z"}}"#;
    assert_eq!(
        world.send("PATCH", &format!("{CM}/b"), set_timestamp).error(),
        "422 Invalid ConfigMap \"b\" is invalid: metadata.deletionTimestamp: Invalid value: \"2020-01-01T00:00:00Z\": field \
         is immutable"
    );
    assert_eq!(
        world.send("POST", CM, &with_finalizer("a")).error(),
        "409 AlreadyExists object is being deleted: configmaps \"a\" already exists"
    );
}

#[test]
fn update_without_finalizers_completes_deletion() {
    let mut world = World::new(Config::default());
    world.send("POST", CM, &with_finalizer("a"));
    world.send("DELETE", &format!("{CM}/a"), "");
    assert_eq!(world.send("PUT", &format!("{CM}/a"), r#"{"metadata":{"name":"a"}}"#).status, 200);
    assert_eq!(world.get(&format!("{CM}/a")).status, 404);
}

#[test]
fn deletion_mark_increments_generation_once() {
    let mut world = World::new(Config::default());
    let widget =
        r#"{"apiVersion":"example.com/v1","kind":"Widget","metadata":{"name":"a","finalizers":["x"]},"spec":{"s":1}}"#;
    world.send("POST", WIDGETS, widget);
    let target = &format!("{WIDGETS}/a");
    assert_eq!(world.send("DELETE", target, "").json()["metadata"]["generation"], 2);
    assert_eq!(world.send("DELETE", target, "").json()["metadata"]["generation"], 2);
    assert_eq!(world.send("PATCH", target, r#"{"spec":{"s":2}}"#).json()["metadata"]["generation"], 3);
    // A status update of a custom resource cannot remove finalizers.
    let status =
        world.send("PATCH", &format!("{target}/status"), r#"{"metadata":{"finalizers":null},"status":{"s":1}}"#);
    assert_eq!(status.json()["metadata"]["finalizers"], json!(["x"]));
    let last = world.send("PATCH", target, r#"{"metadata":{"finalizers":null},"spec":{"s":3}}"#).json();
    assert_eq!(last["metadata"]["generation"], 4);
    assert_eq!(world.get(target).status, 404);
}

#[test]
fn propagation_policy_sets_garbage_collector_finalizers() {
    let mut world = World::new(Config::default());
    world.send("POST", CM, &with_finalizer("a"));
    let target = &format!("{CM}/a");
    for (options, status, finalizers) in [
        (r#"{"propagationPolicy":"Foreground"}"#, 200, json!(["example.com/hold", "foregroundDeletion"])),
        ("", 200, json!(["example.com/hold", "foregroundDeletion"])),
        (r#"{"propagationPolicy":"Orphan"}"#, 200, json!(["example.com/hold", "orphan"])),
        (r#"{"propagationPolicy":"Background"}"#, 200, json!(["example.com/hold"])),
        (r#"{"orphanDependents":true}"#, 200, json!(["example.com/hold", "orphan"])),
        (r#"{"orphanDependents":false}"#, 202, json!(["example.com/hold"])),
    ] {
        let response = world.send("DELETE", target, options);
        assert_eq!((response.status, &response.json()["metadata"]["finalizers"]), (status, &finalizers), "{options}");
    }
    // The garbage collector is off, so the test must remove the finalizer.
    world.send("POST", CM, r#"{"metadata":{"name":"b"}}"#);
    world.send("DELETE", &format!("{CM}/b?propagationPolicy=Foreground"), "");
    assert_eq!(world.get(&format!("{CM}/b")).json()["metadata"]["finalizers"], json!(["foregroundDeletion"]));
    world.send("PATCH", &format!("{CM}/b"), r#"{"metadata":{"finalizers":[]}}"#);
    assert_eq!(world.get(&format!("{CM}/b")).status, 404);
}

#[test]
fn job_deletion_orphans_by_default() {
    let mut world = World::new(Config::default());
    let jobs = Resource::namespaced("batch", "v1", "jobs", "Job");
    world.server.register(jobs, Options { custom: false, status_subresource: true });
    let target = "/apis/batch/v1/namespaces/n/jobs";
    world.send("POST", target, r#"{"metadata":{"name":"a"},"spec":{}}"#);
    let marked = world.send("DELETE", &format!("{target}/a"), "").json();
    assert_eq!(marked["metadata"]["finalizers"], json!(["orphan"]));
    let gone = world.send("DELETE", &format!("{target}/a"), r#"{"propagationPolicy":"Background"}"#).json();
    assert_eq!((&gone["kind"], &gone["status"]), (&"Status".into(), &"Success".into()));
}

#[test]
fn invalid_delete_options_are_rejected_before_lookup() {
    let mut world = World::with_five();
    for (query, body, error) in [
        (
            "",
            r#"{"propagationPolicy":"Never"}"#,
            "422 Invalid DeleteOptions.meta.k8s.io \"\" is invalid: propagationPolicy: Unsupported value: \"Never\": \
             supported values: \"Foreground\", \"Background\", \"Orphan\", \"nil\"",
        ),
        (
            "",
            r#"{"propagationPolicy":"Orphan","orphanDependents":true}"#,
            "422 Invalid DeleteOptions.meta.k8s.io \"\" is invalid: propagationPolicy: Invalid value: \"Orphan\": \
             orphanDependents and deletionPropagation cannot be both set",
        ),
        (
            "?dryRun=Some",
            "",
            "422 Invalid DeleteOptions.meta.k8s.io \"\" is invalid: dryRun: Unsupported value: [\"Some\"]: supported values: \
             \"All\"",
        ),
        ("", r#"{"kind":"Foo"}"#, "400 BadRequest no kind \"Foo\" is registered for version \"v1\""),
        ("?gracePeriodSeconds=soon", "", "400 BadRequest strconv.ParseInt: parsing \"soon\": invalid syntax"),
    ] {
        for name in ["a", "nobody"] {
            assert_eq!(world.send("DELETE", &format!("{CM}/{name}{query}"), body).error(), error);
        }
    }
    for body in ["[]", "{", r#"{"gracePeriodSeconds":"x"}"#, r#"{"preconditions":7}"#] {
        assert_eq!(world.send("DELETE", &format!("{CM}/a"), body).status, 400, "{body}");
    }
    assert_eq!(world.server.count(&configmaps()), 5);
}

#[test]
fn dry_run_writes_nothing() {
    let mut world = World::with_five();
    for (method, target, body) in [
        ("POST", CM.to_owned(), r#"{"metadata":{"name":"x"}}"#),
        ("PUT", format!("{CM}/a"), r#"{"metadata":{"name":"a"}}"#),
        ("PATCH", format!("{CM}/a"), r#"{"data":{"k":"v"}}"#),
        ("DELETE", CM.to_owned(), ""),
        ("DELETE", format!("{CM}/a"), r#"{"dryRun":["All"]}"#),
    ] {
        let response = world.send(method, &format!("{target}?dryRun=All"), body);
        assert_eq!(response.status, if method == "POST" { 201 } else { 200 }, "{method}: {}", response.text());
    }
    assert_eq!(world.server.version(), 6);
}

#[test]
fn grace_period_applies_only_to_scheduled_pods() {
    let mut world = World::new(Config::default());
    let watch = world.open(HttpRequest::get(&format!("{PODS}?watch=1&resourceVersion=1")));
    world.send("POST", PODS, &pod("free", ""));
    let gone = world.send("DELETE", &format!("{PODS}/free"), "").json();
    assert_eq!(deletion_fields(&gone), json!(["2026-01-01T00:00:00Z", 0, null, "4", 2]));
    assert_eq!(world.response(watch).events(), ["ADDED free@2", "MODIFIED free@3", "DELETED free@4"]);

    world.send("POST", PODS, &pod("busy", "n1"));
    let target = &format!("{PODS}/busy");
    let mut delete = |body: &str| deletion_fields(&world.send("DELETE", target, body).json());
    let marked = json!(["2026-01-01T00:00:30Z", 30, null, "6", 2]);
    assert_eq!(delete(""), marked);
    assert_eq!(delete(""), marked);
    assert_eq!(delete(r#"{"gracePeriodSeconds":31}"#), marked, "it may only be shortened");
    assert_eq!(delete(r#"{"gracePeriodSeconds":20}"#), json!(["2026-01-01T00:00:20Z", 20, null, "7", 2]));
    world.advance(secs(15));
    // The grace period counts from the first request, and never ends in the past.
    let mut delete = |body: &str| deletion_fields(&world.send("DELETE", target, body).json());
    assert_eq!(delete(r#"{"gracePeriodSeconds":10}"#), json!(["2026-01-01T00:00:15Z", 1, null, "8", 2]));
    // The kubelet sends this when the Pod has stopped.
    assert_eq!(delete(r#"{"gracePeriodSeconds":0}"#), json!(["2026-01-01T00:00:15Z", 0, null, "10", 2]));
    assert_eq!(world.get(target).status, 404);
}

#[test]
fn pod_deletion_waits_for_grace_period_and_finalizers() {
    let mut world = World::new(Config::default());
    let body = r#"{"metadata":{"name":"p","finalizers":["example.com/hold"]},"spec":{"nodeName":"n1","terminationGracePeriodSeconds":7}}"#;
    world.send("POST", PODS, body);
    let target = &format!("{PODS}/p");
    assert_eq!(world.send("DELETE", target, "").json()["metadata"]["deletionGracePeriodSeconds"], 7);
    // The grace period still applies after the finalizer is removed.
    world.send("PATCH", target, r#"{"metadata":{"finalizers":null}}"#);
    assert_eq!(world.get(target).status, 200);
    world.send("DELETE", &format!("{target}?gracePeriodSeconds=0"), "");
    assert_eq!(world.get(target).status, 404);

    world.send("POST", PODS, body);
    world.send("DELETE", target, r#"{"gracePeriodSeconds":0}"#);
    assert_eq!(world.get(target).json()["metadata"]["finalizers"], json!(["example.com/hold"]));
    // A status update of a built-in type also writes its metadata.
    world.send("PATCH", &format!("{target}/status"), r#"{"metadata":{"finalizers":null}}"#);
    assert_eq!(world.get(target).status, 404);
}

#[test]
fn finished_pod_has_no_grace_period() {
    let mut world = World::new(Config::default());
    world.send("POST", PODS, &pod("p", "n1"));
    world.send("PATCH", &format!("{PODS}/p/status"), r#"{"status":{"phase":"Succeeded"}}"#);
    world.send("DELETE", &format!("{PODS}/p"), "");
    assert_eq!(world.get(&format!("{PODS}/p")).status, 404);
}

#[test]
fn delete_collection_respects_finalizers_and_preconditions() {
    let mut world = World::with_five();
    world.send("PATCH", &format!("{CM}/b"), r#"{"metadata":{"finalizers":["example.com/hold"]}}"#);
    assert_eq!(world.send("DELETE", CM, "").names(), ["a", "b", "c", "d", "e"]);
    assert_eq!(world.get(CM).names(), ["b"]);
    let uid = r#"{"preconditions":{"uid":"other"}}"#;
    assert_eq!(world.send("DELETE", CM, uid).status, 409);
}

#[test]
fn direct_delete_respects_finalizers_but_not_grace_periods() {
    let mut world = World::new(Config::default());
    let key = |name: &str| format!("n/{name}").parse().unwrap();
    let json = r#"{"metadata":{"name":"a","namespace":"n","finalizers":["example.com/hold"]}}"#;
    world.server.put(&configmaps(), json).unwrap();
    assert_eq!(world.server.delete(&configmaps(), &key("a")), Some(3));
    assert!(world.server.get(&configmaps(), &key("a")).unwrap().json().contains("deletionTimestamp"));
    let more = json.replace("hold", "more");
    assert_eq!(world.server.put(&configmaps(), &more).unwrap_err().code(), 422);
    // Removing the last finalizer returns the version of the deletion.
    assert_eq!(world.server.put(&configmaps(), r#"{"metadata":{"name":"a","namespace":"n"}}"#), Ok(4));
    assert!(world.server.get(&configmaps(), &key("a")).is_none());
    world.server.put(&pods(), r#"{"metadata":{"name":"p","namespace":"n"},"spec":{"nodeName":"n1"}}"#).unwrap();
    assert_eq!(world.server.delete(&pods(), &key("p")), Some(6));
    assert!(world.server.get(&pods(), &key("p")).is_none());
}

#[test]
fn crd_deletion_waits_for_its_objects_and_finalizers() {
    let mut world = World::new(Config::default());
    let definition = r#"{"metadata":{"name":"gadgets.example.com","finalizers":["example.com/hold"]},"spec":{"group":"example.com",
        "scope":"Namespaced","names":{"plural":"gadgets","kind":"Gadget"},"versions":[{"name":"v1","served":true,"storage":true,
        "schema":{"openAPIV3Schema":{"type":"object","x-kubernetes-preserve-unknown-fields":true}}}]}}"#;
    let gadgets = "/apis/example.com/v1/namespaces/n/gadgets";
    let gadget = |name: &str, rest: &str| {
        format!(r#"{{"apiVersion":"example.com/v1","kind":"Gadget","metadata":{{"name":"{name}"{rest}}}}}"#)
    };
    world.send("POST", CRDS, definition);
    world.send("POST", gadgets, &gadget("free", ""));
    world.send("POST", gadgets, &gadget("held", r#","finalizers":["example.com/hold"]"#));
    let target = &format!("{CRDS}/gadgets.example.com");
    let terminating = |object: &Value| object["status"]["conditions"][2]["status"].clone();

    const CLEANUP: &str = "customresourcecleanup.apiextensions.k8s.io";
    let marked = world.send("DELETE", target, "").json();
    assert_eq!(marked["metadata"]["finalizers"], json!(["example.com/hold", CLEANUP]));
    assert_eq!(terminating(&marked), "True");
    assert_eq!(world.get(gadgets).names(), ["held"]);
    assert_eq!(
        world.send("POST", gadgets, &gadget("new", "")).error(),
        "403 Forbidden gadgets.example.com \"new\" is forbidden: create not allowed while custom resource definition is \
         terminating"
    );
    world.send("PATCH", &format!("{gadgets}/held"), r#"{"metadata":{"finalizers":null}}"#);
    let cleaned = world.get(target).json();
    assert_eq!(
        (&cleaned["metadata"]["finalizers"], terminating(&cleaned)),
        (&json!(["example.com/hold"]), "False".into())
    );
    // The resource is served until the CRD is removed.
    let watch = world.open(HttpRequest::get(&format!("{gadgets}?watch=1&resourceVersion={}", world.server.version())));
    assert_eq!(world.send("POST", gadgets, &gadget("late", "")).status, 201);
    world.send("PATCH", target, r#"{"metadata":{"finalizers":null}}"#);
    assert_eq!(world.get(target).status, 404);
    assert_eq!(world.get(gadgets).text(), "404 page not found\n");
    assert!(world.response(watch).ended);
    let kinds: Vec<String> =
        world.response(watch).events().iter().map(|event| event.split('@').next().unwrap().to_owned()).collect();
    assert_eq!(kinds, ["ADDED late", "DELETED late"]);
}

#[test]
fn invalid_metadata_is_rejected_with_its_field() {
    let mut world = World::new(Config::default());
    let long = "v".repeat(64);
    for (metadata, fields) in [
        (r#""labels":{"a b":"1"}"#, &["metadata.labels"][..]),
        (r#""labels":{"a b":"c d"}"#, &["metadata.labels", "metadata.labels"]),
        (&*format!(r#""labels":{{"a":"{long}"}}"#), &["metadata.labels"]),
        (r#""annotations":{"Ex.com/A":"any thing"}"#, &[]),
        (r#""annotations":{"a b":"x"}"#, &["metadata.annotations"]),
        (&*format!(r#""annotations":{{"a":"{}"}}"#, "x".repeat(256 * 1024)), &["metadata.annotations"]),
        (&*format!(r#""annotations":{{"a":"{}"}}"#, "x".repeat(256 * 1024 - 1)), &[]),
        (r#""finalizers":["example.com/hold","plain"]"#, &["metadata.finalizers[1]"]),
        (r#""ownerReferences":[{"apiVersion":"v1","kind":"A","name":"a"}]"#, &["metadata.ownerReferences.uid"]),
    ] {
        let response = world.send("POST", CM, &format!(r#"{{"metadata":{{"name":"a",{metadata}}}}}"#));
        let status = response.json();
        let causes = status["details"]["causes"].as_array().cloned().unwrap_or_default();
        let have: Vec<&str> = causes.iter().map(|cause| cause["field"].as_str().unwrap()).collect();
        assert_eq!(have, fields, "{}", &metadata[..metadata.len().min(80)]);
        if fields.is_empty() {
            assert_eq!(response.status, 201);
            world.send("DELETE", &format!("{CM}/a"), "");
        } else {
            assert_eq!((response.status, &status["reason"]), (422, &"Invalid".into()));
        }
    }
    // Updates are validated too, and a rejected one is not stored.
    world.send("POST", CM, r#"{"metadata":{"name":"a"}}"#);
    let version = world.server.version();
    assert_eq!(world.send("PATCH", &format!("{CM}/a"), r#"{"metadata":{"labels":{"a b":"1"}}}"#).status, 422);
    assert_eq!(world.send("PUT", &format!("{CM}/a"), r#"{"metadata":{"name":"a","labels":{"a":"/"}}}"#).status, 422);
    assert_eq!(world.server.version(), version);
}

#[test]
fn a_generated_name_has_63_bytes_at_most() {
    let mut world = World::new(Config::default());
    let body = format!(r#"{{"metadata":{{"generateName":"{}-"}}}}"#, "g".repeat(100));
    let name = world.send("POST", CM, &body).json()["metadata"]["name"].as_str().unwrap().to_owned();
    assert!(name.len() == 63 && name.starts_with(&"g".repeat(58)), "{name}");
}

/// One operation on the single object under test.
#[derive(Clone, Debug)]
enum Op {
    Create(Vec<usize>),
    SetFinalizers(Vec<usize>),
    Label(u8),
    Delete(&'static str),
    DeleteDirectly,
}

fn op() -> impl Strategy<Value = Op> {
    let names = || proptest::sample::subsequence(vec![0_usize, 1, 2], 0..=3);
    prop_oneof![
        names().prop_map(Op::Create),
        names().prop_map(Op::SetFinalizers),
        (0..3_u8).prop_map(Op::Label),
        proptest::sample::select(vec![
            "",
            r#"{"propagationPolicy":"Foreground"}"#,
            r#"{"propagationPolicy":"Background"}"#,
            r#"{"orphanDependents":true}"#,
        ])
        .prop_map(Op::Delete),
        Just(Op::DeleteDirectly),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    /// For any sequence of operations, a marked object stays marked, gains finalizers only from delete options, and is
    /// removed exactly when it has none. A watch reports each change.
    #[test]
    fn marked_object_is_removed_exactly_when_it_has_no_finalizers(
        kind in 0..2_usize, steps in proptest::collection::vec(op(), 1..30),
    ) {
        const FINALIZERS: [&str; 3] = ["example.com/a", "example.com/b", "example.com/c"];
        let (collection, type_meta, resource) = [
            (CM, "", configmaps()),
            (WIDGETS, r#""apiVersion":"example.com/v1","kind":"Widget","spec":{},"#, widgets()),
        ][kind].clone();
        let mut world = World::new(Config::default());
        let watch = world.open(HttpRequest::get(&format!("{collection}?watch=1&resourceVersion=1")));
        let target = &format!("{collection}/a");
        let key = "n/a".parse().unwrap();
        let list = |names: &[usize]| json!(names.iter().map(|&at| FINALIZERS[at]).collect::<Vec<_>>());
        let now = |world: &World| {
            let object = world.server.get(&resource, &key)?;
            Some(serde_json::from_str::<Value>(object.json()).unwrap())
        };
        let mut before = now(&world);
        for step in steps {
            let status = match &step {
                Op::Create(names) => {
                    let body = format!(r#"{{{type_meta}"metadata":{{"name":"a","finalizers":{}}}}}"#, list(names));
                    world.send("POST", collection, &body).status
                }
                Op::SetFinalizers(names) => {
                    world.send("PATCH", target, &format!(r#"{{"metadata":{{"finalizers":{}}}}}"#, list(names))).status
                }
                Op::Label(value) => {
                    world.send("PATCH", target, &format!(r#"{{"metadata":{{"labels":{{"l":"{value}"}}}}}}"#)).status
                }
                Op::Delete(options) => world.send("DELETE", target, options).status,
                Op::DeleteDirectly => {
                    let found = world.server.delete(&resource, &key).is_some();
                    world.drain();
                    if found { 200 } else { 404 }
                }
            };
            let after = now(&world);
            let finalizers = |object: &Value| -> Vec<String> {
                serde_json::from_value(object["metadata"]["finalizers"].clone()).unwrap_or_default()
            };
            let marked = |object: &Value| object["metadata"]["deletionTimestamp"].is_string();
            match (&before, &after) {
                (None, _) => prop_assert_eq!(status, if matches!(step, Op::Create(_)) { 201 } else { 404 }),
                (Some(_), _) if matches!(step, Op::Create(_)) => {
                    prop_assert_eq!(status, 409);
                    prop_assert_eq!(&before, &after);
                }
                (Some(old), Some(new)) => {
                    prop_assert!(!marked(old) || marked(new), "{step:?}: the deletion mark was removed");
                    let grown = finalizers(new).iter().any(|name| !finalizers(old).contains(name));
                    let may_add_finalizers = matches!(step, Op::Delete(_));
                    prop_assert!(!(marked(old) && grown) || may_add_finalizers, "{step:?}: a marked object gained a finalizer");
                    prop_assert!(!marked(new) || !finalizers(new).is_empty(), "{step:?}: marked without finalizers: {new}");
                    prop_assert_eq!(marked(new), new["metadata"]["deletionGracePeriodSeconds"] == 0);
                    if status == 422 {
                        prop_assert_eq!(old, new, "a rejected write changes nothing");
                    }
                }
                (Some(old), None) => {
                    let clears_finalizers = matches!(&step, Op::SetFinalizers(names) if names.is_empty());
                    let deletes = matches!(step, Op::Delete(_) | Op::DeleteDirectly);
                    prop_assert!(deletes || clears_finalizers && marked(old), "{step:?}: {old} was removed unexpectedly");
                    let others = finalizers(old).iter().any(|name| name.contains('/'));
                    prop_assert!(!deletes || !others, "{step:?}: {old} still had finalizers");
                }
            }
            before = after;
        }
        // Replaying the watch gives the final state.
        let frames = world.response(watch).frames();
        let mut replayed: Option<Value> = None;
        for frame in &frames {
            let object = &frame["object"];
            match frame["type"].as_str() {
                Some("ADDED") => prop_assert!(replayed.replace(object.clone()).is_none()),
                Some("MODIFIED") => prop_assert!(replayed.replace(object.clone()).is_some()),
                Some("DELETED") => {
                    let mut last = replayed.take().expect("an ADDED event precedes DELETED");
                    last["metadata"]["resourceVersion"] = object["metadata"]["resourceVersion"].clone();
                    prop_assert_eq!(&last, object, "DELETED carries the previous state");
                }
                other => prop_assert!(false, "{other:?}"),
            }
        }
        prop_assert_eq!(replayed, before);
    }
}
