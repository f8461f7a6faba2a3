//! What a collection delete costs a controller that reads its own writes.

use crate::harness::{PATIENCE, cluster};
use crate::soak::replica::listed_path;
use informer_blocking::monitoring::Observed;
use informer_blocking::prelude::*;
use informer_blocking::{DeleteOptions, ListOptions};
use informer_core::wire::Verb;
use k8s_openapi::api::core::v1::ConfigMap;
use std::sync::{Arc, Mutex, mpsc};

#[test]
#[ignore = "needs a real API server"]
fn delete_collection_without_effect_causes_no_list() {
    let cluster = cluster();
    let namespace = cluster.namespace("idle-collection-delete");
    let map = r#"{"metadata": {"name": "a", "labels": {"tier": "web"}}}"#;
    cluster.admin().must("POST", &format!("/api/v1/namespaces/{namespace}/configmaps"), map);
    let lists = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&lists);
    let observer = move |observed: &Observed<'_>| {
        // This includes the list of one object that reads the version.
        if listed_path(observed).is_some() || matches!(observed, Observed::Request(it) if it.verb == Verb::List) {
            log.lock().unwrap().push(observed.to_string());
        }
    };
    let client = Client::connect(cluster.config("admin")).unwrap();
    let factory = Factory::with_options(client, FactoryOptions::observed(Arc::new(observer)));
    let maps = factory.informer_with(InformerSpec::<ConfigMap>::new().namespace(&namespace));
    factory.start();
    factory.synced(PATIENCE).unwrap();
    lists.lock().unwrap().clear();

    // Each reconcile reports the size of the cache, and then deletes by the next selector.
    let (selectors, next_selector) = mpsc::channel::<&str>();
    let next_selector = Mutex::new(next_selector);
    let (sizes, next_size) = mpsc::channel();
    let running = Controller::new(maps).when_fn(|_| false).read_own_writes(100 * PATIENCE).start(move |key, cx| {
        sizes.send(cx.lister().len())?;
        let Ok(selector) = next_selector.lock().unwrap().recv() else { return Ok(Outcome::done()) };
        let options = ListOptions::default().labels(selector.parse()?);
        cx.client().api::<ConfigMap>().delete_collection(key.namespace(), &options, DeleteOptions::default())?;
        Ok(Outcome::requeue_after(Duration::ZERO))
    });
    running.enqueue(Key::new(&namespace, "a"));
    assert_eq!(next_size.recv_timeout(PATIENCE), Ok(1));
    for _ in 0..10 {
        selectors.send("tier=none").unwrap();
        assert_eq!(next_size.recv_timeout(PATIENCE), Ok(1));
    }
    assert_eq!(*lists.lock().unwrap(), [""; 0]);

    // One that deletes something is still awaited.
    selectors.send("tier=web").unwrap();
    assert_eq!(next_size.recv_timeout(PATIENCE), Ok(0));
    assert!(!lists.lock().unwrap().is_empty());
}
