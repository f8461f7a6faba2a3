//! [`ReconcileScope`]: the state that one reconcile shares with its API calls.
//!
//! Each call that the reconciler starts consults the scope through [`RequestScope`]. The scope refuses writes once the
//! reconcile is cancelled, and records:
//!
//! | What | So that |
//! |---|---|
//! | `Retry-After` | The next attempt waits that long |
//! | Requests that get 401 or 403 | The manager knows which missing permissions a parent needs |
//! | Writes to the parent, which is the reconciled object | Later calls know its version, and its echo is recognised |
//! | Every write, unless `read_own_writes` is off | The key does not run again before the caches contain it |

use super::own_writes::{ExpectedWrite, Sources};
use super::running::ControllerCore;
use super::shared::ControllerShared;
use super::state::ControllerState;
use crate::base::error::Error;
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, Mutex, OnceLock, Weak};
use crate::client::api::plan_hook::PlanHook;
use crate::client::api::{RequestReport, RequestScope, WriteCallback, WriteOutcome, WriteTarget, Written};
use crate::informers::informer::Status;
use crate::operators::reconcile::run::RunState;
use crate::operators::reconcile::state::OperatorState;
use informer_core::__private::controller::message_mut;
use informer_core::controller::Verdict;
use informer_core::{Key, KeyRef, Resource};
use informer_operator::__private::controller::{HoldReason, ParentWrite};
use std::any::Any;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::time::Duration;

pub(super) const CANCELLED: &str = "cancelled by an abort or the loss of leadership";

/// The state of one run of a reconciler. A context can keep it after the run has ended.
pub(super) struct ReconcileScope {
    pub(super) shared: Arc<ControllerShared>,
    pub(super) controller: Weak<ControllerCore>,
    /// The value of [`ControllerShared::term`] when the reconcile began. That changes when the Lease is lost.
    pub(super) term: u64,
    /// The reconcile began on a standby, under `on_every_replica`.
    pub(super) began_on_standby: bool,
    /// It has called `is_leader` or tried to write, and this replica did not lead.
    pub(super) has_skipped_write: AtomicBool,
    /// The run is for a timer of the library, and does not call the reconciler.
    pub(super) is_follow_up: bool,
    /// Describes the first cache that this reconcile read while it was unsynced or behind. Once it is set, writes are
    /// refused and the reconcile is retried.
    pub(super) stale_read: OnceLock<String>,
    /// The `Retry-After` of the last response.
    pub(super) retry_after: Mutex<Option<Duration>>,
    /// What the reconcile has done to its parent and children so far.
    pub(super) run: Arc<RunState>,
}

// A panic in user code cannot leave the scope half-updated, because the machine calls it only between its changes.
impl UnwindSafe for ReconcileScope {}
impl RefUnwindSafe for ReconcileScope {}

impl ReconcileScope {
    /// True if the controller was aborted or may not run, the Lease of this term was lost, or an unsynced cache was read.
    pub(super) fn is_cancelled(&self) -> bool {
        self.shared.is_cancelled() || self.has_lost_lease() || self.stale_read.get().is_some()
    }

    /// Under `on_every_replica`, lets a new leader repeat this reconcile if it could not write.
    pub(super) fn record_for_new_leader(&self) {
        let Some(replica) = &self.shared.every_replica else { return };
        let has_skipped_write = self.has_skipped_write.load(Ordering::SeqCst);
        if !self.began_on_standby && !has_skipped_write {
            return;
        }
        if self.shared.is_standby() {
            replica.record(&self.run.key, has_skipped_write);
        } else if let Some(controller) = self.controller.upgrade() {
            // The new leader may have repeated the other keys already.
            controller.enqueue(self.run.key.clone());
        }
    }

    fn has_lost_lease(&self) -> bool {
        self.shared.term.load(Ordering::SeqCst) != self.term
    }

    /// `None` if the controller keeps no such state, or has stopped.
    pub(super) fn state(&self) -> Option<Arc<OperatorState>> {
        self.shared.operator.upgrade()
    }

    fn is_parent(&self, written: &Written) -> bool {
        if written.key != self.run.key {
            return false;
        }
        let primary = self.state().and_then(|state| state.primary.upgrade());
        primary.is_some_and(|primary| is_same_collection(&primary.scope().resource, &written.resource))
    }

