//! Test Kubernetes controllers without a cluster, on any of this library's runtimes.
//!
//! - [`Cluster`] starts a simulated or a real API server with objects from YAML, injects [`Fault`]s, and waits until
//!   controllers are idle, so that tests need no sleeps. If kube-controller-manager is available, the real server also
//!   rolls out workloads. A real server can call closures as admission [`Webhook`]s.
//! - [`Explorer`], which is experimental, checks that the same inputs produce the same cluster state, and then runs a list of steps many times,
//!   each time with one crash, failed request, stale cache or missed change. `docs/exploration.md` describes it.
//!
//! The manual's page `docs/testing.md` has examples.

mod cluster;
mod error;
mod explore;
mod fixtures;
mod idle;
mod objects;
mod operator;
mod outage;
mod panics;
mod pod_state;
mod real;
mod script;
mod state;
mod unblock;
mod webhook;
mod yaml;

pub use cluster::Cluster;
pub use error::{BoxError, Error};
pub use explore::{Explorer, Finding, Objects, Report};
pub use idle::Idle;
pub use informer_sim::{Fault, Server};
pub use operator::RunningOperator;
pub use outage::EtcdSnapshot;
pub use pod_state::PodState;
pub use webhook::{Admission, Denial, Webhook};

/// The launcher of a real server, for this project's own tests. It can change in any release.
#[doc(hidden)]
pub mod __private {
    pub use crate::real::process::{Processes, Program};
    pub use crate::real::servers::{Options, Overrides, Ports, Servers, Storage, stable_listener};
}
