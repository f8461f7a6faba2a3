//! The items of `adapt_kube!`, on the simulator.

use crate::support::cached::WatchesKube;
use crate::support::{Simulator, cached, map};
use informer_kube::{FenceLayer, KubeControllerExt};
use informer_tokio::caching::InformerDefaults;
use informer_tokio::{Controller, Factory, Key, LeaderElection, Manager, ManagerOptions, Object};
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret};
use kube::api::{DeleteParams, ObjectMeta, Patch, PatchParams, PostParams};
use kube::core::{DeserializeGuard, PartialObjectMeta, Selector};
use kube::runtime::controller::Action;
use kube::runtime::reflector::ObjectRef;
use kube::runtime::{Predicate, predicates};
use kube::{Api, ResourceExt};
use serde_json::json;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use test_support::asynchronous::eventually;

type Seen = Arc<Mutex<Vec<String>>>;

fn client(server: &Simulator) -> kube::Client {
    kube::Client::try_from(server.kube_config()).unwrap()
}

async fn start(factory: &Factory) {
    factory.start();
    factory.synced(Duration::from_secs(60)).await.unwrap();
}

#[tokio::test]
async fn spec_has_the_resource_and_scope_of_the_kube_type() {
    let server = Simulator::start();
    let factory = Factory::new(server.client());
    assert_eq!(*factory.informer_with(cached::spec::<ConfigMap>()).resource(), <ConfigMap as Object>::resource());
    let namespaces = factory.informer_with(cached::metadata_spec::<Namespace>());
    assert_eq!(*namespaces.resource(), <Namespace as Object>::resource());
}

#[tokio::test]
async fn spec_of_partial_metadata_warns_and_names_metadata_spec() {
    let server = Simulator::start();
    let warnings = Seen::default();
    let log = Arc::clone(&warnings);
    let options = informer_tokio::FactoryOptions::observed(Arc::new(move |event| {
        log.lock().unwrap().extend(event.is_failure().then(|| event.to_string()));
    }));
    let factory = Factory::with_options(server.client(), options);
    factory.informer_with(cached::spec::<Secret>());
    factory.informer_with(cached::metadata_spec::<Secret>());
    assert_eq!(*warnings.lock().unwrap(), [""; 0]);

    factory.informer_with(cached::spec::<PartialObjectMeta<Secret>>());
    factory.informer_with(cached::protobuf_spec::<PartialObjectMeta<ConfigMap>>());
    let warnings = warnings.lock().unwrap();
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    assert!(warnings[0].contains("downloads whole objects; use metadata_spec::<Secret>()"), "{warnings:?}");
    assert!(warnings[1].contains("metadata_spec::<ConfigMap>()"), "{warnings:?}");
}

#[test]
fn key_names_the_object_of_a_reference() {
    assert_eq!(cached::key(&ObjectRef::<Secret>::new("a").within("web")), Key::new("web", "a"));
    assert_eq!(cached::key(&ObjectRef::<Namespace>::new("web")), Key::new("", "web"));
}

#[tokio::test]
async fn layer_fences_a_client_that_was_built_elsewhere() {
    let server = Simulator::start();
    let manager =
        Manager::new(server.client(), ManagerOptions::new().leader_election(LeaderElection::new("lock"))).unwrap();
    let plain = client(&server);
    let service = tower::service_fn(move |request| {
        let plain = plain.clone();
        async move { plain.send(request).await }
    });
    let layer = FenceLayer::new(manager.factory().client(), &server.kube_config().cluster_url);
    let maps = Api::<ConfigMap>::default_namespaced(kube::Client::new(tower::Layer::layer(&layer, service), "default"));
    let refused = maps.create(&PostParams::default(), &map("a")).await.unwrap_err();
    assert!(refused.to_string().contains("does not hold the Lease"), "{refused}");
    assert!(maps.get_opt("a").await.unwrap().is_none());
}

