//! Children and fetched objects follow the namespaces of their parents.

use super::*;
use informer_runtime::__private::confine;

fn in_a_and_b() -> InformerSpec<Widget> {
    confine(InformerSpec::new(), &["a", "b"].map(String::from).into())
}

fn subjects(factory: &Factory) -> Vec<String> {
    factory.health().informers.into_iter().map(|informer| informer.subject).collect()
}

impl Cluster {
    fn put_in<T: Object>(&self, namespace: &str, name: &str, value: &str) {
        let resource = T::resource();
        let metadata = json!({"namespace": namespace, "name": name, "annotations": {"v": value}});
        let object = json!({"apiVersion": resource.api_version(), "kind": resource.kind, "metadata": metadata, "data": {"v": value}});
        self.served.with(|server, _| server.put(&resource, &object.to_string()).unwrap());
    }

    fn has_map(&self, namespace: &str, name: &str) -> bool {
        self.served.with(|server, _| server.get(&ConfigMap::resource(), &Key::new(namespace, name))).is_some()
    }

    /// Forbids the next list of a resource, which is the cluster-wide one.
    fn forbid_once(&self, resource: &str) {
        self.inject(Fault::fail(403).resource(resource));
    }
}

/// Gives each Widget one child, which its annotation names.
fn keep_child(widgets: Informer<Widget>) -> RunningController {
    let reconciler =
        Controller::new(widgets).field_manager("test").manages_kind::<ConfigMap>().reconcile(|widget, cx| {
            reconcile!({
                wait!(cx.apply_child(&widget, &ConfigMap::new(widget.metadata.annotation("v").unwrap(), "")))?;
                Ok(End::complete())
            })
        });
    reconciler.owns_status().start()
}

/// Fetches the ConfigMap `input` from the namespace in each Widget's annotation. Returns a function that waits for a result.
fn fetch_input(controller: Controller<Widget>) -> impl Fn(&str) {
    let seen = Log::default();
    let log = seen.clone();
    controller.start(move |key, cx| {
        let log = log.clone();
        reconcile!({
            let widget = cx.get(&key).unwrap();
            let key = Key::new(widget.metadata.annotation("v").unwrap(), "input");
            log.add(match wait!(cx.fetch::<ConfigMap>(&key)) {
                Ok(input) => format!("{key} {}", input.as_ref().map_or("missing", ConfigMap::text)),
                Err(error) => error.to_string(),
            });
            Ok(Outcome::done())
        })
    });
    move |line| until(|| seen.lines().iter().any(|seen| seen == line))
}

const UNWATCHED: &str =
    r#"cannot fetch ConfigMap c/input: its namespace is not watched; call Controller::fetches_in::<ConfigMap>("c")"#;

