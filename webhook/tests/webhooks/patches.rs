//! The patched object decodes to what the mutator has left, and unknown fields stay with their item.

use crate::{pod, queue};
use informer_testkit::Cluster;
use informer_tokio::prelude::*;
use informer_webhook::{Review, Webhooks, WithWebhooks, install};
use k8s_openapi::api::core::v1::{Pod, VolumeMount};
use proptest::prelude::{Strategy, any, prop_assert_eq, proptest};
use proptest::{collection::vec, option};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeSet, HashSet};
use std::net::Ipv6Addr;
use std::process::Command;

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
            Edit::Rename => rules[at].name = rules[at].name.take().xor(Some("a".into())),
        }
    }
    rules.into_iter().collect()
}

/// Returns the patched spec, once it has decoded to what `mutate` made of it.
fn patched(sent: Value, mutate: impl FnOnce(&mut Spec)) -> Value {
    let mut left = Spec::deserialize(&sent).unwrap();
    mutate(&mut left);
    let expected = left.clone();
    let webhooks = Webhooks::new().mutate(move |firewall: &mut Firewall, _: &Review<Firewall>| {
        firewall.spec = left.clone();
        Ok(())
    });
    let spec = webhooks.admit(&queue("v1", sent), None).unwrap().object["spec"].take();
    assert_eq!(Spec::deserialize(&spec).unwrap(), expected);
    spec
}

fn with_edits(rules: &[Value], edits: &[(usize, Edit)]) -> Value {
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
        with_edits(&rules, &edits);
    }

    /// Each item has its own port, since nothing can tell which of two equal items was removed.
    #[test]
    fn unknown_fields_stay_with_their_item(
        mut rules in rules(),
        edits in edits(vec![Edit::Remove, Edit::Reweigh(7), Edit::MoveToFront, Edit::Insert]),
    ) {
        for (port, rule) in rules.iter_mut().enumerate() {
            rule["port"] = port.into();
            rule["unknown"] = port.into();
        }
        let spec = with_edits(&rules, &edits);
        for rule in ["list", "sorted", "hashed"].into_iter().flat_map(|name| spec[name].as_array().unwrap()) {
            if rule["port"] != NEW_PORT {
                prop_assert_eq!(&rule["unknown"], &rule["port"], "{}", spec);
            }
        }
    }
}

#[test]
fn normalised_values_are_rewritten_only_where_their_order_is_lost() {
    let rules = json!([{"port": 1, "address": "::B", "unknown": 1}, {"port": 1, "address": "::A", "unknown": 2}]);
    assert_eq!(patched(json!({"list": rules}), |spec| drop(spec.list.remove(0)))["list"], json!([rules[1]]));
    assert_eq!(patched(json!({"sorted": rules}), |spec| drop(spec.sorted.pop_first()))["sorted"][0]["address"], "::b");
}

#[test]
fn edited_default_gets_its_required_members() {
    assert_eq!(patched(json!({}), |spec| spec.fallback.weight = 1)["fallback"]["port"], 0);
}

#[test]
fn long_set_keeps_its_unknown_fields_when_every_item_moves_and_changes() {
    let rules = Vec::from_iter((0..600).rev().map(|port| json!({"name": "a", "port": port, "unknown": port})));
    let spec = patched(json!({"sorted": rules}), |spec| {
        spec.sorted = spec.sorted.iter().skip(100).map(|rule| Rule { weight: 1, ..rule.clone() }).collect();
    });
    assert!(spec["sorted"].as_array().unwrap().iter().all(|rule| rule["unknown"] == rule["port"]));
}

/// A projection of Pod without `subPath`.
#[derive(Deserialize, Serialize)]
struct Mounts {
    metadata: LossyObjectMeta,
    spec: PodSpec,
}
impl_object!(Mounts, Resource::namespaced("", "v1", "pods", "Pod"), LossyObjectMeta);

#[derive(Deserialize, Serialize)]
struct PodSpec {
    containers: Vec<Container>,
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
    read_only: Option<bool>,
}

