//! The example on a real kube-apiserver, of which each test starts its own.
//!
//! ```text
//! checks/peers/apiserver/build
//! cargo test -p example-kube-operator -- --include-ignored --test-threads 1
//! ```
#![cfg(unix)]

mod cluster;
mod failover;
mod lease;
mod migration;
mod webhooks;
