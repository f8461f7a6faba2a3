//! [`Dependence`]: what rightly depends on history, and so may differ in a run whose fault hides inputs from the controller.

use super::baseline::Baseline;
use super::difference::FieldRef;
use super::family::{lineage, object_id_of};
use super::history::Outcome;
use super::plan::Plan;
use std::collections::BTreeSet;

/// What depends on history at one idle point, without being a bug.
#[derive(Default)]
pub(super) struct Dependence {
    /// The inputs could be created afresh.
    pub(super) is_known: bool,
    /// Kept objects, and what may follow from them.
    pub(super) kept: BTreeSet<FieldRef>,
    /// Values that record history.
    pub(super) recorded: BTreeSet<FieldRef>,
    /// The parents whose reconcile has left objects as they were, in order to wait.
    pub(super) waiting: BTreeSet<String>,
    /// The parents whose reconcile has returned early, whether or not that left anything.
    pub(super) unfinished: BTreeSet<String>,
}

impl Baseline<'_> {
    /// True if a correct controller may have another value after `step`, because `fault` has changed which inputs it saw.
    pub(super) fn may_depend_on(&self, fault: &Plan, step: usize, outcome: &Outcome, field_ref: &FieldRef) -> bool {
        let recorded = || self.points(fault, step).iter().any(|it| covers(&it.recorded, field_ref));
        fault.changes_view()
            && (self.is_intended(fault, step, outcome, field_ref) || (fault.hides_a_step() && recorded()))
    }

    /// True if the field is kept, or belongs to a parent that waits after `step`.
    pub(super) fn is_intended(&self, fault: &Plan, step: usize, outcome: &Outcome, field_ref: &FieldRef) -> bool {
        let points = self.points(fault, step);
        let usual = &self.runs[0][step];
        let is_waiting = |point: &Dependence| {
            let lineage = lineage(&[&outcome.state, &usual.state], &field_ref.0);
            usual.responsible(&lineage).into_iter().map(object_id_of).any(|parent| {
                point.waiting.contains(&parent) || (fault.hides_a_step() && point.unfinished.contains(&parent))
            })
        };
        points.iter().any(|it| covers(&it.kept, field_ref))
            || points.iter().rfind(|it| it.is_known).is_some_and(is_waiting)
    }

    /// True if the runs without faults have the value that the inputs give afresh, so that another one is wrong.
    pub(super) fn is_confirmed(&self, step: usize, field_ref: &FieldRef) -> bool {
        self.dependence.get(step).is_some_and(|point| {
            point.is_known
                && point.waiting.is_empty()
                && !covers(&point.kept, field_ref)
                && !covers(&point.recorded, field_ref)
        })
    }

    fn points(&self, fault: &Plan, step: usize) -> &[Dependence] {
        self.dependence.get(fault.first..=step).unwrap_or_default()
    }
}

fn covers(field_refs: &BTreeSet<FieldRef>, (object_id, path): &FieldRef) -> bool {
    field_refs.iter().any(|(other, prefix)| other == object_id && path.starts_with(prefix))
}
