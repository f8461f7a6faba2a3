//! The patched object decodes to what the mutator has left, and unknown fields stay with their item or it is refused.

use crate::{create_with_kubectl, pod, queue};
use informer_testkit::Cluster;
use informer_tokio::prelude::*;
use informer_webhook::{Review, Webhooks, WithWebhooks, install};
use k8s_openapi::api::core::v1::{Pod, VolumeMount};
use proptest::prelude::{Strategy, any, prop_assert, prop_assert_eq, proptest};
use proptest::{collection::vec, option};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeSet, HashSet};
use std::net::Ipv6Addr;

#[derive(Deserialize, Serialize)]
struct Firewall {
    metadata: LossyObjectMeta,
    spec: Spec,
}
impl_object!(Firewall, Resource::namespaced("example.com", "v1", "queues", "Queue"), LossyObjectMeta);

#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(default)]
struct Spec {
    list: Vec<Rule>,
    sorted: BTreeSet<Rule>,
    hashed: HashSet<Rule>,
    fallback: Rule,
}

/// It has a default that is written, one that is not, both kinds of nested list, and a value that is normalised.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
struct Rule {
    #[serde(default)]
    weight: u8,
    name: Option<String>,
    port: u16,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    hops: Vec<u8>,
    #[serde(default)]
    zones: BTreeSet<u8>,
    address: Option<Ipv6Addr>,
}

#[derive(Clone, Debug)]
enum Edit {
    Remove,
    Reweigh(u8),
    MoveToFront,
    Insert,
    AddZone(u8),
    Rename,
}

const NEW_PORT: u16 = 999;

fn rules() -> impl Strategy<Value = Vec<Value>> {
    let numbers = || option::of(vec(0..2u8, 0..3));
    let members = (option::of(0..2u8), option::of("[ab]"), 0..2u8, numbers(), numbers(), option::of("::[aAbB]"));
    let rule = members.prop_map(|(weight, name, port, hops, zones, address)| {
        let mut rule =
            json!({"weight": weight, "name": name, "port": port, "hops": hops, "zones": zones, "address": address});
        rule.as_object_mut().unwrap().retain(|_, value| !value.is_null());
        rule
    });
    vec(rule, 0..7)
}

fn edits(choices: Vec<Edit>) -> impl Strategy<Value = Vec<(usize, Edit)>> {
    vec((any::<usize>(), proptest::sample::select(choices)), 1..5)
}

fn edited<C: IntoIterator<Item = Rule> + FromIterator<Rule>>(rules: C, edits: &[(usize, Edit)]) -> C {
    let mut rules = Vec::from_iter(rules);
    for (place, edit) in edits {
        let Some(at) = place.checked_rem(rules.len()) else { break };
        match edit {
            Edit::Remove => drop(rules.remove(at)),
            Edit::Reweigh(weight) => rules[at].weight = *weight,
            Edit::MoveToFront => rules[..=at].rotate_right(1),
            Edit::Insert => {
                let name = Some("new".into());
                rules.insert(at, Rule { name, port: NEW_PORT, weight: 9, zones: [9].into(), ..Rule::default() });
            }
            Edit::AddZone(zone) => rules[at].zones.extend([zone]),
            // A new item with the name and position of an earlier one would be an edit of that one.
            Edit::Rename if rules[at].port == NEW_PORT => {}
            Edit::Rename => rules[at].name = rules[at].name.take().xor(Some("a".into())),
        }
    }
    rules.into_iter().collect()
}

/// Returns the patched spec, once it has decoded to what `mutate` made of it.
fn patched(sent: Value, mutate: impl FnOnce(&mut Spec)) -> Result<Value, String> {
    let mut left = Spec::deserialize(&sent).unwrap();
    mutate(&mut left);
    let expected = left.clone();
    let webhooks = Webhooks::new().mutate(move |firewall: &mut Firewall, _: &Review<Firewall>| {
        firewall.spec = left.clone();
        Ok(())
    });
    let spec = webhooks.admit(&queue("v1", sent), None).map_err(|error| error.to_string())?.object["spec"].take();
    assert_eq!(Spec::deserialize(&spec).unwrap(), expected);
    Ok(spec)
}

