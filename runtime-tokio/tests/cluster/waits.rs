//! Waits with very long timeouts.

use informer_tokio::{Controller, DynamicObject, Factory, FedSpec, Obj, Object, Outcome, Resource, Seen, Version};
use std::time::Duration;

#[tokio::test]
async fn the_longest_span_that_there_is_is_a_wait_that_ends_with_what_it_waits_for() {
    let factory = Factory::offline();
    let pods: Resource = "pods".parse().unwrap();
    let (informer, feeder) = factory.fed(FedSpec::<DynamicObject>::of(pods.clone())).unwrap();
    let running = Controller::new(informer.clone()).start(|_, _| async { Ok(Outcome::done()) });
    factory.start();
    let pod = br#"{"metadata": {"namespace": "web", "name": "a", "uid": "u", "resourceVersion": "1"}}"#;
    let pod = Obj::of(DynamicObject::decode(pod, &pods).unwrap()).unwrap();
    let (key, version) = (pod.key().to_key(), Version::new("1"));
    let feeds = async {
        tokio::task::yield_now().await; // all wait by then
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
