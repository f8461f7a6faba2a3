//! The part of each adapter's prelude that does not depend on the runtime.

pub use super::exports::objects::{LossyObjectMeta, controller_reference, set_condition, set_controller_reference};
#[cfg(feature = "operator")]
pub use super::exports::triggers::{Predicate, generation_changed, mapped};
#[cfg(feature = "operator")]
pub use super::exports::{
    Child, Context, End, LeaderElection, ManagerOptions, Need, Outcome, ParentStatus, Readiness, ReconcileError,
    Rollout, RunWhen, Sharding,
};
pub use super::exports::{
    Compact, Condition, Config, DeleteOptions, DynamicObject, Error, FactoryOptions, InformerSpec, Key, LabelSelector,
    ListOptions, Lister, Lookup, Meta, Metadata, Notification, Obj, Object, Resource, ShardBy, impl_object, projection,
};
pub use std::time::Duration;
