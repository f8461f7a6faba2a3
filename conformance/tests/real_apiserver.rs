//! Against a real kube-apiserver and etcd on loopback (`peers/apiserver`): whether what we believe about the API is true.
//!
//! ```text
//! peers/apiserver/build
//! export KUBEBUILDER_ASSETS=$(peers/apiserver/build --where | cut -d' ' -f2-)
//! cargo test --test real_apiserver -- --ignored --skip ::slow_ --skip soak:: --test-threads 1
//! ```
//!
//! The tests that need the server are ignored by default, and fail if they are run without it. Those named `slow_…` take
//! half a minute or more each. `INFORMER_FAULT_SEED=N` chooses another random schedule of network faults.
#![cfg(unix)]

#[path = "real_apiserver/balancer.rs"]
mod balancer;
#[path = "real_apiserver/certificate.rs"]
mod certificate;
#[path = "real_apiserver/children.rs"]
mod children;
#[path = "real_apiserver/client/mod.rs"]
mod client;
#[path = "real_apiserver/collection_delete.rs"]
mod collection_delete;
#[path = "real_apiserver/compare.rs"]
mod compare;
#[path = "real_apiserver/content.rs"]
mod content;
#[path = "real_apiserver/credentials.rs"]
mod credentials;
#[path = "real_apiserver/definition.rs"]
mod definition;
#[path = "real_apiserver/deletion.rs"]
mod deletion;
#[path = "real_apiserver/discovery.rs"]
mod discovery;
#[path = "real_apiserver/failover.rs"]
mod failover;
#[path = "real_apiserver/frozen.rs"]
mod frozen;
#[path = "real_apiserver/harness.rs"]
mod harness;
#[path = "real_apiserver/http.rs"]
mod http;
#[path = "real_apiserver/kinds.rs"]
mod kinds;
#[path = "real_apiserver/kubectl.rs"]
mod kubectl;
#[path = "real_apiserver/late_etcd.rs"]
mod late_etcd;
#[path = "real_apiserver/late_watches.rs"]
mod late_watches;
#[path = "real_apiserver/leader_task.rs"]
mod leader_task;
#[path = "real_apiserver/namespaces.rs"]
mod namespaces;
#[path = "real_apiserver/network.rs"]
mod network;
#[path = "real_apiserver/operator.rs"]
mod operator;
#[path = "real_apiserver/optional.rs"]
mod optional;
#[path = "real_apiserver/outage.rs"]
mod outage;
#[path = "real_apiserver/plan/mod.rs"]
mod plan;
#[path = "real_apiserver/process.rs"]
mod process;
#[path = "real_apiserver/programs.rs"]
mod programs;
#[path = "real_apiserver/protobuf.rs"]
mod protobuf;
#[path = "real_apiserver/proxy.rs"]
mod proxy;
#[path = "real_apiserver/recovery.rs"]
mod recovery;
#[path = "real_apiserver/refused.rs"]
mod refused;
#[path = "real_apiserver/restart.rs"]
mod restart;
#[path = "real_apiserver/restore.rs"]
mod restore;
#[path = "real_apiserver/rollouts/mod.rs"]
mod rollouts;
#[path = "real_apiserver/sharding.rs"]
mod sharding;
#[path = "real_apiserver/soak.rs"]
mod soak;
#[path = "real_apiserver/standby.rs"]
mod standby;
#[path = "real_apiserver/status.rs"]
mod status;
#[path = "real_apiserver/sync.rs"]
mod sync;
#[path = "real_apiserver/testkit.rs"]
mod testkit;
#[path = "real_apiserver/two_servers.rs"]
mod two_servers;
#[path = "real_apiserver/watcher.rs"]
mod watcher;
