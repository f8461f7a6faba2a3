//! What clients see of the simulated API server: lists, watches and writes in virtual time, a model, and loopback HTTP.

mod apply;
mod builtins;
mod cases;
mod definitions;
mod delete;
mod faults;
mod garbage;
mod list;
mod model;
mod odd;
mod schemas;
#[cfg(feature = "serve")]
mod served;
mod support;
mod watch;
mod write;
