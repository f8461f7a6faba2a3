//! Runs the shared tests on threads. `runtime/tests/adapters/mod.rs` describes the main items.

pub(crate) use informer_blocking as adapter;

use crate::support::source::SourceScript;
use crate::support::{ConfigMap, LONG};
use adapter::handlers::Registration;
use adapter::objects::Version;
use adapter::queues::{FlushError, WorkQueue};
use adapter::sources::{SourceError, SourceEvent};
use adapter::{Client, Config, Error, Events, Factory, Key, ListerWatcher};
use std::sync::Mutex;
use std::sync::mpsc::{self, Receiver, Sender, channel};
use std::time::Duration;

pub(crate) const IS_BLOCKING: bool = true;

macro_rules! reconcile {
    ($body:expr) => {
        $body
    };
}

macro_rules! wait {
    ($call:expr) => {
        $call
    };
}

macro_rules! background {
    ($body:expr) => {
        std::thread::spawn(move || $body)
    };
}

macro_rules! handle_async {
    ($informer:expr, filter: $filter:expr, $handler:expr) => {
        $informer.handle_filtered(Default::default(), $filter, $handler)
    };
    ($informer:expr, $handler:expr) => {
        $informer.handle($handler)
    };
}

macro_rules! spawn_worker {
    ($queue:expr, $function:expr) => {{
        let queue = $queue.clone();
        let function = $function;
        background!(queue.work(|key| function(Clone::clone(key))))
    }};
}

macro_rules! wait_for_version {
    ($catch_up:expr) => {
        $catch_up.wait($crate::support::LONG)
    };
}

pub(crate) fn on_runtime(test: impl FnOnce()) {
    test();
}

/// Blocks until the test ends.
pub(crate) fn ignore_stop(released: mpsc::Receiver<()>) {
    _ = released.recv();
}

/// A source with one key, and what keeps it open.
pub(crate) fn key_source(key: Key) -> (mpsc::Receiver<Key>, impl Sized) {
    let (sender, receiver) = mpsc::channel();
    sender.send(key).unwrap();
    (receiver, sender)
}

pub(crate) fn writer(config: Config, timeout: Duration) -> impl Fn(&str) -> Result<ConfigMap, Error> {
    let client = Client::connect(config).unwrap().timeout(timeout);
    move |value| client.api::<ConfigMap>().create("web", &ConfigMap::new("a", value))
}

pub(crate) use on_runtime as on_single_thread;
pub(crate) use std::convert::identity as block_on;
pub(crate) use std::thread::yield_now;

pub(crate) fn task_count(factory: &Factory) -> usize {
    factory.threads()
}

/// Waits for the handler to sync. Returns false if it is closed first.
pub(crate) fn handler_syncs(registration: &Registration) -> bool {
    registration.wait_synced(LONG).unwrap()
}

/// Waits for the handler to process its backlog. Returns false if it is closed first.
pub(crate) fn drain(registration: &Registration) -> bool {
    registration.drain(LONG).unwrap()
}

pub(crate) fn flush<K: Clone + Eq + std::hash::Hash>(queue: &WorkQueue<K>) -> Result<(), FlushError<K>> {
    queue.flushed(LONG)
}

pub(crate) fn wait_finished(registration: &Registration) {
    registration.wait_finished().unwrap();
}

pub(crate) fn next_of<I: Iterator>(iterator: &mut I) -> Option<I::Item> {
    iterator.next()
}

pub(crate) fn has_no_event(events: &mut Events<ConfigMap>) -> bool {
    events.next_within(Duration::from_millis(1)).is_none()
}

pub(crate) fn custom_source(script: SourceScript) -> Scripted {
    Scripted { script, open: Mutex::default() }
}

pub(crate) struct Scripted {
    script: SourceScript,
    open: Mutex<Vec<Sender<SourceEvent<ConfigMap>>>>,
}

impl ListerWatcher for Scripted {
    type Object = ConfigMap;

    fn list(&self) -> Result<(Vec<ConfigMap>, Version), SourceError> {
        self.script.next_list()
    }

    fn watch(&self, since: Version) -> Result<Receiver<SourceEvent<ConfigMap>>, SourceError> {
        let (sender, receiver) = channel();
        match self.script.next_watch(&since) {
            Some(events) => events?.into_iter().for_each(|event| sender.send(event).unwrap()),
            None => self.open.lock().unwrap().push(sender),
        }
        Ok(receiver)
    }
}