fn with_edits(rules: &[Value], edits: &[(usize, Edit)]) -> Result<Value, String> {
    patched(json!({"list": rules, "sorted": rules, "hashed": rules}), |spec| {
        spec.list = edited(spec.list.clone(), edits);
        spec.sorted = edited(spec.sorted.clone(), edits);
        spec.hashed = spec.sorted.iter().cloned().collect();
    })
}

proptest! {
    // `PROPTEST_CASES` sets another number.
    #![proptest_config(proptest::test_runner::Config::with_cases(64))]

    #[test]
    fn patched_object_decodes_to_what_the_function_left(
        rules in rules(),
        edits in edits(vec![Edit::Remove, Edit::Reweigh(1), Edit::MoveToFront, Edit::Insert, Edit::AddZone(0), Edit::Rename]),
    ) {
        with_edits(&rules, &edits).unwrap();
    }

    /// Each item has its own port, since nothing can tell which of two equal items was removed.
    #[test]
    fn unknown_fields_stay_with_their_item_or_the_edit_is_refused(
        mut rules in rules(),
        edits in edits(vec![Edit::Remove, Edit::Reweigh(7), Edit::MoveToFront, Edit::Insert, Edit::Rename]),
    ) {
        for (port, rule) in rules.iter_mut().enumerate() {
            rule["port"] = port.into();
            rule["unknown"] = port.into();
        }
        let list = patched(json!({"list": rules}), |spec| spec.list = edited(spec.list.clone(), &edits));
        let sorted = patched(json!({"sorted": rules}), |spec| spec.sorted = edited(spec.sorted.clone(), &edits));
        for (name, result) in [("list", list), ("sorted", sorted)] {
            match result {
                Err(error) => prop_assert!(error.contains(&format!("spec.{name}[].unknown")), "{}", error),
                Ok(spec) => {
                    for rule in spec[name].as_array().unwrap().iter().filter(|rule| rule["port"] != NEW_PORT) {
                        prop_assert_eq!(&rule["unknown"], &rule["port"], "{}", spec);
                    }
                }
            }
        }
    }
}

#[test]
fn normalised_values_are_rewritten_only_where_their_order_is_lost() {
    let mut rules = json!([{"port": 1, "address": "::B"}, {"port": 1, "address": "::A"}]);
    assert_eq!(patched(json!({"list": rules}), |spec| drop(spec.list.remove(0))).unwrap()["list"], json!([rules[1]]));
    let keep_one = |rules: &Value| patched(json!({"sorted": rules}), |spec| drop(spec.sorted.pop_last()));
    assert_eq!(keep_one(&rules).unwrap()["sorted"][0]["address"], "::a");
    rules[0]["unknown"] = 1.into();
    rules[1]["unknown"] = 2.into();
    assert!(keep_one(&rules).unwrap_err().contains("spec.sorted[].unknown"));
}

#[test]
fn edited_default_gets_its_required_members() {
    assert_eq!(patched(json!({}), |spec| spec.fallback.weight = 1).unwrap()["fallback"]["port"], 0);
}

#[test]
fn long_set_keeps_its_unknown_fields_when_every_item_changes() {
    let rules = Vec::from_iter((0..600).rev().map(|port| json!({"name": "a", "port": port, "unknown": port})));
    let spec = patched(json!({"sorted": rules}), |spec| {
        spec.sorted = spec.sorted.iter().take(500).map(|rule| Rule { weight: 1, ..rule.clone() }).collect();
    });
    assert!(spec.unwrap()["sorted"].as_array().unwrap().iter().all(|rule| rule["unknown"] == rule["port"]));
}

#[test]
fn item_with_unknown_fields_cannot_move_to_another_field() {
    let move_last = |rule| patched(json!({"list": [rule]}), |spec| spec.sorted.extend(spec.list.pop()));
    assert_eq!(move_last(json!({"port": 1})).unwrap()["sorted"][0]["port"], 1);
    assert!(move_last(json!({"port": 1, "unknown": 1})).unwrap_err().contains("spec.list[].unknown"));
}

