//! One program that is installed twice, with `only` for each one's class.

use super::*;
use std::collections::BTreeSet;

const FINALIZER: &str = "example.com/bucket";

/// Each cleanup that has run, as `LEASE: PARENT`.
#[derive(Clone, Default)]
struct Cleanups(Arc<Mutex<Vec<String>>>);

impl Cleanups {
    fn all(&self) -> Vec<String> {
        let mut all = self.0.lock().unwrap().clone();
        all.dedup();
        all
    }
}

fn declare_class(dbs: Controller<Db>, class: &'static str) -> Reconciler<Db> {
    dbs.manages_kind::<Service>().only(move |db| db.spec["class"] == class).reconcile(|db, cx| async move {
        cx.apply_child(&db, service(db.key().name())).await?;
        Ok(End::complete())
    })
}

/// An operator without controllers, whose Lease is `NAMESPACE-LEASE`.
fn with_lease(site: &Site, lease: &str) -> Operator {
    let election = LeaderElection::new(&format!("{}-{lease}", site.namespace));
    site.operator().options(move |options| options.leader_election(election.clone()))
}

fn install(site: &Site, lease: &'static str, class: &'static str, cleanups: &Cleanups) -> RunningOperator<Factory> {
    let cleanups = cleanups.clone();
    site.run(&with_lease(site, lease).controller(move |dbs| {
        let cleanups = cleanups.clone();
        declare_class(dbs, class).finalizer(FINALIZER, move |db, _| {
            cleanups.0.lock().unwrap().push(format!("{lease}: {}", db.key().name()));
            async { Ok(End::complete()) }
        })
    }))
}

/// An installation whose Lease, field manager and children are named after its class.
fn install_named(site: &Site, class: &'static str, cleanups: &Cleanups) -> RunningOperator<Factory> {
    let cleanups = cleanups.clone();
    site.run(&with_lease(site, class).controller(move |dbs: Controller<Db>| {
        let cleanups = cleanups.clone();
        let members = dbs.field_manager(class).manages_kind::<Service>().only(move |db| db.spec["class"] == class);
        let reconciler = members.reconcile(move |db, cx| async move {
            cx.apply_child(&db, service(&format!("{class}-{}", db.key().name()))).await?;
            Ok(End::complete())
        });
        reconciler.finalizer(FINALIZER, move |db, _| {
            cleanups.0.lock().unwrap().push(format!("{class}: {}", db.key().name()));
            async { Ok(End::complete()) }
        })
    }))
}

/// The name and value of the annotation with the parent's installation.
fn record(site: &Site, name: &str) -> (String, String) {
    let annotations = site.get("dbs", name)["metadata"]["annotations"].take();
    let mut annotations = annotations.as_object().into_iter().flatten();
    let record = annotations.find(|(name, _)| name.starts_with("informer-note-installation-"));
    record.map(|(name, value)| (name.clone(), value.as_str().unwrap().into())).unwrap_or_default()
}

fn annotate(site: &Site, name: &str, annotations: Value) {
    site.cluster.patch("dbs", &site.key(name), &json!({"metadata": {"annotations": annotations}})).unwrap();
}

fn settle(site: &Site, installations: &[&RunningOperator<Factory>]) {
    for running in installations {
        site.cluster.wait_idle(running.factory()).unwrap();
    }
}

