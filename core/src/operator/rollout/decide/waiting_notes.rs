//! The [`Notes`] that a waiting parent stores. They say how it was when it began to wait, so that damage shows later.

use super::Case;
use crate::operator::rollout::notes::{Noted, Notes, Trial, UNKNOWN_HASH, can_store};
use crate::operator::rollout::{Candidate, ChildWrite, RolloutPhase, StoredChild};
use alloc::collections::BTreeMap;

/// The most children whose fields are counted, which bounds the size of the notes.
const MAX_COUNTED: usize = 16;

impl Case<'_> {
    /// The notes with which the parent would wait now. `refused` is the write that has to wait, if there is one.
    pub(super) fn waiting_notes(&self, refused: Option<&ChildWrite>) -> Notes {
        let parent = self.parent;
        let was_waiting = parent.phase().is_some_and(RolloutPhase::is_waiting);
        // What the stored notes say about its past outlasts a revision. Its children are noted anew for each.
        let empty = Notes::default();
        let stored = parent.notes().unwrap_or(&empty);
        let mut notes = self.own_notes().filter(|_| was_waiting).cloned().unwrap_or_default();

        self.note_refusal(&mut notes, stored, refused);
        notes.was_failing = if was_waiting { stored.was_failing } else { self.was_last_reconcile_unfinished() };
        if !self.rules.is_automatic {
            return notes;
        }
        notes.workloads = stored.workloads.max(Some(parent.running_workloads()));
        notes.count_fields(parent, stored);

        // While it waits, `Ready` is also false for what is withheld, so only the notes have the time.
        let since = if was_waiting { stored.unready_since } else { parent.unready_since() };
        let is_ready = self.was_ready_before_revision(&notes);
        notes.unready_since = (!is_ready).then_some(since.unwrap_or(self.census.now.as_secs()));

        let had_slot = parent.phase() == Some(RolloutPhase::Progressing) || stored.failed_in_earlier_slot;
        let Trial { blame, had_crashed, has_relapsed, .. } = stored.trial;
        let carried_over = Trial { blame, had_crashed, has_relapsed, ..Trial::default() };
        notes.failed_in_earlier_slot = had_slot && (has_relapsed || !is_ready || notes.was_failing);
        notes.trial = if notes.failed_in_earlier_slot { carried_over } else { Trial::default() };
        notes
    }

    /// Whether the children are ready, apart from what this revision has done. A failed reconcile does not matter here.
    pub(super) fn was_ready_before_revision(&self, notes: &Notes) -> bool {
        // A certificate that is being renewed before `may_roll_out` does not make the parent a broken one.
        let matters = |child: &&StoredChild| !child.is_applied || (child.is_workload && self.rules.is_automatic);
        self.parent.children.iter().filter(matters).all(|child| child.is_ready)
            && !self.parent.lacks_workload()
            && !notes.has_stopped_workload(self.parent)
            && notes.missing_children(self.parent).next().is_none()
    }

    /// True if its last reconcile may have applied only a part of its spec, which its stored children do not show.
    fn was_last_reconcile_unfinished(&self) -> bool {
        match self.rules.is_automatic {
            true => self.parent.was_failing() || self.parent.has_reconciler_waited() || self.parent.was_interrupted(),
            // In the older form, this revision may report a failure before it has written any notes.
            false => self.parent.was_failing() && !self.parent.has_failed_here,
        }
    }

    /// Notes the children when the wait for this revision begins, and again when its first write is refused.
    fn note_refusal(&self, notes: &mut Notes, stored: &Notes, refused: Option<&ChildWrite>) {
        let has_noted_nothing = *notes == Notes::default();
        let first_refused = refused.filter(|write| notes.blocked.is_none() && can_store(&write.id));
        if let Some(write) = first_refused {
            // If it is ready although it has been waiting, it has skipped this child, and the input has ended that.
            let has_skipped = !has_noted_nothing && self.parent.ready_since().is_some();
            let is_known = has_skipped || self.parent.changed_inputs.is_empty();
            notes.blocked = Some((write.id.clone(), if is_known { write.hash } else { UNKNOWN_HASH }));
        }
        if has_noted_nothing || first_refused.is_some() {
            notes.note_children(self.parent, stored, refused);
        }
    }
}

impl Notes {
    /// Missing children stay noted. They come first, and then the workloads, because the notes have limited room.
    fn note_children(&mut self, parent: &Candidate, stored: &Notes, refused: Option<&ChildWrite>) {
        for id in stored.missing_children(parent) {
            self.add(id, stored.children[id]);
        }
        // Namesakes in two API groups share an id.
        let has_unapplied = |id: &str| {
            refused.is_some_and(|write| write.id == id)
                || parent.children.iter().any(|child| child.id == id && !child.is_applied)
        };
        let workloads = parent.children.iter().filter(|child| child.is_workload);
        let others = parent.children.iter().filter(|child| !child.is_workload);
        for child in workloads.chain(others).filter(|child| !child.is_orphan) {
            let Some(hash) = child.hash else { continue };
            if child.is_applied && !has_unapplied(&child.id) {
                self.add(&child.id, Noted::Unchanged);
            } else if child.is_applied || !self.children.contains_key(&child.id) {
                // Of two namesakes, the reconciler can create the applied one again, which needs its hash.
                self.add(&child.id, Noted::Stored(hash));
            }
        }
    }

    /// Notes the most fields that the controller has owned of each child that waits.
    fn count_fields(&mut self, parent: &Candidate, stored: &Notes) {
        let is_counted = |child: &&StoredChild| {
            // A reconciler that ignores its refusal applies the child later in the same run, which hides the count.
            let has_count = child.owned_fields > 0 || (child.is_applied && stored.fields.contains_key(&child.id));
            has_count && matches!(self.children.get(&child.id), Some(Noted::Stored(_)))
        };
        let most = |child: &StoredChild| child.owned_fields.max(stored.fields.get(&child.id).copied().unwrap_or(0));
        let counts = parent.children.iter().filter(is_counted).map(|child| (child.id.clone(), most(child)));
        self.fields = BTreeMap::from_iter(counts).into_iter().take(MAX_COUNTED).collect();
    }

    /// A child of which the controller owns fewer fields now. A client that edits a field takes it from its owner.
    pub(super) fn edited_child<'a>(&self, parent: &'a Candidate) -> Option<&'a str> {
        let has_fewer = |child: &&StoredChild| self.fields.get(&child.id).is_some_and(|it| child.owned_fields < *it);
        parent.children.iter().filter(|child| !child.is_applied).find(has_fewer).map(|child| child.id.as_str())
    }

    /// The children that were stored when `parent` began to wait, and that it no longer has.
    pub(super) fn missing_children(&self, parent: &Candidate) -> impl Iterator<Item = &str> {
        let stored = self.children.iter().filter(|(_, noted)| matches!(noted, Noted::Stored(_)));
        stored.map(|(id, _)| id.as_str()).filter(|id| parent.children.iter().all(|child| child.id != *id))
    }

    pub(super) fn has_stopped_workload(&self, parent: &Candidate) -> bool {
        self.workloads.is_some_and(|earlier| parent.running_workloads() < earlier)
    }
}
