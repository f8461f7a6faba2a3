//! The oracle: after a plan, a run of the same release makes the planned changes and restarts, and no others.
//!
//! `INFORMER_PLAN_SEED=N` chooses other upgrades.

use super::*;
use informer_core::rng::Rng;
use informer_testkit::PodState;

const PARENTS: usize = 16;

/// The positions of a parent's children.
const WORKLOAD: usize = 0;
const SERVICE: usize = 1;
const CONFIG_MAP: usize = 2;
const SECRET: usize = 3;

const UPGRADES: u64 = 16;
const EDITS: u64 = 7;

fn first_children(name: &str, resource: &Resource) -> Vec<Value> {
    let mut workload = workload(resource, name);
    if *resource == STATEFUL_SETS {
        set(&mut workload, "/spec/podManagementPolicy", json!("Parallel"));
    }
    let map = object(&CONFIG_MAPS, name, json!({"data": {"a": "1", "b": "1"}}));
    vec![workload, service(name), map, object(&SECRETS, name, json!({"stringData": {"password": "1"}}))]
}

/// Makes one change that a new release might have.
fn upgrade(children: &mut Vec<Value>, name: &str, choice: u64) {
    let workload = &mut children[WORKLOAD];
    let is_deployment = workload["kind"] == "Deployment";
    match choice {
        0 => set(workload, "APP/image", json!("app:2")),
        1 => set(workload, "APP/env", json!([{"name": "NEW", "value": "a"}, {"name": "MODE", "value": "a"}])),
        2 => set(workload, "APP/readinessProbe", Value::Null),
        3 => set(workload, "APP/resources/requests/cpu", json!("500m")),
        4 => set(workload, "/spec/replicas", Value::Null),
        5 => set(workload, "/spec/replicas", json!(1)),
        6 => set(workload, "/metadata/annotations", Value::Null),
        7 => set(workload, "/metadata/labels", json!({"example.com/release": "2"})),
        8 if is_deployment => set(workload, "/spec/strategy", json!({"type": "Recreate"})),
        8 => set(workload, "/spec/minReadySeconds", json!(0)),
        9 if is_deployment => {
            let labels = json!({"app": name, "tier": "front"});
            set(workload, "/spec/selector/matchLabels", labels.clone());
            set(workload, "/spec/template/metadata/labels", labels);
            set(workload, "/option", json!("recreate"));
        }
        9 => {
            set(workload, "/spec/serviceName", json!(name));
            set(workload, "/option", json!("recreate_orphaning"));
        }
        10 => set(&mut children[SERVICE], "/spec/ports", json!([{"name": "http", "port": 81}])),
        11 => set(&mut children[SERVICE], "/metadata/name", json!(format!("{name}-renamed"))),
        12 => set(&mut children[CONFIG_MAP], "/data", json!({"a": "2"})),
        13 => set(&mut children[SECRET], "/stringData", json!({"password": "2", "user": "2"})),
        14 => set(workload, "APP/imagePullPolicy", json!("IfNotPresent")),
        _ => children.push(object(&CONFIG_MAPS, &format!("{name}-new"), json!({}))),
    }
}

/// Makes one change that an administrator might make while the operator is down.
fn edit(scene: &Scene, name: &str, workload: &Resource, choice: u64) {
    let container = |fields: Value| json!({"spec": {"template": {"spec": {"containers": [fields]}}}});
    let (resource, patch) = match choice {
        0 => (workload, json!({"spec": {"replicas": 1}})),
        1 => (workload, container(json!({"name": "app", "image": "app:hotfix"}))),
        2 => (workload, container(json!({"name": "app", "env": [{"name": "DEBUG", "value": "1"}]}))),
        3 => {
            (workload, container(json!({"name": "app", "readinessProbe": {"httpGet": null, "tcpSocket": {"port": 1}}})))
        }
        4 => (workload, json!({"metadata": {"annotations": {"informer-child": null}}})),
        5 => (&CONFIG_MAPS, json!({"metadata": {"ownerReferences": null}, "data": {"a": "edited", "c": "added"}})),
        _ => return scene.send("DELETE", &SERVICES, name, json!({})),
    };
    scene.send("STRATEGIC", resource, name, patch);
}

