//! Children that copy the labels and annotations of their parent.

use super::server::{Server, invalid, is_changed};
use super::*;

const APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
const PART_OF: &str = "applyset.kubernetes.io/part-of";

fn server(group: &'static str, plural: &'static str, kind: &'static str) -> Server {
    let mut server = Server::new(Resource::namespaced(group, "v1", plural, kind), |new, old| {
        is_changed(new, old, "/spec/volumeClaimTemplates").then(|| invalid("spec", "updates are forbidden"))
    });
    let keys = json!({"labels": {"app": "a", PART_OF: "set"}, "annotations": {"team": "t", APPLIED: "1"}});
    merge(&mut server.parent["metadata"], &keys);
    server
}

fn sets() -> Server {
    server("apps", "statefulsets", "StatefulSet")
}

fn copying(server: &Server) -> Child {
    let parent = &server.parent["metadata"];
    let copy = json!({"metadata": {"name": "c", "labels": parent["labels"], "annotations": parent["annotations"]}});
    let spec = json!({"selector": {"matchLabels": parent["labels"]}, "template": copy, "volumeClaimTemplates": [copy]});
    server.child(merged(copy, &json!({"spec": spec})))
}

/// Stores a child with all its tracking keys. They do not count as inherited while the parent lacks them.
fn apply_as_released(server: &mut Server, child: Child) {
    let keys = json!({"labels": {PART_OF: "set"}, "annotations": {APPLIED: "1"}});
    merge(&mut server.parent["metadata"], &json!({"labels": {PART_OF: null}, "annotations": {APPLIED: null}}));
    server.apply(child).unwrap();
    merge(&mut server.parent["metadata"], &keys);
    server.restart_controller();
}

fn change_tracking_keys(server: &mut Server) {
    merge(&mut server.parent["metadata"]["annotations"], &json!({APPLIED: "2", "informer-note-1": "x"}));
}

#[test]
fn tracking_keys_reach_only_the_selector_and_pod_labels_of_a_new_child() {
    let mut server = sets();
    server.apply(copying(&server)).unwrap();
    let spec = &server.child["spec"];
    let clean = json!({"name": "c", "labels": {"app": "a"}, "annotations": {"team": "t"}});
    assert_eq!(server.child["metadata"]["labels"], clean["labels"]);
    assert_eq!(server.child["metadata"]["annotations"][APPLIED], Value::Null);
    assert_eq!(spec["volumeClaimTemplates"][0]["metadata"], clean);
    assert_eq!(spec["template"]["metadata"]["annotations"], clean["annotations"]);
    assert_eq!(spec["template"]["metadata"]["labels"], spec["selector"]["matchLabels"]);

    change_tracking_keys(&mut server);
    server.apply(copying(&server)).unwrap();
    assert_eq!(server.requests, [""; 0]);
    assert_eq!(server.events.iter().filter(|event| matches!(event, ApplyEvent::Warning(_))).count(), 1);
}

#[test]
fn tracking_key_with_its_own_value_and_data_are_not_inherited() {
    let mut server = sets();
    let contents = json!({"metadata": {"name": "c", "labels": {PART_OF: "other"}}, "data": {APPLIED: "1"}});
    server.apply(server.child(contents.clone())).unwrap();
    assert_eq!(server.child["metadata"]["labels"], contents["metadata"]["labels"]);
    assert_eq!(server.child["data"], contents["data"]);
}

#[test]
fn stored_copies_cause_no_write_and_stay_in_templates() {
    let mut server = sets();
    let child = copying(&server);
    apply_as_released(&mut server, child);
    let spec = server.child["spec"].clone();
    server.apply(copying(&server)).unwrap();
    assert_eq!(server.requests, [""; 0]);

    change_tracking_keys(&mut server);
    server.apply(copying(&server)).unwrap();
    assert_eq!(server.child["spec"], spec);
    assert_eq!(server.child["metadata"]["annotations"][APPLIED], Value::Null);

    // Its Pods may have been orphaned.
    server.deleted = Some(server.child.take());
    server.apply(copying(&server)).unwrap();
    assert_eq!(server.child["spec"], spec);
    assert_eq!(server.child["metadata"]["labels"], json!({"app": "a"}));
    server.restart_controller();
    server.apply(copying(&server)).unwrap();
    assert_eq!(server.requests, [""; 0]);
}

#[test]
fn stored_copy_follows_its_item_in_a_custom_list() {
    let mut server = server("example.com", "clusters", "Cluster");
    let pool = |name: &str| json!({"name": name, "podAnnotations": {APPLIED: "1"}});
    let child = server.child(json!({"spec": {"pools": [pool("old")]}}));
    apply_as_released(&mut server, child);
    server.apply(server.child(json!({"spec": {"pools": [pool("new"), pool("old")]}}))).unwrap();
    assert_eq!(server.child["spec"]["pools"], json!([{"name": "new"}, pool("old")]));
}

#[test]
fn job_with_copies_does_not_run_again() {
    for was_noted_before_upgrade in [true, false] {
        let mut server = server("batch", "jobs", "Job");
        let job = copying(&server).run_once().recreate();
        apply_as_released(&mut server, job.clone());
        server.edit(json!({"status": {"conditions": [{"type": "Complete", "status": "True"}]}}));
        if was_noted_before_upgrade {
            apply_as_released(&mut server, job);
        } else {
            server.apply(job).unwrap();
            change_tracking_keys(&mut server);
        }
        server.child = Value::Null;
        server.restart_controller();
        server.apply(copying(&server).run_once().recreate()).unwrap();
        assert_eq!(server.child, Value::Null);
    }
}

const MANAGED_BY: &str = "app.kubernetes.io/managed-by";

