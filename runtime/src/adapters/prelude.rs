//! The part of each adapter's prelude that does not depend on the runtime.

pub use crate::exports::{
    Child, Condition, ListOptions, Metadata, controller_reference, set_condition, set_controller_reference,
};
pub use crate::exports::{
    Config, Context, DeleteOptions, DynamicObject, Error, FactoryOptions, InformerSpec, Key, LabelSelector, Lister,
    Lookup, Meta, Notification, Obj, Object, Outcome, Predicate, ReconcileError, Resource, generation_changed, mapped,
};
pub use crate::exports::{End, Need, ParentStatus, Readiness, Rollout, impl_object};
pub use crate::exports::{LeaderElection, ManagerOptions, RunWhen};
pub use crate::exports::{LossyObjectMeta, projection};
pub use crate::exports::{ShardBy, Sharding};
pub use std::time::Duration;