    fn record_for_retry(&self, report: &RequestReport) {
        *self.retry_after.lock() = report.retry_after;
        let is_transient = matches!(report.code, None | Some(409 | 429 | 500..));
        self.run.traffic.lock().is_last_request_transient = is_transient;
    }

    fn record_missing_permissions(&self, report: &RequestReport) {
        if matches!(report.code, Some(401 | 403))
            && !self.run.has_ended()
            && let Some(state) = self.state()
        {
            for request in report.permissions() {
                state.request_refused(&self.run.key, request);
            }
        }
    }

    /// Keeps the parent's newest version, and drops its saved body if the request may have outdated that.
    fn record_parent_version(&self, report: &RequestReport) {
        if let Some(written) = report.written.as_ref().filter(|written| self.is_parent(written)) {
            self.run.traffic.lock().parent_version.clone_from(&written.version);
            // `report_body` follows with the new one.
            *self.run.parent_response.lock() = None;
        } else if matches!(report.code, None | Some(400..)) {
            // A conflict, or a write with an unknown outcome, may mean that the parent has changed.
            *self.run.parent_response.lock() = None;
        }
    }

    /// Removes the values of Secrets from the verdict. A result cannot be trusted if the reconcile's writes were
    /// refused, so anything but a panic becomes a retry in two cases:
    ///
    /// - It has read a cache that has not synced, or is behind.
    /// - It was cancelled, and `standby_on_lease_loss` lets the controller run again.
    pub(super) fn override_verdict(&self, mut verdict: Verdict) -> Verdict {
        if let Some(message) = message_mut(&mut verdict) {
            self.redact(message);
        }
        if matches!(verdict, Verdict::Panicked(_)) {
            verdict
        } else if let Some(cache) = self.stale_read.get() {
            Verdict::Retry(format!(
                "it read the cache of {cache}, so its writes were refused; check is_readable() first, or declare that \
                 informer as a source before the controller starts"
            ))
        } else if self.shared.rejoins && self.is_cancelled() {
            Verdict::Retry(CANCELLED.into())
        } else {
            verdict
        }
    }
}

impl RequestScope for ReconcileScope {
    fn may_write(&self) -> bool {
        let is_standby = self.began_on_standby || self.shared.is_standby();
        if is_standby {
            self.has_skipped_write.store(true, Ordering::SeqCst);
        }
        !self.is_cancelled() && !is_standby
    }

    // For an API call, the scope ends with the Lease. The end of the reconcile itself is `run.has_ended()`.
    fn can_end(&self) -> bool {
        self.shared.rejoins
    }

    fn has_ended(&self) -> bool {
        self.has_lost_lease()
    }

    fn skips_deletion_of(&self, resource: &Resource, key: KeyRef<'_>) -> bool {
        let Some(parents) = &self.shared.skipped_deletions else { return false };
        is_same_collection(parents, resource) && key == self.run.key.borrowed()
    }

    fn read_too_early(&self, subject: &str) {
        self.stale_read.get_or_init(|| format!("{subject}, which has not synced"));
    }

    fn read_behind(&self, subject: &str, server: &str) {
        self.stale_read.get_or_init(|| format!("{subject}, which is behind its server {server}"));
    }

    /// `is_readable` has returned false, so the key runs again when the informer is readable. A plan cannot wait.
    fn found_unreadable(&self, informer: &dyn Any) {
        let Some(controller) = self.controller.upgrade() else { return };
        let Some(informer) = informer.downcast_ref::<Arc<Status>>() else { return };
        if let Some(plan) = &self.run.plan {
            plan.mark_incomplete(&format!("the cache of {} was not readable", informer.subject));
            return;
        }
        controller.update(|state| state.unreadable.add(informer, self.run.key.clone()));
    }

    fn refusal(&self) -> Option<String> {
        if self.began_on_standby {
            return Some("writes are disabled: this replica is not the leader; check cx.is_leader() first".into());
        }
        let cache = self.stale_read.get()?;
        Some(format!("writes are disabled: this reconcile has read the cache of {cache}; check is_readable() first"))
    }

