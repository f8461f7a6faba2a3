// `examples/src/manual.rs` compiles the program in `lib.md`, which needs `k8s-openapi`.
#![cfg_attr(not(doctest), doc = include_str!("lib.md"))]
//!
//! [`DynamicObject`] holds any kind, and needs no feature. With the feature `kube`, types that derive `CustomResource` work
//! too. Any other type can implement [`Object`]. The [`prelude`] has what a typical controller needs.
//!
//! | To | Use |
//! |---|---|
//! | start and stop informers | [`Factory`]; see [Embedding](manual::embedding) |
//! | read from a cache | [`Factory::informer`], then [`lister`](InformerHandle::lister) and [`index`](InformerHandle::index) |
//! | receive changes | [`Informer::handle`], [`handle_async`](Informer::handle_async), [`events`](Informer::events), [`items`](Informer::items) |
//! | reconcile objects | [`Controller`], or your own workers on a [`queues::WorkQueue`] |
//! | write objects | [`Client::api`] |
//! | read your own writes | [`Controller::read_own_writes`]; outside a controller, [`Informer::wait_for`] |
//! | watch a namespace or selection | [`InformerSpec`] with [`Factory::informer_with`] |
//! | work without a factory | [`RunningInformer`], [`Indexer`](caching::Indexer) |
//! | list and watch another source | [`Factory::informer_from`] |
//! | fill a cache yourself, or test without a server | [`Factory::fed`], [`Factory::offline`] |
//! | cache only some fields, in far less memory | [`projection!`] |
//! | start from an earlier run's state | [`Informer::save`] or [`Informer::drain_and_save`], then [`InformerSpec::read_saved`] and [`preloaded`](InformerSpec::preloaded) |
//! | find out why a cache is stale | [`degraded_since`](InformerHandle::degraded_since), [`last_failure`](InformerHandle::last_failure), [`held_up_by`](InformerHandle::held_up_by), [`Observed::HeldUp`](monitoring::Observed::HeldUp) |
//! | receive a recreated object as one change | [`HandlerOptions::with_recreated`](handlers::HandlerOptions::with_recreated) |
//! | see failures | a `tracing` subscriber, or [`FactoryOptions::observed`] with [`Observed::is_failure`](monitoring::Observed::is_failure) |
//!
//! Informers retry failures and report them through `tracing`. Nothing is printed unless you install a subscriber.
//!
//! To write an operator, start with an [`Operator`]. It runs informers and [`Controller`]s with leader election, probes and metrics, until
//! SIGTERM. The [`manual`] has a [tutorial](manual::tutorial), guides and reference pages.
//!
//! | To | Use |
//! |---|---|
//! | run an operator | [`Operator`] |
//! | apply and prune children, and write status | [`Controller::manages_kind`] and [`reconcile`](Controller::reconcile), then [`ContextExt`] |
//! | upgrade an operator safely | [`Controller::rollout`], [`Readiness`], [`Manager::plan`] |
//! | cancel and retry a reconcile that hangs | [`Controller::reconcile_deadline`] |
//! | test a reconciler | `informer-testkit`; see [Testing](manual::testing) |
//!
//! `informer_core` is re-exported as [`core`], so this is the only dependency you need. Controllers, the manager, leader
//! election and shards need the feature `operator`.
//!
//! # Receiving changes
//!
//! ```no_run
//! use informer_tokio::handlers::{Delivery, HandlerOptions};
//! use informer_tokio::{DynamicObject, Informer, Meta, Object};
//!
//! # async fn apply(_: &informer_tokio::handlers::Item<DynamicObject>) -> std::io::Result<()> { Ok(()) }
//! # async fn example(pods: Informer<DynamicObject>) {
//! // A callback, which may block, or an async handler. With a filter, an object that starts or stops matching is
//! // delivered as added or deleted.
//! pods.handle(|event| println!("{event}"));
//! pods.handle_async(|event| async move { println!("{event}") });
//! pods.handle_filtered(HandlerOptions::default(), |pod| pod.metadata().is_terminating(), |event| {
//!     println!("terminating: {event}");
//! });
//!
//! // A stream, in your own task.
//! let mut events = pods.events().with_synced();
//! while let Some(event) = events.next().await {
//!     match event {
//!         Delivery::Notification(event) => println!("{event}"),
//!         _ => break, // the initial state is complete
//!     }
//! }
//!
//! // Keys to acknowledge. Each key has at most one item in flight, and a failed item is redelivered after a backoff.
//! let items = pods.items(Default::default());
//! for _ in 0..4 {
//!     let mut items = items.clone(); // each item goes to one of them
//!     tokio::spawn(async move {
//!         while let Some(item) = items.next().await {
//!             match apply(&item).await {
//!                 Ok(()) => item.done(),
//!                 Err(error) if item.attempt() < 10 => item.retry(error),
//!                 Err(error) => item.give_up(error), // until it changes
//!             }
//!         }
//!     });
//! }
//! # }
//! ```
//!
//! By default, a handler that falls behind receives every notification, until its backlog passes a limit.
//! See [`Overflow`](handlers::Overflow).
//!
//! # Tasks
//!
//! There is one task per informer, request in flight, HTTP/2 connection, handler and worker, and one that closes idle
//! HTTP/1.1 connections. The runtime needs its IO and time drivers (`enable_all`). One thread is enough.
//!
//! # Time in tests
//!
//! Delays, and instants such as [`Context::deadline`], use tokio's clock. With a paused clock, a test skips an hour at once:
//!
//! ```
//! use informer_tokio::objects::Version;
//! use informer_tokio::sources::FedSpec;
//! use informer_tokio::{Controller, DynamicObject, Factory, Obj, Object, Outcome, Resource};
//! use std::time::Duration;
//! use tokio::time::Instant;
//!
//! const HOUR: Duration = Duration::from_secs(3600);
//!
//! # async fn test() -> Result<(), Box<dyn std::error::Error>> {
//! // #[tokio::test(start_paused = true)]
//! let factory = Factory::offline();
//! let pods: Resource = "pods".parse()?;
//! let pod = br#"{"metadata": {"namespace": "web", "name": "a", "uid": "u", "resourceVersion": "1"}}"#;
//! let pod = Obj::of(DynamicObject::decode(pod, &pods)?).ok_or("no name")?;
//! let (informer, feeder) = factory.fed(FedSpec::<DynamicObject>::of(pods))?;
//! let (sender, mut runs) = tokio::sync::mpsc::unbounded_channel();
//! let running = Controller::new(informer).start(move |_key, _cx| {
//!     let sent = sender.send(Instant::now());
//!     async move { sent.map(|()| Outcome::requeue_after(HOUR)).map_err(Into::into) }
//! });
//! factory.start();
//! feeder.list([pod], Version::new("1"))?;
//! let first = runs.recv().await.ok_or("stopped")?;
//! let second = runs.recv().await.ok_or("stopped")?; // immediately, in real time
//! assert!(second - first >= HOUR);
//! # drop(running);
//! # Ok(())
//! # }
//! # let paused = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
//! # paused.block_on(test()).unwrap();
//! ```
//!
//! Pausing needs tokio's `test-util` feature. Use fed informers in such tests: while tasks wait for a server, the clock jumps
//! ahead and the request times out.
#![forbid(unsafe_code)]
#![cfg_attr(docsrs, feature(doc_cfg))]