fn assert_installations_leave_each_other_alone(site: &Site) {
    let cleanups = Cleanups::default();
    let blue = install(site, "blue", "a", &cleanups);
    let green = install(site, "green", "b", &cleanups);
    for name in ["a1", "a2", "b1"] {
        site.create(name, json!({"class": &name[..1]}));
        site.await_ready(name, "True Ready");
    }
    let uids = || ["a1", "b1"].map(|name| site.get("services", name)["metadata"]["uid"].take());
    let before = uids();
    settle(site, &[&blue, &green]);
    green.stop().unwrap();
    let green = install(site, "green", "b", &cleanups);
    settle(site, &[&blue, &green]);
    assert_eq!(cleanups.all(), [""; 0]);
    assert!(before.iter().all(Value::is_string) && uids() == before);

    site.edit("a1", json!({"class": "none"}));
    until("the teardown", || site.get("services", "a1").is_null());
    settle(site, &[&blue, &green]);
    assert_eq!(cleanups.all(), [""; 0]);
    for name in ["a1", "b1"] {
        site.cluster.delete("dbs", &site.key(name)).unwrap();
        until("the deletion", || site.get("dbs", name).is_null());
    }
    settle(site, &[&blue, &green]);
    assert_eq!(cleanups.all(), ["blue: a1", "green: b1"]);
    assert_eq!(site.events("b1"), [""; 0]);

    // Whether or not the first installation begins its teardown, the parent ends up whole in the second.
    site.edit("a2", json!({"class": "b"}));
    until("the takeover", || record(site, "a2").1.ends_with("-green"));
    settle(site, &[&blue, &green]);
    assert_eq!(site.get("dbs", "a2")["metadata"]["finalizers"], json!([FINALIZER]));
    assert!(site.get("services", "a2").is_object());
}

#[test]
fn two_installations_leave_each_others_parents_alone() {
    assert_installations_leave_each_other_alone(&Site::simulated());
}

#[test]
fn installations_with_different_names_and_one_finalizer_leave_each_other_alone() {
    let site = Site::simulated();
    let cleanups = Cleanups::default();
    let [blue, green] = ["a", "b"].map(|class| install_named(&site, class, &cleanups));
    site.create("a1", json!({"class": "a"}));
    site.await_ready("a1", "True Ready");
    settle(&site, &[&blue, &green]);
    assert_eq!(cleanups.all(), [""; 0]);

    site.cluster.delete("dbs", &site.key("a1")).unwrap();
    until("the deletion", || site.get("dbs", "a1").is_null());
    assert_eq!(cleanups.all(), ["a: a1"]);
}

#[test]
fn parent_that_moves_to_an_installation_with_another_name_loses_its_old_children() {
    let site = Site::simulated();
    let cleanups = Cleanups::default();
    let [blue, green] = ["a", "b"].map(|class| install_named(&site, class, &cleanups));
    site.create("db", json!({"class": "a"}));
    site.await_ready("db", "True Ready");
    blue.stop().unwrap();
    site.edit("db", json!({"class": "b"}));
    until("the takeover", || site.get("services", "b-db").is_object());

    let blue = install_named(&site, "a", &cleanups);
    until("the teardown", || site.get("services", "a-db").is_null());
    settle(&site, &[&blue, &green]);
    assert_eq!(cleanups.all(), [""; 0]);
    assert_eq!(site.get("dbs", "db")["metadata"]["finalizers"], json!([FINALIZER]));
    assert!(site.get("services", "b-db").is_object());
    site.await_ready("db", "True Ready");
}

#[test]
fn parent_that_has_moved_to_another_finalizer_gets_both_cleanups_when_it_is_deleted() {
    for has_children in [false, true] {
        assert_both_cleanups_run(has_children);
    }
}

fn assert_both_cleanups_run(has_children: bool) {
    let site = Site::simulated();
    let cleanups = Cleanups::default();
    let install = |class: &'static str| {
        let cleanups = cleanups.clone();
        site.run(&with_lease(&site, class).controller(move |dbs: Controller<Db>| {
            let cleanups = cleanups.clone();
            let dbs = if has_children { dbs.manages_kind::<Service>() } else { dbs };
            let members = dbs.only(move |db| db.spec["class"] == class);
            let reconciler = members.reconcile(|_, _| async { Ok(End::complete()) });
            reconciler.finalizer(&format!("example.com/{class}"), move |db, _| {
                cleanups.0.lock().unwrap().push(format!("{class}: {}", db.key().name()));
                async { Ok(End::complete()) }
            })
        }))
    };
    let [blue, _green] = ["a", "b"].map(install);
    site.create("db", json!({"class": "a"}));
    site.await_ready("db", "True Ready");
    blue.stop().unwrap();
    site.edit("db", json!({"class": "b"}));
    site.await_ready("db", "True Ready");

    let blue = install("a");
    settle(&site, &[&blue]);
    assert_eq!(cleanups.all(), [""; 0]);

    site.cluster.delete("dbs", &site.key("db")).unwrap();
    until("the deletion", || site.get("dbs", "db").is_null());
    assert_eq!(BTreeSet::from_iter(cleanups.all()), ["a: db", "b: db"].map(String::from).into());
}

