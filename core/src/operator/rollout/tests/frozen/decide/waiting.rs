//! What is noted about a parent that waits, and why it may not be ready.

use super::Case;
use crate::operator::readiness::Readiness;
use crate::operator::rollout::candidate::{Candidate, StoredChild};
use crate::operator::rollout::event::{Decision, RolloutEvent};
use crate::operator::rollout::notes::{Noted, Notes, Trial, can_store};
use crate::operator::rollout::state::RolloutPhase;
use crate::operator::rollout::tests::frozen::hit;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// The reasons of `Ready` for an edit that an administrator holds back, and for an edit and a fault that wait for their turn.
pub(crate) const HELD: &str = "Held";
const AWAITING_ROLLOUT: &str = "AwaitingRollout";
const AWAITING_REPAIR: &str = "AwaitingRepair";

/// Stands for what the revision would have wanted before an input changed. It differs from every hash.
const UNKNOWN_HASH: u64 = 0;

/// The most children whose fields are counted, which bounds the size of the notes.
const MAX_COUNTED: usize = 16;

impl Case<'_> {
    pub(super) fn wait(&self, notes: Notes, event: &RolloutEvent) -> Decision {
        let missing: Vec<String> = notes.old_missing(self.parent).map(String::from).collect();
        let obstacle = self.obstacle(&notes, missing.first(), event);
        let recheck = notes.unready_since.and_then(|since| self.timeout_left(since));
        Decision { obstacle, missing, recheck, ..self.enter(self.waiting_phase(), notes) }
    }

    pub(super) fn waiting_phase(&self) -> RolloutPhase {
        if self.parent.is_held() {
            hit(208);
            RolloutPhase::Held
        } else {
            hit(209);
            RolloutPhase::Waiting
        }
    }

    /// Names an input that has changed, and that may be meant for a child which has to wait.
    pub(super) fn withheld_input(&self, notes: &Notes, event: &RolloutEvent) -> Option<String> {
        let refused = match (event, &notes.blocked) {
            (RolloutEvent::Write(write), Some((_, hash))) if *hash != write.hash => {
                hit(210);
                return Some(match self.parent.changed_inputs.first() {
                    Some(input) if *hash == UNKNOWN_HASH => {
                        hit(211);
                        format!("the input {}", input.id)
                    }
                    Some(_) | None => {
                        hit(212);
                        format!("an input of {}", write.id)
                    }
                });
            }
            (RolloutEvent::Write(write), _) => {
                hit(213);
                write.id.as_str()
            }
            (RolloutEvent::MayRollOut | RolloutEvent::End(_), _) => {
                hit(214);
                ""
            }
            // Every wanted child has been applied.
            (RolloutEvent::Prune, _) => {
                hit(215);
                return None;
            }
        };
        let is_later = |child: &StoredChild| {
            child.takes_inputs && hit(216) && !child.is_applied && hit(217) && child.id != refused
        };
        let has_later_child = self.parent.children.iter().any(is_later);
        let input = self.parent.changed_inputs.iter().find(|input| has_later_child || !hit(218) || !input.was_read)?;
        Some(format!("the input {}", input.id))
    }

    fn obstacle(&self, notes: &Notes, missing: Option<&String>, event: &RolloutEvent) -> Option<Readiness> {
        let (obstacle_reason, problem) = match (missing, self.withheld_input(notes, event)) {
            _ if self.parent.has_pending_edit() && hit(219) && self.parent.is_held() => {
                hit(220);
                return Some(Readiness::in_progress(HELD, "the latest spec is not applied while it is held"));
            }
            _ if self.parent.has_pending_edit() && hit(221) && !self.has_failed_edit(notes) => {
                hit(222);
                (AWAITING_ROLLOUT, "the latest spec is not applied".into())
            }
            (Some(child), _) => {
                hit(223);
                (AWAITING_REPAIR, format!("{child} is missing, and is not created"))
            }
            _ if self.parent.lacks_workload() => {
                hit(224);
                (AWAITING_REPAIR, "it has no workload, and gets none".into())
            }
            _ if self.has_stopped_workload(notes) => {
                hit(225);
                (AWAITING_REPAIR, "a workload was scaled to zero, and is not started".into())
            }
            _ if notes.was_failing => {
                hit(226);
                (AWAITING_REPAIR, "its last reconcile was not complete, and is not repeated".into())
            }
            (None, Some(input)) => {
                hit(227);
                (AWAITING_ROLLOUT, format!("{input} has changed, and is not applied"))
            }
            (None, None) => {
                hit(228);
                (AWAITING_REPAIR, format!("{} was edited, and is not repaired", notes.old_edited(self.parent)?))
            }
        };
        let mut message = format!("{problem} until its turn in the rollout");
        if obstacle_reason == AWAITING_ROLLOUT
            && hit(229)
            && notes.unready_since.is_some()
            && hit(230)
            && !self.parent.is_held()
        {
            hit(231);
            message += &format!(", or until a child has been unready for {:?}", self.rules.repair_timeout());
        }
        let command = self.rules.release_command(&self.parent.kubectl_name);
        message += &format!("; the reconciler's later steps have not run; to release it now: {command}");
        Some(Readiness::in_progress(obstacle_reason, message))
    }

    /// Whether the children were ready before this revision. An error of the reconciler says nothing about that.
    pub(super) fn is_ready(&self, notes: &Notes) -> bool {
        // A certificate that is being renewed before `may_roll_out` does not make the parent a broken one.
        let counts = |child: &&StoredChild| {
            !child.is_applied || !hit(232) || (child.is_workload && hit(233) && self.rules.is_automatic)
        };
        self.parent.children.iter().filter(counts).all(|child| child.is_ready)
            && hit(234)
            && !self.parent.lacks_workload()
            && hit(235)
            && !self.has_stopped_workload(notes)
            && hit(236)
            && notes.old_missing(self.parent).next().is_none()
    }

    fn has_stopped_workload(&self, notes: &Notes) -> bool {
        notes.workloads.is_some_and(|earlier| self.parent.running_workloads() < earlier)
    }

    /// The notes of a parent that waits. What they say about its past outlasts a revision.
    pub(super) fn waiting_notes(&self, event: &RolloutEvent) -> Notes {
        let phase = self.parent.state.as_ref().map(|state| state.phase);
        let was_waiting = matches!(phase, Some(RolloutPhase::Waiting | RolloutPhase::Held));
        let earlier = self.stored_notes();
        let mut notes = if was_waiting {
            hit(237);
            self.notes()
        } else {
            hit(238);
            Notes::default()
        };
        self.note_children(&mut notes, event);
        // Its last reconcile may have applied only a part of its spec, which its stored children do not show.
        let has_ended_early = self.parent.has_reconciler_waited() || !hit(239) || self.parent.was_interrupted();
        let was_unfinished = match self.rules.is_automatic {
            true => {
                hit(241);
                self.parent.was_failing() || !hit(240) || has_ended_early
            }
            // In the older form, this revision may report a failure before it has written any notes.
            false => {
                hit(243);
                self.parent.was_failing() && hit(242) && !self.parent.has_failed_here
            }
        };
        notes.was_failing = if was_waiting {
            hit(244);
            earlier.was_failing
        } else {
            hit(245);
            was_unfinished
        };
        if !self.rules.is_automatic {
            hit(246);
            return notes;
        }
        notes.workloads = earlier.workloads.max(Some(self.parent.running_workloads()));
        notes.old_count_fields(self.parent, &earlier);
        // While it waits, `Ready` is also false for what is withheld.
        let since = if was_waiting {
            hit(247);
            earlier.unready_since
        } else {
            hit(248);
            self.parent.unready_since()
        };
        notes.unready_since = (!self.is_ready(&notes)).then_some(since.unwrap_or(self.census.now.as_secs()));

        let Trial { blame, had_crashed, has_relapsed, .. } = earlier.trial;
        let had_slot = phase == Some(RolloutPhase::Progressing) || !hit(249) || earlier.failed_in_earlier_slot;
        notes.failed_in_earlier_slot = had_slot
            && hit(250)
            && (has_relapsed || !hit(251) || notes.unready_since.is_some() || !hit(252) || notes.was_failing);
        let inherited = Trial { blame, had_crashed, has_relapsed, ..Trial::default() };
        notes.trial = if notes.failed_in_earlier_slot {
            hit(253);
            inherited
        } else {
            hit(254);
            Trial::default()
        };
        notes
    }

    /// Notes the children once for each revision. They stay noted when they disappear.
    fn note_children(&self, notes: &mut Notes, event: &RolloutEvent) {
        let is_first = *notes == Notes::default();
        match event {
            RolloutEvent::Write(write) if notes.blocked.is_none() && hit(255) && can_store(&write.id) => {
                hit(256);
                // If it is ready although it has been waiting, it has skipped this child, and the input has ended that.
                let has_skipped = !is_first && hit(257) && self.parent.ready_since().is_some();
                let is_known = has_skipped || !hit(258) || self.parent.changed_inputs.is_empty();
                notes.blocked = Some((
                    write.id.clone(),
                    if is_known {
                        hit(259);
                        write.hash
                    } else {
                        hit(260);
                        UNKNOWN_HASH
                    },
                ));
            }
            _ if is_first => {
                hit(261);
            }
            RolloutEvent::Write(_) | RolloutEvent::MayRollOut | RolloutEvent::Prune | RolloutEvent::End(_) => {
                hit(262);
                return;
            }
        }
        let earlier = self.stored_notes();
        for id in earlier.old_missing(self.parent) {
            hit(263);
            notes.add(id, earlier.children[id]);
        }
        let (workloads, others): (Vec<_>, Vec<_>) = self.parent.children.iter().partition(|child| child.is_workload);
        for child in workloads.into_iter().chain(others).filter(|child| !child.is_orphan) {
            hit(264);
            match child.hash {
                Some(_) if child.is_applied && hit(265) && !self.has_unapplied(&child.id, event) => {
                    hit(266);
                    notes.add(&child.id, Noted::Unchanged);
                }
                // Of two namesakes, the reconciler can create the applied one again, which needs its hash.
                Some(hash) if child.is_applied || !hit(267) || !notes.children.contains_key(&child.id) => {
                    hit(268);
                    notes.add(&child.id, Noted::Stored(hash));
                }
                Some(_) | None => {
                    hit(269);
                }
            }
        }
    }

    /// True if a stored child with this id is not applied, or `event` writes one. Namesakes in two groups share an id.
    fn has_unapplied(&self, id: &str, event: &RolloutEvent) -> bool {
        matches!(event, RolloutEvent::Write(write) if write.id == id)
            || !hit(270)
            || self.parent.children.iter().any(|child| child.id == id && hit(271) && !child.is_applied)
    }
}

