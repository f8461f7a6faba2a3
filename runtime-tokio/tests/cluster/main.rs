//! The runtime against the simulated API server on loopback, and against servers that misbehave.

mod captured;
mod client;
mod connect;
mod controller;
mod faults;
mod fed;
mod forms;
mod front;
mod http2;
mod informer;
mod leave;
mod panics;
mod paused;
mod reconciles;
mod sockets;
mod sources;
mod stop;
mod support;
mod tls;
mod types;
mod waits;
mod watches;
