//! Kinds that a controller declares by their type alone: children, and objects that are fetched.

use super::*;

impl Cluster {
    fn set_input(&self, name: &str, value: &str) {
        self.put::<ConfigMap>(name, json!({"data": {"v": value}}));
    }

    fn value_of(&self, name: &str) -> Option<String> {
        let map = self.served.with(|server, _| server.get(&ConfigMap::resource(), &Key::new("ns", name)))?;
        Some(serde_json::from_str::<Value>(map.json()).unwrap()["data"]["v"].as_str()?.into())
    }

    /// Starts a controller that fetches the ConfigMap named in a Widget's annotation. Returns what it read, and the number of
    /// its requests.
    fn fetch_inputs(&self) -> (Factory, RunningController, Log, impl Fn() -> usize + use<>) {
        let (seen, requests) = (Log::default(), Log::default());
        let (log, sent) = (seen.clone(), requests.clone());
        let factory = Factory::new(self.factory.client().clone().with_request_hook(Arc::new(move |_| sent.add(""))));
        let running =
            Controller::new(factory.informer::<Widget>()).fetches::<ConfigMap>().workers(1).start(move |key, cx| {
                let log = log.clone();
                reconcile!({
                    let widget = cx.get(&key).unwrap();
                    let key = Key::new("ns", widget.metadata.annotation("input").unwrap());
                    let input = wait!(cx.fetch::<ConfigMap>(&key))?;
                    log.add(format!(
                        "{} {}",
                        widget.key().name(),
                        input.as_ref().map_or("missing", |input| input.text())
                    ));
                    Ok(Outcome::done())
                })
            });
        factory.start();
        (factory, running, seen, move || requests.len())
    }

    fn refer(&self, widget: &str, input: &str) {
        self.put::<Widget>(widget, json!({"metadata": {"annotations": {"input": input}}}));
    }
}

#[track_caller]
fn reads(log: &Log, line: &str) {
    until(|| log.lines().last().is_some_and(|last| last == line));
}

#[test]
fn fetch_requests_an_object_once_for_each_version_and_keeps_it_while_it_is_read() {
    with_cluster(|cluster| {
        cluster.set_input("one", "1");
        cluster.set_input("unread", "1");
        cluster.refer("a", "one");
        let (_factory, running, seen, requests) = cluster.fetch_inputs();
        reads(&seen, "a 1");
        cluster.refer("b", "one");
        reads(&seen, "b 1");
        assert_eq!(requests(), 1);

        cluster.set_input("unread", "2");
        cluster.set_input("one", "2");
        until(|| seen.len() == 4);
        assert_eq!((distinct(&seen), requests()), (["a 1", "a 2", "b 1", "b 2"].map(String::from).into(), 2));

        for widget in ["a", "b"] {
            cluster.refer(widget, "two");
            reads(&seen, &format!("{widget} missing"));
        }
        until(|| running.is_idle());
        cluster.refer("a", "one");
        reads(&seen, "a 2");
        assert_eq!(requests(), 3, "the copy was freed, and a missing object costs no request");

        cluster.set_input("two", "3");
        reads(&seen, "b 3");
        cluster.delete::<ConfigMap>("two");
        reads(&seen, "b missing");
        until(|| running.is_idle());
        let (reconciles, sent) = (seen.len(), requests());
        running.enqueue(Key::new("ns", "b"));
        until(|| seen.len() > reconciles);
        assert_eq!(requests(), sent, "one request confirms a deletion");
    });
}

#[test]
fn fetch_that_is_ahead_of_the_informer_never_goes_back() {
    with_cluster(|cluster| {
        cluster.set_input("one", "1");
        let (factory, running, seen, requests) = cluster.fetch_inputs();
        until(|| factory.lagging().is_empty());
        cluster.hold_watches::<ConfigMap>();
        cluster.set_input("one", "2");
        cluster.set_input("one", "3");
        cluster.refer("a", "one");
        reads(&seen, "a 3");
        cluster.served.with(|server, _| server.release_watches());
        until(|| seen.len() > 1 && running.is_idle());
        assert_eq!((distinct(&seen), requests()), (vec!["a 3".to_string()], 1));
    });
}

#[test]
fn fetch_does_not_report_a_deletion_that_precedes_the_object_it_has_returned() {
    with_cluster(|cluster| {
        cluster.set_input("one", "old");
        let (factory, running, seen, _) = cluster.fetch_inputs();
        until(|| factory.lagging().is_empty());
        cluster.hold_watches::<ConfigMap>();
        cluster.delete::<ConfigMap>("one");
        let deleted_at = cluster.served.with(|server, _| server.version());
        cluster.set_input("one", "new");
        cluster.refer("a", "one");
        reads(&seen, "a new");
        cluster.served.with(|server, _| {
            server.release_watches();
            server.hold_watches_at(&ConfigMap::resource(), deleted_at);
        });
        until(|| seen.len() > 1 && running.is_idle());
        assert_eq!(distinct(&seen), ["a new"]);
    });
}

