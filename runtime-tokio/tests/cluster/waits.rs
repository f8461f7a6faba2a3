//! Async waits: very long timeouts, and blocking waits inside a task.

use crate::support::LONG;
use crate::support::{ConfigMap, Log, eventually, factory, put, serve};
use informer_runtime::informers::informer::ForAdapters;
use informer_tokio::caching::Seen;
use informer_tokio::objects::Version;
use informer_tokio::sources::FedSpec;
use informer_tokio::{Controller, DynamicObject, Error, Factory, Obj, Object, Outcome, Resource};
use std::time::Duration;

#[tokio::test]
async fn waits_accept_duration_max_as_their_timeout() {
    let factory = Factory::offline();
    let pods: Resource = "pods".parse().unwrap();
    let (informer, feeder) = factory.fed(FedSpec::<DynamicObject>::of(pods.clone())).unwrap();
    let running = Controller::new(informer.clone()).start(|_, _| async { Ok(Outcome::done()) });
    factory.start();
    let pod = br#"{"metadata": {"namespace": "web", "name": "a", "uid": "u", "resourceVersion": "1"}}"#;
    let pod = Obj::of(DynamicObject::decode(pod, &pods).unwrap()).unwrap();
    let key = pod.key().to_key();
    let version = Version::new("1");
    let feeds = async {
        tokio::task::yield_now().await; // lets the other futures start waiting
        feeder.list([pod], Version::new("1")).unwrap();
    };
    let (synced, listed, written, ()) = tokio::join!(
        factory.synced(Duration::MAX),
        informer.at_least(&version, Duration::MAX),
        informer.wait_for(&key, &version, Duration::MAX),
        feeds
    );
    synced.unwrap();
    assert_eq!(listed.unwrap().len(), 1);
    assert!(matches!(written.unwrap(), Seen::Present(_)));
    running.stop();
    running.wait(Duration::MAX).await.unwrap();
    informer.stop(Duration::MAX).await.unwrap();
    factory.stop(Duration::MAX).await.unwrap();
}

#[tokio::test]
async fn blocking_version_wait_is_refused_inside_a_task() {
    let factory = Factory::offline();
    let (pods, feeder) = factory.fed(FedSpec::<DynamicObject>::of("pods".parse().unwrap())).unwrap();
    factory.start();
    feeder.list([], Version::new("1")).unwrap();
    factory.synced(LONG).await.unwrap();
    let error = crate::spawn(async move { pods.wait_at_least(&Version::new("1"), LONG) }).await.unwrap_err();
    assert!(matches!(error, Error::WouldDeadlock { .. }), "{error}");
    factory.stop(LONG).await.unwrap();
}

#[tokio::test]
async fn finished_waits_for_the_last_call_of_a_removed_handler() {
    let served = serve();
    put(&served, "web/a", "1");
    let factory = factory(&served);
    let log = Log::default();
    let calls = log.clone();
    let (release, released) = std::sync::mpsc::channel::<()>();
    let registration = factory.informer::<ConfigMap>().handle(move |_| {
        calls.add("called");
        _ = released.recv();
        calls.add("returned");
    });
    factory.start();
    log.until(1).await;
    registration.remove();
    eventually("the handler is closed", || registration.is_closed()).await;

    let mut finished = std::pin::pin!(registration.finished());
    assert!(tokio::time::timeout(std::time::Duration::from_millis(20), &mut finished).await.is_err());
    drop(release);
    finished.await;
    assert_eq!(log.lines(), ["called", "returned"]);
}