mod client;
#[cfg(feature = "operator")]
mod controller;
mod factory;
mod informer;
mod items;
pub mod kinds;
#[cfg(feature = "operator")]
mod manager;
#[cfg(feature = "operator")]
mod operator;
mod standalone;
mod time;
mod transport;

#[cfg(feature = "operator")]
pub use client::ContextExt;
pub use client::{Api, Client, EventRecorder};
#[cfg(feature = "operator")]
pub use controller::{Controller, Reconciler, RunningController};
pub use factory::Factory;
pub use informer::Informer;
pub use informer_runtime::informers::informer::source::AsyncListerWatcher;
pub use items::ItemStream;
#[cfg(feature = "operator")]
pub use manager::{Manager, TaskContext};
#[cfg(feature = "operator")]
pub use operator::Operator;
pub use standalone::RunningInformer;

pub use informer_core as core;
pub use informer_runtime::informers::events::EventStream;

pub use informer_runtime::adapters::exports::*;

#[cfg(all(doc, not(doctest)))]
informer_manual::manual!();
// Only rustdoc uses it, so Cargo would report it as unused.
use informer_manual as _;

/// What a typical controller needs: `use informer_tokio::prelude::*;`.
pub mod prelude {
    pub use crate::{Api, Client, EventRecorder, Factory, Informer};
    #[cfg(feature = "operator")]
    pub use crate::{ContextExt, Controller, Manager, Operator, Reconciler, TaskContext};
    pub use informer_runtime::adapters::prelude::*;
}

/// Plumbing for `informer-kube` and for tests. It is not public API, and can change in any release.
#[doc(hidden)]
pub mod __private {
    #[cfg(feature = "operator")]
    pub use crate::client::external_client;
    #[cfg(feature = "operator")]
    pub use crate::controller::for_kube;
    pub use crate::time::HANDLER_IDLE_TIMEOUT;
    pub use crate::transport::plain_writes::PlainWrites;
}
