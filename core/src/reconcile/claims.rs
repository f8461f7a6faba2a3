//! The fresh reads that precede a step which could lose a volume. Without the permission for them, the step goes ahead.

use super::caches::ChildRef;
use super::failure::Failure;
use super::io::Request;
use super::machine::{Machine, Outcome, Procedure};
use super::retention::PruneCandidate;
use super::volumes::{RECHECK_INTERVAL, protecting_cache};
use crate::object::Resource;
use crate::operator::children::is_built_in_group;
use crate::operator::volumes::{CLAIMS, Claim, ClaimUse, STATEFUL_SETS, claims_of, owns_volumes, rescue};
use alloc::collections::{BTreeSet, VecDeque};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::task::{Poll, ready};
use serde_json::Value;

/// Fails if a claim is being deleted, because it would go with its Pod. The reconcile then ends like one that has no slot.
///
/// It reads the claims one by one. A list of the namespace would make a rollout's cost grow with the square of its parents.
#[derive(Default)]
pub(super) struct GuardClaims {
    unread: VecDeque<ClaimUse>,
    reading: Option<ClaimUse>,
    read: Vec<(ClaimUse, Claim)>,
}

impl GuardClaims {
    /// Guards the Pods of `child`, if that is a StatefulSet whose data is protected. It sends nothing until it is advanced.
    pub(super) fn new(machine: &Machine<'_>, id: &ChildRef, child: &Value) -> Self {
        let is_guarded = protecting_cache(machine, id).is_some() && !machine.run.is_plan();
        let unread = if is_guarded { claims_of(&id.key, child).into() } else { VecDeque::new() };
        GuardClaims { unread, ..GuardClaims::default() }
    }

    /// Guards the write of `desired` over `stored`, which is null for a creation.
    pub(super) fn before_write(machine: &Machine<'_>, id: &ChildRef, stored: &Value, desired: &Value) -> Self {
        let has_templates = stored["spec"]["volumeClaimTemplates"].is_array();
        let mut guard = GuardClaims::new(machine, id, if has_templates { stored } else { desired });
        // A new StatefulSet can restart only Pods that it adopts, whose claims are old enough to be cached.
        let cache = protecting_cache(machine, id).filter(|cache| !cache.is_loading(id.key.namespace()));
        if let Some(cache) = cache.filter(|_| stored.is_null()) {
            guard.unread.retain(|claim| cache.get(&machine.parent.key, &claim.key).is_some());
        }
        guard
    }

    pub(super) fn is_empty(&self) -> bool {
        self.unread.is_empty()
    }
}

impl Procedure for GuardClaims {
    type Output = ();

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<()> {
        loop {
            if let Some(name) = &self.reading {
                let Some(claims) = ready!(machine.items_if_permitted())? else { break };
                self.read.extend(claims.first().and_then(Claim::read).map(|claim| (name.clone(), claim)));
            }
            self.reading = self.unread.pop_front();
            let Some(ClaimUse { key, .. }) = &self.reading else { break };
            machine
                .send(Request::by_fields(CLAIMS, key.namespace(), format!("metadata.name={}", key.name()), false), ());
        }
        let Some(message) = rescue(&core::mem::take(self).read) else { return Poll::Ready(Ok(())) };
        machine.run.defer_for_deleted_claim(message.clone());
        machine.run_after(RECHECK_INTERVAL);
        Poll::Ready(Err(Failure::TryAgain(message)))
    }
}

/// Precedes pruning. It guards the StatefulSets that may be pruned, and returns the uids of the custom children that own volumes.
#[derive(Default)]
pub(super) struct FindVolumes {
    guard: GuardClaims,
    suspects: Vec<String>,
    /// Each resource to list, with a namespace.
    unread: Vec<(Resource, String)>,
    reading: Option<Resource>,
    owners: BTreeSet<String>,
}

impl FindVolumes {
    pub(super) fn new(machine: &Machine<'_>, candidates: &VecDeque<PruneCandidate>) -> Self {
        let mut this = FindVolumes::default();
        if !machine.rules.form.is_reconciler() || machine.parent.is_terminating {
            return this;
        }
        let mut namespaces = BTreeSet::new();
        for PruneCandidate { id, uid, stored, .. } in candidates.iter().filter(|it| it.is_deletion()) {
            let resource = machine.caches.resource(id);
            if machine.rules.policy.may_prune(resource) {
                this.guard.unread.extend(GuardClaims::new(machine, id, stored.object()).unread);
            } else if !is_built_in_group(&resource.group) {
                this.suspects.push(uid.clone());
                namespaces.insert(id.key.namespace());
            }
        }
        for namespace in namespaces {
            this.unread.extend([(STATEFUL_SETS, namespace.into()), (CLAIMS, namespace.into())]);
        }
        this
    }
}

impl Procedure for FindVolumes {
    type Output = BTreeSet<String>;

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<Self::Output> {
        ready!(self.guard.advance(machine))?;
        loop {
            if let Some(resource) = &self.reading {
                let list = ready!(machine.list_if_permitted())?.unwrap_or_default();
                self.owners.extend(self.suspects.iter().filter(|uid| owns_volumes(uid, resource, &list)).cloned());
            }
            let Some((resource, namespace)) = self.unread.pop() else { break };
            self.reading =
                machine.send(Request::by_fields(resource.clone(), &namespace, String::new(), false), Some(resource));
        }
        Poll::Ready(Ok(core::mem::take(&mut self.owners)))
    }
}
