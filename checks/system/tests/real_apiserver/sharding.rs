//! Three processes share sharded controllers while one is killed and one shuts down.

mod plain;

use crate::harness::{Cluster, cluster, eventually};
use informer_blocking::Compact;
use informer_blocking::caching::ListStrategy;
use informer_blocking::prelude::*;
use informer_blocking::triggers::itself;
use k8s_openapi::api::core::v1::ConfigMap;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::SystemTime;

const OBJECTS: usize = 24;
const SHARDS: u16 = 3;
const MODES: [ShardBy; 3] = [ShardBy::Key, ShardBy::Namespace, ShardBy::Uid];

/// A reconcile that was not cancelled, so its replica could have written at any time during it.
#[derive(Debug, Deserialize, Serialize)]
struct Reconcile {
    /// The controller and the key.
    subject: String,
    process: u32,
    start: SystemTime,
    end: SystemTime,
    found: bool,
    cached: usize,
}

/// Reconciles every key continuously, until standard input closes.
fn replica(kubeconfig: String, run: String) {
    let client = Client::connect(Config::from_kubeconfig(kubeconfig, None).unwrap()).unwrap();
    let mut manager = Manager::new(client, ManagerOptions::new()).unwrap();
    let [lease, renew, retry] = [4_000, 3_000, 500].map(Duration::from_millis);
    for by in MODES {
        let selector = LabelSelector::eq("sharding", &run).unwrap();
        let spec = move || InformerSpec::<Compact<ConfigMap>>::new().labels(&selector).page_size(5);
        let all = manager.factory().informer_with(spec());
        let setup = move |maps: Informer<Compact<ConfigMap>>, _| {
            Controller::new(maps).watches(&all, itself()).workers(OBJECTS / 2).start(move |key, cx| {
                let subject = format!("{by} {key}");
                let process = std::process::id();
                let start = SystemTime::now();
                thread::sleep(Duration::from_millis(300));
                let found = cx.get(&key).is_some();
                let cached = cx.lister().len();
                let reconcile = Reconcile { subject, process, start, end: SystemTime::now(), found, cached };
                if !cx.is_cancelled() {
                    println!("\n{}", json!(reconcile));
                }
                Ok(Outcome::requeue_after(Duration::from_millis(1)))
            });
        };
        let streams = by != ShardBy::Namespace && std::env::var_os("SHARDING_STREAMS").is_some();
        let strategy = if streams { ListStrategy::Streaming } else { ListStrategy::Paged };
        let sharding = Sharding::new(&format!("{run}-{by}"), SHARDS).by(by).timing(lease, renew, retry);
        let spec = move || if by == ShardBy::Uid { spec().json_only() } else { spec() };
        manager.sharded(sharding, move || spec().strategy(strategy), setup).unwrap();
    }
    let handle = manager.handle();
    thread::spawn(move || {
        _ = std::io::stdin().read_line(&mut String::new());
        handle.stop();
    });
    manager.run().unwrap();
}

type History = Arc<Mutex<Vec<Reconcile>>>;

fn spawn(cluster: &Cluster, run: &str, history: &History) -> Child {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", "sharding::shards_fail_over_with_the_client_side_filter", "--ignored", "--nocapture"]);
    command.env("SHARDING_KUBECONFIG", cluster.kubeconfig("admin")).env("SHARDING_RUN", run);
    command.envs(cluster.has_feature("WatchList").then_some(("SHARDING_STREAMS", "1")));
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let output = BufReader::new(child.stdout.take().unwrap());
    let history = Arc::clone(history);
    thread::spawn(move || {
        for line in output.lines().map_while(Result::ok) {
            history.lock().unwrap().extend(serde_json::from_str::<Reconcile>(&line).ok());
        }
    });
    child
}

