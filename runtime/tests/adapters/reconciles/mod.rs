//! Controller guarantees on every runtime.

mod by_type;
mod departures;
mod first_list;
mod freshness;
mod indexed_reads;
mod members;
mod namespaces;
mod operator;
mod outages;
mod overload;
mod parent_writes;
mod plan;
mod rollouts;
mod sources;
pub(crate) mod tasks;
mod wait_until;
mod workers;

use super::adapter::caching::Tuning;
use super::adapter::monitoring::Observed;
use super::adapter::prelude::*;
use super::adapter::queues::RateLimiter;
use super::adapter::triggers::{labels_changed, labels_match};
use super::adapter::{Lookup, RunningController};
use super::support::{ConfigMap, Log, Widget};
use super::{key_source, on_runtime};
use informer_sim::{Fault, Options, Served, Server};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Instant;

const HOUR: Duration = Duration::from_secs(3_600);

/// A widget whose `spec.addr` can be invalid.
#[derive(serde::Deserialize, serde::Serialize)]
struct Site {
    metadata: informer_core::LossyObjectMeta,
    spec: SiteSpec,
}

#[derive(serde::Deserialize, serde::Serialize)]
struct SiteSpec {
    addr: std::net::Ipv4Addr,
}

impl Object for Site {
    type Meta = informer_core::LossyObjectMeta;

    fn resource() -> Resource {
        Widget::resource()
    }

    fn metadata(&self) -> &Self::Meta {
        &self.metadata
    }
}

struct Cluster {
    factory: Factory,
    served: Served,
    failures: Log,
}

fn with_cluster(test: impl FnOnce(Cluster)) {
    let mut server = Server::new(informer_sim::Config::default());
    server.register_common();
    server.register(Widget::resource(), Options { custom: true, status_subresource: true });
    test_support::recording::record_requests(&mut server);
    let served = Served::start(server, "127.0.0.1:0".parse().unwrap()).unwrap();
    let failures = Log::default();
    let log = failures.clone();
    let observer = move |event: &Observed<'_>| {
        if event.is_failure() {
            log.add(event.to_string());
        }
    };
    let client = Client::connect(Config::from_url(&served.url()).unwrap()).unwrap();
    on_runtime(|| {
        test(Cluster {
            factory: Factory::with_options(client, FactoryOptions::observed(Arc::new(observer))),
            served,
            failures,
        })
    });
}

impl Cluster {
    fn put<T: Object>(&self, name: &str, mut object: Value) {
        object["metadata"]["namespace"] = json!("ns");
        object["apiVersion"] = json!(T::resource().api_version());
        object["kind"] = json!(T::resource().kind);
        object["metadata"]["name"] = json!(name);
        self.served.with(|server, _| server.put(&T::resource(), &object.to_string()).unwrap());
    }

    fn site(&self, name: &str, addr: &str) {
        self.put::<Site>(name, json!({"spec": {"addr": addr}}));
    }

    fn child(&self, owner: &str, value: &str) {
        let reference =
            json!({"apiVersion": "example.com/v1", "kind": "Widget", "name": owner, "uid": "u", "controller": true});
        self.put::<ConfigMap>(owner, json!({"metadata": {"ownerReferences": [reference]}, "data": {"v": value}}));
    }

    fn delete<T: Object>(&self, name: &str) {
        self.served.with(|server, _| server.delete(&T::resource(), &Key::new("ns", name)).unwrap());
    }

    fn inject(&self, fault: Fault) {
        self.served.with(|server, _| server.inject(fault));
    }

    fn hold_watches<T: Object>(&self) {
        self.served.with(|server, _| server.hold_watches(&T::resource()).unwrap());
    }

    fn sites(&self) -> Controller<Site> {
        Controller::new(self.factory.informer()).workers(1)
    }

    /// Starts the factory and a reconciler that logs what it finds, and waits for the initial reconciles.
    fn start(&self, controller: Controller<Site>) -> (RunningController, Log) {
        let seen = Log::default();
        let log = seen.clone();
        let running = controller.start(move |key, cx| {
            log.add(match cx.lookup(&key) {
                Lookup::Present(site) => format!("{} {}", key.name(), site.spec.addr),
                Lookup::Unknown(cause) => cause.to_string(),
                Lookup::Gone => format!("{} gone", key.name()),
                Lookup::Undecodable(site) => format!("{} {}", site.metadata().name, site.error()),
            });
            reconcile!(Ok(Outcome::done()))
        });
        self.factory.start();
        until(|| running.is_idle());
        (running, seen)
    }

    fn reported(&self, text: &str) -> usize {
        self.failures.lines().iter().filter(|line| line.contains(text)).count()
    }
}

