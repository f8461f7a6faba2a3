//! An ordinary kube-rs operator, which publishes each `Page` as a ConfigMap.
//!
//! [`page`], [`reconciler`] and [`webhooks`] use only kube. [`on_kube_runtime`] and [`on_informer`] are two `main`s for them.

pub mod demo;
pub mod manifests;
pub mod on_informer;
pub mod on_kube_runtime;
pub mod page;
pub mod reconciler;
pub mod webhooks;

/// A result with any error.
pub type Result<T = (), E = Box<dyn std::error::Error + Send + Sync>> = std::result::Result<T, E>;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/from-kube-rs.md")]
struct FromKubeRs;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Webhooks;
