//! A lost password or claim is not replaced by a new one until an administrator allows that.

use super::*;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use std::sync::atomic::{AtomicU32, Ordering};

const CLAIMS: &str = "persistentvolumeclaims";

fn generated_password() -> Child {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let data = json!({"password": COUNT.fetch_add(1, Ordering::Relaxed).to_string()});
    Child::new(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "password"}, "stringData": data}))
        .create_only()
}

fn claim() -> Value {
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}, "spec": spec})
}

async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    let child = match db.spec["child"].as_str() {
        Some("password") => generated_password().outlive_parent(),
        Some("disposable password") => generated_password().recreate(),
        Some("claim") => Child::new(claim()),
        Some("both") => {
            cx.apply_child(&db, generated_password()).await?;
            Child::new(claim())
        }
        Some("reworded") => {
            cx.apply_child(&db, generated_password()).await.map_err(|_| "no credentials")?;
            return Ok(End::complete());
        }
        Some("paused") => return Ok(End::paused()),
        _ => return Ok(End::complete()),
    };
    cx.apply_child(&db, child).await?;
    Ok(End::complete())
}

fn operator(site: &Site) -> Operator {
    site.operator().controller(|dbs: Controller<Db>| {
        let dbs = dbs.manages_kind::<Secret>().manages_kind::<PersistentVolumeClaim>().supports_plan();
        dbs.reconcile(reconcile).may_prune::<PersistentVolumeClaim>()
    })
}

fn notes(site: &Site) -> Vec<String> {
    let db = site.get("dbs", "db");
    db["metadata"]["annotations"].as_object().into_iter().flatten().map(|(name, _)| name.clone()).collect()
}

fn set_note(site: &Site, value: Option<&str>) {
    let patch = json!({"metadata": {"annotations": {&notes(site)[0]: value}}});
    site.cluster.patch("dbs", &site.key("db"), &patch).unwrap();
}

/// Changes the spec and removes the notes in one write, as `kubectl replace` does.
fn replace(site: &Site, child: &str) {
    let patch = json!({"metadata": {"annotations": null}, "spec": {"child": child}});
    site.cluster.patch("dbs", &site.key("db"), &patch).unwrap();
}

#[track_caller]
fn await_loss(site: &Site, resource: &str, name: &str) {
    site.await_ready("db", "False ReconcileFailed");
    let expected = format!("{}: it is missing, and a new one would not have its data", site.key(name));
    assert!(site.ready("db").contains(&expected), "{}", site.ready("db"));
    assert_eq!(site.get(resource, name), Value::Null);
}

fn password_is_replaced_only_when_allowed(site: Site) {
    let running = site.run(&operator(&site));
    site.create("db", json!({"child": "password"}));
    site.await_ready("db", "True Ready");
    let password = site.get("secrets", "password")["data"].clone();
    let metadata = json!({"name": "password", "namespace": site.namespace});
    let by_hand = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": password});

    site.cluster.delete("secrets", &site.key("password")).unwrap();
    await_loss(&site, "secrets", "password");
    site.cluster.apply(&by_hand.to_string()).unwrap();
    site.await_ready("db", "True Ready");
    assert_eq!(site.get("secrets", "password")["data"], password);

    running.stop().unwrap();
    site.cluster.delete("secrets", &site.key("password")).unwrap();
    let plan = site.plan(&operator(&site)).to_string();
    assert!(plan.contains("it is missing"), "{plan}");
    let _running = site.run(&operator(&site));
    await_loss(&site, "secrets", "password");
    let command =
        format!("`kubectl annotate --overwrite dbs.example.com db -n {} {}=renew`", site.namespace, notes(&site)[0]);
    assert!(site.ready("db").ends_with(&command), "{}", site.ready("db"));

    // As `kubectl replace` does.
    set_note(&site, None);
    site.edit("db", json!({"other": true}));
    await_loss(&site, "secrets", "password");
    assert_eq!(notes(&site).len(), 1);

    set_note(&site, Some("renew"));
    site.await_ready("db", "True Ready");
    assert_ne!(site.get("secrets", "password")["data"], password);
    site.cluster.delete("secrets", &site.key("password")).unwrap();
    await_loss(&site, "secrets", "password");
}

#[test]
fn deleted_password_is_replaced_only_when_allowed() {
    password_is_replaced_only_when_allowed(Site::simulated());
}

