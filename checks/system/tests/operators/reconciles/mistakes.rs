//! Mistakes in a reconciler neither lose data nor leave its parent ready.

use super::*;
use std::sync::atomic::{AtomicU32, Ordering};

fn generated_password() -> Value {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let data = json!({"password": COUNT.fetch_add(1, Ordering::Relaxed).to_string()});
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "password"}, "stringData": data})
}

async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    match db.spec["forgets"].as_str() {
        Some("password") => {}
        Some("create_only") => _ = cx.apply_child(&db, generated_password()).await?,
        Some("secrecy") => {
            let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}, "stringData": {"p": "hunter2"}});
            return Err(format!("login with {}", cx.apply_child(&db, secret).await?.parse::<Value>()?["data"]).into());
        }
        Some(member @ ("data" | "stringData")) => {
            let value = if member == "data" { "aHVudGVyMg==" } else { "hunter2" };
            let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}, member: {"p": value}});
            cx.apply_child(&db, secret).await?;
            return Err(format!("login with hunter2 from {member}").into());
        }
        _ => _ = cx.apply_child(&db, Child::new(generated_password()).create_only()).await?,
    }
    Ok(End::complete())
}

fn start(site: &Site) -> RunningOperator<Factory> {
    site.run(&site.operator().controller(|dbs: Controller<Db>| dbs.manages_kind::<Secret>().reconcile(reconcile)))
}

#[test]
fn generated_password_is_not_pruned() {
    let site = Site::simulated();
    let _running = start(&site);
    site.create("db", json!({}));
    site.await_ready("db", "True Ready");
    let password = site.get("secrets", "password")["data"].clone();
    site.edit("db", json!({"forgets": "password"}));
    site.await_ready("db", "False LeftoverChild: Secret password is no longer applied");
    site.edit("db", json!({"forgets": null}));
    site.await_ready("db", "True Ready");
    assert_eq!(site.get("secrets", "password")["data"], password);
}

#[test]
fn password_that_changes_in_each_reconcile_fails_it_and_is_not_rewritten() {
    let site = Site::simulated();
    let running = start(&site);
    site.create("db", json!({"forgets": "create_only"}));
    site.await_ready("db", "a generated value needs Child::create_only");
    let password = site.get("secrets", "password")["data"].clone();
    assert_eq!(site.cluster.wait_idle(running.factory()).unwrap().problems.len(), 1);
    assert_eq!(site.get("secrets", "password")["data"], password);
}

#[test]
fn parent_that_a_forgotten_finalizer_holds_names_it() {
    let site = Site::simulated();
    let _running = start(&site);
    site.create("db", json!({}));
    site.cluster.patch("dbs", &site.key("db"), &json!({"metadata": {"finalizers": ["example.com/old"]}})).unwrap();
    site.await_ready("db", "True Ready");
    site.cluster.delete("dbs", &site.key("db")).unwrap();
    site.await_ready("db", "False Terminating: it is being deleted, and waits for the finalizer example.com/old");
}

#[test]
fn refused_status_value_does_not_lose_the_others_or_repeat_an_effect() {
    static BUCKETS: AtomicU32 = AtomicU32::new(0);
    let site = Site::simulated();
    let running = site.run(&site.operator().controller(|dbs: Controller<Db>| {
        dbs.reconcile(|db, cx| async move {
            if db.status.as_ref().is_none_or(|status| status.bucket.is_none()) {
                BUCKETS.fetch_add(1, Ordering::Relaxed);
                let bucket = Some("longer than the schema allows".into());
                cx.report(&db, |status: &mut Fields| *status = Fields { bucket, members: 3 })?;
            }
            Ok(End::complete())
        })
    }));
    site.create("db", json!({}));
    site.await_ready("db", "False ReconcileFailed: cannot write the status");
    site.cluster.patch("dbs", &site.key("db"), &json!({"metadata": {"labels": {"team": "shop"}}})).unwrap();
    site.cluster.wait_idle(running.factory()).unwrap();
    assert_eq!(site.get("dbs", "db")["status"]["members"], 3);
    assert_eq!(BUCKETS.load(Ordering::Relaxed), 1);
    site.await_ready("db", "False ReconcileFailed: cannot write the status");
}

