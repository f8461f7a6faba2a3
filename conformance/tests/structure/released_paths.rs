//! Every public path of release 0.1.0. A change that removes one fails to compile here. Never edit this list.
#![allow(unused_imports, deprecated)]

const _: () = {
    use informer_core::{
        DynamicObject, Key, KeyRef, Obj, Object, ObjectMeta, Resource, Uid, UidRef, Version, VersionRef,
    };
};
const _: () = {
    use informer_core::acknowledged::{Acknowledged, Given};
};
const _: () = {
    use informer_core::controller::{
        And, Any, Controller, ControllerConfig, Counts, Finished, GenerationChanged, Itself, Keys, Mapped, Mapper, Not,
        Or, Outcome, Overdue, OwnerOf, OwnerScopeError, Predicate, ReconcileError, ResourceVersionChanged, Run,
        Verdict, Vote, When, any, controller_of, generation_changed, itself, mapped, owners_of,
        resource_version_changed, when,
    };
};
const _: () = {
    use informer_core::decode::{BadItem, Codec, DecodeJob, Decoded, DecodedPart, Guard, Indexers, NoGuard};
};
const _: () = {
    use informer_core::factory::{Conflict, Fingerprint, Registry, Scope};
};
const _: () = {
    use informer_core::fed::{Change, Fed};
};
const _: () = {
    use informer_core::fifo::{
        COMMIT_EVENTS, Delta, DeltaFifo, DeltaKind, DeltaObject, Deltas, EXACT_DELTAS, InOrderQueue, KeyOf,
        KnownObjects, NothingKnown, QueueKind, Tombstone,
    };
};
const _: () = {
    use informer_core::filter::Filter;
};
const _: () = {
    use informer_core::informer::{
        DECODE_BYTES, HandlerId, IN_FLIGHT_BYTES, Informer, InformerConfig, Input, MIN_RESYNC, Notice, Output, Stats,
    };
};
const _: () = {
    use informer_core::listener::{
        Batch, Batches, Cause, DEFAULT_LIMIT, Delivery, Notification, Overflow, Recreated, Ring, RingStats, Turn, Walk,
    };
};
const _: () = {
    use informer_core::lister::{
        Detached, HANDLES_AT_ONCE, Iter, ListId, Lister, NamespaceLister, Objects, Page, PageToken, Selection,
        TokenError, View,
    };
};
const _: () = {
    use informer_core::object::{
        DecodeError, DynamicObject, Identity, Key, KeyError, KeyRef, Meta, Obj, Object, ObjectMeta, OwnerRef,
        OwnerReference, ParseResourceError, Resource, StringMap, Uid, UidRef, Version, VersionRef,
    };
};
const _: () = {
    use informer_core::overlay::{How, MAX_ENTRIES, Overlay, OverlayError, Settled, Standing};
};
const _: () = {
    use informer_core::queue::{Bucket, KeyState, Limiter, Place, QueueConfig, Ticket, WorkQueue};
};
const _: () = {
    use informer_core::reflector::{
        End, Failure, Health, ListStrategy, Phase, ReflectorConfig, Tuning, check_installed, reason, why,
    };
};
const _: () = {
    use informer_core::rng::Rng;
};
const _: () = {
    use informer_core::saved::{Saved, SavedError};
};
const _: () = {
    use informer_core::selector::{
        Expected, FieldRequirement, FieldSelector, LabelError, LabelPart, LabelSelector, LabelTest, MatchesNothing,
        Requirement, SelectorError, SelectorProblem, is_subdomain,
    };
};
const _: () = {
    use informer_core::shown::Shown;
};
const _: () = {
    use informer_core::store::{
        Commit, Committed, Fresh, Goal, IndexBuild, IndexDef, IndexError, IndexValue, IndexValues, LABEL_PREFIX,
        NAMESPACE, PreparedIndex, Receipt, RemovedIndex, Seen, Slot, Snapshot, Staged, Store, Unreachable, ValueText,
        ValueWalk, Values,
    };
};
const _: () = {
    use informer_core::time::{Clock, Deadline, Duration, Time};
};
const _: () = {
    use informer_core::wire::{
        Body, Control, Crc32, FrameDecoder, Gunzip, GzipError, Head, ItemKind, Limits, ListDecoder, ListEnd, Progress,
        RawBatch, RawItem, Request, RequestId, Status, Verb, WireError, percent_decode, query_pairs, rfc3339,
        rfc3339_seconds, standard_reason,
    };
};
const _: () = {
    use informer_runtime::{Behind, Config, Error, Lagging};
};
const _: () = {
    use informer_runtime::acknowledged::{Item, ItemOptions, ItemSource, Items, NextItem};
};
const _: () = {
    use informer_runtime::addresses::{MAX_ADDRESSES, Refusals, shares};
};
const _: () = {
    use informer_runtime::api::{
        ApiError, ApiRequest, Call, DEFAULT_TIMEOUT, DeleteOptions, Deletion, MAX_ANSWER, Preconditions,
        PropagationPolicy,
    };
};
const _: () = {
    use informer_runtime::aside::{Answered, Aside, Turn};
};
const _: () = {
    use informer_runtime::catch_up::{Behind, CatchUp, Wanted, Why};
};
const _: () = {
    use informer_runtime::config::{
        ALPN_HTTP2, BasicAuth, Config, ConfigError, ConfigErrorKind, Endpoint, HttpVersion, MAX_CREDENTIAL_FILE,
        MAX_KUBECONFIG, Pings, Scheme, Secret, TOKEN_FILE_PERIOD, TlsFiles, TlsSettings, TokenCell, TokenFile,
        TokenSource,
    };
};
const _: () = {
    use informer_runtime::controller::{Awaited, Context, ControllerBuilder, ControllerCore, GATE_PATIENCE, Work};
};
const _: () = {
    use informer_runtime::driver::{Drive, GATHER, IoAction, IoEvent, WALL_CLOCK_EVERY};
};
const _: () = {
    use informer_runtime::error::{Error, Lagging};
};
const _: () = {
    use informer_runtime::events::{Event, EventStream, Events, filtered, filtered_async};
};
const _: () = {
    use informer_runtime::factory::{FactoryCore, FactoryOptions, Life, Lives};
};
const _: () = {
    use informer_runtime::fault::Fault;
};
const _: () = {
    use informer_runtime::feeder::{FedSpec, Feeder, Refusal, Refused};
};
const _: () = {
    use informer_runtime::guard::{CatchUnwind, Guarded, Quiet, call, guarded, is_inside, refuse_inside};
};
const _: () = {
    use informer_runtime::handler::{
        Channel, Deliveries, HandlerLoop, HandlerOptions, Lent, Next, OnSynced, Registration, Step,
    };
};
const _: () = {
    use informer_runtime::http1::{BUFFER, Exchange, MAX_HEADERS, Part, REQUEST_HEAD, SMALL_BUFFER};
};
const _: () = {
    use informer_runtime::idle::{IDLE_FOR, Idle, MAX_IDLE};
};
const _: () = {
    use informer_runtime::inbox::Inbox;
};
const _: () = {
    use informer_runtime::informer::{ForAdapters, InformerHandle, InformerSpec};
};
const _: () = {
    use informer_runtime::launch::Launch;
};
const _: () = {
    use informer_runtime::link::{Link, MAX_UNTAKEN};
};
const _: () = {
    use informer_runtime::lister::{Index, Lister};
};
const _: () = {
    use informer_runtime::mutation::{DEFAULT_PERIOD, MutationCheck, SLICE};
};
const _: () = {
    use informer_runtime::observe::{
        AsyncRuntime, Clock, Gate, HandlerCall, Observed, Observer, WallClock, random_seed,
    };
};
const _: () = {
    use informer_runtime::outgoing::{MAX_SENDS, Outgoing, Unanswered, head};
};
const _: () = {
    use informer_runtime::own_writes::OwnWrites;
};
const _: () = {
    use informer_runtime::pages::{Page, PageToken, Pages};
};
const _: () = {
    use informer_runtime::roster::{Lease, Leased};
};
const _: () = {
    use informer_runtime::store::SharedStore;
};
const _: () = {
    use informer_runtime::streams::{Stream, Streams};
};
const _: () = {
    use informer_runtime::sync::{
        Arc, Condvar, Mutex, MutexGuard, OnceLock, Place, RwLock, RwLockReadGuard, RwLockWriteGuard, Signal, Weak,
        atomic, deadline, mpsc, thread,
    };
};
const _: () = {
    use informer_runtime::tls::{TlsFiles, TlsSettings, TlsSource, client_config, explain, server_name};
};
const _: () = {
    use informer_tokio::{
        Api, ApiError, Awaited, Behind, Cause, Change, Client, Config, ConfigError, ConfigErrorKind, Conflict, Context,
        Controller, Counts, DEFAULT_TIMEOUT, DecodeError, DeleteOptions, Deletion, Delivery, DynamicObject, Error,
        EventStream, Factory, FactoryOptions, Failure, FedSpec, Feeder, FieldSelector, Finished, GATE_PATIENCE, Gate,
        HandlerOptions, HttpVersion, Identity, Index, IndexError, IndexValue, IndexValues, Informer, InformerHandle,
        InformerSpec, Item, ItemOptions, ItemStream, Itself, Key, KeyError, KeyRef, Keys, LabelSelector, Lagging,
        Leased, Limiter, Limits, ListStrategy, Lister, Mapped, Mapper, Meta, MutationCheck, Notice, Notification, Obj,
        Object, ObjectMeta, Objects, Observed, Observer, Outcome, Overdue, Overflow, OverlayError, OwnWrites, OwnerOf,
        OwnerRef, OwnerReference, OwnerScopeError, Page, PageToken, Pages, ParseResourceError, Phase, Pings,
        Preconditions, Predicate, PropagationPolicy, QueueKind, ReconcileError, Recreated, Refusal, Refused,
        Registration, Request, Resource, RingStats, RunningController, Saved, SavedError, Secret, Seen, SelectorError,
        Settled, Snapshot, Status, Store, StringMap, TokenError, TokenSource, Tuning, Uid, UidRef, Verdict, Version,
        VersionRef, Vote, WallClock, When, any, controller_of, core, generation_changed, itself, mapped, owners_of,
        resource_version_changed, runtime, when,
    };
};
const _: () = {
    use informer_blocking::{
        Api, ApiError, Awaited, Behind, Cause, Change, Client, Config, ConfigError, ConfigErrorKind, Conflict, Context,
        Controller, Counts, DEFAULT_TIMEOUT, DecodeError, DeleteOptions, Deletion, Delivery, DynamicObject, Error,
        Events, Factory, FactoryOptions, Failure, FedSpec, Feeder, FieldSelector, Finished, GATE_PATIENCE, Gate,
        HandlerOptions, HttpVersion, Identity, Index, IndexError, IndexValue, IndexValues, Informer, InformerHandle,
        InformerSpec, Item, ItemOptions, Items, Itself, Key, KeyError, KeyRef, Keys, LabelSelector, Lagging, Leased,
        Limiter, Limits, ListStrategy, Lister, Mapped, Mapper, Meta, MutationCheck, Notice, Notification, Obj, Object,
        ObjectMeta, Objects, Observed, Observer, Outcome, Overdue, Overflow, OverlayError, OwnWrites, OwnerOf,
        OwnerRef, OwnerReference, OwnerScopeError, Page, PageToken, Pages, ParseResourceError, Phase, Pings,
        Preconditions, Predicate, PropagationPolicy, QueueKind, ReconcileError, Recreated, Refusal, Refused,
        Registration, Request, Resource, RingStats, RunningController, Saved, SavedError, Secret, Seen, SelectorError,
        Settled, Snapshot, Status, Store, StringMap, TokenError, TokenSource, Tuning, Uid, UidRef, Verdict, Version,
        VersionRef, Vote, WallClock, When, any, controller_of, core, generation_changed, itself, mapped, owners_of,
        resource_version_changed, runtime, when,
    };
};
const _: () = {
    use informer_sim::{
        CallId, Churn, Config, Fill, HttpRequest, Input, Options, Output, Served, Server, Status, StoredObject,
    };
};
const _: () = {
    use informer_sim::fill::{Churn, Fill, FillError, MAX_FILL};
};
const _: () = {
    use informer_sim::serve::{HIGH_WATER, Served};
};
