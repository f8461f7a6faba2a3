//! The server is frozen with SIGSTOP for longer than the timeouts. The kernel accepts connections, but nothing
//! responds.

use crate::harness::{cluster, eventually};
use crate::network::impatient;
use crate::sync::{CONFIG_MAPS, map_template};
use crate::watcher::{Collection, Watcher};
use informer_core::reflector::{ListStrategy, Phase, reason};
use informer_core::rng::Rng;
use informer_runtime::informers::informer::InformerSpec;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::json;
use std::sync::atomic::Ordering;
use test_support::{Network, Proxy};

/// Returns text that does not compress, even across objects, so that a gzipped list is still large.
fn noise(rng: &mut Rng) -> String {
    (0..500).map(|_| format!("{:016x}", rng.next())).collect()
}

/// The freeze hits three groups of informers: during a watch, during a paged list, and during a streaming list.
#[test]
#[ignore = "needs a real API server"]
fn frozen_server_causes_timeouts_but_no_partial_list_or_repeated_event() {
    let cluster = cluster();
    let namespace = cluster.namespace("frozen-inside");
    let mut maps = Collection::new(&cluster, &CONFIG_MAPS, &namespace, map_template());
    let mut rng = Rng::new(1);
    for number in 0..40 {
        maps.template["data"] = json!({ "text": noise(&mut rng) });
        maps.create(&format!("big-{number}"));
    }
    let spec = || InformerSpec::<ConfigMap>::new().tuning(impatient());
    let watching = Watcher::synced_pair(&cluster.config("admin"), Some(&namespace), spec);
    let proxy = Proxy::to(cluster.address());
    // More than the TLS handshake and the response head, but less than the list. Bytes already in flight are withheld
    // too.
    proxy.set(Network::StallAfter(20_000));
    let pair = |strategy| {
        let spec = || spec().strategy(strategy);
        Watcher::pair(&cluster.config_through(&proxy), Some(&namespace), spec).unwrap()
    };
    let newest = cluster.newest_strategy();
    let newest_phase = if newest == ListStrategy::Streaming { Phase::Streaming } else { Phase::Listing };
    let listing = pair(ListStrategy::Paged);
    let streaming = pair(newest);
    eventually("all lists have begun", || {
        let stalls = proxy.struck().stalls.load(Ordering::Relaxed);
        let say = |watcher: &Watcher<ConfigMap>| format!("{}: {:?}", watcher.name, watcher.log());
        let logs = || listing.iter().chain(&streaming).map(say).collect::<Vec<_>>();
        if stalls >= listing.len() + streaming.len() { Ok(()) } else { Err(format!("{stalls} have: {:#?}", logs())) }
    });
    cluster.freeze();
    for watcher in &watching {
        watcher.fails(reason::DEADLINE, 2);
        assert_eq!(watcher.cached().len(), 40, "{}: the cache stays readable", watcher.name);
    }
    for (pair, phase) in [(&listing, Phase::Listing), (&streaming, newest_phase)] {
        for watcher in pair {
            watcher.fails(reason::DEADLINE, 2);
            assert!(watcher.failures().iter().all(|failure| failure.phase == phase), "{:?}", watcher.failures());
            assert_eq!(watcher.cached().len(), 0, "{}: half a list shows nothing", watcher.name);
            assert!(!watcher.informer().has_synced(), "{}", watcher.name);
        }
    }
    cluster.thaw();
    proxy.set(Network::Good);
    maps.create("new");
    maps.change("big-0", "thawed");
    maps.delete("big-1");
    for watcher in watching.into_iter().chain(listing).chain(streaming) {
        watcher.agrees_with(&cluster.admin());
        for seen in watcher.seen() {
            maps.explains(&watcher.name, &seen);
            for name in (2..40).map(|number| format!("big-{number}")).chain(["new".into()]) {
                assert_eq!(seen.story(&format!("{namespace}/{name}")), ["added"], "{}", watcher.name);
            }
        }
        watcher.asks_within_its_backoff();
        watcher.stop();
    }
}
