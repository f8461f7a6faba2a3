//! Checks the core's table of immutable fields against the server: each refuses an update, and the child is then recreated.

use super::*;
use informer_operator::__private::children::built_in_immutable_fields;
use std::collections::BTreeSet;

/// The pointer in the table, and a merge patch that changes that field.
type Change = (&'static str, Value);

fn merge(target: &mut Value, patch: &Value) {
    match patch.as_object() {
        Some(members) if target.is_object() => {
            for (name, value) in members {
                merge(&mut target[name], value);
            }
        }
        _ => target.clone_from(patch),
    }
}

fn spec(pointer: &'static str, spec: Value) -> Change {
    (pointer, json!({"spec": spec}))
}

/// Sets the member at `pointer`, which has at most two segments.
fn set(pointer: &'static str, value: Value) -> Change {
    (pointer, pointer.rsplit('/').filter(|name| !name.is_empty()).fold(value, |value, name| json!({name: value})))
}

fn workloads() -> Vec<(&'static str, Value, Vec<Change>)> {
    let container = json!({"name": "a", "image": "a"});
    let pods = workload("a", json!({"containers": [container]}));
    let selector = ("/spec/selector", workload("b", json!({})));
    let claims = json!([{"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}]);
    let template = json!({"metadata": {"labels": {"a": "a", "b": "b"}}, "spec": {"restartPolicy": "Never", "containers": [container]}});
    let job = json!({"spec": {"manualSelector": true, "selector": {"matchLabels": {"a": "a"}}, "completions": 2, "template": template}});
    let failure =
        json!({"rules": [{"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]}]});
    vec![
        ("ControllerRevision", json!({"revision": 1, "data": {"a": 1}}), vec![set("/data", json!({"a": 2}))]),
        ("DaemonSet", pods.clone(), vec![selector.clone()]),
        ("Deployment", pods.clone(), vec![selector.clone()]),
        ("ReplicaSet", pods.clone(), vec![selector.clone()]),
        (
            "StatefulSet",
            pods,
            vec![
                selector,
                set("/spec/serviceName", json!("a")),
                set("/spec/podManagementPolicy", json!("Parallel")),
                set("/spec/volumeClaimTemplates", claims),
            ],
        ),
        (
            "Job",
            job,
            vec![
                set("/spec/selector", json!({"matchLabels": {"b": "b"}})),
                set("/spec/completions", json!(3)),
                set("/spec/completionMode", json!("Indexed")),
                set("/spec/podFailurePolicy", failure),
                set("/spec/successPolicy", json!({"rules": [{"succeededCount": 1}]})),
                set("/spec/backoffLimitPerIndex", json!(1)),
                set("/spec/managedBy", json!("example.com/a")),
                spec("/spec/template", json!({"template": {"spec": {"hostname": "a"}}, "suspend": true})),
                spec("/spec/template", json!({"template": {"spec": {"hostname": "b"}}})),
            ],
        ),
        (
            "Pod",
            json!({"spec": {"containers": [container], "tolerations": [{"key": "a", "operator": "Exists"}]}}),
            vec![
                set("/spec", json!({"hostname": "a"})),
                set("/spec", json!({"containers": [container, {"name": "b", "image": "b"}]})),
                set("/spec", json!({"initContainers": [{"name": "c", "image": "c"}]})),
                set("/spec/tolerations", json!([{"key": "b", "operator": "Exists"}])),
            ],
        ),
    ]
}

fn storage() -> Vec<(&'static str, Value, Vec<Change>)> {
    let modes = json!(["ReadWriteOnce"]);
    let on_node = |name: &str| json!({"required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "a", "operator": "In", "values": [name]}]}]}});
    let volume = json!({"accessModes": modes, "capacity": {"storage": "1Gi"}, "csi": {"driver": "a", "volumeHandle": "a"}, "nodeAffinity": on_node("a")});
    vec![
        (
            "PersistentVolume",
            json!({"spec": volume}),
            vec![
                set("/spec", json!({"csi": {"volumeHandle": "b"}})),
                set("/spec", json!({"volumeMode": "Block"})),
                set("/spec/nodeAffinity", on_node("b")),
            ],
        ),
        (
            "PersistentVolumeClaim",
            json!({"spec": {"accessModes": modes, "storageClassName": "a", "resources": {"requests": {"storage": "1Gi"}}}}),
            vec![set("/spec", json!({"storageClassName": "b"})), set("/spec/resources/requests/storage", json!("2Gi"))],
        ),
        (
            "CSIDriver",
            json!({"spec": {"attachRequired": true}}),
            vec![set("/spec/attachRequired", json!(false)), set("/spec/volumeLifecycleModes", json!(["Ephemeral"]))],
        ),
        (
            "CSIStorageCapacity",
            json!({"storageClassName": "a"}),
            vec![set("/storageClassName", json!("b")), set("/nodeTopology", json!({"matchLabels": {"a": "a"}}))],
        ),
        (
            "StorageClass",
            json!({"provisioner": "a"}),
            vec![
                set("/provisioner", json!("b")),
                set("/parameters", json!({"a": "a"})),
                set("/reclaimPolicy", json!("Retain")),
                set("/volumeBindingMode", json!("WaitForFirstConsumer")),
            ],
        ),
        (
            "VolumeAttachment",
            json!({"spec": {"attacher": "a", "nodeName": "a", "source": {"persistentVolumeName": "a"}}}),
            vec![set("/spec", json!({"nodeName": "b"}))],
        ),
        (
            "VolumeAttributesClass",
            json!({"driverName": "a", "parameters": {"a": "a"}}),
            vec![set("/driverName", json!("b")), set("/parameters", json!({"a": "b"}))],
        ),
    ]
}

fn others() -> Vec<(&'static str, Value, Vec<Change>)> {
    let role = json!({"roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"}});
    let other_role = set("/roleRef", json!({"name": "edit"}));
    let devices =
        |class: &str| json!({"devices": {"requests": [{"name": "a", "exactly": {"deviceClassName": class}}]}});
    let balancer = json!({"type": "LoadBalancer", "allocateLoadBalancerNodePorts": false, "loadBalancerClass": "example.com/a", "ports": [{"port": 80}]});
    let unsealed = set("/immutable", json!(false));
    vec![
        (
            "ConfigMap",
            json!({"immutable": true}),
            vec![set("/data", json!({"a": "a"})), set("/binaryData", json!({"b": "YQ=="})), unsealed.clone()],
        ),
        (
            "Secret",
            json!({"immutable": true, "stringData": {"a": "a"}}),
            vec![("/data", json!({"stringData": {"a": "b"}})), set("/type", json!("example.com/a")), unsealed],
        ),
        ("ResourceQuota", json!({"spec": {"hard": {"pods": "9"}}}), vec![set("/spec/scopes", json!(["BestEffort"]))]),
        ("Service", json!({"spec": {"ports": [{"port": 80}]}}), vec![set("/spec/clusterIP", json!("None"))]),
        (
            "Service",
            json!({"spec": {"clusterIP": "10.96.0.21", "clusterIPs": ["10.96.0.21"], "ports": [{"port": 80}]}}),
            vec![spec("/spec/clusterIPs", json!({"clusterIP": "None", "clusterIPs": ["None"]}))],
        ),
        ("Service", json!({"spec": balancer}), vec![set("/spec/loadBalancerClass", json!("example.com/b"))]),
        ("EndpointSlice", json!({"addressType": "IPv4"}), vec![set("/addressType", json!("IPv6"))]),
        (
            "IngressClass",
            json!({"spec": {"controller": "example.com/a"}}),
            vec![set("/spec/controller", json!("example.com/b"))],
        ),
        ("RuntimeClass", json!({"handler": "a"}), vec![set("/handler", json!("b"))]),
        ("RoleBinding", role.clone(), vec![other_role.clone()]),
        ("ClusterRoleBinding", role, vec![other_role]),
        ("ResourceClaim", json!({"spec": devices("a")}), vec![set("/spec", devices("b"))]),
        (
            "ResourceClaimTemplate",
            json!({"spec": {"spec": devices("a")}}),
            vec![set("/spec", json!({"spec": devices("b")}))],
        ),
        ("PriorityClass", json!({"value": 1}), vec![set("/value", json!(2)), set("/preemptionPolicy", json!("Never"))]),
        (
            "IPAddress",
            json!({"metadata": {"name": "192.0.2.1"}, "spec": {"parentRef": {"group": "example.com", "resource": "things", "name": "a"}}}),
            vec![set("/spec/parentRef", json!({"name": "b"}))],
        ),
        (
            "Service",
            json!({"spec": {"type": "LoadBalancer", "externalTrafficPolicy": "Local", "ports": [{"port": 80}]}}),
            vec![set("/spec/healthCheckNodePort", json!(30_001))],
        ),
    ]
}

#[test]
#[ignore = "needs a real API server"]
fn immutable_table_has_only_fields_that_the_server_refuses_to_update() {
    let cases = [workloads(), storage(), others()].concat();
    let covered: BTreeSet<_> =
        cases.iter().flat_map(|(kind, _, changes)| changes.iter().map(|(pointer, _)| (*kind, *pointer))).collect();
    // Only a dual-stack cluster has a second family.
    let testable = built_in_immutable_fields().filter(|field| *field != ("Service", "/spec/ipFamilies"));
    assert_eq!(covered, testable.collect());

    let mut scene = Scene::on(&scene::new_cluster(), "immutable-table", "Global");
    let mut failures = Vec::new();
    for (number, (kind, contents, changes)) in cases.into_iter().enumerate() {
        scene.kinds = vec![resource(kind)];
        scene.restart();
        let name = contents["metadata"]["name"].as_str().map_or(format!("child{number}"), String::from);
        let mut child = object(kind, &name, contents);
        child["metadata"]["namespace"] = scene.namespace().into();
        child["option"] = "recreate".into();
        scene.want(std::slice::from_ref(&child)).unwrap();
        for (pointer, patch) in changes {
            let uid = scene.uid(kind, &name);
            merge(&mut child, &patch);
            let result = scene.want(std::slice::from_ref(&child));
            let changes = scene.take_changes();
            let is_recreated = scene.uid(kind, &name) != uid && changes.iter().any(|line| line.contains(pointer));
            if result.is_err() || !is_recreated {
                failures.push(format!("{kind} {pointer}: {result:?}, {changes:?}"));
            }
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}
