//! A status field that the server drops, because the CRD was rolled back under a running operator.

use super::*;
use crate::reconciles::condition;
use std::sync::Mutex;

/// Counts what an operator does.
#[derive(Default)]
struct Counts {
    records: AtomicUsize,
    reconciles: AtomicUsize,
    /// The records that its cleanups have seen.
    cleaned: Mutex<Vec<Value>>,
}

#[derive(Default, serde::Deserialize, serde::Serialize)]
struct Fields {
    record: Option<String>,
}

fn record_of(site: &DynamicObject) -> Value {
    site.parse::<Value>().unwrap()["status"]["record"].take()
}

/// Creates one DNS record for each site, and keeps its id in the status.
fn operator(sites: &Sites, counts: &Arc<Counts>) -> Operator {
    let counts = Arc::clone(counts);
    sites.base().without_leader_election().controller_with(sites.spec(), move |sites| {
        let of_reconciler = Arc::clone(&counts);
        let of_cleanup = Arc::clone(&counts);
        let reconciler = sites.manages_kind::<ConfigMap>().reconcile(move |site, cx| {
            let counts = Arc::clone(&of_reconciler);
            async move {
                if record_of(&site).is_null() {
                    let record = format!("record-{}", counts.records.fetch_add(1, Ordering::SeqCst));
                    cx.report(&site, |fields: &mut Fields| fields.record = Some(record))?;
                    cx.save_status(&site).await?;
                }
                cx.apply_child(&site, crate::reconciles::config_map(site.key().name(), "")).await?;
                counts.reconciles.fetch_add(1, Ordering::SeqCst);
                Ok(End::complete())
            }
        });
        reconciler.finalizer("example.com/dns", move |site, _| {
            of_cleanup.cleaned.lock().unwrap().push(record_of(&site));
            async { Ok(End::complete()) }
        })
    })
}

pub(super) fn assert_dropped_field_repeats_nothing(cluster: &Cluster) {
    let _entered = RUNTIME.enter();
    let sites = Sites::new("dropped");
    let counts = Arc::new(Counts::default());
    let running = cluster.run(&operator(&sites, &counts).namespaces(["dropped"])).unwrap();
    cluster.wait_idle(running.factory()).unwrap();
    // The server uses a changed CRD a moment late.
    let install = |crd: String, keeps_record: bool| {
        cluster.apply(&crd).unwrap();
        cluster.apply(&sites.object("default", "probe")).unwrap();
        eventually("the CRD to apply", || {
            cluster.patch(&sites.plural(), "probe", &json!({"status": {"record": "probe"}})).unwrap();
            sites.get(cluster, "probe")["status"]["record"].is_string() == keeps_record
        });
    };
    let ready = |name: &str| condition(&sites.get(cluster, &format!("dropped/{name}")), "Ready");
    install(sites.crd_without("status", "record"), false);
    for name in ["a", "b"] {
        cluster.apply(&sites.object("dropped", name)).unwrap();
        eventually("Ready to name the field", || ready(name)["reason"] == "StatusFieldDropped");
    }
    let problems = cluster.wait_idle(running.factory()).unwrap().problems;
    assert!(problems.len() == 2 && problems[0].contains("the server has dropped status.record"), "{problems:?}");
    assert!(ready("a")["message"].as_str().unwrap().starts_with("the server has dropped status.record,"));

    let version = sites.get(cluster, "dropped/a")["metadata"]["resourceVersion"].take();
    for _ in 0..3 {
        let before = counts.reconciles.load(Ordering::SeqCst);
        cluster.delete("configmaps", "dropped/a").unwrap();
        eventually("a child to trigger a reconcile", || counts.reconciles.load(Ordering::SeqCst) > before);
        cluster.wait_idle(running.factory()).unwrap();
    }
    assert_eq!(sites.get(cluster, "dropped/a")["metadata"]["resourceVersion"], version, "Ready has flapped");
    cluster.delete(&sites.plural(), "dropped/b").unwrap();
    eventually("the cleanup", || sites.get(cluster, "dropped/b").is_null());
    assert_eq!(counts.cleaned.lock().unwrap()[0], "record-1");

    install(sites.edited_crd(|_| {}), true);
    cluster.patch(&sites.plural(), "dropped/a", &json!({"metadata": {"annotations": {"again": ""}}})).unwrap();
    eventually("the site to be ready", || ready("a")["status"] == "True");
    // The operator's watch may still prune by the old schema.
    for _ in 0..2 {
        let before = counts.reconciles.load(Ordering::SeqCst);
        cluster.delete("configmaps", "dropped/a").unwrap();
        eventually("the child to be repaired", || {
            counts.reconciles.load(Ordering::SeqCst) > before
                && cluster.get("configmaps", "dropped/a").unwrap().is_some()
        });
    }
    assert_eq!(sites.get(cluster, "dropped/a")["status"]["record"], "record-0");
    assert_eq!(counts.records.load(Ordering::SeqCst), 2);
}

#[test]
fn dropped_field_is_named_and_repeats_no_outside_effect() {
    assert_dropped_field_repeats_nothing(&recording::simulated_cluster());
}