/// Waits until no workload is rolling. Returns the uids of each one's Pods.
fn settled_pods(scene: &Scene) -> BTreeMap<String, BTreeSet<String>> {
    let mut uids = BTreeMap::new();
    eventually("the rollouts", || {
        let workloads = scene.snapshot(&[DEPLOYMENTS, STATEFUL_SETS]);
        let pods = scene.snapshot(&[PODS]);
        workloads.iter().all(|(kind_and_name, workload)| {
            let name = workload["metadata"]["name"].as_str().unwrap();
            let selector = workload["spec"]["selector"]["matchLabels"].as_object().unwrap();
            let own: Vec<_> = pods.values().filter(|pod| pod["metadata"]["labels"]["app"] == name).collect();
            let is_selected =
                |pod: &&Value| selector.iter().all(|(label, value)| pod["metadata"]["labels"][label] == *value);
            let own_uids = own.iter().map(|pod| pod["metadata"]["uid"].to_string());
            uids.insert(kind_and_name.replace(' ', &format!(" {}/", scene.namespace)), own_uids.collect());
            let replicas = &workload["spec"]["replicas"];
            let status = &workload["status"];
            status["observedGeneration"] == workload["metadata"]["generation"]
                && ["replicas", "updatedReplicas", "readyReplicas"].iter().all(|count| status[count] == *replicas)
                && *replicas == own.len()
                && own.iter().all(is_selected)
        })
    });
    uids
}

