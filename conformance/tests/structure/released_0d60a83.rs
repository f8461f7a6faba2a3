//! The re-exports that release 0d60a83 added to those in `released_exports`. Never edit this list.
//!
//! `informer-kube` re-exports nothing from other crates. Its paths are in its own tests.
#![allow(unused_imports, deprecated)]

macro_rules! shared_names {
    ($($root:ident)::+) => {
        use $($root)::+::{
            AppliedChild, Child, ErrorKind, Foreign, LossyObjectMeta, RunWhen, SourceHandle, caching, connection,
            handlers, monitoring, objects, queues, requests, sources, triggers,
        };
    };
}

macro_rules! shared_modules {
    ($($root:ident)::+) => {
        use $($root)::+::caching::{
            Conflict, IndexError, IndexValue, IndexValues, Indexer, InformerDefaults, Leased, Limits, ListStrategy,
            MutationCheck, Namespaces, Objects, OverlayError, OwnWrites, Page, PageToken, Pages, QueueKind, Saved,
            SavedError, Seen, SelectorError, Snapshot, Store, TokenError, Tuning, Undecodable,
        };
        use $($root)::+::connection::{
            ConfigError, ConfigErrorKind, HttpVersion, Impersonation, Pings, Secret, TokenSource,
        };
        use $($root)::+::handlers::{
            Cause, Delivery, HandlerOptions, Item, ItemOptions, Overflow, Recreated, Registration,
        };
        use $($root)::+::monitoring::{
            Awaited, Behind, Counts, ElectionEvent, Escaped, Failure, Finished, Gate, Health, InformerHealth, Lagging,
            ListProgress, NamespaceStatus, Notice, Observed, Observer, Overdue, Phase, Request, Verb, Verdict,
            WallClock,
        };
        use $($root)::+::objects::{
            AsObject, DecodeError, Foreign, Identity, KeyError, KeyRef, LossyObjectMeta, ManagedFields, OwnerError,
            OwnerRef, OwnerReference, OwnersMut, ParseResourceError, StatusCondition, StringMap, Uid, UidRef, Version,
            VersionRef, controller_reference, set_condition, set_controller_reference, set_owner_reference,
        };
        use $($root)::+::queues::{Limiter, Priority, RateLimiter, WorkItem, WorkQueue};
        use $($root)::+::requests::{
            ApiError, ApiResource, DEFAULT_TIMEOUT, Deletion, Discovery, DiscoveryFailure, FieldValidation, ObjectList,
            Operation, PatchType, Preconditions, PropagationPolicy, ResolveError, Scale, Status,
        };
        use $($root)::+::sources::{Change, FedSpec, Feeder, Refusal, Refused, SourceError, SourceEvent};
        use $($root)::+::triggers::{
            Keys, Mapped, Mapper, OwnerOf, OwnerScopeError, Predicate, SourceHandle, When, annotations_changed, any,
            controller_of, finalizers_changed, generation_changed, itself, labels_changed, labels_match, mapped,
            owners_of, resource_version_changed, when,
        };
    };
}

const _: () = {
    shared_names!(informer_runtime::exports);
};
const _: () = {
    shared_modules!(informer_runtime::exports);
};
const _: () = {
    use informer_runtime::prelude::{Child, RunWhen};
};
const _: () = {
    shared_names!(informer_tokio);
    use informer_tokio::{ContextExt, TaskContext};
};
const _: () = {
    shared_modules!(informer_tokio);
};
const _: () = {
    use informer_tokio::prelude::{Child, ContextExt, RunWhen, TaskContext};
};
const _: () = {
    shared_names!(informer_smol);
    use informer_smol::{ContextExt, TaskContext};
};
const _: () = {
    shared_modules!(informer_smol);
};
const _: () = {
    use informer_smol::prelude::{Child, ContextExt, RunWhen, TaskContext};
};
const _: () = {
    shared_names!(informer_blocking);
    use informer_blocking::{ContextExt, TaskContext};
};
const _: () = {
    shared_modules!(informer_blocking);
};
const _: () = {
    use informer_blocking::prelude::{Child, ContextExt, RunWhen, TaskContext};
};
const _: () = {
    use informer_runtime::cache::pages::{Page, PageToken};
    use informer_runtime::workqueue::Priority;
};
const _: () = {
    use informer_testkit::{BoxError, Cluster, Error, Explorer, Fault, Finding, Idle, Objects, Report, Server};
};
