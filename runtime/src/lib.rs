//! The code that all `informer` adapters share: configuration, TLS, the API client, caches, handlers and controllers.
//!
//! Applications depend on an adapter such as `informer-tokio` or `informer-blocking`, which re-exports what they need. An adapter
//! adds sockets, a clock, and threads or tasks. The items that only adapters use are hidden from this documentation.
#![forbid(unsafe_code)]
#![cfg_attr(docsrs, feature(doc_cfg))]

#[doc(hidden)]
pub mod __private;
pub mod api;
pub mod cache;
pub mod clock;
mod compat;
pub mod config;
pub mod controller;
pub mod error;
pub mod events;
#[cfg(feature = "async")]
#[doc(hidden)]
pub mod executor;
pub mod exports;
pub mod factory;
#[doc(hidden)]
pub mod guard;
pub mod handler;
pub mod informer;
pub mod leader;
pub mod manager;
pub mod observe;
mod operator;
pub mod prelude;
mod program;
#[cfg(all(test, shuttle))]
mod schedules;
pub mod sharding;
#[doc(hidden)]
pub mod sync;
#[doc(hidden)]
pub mod testing;
#[doc(hidden)]
pub mod transport;
pub mod workqueue;
mod wrappers;

pub use compat::*;
pub use config::Config;
pub use error::{Behind, Error, Lagging};
