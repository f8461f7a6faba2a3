//! The images, replica counts and warnings under a change.

use super::*;

#[test]
fn change_shows_images_replicas_and_warnings_and_no_other_value() {
    let before = json!({"spec": {"replicas": 2, "template": {"spec": {"containers": [
        {"name": "app", "image": "app:1", "args": ["hunter1"]},
        {"name": "same", "image": "same:1"},
    ]}}}});
    let mut after = before.clone();
    after["spec"]["replicas"] = 3.into();
    let pod = &mut after["spec"]["template"]["spec"];
    pod["containers"][0] = json!({"name": "app", "image": "app:2", "args": ["hunter2"]});
    pod["initContainers"] = json!([{"name": "init", "image": "init:1"}]);
    let mut planner = Planner::default();
    planner.warning(Some(&app()), &name("Deployment", "web"), "careful");
    planner.warning(Some(&app()), &name("Deployment", "unchanged"), "not shown");
    planner.write(Some(&app()), &name("Deployment", "web"), Effect::Change { before: &before, after: &after });
    let plan = planner.finish();

    let text = plan.to_string();
    let expected =
        ["image of app: app:1 -> app:2", "image of init: (none) -> init:1", "replicas: 2 -> 3", "warning: careful"];
    assert_eq!(Vec::from_iter(text.lines().filter_map(|line| line.strip_prefix("    "))), expected);
    let change = &json_of(&plan)["entries"][0]["changes"][0];
    let images = json!([
        {"container": "app", "old": "app:1", "new": "app:2"},
        {"container": "init", "old": null, "new": "init:1"},
    ]);
    assert_eq!(change["images"], images);
    assert_eq!(change["replicas"], json!({"old": 2, "new": 3}));
    assert_eq!(change["warnings"], json!(["careful"]));
    assert!(!format!("{text}{}", plan.to_json()).contains("hunter"), "{plan}");
}

#[test]
fn images_are_read_only_from_built_in_kinds() {
    let template = workload("app:1", json!({}));
    for (kind, after, is_shown) in [
        ("Pod", template["spec"]["template"].clone(), true),
        ("Job", template.clone(), true),
        ("CronJob", json!({"spec": {"jobTemplate": template}}), true),
        ("Database", workload("app:1", json!({"replicas": "app:1"})), false),
    ] {
        let plan = plan_of(&[(name(kind, "a"), Effect::Create { after: &after })]);
        assert_eq!(plan.to_string().contains("app:1"), is_shown, "{plan}");
    }
}

#[test]
fn scale_without_a_count_has_no_replicas() {
    let scale = |spec| json!({"kind": "Scale", "spec": spec});
    let effect = Effect::Change { before: &scale(json!({"replicas": 2})), after: &scale(json!({})) };
    let plan = plan_of(&[(name("Deployment", "web"), effect)]);
    assert!(plan.to_string().contains("\n    replicas: 2 -> 0\n"), "{plan}");
}

#[test]
fn images_warnings_and_grouped_parents_are_escaped() {
    let hostile = "a\n\x1b[2J\u{9b}\u{202e}";
    let after = json!({"spec": {"containers": [{"name": hostile, "image": hostile}]}});
    let mut planner = Planner::default();
    for parent in [name("App", "0"), name("App", hostile)] {
        planner.write(Some(&parent), &name("Pod", "pod"), Effect::Create { after: &after });
        planner.warning(Some(&parent), &name("Pod", "pod"), hostile);
    }
    let plan = planner.finish();
    assert_eq!(plan.to_string().lines().count(), 5, "{plan}");
    assert!(!plan.to_string().replace('\n', "").contains(Escaped::applies_to), "{plan}");
    assert!(!plan.to_json().contains(Escaped::applies_to));
}
