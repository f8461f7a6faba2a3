//! The names that every adapter re-exports: those of a typical operator at its root, and the others in modules by task.

pub use crate::base::error::ErrorKind;
pub use crate::client::api::{DeleteOptions, ListOptions};
pub use crate::informers::cache::compact::Compact;
pub use crate::informers::cache::lister::{Index, Lister};
pub use crate::informers::factory::FactoryOptions;
pub use crate::informers::informer::{InformerHandle, InformerSpec};
#[cfg(feature = "operator")]
pub use crate::operators::controller::{AppliedChild, Context};
#[cfg(feature = "operator")]
pub use crate::operators::leader::LeaderElection;
#[cfg(feature = "operator")]
pub use crate::operators::manager::{ManagerError, ManagerHandle, ManagerOptions, RunWhen, StopReason};
#[cfg(feature = "operator")]
pub use crate::operators::sharding::Sharding;
pub use crate::{Config, Error};
#[cfg(feature = "operator")]
pub use informer_core::controller::Outcome;
pub use informer_core::controller::ReconcileError;
pub use informer_core::listener::Notification;
pub use informer_core::object::{Condition, DynamicObject, Key, Meta, Metadata, MetadataOnly, Obj, Object, Resource};
pub use informer_core::selector::{FieldSelector, LabelSelector, ShardBy};
pub use informer_core::store::Lookup;
pub use informer_core::{impl_object, projection};
#[cfg(feature = "operator")]
pub use informer_operator::{CheckReport, Need, ParentStatus};
#[cfg(feature = "operator")]
pub use informer_operator::{Child, End, Plan, Readiness, Rollout};
#[cfg(feature = "metrics")]
pub use prometheus_client;

/// Tuning informers, and reading, paging and saving their caches.
pub mod caching {
    pub use crate::informers::cache::indexer::Indexer;
    pub use crate::informers::cache::mutation_detector::MutationCheck;
    pub use crate::informers::cache::own_writes::OwnWrites;
    pub use crate::informers::cache::pages::{Page, PageToken, Pages};
    pub use crate::informers::factory::Leased;
    pub use crate::informers::informer::{InformerDefaults, Namespaces};
    pub use informer_core::fifo::QueueKind;
    pub use informer_core::informer::Conflict;
    pub use informer_core::lister::{Objects, TokenError};
    pub use informer_core::lister::{OverlayError, Settled};
    pub use informer_core::reflector::{ListStrategy, Tuning};
    pub use informer_core::selector::{SelectorError, Shard, ShardError};
    pub use informer_core::store::checkpoint::{Saved, SavedError};
    pub use informer_core::store::{
        IndexError, IndexValue, IndexValues, Seen, Snapshot, Store, Undecodable, UnknownCause,
    };
    pub use informer_core::wire::Limits;
}

/// The settings and errors of a [`Config`].
pub mod connection {
    pub use crate::client::config::{
        ConfigError, ConfigErrorKind, HttpVersion, Impersonation, Pings, Secret, TokenCell, TokenSource,
    };
}

/// Receiving an informer's changes without a controller.
pub mod handlers {
    pub use crate::informers::events::acked::{Item, ItemOptions};
    pub use crate::informers::handler::{HandlerOptions, Registration};
    pub use informer_core::listener::{Cause, Delivery, Overflow, Recreated, RingStats};
}

/// Observers, health reports, and the hooks of [`FactoryOptions`].
pub mod monitoring {
    pub use crate::base::clock::WallClock;
    #[cfg(feature = "operator")]
    pub use crate::base::observe::ElectionEvent;
    pub use crate::base::observe::{Awaited, ChildAction, ChildChange, Gate, Observed, Observer};
    pub use crate::informers::informer::{Health, InformerHealth};
    #[cfg(feature = "metrics")]
    pub use crate::metrics::MetricsCollector;
    pub use crate::{Behind, Lagging};
    pub use informer_core::Escaped;
    pub use informer_core::controller::{Counts, Finished, Overdue, Verdict};
    pub use informer_core::informer::{NamespaceStatus, Notice};
    pub use informer_core::reflector::{Failure, ListProgress, Phase};
    pub use informer_core::wire::{Request, Verb};
    #[cfg(feature = "operator")]
    pub use informer_operator::leader::End as ElectionEnd;
}

/// The parts of an object, owner references and conditions.
pub mod objects {
    pub use crate::client::api::set_condition;
    pub use informer_core::object::{
        AsObject, DecodeError, Foreign, ForeignProtobuf, Identity, KeyError, KeyRef, LossyObjectMeta, ManagedFields,
        OwnerError, OwnerRef, OwnerReference, OwnersMut, ParseResourceError, StatusCondition, StringMap, Uid, UidRef,
        UpdateBody, Version, VersionRef, controller_reference, set_controller_reference, set_owner_reference,
    };
    pub use informer_core::wire::{Quantity, QuantityError, parse_quantity};
    #[cfg(feature = "operator")]
    pub use informer_operator::IntoChild;
}

/// Retry delays, and a work queue for use without a controller.
pub mod queues {
    pub use crate::informers::workqueue::{FlushError, Priority, RateLimiter, WorkError, WorkItem, WorkQueue};
    pub use informer_core::listener::ObjectChange;
    pub use informer_core::queue::Limiter;
}

/// The options, results and errors of API calls, and discovery.
pub mod requests {
    pub use crate::client::api::{
        ApiError, ApiResource, DEFAULT_TIMEOUT, Deletion, Discovery, DiscoveryFailure, FieldValidation, ObjectList,
        Operation, PatchType, Preconditions, PropagationPolicy, ResolveError, Scale, StatusCause,
    };
    pub use informer_core::wire::Status;
}

/// Filling a cache from something other than the API server.
pub mod sources {
    pub use crate::base::error::Refusal;
    pub use crate::informers::informer::manual::{FedSpec, Feeder, Refused};
    pub use crate::informers::informer::source::{SourceError, SourceEvent};
    pub use informer_core::informer::Change;
}

/// Predicates and mappers, which decide what a change enqueues.
#[cfg(feature = "operator")]
pub mod triggers {
    pub use crate::operators::controller::SourceHandle;
    pub use informer_core::controller::{
        Itself, Keys, Mapped, Mapper, OwnerOf, OwnerScopeError, Predicate, Vote, When, annotations_changed, any,
        controller_of, finalizers_changed, generation_changed, itself, labels_changed, labels_match, mapped, owners_of,
        resource_version_changed, when,
    };
}
