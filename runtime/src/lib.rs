//! The code that all `informer` adapters share: configuration, TLS, the API client, caches, handlers and controllers.
//!
//! Applications depend on an adapter such as `informer-tokio` or `informer-blocking`, which re-exports what they need. An adapter
//! adds sockets, a clock, and threads or tasks. The items that only adapters use are hidden from this documentation.
#![forbid(unsafe_code)]
#![cfg_attr(docsrs, feature(doc_cfg))]

// The folders group the modules, but are not modules themselves. The paths of the modules are released, and users' log filters
// name them as `tracing` targets.

// Base: errors, locks, clocks and observers.
#[path = "base/clock.rs"]
pub mod clock;
#[path = "base/error/mod.rs"]
pub mod error;
#[doc(hidden)]
#[path = "base/guard/mod.rs"]
pub mod guard;
#[path = "base/observe/mod.rs"]
pub mod observe;
#[doc(hidden)]
#[path = "base/sync/mod.rs"]
pub mod sync;

// The client: configuration, HTTP and the API verbs.
#[path = "client/api/mod.rs"]
pub mod api;
#[path = "client/config/mod.rs"]
pub mod config;
#[doc(hidden)]
#[path = "client/transport/mod.rs"]
pub mod transport;

// Informers: caches, handlers, their factory and the work queue.
#[path = "informers/cache/mod.rs"]
pub mod cache;
#[path = "informers/events/mod.rs"]
pub mod events;
#[path = "informers/factory/mod.rs"]
pub mod factory;
#[path = "informers/handler/mod.rs"]
pub mod handler;
#[path = "informers/informer/mod.rs"]
pub mod informer;
#[path = "informers/workqueue/mod.rs"]
pub mod workqueue;

// Operators: controllers, children and status, and the manager that runs them.
#[path = "operators/controller/mod.rs"]
pub mod controller;
#[path = "operators/leader/mod.rs"]
pub mod leader;
#[path = "operators/manager/mod.rs"]
pub mod manager;
#[cfg(feature = "metrics")]
#[path = "operators/metrics/mod.rs"]
mod metrics;
#[path = "operators/program/mod.rs"]
mod program;
#[path = "operators/reconcile/mod.rs"]
mod reconcile;
#[path = "operators/sharding/mod.rs"]
pub mod sharding;
#[doc(hidden)]
#[path = "operators/testing.rs"]
pub mod testing;

// What the adapters are built from.
#[cfg(feature = "async")]
#[doc(hidden)]
#[path = "adapters/executor/mod.rs"]
pub mod executor;
#[path = "adapters/exports.rs"]
pub mod exports;
#[path = "adapters/prelude.rs"]
pub mod prelude;
#[path = "adapters/wrappers/mod.rs"]
mod wrappers;

#[doc(hidden)]
pub mod __private;
mod compat;
#[cfg(all(test, shuttle))]
mod schedules;

pub use compat::*;
pub use config::Config;
pub use error::{Behind, Error, Lagging};