fn assert_mistyped_class_runs_no_cleanup(site: &Site) {
    let cleanups = Cleanups::default();
    let names = ["a1", "a2", "a3"];
    let running = install(site, "blue", "a", &cleanups);
    for name in names {
        site.create(name, json!({"class": "a"}));
        site.await_ready(name, "True Ready");
    }
    running.stop().unwrap();

    let mistyped = with_lease(site, "blue").controller(|dbs: Controller<Db>| {
        declare_class(dbs.supports_plan(), "A").finalizer(FINALIZER, |_, _| async { Ok(End::complete()) })
    });
    let plan = site.plan(&mistyped);
    assert!(plan.to_string().contains("their outside resources stay until they are deleted"), "{plan}");

    let running = install(site, "blue", "A", &cleanups);
    for name in names {
        until("the teardown", || site.get("services", name).is_null());
        until("the Event", || site.events(name).iter().any(|event| event.starts_with("CleanupDeferred: ")));
        assert_eq!(site.get("dbs", name)["metadata"]["finalizers"], json!([FINALIZER]));
    }
    assert_eq!(cleanups.all(), [""; 0]);
    site.cluster.delete("dbs", &site.key("a1")).unwrap();
    until("the deletion", || site.get("dbs", "a1").is_null());
    running.stop().unwrap();

    let _running = install(site, "blue", "a", &cleanups);
    until("the children", || site.list("services").len() == 2);
    assert_eq!(cleanups.all(), ["blue: a1"]);
}

#[test]
fn mistyped_class_runs_no_cleanup() {
    assert_mistyped_class_runs_no_cleanup(&Site::simulated());
}

fn assert_replaced_parent_stays_with_its_installation(site: &Site) {
    let cleanups = Cleanups::default();
    let blue = install(site, "blue", "a", &cleanups);
    site.create("db", json!({"class": "a"}));
    site.await_ready("db", "True Ready");
    let replacement = json!({"metadata": {"finalizers": null, "annotations": null}, "spec": {"class": "A"}});
    site.cluster.patch("dbs", &site.key("db"), &replacement).unwrap();
    until("the finalizer", || site.get("dbs", "db")["metadata"]["finalizers"] == json!([FINALIZER]));
    blue.stop().unwrap();

    site.cluster.delete("dbs", &site.key("db")).unwrap();
    let green = install(site, "green", "b", &cleanups);
    settle(site, &[&green]);
    let _blue = install(site, "blue", "a", &cleanups);
    until("the deletion", || site.get("dbs", "db").is_null());
    assert_eq!(cleanups.all(), ["blue: db"]);
}

#[test]
fn replaced_parent_stays_with_its_installation() {
    assert_replaced_parent_stays_with_its_installation(&Site::simulated());
}

#[test]
fn living_parent_of_another_operators_kind_is_cleaned_up_when_it_leaves() {
    let site = Site::simulated();
    site.cluster.apply(&crd().to_string()).unwrap();
    let cleanups = Cleanups::default();
    let record = cleanups.clone();
    let guest = Operator::new("guest", "1").namespaces([&site.namespace]).controller(move |dbs| {
        let record = record.clone();
        declare_class(dbs, "a").condition_type("GuestReady").finalizer(FINALIZER, move |db, _| {
            record.0.lock().unwrap().push(db.key().name().into());
            async { Ok(End::complete()) }
        })
    });
    let running = site.run(&guest);
    for name in ["edited", "replaced"] {
        site.create(name, json!({"class": "a"}));
    }
    settle(&site, &[&running]);

    site.edit("edited", json!({"class": "none"}));
    until("the finalizer to go", || site.get("dbs", "edited")["metadata"]["finalizers"].get(0).is_none());
    let replacement = json!({"metadata": {"finalizers": null}, "spec": {"class": "none"}});
    site.cluster.patch("dbs", &site.key("replaced"), &replacement).unwrap();
    until("both cleanups", || cleanups.all() == ["edited", "replaced"]);
}

