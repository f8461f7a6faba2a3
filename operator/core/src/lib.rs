//! An operator's decisions as sans-IO state machines: children, status, readiness, rollouts, plans, leader election and
//! shards.
//!
//! A reconciler states each [`Child`] that should exist. The code here decides which request that takes, if any, and a
//! runtime sends it. Like `informer-core`, on which it builds, this crate has no clock, threads, locks or sockets.
//!
//! Programs use it through the feature `operator` of an adapter such as `informer-tokio`, which re-exports what they need.
//! The manual's pages on the reconciler and on children describe the behaviour.
#![no_std]
#![forbid(unsafe_code)]
#![cfg_attr(docsrs, feature(doc_cfg))]

extern crate alloc;
#[cfg(test)]
extern crate std;

#[doc(hidden)]
pub mod __private;
mod api_versions;
mod children;
mod controller;
mod field_mask;
mod fieldset;
mod installation;
mod json;
pub mod leader;
mod needs;
mod openapi;
mod plan;
mod pods;
mod pruning;
mod readiness;
mod ready_notes;
mod reconcile;
mod releases;
mod rollout;
mod sharding;
mod shell_word;
mod status;
#[cfg(test)]
mod tests;
mod unconverted;
mod view;
mod volumes;

pub use children::{Child, IntoChild};
pub use controller::ending::End;
pub use needs::{CheckReport, Need};
pub use plan::Plan;
pub use readiness::Readiness;
pub use rollout::Rollout;
pub use status::ParentStatus;