/// A projection of Pod without `subPath`, and without a volume's source.
#[derive(Deserialize, Serialize)]
struct Mounts {
    metadata: LossyObjectMeta,
    spec: PodSpec,
}
impl_object!(Mounts, Resource::namespaced("", "v1", "pods", "Pod"), LossyObjectMeta);

#[derive(Deserialize, Serialize)]
struct PodSpec {
    containers: Vec<Container>,
    volumes: Vec<Volume>,
}

#[derive(Deserialize, Serialize)]
struct Volume {
    name: String,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Container {
    volume_mounts: Vec<Mount>,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Mount {
    name: String,
    mount_path: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    read_only: bool,
}

pub(crate) fn crd_with_any_spec() -> Value {
    let mut crd = json!(<crate::queues::Queue as kube::CustomResourceExt>::crd());
    crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"] =
        json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    crd
}

fn pod_with_two_mounts() -> Value {
    let mut pod = pod("true");
    pod["spec"]["volumes"] =
        json!([{"name": "data", "persistentVolumeClaim": {"claimName": "db"}}, {"name": "cache", "emptyDir": {}}]);
    pod["spec"]["containers"][0]["volumeMounts"] =
        json!(["db", "logs"].map(|path| json!({"name": "data", "mountPath": format!("/{path}"), "subPath": path})));
    pod
}

fn editing_pods(edit: fn(&mut PodSpec)) -> Webhooks {
    Webhooks::new().mutate_pods("example.com/inject", move |pod: &mut Mounts, _: &Review<Mounts>| {
        edit(&mut pod.spec);
        Ok(())
    })
}

fn rename_volume(spec: &mut PodSpec) {
    spec.volumes[0].name = "renamed".into();
}

fn prefix_mounts(spec: &mut PodSpec) {
    for mount in &mut spec.containers[0].volume_mounts {
        mount.mount_path.insert_str(0, "/mnt");
    }
}

fn insert_mount(spec: &mut PodSpec) {
    spec.containers[0]
        .volume_mounts
        .insert(0, Mount { name: "cache".into(), mount_path: "/cache".into(), read_only: false });
}

#[test]
fn edit_that_could_lose_or_misplace_an_unknown_field_is_refused() {
    const CLAIM: &str = "spec.volumes[].persistentVolumeClaim";
    const SUB_PATH: &str = "spec.containers[].volumeMounts[].subPath";
    let check = |pod: &Value, field: &str, edit: fn(&mut PodSpec)| {
        let error = editing_pods(edit).admit(pod, None).unwrap_err().to_string();
        assert!(error.starts_with(&format!("the mutator could lose or misplace {field} of this Pod")), "{error}");
    };
    let mut pod = pod_with_two_mounts();
    check(&pod, CLAIM, rename_volume);
    check(&pod, "spec.volumes[].emptyDir", |spec| spec.volumes.swap(0, 1));
    check(&pod, SUB_PATH, |spec| {
        prefix_mounts(spec);
        spec.containers[0].volume_mounts.reverse();
    });
    check(&pod, SUB_PATH, |spec| {
        insert_mount(spec);
        spec.containers[0].volume_mounts[1].read_only = true;
    });

    // The first mount becomes equal to the old second one.
    pod["spec"]["containers"][0]["volumeMounts"][1]["mountPath"] = "/mnt/db".into();
    check(&pod, SUB_PATH, prefix_mounts);
}

#[test]
fn unknown_fields_stay_with_their_items_after_an_insertion_or_a_removal_in_front() {
    let mut pod = pod_with_two_mounts();
    let webhooks = editing_pods(|spec| {
        insert_mount(spec);
        spec.volumes.retain(|volume| volume.name != "data");
    });
    let admitted = webhooks.admit(&pod, None).unwrap();
    pod["spec"]["volumes"].as_array_mut().unwrap().remove(0);
    let mounts = pod["spec"]["containers"][0]["volumeMounts"].as_array_mut().unwrap();
    mounts.insert(0, json!({"name": "cache", "mountPath": "/cache"}));
    assert_eq!((admitted.object, admitted.warnings), (pod, Vec::new()));
}

#[test]
fn items_with_unknown_fields_can_be_appended_to_edited_in_place_and_truncated() {
    let mut pod = pod_with_two_mounts();
    let webhooks = editing_pods(|spec| {
        spec.volumes.pop();
        prefix_mounts(spec);
        let mounts = &mut spec.containers[0].volume_mounts;
        for mount in mounts.iter_mut() {
            mount.read_only = true;
        }
        mounts.push(Mount { name: "data".into(), mount_path: "/all".into(), read_only: false });
    });
    let admitted = webhooks.admit(&pod, None).unwrap();
    pod["spec"]["volumes"].as_array_mut().unwrap().pop();
    pod["spec"]["containers"][0]["volumeMounts"] = json!([
        {"name": "data", "mountPath": "/mnt/db", "subPath": "db", "readOnly": true},
        {"name": "data", "mountPath": "/mnt/logs", "subPath": "logs", "readOnly": true},
        {"name": "data", "mountPath": "/all"},
    ]);
    assert_eq!((admitted.object, admitted.warnings), (pod, Vec::new()));
}

#[test]
fn field_that_the_type_skips_when_serializing_is_not_unknown() {
    let mut pod = pod_with_two_mounts();
    let mount = json!({"name": "data", "mountPath": "/db", "readOnly": false, "none": null, "empty": []});
    let cache = json!({"name": "cache", "mountPath": "/cache"});
    pod["spec"]["containers"][0]["volumeMounts"] = json!([mount, cache]);
    let admitted = editing_pods(|spec| spec.containers[0].volume_mounts.reverse()).admit(&pod, None).unwrap().object;
    assert_eq!(admitted["spec"]["containers"][0]["volumeMounts"], json!([cache, mount]));
}

#[test]
fn any_edit_is_admitted_if_the_type_has_every_field() {
    let webhooks = Webhooks::new().mutate_pods("example.com/inject", |pod: &mut Pod, _: &Review<Pod>| {
        let mounts = pod.spec.as_mut().unwrap().containers[0].volume_mounts.as_mut().unwrap();
        for mount in mounts.iter_mut() {
            mount.mount_path.insert_str(0, "/mnt");
        }
        mounts.insert(0, VolumeMount { name: "cache".into(), mount_path: "/cache".into(), ..Default::default() });
        Ok(())
    });
    let admitted = webhooks.admit(&pod_with_two_mounts(), None).unwrap();
    let expected = json!([
        {"name": "cache", "mountPath": "/cache"},
        {"name": "data", "mountPath": "/mnt/db", "subPath": "db"},
        {"name": "data", "mountPath": "/mnt/logs", "subPath": "logs"},
    ]);
    assert_eq!(admitted.object["spec"]["containers"][0]["volumeMounts"], expected);
    assert_eq!(admitted.warnings, [""; 0]);
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn slow_server_stores_the_right_item_of_a_set_and_kubectl_shows_the_refusal_of_a_rename() {
    let webhooks = editing_pods(rename_volume).mutate(|firewall: &mut Firewall, _: &Review<Firewall>| {
        firewall.spec.sorted.retain(|rule| rule.port != 22);
        Ok(())
    });
    let cluster = Cluster::real().unwrap();
    let _server =
        install(&cluster, &Operator::new("firewalls", "1").crd(crd_with_any_spec()).webhooks(webhooks)).unwrap();
    cluster.apply(&queue("v1", json!({"sorted": [{"port": 443}, {"port": 22}]})).to_string()).unwrap();
    assert_eq!(cluster.get("queues", "a").unwrap().unwrap()["spec"], json!({"sorted": [{"port": 443}]}));

    let mut pod = pod_with_two_mounts();
    pod["spec"]["containers"][0]["volumeMounts"] = json!([{"name": "cache", "mountPath": "/cache"}]);
    let error = create_with_kubectl(&cluster, &pod).unwrap_err();
    assert!(error.contains("could lose or misplace spec.volumes[].persistentVolumeClaim of this Pod"), "{error}");
}
