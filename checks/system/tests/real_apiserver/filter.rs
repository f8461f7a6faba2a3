//! An informer's client-side filter.

use crate::harness::{PATIENCE, cluster, eventually};
use informer_blocking::caching::ListStrategy;
use informer_blocking::objects::Version;
use informer_blocking::{Client, Factory, Informer, InformerSpec, Key};
use informer_core::listener::Notification;
use k8s_openapi::api::core::v1::Secret;
use serde_json::json;
use std::sync::{Arc, Mutex};

fn names(informer: &Informer<Secret>) -> Vec<String> {
    let mut names = informer.read(|store| Vec::from_iter(store.iter().map(|secret| secret.key().name().to_string())));
    names.sort();
    names
}

#[test]
#[ignore = "needs a real API server"]
fn filter_applies_to_lists_watches_and_saved_state_in_both_encodings() {
    let cluster = cluster();
    let strategies = [cluster.newest_strategy(), ListStrategy::Paged];
    for (case, (strategy, is_json)) in strategies.into_iter().flat_map(|it| [(it, true), (it, false)]).enumerate() {
        let namespace = cluster.namespace(&format!("filter-{case}"));
        let put = |name: &str, keep: &str| {
            let metadata = json!({"name": name, "annotations": {"keep": keep}});
            let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {"a": "YQ=="}});
            let target = format!("/api/v1/namespaces/{namespace}/secrets/{name}?fieldManager=test");
            let stored = cluster.admin().must("APPLY", &target, &secret.to_string());
            Version::new(stored["metadata"]["resourceVersion"].as_str().unwrap())
        };
        let spec = || {
            let spec =
                InformerSpec::<Secret>::new().namespace(&namespace).strategy(strategy).page_size(1).schema("secrets");
            if is_json { spec.json_only() } else { spec }
        };
        let filtered = || {
            let spec = spec().filter(|metadata| metadata.name != "never");
            spec.filter(|metadata| metadata.annotations["keep"].parse().unwrap())
        };
        put("a", "true");
        put("b", "false");
        let listed = put("never", "true");

        let factory = Factory::new(Client::connect(cluster.config("admin")).unwrap());
        let built = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&built);
        let some = factory.informer_with(filtered().transform(move |secret: Secret| {
            log.lock().unwrap().extend(secret.metadata.name.clone());
            Ok(secret)
        }));
        let all = factory.informer_with(spec());
        let deleted = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&deleted);
        let _handler = some.handle(move |event| {
            if matches!(event, Notification::Deleted { .. }) {
                log.lock().unwrap().push(event.key().name().to_string());
            }
        });
        factory.start();
        some.at_least(&listed, PATIENCE).unwrap();
        assert_eq!(names(&some), ["a"]);

        put("a", "false");
        put("b", "true");
        let left_out = put("c", "false");
        assert!(some.wait_for(&Key::new(&namespace, "c"), &left_out, PATIENCE).unwrap().is_absent());
        assert_eq!(names(&some), ["b"]);
        assert_eq!(*built.lock().unwrap(), ["a", "b"]);
        all.at_least(&left_out, PATIENCE).unwrap();
        assert_eq!(names(&all), ["a", "b", "c", "never"]);

        let restarted = factory.informer_with(filtered().preloaded(all.saved().unwrap()));
        factory.start();
        factory.synced(PATIENCE).unwrap();
        assert_eq!(names(&restarted), ["b"]);

        some.at_least(&put("b", "makes the filter panic"), PATIENCE).unwrap();
        assert_eq!(names(&some), ["b"]);
        assert_eq!(some.lister().undecodable().len(), 1);
        eventually("one deletion", || {
            let deleted = deleted.lock().unwrap();
            if *deleted == ["a"] { Ok(()) } else { Err(format!("{deleted:?}")) }
        });
    }
}
