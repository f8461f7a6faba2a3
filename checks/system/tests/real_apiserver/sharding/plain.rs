//! Shards of plain informers.

use crate::harness::{Cluster, eventually};
use informer_blocking::caching::{ListStrategy, Shard};
use informer_blocking::handlers::{HandlerOptions, Overflow};
use informer_blocking::prelude::*;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::json;
use std::sync::{Arc, Mutex};

/// Four shards together receive exactly the events of an unsharded informer, while objects change and are recreated.
pub(super) fn check_partition(cluster: &Cluster, run: &str) {
    let namespace = cluster.namespace(&format!("plain-{run}"));
    let path = format!("/api/v1/namespaces/{namespace}/configmaps");
    let map = |n: usize, value: &str| json!({"metadata": {"name": format!("m{n}")}, "data": {"k": value}}).to_string();
    for n in 0..40 {
        cluster.admin().must("POST", &path, &map(n, "first"));
    }
    let factory =
        Factory::new(Client::connect(Config::from_kubeconfig(cluster.kubeconfig("admin"), None).unwrap()).unwrap());
    let record = |spec: InformerSpec<ConfigMap>, events: &Arc<Mutex<Vec<String>>>| {
        let informer = factory.informer_with(spec.namespace(&namespace));
        let events = Arc::clone(events);
        let options = HandlerOptions::default().with_overflow(Overflow::Unbounded);
        informer.handle_with(options, move |event| events.lock().unwrap().push(event.to_string()));
        informer
    };
    let [whole, sharded] = [Arc::default(), Arc::default()];
    let all = record(InformerSpec::new(), &whole);
    let shards = [0, 1, 2, 3].map(|index| {
        let strategy = if index < 2 { ListStrategy::Auto } else { ListStrategy::Paged };
        record(InformerSpec::new().shard(Shard::new(index, 4).unwrap()).strategy(strategy), &sharded)
    });
    factory.start();
    factory.synced(Duration::from_secs(60)).unwrap();
    for n in 0..30 {
        cluster.admin().must("PUT", &format!("{path}/m{n}"), &map(n, "changed"));
        cluster.admin().must("DELETE", &format!("{path}/m{n}"), "");
        cluster.admin().must("POST", &path, &map(n, "recreated"));
    }
    eventually("each event is in one shard", || {
        let [whole, sharded] = [&whole, &sharded].map(|events| {
            let mut events = events.lock().unwrap().clone();
            events.sort();
            events
        });
        (whole.len() == 130 && whole == sharded).then_some(()).ok_or_else(|| format!("{whole:?} and {sharded:?}"))
    });
    let sizes = shards.map(|shard| shard.lister().len());
    assert_eq!(sizes.iter().sum::<usize>(), all.lister().len());
    assert!(sizes.iter().all(|size| *size < 40), "{sizes:?}");
}