#[test]
fn fetch_fails_instead_of_reporting_an_unreadable_object_as_missing() {
    with_cluster(|cluster| {
        cluster.set_input("one", "1");
        let (factory, running, seen, _) = cluster.fetch_inputs();
        until(|| factory.lagging().is_empty());
        cluster.inject(Fault::fail(403).resource("configmaps").always());
        cluster.refer("a", "one");
        until(|| running.counts().failures > 0);
        cluster.served.with(|server, _| server.clear_faults());
        reads(&seen, "a 1");
        assert_eq!(seen.len(), 1);
    });
}

#[test]
fn fetch_of_a_namespaced_kind_needs_a_namespace() {
    with_cluster(|cluster| {
        cluster.refer("a", "one");
        let errors = Log::default();
        let log = errors.clone();
        let _running =
            Controller::new(cluster.factory.informer::<Widget>()).fetches::<ConfigMap>().start(move |_, cx| {
                let log = log.clone();
                reconcile!({
                    if let Err(error) = wait!(cx.fetch::<ConfigMap>(&Key::new("", "one"))) {
                        log.add(error.to_string());
                    }
                    Ok(Outcome::done())
                })
            });
        cluster.factory.start();
        reads(&errors, "cannot fetch ConfigMap one: its key needs a namespace");
    });
}

#[test]
fn late_informer_of_a_managed_kind_fills_without_a_start() {
    with_cluster(|cluster| {
        cluster.set_input("theirs", "1");
        let factory = Factory::new(cluster.factory.client().clone());
        let controller =
            Controller::new(factory.informer::<Widget>()).field_manager("test").manages_kind::<ConfigMap>();
        let _running = controller.reconcile(|_, _| reconcile!(Ok(End::complete()))).owns_status().start();
        factory.start();
        let maps = factory.informer_of::<informer_core::DynamicObject>(ConfigMap::resource());
        until(|| maps.has_synced());
        assert!(maps.lister().get(&Key::new("ns", "theirs")).is_some());
    });
}

#[test]
fn manages_kind_shares_one_cache_of_the_parents_namespace_among_shards() {
    with_cluster(|cluster| {
        let mut manager =
            Manager::new(cluster.factory.client().clone(), ManagerOptions::new().handle_signals(false)).unwrap();
        let setup = |widgets: Informer<Widget>, _| {
            let reconciler =
                Controller::new(widgets).field_manager("test").manages_kind::<ConfigMap>().reconcile(|widget, cx| {
                    reconcile!({
                        for (name, value) in widget.metadata.annotations() {
                            let applied = wait!(cx.apply_child(&widget, &ConfigMap::new(name, value)))?;
                            assert_eq!(applied.parse::<ConfigMap>()?.text(), value);
                        }
                        Ok(End::complete())
                    })
                });
            reconciler.owns_status().start();
        };
        manager.sharded(Sharding::new("lock", 3), || InformerSpec::new().namespace("ns"), setup).unwrap();
        let factory = manager.factory().clone();
        let (handle, run) = (manager.handle(), background!(wait!(manager.run())));
        cluster.put::<Widget>("w", json!({"metadata": {"annotations": {"a": "1", "b": "1"}}}));
        until(|| cluster.value_of("b").is_some());
        cluster.delete::<ConfigMap>("a");
        until(|| cluster.value_of("a").is_some());
        cluster.put::<Widget>("w", json!({"metadata": {"annotations": {"a": "2"}}}));
        until(|| cluster.value_of("b").is_none());
        assert_eq!(cluster.value_of("a").unwrap(), "2");
        let informers: Vec<_> = factory.health().informers.into_iter().map(|informer| informer.subject).collect();
        assert_eq!(informers, ["configmaps in namespace \"ns\""]);
        handle.stop();
        run.join().unwrap().unwrap();
    });
}

#[test]
fn reconciler_skips_deletions_and_therefore_refuses_a_finalizer() {
    with_cluster(|cluster| {
        cluster.put::<Widget>("live", json!({}));
        let leaving =
            json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z", "finalizers": ["example.com/other"]}});
        cluster.put::<Widget>("leaving", leaving);
        let seen = Log::default();
        let log = seen.clone();
        let widgets = Controller::new(cluster.factory.informer::<Widget>()).field_manager("test");
        let reconciler = widgets.reconcile(move |widget, cx| {
            log.add(widget.key().name());
            reconcile!({
                wait!(cx.client().api::<Widget>().add_finalizer(&widget, "example.com/cleanup"))?;
                Ok(End::complete())
            })
        });
        let running = reconciler.without_status().start();
        running.enqueue(Key::new("ns", "gone"));
        cluster.factory.start();
        until(|| {
            running.counts().done == 2
                && cluster.reported("would never be removed; declare it with Reconciler::finalizer") > 0
        });
        assert_eq!(distinct(&seen), ["live"]);
    });
}
