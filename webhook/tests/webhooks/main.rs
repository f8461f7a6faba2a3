//! The example `queues`: without IO, as a process, and on a real API server. The real node's test is in `conformance`.
#![cfg(unix)]

mod functions;
mod manifests;
mod process;
#[path = "../../examples/queues.rs"]
#[allow(dead_code, reason = "its main")]
mod queues;
mod real;

use informer_tokio::prelude::*;
use serde_json::{Value, json};
use std::process::Command;

/// Some of the example's kind.
#[derive(serde::Deserialize, serde::Serialize)]
struct Queue {
    metadata: LossyObjectMeta,
    spec: Spec,
}
impl_object!(Queue, Resource::namespaced("example.com", "v1", "queues", "Queue"), LossyObjectMeta);

#[derive(serde::Deserialize, serde::Serialize)]
struct Spec {
    topic: String,
}

fn queue(version: &str, spec: Value) -> Value {
    json!({"apiVersion": format!("example.com/{version}"), "kind": "Queue", "metadata": {"name": "a"}, "spec": spec})
}

fn pod(inject: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": inject, "labels": {"example.com/inject": inject}},
        "spec": {"containers": [{"name": "main", "image": "web"}]},
    })
}

/// `cargo test` builds the examples, unless it is given `--test`.
fn example(name: &str) -> Command {
    Command::new(std::env::current_exe().unwrap().ancestors().nth(2).unwrap().join("examples").join(name))
}
