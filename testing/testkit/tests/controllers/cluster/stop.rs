//! Stopping an operator on a runtime with one thread.

use crate::types::ConfigMap;
use informer_testkit::Cluster;
use informer_tokio::prelude::*;
use std::time::Duration;

#[tokio::test]
async fn stop_async_releases_the_lease_and_stop_names_it() {
    let operator = Operator::new("notes", "1").controller(|maps: Controller<ConfigMap>| {
        maps.reconcile(|_, _| async { Ok(End::complete()) }).without_status()
    });
    let cluster = Cluster::simulated().unwrap();
    let is_held =
        || cluster.list("leases").unwrap()[0]["spec"]["holderIdentity"].as_str().is_some_and(|it| !it.is_empty());
    let running = cluster.run(&operator).unwrap();
    cluster.idle(running.factory()).await.unwrap();
    assert!(is_held());
    running.stop_async().await.unwrap();
    assert!(!is_held());

    let error = cluster.clone().timeout(Duration::ZERO).run(&operator).unwrap().stop().unwrap_err();
    assert!(error.to_string().contains("stop_async().await"), "{error}");
}