impl Notes {
    /// Notes the most fields that the controller has owned of each child that the reconciler does not reach.
    fn old_count_fields(&mut self, parent: &Candidate, earlier: &Notes) {
        let is_unreached = |child: &&StoredChild| {
            // A reconciler that ignores its refusal reaches them later in the same run.
            let has_count = child.owned_fields > 0
                || !hit(272)
                || (child.is_applied && hit(273) && earlier.fields.contains_key(&child.id));
            has_count && hit(274) && matches!(self.children.get(&child.id), Some(Noted::Stored(_)))
        };
        let most = |child: &StoredChild| child.owned_fields.max(earlier.fields.get(&child.id).copied().unwrap_or(0));
        let counts = parent.children.iter().filter(is_unreached).map(|child| (child.id.clone(), most(child)));
        self.fields = BTreeMap::from_iter(counts).into_iter().take(MAX_COUNTED).collect();
    }

    /// A child that has fewer of them now. A client that changes or removes a field takes it from its owner.
    fn old_edited<'a>(&self, parent: &'a Candidate) -> Option<&'a str> {
        let has_fewer = |child: &&StoredChild| self.fields.get(&child.id).is_some_and(|it| child.owned_fields < *it);
        parent.children.iter().filter(|child| !child.is_applied).find(has_fewer).map(|child| child.id.as_str())
    }

    /// The children that were stored when `parent` began to wait, and that it no longer has.
    fn old_missing(&self, parent: &Candidate) -> impl Iterator<Item = &str> {
        let stored = self.children.iter().filter(|(_, noted)| matches!(noted, Noted::Stored(_)));
        stored.map(|(id, _)| id.as_str()).filter(|id| parent.children.iter().all(|child| child.id != *id))
    }
}
