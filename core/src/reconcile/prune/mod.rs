//! [`Prune`]: deletes the children that a reconcile does not want, and removes the shared fields that it does not want.
//!
//! A *candidate* is an object that the parent controls, or on which it has shared fields, and that the reconciler has
//! neither applied nor skipped. The first row that applies decides what becomes of it:
//!
//! | The candidate | Decision | Decided in |
//! |---|---|---|
//! | may still be wanted, because an apply has failed | `Keep`, for one of three reasons | `partial_failure.rs` |
//! | is another's object with the parent's shared fields | `RemoveFields` | `Parent::withdrawal` |
//! | is gone, is not this controller's, or is being orphaned | `Keep(NotPrunable)` | `Parent::leftover` |
//! | has the option `keep` | `Keep(NotPrunable)`, or `FixOwner` | `Parent::leftover` |
//! | is another client's copy of a child | `Keep(Copy)` | `Parent::leftover` |
//! | is being deleted already | `AwaitDeletion` | `Parent::leftover` |
//! | may hold data, and `may_prune` does not allow its kind | `Keep(HoldsData)` | `retention.rs` |
//! | is configuration beside an unwanted workload, or unwanted data that stays | `Keep(UserRemains)` | `retention.rs` |
//! | is configuration beside a wanted workload that is not ready | `Keep(WorkloadUnready)` | `retention.rs` |
//! | is configuration that a workload's template requires | `Keep(RequiredBy)` | `retention.rs` |
//! | is configuration that a Pod needs | `Keep(UsedByPod)` | `pod_references.rs` |
//! | is configuration that an earlier template may name | `Keep(PodsUnknown)` | `pod_references.rs` |
//! | is any other | `Delete` | |
//!
//! *Configuration* is a ConfigMap, a Secret or a ServiceAccount. The rows from `HoldsData` to `PodsUnknown` apply only
//! to a `Reconciler` whose parent is not being deleted. Once it is, copies and objects without a marker count as
//! children, because the garbage collector would delete them anyway.
//!
//! [`Decide`] makes the decisions, and this file carries them out, one candidate after the other:
//!
//! ```text
//! Deciding ─► Deleting, FixingOwner, RemovingFields ─► RemovingNotes, only for Scope::Unwanted ─► TellingRollout
//!                ▲ └─ conflict ─► Rereading ─┐
//!                └───────────────────────────┘
//! ```
//!
//! `ConfirmingParent` runs once, before the first removal of a child, fields or notes. `FixingOwner` does without it.

mod candidate;
mod decide;
mod left_claims;
mod notes;
mod partial_failure;
mod pod_references;
mod retention;
mod skipped;
mod volume_owners;

pub(super) use partial_failure::{NOT_REACHED_ADVICE, is_partial_failure};

use super::after_cleanup::is_last_attempt;
use super::caches::ChildRef;
use super::calls::Completeness;
use super::failure::{ErrorClass, Failure};
use super::io::{ChildEffect, Request};
use super::lifecycle::Task;
use super::machine::{MAX_CONFLICTS, Machine, Outcome, Procedure};
use super::rollout::AskRollout;
use super::shared_apply::SharedApply;
use crate::operator::children::{ApplyRequest, ConfirmedParent, Deletion, Note, PatchFormat, Proof, Purpose};
use crate::operator::rollout::RolloutEnding;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use candidate::{Candidates, Decision};
use core::task::{Poll, ready};
use decide::{Decide, all_candidates, decide_from_response, shared_candidates};
use left_claims::warn_of_left_claims;
use notes::{forget_unwanted_children, unwanted_notes};

/// One pruning. If one child cannot be deleted, the others still are, and the result is the first failure.
pub struct Prune {
    scope: Scope,
    /// After `Deciding`, the requests are about the first one, and each is removed when it is done.
    candidates: Candidates,
    state: State,
    /// The proof that the parent on the server is the one that the reconciler has seen.
    parent: Option<ConfirmedParent>,
    /// How many conflicts the first candidate has had.
    conflicts: u32,
    /// The last child that still exists after its deletion, because of a finalizer or a grace period.
    terminating: Option<ChildRef>,
    first_failure: Option<Failure>,
}

/// What a pruning removes.
#[derive(Clone, Copy, PartialEq)]
enum Scope {
    /// What a parent that stays does not want, and the notes about that. A deselected parent wants nothing.
    Unwanted,
    /// Each child that the module's table does not keep, for `delete_children`. The call fails until they are gone.
    AllChildren,
    /// Only the shared fields of a parent that is being deleted. The garbage collector deletes its children.
    SharedFields,
}

enum State {
    Deciding(Decide),
    ConfirmingParent,
    Deleting { reason: String },
    FixingOwner,
    RemovingFields(Box<SharedApply>),
    Rereading,
    RemovingNotes,
    TellingRollout(Option<AskRollout>),
}

