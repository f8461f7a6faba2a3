//! With `skip_timer_reconciles`, the library's own timers do not call a reconciler that is complete, and what they write does.

use super::*;

const PASSWORD: &str = "hunter2";

/// The message of `Ready` that each call of the reconciler has seen.
#[derive(Clone, Default)]
struct Calls(Arc<Mutex<Vec<String>>>);

impl Calls {
    fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().unwrap())
    }
}

/// An operator at rest, whose parent `a` has three Pods of which none is available.
struct Unready {
    running: RunningOperator<Factory>,
    site: Site,
    calls: Calls,
}

impl Unready {
    fn start(end: End) -> Self {
        Unready::start_with(end, Reconciler::skip_timer_reconciles)
    }

    fn start_with(end: End, configure: fn(Reconciler<Db>) -> Reconciler<Db>) -> Self {
        let site = Site::simulated();
        let metadata = json!({"name": "password", "namespace": site.namespace});
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {"p": "aHVudGVyMg=="}});
        site.cluster.apply(&secret.to_string()).unwrap();
        let calls = Calls::default();
        let recorded = calls.clone();
        let running = site.run(&site.operator().controller(move |dbs| {
            let calls = recorded.clone();
            let end = end.clone();
            let dbs = declare(dbs).rollout(Rollout::new("v1"));
            configure(dbs.reconcile(move |db, cx| reconcile(db, cx, calls.clone(), end.clone())))
        }));
        site.create("a", json!({}));
        until("the StatefulSet", || !site.get("statefulsets", "a").is_null());
        let this = Unready { running, site, calls };
        this.set_available(0);
        this.calls.take();
        this
    }

    /// Ends the delays too.
    fn settle(&self) {
        assert!(self.site.cluster.wait_idle(self.running.factory()).unwrap().problems.is_empty());
    }

    fn set_available(&self, pods: u32) {
        let status = json!({"observedGeneration": 1, "replicas": 3, "updatedReplicas": 3, "availableReplicas": pods});
        self.site.cluster.patch("statefulsets", &self.site.key("a"), &json!({"status": status})).unwrap();
        self.settle();
    }
}

async fn reconcile(db: Obj<Db>, cx: Context<Db>, calls: Calls, end: End) -> Result<End, ReconcileError> {
    let ready = db.status.as_ref().and_then(|status| status.condition("Ready"));
    calls.0.lock().unwrap().push(ready.map(|ready| ready.message.clone()).unwrap_or_default());
    cx.fetch::<Secret>(&Key::new(db.key().namespace(), "password")).await?;
    let mut set = stateful_set("a", "postgres", "a");
    set["spec"]["replicas"] = 3.into();
    cx.apply_child(&db, set).await?;
    Ok(end)
}

fn progress(pods: u32) -> String {
    format!("StatefulSet a: {pods} of 3 Pods are available")
}

#[test]
fn delayed_progress_calls_the_reconciler_for_the_child_and_for_the_new_ready_only() {
    let unready = Unready::start(End::complete());
    unready.set_available(1);
    assert_eq!(unready.site.ready("a"), format!("False InProgress: {}", progress(1)));
    assert_eq!(unready.calls.take(), [progress(0), progress(1)]);

    unready.set_available(3);
    assert_eq!(unready.site.ready("a"), "True Ready: ");
    assert_eq!(unready.calls.take().last().map(String::as_str), Some(""));
}

#[test]
fn delayed_progress_that_cannot_be_written_goes_to_a_reconcile() {
    let unready = Unready::start(End::complete());
    unready.site.cluster.inject(Fault::fail(403).method("PATCH").resource("dbs").name("a").times(1));
    unready.set_available(1);
    assert_eq!(unready.site.ready("a"), format!("False InProgress: {}", progress(1)));
    assert_eq!(unready.calls.take(), [progress(0), progress(0), progress(1)]);
}

#[test]
fn timer_for_pods_neither_calls_the_reconciler_nor_forgets_its_reads() {
    let unready = Unready::start(End::complete());
    unready.settle();
    assert_eq!(unready.calls.take(), [""; 0]);

    unready.site.cluster.patch("secrets", &unready.site.key("password"), &json!({"data": {"q": "cQ=="}})).unwrap();
    unready.settle();
    assert_ne!(unready.calls.take(), [""; 0]);
}

/// The Pods are first listed after ten seconds, which the test kit does not skip.
#[test]
fn cause_that_a_timer_finds_is_reported_once_and_without_the_values_of_secrets() {
    let Unready { site, calls, running: _running } = &Unready::start(End::complete());
    let owner = json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "name": "a", "controller": true,
        "uid": site.get("statefulsets", "a")["metadata"]["uid"],
    });
    let metadata =
        json!({"name": "a-0", "namespace": site.namespace, "labels": {"db": "a"}, "ownerReferences": [owner]});
    let spec = json!({"containers": [{"name": "db", "image": PASSWORD}]});
    site.cluster
        .apply(&json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}).to_string())
        .unwrap();
    let container = json!({"name": "db", "image": PASSWORD, "state": {"waiting": {"reason": "InvalidImageName"}}});
    site.cluster.patch("pods", &site.key("a-0"), &json!({"status": {"containerStatuses": [container]}})).unwrap();

    until("the reconciler to see the cause", || {
        calls.0.lock().unwrap().iter().any(|it| it.contains("cannot use the image"))
    });
    assert_eq!(calls.take().len(), 2, "one call reports the cause, and one follows that write");
    let mut reports = site.events("a");
    reports.retain(|event| event.starts_with("PodProblem"));
    reports.push(site.ready("a"));
    assert!(reports.len() == 2 && reports.iter().all(|report| !report.contains(PASSWORD)), "{reports:?}");
}

#[test]
fn timer_for_pods_calls_a_complete_reconciler_by_default() {
    let unready = Unready::start_with(End::complete(), |reconciler| reconciler);
    unready.settle();
    assert_ne!(unready.calls.take(), [""; 0]);
}

#[test]
fn timer_for_pods_calls_a_reconciler_that_waits() {
    let unready = Unready::start(End::waiting("NoServer", "").requeue_after(Duration::from_secs(3600)));
    unready.settle();
    assert_ne!(unready.calls.take(), [""; 0]);
}
