//! [`Prune`]: deletes the children that a reconcile does not want, and removes the shared fields that it does not want.
//!
//! Nothing is pruned if:
//!
//! - a `Reconciler` waits, pauses or returns an error (`conclude.rs`);
//! - a call of `apply_child` has failed or was not awaited, except after a partial failure (`partial_failure.rs`);
//! - a task still holds the reconciler's context (`confirm.rs`);
//! - an earlier run of the same spec has called `apply_child` after its return, and this run does not want that child;
//! - the parent waits in the rollout, a StatefulSet to delete has a claim that is being deleted, or a read fails
//!   (`decide.rs`);
//! - the parent has changed on the server, or a kind of children was installed or removed (`confirm.rs`).
//!
//! The children of a parent that is being deleted are left to the garbage collector, except by `delete_children`.
//!
//! A *candidate* is an object that the parent controls, a distant child for its key, or an object on which it has shared
//! fields, if the reconciler has neither applied nor skipped it. The first row that applies decides what becomes of it:
//!
//! | The candidate | PruneAction | Decided in |
//! |---|---|---|
//! | may still be wanted: an apply has failed, or has met a namespace being deleted | `Keep` | `partial_failure.rs` |
//! | is another's object with the parent's shared fields | `RemoveFields` | `Parent::withdrawal` |
//! | is gone, is not this controller's, or is being orphaned | `Keep(NotPrunable)` | `Parent::leftover` |
//! | has the option `keep` | `Keep(NotPrunable)`, or `FixOwner` | `Parent::leftover` |
//! | is another client's copy of a child | `Keep(Copy)` | `Parent::leftover` |
//! | is being deleted already | `AwaitDeletion` | `Parent::leftover` |
//! | holds data by its kind or by `holds_data`, and `may_prune` does not allow it | `Keep(HoldsData)` | `retention.rs` |
//! | limits the Pods of an unwanted Namespace that still exists | `Keep(NamespaceRemains)` | `namespace_guards.rs` |
//! | is configuration that only idle workloads require, or that a custom child names | `Keep(UserRemains)` | `workloads.rs` |
//! | is configuration beside an unwanted workload, or unwanted data that stays | `Keep(UserRemains)` | `retention.rs` |
//! | is configuration beside a wanted workload that is not ready | `Keep(WorkloadUnready)` | `retention.rs` |
//! | is configuration that a workload's template requires | `Keep(RequiredBy)` | `retention.rs` |
//! | is configuration that a Pod needs | `Keep(UsedByPod)` | `pod_references.rs` |
//! | is configuration that an earlier template may name | `Keep(PodsUnknown)` | `pod_references.rs` |
//! | is any other | `Delete` | |
//!
//! *Configuration* is a ConfigMap, a Secret or a ServiceAccount. The rows from `HoldsData` to `PodsUnknown` apply only
//! to a `Reconciler` whose parent is not being deleted. Once it is, copies and objects without a marker count as
//! children, because the garbage collector would delete them anyway. A workload is *idle* if it is not wanted, and is
//! scaled to zero, being deleted, an unfinished Job or a custom resource.
//!
//! [`Decide`] makes all decisions first. This file then carries them out, one candidate after the other:
//!
//! ```text
//! Deciding ─► Deleting, FixingOwner or RemovingFields ─► Finishing ─► TellingRollout
//!    ▲──────────────────────────────── conflict ─┘
//! ```
//!
//! After a conflict, pruning begins again and reads the candidates from the server, because the change may affect any row.
//! The first removal of a child, of fields or of notes waits for `ConfirmingParent`.
//!
//! The library has three other deletions. `operator/children/apply/recreate.rs` deletes a wanted child to change an
//! immutable field, `stuck_pod.rs` a Pod that blocks the update of a StatefulSet, and `sweep.rs` the distant children of
//! a parent that is gone.

mod candidate;
mod classify;
mod confirm;
mod decide;
mod left_claims;
mod namespace_guards;
mod notes;
mod partial_failure;
mod pod_references;
mod retention;
mod skipped;
mod workloads;

pub(super) use partial_failure::{NOT_REACHED_ADVICE, is_partial_failure};

use super::caches::ChildRef;
use super::failure::{ErrorClass, Failure};
use super::io::{ChildEffect, Request};
use super::machine::{MAX_CONFLICTS, Machine, Procedure, StepResult};
use super::rollout::AskRollout;
use super::shared_apply::SharedApply;
use crate::children::{ApplyRequest, ConfirmedParent, Deletion, Note, PatchFormat, Proof, Purpose};
use crate::rollout::RolloutEnding;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use candidate::{Candidates, PruneAction, PruneCandidate, Scope};
use confirm::{check_same_kinds, confirm_parent, not_pruned};
use core::task::{Poll, ready};
use decide::{Decide, all_candidates, shared_candidates};
use left_claims::warn_of_left_claims;
use notes::{forget_unwanted_children, may_forget_children, unwanted_notes};