#[test]
#[ignore = "needs a real API server"]
fn slow_server_stores_the_right_item_of_a_set_and_of_two_mounts() {
    let webhooks = Webhooks::new()
        .mutate(|firewall: &mut Firewall, _: &Review<Firewall>| {
            firewall.spec.sorted.retain(|rule| rule.port != 22);
            Ok(())
        })
        .mutate_pods("example.com/inject", |pod: &mut Mounts, _: &Review<Mounts>| {
            let mounts = &mut pod.spec.containers[0].volume_mounts;
            mounts.remove(0);
            mounts[0].read_only = Some(true);
            Ok(())
        });
    let mut crd = json!(<crate::queues::Queue as kube::CustomResourceExt>::crd());
    crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"] =
        json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let cluster = Cluster::real().unwrap();
    let _server = install(&cluster, &Operator::new("firewalls", "1").crd(crd).webhooks(webhooks)).unwrap();
    cluster.apply(&queue("v1", json!({"sorted": [{"port": 443}, {"port": 22}]})).to_string()).unwrap();
    assert_eq!(cluster.get("queues", "a").unwrap().unwrap()["spec"], json!({"sorted": [{"port": 443}]}));

    let mut pod = pod("true");
    pod["spec"]["volumes"] = json!([{"name": "data", "emptyDir": {}}]);
    pod["spec"]["containers"][0]["volumeMounts"] =
        json!(["a", "b"].map(|path| json!({"name": "data", "mountPath": format!("/{path}"), "subPath": path})));
    cluster.apply(&pod.to_string()).unwrap();
    assert_eq!(
        cluster.get("pods", "true").unwrap().unwrap()["spec"]["containers"][0]["volumeMounts"][0],
        json!({"name": "data", "mountPath": "/b", "subPath": "b", "readOnly": true})
    );
}

const TIE_WARNING: &str = "a field may now be on the wrong list item of this Pod; add it to the mutator's type: \
    spec.containers[].volumeMounts[].subPath";

fn pod_with_two_mounts() -> Value {
    let mut pod = pod("true");
    pod["spec"]["volumes"] = json!([{"name": "data", "emptyDir": {}}, {"name": "cache", "emptyDir": {}}]);
    pod["spec"]["containers"][0]["volumeMounts"] =
        json!(["db", "logs"].map(|path| json!({"name": "data", "mountPath": format!("/{path}"), "subPath": path})));
    pod
}

fn moving_mounts() -> Webhooks {
    Webhooks::new().mutate_pods("example.com/inject", |pod: &mut Mounts, _: &Review<Mounts>| {
        let mounts = &mut pod.spec.containers[0].volume_mounts;
        for mount in mounts.iter_mut() {
            mount.mount_path.insert_str(0, "/mnt");
        }
        mounts.insert(0, Mount { name: "cache".into(), mount_path: "/cache".into(), read_only: None });
        Ok(())
    })
}

#[test]
fn tie_between_two_mounts_warns_in_the_response_and_the_log() {
    // `admit` has a thread of its own, so only a global subscriber gets its log.
    let log = tempfile::NamedTempFile::new().unwrap();
    tracing_subscriber::fmt().with_writer(log.reopen().unwrap()).with_max_level(tracing::Level::WARN).init();
    assert_eq!(moving_mounts().admit(&pod_with_two_mounts(), None).unwrap().warnings, [TIE_WARNING]);
    assert!(std::fs::read_to_string(&log).unwrap().contains(TIE_WARNING));
}

/// The manual states this limit.
#[test]
fn item_that_is_edited_to_equal_another_takes_its_unknown_fields_without_a_warning() {
    let mut pod = pod_with_two_mounts();
    pod["spec"]["containers"][0]["volumeMounts"][1]["mountPath"] = "/mnt/db".into();
    let admitted = moving_mounts().admit(&pod, None).unwrap();
    let edited = &admitted.object["spec"]["containers"][0]["volumeMounts"][1];
    assert_eq!(*edited, json!({"name": "data", "mountPath": "/mnt/db", "subPath": "logs"}));
    assert_eq!(admitted.warnings, [""; 0]);
}

#[test]
fn tie_is_harmless_if_the_type_has_every_field() {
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
fn slow_kubectl_shows_the_warning_of_a_tie() {
    let cluster = Cluster::real().unwrap();
    let _server = install(&cluster, &Operator::new("mounts", "1").webhooks(moving_mounts())).unwrap();
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("pod.json"), pod_with_two_mounts().to_string()).unwrap();
    let mut kubectl = Command::new("kubectl");
    kubectl.args(["create", "-f", "pod.json", "--cache-dir", ".", "--kubeconfig"]).arg(cluster.kubeconfig().unwrap());
    let output = kubectl.current_dir(&folder).output().unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success() && stderr.contains(&format!("Warning: {TIE_WARNING}\n")), "{stderr}");
}
