//! What workers and reconcilers do while a cache cannot know whether an object exists.

use super::adapter::Lookup;
use super::adapter::queues::WorkQueue;
use super::*;
use informer_core::rng::Rng;
use informer_runtime::__private::confine;
use informer_sim::Fault;

#[test]
fn worker_retries_a_key_of_a_forbidden_namespace_until_access_is_granted() {
    on_runtime(|| {
        let served = serve();
        let factory = factory(&served);
        let (maps, namespaces) = factory.multi_namespace(paged::<ConfigMap>(), ["open"]).unwrap();
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        eventually("the watch is open", || served.with(|server, _| server.open_calls()) == 1);

        put(&served, "closed/a", "1");
        served.with(|server, _| server.inject(Fault::fail(403).always()));
        namespaces.add("closed").unwrap();
        eventually("it is forbidden", || namespaces.status("closed").unwrap().forbidden);

        let queue = WorkQueue::new();
        let key = Key::new("closed", "a");
        queue.add(key.clone());
        let log = Log::default();
        let results = log.clone();
        let work = move |key: &Key| -> Result<(), Error> {
            match maps.lister().lookup(key) {
                Lookup::Unknown(cause) => return Err(cause.into()),
                Lookup::Present(_) => results.add("present"),
                Lookup::Gone | Lookup::Undecodable(_) => results.add("not present"),
            }
            Ok(())
        };
        let worker = queue.clone();
        let worker = thread::spawn(move || worker.work(work));
        eventually("the key is retried", || queue.num_requeues(&key) > 1);

        served.with(|server, _| server.clear_faults());
        assert_eq!(log.wait_for(1), ["present"]);
        queue.shut_down();
        worker.join().unwrap();
        block_on(factory.stop(LONG)).unwrap();
    });
}

#[test]
fn lookup_is_unknown_after_a_running_informer_was_dropped_unless_it_was_stopped() {
    on_runtime(|| {
        let served = serve();
        for (is_stopped, expected) in [(false, "its RunningInformer was dropped"), (true, "Gone")] {
            let running = adapter::RunningInformer::start(client(&served), paged::<ConfigMap>(), |_| {}).unwrap();
            block_on(running.synced(LONG)).unwrap();
            let lister = running.lister();
            if is_stopped {
                block_on(running.stop(LONG)).unwrap();
            }
            drop(running);
            let missing = format!("{:?}", lister.lookup(&Key::new("web", "a")));
            assert!(missing.contains(expected), "{missing}");
        }
    });
}

#[test]
fn lookup_is_gone_only_where_the_informer_watches() {
    const NAMESPACES: [&str; 3] = ["a", "b", "c"];
    const NAMES: [&str; 3] = ["x", "y", "z"];
    on_runtime(|| {
        for seed in test_support::seeds(12) {
            let mut rng = Rng::new(seed);
            let served = serve();
            let places = NAMESPACES.iter().flat_map(|namespace| NAMES.map(|name| Key::new(namespace, name)));
            let living: Vec<_> = places.filter(|_| rng.below(3) == 0).collect();
            for key in &living {
                put(&served, key.as_str(), "1");
            }

            let watched = &NAMESPACES[..=seed as usize % 3];
            let spec = match watched {
                [one] => InformerSpec::<ConfigMap>::new().namespace(one),
                [_, _] => confine(InformerSpec::new(), &watched.iter().map(ToString::to_string).collect()),
                _ => InformerSpec::new(),
            };
            let factory = factory(&served);
            let maps = factory.informer_with(spec);
            factory.start();
            block_on(factory.synced(LONG)).unwrap();

            for _ in 0..40 {
                let [scope, namespace] = [(); 2].map(|()| ["", "a", "b", "c"][rng.below(4) as usize]);
                let key = Key::new(namespace, NAMES[rng.below(3) as usize]);
                let is_watched = watched.contains(&namespace) && (scope.is_empty() || scope == namespace);
                let expected = match (is_watched, living.contains(&key)) {
                    (false, _) => "unknown for good",
                    (true, true) => "present",
                    (true, false) => "gone",
                };
                let found = match maps.lister().namespace(scope).lookup(&key) {
                    Lookup::Unknown(cause) if cause.is_permanent() => "unknown for good",
                    Lookup::Present(_) => "present",
                    Lookup::Gone => "gone",
                    Lookup::Unknown(_) | Lookup::Undecodable(_) => "something else",
                };
                assert_eq!(found, expected, "seed {seed}: {key} in a lister of {scope:?}, watching {watched:?}");
            }
            block_on(factory.stop(LONG)).unwrap();
        }
    });
}

#[test]
fn lookup_of_a_bare_name_is_gone_if_a_parsed_resource_turns_out_to_be_cluster_scoped() {
    on_runtime(|| {
        let served = serve();
        let gadgets = Resource::cluster("example.com", "v1", "gadgets", "Gadget");
        served.with(|server, _| {
            server.register(gadgets.clone(), informer_sim::Options { custom: true, status_subresource: false });
            for (resource, namespace) in [(&gadgets, ""), (&Widget::resource(), "web")] {
                let metadata = serde_json::json!({"namespace": namespace, "name": "a"});
                let object =
                    serde_json::json!({"apiVersion": "example.com/v1", "kind": resource.kind, "metadata": metadata});
                server.put(resource, &object.to_string()).unwrap();
            }
        });
        let factory = factory(&served);
        let [gadgets, widgets] = ["gadgets.v1.example.com", "widgets.v1.example.com"]
            .map(|name| factory.informer_of::<DynamicObject>(name.parse().unwrap()).lister());
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        assert!(matches!(gadgets.lookup(&Key::new("", "b")), Lookup::Gone));
        assert!(matches!(widgets.lookup(&Key::new("", "a")), Lookup::Unknown(_)));
        block_on(factory.stop(LONG)).unwrap();
    });
}