#[test]
fn shards_of_a_fixed_set_share_one_cache_of_children() {
    with_cluster(|cluster| {
        let mut manager =
            Manager::new(cluster.factory.client().clone(), ManagerOptions::new().handle_signals(false)).unwrap();
        manager.sharded(Sharding::new("lock", 3), in_a_and_b, |widgets, _| drop(keep_child(widgets))).unwrap();
        let factory = manager.factory().clone();
        let handle = manager.handle();
        let run = background!(wait!(manager.run()));
        let parents =
            || ["a", "b"].into_iter().flat_map(|namespace| ["w", "x", "y", "z"].map(|name| (namespace, name)));
        cluster.put_in::<Widget>("c", "w", "outside");
        for (namespace, name) in parents() {
            cluster.put_in::<Widget>(namespace, name, name);
        }
        until(|| parents().all(|(namespace, name)| cluster.has_map(namespace, name)));
        cluster.put_in::<Widget>("b", "w", "new");
        until(|| cluster.has_map("b", "new") && !cluster.has_map("b", "w"));
        assert_eq!(subjects(&factory), [r#"configmaps in namespaces "a", "b""#]);
        assert!(!cluster.has_map("c", "outside"));
        handle.stop();
        run.join().unwrap().unwrap();
    });
}

#[test]
fn related_informer_whose_transform_captures_values_belongs_to_its_shard() {
    with_cluster(|cluster| {
        cluster.put_in::<Widget>("a", "w", "");
        cluster.put_in::<ConfigMap>("a", "input", "1");
        let mut manager =
            Manager::new(cluster.factory.client().clone(), ManagerOptions::new().handle_signals(false)).unwrap();
        let seen = Log::default();
        let log = seen.clone();
        let setup = move |widgets, _| {
            let controller: Controller<Widget> = Controller::new(widgets);
            let suffix = String::from("x");
            let inputs = controller.related(InformerSpec::<ConfigMap>::new().transform(move |map| {
                Ok(ConfigMap {
                    metadata: map.metadata.clone(),
                    ..ConfigMap::new("", &(map.text().to_owned() + &suffix))
                })
            }));
            let log = log.clone();
            controller.reads(&inputs).start(move |_, cx| {
                let input = cx.read(&inputs.lister(), &Key::new("a", "input"));
                log.add(format!("{:?}", input.map(|input| input.map(|input| input.text().to_owned()))));
                reconcile!(Ok(Outcome::done()))
            });
        };
        manager.sharded(Sharding::new("lock", 3), in_a_and_b, setup).unwrap();
        let factory = manager.factory().clone();
        let handle = manager.handle();
        let run = background!(wait!(manager.run()));
        assert_eq!(seen.wait_for(1)[0], r#"Ok(Some("1x"))"#);
        assert_eq!(subjects(&factory), [""; 0], "each start of a shard would leave one behind");
        handle.stop();
        run.join().unwrap().unwrap();
    });
}

#[test]
fn read_of_a_missing_object_fails_while_its_informer_is_forbidden_and_is_retried() {
    with_cluster(|cluster| {
        let inputs = cluster.factory.informer_with(crate::shared::support::paged::<ConfigMap>());
        let controller = Controller::new(cluster.factory.informer::<Widget>()).reads(&inputs);
        let lister = inputs.lister();
        let seen = Log::default();
        let log = seen.clone();
        let running = controller.start(move |_, cx| {
            let input = cx.read(&lister, &Key::new("a", "input"));
            log.add(input.as_ref().map_or_else(ToString::to_string, |input| format!("exists: {}", input.is_some())));
            reconcile!({
                input?;
                Ok(Outcome::done())
            })
        });
        cluster.factory.start();
        until(|| running.is_idle() && inputs.has_synced());

        cluster.inject(Fault::fail(403).resource("configmaps").always());
        inputs.refresh();
        until(|| inputs.last_failure().is_some_and(|failure| failure.code == 403));
        until(|| matches!(inputs.lister().lookup(&Key::new("a", "input")), Lookup::Unknown(_)));
        cluster.put_in::<Widget>("a", "w", "");
        let first = seen.wait_for(1).remove(0);
        assert!(first.contains("cannot know whether a/input exists: the informer is forbidden"), "{first}");

        cluster.served.with(|server, _| server.clear_faults());
        until(|| seen.lines().last().is_some_and(|line| line == "exists: false"));
    });
}

#[test]
fn fetch_reads_the_fixed_set_and_further_namespaces() {
    with_cluster(|cluster| {
        for namespace in ["a", "b", "c", "shared"] {
            cluster.put_in::<ConfigMap>(namespace, "input", "1");
            cluster.put_in::<Widget>("a", namespace, namespace);
        }
        let controller = Controller::new(cluster.factory.informer_with(in_a_and_b()));
        let sees = fetch_input(controller.fetches::<ConfigMap>().fetches_in::<ConfigMap>("shared"));
        cluster.factory.start();
        for line in ["a/input 1", "b/input 1", "shared/input 1", UNWATCHED] {
            sees(line);
        }
        for namespace in ["b", "shared"] {
            cluster.put_in::<ConfigMap>(namespace, "input", "2");
            sees(&format!("{namespace}/input 2"));
        }
    });
}

#[test]
fn fetches_in_works_beside_a_watch_that_covers_its_namespace() {
    for watched in ["", "a"] {
        with_cluster(|cluster| {
            cluster.put_in::<Widget>("a", "w", "a");
            let controller = Controller::new(cluster.factory.informer_with(InformerSpec::new().namespace(watched)));
            let sees = fetch_input(controller.fetches_in::<ConfigMap>("a").fetches::<ConfigMap>());
            cluster.factory.start();
            sees("a/input missing");
            for value in ["1", "2"] {
                cluster.put_in::<ConfigMap>("a", "input", value);
                sees(&format!("a/input {value}"));
            }
        });
    }
}

#[test]
fn fetch_of_multi_namespace_parents_is_cluster_wide_unless_that_is_forbidden() {
    for is_forbidden in [false, true] {
        with_cluster(|cluster| {
            cluster.put_in::<ConfigMap>("c", "input", "1");
            cluster.put_in::<Widget>("a", "w", "c");
            let (widgets, namespaces) = cluster.factory.multi_namespace(InformerSpec::new(), ["a", "b"]).unwrap();
            let sees = fetch_input(Controller::new(widgets).fetches::<ConfigMap>());
            if is_forbidden {
                cluster.forbid_once("configmaps");
            }
            cluster.factory.start();
            if is_forbidden {
                sees(UNWATCHED);
                namespaces.add("c").unwrap();
            }
            sees("c/input 1");
            assert_eq!(cluster.failures.lines(), [""; 0]);
        });
    }
}

#[test]
fn children_of_multi_namespace_parents_are_pruned_with_and_without_the_fallback() {
    for is_forbidden in [false, true] {
        with_cluster(|cluster| {
            let (widgets, namespaces) = cluster.factory.multi_namespace(InformerSpec::new(), ["a"]).unwrap();
            let running = keep_child(widgets);
            if is_forbidden {
                cluster.forbid_once("configmaps");
            }
            cluster.factory.start();
            until(|| running.is_idle());
            namespaces.add("b").unwrap();
            for namespace in ["a", "b"] {
                cluster.put_in::<Widget>(namespace, "w", "old");
                until(|| cluster.has_map(namespace, "old"));
                cluster.put_in::<Widget>(namespace, "w", "new");
                until(|| cluster.has_map(namespace, "new") && !cluster.has_map(namespace, "old"));
            }
            assert_eq!(cluster.reported("403"), 0);
        });
    }
}

#[test]
fn related_optional_kind_syncs_while_it_is_not_installed() {
    for (is_fixed, is_forbidden) in [(true, false), (false, false), (false, true)] {
        with_cluster(|cluster| {
            cluster.put_in::<Widget>("a", "w", "");
            let widgets = match is_fixed {
                true => cluster.factory.informer_with(in_a_and_b()),
                false => cluster.factory.multi_namespace(InformerSpec::new(), ["a", "b"]).unwrap().0,
            };
            cluster.put_in::<ConfigMap>("a", "selected", "");
            cluster.put_in::<ConfigMap>("a", "other", "");
            cluster.put_in::<ConfigMap>("c", "selected", "");
            let controller = Controller::new(widgets);
            let gadgets = Resource::namespaced("other.example.com", "v1", "gadgets", "Gadget");
            let gadgets = controller.related(InformerSpec::<ConfigMap>::of(gadgets).optional());
            let selector = "metadata.name=selected".parse().unwrap();
            let maps = controller.related(InformerSpec::<ConfigMap>::new().optional().fields(&selector));
            let running = controller.reads(&gadgets).reads(&maps).start(|_, _| reconcile!(Ok(Outcome::done())));
            if is_forbidden {
                cluster.forbid_once("configmaps");
            }
            cluster.factory.start();
            until(|| running.counts().done > 0);
            assert!(!gadgets.is_installed() && maps.is_installed());
            assert_eq!(maps.lister().len(), if is_fixed || is_forbidden { 1 } else { 2 });
        });
    }
}