/// Waits until `replicas` have reconciled every object in every controller anew, and each has taken part.
fn await_coverage(history: &History, objects: usize, replicas: &[&Child]) {
    let since = SystemTime::now();
    let live = replicas.iter().map(|child| child.id()).collect::<BTreeSet<_>>();
    eventually("every key is reconciled", || {
        let history = history.lock().unwrap();
        let (subjects, processes): (BTreeSet<_>, BTreeSet<_>) =
            history.iter().filter(|one| one.start > since).map(|one| (&one.subject, one.process)).unzip();
        let is_covered = subjects.len() == objects * MODES.len() && processes == live;
        is_covered.then_some(()).ok_or_else(|| format!("{processes:?} reconciled {subjects:?}"))
    });
}

fn check_failover(cluster: &Cluster, run: &str, server_filters: bool) {
    let create = |n: usize| {
        let path = format!("/api/v1/namespaces/{}/configmaps", cluster.namespace(&format!("{}-sharding", n % 8)));
        let map = json!({"metadata": {"name": format!("{run}-{n}"), "labels": {"sharding": run}}});
        cluster.admin().must("POST", &path, &map.to_string());
    };
    let history = History::default();
    (0..OBJECTS / 2).for_each(create);
    let mut first = spawn(cluster, run, &history);
    await_coverage(&history, OBJECTS / 2, &[&first]);
    (OBJECTS / 2..OBJECTS).for_each(create);
    await_coverage(&history, OBJECTS, &[&first]);
    eventually("the server counts sharded watches only with the feature gate", || {
        let metrics = cluster.admin().ask("GET", "/metrics", "").body;
        let watches = metrics.lines().find(|line| line.starts_with("apiserver_watch_shards_total{"));
        (watches.is_some() == server_filters).then_some(()).ok_or_else(|| format!("{watches:?}"))
    });

    let [mut second, mut third] = [(); 2].map(|()| spawn(cluster, run, &history));
    await_coverage(&history, OBJECTS, &[&first, &second, &third]);
    second.kill().unwrap();
    second.wait().unwrap();
    await_coverage(&history, OBJECTS, &[&first, &third]);
    // `wait` closes standard input.
    assert!(first.wait().unwrap().success());
    await_coverage(&history, OBJECTS, &[&third]);
    assert!(third.wait().unwrap().success());

    let mut history = history.lock().unwrap();
    history.sort_by_key(|one| (one.subject.clone(), one.start));
    for pair in history.windows(2).filter(|pair| pair[0].subject == pair[1].subject) {
        assert!(pair[0].end <= pair[1].start, "reconciled by two at once: {pair:?}");
    }
    // The unsharded source can report a new object before the shard's own watch does.
    for of_key in history.chunk_by(|a, b| a.subject == b.subject) {
        assert!(of_key.is_sorted_by_key(|one| one.found) && of_key.last().unwrap().found, "looked deleted: {of_key:?}");
        assert!(of_key.iter().all(|one| one.cached < OBJECTS), "a shard cached every object: {of_key:?}");
    }
}

#[test]
#[ignore = "needs a real API server"]
fn shards_fail_over_with_the_client_side_filter() {
    // `spawn` starts a replica by running this test in a child process.
    if let [Ok(kubeconfig), Ok(run)] = ["SHARDING_KUBECONFIG", "SHARDING_RUN"].map(std::env::var) {
        return replica(kubeconfig, run);
    }
    check_failover_with_gate("gate-off", false);
}

#[test]
#[ignore = "needs a real API server"]
fn shards_fail_over_with_the_servers_shard_selector() {
    check_failover_with_gate("gate-on", true);
}

fn check_failover_with_gate(run: &str, is_on: bool) {
    /// The next test starts the server again, with its default feature gates.
    struct KillOnDrop<'a>(&'a Cluster);
    impl Drop for KillOnDrop<'_> {
        fn drop(&mut self) {
            self.0.kill();
        }
    }
    let cluster = cluster();
    let _reset = (cluster.has_feature("ShardedListAndWatch") != is_on).then(|| {
        cluster.kill();
        cluster.start_server_with(&format!("--feature-gates=ShardedListAndWatch={is_on}"));
        KillOnDrop(&cluster)
    });
    check_failover(&cluster, run, is_on);
    plain::check_partition(&cluster, run);
}
