//! Parents with the same changes are listed together.

use super::*;

fn within(namespace: &str, kind: &str, object: &str) -> ObjectName {
    ObjectName { key: Key::new(namespace, object), ..name(kind, object) }
}

/// Adds a new image for the parent's Deployment, a ConfigMap that is named after it, and one that is not.
fn upgrade(planner: &mut Planner, namespace: &str, parent_name: &str, image: &str) {
    let parent = within(namespace, "App", parent_name);
    let mut write = |kind, name: &str, effect| planner.write(Some(&parent), &within(namespace, kind, name), effect);
    let before = workload("app:1", json!({}));
    let after = workload(image, json!({}));
    let status = json!({"status": {"url": parent_name}});
    write("Deployment", parent_name, Effect::Change { before: &before, after: &after });
    write("ConfigMap", &format!("{parent_name}-config"), CREATE);
    write("ConfigMap", "common", CREATE);
    write("App", parent_name, Effect::Status { before: &Value::Null, after: &status });
    planner.reconciled(&parent, "apps", None);
}

fn headings(planner: Planner) -> Vec<String> {
    planner.finish().to_string().lines().filter(|line| line.starts_with("App")).map(String::from).collect()
}

#[test]
fn parents_with_the_same_changes_are_grouped_only_in_the_text() {
    let mut planner = Planner::default();
    // The first two names also occur in a field path, an image and the name of another child.
    for name in ["a", "app"].map(String::from).into_iter().chain((2..200).map(|index| format!("web-{index:03}"))) {
        upgrade(&mut planner, "shop", &name, "app:2");
    }
    upgrade(&mut planner, "tenant", "web", "app:2");
    upgrade(&mut planner, "shop", "pinned", "app:3");
    let plan = planner.finish();
    let expected = "\
App shop/a, shop/app, shop/web-002 and 198 more
  create ConfigMap <name>-config
  create ConfigMap common
  change Deployment <name> (restarts Pods): spec.template.spec.containers[app].image
    image of app: app:1 -> app:2
  status: url
App shop/pinned
  create ConfigMap common
  create ConfigMap pinned-config
  change Deployment pinned (restarts Pods): spec.template.spec.containers[app].image
    image of app: app:1 -> app:3
  status: url
Plan for 202 parents: 404 to create, 202 to change; 202 workloads restart.";
    assert_eq!(plan.to_string(), expected);
    assert_eq!(json_of(&plan)["entries"].as_array().unwrap().len(), 202);
    assert!(!plan.to_json().contains("<name>"));
}

#[test]
fn group_replaces_names_in_fields_and_reasons() {
    let mut planner = Planner::default();
    for parent in [within("a", "App", "db"), within("b", "App", "b-cache")] {
        let child = ObjectName { kind: "Secret".into(), ..parent.clone() };
        let after = json!({"volumes": [{"name": format!("{}-data", parent.key.name())}]});
        planner.write(Some(&parent), &child, Effect::Change { before: &json!({}), after: &after });
        planner.incomplete(Some(&parent), &format!("{child} is denied"));
        planner.held(&parent);
    }
    let expected = "\
App a/db, b/b-cache (held: their rollouts wait until they are released)
  change Secret <name>: volumes[<name>-data]
  incomplete: Secret <namespace>/<name> is denied
INCOMPLETE";
    let plan = planner.finish();
    assert!(plan.to_string().starts_with(expected), "{plan}");
}

#[test]
fn group_hides_no_difference() {
    let mut planner = Planner::default();
    for parent in ["a", "b", "held", "paused", "warned"] {
        upgrade(&mut planner, "shop", parent, "app:2");
    }
    planner.held(&name("App", "held"));
    planner.paused(&name("App", "paused"));
    planner.warning(Some(&name("App", "warned")), &name("Deployment", "warned"), "careful");
    assert_eq!(headings(planner).len(), 4);

    // They differ only in a field that the text leaves out.
    let mut planner = Planner::default();
    for (parent, last) in [("a", "y"), ("b", "z")] {
        let keys = (0..8).map(|index| format!("k{index}")).chain([last.into()]);
        let after = json!({"data": Value::from_iter(keys.map(|key| (key, "")))});
        let effect = Effect::Change { before: &json!({}), after: &after };
        planner.write(Some(&name("App", parent)), &name("ConfigMap", parent), effect);
    }
    assert_eq!(headings(planner), ["App shop/a", "App shop/b"]);

    let mut planner = Planner::default();
    planner.write(Some(&name("App", "a")), &name("Role", "a"), CREATE);
    planner.write(Some(&name("App", "b")), &name("Role", "<name>"), CREATE);
    assert_eq!(headings(planner), ["App shop/a", "App shop/b"]);
}
