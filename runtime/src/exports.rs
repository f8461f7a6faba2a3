//! The names that every adapter re-exports at its root.

pub use crate::api::{ApiError, DEFAULT_TIMEOUT, DeleteOptions, Deletion, Preconditions, PropagationPolicy};
pub use crate::api::{ApiResource, Discovery, DiscoveryFailure, ResolveError};
pub use crate::api::{FieldValidation, ListOptions, ObjectList, Operation, PatchType, Scale, set_condition};
pub use crate::cache::compact::Compact;
pub use crate::cache::indexer::Indexer;
pub use crate::cache::lister::{Index, Lister};
pub use crate::cache::mutation_detector::MutationCheck;
pub use crate::cache::own_writes::OwnWrites;
pub use crate::cache::pages::{Page, PageToken, Pages};
pub use crate::clock::WallClock;
pub use crate::config::{ConfigError, ConfigErrorKind, HttpVersion, Impersonation, Pings, Secret, TokenSource};
pub use crate::controller::SourceHandle;
pub use crate::controller::{AppliedChild, Context, GATE_PATIENCE};
pub use crate::error::ErrorKind;
pub use crate::error::Refusal;
pub use crate::events::acked::{Item, ItemOptions};
pub use crate::factory::{FactoryOptions, Leased};
pub use crate::handler::{HandlerOptions, Registration};
pub use crate::informer::manual::{FedSpec, Feeder, Refused};
pub use crate::informer::source::{SourceError, SourceEvent};
pub use crate::informer::{Health, InformerHealth};
pub use crate::informer::{InformerDefaults, InformerHandle, InformerSpec, Namespaces};
pub use crate::leader::LeaderElection;
pub use crate::manager::RunWhen;
pub use crate::manager::{ManagerError, ManagerHandle, ManagerOptions, StopReason};
pub use crate::observe::ElectionEvent;
pub use crate::observe::{Awaited, Gate, Observed, Observer};
pub use crate::sharding::Sharding;
pub use crate::workqueue::{Priority, RateLimiter, WorkItem, WorkQueue};
pub use crate::{Behind, Config, Error, Lagging};
pub use informer_core::Escaped;
pub use informer_core::controller::{
    Child, Counts, Finished, Itself, Keys, Mapped, Mapper, Outcome, Overdue, OwnerOf, OwnerScopeError, Predicate,
    ReconcileError, Verdict, Vote, When, annotations_changed, any, controller_of, finalizers_changed,
    generation_changed, itself, labels_changed, labels_match, mapped, owners_of, resource_version_changed, when,
};
pub use informer_core::factory::Conflict;
pub use informer_core::fed::Change;
pub use informer_core::fifo::QueueKind;
pub use informer_core::informer::{NamespaceStatus, Notice};
pub use informer_core::listener::{Cause, Delivery, Notification, Overflow, Recreated, RingStats};
pub use informer_core::lister::{Objects, TokenError};
pub use informer_core::object::Foreign;
pub use informer_core::object::MetadataOnly;
pub use informer_core::object::{
    AsObject, Condition, ManagedFields, Metadata, OwnerError, OwnersMut, StatusCondition, controller_reference,
    set_controller_reference, set_owner_reference,
};
pub use informer_core::object::{
    DecodeError, DynamicObject, Identity, Key, KeyError, KeyRef, Meta, Obj, Object, ObjectMeta, OwnerRef,
    OwnerReference, ParseResourceError, Resource, StringMap, Uid, UidRef, Version, VersionRef,
};
pub use informer_core::overlay::{OverlayError, Settled};
pub use informer_core::queue::Limiter;
pub use informer_core::reflector::{Failure, ListProgress, ListStrategy, Phase, Tuning};
pub use informer_core::saved::{Saved, SavedError};
pub use informer_core::selector::{FieldSelector, LabelSelector, SelectorError, ShardBy};
pub use informer_core::store::{IndexError, IndexValue, IndexValues, Lookup, Seen, Snapshot, Store, Undecodable};
pub use informer_core::wire::{Limits, Request, Status, Verb};
#[cfg(feature = "metrics")]
pub use prometheus_client;
