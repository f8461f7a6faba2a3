//! Continuous changes over a network that refuses, resets, closes, stalls, slows, delays and cuts connections.

use crate::harness::{cluster, eventually};
use crate::sync::{CONFIG_MAPS, map_template};
use crate::watcher::{Collection, Watcher};
use informer_core::reflector::{Phase, Tuning, reason};
use informer_core::rng::Rng;
use informer_runtime::informers::informer::InformerSpec;
use k8s_openapi::api::core::v1::ConfigMap;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::thread::sleep;
use std::time::{Duration, Instant};
use test_support::{Network, Proxy};

const MS: fn(u64) -> Duration = Duration::from_millis;

/// The minimum time for which changes continue under each fault.
const PHASE: Duration = Duration::from_millis(800);

/// Shortens the timeouts from minutes to seconds, and caps the backoff as [`quick`] does. Its first steps are
/// unchanged.
pub(crate) fn impatient() -> Tuning {
    let mut tuning = quick();
    tuning.connect = MS(1_500);
    tuning.list_head = MS(2_000);
    tuning.watch_head = MS(2_000);
    tuning.list_silence = MS(2_000);
    tuning.watch_silence = MS(2_000);
    // The real server sends one bookmark a minute, so with these timeouts it would seem to send none.
    tuning.unbookmarked_streams = u32::MAX;
    tuning
}

/// Caps the backoff at a second or two, for tests that are not about its length.
pub(crate) fn quick() -> Tuning {
    let mut tuning = Tuning::default();
    tuning.refused_cap = MS(800);
    tuning.backoff_cap = MS(1_600);
    tuning
}

fn spec() -> InformerSpec<ConfigMap> {
    InformerSpec::new().tuning(impatient())
}

/// Creates, updates, deletes and recreates objects in a seeded order.
struct Churn {
    maps: Collection,
    alive: BTreeSet<String>,
    rng: Rng,
    changes: u64,
}

impl Churn {
    fn step(&mut self) {
        self.changes += 1;
        let name = format!("m-{}", self.rng.below(12));
        if !self.alive.contains(&name) {
            self.maps.create(&name);
            self.alive.insert(name);
            return;
        }
        match self.rng.below(4) {
            0 => {
                self.maps.delete(&name);
                self.alive.remove(&name);
            }
            1 => {
                self.maps.delete(&name);
                self.maps.create(&name);
            }
            _ => drop(self.maps.change(&name, &format!("c-{}", self.changes))),
        }
    }

    /// Makes changes for the minimum time, and then until `is_enough`.
    fn step_until(&mut self, what: &str, is_enough: impl Fn() -> bool) {
        let began = Instant::now();
        eventually(what, || {
            self.step();
            sleep(MS(20));
            if began.elapsed() >= PHASE && is_enough() { Ok(()) } else { Err("the fault was never triggered".into()) }
        });
    }
}

/// Returns all faults, with an order and parameters that the seed chooses.
fn schedule(rng: &mut Rng) -> Vec<Network> {
    let mut faults = vec![
        Network::Refusing,
        Network::ResetAfter(1 + rng.below(4_000) as usize),
        Network::CloseAfter(1 + rng.below(4_000) as usize),
        Network::StallAfter(rng.below(3_000) as usize),
        Network::Dripping,
        Network::Coalescing(MS(100 + rng.below(700))),
        Network::CutAt(MS(1_000)),
    ];
    // Fisher-Yates shuffle.
    for at in (1..faults.len()).rev() {
        faults.swap(at, rng.below(at as u64 + 1) as usize);
    }
    faults
}

fn survives(namespace: &str, seed: u64, rounds: usize) {
    let cluster = cluster();
    println!("INFORMER_FAULT_SEED={seed}");
    let namespace = cluster.namespace(namespace);
    let mut rng = Rng::new(seed);
    let maps = Collection::new(&cluster, &CONFIG_MAPS, &namespace, map_template());
    let mut churn = Churn { maps, alive: BTreeSet::new(), rng: Rng::derive(seed, "churn"), changes: 0 };
    for _ in 0..20 {
        churn.step();
    }
    let proxy = Proxy::to(cluster.address());
    let watchers = Watcher::synced_pair(&cluster.config_through(&proxy), Some(&namespace), spec);
    for _ in 0..rounds {
        for network in schedule(&mut rng) {
            let count = |reason: &str| {
                let of =
                    |watcher: &Watcher<ConfigMap>| watcher.failures().iter().filter(|f| f.reason == reason).count();
                watchers.iter().map(of).collect::<Vec<_>>()
            };
            let more =
                |before: &[usize], reason: &str| count(reason).iter().zip(before).all(|(now, before)| now > before);
            let late = count(reason::DEADLINE);
            let refused = count(reason::REFUSED);
            let struck = proxy.struck();
            let counters = [&struck.resets, &struck.closes, &struck.cuts, &struck.bursts, &struck.drips];
            let before = counters.map(|counter| counter.load(Ordering::Relaxed));
            let struck_twice = |which: usize| counters[which].load(Ordering::Relaxed) >= before[which] + 2;
            proxy.set(network);
            if network == Network::Refusing {
                // Refusing new connections does not affect established watches.
                proxy.cut();
            }
            churn.step_until(&format!("{network:?}"), || match network {
                Network::Good => true,
                Network::Refusing => more(&refused, reason::REFUSED),
                Network::ResetAfter(_) => struck_twice(0),
                Network::CloseAfter(_) => struck_twice(1),
                Network::StallAfter(_) => more(&late, reason::DEADLINE),
                Network::CutAt(_) => struck_twice(2),
                Network::Coalescing(_) => struck_twice(3),
                Network::Dripping => struck_twice(4),
            });
            proxy.set(Network::Good);
            churn.step();
        }
    }
    settle(&proxy, &watchers, &churn, &cluster);
    watchers.into_iter().for_each(Watcher::stop);
    eventually("no connection is left", || {
        let open = proxy.open();
        if open == 0 { Ok(()) } else { Err(format!("{open} are open")) }
    });
}

