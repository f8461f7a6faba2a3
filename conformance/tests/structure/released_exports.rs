//! The re-exports of release 531468e, which `.ci/semver` cannot follow across crates. Never edit this list.
#![allow(unused_imports, deprecated)]

macro_rules! shared_names {
    ($($root:ident)::+) => {
        use $($root)::+::{
            ApiError, ApiResource, AsObject, Awaited, Behind, Cause, Change, Compact, Condition, Config,
            ConfigError, ConfigErrorKind, Conflict, Context, Counts, DEFAULT_TIMEOUT, DecodeError, DeleteOptions,
            Deletion, Delivery, Discovery, DiscoveryFailure, DynamicObject, ElectionEvent, Error, Escaped,
            FactoryOptions, Failure, FedSpec, Feeder, FieldSelector, FieldValidation, Finished, GATE_PATIENCE, Gate,
            HandlerOptions, Health, HttpVersion, Identity, Impersonation, Index, IndexError, IndexValue,
            IndexValues, Indexer, InformerDefaults, InformerHandle, InformerHealth, InformerSpec, Item, ItemOptions,
            Itself, Key, KeyError, KeyRef, Keys, LabelSelector, Lagging, LeaderElection, Leased, Limiter, Limits,
            ListOptions, ListProgress, ListStrategy, Lister, Lookup, ManagedFields, ManagerError, ManagerHandle,
            ManagerOptions, Mapped, Mapper, Meta, Metadata, MetadataOnly, MutationCheck, NamespaceStatus,
            Namespaces, Notice, Notification, Obj, Object, ObjectList, ObjectMeta, Objects, Observed, Observer,
            Operation, Outcome, Overdue, Overflow, OverlayError, OwnWrites, OwnerError, OwnerOf, OwnerRef,
            OwnerReference, OwnerScopeError, OwnersMut, Page, PageToken, Pages, ParseResourceError, PatchType,
            Phase, Pings, Preconditions, Predicate, Priority, PropagationPolicy, QueueKind, RateLimiter,
            ReconcileError, Recreated, Refusal, Refused, Registration, Request, ResolveError, Resource, RingStats,
            Saved, SavedError, Scale, Secret, Seen, SelectorError, Settled, ShardBy, Sharding, Snapshot,
            SourceError, SourceEvent, Status, StatusCondition, StopReason, Store, StringMap, TokenError,
            TokenSource, Tuning, Uid, UidRef, Undecodable, Verb, Verdict, Version, VersionRef, Vote, WallClock,
            When, WorkItem, WorkQueue, annotations_changed, any, controller_of, controller_reference,
            finalizers_changed, generation_changed, itself, labels_changed, labels_match, mapped, owners_of,
            resource_version_changed, set_condition, set_controller_reference, set_owner_reference, when,
        };
    };
}

macro_rules! shared_prelude {
    ($crate_name:ident) => {
        use $crate_name::prelude::{
            Condition, Config, Context, DeleteOptions, Duration, DynamicObject, Error, FactoryOptions, InformerSpec,
            Key, LabelSelector, LeaderElection, ListOptions, Lister, Lookup, ManagerOptions, Meta, Metadata,
            Notification, Obj, Object, Outcome, Predicate, ReconcileError, Resource, ShardBy, Sharding,
            controller_reference, generation_changed, mapped, set_condition, set_controller_reference,
        };
    };
}

const _: () = {
    shared_names!(informer_runtime::exports);
};
const _: () = {
    shared_prelude!(informer_runtime);
};
const _: () = {
    shared_names!(informer_tokio);
    use informer_tokio::{
        Api, AsyncListerWatcher, Client, Controller, EventRecorder, EventStream, Factory, Informer, ItemStream,
        Manager, RunningController, RunningInformer, core, runtime,
    };
};
const _: () = {
    shared_prelude!(informer_tokio);
    use informer_tokio::prelude::{Api, Client, Controller, EventRecorder, Factory, Informer, Manager};
};
const _: () = {
    shared_names!(informer_smol);
    use informer_smol::{
        Api, AsyncListerWatcher, Client, Controller, EventRecorder, EventStream, Factory, Informer, ItemStream,
        Manager, RunningController, RunningInformer, core, runtime,
    };
};
const _: () = {
    shared_prelude!(informer_smol);
    use informer_smol::prelude::{Api, Client, Controller, EventRecorder, Factory, Informer, Manager};
};
const _: () = {
    shared_names!(informer_blocking);
    use informer_blocking::{
        Api, Client, Controller, EventRecorder, Events, Factory, Informer, Items, ListerWatcher, Manager,
        RunningController, RunningInformer, core, runtime,
    };
};
const _: () = {
    shared_prelude!(informer_blocking);
    use informer_blocking::prelude::{Api, Client, Controller, EventRecorder, Factory, Informer, Manager};
};
