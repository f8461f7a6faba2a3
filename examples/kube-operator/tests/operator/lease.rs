//! No write is sent after the Lease is lost. A proxy records the requests.

use crate::cluster::{Cluster, exit, kube_config, signal, writes};
use example_kube_operator::demo::Site;
use example_kube_operator::page::Page;
use informer_kube::KubeControllerExt;
use informer_tokio::ManagerError;
use informer_tokio::prelude::*;
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::{Patch, PatchParams};
use kube::runtime::controller::Action;
use serde_json::json;
use std::sync::Arc;
use test_support::asynchronous::eventually;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a real API server"]
async fn paused_leader_resumes_as_a_standby_and_writes_only_after_it_leads_again() {
    let cluster = Cluster::start();
    let mut site = Site::install(cluster.admin().await).await.unwrap();
    let (old_proxy, new_proxy) = (cluster.proxy(), cluster.proxy());
    let mut old = cluster.replica(&old_proxy);
    site.set("a", "first").await.unwrap();
    site.converge().await.unwrap();
    let mut new = cluster.replica(&new_proxy);

    signal(&old, "STOP");
    site.set("a", "second").await.unwrap();
    site.set("b", "second").await.unwrap();
    site.converge().await.unwrap();
    let before = writes(&old_proxy);
    let lease_reads =
        || old_proxy.requests().iter().filter(|line| line.starts_with("GET") && line.contains("/leases")).count();
    let reads_as_leader = lease_reads();
    signal(&old, "CONT");
    eventually("the old leader is a standby", || lease_reads() >= reads_as_leader + 2).await;
    site.set("b", "third").await.unwrap();
    site.converge().await.unwrap();
    assert_eq!(writes(&old_proxy), before);

    signal(&new, "TERM");
    assert!(exit(&mut new).await.success());
    site.set("b", "fourth").await.unwrap();
    site.converge().await.unwrap();
    signal(&old, "TERM");
    assert!(exit(&mut old).await.success());
}

/// Asks a spawned task to write, and receives the result.
type Command = oneshot::Sender<kube::Result<Page>>;

/// Spawns a task that outlives the reconcile and writes on command.
async fn spawn_writer(
    _: Arc<Page>,
    context: Arc<(kube::Api<Page>, UnboundedSender<UnboundedSender<Command>>)>,
) -> Result<Action, String> {
    let (sender, mut commands) = unbounded_channel::<Command>();
    context.1.send(sender).unwrap();
    tokio::spawn(async move {
        while let Some(result) = commands.recv().await {
            _ = result.send(context.0.patch("a", &PatchParams::default(), &Patch::Merge(json!({}))).await);
        }
    });
    Ok(Action::await_change())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a real API server"]
async fn spawned_task_cannot_write_after_the_lease_of_the_leader_or_shard_is_lost() {
    let cluster = Cluster::start();
    let admin = cluster.admin().await;
    Site::install(admin.clone()).await.unwrap().set("a", "first").await.unwrap();
    for (is_sharded, lease_name) in [(false, "lock"), (true, "lock-key-1-shard-0")] {
        let (proxy, (writers, mut spawned)) = (cluster.proxy(), unbounded_channel());
        let [lease, renew, retry] = [120_000, 90_000, 200].map(Duration::from_millis);
        let mut options = ManagerOptions::new().handle_signals(false);
        if !is_sharded {
            options = options.leader_election(LeaderElection::new("lock").timing(lease, renew, retry));
        }
        let mut manager = Manager::new(Client::connect(proxy.config.clone()).unwrap(), options).unwrap();
        let (config, controller) = (kube_config(&proxy), Arc::new(std::sync::OnceLock::new()));
        let started = Arc::clone(&controller);
        let start = move |pages: Informer<Page>, fences: Client| {
            let client = informer_kube::kube5::client(&fences, config.clone()).unwrap();
            let context = Arc::new((kube::Api::namespaced(client, "default"), writers.clone()));
            let running = Controller::new(pages).start_kube(spawn_writer, |_, _, _| unreachable!(), context);
            started.set(running).unwrap();
        };
        if is_sharded {
            manager.sharded(Sharding::new("lock", 1).timing(lease, renew, retry), InformerSpec::new, start).unwrap();
        } else {
            start(manager.factory().informer(), manager.factory().client().clone());
        }
        let (handle, run) = (manager.handle(), tokio::spawn(manager.run()));
        let writer = spawned.recv().await.unwrap();
        let write = async || {
            let (command, result) = oneshot::channel();
            writer.send(command).unwrap();
            result.await.unwrap()
        };
        write().await.unwrap();

        let theft = Patch::Merge(json!({"spec": {"holderIdentity": "another"}}));
        let leases = kube::Api::<Lease>::namespaced(admin.clone(), "default");
        leases.patch(lease_name, &PatchParams::default(), &theft).await.unwrap();
        eventually("the loss is noticed", || controller.get().is_some_and(|running| running.is_stopped())).await;
        let error = write().await.unwrap_err();
        assert!(error.to_string().contains("does not hold the Lease"), "{error}");
        assert_eq!(writes(&proxy).len(), 1);

        handle.stop();
        let result = run.await.unwrap();
        assert_eq!(matches!(result, Err(ManagerError::LeaseLost { .. })), !is_sharded, "{result:?}");
    }
}