#[test]
fn reported_field_that_the_parents_type_lacks_fails_the_reconcile() {
    #[derive(Deserialize, Serialize)]
    struct WithoutStatus {
        metadata: Metadata,
    }
    impl_object!(WithoutStatus, Resource::namespaced("example.com", "v1", "dbs", "Db"));

    let site = Site::simulated();
    let _running = site.run(&site.operator().controller(|dbs: Controller<WithoutStatus>| {
        dbs.reconcile(|db, cx| async move {
            cx.report(&db, |status: &mut Fields| status.members = 3)?;
            Ok(End::complete())
        })
    }));
    site.create("db", json!({}));
    site.await_ready("db", "the parent's type has no field status.members");
}

#[test]
fn value_of_a_parsed_secret_is_not_in_ready() {
    let site = Site::simulated();
    let _running = start(&site);
    site.create("db", json!({"forgets": "secrecy"}));
    site.await_ready("db", r#"login with {"p":"<redacted>"}"#);
    for member in ["data", "stringData"] {
        site.edit("db", json!({"forgets": member}));
        site.await_ready("db", &format!("login with <redacted> from {member}"));
    }
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn late_apply_child_is_named_until_it_is_awaited() {
        let site = Site::live("late-call");
        let running = site.run(&site.operator().controller(|dbs: Controller<Db>| {
            declare(dbs).reconcile(|db, cx| async move {
                let awaits = db.metadata().label("awaits").is_some();
                let task = tokio::spawn(async move {
                    tokio::time::sleep(Duration::from_millis(200)).await;
                    cx.apply_child(&db, config_map("late", "1")).await
                });
                if awaits {
                    task.await??;
                }
                Ok(End::complete())
            })
        }));
        site.create("db", json!({}));
        site.await_ready("db", "False ReconcileFailed: cannot apply ConfigMap late-call/late: the reconcile has ended");
        assert_eq!(site.cluster.wait_idle(running.factory()).unwrap().problems.len(), 1);
        assert!(site.ready("db").starts_with("False"));

        site.cluster.patch("dbs", &site.key("db"), &json!({"metadata": {"labels": {"awaits": "yes"}}})).unwrap();
        site.await_ready("db", "True Ready");
        assert_eq!(site.get("configmaps", "late")["data"]["value"], "1");
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn value_of_a_fetched_secret_reaches_no_status_event_or_log() {
        log::capture_warnings();
        let site = Site::live("leaked-secret");
        site.create_secret("login");
        let config = json!({"stringData": {"config": r#"{"port": "0pen-sesame"}"#}});
        site.cluster.patch("secrets", &site.key("login"), &config).unwrap();
        let _running = site.run(&site.operator().controller(|dbs: Controller<Db>| {
            declare(dbs).reconcile(|db, cx| async move {
                let login = cx.fetch::<Secret>(&Key::new(db.key().namespace(), "login")).await?.unwrap();
                let error =
                    serde_json::from_slice::<BTreeMap<String, u16>>(&login.data.unwrap()["config"].0).unwrap_err();
                let message = format!("bad login: {error}");
                cx.events().warning(&db, "BadLogin", "Parse", &message);
                cx.report_condition(Condition::new("Login", false, "BadLogin", &message))?;
                if db.spec["waits"] == true { Ok(End::waiting("BadLogin", message)) } else { Err(message.into()) }
            })
        }));
        let redacted = r#"bad login: invalid type: string "<redacted>", expected u16"#;
        for waits in [false, true] {
            site.create("leaky", json!({"waits": waits}));
            site.await_ready("leaky", redacted);
            assert!(!site.get("dbs", "leaky").to_string().contains("sesame"));
        }
        until("the Event", || site.events("leaky").concat().contains(redacted));
        assert!(log::count("bad login") > 0 && log::count("sesame") == 0);
    }
}
