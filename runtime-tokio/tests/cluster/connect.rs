//! Runs the shared tests of proxies, impersonation and exec plugins.

#[path = "../../../runtime/tests/adapters/connect.rs"]
mod shared;

use crate::support::ConfigMap;
use informer_tokio::{Client, Config, Error};
use std::time::Duration;

fn writer(config: Config, timeout: Duration) -> impl Fn(&str) -> Result<ConfigMap, Error> {
    let client = Client::connect(config).unwrap().timeout(timeout);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    move |value| runtime.block_on(client.api::<ConfigMap>().create("web", &ConfigMap::new("a", value)))
}
