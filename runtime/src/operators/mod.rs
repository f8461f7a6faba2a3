//! Operators: controllers, children and status, and the manager that runs them.

pub mod controller;
pub mod leader;
pub mod manager;
#[cfg(feature = "metrics")]
pub(crate) mod metrics;
pub(crate) mod program;
pub(crate) mod reconcile;
pub mod sharding;
pub mod testing;
