//! Optional kinds, added sources, debounce and `enqueue_all` on every runtime.

use super::*;
use std::sync::Mutex;

const CRDS: Resource =
    Resource::cluster("apiextensions.k8s.io", "v1", "customresourcedefinitions", "CustomResourceDefinition");
const MONITORS: Resource = Resource::namespaced("example.com", "v1", "monitors", "Monitor");

fn monitors() -> InformerSpec<DynamicObject> {
    InformerSpec::of(MONITORS).optional()
}

fn child(resource: &Resource, name: &str) -> Value {
    json!({"apiVersion": resource.api_version(), "kind": resource.kind, "metadata": {"name": name}})
}

fn monitors_definition() -> String {
    let schema = json!({"openAPIV3Schema": {"type": "object"}});
    let mut crd = child(&CRDS, "monitors.example.com");
    crd["spec"] = json!({
        "group": "example.com", "scope": "Namespaced", "names": {"kind": "Monitor", "plural": "monitors"},
        "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
    });
    crd.to_string()
}

impl Cluster {
    fn install_monitors(&self) {
        self.served.with(|server, _| server.put(&CRDS, &monitors_definition()).unwrap());
    }

    fn remove_monitors(&self) {
        self.served.with(|server, _| server.delete(&CRDS, &Key::new("", "monitors.example.com")).unwrap());
    }

    fn names(&self, resource: &Resource) -> String {
        let objects = self.served.with(|server, _| server.list(resource));
        objects.iter().map(|object| object.key().name().to_string()).collect::<Vec<_>>().join(" ")
    }
}

#[test]
fn optional_children_follow_their_crd_under_sharding_and_several_namespaces() {
    with_cluster(|cluster| {
        let mut manager =
            Manager::new(cluster.factory.client().clone(), ManagerOptions::new().handle_signals(false)).unwrap();
        let factory = manager.factory().clone();
        let (informer, _) = factory.multi_namespace(monitors(), ["ns", "other"]).unwrap();
        let children = informer.clone();
        let maps = factory.informer::<ConfigMap>();
        let setup = move |widgets: Informer<Widget>, _| {
            let controller = Controller::new(widgets).field_manager("test").manages(&children).manages(&maps);
            let reconciler = controller.when_fn(|event| event.key().name() != "ignored").reconcile(|widget, cx| {
                reconcile!({
                    match wait!(cx.apply_child(&widget, child(&MONITORS, widget.key().name()))) {
                        Err(error) if error.is_not_installed() => {}
                        result => _ = result?,
                    }
                    let name = widget.metadata.label("map").unwrap();
                    wait!(cx.apply_child(&widget, child(&ConfigMap::resource(), name)))?;
                    Ok(End::complete())
                })
            });
            reconciler.may_prune_resource(MONITORS).owns_status().start();
        };
        manager.sharded(Sharding::new("lock", 2), InformerSpec::new, setup).unwrap();
        let want = |name, map: &str| cluster.put::<Widget>(name, json!({"metadata": {"labels": {"map": map}}}));
        want("ignored", "never");
        let handle = manager.handle();
        let run = background!(wait!(manager.run()));
        for round in ["a", "b"] {
            until(|| handle.is_ready() && !informer.is_installed());
            for map in [format!("{round}1"), format!("{round}2")] {
                want("w", &map);
                until(|| cluster.names(&ConfigMap::resource()) == map);
            }
            until(|| factory.health().is_healthy());
            assert!(factory.health().informers.iter().any(|one| one.to_string().ends_with("set 1: not installed")));
            cluster.install_monitors();
            until(|| informer.is_installed() && informer.lister().len() == 1);
            assert_eq!(cluster.names(&MONITORS), "w");
            cluster.remove_monitors();
        }
        handle.stop();
        run.join().unwrap().unwrap();
    });
}

#[test]
fn optional_kind_that_is_reinstalled_between_two_requests_reruns_the_keys() {
    with_cluster(|cluster| {
        cluster.site("a", "10.0.0.1");
        cluster.install_monitors();
        let informer = cluster.factory.informer_with(monitors());
        let runs = Log::default();
        let log = runs.clone();
        cluster.sites().owns(&informer).start(move |key, _| {
            log.add(key.to_string());
            reconcile!(Ok(Outcome::done()))
        });
        cluster.factory.start();
        until(|| runs.len() == 1);
        // Under one lock, so that no request finds the kind missing.
        cluster.served.with(|server, _| {
            server.delete(&CRDS, &Key::new("", "monitors.example.com")).unwrap();
            server.put(&CRDS, &monitors_definition()).unwrap();
        });
        until(|| runs.len() >= 2);
        assert_eq!(cluster.reported("not installed"), 0);
    });
}

