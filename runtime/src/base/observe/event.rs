//! [`Observed`]: the events that an observer receives.

use super::child_change::ChildChange;
#[cfg(feature = "operator")]
use super::election::ElectionEvent;
use crate::base::error::Lagging;
use informer_core::Escaped;
#[cfg(feature = "operator")]
use informer_core::controller::OwnerScopeError;
use informer_core::controller::{Finished, Overdue, Verdict};
use informer_core::informer::Notice;
use informer_core::listener::Notification;
use informer_core::store::BadItem;
use informer_core::wire::Request;
use informer_core::{Key, KeyRef, VersionRef};
use std::fmt;

/// An event for an observer. `Display` gives a log line.
///
/// Events also go to `tracing`. A program without a subscriber can print the failures itself:
///
/// ```
/// # use informer_runtime::informers::factory::FactoryOptions;
/// use std::sync::Arc;
///
/// let options = FactoryOptions::observed(Arc::new(|observed| {
///     if observed.is_failure() {
///         eprintln!("{observed}");
///     }
/// }));
/// # drop(options);
/// ```
#[derive(Debug)]
#[non_exhaustive]
pub enum Observed<'a> {
    /// A request is about to be sent.
    Request(&'a Request),
    /// An informer changed its phase, failed or synced.
    Notice {
        /// What the informer reads.
        subject: &'a str,
        /// What happened.
        notice: &'a Notice,
    },
    /// A handler panicked, and the notification was skipped.
    HandlerPanic {
        /// The handler's name.
        handler: &'a str,
        /// The notification that it was processing.
        call: HandlerCall<'a>,
        /// The text of the panic.
        text: &'a str,
    },
    /// A reconcile ended: how, and when its key runs again.
    Reconcile(&'a Finished),
    /// A reconcile that cannot be cancelled is past its deadline. It keeps its key and its worker. Reported once.
    Overdue(&'a Overdue),
    /// A controller has waited longer than [`GATE_PATIENCE`](crate::operators::controller::GATE_PATIENCE) for a source, perhaps
    /// because `start()` was not called after requesting it. Reported once; the controller starts when its sources are
    /// ready.
    ControllerWaits {
        /// What it reconciles.
        controller: &'a str,
        /// What it waits for, and why; at least one.
        sources: &'a [Awaited],
    },
    /// A controller stopped because one of its informers did. Not reported if the controller or its own factory was
    /// asked to stop.
    ControllerStopped {
        /// What it reconciles.
        controller: &'a str,
        /// What the source reads.
        source: &'a str,
        /// True if the informer panicked or its async runtime shut down.
        died: bool,
    },
    /// An object has an invalid owner reference, so no key was enqueued. Reported for each change to the object.
    #[cfg(feature = "operator")]
    OwnerScope(&'a OwnerScopeError),
    /// A [`MutationCheck`](crate::informers::cache::mutation_detector::MutationCheck) found that a cached object was modified.
    Mutated {
        /// What the informer reads.
        subject: &'a str,
        /// The object.
        key: KeyRef<'a>,
        /// The object's version, which is that of its first content.
        version: VersionRef<'a>,
    },
    /// An informer stopped reading because of backpressure from handlers with `Overflow::Pause` or from controller
    /// sources. Reported once until it has [`Resumed`](Self::Resumed).
    HeldUp {
        /// What the informer reads.
        subject: &'a str,
        /// The names of the handlers that were full when it began.
        handlers: &'a [String],
    },
    /// An informer that was [blocked by backpressure](Self::HeldUp) is reading again.
    Resumed {
        /// What the informer reads.
        subject: &'a str,
    },
    /// A handler fell behind under `Overflow::Disconnect` and was removed.
    HandlerDisconnected {
        /// The handler's name.
        handler: &'a str,
    },
    /// A warning that has no variant of its own. The text is for a log, so do not match on it. It reports:
    ///
    /// - A setting without effect, in [the environment](crate::Config::ignored) or in an
    ///   [`InformerSpec`](crate::informers::informer::InformerSpec), or a controller's `workers(0)`.
    /// - A source that was added to a running controller, and is late to sync, or has several namespaces of a member
    ///   cluster.
    /// - A cache that is slow to catch up for a new leader, and whether the controllers wait for that cache.
    /// - A member cluster's cache that may lack a write.
    /// - A saved state that may lack a deletion, because its informer has no `schema`.
    /// - A status field that each reconcile changes.
    /// - A limitation that a reconcile has found: the server drops status fields or refuses the migration of
    ///   `managedFields`, another manager owns `Ready`, a release changes workloads without a new revision, or a cache
    ///   of children has no owner references.
    ///
    /// A failure to save refreshed OIDC tokens is logged in the same way, but reaches no observer.
    Ignored(&'a str),
    /// Something changed in a leader election.
    #[cfg(feature = "operator")]
    Election {
        /// The Lease.
        lease: KeyRef<'a>,
        /// What changed.
        event: &'a ElectionEvent,
    },
    /// A key was enqueued, but is not reconciled until its object decodes or is deleted. Reported once each time the key is held.
    ReconcileSkipped {
        /// The controller's name.
        controller: &'a str,
        /// The object and its decode error.
        object: &'a BadItem,
    },
    /// A controller does not reconcile the keys of a namespace, because a multi-namespace source does not watch it. Reported
    /// once until the keys are released.
    NamespaceNotWatched {
        /// The controller's name.
        controller: &'a str,
        /// What the source reads.
        source: &'a str,
        /// The namespace to add to the source.
        namespace: &'a str,
    },
    /// A controller with `read_own_writes` did not see a key's writes in time, and has asked the caches to catch up.
    OwnWritesTimedOut {
        /// The controller's name.
        controller: &'a str,
        /// The key, which is reconciled once they have.
        key: &'a Key,
    },
    /// The cache of an informer that has not been started was read. Reported once per informer.
    ReadBeforeStart {
        /// What the informer reads.
        subject: &'a str,
    },
    /// The last clone of a factory was dropped without a call to `stop` or `request_stop`.
    FactoryDropped {
        /// How many running informers this stops.
        informers: usize,
        /// How many controllers this stops.
        controllers: usize,
    },
    /// A replica acquired a Lease 10 s ago, and does not reconcile yet because caches have not caught up. Reported once.
    #[non_exhaustive]
    CachesBehind {
        /// Those caches, with the reasons.
        informers: &'a [Lagging],
    },
    /// A reconcile has been running for 30 s. Reported again each time its age has doubled.
    #[non_exhaustive]
    SlowReconcile {
        /// The controller's name.
        controller: &'a str,
        /// The key.
        key: &'a Key,
        /// The time since it started.
        age: std::time::Duration,
    },
    /// A key has changed the same child five times in a row, each within a minute of the last, without a change of its own spec.
    #[non_exhaustive]
    ChildRewritten {
        /// The controller's name.
        controller: &'a str,
        /// The parent.
        key: &'a Key,
        /// The child's kind.
        kind: &'a str,
        /// The child's key.
        child: &'a Key,
        /// The other client and the field that it changes. `None` if the desired child itself keeps changing.
        rival: Option<&'a str>,
    },
    /// A key has restored its status five times in a row after another client had changed it.
    #[non_exhaustive]
    StatusRewritten {
        /// The controller's name.
        controller: &'a str,
        /// The object.
        key: &'a Key,
        /// The other client and the field that it changes.
        rival: &'a str,
    },
    /// A reconcile has deleted, recreated, adopted or repaired a child.
    #[non_exhaustive]
    ChildChanged {
        /// The controller's name.
        controller: &'a str,
        /// The parent.
        key: &'a Key,
        /// What was done, and why.
        change: &'a ChildChange,
    },
    /// A parent was admitted to a rollout, has completed it, or is held.
    #[non_exhaustive]
    RolloutChanged {
        /// The controller's name.
        controller: &'a str,
        /// The parent.
        key: &'a Key,
        /// The new reason of its condition, such as `Progressing`.
        reason: &'a str,
        /// The condition's message, such as `v1 -> v2`.
        revisions: &'a str,
    },
    /// Every worker of a controller or of its backlog has a slow reconcile, and other keys wait. Reported
    /// with [`SlowReconcile`](Self::SlowReconcile).
    #[non_exhaustive]
    WorkersBusy {
        /// The controller's name.
        controller: &'a str,
        /// The busy workers.
        workers: usize,
        /// The keys that wait for a worker.
        waiting: usize,
    },
    /// A stop has timed out while this handler was still running.
    #[non_exhaustive]
    HandlerStuck {
        /// The URL of the API server.
        server: &'a str,
        /// What its informer reads.
        subject: &'a str,
        /// The handler's name.
        handler: &'a str,
    },
    /// A handler or an event loop has been busy with one notification for 30 s. Reported again each time that has
    /// doubled. It is logged as a warning, but is not a failure.
    #[non_exhaustive]
    SlowHandler {
        /// The URL of the API server.
        server: &'a str,
        /// What its informer reads.
        subject: &'a str,
        /// The handler's name.
        handler: &'a str,
        /// The time since the notification was delivered, short by up to 10 s.
        age: std::time::Duration,
    },
    /// A handler has exceeded the limit of [`Overflow::Grow`](informer_core::listener::Overflow::Grow), the default. Until it
    /// has caught up, its notifications are coalesced and its informer is unhealthy. It is logged as an error.
    #[non_exhaustive]
    HandlerOverflowed {
        /// The URL of the API server.
        server: &'a str,
        /// What its informer reads.
        subject: &'a str,
        /// The handler's name.
        handler: &'a str,
    },
    /// A saved state lacks a deleted object, because handlers have left more deletions unfinished than an informer keeps.
    /// Reported once for each informer. It is logged as a warning, but is not a failure.
    #[non_exhaustive]
    SavedAhead {
        /// What the informer reads.
        subject: &'a str,
        /// The handler's name.
        handler: &'a str,
    },
    /// Follows [`OwnWritesTimedOut`](Self::OwnWritesTimedOut), with a cache that lacks the key's writes. It is not a
    /// further failure. The log has both events for the first three keys of a cache, and then a count every 30 s.
    #[non_exhaustive]
    KeyHeld {
        /// The controller's name.
        controller: &'a str,
        /// The key.
        key: &'a Key,
        /// The group and version that the cache reads.
        api_version: &'a str,
        /// The cache, and its last failure.
        cache: &'a Lagging,
    },
    /// The async runtime on which a factory was started has shut down, and the program has kept the factory for 2 s since.
    /// Its caches are no longer updated. Reported once.
    RuntimeEnded,
}

/// The notification that a handler or its filter was processing, before the filter turned it into an addition or
/// deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandlerCall<'a> {
    /// An object that was added.
    Added(KeyRef<'a>),
    /// An object that was updated or resynced.
    Updated(KeyRef<'a>),
    /// An object that was deleted.
    Deleted(KeyRef<'a>),
    /// The end of the initial state: [`HandlerOptions::on_synced`](crate::informers::handler::HandlerOptions::on_synced).
    Synced,
}

impl<'a> HandlerCall<'a> {
    /// Describes the call that delivers `notification`.
    pub fn of<T>(notification: &'a Notification<T>) -> Self {
        let key = notification.key();
        match notification {
            Notification::Added { .. } => HandlerCall::Added(key),
            Notification::Deleted { .. } => HandlerCall::Deleted(key),
            // A future variant that neither adds nor deletes concerns an existing object.
            Notification::Updated { .. } | _ => HandlerCall::Updated(key),
        }
    }
}

impl fmt::Display for HandlerCall<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Escaped::write(f, |f| match self {
            HandlerCall::Added(key) => write!(f, "the addition of {key}"),
            HandlerCall::Updated(key) => write!(f, "an update of {key}"),
            HandlerCall::Deleted(key) => write!(f, "the deletion of {key}"),
            HandlerCall::Synced => f.write_str("its sync"),
        })
    }
}

impl Observed<'_> {
    /// True if this may need attention, such as a failed request, reconcile or handler. Backpressure is not a failure.
    pub fn is_failure(&self) -> bool {
        match self {
            Observed::Notice { notice, .. } => matches!(notice, Notice::Failure(_) | Notice::WatchBuffered),
            Observed::Reconcile(finished) => !matches!(finished.verdict, Verdict::Done | Verdict::RequeueAfter(_)),
            Observed::HandlerPanic { .. }
            | Observed::HandlerDisconnected { .. }
            | Observed::Mutated { .. }
            | Observed::Overdue(_)
            | Observed::ControllerWaits { .. }
            | Observed::ControllerStopped { .. }
            | Observed::ReconcileSkipped { .. }
            | Observed::NamespaceNotWatched { .. }
            | Observed::OwnWritesTimedOut { .. }
            | Observed::ReadBeforeStart { .. }
            | Observed::FactoryDropped { .. }
            | Observed::RuntimeEnded
            | Observed::CachesBehind { .. }
            | Observed::SlowReconcile { .. }
            | Observed::WorkersBusy { .. }
            | Observed::ChildRewritten { .. }
            | Observed::StatusRewritten { .. }
            | Observed::HandlerStuck { .. }
            | Observed::HandlerOverflowed { .. }
            | Observed::Ignored(_) => true,
            #[cfg(feature = "operator")]
            Observed::OwnerScope(_) => true,
            #[cfg(feature = "operator")]
            Observed::Election { event, .. } => event.is_failure(),
            Observed::Request(_)
            | Observed::SlowHandler { .. }
            | Observed::SavedAhead { .. }
            | Observed::KeyHeld { .. }
            | Observed::HeldUp { .. }
            | Observed::Resumed { .. }
            | Observed::ChildChanged { .. }
            | Observed::RolloutChanged { .. } => false,
        }
    }
}

impl fmt::Display for Observed<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Escaped::write(f, |f| self.describe(f))
    }
}

impl Observed<'_> {
    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Observed::Request(request) => write!(f, "{} {}", request.verb, request.target()),
            Observed::Notice { notice: Notice::Failure(failure), .. } => write!(f, "{failure}"),
            Observed::Notice { subject, notice } => write!(f, "{subject}: {notice}"),
            Observed::HandlerPanic { handler, call, text } => {
                write!(f, "handler {handler} panicked on {call}: {text}; the notification was skipped")
            }
            Observed::Reconcile(finished) => write!(f, "{finished}"),
            Observed::Overdue(overdue) => write!(f, "{overdue}"),
            Observed::ControllerWaits { controller, sources } => {
                write!(f, "controller of {controller} waits for ")?;
                for (at, source) in sources.iter().enumerate() {
                    write!(f, "{}{source}", if at > 0 { " | " } else { "" })?;
                }
                Ok(())
            }
            Observed::ControllerStopped { controller, source, died: false } => {
                write!(
                    f,
                    "controller of {controller} stopped: its source {source} was stopped; to go on without an added \
                 source, call SourceHandle::remove before you stop its informer or factory"
                )
            }
            Observed::ControllerStopped { controller, source, died: true } => write!(
                f,
                "controller of {controller} stopped: the driver of its source {source} panicked or its async runtime \
                 shut down; request the informer again, start another controller with it, and call start(); if the \
                 runtime has shut down, do so on a new factory"
            ),
            #[cfg(feature = "operator")]
            Observed::OwnerScope(fault) => write!(f, "{fault}"),
            Observed::Mutated { subject, key, version } => write!(
                f,
                "{subject}: {key} at version {version} was changed in the cache: clone a cached object before changing it"
            ),
            Observed::HeldUp { subject, handlers: [handler] } => {
                write!(f, "{subject}: blocked by handler {handler}, which is full")
            }
            Observed::HeldUp { subject, handlers } => {
                write!(f, "{subject}: blocked by handlers {}, which are full", handlers.join(", "))
            }
            Observed::Resumed { subject } => write!(f, "{subject}: no longer blocked by backpressure"),
            Observed::HandlerDisconnected { handler } => write!(f, "handler {handler} fell behind and was removed"),
            Observed::ReconcileSkipped { controller, object } => {
                write!(f, "controller of {controller} skips a key until its object decodes or is deleted: {object}")
            }
            Observed::NamespaceNotWatched { controller, source, namespace } => write!(
                f,
                "controller of {controller}: namespace {namespace:?} is not reconciled until it is added to {source}"
            ),
            Observed::OwnWritesTimedOut { controller, key } => {
                write!(
                    f,
                    "controller of {controller}: timed out waiting for the writes of {key} to reach the caches; \
                     it is held until they have caught up"
                )
            }
            Observed::ReadBeforeStart { subject } => write!(
                f,
                "{subject}: the cache was read, but is empty because the informer is not started; \
                 call start() on the factory after requesting an informer"
            ),
            Observed::FactoryDropped { informers, controllers } => write!(
                f,
                "the factory was dropped, which stops {informers} informer(s) and {controllers} controller(s); \
                 keep it alive, or call stop() first"
            ),
            Observed::RuntimeEnded => f.write_str(
                "the factory's async runtime has shut down, so its caches are no longer updated; create a new \
                 factory, and start it on a runtime that keeps running",
            ),
            #[cfg(feature = "operator")]
            Observed::Election { lease, event } => write!(f, "Lease {lease}: {event}"),
            Observed::CachesBehind { informers } => {
                f.write_str("not reconciling until the caches have caught up")?;
                informers.iter().try_for_each(|informer| write!(f, " | {informer}"))
            }
            Observed::SlowReconcile { controller, key, age } => {
                write!(f, "controller of {controller}: the reconcile of {key} has been running for {} s", age.as_secs())
            }
            Observed::WorkersBusy { controller, workers, waiting } => write!(
                f,
                "controller of {controller}: {waiting} keys wait, because all {workers} workers have a slow reconcile; \
                 raise workers(), or set reconcile_deadline(); but if the API server is slow, more workers add to its load"
            ),
            Observed::ChildRewritten { controller, key, kind, child, rival } => {
                let cause = rival.unwrap_or("its desired state differs in each reconcile");
                write!(f, "controller of {controller}: {key} keeps rewriting {kind} {child}; {cause}")
            }
            Observed::StatusRewritten { controller, key, rival } => {
                write!(f, "controller of {controller}: {key} keeps rewriting its status; {rival}")
            }
            Observed::ChildChanged { controller, key, change } => {
                write!(f, "controller of {controller}: {key}: {change}")
            }
            Observed::RolloutChanged { controller, key, reason, revisions } => {
                write!(f, "controller of {controller}: the rollout of {key} is {reason}: {revisions}")
            }
            Observed::HandlerStuck { subject, handler, .. } => {
                write!(f, "{subject}: the stop timed out, and handler {handler} has not returned")
            }
            Observed::SlowHandler { subject, handler, age, .. } => {
                write!(f, "{subject}: handler {handler} has been busy with one notification for {} s", age.as_secs())
            }
            Observed::HandlerOverflowed { subject, handler, .. } => write!(
                f,
                "{subject}: handler {handler} is too far behind, and misses changes until it has caught up; make it \
                 faster, or choose another Overflow"
            ),
            Observed::SavedAhead { subject, handler } => write!(
                f,
                "{subject}: handler {handler} has left more deletions unfinished than the saved state keeps, so the next \
                 run will not report some of them"
            ),
            Observed::KeyHeld { controller, key, api_version, cache } => {
                write!(f, "controller of {controller}: {key} is held by the cache of {api_version} {cache}")
            }
            Observed::Ignored(line) => f.write_str(line),
        }
    }
}

