//! Gives a difference a more specific cause than its check or fault suggests, where the objects show one.

use super::difference::{Difference, FieldRef};
use super::history::Outcome;
use super::order;
use super::view::condition_type;
use crate::state::Fields;
use std::collections::BTreeSet;

const FOREIGN_DELETE: &str = "the controller deletes an object that it has not created and does not own; check the owner \
                              before a delete. If the delete is intended, it came late";

const ALTERNATING: &str = "the value alternates: two keys write this field, or it depends on the order of a HashMap";

const STUCK_FINALIZER: &str =
    "the controller does not remove its finalizer; its cleanup may need an object that is already gone";

/// For a change that a restart or one more reconcile has made.
pub(super) fn of_repetition(difference: Difference, outcome: &Outcome) -> Difference {
    let (object_id, path) = &difference.field_ref;
    let idle = outcome.repetitions.first().and_then(|repetition| repetition.snapshots[0].get(object_id));
    let was_unowned = idle.is_some_and(|fields| !fields.contains_key("metadata.ownerReferences[0].uid"));
    let is_foreign =
        was_unowned && outcome.written_by_test.contains(object_id) && !outcome.children.contains(object_id);
    if path.is_empty() && is_foreign && !outcome.state.contains_key(object_id) {
        let cause = format!("{FOREIGN_DELETE}: {}", difference.cause.as_deref().unwrap_or_default());
        return difference.because(cause);
    }
    let alternates = outcome.rollbacks.iter().any(|rollback| rollback.field_ref == difference.field_ref);
    if alternates && outcome.reconciles.len() > 1 && difference.cause.as_deref() != Some(order::CAUSE) {
        return difference.because(ALTERNATING);
    }
    difference
}

/// For objects whose number differs from that in a run without faults.
pub(super) fn of_count(difference: Difference, expected: &[Fields], found: &[Fields]) -> Difference {
    let ([], [extra]) = (expected, found) else { return difference };
    match (extra.get("metadata.deletionTimestamp"), extra.get("metadata.finalizers[0]")) {
        (Some(_), Some(finalizer)) => {
            let how = format!("{}: its deletion waits for the finalizer {finalizer}", difference.how);
            Difference { how, ..difference }.because(STUCK_FINALIZER)
        }
        (None, _) | (_, None) => difference,
    }
}

/// Names the condition that only one of two objects has, if `field_ref` is within their conditions. Comparing them by index
/// would compare two different conditions.
pub(super) fn of_conditions(field_ref: &FieldRef, expected: &Fields, found: &Fields) -> Option<Difference> {
    condition_type(&field_ref.1)?;
    let usual = condition_types(expected);
    let present = condition_types(found);
    let difference = |how: String| Difference { how, ..Difference::in_field(field_ref, "") };
    if let Some(name) = present.difference(&usual).next() {
        let cause = format!(
            "the condition {name} is never cleared; state it on every path, or remove it with `Condition::absent`"
        );
        return Some(difference(format!("it has the condition {name}, but not without the fault")).because(cause));
    }
    usual.difference(&present).next().map(|name| difference(format!("it lacks the condition {name}")))
}

fn condition_types(fields: &Fields) -> BTreeSet<&str> {
    let types = fields.iter().filter(|(path, _)| condition_type(path).is_some() && path.ends_with("].type"));
    types.map(|(_, name)| name.trim_matches('"')).collect()
}
