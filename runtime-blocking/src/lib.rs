// `examples/src/manual.rs` compiles the program in `lib.md`, which needs `k8s-openapi`.
#![cfg_attr(not(doctest), doc = include_str!("lib.md"))]
//!
//! [`DynamicObject`] holds any kind, and needs no feature. With the feature `kube`, types that derive `CustomResource` work
//! too. Any other type can implement [`Object`]. The [`prelude`] has what a typical controller needs.
//!
//! The examples on types that all adapters share import them from `informer_tokio`. They have the same paths in `informer_blocking`.
//!
//! | To | Use |
//! |---|---|
//! | start and stop informers | [`Factory`]; see [Embedding](manual::embedding) |
//! | read from a cache | [`Factory::informer`], then [`lister`](InformerHandle::lister) and [`index`](InformerHandle::index) |
//! | receive changes | [`Informer::handle`], [`events`](Informer::events), [`items`](Informer::items) |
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
//! | detect a reconcile that hangs | [`Controller::reconcile_deadline`] |
//! | test a reconciler | `informer-testkit`; see [Testing](manual::testing) |
//!
//! `informer_core` is re-exported as [`core`], so this is the only dependency you need. Controllers, the manager, leader
//! election and shards need the feature `operator`.
//!
//! # Receiving changes
//!
//! ```no_run
//! use informer_blocking::handlers::{Delivery, HandlerOptions};
//! use informer_blocking::{DynamicObject, Informer, Meta, Object};
//!
//! # fn apply(_: &informer_blocking::handlers::Item<DynamicObject>) -> std::io::Result<()> { Ok(()) }
//! # fn example(pods: Informer<DynamicObject>) {
//! // A callback, which may block. With a filter, an object that starts or stops matching is
//! // delivered as added or deleted.
//! pods.handle(|event| println!("{event}"));
//! pods.handle_filtered(HandlerOptions::default(), |pod| pod.metadata().is_terminating(), |event| {
//!     println!("terminating: {event}");
//! });
//!
//! // An iterator, on your own thread. `next_within` takes a timeout.
//! for event in pods.events().with_synced() {
//!     match event {
//!         Delivery::Notification(event) => println!("{event}"),
//!         _ => break, // the initial state is complete
//!     }
//! }
//!
//! // Keys to acknowledge. Each key has at most one item in flight, and a failed item is redelivered after a backoff.
//! let items = pods.items(Default::default());
//! for _ in 0..4 {
//!     let items = items.clone(); // each item goes to one of them
//!     std::thread::spawn(move || {
//!         for item in items {
//!             match apply(&item) {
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
//! # Threads
//!
//! | Name | Count | Work |
//! |---|---|---|
//! | `informer-driver` | one per factory | runs the informers: decodes objects and updates the caches |
//! | `informer-conn` | one per open list or watch | reads the response |
//! | `informer-decode` | up to one per processor, started by the first large batch | helps the driver decode |
//! | `informer-handler-…` | one per handler | runs your handler, which may block |
//! | `informer-worker-…` | [`workers`](Controller::workers) per controller | runs your reconciler |
//! | `informer-dial` | at most one per client | resolves a host name or opens a Unix socket |
//!
//! [`Factory::stop`] ends these threads and waits for them. Dropping the last [`Factory`] ends them without waiting.
//!
//! Two system calls cannot be interrupted, and `stop` does not wait for them. A TCP connect ends within its timeout (10 s). An
//! `informer-dial` thread that times out stays until its call returns; until then, the client's requests that need such a call
//! wait for it and fail with an error that says so.
#![forbid(unsafe_code)]
#![cfg_attr(docsrs, feature(doc_cfg))]

mod client;
#[cfg(feature = "operator")]
mod controller;
mod driver;
mod factory;
mod informer;
pub mod kinds;
#[cfg(feature = "operator")]
mod manager;
#[cfg(feature = "operator")]
mod operator;
mod request;
mod shared;
mod standalone;
mod transport;

#[cfg(feature = "operator")]
pub use client::ContextExt;
pub use client::{Api, Client, EventRecorder};
#[cfg(feature = "operator")]
pub use controller::{Controller, Reconciler, RunningController};
pub use factory::Factory;
pub use informer::Informer;
pub use informer_runtime::informers::informer::source::ListerWatcher;
#[cfg(feature = "operator")]
pub use manager::{Manager, TaskContext};
#[cfg(feature = "operator")]
pub use operator::Operator;
pub use standalone::RunningInformer;

pub use informer_core as core;
pub use informer_runtime::informers::events::Events;
pub use informer_runtime::informers::events::acked::Items;

pub use informer_runtime::adapters::exports::*;

#[cfg(all(doc, not(doctest)))]
informer_manual::manual!();
// Only rustdoc uses it, so Cargo would report it as unused.
use informer_manual as _;

/// What a typical controller needs: `use informer_blocking::prelude::*;`.
pub mod prelude {
    pub use crate::{Api, Client, EventRecorder, Factory, Informer};
    #[cfg(feature = "operator")]
    pub use crate::{ContextExt, Controller, Manager, Operator, Reconciler, TaskContext};
    pub use informer_runtime::adapters::prelude::*;
}
