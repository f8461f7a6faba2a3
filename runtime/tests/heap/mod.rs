//! What a process has on its heap, to the byte, and tests that are alone in theirs: the adapters' `tests/heap` share it.
//!
//! A test that does not find its bytes again says how many, not whose they are. `dhat` in the place of `stats_alloc` tells
//! where each one was asked for.

use informer_core::queue::Limiter;
use informer_core::reflector::Tuning;
use informer_core::{Key, LossyObjectMeta, Object, Resource, Version};
use informer_sim::{Config, Options, Served, Server};
use serde::{Deserialize, Serialize};
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};
use std::alloc::System;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

#[global_allocator]
static COUNTED: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// Far longer than anything takes; a test that needs it has failed.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// How many more cycles must leave what a few have left.
const CYCLES: usize = 10;

/// Rounds before the first look at what may not grow.
const FIRST: usize = 16;

/// How many of the last rounds are looked at; the least counts.
const LOOKS: usize = 8;

/// How often it is looked again.
const TRIES: usize = 6;

/// What lives on the heap.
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

/// The threads of this process: one that has left this list has given back all that it had.
pub(crate) fn threads() -> usize {
    std::fs::read_dir("/proc/self/task").unwrap().count()
}

/// Runs the test that calls this in a process in which nothing else happens. The server, whose address `body` is given, is in
/// another one: its memory is none of ours. It tears all watches when an object called [`TEAR`] comes, and deletes that.
pub(crate) fn alone(body: impl FnOnce(&str)) {
    const SERVER: &str = "INFORMER_HEAP_SERVER";
    if let Ok(url) = std::env::var(SERVER) {
        return body(&url);
    }
    let current = std::thread::current();
    let test = current.name().expect("a test runs on a thread of its name");
    // Versions that keep their length.
    let mut server = Server::new(Config { first_version: 1_000_000, ..Config::default() });
    server.register_common();
    server.register(Widget::resource(), Options { custom: true, status_subresource: false });
    let served = Served::start(server, "127.0.0.1:0".parse().unwrap()).unwrap();
    let mut me = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", test, "--nocapture", "--test-threads", "1"])
        .env(SERVER, served.url())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    while me.try_wait().unwrap().is_none() {
        served.with(|server, _| {
            if server.delete(&Widget::resource(), &Key::new("ns", TEAR)).is_some() {
                server.drop_watches();
            }
        });
        std::thread::sleep(Duration::from_millis(1));
    }
    let me = me.wait_with_output().unwrap();
    let text = String::from_utf8_lossy(&me.stdout) + String::from_utf8_lossy(&me.stderr);
    assert!(me.status.success() && text.contains("1 passed"), "{text}");
}

/// Asserts that a process which did `cycle` a few times has the same heap, and as many threads and descriptors, as one that
/// did it more often.
pub(crate) fn leaves_nothing(mut cycle: impl FnMut()) {
    let alone = threads();
    let mut after = || {
        cycle();
        eventually("its threads are gone", || threads() == alone);
        (Heap::now(), std::fs::read_dir("/proc/self/fd").unwrap().count())
    };
    // What is made once and stays: statics, and what the thread of the test harness waits with.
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

/// Asserts that what comes and goes in a process that goes on does not make it grow. `round` ends when all that it began is
/// over.
///
/// Memory is kept for what comes next, as much as was in use at once, and chance decides when that was most; tokio keeps
/// 40 bytes for each of its threads that ever waited (`ParkThread`), and a table of as many threads for blocking work as there
/// were. So it is looked several times, each time after as many rounds as all before: what grows with the rounds has grown
/// each time, even where room is taken for twice as much at once.
pub(crate) fn does_not_grow(mut round: impl FnMut()) {
    let mut after = |rounds: usize| {
        (LOOKS..rounds).for_each(|_| round());
        let looks = (0..LOOKS).map(|_| {
            round();
            // Whoever has told that all is over may still be giving back.
            std::thread::sleep(Duration::from_millis(2));
            Heap::now()
        });
        looks.min().unwrap()
    };
    let mut before = after(FIRST);
    for tried in 0..TRIES {
        let now = after(FIRST << tried);
        if now <= before {
            return;
        }
        eprintln!("{now:?} after {before:?}");
        before = now;
    }
    panic!("it grows with what passes through");
}

/// Whether the first thread of the process sleeps, and how often it did not.
fn main_thread() -> String {
    let status = std::fs::read_to_string(format!("/proc/self/task/{}/status", std::process::id())).unwrap();
    status.lines().filter(|line| line.starts_with("State") || line.contains("ctxt_switches")).collect()
}

/// Waits until something is true.
#[track_caller]
pub(crate) fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !holds() {
        assert!(Instant::now() < deadline, "it never happened: {what}");
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// A custom resource: a server takes anything for its `size`, which here is a number.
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

/// Something that is no [`Widget`], although the server takes it for one.
pub(crate) fn unreadable(name: &str) -> serde_json::Value {
    serde_json::json!({"metadata": {"name": name}, "size": "large"})
}

/// Tries again soon, and takes no watch for too short.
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
