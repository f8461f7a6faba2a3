//! What a waiting parent reports and stores. It is not ready if the wait withholds a change, or the repair of a fault.
//! Its [`Notes`] say how it was when it began to wait, so that later damage shows.
//!
//! A child `is_applied` if this reconcile has applied it without a refusal. For a waiting parent, that shows that the
//! revision does not change the child. The others come from the cache, and only they have a count of `owned_fields`.

use super::{Candidate, Case, ChildWrite, Decision, Noted, Notes, RolloutEvent, RolloutPhase, StoredChild, Trial};
use super::{UNKNOWN_HASH, can_store};
use crate::operator::readiness::Readiness;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// The reasons of `Ready` for an edit that is held, and for a change and a fault that wait for the parent's turn.
pub(crate) const HELD: &str = "Held";
const AWAITING_ROLLOUT: &str = "AwaitingRollout";
const AWAITING_REPAIR: &str = "AwaitingRepair";

/// The most children whose fields are counted, which bounds the size of the notes.
const MAX_COUNTED: usize = 16;

impl Case<'_> {
    pub(super) fn wait(&self, notes: Notes, event: &RolloutEvent) -> Decision {
        let missing: Vec<String> = notes.missing_children(self.parent).map(String::from).collect();
        let obstacle = self.obstacle(&notes, event);
        let recheck = notes.unready_since.and_then(|since| self.timeout_left(since));
        Decision { obstacle, missing, recheck, ..self.enter(self.waiting_phase(), notes) }
    }

    pub(super) fn waiting_phase(&self) -> RolloutPhase {
        if self.parent.is_held() { RolloutPhase::Held } else { RolloutPhase::Waiting }
    }

    /// Why the parent is not ready, whatever its children say. It names the first thing that is withheld.
    fn obstacle(&self, notes: &Notes, event: &RolloutEvent) -> Option<Readiness> {
        if self.parent.has_pending_edit() && self.parent.is_held() {
            return Some(Readiness::in_progress(HELD, "the latest spec is not applied while it is held"));
        }
        let (obstacle_reason, problem) = if self.parent.has_pending_edit() && !self.has_failed_edit(notes) {
            (AWAITING_ROLLOUT, "the latest spec is not applied".into())
        } else if let Some(child) = notes.missing_children(self.parent).next() {
            (AWAITING_REPAIR, format!("{child} is missing, and is not created"))
        } else if self.parent.lacks_workload() {
            (AWAITING_REPAIR, "it has no workload, and gets none".into())
        } else if notes.has_stopped_workload(self.parent) {
            (AWAITING_REPAIR, "a workload was scaled to zero, and is not started".into())
        } else if notes.was_failing {
            (AWAITING_REPAIR, "its last reconcile was not complete, and is not repeated".into())
        } else if let Some(input) = self.withheld_input(notes, event) {
            (AWAITING_ROLLOUT, format!("{input} has changed, and is not applied"))
        } else {
            (AWAITING_REPAIR, format!("{} was edited, and is not repaired", notes.edited_child(self.parent)?))
        };
        let mut message = format!("{problem} until its turn in the rollout");
        if obstacle_reason == AWAITING_ROLLOUT && notes.unready_since.is_some() && !self.parent.is_held() {
            message += &format!(", or until a child has been unready for {:?}", self.rules.repair_timeout());
        }
        let command = self.rules.release_command(&self.parent.kubectl_name);
        message += &format!("; the reconciler's later steps have not run; to release it now: {command}");
        Some(Readiness::in_progress(obstacle_reason, message))
    }

    /// True if it begins to wait with a spec that the last revision has tried, and has failed to apply.
    pub(super) fn has_failed_edit(&self, notes: &Notes) -> bool {
        let is_complete = self.parent.phase() == Some(RolloutPhase::Complete);
        self.rules.is_automatic && is_complete && notes.was_failing && self.parent.is_generation_observed()
    }

    /// Names an input that has changed, and that may be meant for a child which has to wait.
    ///
    /// For example, a Secret is rotated while a StatefulSet waits. If the reconciler now wants another StatefulSet than
    /// at the first refusal, the Secret is withheld. It may also be if it is meant for a step that has not run.
    pub(super) fn withheld_input(&self, notes: &Notes, event: &RolloutEvent) -> Option<String> {
        // Pruning begins when every wanted child has been applied.
        if matches!(event, RolloutEvent::Prune) {
            return None;
        }
        let refused = event.write();
        if let (Some(write), Some((_, first_hash))) = (refused, &notes.blocked) {
            if write.hash != *first_hash {
                return Some(match self.parent.changed_inputs.first() {
                    Some(input) if *first_hash == UNKNOWN_HASH => format!("the input {}", input.id),
                    Some(_) | None => format!("an input of {}", write.id),
                });
            }
        }
        let is_refused = |child: &StoredChild| refused.is_some_and(|write| write.id == child.id);
        let is_later = |child: &StoredChild| child.takes_inputs && !child.is_applied && !is_refused(child);
        let has_later_child = self.parent.children.iter().any(is_later);
        let input = self.parent.changed_inputs.iter().find(|input| has_later_child || !input.was_read)?;
        Some(format!("the input {}", input.id))
    }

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
    /// That write's hash is kept in `blocked`, where [`Self::withheld_input`] compares later ones with it.
    fn note_refusal(&self, notes: &mut Notes, stored: &Notes, refused: Option<&ChildWrite>) {
        let has_noted_nothing = *notes == Notes::default();
        let first_refused = refused.filter(|write| notes.blocked.is_none() && can_store(&write.id));
        if let Some(write) = first_refused {
            // If it is ready although it has been waiting, it has skipped this child, and the input has ended that.
            // This is not `Notes::has_skipped`, which is only for a parent that has given up a slot.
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

    /// Notes the most fields that the controller has owned of each child that waits, for [`Self::edited_child`].
    fn count_fields(&mut self, parent: &Candidate, stored: &Notes) {
        let is_counted = |child: &&StoredChild| {
            // A reconciler that ignores its refusal applies the child later in the same run. `owned_fields` is then 0,
            // so the stored count is kept.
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
