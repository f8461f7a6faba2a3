//! A replica that cannot reconcile reports it, and eventually loses its shards.

use crate::endpoints::{get, options};
use crate::support::*;
use informer_blocking::ManagerError;
use informer_blocking::prelude::*;
use informer_sim::{Fault, Served};
use std::sync::{Arc, RwLock};
use test_support::Replica;

/// Has two shards of one worker each. Reconciles block while `gate` is locked.
fn start(served: &Served, identity: &str, gate: &Arc<RwLock<()>>) -> Replica {
    let options = options().status_page(true).shutdown_timeout(Duration::from_millis(200));
    let mut manager = Manager::new(client(served), options).unwrap();
    let gate = Arc::clone(gate);
    let [lease, renew, retry] = [4_000, 3_000, 50].map(Duration::from_millis);
    let setup = move |maps, _| {
        let gate = Arc::clone(&gate);
        Controller::new(maps).workers(1).start(move |_, _| Ok(gate.read().map(|_| Outcome::done()).unwrap()));
    };
    manager
        .sharded(Sharding::new("maps", 2).identity(identity).timing(lease, renew, retry), fast_retries, setup)
        .unwrap();
    Replica::spawn(manager.handle(), || manager.run())
}

fn shows(replica: &Replica, path: &str, text: &str, times: usize) {
    eventually(text, || get(&replica.handle, path).1.matches(text).count() == times);
}

fn filled() -> Served {
    let served = serve();
    (0..20).for_each(|number| put(&served, &format!("web/map-{number}"), "1"));
    served
}

fn refuse_leases(served: &Served) {
    served.with(|server, _| server.inject(Fault::fail(403).resource("leases").always()));
}

#[test]
fn blocked_reconciles_are_shown_and_fail_the_manager_at_a_handover() {
    let served = filled();
    let gate = Arc::new(RwLock::new(()));
    let _blocked = gate.write().unwrap();
    let mut first = start(&served, "first", &gate);
    shows(&first, "/status", "every worker has been busy", 2);
    shows(&first, "/status", "This replica cannot start a reconcile.", 1);
    shows(&first, "/status", "<td>web/map-", 2);
    let second = start(&served, "second", &Arc::default());
    assert!(matches!(first.join(), Err(ManagerError::ShutdownTimeout(_))));
    assert!(!first.handle.is_healthy());
    shows(&second, "/status", "<td>second</td><td>running</td>", 2);
    second.stop();
}

#[test]
fn blocked_reconcile_fails_the_manager_after_a_shard_lease_is_lost() {
    let served = filled();
    let gate = Arc::new(RwLock::new(()));
    let _blocked = gate.write().unwrap();
    let mut replica = start(&served, "first", &gate);
    shows(&replica, "/status", "<td>web/map-", 2);
    refuse_leases(&served);
    assert!(matches!(replica.join(), Err(ManagerError::LeaseLost { .. })));
}

#[test]
fn shard_errors_and_holders_are_shown_and_departed_histograms_are_removed() {
    let served = filled();
    refuse_leases(&served);
    let first = start(&served, "first", &Arc::default());
    shows(&first, "/status", "This replica runs no shard and does not reconcile. A Lease request failed", 1);
    assert!(get(&first.handle, "/status").1.contains("403"));
    shows(&first, "/metrics", "informer_shard_lease_error{group=\"maps\",shard=\"1\"} 1", 1);

    served.with(|server, _| server.clear_faults());
    shows(&first, "/metrics", "informer_shard_running{group=\"maps\",shard=\"1\"} 1", 1);
    shows(&first, "/metrics", "_seconds_count{controller=", 6);
    shows(&first, "/status", "<p>This replica is reconciling.</p>", 1);
    let second = start(&served, "second", &Arc::default());
    shows(&first, "/status", "<td>second</td><td>not assigned</td>", 1);
    shows(&first, "/metrics", "_seconds_count{controller=", 3);
    [first, second].into_iter().for_each(Replica::stop);
}