/// What a controller waits for, and why. `Display` begins with what a source reads.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Awaited {
    /// The factory has not been started. Async controllers need that even if their informer is manually populated.
    Start,
    /// The source's informer is not synced.
    Informer(Lagging),
    /// This informer has synced, but a predicate or mapper is still processing its initial state.
    Delivery(String),
}

impl fmt::Display for Awaited {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Awaited::Start => f.write_str("the start of its factory: call start()"),
            Awaited::Informer(lagging) => write!(f, "{lagging}"),
            Awaited::Delivery(subject) => {
                write!(f, "{subject}: a predicate or mapper has not finished processing its initial state")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use informer_core::controller::{Controller, ControllerConfig, ReconcileError};
    use informer_core::time::Time;

    #[test]
    fn failed_reconcile_and_handler_panic_are_failures_with_a_log_line() {
        let finished = |result: Result<_, ReconcileError>| {
            let mut machine = Controller::new(ControllerConfig::new(1));
            machine.open();
            machine.enqueue(Time::ZERO, Key::new("ns", "a"));
            let run = machine.next(Time::ZERO).unwrap();
            machine.finished(Time::ZERO, run, Verdict::from(result))
        };
        let failed = finished(Err(ReconcileError::retry("the cloud is unreachable")));
        let failed = Observed::Reconcile(&failed);
        assert!(failed.is_failure());
        assert_eq!(failed.to_string(), "ns/a: attempt 1 failed: the cloud is unreachable; retrying in 5ms");
        let done = finished(Ok(informer_core::controller::Outcome::done()));
        assert!(!Observed::Reconcile(&done).is_failure());
        let key = Key::new("web", "a");
        let call = HandlerCall::Updated(key.borrowed());
        let panicked = Observed::HandlerPanic { handler: "h0", call, text: "boom" };
        assert!(panicked.is_failure());
        let line = "handler h0 panicked on an update of web/a: boom; the notification was skipped";
        assert_eq!(panicked.to_string(), line);
        let synced = Observed::Notice { subject: "pods", notice: &Notice::Synced };
        assert!(!synced.is_failure());
        assert_eq!(synced.to_string(), "pods: synced");
    }
}