#[tokio::test]
async fn store_reads_like_kubes() {
    let server = Simulator::start();
    let maps = server.maps(&server.client());
    let mut labelled = map("b");
    labelled.labels_mut().insert("app".into(), "web".into());
    for map in [map("a"), labelled] {
        maps.create(&PostParams::default(), &map).await.unwrap();
    }
    let namespace = Namespace { metadata: map("web").metadata, ..Namespace::default() };
    Api::all(client(&server)).create(&PostParams::default(), &namespace).await.unwrap();

    let factory = Factory::new(server.client());
    let store = cached::Store::new(&factory.informer_with(cached::spec::<ConfigMap>()));
    let namespaces = cached::Store::new(&factory.informer_with(cached::metadata_spec::<Namespace>()));
    start(&factory).await;

    let a = ObjectRef::new("a").within("default");
    assert!(Arc::ptr_eq(&store.get(&a).unwrap(), &store.clone().get(&a).unwrap()));
    assert!(store.get(&ObjectRef::new("a").within("web")).is_none());
    assert_eq!((store.len(), store.state().len(), store.is_empty()), (2, 2, false));
    assert_eq!(store.find(|map| !map.labels().is_empty()).unwrap().name_any(), "b");
    assert_eq!(store.state_filter_selector(&Selector::from_iter([("app", "web")])).len(), 1);
    let web: Arc<PartialObjectMeta<Namespace>> = namespaces.get(&ObjectRef::new("web").within("ignored")).unwrap();
    assert_eq!(web.name_any(), "web");
}

#[test]
fn store_from_objects_finds_them_by_namespace_and_name() {
    let object = |namespace: &str, version: &str| {
        let mut object = map("a");
        object.metadata.namespace = Some(namespace.into());
        object.metadata.resource_version = Some(version.into());
        object
    };
    let store = cached::Store::from_iter([object("web", "1"), object("db", "2"), object("web", "3")]);
    let version_in = |namespace| store.get(&ObjectRef::new("a").within(namespace))?.resource_version();
    assert_eq!(["web", "db", "other"].map(version_in), [Some("3".into()), Some("2".into()), None]);
    assert_eq!((store.len(), store.state().len()), (2, 2));
    assert!(cached::Store::<ConfigMap>::default().is_empty());
}

#[test]
fn store_from_cluster_scoped_objects_ignores_namespaces() {
    let metadata = ObjectMeta { namespace: Some("stray".into()), ..map("web").metadata };
    let store = cached::Store::from_iter([Namespace { metadata, ..Namespace::default() }]);
    for reference in [ObjectRef::new("web"), ObjectRef::new("web").within("ignored")] {
        assert_eq!(store.get(&reference).unwrap().name_any(), "web");
    }
}

#[test]
#[should_panic(expected = "needs metadata.name")]
fn store_from_an_object_without_a_name_panics() {
    cached::Store::from_iter([ConfigMap::default()]);
}

#[tokio::test]
async fn watches_kube_infers_its_closure_and_applies_its_predicate() {
    let server = Simulator::start();
    for name in ["a", "b"] {
        server.maps(&server.client()).create(&PostParams::default(), &map(name)).await.unwrap();
    }
    let factory = Factory::new(server.client());
    let secrets = factory.informer_with(cached::spec::<Secret>());
    let seen = Seen::default();
    let running = Controller::new(factory.informer_with(cached::spec::<ConfigMap>()))
        .workers(1)
        .watches_kube_when(&secrets, cached::predicate(predicates::labels), |secret| {
            Some(ObjectRef::new(secret.labels().get("map")?).within("default"))
        })
        .watches_kube(&factory.informer_with(cached::metadata_spec::<Namespace>()), |namespace| {
            Some(ObjectRef::new(namespace.labels().get("map")?).within("default"))
        })
        .start_kube(
            |map, seen| async move {
                seen.lock().unwrap().push(map.name_any());
                Ok::<_, String>(Action::await_change())
            },
            |_, _, _| unreachable!(),
            Arc::clone(&seen),
        );
    start(&factory).await;
    eventually("the first reconciles", || seen.lock().unwrap().len() == 2 && running.is_idle()).await;
    seen.lock().unwrap().clear();
    let reconciles = async |expected: &[&str]| eventually("the reconciles", || *seen.lock().unwrap() == expected).await;
    let metadata =
        |name, target: &str| ObjectMeta { labels: Some([("map".into(), target.into())].into()), ..map(name).metadata };

    let api = Api::namespaced(client(&server), "default");
    api.create(&PostParams::default(), &Secret { metadata: metadata("s", "a"), ..Secret::default() }).await.unwrap();
    reconciles(&["a"]).await;
    let ignored = Patch::Merge(json!({"metadata": {"annotations": {"ignored": ""}}}));
    api.patch("s", &PatchParams::default(), &ignored).await.unwrap();
    api.create(&PostParams::default(), &Secret { metadata: metadata("t", "b"), ..Secret::default() }).await.unwrap();
    reconciles(&["a", "b"]).await;
    let namespace = Namespace { metadata: metadata("web", "a"), ..Namespace::default() };
    Api::all(client(&server)).create(&PostParams::default(), &namespace).await.unwrap();
    reconciles(&["a", "b", "a"]).await;
}

