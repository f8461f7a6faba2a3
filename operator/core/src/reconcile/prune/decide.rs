//! [`Decide`]: finds the candidates, and sends the reads that the decisions about them need. It writes no child.
//!
//! ```text
//! ReadingSkipped ─► Reading, each undecided one ─► FindingWorkloads ─► AwaitingSlot ─► done, if the parent is being deleted
//!                                                                         └─► GuardingClaims ─► ListingPods
//! ```
//!
//! After `Reading`, a decision can only change to `Keep`. The whole pruning fails, before any child is written, if
//! the rollout has no slot for a deletion, if a claim of a StatefulSet to delete is being deleted, or if a read fails.
//! A 404 for a child does not count as a failure.

use super::candidate::{Candidates, Keep, Part, PruneAction, PruneCandidate};
use super::classify::{is_replaceable_configuration, is_wanted};
use super::namespace_guards::keep_namespace_guards;
use super::partial_failure::keep_after_failure;
use super::pod_references::KeepPodReferences;
use super::retention::{keep_data_and_configuration, keep_tolerated_inputs};
use super::skipped::ReadSkipped;
use super::workloads::{FindWorkloads, StayingWorkload};
use crate::children::{ApplyRequest, Stored, distant_index_value};
use crate::reconcile::claims::GuardClaims;
use crate::reconcile::machine::StepResult;
use crate::reconcile::memory::Spared;
use crate::reconcile::{AskRollout, ChildRef, Failure, Machine, Procedure, Unwanted};
use crate::rollout::RolloutEvent;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;
use core::task::{Poll, ready};

/// The first half of a pruning.
pub(super) enum Decide {
    ReadingSkipped(ReadSkipped),
    /// Holds the index of the candidate.
    Reading(usize),
    FindingWorkloads(FindWorkloads),
    AwaitingSlot(Option<AskRollout>, Vec<StayingWorkload>),
    GuardingClaims(GuardClaims, Vec<StayingWorkload>),
    ListingPods(KeepPodReferences),
}

impl Decide {
    pub(super) fn start(machine: &mut Machine<'_>, candidates: &mut Candidates) -> Self {
        keep_after_failure(machine, candidates);
        Decide::ReadingSkipped(ReadSkipped::start(machine))
    }

    /// When this returns `Ok`, the decisions are ready to be carried out.
    pub(super) fn advance(&mut self, machine: &mut Machine<'_>, candidates: &mut Candidates) -> StepResult<()> {
        loop {
            *self = match self {
                Decide::ReadingSkipped(skipped) => {
                    ready!(skipped.advance(machine))?;
                    read_next(machine, candidates, 0)?
                }
                Decide::Reading(index) => {
                    candidates[*index].decision = ready!(decide_from_response(machine, &mut candidates[*index]))?;
                    read_next(machine, candidates, *index + 1)?
                }
                Decide::FindingWorkloads(search) => {
                    let workloads = ready!(search.advance(machine))?;
                    Decide::AwaitingSlot(require_slot(machine, candidates, &workloads)?, workloads)
                }
                Decide::AwaitingSlot(rollout, workloads) => {
                    ready!(rollout.advance(machine))?;
                    if machine.parent.is_terminating {
                        return Poll::Ready(Ok(()));
                    }
                    Decide::GuardingClaims(guard_prunable_sets(machine, candidates), mem::take(workloads))
                }
                Decide::GuardingClaims(guard, workloads) => {
                    ready!(guard.advance(machine))?;
                    keep_data_and_configuration(machine, candidates, workloads)?;
                    Decide::ListingPods(KeepPodReferences::start(machine, candidates, mem::take(workloads)))
                }
                Decide::ListingPods(references) => return references.advance(machine, candidates),
            };
        }
    }
}

/// The unwanted shared fields, and then the unwanted children, with the decisions that the caches allow.
pub(super) fn all_candidates(machine: &mut Machine<'_>) -> Result<Candidates, Failure> {
    let Machine { caches, parent, .. } = *machine;
    let mut candidates = shared_candidates(machine)?;
    for (kind, cache) in caches.kinds().filter(|(_, cache)| !cache.is_absent()) {
        let mut unwanted = cache.unwanted(parent, &|key| is_wanted(machine, kind, key))?;
        if cache.allows_distant() {
            let value = distant_index_value(&machine.rules.parents, &parent.key, &parent.manager);
            unwanted.extend(cache.distant(&value, &|key| is_wanted(machine, kind, key))?);
        }
        for Unwanted { key, uid, cached } in unwanted {
            let id = ChildRef { kind, key };
            let record = machine.memory.child(&id);
            let is_known_unprunable = record.spared.as_ref().is_some_and(|spared| spared.uid == uid);
            if is_known_unprunable && !parent.is_terminating {
                continue;
            }
            let mut candidate = PruneCandidate::unread(id, Part::Child, uid);
            if let Some(cached) = cached {
                candidate.stored = Stored::Cached(cached.to_json()?);
                let was_applied = record.memory.was_applied(&candidate.uid);
                candidate.decision = parent.leftover(&candidate.stored, was_applied).into();
            }
            candidates.push_back(candidate);
        }
    }
    Ok(candidates)
}

