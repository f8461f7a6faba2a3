//! Decides whether a controller means an object to depend on history.

use super::difference::CHILD_MARKER;
use super::family::{has_succeeded, lineage, object, object_id_of};
use super::history::Outcome;
use crate::idle::POLLING_LIMIT;
use crate::state::Fields;
use informer_core::controller::Verdict;
use informer_runtime::__private::{Reconciled, StatedChild};

/// By the conventions of Kubernetes, these hold data or record the past, so hand-written code may leave them as they are.
const RETAINED: [&str; 5] =
    ["persistentvolumeclaims ", "persistentvolumes ", "namespaces ", "jobs.batch ", "controllerrevisions.apps "];

const WORKLOADS: [&str; 3] = ["deployments.apps ", "statefulsets.apps ", "daemonsets.apps "];

/// The fields of a status that say why a controller does not go on.
const REPORTS: [&str; 6] =
    ["status.conditions", "status.phase", "status.state", "status.error", "status.message", "status.reason"];

pub(super) fn is_workload(object_id: &str) -> bool {
    WORKLOADS.iter().any(|prefix| object_id.starts_with(prefix))
}

/// One idle point, as the run without faults reached it and as its inputs give it afresh.
pub(super) struct Point<'a> {
    /// All idle points of that run.
    pub(super) run: &'a [Outcome],
    pub(super) seen: &'a Outcome,
    pub(super) fresh: &'a Outcome,
}

impl Point<'_> {
    pub(super) fn lineage(&self, object_id: &str) -> Vec<String> {
        lineage(&[&self.seen.state, &self.fresh.state], object_id)
    }

    /// True if the object or an owner is kept, skipped, create-only, run once, or has released fields.
    pub(super) fn is_kept(&self, object_id: &str) -> bool {
        self.lineage(object_id).iter().any(|object_id| {
            let marker = object(&self.seen.state, object_id).and_then(|fields| fields.get(CHILD_MARKER));
            match (self.seen.stated_child(object_id), marker) {
                (Some(child), _) => child.keeps_values,
                (None, Some(marker)) => marker.contains(" keep "),
                (None, None) => {
                    RETAINED.iter().any(|prefix| object_id.starts_with(prefix))
                        && self.seen.children.contains(object_id)
                }
            }
        })
    }

    /// True if the library saw the reconcile end before its work was done.
    pub(super) fn has_returned_early(&self, reconciled: &Reconciled) -> bool {
        let all = self.run.iter().chain([self.fresh]).flat_map(|outcome| &outcome.reconciles);
        // The library also prunes for an object outside `only`, which does not show that the reconciler ever completes.
        let has_completed = |it: &Reconciled| it.has_pruned && !it.children.is_empty();
        let prunes = all.filter(|it| it.controller == reconciled.controller).any(has_completed);
        let has_ended_early = |it: &Reconciled| !has_succeeded(it) || it.awaits_rollout || (prunes && !it.has_pruned);
        // A key that is not reconciled afresh is excluded by a predicate or selector.
        has_ended_early(reconciled) || self.fresh.counterpart(reconciled).is_none_or(has_ended_early)
    }

    /// True if a reconcile that has not pruned shows a sign of waiting that it did not show at `earlier`.
    pub(super) fn seems_to_wait(&self, reconciled: &Reconciled, earlier: &Outcome) -> bool {
        if reconciled.has_pruned {
            return false;
        }
        let before = earlier.counterpart(reconciled);
        let polls = |it: &Reconciled| matches!(it.verdict, Verdict::RequeueAfter(delay) if delay < POLLING_LIMIT);
        let missed_before = before.map(|it| earlier.missing_inputs(it)).unwrap_or_default();
        let parent = object_id_of(reconciled);
        (polls(reconciled) && !before.is_some_and(|it| polls(it) && it.verdict == reconciled.verdict))
            || !self.seen.missing_inputs(reconciled).is_subset(&missed_before)
            || object(&self.seen.state, &parent).is_some_and(is_paused)
            || self.refuses_spec(&parent, earlier)
    }

    /// True if the parent gets no child afresh, and either says why or still has a running workload.
    fn refuses_spec(&self, parent: &str, earlier: &Outcome) -> bool {
        let children_in = |outcome: &Outcome| {
            let existing = outcome.children.iter().filter(|object_id| outcome.state.contains_key(*object_id));
            existing
                .filter(|object_id| self.lineage(object_id).iter().any(|it| it == parent))
                .cloned()
                .collect::<Vec<_>>()
        };
        let report = |outcome: &Outcome| {
            let mut fields = object(&outcome.state, parent).cloned().unwrap_or_default();
            fields.retain(|path, _| REPORTS.iter().any(|prefix| path.starts_with(prefix)));
            fields
        };
        let children = children_in(self.seen);
        (!children.is_empty() && children_in(self.fresh).is_empty())
            && (report(self.seen) != report(earlier) || children.iter().any(|object_id| is_workload(object_id)))
    }
}

fn is_paused(parent: &Fields) -> bool {
    parent.iter().any(|(path, value)| {
        let path = path.to_lowercase();
        (path.contains("pause") || path.contains("suspend")) && value.trim_matches('"') != "false"
    })
}

impl Outcome {
    pub(super) fn stated_child(&self, object_id: &str) -> Option<&StatedChild> {
        let mut children = self.reconciles.iter().flat_map(|reconciled| &reconciled.children);
        children.find(|child| object_id.split_once(' ') == Some((&child.resource, child.key.as_str())))
    }
}