#[track_caller]
fn until(holds: impl FnMut() -> bool) {
    test_support::eventually("the condition on this line", holds);
}

fn distinct(log: &Log) -> Vec<String> {
    log.lines().into_iter().collect::<BTreeSet<_>>().into_iter().collect()
}

#[test]
fn owns_infers_the_kind_of_a_parsed_resource() {
    with_cluster(|cluster| {
        cluster.site("a", "10.0.0.1");
        cluster.site("b", "10.0.0.2");
        let spec = super::adapter::InformerSpec::<Site>::of("widgets.v1.example.com".parse().unwrap());
        let sites = cluster.factory.try_informer(spec).unwrap();
        let lister = sites.lister();
        let (_, seen) = cluster.start(Controller::new(sites).workers(1).owns(&cluster.factory.informer::<ConfigMap>()));
        let uid = lister.get(&Key::new("ns", "a")).unwrap().uid().to_string();
        for (kind, name, uid) in
            [("Gadget", "b", "other"), ("Widget", "a", &*uid), ("Gadget", "c", "other"), ("Widget", "d", "old")]
        {
            let owner =
                json!({"apiVersion": "example.com/v1", "kind": kind, "name": name, "uid": uid, "controller": true});
            cluster.put::<ConfigMap>(name, json!({"metadata": {"ownerReferences": [owner]}}));
        }
        until(|| seen.lines().len() >= 4);
        assert_eq!(seen.lines()[2..], ["a 10.0.0.1", "d gone"]);
    });
}

#[test]
fn burst_of_short_lived_children_reconciles_every_owner() {
    with_cluster(|cluster| {
        let children = cluster.factory.informer::<ConfigMap>();
        let released = Arc::new(AtomicBool::new(false));
        let release = Arc::clone(&released);
        let (_, mapped) = cluster.start(cluster.sites().watches_fn(&children, move |child| {
            until(|| released.load(SeqCst));
            [child.key().to_key()]
        }));
        let (_, owned) = cluster.start(cluster.sites().owns(&children));
        for owner in (0..3_000).map(|number| format!("owner-{number}")) {
            cluster.child(&owner, "");
            cluster.delete::<ConfigMap>(&owner);
        }
        until(|| !children.held_up_by().is_empty());
        assert!(distinct(&owned).len() < 1_000, "backpressure bounds the blocked source's buffer");
        release.store(true, SeqCst);
        until(|| distinct(&mapped).len() == 3_000 && distinct(&owned).len() == 3_000);
    });
}

#[test]
fn undecodable_object_is_not_reconciled_until_it_decodes_or_is_deleted() {
    with_cluster(|cluster| {
        for name in ["fixed", "deleted"] {
            cluster.site(name, "nonsense");
            cluster.child(name, "");
        }
        cluster.site("childless", "nonsense");
        cluster.site("later", "127.0.0.1");
        let children = cluster.factory.informer::<ConfigMap>();
        let (running, seen) = cluster.start(cluster.sites().when(labels_changed()).owns(&children));
        cluster.site("later", "nonsense");
        until(|| cluster.factory.informer::<Site>().lister().is_stale(&Key::new("ns", "later")));
        running.enqueue(Key::new("ns", "later"));
        until(|| cluster.reported("skips a key") == 3);
        assert_eq!(seen.lines(), ["later 127.0.0.1"]);
        assert_eq!(cluster.reported("spec.addr"), cluster.failures.len());

        cluster.site("fixed", "127.0.0.2");
        cluster.site("later", "127.0.0.3"); // the predicate drops this update, but the held trigger counts
        cluster.delete::<Site>("deleted");
        cluster.delete::<Site>("childless");
        until(|| distinct(&seen).len() == 5);
        assert_eq!(
            distinct(&seen),
            ["childless gone", "deleted gone", "fixed 127.0.0.2", "later 127.0.0.1", "later 127.0.0.3"]
        );
    });
}

#[test]
fn reconcile_undecodable_sees_each_change_with_its_error() {
    with_cluster(|cluster| {
        cluster.site("a", "nonsense");
        let (_, seen) = cluster.start(cluster.sites().reconcile_undecodable());
        cluster.site("a", "still nonsense");
        until(|| seen.len() == 2);
        cluster.delete::<Site>("a");
        until(|| seen.len() == 3);
        let invalid = "a spec.addr: invalid IPv4 address syntax";
        assert_eq!(seen.lines(), [invalid, invalid, "a gone"]);
    });
}

