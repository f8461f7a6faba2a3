use super::*;
use crate::object::Metadata;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

#[derive(Deserialize, Serialize)]
struct Own<S> {
    metadata: Metadata,
    spec: S,
}

fn object(spec: Value) -> Value {
    json!({"metadata": {"resourceVersion": "7"}, "spec": spec})
}

fn complete<S: Serialize + DeserializeOwned>(body: &Value, stored: &Value) -> Result<Value, Erasure> {
    let round_trip = |json: &Value| Ok(json!(serde_json::from_str::<Own<S>>(&json.to_string())?));
    Ok(complete_update(body, stored, "", &round_trip)?.unwrap_or_else(|| body.clone()))
}

/// The spec that is sent after a program has read `stored` as an `S`, and edited it.
fn update<S: Serialize + DeserializeOwned>(stored: &Value, edit: impl FnOnce(&mut S)) -> Result<Value, Erasure> {
    let mut spec = serde_json::from_str(&stored.to_string()).unwrap();
    edit(&mut spec);
    complete::<S>(&object(json!(spec)), &object(stored.clone())).map(|mut sent| sent["spec"].take())
}

fn refused(path: &str) -> Result<Value, Erasure> {
    Err(Erasure::InChangedItem(path.into()))
}

#[derive(Default, Deserialize, Serialize, PartialEq, Eq, PartialOrd, Ord)]
struct Item {
    n: u32,
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    optional: bool,
}

fn item(n: u32) -> Item {
    Item { n, optional: false }
}

#[test]
fn unknown_members_stay_and_known_ones_can_be_removed_also_under_flatten() {
    #[derive(Deserialize, Serialize)]
    struct Spec {
        #[serde(flatten)]
        inner: Inner,
        by_name: BTreeMap<String, Item>,
        nullable: Option<Item>,
    }
    #[derive(Deserialize, Serialize)]
    struct Inner {
        #[serde(skip_serializing_if = "Option::is_none")]
        note: Option<String>,
    }
    let by_name = json!({"a": {"n": 1, "x": 1}, "b": {"n": 2, "x": 2}});
    let stored = json!({"note": "n", "off": false, "null": null, "by_name": by_name, "nullable": {"n": 1, "x": 3}});
    let sent = update(&stored, |spec: &mut Spec| {
        spec.inner.note = None;
        spec.nullable = None;
        spec.by_name.remove("a");
        spec.by_name.insert("b".into(), item(3));
    });
    assert_eq!(sent, Ok(json!({"off": false, "null": null, "by_name": {"b": {"n": 3, "x": 2}}, "nullable": null})));
}

#[test]
fn items_keep_their_unknown_members_if_others_are_added_removed_or_edited() {
    let stored = json!([{"n": 1, "x": "a"}, {"n": 2}, {"n": 3, "x": "c"}]);
    let edit = |edit: fn(&mut Vec<Item>)| update(&stored, edit);
    let [first, second, third] = [0, 1, 2].map(|at| &stored[at]);
    assert_eq!(edit(|_| ()), Ok(stored.clone()));
    assert_eq!(edit(|items| items.insert(0, item(9))), Ok(json!([{"n": 9}, first, second, third])));
    assert_eq!(edit(|items| _ = items.remove(0)), Ok(json!([second, third])));
    assert_eq!(edit(|items| items[1].n = 9), Ok(json!([first, {"n": 9}, third])));
    assert_eq!(edit(Vec::clear), Ok(json!([])));

    assert_eq!(edit(|items| items[2].n = 9), refused("spec[2].x"));
    assert_eq!(edit(|items| items.reverse()), refused("spec[0].x"));
    assert_eq!(edit(|items| *items = vec![item(9), item(3)]), refused("spec[0].x"));
}

#[test]
fn removing_one_of_two_items_that_look_alike_is_refused() {
    let stored = json!([{"n": 53, "protocol": "TCP"}, {"n": 53, "protocol": "UDP"}]);
    assert_eq!(update(&stored, |_: &mut Vec<Item>| ()), Ok(stored.clone()));
    assert_eq!(update(&stored, |items: &mut Vec<Item>| items.truncate(1)), refused("spec[0].protocol"));
}

#[test]
fn type_that_reorders_a_list_never_moves_a_member_to_another_item() {
    let edit = |stored| update(&stored, |_: &mut BTreeSet<Item>| ());
    let stored = json!([{"n": 2, "x": "b"}, {"n": 1, "x": "a"}]);
    let insert = |n| update(&stored, |items: &mut BTreeSet<Item>| _ = items.insert(item(n)));
    assert_eq!(insert(0), refused("spec[0].x"));
    assert_eq!(insert(3), Ok(json!([stored[0], stored[1], {"n": 3}])));
    assert_eq!(edit(stored.clone()), Ok(stored.clone()));
    assert_eq!(edit(json!([{"n": 2, "optional": true}, {"n": 1}])), Ok(json!([{"n": 1}, {"n": 2, "optional": true}])));
}

