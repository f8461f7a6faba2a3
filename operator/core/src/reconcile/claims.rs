//! [`GuardClaims`]: reads the PersistentVolumeClaims of a StatefulSet before a step that could replace its Pods.
//!
//! A claim that someone has deleted still exists while a Pod uses it, so replacing that Pod would lose the data. The
//! step then fails, and the reconcile ends like one that has no slot. It also fails if a claim cannot be read.

use super::caches::ChildRef;
use super::failure::Failure;
use super::io::Request;
use super::machine::{Machine, Procedure, StepResult};
use super::reads::Reads;
use super::volumes::{RECHECK_INTERVAL, protecting_cache};
use crate::view::metadata;
use crate::volumes::{CLAIMS, Claim, ClaimUse, MAX_CLAIMS, SetClaims, rescue};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;
use core::task::{Poll, ready};
use serde_json::Value;

/// Fails if a claim is being deleted. It sends nothing until it is advanced.
///
/// It reads the claims one by one, unless a StatefulSet has more than [`MAX_CLAIMS`]. Listing the namespace each time
/// would make a rollout's cost quadratic in its parents.
#[derive(Default)]
pub(super) struct GuardClaims {
    unread: Reads<Lookup>,
    found: Vec<(ClaimUse, Claim)>,
}

/// What one request reads.
enum Lookup {
    One(ClaimUse),
    All(SetClaims),
}

impl Lookup {
    fn request(&self) -> Request {
        let (namespace, fields) = match self {
            Lookup::One(claim) => (claim.key.namespace(), format!("metadata.name={}", claim.key.name())),
            Lookup::All(claims) => (claims.set.namespace(), String::new()),
        };
        Request::by_fields(CLAIMS, namespace, fields, false)
    }

    /// `None` if the StatefulSet does not use this `item` of the response.
    fn usage_of(&self, item: &Value) -> Option<ClaimUse> {
        match self {
            Lookup::One(claim) => Some(claim.clone()),
            Lookup::All(claims) => claims.named(metadata(item).name()),
        }
    }
}

impl GuardClaims {
    /// Guards the Pods of those `children` that are StatefulSets whose data is protected.
    pub(super) fn of<'a>(machine: &Machine<'_>, children: impl IntoIterator<Item = (&'a ChildRef, &'a Value)>) -> Self {
        let claims = children.into_iter().flat_map(|(id, child)| protected_claims(machine, id, child));
        GuardClaims::reading(claims.collect())
    }

    /// Guards the write of `desired` over `stored`, which is null for a creation.
    pub(super) fn before_write(machine: &Machine<'_>, id: &ChildRef, stored: &Value, desired: &Value) -> Self {
        let has_templates = stored["spec"]["volumeClaimTemplates"].is_array();
        let mut claims = protected_claims(machine, id, if has_templates { stored } else { desired });

        // A new StatefulSet can restart only Pods that it adopts, whose claims are old enough to be cached.
        let synced_cache = protecting_cache(machine, id).filter(|cache| !cache.is_loading(id.key.namespace()));
        if let Some(cache) = synced_cache.filter(|_| stored.is_null()) {
            claims.retain(|lookup| match lookup {
                Lookup::One(claim) => cache.get(&machine.parent.key, &claim.key).is_some(),
                Lookup::All(_) => true,
            });
        }
        GuardClaims::reading(claims)
    }

    fn reading(claims: Vec<Lookup>) -> Self {
        GuardClaims { unread: Reads::first_to_last(claims), found: Vec::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.unread.is_empty()
    }
}

impl Procedure for GuardClaims {
    type Output = ();

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<()> {
        while let Some((lookup, items)) = ready!(self.unread.next(machine, Lookup::request, Machine::items))? {
            self.found.extend(items.iter().filter_map(|item| lookup.usage_of(item).zip(Claim::read(item))));
        }
        let Some(instructions) = rescue(&mem::take(self).found) else { return Poll::Ready(Ok(())) };
        machine.run.defer_for_deleted_claim(instructions.clone());
        machine.run_after(RECHECK_INTERVAL);
        Poll::Ready(Err(Failure::TryAgain(instructions)))
    }
}

/// The claims of `child`, if that is a StatefulSet whose data is protected. A plan replaces no Pod, so it has none.
fn protected_claims(machine: &Machine<'_>, id: &ChildRef, child: &Value) -> Vec<Lookup> {
    let is_guarded = protecting_cache(machine, id).is_some() && !machine.run.is_plan();
    if !is_guarded {
        return Vec::new();
    }
    let claims = SetClaims::of(&id.key, child);
    let is_large = claims.iter().nth(MAX_CLAIMS).is_some();
    if is_large { Vec::from([Lookup::All(claims)]) } else { claims.iter().map(Lookup::One).collect() }
}
