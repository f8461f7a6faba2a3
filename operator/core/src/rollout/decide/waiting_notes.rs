//! Makes the [`Notes`] of a parent that waits for a slot. They record how it was when the wait began, so that later
//! damage shows. Its children are noted anew for each revision, and the facts about its past are carried over.

use super::{Case, ChildWrite, NotedChild, Notes, RefusedWrite, RolloutPhase, StoredChild, Trial, can_store};
use alloc::collections::BTreeMap;
use alloc::string::String;
use core::num::NonZeroU64;

impl Case<'_> {
    pub(super) fn waiting_notes(&self, refused: Option<&ChildWrite>) -> Notes {
        let parent = self.parent;
        let stored = self.stored_notes;
        let was_waiting = parent.phase().is_some_and(RolloutPhase::is_waiting);
        let is_same_wait = was_waiting && self.state_for_this_revision().is_some();
        let mut notes = if is_same_wait { stored.clone() } else { Notes::default() };

        // The children are noted when the wait begins, and once more when its first write is refused.
        let is_wait_noted = notes != Notes::default();
        if let Some(write) = refused.filter(|write| notes.first_refused.is_none() && can_store(&write.id)) {
            notes.first_refused = Some(self.first_refusal(write, is_wait_noted));
            self.note_children(&mut notes, refused);
        } else if !is_wait_noted {
            self.note_children(&mut notes, refused);
        }

        notes.was_failing = if was_waiting { stored.was_failing } else { parent.is_last_reconcile_unfinished() };
        notes.workloads = stored.workloads.max(Some(parent.running_workloads()));
        notes.child_count = stored.child_count.max(self.count_unless_noted(&notes));
        notes.set_fields(self.count_fields(&notes));
        self.note_health(&mut notes);
        notes
    }

    /// Notes the hash of `write`, so that a later change of an input shows as another hash. If a changed input is
    /// withheld already, the hash may include it, so none is noted.
    fn first_refusal(&self, write: &ChildWrite, is_wait_noted: bool) -> RefusedWrite {
        // A parent that was ready in this wait has skipped the child so far, so no input of it was withheld.
        let was_ready_in_wait = is_wait_noted && self.parent.ready_since().is_some();
        let is_input_withheld = !self.parent.changed_inputs.is_empty() && !was_ready_in_wait;
        RefusedWrite { id: write.id.clone(), hash: if is_input_withheld { None } else { NonZeroU64::new(write.hash) } }
    }

    fn note_health(&self, notes: &mut Notes) {
        let stored = self.stored_notes;
        let is_ready = self.was_ready_before_revision(notes);
        notes.unready_since = (!is_ready).then(|| self.known_unready_since().unwrap_or(self.census.now.as_secs()));

        let had_slot = self.parent.phase() == Some(RolloutPhase::Progressing) || stored.failed_in_earlier_slot;
        notes.failed_in_earlier_slot =
            had_slot && (stored.trial.setback.is_relapse() || !is_ready || notes.was_failing);
        notes.trial = if notes.failed_in_earlier_slot { stored.trial.inherited() } else { Trial::default() };
    }

    /// `Ready` is also false while a change is withheld, so its time says nothing in a wait or before an admission.
    fn known_unready_since(&self) -> Option<u64> {
        let reported = self.parent.ready().is_false().then(|| self.parent.ready_time());
        match self.parent.phase() {
            Some(RolloutPhase::Waiting | RolloutPhase::Held) => self.stored_notes.unready_since,
            Some(RolloutPhase::Progressing) => reported.map(|time| time.max(self.parent.state_since())),
            Some(RolloutPhase::Complete | RolloutPhase::Repairing | RolloutPhase::Released) | None => reported,
        }
    }

    /// Whether the children are ready, apart from what this revision has done. A failed reconcile does not matter here.
    pub(super) fn was_ready_before_revision(&self, notes: &Notes) -> bool {
        // An applied certificate that is being renewed does not make the parent a broken one.
        let matters = |child: &&StoredChild| !child.is_applied || child.is_workload;
        self.parent.children.iter().filter(matters).all(|child| child.is_ready)
            && !self.parent.lacks_workload()
            && !self.parent.has_stopped_workload(notes)
            && self.parent.missing_children(notes).next().is_none()
            && self.parent.former_child_count(notes).is_none()
    }

    /// Missing children stay noted. They come first, and then the workloads, because the notes have limited room.
    fn note_children(&self, notes: &mut Notes, refused: Option<&ChildWrite>) {
        for id in self.parent.missing_children(self.stored_notes) {
            notes.add(id, self.stored_notes.children[id]);
        }
        let children = &self.parent.children;
        let workloads = children.iter().filter(|child| child.is_workload);
        let others = children.iter().filter(|child| !child.is_workload);
        for child in workloads.chain(others).filter(|child| !child.is_orphan) {
            let Some(hash) = child.hash else { continue };
            // A child that was applied without a slot is up to date. Any other is noted once, with its hash.
            let is_refused = refused.is_some_and(|write| write.id == child.id);
            let is_up_to_date = !is_refused && children.iter().filter(|it| it.id == child.id).all(|it| it.is_applied);
            if is_up_to_date {
                notes.add(&child.id, NotedChild::UpToDate);
            } else if !notes.children.contains_key(&child.id) || child.is_applied {
                // An applied child gets here if a namesake in another API group, which shares its id, has to wait.
                // The applied one's hash wins, because the reconciler gets far enough to create that one again.
                notes.add(&child.id, NotedChild::Existed(hash));
            }
        }
    }

    /// The number of the children, if the notes lack one. Only that number can then show its loss.
    fn count_unless_noted(&self, notes: &Notes) -> Option<u64> {
        let count = self.parent.notable_children();
        (count > notes.children.len() as u64).then_some(count)
    }

    /// The most fields that the controller has owned of each child that waits.
    fn count_fields(&self, notes: &Notes) -> BTreeMap<String, u64> {
        let mut counts = BTreeMap::new();
        for child in &self.parent.children {
            let stored = self.stored_notes.fields.get(&child.id).copied();
            // A reconciler that ignores its refusal may apply the child after all, which leaves only the stored count.
            let has_count = child.owned_fields > 0 || (child.is_applied && stored.is_some());
            if has_count && matches!(notes.children.get(&child.id), Some(NotedChild::Existed(_))) {
                counts.insert(child.id.clone(), child.owned_fields.max(stored.unwrap_or(0)));
            }
        }
        counts
    }
}
