mod deletions;
mod groups;
mod values;

use super::diff::content_fields;
use super::*;
use crate::children::Dependents;
use alloc::format;
use informer_core::__private::controller::describe_failure;
use informer_core::controller::Verdict;
use informer_core::{Escaped, Key};
use serde_json::{Value, json};

const CREATE: Effect<'_> = Effect::Create { after: &Value::Null };
const DELETE: Effect<'_> = Effect::Delete { before: &Value::Null, options: &Value::Null };

fn name(kind: &str, name: &str) -> ObjectName {
    let group = match kind {
        "Deployment" | "StatefulSet" | "DaemonSet" => "apps",
        "Job" | "CronJob" => "batch",
        _ => "",
    };
    ObjectName { kind: kind.into(), group: group.into(), key: Key::new("shop", name) }
}

fn app() -> ObjectName {
    name("App", "web")
}

/// The plan of one successful reconcile with these writes.
fn plan_of(writes: &[(ObjectName, Effect<'_>)]) -> Plan {
    let mut planner = Planner::default();
    for (object, effect) in writes {
        planner.write(Some(&app()), object, *effect);
    }
    planner.reconciled(&app(), "apps", None);
    planner.finish()
}

fn json_of(plan: &Plan) -> Value {
    serde_json::from_str(&plan.to_json()).unwrap()
}

fn workload(image: &str, mut spec: Value) -> Value {
    spec["template"] = json!({"spec": {"containers": [{"name": "app", "image": image}]}});
    json!({"metadata": {"name": "web"}, "spec": spec})
}

fn fields(before: Value, after: Value) -> String {
    Vec::from_iter(content_fields(&before, &after)).join(" ")
}

#[test]
fn fields_name_list_items_and_quote_odd_keys() {
    let env = |names: &[&str]| json!({"env": Value::from_iter(names.iter().map(|name| json!({"name": name})))});
    assert_eq!(fields(env(&["A", "B"]), env(&["C", "B"])), "env[A] env[C]");
    assert_eq!(fields(json!({}), env(&["A"])), "env[A]");
    assert_eq!(fields(env(&["A", "B"]), env(&["B", "A"])), "env", "the order counts");
    assert_eq!(fields(env(&["A", "A"]), env(&["A"])), "env", "the names are not keys");
    assert_eq!(fields(json!({"args": ["a"]}), json!({"args": ["b"]})), "args");
    assert_eq!(fields(json!({}), json!({"args": [], "emptyDir": {}})), "args emptyDir");
    assert_eq!(fields(json!({}), json!({"metadata": {"labels": {"a.io/b": ""}}})), "metadata");
    let labelled = json!({"metadata": {"labels": {"a.io/b": ""}}});
    assert_eq!(fields(json!({"metadata": {}}), labelled), r#"metadata.labels["a.io/b"]"#);
}

#[test]
fn generated_labels_of_a_job_and_notes_are_not_changes() {
    let job = |id: &str| {
        let labels = json!({"batch.kubernetes.io/controller-uid": id, "job-name": id, "app": id});
        let metadata = json!({"labels": labels, "annotations": {format!("informer-note-{id}"): "1"}});
        json!({"kind": "Job", "metadata": metadata, "spec": {"selector": {"matchLabels": {"controller-uid": id}}}})
    };
    assert_eq!(fields(job("a"), job("b")), "metadata.labels.app");
}

#[test]
fn generation_managed_fields_and_marker_are_not_changes() {
    let before = json!({"metadata": {"generation": 1}, "spec": {"template": {}}});
    let metadata = json!({"generation": 2, "managedFields": [{}], "annotations": {"informer-child": "1"}});
    let after = json!({"metadata": metadata, "spec": {"template": {}}});
    let plan = plan_of(&[(name("Deployment", "web"), Effect::Change { before: &before, after: &after })]);
    assert_eq!(plan.to_string(), "Plan for 1 parent: no changes.");
    assert_eq!(plan.exit_code(), 0);
}

#[test]
fn restart_depends_on_the_template_and_the_strategy() {
    let partition = |at: u32| json!({"replicas": 3, "updateStrategy": {"rollingUpdate": {"partition": at}}});
    for (kind, image, spec, expected) in [
        ("Deployment", "2", json!({}), Some("now")),
        ("DaemonSet", "2", json!({}), Some("now")),
        ("Deployment", "1", json!({"replicas": 5}), None),
        ("Deployment", "2", json!({"replicas": 0}), None),
        ("Deployment", "2", json!({"paused": true}), Some("paused")),
        ("StatefulSet", "2", json!({"updateStrategy": {"type": "OnDelete"}}), Some("onDelete")),
        ("StatefulSet", "2", partition(2), Some("now")),
        ("StatefulSet", "2", partition(3), Some("partitioned")),
        ("ReplicationController", "2", json!({}), None),
        ("PodTemplate", "2", json!({}), None),
    ] {
        let before = workload("1", json!({}));
        let after = workload(image, spec);
        let restart = Restart::of_change(&name(kind, "web"), &before, &after);
        assert_eq!(restart.map(Restart::as_str), expected, "{kind} {after}");
    }
}

#[test]
fn resuming_restarts_only_pods_that_are_behind() {
    for (updated, expected) in [(1, Some("now")), (2, None)] {
        let mut before = workload("1", json!({"paused": true}));
        before["status"] = json!({"replicas": 2, "updatedReplicas": updated});
        let restart = Restart::of_change(&name("Deployment", "web"), &before, &workload("1", json!({})));
        assert_eq!(restart.map(Restart::as_str), expected);
    }
}

#[test]
fn pod_restarts_for_a_new_image_but_not_for_a_label() {
    let pod = |image, label| json!({"metadata": {"labels": {"a": label}}, "spec": {"containers": [{"image": image}]}});
    assert!(Restart::of_change(&name("Pod", "web"), &pod("1", "x"), &pod("2", "x")).is_some());
    assert!(Restart::of_change(&name("Pod", "web"), &pod("1", "x"), &pod("1", "y")).is_none());
}

#[test]
fn recreation_restarts_pods_unless_they_are_orphaned_and_unchanged() {
    for (dependents, image, expected) in
        [(Dependents::Delete, "1", 1), (Dependents::Orphan, "1", 0), (Dependents::Orphan, "2", 1)]
    {
        let before = workload("1", json!({}));
        let after = workload(image, json!({"serviceName": "new"}));
        let plan =
            plan_of(&[(name("StatefulSet", "db"), Effect::Recreate { before: &before, after: &after, dependents })]);
        assert_eq!(plan.restarts().len(), expected, "{plan}");
    }
}

#[test]
fn recreation_of_a_job_restarts_pods_only_while_it_is_active() {
    for (kind, status, dependents, expected) in [
        ("Job", json!({"active": 1}), Dependents::Delete, 1),
        ("Job", json!({"active": 1}), Dependents::Orphan, 0),
        ("Job", json!({"succeeded": 1}), Dependents::Delete, 0),
        ("CronJob", json!({"active": [{}]}), Dependents::Delete, 1),
        ("CronJob", json!({}), Dependents::Delete, 0),
    ] {
        let before = json!({"status": status});
        let plan = plan_of(&[(name(kind, "db"), Effect::Recreate { before: &before, after: &json!({}), dependents })]);
        assert_eq!(plan.restarts().len(), expected, "{plan}");
    }
}

#[test]
fn text_and_json_list_each_action() {
    let before = workload("1", json!({}));
    let after = workload("2", json!({}));
    let plan = plan_of(&[
        (name("Service", "web"), CREATE),
        (name("Deployment", "web"), Effect::Change { before: &before, after: &after }),
        (name("ConfigMap", "old"), DELETE),
        (app(), Effect::Status { before: &json!({}), after: &json!({"status": {"url": "x"}}) }),
    ]);
    let expected = "\
App shop/web
  delete ConfigMap old
  change Deployment web (restarts Pods): spec.template.spec.containers[app].image
    image of app: 1 -> 2
  create Service web
  status: url
Plan for 1 parent: 1 to create, 1 to change, 1 to delete; 1 workload restarts.";
    assert_eq!(plan.to_string(), expected);
    assert_eq!(plan.restarts(), ["Deployment shop/web"]);
    assert_eq!(plan.exit_code(), 2);

    let object = |group, kind, name| json!({"group": group, "kind": kind, "namespace": "shop", "name": name});
    let plain_change = |object: Value, action: &str| {
        json!({
            "object": object, "action": action, "fields": [], "restart": null,
            "stop": false, "images": [], "replicas": null, "warnings": [],
        })
    };
    let image = "spec.template.spec.containers[app].image";
    let expected = json!({
        "version": 1,
        "complete": true,
        "summary": {"parents": 1, "create": 1, "change": 1, "recreate": 0, "delete": 1, "restart": 1, "stop": 0},
        "entries": [{
            "parent": object("", "App", "web"),
            "held": false,
            "paused": false,
            "cleanupDeferred": false,
            "changes": [
                plain_change(object("", "ConfigMap", "old"), "delete"),
                {
                    "object": object("apps", "Deployment", "web"), "action": "change", "fields": [image], "restart": "now",
                    "stop": false, "images": [{"container": "app", "old": "1", "new": "2"}], "replicas": null, "warnings": [],
                },
                plain_change(object("", "Service", "web"), "create"),
            ],
            "statuses": [{"object": object("", "App", "web"), "fields": ["status.url"]}],
            "incomplete": [],
        }],
    });
    assert_eq!(json_of(&plan), expected);
}

#[test]
fn status_is_not_a_change() {
    let plan = plan_of(&[(app(), Effect::Status { before: &json!({}), after: &json!({"status": {"url": "x"}}) })]);
    assert_eq!(plan.to_string(), "App shop/web\n  status: url\nPlan for 1 parent: no changes.");
    assert_eq!(plan.exit_code(), 0);
}

#[test]
fn long_lists_of_fields_are_shortened_only_in_the_text() {
    let after = json!({"data": Value::from_iter((0..10).map(|index| (format!("k{index}"), "")))});
    let plan = plan_of(&[(name("ConfigMap", "a"), Effect::Change { before: &json!({}), after: &after })]);
    assert!(plan.to_string().contains("data.k7 and 2 more\n"), "{plan}");
    assert!(plan.to_json().contains("data.k9"));
}

#[test]
fn no_value_is_printed() {
    let secret = |value: &str| {
        let annotations = json!({"kubectl.kubernetes.io/last-applied-configuration": value});
        json!({"metadata": {"annotations": annotations}, "data": {"password": value}})
    };
    let mut planner = Planner::default();
    planner.write(
        None,
        &name("Secret", "db"),
        Effect::Change { before: &secret("hunter1"), after: &secret("hunter2") },
    );
    planner.incomplete(None, r#"spec.url: Invalid value: "hunter3": must be a URL"#);
    let plan = planner.finish();
    assert!(plan.to_string().contains("change Secret shop/db: data.password\n"), "{plan}");
    assert!(plan.to_string().contains("must be a URL"), "{plan}");
    assert!(!format!("{plan} {plan:?} {}", plan.to_json()).contains("hunter"), "{plan}");
}

#[test]
fn text_of_objects_is_escaped() {
    let hostile = "a\n\x1b[2J\u{9b}\u{202e}";
    let after = json!({"data": {hostile: ""}, "env": [{"name": hostile}]});
    let mut planner = Planner::default();
    let parent = name(hostile, hostile);
    planner.write(Some(&parent), &name(hostile, hostile), Effect::Change { before: &json!({}), after: &after });
    planner.incomplete(Some(&parent), hostile);
    let plan = planner.finish();
    assert_eq!(plan.to_string().lines().count(), 4);
    assert!(!plan.to_string().replace('\n', "").contains(Escaped::applies_to), "{plan}");
    assert!(!plan.to_json().contains(Escaped::applies_to));
    let json: Value = serde_json::from_str(&plan.to_json()).unwrap();
    assert_eq!(json["entries"][0]["parent"]["name"], hostile);
}

#[test]
fn second_write_to_an_object_is_incomplete_unless_it_is_independent() {
    let stored = json!({"metadata": {}, "spec": {}});
    let finalized = json!({"metadata": {"finalizers": ["a"]}, "spec": {}});
    let labelled = json!({"metadata": {"labels": {"a": ""}}, "spec": {}});
    let scaled = json!({"metadata": {}, "spec": {"replicas": 2}});
    let change = |after| Effect::Change { before: &stored, after };
    for (first, second, is_complete) in [
        (change(&finalized), change(&labelled), true),
        (change(&scaled), change(&scaled), true),
        (change(&stored), change(&scaled), true),
        (change(&scaled), change(&labelled), false),
        (change(&labelled), change(&stored), false),
        (DELETE, change(&scaled), false),
    ] {
        let plan = plan_of(&[(app(), first), (app(), second)]);
        assert_eq!(plan.is_complete(), is_complete, "{plan}");
    }
}

#[test]
fn reconcile_that_fails_is_never_no_changes() {
    for (verdict, reason) in [
        (Verdict::GiveUp("no".into()), "failed: no"),
        (Verdict::Panicked("no".into()), "panicked: no"),
        (Verdict::CutShort(informer_core::time::Duration::from_secs(1)), "was cancelled after 1s"),
    ] {
        let mut planner = Planner::default();
        let failure = describe_failure(&verdict);
        planner.reconciled(&app(), "apps", failure.as_deref());
        let plan = planner.finish();
        let summary = "INCOMPLETE plan for 1 parent: no changes found.";
        assert_eq!(
            plan.to_string(),
            format!("App shop/web\n  incomplete: the reconcile of controller apps {reason}\n{summary}")
        );
        assert_eq!(plan.exit_code(), 3);
    }
}