/// One pruning. If one child cannot be deleted, the others still are, and the result is the first failure.
pub struct Prune {
    scope: Scope,
    /// After `Deciding`, the requests are about the first one, and each is removed when it is done.
    candidates: Candidates,
    state: State,
    /// The result of `ConfirmingParent`.
    parent: Option<ConfirmedParent>,
    /// How often it has begun again.
    conflicts: u32,
    /// The last child that still exists after its deletion, because of a finalizer or a grace period.
    terminating: Option<ChildRef>,
    first_failure: Option<Failure>,
}

enum State {
    Deciding(Decide),
    ConfirmingParent,
    Deleting {
        reason: String,
    },
    FixingOwner,
    RemovingFields(Box<SharedApply>),
    /// The candidates are done. Awaits the patch that removes notes, if one was sent.
    Finishing,
    TellingRollout(Option<AskRollout>),
    Done,
}

impl Prune {
    /// Starts the pruning of a complete reconcile.
    pub(super) fn unwanted_children(machine: &mut Machine<'_>) -> Result<Option<Self>, Failure> {
        // A parent that waits has not applied the children after `may_roll_out`.
        if machine.parent.is_terminating || machine.run.awaits_rollout() {
            return Ok(None);
        }
        Prune::start(machine, Scope::Unwanted).map(Some)
    }

    /// Starts a call of `delete_children`.
    pub fn all_children(machine: &mut Machine<'_>) -> Result<Self, Failure> {
        if !machine.is_parent_leaving() {
            return Err(Failure::Refused(format!(
                "{} is not being deleted; End::complete prunes its children",
                machine.parent.key
            )));
        }
        machine.run.children.forget_stated();
        Prune::start(machine, Scope::AllChildren)
    }

    /// Removes what a deleted or deselected parent has applied, except for what the garbage collector will delete.
    pub(super) fn tear_down(machine: &mut Machine<'_>) -> Result<Self, Failure> {
        machine.run.forget_children();
        Prune::start(machine, if machine.parent.is_terminating { Scope::SharedFields } else { Scope::Unwanted })
    }

    fn start(machine: &mut Machine<'_>, scope: Scope) -> Result<Self, Failure> {
        let mut candidates = find_candidates(machine, scope)?;
        if !machine.run.calls.are_all_finished() && !is_partial_failure(machine) {
            return Err(Failure::Refused(not_pruned(machine, "a call of apply_child has failed, or was not awaited")));
        }
        machine.run.children.begin_pruning();
        let state = State::Deciding(Decide::start(machine, &mut candidates));
        Ok(Prune { scope, candidates, state, parent: None, conflicts: 0, terminating: None, first_failure: None })
    }

