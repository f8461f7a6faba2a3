//! A leader task that starts without the cache of a member cluster.

use informer_testkit::{Cluster, Fault};
use informer_tokio::prelude::*;
use informer_tokio::triggers::itself;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use test_support::eventually as until;

fn with_config_maps(names: &[&str]) -> Cluster {
    let cluster = Cluster::simulated().unwrap();
    for name in names {
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": "default"}});
        cluster.apply(&map.to_string()).unwrap();
    }
    cluster
}

/// Runs until it has deleted a copy without an original. It ignores errors, and never asks whether it should stop.
async fn sweep(client: Client, originals: Informer<ConfigMap>) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    loop {
        for key in ["wanted", "orphan"].map(|name| Key::new("default", name)) {
            let is_orphan = originals.lister().get(&key).is_none();
            if is_orphan && client.api::<ConfigMap>().delete(&key, DeleteOptions::default()).await.is_ok() {
                return Ok(());
            }
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[test]
fn leader_task_does_not_write_from_a_skipped_cache_and_starts_again() {
    let hub = with_config_maps(&["wanted", "orphan", "unrelated"]);
    let member = with_config_maps(&["wanted"]);
    member.inject(Fault::fail(503).always());
    let exists = |name: &str| hub.get("configmaps", &format!("default/{name}")).unwrap().is_some();

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let remote =
        Factory::with_options(Client::connect(member.config()).unwrap(), FactoryOptions::default().member_cluster());
    let originals = remote.informer::<ConfigMap>();
    let options = ManagerOptions::new().handle_signals(false).sync_timeout(Duration::from_secs(4));
    let manager = Manager::new(Client::connect(hub.config()).unwrap(), options).unwrap();
    let copies = Controller::new(manager.factory().informer::<ConfigMap>());
    let controller = copies.start(|_, _| async { Ok(Outcome::done()) });
    let _source = controller.watches(&originals, itself()).unwrap();

    let starts = Arc::new(AtomicU32::new(0));
    let counter = Arc::clone(&starts);
    let cache = originals.clone();
    manager.add_leader_task("sweeper", move |cx| {
        counter.fetch_add(1, SeqCst);
        sweep(cx.client(), cache.clone())
    });
    let cache = originals.clone();
    manager.add_leader_task("careful", move |cx| {
        let cache = cache.clone();
        async move {
            assert!(!cache.is_readable());
            let key = Key::new("default", "unrelated");
            _ = cx.client().api::<ConfigMap>().delete(&key, DeleteOptions::default()).await?;
            Ok(())
        }
    });
    let was_reader_stopped = Arc::new(AtomicBool::new(false));
    let stopped = Arc::clone(&was_reader_stopped);
    manager.add_task("reader", RunWhen::Leader, move |cx| async move {
        assert!(originals.lister().list().is_empty());
        cx.stopped().await;
        stopped.store(true, SeqCst);
        Ok(())
    });

    let handle = manager.handle();
    remote.start();
    let run = runtime.spawn(manager.run());
    until("the sweeper to start again", || starts.load(SeqCst) > 1 || !exists("wanted"));
    assert!(exists("wanted") && exists("orphan"));
    until("the write of the task that has not read the cache", || !exists("unrelated"));

    member.clear_faults();
    until("the sweep", || !exists("orphan"));
    assert!(exists("wanted") && !was_reader_stopped.load(SeqCst));
    handle.stop();
    runtime.block_on(run).unwrap().unwrap();
}
