//! Tests of who owns an object and its fields.

use super::*;

fn with_metadata(live: &Value, changes: &Value) -> Value {
    merged(live.clone(), &json!({"metadata": merged(live["metadata"].clone(), changes)}))
}

fn marked(text: &str) -> Value {
    json!({ANNOTATION: text})
}

/// The set of each entry after the patch that precedes an apply.
fn sets_before_apply(desired: &Desired, live: &Value) -> Value {
    let ChildStep::Patch(patch) = step(desired, live) else { panic!("{:?}", step(desired, live)) };
    let entries = patch["metadata"]["managedFields"].as_array().unwrap();
    let name = |entry: &Value| format!("{} {}", text(&entry["manager"]), text(&entry["operation"]));
    let without_metadata = |mut set: Value| {
        set.as_object_mut().unwrap().remove("f:metadata");
        set
    };
    entries.iter().map(|entry| (name(entry), without_metadata(entry["fieldsV1"].clone()))).collect()
}

#[test]
fn only_our_own_or_an_adopted_object_is_written() {
    let [plain, adopting] = [child(json!({})), child(json!({})).adopt()].map(desired);
    let theirs = [entry("other", "Update", json!({"f:other": {}}))];
    let unowned =
        |annotations: Value| json!({"ownerReferences": null, "annotations": annotations, "managedFields": theirs});
    for (changes, expected) in [
        (json!({}), ["Done"; 4]),
        (json!({"annotations": marked("1 u 1 prune my operator")}), ["Apply"; 4]),
        (json!({"annotations": null}), ["Read", "Apply", "Apply", "Apply"]),
        (json!({"annotations": marked("1 u 1 prune other")}), ["Read", "is managed by", "Apply", "Apply"]),
        (json!({"ownerReferences": null}), ["Read", "ConfirmParent", "ConfirmParent", "Apply"]),
        (json!({"ownerReferences": null, "annotations": null}), ["Read", "ConfirmParent", "ConfirmParent", "Apply"]),
        (unowned(Value::Null), ["Read", "without an owner", "ConfirmParent", "Apply"]),
        (unowned(marked("1 gone 1 keep my operator")), ["Read", "ConfirmParent", "ConfirmParent", "Apply"]),
        (unowned(marked("1 gone 1 keep other")), ["Read", "is managed by", "ConfirmParent", "Apply"]),
        (
            unowned(marked("1 alive 1 keep my operator")),
            ["Read", "CheckFormerParent", "CheckFormerParent", "CheckFormerParent"],
        ),
        (
            json!({"ownerReferences": [{"uid": "x", "controller": true}]}),
            ["Read", "controlled", "controlled", "controlled"],
        ),
        (json!({"deletionTimestamp": "now"}), ["Read", "AwaitDeletion", "AwaitDeletion", "AwaitDeletion"]),
    ] {
        let live = with_metadata(&applied(&plain, json!({})), &changes);
        let cached = Stored::Cached(live.clone());
        let read = Stored::Read(live);
        let cases =
            [(&plain, &cached, false), (&plain, &read, false), (&adopting, &read, false), (&adopting, &read, true)];
        for ((desired, stored, is_parent_confirmed), expected) in cases.into_iter().zip(expected) {
            let step = desired.next_step(&parent(), stored, &known(is_parent_confirmed));
            assert!(format!("{step:?}").contains(expected), "{changes}: {step:?}");
            if let ChildStep::Apply(body) = step {
                assert_eq!(["uid", "resourceVersion"].map(|name| text(&body["metadata"][name])), ["c", "9"]);
            }
        }
    }
}

