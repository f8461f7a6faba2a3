//! Many parents whose calls to an outside system hang.

use informer_testkit::Cluster;
use k8s_openapi::api::core::v1::Secret;
use serde_json::json;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, RwLock};
use test_support::{Replica, eventually};

fn create_parents(cluster: &Cluster, numbers: std::ops::Range<usize>) {
    for number in numbers {
        let metadata = json!({"name": format!("parent-{number}"), "namespace": "default"});
        cluster.apply(&json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata}).to_string()).unwrap();
    }
}

#[derive(Default)]
struct Calls {
    started: AtomicUsize,
    running: AtomicUsize,
    most: AtomicUsize,
}

/// Counts as running until it is dropped.
struct Call(Arc<Calls>);

impl Call {
    fn start(calls: &Arc<Calls>) -> Self {
        calls.most.fetch_max(calls.running.fetch_add(1, SeqCst) + 1, SeqCst);
        calls.started.fetch_add(1, SeqCst);
        Call(Arc::clone(calls))
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.0.running.fetch_sub(1, SeqCst);
    }
}

#[test]
#[ignore = "needs a real API server"]
fn hung_calls_are_12_from_the_backlog_and_its_retries_and_16_with_new_parents() {
    use informer_tokio::prelude::*;

    let cluster = Cluster::real().unwrap();
    create_parents(&cluster, 0..24);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let factory = Factory::new(Client::connect(cluster.config()).unwrap());
    let calls = Arc::new(Calls::default());
    let counted = Arc::clone(&calls);
    let controller = Controller::new(factory.informer::<Secret>()).field_manager("test");
    let reconciler = controller.reconcile_deadline(Duration::from_secs(1)).reconcile(move |_, _| {
        let call = Call::start(&counted);
        async move {
            let _call = call;
            std::future::pending().await
        }
    });
    let running = reconciler.without_status().start();
    factory.start();

    eventually("a retry of each parent", || calls.started.load(SeqCst) >= 48);
    assert_eq!(calls.most.load(SeqCst), 12);

    create_parents(&cluster, 24..48);
    eventually("the new parents take the other workers", || calls.most.load(SeqCst) >= 16);
    let started = calls.started.load(SeqCst);
    eventually("two more rounds", || calls.started.load(SeqCst) >= started + 24);
    assert_eq!(calls.most.load(SeqCst), 16);
    running.abort();
}

#[test]
#[ignore = "needs half a minute"]
fn slow_threads_that_hang_in_the_backlog_fail_liveness_only_on_the_default_limit_with_a_deadline() {
    use informer_blocking::prelude::*;

    const DEADLINE: Duration = Duration::from_millis(100);
    let cluster = Cluster::simulated().unwrap();
    create_parents(&cluster, 0..20);
    let lock = Arc::new(RwLock::new(()));
    let outage = lock.write().unwrap();
    let start = |hung: usize, configure: fn(Controller<Secret>) -> Controller<Secret>| {
        let client = Client::connect(cluster.config()).unwrap();
        let manager = Manager::new(client, ManagerOptions::new().handle_signals(false)).unwrap();
        let lock = Arc::clone(&lock);
        let started = AtomicUsize::new(0);
        let controller = configure(Controller::new(manager.factory().informer()).field_manager("test"));
        let reconciler = controller.reconcile(move |_, _| {
            if started.fetch_add(1, SeqCst) < hung {
                drop(lock.read());
            }
            Ok(End::complete())
        });
        let running = reconciler.without_status().start();
        let replica = Replica::spawn(manager.handle(), || manager.run());
        eventually("the reconciles hang", || running.counts().reconciles >= 12);
        replica
    };
    let healthy = [
        start(11, |controller| controller.reconcile_deadline(DEADLINE)),
        start(12, |controller| controller.reconcile_deadline(DEADLINE).workers(12)),
        start(12, |controller| controller.reconcile_deadline(Duration::ZERO)),
    ];
    let hung = start(12, |controller| controller.reconcile_deadline(DEADLINE));

    assert!(hung.handle.is_healthy());
    eventually("the liveness probe fails", || !hung.handle.is_healthy());
    assert!(healthy.iter().all(|replica| replica.handle.is_healthy()));
    drop(outage);
    eventually("the liveness probe passes", || hung.handle.is_healthy());
    for replica in healthy.into_iter().chain([hung]) {
        replica.stop();
    }
}
