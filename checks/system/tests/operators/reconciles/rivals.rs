//! Two controllers of one kind in one program.

use super::*;
use informer_tokio::{Manager, ManagerOptions};
use std::panic::{AssertUnwindSafe, catch_unwind};

const PRUNES: &str = "each would prune the other's children";

async fn complete<T>(_: Obj<T>, _: Context<T>) -> Result<End, ReconcileError> {
    Ok(End::complete())
}

/// Applies the ConfigMap `PARENT-SUFFIX`.
fn with_map(dbs: Controller<Db>, suffix: &'static str) -> Reconciler<Db> {
    dbs.manages_kind::<ConfigMap>().reconcile(move |db, cx| async move {
        cx.apply_child(&db, config_map(&format!("{}-{suffix}", db.key().name()), "")).await?;
        Ok(End::complete())
    })
}

fn labelled(selector: &'static str) -> impl Fn() -> InformerSpec<Db> + Send + Sync {
    move || InformerSpec::new().labels(&selector.parse().unwrap())
}

fn named(name: &'static str) -> impl Fn() -> InformerSpec<Db> + Send + Sync {
    move || InformerSpec::new().filter(move |db| db.name == name)
}

/// Why the manager from `create` does not start. One that starts is stopped at once, and gives an empty string.
fn refusal_of(site: &Site, create: impl FnOnce(Client) -> Manager) -> String {
    let _entered = site.runtime.enter();
    let client = Client::connect(site.cluster.config()).unwrap();
    let manager = match catch_unwind(AssertUnwindSafe(|| create(client))) {
        Ok(manager) => manager,
        Err(panic) => return *panic.downcast::<String>().unwrap(),
    };
    let handle = manager.handle();
    let run = site.runtime.spawn(manager.run());
    until("the start or its failure", || run.is_finished() || handle.is_ready());
    handle.stop();
    site.runtime.block_on(run).unwrap().err().map(|error| error.to_string()).unwrap_or_default()
}

fn refusal(site: &Site, operator: Operator) -> String {
    let operator = operator.options(|options| options.handle_signals(false).check_needs(false));
    refusal_of(site, |client| operator.manager(client).unwrap())
}

fn install_crd(site: &Site) {
    site.run(&site.operator().controller(|dbs: Controller<Db>| dbs.reconcile(complete))).stop().unwrap();
}

fn assert_conflicts_are_refused(site: &Site) {
    install_crd(site);
    site.create("a", json!({"size": 1}));
    let first = || site.operator().controller(|dbs| with_map(dbs, "first").finalizer("example.com/a", complete));
    let second = |dbs: Controller<Db>| with_map(dbs, "second").condition_type("Second");
    let sharding = |name: &str| Sharding::new(&format!("{}-{name}", site.namespace), 2);
    let shards = |name| site.operator().sharded(sharding(name), InformerSpec::new, second);
    let other_type = |dbs: Controller<StrictDb>| dbs.manages_kind::<ConfigMap>().reconcile(complete).without_status();
    let same_finalizer = |dbs: Controller<Db>| {
        dbs.field_manager("other").reconcile(complete).finalizer("example.com/a", complete).without_status()
    };
    for (operator, expected) in [
        (first().controller(second), PRUNES),
        (first().controller(other_type), PRUNES),
        (first().controller_with(labelled("class=a"), second), PRUNES),
        (first().controller_with(named("a"), second), PRUNES),
        (first().sharded(sharding("one"), InformerSpec::new, second), PRUNES),
        (shards("one").sharded(sharding("two"), InformerSpec::new, second), PRUNES),
        (first().controller(|dbs: Controller<Db>| dbs.reconcile(complete)), "overwrite the other's condition Ready"),
        (first().controller(|dbs| with_map(dbs.field_manager("b"), "b")), "overwrite the other's condition Ready"),
        (first().controller(same_finalizer), "remove the finalizer example.com/a"),
    ] {
        let refusal = refusal(site, operator);
        assert!(refusal.contains(expected), "{refusal:?} lacks {expected:?}");
    }

    let by_hand = refusal_of(site, |client| {
        let mut manager = Manager::new(client, ManagerOptions::new().handle_signals(false)).unwrap();
        let start =
            |dbs: Informer<Db>| _ = with_map(Controller::new(dbs).field_manager("m"), "map").owns_status().start();
        start(manager.factory().informer());
        manager.sharded(sharding("hand"), InformerSpec::new, move |dbs, _| start(dbs)).unwrap();
        manager
    });
    assert!(by_hand.contains(PRUNES), "{by_hand}");

    let one_filter = refusal_of(site, |client| {
        let manager = Manager::new(client, ManagerOptions::new().handle_signals(false)).unwrap();
        let dbs = manager.factory().informer_with(named("a")());
        for dbs in [dbs.clone(), dbs] {
            _ = with_map(Controller::new(dbs).field_manager("m"), "map").owns_status().start();
        }
        manager
    });
    assert!(one_filter.contains(PRUNES), "{one_filter}");
    assert!(site.get("configmaps", "a-first").is_null());
}

#[test]
fn conflicting_controllers_of_one_kind_do_not_start() {
    assert_conflicts_are_refused(&Site::simulated());
}

