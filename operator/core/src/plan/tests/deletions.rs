//! Which deletions stop Pods.

use super::*;

#[test]
fn deletion_stops_pods_unless_there_are_none_or_they_are_orphaned() {
    let replicas = |count: u32| json!({"spec": {"replicas": count}});
    let policy = |policy: &str| json!({"propagationPolicy": policy});
    let finalized = |name: &str| json!({"metadata": {"finalizers": [name]}, "status": {"active": 1}});
    let active = json!({"status": {"active": 1}});
    for (kind, before, options, expected) in [
        ("StatefulSet", replicas(3), policy("Background"), true),
        ("StatefulSet", Value::Null, Value::Null, true),
        ("StatefulSet", replicas(0), policy("Background"), false),
        ("StatefulSet", replicas(3), policy("Orphan"), false),
        ("Deployment", replicas(3), json!({"orphanDependents": true}), false),
        ("Deployment", finalized("orphan"), Value::Null, false),
        ("Deployment", finalized("orphan"), policy("Foreground"), true),
        ("DaemonSet", json!({}), Value::Null, true),
        ("ReplicationController", replicas(1), Value::Null, false),
        ("Pod", json!({"status": {"phase": "Running"}}), policy("Orphan"), true),
        ("Pod", json!({"status": {"phase": "Succeeded"}}), Value::Null, false),
        ("Job", active.clone(), policy("Background"), true),
        ("Job", active, Value::Null, false),
        ("Job", finalized("foregroundDeletion"), Value::Null, true),
        ("Job", json!({"status": {"succeeded": 1}}), policy("Background"), false),
        ("CronJob", json!({"status": {"active": [{}]}}), Value::Null, true),
        ("CronJob", json!({}), Value::Null, false),
        ("ConfigMap", json!({}), Value::Null, false),
    ] {
        let plan = plan_of(&[(name(kind, "db"), Effect::Delete { before: &before, options: &options })]);
        assert_eq!(!plan.restarts().is_empty(), expected, "{kind} {before} {options}");
    }
}

#[test]
fn deletion_is_not_a_restart_in_the_json() {
    let before = workload("db:1", json!({"replicas": 3}));
    let after = workload("db:2", json!({"replicas": 3}));
    let delete = (name("StatefulSet", "db"), Effect::Delete { before: &before, options: &Value::Null });
    let expected = "\
App shop/web
  delete StatefulSet db (stops Pods)
    image of app: db:1 -> (none)
    replicas: 3 -> (none)
Plan for 1 parent: 1 to delete; 1 workload stops.";
    assert_eq!(plan_of(core::slice::from_ref(&delete)).to_string(), expected);

    let plan = plan_of(&[delete, (name("StatefulSet", "web"), Effect::Change { before: &before, after: &after })]);
    assert_eq!(plan.restarts(), ["StatefulSet shop/db", "StatefulSet shop/web"]);
    assert!(plan.to_string().ends_with("; 1 workload restarts, 1 workload stops."), "{plan}");
    let json = json_of(&plan);
    assert_eq!([&json["summary"]["restart"], &json["summary"]["stop"]], [1, 1]);
    let deletion = &json["entries"][0]["changes"][0];
    assert_eq!([&deletion["restart"], &deletion["stop"]], [&Value::Null, &Value::Bool(true)]);
}