#[test]
fn label_of_helm_reaches_a_new_child() {
    let mut server = sets();
    server.parent["metadata"]["labels"][MANAGED_BY] = "Helm".into();
    server.apply(copying(&server)).unwrap();
    let labels = json!({"app": "a", MANAGED_BY: "Helm"});
    assert_eq!(server.child["metadata"]["labels"], labels);
    assert_eq!(server.child["spec"]["volumeClaimTemplates"][0]["metadata"]["labels"], labels);
}

#[test]
fn claim_template_keeps_the_deployers_labels_that_the_parent_loses() {
    const FLUX: &str = "kustomize.toolkit.fluxcd.io/name";
    let created = json!({FLUX: "shop", MANAGED_BY: "Helm"});
    for later in
        [json!({}), json!({MANAGED_BY: "Helm"}), json!({FLUX: "other"}), json!({"helm.toolkit.fluxcd.io/name": "a"})]
    {
        let mut server = sets();
        let mut apply = |labels: &Value, replicas: u8| {
            server.parent["metadata"]["labels"] = labels.clone();
            let templates = json!([{"metadata": {"name": "plain"}}, {"metadata": {"name": "data", "labels": labels}}]);
            let child = server.child(json!({"spec": {"replicas": replicas, "volumeClaimTemplates": templates}}));
            server.restart_controller();
            server.apply(child).unwrap();
            assert_eq!(server.child["spec"]["replicas"], replicas);
            assert_eq!(server.child["spec"]["volumeClaimTemplates"][1]["metadata"]["labels"], created);
            !server.requests.is_empty()
        };
        apply(&created, 1);
        assert_eq!([1, 2, 2].map(|replicas| apply(&later, replicas)), [false, true, false], "{later}");
    }
}

#[test]
fn replacement_does_not_get_the_labels_that_a_claim_template_has_kept() {
    for is_deleted_by_hand in [true, false] {
        let mut server = sets();
        let set = |server: &Server, labels: Value, class: &str| {
            let template = json!({"metadata": {"name": "data", "labels": labels}, "spec": {"storageClassName": class}});
            server
                .child(
                    json!({"metadata": {"name": "c", "annotations": {}}, "spec": {"volumeClaimTemplates": [template]}}),
                )
                .recreate()
        };
        server.apply(set(&server, json!({"app": "a", MANAGED_BY: "Helm"}), "slow")).unwrap();
        if is_deleted_by_hand {
            server.deleted = Some(server.child.take());
        }
        let replacement = set(&server, json!({"app": "a"}), "fast");
        server.apply(replacement.clone()).unwrap();
        assert_eq!(server.child["spec"]["volumeClaimTemplates"][0]["metadata"]["labels"], json!({"app": "a"}));
        server.restart_controller();
        server.apply(replacement).unwrap();
        assert_eq!(server.requests, [""; 0]);
    }
}

#[test]
fn nested_claim_template_keeps_only_the_labels_of_helm_and_flux() {
    let mut server = server("example.com", "clusters", "Cluster");
    let pool = |name: &str, labels| json!({"name": name, "volumeClaimTemplate": {"metadata": {"labels": labels}}});
    let old = pool("old", json!({MANAGED_BY: "Helm", PART_OF: "other", "tier": "a"}));
    server.apply(server.child(json!({"spec": {"pools": [old]}}))).unwrap();
    let [new, old] = ["new", "old"].map(|name| pool(name, json!({"app": "a"})));
    server.apply(server.child(json!({"spec": {"pools": [new, old]}}))).unwrap();
    assert_eq!(server.child["spec"]["pools"], json!([new, pool("old", json!({"app": "a", MANAGED_BY: "Helm"}))]));
}

#[test]
fn label_of_helm_is_added_to_a_stored_child_only_where_that_restarts_nothing() {
    for (mut server, is_added_at_once) in [
        (server("", "services", "Service"), true),
        (sets(), false),
        (server("", "configmaps", "ConfigMap"), false),
        (server("example.com", "clusters", "Cluster"), false),
    ] {
        server.parent["metadata"]["labels"][MANAGED_BY] = "Helm".into();
        let mut apply = |labels: &Value, size: u8| {
            let copy = json!({"metadata": {"name": "c", "labels": labels}});
            let spec = json!({"spec": {"size": size, "volumeClaimTemplates": [copy]}});
            server.restart_controller();
            server.apply(server.child(merged(copy, &spec))).unwrap();
            assert_eq!(server.child["spec"]["volumeClaimTemplates"][0]["metadata"]["labels"], json!({"app": "a"}));
            server.child["metadata"]["labels"] == *labels
        };
        apply(&json!({"app": "a"}), 1);
        let labels = json!({"app": "a", MANAGED_BY: "Helm"});
        assert_eq!([1, 2, 2].map(|size| apply(&labels, size)), [is_added_at_once, true, true]);
        assert_eq!(server.requests, [""; 0]);
    }
}

#[test]
fn selector_gets_a_warning_if_it_names_a_label_that_is_left_out() {
    for (selector, warnings) in [
        (json!({"matchLabels": {PART_OF: "set"}}), 1),
        (json!({PART_OF: "set"}), 1),
        (json!({"matchExpressions": [{"key": PART_OF, "operator": "Exists"}]}), 1),
        (json!({"matchLabels": {MANAGED_BY: "Helm"}}), 0),
    ] {
        let mut server = server("example.com", "monitors", "Monitor");
        server.parent["metadata"]["labels"][MANAGED_BY] = "Helm".into();
        server.apply(server.child(json!({"spec": {"selector": selector}}))).unwrap();
        assert_eq!(server.child["spec"]["selector"], selector);
        assert_eq!(server.events.iter().filter(|event| matches!(event, ApplyEvent::Warning(_))).count(), warnings);
    }
}