#[test]
fn controllers_that_cannot_harm_each_other_start() {
    let site = Site::simulated();
    install_crd(&site);
    let first = |dbs: Controller<Db>| with_map(dbs, "first");
    let of_class = |class: &'static str| {
        move |dbs: Controller<Db>| dbs.only(move |db| db.spec["class"] == class).reconcile(complete)
    };
    let in_namespace = |name: &'static str| move || InformerSpec::<Db>::new().namespace(name);
    let everywhere = Operator::new("db-operator", "1").crd(crd());
    for operator in [
        site.operator()
            .controller(first)
            .controller(|dbs: Controller<Db>| with_map(dbs.field_manager("b"), "b").condition_type("B")),
        site.operator().controller(first).controller(|dbs: Controller<Db>| dbs.reconcile(complete).without_status()),
        site.operator().controller_with(labelled("class=a"), first).controller_with(labelled("class!=a"), first),
        site.operator().controller_with(named("a"), first).controller_with(named("b"), first),
        site.operator().controller(of_class("a")).controller(of_class("b")),
        everywhere.controller_with(in_namespace("a"), first).controller_with(in_namespace("b"), first),
    ] {
        assert_eq!(refusal(&site, operator), "");
    }
}

fn password(value: &str) -> Child {
    let mut secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "password"}});
    secret["stringData"] = json!({"password": value});
    Child::new(secret).create_only()
}

#[test]
fn controller_leaves_the_notes_about_kinds_that_it_does_not_manage() {
    let site = Site::simulated();
    let operator = site.operator().controller(|dbs| with_map(dbs, "map")).controller(|dbs: Controller<Db>| {
        let reconciler = dbs.named("passwords").manages_kind::<Secret>().reconcile(|db, cx| async move {
            cx.apply_child(&db, password("one")).await?;
            Ok(End::complete())
        });
        reconciler.condition_type("HasPassword")
    });
    let running = site.run(&operator);
    site.create("a", json!({}));
    assert_eq!(site.cluster.wait_idle(running.factory()).unwrap().problems, [""; 0]);
    let db = site.get("dbs", "a");
    assert!(db["metadata"]["annotations"].to_string().contains("Secret/password"), "{db}");
    assert_eq!(["Ready", "HasPassword"].map(|name| condition(&db, name)["status"].take()), ["True"; 2]);
}

/// The controller `backups` has applied its children under the operator's name, and then gets its own.
fn assert_renamed_controller_keeps_its_children(site: &Site) {
    let backups = |manager: &'static str, adopts: bool| {
        move |dbs: Controller<Db>| {
            let dbs = declare(dbs).named("backups").field_manager(manager).manages_kind::<Secret>();
            let reconciler = dbs.reconcile(move |db, cx| async move {
                let mut children = vec![password(manager), Child::new(stateful_set("backups", "db", "none"))];
                if db.spec["has_service"] == true {
                    children.push(Child::new(service("backups")));
                }
                for child in children {
                    cx.apply_child(&db, if adopts { child.adopt() } else { child }).await?;
                }
                Ok(End::complete())
            });
            reconciler.condition_type("BackedUp")
        }
    };
    let with_first = |manager, adopts| {
        let first = site.operator().controller(|dbs| with_map(dbs.manages_kind::<StatefulSet>(), "first"));
        first.controller(backups(manager, adopts))
    };
    let await_backups = |expected: &str| {
        until(expected, || {
            site.simulate_workloads();
            let backed_up = condition(&site.get("dbs", "a"), "BackedUp").to_string();
            if backed_up.contains(expected) { Ok(()) } else { Err(backed_up) }
        });
    };
    let children = || [("secrets", "password"), ("statefulsets", "backups"), ("services", "backups")];
    let identities = || {
        children().map(|(resource, name)| site.get(resource, name)).map(|it| json!([it["metadata"]["uid"], it["data"]]))
    };

    let running = site.run(&site.operator().controller(backups("db-operator", false)));
    site.create("a", json!({"has_service": true}));
    await_backups("True");
    let before = identities();
    running.stop().unwrap();

    let running = site.run(&with_first("db-backups", false));
    await_backups("Child::adopt");
    running.stop().unwrap();

    let running = site.run(&with_first("db-backups", true));
    await_backups("True");
    site.await_ready("a", "True Ready");
    running.stop().unwrap();
    assert_eq!(identities(), before);
    for (resource, name) in children() {
        let marker = site.get(resource, name)["metadata"]["annotations"]["informer-child"].take();
        assert!(marker.as_str().unwrap().ends_with(" db-backups"), "{resource}: {marker}");
    }

    let _running = site.run(&with_first("db-backups", false));
    site.edit("a", json!({"has_service": false}));
    until("the pruning", || site.get("services", "backups").is_null());
    assert_eq!(identities()[..2], before[..2]);
}

#[test]
fn renamed_controller_adopts_its_children() {
    assert_renamed_controller_keeps_its_children(&Site::simulated());
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn conflicting_controllers_of_one_kind_do_not_start() {
        assert_conflicts_are_refused(&Site::live("rival-controllers"));
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn renamed_controller_adopts_its_children() {
        assert_renamed_controller_keeps_its_children(&Site::live("renamed-controller"));
    }
}
