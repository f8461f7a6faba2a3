//! What the status says after each way in which a reconcile can end.

use super::*;

const STEPS: [&str; 3] = ["configmaps", "statefulsets", "services"];
const FAULTS: [(&str, &str); 6] = [
    ("rejected", "False ReconcileFailed: PATCH "),
    ("ignored", "False ReconcileFailed: PATCH "),
    ("missing", "False NoCertificate: the Secret is missing"),
    ("forbidden", "403"),
    ("panic", "False ReconcileFailed: the reconciler panicked: no such member"),
    ("timeout", "False ReconcileFailed: the reconcile timed out after 1.5s"),
];

type Attempts = Arc<Mutex<Vec<(String, Instant)>>>;

/// Meets `spec.fault` at the step `spec.step`. With a fault it also drops a Service, which a complete reconcile would prune.
async fn failing(db: Obj<Db>, cx: Context<Db>, attempts: Attempts) -> Result<End, ReconcileError> {
    let name = db.key().name();
    attempts.lock().unwrap().push((name.into(), Instant::now()));
    let children = [config_map(name, ""), stateful_set(name, "db", name), service(name)];
    for (step, mut child) in STEPS.into_iter().zip(children) {
        let fault = db.spec["fault"].as_str().filter(|_| db.spec["step"] == step).unwrap_or_default();
        match fault {
            "rejected" | "ignored" => child["metadata"]["labels"] = json!({"size": "not a label value"}),
            "forbidden" => child["metadata"]["labels"] = json!({"size": "large"}),
            "missing" if cx.fetch::<Secret>(&Key::new(db.key().namespace(), "tls")).await?.is_none() => {
                return Ok(End::waiting("NoCertificate", "the Secret is missing"));
            }
            "panic" => std::panic::resume_unwind(Box::new("no such member")),
            "timeout" => std::future::pending().await,
            _ => {}
        }
        let applied = cx.apply_child(&db, child).await;
        if fault != "ignored" {
            applied?;
        }
    }
    if db.spec["fault"].is_null() {
        cx.apply_child(&db, service(&format!("{name}-extra"))).await?;
    }
    Ok(End::complete())
}

fn assert_each_failure_is_reported(site: &Site) {
    let attempts = Attempts::default();
    let log = Arc::clone(&attempts);
    let _running = site.run(&site.operator().controller(move |dbs| {
        let log = Arc::clone(&log);
        declare(dbs)
            .reconcile_deadline(Duration::from_millis(1_500))
            .reconcile(move |db, cx| failing(db, cx, Arc::clone(&log)))
    }));
    let cases = || {
        STEPS.into_iter().flat_map(|step| FAULTS.map(|(fault, ready)| (format!("{fault}-{step}"), step, fault, ready)))
    };
    // One at a time, so that a busy machine still meets the deadline.
    for (name, ..) in cases() {
        site.create(&name, json!({}));
        site.await_ready(&name, "True Ready");
    }

    for step in STEPS {
        site.cluster
            .inject(Fault::fail(403).method("PATCH").resource(step).name(&format!("forbidden-{step}")).always());
    }
    attempts.lock().unwrap().clear();
    for (name, step, fault, _) in cases() {
        site.edit(&name, json!({"fault": fault, "step": step}));
    }
    for (name, _, _, ready) in cases() {
        site.await_ready(&name, ready);
    }
    std::thread::sleep(Duration::from_secs(2));
    for (name, _, fault, _) in cases() {
        assert!(site.ready(&name).starts_with("False"), "{name}");
        assert!(!site.get("services", &format!("{name}-extra")).is_null(), "{name} was pruned");
        let times: Vec<_> = attempts.lock().unwrap().iter().filter(|(of, _)| *of == name).map(|(_, at)| *at).collect();
        let elapsed = times[0].elapsed().as_millis();
        // The delays double from 5 ms.
        assert!(times.len() <= (elapsed / 5).ilog2() as usize + 3, "{name}: {} attempts in {elapsed} ms", times.len());
        assert!(times.len() >= 2 || fault == "missing", "{name} was not retried");
    }

    site.cluster.clear_faults();
    for (name, ..) in cases() {
        site.edit(&name, json!({"step": null}));
        site.await_ready(&name, "True Ready");
        assert!(site.get("services", &format!("{name}-extra")).is_null(), "{name} was not pruned");
    }
}

#[test]
fn each_failure_at_each_step_is_reported_prunes_nothing_and_backs_off() {
    assert_each_failure_is_reported(&Site::simulated());
}

mod live {
    #[test]
    #[ignore = "needs a live cluster"]
    fn each_failure_at_each_step_is_reported_prunes_nothing_and_backs_off() {
        super::assert_each_failure_is_reported(&super::Site::live("endings"));
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn reported_fields_survive_every_ending() {
        super::assert_reported_fields_survive(&super::Site::live("reports"));
    }
}

#[test]
fn conflict_or_lost_response_does_not_flap_ready() {
    let site = Site::simulated();
    let _running = site.run(&site.operator().controller(|dbs| {
        declare(dbs).reconcile(|db, cx| async move {
            cx.apply_child(&db, config_map("a", &db.spec.to_string()))
                .await
                .map_err(|error| format!("wrapped: {error}"))?;
            Ok(End::complete())
        })
    }));
    site.create("a", json!({}));
    site.await_ready("a", "True Ready");
    let factory: informer_blocking::Factory = site.cluster.factory().unwrap();
    let history = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&history);
    factory.informer::<Db>().handle(move |event| {
        seen.lock().unwrap().push(event.object().status.as_ref().unwrap().condition("Ready").unwrap().status.clone());
    });
    site.cluster.wait_idle(&factory).unwrap();

