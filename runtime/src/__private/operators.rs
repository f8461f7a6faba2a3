//! The plumbing of controllers, managers and operators.

pub use crate::base::observe::trace::{CacheLookup, Reconciled, StatedChild};
pub use crate::informers::factory::supervisor::is_sharded;
use crate::operators::controller::ControllerBuilder;
pub use crate::operators::controller::calls::{apply_child, delete_children, may_roll_out, save_status};
pub use crate::operators::controller::context::context_controller;
pub use crate::operators::controller::context::{context_client, context_events, with_context_client};
pub use crate::operators::controller::failing_keys::{FailingKey, failing_keys, throttled_keys};
pub use crate::operators::controller::fetch::fetch;
pub use crate::operators::controller::reconciler::{Functions, UserFunction};
pub use crate::operators::controller::related::confine;
pub use crate::operators::controller::traced::{
    Subscription, last_reconciles, reconcile_again, subscription, trace_reconciles,
};
pub use crate::operators::external::{ExternalClient, ExternalRequest, PreparedRequest};
pub use crate::operators::leader::host::{Host, Job};
#[cfg(feature = "http-server")]
pub use crate::operators::manager::http::server::bind;
pub use crate::operators::manager::lifecycle::exploration::{AnyManager, Explored, OnExit, prepare_exploration};
pub use crate::operators::manager::lifecycle::needs::skip_check_requests;
pub use crate::operators::manager::task::{Task, TaskBody, TaskFactory};
pub use crate::operators::program::{AnyOperator, Placement, Program, Watched, heartbeat};
#[cfg(feature = "main")]
pub use crate::operators::program::{
    AnyWebhooks, FlagNames, Installation, Invocation, ManifestOptions, NoFlags, ServeOptions, Step, WEBHOOK_PORT, crds,
    crds_with, manifests,
};
pub use crate::operators::reconcile::{Pending, SendRequest, run_blocking};
#[cfg(feature = "main")]
pub use clap::Args;
pub use informer_operator::__private::reconcile::Policy;

/// Gives a controller the defaults of `informer-kube`.
pub fn for_kube<T: informer_core::Object>(builder: ControllerBuilder<T>) -> ControllerBuilder<T> {
    builder.for_kube()
}

/// Makes the library end the controller's reconciles.
pub fn with_policy<T: informer_core::Object + serde::Serialize>(
    builder: ControllerBuilder<T>,
    policy: Policy,
) -> ControllerBuilder<T> {
    builder.with_policy(policy)
}

/// Makes the related kinds of a controller follow the namespaces of its `Operator`.
pub fn in_namespaces<T: informer_core::Object>(
    builder: ControllerBuilder<T>,
    namespaces: Option<std::collections::BTreeSet<String>>,
) -> ControllerBuilder<T> {
    builder.in_namespaces(namespaces)
}

/// Gives a controller the namespaces and CRDs of its `Operator`.
pub fn placed<T: informer_core::Object>(builder: ControllerBuilder<T>, placement: &Placement) -> ControllerBuilder<T> {
    in_namespaces(builder, placement.namespaces.clone()).with_own_kinds(&placement.own_parents)
}