fn paused_parent_keeps_its_note(site: Site) {
    let running = site.run(&operator(&site));
    site.create("db", json!({"child": "password"}));
    site.await_ready("db", "True Ready");
    replace(&site, "paused");
    until("the note", || notes(&site).len() == 1);
    running.stop().unwrap();

    site.cluster.delete("secrets", &site.key("password")).unwrap();
    site.edit("db", json!({"child": "password"}));
    let _running = site.run(&operator(&site));
    await_loss(&site, "secrets", "password");
}

#[test]
fn parent_that_is_replaced_while_paused_keeps_its_note() {
    paused_parent_keeps_its_note(Site::simulated());
}

#[test]
fn parent_that_does_not_decode_gets_its_note_back() {
    let site = Site::simulated();
    let _running = site.run(&site.operator().controller(|dbs: Controller<StrictDb>| {
        dbs.manages_kind::<Secret>().reconcile(|db, cx| async move {
            cx.apply_child(&db, generated_password()).await?;
            Ok(End::complete())
        })
    }));
    site.create("db", json!({"size": 1}));
    site.await_ready("db", "True Ready");
    let patch = json!({"metadata": {"annotations": null}, "spec": {"size": 1_000}});
    site.cluster.patch("dbs", &site.key("db"), &patch).unwrap();
    site.await_ready("db", "cannot decode");
    assert_eq!(notes(&site).len(), 1);
}

