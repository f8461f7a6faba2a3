//! [`FindVolumeOwners`]: finds the unwanted custom resources that hold data, such as another operator's database.
//!
//! Such a resource owns a PersistentVolumeClaim, or a StatefulSet with claims, which the garbage collector would delete
//! with it.

use super::candidate::Candidates;
use crate::object::Resource;
use crate::operator::children::is_built_in_group;
use crate::operator::volumes::{CLAIMS, STATEFUL_SETS, owns_volumes};
use crate::reconcile::machine::StepResult;
use crate::reconcile::reads::Reads;
use crate::reconcile::{Machine, Procedure, Request};
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;
use core::task::{Poll, ready};

/// Its result is the uids of those resources.
pub(super) struct FindVolumeOwners {
    /// The uids of the custom resources that are about to be deleted, unless `may_prune` allows their kind.
    suspects: Vec<String>,
    lists: Reads<List>,
    owners: BTreeSet<String>,
}

struct List {
    resource: Resource,
    namespace: String,
}

impl FindVolumeOwners {
    pub(super) fn start(machine: &Machine<'_>, candidates: &Candidates) -> Self {
        let mut suspects = Vec::new();
        let mut namespaces = BTreeSet::new();
        for candidate in candidates.iter().filter(|candidate| candidate.is_deletion()) {
            let resource = machine.caches.resource(&candidate.id);
            if !machine.rules.policy.may_prune(resource) && !is_built_in_group(&resource.group) {
                suspects.push(candidate.uid.clone());
                namespaces.insert(candidate.id.key.namespace());
            }
        }
        let mut lists = Vec::new();
        for namespace in namespaces {
            lists.extend([STATEFUL_SETS, CLAIMS].map(|resource| List { resource, namespace: namespace.into() }));
        }
        FindVolumeOwners { suspects, lists: Reads::last_to_first(lists), owners: BTreeSet::new() }
    }
}

impl Procedure for FindVolumeOwners {
    type Output = BTreeSet<String>;

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<Self::Output> {
        let request = |list: &List| Request::by_fields(list.resource.clone(), &list.namespace, String::new(), false);
        while let Some((list, objects)) = ready!(self.lists.next(machine, request, Machine::object))? {
            let owners = self.suspects.iter().filter(|uid| owns_volumes(uid, &list.resource, &objects));
            self.owners.extend(owners.cloned());
        }
        Poll::Ready(Ok(mem::take(&mut self.owners)))
    }
}
