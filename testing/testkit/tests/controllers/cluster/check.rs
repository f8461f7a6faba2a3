//! `Cluster::check` finds the bugs that need no fault, on both servers.

use informer_blocking::RunningController;
use informer_blocking::prelude::*;
use informer_testkit::{Cluster, Fault, Report};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

on_both_servers!(check_finds_a_random_child_and_a_warning);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    NeverComplete,
    UntrackedRead,
    RandomChild,
    UnknownField,
}

/// Gives the ConfigMap `parent` a Secret of the name in its data, with a value from the ConfigMap `settings`.
fn start(factory: &Factory, bugs: &'static [Bug]) -> RunningController {
    let maps = factory.informer_with(InformerSpec::<ConfigMap>::new().namespace("default"));
    let secrets = factory.informer_with(InformerSpec::<Secret>::new().namespace("default"));
    let process = format!("{:?}", Instant::now());
    let controller = Controller::new(maps.clone()).field_manager("test").manages(&secrets).reads(&maps);
    let reconciler = controller.only(|map| map.key().name() == "parent").reconcile(move |parent, cx| {
        let key = parent.key().to_key();
        let settings = Key::new(key.namespace(), "settings");
        let settings =
            if bugs.contains(&Bug::UntrackedRead) { cx.get(&settings) } else { cx.read(&maps.lister(), &settings)? };
        let mut data = json!(settings.ok_or("no settings")?.data);
        if bugs.contains(&Bug::RandomChild) {
            data["process"] = process.as_str().into();
        }
        let metadata = json!({"name": parent.data.as_ref().ok_or("no data")?["child"]});
        cx.apply_child(
            &parent,
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data}),
        )?;
        if bugs.contains(&Bug::UnknownField) {
            cx.client().api::<ConfigMap>().merge_patch(&key, &json!({"immutible": false}))?;
        }
        let end = if bugs.contains(&Bug::NeverComplete) { End::paused() } else { End::complete() };
        Ok(end.requeue_after(Duration::from_secs(3_600)))
    });
    reconciler.start()
}

/// The check and the object of each finding.
fn findings(cluster: &Cluster, bugs: &'static [Bug], changes: &[(&str, &str)]) -> Vec<String> {
    let factory: Factory = cluster.factory().unwrap();
    start(&factory, bugs);
    for (name, data) in changes {
        cluster
            .apply(&format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}}}, data: {data}}}"))
            .unwrap();
        cluster.wait_idle(&factory).unwrap();
    }
    let report = cluster.check(&factory, move |factory| Ok(start(factory, bugs))).unwrap();
    assert!(report.inapplicable.is_empty(), "{report}");
    report.findings.iter().map(|it| format!("{} {}", it.id.split('/').next().unwrap(), it.object)).collect()
}

const CHANGES: [(&str, &str); 4] =
    [("settings", "{level: low}"), ("parent", "{child: a}"), ("parent", "{child: b}"), ("settings", "{level: high}")];

#[test]
#[ignore = "heavy"]
fn heavy_check_finds_what_the_waits_have_hidden_and_passes_the_correct_twin() {
    let findings = |bugs| findings(&Cluster::simulated().unwrap(), bugs, &CHANGES);
    assert_eq!(findings(&[Bug::NeverComplete]), ["history secrets default/a"]);
    assert_eq!(findings(&[Bug::UntrackedRead]), ["restart secrets default/b"]);
    assert_eq!(findings(&[]), [""; 0]);
}

fn check_finds_a_random_child_and_a_warning(cluster: Cluster) {
    let findings = findings(&cluster, &[Bug::RandomChild, Bug::UnknownField], &CHANGES[..2]);
    assert_eq!(findings, ["restart secrets default/a", "warning configmaps default/parent"]);
}

/// Receives whether a reconcile has succeeded in this process.
type Reconcile = dyn Fn(&Context<ConfigMap>, bool) -> Result<(), ReconcileError> + Send + Sync;

/// Creates the ConfigMap `a`, calls `before_check`, and checks the controller.
fn check_with(reconcile: Arc<Reconcile>, before_check: impl Fn(&Cluster, &Factory)) -> Report {
    let start = move |factory: &Factory| {
        let reconcile = Arc::clone(&reconcile);
        let is_known = AtomicBool::new(false);
        Ok(Controller::new(factory.informer::<ConfigMap>()).start(move |_, cx| {
            reconcile(&cx, is_known.load(Ordering::SeqCst))?;
            is_known.store(true, Ordering::SeqCst);
            Ok(Outcome::done())
        }))
    };
    let cluster = Cluster::simulated().unwrap();
    let factory: Factory = cluster.factory().unwrap();
    start(&factory).unwrap();
    cluster.apply(super::MAP).unwrap();
    before_check(&cluster, &factory);
    cluster.check(&factory, start).unwrap()
}

