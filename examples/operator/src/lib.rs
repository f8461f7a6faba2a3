//! A complete operator, and the demo that checks it. Its manifests are in `examples/deploy`.
//!
//! [`tasks`] is the file to copy. [`threads`] is the same operator without async code.

pub mod cluster;
pub mod demo;
pub mod tasks;
pub mod threads;
mod upgrades;
mod workloads;

pub use tasks::App;