    /// Sends the write for the first candidate that needs one. After the last candidate, it goes on to the end.
    fn write_next(&mut self, machine: &mut Machine<'_>) -> Result<State, Failure> {
        while let Some(PruneCandidate { id, stored, decision, .. }) = self.candidates.front() {
            if matches!(decision, PruneAction::Delete(_) | PruneAction::RemoveFields) {
                check_same_kinds(machine)?;
            }
            match (decision, self.parent) {
                (PruneAction::Delete(_) | PruneAction::RemoveFields, None) => {
                    return Ok(machine.send(Request::GetParent, State::ConfirmingParent));
                }
                (PruneAction::Delete(prunable), Some(parent)) => {
                    let deletion = Deletion::new(stored.object(), Proof::Unwanted(*prunable), parent);
                    let reason = deletion.reason.clone();
                    machine.memory.created.pruned(machine.parent, machine.caches.resource(id), &id.key);
                    return Ok(machine.send_for_child(id, ApplyRequest::Delete(deletion), State::Deleting { reason }));
                }
                (PruneAction::RemoveFields, Some(_)) => {
                    return Ok(State::RemovingFields(SharedApply::remove_fields(machine, id, stored.object())));
                }
                (PruneAction::FixOwner(patch), _) => {
                    let body = patch.clone();
                    let patch = ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Write, body };
                    return Ok(machine.send_for_child(id, patch, State::FixingOwner));
                }
                (PruneAction::AwaitDeletion, _) => self.terminating = Some(id.clone()),
                (PruneAction::Keep(_) | PruneAction::Read | PruneAction::Done, _) => {}
            }
            self.candidates.pop_front();
        }
        self.after_last_candidate(machine)
    }

    /// Continues after a request about the first candidate. `result` is what remains to be done about that candidate.
    fn after_request(
        &mut self,
        machine: &mut Machine<'_>,
        result: Result<PruneAction, Failure>,
    ) -> Result<State, Failure> {
        self.candidates[0].decision = match result {
            Ok(decision) => decision,
            Err(failure) if failure.is(ErrorClass::Conflict) && self.conflicts < MAX_CONFLICTS => {
                return self.begin_again(machine);
            }
            Err(failure) => {
                self.first_failure.get_or_insert(failure);
                PruneAction::Done
            }
        };
        self.write_next(machine)
    }

    /// Discards every decision, and the confirmation of the parent. The conflict shows that the cache is outdated.
    fn begin_again(&mut self, machine: &mut Machine<'_>) -> Result<State, Failure> {
        self.conflicts += 1;
        self.parent = None;
        self.terminating = None;
        self.candidates = find_candidates(machine, self.scope)?;
        for candidate in self.candidates.iter_mut().filter(|candidate| candidate.is_deletion()) {
            candidate.decision = PruneAction::Read;
        }
        Ok(State::Deciding(Decide::start(machine, &mut self.candidates)))
    }

    fn after_last_candidate(&mut self, machine: &mut Machine<'_>) -> Result<State, Failure> {
        if let Some(failure) = self.first_failure.take() {
            return Err(failure);
        }
        if self.scope == Scope::Unwanted {
            return self.remove_notes(machine);
        }
        let Some(id) = &self.terminating else { return Ok(State::Done) };
        let kind = &machine.caches.resource(id).kind;
        Err(machine.run.await_deletion(format!("waiting for {kind} {}, which is being deleted", id.key)))
    }

    /// Removes the [`notes`] about unwanted children, if there are any and they may be forgotten.
    fn remove_notes(&self, machine: &mut Machine<'_>) -> Result<State, Failure> {
        let notes = unwanted_notes(machine);
        warn_of_left_claims(machine, &notes);
        // After a partial failure the notes stay, and pruning does not count as finished.
        if is_partial_failure(machine) {
            return AskRollout::end(machine, RolloutEnding::Failed).map(State::TellingRollout);
        }
        if !may_forget_children(machine) {
            return Ok(State::Finishing);
        }
        if notes.is_empty() {
            forget_unwanted_children(machine, &notes);
            return Ok(State::Finishing);
        }

        check_same_kinds(machine)?;
        if self.parent.is_none() {
            // The response leads back here, through `write_next` without candidates.
            return Ok(machine.send(Request::GetParent, State::ConfirmingParent));
        }
        forget_unwanted_children(machine, &notes);
        let patch = Note::removal(machine.parent, notes.iter().map(String::as_str));
        Ok(machine.send(Request::PatchParent(patch), State::Finishing))
    }
}

impl Procedure for Prune {
    type Output = ();

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<()> {
        loop {
            self.state = match &mut self.state {
                State::Deciding(decide) => {
                    ready!(decide.advance(machine, &mut self.candidates))?;
                    self.write_next(machine)?
                }
                State::ConfirmingParent => {
                    self.parent = Some(ready!(confirm_parent(machine, self.scope))?);
                    self.write_next(machine)?
                }
                State::Deleting { reason } => {
                    let result = ready!(deleted(machine, &self.candidates[0].id, reason));
                    self.after_request(machine, result)?
                }
                State::FixingOwner => {
                    let result = ready!(machine.response());
                    self.after_request(machine, result.map(|_| PruneAction::Done))?
                }
                State::RemovingFields(apply) => {
                    let result = ready!(apply.advance(machine));
                    let record = machine.memory.child(&self.candidates[0].id);
                    if result.is_ok() {
                        record.is_shared = false;
                    }
                    self.after_request(machine, result.map(|_| PruneAction::Done))?
                }
                State::Finishing => {
                    ready!(machine.completion())?;
                    machine.run.children.finish_pruning();
                    let rollout = if machine.run.is_deselected() { None } else { AskRollout::end_complete(machine)? };
                    State::TellingRollout(rollout)
                }
                State::TellingRollout(rollout) => return rollout.advance(machine).map_ok(drop),
                State::Done => return Poll::Ready(Ok(())),
            };
        }
    }
}

fn find_candidates(machine: &mut Machine<'_>, scope: Scope) -> Result<Candidates, Failure> {
    match scope {
        Scope::Unwanted | Scope::AllChildren => all_candidates(machine),
        Scope::SharedFields => shared_candidates(machine),
    }
}

/// Takes the response to a delete, and returns what remains to be done.
fn deleted(machine: &mut Machine<'_>, id: &ChildRef, reason: &str) -> StepResult<PruneAction> {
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
    Poll::Ready(Ok(if is_gone { PruneAction::Done } else { PruneAction::AwaitDeletion }))
}