fn create_secret(cx: &Context<ConfigMap>) -> Result<(), informer_blocking::Error> {
    cx.client().api::<Secret>().create("default", &json!({"metadata": {"name": "a"}})).map(drop)
}

fn ensure_secret(cx: &Context<ConfigMap>, _: bool) -> Result<(), ReconcileError> {
    create_secret(cx).or_else(|error| if error.is_already_exists() { Ok(()) } else { Err(error.into()) })
}

#[track_caller]
fn assert_only_finding(report: &Report, id: &str, difference: &str) {
    let [finding] = &report.findings[..] else { panic!("{report}") };
    assert_eq!([&*finding.id, &*finding.object], [id, "configmaps default/a"]);
    assert!(finding.difference.contains(difference), "{report}");
}

#[test]
fn check_finds_a_key_that_fails_after_the_restart() {
    let report = check_with(Arc::new(|cx, is_known| Ok(if is_known { Ok(()) } else { create_secret(cx) }?)), |_, _| {});
    assert_only_finding(&report, "restart", "already exists");
    check_with(Arc::new(ensure_secret), |_, _| {}).assert_clean();
}

#[test]
fn check_lets_a_key_retry_while_the_restarted_controller_connects() {
    let start = |factory: &Factory, connect_time: Duration| {
        let since = Instant::now();
        Controller::new(factory.informer::<ConfigMap>()).start(move |_, _| match since.elapsed() < connect_time {
            true => Err("not connected".into()),
            false => Ok(Outcome::done()),
        })
    };
    let cluster = Cluster::simulated().unwrap();
    let factory: Factory = cluster.factory().unwrap();
    start(&factory, Duration::ZERO);
    cluster.apply(super::MAP).unwrap();
    cluster.check(&factory, move |factory| Ok(start(factory, Duration::from_millis(200)))).unwrap().assert_clean();
}

#[test]
fn check_finds_a_panic_before_and_after_the_restart() {
    let has_panicked = AtomicBool::new(false);
    let panics_once: Arc<Reconcile> = Arc::new(move |_, _| {
        assert!(has_panicked.swap(true, Ordering::SeqCst), "no luck");
        Ok(())
    });
    assert_only_finding(&check_with(panics_once, |_, _| {}), "clean", "panicked: no luck");

    let unwraps: Arc<Reconcile> = Arc::new(|cx, is_known| {
        assert!(is_known || create_secret(cx).is_ok(), "no luck");
        Ok(())
    });
    assert_only_finding(&check_with(unwraps, |_, _| {}), "restart", "panicked: no luck");
}

#[test]
fn check_tolerates_the_failures_that_the_test_may_have_caused() {
    // The second ConfigMap uses the fault, and fails from then on. `a` meets the fault only after the restart.
    for has_second_map in [false, true] {
        let report = check_with(Arc::new(ensure_secret), |cluster, factory| {
            cluster.wait_idle(factory).unwrap();
            cluster.inject(Fault::fail(500).resource("secrets").always());
            if has_second_map {
                cluster.apply(&super::MAP.replace("name: a", "name: b")).unwrap();
            }
        });
        report.assert_clean();
        assert!(report.masked.iter().any(|line| line.contains("default/a: its reconcile fails after")), "{report}");
    }
}

#[test]
fn check_tolerates_a_failure_or_panic_under_an_always_fault_that_has_fired() {
    let unwraps: Arc<Reconcile> = Arc::new(|cx, is_known| {
        assert!(ensure_secret(cx, is_known).is_ok(), "no luck");
        Ok(())
    });
    let fails: Arc<Reconcile> = Arc::new(ensure_secret);
    for (reconcile, line) in [(unwraps, "a reconcile panicked"), (fails, "its reconcile fails")] {
        let report = check_with(reconcile, |cluster, factory| {
            cluster.wait_idle(factory).unwrap();
            cluster.inject(Fault::fail(403).resource("secrets").always());
            assert!(factory.client().api::<Secret>().get(&Key::new("default", "a")).is_err());
            assert_eq!(cluster.pending_faults(), 0);
        });
        report.assert_clean();
        assert!(report.masked.iter().any(|it| it.contains(&format!("default/a: {line}"))), "{report}");
    }
}

#[test]
fn check_tolerates_the_panics_of_a_key_that_failed_before() {
    let report = check_with(Arc::new(|_, _| panic!("no luck")), |cluster, factory| {
        assert_eq!(cluster.wait_idle(factory).unwrap().problems.len(), 1);
    });
    report.assert_clean();
    assert_eq!(
        report.masked.iter().filter(|it| it.ends_with("a: a reconcile panicked: no luck")).count(),
        1,
        "{report}"
    );
}