#[test]
fn teardown_after_a_move_does_not_forget_a_lost_password() {
    let site = Site::simulated();
    let blue = with_lease(&site, "a").controller(|dbs: Controller<Db>| {
        let members = dbs.manages_kind::<Secret>().manages_kind::<Service>().only(|db| db.spec["class"] == "a");
        let reconciler = members.reconcile(|db, cx| async move {
            let password = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "password"}});
            cx.apply_child(&db, Child::new(password).create_only()).await?;
            cx.apply_child(&db, service("a-db")).await?;
            Ok(End::complete())
        });
        reconciler.finalizer(FINALIZER, |_, _| async { Ok(End::complete()) })
    });
    let running = site.run(&blue);
    site.create("db", json!({"class": "a"}));
    site.await_ready("db", "True Ready");
    running.stop().unwrap();
    site.cluster.delete("secrets", &site.key("password")).unwrap();
    let _green = install_named(&site, "b", &Cleanups::default());
    site.edit("db", json!({"class": "b"}));
    until("the takeover", || site.get("services", "b-db").is_object());

    let running = site.run(&blue);
    until("the teardown", || site.get("services", "a-db").is_null());
    settle(&site, &[&running]);
    let annotations = site.get("dbs", "db")["metadata"]["annotations"].to_string();
    assert!(annotations.contains("Secret/password"), "{annotations}");
}

#[test]
fn sharded_installations_without_a_finalizer_keep_their_children() {
    let site = Site::simulated();
    let [blue, green] = ["a", "b"].map(|class| {
        let operator = site.operator().without_leader_election().options(|_| informer_tokio::ManagerOptions::new());
        site.run(&operator.sharded(Sharding::new(class, 2), InformerSpec::new, move |dbs| declare_class(dbs, class)))
    });
    for class in ["a", "b"] {
        site.create(class, json!({"class": class}));
        site.await_ready(class, "True Ready");
        assert_eq!(record(&site, class).1, format!("1 default/{class}"));
    }
    let before = site.list("services");
    settle(&site, &[&blue, &green]);
    assert!(before.len() == 2 && site.list("services") == before);
}

/// Returns the installation `new`. The parent `left` has opted out while neither ran, and is being deleted.
fn move_installation(site: &Site, cleanups: &Cleanups) -> RunningOperator<Factory> {
    let old = install(site, "old", "a", cleanups);
    for name in ["stays", "deleted", "left", "unrecorded"] {
        site.create(name, json!({"class": "a"}));
        site.await_ready(name, "True Ready");
    }
    old.stop().unwrap();
    annotate(site, "unrecorded", Value::Null);
    for name in ["left", "unrecorded"] {
        site.edit(name, json!({"class": "none"}));
    }
    for name in ["left", "deleted"] {
        site.cluster.delete("dbs", &site.key(name)).unwrap();
    }

    let new = install(site, "new", "a", cleanups);
    until("the takeover", || record(site, "stays").1.ends_with("-new"));
    until("the deletion", || site.get("dbs", "deleted").is_null());
    until("the teardown without a record", || site.get("services", "unrecorded").is_null());
    site.edit("stays", json!({"class": "none"}));
    until("the teardown after the takeover", || site.get("services", "stays").is_null());
    assert!(site.get("dbs", "left").is_object() && !cleanups.all().contains(&"new: left".into()));
    new
}

#[test]
fn moved_installation_takes_over_its_members() {
    move_installation(&Site::simulated(), &Cleanups::default());
}