impl Prune {
    /// Starts the pruning of a complete reconcile, or a call of `prune_children`.
    pub fn unwanted_children(machine: &mut Machine<'_>) -> Result<Option<Self>, Failure> {
        // A parent that waits has not applied the children after `may_roll_out`.
        if machine.parent.is_terminating || machine.run.awaits_rollout() {
            return Ok(None);
        }
        Prune::start(machine, Scope::Unwanted).map(Some)
    }

    /// Starts a call of `delete_children`.
    pub fn all_children(machine: &mut Machine<'_>) -> Result<Self, Failure> {
        if !machine.lifecycle().is_leaving() {
            return Err(Failure::Refused(format!("{} is not being deleted; use prune_children", machine.parent.key)));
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
        let mut candidates = match scope {
            Scope::Unwanted | Scope::AllChildren => all_candidates(machine)?,
            Scope::SharedFields => shared_candidates(machine)?,
        };
        if machine.run.calls.completeness() != Completeness::Complete && !is_partial_failure(machine) {
            return Err(Failure::Refused(not_pruned(machine, "a call of apply_child has failed, or was not awaited")));
        }
        machine.run.children.begin_pruning();
        let state = State::Deciding(Decide::start(machine, &mut candidates));
        Ok(Prune { scope, candidates, state, parent: None, conflicts: 0, terminating: None, first_failure: None })
    }

    /// Sends the write for the first candidate that needs one. After the last candidate, it goes on to the end.
    fn write_next(&mut self, machine: &mut Machine<'_>) -> Result<State, Failure> {
        while let Some(candidate) = self.candidates.front() {
            let id = &candidate.id;
            let object = candidate.stored.object();
            match &candidate.decision {
                Decision::Keep(_) | Decision::Read | Decision::Done => {}
                Decision::AwaitDeletion => self.terminating = Some(id.clone()),
                Decision::FixOwner(patch) => {
                    let body = patch.clone();
                    let patch = ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Write, body };
                    return Ok(machine.send_for_child(id, patch, State::FixingOwner));
                }
                Decision::RemoveFields => {
                    let Some(_) = self.confirmed_parent(machine)? else { return Ok(confirm_parent(machine)) };
                    return Ok(State::RemovingFields(SharedApply::withdraw(machine, id, object)));
                }
                Decision::Delete(prunable) => {
                    let Some(parent) = self.confirmed_parent(machine)? else { return Ok(confirm_parent(machine)) };
                    let deletion = Deletion::new(object, Proof::Unwanted(*prunable), parent);
                    let reason = deletion.reason.clone();
                    return Ok(machine.send_for_child(id, ApplyRequest::Delete(deletion), State::Deleting { reason }));
                }
            }
            self.candidates.pop_front();
            self.conflicts = 0;
        }

        if let Some(failure) = self.first_failure.take() {
            return Err(failure);
        }
        match (self.scope, &self.terminating) {
            (Scope::Unwanted, _) => self.remove_notes(machine),
            (Scope::AllChildren | Scope::SharedFields, None) => Ok(State::TellingRollout(None)),
            (Scope::AllChildren | Scope::SharedFields, Some(id)) => {
                let kind = &machine.caches.resource(id).kind;
                Err(machine.run.await_deletion(format!("waiting for {kind} {}, which is being deleted", id.key)))
            }
        }
    }

    /// Continues after a request about the first candidate. `result` is what remains to be done about that candidate.
    fn after_request(
        &mut self,
        machine: &mut Machine<'_>,
        result: Result<Decision, Failure>,
    ) -> Result<State, Failure> {
        let candidate = &mut self.candidates[0];
        match result {
            // It has lost the option `keep`, and only `Decide` checks for data. So the next pruning decides.
            Ok(Decision::Delete(_)) if !candidate.is_deletion() => {
                let message =
                    format!("the child {} has changed on the server, so it was not deleted", candidate.id.key);
                self.first_failure.get_or_insert(Failure::TryAgain(message));
                candidate.decision = Decision::Done;
            }
            Ok(decision) => candidate.decision = decision,
            Err(failure) if failure.is(ErrorClass::Conflict) && self.conflicts < MAX_CONFLICTS => {
                self.conflicts += 1;
                return Ok(machine.send_for_child(&candidate.id, ApplyRequest::GetChild, State::Rereading));
            }
            Err(failure) => {
                self.first_failure.get_or_insert(failure);
                candidate.decision = Decision::Done;
            }
        }
        self.write_next(machine)
    }

