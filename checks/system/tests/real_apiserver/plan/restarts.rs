//! Restarts that no changed field shows: a new `resourceVersion` in a Pod template, and a deleted workload.

use super::*;
use informer_blocking::requests::PropagationPolicy;
use std::time::Duration;

/// Writes the object whose version goes into the Pod template, and returns that version.
type Write = Box<dyn Fn(&Context<DynamicObject>, &Obj<DynamicObject>) -> Result<String, Error> + Send + Sync>;

fn version(object: &Value) -> String {
    object["metadata"]["resourceVersion"].as_str().unwrap().into()
}

/// An operator whose Deployment has the result of `write` in its Pod template. It sets the flag after a reconcile.
fn versioned_operator(scene: &Scene, write: Write) -> (Manager, Arc<OnceLock<()>>) {
    let manager = new_manager(cluster().config());
    let has_run = Arc::new(OnceLock::new());
    let flag = Arc::clone(&has_run);
    Controller::new(scene.informer(&manager, &SITES))
        .field_manager("test")
        .manages(&scene.informer(&manager, &DEPLOYMENTS))
        .manages(&scene.informer(&manager, &CONFIG_MAPS))
        .supports_plan()
        .reconcile(move |site, cx| {
            let mut deployment = workload(&DEPLOYMENTS, "web");
            set(&mut deployment, "/spec/template/metadata/labels/config", write(&cx, &site)?.into());
            cx.apply_child(&site, deployment)?;
            flag.get_or_init(|| ());
            Ok(End::complete())
        })
        .without_status()
        .start();
    (manager, has_run)
}

fn run_versioned(scene: &Scene, write: Write) {
    let (manager, has_run) = versioned_operator(scene, write);
    let handle = manager.handle();
    let run = std::thread::spawn(move || manager.run());
    eventually("the reconcile", || has_run.get().is_some());
    handle.stop();
    run.join().unwrap().unwrap();
}

#[track_caller]
fn restarts(scene: &Scene, write: Write) -> bool {
    let plan = versioned_operator(scene, write).0.plan().unwrap();
    assert!(plan.is_complete(), "{plan}");
    !plan.restarts().is_empty()
}

#[test]
#[ignore = "needs kube-apiserver"]
fn version_of_a_changed_child_in_a_template_is_a_restart() {
    let apply = |name: &'static str, value: &'static str| -> Write {
        let fields = json!({"data": {"v": value}, "immutable": name == "immutable", "option": "recreate"});
        let map = object(&CONFIG_MAPS, name, fields);
        Box::new(move |cx, site| Ok(version(&cx.apply_child(site, child(map.clone()))?.parse()?)))
    };
    let scene = Scene::new("child-version");
    scene.create(&SITES, "web", json!({}));
    for name in ["mutable", "immutable"] {
        run_versioned(&scene, apply(name, "1"));
        assert!(!restarts(&scene, apply(name, "1")), "{name}");
        assert!(restarts(&scene, apply(name, "2")), "{name}");
    }
    assert!(restarts(&scene, apply("new", "1")));
}

#[test]
#[ignore = "needs kube-apiserver"]
fn version_of_an_object_that_the_client_changes_in_a_template_is_a_restart() {
    let write = |verb: &'static str, value: &'static str| -> Write {
        Box::new(move |cx, _| {
            let maps = cx.client().api_of::<DynamicObject>(CONFIG_MAPS);
            let key = Key::new("client-version", "config");
            let data = json!({"data": {"v": value}});
            let written = match verb {
                "apply" => maps.apply(&key, &data)?,
                "patch" => maps.merge_patch(&key, &data)?,
                "update" => maps.update(&key, &object(&CONFIG_MAPS, "config", data))?,
                _ => maps.create("client-version", &object(&CONFIG_MAPS, "new", data))?,
            };
            Ok(version(&written.parse().unwrap()))
        })
    };
    let scene = Scene::new("client-version");
    scene.create(&SITES, "web", json!({}));
    run_versioned(&scene, write("apply", "1"));
    for verb in ["apply", "patch", "update"] {
        assert!(!restarts(&scene, write(verb, "1")), "{verb}");
        assert!(restarts(&scene, write(verb, "2")), "{verb}");
    }
    assert!(restarts(&scene, write("create", "1")));
}

