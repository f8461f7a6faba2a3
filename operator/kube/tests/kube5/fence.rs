//! Which requests the layer refuses, retries and measures.

use crate::support::{Simulator, map};
use http::{Request, Response};
use informer_kube::FenceLayer;
use informer_runtime::client::api::{RequestReport, RequestScope, with_scope};
use informer_sim::Fault;
use informer_tokio::prometheus_client::{encoding::text::encode, registry::Registry};
use informer_tokio::{Client, LeaderElection, Manager, ManagerOptions};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::client::Body;
use kube::client::retry::RetryPolicy;
use serde_json::json;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::task::{Context, Poll};
use test_support::asynchronous::eventually;
use tower::retry::RetryLayer;
use tower::{BoxError, Layer, ServiceExt, service_fn};

#[track_caller]
fn refusal<T: std::fmt::Debug>(result: kube::Result<T>) -> informer_tokio::Error {
    let Err(kube::Error::Service(error)) = result else { panic!("not refused: {result:?}") };
    assert!(error.to_string().contains("does not hold the Lease"), "{error}");
    *error.downcast().unwrap()
}

/// A client, and the switch that closes its fence.
fn with_fence(client: &Client) -> (Client, Arc<AtomicBool>) {
    let closed = Arc::new(AtomicBool::new(false));
    let fence = Arc::clone(&closed);
    (client.with_write_fence(Arc::new(move || !fence.load(SeqCst))), closed)
}

#[tokio::test]
async fn writes_are_sent_only_while_the_manager_leads() {
    let server = Simulator::start();
    let options = ManagerOptions::new().handle_signals(false).leader_election(LeaderElection::new("lock"));
    let manager = Manager::new(server.client(), options).unwrap();
    let (maps, handle, post) = (server.maps(manager.factory().client()), manager.handle(), PostParams::default());
    assert!(refusal(maps.create(&post, &map("a")).await).is_not_sent());

    let run = tokio::spawn(manager.run());
    eventually("the election", || handle.is_leader()).await;
    let created = maps.create(&post, &map("a")).await.unwrap();
    handle.stop();
    run.await.unwrap().unwrap();

    let (patch, delete) = (Patch::Merge(json!({"data": {"a": "b"}})), DeleteParams::default());
    refusal(maps.replace("a", &post, &created).await);
    refusal(maps.patch("a", &PatchParams::default(), &patch).await);
    refusal(maps.delete("a", &delete).await);
    refusal(maps.delete_collection(&delete, &ListParams::default()).await);
    assert_eq!(maps.list(&ListParams::default()).await.unwrap().items.len(), 1);
    assert_eq!((maps.get("a").await.unwrap(), server.with(|server| server.client_writes())), (created, 1));
}

#[tokio::test]
async fn write_obeys_the_reconcile_of_its_caller() {
    struct Cancelled;
    impl RequestScope for Cancelled {
        fn may_write(&self) -> bool {
            false
        }
        fn report(&self, _: &RequestReport) {}
    }
    let server = Simulator::start();
    let (maps, scope) = (server.maps(&server.client()), Arc::new(Cancelled) as Arc<dyn RequestScope>);
    let mut create = pin!(async { maps.create(&PostParams::default(), &map("a")).await });
    assert!(refusal(poll_fn(|cx| with_scope(&scope, || create.as_mut().poll(cx))).await).is_not_sent());
    assert!(maps.get_opt("a").await.unwrap().is_none());
}

