//! The blocking runtime against a simulated API server on a loopback port.

#[macro_use]
mod harness;
#[path = "../../../runtime/tests/adapters/mod.rs"]
mod shared;

mod captured;
mod client;
mod controller;
mod endpoints;
mod indexer;
mod informer;
mod manager;
mod metrics;
mod reconciles;
mod sockets;
mod stalls;
mod start;
mod stop;
mod tls;
mod types;

use shared::support;
