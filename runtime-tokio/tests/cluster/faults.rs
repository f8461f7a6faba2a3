//! Truncated lists and rejected tokens.

use crate::shared::faults::serve_with_token;
use crate::support::*;
use informer_runtime::client::config::TokenCell;
use informer_runtime::informers::factory::FactoryOptions as Options;
use informer_tokio::core::reflector::ListStrategy;
use informer_tokio::monitoring::Observed;
use informer_tokio::{Client, Config, Factory, InformerSpec};
use std::sync::Arc;

const LIST: &str = r#"{"kind":"ConfigMapList","apiVersion":"v1","metadata":{"resourceVersion":"5"},"items":[{"metadata":
    {"name":"a","namespace":"web","uid":"u","resourceVersion":"4"},"data":{"v":"1"}}]}"#;

#[tokio::test]
async fn truncated_list_body_is_a_failure() {
    let addr = scripted(|number, mut peer| async move {
        let Some(request) = peer.request().await else { return };
        match number {
            // The JSON is complete, but the body is shorter than its content-length.
            0 => peer.write(&format!("HTTP/1.1 200 OK\r\ncontent-length: 5000\r\n\r\n{LIST}")).await,
            1 => peer.write("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n4\r\n{\"ki\r\n").await,
            _ if request.contains("watch=true") => {
                peer.write("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n").await;
                peer.request().await;
            }
            _ => peer.respond("200 OK", LIST).await,
        }
    })
    .await;
    let failures = Log::default();
    let log = failures.clone();
    let observer = move |observed: &Observed<'_>| log.add(format!("{observed:?}"));
    let factory = Factory::with_options(client_of(&format!("http://{addr}")), Options::observed(Arc::new(observer)));
    let maps = factory.informer_with(InformerSpec::<ConfigMap>::new().strategy(ListStrategy::Paged));
    factory.start();
    factory.synced(LONG).await.unwrap();
    assert_eq!(maps.lister().len(), 1);
    let failed = failures.lines().iter().filter(|line| line.contains("Failure(")).count();
    assert_eq!(failed, 2, "{failures:?}");
    factory.stop(STOP).await.unwrap();
}

#[tokio::test]
async fn replaced_token_lets_the_informer_sync() {
    let served = serve_with_token();
    let cell = TokenCell::new("wrong");
    let config = Config::from_url(&served.url()).unwrap().with_token_source(cell.clone());
    let client = Client::connect(config).unwrap();
    let factory = Factory::new(client.clone());
    let maps = factory.informer::<ConfigMap>();
    factory.start();
    eventually("a refusal", || maps.last_failure().is_some()).await;
    cell.set("right");
    factory.synced(LONG).await.unwrap();
    client.api::<ConfigMap>().create("web", &ConfigMap::new("a", "1")).await.unwrap();
    eventually("the watch delivers the object", || maps.lister().len() == 1).await;
    factory.stop(STOP).await.unwrap();
}
