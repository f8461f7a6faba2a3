//! Runs the shared tests of proxies, impersonation and exec plugins.

#[path = "../../../runtime/tests/adapters/connect.rs"]
mod shared;

use crate::support::ConfigMap;
use informer_blocking::{Client, Config, Error};
use std::time::Duration;

fn writer(config: Config, timeout: Duration) -> impl Fn(&str) -> Result<ConfigMap, Error> {
    let client = Client::connect(config).unwrap().timeout(timeout);
    move |value| client.api::<ConfigMap>().create("web", &ConfigMap::new("a", value))
}
