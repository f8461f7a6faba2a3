//! A leader task appends to a journal across a graceful handover and a lost Lease.

use crate::harness::{Cluster, PATIENCE, cluster};
use informer_blocking::prelude::*;
use informer_blocking::{ManagerError, ManagerHandle, StopReason};
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::json;
use std::thread::{JoinHandle, sleep, spawn};
use test_support::LateWatches;
use test_support::{Network, Proxy};

const NAMESPACE: &str = "leader-task";

fn spec() -> InformerSpec<ConfigMap> {
    InformerSpec::new().namespace(NAMESPACE)
}

fn entry(number: usize) -> String {
    format!("entry-{number:05}")
}

/// The task continues the numbering from its cache, so a stale cache or a second writer fails it with a taken name. It
/// writes through a client of its own, which only the manager's fence can stop.
fn start(
    cluster: &Cluster,
    config: Config,
    identity: &'static str,
    lease_seconds: u64,
) -> (ManagerHandle, JoinHandle<Result<StopReason, ManagerError>>) {
    let lease = Duration::from_secs(lease_seconds);
    let election = LeaderElection::new("lock").namespace(NAMESPACE).identity(identity);
    let election = election.timing(lease, lease / 2, Duration::from_millis(200));
    let options = ManagerOptions::new().handle_signals(false).leader_election(election);
    let manager = Manager::new(Client::connect(config).unwrap(), options).unwrap();
    let entries = manager.factory().informer_with(spec()).lister();
    let api = Client::connect(cluster.config("admin")).unwrap().api::<ConfigMap>();
    manager.add_task("journal", RunWhen::Leader, move |cx| {
        for number in entries.len().. {
            let is_last = cx.is_stopping() && !cx.is_cancelled();
            let data = json!({"writer": if is_last { format!("{identity} stopping") } else { identity.into() }});
            api.create(NAMESPACE, &json!({"metadata": {"name": entry(number)}, "data": data}))?;
            if is_last {
                break;
            }
            sleep(Duration::from_millis(50));
        }
        Ok(())
    });
    let handle = manager.handle();
    let run = spawn(|| manager.run());
    crate::harness::eventually("the replica has synced", || handle.is_ready());
    (handle, run)
}

#[test]
#[ignore = "needs a real API server"]
fn leader_task_has_one_writer_at_a_time_across_failovers() {
    let cluster = cluster();
    cluster.namespace(NAMESPACE);
    let observer = Factory::new(Client::connect(cluster.config("admin")).unwrap());
    let journal = observer.informer_with(spec());
    observer.start();
    let await_writer = |writer: &str| {
        (0..).find(|number| {
            let found = journal.wait_until(&Key::new(NAMESPACE, &entry(*number)), |entry| entry.is_some(), PATIENCE);
            found.unwrap().unwrap().data.as_ref().unwrap()["writer"] == writer
        })
    };

    let (first, first_run) = start(&cluster, cluster.config("admin"), "first", 120);
    await_writer("first");
    let network = Proxy::to(cluster.address());
    let (_, second_run) = start(&cluster, cluster.config_through(&network), "second", 12);
    first.stop();
    assert_eq!(first_run.join().unwrap().unwrap(), StopReason::Requested);
    await_writer("second");

    let late = LateWatches::to(cluster.config("admin"), NAMESPACE);
    let (third, third_run) = start(&cluster, late.config.clone(), "third", 120);
    late.hold_open();
    network.set(Network::Refusing);
    network.cut();
    let error = second_run.join().unwrap().unwrap_err();
    assert!(matches!(error, ManagerError::LeaseLost { .. }), "{error}");
    await_writer("third");
    third.stop();
    third_run.join().unwrap().unwrap();

    observer.catch_up(PATIENCE).unwrap();
    let mut history: Vec<_> = journal.lister().list().iter().cloned().collect();
    history.sort_by_key(|entry| entry.version().as_str().parse::<u64>().unwrap());
    assert!(history.iter().enumerate().all(|(number, one)| one.key().name() == entry(number)));
    let mut writers: Vec<_> = history.iter().map(|entry| entry.data.as_ref().unwrap()["writer"].as_str()).collect();
    writers.dedup();
    assert_eq!(writers, ["first", "first stopping", "second", "third", "third stopping"]);
}
