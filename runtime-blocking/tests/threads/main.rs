//! The blocking runtime against a simulated API server on a loopback port.

mod captured;
mod client;
mod connect;
mod controller;
mod endpoints;
mod fed;
mod forms;
mod indexer;
mod informer;
mod leave;
mod manager;
mod reconciles;
mod sockets;
mod sources;
#[cfg(target_os = "linux")]
mod stalls;
mod start;
mod stop;
mod support;
mod tls;
mod types;
mod watches;