#[test]
#[ignore = "needs kube-apiserver"]
fn placeholder_version_works_in_the_later_steps_of_a_reconcile() {
    #[derive(Default, serde::Deserialize, serde::Serialize)]
    struct Fields {
        set: bool,
    }

    let scene = Scene::new("later-steps");
    scene.create(&SITES, "web", json!({}));
    let manager = new_manager(cluster().config());
    let informer = scene.informer(&manager, &SITES);
    let before = scene.snapshot(&[SITES]);
    let reconciler =
        Controller::new(informer.clone()).field_manager("test").supports_plan().reconcile(move |site, cx| {
            let key = site.key().to_key();
            let sites = cx.client().api_of::<DynamicObject>(SITES);
            let stored = cx.get(&key).unwrap();
            let placeholder = site.version().to_version();
            assert_eq!(placeholder.as_str(), format!("planned-{}", stored.version().as_str()));
            informer.at_least(&placeholder, Duration::from_secs(10))?;
            let guarded = json!({"metadata": {"resourceVersion": placeholder.as_str(), "labels": {"a": "b"}}});
            sites.merge_patch(&key, &guarded)?;
            _ = sites.dry_run().delete(&key, DeleteOptions::default().with_resource_version(placeholder.as_str()))?;
            let mut whole: Value = site.parse().unwrap();
            whole["status"] = json!({"updated": true});
            sites.update_status(&key, &whole)?;
            cx.report(&site, |fields: &mut Fields| fields.set = true)?;
            assert!(cx.save_status(&site)?);
            assert!(!cx.save_status(&stored)?);
            Ok(End::complete())
        });
    reconciler.finalizer("plan.test/a", |_, _| Ok(End::complete())).owns_status().start();
    let expected = "\
Site later-steps/web
  change Site web: metadata.finalizers, metadata.labels.a
  status: conditions[Ready], observedGeneration, set, updated
Plan for 1 parent: 1 to change; no workload restarts.";
    assert_eq!(manager.plan().unwrap().to_string(), expected);
    assert_eq!(scene.snapshot(&[SITES]), before);
}

#[test]
#[ignore = "needs kube-apiserver"]
fn renamed_workload_stops_its_pods_unless_it_has_none() {
    let scene = Scene::new("renamed");
    let mut idle = workload(&DEPLOYMENTS, "idle");
    set(&mut idle, "/spec/replicas", json!(0));
    scene.install(&release([workload(&STATEFUL_SETS, "db"), idle]));
    let plan = scene.plan(&release([workload(&STATEFUL_SETS, "store")]));
    let expected = "\
Site renamed/web
  delete Deployment idle
    image of app: app:1 -> (none)
    replicas: 0 -> (none)
  delete StatefulSet db (stops Pods)
    image of app: app:1 -> (none)
    replicas: 2 -> (none)
  create StatefulSet store
    image of app: (none) -> app:1
    replicas: (none) -> 2
Plan for 1 parent: 1 to create, 2 to delete; 1 workload stops.";
    assert_eq!(plan.to_string(), expected);
    assert_eq!(plan.restarts(), ["StatefulSet renamed/db"]);
}

#[test]
#[ignore = "needs kube-apiserver"]
fn delete_through_the_client_stops_pods_unless_it_orphans_them() {
    let scene = Scene::new("orphans");
    scene.create(&SITES, "web", json!({}));
    for name in ["collected", "deleted", "orphaning"] {
        scene.create(&DEPLOYMENTS, name, workload(&DEPLOYMENTS, name));
    }
    let manager = new_manager(cluster().config());
    Controller::new(scene.informer(&manager, &SITES)).supports_plan().start(|_, cx| {
        let deployments = cx.client().api_of::<DynamicObject>(DEPLOYMENTS);
        let collected = ListOptions::default().fields("metadata.name=collected".parse().unwrap());
        deployments.delete_collection("orphans", &collected, DeleteOptions::default())?;
        _ = deployments.delete(&Key::new("orphans", "deleted"), DeleteOptions::default())?;
        _ = deployments.delete(&Key::new("orphans", "orphaning"), PropagationPolicy::Orphan)?;
        Ok(Outcome::done())
    });
    let plan = manager.plan().unwrap();
    assert!(plan.to_string().ends_with("Plan for 1 parent: 3 to delete; 2 workloads stop."), "{plan}");
    assert_eq!(plan.restarts(), ["Deployment orphans/collected", "Deployment orphans/deleted"]);
}
