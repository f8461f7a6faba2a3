//! The names that every adapter re-exports: those of a typical operator at its root, and the others in modules by task.

/// The names and modules that an adapter shows at its root.
#[doc(hidden)]
pub mod __shown {
    pub use super::{caching, connection, handlers, monitoring, objects, queues, requests, sources, triggers};
    pub use crate::api::{DeleteOptions, ListOptions};
    pub use crate::cache::compact::Compact;
    pub use crate::cache::lister::{Index, Lister};
    pub use crate::controller::{AppliedChild, Context};
    pub use crate::error::ErrorKind;
    pub use crate::factory::FactoryOptions;
    pub use crate::informer::{InformerHandle, InformerSpec};
    pub use crate::leader::LeaderElection;
    pub use crate::manager::{ManagerError, ManagerHandle, ManagerOptions, RunWhen, StopReason};
    pub use crate::sharding::Sharding;
    pub use crate::{Config, Error};
    pub use informer_core::controller::{Child, End, Outcome, Plan, Readiness, ReconcileError, Rollout};
    pub use informer_core::listener::Notification;
    pub use informer_core::object::{
        Condition, DynamicObject, Key, Meta, Metadata, MetadataOnly, Obj, Object, Resource,
    };
    pub use informer_core::operator::{CheckReport, Need, ParentStatus};
    pub use informer_core::selector::{FieldSelector, LabelSelector, ShardBy};
    pub use informer_core::store::Lookup;
    pub use informer_core::{impl_object, projection};
    #[cfg(feature = "metrics")]
    pub use prometheus_client;
}

pub use __shown::*;

// Earlier releases had every name at the root.
#[doc(hidden)]
pub use {
    crate::controller::GATE_PATIENCE,
    informer_core::controller::{Itself, Vote},
    informer_core::listener::RingStats,
    informer_core::lister::overlay::Settled,
    informer_core::object::ObjectMeta,
};
#[doc(hidden)]
pub use {
    caching::*, connection::*, handlers::*, monitoring::*, objects::*, queues::*, requests::*, sources::*, triggers::*,
};

/// Tuning informers, and reading, paging and saving their caches.
pub mod caching {
    pub use crate::cache::indexer::Indexer;
    pub use crate::cache::mutation_detector::MutationCheck;
    pub use crate::cache::own_writes::OwnWrites;
    pub use crate::cache::pages::{Page, PageToken, Pages};
    pub use crate::factory::Leased;
    pub use crate::informer::{InformerDefaults, Namespaces};
    pub use informer_core::fifo::QueueKind;
    pub use informer_core::informer::registry::Conflict;
    pub use informer_core::lister::overlay::OverlayError;
    pub use informer_core::lister::{Objects, TokenError};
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
    pub use crate::config::{ConfigError, ConfigErrorKind, HttpVersion, Impersonation, Pings, Secret, TokenSource};
}

/// Receiving an informer's changes without a controller.
pub mod handlers {
    pub use crate::events::acked::{Item, ItemOptions};
    pub use crate::handler::{HandlerOptions, Registration};
    pub use informer_core::listener::{Cause, Delivery, Overflow, Recreated};
}

/// Observers, health reports, and the hooks of [`FactoryOptions`].
pub mod monitoring {
    pub use crate::clock::WallClock;
    pub use crate::informer::{Health, InformerHealth};
    #[cfg(feature = "metrics")]
    pub use crate::metrics::MetricsCollector;
    pub use crate::observe::{Awaited, ChildAction, ChildChange, ElectionEvent, Gate, Observed, Observer};
    pub use crate::{Behind, Lagging};
    pub use informer_core::Escaped;
    pub use informer_core::controller::{Counts, Finished, Overdue, Verdict};
    pub use informer_core::informer::{NamespaceStatus, Notice};
    pub use informer_core::reflector::{Failure, ListProgress, Phase};
    pub use informer_core::wire::{Request, Verb};
}

/// The parts of an object, owner references and conditions.
pub mod objects {
    pub use crate::api::set_condition;
    pub use informer_core::controller::IntoChild;
    pub use informer_core::object::{
        AsObject, DecodeError, Foreign, ForeignProtobuf, Identity, KeyError, KeyRef, LossyObjectMeta, ManagedFields,
        OwnerError, OwnerRef, OwnerReference, OwnersMut, ParseResourceError, StatusCondition, StringMap, Uid, UidRef,
        UpdateBody, Version, VersionRef, controller_reference, set_controller_reference, set_owner_reference,
    };
    pub use informer_core::wire::parse_quantity;
}

/// Retry delays, and a work queue for use without a controller.
pub mod queues {
    pub use crate::workqueue::{Priority, RateLimiter, WorkError, WorkItem, WorkQueue};
    pub use informer_core::queue::Limiter;
}

/// The options, results and errors of API calls, and discovery.
pub mod requests {
    pub use crate::api::{
        ApiError, ApiResource, DEFAULT_TIMEOUT, Deletion, Discovery, DiscoveryFailure, FieldValidation, ObjectList,
        Operation, PatchType, Preconditions, PropagationPolicy, ResolveError, Scale,
    };
    pub use informer_core::wire::Status;
}

/// Filling a cache from something other than the API server.
pub mod sources {
    pub use crate::error::Refusal;
    pub use crate::informer::manual::{FedSpec, Feeder, Refused};
    pub use crate::informer::source::{SourceError, SourceEvent};
    pub use informer_core::informer::manual::Change;
}

/// Predicates and mappers, which decide what a change enqueues.
pub mod triggers {
    pub use crate::controller::SourceHandle;
    pub use informer_core::controller::{
        Keys, Mapped, Mapper, OwnerOf, OwnerScopeError, Predicate, When, annotations_changed, any, controller_of,
        finalizers_changed, generation_changed, itself, labels_changed, labels_match, mapped, owners_of,
        resource_version_changed, when,
    };
}
