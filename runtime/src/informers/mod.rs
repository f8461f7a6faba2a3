//! Informers: caches, handlers, their factory and the work queue.

pub mod cache;
pub mod events;
pub mod factory;
pub mod handler;
pub mod informer;
pub mod kinds;
#[cfg(feature = "metrics")]
pub(crate) mod metrics;
pub mod workqueue;