#[tokio::test]
async fn modify_is_replaced_by_a_json_transform() {
    let server = Simulator::start();
    server.maps(&server.client()).create(&PostParams::default(), &map("a")).await.unwrap();
    let factory = Factory::new(server.client());
    let defaults = InformerDefaults::new().transform(|json| json["data"] = json!({"added": "here"}));
    let store = cached::Store::new(&factory.informer_with(cached::spec::<ConfigMap>().with_defaults(&defaults)));
    start(&factory).await;
    assert_eq!(json!(store.state()[0].data), json!({"added": "here"}));
}

#[tokio::test]
async fn mapper_enqueues_the_references_that_it_finds_in_a_store() {
    let server = Simulator::start();
    server.maps(&server.client()).create(&PostParams::default(), &map("a")).await.unwrap();
    let factory = Factory::new(server.client());
    let maps = factory.informer_with(cached::spec::<ConfigMap>());
    let store = cached::Store::new(&maps);
    let users = cached::mapper(move |_: Secret| store.state().into_iter().map(|map| ObjectRef::from_obj(&*map)));
    let seen = Seen::default();
    // The closure needs no annotations.
    let _running = Controller::new(maps).watches(&factory.informer_with(cached::spec::<Secret>()), users).start_kube(
        |map, seen| async move {
            seen.lock().unwrap().push(map.name_any());
            Ok::<_, String>(Action::await_change())
        },
        |_, _, _| unreachable!(),
        Arc::clone(&seen),
    );
    start(&factory).await;
    eventually("the first reconcile", || seen.lock().unwrap().len() == 1).await;
    let secret = Secret { metadata: map("s").metadata, ..Secret::default() };
    Api::namespaced(client(&server), "default").create(&PostParams::default(), &secret).await.unwrap();
    eventually("the mapped reconcile", || *seen.lock().unwrap() == ["a", "a"]).await;
}

#[tokio::test]
async fn predicate_drops_equal_hashes_but_not_a_deletion_request() {
    let server = Simulator::start();
    let api = server.maps(&server.client());
    let factory = Factory::new(server.client());
    let maps = factory.informer_with(cached::spec::<ConfigMap>());
    let size = |map: &ConfigMap| map.data.as_ref().map(|data| data.len() as u64);
    let seen = Seen::default();
    let _running =
        Controller::new(maps).workers(1).when(cached::predicate(predicates::labels.combine(size))).start_kube(
            |map, seen| async move {
                seen.lock().unwrap().push(map.name_any());
                Ok::<_, String>(Action::await_change())
            },
            |_, _, _| unreachable!(),
            Arc::clone(&seen),
        );
    start(&factory).await;
    let reconciles = async |expected: &[&str]| eventually("the reconciles", || *seen.lock().unwrap() == expected).await;
    let patch = async |patch| api.patch("a", &PatchParams::default(), &Patch::Merge(patch)).await.unwrap();

    let metadata = ObjectMeta { finalizers: Some(vec!["example.com/a".into()]), ..map("a").metadata };
    api.create(&PostParams::default(), &ConfigMap { metadata, ..ConfigMap::default() }).await.unwrap();
    reconciles(&["a"]).await;
    patch(json!({"metadata": {"annotations": {"ignored": ""}}})).await;
    api.create(&PostParams::default(), &map("later")).await.unwrap();
    reconciles(&["a", "later"]).await;
    patch(json!({"data": {"key": ""}})).await;
    reconciles(&["a", "later", "a"]).await;
    api.delete("a", &DeleteParams::default()).await.unwrap();
    reconciles(&["a", "later", "a", "a"]).await;
}

#[tokio::test]
async fn deserialize_guard_shows_an_invalid_object_to_the_reconciler() {
    #[derive(Clone, Debug, serde::Deserialize, kube::Resource)]
    #[resource(inherit = ConfigMap)]
    struct Strict {
        metadata: ObjectMeta,
        #[allow(dead_code)]
        data: std::collections::BTreeMap<String, String>,
    }

    let server = Simulator::start();
    server.maps(&server.client()).create(&PostParams::default(), &map("no-data")).await.unwrap();
    let factory = Factory::new(server.client());
    let seen = Seen::default();
    let _running = Controller::new(factory.informer_with(cached::spec::<DeserializeGuard<Strict>>())).start_kube(
        |guard, seen| async move {
            seen.lock().unwrap().extend(guard.0.as_ref().err().map(|invalid| invalid.error.clone()));
            Ok::<_, String>(Action::await_change())
        },
        |_, _, _| unreachable!(),
        Arc::clone(&seen),
    );
    start(&factory).await;
    eventually("the invalid object", || !seen.lock().unwrap().is_empty()).await;
    assert_eq!(*seen.lock().unwrap(), ["Missing field data"]);
}