#[tokio::test]
async fn retries_follow_the_config_and_each_is_measured() {
    let server = Simulator::start();
    let manager = Manager::new(server.client(), ManagerOptions::new().handle_signals(false)).unwrap();
    let (fences, post) = (manager.factory().client(), PostParams::default());
    server.with(|server| server.inject(Fault::fail(503).times(2)));
    server.maps(fences).create(&post, &map("a")).await.unwrap();

    let mut config = server.kube_config();
    config.default_retry = false;
    let maps = kube::Api::default_namespaced(informer_kube::kube5::client(fences, config).unwrap());
    server.with(|server| server.inject(Fault::fail(504)));
    assert!(matches!(maps.create(&post, &map("b")).await, Err(kube::Error::Api(status)) if status.code == 504));
    maps.get("a").await.unwrap();
    Simulator::start().maps(fences).create(&post, &map("in-another-cluster")).await.unwrap();

    let (mut registry, mut text) = (Registry::default(), String::new());
    manager.handle().register_metrics(&mut registry);
    encode(&mut text, &registry).unwrap();
    let series = text.lines().filter(|line| line.starts_with("rest_client_requests_total"));
    let mut series: Vec<_> = series.map(|line| line.split_once("code=").unwrap().1.replace(['"', '}'], "")).collect();
    series.sort();
    assert_eq!(series, ["200,method=GET 1", "201,method=POST 1", "503,method=POST 2", "504,method=POST 1"]);
}

#[tokio::test]
async fn retry_above_the_layer_is_fenced() {
    let server = Simulator::start();
    let (client, closed) = with_fence(&server.client());
    let maps = server.maps(&client.with_request_hook(Arc::new(move |_| closed.store(true, SeqCst))));
    server.with(|server| server.inject(Fault::fail(503)));
    refusal(maps.create(&PostParams::default(), &map("a")).await);
    assert_eq!(server.with(|server| (server.pending_faults(), server.client_writes())), (0, 0));
}

#[tokio::test]
async fn retry_below_the_layer_is_fenced() {
    let server = Simulator::start();
    let ((client, closed), attempts) = (with_fence(&server.client()), Arc::new(AtomicUsize::new(0)));
    let count = Arc::clone(&attempts);
    let overloaded = service_fn(move |_: Request<Body>| {
        count.fetch_add(1, SeqCst);
        let closed = Arc::clone(&closed);
        async move {
            closed.store(true, SeqCst);
            Ok::<_, BoxError>(Response::builder().status(503).body(Body::empty())?)
        }
    });
    let retrying = RetryLayer::new(RetryPolicy::server_retry()).layer(overloaded);
    let service = FenceLayer::new(&client, &server.kube_config().cluster_url).layer(retrying);
    let maps = kube::Api::default_namespaced(kube::Client::new(service, "default"));
    assert!(refusal(maps.create(&PostParams::default(), &map("a")).await).is_outcome_unknown());
    assert_eq!(attempts.load(SeqCst), 1);
}

struct Endless;

impl http_body::Body for Endless {
    type Data = bytes::Bytes;
    type Error = BoxError;

    fn poll_frame(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<http_body::Frame<Self::Data>, BoxError>>> {
        panic!("the layer read a stream")
    }
}

#[tokio::test]
async fn reads_upgrades_and_reviews_pass_a_closed_fence_unbuffered() {
    let server = Simulator::start();
    let (client, closed) = with_fence(&server.client());
    closed.store(true, SeqCst);
    let layer = FenceLayer::new(&client, &server.kube_config().cluster_url);
    for (request, passes) in [
        (Request::get("/api/v1/pods?watch=true"), true),
        (Request::get("/api/v1/namespaces/web/pods/a/log?follow=true"), true),
        (Request::post("/api/v1/namespaces/web/pods/a/exec").header("upgrade", "websocket"), true),
        (Request::post("/apis/authorization.k8s.io/v1/subjectaccessreviews"), true),
        (Request::post("/apis/rbac.authorization.k8s.io/v1/clusterroles"), false),
        (Request::post("/api/v1/namespaces/web/pods/a/proxy/reload"), false),
        (Request::delete("/api/v1/namespaces/web/pods/a?dryRun=All"), false),
        (Request::put("/debug/flags/v"), false),
    ] {
        let inner = service_fn(|_| async { Ok::<_, BoxError>(Response::builder().extension(7).body(Endless)?) });
        let request = request.body(()).unwrap();
        let (uri, response) = (request.uri().clone(), layer.layer(inner).oneshot(request).await);
        assert_eq!(
            response.ok().map(|response| response.extensions().get().copied()),
            passes.then_some(Some(7)),
            "{uri}"
        );
    }
}