#[test]
fn installations_that_select_the_same_parent_stop_taking_it_from_each_other() {
    let site = Site::simulated();
    let [blue, green] = ["blue", "green"].map(|lease| install(&site, lease, "a", &Cleanups::default()));
    site.create("a", json!({"class": "a"}));
    site.await_ready("a", "True Ready");
    until("the writes to end", || {
        let before = site.get("dbs", "a");
        std::thread::sleep(std::time::Duration::from_millis(500));
        site.get("dbs", "a") == before
    });
    drop((blue, green));
}

#[test]
fn parent_that_cannot_be_annotated_is_reconciled_without_a_record() {
    let site = Site::simulated();
    let first_attempt = Arc::new(OnceLock::new());
    let seen = Arc::clone(&first_attempt);
    let operator = site.operator().controller(move |dbs: Controller<Db>| {
        let seen = Arc::clone(&seen);
        dbs.manages_kind::<Service>().only(|_| true).reconcile(move |_, cx| {
            seen.get_or_init(|| cx.attempt());
            async { Ok(End::complete()) }
        })
    });
    site.run(&operator).stop().unwrap();
    site.create("a", json!({}));
    site.cluster.inject(Fault::fail(403).resource("dbs").name("a"));
    let _running = site.run(&operator);
    site.await_ready("a", "True Ready");
    assert_eq!(site.cluster.pending_faults(), 0);
    assert_eq!(first_attempt.get(), Some(&1));
}

#[test]
fn run_that_records_the_installation_gets_the_transformed_parent() {
    let site = Site::simulated();
    let normalized = || {
        InformerSpec::<Db>::new().transform(|mut db| {
            db.spec["size"] = "normal".into();
            Ok(db)
        })
    };
    let sizes = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&sizes);
    let _running = site.run(&site.operator().controller_with(normalized, move |dbs: Controller<Db>| {
        let seen = Arc::clone(&seen);
        dbs.manages_kind::<Service>().only(|_| true).reconcile(move |db, _| {
            seen.lock().unwrap().push(db.spec["size"].clone());
            async { Ok(End::complete()) }
        })
    }));
    site.create("a", json!({"size": "raw"}));
    site.await_ready("a", "True Ready");
    assert_ne!(record(&site, "a").1, "");
    assert_eq!(sizes.lock().unwrap()[0], "normal");
}

#[test]
fn parent_of_another_installation_gets_no_error_if_it_does_not_decode() {
    let site = Site::simulated();
    let blue = install(&site, "blue", "a", &Cleanups::default());
    site.create("a", json!({"class": "a", "size": 1_000}));
    site.await_ready("a", "True Ready");
    blue.stop().unwrap();
    let before = site.get("dbs", "a");
    let green = site.run(&with_lease(&site, "green").controller(|dbs: Controller<StrictDb>| {
        let done = |_, _| async { Ok(End::complete()) };
        dbs.only(|db| db.key().name() != "a").reconcile(done).finalizer(FINALIZER, done)
    }));
    settle(&site, &[&green]);
    assert_eq!(site.get("dbs", "a"), before);
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn two_installations_leave_each_others_parents_alone() {
        assert_installations_leave_each_other_alone(&Site::live("installed-twice"));
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn replaced_parent_stays_with_its_installation() {
        assert_replaced_parent_stays_with_its_installation(&Site::live("replaced-parent"));
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn mistyped_class_runs_no_cleanup() {
        assert_mistyped_class_runs_no_cleanup(&Site::live("mistyped-class"));
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn parent_that_left_during_a_move_gets_an_event_with_the_way_out() {
        let site = Site::live("moved");
        let cleanups = Cleanups::default();
        let _new = move_installation(&site, &cleanups);
        let event = until("the Event", || site.events("left").pop().ok_or_else(String::new));
        assert!(event.starts_with("OtherInstallation: ") && event.contains("default/moved-old"), "{event}");

        let command = event.split('`').nth(1).unwrap();
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", command]).env("KUBECONFIG", site.cluster.kubeconfig().unwrap());
        assert!(shell.status().unwrap().success(), "{command}");
        until("the deletion", || site.get("dbs", "left").is_null());
        assert!(cleanups.all().contains(&"new: left".into()));
    }
}
