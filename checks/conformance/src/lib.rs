//! Data-driven conformance tests for informers: scenario files, a scripted API server, and runners.
//!
//! A [scenario](scenario::Scenario) scripts an API server and one informer. A runner plays it on one runtime and
//! records an [`Outcome`](outcome::Outcome). The same checks then apply to every runtime: [`compare`](expect::compare)
//! for the scenario's expectations, and [`invariants`](invariants::invariants) for the rules that always hold. The
//! server is a state machine without IO ([`Script`](script::Script)), which [`Loopback`](loopback::Loopback) serves on
//! a real port.
//!
//! ```text
//! file ─► Scenario ─► Script ─► runner (virtual time, or Loopback) ─► Outcome ─► compare, invariants ─► differences
//! ```
//!
//! [`play`](play::play) runs a scenario on a [`Runtime`](play::Runtime), and [`run_file`](play::run_file) performs all
//! the steps above. [`virtual_time`] drives the bare core, event by event. [`real_time`] drives a runtime with IO,
//! through [`tokio_time`], [`smol_time`] or [`blocking_time`]. [`translate`] has the conversions that the runners
//! share. Work queues have their own scenarios ([`queue`]), which [`queue_runner`] plays. [`recorded`] checks the
//! recorded outcomes of other implementations.

#![forbid(unsafe_code)]

#[cfg(test)]
mod fixtures;
mod form;

pub mod blocking_time;
pub mod expect;
pub mod invariants;
pub mod loopback;
pub mod outcome;
pub mod play;
pub mod queue;
pub mod queue_runner;
pub mod real_time;
pub mod recorded;
pub mod rules;
pub mod scenario;
pub mod script;
pub mod smol_time;
pub mod tokio_time;
pub mod translate;
pub mod virtual_time;

pub use form::{Bounds, FormError};