/// Repairs the network, and checks that the caches converge and that no handler received a false event.
fn settle(proxy: &Proxy, watchers: &[Watcher<ConfigMap>], churn: &Churn, cluster: &crate::harness::Cluster) {
    let healed = Instant::now();
    for watcher in watchers {
        watcher.agrees_with(&cluster.admin());
        for seen in watcher.seen() {
            churn.maps.explains(&watcher.name, &seen);
        }
        watcher.asks_within_its_backoff();
    }
    let requests: usize = watchers.iter().map(Watcher::requests).sum();
    let failures: usize = watchers.iter().map(|watcher| watcher.failures().len()).sum();
    println!(
        "{} changes, {requests} requests, {} connections, {failures} failures; converged {:?} after the repair; {:?}",
        churn.changes,
        proxy.accepted(),
        healed.elapsed(),
        proxy.struck()
    );
    assert!(proxy.accepted() <= requests, "{} connections for {requests} requests", proxy.accepted());
}

#[test]
#[ignore = "needs a real API server"]
fn caches_converge_after_every_network_fault() {
    let seed = std::env::var("INFORMER_FAULT_SEED").ok().map_or(1, |seed| seed.parse().expect("INFORMER_FAULT_SEED"));
    survives("network", seed, 1);
}

#[test]
#[ignore = "needs a real API server, and is slow"]
fn slow_caches_converge_after_many_schedules_of_network_faults() {
    for seed in 2..12 {
        survives(&format!("network-{seed}"), seed, 2);
    }
}

#[test]
#[ignore = "needs a real API server, and is slow"]
fn slow_connections_cut_every_second_for_a_minute_lose_nothing() {
    let cluster = cluster();
    let namespace = cluster.namespace("cut");
    let maps = Collection::new(&cluster, &CONFIG_MAPS, &namespace, map_template());
    let mut churn = Churn { maps, alive: BTreeSet::new(), rng: Rng::new(1), changes: 0 };
    let proxy = Proxy::to(cluster.address());
    let watchers = Watcher::synced_pair(&cluster.config_through(&proxy), Some(&namespace), InformerSpec::new);
    proxy.set(Network::CutAt(MS(1_000)));
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(60) {
        churn.step();
        sleep(MS(50));
    }
    proxy.set(Network::Good);
    settle(&proxy, &watchers, &churn, &cluster);
    watchers.into_iter().for_each(Watcher::stop);
}

#[test]
#[ignore = "needs a real API server, and is slow"]
fn slow_silently_dead_connection_is_detected_with_the_default_timeouts() {
    let cluster = cluster();
    let namespace = cluster.namespace("half-open");
    let maps = Collection::new(&cluster, &CONFIG_MAPS, &namespace, map_template());
    let mut churn = Churn { maps, alive: BTreeSet::new(), rng: Rng::new(1), changes: 0 };
    let proxy = Proxy::to(cluster.address());
    let watchers = Watcher::synced_pair(&cluster.config_through(&proxy), Some(&namespace), InformerSpec::new);
    let is_watching = |watcher: &Watcher<_>| watcher.informer().phase() == Phase::Watching;
    eventually("the watches are open", || watchers.iter().all(is_watching).then_some(()).ok_or_else(String::new));
    proxy.set(Network::StallAfter(0));
    let began = Instant::now();
    let requests: Vec<usize> = watchers.iter().map(Watcher::requests).collect();
    for _ in 0..20 {
        churn.step();
    }
    // The watch times out after 150 s of silence. The next connection gets no response either.
    while watchers.iter().zip(&requests).any(|(watcher, before)| watcher.requests() == *before) {
        assert!(began.elapsed() < Duration::from_secs(200), "the dead watch did not time out");
        sleep(MS(100));
    }
    println!("the dead watch was given up after {:?}", began.elapsed());
    proxy.set(Network::Good);
    settle(&proxy, &watchers, &churn, &cluster);
    watchers.into_iter().for_each(Watcher::stop);
}

#[test]
#[ignore = "needs a real API server, and is slow"]
fn slow_one_cut_makes_no_quiet_informer_of_a_busy_kind_list() {
    use informer_tokio::{Client, Factory};

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let cluster = cluster();
    let maps = Collection::new(&cluster, &CONFIG_MAPS, &cluster.namespace("busy"), map_template());
    let mut churn = Churn { maps, alive: BTreeSet::new(), rng: Rng::new(1), changes: 0 };
    let mut write_for = |seconds| {
        let began = Instant::now();
        while began.elapsed() < Duration::from_secs(seconds) {
            churn.step();
            sleep(MS(1_000));
        }
    };
    let proxy = Proxy::to(cluster.address());
    let factory = Factory::new(Client::connect(cluster.config_through(&proxy)).unwrap());
    for number in 0..120 {
        factory.informer_with(InformerSpec::<ConfigMap>::new().namespace(&format!("quiet-{number}")));
    }
    factory.start();
    runtime.block_on(factory.synced(Duration::from_secs(60))).unwrap();
    // At this rate, the watch cache's 100 events cover little more than 75 s. The cut comes shortly before the first bookmark.
    write_for(50);
    let connections = proxy.accepted();
    proxy.cut();
    write_for(90);
    let health = factory.health();
    assert!(health.is_healthy(), "{health}");
    assert!(proxy.accepted() > connections, "the watches have reconnected");
    assert_eq!(health.informers.iter().map(|informer| informer.lists).sum::<u64>(), 120);
}
