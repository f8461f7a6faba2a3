//! Restarts behind a proxy, and resources without a watch cache or without versions.

use crate::harness::{PATIENCE, cluster, eventually};
use crate::sync::{Widget, define_widgets, widget_template};
use crate::watcher::{Collection, Logged, Watcher};
use informer_core::reflector::{ListStrategy, Phase, Tuning};
use informer_core::{DynamicObject, Obj, Object, Resource};
use informer_runtime::informers::informer::InformerSpec;
use serde_json::json;
use socket2::{Domain, Socket, Type};
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use test_support::Proxy;

#[test]
#[ignore = "needs a real API server"]
fn restarts_behind_a_proxy_do_not_grow_the_backoff() {
    let cluster = cluster();
    let namespace = cluster.namespace("recovery");
    define_widgets(&cluster);
    let widgets = Collection::new(&cluster, &Widget::resource(), &namespace, widget_template());
    let proxy = Proxy::to(cluster.address());
    let watchers = Watcher::synced_pair(&cluster.config_through(&proxy), Some(&namespace), InformerSpec::<Widget>::new);
    for round in 0..3 {
        cluster.kill();
        cluster.start_server();
        let ready = Instant::now();
        widgets.create(&format!("after-{round}"));
        watchers.iter().for_each(|watcher| watcher.agrees_with(&cluster.admin()));
        println!("restart {round}: converged {:?} after the server was ready", ready.elapsed());
    }
    // The announced delays, unlike the measured ones, do not depend on the load of this machine.
    for watcher in watchers {
        let failures = watcher.failures();
        println!("{:?}", failures.iter().map(|failure| (failure.code, failure.retry_in)).collect::<Vec<_>>());
        for (code, limit) in [(0, 6_400), (410, 1_600)] {
            let delays = failures.iter().filter(|failure| failure.code == code).filter_map(|failure| failure.retry_in);
            assert!(delays.max() < Some(Duration::from_millis(limit)), "{failures:#?}");
        }
        assert!(failures.len() >= 3, "{failures:#?}");
        watcher.stop();
    }
}

#[test]
#[ignore = "needs a real API server"]
fn events_are_relisted_in_pages() {
    let cluster = cluster();
    let namespace = cluster.namespace("uncached");
    let resource = Resource::namespaced("", "v1", "events", "Event");
    let template = json!({"metadata": {}, "involvedObject": {"namespace": namespace}});
    let mut events = Collection::new(&cluster, &resource, &namespace, template);
    for name in ["a", "b", "c"] {
        events.create(name);
    }
    let proxy = Proxy::to(cluster.address());
    let spec = || InformerSpec::<DynamicObject>::of(resource.clone()).strategy(ListStrategy::Paged).page_size(2);
    let watchers = Watcher::synced_pair(&cluster.config_through(&proxy), Some(&namespace), spec);
    watchers.iter().for_each(|watcher| watcher.cut_off(true));
    eventually("the watches are cut", || {
        proxy.cut();
        let is_cut = watchers.iter().all(|watcher| !watcher.failures().is_empty());
        is_cut.then_some(()).ok_or_else(String::new)
    });
    events.delete("a");
    events.create("d");
    events.create("e");
    cluster.compact();
    for watcher in watchers {
        let before = watcher.log().len();
        watcher.cut_off(false);
        watcher.agrees_with(&cluster.admin());
        let log = watcher.log().into_iter().skip(before);
        let requests =
            log.filter_map(|(_, logged)| if let Logged::Request(target) = logged { Some(target) } else { None });
        let lists: Vec<_> = requests.filter(|target| !target.contains("watch=true")).collect();
        assert!(lists.len() == 2 && lists.iter().all(|target| target.contains("limit=2")), "{lists:#?}");
        watcher.stop();
    }
}

#[test]
#[ignore = "needs a real API server"]
fn component_statuses_are_polled() {
    let cluster = cluster();
    // For this list the server contacts the scheduler and the controller manager on fixed ports. Reserving the ports
    // keeps it away from other programs on this machine.
    let reserved = [10257, 10259].map(|port| {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        socket.bind(&SocketAddr::from(([127, 0, 0, 1], port)).into()).map(|()| socket)
    });
    assert!(reserved.iter().all(Result::is_ok), "this test needs the ports 10257 and 10259 to be free");
    let resource = Resource::cluster("", "v1", "componentstatuses", "ComponentStatus");
    let mut tuning = Tuning::default();
    tuning.poll_interval = Duration::from_secs(1);
    let factory = informer_blocking::Factory::new(informer_blocking::Client::connect(cluster.config("admin")).unwrap());
    let spec = InformerSpec::<DynamicObject>::of(resource).fields(&"metadata.name=etcd-0".parse().unwrap());
    let informer = factory.try_informer(spec.tuning(tuning)).unwrap();
    factory.start();
    factory.synced(PATIENCE).unwrap();
    let first = informer.lister().list();
    assert_eq!(format!("{first:?}"), "[etcd-0@]");
    for _ in 0..2 {
        let contact = informer.last_contact();
        eventually("another poll completes", || {
            let is_done = informer.last_contact() != contact && informer.phase() == Phase::Polling;
            is_done.then_some(()).ok_or_else(|| informer.phase().to_string())
        });
    }
    assert!(Obj::ptr_eq(&first[0], &informer.lister().list()[0]), "an unchanged object is kept");
    assert_eq!(informer.degraded_since(), None);
    factory.stop(PATIENCE).unwrap();
}
