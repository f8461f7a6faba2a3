//! [`Prune`]: deletes the children that a reconcile does not want, and withdraws such shared fields.
//!
//! ```text
//! ReadingSkipped ─► Examining ─► Gating ─► FindingVolumes ─► ListingPods
//!    ─► ConfirmingParent ─► Deleting, Patching, Withdrawing ─► RemovingNotes ─► Ending
//!                             ▲ └─ conflict ─► Rereading ─┐
//!                             └───────────────────────────┘
//! ```

use super::after_cleanup::is_last_attempt;
use super::caches::{ChildRef, Unwanted};
use super::calls::Completeness;
use super::children::is_same_resource;
use super::claims::FindVolumes;
use super::failure::{ErrorClass, Failure};
use super::io::{ChildEffect, Request};
use super::isolation::{is_failure_confined, spare_after_failure};
use super::left_claims::warn_of_left_claims;
use super::lifecycle::Task;
use super::machine::{MAX_CONFLICTS, Machine, Outcome, Procedure};
use super::memory::Spared;
use super::pod_inputs::KeepPodInputs;
use super::retention::{PruneCandidate, retain};
use super::rollout::AskRollout;
use super::shared_apply::SharedApply;
use super::skipped::ReadSkipped;
use crate::object::Key;
use crate::operator::children::{ApplyRequest, ConfirmedParent, Deletion, Leftover, Note};
use crate::operator::children::{PatchFormat, Proof, Purpose, Stored};
use crate::operator::rollout::{RolloutEnding, RolloutEvent};
use alloc::boxed::Box;
use alloc::collections::{BTreeSet, VecDeque};
use alloc::format;
use alloc::string::String;
use core::task::{Poll, ready};

/// One pruning. A child that cannot be deleted does not keep the others.
pub struct Prune {
    /// After `Gating`, the requests are about the first one.
    candidates: VecDeque<PruneCandidate>,
    state: State,
    /// Set once the parent is confirmed.
    parent: Option<ConfirmedParent>,
    /// Those of the first candidate.
    conflicts: u32,
    /// A child that a finalizer or grace period holds.
    terminating: Option<ChildRef>,
    awaits_deletions: bool,
    failure: Option<Failure>,
}

enum State {
    ReadingSkipped(ReadSkipped),
    /// Reads the candidate with this index, of which the cache does not show enough.
    Examining(usize),
    Gating(Option<AskRollout>),
    FindingVolumes(Box<FindVolumes>),
    ListingPods(KeepPodInputs),
    ConfirmingParent,
    Deleting {
        reason: String,
    },
    Patching,
    Withdrawing(Box<SharedApply>),
    Rereading,
    RemovingNotes,
    Ending(Option<AskRollout>),
}

impl Prune {
    /// Starts the pruning of a complete reconcile, or a call of `prune_children`.
    pub fn unwanted_children(machine: &mut Machine<'_>) -> Result<Option<Self>, Failure> {
        // A parent that waits has not applied the children after `may_roll_out`.
        if machine.parent.is_terminating || machine.run.awaits_rollout() {
            return Ok(None);
        }
        candidates(machine).and_then(|candidates| Prune::start(machine, candidates)).map(Some)
    }

    /// Starts a call of `delete_children`.
    pub fn all_children(machine: &mut Machine<'_>) -> Result<Self, Failure> {
        if !machine.lifecycle().is_leaving() {
            return Err(Failure::Refused(format!("{} is not being deleted; use prune_children", machine.parent.key)));
        }
        machine.run.children_mut().forget_stated();
        let candidates = candidates(machine)?;
        Ok(Prune { awaits_deletions: true, ..Prune::start(machine, candidates)? })
    }

    /// Takes back what a leaving parent has applied, except for what the garbage collector is going to delete.
    pub(super) fn release(machine: &mut Machine<'_>) -> Result<Self, Failure> {
        machine.run.forget_children();
        let candidates = if machine.parent.is_terminating { withdrawals(machine)? } else { candidates(machine)? };
        Prune::start(machine, candidates)
    }

    fn start(machine: &mut Machine<'_>, mut candidates: VecDeque<PruneCandidate>) -> Result<Self, Failure> {
        if machine.run.calls().completeness() != Completeness::Complete && !is_failure_confined(machine) {
            return Err(Failure::Refused(not_pruned(machine, "a call of apply_child has failed, or was not awaited")));
        }
        machine.run.children_mut().begin_pruning();
        spare_after_failure(machine, &mut candidates);
        let state = State::ReadingSkipped(ReadSkipped::start(machine));
        Ok(Prune {
            candidates,
            state,
            parent: None,
            conflicts: 0,
            terminating: None,
            awaits_deletions: false,
            failure: None,
        })
    }