#[test]
fn optional_tracked_read_tells_not_installed_from_empty() {
    with_cluster(|cluster| {
        cluster.site("a", "10.0.0.1");
        let informer = cluster.factory.informer_with(monitors());
        let seen = Log::default();
        let lister = informer.lister();
        let log = seen.clone();
        cluster.sites().reads(&informer).start(move |key, cx| {
            log.add(cx.read(&lister, &key).map_or_else(|error| error.to_string(), |found| format!("{found:?}")));
            reconcile!(Ok(Outcome::done()))
        });
        cluster.factory.start();
        until(|| seen.len() == 1);
        cluster.install_monitors();
        until(|| seen.len() == 2 && informer.phase() == super::super::adapter::monitoring::Phase::Watching);
        cluster.remove_monitors();
        until(|| seen.len() == 3);
        let absent = "the resource monitors.example.com is not installed";
        assert_eq!(seen.lines(), [absent, "None", absent]);
        assert_eq!(cluster.reported("404"), 0, "{:?}", cluster.failures);
    });
}

#[test]
fn optional_kind_that_appears_during_a_reconcile_is_not_pruned() {
    with_cluster(|cluster| {
        cluster.site("a", "10.0.0.1");
        let informer = cluster.factory.informer_with(monitors());
        let resume = Arc::new(AtomicBool::new(false));
        let children = informer.clone();
        let may_resume = Arc::clone(&resume);
        let skipped = Log::default();
        let log = skipped.clone();
        let reconciler = cluster.sites().field_manager("test").manages(&informer).reconcile(move |site, cx| {
            let is_installed = children.is_installed();
            if !is_installed {
                log.add("skipped");
            }
            let may_resume = Arc::clone(&may_resume);
            reconcile!({
                while !may_resume.load(SeqCst) {
                    wait!(cx.client().api::<Widget>().list("ns", &ListOptions::default()))?;
                }
                if is_installed {
                    wait!(cx.apply_child(&site, child(&MONITORS, "a")))?;
                }
                Ok(End::complete())
            })
        });
        let running = reconciler.may_prune_resource(MONITORS).without_status().start();
        cluster.factory.start();
        until(|| skipped.len() == 1);
        // Another controller with the same field manager stands in for a restored backup.
        cluster.install_monitors();
        let other = Factory::new(cluster.factory.client().clone());
        let controller = Controller::new(other.informer::<Site>()).field_manager("test");
        let reconciler = controller.manages(&other.informer_with(monitors())).reconcile(|site, cx| {
            reconcile!({
                wait!(cx.apply_child(&site, child(&MONITORS, "a")))?;
                Ok(End::complete())
            })
        });
        reconciler.may_prune_resource(MONITORS).without_status().start();
        other.start();
        until(|| informer.is_installed() && informer.lister().len() == 1);
        resume.store(true, SeqCst);
        until(|| running.counts().done > 0);
        assert_eq!(cluster.reported("installed or removed during the reconcile"), 1);
        assert_eq!(cluster.served.with(|server, _| server.client_writes()), 1);
    });
}

