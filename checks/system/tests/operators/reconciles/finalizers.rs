//! A declared finalizer and its cleanup.

use super::*;

const FINALIZER: &str = "example.com/backups";

async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    assert!(db.metadata.finalizers.iter().any(|name| name == FINALIZER), "the finalizer comes first");
    cx.apply_child(&db, config_map(db.key().name(), "")).await?;
    Ok(End::complete())
}

async fn clean_up(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    match cx.fetch::<Secret>(&Key::new(db.key().namespace(), "credentials")).await? {
        Some(_) => Ok(End::complete()),
        None => Ok(End::waiting("NoCredentials", "the Secret credentials is missing")),
    }
}

fn reconciler(dbs: Controller<Db>) -> Reconciler<Db> {
    declare(dbs).reconcile(reconcile).finalizer(FINALIZER, clean_up)
}

#[test]
fn cleanup_shows_what_it_waits_for_and_then_frees_the_parent() {
    let site = Site::simulated();
    let running = site.run(&site.operator().controller(reconciler));
    site.cluster.inject(Fault::fail(403).method("PATCH").resource("dbs"));
    site.create("a", json!({}));
    site.await_ready("a", "True Ready");
    assert_eq!(site.cluster.pending_faults(), 0);

    site.cluster.delete("dbs", &site.key("a")).unwrap();
    site.await_ready("a", "False NoCredentials: the Secret credentials is missing");
    site.create_secret("credentials");
    assert!(site.cluster.wait_idle(running.factory()).unwrap().problems.is_empty());
    assert!(site.get("dbs", "a").is_null());
}

#[test]
fn renamed_finalizer_still_runs_the_cleanup_and_a_retired_one_does_not() {
    let site = Site::simulated();
    let old = site.operator().controller(|dbs| {
        declare(dbs).reconcile(|_, _| async { Ok(End::complete()) }).finalizer("example.com/old", clean_up)
    });
    let running = site.run(&old);
    for name in ["kept", "deleted"] {
        site.create(name, json!({}));
        site.await_ready(name, "True Ready");
    }
    running.stop().unwrap();
    site.cluster.delete("dbs", &site.key("deleted")).unwrap();

    let running = site.run(&site.operator().controller(|dbs| reconciler(dbs).retired_finalizer("example.com/old")));
    site.await_ready("deleted", "False NoCredentials");
    site.cluster.wait_idle(running.factory()).unwrap();
    assert_eq!(site.get("dbs", "kept")["metadata"]["finalizers"], json!([FINALIZER]));
    running.stop().unwrap();

    let running = site.run(&site.operator().controller(|dbs: Controller<Db>| {
        dbs.reconcile(|_, _| async { Ok(End::complete()) })
            .retired_finalizer(FINALIZER)
            .retired_finalizer("example.com/old")
    }));
    assert!(site.cluster.wait_idle(running.factory()).unwrap().problems.is_empty());
    assert!(site.get("dbs", "deleted").is_null());
    assert!(site.get("dbs", "kept")["metadata"]["finalizers"].as_array().is_none_or(Vec::is_empty));
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn deleted_namespace_goes_after_the_deadline_with_a_warning() {
        let site = Site::live("doomed");
        let operator = site.operator().controller(|dbs| reconciler(dbs).cleanup_deadline(Duration::from_secs(2)));
        let _running = site.run(&operator);
        site.create("a", json!({}));
        site.await_ready("a", "True Ready");
        site.cluster.delete("namespaces", "doomed").unwrap();
        until("the namespace to go", || site.cluster.get("namespaces", "doomed").unwrap().is_none());

        let events = site.cluster.list("events.events.k8s.io").unwrap();
        let event = events.iter().find(|event| event["reason"] == "CleanupAbandoned").unwrap();
        assert_eq!((&event["type"], &event["regarding"]["namespace"]), (&json!("Warning"), &json!("doomed")));
        assert!(
            event["note"].as_str().unwrap().ends_with("NoCredentials: the Secret credentials is missing"),
            "{event}"
        );
    }
}