    /// Sends the request for the first candidate that needs one. An object that is no longer ours counts as gone.
    fn settle(&mut self, machine: &mut Machine<'_>) -> Result<State, Failure> {
        while let Some(PruneCandidate { id, stored, decision, .. }) = self.candidates.front() {
            match decision {
                Leftover::Leave | Leftover::Copy | Leftover::Read => {}
                Leftover::AwaitDeletion => self.terminating = Some(id.clone()),
                Leftover::Patch(patch) => {
                    let body = patch.clone();
                    let patch = ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Write, body };
                    return Ok(machine.send_for_child(id, patch, State::Patching));
                }
                Leftover::Withdraw if self.confirmation(machine)?.is_none() => return Ok(State::ConfirmingParent),
                Leftover::Withdraw => {
                    return Ok(State::Withdrawing(SharedApply::withdraw(machine, id, stored.object())));
                }
                Leftover::Delete(prunable) => {
                    let Some(parent) = self.confirmation(machine)? else { return Ok(State::ConfirmingParent) };
                    let deletion = Deletion::new(stored.object(), Proof::Unwanted(*prunable), parent);
                    let reason = deletion.reason.clone();
                    return Ok(machine.send_for_child(id, ApplyRequest::Delete(deletion), State::Deleting { reason }));
                }
            }
            self.candidates.pop_front();
            self.conflicts = 0;
        }
        match (self.failure.take(), &self.terminating) {
            (Some(failure), _) => Err(failure),
            (None, _) if !machine.parent.is_terminating && !self.awaits_deletions => self.remove_notes(machine),
            (None, None) => Ok(State::Ending(None)),
            (None, Some(id)) => {
                let kind = &machine.caches.resource(id).kind;
                Err(machine.run.await_deletion(format!("waiting for {kind} {}, which is being deleted", id.key)))
            }
        }
    }

    /// Takes the result of the first candidate's request, which is what remains to be done about it.
    fn settled(&mut self, machine: &mut Machine<'_>, result: Result<Leftover, Failure>) -> Result<State, Failure> {
        self.candidates[0].decision = match result {
            Ok(decision) => decision,
            Err(failure) if failure.is(ErrorClass::Conflict) && self.conflicts < MAX_CONFLICTS => {
                self.conflicts += 1;
                return Ok(machine.send_for_child(&self.candidates[0].id, ApplyRequest::GetChild, State::Rereading));
            }
            Err(failure) => {
                self.failure.get_or_insert(failure);
                Leftover::Leave
            }
        };
        self.settle(machine)
    }

    /// The proof that the reconciler has worked on current inputs. If there is none yet, it requests the parent.
    fn confirmation(&self, machine: &mut Machine<'_>) -> Result<Option<ConfirmedParent>, Failure> {
        // The reconciler may have left out children of a kind that was not installed when it checked.
        if machine.run.has_other_kinds(machine.caches) {
            let why = "a kind of children was installed or removed during the reconcile";
            return Err(Failure::TryAgain(not_pruned(machine, why)));
        }
        Ok(self.parent.or_else(|| machine.send(Request::GetParent, None)))
    }

    /// Takes the response to `GetParent`, for a parent that the cache shows as being deleted.
    fn confirmed_deletion(&self, machine: &mut Machine<'_>) -> Outcome<ConfirmedParent> {
        let only_withdraws = !self.awaits_deletions;
        // A cleanup has already read the parent. Its 403 may come from a restarted server whose RBAC has not synced.
        let may_lack_get = !matches!(machine.run.task(), Task::Cleanup(_));
        let live = match ready!(machine.stored_parent()) {
            // A role may lack `get`, and its deletions must still finish.
            Err(failure) if failure.is_forbidden() && may_lack_get => None,
            // Otherwise the shared fields would stay for good.
            Err(_) if only_withdraws && is_last_attempt(machine)? => None,
            result => result?,
        };
        Poll::Ready(machine.parent.confirm_deletion(live.as_ref()).ok_or_else(|| machine.parent_changed()))
    }

    /// Forgets the children that are not wanted, in memory and in the parent's notes.
    fn remove_notes(&self, machine: &mut Machine<'_>) -> Result<State, Failure> {
        let notes = unwanted_notes(machine);
        if machine.run.calls().unfinished_children().is_empty() {
            warn_of_left_claims(machine, &notes);
        }
        // A reconciler that has forgotten one child may have forgotten the Jobs of these notes too.
        if machine.run.has_incomplete_children() {
            return Ok(State::RemovingNotes);
        }
        if !notes.is_empty() && self.confirmation(machine)?.is_none() {
            return Ok(State::ConfirmingParent);
        }
        for child in
            machine.memory.children_mut().iter_mut().filter(|child| !machine.run.children().is_wanted(&child.id))
        {
            child.deleted = None;
            if !notes.is_empty() {
                child.memory.forget_success();
            }
        }
        if notes.is_empty() {
            return Ok(State::RemovingNotes);
        }
        machine.memory.created_mut().retain(|name| !notes.contains(name));
        let patch = Note::removal(machine.parent, notes.iter().map(String::as_str));
        Ok(machine.send(Request::PatchParent(patch), State::RemovingNotes))
    }
}

