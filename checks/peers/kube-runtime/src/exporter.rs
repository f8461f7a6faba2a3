//! Two sides of `checks/peers/run exporter`. Usage: `kube-runtime-exporter cache|discard`.
//!
//! `cache` is the example `exporter` on kube-runtime, with the same small structs. `discard` is the floor: it receives the
//! Pods as protobuf, and parses nothing.

#[path = "exporter_http.rs"]
mod http;
#[path = "../../../../examples/exporter/usage.rs"]
mod usage;

use futures_util::{AsyncBufReadExt, StreamExt};
use informer_core::wire::parse_quantity;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ObjectMeta, WatchParams};
use kube::runtime::reflector::Store;
use kube::runtime::{WatchStreamExt, reflector, watcher};
use kube::{Api, Client};
use serde::{Deserialize, Deserializer};
use std::collections::BTreeMap;
use std::sync::mpsc::{Sender, channel};

const ADDRESS: &str = "127.0.0.1:0";

#[derive(Clone, Debug, Deserialize)]
#[serde(from = "Fields")]
struct PodUsage {
    metadata: ObjectMeta,
    usage: usage::PodUsage,
}

impl From<Fields> for PodUsage {
    fn from(Fields { metadata, spec, status }: Fields) -> Self {
        PodUsage { metadata, usage: usage::PodFields { spec, status }.into() }
    }
}

#[derive(Deserialize)]
struct Fields {
    #[serde(deserialize_with = "identity")]
    metadata: ObjectMeta,
    spec: usage::Spec,
    status: usage::Status,
}

/// Reads only the metadata that a reflector needs.
fn identity<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ObjectMeta, D::Error> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Identity {
        name: Option<String>,
        namespace: Option<String>,
        resource_version: Option<String>,
    }
    let Identity { name, namespace, resource_version } = Identity::deserialize(deserializer)?;
    Ok(ObjectMeta { name, namespace, resource_version, ..ObjectMeta::default() })
}

impl k8s_openapi::Resource for PodUsage {
    const API_VERSION: &str = Pod::API_VERSION;
    const GROUP: &str = Pod::GROUP;
    const KIND: &str = Pod::KIND;
    const VERSION: &str = Pod::VERSION;
    const URL_PATH_SEGMENT: &str = Pod::URL_PATH_SEGMENT;
    type Scope = NamespaceResourceScope;
}

impl k8s_openapi::Metadata for PodUsage {
    type Ty = ObjectMeta;

    fn metadata(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn metadata_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let runtime = tokio::runtime::Runtime::new()?;
    let client = runtime.block_on(peer_kube_runtime::cluster::connect());
    match std::env::args().nth(1).as_deref() {
        Some("cache") => {
            let (pods, writer) = reflector::store();
            let events = watcher(Api::all(client), watcher::Config::default()).default_backoff();
            runtime.spawn(reflector(writer, events).for_each(|_| async {}));
            runtime.block_on(pods.wait_until_ready())?;
            Ok(http::serve(ADDRESS, || page(&pods))?)
        }
        Some("discard") => {
            let (sender, synced) = channel();
            runtime.spawn(discard(client, sender));
            synced.recv()?;
            Ok(http::serve(ADDRESS, String::new)?)
        }
        _ => Err("usage: kube-runtime-exporter cache|discard".into()),
    }
}

/// kube's store has no indexes, so each scrape groups the Pods.
fn page(pods: &Store<PodUsage>) -> String {
    let mut groups = BTreeMap::<(&str, String), usage::Totals>::new();
    for pod in pods.state() {
        for (label, name) in [("namespace", &pod.metadata.namespace), ("node", &pod.usage.node)] {
            if let Some(name) = name {
                groups.entry((label, name.clone())).or_default().add(&pod.usage);
            }
        }
    }
    let mut page = String::new();
    for ((label, name), totals) in groups {
        for (phase, count) in totals.phases {
            page += &format!("{label}_pods{{{label}={name:?},phase=\"{phase:?}\"}} {count}\n");
        }
        page += &format!("{label}_container_restarts{{{label}={name:?}}} {}\n", totals.restarts);
        page += &format!("{label}_requested_cpu_cores{{{label}={name:?}}} {}\n", totals.millicores as f64 / 1000.0);
        page += &format!("{label}_requested_memory_bytes{{{label}={name:?}}} {}\n", totals.bytes);
    }
    page + "# EOF\n"
}

async fn discard(client: Client, synced: Sender<()>) {
    /// The annotation of the bookmark that ends a streaming list. Nothing follows it until the runner updates a Pod.
    const END: &[u8] = b"k8s.io/initial-events-end";
    const BOOKMARK_BYTES: usize = 256;

    let pods = kube::core::Request::new("/api/v1/pods");
    let mut request = pods.watch(&WatchParams::streaming_lists(), "").expect("a request");
    request.headers_mut().insert("accept", "application/vnd.kubernetes.protobuf".parse().expect("a header"));
    let mut body = Box::pin(client.request_stream(request).await.expect("a watch"));
    let mut tail = Vec::new();
    let mut is_synced = false;
    while let chunk @ [_, ..] = body.fill_buf().await.expect("an open watch") {
        let length = chunk.len();
        if !is_synced {
            tail.extend_from_slice(&chunk[length.saturating_sub(BOOKMARK_BYTES)..]);
            tail.drain(..tail.len().saturating_sub(BOOKMARK_BYTES));
            is_synced = tail.windows(END.len()).any(|window| window == END);
            if is_synced {
                synced.send(()).expect("main waits");
            }
        }
        body.consume_unpin(length);
    }
    eprintln!("the server has ended the watch, so the floor would miss events");
    std::process::exit(1);
}
