//! An operator's decisions about its children, status, readiness, rollouts and plans, and what it needs from its cluster.
//!
//! A reconciler states each [`Child`] that should exist. The code here decides which request that takes, if any, and a runtime
//! sends it. The manual's page on children describes the behaviour.

pub(crate) mod api_versions;
pub(crate) mod children;
pub(crate) mod field_mask;
mod fieldset;
pub(crate) mod installation;
pub(crate) mod json;
pub(crate) mod needs;
mod openapi;
pub(crate) mod plan;
pub(crate) mod pods;
pub(crate) mod pruning;
pub(crate) mod readiness;
pub(crate) mod ready_notes;
mod releases;
pub(crate) mod rollout;
pub(crate) mod status;
pub(crate) mod unconverted;
pub(crate) mod view;
pub(crate) mod volumes;

pub use children::{Child, IntoChild};
pub use needs::{CheckReport, Need};
pub use plan::Plan;
pub use readiness::Readiness;
pub use rollout::Rollout;
pub use status::ParentStatus;
