//! The code that all `informer` adapters share: configuration, TLS, the API client, caches, handlers and controllers.
//!
//! This crate is internal: any of its names can change in any release. Applications depend on an adapter such as
//! `informer-tokio` or `informer-blocking`, which adds sockets, a clock, and threads or tasks, and re-exports what they need.
#![forbid(unsafe_code)]
#![cfg_attr(docsrs, feature(doc_cfg))]

#[doc(hidden)]
pub mod __private;
pub mod adapters;
pub mod base;
pub mod client;
pub mod informers;
#[cfg(feature = "metrics")]
mod metrics;
#[cfg(feature = "operator")]
pub mod operators;
#[cfg(all(test, shuttle))]
mod schedules;

pub use base::error::{Behind, Error, Lagging};
pub use client::config::Config;
