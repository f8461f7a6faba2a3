//! The part of each adapter's prelude that does not depend on the runtime.

pub use crate::adapters::exports::objects::LossyObjectMeta;
pub use crate::adapters::exports::objects::{controller_reference, set_condition, set_controller_reference};
pub use crate::adapters::exports::projection;
pub use crate::adapters::exports::triggers::{Predicate, generation_changed, mapped};
pub use crate::adapters::exports::{Child, Condition, ListOptions, Metadata};
pub use crate::adapters::exports::{
    Config, Context, DeleteOptions, DynamicObject, Error, FactoryOptions, InformerSpec, Key, LabelSelector, Lister,
    Lookup, Meta, Notification, Obj, Object, Outcome, ReconcileError, Resource,
};
pub use crate::adapters::exports::{End, Need, ParentStatus, Readiness, Rollout, impl_object};
pub use crate::adapters::exports::{LeaderElection, ManagerOptions, RunWhen};
pub use crate::adapters::exports::{ShardBy, Sharding};
pub use std::time::Duration;