    fn is_member(&self, server: &str) -> bool {
        self.controller.upgrade().is_some_and(|controller| controller.has_member(server))
    }

    /// A request to a member cluster says nothing about our permissions or the parent.
    fn report_member(&self, report: &RequestReport) {
        self.record_for_retry(report);
    }

    fn report(&self, report: &RequestReport) {
        self.record_for_retry(report);
        self.record_missing_permissions(report);
        self.record_parent_version(report);
    }

    fn report_body(&self, written: &Written, response_body: &[u8]) {
        if !written.is_delete && self.is_parent(written) {
            *self.run.parent_response.lock() = Some(response_body.into());
        }
    }

    /// Records a write to the parent, so that its echo is recognised.
    fn report_request(&self, written: &Written, request_body: &[u8]) {
        if written.is_delete || written.key != self.run.key || self.run.has_ended() {
            return;
        }
        let Some(controller) = self.controller.upgrade() else { return };
        let Some(version) = &written.version else { return };
        if controller.primary().is_some_and(|cache| is_same_collection(&cache.scope().resource, &written.resource)) {
            let write = ParentWrite::new(request_body, version.clone());
            controller.state.lock().echoes.written(&self.run.key, write);
        }
    }

    fn receives_secrets(&self, body: &[u8]) {
        // A task can keep the client, and would collect Secrets without end.
        if !self.run.has_ended() {
            self.run.traffic.lock().secrets.add(&body.into());
        }
    }

    fn redact(&self, message: &mut String) {
        self.run.traffic.lock().secrets.redact(message);
    }

    fn plan(&self) -> Option<Arc<dyn PlanHook>> {
        Some(Arc::new(self.run.plan.clone()?))
    }

    /// Under `read_own_writes`, holds the key from the start of a write. The callback receives its outcome.
    fn track_write(&self) -> Option<WriteCallback> {
        let controller = self.controller.upgrade().filter(|_| self.shared.tracks_writes)?;
        let key = self.run.key.clone();
        controller.state.lock().admission.write_started(&key);
        Some(Box::new(move |target, outcome| controller.write_ended(&key, target, outcome)))
    }
}

impl ControllerCore {
    /// True if a source is in a member cluster with this URL, and the primary resource is not.
    fn has_member(&self, server: &str) -> bool {
        if server == &*self.server {
            return false;
        }
        let mut sources = Vec::new();
        self.add_source_caches(&mut sources);
        sources.iter().any(|cache| cache.shared().operator.is_member && *cache.shared().server == *server)
    }

    /// Records the outcome of a write by the reconcile of `key`. The key is held until every cache that should contain
    /// the write does.
    fn write_ended(&self, key: &Key, target: &WriteTarget, outcome: &WriteOutcome) {
        // A reconciler can read any informer of the factory through a lister.
        let mut caches = self.registry.upgrade().map(|registry| registry.caches()).unwrap_or_default();
        self.add_source_caches(&mut caches);
        let added = self.sources.lock().added_caches();
        let declared = self.state.lock().caches.all.clone();
        let sources = Sources { declared, added };
        let expected: Vec<_> =
            caches.iter().filter_map(|cache| ExpectedWrite::new(cache, &sources, target, outcome)).collect();
        let now = self.clock.now();
        self.update(|ControllerState { admission, dispatcher, .. }| {
            admission.write_ended(now, key, expected);
            admission.recheck_key(now, dispatcher, key, HoldReason::OwnWrites)
        });
    }
}

/// Makes the reconcile of a `Reconciler` fail with this error, even if its function goes on.
pub(super) fn record_failure(scope: Option<&ReconcileScope>, error: &Error) {
    if let Some(scope) = scope {
        scope.run.machine.lock().read_failed(error);
    }
}

/// True if both resources serve the same objects, in whatever API version.
pub(super) fn is_same_collection(a: &Resource, b: &Resource) -> bool {
    a.group == b.group && a.plural == b.plural
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn collections_differ_by_group_but_not_by_version() {
        let services = |group, version| Resource::namespaced(group, version, "services", "Service");
        let knative = services("serving.knative.dev", "v1");
        assert!(is_same_collection(&knative, &services("serving.knative.dev", "v1beta1")));
        assert!(!is_same_collection(&knative, &services("", "v1")));
    }
}
