//! Forgets the children that are no longer wanted.
//!
//! A *note* is an annotation of the parent that outlasts a child. It records, for example, that a Job has succeeded or
//! that a Secret was created. Once the note is removed, a child of that name counts as new.

use crate::children::Note;
use crate::reconcile::Machine;
use alloc::collections::BTreeSet;
use alloc::string::String;

/// The names of the notes to remove.
pub(super) fn unwanted_notes(machine: &Machine<'_>) -> BTreeSet<String> {
    let Machine { caches, parent, .. } = *machine;
    // The cached parent does not show a note that this run has written again from memory.
    let mut remembered = machine.memory.created.names().peekable();
    if parent.notes.is_empty() && remembered.peek().is_none() {
        return BTreeSet::new();
    }
    let wanted = machine.run.children.wanted().map(|id| Note::name(parent, caches.resource(id), &id.key)).collect();
    let names = parent.notes.prunable().chain(remembered).chain(parent.notes.surplus(&wanted));
    // A deselected parent wants nothing, but it may return. It must then still know of data that was lost, or that stays.
    let outlasts_teardown = |name: &str| machine.run.is_deselected() && machine.memory.created.is_unpruned(name);
    names.filter(|name| !wanted.contains(*name) && !outlasts_teardown(name)).map(String::from).collect()
}

/// False if a wanted child could not be applied, or an unwanted one could not be pruned. A reconciler that has
/// forgotten one child may have forgotten the Jobs of the notes too.
pub(super) fn may_forget_children(machine: &Machine<'_>) -> bool {
    let children = &machine.run.children;
    let has_applied_all = machine.run.calls.unfinished_children().is_empty() && children.terminating().is_empty();
    has_applied_all && !children.has_leftover()
}

/// Forgets the last state of each unwanted child, and the copies in memory of the `notes` that are about to be removed.
pub(super) fn forget_unwanted_children(machine: &mut Machine<'_>, notes: &BTreeSet<String>) {
    let children = &machine.run.children;
    for record in machine.memory.children_mut().iter_mut().filter(|record| !children.is_wanted(&record.id)) {
        record.deleted = None;
        if !notes.is_empty() {
            record.memory.forget_success();
        }
    }
    if !notes.is_empty() {
        machine.memory.created.retain(|name| !notes.contains(name));
    }
}