#[test]
fn adoption_takes_the_fields_of_previous_authors_and_a_restore_takes_none() {
    let desired = desired(
        child(json!({"spec": [{"name": "app", "image": "a"}], "metadata": {"name": "c", "labels": {"a": "b"}}}))
            .adopt(),
    );
    let item = |name: &str| json!({"f:spec": {format!("k:{}", json!({"name": name})): {"f:name": {}, "f:image": {}}}});
    let env = json!({"f:spec": {r#"k:{"name":"app"}"#: {".": {}, "f:name": {}, "f:env": {}}}});
    let sets_owner =
        json!({"f:old": {}, "f:metadata": {"f:finalizers": {}, "f:ownerReferences": {r#"k:{"uid":"u"}"#: {}}}});
    let live = json!({"metadata": {"managedFields": [
        entry("kubectl", "Update", item("app")),
        entry("sidecar", "Update", item("proxy")),
        entry("labeller", "Update", json!({"f:metadata": {"f:labels": {"f:a": {}}}})),
        merged(entry("scaler", "Update", item("app")), &json!({"subresource": "scale"})),
        entry("old", "Update", sets_owner),
        entry("my operator", "Update", json!({"f:created": {}})),
        entry("bystander", "Apply", env),
        entry("empty struct", "Apply", json!({"f:spec": {}})),
    ]}});
    let adopted = sets_before_apply(&desired, &live);
    assert_eq!(adopted["my operator Apply"], merged(item("app"), &json!({"f:created": {}})));
    assert_eq!(members(&adopted).count(), 7);

    let legacy = with_metadata(&live, &json!({"ownerReferences": [parent().reference]}));
    let ChildStep::Patch(patch) = step(&desired, &legacy) else { panic!() };
    assert_eq!(patch["metadata"]["managedFields"][6]["fieldsV1"], json!({"f:old": {}, "f:created": {}}));

    let restored = with_metadata(&live, &json!({"annotations": marked("1 gone 1 prune my operator")}));
    assert!(matches!(step(&desired, &restored), ChildStep::Apply(_)));
}

#[test]
fn dropped_field_is_taken_from_earlier_writers_but_not_from_other_controllers() {
    let set = json!({"f:spec": {"f:kept": {}, "f:map": {"f:dropped": {}}}});
    let mut live = applied(&desired(child(json!({"spec": {"kept": 1, "map": {"dropped": 1}}}))), set.clone());
    add_entry(
        &mut live,
        entry("restore", "Update", json!({"f:spec": {"f:kept": {}, "f:map": {".": {}, "f:dropped": {}}}})),
    );
    add_entry(&mut live, entry("editor", "Update", json!({"f:spec": {"f:map": {"f:dropped": {}, "f:theirs": {}}}})));
    add_entry(&mut live, entry("controller", "Apply", set.clone()));
    let desired = desired(child(json!({"spec": {"kept": 1}})));
    let expected = json!({
        "restore Update": {"f:spec": {"f:kept": {}}},
        "editor Update": {"f:spec": {"f:map": {"f:theirs": {}}}},
        "controller Apply": set,
        "my operator Apply": set,
    });
    assert_eq!(sets_before_apply(&desired, &live), expected);
    assert_eq!(desired.next_step(&parent(), &Stored::Cached(live), &known(true)), ChildStep::Read);
}

#[test]
fn released_fields_leave_our_entry_and_are_stated_only_at_creation() {
    let spec = json!({"replicas": 5, "list": [{"name": "a", "size": 1}, {"name": "b", "size": 1}]});
    let item = json!({".": {}, "f:name": {}, "f:size": {}});
    let set = json!({"f:spec": {"f:replicas": {}, "f:list": {r#"k:{"name":"a"}"#: item, r#"k:{"name":"b"}"#: item}}});
    let live = applied(&desired(child(json!({"spec": spec}))), set);
    let desired = desired(child(json!({"spec": {"list": spec["list"]}})).release("/spec/list/b/size"));
    let list = json!({r#"k:{"name":"a"}"#: item, r#"k:{"name":"b"}"#: {".": {}, "f:name": {}}});
    assert_eq!(sets_before_apply(&desired, &live), json!({"my operator Apply": {"f:spec": {"f:list": list}}}));
    assert_eq!(
        [&desired.body()["spec"]["list"][1], &desired.initial()["spec"]["list"][1]],
        [&json!({"name": "b"}), &spec["list"][1]]
    );

    let mut live = live;
    live["spec"]["list"][1]["size"] = json!(7);
    assert_eq!(desired.new_object(desired.carried(&live).as_ref())["spec"], live["spec"]);
}

#[test]
fn one_replica_is_carried_over_unless_that_is_the_default_of_a_built_in_kind() {
    for (group, expected) in [("apps", Value::Null), ("example.com", json!(1))] {
        let resource = Resource::dynamic(group, "v1", "things", "Thing", true);
        let child = child(json!({"apiVersion": format!("{group}/v1"), "spec": {"image": "a"}}));
        let (desired, _) = Desired::new(child, &parent(), [&resource].into_iter()).unwrap();
        let live = merged(applied(&desired, json!({})), &json!({"spec": {"image": "a", "replicas": 1}}));
        assert_eq!(desired.new_object(desired.carried(&live).as_ref())["spec"]["replicas"], expected, "{group}");
    }
}

#[test]
fn new_list_item_gets_the_initial_value_of_its_released_field() {
    let list = json!([{"name": "old", "image": "a"}, {"name": "new", "image": "a"}]);
    let desired = desired(child(json!({"spec": {"list": list}})).release("/spec/list/*/image"));
    let set = json!({"f:spec": {"f:list": {r#"k:{"name":"old"}"#: {".": {}, "f:name": {}}}}});
    let live = merged(applied(&desired, set), &json!({"spec": {"list": [{"name": "old", "image": "b"}]}}));
    let ChildStep::Apply(body) = step(&desired, &live) else { panic!() };
    assert_eq!(body["spec"]["list"], json!([{"name": "old"}, list[1]]));
}

#[test]
fn released_key_of_a_secret_may_be_named_as_string_data_and_is_never_noted() {
    let secret = child(json!({"kind": "Secret", "stringData": {"p": "a", "user": "a"}}));
    let desired = desired(secret.release("/stringData/p").recreate());
    assert_eq!([&desired.body()["data"], &desired.initial()["data"]["p"]], [&json!({"user": "YQ=="}), &json!("YQ==")]);
    let live = merged(applied(&desired, json!({})), &json!({"data": {"p": "Yg=="}}));
    assert_eq!(desired.carrying_note(&desired.carried(&live).unwrap()), None);
}

#[test]
fn deletion_needs_the_owner_and_the_marker() {
    use Leftover::{AwaitDeletion, Copy, Leave};
    let delete = || parent().leftover(&Stored::Read(applied(&desired(child(json!({}))), json!({}))), false);
    assert!(matches!(delete(), Leftover::Delete(_)));
    let terminating = json!({"deletionTimestamp": "now"});
    let parents = [json!({}), terminating.clone(), merged(terminating.clone(), &json!({"finalizers": ["orphan"]}))]
        .map(parent_with);
    let original = applied(&desired(child(json!({}))), json!({}));
    let copied = entry("kubectl", "Update", original["metadata"]["managedFields"][0]["fieldsV1"].clone());
    let anchor = entry("my operator", "Apply", json!({"f:metadata": {"f:generateName": {}}}));
    let left = |text: &str| (json!({"annotations": marked(text)}), [Leave, Leave, Leave]);
    for (changes, expected) in [
        (json!({}), [delete(), delete(), Leave]),
        (json!({"managedFields": null}), [delete(), delete(), Leave]),
        (json!({"managedFields": [copied, anchor]}), [Copy, delete(), Leave]),
        (json!({"annotations": null}), [Leave, delete(), Leave]),
        (terminating, [AwaitDeletion, AwaitDeletion, Leave]),
        (json!({"ownerReferences": [{"uid": "x", "controller": true}, {"uid": "u"}]}), [Leave, Leave, Leave]),
        left("1 u 1 keep my operator"),
        left("1 u 1 prune other"),
        left("1 x 1 prune my operator"),
        left("2 u 1 prune my operator"),
    ] {
        let live = with_metadata(&original, &changes);
        for (parent, expected) in parents.iter().zip(expected) {
            assert_eq!(parent.leftover(&Stored::Read(live.clone()), false), expected, "{changes}");
            assert!(expected == Leave || !parent.leaves(&metadata(&live["metadata"])), "{changes}");
        }
    }
    for hidden in [json!({"annotations": null}), json!({"managedFields": null})] {
        assert_eq!(parent().leftover(&Stored::Cached(with_metadata(&original, &hidden)), false), Leftover::Read);
    }
}