/// The parent without the fields that the server has set.
fn backup(site: &Site) -> Value {
    let db = site.get("dbs", "db");
    let metadata = json!({"name": "db", "namespace": site.namespace, "annotations": db["metadata"]["annotations"]});
    json!({"apiVersion": db["apiVersion"], "kind": db["kind"], "metadata": metadata, "spec": db["spec"]})
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn deleted_password_is_replaced_only_when_allowed() {
        password_is_replaced_only_when_allowed(Site::live("lost-password"));
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn parent_that_is_restored_first_waits_for_its_claim() {
        let site = Site::live("restored-claim");
        let _running = site.run(&operator(&site));
        site.create("db", json!({"child": "claim"}));
        until("the note", || notes(&site).len() == 1);
        let parent = backup(&site);
        let mut restored = claim();
        restored["metadata"]["namespace"] = site.namespace.clone().into();
        restored["metadata"]["annotations"] = site.get(CLAIMS, "data")["metadata"]["annotations"].clone();
        site.cluster.delete("dbs", &site.key("db")).unwrap();
        until("garbage collection", || site.get(CLAIMS, "data").is_null());

        site.cluster.apply(&parent.to_string()).unwrap();
        await_loss(&site, CLAIMS, "data");
        site.cluster.apply(&restored.to_string()).unwrap();
        let uid = site.get("dbs", "db")["metadata"]["uid"].clone();
        until("the adoption", || site.get(CLAIMS, "data")["metadata"]["ownerReferences"][0]["uid"] == uid);
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn parent_that_is_replaced_while_paused_keeps_its_note() {
        paused_parent_keeps_its_note(Site::live("paused-note"));
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn reported_loss_outlasts_a_replacement_while_the_operator_is_down() {
        let site = Site::live("reported-loss");
        let running = site.run(&operator(&site));
        site.create("db", json!({"child": "password"}));
        site.await_ready("db", "True Ready");
        site.cluster.delete("secrets", &site.key("password")).unwrap();
        await_loss(&site, "secrets", "password");
        running.stop().unwrap();

        replace(&site, "both");
        let _running = site.run(&operator(&site));
        await_loss(&site, "secrets", "password");
        until("the note", || notes(&site).len() == 1);
        set_note(&site, Some("renew"));
        until("a new password", || !site.get("secrets", "password").is_null());
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn loss_outlasts_a_reworded_error_a_pause_and_a_replacement() {
        let site = Site::live("reworded-loss");
        let running = site.run(&operator(&site));
        site.create("db", json!({"child": "reworded"}));
        site.await_ready("db", "True Ready");
        site.cluster.delete("secrets", &site.key("password")).unwrap();
        site.await_ready("db", "=renew`; no credentials");
        site.edit("db", json!({"child": "paused"}));
        site.await_ready("db", "Unknown Paused");
        running.stop().unwrap();

        replace(&site, "reworded");
        let _running = site.run(&operator(&site));
        await_loss(&site, "secrets", "password");
        until("the note", || notes(&site).len() == 1);
        set_note(&site, Some("renew"));
        site.await_ready("db", "True Ready");
        assert_eq!(condition(&site.get("dbs", "db"), "ReadyNotes"), Value::Null);
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn restored_parent_keeps_the_note_of_a_child_that_no_reconcile_reaches() {
        let site = Site::live("unreached-claim");
        let running = site.run(&operator(&site));
        site.create("db", json!({"child": "both"}));
        until("the notes", || notes(&site).len() == 2);
        let parent = backup(&site);
        site.cluster.delete("dbs", &site.key("db")).unwrap();
        until("garbage collection", || site.get(CLAIMS, "data").is_null() && site.get("secrets", "password").is_null());

        site.cluster.apply(&parent.to_string()).unwrap();
        await_loss(&site, "secrets", "password");
        replace(&site, "both");
        until("the notes", || notes(&site).len() == 2);
        running.stop().unwrap();

        site.create_secret("password");
        let _running = site.run(&operator(&site));
        until("the claim to be missed", || site.ready("db").contains("PersistentVolumeClaim"));
        await_loss(&site, CLAIMS, "data");
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn claim_that_is_being_deleted_is_reported_while_its_data_can_be_saved() {
        let site = Site::live("terminating-claim");
        let _running = site.run(&operator(&site));
        site.create("db", json!({"child": "claim"}));
        until("the note", || notes(&site).len() == 1);
        let set_finalizers = |names: Value| {
            site.cluster.patch(CLAIMS, &site.key("data"), &json!({"metadata": {"finalizers": names}})).unwrap();
        };
        set_finalizers(json!(["example.com/in-use"]));
        site.cluster.delete(CLAIMS, &site.key("data")).unwrap();
        site.await_ready("db", "it is being deleted, and a new one would not have its data");

        set_finalizers(Value::Null);
        site.await_ready("db", "it is missing");
        await_loss(&site, CLAIMS, "data");
    }
}

#[test]
fn claim_that_was_pruned_is_created_again() {
    let site = Site::simulated();
    let running = site.run(&operator(&site));
    site.create("db", json!({}));
    for (child, count) in [("claim", 1), ("none", 0), ("claim", 1)] {
        site.edit("db", json!({"child": child}));
        assert_eq!(site.cluster.wait_idle(running.factory()).unwrap().problems, [""; 0]);
        assert_eq!((site.list(CLAIMS).len(), notes(&site).len()), (count, count));
    }
}

#[test]
fn claim_that_a_replacement_of_its_parent_drops_is_created_again() {
    let site = Site::simulated();
    let running = site.run(&operator(&site));
    site.create("db", json!({"child": "claim"}));
    until("the note", || notes(&site).len() == 1);
    replace(&site, "none");
    assert_eq!(site.cluster.wait_idle(running.factory()).unwrap().problems, [""; 0]);
    assert_eq!((site.list(CLAIMS).len(), notes(&site).len()), (0, 0));

    site.edit("db", json!({"child": "claim"}));
    until("a new claim", || site.list(CLAIMS).len() == 1);
}

#[test]
fn password_with_recreate_is_generated_again() {
    let site = Site::simulated();
    let _running = site.run(&operator(&site));
    site.create("db", json!({"child": "disposable password"}));
    site.await_ready("db", "True Ready");
    site.cluster.delete("secrets", &site.key("password")).unwrap();
    until("a new password", || !site.get("secrets", "password").is_null());
    assert_eq!(notes(&site), [""; 0]);
}

#[test]
fn existing_password_gets_its_note_back() {
    let site = Site::simulated();
    let _running = site.run(&operator(&site));
    site.create("db", json!({"child": "password"}));
    site.await_ready("db", "True Ready");
    set_note(&site, None);
    site.edit("db", json!({"other": true}));
    site.await_ready("db", "True Ready");
    assert_eq!(notes(&site).len(), 1);
}

#[test]
fn parent_that_only_the_cache_has_gets_no_child_that_would_outlive_it() {
    let site = Site::simulated();
    let running = site.run(&site.operator().controller(|dbs: Controller<Db>| {
        dbs.manages_kind::<ConfigMap>().needs::<Db>(&["delete"]).reconcile(|db, cx| async move {
            _ = cx.client().api::<Db>().delete(&db.key(), DeleteOptions::default()).await?;
            cx.apply_child(&db, Child::new(config_map("kept", "1")).outlive_parent()).await?;
            Ok(End::complete())
        })
    }));
    site.create("db", json!({}));
    site.cluster.wait_idle(running.factory()).unwrap();
    assert_eq!([site.get("dbs", "db"), site.get("configmaps", "kept")], [Value::Null, Value::Null]);
}
