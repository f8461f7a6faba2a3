//! A controller's part in a plan: it reconciles each parent once, and reports those that it could not.

use super::running::ControllerCore;
use super::scope::ReconcileScope;
use super::trigger::Trigger;
use super::unsynced::missing_kind_code;
use crate::base::sync::Arc;
use crate::informers::informer::{AnyCache, InformerHandle};
use crate::operators::plan::{PlanEntry, PlanLog};
use informer_core::__private::controller::describe_failure;
use informer_core::controller::Verdict;
use informer_core::object::Meta;
use informer_core::queue::Priority;
use informer_core::store::Lookup;
use informer_core::{Key, Object};
use informer_operator::__private::controller::HoldReason;
use informer_operator::__private::plan::ObjectName;
use std::collections::BTreeSet;

impl ControllerCore {
    /// Whether to call the reconciler for `key`. Always true outside a plan.
    pub(super) fn may_reconcile<T: Object>(&self, primary: &InformerHandle<T>, key: &Key) -> bool {
        if self.plan.get().is_none() {
            return true;
        }
        let is_first = self.supports_plan && self.plan_progress.lock().taken.insert(key.clone());
        // The cleanup of a parent that is being deleted usually calls other systems.
        is_first
            && match primary.lister().lookup(key) {
                Lookup::Present(parent) => !parent.metadata().is_terminating(),
                Lookup::Gone => self.shared.operator.upgrade().is_some_and(|state| state.has_distant_children(key)),
                Lookup::Undecodable(_) | Lookup::Unknown(_) => false,
            }
    }

    pub(super) fn plan_entry<T: Send + Sync + 'static>(
        &self,
        primary: &InformerHandle<T>,
        key: &Key,
    ) -> Option<PlanEntry> {
        let log = Arc::clone(self.plan.get()?);
        Some(PlanEntry { log, parent: Some(ObjectName::new(&primary.0.resource, key.clone())) })
    }

    pub(super) fn record_in_plan(&self, scope: &ReconcileScope, verdict: &Verdict) {
        let Some(PlanEntry { log, parent: Some(parent) }) = &scope.run.plan else { return };
        let failure = describe_failure(verdict);
        log.with(|planner| planner.reconciled(parent, &self.declared.name, failure.as_deref()));
    }

    /// Returns true once the controller has nothing more to add to the plan.
    pub(crate) fn poll_plan(&self) -> bool {
        if !self.supports_plan || self.is_stopped() {
            return true;
        }
        if !self.state.lock().started {
            return false;
        }
        if self.plan_progress.lock().expected.is_none() {
            let keys = (self.selection)();
            self.plan_progress.lock().expected = Some(keys.clone());
            // An object that is in the cache may not have reached the queue yet.
            self.enqueue_from(keys, Priority::Low, Trigger::PRIMARY);
        }
        self.is_idle()
    }

    /// Stops the controller, and records why, if the CRD or the permission of a source is missing. Returns true if it did.
    pub(crate) fn leave_plan_if_blocked(&self, log: &PlanLog) -> bool {
        let sources = self.state.lock().caches.all.clone();
        let mut missing = BTreeSet::new();
        for source in &sources {
            if record_if_missing(&**source, log) {
                missing.insert(source.scope().resource.to_string());
            }
        }
        if missing.is_empty() {
            return false;
        }
        if self.supports_plan {
            let missing = Vec::from_iter(missing).join(", ");
            let reason = format!("controller {} did not run, because it needs {missing}", self.declared.name);
            log.with(|planner| planner.incomplete(None, &reason));
        } else {
            self.finish_plan(log);
        }
        self.stop();
        true
    }

    /// Records what the controller has left out.
    pub(crate) fn finish_plan(&self, log: &PlanLog) {
        let name = &self.declared.name;
        let report =
            |parent: Option<&ObjectName>, reason: &str| _ = log.with(|planner| planner.incomplete(parent, reason));
        if !self.supports_plan {
            return report(None, &format!("controller {name} did not run, because it does not call supports_plan()"));
        }
        let caches = self.state.lock().caches.all.clone();
        let Some(primary) = caches.first() else {
            return report(None, &format!("controller {name} has stopped"));
        };
        for reason in caches.iter().flat_map(|cache| unreadable_namespaces(&**cache)) {
            report(None, &reason);
        }
        let parent = |key: &Key| ObjectName::new(&primary.scope().resource, key.clone());
        for object in primary.all_undecodable(usize::MAX) {
            report(object.key.as_ref().map(parent).as_ref(), "the object cannot be decoded; the log names the field");
        }
        let missed: Vec<_> = {
            let progress = self.plan_progress.lock();
            progress.expected.iter().flatten().filter(|key| !progress.taken.contains(*key)).cloned().collect()
        };
        let state = self.state.lock();
        let held: BTreeSet<_> = state.admission.held(HoldReason::Namespace).map(|(key, _)| key.clone()).collect();
        drop(state);
        for key in missed.iter().filter(|key| primary.has_object(key, None) && primary.undecodable(key).is_none()) {
            let reason = if held.contains(key) { HoldReason::Namespace.to_string() } else { "not reconciled".into() };
            report(Some(&parent(key)), &format!("controller {name}: {reason}"));
        }
    }
}

/// Makes the plan incomplete if the CRD or the permission of the cache is missing. Returns true if it did.
pub(crate) fn record_if_missing(cache: &dyn AnyCache, log: &PlanLog) -> bool {
    let Some(code) = missing_kind_code(cache) else { return false };
    let scope = cache.scope();
    log.with(|planner| planner.missing_kind(&scope.resource, scope.namespace.as_deref(), code));
    true
}

fn unreadable_namespaces(cache: &dyn AnyCache) -> Vec<String> {
    let Some(set) = cache.namespaces() else { return Vec::new() };
    let unreadable = set.wanted().into_iter().filter(|namespace| !set.is_ready(namespace));
    unreadable.map(|namespace| format!("cannot list {} in the namespace {namespace}", cache.scope().resource)).collect()
}