    /// Forgets the children that are not wanted, in memory and in the parent's notes. A note is an annotation that
    /// outlasts a child, for example to record that a Job has succeeded.
    ///
    /// If the parent has to be confirmed first, this runs again afterwards. `RemovingNotes` may await no request.
    fn remove_notes(&self, machine: &mut Machine<'_>) -> Result<State, Failure> {
        let notes = unwanted_notes(machine);
        if machine.run.calls.unfinished_children().is_empty() {
            warn_of_left_claims(machine, &notes);
        }
        // A reconciler that has forgotten one child may have forgotten the Jobs of these notes too.
        if machine.run.has_incomplete_children() {
            return Ok(State::RemovingNotes);
        }
        if !notes.is_empty() && self.confirmed_parent(machine)?.is_none() {
            return Ok(confirm_parent(machine));
        }
        forget_unwanted_children(machine, &notes);
        if notes.is_empty() {
            return Ok(State::RemovingNotes);
        }
        let patch = Note::removal(machine.parent, notes.iter().map(String::as_str));
        Ok(machine.send(Request::PatchParent(patch), State::RemovingNotes))
    }

    /// The proof that the reconciler has worked on current inputs, or `None` before `ConfirmingParent`.
    fn confirmed_parent(&self, machine: &Machine<'_>) -> Result<Option<ConfirmedParent>, Failure> {
        // The reconciler may have left out children of a kind that was not installed when it checked.
        if machine.run.has_other_kinds(machine.caches) {
            let why = "a kind of children was installed or removed during the reconcile";
            return Err(Failure::TryAgain(not_pruned(machine, why)));
        }
        Ok(self.parent)
    }

    /// Takes the response to [`confirm_parent`], and fails if the parent on the server differs from the cached one.
    fn parent_read(&self, machine: &mut Machine<'_>) -> Outcome<ConfirmedParent> {
        if !machine.parent.is_terminating {
            return machine.confirmed_parent();
        }
        // A cleanup has already read the parent. Its 403 may come from a restarted server whose RBAC has not synced.
        let may_lack_get = !matches!(machine.run.task(), Task::Cleanup(_));
        let live = match ready!(machine.stored_parent()) {
            // A role may lack `get`, and its deletions must still finish.
            Err(failure) if failure.is_forbidden() && may_lack_get => None,
            // The finalizer is about to be removed, and the shared fields would then stay for good.
            Err(_) if self.scope == Scope::SharedFields && is_last_attempt(machine)? => None,
            result => result?,
        };
        Poll::Ready(machine.parent.confirm_deletion(live.as_ref()).ok_or_else(|| machine.parent_changed()))
    }
}

impl Procedure for Prune {
    type Output = ();

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<()> {
        loop {
            self.state = match &mut self.state {
                State::Deciding(decide) => {
                    ready!(decide.advance(machine, &mut self.candidates))?;
                    self.write_next(machine)?
                }
                State::ConfirmingParent => {
                    self.parent = Some(ready!(self.parent_read(machine))?);
                    self.write_next(machine)?
                }
                State::Deleting { reason } => {
                    let result = ready!(deleted(machine, &self.candidates[0].id, reason));
                    self.after_request(machine, result)?
                }
                State::FixingOwner => {
                    let result = ready!(machine.response());
                    self.after_request(machine, result.map(|_| Decision::Done))?
                }
                State::RemovingFields(apply) => {
                    let result = ready!(apply.advance(machine));
                    let record = machine.memory.child(&self.candidates[0].id);
                    if result.is_ok() {
                        record.is_shared = false;
                    }
                    self.after_request(machine, result.map(|_| Decision::Done))?
                }
                State::Rereading => {
                    let result = ready!(decide_from_response(machine, &mut self.candidates[0]));
                    self.after_request(machine, result)?
                }
                // After a partial failure the notes stay, and pruning does not count as finished.
                State::RemovingNotes if is_partial_failure(machine) => {
                    State::TellingRollout(AskRollout::end(machine, RolloutEnding::Failed)?)
                }
                State::RemovingNotes => {
                    ready!(machine.completion())?;
                    machine.run.children.finish_pruning();
                    let rollout =
                        if machine.lifecycle().is_deselected() { None } else { AskRollout::end_complete(machine)? };
                    State::TellingRollout(rollout)
                }
                State::TellingRollout(rollout) => return rollout.advance(machine).map_ok(drop),
            };
        }
    }
}

/// Reads the parent from the server, since a reconcile of an outdated parent must not remove anything.
fn confirm_parent(machine: &mut Machine<'_>) -> State {
    machine.send(Request::GetParent, State::ConfirmingParent)
}

/// Takes the response to a delete, and returns what remains to be done.
fn deleted(machine: &mut Machine<'_>, id: &ChildRef, reason: &str) -> Outcome<Decision> {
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
    Poll::Ready(Ok(if is_gone { Decision::Done } else { Decision::AwaitDeletion }))
}

fn not_pruned(machine: &Machine<'_>, why: &str) -> String {
    format!("no child of {} was deleted, because {why}", machine.parent.key)
}
