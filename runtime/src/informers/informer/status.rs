//! An informer's phase, health and lifecycle.

use super::demand::Demand;
use super::freshness::Freshness;
use super::heartbeat::Heartbeat;
use super::lifecycle::Lifecycle;
#[cfg(feature = "operator")]
use super::probe::Probes;
use super::wakeups::DriverId;
use crate::base::error::Lagging;
use crate::base::observe::tracing::SharedSpan;
use crate::base::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use crate::base::sync::{Arc, Mutex, OnceLock, Signal, WaitGroup};
use crate::client::api::current_scope;
use crate::informers::handler::HandlerMonitor;
use informer_core::informer::HandlerId;
use informer_core::reflector::{Failure, Health, Phase};
use informer_core::time::Time;

/// The part of an informer that does not depend on its type.
pub(crate) struct Status {
    /// The resource and scope, for messages.
    pub(crate) subject: Arc<str>,
    pub(crate) driver: DriverId,
    /// The informer is manually populated.
    pub(crate) is_manual: bool,
    /// The library has added it, for itself or for `follow_kinds`. Nothing waits for it, and it is no part of the factory's health.
    pub(crate) is_auxiliary: bool,
    /// It reads from a custom source, and not from the API server.
    pub(crate) has_custom_source: AtomicBool,
    pub(crate) demand: Mutex<Demand>,
    pub(crate) lifecycle: Lifecycle,
    /// The server has responded with 403, and the cache has not followed it since. Ignore this if each namespace has its
    /// own watch.
    pub(super) is_forbidden: AtomicBool,
    pub(crate) phase: Mutex<Phase>,
    pub(crate) failure: Mutex<Option<Failure>>,
    pub(crate) health: SharedHealth,
    /// That of its factory.
    pub(crate) heartbeat: Arc<Heartbeat>,
    /// Completed lists.
    pub(crate) lists: AtomicU64,
    /// The lists that have replaced an earlier one of this run.
    pub(super) relists: AtomicU64,
    /// How often an optional resource has disappeared or appeared. It is odd while the resource is not installed.
    pub(crate) install_changes: AtomicU64,
    pub(super) sizes: OnceLock<Sizes>,
    /// The handlers that are blocking the informer, in the order in which their buffers filled.
    pub(super) blocking_handlers: Mutex<Vec<Blocker>>,
    /// Notified when the informer stops, and at each change of the store while `waiters` is not zero.
    pub(crate) store_changed: Signal,
    /// The number of waits for a change of the store.
    pub(crate) waiters: AtomicUsize,
    /// The wait group of the driver, requests and handlers.
    pub(crate) wait_group: Arc<WaitGroup>,
    pub(super) handlers: Mutex<HandlerMonitor>,
    pub(crate) span: Arc<SharedSpan>,
    #[cfg(feature = "operator")]
    pub(crate) probes: Probes,
    pub(crate) freshness: Freshness,
}

/// A handler whose full buffer is blocking the informer.
pub(super) struct Blocker {
    id: HandlerId,
    name: String,
    #[cfg_attr(not(feature = "metrics"), allow(dead_code))]
    pub(super) since: Time,
}

/// Counts the cached and the quarantined objects.
type Sizes = Box<dyn Fn() -> (usize, usize) + Send + Sync>;

/// The state machine's [`Health`], in nanoseconds of the driver's clock. The driver writes it whenever it becomes idle.
pub(crate) struct SharedHealth {
    pub(super) last_contact: AtomicU64,
    pub(crate) last_event: AtomicU64,
    degraded_since: AtomicU64,
    /// When a request last failed; 0 if none has.
    pub(super) last_failure: AtomicU64,
}

/// Represents `None`. As a time, it would be 584 years after the start.
pub(super) const NEVER: u64 = u64::MAX;

impl Default for SharedHealth {
    fn default() -> Self {
        let never = || AtomicU64::new(NEVER);
        SharedHealth {
            last_contact: never(),
            last_event: never(),
            degraded_since: never(),
            last_failure: AtomicU64::new(0),
        }
    }
}

impl SharedHealth {
    pub(crate) fn set(&self, health: Health) {
        let Health { last_contact, last_event, degraded_since, .. } = health;
        for (cell, time) in
            [(&self.last_contact, last_contact), (&self.last_event, last_event), (&self.degraded_since, degraded_since)]
        {
            cell.store(time.map_or(NEVER, Time::as_nanos), Ordering::Relaxed);
        }
    }
}

impl Status {
    pub(crate) fn new(subject: &str, is_manual: bool) -> Self {
        Status {
            subject: subject.into(),
            driver: DriverId::new(),
            is_manual,
            is_auxiliary: false,
            has_custom_source: AtomicBool::new(false),
            demand: Mutex::new(Demand::All),
            lifecycle: Lifecycle::new(),
            is_forbidden: AtomicBool::new(false),
            phase: Mutex::new(Phase::Idle),
            failure: Mutex::new(None),
            health: SharedHealth::default(),
            heartbeat: Arc::default(),
            lists: AtomicU64::new(0),
            relists: AtomicU64::new(0),
            install_changes: AtomicU64::new(0),
            sizes: OnceLock::new(),
            blocking_handlers: Mutex::default(),
            store_changed: Signal::new(),
            waiters: AtomicUsize::new(0),
            wait_group: Arc::default(),
            handlers: Mutex::default(),
            span: Arc::default(),
            #[cfg(feature = "operator")]
            probes: Probes::default(),
            freshness: Freshness::default(),
        }
    }

