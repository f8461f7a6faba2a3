//! Runs an existing kube-rs operator under the manager of [`informer_tokio`]. Its set-up code changes, and its reconcilers stay.
//!
//! - [`KubeControllerExt::start_kube`] takes kube-runtime's `reconcile`, `error_policy` and context.
//! - [`adapt_kube!`] derives informers from your `kube::Resource` types, and adapts stores, mappers and predicates.
//! - `kube5::client` builds a `kube::Client` with leader and shard fencing, `read_own_writes` and request metrics.
//!
//! ```no_run
//! use informer_kube::KubeControllerExt;
//! use informer_tokio::{Client, Controller, LeaderElection, Manager, ManagerOptions};
//! use k8s_openapi::api::core::v1::ConfigMap;
//! use kube::runtime::controller::Action;
//! use std::{sync::Arc, time::Duration};
//!
//! async fn reconcile(map: Arc<ConfigMap>, client: Arc<kube::Client>) -> Result<Action, kube::Error> {
//!     Ok(Action::await_change())
//! }
//!
//! fn error_policy(map: Arc<ConfigMap>, error: &kube::Error, client: Arc<kube::Client>) -> Action {
//!     Action::requeue(Duration::from_secs(5))
//! }
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let options = ManagerOptions::new().leader_election(LeaderElection::new("my-operator")).standby_on_lease_loss();
//! let manager = Manager::new(Client::connect_default()?, options)?;
//! let client = informer_kube::kube5::client(manager.factory().client(), kube::Config::infer().await?)?;
//! Controller::new(manager.factory().informer::<ConfigMap>()).start_kube(reconcile, error_policy, Arc::new(client));
//! manager.run().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Other versions of kube
//!
//! Only the default feature `kube5` depends on kube. For another major version, turn it off, add a [`FenceLayer`] to your
//! client, and create your informers with [`adapt_kube!`].
#![cfg_attr(docsrs, feature(doc_cfg))]

#[doc(hidden)]
pub mod __private;
mod action;
mod adapt;
mod controller;
#[cfg(feature = "kube5")]
pub mod kube5;
mod layer;
mod object;

pub use controller::KubeControllerExt;
pub use layer::{FenceLayer, FenceService};
pub use object::KubeObject;
