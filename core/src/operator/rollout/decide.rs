//! [`RolloutRules::decide`]: what one event of a reconcile means for its parent.

use super::ROLLOUT_ANNOTATION;
use super::candidate::{AWAITING_REPAIR, Candidate};
use super::notes::{Noted, Notes, can_store};
use super::settings::RolloutRules;
use super::slots::{Holding, ParentCache, Rank, Slots};
use super::state::{Phase, RolloutState, UNKNOWN_REVISION};
use crate::object::Key;
use crate::operator::children::Alteration;
use crate::operator::readiness::Readiness;
use crate::time::Duration;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// How long a parent that has failed after its upgrade must be ready again. A Pod in a crash loop is ready for a moment each time.
const RELAPSE_TIME: Duration = Duration::from_secs(30);

/// The reason of `Ready` for an edit that an administrator holds back.
pub const HELD: &str = "Held";

/// Something that happens in a reconcile.
#[derive(Clone, Debug)]
pub enum RolloutEvent {
    /// The reconciler calls `may_roll_out`.
    Gate,
    /// A child is about to be written.
    Write(ChildWrite),
    /// A child is about to be pruned.
    Prune,
    /// The reconcile has ended, and was refused nothing.
    End(RolloutEnding),
}

/// A write of a child.
#[derive(Clone, Debug)]
pub struct ChildWrite {
    /// Its [`child_id`](super::child_id).
    pub id: String,
    /// The hash of what the reconciler wants.
    pub hash: u64,
    /// What the write does.
    pub alteration: Alteration,
}

/// How a reconcile has ended.
#[derive(Clone, Debug)]
pub enum RolloutEnding {
    /// It has applied or skipped every child.
    Complete {
        /// Of those children, and of any that is left over.
        readiness: Readiness,
        /// It has skipped a child.
        has_skipped: bool,
        /// It has taken a slot through the gate, and then changed nothing.
        is_untouched: bool,
    },
    /// It waits for something.
    Waiting,
    /// It leaves the parent alone.
    Paused,
    /// It has failed, and not only for a moment.
    Failed,
}

/// The result of [`RolloutRules::decide`].
#[derive(Clone, Debug, Default)]
pub struct Decision {
    /// The state to write first, unless the parent has it.
    pub write: Option<RolloutState>,
    /// That write takes a slot. [Reserve](Slots::reserve) it under the same lock as this decision.
    pub takes_slot: bool,
    /// The call may go ahead.
    pub is_allowed: bool,
    /// So may every later call of this reconcile.
    pub is_admitted: bool,
    /// Why a parent that waits is not ready, whatever its children say.
    pub obstacle: Option<Readiness>,
    /// The children that a parent has lost since it began to wait.
    pub missing: Vec<String>,
    /// Reconcile the parent again after this delay.
    pub recheck: Option<Duration>,
}

/// One decision.
struct Case<'a> {
    rules: &'a RolloutRules,
    key: &'a Key,
    parent: &'a Candidate,
    slots: &'a mut Slots,
    cache: &'a dyn ParentCache,
    now: Duration,
}

impl RolloutRules {
    /// Decides about the parent `key` at the Unix time `now`. Deciding again about the same event changes nothing.
    pub fn decide(
        &self,
        now: Duration,
        key: &Key,
        parent: &Candidate,
        event: &RolloutEvent,
        slots: &mut Slots,
        cache: &dyn ParentCache,
    ) -> Decision {
        let mut case = Case { rules: self, key, parent, slots, cache, now };
        match event {
            RolloutEvent::End(ending) if self.is_current(parent) => case.end_at_revision(ending),
            RolloutEvent::End(ending) if case.changing().is_some() => case.end_changing(ending),
            RolloutEvent::End(ending) => case.end_unchanged(ending),
            RolloutEvent::Gate | RolloutEvent::Write(_) | RolloutEvent::Prune => case.request(event),
        }
    }
}

