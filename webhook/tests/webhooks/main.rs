//! The example `queues`: without IO, as a process, and on a real API server. The real node's tests are in `../node`.
#![cfg(unix)]

mod functions;
mod helm;
mod manifests;
mod monitoring;
mod numbers;
mod options;
mod patches;
mod process;
#[path = "../../examples/queues.rs"]
#[allow(dead_code, reason = "its main")]
mod queues;
mod real;
#[path = "../node/site.rs"]
#[allow(dead_code, reason = "what only the node needs")]
mod site;
mod stacks;
mod startup;
mod stored;
mod tls;

use informer_tokio::prelude::*;
use serde_json::{Value, json};
use std::process::Command;

const FIRST_RELEASE: &str = "queues_releases --release 1";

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

/// `cargo test` builds the examples, unless it is given `--test`. Arguments may follow the name.
fn example(line: &str) -> Command {
    let mut words = line.split(' ');
    let name = words.next().unwrap();
    let mut command =
        Command::new(std::env::current_exe().unwrap().ancestors().nth(2).unwrap().join("examples").join(name));
    command.args(words);
    command
}
