//! A server that stands in for a new cluster, for `informer serve` and the test kit.

use super::Server;
use super::write::new_uid;
use crate::config::Config;
use crate::kinds;
use crate::object::Draft;
use informer_core::Resource;
use informer_core::rng::Rng;
use serde_json::json;
use std::sync::Arc;
use std::time::SystemTime;

/// The namespaces that kube-apiserver creates.
const NAMESPACES: [&str; 4] = ["default", "kube-node-lease", "kube-public", "kube-system"];

impl Server {
    pub(crate) fn new_cluster(config: Config) -> Self {
        let mut server = Server::new(Config { wall_clock: system_seconds(), ..config });
        server.follows_system_clock = true;
        server.register_common();
        let at = server.table_of(&Resource::cluster("", "v1", "namespaces", "Namespace")).expect("it is built in");
        let now = server.now_text();
        let mut rng = Rng::derive(server.config.seed, "namespaces");
        let table = &mut server.tables[at];
        let namespaces = NAMESPACES.map(|name| {
            let mut namespace = json!({"metadata": {"name": name, "uid": new_uid(&mut rng), "creationTimestamp": now}});
            namespace["status"] = kinds::status::initial("core.Namespace", &namespace, &now);
            kinds::complete_namespace(&mut namespace, None);
            let text = namespace.to_string();
            // They exist from the first version on, so that they do not shift the versions of later writes.
            Arc::new(Draft::read(&text).expect("it is an object").finish(&table.shape, server.version))
        });
        table.load(namespaces);
        server
    }

    pub(crate) fn new_test_cluster(config: Config) -> Self {
        let mut server = Server::new_cluster(config);
        server.enable_garbage_collection();
        server.enable_namespace_lifecycle();
        server.checks_templates = true;
        server
    }
}

pub(super) fn system_seconds() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |elapsed| elapsed.as_secs())
}
