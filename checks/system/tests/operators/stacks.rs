//! The library's threads have room for deeply nested objects. An overflow aborts the process, so each test has its own.
#![cfg(target_pointer_width = "64")]

use informer_testkit::Cluster;
use informer_tokio::FactoryOptions;
use informer_tokio::prelude::*;
use serde::{Deserialize, Deserializer};
use serde_json::json;
use std::hint::black_box;
use std::process::Command;
use std::{env, thread};
use test_support::eventually;

/// Set in the child process.
const IS_CHILD: &str = "INFORMER_STACK_TEST";

#[derive(Deserialize)]
struct Tree {
    metadata: Metadata,
    #[serde(deserialize_with = "use_stack_of_depth")]
    depth: usize,
    #[serde(skip, default = "is_on_decode_thread")]
    is_from_decode_thread: bool,
}

impl_object!(Tree, Resource::namespaced("", "v1", "configmaps", "ConfigMap"));

fn is_on_decode_thread() -> bool {
    thread::current().name() == Some("informer-decode")
}

/// Stands for a recursive type, whose own use of the stack would depend on the compiler.
fn use_stack_of_depth<'de, D: Deserializer<'de>>(deserializer: D) -> Result<usize, D::Error> {
    usize::deserialize(deserializer).inspect(|depth| descend(*depth))
}

/// Each level takes 64 KiB.
fn descend(levels: usize) {
    let mut frame = [0_u8; 64 << 10];
    if levels > 0 {
        descend(levels - 1);
    }
    black_box(&mut frame);
}

fn in_own_process(min_stack: usize, test: impl FnOnce()) {
    if env::var_os(IS_CHILD).is_some() {
        return test();
    }
    let mut command = Command::new(env::current_exe().unwrap());
    command.args(["--exact", thread::current().name().unwrap()]);
    let output = command.env(IS_CHILD, "1").env("RUST_MIN_STACK", min_stack.to_string()).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
}

/// Any two of its 32 objects are enough for the decode threads.
fn cluster_with_trees(depth: usize) -> Cluster {
    let cluster = Cluster::simulated().unwrap();
    for number in 0..32 {
        let metadata = json!({"name": format!("t{number}"), "namespace": "web"});
        let tree = json!({"metadata": metadata, "depth": depth, "data": {"padding": "x".repeat(8 << 10)}});
        cluster.server(|server| server.put(&Tree::resource(), &tree.to_string())).unwrap();
    }
    cluster
}

fn decode_threads(count: usize) -> FactoryOptions {
    let mut options = FactoryOptions::default();
    options.decode_threads = Some(count);
    options
}

fn check_tokio(depth: usize) {
    let cluster = cluster_with_trees(depth);
    let runtime = tokio::runtime::Builder::new_multi_thread().thread_stack_size(64 << 20).enable_all().build().unwrap();
    let _entered = runtime.enter();
    let factory = Factory::with_options(Client::connect(cluster.config()).unwrap(), decode_threads(2));
    let trees = factory.informer::<Tree>().lister();
    factory.start();
    eventually("the list", || trees.get(&Key::new("web", "t31")).is_some_and(|tree| tree.depth == depth));
    // The driver has room too, and decodes a batch of one object itself.
    assert!(trees.list().iter().any(|tree| tree.is_from_decode_thread));
}

#[test]
fn decode_threads_have_more_than_the_default_stack() {
    in_own_process(2 << 20, || check_tokio(200));
}

#[test]
fn decode_threads_obey_a_larger_rust_min_stack() {
    in_own_process(32 << 20, || check_tokio(400));
}

#[test]
fn blocking_driver_has_more_than_the_default_stack() {
    in_own_process(2 << 20, || {
        let cluster = cluster_with_trees(200);
        let client = informer_blocking::Client::connect(cluster.config()).unwrap();
        let factory = informer_blocking::Factory::with_options(client, decode_threads(0));
        let trees = factory.informer::<Tree>().lister();
        factory.start();
        eventually("the list", || trees.get(&Key::new("web", "t31")).is_some_and(|tree| tree.depth == 200));
    });
}