/// The calls that change something.
impl Case<'_> {
    fn request(&mut self, event: &RolloutEvent) -> Decision {
        if let Some(phase) = self.phase_without_new_slot() {
            let notes = if phase.is_changing() { self.notes() } else { Notes::default() };
            if phase != Phase::Progressing {
                self.hold(phase, false);
            }
            return Decision { is_allowed: true, is_admitted: true, ..self.enter(phase, notes) };
        }
        if self.needs_no_slot(event) {
            return Decision { is_allowed: true, ..Decision::default() };
        }
        let notes = self.waiting_notes(event);
        let is_ready = self.is_ready(&notes);
        // Only this revision can apply the edit, and a parent that is broken has nothing to lose.
        let exceeds_limit = self.parent.has_pending_edit() && (!is_ready || !self.rules.is_automatic);
        let rank = self.rank(is_ready, &notes);
        if self.parent.is_held()
            || !(exceeds_limit || self.slots.request(self.now, self.key, rank, self.rules, self.cache))
        {
            return self.wait(notes, event);
        }
        let phase = if is_ready { Phase::Progressing } else { Phase::Repairing };
        self.hold(phase, false);
        self.slots.admit(self.key, self.parent.generation);
        let was_running =
            self.rules.is_automatic && is_ready && self.parent.has_pods() && !self.parent.has_pending_edit();
        let decision = self.enter(phase, Notes { was_running, ..Notes::default() });
        Decision { takes_slot: true, is_allowed: true, is_admitted: true, ..decision }
    }

    /// The phase in which the parent goes ahead, if it needs no slot or has one.
    fn phase_without_new_slot(&self) -> Option<Phase> {
        let revision = self.rules.revision();
        let state = self.parent.state.as_ref();
        let is_released = self.parent.is_released_for(revision);
        let is_rollback = state.is_some_and(|state| state.completed == revision);
        // A parent that is still changing has been admitted only to the revision that it was changing to.
        let is_admitted = is_rollback || state.is_some_and(|state| state.target == revision);
        let has_recovered = state.is_some_and(|state| state.notes.has_relapsed) && self.is_ready(&Notes::default());
        match self.changing() {
            Some(_) if is_released => Some(Phase::Released),
            Some(phase) if is_admitted => Some(phase),
            _ if is_rollback => Some(Phase::Complete),
            _ if self.parent.is_held() => None,
            Some(Phase::Progressing) if !has_recovered => Some(Phase::Progressing),
            None if self.parent.is_new() => Some(Phase::Complete),
            _ if is_released => Some(Phase::Released),
            _ => None,
        }
    }

    /// True if the call is known not to be the revision's doing.
    fn needs_no_slot(&self, event: &RolloutEvent) -> bool {
        let notes = self.notes();
        let write = match event {
            // What it has skipped is decided when that is applied.
            RolloutEvent::Gate => return notes.has_skipped && !self.parent.has_pending_edit(),
            RolloutEvent::Prune | RolloutEvent::End(_) => return false,
            RolloutEvent::Write(write) => write,
        };
        match (write.alteration, notes.children.get(&write.id)) {
            (Alteration::Repair, _) => true,
            (Alteration::Create, Some(Noted::Stored(hash))) => *hash == write.hash,
            (Alteration::Create | Alteration::Change, Some(Noted::Unchanged)) => !self.parent.has_pending_edit(),
            (Alteration::Change, Some(Noted::Stored(_))) | (Alteration::Create | Alteration::Change, None) => false,
        }
    }

    fn rank(&self, is_ready: bool, notes: &Notes) -> Rank {
        match is_ready {
            false => Rank::Broken,
            true if self.parent.is_canary && !notes.was_failing => Rank::Canary,
            true if self.parent.has_pending_edit() => Rank::Edited,
            true if notes.was_failing => Rank::Failing,
            true => Rank::Ready,
        }
    }

    fn wait(&mut self, notes: Notes, event: &RolloutEvent) -> Decision {
        let phase = if self.parent.is_held() { Phase::Held } else { Phase::Waiting };
        self.hold(phase, false);
        let missing: Vec<String> = self.missing(&notes).map(String::from).collect();
        let obstacle = self.obstacle(&notes, missing.first(), event);
        Decision { obstacle, missing, ..self.enter(phase, notes) }
    }

    fn obstacle(&self, notes: &Notes, missing: Option<&String>, event: &RolloutEvent) -> Option<Readiness> {
        let changed = match (event, &notes.blocked) {
            (RolloutEvent::Write(write), Some((id, hash))) if *id != write.id || *hash != write.hash => Some(&write.id),
            _ => None,
        };
        let (reason, problem) = match (missing, changed) {
            _ if self.parent.has_pending_edit() && self.parent.is_held() => {
                return Some(Readiness::in_progress(HELD, "the latest spec is not applied while it is held"));
            }
            _ if self.parent.has_pending_edit() => ("AwaitingRollout", "the latest spec is not applied".into()),
            (Some(child), _) => (AWAITING_REPAIR, format!("{child} is missing, and is not created")),
            _ if self.parent.lacks_workload() => (AWAITING_REPAIR, "it has no workload, and gets none".into()),
            _ if notes.was_failing => (AWAITING_REPAIR, "its last reconcile has failed, and is not repeated".into()),
            (None, Some(child)) => ("AwaitingRollout", format!("an input of {child} has changed, and is not applied")),
            (None, None) => return None,
        };
        let command = format!(
            "kubectl annotate --overwrite {} {ROLLOUT_ANNOTATION}=release:{}",
            self.parent.kubectl_name,
            self.rules.revision()
        );
        Some(Readiness::in_progress(
            reason,
            format!("{problem} until its turn in the rollout; to release it now: {command}"),
        ))
    }
}