#[test]
fn reconcile_undecodable_skips_objects_that_a_label_predicate_rejects() {
    with_cluster(|cluster| {
        let paused = |addr| {
            cluster.put::<Site>("paused", json!({"metadata": {"labels": {"paused": ""}}, "spec": {"addr": addr}}))
        };
        paused("nonsense");
        cluster.site("a", "nonsense");
        let active = labels_match("paused".parse().unwrap()).not().and(generation_changed().or(labels_changed()));
        let (_, seen) = cluster.start(cluster.sites().reconcile_undecodable().when(active));
        ["10.0.0.1", "nonsense", "10.0.0.2"].into_iter().for_each(paused);
        cluster.site("last", "10.0.0.3");
        until(|| seen.len() >= 2);
        assert_eq!(seen.lines(), ["a spec.addr: invalid IPv4 address syntax", "last 10.0.0.3"]);
        cluster.site("paused", "10.0.0.2");
        until(|| seen.len() == 3);
        assert_eq!(seen.lines()[2], "paused 10.0.0.2");
    });
}

#[test]
fn deleting_an_undecodable_child_reconciles_its_owner() {
    with_cluster(|cluster| {
        cluster.child("a", "");
        let unusable = cluster.factory.informer_of::<Site>(ConfigMap::resource());
        let (_, seen) = cluster.start(cluster.sites().owns(&unusable));
        let before = seen.len();
        cluster.delete::<ConfigMap>("a");
        until(|| seen.len() > before);
        assert_eq!(distinct(&seen), ["a gone"]);
    });
}

#[test]
fn every_predicate_applies() {
    with_cluster(|cluster| {
        ["a", "b", "c"].iter().for_each(|name| cluster.site(name, "127.0.0.1"));
        ["x", "y", "z"].iter().for_each(|name| cluster.child(name, name));
        let children = cluster.factory.informer::<ConfigMap>();
        let controller = cluster
            .sites()
            .when_fn(|event| event.key().name() != "a")
            .when_fn(|event| event.key().name() != "b")
            .when(generation_changed())
            .owns_when_fn(&children, |event| event.object().text() == "x")
            .watches_when_fn(&children, |event| event.object().text() == "y", |child| [Key::new("ns", child.text())]);
        assert_eq!(distinct(&cluster.start(controller).1), ["c 127.0.0.1", "x gone", "y gone"]);
    });
}

#[test]
fn external_source_enqueues_and_ends_with_the_controller() {
    with_cluster(|cluster| {
        let (running, seen) = cluster.start(cluster.sites());
        let (source, _open) = key_source(Key::new("ns", "a"));
        running.enqueue_from(source);
        until(|| seen.lines() == ["a gone"]);
        running.stop();
        until(|| running.is_stopped());
    });
}

#[test]
fn error_policy_and_rate_limiter_choose_the_delay() {
    with_cluster(|cluster| {
        ["later", "never", "limited"].iter().for_each(|name| cluster.site(name, "127.0.0.1"));
        cluster.sites().rate_limiter(RateLimiter::fast_slow(Duration::ZERO, 2 * HOUR, 1)).start_with_policy(
            |_, _| reconcile!(Err(7)),
            |code: u8, key, attempt| match key.name() {
                "later" => ReconcileError::retry_after(code, HOUR),
                "never" => ReconcileError::give_up(code),
                _ => ReconcileError::retry(attempt),
            },
        );
        cluster.factory.start();
        until(|| cluster.failures.len() == 4);
        assert_eq!(
            distinct(&cluster.failures),
            [
                "ns/later: attempt 1 failed: 7; retrying in 3600s",
                "ns/limited: attempt 1 failed: 1; retrying in 0ns",
                "ns/limited: attempt 2 failed: 2; retrying in 7200s",
                "ns/never: attempt 1 failed: 7; not retried until something changes",
            ]
        );
    });
}

/// Creates or deletes a child while the caches are held back, and requeues at once. Returns the sizes of the child cache that the
/// reconciles saw.
fn reconcile_twice_with_stale_cache(cluster: &Cluster, sites: Controller<Site>) -> Vec<String> {
    let children = cluster.factory.informer::<ConfigMap>();
    let lister = children.lister();
    let api = cluster.factory.client().api::<ConfigMap>();
    let seen = Log::default();
    let log = seen.clone();
    let running = sites.watches_fn(&children, |_| None).start(move |_, _| {
        log.add(lister.len().to_string());
        let api = api.clone();
        let first = log.len() == 1;
        let child = lister.get(&Key::new("ns", "a"));
        reconcile!({
            match child {
                _ if !first => return Ok(Outcome::done()),
                Some(child) => drop(wait!(api.delete(&child.key(), DeleteOptions::default()))?),
                None => drop(wait!(api.create("ns", &json!({"metadata": {"generateName": "child-"}})))?),
            }
            Ok(Outcome::requeue_after(Duration::ZERO))
        })
    });
    cluster.factory.start();
    until(|| running.is_idle());
    cluster.factory.hold(true);
    running.enqueue(Key::new("ns", "a"));
    until(|| running.counts().requeued == 1);
    // The only worker passes the held key on its way to this one.
    running.enqueue(Key::new("ns", "other"));
    until(|| running.counts().done >= 1);
    assert!(!running.is_idle());
    cluster.factory.hold(false);
    until(|| running.is_idle());
    seen.lines()
}

