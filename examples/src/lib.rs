//! The code that the examples share.
//!
//! - [`reconcile`]: the controller's desired state, as a pure function that every runtime uses.
//! - [`world`]: the simulated cluster. It creates, changes and deletes parents, restarts the server, and checks every
//!   child at the end.
//!
//! `controller_tokio` and `controller_threads` combine the two. `bare_core` runs without an adapter. The shorter examples
//! take only their cluster from here, through [`target`].
#![forbid(unsafe_code)]

pub mod bugs;
pub mod reconcile;
pub mod target;
pub mod world;

// Not a dev-dependency, so that a plain `cargo doc` has its feature `operator`, to whose types its front page links.
use informer_smol as _;

#[cfg(doctest)]
mod manual;
#[cfg(test)]
mod workqueue_tests;

/// Without an observer, failures, recovery and shutdown reach `tracing`. This test has its own process for the subscriber.
///
/// ```standalone_crate
/// use informer_blocking::prelude::*;
/// use informer_testkit::{Cluster, Fault};
/// use std::io::{BufRead, BufReader};
///
/// let (reader, writer) = std::io::pipe().unwrap();
/// tracing_subscriber::fmt().with_ansi(false).with_writer(std::sync::Mutex::new(writer)).init();
/// let (sender, lines) = std::sync::mpsc::channel();
/// std::thread::spawn(move || BufReader::new(reader).lines().for_each(|line| _ = sender.send(line.unwrap())));
/// let mut seen: Vec<String> = Vec::new();
/// let mut expect = |parts: &[&str]| {
///     while !seen.iter().any(|line| parts.iter().all(|part| line.contains(part))) {
///         seen.push(lines.recv_timeout(Duration::from_secs(60)).unwrap_or_else(|_| panic!("no {parts:?} in {seen:#?}")));
///     }
/// };
///
/// let cluster = Cluster::new().unwrap();
/// cluster.apply("{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}").unwrap();
/// cluster.inject(Fault::fail(403).method("GET"));
/// let manager = Manager::new(Client::connect(cluster.config()).unwrap(), ManagerOptions::new()).unwrap();
/// let maps = manager.factory().informer_of::<DynamicObject>("configmaps".parse().unwrap());
/// Controller::new(maps).named("maps").start(|_, _| {
///     tracing::info!("inside");
///     Err(ReconcileError::give_up("broken"))
/// });
/// let handle = manager.handle();
/// let running = std::thread::spawn(|| manager.run());
/// expect(&["code=403", "advice=grant the verb"]);
/// expect(&[r#"reconcile{controller="maps" key="default/a" attempt=1 trigger="configmaps"}"#]);
/// expect(&["WARN", "default/a: attempt 1 failed: broken", r#"controller="maps""#]);
/// expect(&[r#"INFO informer{reads="configmaps"}"#, "recovered"]);
/// handle.stop();
/// expect(&["INFO", "shutting down: stopped on request"]);
/// running.join().unwrap().unwrap();
/// ```
#[cfg(doctest)]
struct TracingByDefault;

/// For the manual's doc tests: runs a controller on the simulator until it is idle. A custom parent gets its CRD.
#[doc(hidden)]
#[macro_export]
macro_rules! start {
    ($declare:ident) => {{
        use informer_tokio::prelude::*;

        async fn start<T: Object + serde::Serialize>(declare: fn(Controller<T>) -> Reconciler<T>) {
            let resource = match T::DYNAMIC {
                true => Resource::namespaced("example.com", "v1", "sites", "Site"),
                false => T::resource(),
            };
            let mut operator = Operator::new("manual", "1");
            if resource.group == "example.com" {
                let schema = serde_json::json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
                operator = operator.crd(serde_json::json!({
                    "apiVersion": "apiextensions.k8s.io/v1",
                    "kind": "CustomResourceDefinition",
                    "metadata": {"name": resource.to_string()},
                    "spec": {
                        "group": resource.group,
                        "scope": "Namespaced",
                        "names": {"plural": resource.plural, "kind": resource.kind},
                        "versions": [{
                            "name": resource.version, "served": true, "storage": true,
                            "subresources": {"status": {}}, "schema": {"openAPIV3Schema": schema},
                        }],
                    },
                }));
            }
            let operator = operator.controller_with(move || InformerSpec::of(resource.clone()), declare);
            let cluster = informer_testkit::Cluster::simulated().unwrap();
            let running = cluster.run(&operator).unwrap();
            cluster.idle(running.factory()).await.unwrap();
            running.stop_async().await.unwrap();
        }
        tokio::runtime::Runtime::new().unwrap().block_on(start($declare));
    }};
}
