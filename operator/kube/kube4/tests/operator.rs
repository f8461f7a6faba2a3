//! An operator on kube 4 and k8s-openapi 0.28 runs under the manager, on the simulator.

use informer_kube::{FenceLayer, KubeControllerExt};
use informer_sim::{Fault, Served, Server};
use informer_tokio::{Controller, Key, LeaderElection, Manager, ManagerOptions, Object, Resource};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{DeleteParams, PostParams};
use kube::client::ClientBuilder;
use kube::runtime::controller::Action;
use kube::runtime::finalizer::{self, Event, finalizer};
use kube::{Api, CustomResource, CustomResourceExt, Resource as _, ResourceExt};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::sync::Arc;
use std::time::{Duration, Instant};

mod cached {
    informer_kube::adapt_kube!();
}

const MAPS: Resource = Resource::namespaced("", "v1", "configmaps", "ConfigMap");

#[derive(CustomResource, Clone, Debug, Serialize, Deserialize, schemars::JsonSchema)]
#[kube(group = "example.com", version = "v1", kind = "Widget", namespaced)]
struct WidgetSpec {
    size: u8,
}

struct Context {
    client: kube::Client,
    maps: cached::Store<ConfigMap>,
}

/// Gives each Widget one ConfigMap with a generated name, which a stale cache would duplicate.
async fn reconcile(widget: Arc<Widget>, context: Arc<Context>) -> Result<Action, finalizer::Error<kube::Error>> {
    let maps = Api::<ConfigMap>::default_namespaced(context.client.clone());
    let child = context.maps.state().first().map(|map| map.name_any());
    finalizer(&Api::default_namespaced(context.client.clone()), "example.com/cleanup", widget, |event| async {
        match (event, child) {
            (Event::Apply(widget), None) => {
                let data = Some([("size".into(), widget.spec.size.to_string())].into());
                let mut map = ConfigMap { data, ..ConfigMap::default() };
                map.metadata.generate_name = Some("widget-".into());
                map.metadata.owner_references = widget.controller_owner_ref(&()).map(|owner| vec![owner]);
                maps.create(&PostParams::default(), &map).await?;
                return Ok(Action::requeue(Duration::ZERO));
            }
            (Event::Cleanup(_), Some(child)) => drop(maps.delete(&child, &DeleteParams::default()).await?),
            (Event::Apply(_), Some(_)) | (Event::Cleanup(_), None) => {}
        }
        Ok(Action::await_change())
    })
    .await
}

async fn until(what: &str, holds: impl Fn() -> bool) {
    let start = Instant::now();
    while !holds() {
        assert!(start.elapsed() < Duration::from_secs(60), "timed out: {what}");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

#[tokio::test]
async fn reconciler_client_and_types_of_kube_4_work() -> Result<(), Box<dyn std::error::Error>> {
    let mut server = Server::new(informer_sim::Config::default());
    server.register_common();
    let server = Served::start(server, "127.0.0.1:0".parse()?)?;
    let config = kube::Config::new(server.url().parse()?);
    let (user, post) = (kube::Client::try_from(config.clone())?, PostParams::default());
    Api::all(user.clone()).create(&post, &Widget::crd()).await?;

    let options = ManagerOptions::new().handle_signals(false).leader_election(LeaderElection::new("lock"));
    let ours = informer_tokio::Client::connect(informer_tokio::Config::from_url(&server.url())?)?;
    let manager = Manager::new(ours, options)?;
    let layer = FenceLayer::new(manager.factory().client(), &config.cluster_url);
    let client = ClientBuilder::try_from(config)?.with_layer(&layer).build();
    let (fenced, widget) = (Api::default_namespaced(client.clone()), Widget::new("a", WidgetSpec { size: 3 }));
    let refused = fenced.create(&post, &widget).await.unwrap_err();
    assert!(refused.to_string().contains("does not hold the Lease"), "{refused}");

    let widgets = manager.factory().informer_with(cached::spec::<Widget>());
    let maps = manager.factory().informer_with(cached::protobuf_spec::<ConfigMap>());
    let running = Controller::new(widgets.clone()).owns(&maps).read_own_writes(Duration::from_secs(3_600)).start_kube(
        reconcile,
        |_, error, _| panic!("{error}"),
        Arc::new(Context { client, maps: cached::Store::new(&maps) }),
    );
    let (handle, run) = (manager.handle(), tokio::spawn(manager.run()));
    until("the election", || handle.is_leader()).await;

    server.with(|server, _| server.inject(Fault::fail(503).method("POST").resource("configmaps")));
    server.with(|server, _| server.hold_watches(&MAPS)).unwrap();
    fenced.create(&post, &widget).await?;
    until("the child is created", || running.counts().requeued > 0).await;
    let done = running.counts().done;
    running.enqueue(Key::new("default", "absent"));
    until("a later key has run", || running.counts().done > done).await;
    server.with(|server, _| server.release_watches());
    until("the child is cached", || !maps.lister().is_empty() && running.is_idle()).await;
    let (child, parent) = (maps.lister().list()[0].clone(), widgets.lister().get(&Key::new("default", "a")).unwrap());
    assert_eq!(
        (server.with(|server, _| server.count(&MAPS)), json!(*child.to_arc())["data"].clone()),
        (1, json!({"size": "3"}))
    );
    let (found, expected) =
        (&child.metadata().owner_references[0], informer_tokio::objects::controller_reference(&parent)?);
    assert_eq!([&found.api_version, &found.kind, &found.uid], [&expected.api_version, &expected.kind, &expected.uid]);
    assert_eq!(child.api_version_and_kind(), ("v1".into(), "ConfigMap".into()));

    Api::<ConfigMap>::default_namespaced(user.clone()).delete(child.key().name(), &DeleteParams::default()).await?;
    until("`owns` restores it", || maps.lister().list().iter().any(|map| map.key() != child.key())).await;
    Api::<Widget>::default_namespaced(user).delete("a", &DeleteParams::default()).await?;
    until("the cleanup", || widgets.lister().is_empty() && maps.lister().is_empty()).await;
    assert_eq!(running.counts().panics, 0);
    handle.stop();
    run.await??;
    Ok(())
}
