//! The surroundings of one reconcile: cancellation, and the fence and record of its API calls.

use super::declarative::{Declarative, Progress};
use super::own_writes::ExpectedWrite;
use super::running::{ControllerCore, State};
use crate::api::plan_log::PlanEntry;
use crate::api::{RequestReport, RequestScope, WriteCallback, WriteOutcome, WriteTarget};
use crate::factory::{AnyClient, RunCondition};
use crate::sync::atomic::{AtomicBool, Ordering};
use crate::sync::{Arc, Mutex, Signal, Weak};
use informer_core::__private::HoldReason;
use informer_core::Key;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::time::Duration;

/// What all reconciles of a controller share. A context can keep it after the controller has ended.
pub(super) struct ControllerScope {
    pub(super) controller: Weak<ControllerCore>,
    pub(super) client: Option<AnyClient>,
    pub(super) declarative: Weak<Declarative>,
    pub(super) tracks_writes: bool,
    pub(super) condition: RunCondition,
    pub(super) aborted: AtomicBool,
    /// Notified on abort only.
    pub(super) on_abort: Signal,
}

impl ControllerScope {
    pub(super) fn abort(&self) {
        self.aborted.store(true, Ordering::Release);
        self.on_abort.notify();
    }

    /// True if the controller's reconciles have to end now.
    pub(super) fn is_cancelled(&self) -> bool {
        self.aborted.load(Ordering::Acquire) || self.condition.get().is_some_and(|may_run| !may_run())
    }
}

pub(super) struct ReconcileScope {
    pub(super) shared: Arc<ControllerScope>,
    pub(super) key: Key,
    /// The `Retry-After` of the last response.
    pub(super) retry_after: Mutex<Option<Duration>>,
    pub(super) progress: Mutex<Progress>,
    /// [`Declarative::install_changes`] when the reconcile began.
    pub(super) install_changes: u64,
    /// Set if the reconcile is part of a plan.
    pub(super) plan: Option<PlanEntry>,
}

// No user code runs while it is being changed.
impl UnwindSafe for ReconcileScope {}
impl RefUnwindSafe for ReconcileScope {}

impl RequestScope for ReconcileScope {
    fn may_write(&self) -> bool {
        !self.shared.is_cancelled()
    }

    fn report(&self, report: &RequestReport) {
        *self.retry_after.lock() = report.retry_after;
        if let Some(written) = report.written.as_ref().filter(|written| written.key == self.key)
            && let Some(primary) = self.shared.declarative.upgrade().and_then(|state| state.primary.upgrade())
            && primary.scope().resource.plural == written.resource.plural
        {
            self.progress.lock().parent_version.clone_from(&written.version);
        }
    }

    fn plan(&self) -> Option<PlanEntry> {
        self.plan.clone()
    }

    fn track_write(&self) -> Option<WriteCallback> {
        let (controller, key) =
            (self.shared.controller.upgrade().filter(|_| self.shared.tracks_writes)?, self.key.clone());
        controller.state.lock().admission.write_started(&key);
        Some(Box::new(move |target, outcome| controller.write_ended(&key, target, outcome)))
    }
}

impl ControllerCore {
    fn write_ended(&self, key: &Key, target: &WriteTarget, outcome: &WriteOutcome) {
        // A reconciler can read any informer of the factory through a lister.
        let mut caches = self.registry.upgrade().map(|registry| registry.caches()).unwrap_or_default();
        self.add_source_caches(&mut caches);
        let expected: Vec<_> = caches.iter().filter_map(|cache| ExpectedWrite::new(cache, target, outcome)).collect();
        let now = self.clock.now();
        self.update(|State { admission, machine, .. }| {
            admission.write_ended(now, key, expected);
            admission.recheck_key(now, machine, key, HoldReason::OwnWrites)
        });
    }
}
