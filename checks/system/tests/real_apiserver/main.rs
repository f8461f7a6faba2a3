//! Against a real kube-apiserver and etcd on loopback (`checks/peers/apiserver`): whether what we believe about the API is true.
//!
//! ```text
//! checks/peers/apiserver/build
//! export KUBEBUILDER_ASSETS=$(checks/peers/apiserver/build --where | cut -d' ' -f2-)
//! cargo test --test real_apiserver -- --ignored --skip ::slow_ --skip soak:: --test-threads 1
//! ```
//!
//! `cargo test` builds this binary only if `--test` names it.
//! The tests that need the server are ignored by default, and fail if they are run without it. Those named `slow_…` take
//! half a minute or more each. `INFORMER_FAULT_SEED=N` chooses another random schedule of network faults.
#![cfg(unix)]

mod certificate;
mod children;
mod client;
mod collection_delete;
mod compare;
mod content;
mod credentials;
mod definition;
mod deletion;
mod discovery;
mod every_kind;
mod example;
mod exporter;
mod failover;
mod filter;
mod frozen;
mod harness;
mod kinds;
mod kubectl;
mod late_etcd;
mod leader_task;
mod namespaces;
mod network;
mod operator;
mod optional;
mod outage;
mod plan;
mod programs;
mod protobuf;
mod quantity;
mod recovery;
mod refused;
mod related_namespaces;
mod restart;
mod restore;
mod rollouts;
mod sharding;
mod soak;
mod standby;
mod status;
mod sync;
mod testkit;
mod two_servers;
mod watcher;