#[test]
fn complete_type_that_skips_a_default_of_the_server_is_never_refused() {
    let stored = json!([{"n": 1, "optional": false, "time": null}, {"n": 2, "optional": true}]);
    let sent = update(&stored, |items: &mut Vec<Item>| *items = vec![item(2), item(3), item(4)]);
    assert_eq!(sent, Ok(json!([{"n": 2}, {"n": 3}, {"n": 4}])));
    assert_eq!(update(&stored[1], |item: &mut Item| item.optional = false), Ok(json!({"n": 2})));
}

#[test]
fn member_that_is_read_under_an_alias_is_not_kept_beside_its_new_name() {
    #[derive(Deserialize, Serialize)]
    struct Spec {
        #[serde(alias = "old", skip_serializing_if = "Option::is_none")]
        new: Option<u32>,
    }
    let stored = json!({"old": 1, "other": 1});
    assert_eq!(update(&stored, |spec: &mut Spec| spec.new = Some(2)), Ok(json!({"new": 2, "other": 1})));
    assert_eq!(update(&stored, |spec: &mut Spec| spec.new = None), Ok(json!({"other": 1})));
}

#[test]
fn other_variant_of_an_enum_gets_no_field_of_the_former_one() {
    #[derive(Deserialize, Serialize)]
    #[serde(tag = "type")]
    enum Source {
        Git { url: String },
        Image { name: String },
    }
    let sent = update(&json!({"type": "Git", "url": "u"}), |source| *source = Source::Image { name: "n".into() });
    assert_eq!(sent, Ok(json!({"type": "Image", "name": "n"})));
}

#[test]
fn body_without_a_version_is_refused_only_if_its_type_lacks_a_field() {
    let mut stored = object(json!({"n": 1, "optional": false}));
    stored["status"] = json!({"ready": true});
    for metadata in [json!({}), json!({"resourceVersion": "0"})] {
        let body = json!({"metadata": metadata, "spec": {"n": 2}});
        let mut stored = stored.clone();
        assert_eq!(complete::<Item>(&body, &stored), Ok(body.clone()));
        stored["spec"]["x"] = 1.into();
        assert_eq!(complete::<Item>(&body, &stored), Err(Erasure::WithoutVersion("spec.x".into())));
    }
}

#[test]
fn body_without_a_version_needs_no_member_that_the_server_sets() {
    #[derive(Deserialize, Serialize)]
    struct Named {
        metadata: Name,
    }
    #[derive(Deserialize, Serialize)]
    struct Name {
        name: String,
    }
    let round_trip = |json: &Value| Ok(json!(serde_json::from_str::<Named>(&json.to_string())?));
    let body = json!({"metadata": {"name": "a"}});
    let metadata = json!({
        "name": "a", "namespace": "web", "uid": "u", "resourceVersion": "7", "generation": 2,
        "creationTimestamp": "2026-01-01T00:00:00Z",
    });
    let mut stored = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata});
    assert_eq!(complete_update(&body, &stored, "", &round_trip), Ok(None));

    stored["metadata"]["labels"] = json!({"app": "web"});
    let refusal = Erasure::WithoutVersion("metadata.labels".into());
    assert_eq!(complete_update(&body, &stored, "", &round_trip), Err(refusal));
}

#[test]
fn stored_object_that_does_not_fit_the_type_is_refused_unless_the_body_is_stale() {
    let body = object(json!({"n": 1}));
    let mut stored = object(json!({"n": "one"}));
    assert!(matches!(complete::<Item>(&body, &stored), Err(Erasure::Undecodable(_))));
    stored["metadata"]["resourceVersion"] = "8".into();
    assert_eq!(complete::<Item>(&body, &stored), Ok(body));
}

#[test]
fn field_that_the_type_writes_but_does_not_read_is_kept() {
    #[derive(Deserialize, Serialize)]
    struct Spec {
        n: u32,
        #[serde(skip_deserializing)]
        unread: Option<u32>,
    }
    let sent = update(&json!({"n": 1, "unread": 7}), |spec: &mut Spec| spec.n = 2);
    assert_eq!(sent, Ok(json!({"n": 2, "unread": 7})));

    let stored = json!({"n": 1, "unread": 7});
    assert_eq!(update(&json!([stored]), |items: &mut Vec<Spec>| items[0].n = 2), refused("spec[0].unread"));
    let body = json!({"metadata": {}, "spec": {"n": 2, "unread": null}});
    assert_eq!(complete::<Spec>(&body, &object(stored)), Err(Erasure::WithoutVersion("spec.unread".into())));
}
