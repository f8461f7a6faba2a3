//! An index, a handler and a selector on the informer that the shards of an `Operator` share.

use informer_blocking::Sharding;
use informer_blocking::prelude::*;
use informer_testkit::Cluster;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use std::sync::mpsc;

fn secrets() -> InformerSpec<Secret> {
    InformerSpec::new().labels(&"app=a".parse().unwrap())
}

/// Reports each event of a Secret, and how many Secrets each reconcile finds through the index.
fn operator(identity: &str, events: mpsc::Sender<()>, found: mpsc::Sender<usize>) -> Operator {
    let [lease, renew, retry] = [120, 100, 1].map(Duration::from_secs);
    let sharding = Sharding::new("maps", 2).identity(identity).timing(lease, renew, retry);
    let operator = Operator::new("maps", "1").setup(move |manager| {
        let events = events.clone();
        manager.factory().informer_with(secrets()).handle(move |_| _ = events.send(()));
        Ok(())
    });
    operator.sharded(sharding, InformerSpec::<ConfigMap>::new, move |maps| {
        let secrets = maps.related(secrets());
        let by_type = secrets.try_index("type", |secret| secret.type_.clone());
        let by_type = by_type.or_else(|_| secrets.by_index_of("type")).unwrap();
        let found = found.clone();
        let reconciler = maps.reads(&secrets).reconcile(move |_, cx| {
            _ = found.send(cx.read_indexed(&by_type, "Opaque")?.len());
            Ok(End::complete())
        });
        reconciler.without_status()
    })
}

#[test]
fn shards_share_an_index_and_move_despite_a_handler_from_setup() {
    let cluster = Cluster::simulated().unwrap();
    cluster.apply("{apiVersion: v1, kind: Secret, metadata: {name: a, labels: {app: a}}}").unwrap();
    cluster.apply(super::MAP).unwrap();
    let (event_sender, events) = mpsc::channel();
    let (found_sender, found) = mpsc::channel();
    let run = |identity| cluster.run(&operator(identity, event_sender.clone(), found_sender.clone())).unwrap();

    let first = run("first");
    assert_eq!(cluster.wait_idle(first.factory()).unwrap().problems, [""; 0]);
    assert_eq!(found.try_iter().last(), Some(1));
    assert_eq!(events.try_iter().count(), 1);

    // One shard moves away, and then comes back.
    let second = run("second");
    cluster.wait_idle(second.factory()).unwrap();
    second.stop().unwrap();
    assert_eq!(cluster.wait_idle(first.factory()).unwrap().problems, [""; 0]);
    assert_eq!(first.factory().health().informers.len(), 1);
    first.stop().unwrap();
}
