//! Reconciles on the blocking adapter's worker threads.

use informer_blocking as adapter;

#[test]
fn retry_after_limits_twenty_keys_to_one_request_per_worker() {
    use crate::support::{ConfigMap, Reply, Script, client_of, eventually};
    use adapter::prelude::*;

    let response =
        "HTTP/1.1 429 Too Many Requests\r\nretry-after: 60\r\nconnection: close\r\ncontent-length: 4\r\n\r\nbusy";
    let server = Script::start(move |_| Reply::Raw(response.into()));
    let api = client_of(&server.url()).api::<ConfigMap>();
    let factory = Factory::offline();
    let (informer, feeder) = factory.fed(adapter::sources::FedSpec::<ConfigMap>::new()).unwrap();
    feeder.list([], adapter::objects::Version::new("1")).unwrap();
    let running = Controller::new(informer).start(move |key, _| {
        api.merge_patch(&key, &serde_json::json!({}))?;
        Ok(Outcome::done())
    });
    factory.start();
    (0..20).for_each(|number| running.enqueue(Key::new("ns", &number.to_string())));
    eventually("a request from each worker", || server.requests().len() >= 4);
    std::thread::sleep(Duration::from_millis(200));
    assert_eq!((server.requests().len(), running.counts().reconciles), (4, 4));
    factory.abort();
}
