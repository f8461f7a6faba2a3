use super::*;
use crate::object::Metadata;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::vec;
use alloc::vec::Vec;
use core::cell::Cell;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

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
    complete_with(body, stored, "", &round_trip)
}

fn complete_with(body: &Value, stored: &Value, subresource: &str, round_trip: RoundTrip<'_>) -> Result<Value, Erasure> {
    let resource = &Resource::namespaced("apps", "v1", "deployments", "Deployment");
    Update { resource, subresource, body, body_kind: BodyKind::Own, round_trip, cached: &[] }.complete(stored.clone())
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
    assert_eq!(insert(0), Ok(json!([stored[0], stored[1], {"n": 0}])));
    assert_eq!(insert(3), Ok(json!([stored[0], stored[1], {"n": 3}])));
    assert_eq!(edit(stored.clone()), Ok(stored.clone()));
    let stored = json!([{"n": 2, "optional": true}, {"n": 1}]);
    assert_eq!(edit(stored.clone()), Ok(stored));
}

#[test]
fn complete_type_that_skips_a_default_of_the_server_is_never_refused() {
    let stored = json!([{"n": 1, "optional": false, "time": null}, {"n": 2, "optional": true}]);
    let sent = update(&stored, |items: &mut Vec<Item>| *items = vec![item(2), item(3), item(4)]);
    assert_eq!(sent, Ok(json!([{"n": 2, "optional": false, "time": null}, {"n": 3}, {"n": 4}])));
    assert_eq!(update(&stored[1], |item: &mut Item| item.optional = false), Ok(json!({"n": 2})));
}

