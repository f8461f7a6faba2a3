//! Servers, clients and waits for the tests of every adapter.

mod fixtures;
mod network;
mod script;
pub(crate) mod source;
pub(crate) mod tls;
mod warnings;

pub(crate) use fixtures::*;
pub(crate) use network::*;
pub(crate) use script::*;
pub(crate) use test_support::{Acceptor, Relay, TIMEOUT as LONG, eventually, listen};
pub(crate) use warnings::warnings_with;

use super::adapter::caching::{ListStrategy, Tuning};
use super::adapter::{Client, Config, Factory, FactoryOptions, InformerSpec, Key, Notification, Object};
use informer_sim::{Config as SimConfig, Fill, Options, Served, Server};
use std::time::Duration;

/// How long a stop may take if no user code runs.
pub(crate) const STOP: Duration = Duration::from_secs(2);

/// Starts a server with the common resources and widgets, and creates the objects that `fill` describes.
pub(crate) fn serve_with(config: SimConfig, addr: &str, fill: &[&str]) -> Served {
    let mut server = Server::new(config);
    server.register_common();
    server.register(Widget::resource(), Options { custom: true, status_subresource: true });
    for fill in fill {
        fill.parse::<Fill>().unwrap().apply(&mut server, 7).unwrap();
    }
    test_support::recording::record_requests(&mut server);
    Served::start(server, addr.parse().unwrap()).unwrap()
}

pub(crate) fn serve() -> Served {
    serve_with(SimConfig::default(), "127.0.0.1:0", &[])
}

pub(crate) fn client(served: &Served) -> Client {
    client_of(&served.url())
}

pub(crate) fn client_of(url: &str) -> Client {
    Client::connect(Config::from_url(url).unwrap()).unwrap()
}

/// A kubeconfig whose current context has this cluster and user.
pub(crate) fn kubeconfig_text(cluster: &serde_json::Value, user: &serde_json::Value) -> String {
    let kubeconfig = serde_json::json!({
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": cluster}],
        "users": [{"name": "u", "user": user}],
    });
    kubeconfig.to_string()
}

pub(crate) fn factory(served: &Served) -> Factory {
    Factory::new(client(served))
}

pub(crate) fn factory_of(url: &str) -> Factory {
    Factory::new(client_of(url))
}

/// An informer of ConfigMaps with short backoffs and otherwise default settings.
pub(crate) fn fast_retries() -> InformerSpec<ConfigMap> {
    let mut tuning = Tuning::default();
    tuning.backoff = Duration::from_millis(20);
    tuning.backoff_cap = Duration::from_millis(100);
    tuning.refused_cap = Duration::from_millis(100);
    InformerSpec::new().tuning(tuning)
}

/// Short backoffs. A watch that ends quickly does not count as a failure.
pub(crate) fn tuning() -> Tuning {
    let mut tuning = Tuning::default();
    tuning.backoff = Duration::from_millis(10);
    tuning.backoff_cap = Duration::from_millis(20);
    tuning.refused_cap = Duration::from_millis(100);
    tuning.pace = Duration::from_millis(1);
    tuning.short_watch = Duration::ZERO;
    tuning
}

/// Lists in pages.
pub(crate) fn paged<T: Object>() -> InformerSpec<T> {
    InformerSpec::new().strategy(ListStrategy::Paged).tuning(tuning())
}

/// Writes the ConfigMap `key` with this value, and a label `parity` that is `even` or `odd`.
pub(crate) fn put(served: &Served, key: &str, value: &str) {
    let key: Key = key.parse().unwrap();
    let parity = if value.bytes().last().is_some_and(|byte| byte % 2 == 0) { "even" } else { "odd" };
    let json = serde_json::json!({
        "metadata": {"name": key.name(), "namespace": key.namespace(), "labels": {"parity": parity}},
        "data": {"v": value},
    });
    served.with(|server, _| server.put(&ConfigMap::resource(), &json.to_string()).unwrap());
}

pub(crate) fn delete(served: &Served, key: &str) {
    let gone = served.with(|server, _| server.delete(&ConfigMap::resource(), &key.parse().unwrap()));
    assert!(gone.is_some(), "there is no {key}");
}

impl Log {
    /// Returns a handler that logs each notification as a [`line`].
    pub(crate) fn handler(&self) -> impl FnMut(&Notification<ConfigMap>) + Send + 'static {
        let log = self.clone();
        move |event: &Notification<ConfigMap>| log.add(line(event))
    }

    /// Returns options with an observer that logs each failure.
    pub(crate) fn of_failures(&self) -> FactoryOptions {
        let log = self.clone();
        FactoryOptions::observed(std::sync::Arc::new(move |observed| {
            if observed.is_failure() {
                log.add(observed.to_string());
            }
        }))
    }

    /// Blocks until the log has at least `count` lines, and returns them all.
    #[track_caller]
    pub(crate) fn wait_for(&self, count: usize) -> Vec<String> {
        eventually(&format!("{count} lines, starting from {self:?}"), || self.len() >= count);
        self.lines()
    }
}

/// `+a=1` added, `*a=1` initial, `a=1>2` updated, `-a=2` deleted, `?a=2` deleted unseen.
pub(crate) fn line(event: &Notification<ConfigMap>) -> String {
    let key = event.key();
    match event {
        Notification::Added { object, initial: true, .. } => format!("*{key}={}", object.text()),
        Notification::Added { object, .. } => format!("+{key}={}", object.text()),
        Notification::Updated { old, new, .. } => format!("{key}={}>{}", old.text(), new.text()),
        Notification::Deleted { object, final_state_known: true, .. } => format!("-{key}={}", object.text()),
        Notification::Deleted { object, .. } => format!("?{key}={}", object.text()),
        _ => unreachable!("unknown kind of notification"),
    }
}