/// The ends of reconciles.
impl Case<'_> {
    /// The parent has completed this revision.
    fn end_at_revision(&mut self, ending: &RolloutEnding) -> Decision {
        let has_failed = match ending {
            RolloutEnding::Complete { readiness, .. } => !readiness.is_ready(),
            RolloutEnding::Waiting | RolloutEnding::Failed => true,
            RolloutEnding::Paused => false,
        };
        let was_ready = self.parent.ready_since().is_some() && !self.parent.has_pending_edit();
        let may_relapse = self.rules.is_automatic && !self.parent.is_released_for(self.rules.revision());
        if has_failed && was_ready && may_relapse && self.cache.count(Phase::Waiting) > 0 {
            self.slots.fail();
            self.hold(Phase::Progressing, true);
            let notes = Notes { has_relapsed: true, was_running: self.parent.has_pods(), ..Notes::default() };
            return Decision { takes_slot: true, ..self.enter(Phase::Progressing, notes) };
        }
        self.hold(Phase::Complete, false);
        match ending {
            RolloutEnding::Complete { .. } => self.enter(Phase::Complete, Notes::default()),
            RolloutEnding::Waiting | RolloutEnding::Paused | RolloutEnding::Failed => Decision::default(),
        }
    }

    /// The parent is at another revision, and this one has changed nothing that needs a slot.
    fn end_unchanged(&mut self, ending: &RolloutEnding) -> Decision {
        let phase = match ending {
            _ if self.phase_without_new_slot() == Some(Phase::Complete) => Phase::Complete,
            RolloutEnding::Waiting | RolloutEnding::Failed => return Decision::default(),
            _ if self.parent.is_held() => Phase::Held,
            RolloutEnding::Complete { has_skipped: false, .. } => Phase::Complete,
            RolloutEnding::Complete { has_skipped: true, .. } | RolloutEnding::Paused => Phase::Waiting,
        };
        self.hold(phase, false);
        if phase == Phase::Complete {
            return self.enter(phase, Notes::default());
        }
        self.enter(phase, self.waiting_notes(&RolloutEvent::Prune))
    }

    /// The parent was admitted, to this revision or an earlier one.
    fn end_changing(&mut self, ending: &RolloutEnding) -> Decision {
        let notes = self.notes();
        let (is_ready, has_failed) = match ending {
            RolloutEnding::Complete { readiness, is_untouched, .. } => {
                (readiness.is_ready() || *is_untouched, readiness.is_failed())
            }
            RolloutEnding::Paused => {
                (self.parent.children.iter().all(|child| child.is_ready) && !self.parent.lacks_workload(), false)
            }
            RolloutEnding::Waiting => (false, false),
            RolloutEnding::Failed => (false, true),
        };
        let is_released = self.parent.is_released_for(self.rules.revision());
        // Without its Pods, it shows nothing about the revision.
        let is_stopped = notes.was_running && !self.parent.has_pods() && !is_released;
        let unsettled = self.time_to_settle(&notes).filter(|_| !is_released);
        match ending {
            _ if !is_ready || is_stopped => self.keep_slot(notes, has_failed),
            RolloutEnding::Complete { has_skipped: false, .. } if unsettled.is_some() => {
                Decision { recheck: unsettled, ..self.keep_slot(notes, false) }
            }
            RolloutEnding::Complete { has_skipped: false, is_untouched, .. } => {
                if !is_untouched && !self.parent.is_scaled_to_zero() && self.changing() != Some(Phase::Released) {
                    self.slots.succeed(self.key, self.parent.generation);
                }
                self.hold(Phase::Complete, false);
                self.enter(Phase::Complete, Notes::default())
            }
            RolloutEnding::Complete { has_skipped: true, .. } => self.give_up_slot(true),
            RolloutEnding::Paused | RolloutEnding::Waiting | RolloutEnding::Failed => self.give_up_slot(false),
        }
    }

    fn keep_slot(&mut self, notes: Notes, has_failed: bool) -> Decision {
        let Some(state) = &self.parent.state else { return Decision::default() };
        if self.parent.is_released_for(self.rules.revision()) {
            self.hold(Phase::Released, false);
            return self.enter(Phase::Released, Notes::default());
        }
        let is_progressing = state.phase == Phase::Progressing;
        if is_progressing && has_failed {
            self.slots.fail();
        }
        let left =
            Duration::from_secs(state.since).saturating_add(self.rules.repair_timeout()).saturating_sub(self.now);
        self.hold(state.phase, has_failed || notes.has_relapsed || left.is_zero());
        let narrows = is_progressing && self.rules.fixed_limit().is_none();
        Decision { recheck: Some(left).filter(|left| narrows && !left.is_zero()), ..Decision::default() }
    }

    /// Its children may be of any revision, so it has completed none.
    fn give_up_slot(&mut self, has_skipped: bool) -> Decision {
        self.hold(Phase::Waiting, false);
        let notes = Notes { has_skipped, was_failing: false, ..self.waiting_notes(&RolloutEvent::Prune) };
        let mut state = self.state_in(Phase::Waiting, notes);
        state.completed = UNKNOWN_REVISION.into();
        Decision { write: Some(state), ..Decision::default() }
    }

    /// How much longer a parent that has relapsed must stay ready.
    fn time_to_settle(&self, notes: &Notes) -> Option<Duration> {
        let ready_for = self.parent.ready_since().map(|since| self.now.saturating_sub(Duration::from_secs(since)));
        let left = RELAPSE_TIME.min(self.rules.repair_timeout()).saturating_sub(ready_for.unwrap_or_default());
        Some(left).filter(|left| notes.has_relapsed && !left.is_zero())
    }
}