/// The objects that may have shared fields which the parent does not want.
pub(super) fn shared_candidates(machine: &Machine<'_>) -> Result<Candidates, Failure> {
    let manager = machine.parent.shared_manager(false);
    // The cache may not show a recent apply yet.
    let remembered = machine.memory.children().iter().filter(|record| record.is_shared);
    let mut ids: BTreeSet<ChildRef> = remembered.map(|record| record.id.clone()).collect();
    for (kind, cache) in machine.caches.kinds() {
        ids.extend(cache.shared(&manager)?.into_iter().map(|key| ChildRef { kind, key }));
    }
    ids.retain(|id| !machine.caches.kind(id.kind).is_absent() && !is_wanted(machine, id.kind, &id.key));
    Ok(ids.into_iter().map(|id| PruneCandidate::unread(id, Part::SharedFields, String::new())).collect())
}

/// Reads the next undecided candidate from the index `first` on. After the last one, it looks for the workloads.
fn read_next(machine: &mut Machine<'_>, candidates: &mut Candidates, first: usize) -> Result<Decide, Failure> {
    let undecided = (first..candidates.len()).find(|index| matches!(candidates[*index].decision, PruneAction::Read));
    if let Some(index) = undecided {
        return Ok(machine.send_for_child(&candidates[index].id, ApplyRequest::GetChild, Decide::Reading(index)));
    }

    // Later reconciles need not read these objects again.
    for candidate in candidates.iter() {
        if let PruneAction::Keep(why @ (Keep::NotPrunable | Keep::Copy)) = &candidate.decision {
            let spared = Spared { uid: candidate.uid.clone(), is_copy: matches!(why, Keep::Copy) };
            machine.memory.child(&candidate.id).spared = Some(spared.into());
        }
    }

    FindWorkloads::start(machine, candidates).map(Decide::FindingWorkloads)
}

/// Keeps what may rightly stay for ever, and asks the rollout for a slot if any other candidate is to be deleted.
fn require_slot(
    machine: &mut Machine<'_>,
    candidates: &mut Candidates,
    workloads: &[StayingWorkload],
) -> Result<Option<AskRollout>, Failure> {
    if !machine.parent.is_terminating {
        keep_tolerated_inputs(machine, candidates, workloads);
        keep_namespace_guards(machine, candidates)?;
    }

    // A child that is kept later needs the slot too, so that a release which has forgotten it stops early.
    let deletions = || candidates.iter().filter(|candidate| candidate.is_deletion());
    if deletions().next().is_none() || machine.run.is_deselected() {
        return Ok(None);
    }
    let is_configuration = deletions().all(|candidate| is_replaceable_configuration(machine, candidate));
    AskRollout::require_slot(
        machine,
        if is_configuration { RolloutEvent::PruneConfiguration } else { RolloutEvent::Prune },
    )
}

/// Takes the response to a read of `candidate`, and decides from it. A child with another uid counts as gone.
fn decide_from_response(machine: &mut Machine<'_>, candidate: &mut PruneCandidate) -> StepResult<PruneAction> {
    let decision = match candidate.part {
        Part::SharedFields => {
            candidate.stored = ready!(machine.object_if_found())?.map_or(Stored::Missing, Stored::Read);
            let decision = PruneAction::from(machine.parent.withdrawal(candidate.stored.object()));
            machine.memory.child(&candidate.id).is_shared = matches!(decision, PruneAction::RemoveFields);
            decision
        }
        Part::Child => {
            candidate.stored = ready!(machine.object_with_uid(&candidate.uid))?.map_or(Stored::Missing, Stored::Read);
            let was_applied = machine.memory.child(&candidate.id).memory.was_applied(&candidate.uid);
            PruneAction::from(machine.parent.leftover(&candidate.stored, was_applied))
        }
    };
    Poll::Ready(Ok(decision))
}

/// Guards the StatefulSets that `may_prune` allows to be deleted. Any other is kept, because it holds data.
fn guard_prunable_sets(machine: &Machine<'_>, candidates: &Candidates) -> GuardClaims {
    let deletions = candidates.iter().filter(|candidate| candidate.is_deletion());
    let prunable = deletions.filter(|candidate| machine.rules.policy.may_prune(machine.caches.resource(&candidate.id)));
    GuardClaims::of(machine, prunable.map(|candidate| (&candidate.id, candidate.stored.object())))
}
