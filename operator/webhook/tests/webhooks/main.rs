//! The example `queues`: without IO, as a process, and on a real API server. The real node's tests are in `../node`.
#![cfg(unix)]

mod edits;
mod functions;
mod helm;
mod losses;
mod manifests;
mod monitoring;
mod nulls;
mod numbers;
mod options;
mod patches;
mod process;
#[path = "../../examples/queues.rs"]
#[allow(dead_code, reason = "its main")]
mod queues;
mod real;
mod reapplied;
mod scale;
#[path = "../node/site.rs"]
#[allow(dead_code, reason = "what only the node needs")]
mod site;
mod stacks;
mod startup;
mod stored;
mod survival;
mod tls;

use informer_core::rng::Rng;
use informer_testkit::Cluster;
use informer_tokio::prelude::*;
use serde_json::{Value, json};
use std::process::{Command, Output};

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

/// The seeds of a test that generates its inputs. `INFORMER_SEEDS` multiplies their number.
fn seeds(default: u64) -> std::ops::Range<u64> {
    0..default * std::env::var("INFORMER_SEEDS").map_or(1, |factor| factor.parse().unwrap())
}

fn pick<T: Clone>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.below(choices.len() as u64) as usize].clone()
}

/// Runs kubectl with the words of `line`, and returns its warnings or its error.
fn kubectl(cluster: &Cluster, line: &str, input: &str) -> Result<String, String> {
    let output = run_kubectl(cluster, line, input);
    let stderr = String::from_utf8(output.stderr).unwrap();
    if output.status.success() { Ok(stderr) } else { Err(stderr) }
}

fn run_kubectl(cluster: &Cluster, line: &str, input: &str) -> Output {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("input"), input).unwrap();
    let mut command = Command::new("kubectl");
    command
        .args(line.split(' '))
        .arg("--cache-dir")
        .arg(folder.path())
        .arg("--kubeconfig")
        .arg(cluster.kubeconfig().unwrap());
    command.stdin(std::fs::File::open(folder.path().join("input")).unwrap()).output().unwrap()
}

fn create_with_kubectl(cluster: &Cluster, object: &Value) -> Result<String, String> {
    kubectl(cluster, "create --validate=false -f -", &object.to_string())
}

/// `cargo test` builds the examples, unless it is given `--test`. Arguments may follow the name.
fn example(line: &str) -> Command {
    let mut words = line.split(' ');
    let name = words.next().unwrap();
    let mut command = Command::new(test_support::profile_folder().join("examples").join(name));
    command.args(words);
    command
}