#[test]
fn member_that_is_read_under_an_alias_is_changed_under_that_name() {
    #[derive(Deserialize, Serialize)]
    struct Spec {
        #[serde(alias = "old", skip_serializing_if = "Option::is_none")]
        new: Option<u32>,
    }
    let stored = json!({"old": 1, "other": 1});
    assert_eq!(update(&stored, |spec: &mut Spec| spec.new = Some(2)), Ok(json!({"old": 2, "other": 1})));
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
        let sent = complete::<Item>(&body, &stored).unwrap();
        assert_eq!((&sent["spec"]["n"], version_of(&sent)), (&json!(2), Some("7")));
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
    assert_eq!(complete_with(&body, &stored, "", &round_trip), Ok(stored.clone()));

    stored["metadata"]["labels"] = json!({"app": "web"});
    let refusal = Erasure::WithoutVersion("metadata.labels.app".into());
    assert_eq!(complete_with(&body, &stored, "", &round_trip), Err(refusal));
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

#[test]
fn scale_without_a_version_needs_no_status() {
    let round_trip = |json: &Value| Ok(json!(serde_json::from_str::<Own<Item>>(&json.to_string())?));
    let mut stored = object(json!({"n": 1}));
    stored["status"] = json!({"n": 1});
    let sent = complete_with(&json!({"metadata": {}, "spec": {"n": 2}}), &stored, "scale", &round_trip).unwrap();
    assert_eq!(sent["spec"], json!({"n": 2}));
}

#[test]
fn update_of_the_status_sends_the_stored_spec() {
    let round_trip = |json: &Value| Ok(json!(serde_json::from_str::<Own<Item>>(&json.to_string())?));
    let stored = object(json!({"n": 1, "x": 1}));
    assert_eq!(complete_with(&object(json!({"n": 2})), &stored, "status", &round_trip), Ok(stored));
}

#[test]
fn items_are_paired_by_their_merge_key_unless_two_share_it() {
    #[derive(Deserialize, Serialize)]
    struct Named {
        name: String,
        n: u32,
    }
    let edit = |stored: Value| {
        update(&stored, |items: &mut Vec<Named>| {
            items.reverse();
            items[0].n = 9;
        })
    };
    let sent = edit(json!([{"name": "a", "n": 1, "x": 1}, {"name": "b", "n": 2, "x": 2}]));
    assert_eq!(sent, Ok(json!([{"name": "b", "n": 9, "x": 2}, {"name": "a", "n": 1, "x": 1}])));
    assert_eq!(edit(json!([{"name": "a", "n": 1, "x": 1}, {"name": "a", "n": 2}])), refused("spec[0].x"));
}

#[test]
fn hash_set_keeps_its_stored_order_and_causes_no_default_to_be_written() {
    #[derive(Deserialize, Serialize)]
    struct Spec {
        tags: std::collections::HashSet<u32>,
        #[serde(default)]
        replicas: u32,
    }
    // In about one round of a hundred, the set happens to be read in its stored order.
    for _ in 0..1000 {
        let sent = update(&json!({"tags": [5, 3, 8, 1, 9, 2]}), |spec: &mut Spec| _ = spec.tags.remove(&8));
        assert_eq!(sent, Ok(json!({"tags": [5, 3, 1, 9, 2]})));
    }
}

#[test]
fn list_can_be_reordered_in_an_untagged_enum_with_a_fallback_variant() {
    #[derive(Deserialize, Serialize)]
    #[serde(untagged)]
    enum Spec {
        Steps { range: (u32, u32), steps: Vec<u32> },
        Other {},
    }
    for order in [[1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]] {
        let sent = update(&json!({"range": [0, 9], "steps": [1, 2, 3]}), |spec: &mut Spec| {
            *spec = Spec::Steps { range: (0, 9), steps: order.to_vec() };
        });
        assert_eq!(sent, Ok(json!({"range": [0, 9], "steps": order})));
    }
}

#[test]
fn tuple_and_struct_that_is_skipped_when_empty_keep_their_unknown_members() {
    #[derive(Deserialize, Serialize)]
    struct Spec {
        pair: (Item, Vec<Item>),
        #[serde(default, skip_serializing_if = "Limits::is_empty")]
        limits: Limits,
    }
    #[derive(Default, Deserialize, Serialize)]
    struct Limits {
        cpu: Option<u32>,
    }
    impl Limits {
        fn is_empty(&self) -> bool {
            self.cpu.is_none()
        }
    }
    let stored = json!({"pair": [{"n": 1, "x": 1}, [{"n": 2, "optional": false}]], "limits": {"cpu": 1, "gpu": 2}});
    let sent = update(&stored, |spec: &mut Spec| {
        spec.pair.1[0].n = 3;
        spec.limits.cpu = None;
    });
    assert_eq!(sent, Ok(json!({"pair": [{"n": 1, "x": 1}, [{"n": 3, "optional": false}]], "limits": {"gpu": 2}})));
    assert_eq!(update(&stored, |spec: &mut Spec| spec.pair.0.n = 3), refused("spec.pair[0].x"));
}

#[test]
fn bytes_that_are_decoded_grow_in_proportion_to_the_edited_items() {
    #[derive(Deserialize, Serialize)]
    struct Weighted {
        #[serde(flatten)]
        item: Item,
        #[serde(default = "String::new")]
        host: String,
        #[serde(default = "one")]
        weight: u32,
    }
    fn one() -> u32 {
        1
    }
    let decoded_bytes = |items: u32| {
        let bytes = Cell::new(0);
        let round_trip = |json: &Value| {
            bytes.set(bytes.get() + json.to_string().len());
            Ok(json!(serde_json::from_str::<Own<Vec<Weighted>>>(&json.to_string())?))
        };
        let stored = object((1_000..1_000 + items).map(|n| json!({"n": n, "optional": false})).collect());
        let body = object((5_000..5_000 + items).map(|n| json!({"n": n, "host": "", "weight": 1})).collect());
        let sent = complete_with(&body, &stored, "", &round_trip).unwrap();
        assert_eq!(sent["spec"][0], json!({"n": 5_000, "optional": false}));
        bytes.get()
    };
    assert!(decoded_bytes(400) <= 4 * decoded_bytes(100));
}

#[test]
fn cached_copy_blocks_only_what_the_server_would_write() {
    let round_trip = |json: &Value| Ok(json.clone());
    let managers = json!([{"manager": "kubelet", "subresource": "status"}]);
    let mut stored = json!({"metadata": {"resourceVersion": "7"}, "spec": {"env": ["a", "b"]}, "status": {"n": 1}});
    let refusal = |stored: &Value, subresource, pointer: &str, name| {
        let mut value = stored.clone();
        remove_at(&mut value, pointer, name);
        let resource = &Resource::namespaced("example.com", "v1", "widgets", "Widget");
        let cached = &[CachedCopy { value: value.clone(), was_fetched: true }];
        let update =
            Update { resource, subresource, body: &value, body_kind: BodyKind::Own, round_trip: &round_trip, cached };
        update.complete(stored.clone()).err()
    };
    let erases = |path: &str| Some(Erasure::FromCache(path.into()));
    assert_eq!(refusal(&stored, "", "", "status"), erases("status.n"), "the status may be no subresource");
    stored["metadata"]["managedFields"] = managers;
    assert_eq!(refusal(&stored, "", "", "status"), None);
    assert_eq!(refusal(&stored, "", "/metadata", "managedFields"), None);
    assert_eq!(refusal(&stored, "", "/spec", "env"), erases("spec.env[]"));
    assert_eq!(refusal(&stored, "status", "/spec", "env"), None);
    stored["metadata"]["annotations"] = json!({"a": "b"});
    assert_eq!(refusal(&stored, "status", "/metadata", "annotations"), None);
    assert_eq!(refusal(&stored, "", "/metadata", "annotations"), erases("metadata.annotations.a"));
    assert_eq!(refusal(&stored, "status", "", "status"), erases("status.n"));
}

#[test]
fn first_status_is_written_with_its_defaults() {
    let round_trip = |object: &Value| {
        let status = json!({"phase": object["status"]["phase"], "ready": object["status"]["ready"] == true});
        Ok(json!({"metadata": object["metadata"], "status": status}))
    };
    let stored = json!({"metadata": {"resourceVersion": "1"}});
    let body = &json!({"metadata": stored["metadata"], "status": {"phase": "Pending", "ready": false}});
    let resource = &Resource::namespaced("example.com", "v1", "widgets", "Widget");
    let update = Update {
        resource,
        subresource: "status",
        body,
        body_kind: BodyKind::Own,
        round_trip: &round_trip,
        cached: &[],
    };
    assert_eq!(update.complete(stored).as_ref(), Ok(body));
}

#[test]
fn whole_object_without_a_version_gets_one_only_if_it_keeps_a_newer_field() {
    let round_trip = |object: &Value| Ok(json!({"metadata": object["metadata"], "data": object["data"]}));
    let body = &json!({"metadata": {}, "data": "new"});
    let resource = &Resource::namespaced("", "v1", "configmaps", "ConfigMap");
    let update =
        Update { resource, subresource: "", body, body_kind: BodyKind::OpenApi, round_trip: &round_trip, cached: &[] };
    let mut stored = json!({"metadata": {"resourceVersion": "1"}, "data": "old"});
    assert_eq!(update.complete(stored.clone()).as_ref(), Ok(body));
    stored["newer"] = true.into();
    let expected = json!({"metadata": {"resourceVersion": "1"}, "data": "new", "newer": true});
    assert_eq!(update.complete(stored), Ok(expected));
}

#[test]
fn status_without_a_version_gets_none_although_the_stored_spec_is_sent() {
    let round_trip = |object: &Value| Ok(json!({"metadata": object["metadata"], "status": object["status"]}));
    let body = &json!({"metadata": {}, "status": "new"});
    let resource = &Resource::namespaced("apps", "v1", "deployments", "Deployment");
    let body_kind = BodyKind::OpenApi;
    let update = Update { resource, subresource: "status", body, body_kind, round_trip: &round_trip, cached: &[] };
    let stored = json!({"metadata": {"resourceVersion": "1"}, "spec": {"n": 1}, "status": "old"});
    assert_eq!(update.complete(stored), Ok(json!({"metadata": {}, "spec": {"n": 1}, "status": "new"})));
}

#[test]
fn list_of_items_with_a_hash_set_is_written_in_the_programs_order() {
    #[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
    struct Rule {
        verbs: std::collections::HashSet<u64>,
        n: u64,
    }
    for seed in 0..500 {
        let mut rng = crate::rng::Rng::new(seed);
        let count = 2 + rng.below(3) as usize;
        let at = rng.below(count as u64) as usize;
        let edit = rng.below(4);
        let mut rule = || Rule { verbs: (0..=rng.below(3).min(1)).collect(), n: rng.below(2) };
        let stored = json!(Vec::from_iter((0..count).map(|_| rule())));
        let mut expected = Vec::new();
        let sent = update(&stored, |rules: &mut Vec<Rule>| {
            match edit {
                0 => rules.insert(at, rule()),
                1 => rules.rotate_left(at),
                2 => drop(rules.remove(at)),
                _ => {}
            }
            expected.clone_from(rules);
        });
        assert_eq!(sent.map(|sent| Vec::<Rule>::deserialize(sent).unwrap()), Ok(expected), "seed {seed}: {stored}");
    }
}

#[test]
fn set_loses_the_right_one_of_two_items_that_differ_only_in_their_order() {
    for stored in [json!([[2, 1], [1, 2]]), json!([[1, 2], [2, 1]])] {
        for (removed, left) in [((1, 2), json!([[2, 1]])), ((2, 1), json!([[1, 2]]))] {
            assert_eq!(update(&stored, |links: &mut BTreeSet<(u8, u8)>| _ = links.remove(&removed)), Ok(left));
        }
    }
}

#[test]
fn body_without_a_version_is_compared_only_with_a_cache_that_is_current() {
    let round_trip = |json: &Value| Ok(json.clone());
    let stored = json!({"metadata": {"resourceVersion": "7", "uid": "u"}, "data": "newer"});
    let body = &json!({"metadata": {"uid": "u"}});
    let resource = &Resource::namespaced("", "v1", "secrets", "Secret");
    for (version, refusal) in [("6", None), ("7", Some(Erasure::FromCache("data".into())))] {
        let value = json!({"metadata": {"resourceVersion": version, "uid": "u"}});
        let cached = &[CachedCopy { value, was_fetched: false }];
        let body_kind = BodyKind::OpenApi;
        let update = Update { resource, subresource: "", body, body_kind, round_trip: &round_trip, cached };
        assert_eq!(update.complete(stored.clone()).err(), refusal);
    }
}

#[test]
fn edit_that_the_type_would_not_read_back_is_refused() {
    #[derive(Deserialize, Serialize, PartialEq, Eq, PartialOrd, Ord)]
    enum Tier {
        Gold,
        #[serde(other)]
        Unknown,
    }
    let stored = json!({"Premium": 1, "Gold": 2});
    let remove = |tier| update(&stored, |quotas: &mut BTreeMap<Tier, u32>| _ = quotas.remove(&tier));
    assert_eq!(remove(Tier::Gold), Ok(json!({"Premium": 1})));
    assert_eq!(remove(Tier::Unknown), Err(Erasure::NotReadBack("spec.Unknown".into())));
}
