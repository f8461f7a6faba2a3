//! Benchmarks of this library against its peers: the runner, and the code that the measured programs share.
//!
//! ```text
//! checks/peers/run ─► builds all sides ─► rounds: server ◄─ loopback ─► a side ─► one line of JSON ─► medians ─► bounds
//! ```
//!
//! A *side* is a program that runs one job and prints one line, an [`Outcome`]. Sides run as separate processes, one at
//! a time, against a server whose work is not counted. [`run`](mod@run) interleaves them over several rounds and takes
//! medians, so that a slow phase of the machine affects all of them. A [`Bound`] is a limit on the ratio of two sides
//! of one run, or on a number of bytes or objects. A few bounds are absolute times.
//!
//! Tables, bounds and result files are defined once, in this crate. [`cache`] measures the store and the work queue, and
//! [`link`] and [`static_build`] a first sync. [`forms`] adds the steady state. [`operator`], [`fleet`], [`crowd`] and
//! [`handover`] measure whole controllers on a real API server, and [`exporter`], [`join`] and [`many`] programs that
//! only watch. [`webhook`] measures an admission server, and [`overload`] what an operator does to a cluster whose
//! admission is slow.

pub mod build;
pub mod cache;
mod cluster;
pub mod crowd;
pub mod exporter;
pub mod fleet;
pub mod forms;
pub mod handover;
pub mod join;
pub mod link;
pub mod many;
pub mod meter;
pub mod operator;
mod options;
pub mod overload;
mod process;
pub mod queue;
pub mod readers;
mod relay;
pub mod report;
pub mod run;
pub mod side;
pub mod static_build;
pub mod webhook;

pub use report::{Bound, Report};
pub use side::{Figures, Outcome, Task};