    /// Counts a committed list. One that adds or removes a namespace is not a relist.
    pub(super) fn count_list(&self, changes_namespaces: bool) {
        let is_first = self.lists.fetch_add(1, Ordering::Relaxed) == 0;
        if !is_first && !changes_namespaces {
            self.relists.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// When the cache stopped following the server, because of a failure or a stop. A stop counts from its request.
    pub(crate) fn disconnected_since(&self) -> Option<Time> {
        let failed = self.health.degraded_since.load(Ordering::Relaxed);
        let failed = (failed != NEVER).then(|| Time::from_nanos(failed));
        failed.into_iter().chain(self.lifecycle.inactive_since()).min()
    }

    /// True if it has synced, runs, and has caught up with every round that was skipped.
    pub(crate) fn is_readable(&self) -> bool {
        self.lifecycle.has_synced() && !self.freshness.is_skipped() && self.lifecycle.ending().is_none()
    }

    /// Implements `Informer::is_readable`.
    pub(super) fn check_readable(self: &Arc<Self>) -> bool {
        let is_readable = self.is_readable();
        if !is_readable && let Some(scope) = current_scope() {
            scope.found_unreadable(self);
        }
        is_readable
    }

    /// True while an optional resource is known not to be installed.
    pub(crate) fn is_absent(&self) -> bool {
        self.install_changes.load(Ordering::SeqCst) % 2 == 1
    }

    /// The status code of the failure that the informer has not recovered from.
    pub(crate) fn failure_code(&self) -> Option<u16> {
        self.failure.lock().as_ref().filter(|failure| !failure.quarantined).map(|failure| failure.code)
    }

    /// Wakes the waiters after a change of the store.
    pub(crate) fn notify_store_changed(&self) {
        self.freshness.notify();
        if self.waiters.load(Ordering::Relaxed) > 0 {
            self.store_changed.notify();
        }
    }

    /// Adds the handler to those that are blocking this informer.
    pub(crate) fn add_blocker(&self, id: HandlerId, name: &str, now: Time) {
        let mut blocking_handlers = self.blocking_handlers.lock();
        if blocking_handlers.iter().all(|blocker| blocker.id != id) {
            blocking_handlers.push(Blocker { id, name: name.to_string(), since: now });
        }
    }

    /// Removes the handler from those that are blocking this informer.
    pub(crate) fn remove_blocker(&self, id: HandlerId) {
        self.blocking_handlers.lock().retain(|blocker| blocker.id != id);
    }

    pub(crate) fn blockers(&self) -> Vec<String> {
        self.blocking_handlers.lock().iter().map(|blocker| blocker.name.clone()).collect()
    }

    /// The names of the handlers whose ring has overflowed under the default policy.
    pub(super) fn overflowed_handlers(&self) -> Vec<String> {
        let channels = self.handlers.lock().channels();
        channels.iter().filter(|channel| channel.has_overflowed()).map(|channel| channel.name().to_string()).collect()
    }

    /// Describes the informer if it has not synced, or has died.
    pub(crate) fn lagging(&self) -> Option<Lagging> {
        (self.lifecycle.has_died() || !self.lifecycle.has_synced()).then(|| self.describe_lag())
    }

    pub(crate) fn describe_lag(&self) -> Lagging {
        let failure = self.failure.lock().clone();
        let started = self.lifecycle.has_started();
        let is_streaming = *self.phase.lock() == Phase::Streaming;
        Lagging {
            subject: self.subject.to_string(),
            fed: self.is_manual,
            started,
            dead: self.lifecycle.has_died(),
            failure,
            blocked_by: self.blockers(),
            may_be_buffered: is_streaming && self.health.last_contact.load(Ordering::Relaxed) == NEVER,
        }
    }
}

#[cfg(feature = "operator")]
impl Status {
    /// True if it has never listed because of a 403 or 404. It then holds no outdated objects.
    pub(crate) fn cannot_sync(&self) -> bool {
        !self.lifecycle.has_synced() && self.is_refused()
    }

    /// True if it has never listed because of a 401.
    pub(crate) fn was_never_authenticated(&self) -> bool {
        !self.lifecycle.has_synced() && self.failure.lock().as_ref().is_some_and(|failure| failure.code == 401)
    }

    /// True if the cache may hold objects from before the last of this many rollbacks, and is going to list again.
    pub(crate) fn awaits_relist(&self, rollbacks: u64) -> bool {
        self.freshness.relisted.load(Ordering::SeqCst) < rollbacks
            && !self.is_manual
            && self.lifecycle.has_synced()
            && !self.lifecycle.has_stopped()
    }

    /// True if the last failure was a 403 or 404.
    pub(crate) fn is_refused(&self) -> bool {
        self.failure.lock().as_ref().is_some_and(|failure| matches!(failure.code, 403 | 404))
    }

    /// True if the server has responded with 404, because it no longer serves the resource in this version.
    pub(crate) fn is_unserved(&self) -> bool {
        self.failure.lock().as_ref().is_some_and(|failure| failure.code == 404)
    }

    /// True if the last failure was a 503, as from an aggregated API server that is down.
    pub(crate) fn is_unavailable(&self) -> bool {
        self.failure.lock().as_ref().is_some_and(|failure| failure.code == 503)
    }
}
