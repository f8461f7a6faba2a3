//! Runs the shared tests on tasks. `runtime/tests/adapters/mod.rs` describes the main items.

pub(crate) use informer_tokio as adapter;

use crate::shared::support::source::SourceScript;
use crate::shared::support::{ConfigMap, eventually};
use adapter::handlers::Registration;
use adapter::objects::Version;
use adapter::queues::{FlushError, WorkQueue};
use adapter::sources::{SourceError, SourceEvent};
use adapter::{AsyncListerWatcher, Client, Config, Error, EventStream, Factory, Key};
use futures_core::Stream;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

pub(crate) const IS_BLOCKING: bool = false;

macro_rules! reconcile {
    ($body:expr) => {
        async move { $body }
    };
}

macro_rules! wait {
    ($call:expr) => {
        $call.await
    };
}

macro_rules! background {
    ($body:expr) => {{
        let runtime = tokio::runtime::Handle::current();
        std::thread::spawn(move || runtime.block_on(async move { $body }))
    }};
}

macro_rules! handle_async {
    ($informer:expr, filter: $filter:expr, $handler:expr) => {
        $informer.handle_async_filtered(Default::default(), $filter, $handler)
    };
    ($informer:expr, $handler:expr) => {
        $informer.handle_async($handler)
    };
}

macro_rules! spawn_worker {
    ($queue:expr, $function:expr) => {{
        let worker = $queue.work_async($function);
        background!(worker.await)
    }};
}

macro_rules! wait_for_version {
    ($catch_up:expr) => {
        $catch_up.found().await
    };
}

pub(crate) fn on_runtime(test: impl FnOnce()) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    test();
}

pub(crate) async fn ignore_stop(_: std::sync::mpsc::Receiver<()>) {
    std::future::pending().await
}

/// A stream with one key that never ends.
pub(crate) fn key_source(key: Key) -> (impl Stream<Item = Key>, impl Sized) {
    struct One(Option<Key>);
    impl Stream for One {
        type Item = Key;

        fn poll_next(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Self::Item>> {
            self.0.take().map_or(Poll::Pending, |key| Poll::Ready(Some(key)))
        }
    }
    (One(Some(key)), ())
}

pub(crate) fn writer(config: Config, timeout: Duration) -> impl Fn(&str) -> Result<ConfigMap, Error> {
    let client = Client::connect(config).unwrap().timeout(timeout);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    move |value| runtime.block_on(client.api::<ConfigMap>().create("web", &ConfigMap::new("a", value)))
}

/// Runs all tokio tasks on one background thread, so that a task which blocks it makes the test fail.
pub(crate) fn on_single_thread(test: impl FnOnce()) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    std::thread::scope(|scope| {
        let (_running, ended) = tokio::sync::oneshot::channel::<()>();
        scope.spawn(|| runtime.block_on(ended));
        let _entered = runtime.enter();
        test();
    });
}

pub(crate) fn block_on<T>(future: impl Future<Output = T>) -> T {
    crate::block_on(future)
}

pub(crate) use tokio::task::yield_now;

pub(crate) fn task_count(factory: &Factory) -> usize {
    factory.tasks()
}

/// Waits for the handler to sync. Returns false if it is closed first.
pub(crate) fn handler_syncs(registration: &Registration) -> bool {
    block_on(registration.synced())
}

/// Waits for the handler to process its backlog. Returns false if it is closed first.
pub(crate) fn drain(registration: &Registration) -> bool {
    block_on(registration.drain_async())
}

pub(crate) fn flush<K: Clone + Eq + std::hash::Hash>(queue: &WorkQueue<K>) -> Result<(), FlushError<K>> {
    block_on(queue.flushed_async())
}

#[track_caller]
pub(crate) fn wait_finished(registration: &Registration) {
    eventually("the handler is finished", || registration.is_finished());
}

/// Polls through the `Stream` trait, as a combinator would.
pub(crate) async fn next_of<S: Stream + Unpin>(stream: &mut S) -> Option<S::Item> {
    std::future::poll_fn(|cx| Pin::new(&mut *stream).poll_next(cx)).await
}

pub(crate) fn has_no_event(events: &mut EventStream<ConfigMap>) -> bool {
    pin!(events.next()).poll(&mut Context::from_waker(Waker::noop())).is_pending()
}

pub(crate) fn custom_source(script: SourceScript) -> SourceScript {
    script
}

/// Yields its events and ends, or stays open if it is `None`.
pub(crate) struct Watch(Option<std::vec::IntoIter<SourceEvent<ConfigMap>>>);

impl Stream for Watch {
    type Item = SourceEvent<ConfigMap>;

    fn poll_next(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.as_mut().map_or(Poll::Pending, |events| Poll::Ready(events.next()))
    }
}

impl AsyncListerWatcher for SourceScript {
    type Object = ConfigMap;
    type Watch = Watch;

    async fn list(&self) -> Result<(Vec<ConfigMap>, Version), SourceError> {
        self.next_list()
    }

    async fn watch(&self, since: Version) -> Result<Watch, SourceError> {
        Ok(Watch(self.next_watch(&since).transpose()?.map(Vec::into_iter)))
    }
}
