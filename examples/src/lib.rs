//! The code that the examples share.
//!
//! - [`operator`]: a complete operator, which the examples `operator` and `operator_threads` run.
//! - [`reconcile`]: what the controller wants, as a pure function. Both runtimes share it, line for line.
//! - [`world`]: the people and machines around it: they make, change and delete parents, restart the server, and check
//!   at the end that every child is as it should be.
//!
//! `controller_tokio` and `controller_threads` put the two together; `bare_core` needs no runtime at all, and
//! `indexer_tour` no network either.
#![forbid(unsafe_code)]

pub mod bugs;
pub mod operator;
pub mod reconcile;
#[cfg(test)]
mod testkit_tests;
pub mod world;

/// The README's programs compile, and those that need no cluster run.
#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
struct Readme;

#[cfg(doctest)]
mod manual;