/// What is known about the parent, and its next state.
impl Case<'_> {
    fn changing(&self) -> Option<Phase> {
        self.parent.state.as_ref().map(|state| state.phase).filter(|phase| phase.is_changing())
    }

    /// The notes that this revision has written.
    fn notes(&self) -> Notes {
        let state = self.parent.state.as_ref().filter(|state| state.target == self.rules.revision());
        state.map(|state| state.notes.clone()).unwrap_or_default()
    }

    /// Whether the children were ready before this revision. An error of the reconciler says nothing about that.
    fn is_ready(&self, notes: &Notes) -> bool {
        // A certificate that is being renewed before the gate does not make the parent a broken one.
        let mut counted = self
            .parent
            .children
            .iter()
            .filter(|child| !child.is_applied || (child.is_workload && self.rules.is_automatic));
        counted.all(|child| child.is_ready) && !self.parent.lacks_workload() && self.missing(notes).next().is_none()
    }

    fn missing<'n>(&self, notes: &'n Notes) -> impl Iterator<Item = &'n str> {
        let stored = notes.children.iter().filter(|(_, noted)| matches!(noted, Noted::Stored(_)));
        stored.map(|(id, _)| id.as_str()).filter(|id| self.parent.children.iter().all(|child| child.id != *id))
    }

    /// The notes of a parent that waits. Its children are noted once for each revision, and stay noted when they disappear.
    fn waiting_notes(&self, event: &RolloutEvent) -> Notes {
        let waiting = self.parent.state.as_ref().filter(|state| matches!(state.phase, Phase::Waiting | Phase::Held));
        let earlier = waiting.map(|state| state.notes.clone()).unwrap_or_default();
        let mut notes = if waiting.is_some() { self.notes() } else { Notes::default() };
        let blocked = match event {
            RolloutEvent::Write(write) if can_store(&write.id) => Some((write.id.clone(), write.hash)),
            RolloutEvent::Write(_) | RolloutEvent::Gate | RolloutEvent::Prune | RolloutEvent::End(_) => None,
        };
        if notes != Notes::default() && (notes.blocked.is_some() || blocked.is_none()) {
            return notes;
        }
        notes.blocked = blocked;
        notes.was_failing = if waiting.is_some() { earlier.was_failing } else { self.parent.was_failing() };
        for id in self.missing(&earlier) {
            notes.add(id, earlier.children[id]);
        }
        let (workloads, others): (Vec<_>, Vec<_>) = self.parent.children.iter().partition(|child| child.is_workload);
        for child in workloads.into_iter().chain(others).filter(|child| !child.is_orphan) {
            match child.hash {
                Some(_) if child.is_applied => notes.add(&child.id, Noted::Unchanged),
                Some(hash) if !notes.children.contains_key(&child.id) => notes.add(&child.id, Noted::Stored(hash)),
                Some(_) | None => {}
            }
        }
        notes
    }

    /// Tells the slots in which phase the parent is going to be.
    fn hold(&mut self, phase: Phase, is_troubled: bool) {
        let holding = match phase {
            Phase::Progressing => Some(Holding { is_canary: self.parent.is_canary, is_troubled }),
            Phase::Repairing => Some(Holding::default()),
            Phase::Complete | Phase::Waiting | Phase::Held | Phase::Released => None,
        };
        self.slots.set_holding(self.key, holding);
    }

    fn enter(&self, phase: Phase, notes: Notes) -> Decision {
        let state = self.state_in(phase, notes);
        Decision { write: Some(state).filter(|state| Some(state) != self.parent.state.as_ref()), ..Decision::default() }
    }

    fn state_in(&self, phase: Phase, notes: Notes) -> RolloutState {
        let earlier = self.parent.state.as_ref();
        let is_waiting = matches!(phase, Phase::Waiting | Phase::Held);
        let completed = match earlier {
            _ if phase == Phase::Complete => self.rules.revision(),
            None => UNKNOWN_REVISION,
            // Its children are no longer those of the revision that it last completed.
            Some(state) if is_waiting && state.phase.is_changing() => &state.target,
            Some(state) => &state.completed,
        };
        // An edit stays pending until it is admitted. A generation beyond the parent's comes from a backup.
        let passed = earlier.and_then(|state| state.generation).filter(|known| Some(*known) <= self.parent.generation);
        RolloutState {
            phase,
            completed: completed.into(),
            target: self.rules.revision().into(),
            generation: passed.filter(|_| is_waiting).or(self.parent.generation),
            since: earlier.map_or(0, |state| state.since),
            notes,
        }
    }
}
