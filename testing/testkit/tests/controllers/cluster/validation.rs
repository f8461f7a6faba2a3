//! Both servers refuse the same changes of immutable fields, duplicate port names and members of one union.

use informer_blocking::Child;
use informer_blocking::prelude::*;
use informer_testkit::Cluster;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::{Value, json};

on_both_servers!(invalid_changes_are_refused_and_handled);

/// One test, because a real server takes seconds to start.
fn invalid_changes_are_refused_and_handled(cluster: Cluster) {
    a_job_is_recreated_and_a_strategy_is_repaired(&cluster);
    each_patch_gets_its_verdict(&cluster);
    super::nulls::check(&cluster);
    super::admission::check(&cluster);
}

/// Each line has an object of [`object`], the start of the expected cause or `ok`, and merge patches. The verdict is about the last.
/// Where Kubernetes versions differ, `or` separates their causes.
const CASES: &str = include_str!("validation.txt");

pub(super) fn object(name: &str) -> Value {
    let labels = json!({"app": "a"});
    let pod = json!({"containers": [{"name": "a", "image": "a:1"}]});
    let workload =
        json!({"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}});
    let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "2Gi"}}});
    let role = json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "a"});
    let (version, spec) = match name {
        "Pod" => ("v1", pod),
        "Service" => ("v1", json!({"ports": [{"name": "a", "port": 80}]})),
        "PersistentVolumeClaim" => ("v1", claim),
        "Deployment" => ("apps/v1", workload),
        "StatefulSet" => {
            let mut spec = workload;
            spec["volumeClaimTemplates"] = json!([{"metadata": {"name": "a"}, "spec": claim}]);
            ("apps/v1", spec)
        }
        "Job" => {
            ("batch/v1", json!({"template": {"spec": {"restartPolicy": "Never", "containers": pod["containers"]}}}))
        }
        "PodDisruptionBudget" => ("policy/v1", json!({"minAvailable": 1})),
        _ => return json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": name, "roleRef": role}),
    };
    json!({"apiVersion": version, "kind": name, "spec": spec})
}

fn each_patch_gets_its_verdict(cluster: &Cluster) {
    let class =
        "kind: StorageClass, metadata: {name: expandable}, provisioner: example.com/a, allowVolumeExpansion: true";
    cluster.apply(&format!("{{apiVersion: storage.k8s.io/v1, {class}}}")).unwrap();
    let mut wrong = Vec::new();
    for (number, line) in CASES.lines().enumerate().filter(|(_, line)| !line.is_empty()) {
        let parts: Vec<&str> = line.split(" | ").collect();
        let [kind, expected, preparations @ .., last] = &parts[..] else { panic!("{line}") };
        let name = format!("case-{number}");
        let mut object = object(kind);
        object["metadata"]["name"] = name.as_str().into();
        cluster.apply(&object.to_string()).unwrap();
        let patch = |text: &str| cluster.patch(kind, &name, &serde_json::from_str(text).expect(line));
        for preparation in preparations {
            patch(preparation).expect(line);
        }
        let verdict = patch(last).map_or_else(|error| error.to_string(), |()| "ok".into());
        let has_cause = expected.split(" or ").any(|cause| verdict.contains(&format!("{cause}:")));
        if verdict != *expected && !(verdict.contains(" is invalid: ") && has_cause) {
            wrong.push(format!("{line}\n    {verdict:.600}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn a_job_is_recreated_and_a_strategy_is_repaired(cluster: &Cluster) {
    let factory: Factory = cluster.factory().unwrap();
    let parents = factory.informer_with(InformerSpec::<ConfigMap>::new().namespace("default"));
    let controller = Controller::new(parents).field_manager("test").manages(&factory.informer::<Job>());
    let reconciler = controller
        .manages(&factory.informer::<Deployment>())
        .only(|map| map.key().name() == "a")
        .reconcile(|parent, cx| {
            let data = json!(parent.data);
            let [mut job, mut deployment] = ["Job", "Deployment"].map(object);
            job["metadata"]["name"] = "a".into();
            job["spec"]["template"]["spec"]["containers"][0]["image"] = data["image"].clone();
            cx.apply_child(&parent, Child::new(job).recreate())?;
            deployment["metadata"]["name"] = "a".into();
            deployment["spec"]["strategy"]["type"] = data["strategy"].clone();
            cx.apply_child(&parent, deployment)?;
            Ok(End::complete())
        });
    reconciler.start();
    let uids = ["{image: 'a:1'}", "{image: 'a:2', strategy: Recreate}"].map(|data| {
        cluster.apply(&format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: a}}, data: {data}}}")).unwrap();
        assert_eq!(cluster.wait_idle(&factory).unwrap().problems, [""; 0]);
        ["jobs", "deployments"].map(|it| cluster.get(it, "a").unwrap().unwrap()["metadata"]["uid"].take())
    });
    assert_ne!(uids[0][0], uids[1][0]);
    assert_eq!(uids[0][1], uids[1][1]);
    assert_eq!(cluster.get("deployments", "a").unwrap().unwrap()["spec"]["strategy"], json!({"type": "Recreate"}));
}
