//! `wait_idle` with the factory of a `Manager`.

use super::{MAP, in_default, next_mark};
use crate::types::ConfigMap;
use informer_blocking::prelude::*;
use informer_blocking::{ManagerHandle, Sharding};
use informer_testkit::Cluster;
use std::thread::{self, JoinHandle};

on_both_servers!(wait_idle_waits_for_run_and_for_the_lease, wait_idle_waits_for_shards);

struct Running {
    factory: Factory,
    handle: ManagerHandle,
    thread: JoinHandle<()>,
}

impl Running {
    fn run(manager: Manager) -> Self {
        let (factory, handle) = (manager.factory().clone(), manager.handle());
        Running { factory, handle, thread: thread::spawn(|| _ = manager.run().unwrap()) }
    }

    fn stop(self) {
        self.handle.stop();
        self.thread.join().unwrap();
    }
}

fn manager(cluster: &Cluster, options: ManagerOptions) -> Manager {
    Manager::new(Client::connect(cluster.config()).unwrap(), options.handle_signals(false)).unwrap()
}

fn election(identity: &str) -> LeaderElection {
    let [lease, renew, retry] = [120_000, 100_000, 200].map(Duration::from_millis);
    LeaderElection::new("marks").identity(identity).timing(lease, renew, retry)
}

fn mark(maps: Informer<ConfigMap>, client: Client) {
    Controller::new(maps).start(move |key, cx| {
        client.api::<ConfigMap>().merge_patch(&key, &next_mark(&cx.get(&key).unwrap()))?;
        Ok(Outcome::done())
    });
}

fn reset(cluster: &Cluster) {
    (0..8).for_each(|at| cluster.apply(&MAP.replace("name: a", &format!("name: map-{at}"))).unwrap());
}

#[track_caller]
fn assert_marked(cluster: &Cluster) {
    let counts: Vec<_> = cluster.list("configmaps").unwrap().iter().map(|map| map["data"]["count"].clone()).collect();
    assert_eq!(counts, ["xxx"; 8]);
}

fn wait_idle_waits_for_run_and_for_the_lease(cluster: Cluster) {
    let [first, second] = ["first", "second"].map(|identity| {
        let manager = manager(&cluster, ManagerOptions::new().leader_election(election(identity)));
        mark(manager.factory().informer_with(in_default()), manager.factory().client().clone());
        manager
    });
    let cause = |factory: &Factory| cluster.clone().timeout(Duration::from_millis(50)).wait_idle(factory).unwrap_err();
    assert!(cause(first.factory()).to_string().contains("call Manager::run"));
    reset(&cluster);
    let first = thread::scope(|scope| {
        let factory = first.factory().clone();
        let run = scope.spawn(|| Running::run(first));
        cluster.wait_idle(&factory).unwrap();
        assert_marked(&cluster);
        run.join().unwrap()
    });

    let second = Running::run(second);
    let names_holder = |_| cause(&second.factory).to_string().contains("Lease default/marks: first holds it");
    assert!((0..1_000).any(names_holder));
    first.stop();
    reset(&cluster);
    cluster.wait_idle(&second.factory).unwrap();
    assert_marked(&cluster);
    second.stop();
}

fn wait_idle_waits_for_shards(cluster: Cluster) {
    let replica = |identity| {
        let mut manager = manager(&cluster, ManagerOptions::new());
        // `wait_idle` needs a whole check between two renewals, also on a busy machine.
        let [lease, renew, retry] = [120, 100, 1].map(Duration::from_secs);
        let sharding = Sharding::new("marks", 4).identity(identity).timing(lease, renew, retry);
        manager.sharded(sharding, in_default, mark).unwrap();
        Running::run(manager)
    };
    reset(&cluster);
    let first = replica("first");
    cluster.wait_idle(&first.factory).unwrap();
    assert_marked(&cluster);

    let second = replica("second");
    cluster.wait_idle(&second.factory).unwrap();
    reset(&cluster);
    [&first, &second].iter().for_each(|replica| _ = cluster.wait_idle(&replica.factory).unwrap());
    assert_marked(&cluster);

    first.stop();
    reset(&cluster);
    cluster.wait_idle(&second.factory).unwrap();
    assert_marked(&cluster);
    second.stop();
}