/// The scalars of an object by their paths, as a plan writes them. It leaves out what no operator writes.
fn leaves(path: &str, value: &Value, found: &mut BTreeMap<String, Value>) {
    const IGNORED: [&str; 7] = [
        "status",
        "metadata.resourceVersion",
        "metadata.generation",
        "metadata.managedFields",
        "metadata.annotations.informer-child",
        "metadata.annotations.informer-child-fields",
        "metadata.annotations[\"deployment.kubernetes.io/revision\"]",
    ];
    match value {
        _ if IGNORED.contains(&path) => {}
        Value::Object(members) => {
            for (name, member) in members {
                let step = if name.contains(['.', '/']) { format!("[{name:?}]") } else { format!(".{name}") };
                leaves(format!("{path}{step}").trim_start_matches('.'), member, found);
            }
        }
        Value::Array(items) if items.iter().all(|item| item["name"].is_string()) => {
            for item in items {
                leaves(&format!("{path}[{}]", item["name"].as_str().unwrap()), item, found);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => {
            found.insert(path.into(), value.clone());
        }
    }
}

fn changed_leaves(before: &Value, after: &Value) -> BTreeSet<String> {
    let [before, after] = [before, after].map(|object| {
        let mut found = BTreeMap::new();
        leaves("", object, &mut found);
        found
    });
    before.keys().chain(after.keys()).filter(|path| before.get(*path) != after.get(*path)).cloned().collect()
}

/// Checks one object against its entry in the plan, which is null if it has none.
fn check(name: &str, before: Option<&Value>, after: Option<&Value>, planned: &Value) {
    let mut changed = BTreeSet::new();
    let action = match (before, after) {
        (None, None) => None,
        (None, Some(_)) => Some("create"),
        (Some(_), None) => Some("delete"),
        (Some(before), Some(after)) if before["metadata"]["uid"] != after["metadata"]["uid"] => Some("recreate"),
        (Some(before), Some(after)) => {
            changed = changed_leaves(before, after);
            (!changed.is_empty()).then_some("change")
        }
    };
    assert_eq!(planned["action"].as_str(), action, "{name}: {changed:?}");
    if action != Some("change") {
        return;
    }
    let fields: Vec<_> = planned["fields"].as_array().unwrap().iter().map(|field| field.as_str().unwrap()).collect();
    let covers = |field: &str, leaf: &str| {
        leaf.strip_prefix(field).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
    };
    for leaf in &changed {
        assert!(fields.iter().any(|field| covers(field, leaf)), "{name}: {leaf} has changed, but is not in {fields:?}");
    }
    for field in fields {
        assert!(
            changed.iter().any(|leaf| covers(field, leaf)),
            "{name}: {field} is planned, but is not in {changed:?}"
        );
    }
}

#[test]
#[ignore = "needs kube-controller-manager"]
fn run_makes_the_planned_changes_and_restarts_and_no_others() {
    let assets = std::path::PathBuf::from(std::env::var_os("KUBEBUILDER_ASSETS").unwrap_or_default());
    assert!(assets.join("kube-controller-manager").is_file(), "KUBEBUILDER_ASSETS has no kube-controller-manager");
    let seed = std::env::var("INFORMER_PLAN_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut rng = Rng::new(seed);
    cluster().run_pods(|_| PodState::Ready).unwrap();
    let scene = Scene::new("oracle");
    let kinds: BTreeMap<_, _> = (0..PARENTS)
        .map(|index| (format!("site-{index:02}"), if rng.below(3) == 0 { STATEFUL_SETS } else { DEPLOYMENTS }))
        .collect();
    let mut release: Release = kinds.iter().map(|(name, kind)| (name.clone(), first_children(name, kind))).collect();
    scene.install(&release);
    assert_eq!(scene.plan(&release).exit_code(), 0);

    for (index, (name, children)) in release.iter_mut().enumerate() {
        // Each kind of upgrade occurs, whatever the seed.
        let choices = BTreeSet::from([index as u64 % UPGRADES, rng.below(UPGRADES), rng.below(2 * UPGRADES)]);
        for choice in choices.iter().filter(|choice| **choice < UPGRADES) {
            upgrade(children, name, *choice);
        }
        // Only a child with its annotation is recreated.
        let edit_choice = (index as u64 + seed) % (EDITS + 3);
        if edit_choice < EDITS && !(edit_choice == 4 && choices.contains(&9)) {
            edit(&scene, name, &kinds[name], edit_choice);
        }
    }
    let returns_early = format!("site-{:02}", rng.below(PARENTS as u64));
    release.get_mut(&returns_early).unwrap().insert(SECRET, Value::Null);

    let pods_before = settled_pods(&scene);
    let before = scene.snapshot(&CHILDREN);
    let plan = scene.plan(&release);
    println!("seed {seed}\n{plan}");
    for (name, unchanged) in scene.snapshot(&CHILDREN) {
        check(&name, before.get(&name), Some(&unchanged), &Value::Null);
    }
    scene.run(&release);
    let pods_after = settled_pods(&scene);
    let after = scene.snapshot(&CHILDREN);

    let json: Value = serde_json::from_str(&plan.to_json()).unwrap();
    let entries = json["entries"].as_array().unwrap();
    let incomplete = entries.iter().filter(|entry| entry["incomplete"] != json!([]));
    let incomplete: Vec<_> = incomplete.map(|entry| entry["parent"]["name"].as_str().unwrap()).collect();
    assert_eq!(incomplete, [&returns_early], "the plans of all other parents are complete");
    let mut planned = BTreeMap::new();
    for change in entries.iter().flat_map(|entry| entry["changes"].as_array().unwrap()) {
        let [kind, name] = ["kind", "name"].map(|member| change["object"][member].as_str().unwrap());
        planned.insert(format!("{kind} {name}"), change.clone());
    }
    for name in before.keys().chain(after.keys()).chain(planned.keys()) {
        check(name, before.get(name), after.get(name), planned.get(name).unwrap_or(&Value::Null));
    }
    let restarted = pods_before.iter().filter(|(name, uids)| uids.is_disjoint(&pods_after[*name]));
    assert_eq!(plan.restarts(), Vec::from_iter(restarted.map(|(name, _)| name.clone())));
    assert!((1..PARENTS).contains(&plan.restarts().len()), "some workloads restart, and some do not");
    assert!(!scene.plan(&release).has_changes());
}