    for (round, fault) in [Fault::lose_response(), Fault::fail(409).times(30), Fault::fail(504)].into_iter().enumerate()
    {
        site.cluster.inject(fault.method("PATCH").resource("configmaps"));
        site.edit("a", json!({"round": round}));
        site.await_ready("a", "True Ready");
        assert_eq!(site.cluster.pending_faults(), 0);
    }
    site.cluster.wait_idle(&factory).unwrap();
    assert!(history.lock().unwrap().iter().all(|status| status == "True"), "{history:?}");

    site.cluster.inject(Fault::fail(504).method("PATCH").resource("configmaps").always());
    site.edit("a", json!({"round": "last"}));
    site.await_ready("a", "False ReconcileFailed: wrapped: ");
}

fn assert_reported_fields_survive(site: &Site) {
    let buckets = Arc::new(Mutex::new(Vec::new()));
    let cloud = Arc::clone(&buckets);
    let _running = site.run(&site.operator().controller(move |dbs| {
        let cloud = Arc::clone(&cloud);
        declare(dbs).reconcile(move |db, cx| {
            let cloud = Arc::clone(&cloud);
            async move {
                if db.status.as_ref().is_none_or(|status| status.bucket.is_none()) {
                    cloud.lock().unwrap().push(db.key().name().to_string());
                    let bucket = db.spec["bucket"].as_str().unwrap_or("b-1");
                    cx.report(&db, |status: &mut Fields| status.bucket = Some(bucket.into()))?;
                }
                match db.spec["end"].as_str() {
                    Some("error") => return Err("no quorum".into()),
                    Some("panic") => std::panic::resume_unwind(Box::new("no quorum")),
                    Some("paused") => return Ok(End::paused()),
                    Some("saved") => {
                        cx.report(&db, |status: &mut Fields| status.members = 5)?;
                        cx.save_status(&db).await?;
                    }
                    Some("objects") => cx.report_condition(Condition::new("Ready", false, "Corrupt", "no quorum"))?,
                    _ => cx.report(&db, |status: &mut Fields| status.members = 3)?,
                }
                Ok(End::complete())
            }
        })
    }));
    let status = |name| {
        let status = site.get("dbs", name)["status"].take();
        (status["bucket"].clone(), status["members"].clone())
    };
    site.create("a", json!({"end": "panic"}));
    site.await_ready("a", "panicked: no quorum");
    assert_eq!(status("a"), (json!("b-1"), json!(0)));
    for (end, ready, members) in [
        ("complete", "True Ready", 3),
        ("error", "False ReconcileFailed: no quorum", 3),
        ("paused", "Unknown Paused", 3),
        ("saved", "True Ready", 5),
        ("objects", "False Corrupt: no quorum", 5),
    ] {
        site.edit("a", json!({"end": end}));
        site.await_ready("a", ready);
        assert_eq!(status("a"), (json!("b-1"), json!(members)), "{end}");
    }

    site.cluster.inject(Fault::fail(403).method("PATCH").resource("dbs/status").times(9));
    site.create("unsaved", json!({}));
    site.await_ready("unsaved", "True Ready");
    assert_eq!(status("unsaved").0, "b-1");

    site.create("refused", json!({"bucket": "longer than the schema allows"}));
    site.await_ready("refused", "False ReconcileFailed: cannot write the status");
    std::thread::sleep(Duration::from_millis(300));
    assert_eq!(*buckets.lock().unwrap(), ["a", "unsaved", "refused"]);
    site.edit("refused", json!({"bucket": "b-2"}));
    site.await_ready("refused", "True Ready");
}

#[test]
fn reported_fields_survive_every_ending() {
    assert_reported_fields_survive(&Site::simulated());
}

#[test]
fn parent_that_does_not_decode_is_not_ready() {
    let site = Site::simulated();
    let _running = site.run(
        &site.operator().controller(|dbs: Controller<StrictDb>| dbs.reconcile(|_, _| async { Ok(End::complete()) })),
    );
    site.create("a", json!({"size": 1}));
    site.await_ready("a", "True Ready");
    site.edit("a", json!({"size": 1_000}));
    site.await_ready("a", "False ReconcileFailed: the operator cannot decode this object: spec.size");
    site.edit("a", json!({"size": 2}));
    site.await_ready("a", "True Ready");
}

#[test]
fn hung_reconciles_do_not_stop_other_parents() {
    let site = Site::simulated();
    let _running = site.run(&site.operator().controller(|dbs| {
        declare(dbs).reconcile(|db, _| async move {
            if db.spec["hangs"] == true {
                std::future::pending::<()>().await;
            }
            Ok(End::complete())
        })
    }));
    // One fewer than the default limit of reconciles.
    for number in 0..15 {
        site.create(&format!("hung-{number}"), json!({"hangs": true}));
    }
    site.create("healthy", json!({}));
    site.await_ready("healthy", "True Ready");
}