impl Procedure for Prune {
    type Output = ();

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<()> {
        loop {
            self.state = match &mut self.state {
                State::ReadingSkipped(skipped) => {
                    ready!(skipped.advance(machine))?;
                    examine(machine, &self.candidates, 0)?
                }
                State::Examining(index) => {
                    self.candidates[*index].decision = ready!(reread(machine, &mut self.candidates[*index]))?;
                    examine(machine, &self.candidates, *index + 1)?
                }
                State::Gating(rollout) => {
                    ready!(rollout.advance(machine))?;
                    State::FindingVolumes(FindVolumes::new(machine, &self.candidates).into())
                }
                State::FindingVolumes(search) => {
                    let owners = ready!(search.advance(machine))?;
                    retain(machine, &mut self.candidates, &owners)?;
                    State::ListingPods(KeepPodInputs::start(machine, &mut self.candidates)?)
                }
                State::ListingPods(inputs) => {
                    ready!(inputs.advance(machine, &mut self.candidates))?;
                    self.settle(machine)?
                }
                State::ConfirmingParent if machine.parent.is_terminating => {
                    self.parent = Some(ready!(self.confirmed_deletion(machine))?);
                    self.settle(machine)?
                }
                State::ConfirmingParent => {
                    self.parent = Some(ready!(machine.confirmed_parent())?);
                    self.settle(machine)?
                }
                State::Deleting { reason } => {
                    let result = ready!(deleted(machine, &self.candidates[0].id, reason));
                    self.settled(machine, result)?
                }
                State::Patching => {
                    let result = ready!(machine.response());
                    self.settled(machine, result.map(|_| Leftover::Leave))?
                }
                State::Withdrawing(apply) => {
                    let result = ready!(apply.advance(machine));
                    machine.memory.child(&self.candidates[0].id).is_shared &= result.is_err();
                    self.settled(machine, result.map(|_| Leftover::Leave))?
                }
                State::Rereading => {
                    let result = ready!(reread(machine, &mut self.candidates[0]));
                    self.settled(machine, result)?
                }
                State::RemovingNotes if is_failure_confined(machine) => {
                    State::Ending(AskRollout::end(machine, RolloutEnding::Failed)?)
                }
                State::RemovingNotes => {
                    ready!(machine.response())?;
                    machine.run.children_mut().finish_pruning();
                    State::Ending(if machine.lifecycle().is_deselected() {
                        None
                    } else {
                        AskRollout::end_complete(machine)?
                    })
                }
                State::Ending(rollout) => return rollout.advance(machine).map_ok(drop),
            };
        }
    }
}

/// The objects that the parent controls and does not want, with the decisions that the caches allow.
fn candidates(machine: &mut Machine<'_>) -> Result<VecDeque<PruneCandidate>, Failure> {
    let Machine { caches, parent, .. } = *machine;
    let mut candidates = withdrawals(machine)?;
    for (kind, cache) in caches.kinds().filter(|(_, cache)| !cache.is_absent()) {
        for Unwanted { key, uid, cached } in cache.unwanted(parent, &|key| is_wanted(machine, kind, key))? {
            let id = ChildRef { kind, key };
            let record = machine.memory.child(&id);
            if record.spared.as_ref().is_some_and(|spared| spared.uid == uid) && !parent.is_terminating {
                continue;
            }
            let mut candidate = PruneCandidate::unread(id, uid);
            if let Some(cached) = cached {
                candidate.stored = Stored::Cached(cached.to_json()?);
                candidate.decision = parent.leftover(&candidate.stored, record.memory.was_applied(&candidate.uid));
            }
            candidates.push_back(candidate);
        }
    }
    Ok(candidates)
}