#[test]
fn key_page_shows_runs_reads_and_a_child_that_keeps_being_rewritten() {
    let served = serve();
    let manager = Manager::new(client(&served), options().status_page(true)).unwrap();
    let maps = manager.factory().informer::<ConfigMap>();
    let widgets = client(&served).api::<Widget>();
    widgets.create("web", &serde_json::json!({"metadata": {"name": "shop"}})).unwrap();
    let controller =
        Controller::new(manager.factory().informer::<Widget>()).field_manager("test").manages(&maps).reads(&maps);
    let reconciler = controller.reconcile(move |widget, cx| {
        let length = cx.read(&maps.lister(), &widget.key().to_key())?.map_or(0, |map| map.text().len());
        cx.apply_child(&widget, &ConfigMap::new("shop", &"x".repeat(6.min(length + 1))))?;
        Ok(End::complete())
    });
    reconciler.owns_status().start();
    let replica = Replica::spawn(manager.handle(), || manager.run());
    shows(&replica, "/status", "keeps rewriting ConfigMap web/shop: 6 writes in a row", 1);
    let page = get(&replica.handle, "/status/web/shop").1;
    for text in
        ["ago</td><td>configmaps</td>", "<td>configmaps</td><td>web/shop</td>", "<td>ConfigMap</td><td>web/shop</td>"]
    {
        assert!(page.contains(text), "{page}");
    }
    shows(&replica, "/status/web/%3Cb%3E", "&lt;b&gt;", 1);
    _ = widgets.delete(&Key::new("web", "shop"), DeleteOptions::default()).unwrap();
    shows(&replica, "/status/web/shop", "has not reconciled web/shop", 1);
    replica.stop();
}

#[test]
fn stuck_rollout_and_deleted_children_show_in_metrics_and_on_the_page() {
    let served = serve();
    let widgets = client(&served).api::<Widget>();
    for name in ["a", "b", "c"] {
        widgets.create("web", &serde_json::json!({"metadata": {"name": name}})).unwrap();
    }
    // Each revision has a child of its own name, which is ready only in `v1`.
    let start = |revision: &'static str| {
        let manager = Manager::new(client(&served), options().status_page(true)).unwrap();
        let rule = |map: &serde_json::Value| match map["data"]["v"].as_str() {
            Some("v1") => Readiness::ready(),
            _ => Readiness::failed("Broken", "it is broken"),
        };
        let controller = Controller::new(manager.factory().informer::<Widget>())
            .named("w")
            .field_manager("test")
            .manages(&manager.factory().informer::<ConfigMap>())
            .ready_when(ConfigMap::resource(), rule)
            .rollout(Rollout::new(revision).max_parents(1));
        let reconciler = controller.reconcile(move |widget, cx| {
            cx.apply_child(&widget, &ConfigMap::new(&format!("{}-{revision}", widget.key().name()), revision))?;
            Ok(End::complete())
        });
        reconciler.owns_status().start();
        Replica::spawn(manager.handle(), || manager.run())
    };
    let first = start("v1");
    shows(&first, "/status", "<td>v1, 1 at a time</td><td>3 Complete</td>", 1);
    eventually("the children", || served.with(|server, _| server.list(&ConfigMap::resource()).len()) == 3);
    first.stop();

    let second = start("v2");
    shows(&second, "/status", "<td>1 Progressing, 2 Waiting</td>", 1);
    shows(&second, "/status", "<td>Progressing</td><td>v1 -&gt; v2</td>", 1);
    shows(&second, "/metrics", "informer_rollout_parents{controller=\"w\",state=\"Waiting\"} 2", 1);
    shows(&second, "/metrics", "informer_rollout_oldest_change_seconds{controller=\"w\"}", 1);
    shows(
        &second,
        "/metrics",
        "informer_child_changes_total{controller=\"w\",kind=\"ConfigMap\",action=\"deleted\"} 1",
        1,
    );
    second.stop();
}
