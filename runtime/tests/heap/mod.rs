//! Byte-exact heap measurements, with each test in its own process. The adapters' `tests/heap` share this module.
//!
//! A failing test reports how many bytes leaked, but not from where. Replace `stats_alloc` with `dhat` to find the
//! allocation sites.

use informer_core::queue::Limiter;
use informer_core::reflector::Tuning;
use informer_core::{Key, LossyObjectMeta, Object, Resource, Version};
use informer_sim::{Config, Options, Served, Server};
use serde::{Deserialize, Serialize};
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};
use std::alloc::System;
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::time::Duration;

pub(crate) use test_support::{TIMEOUT as PATIENCE, eventually, listen};

#[global_allocator]
static COUNTED: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// How many cycles after the warm-up must leave the heap unchanged.
const CYCLES: usize = 10;

/// The rounds before the first measurement of [`does_not_grow`].
const WARM_UP_ROUNDS: usize = 16;

/// How many of the last rounds are measured. The smallest value counts.
const SAMPLES: usize = 8;

/// How many further measurements may show growth before the test fails.
const TRIES: usize = 6;

/// The live allocations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Heap {
    pub(crate) bytes: usize,
    pub(crate) blocks: usize,
}

impl Heap {
    pub(crate) fn now() -> Heap {
        let stats = COUNTED.stats();
        Heap {
            bytes: stats.bytes_allocated.wrapping_sub(stats.bytes_deallocated),
            blocks: stats.allocations.wrapping_sub(stats.deallocations),
        }
    }
}

/// See [`alone`].
pub(crate) const TEAR: &str = "tear";

/// The threads of the test harness, counted before a test starts its own. Even a joined thread is still counted for a moment.
static HARNESS_THREADS: OnceLock<usize> = OnceLock::new();

/// The number of threads in this process. A thread that is no longer counted has freed all its memory.
pub(crate) fn threads() -> usize {
    // A listing of `/proc/self/task` can miss running threads while another one exits.
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    status.lines().find_map(|line| line.strip_prefix("Threads:")).unwrap().trim().parse().unwrap()
}

pub(crate) fn descriptors() -> usize {
    std::fs::read_dir("/proc/self/fd").unwrap().count()
}

/// Reruns the calling test in its own process, and passes `body` the server's URL. The server stays in the parent
/// process, so its memory is not counted. When an object named [`TEAR`] is created, the server deletes it and resets
/// all watches.
pub(crate) fn alone(body: impl FnOnce(&str)) {
    const SERVER: &str = "INFORMER_HEAP_SERVER";
    if let Ok(url) = std::env::var(SERVER) {
        HARNESS_THREADS.set(threads()).unwrap();
        return body(&url);
    }
    let current = std::thread::current();
    let test = current.name().expect("a test runs on a thread of its name");
    // Start high, so that versions keep their number of digits.
    let mut server = Server::new(Config { first_version: 1_000_000, ..Config::default() });
    server.register_common();
    server.register(Widget::resource(), Options { custom: true, status_subresource: false });
    let served = Served::start(server, "127.0.0.1:0".parse().unwrap()).unwrap();
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", test, "--nocapture", "--test-threads", "1"])
        .env(SERVER, served.url())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    while child.try_wait().unwrap().is_none() {
        served.with(|server, _| {
            if server.delete(&Widget::resource(), &Key::new("ns", TEAR)).is_some() {
                server.drop_watches();
            }
        });
        std::thread::sleep(Duration::from_millis(1));
    }
    let child = child.wait_with_output().unwrap();
    let text = String::from_utf8_lossy(&child.stdout) + String::from_utf8_lossy(&child.stderr);
    assert!(child.status.success() && text.contains("1 passed"), "{text}");
}

/// Asserts that, after a warm-up, repeating `cycle` changes neither the heap nor the number of threads and descriptors.
pub(crate) fn leaves_nothing(mut cycle: impl FnMut()) {
    let alone = *HARNESS_THREADS.get().expect("the test runs alone");
    let mut after = || {
        cycle();
        eventually("its threads are gone", || threads() == alone);
        (Heap::now(), descriptors())
    };
    // Warm up one-time allocations: statics, and those that the test harness's main thread makes before it sleeps.
    let mut harness = String::new();
    while std::mem::replace(&mut harness, main_thread()) != harness || !harness.contains("sleeping") {
        (0..3).for_each(|_| _ = after());
    }
    drop(harness);
    let before = after();
    for n in 1..=CYCLES {
        let now = after();
        assert_eq!(now, before, "after {n} more");
    }
}

/// Asserts that repeating `round` does not grow the heap of a running process. `round` must wait for all that it
/// starts.
///
/// Buffers keep their peak size, and the peak comes at a random time. tokio also keeps 40 bytes for each of its threads
/// that ever parked (`ParkThread`), and a table sized for its blocking threads. So the heap is measured several times,
/// doubling the total rounds each time. A real leak shows growth every time, even in a collection that doubles its
/// capacity.
pub(crate) fn does_not_grow(mut round: impl FnMut()) {
    let mut after = |rounds: usize| {
        (SAMPLES..rounds).for_each(|_| round());
        let samples = (0..SAMPLES).map(|_| {
            round();
            // A thread that has signalled completion may still be freeing memory.
            std::thread::sleep(Duration::from_millis(2));
            Heap::now()
        });
        samples.min().unwrap()
    };
    let mut before = after(WARM_UP_ROUNDS);
    for tried in 0..TRIES {
        let now = after(WARM_UP_ROUNDS << tried);
        if now <= before {
            return;
        }
        eprintln!("{now:?} after {before:?}");
        before = now;
    }
    panic!("the heap grows with the number of rounds");
}

/// The main thread's state and context switch counts.
fn main_thread() -> String {
    let status = std::fs::read_to_string(format!("/proc/self/task/{}/status", std::process::id())).unwrap();
    status.lines().filter(|line| line.starts_with("State") || line.contains("ctxt_switches")).collect()
}

/// A custom resource. The server accepts any `size`, but this type requires a number.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Widget {
    pub(crate) metadata: LossyObjectMeta,
    pub(crate) size: u32,
}

impl Object for Widget {
    type Meta = LossyObjectMeta;

    fn resource() -> Resource {
        Resource::namespaced("example.com", "v1", "widgets", "Widget")
    }

    fn metadata(&self) -> &LossyObjectMeta {
        &self.metadata
    }
}

impl Widget {
    pub(crate) fn new(name: &str, size: u32) -> Self {
        let mut metadata = LossyObjectMeta { name: name.into(), ..LossyObjectMeta::default() };
        metadata.labels.insert("size", size.to_string());
        Widget { metadata, size }
    }
}

/// An object that the server accepts but that does not decode as a [`Widget`].
pub(crate) fn unreadable(name: &str) -> serde_json::Value {
    serde_json::json!({"metadata": {"name": name}, "size": "large"})
}

/// Short backoffs, and no penalty for short watches.
pub(crate) fn tuning() -> Tuning {
    let mut tuning = Tuning::default();
    tuning.backoff = Duration::from_millis(5);
    tuning.backoff_cap = Duration::from_millis(10);
    tuning.refused_cap = Duration::from_millis(10);
    tuning.pace = Duration::from_millis(1);
    tuning.short_watch = Duration::ZERO;
    tuning
}

pub(crate) fn key(name: &str) -> Key {
    Key::new("ns", name)
}

pub(crate) fn version(of: &Widget) -> Version {
    Version::new(&of.metadata.resource_version)
}

pub(crate) fn soon() -> Limiter {
    Limiter::exponential(Duration::from_millis(1), Duration::from_millis(2))
}
