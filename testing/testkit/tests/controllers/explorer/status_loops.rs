//! A status that runs its own reconciler again, through the library's status calls, which slow such a loop down.

use super::declared::{Declared, SITE, declared, spec, start_declared};
use super::*;
use informer_blocking::Notification;
use std::time::SystemTime;

/// More than the library lets follow each other at once, if each may only have written the time.
const PHASES: u64 = 25;

const LOOP: &str = "each reconcile changes its status";

fn write_time(it: &Declared) -> Result<End> {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_micros() as u64;
    it.report_fields(json!({"lastChecked": now}))?;
    Ok(End::complete().requeue_after(Duration::from_secs(60)))
}

/// The long number in the message looks like a time to the library.
fn advance(it: &Declared) -> Result<End> {
    let phase = PHASES.min(it.site.json["status"]["phase"].as_u64().unwrap_or(0) + 1);
    let condition = Condition::new("Copying", true, "Copying", format!("{phase}000000 bytes"));
    it.report_fields(json!({"phase": phase}))?;
    it.report([condition])?;
    Ok(End::complete())
}

/// Explores a controller that ignores the updates which leave a Site with such a status.
fn ignoring_updates(is_ignored: fn(&Value) -> bool, reconcile: fn(&Declared) -> Result<End>) -> Explorer<Factory> {
    with_site(Explorer::new(move |factory: &Factory| {
        let sites = factory.informer_of::<DynamicObject>(SITES);
        let children = sites.lister();
        let controller = Controller::new(sites).field_manager("sites").when_fn(move |event| {
            !matches!(event, Notification::Updated { new, .. } if is_ignored(&new.parse::<Value>().unwrap()["status"]))
        });
        let reconciler = controller.reconcile(move |object, cx| {
            let site = Site { json: object.parse()?, object, cx, children: children.clone() };
            reconcile(&Declared { spec: Value::Null, site })
        });
        Ok(reconciler.owns_status().start())
    }))
}

#[test]
fn current_time_in_a_status_is_a_finding_if_it_triggers_the_reconciler() {
    let report =
        declared(write_time).step("create", spec(json!({}))).ignore("sites", "spec.image").replay("restart/0").unwrap();
    found(&report, "status-loop/1", SITE, LOOP);
    assert_eq!(report.runs, 1, "{report}");
    passes_fault(ignoring_updates(|_| true, write_time), "restart/0");
}

#[test]
fn status_loop_can_be_ignored_or_skipped() {
    let poller = || declared(write_time).step("create", spec(json!({})));
    for explorer in
        [poller().ignore("sites", "status.lastChecked"), poller().ignore("sites", ""), poller().skip("status-loop")]
    {
        let report = explorer.replay("restart/0").unwrap();
        report.assert_clean();
        assert_masked(&report, LOOP);
    }
}

#[test]
fn status_loop_is_masked_by_cluster_check() {
    let cluster = Cluster::simulated().unwrap();
    cluster.apply(CRD).unwrap();
    let factory: Factory = cluster.factory().unwrap();
    start_declared(&factory, write_time);
    spec(json!({}))(&cluster).unwrap();
    let report = cluster.check(&factory, |factory| Ok(start_declared(factory, write_time))).unwrap();
    report.assert_clean();
    assert_masked(&report, LOOP);
}

#[test]
fn long_series_of_phases_is_no_status_loop() {
    passes_fault(ignoring_updates(|_| false, advance), "restart/0");
    passes_fault(ignoring_updates(|status| status["phase"] == PHASES, advance), "restart/0");
}