#[test]
fn read_own_writes_waits_for_a_create_and_a_delete() {
    with_cluster(|cluster| {
        assert_eq!(reconcile_twice_with_stale_cache(&cluster, cluster.sites().read_own_writes(HOUR)), ["0", "0", "1"])
    });
    with_cluster(|cluster| {
        cluster.child("a", "");
        assert_eq!(reconcile_twice_with_stale_cache(&cluster, cluster.sites().read_own_writes(HOUR)), ["1", "1", "0"]);
    });
}

#[test]
fn key_reads_its_own_writes_by_default() {
    with_cluster(|cluster| assert_eq!(reconcile_twice_with_stale_cache(&cluster, cluster.sites()), ["0", "0", "1"]));
}

#[test]
fn read_own_writes_of_zero_does_not_wait() {
    with_cluster(|cluster| {
        let children = cluster.factory.informer::<ConfigMap>();
        let sites = cluster.sites().watches_fn(&children, |_| None).read_own_writes(Duration::ZERO);
        let running = sites.start(|_, cx| {
            reconcile!({
                wait!(cx.client().api::<ConfigMap>().create("ns", &json!({"metadata": {"generateName": "child-"}})))?;
                Ok(Outcome::requeue_after(Duration::ZERO))
            })
        });
        cluster.factory.start();
        until(|| running.is_idle());
        cluster.factory.hold(true);
        running.enqueue(Key::new("ns", "a"));
        // With the default wait of 5 s, these would outlast the test's timeout.
        until(|| running.counts().requeued >= 30);
        assert_eq!(children.lister().len(), 0);
        running.stop();
    });
}

#[test]
fn abort_after_a_stop_cancels_the_reconcile_and_refuses_its_writes() {
    with_cluster(|cluster| {
        cluster.site("a", "127.0.0.1");
        let api = cluster.factory.client().api::<ConfigMap>();
        let log = cluster.failures.clone();
        let running = cluster.sites().start(move |_, cx| {
            let api = api.clone();
            let log = log.clone();
            reconcile!({
                log.add("running");
                until(|| cx.is_cancelled());
                wait!(api.create("ns", &ConfigMap::new("late", "")))?;
                Ok(Outcome::done())
            })
        });
        cluster.factory.start();
        until(|| cluster.reported("running") == 1);
        cluster.factory.request_stop();
        cluster.factory.abort();
        until(|| running.is_stopped());
        assert_eq!(running.counts().failures, 1);
        assert_eq!(cluster.served.with(|server, _| server.count(&ConfigMap::resource())), 0);
    });
}

#[test]
fn unstarted_informer_and_dropped_factory_are_reported() {
    with_cluster(|cluster| {
        cluster.start(cluster.sites());
        let late = cluster.factory.informer::<ConfigMap>();
        let index = late.label_index("a");
        assert_eq!(cluster.factory.health().to_string(), "configmaps: not started");
        assert_eq!(cluster.failures.len(), 0);
        assert!(late.lister().is_empty() && index.get("b").is_empty());
        assert_eq!(cluster.reported("configmaps: the cache was read"), 1);
        drop(cluster.factory);
        assert!(cluster.failures.lines()[1].contains("dropped, which stops 1 informer(s) and 1 controller(s)"));
    });
}

#[test]
fn health_shows_an_outage_after_the_first_sync() {
    with_cluster(|mut cluster| {
        cluster.site("good", "127.0.0.1");
        cluster.site("bad", "nonsense");
        let mut tuning = Tuning::default();
        tuning.backoff = Duration::from_millis(20);
        cluster.factory.informer_with(InformerSpec::<Site>::new().tuning(tuning));
        cluster.factory.start();
        until(|| cluster.factory.health().is_healthy());
        let sites = cluster.factory.health().informers.remove(0);
        assert_eq!((sites.objects, sites.quarantined, sites.lists), (1, 1, 1));
        cluster.served.down();
        until(|| !cluster.factory.health().is_healthy());
        cluster.served.up().unwrap();
        until(|| cluster.factory.health().is_healthy());
    });
}