#[test]
fn added_source_is_removed_alone_and_releases_its_informer() {
    with_cluster(|cluster| {
        cluster.site("a", "10.0.0.1");
        let [(first, first_seen), (second, second_seen)] = [(); 2].map(|()| cluster.start(cluster.sites()));
        let lease = cluster.factory.lease(InformerSpec::<ConfigMap>::new()).unwrap();
        let owned = first.owns(&lease).unwrap();
        let watched = second.watches_fn(&lease, |map| [Key::new("ns", map.text())]).unwrap();
        let maps = Informer::clone(&lease);
        drop(lease);
        cluster.factory.start();
        // A child in the first list can cause one run before the sync and one after it.
        until(|| maps.has_synced());
        cluster.child("a", "x");
        until(|| first_seen.len() == 2 && second_seen.lines().contains(&"x gone".into()));
        owned.remove();
        owned.remove();
        cluster.child("a", "y");
        until(|| second_seen.lines().contains(&"y gone".into()));
        watched.remove();
        until(|| maps.is_stopped());
        assert!(first.owns(&maps).unwrap_err().to_string().contains("the informer has stopped"));
        cluster.site("b", "10.0.0.2");
        until(|| first_seen.len() == 3 && second_seen.lines().contains(&"b 10.0.0.2".into()));
        assert_eq!(first_seen.lines(), ["a 10.0.0.1", "a 10.0.0.1", "b 10.0.0.2"]);

        let lease = cluster.factory.lease(InformerSpec::<ConfigMap>::new()).unwrap();
        let leased = Informer::clone(&lease);
        first.owns(&lease).unwrap();
        drop(lease);
        first.stop();
        until(|| leased.is_stopped());
        assert!(matches!(first.owns(&cluster.factory.informer::<Site>()), Err(Error::Stopped)));
    });
}

#[test]
fn added_source_that_is_forbidden_stalls_nothing_and_reruns_keys_when_it_syncs() {
    with_cluster(|cluster| {
        cluster.site("a", "10.0.0.1");
        cluster.inject(Fault::fail(403).method("GET").resource("configmaps").always());
        let factory = cluster.factory.clone();
        let source = Mutex::new(None);
        let seen = Log::default();
        let log = seen.clone();
        let running = cluster.sites().read_own_writes(HOUR).start(move |key, cx| {
            let mut source = source.lock().unwrap();
            let (maps, _) = source.get_or_insert_with(|| {
                let maps = factory.informer::<ConfigMap>();
                factory.start();
                let handle = cx.controller().unwrap().watches_fn(&maps, |_| []).unwrap();
                (maps, handle)
            });
            let has_synced = maps.has_synced();
            log.add(format!("{} {has_synced}", key.name()));
            let name = format!("map-{}", log.len());
            drop(source);
            reconcile!({
                wait!(cx.client().api::<ConfigMap>().create("ns", &ConfigMap::new(&name, "")))?;
                Ok(Outcome::done())
            })
        });
        cluster.factory.start();
        until(|| running.counts().done == 1);
        running.enqueue_all();
        until(|| running.counts().done == 2);
        until(|| cluster.reported("runs without an added source: configmaps: the") == 1);
        cluster.served.with(|server, _| server.clear_faults());
        let factory = cluster.factory.clone();
        background!(wait!(factory.catch_up(HOUR))).join().unwrap().unwrap();
        until(|| running.counts().done == 3);
        assert_eq!(seen.lines(), ["a false", "a false", "a true"]);
        running.stop();
    });
}

#[test]
fn debounce_delays_events_but_not_the_initial_list_or_enqueue_all() {
    with_cluster(|cluster| {
        cluster.site("a", "10.0.0.1");
        cluster.site("b", "10.0.0.1");
        let only_a = || cluster.sites().when_fn(|event| event.key().name() == "a");
        let (slow, slow_seen) = cluster.start(only_a().debounce(HOUR));
        let (_, fast_seen) = cluster.start(only_a().debounce(Duration::from_millis(50)));
        cluster.site("a", "10.0.0.2");
        cluster.site("a", "10.0.0.3");
        until(|| fast_seen.lines().contains(&"a 10.0.0.3".into()));
        assert_eq!(slow_seen.lines(), ["a 10.0.0.1"]);
        std::thread::spawn(move || slow.enqueue_all());
        until(|| slow_seen.len() == 3);
        assert_eq!(distinct(&slow_seen), ["a 10.0.0.1", "a 10.0.0.3", "b 10.0.0.1"]);
    });
}

#[test]
fn added_source_with_a_shard_is_refused() {
    with_cluster(|cluster| {
        let (running, _) = cluster.start(cluster.sites());
        running.owns(&cluster.factory.informer::<ConfigMap>()).unwrap();
        let half = cluster.factory.informer_with(InformerSpec::<ConfigMap>::new().shard("0/2".parse().unwrap()));
        for added in [running.owns(&half), running.watches_fn(&half, |_| None)] {
            let error = added.map(drop).unwrap_err().to_string();
            assert!(error.contains("the objects of other shards would look deleted"), "{error}");
        }
    });
}