/// The objects that may have shared fields which the parent does not want.
fn withdrawals(machine: &Machine<'_>) -> Result<VecDeque<PruneCandidate>, Failure> {
    let manager = machine.parent.shared_manager(false);
    let mut ids: BTreeSet<_> =
        machine.memory.children().iter().filter(|it| it.is_shared).map(|it| it.id.clone()).collect();
    for (kind, cache) in machine.caches.kinds() {
        ids.extend(cache.shared(&manager)?.into_iter().map(|key| ChildRef { kind, key }));
    }
    ids.retain(|id| !machine.caches.kind(id.kind).is_absent() && !is_wanted(machine, id.kind, &id.key));
    let unread = ids.into_iter().map(|id| PruneCandidate::unread(id, String::new()));
    Ok(unread.map(|candidate| PruneCandidate { is_shared: true, ..candidate }).collect())
}

fn is_wanted(machine: &Machine<'_>, kind: usize, key: &Key) -> bool {
    let resource = machine.caches.kind(kind).resource();
    let mut same = machine.caches.kinds().filter(|(_, other)| is_same_resource(other.resource(), resource));
    same.any(|(kind, _)| machine.run.children().is_wanted(&ChildRef { kind, key: key.clone() }))
}

/// Reads the next undecided candidate from `first` on. After the last one, it asks the rollout.
fn examine(machine: &mut Machine<'_>, candidates: &VecDeque<PruneCandidate>, first: usize) -> Result<State, Failure> {
    if let Some(index) = (first..candidates.len()).find(|index| candidates[*index].decision == Leftover::Read) {
        return Ok(machine.send_for_child(&candidates[index].id, ApplyRequest::GetChild, State::Examining(index)));
    }
    for candidate in candidates.iter().filter(|it| matches!(it.decision, Leftover::Leave | Leftover::Copy)) {
        let spared = Spared { uid: candidate.uid.clone(), is_copy: candidate.decision == Leftover::Copy };
        machine.memory.child(&candidate.id).spared = Some(spared.into());
    }
    // Also for a child that is going to be retained, so that a release which has forgotten it stops at the first parents.
    if candidates.iter().any(PruneCandidate::is_deletion) && !machine.lifecycle().is_deselected() {
        return AskRollout::require_slot(machine, RolloutEvent::Prune).map(State::Gating);
    }
    Ok(State::Gating(None))
}

/// Decides from the response to a read.
fn reread(machine: &mut Machine<'_>, candidate: &mut PruneCandidate) -> Outcome<Leftover> {
    if candidate.is_shared {
        candidate.stored = ready!(machine.object_if_found())?.map_or(Stored::Missing, Stored::Read);
        let decision = machine.parent.withdrawal(candidate.stored.object());
        machine.memory.child(&candidate.id).is_shared = decision != Leftover::Leave;
        return Poll::Ready(Ok(decision));
    }
    candidate.stored = ready!(machine.object_with_uid(&candidate.uid))?.map_or(Stored::Missing, Stored::Read);
    let was_applied = machine.memory.child(&candidate.id).memory.was_applied(&candidate.uid);
    Poll::Ready(Ok(machine.parent.leftover(&candidate.stored, was_applied)))
}

/// Decides from the response to a delete.
fn deleted(machine: &mut Machine<'_>, id: &ChildRef, reason: &str) -> Outcome<Leftover> {
    let is_gone = match ready!(machine.object()) {
        // Another client was faster.
        Err(failure) if failure.is(ErrorClass::NotFound) => true,
        Err(failure) => return Poll::Ready(Err(failure)),
        Ok(object) => {
            machine.child_changed(ChildEffect::Deleted, &machine.caches.resource(id).kind, &id.key, reason.into());
            object.is_null()
        }
    };
    machine.memory.child(id).memory.forget_object();
    Poll::Ready(Ok(if is_gone { Leftover::Leave } else { Leftover::AwaitDeletion }))
}

fn unwanted_notes(machine: &Machine<'_>) -> BTreeSet<String> {
    let Machine { caches, parent, .. } = *machine;
    // The cache does not show a note that this run has restored.
    let mut restored = machine.memory.created().names().peekable();
    if parent.notes.is_empty() && restored.peek().is_none() {
        return BTreeSet::new();
    }
    let wanted = machine.run.children().wanted().map(|id| Note::name(parent, caches.resource(id), &id.key)).collect();
    let names = parent.notes.prunable().chain(restored).chain(parent.notes.surplus(&wanted));
    names.filter(|name| !wanted.contains(*name)).map(String::from).collect()
}

fn not_pruned(machine: &Machine<'_>, why: &str) -> String {
    format!("no child of {} was deleted, because {why}", machine.parent.key)
}
