//! Operators: controllers, children and status, and the manager that runs them.

pub mod controller;
pub(crate) mod external;
pub mod leader;
pub mod manager;
#[cfg(feature = "metrics")]
pub(crate) mod metrics;
mod permissions;
pub(crate) mod plan;
pub(crate) mod program;
pub(crate) mod reconcile;
pub mod sharding;
pub mod testing;
