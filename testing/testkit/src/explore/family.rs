//! Relates the objects of a run to their owners, and to the reconciles of those.

use super::history::Outcome;
use crate::state::{Fields, State};
use informer_core::controller::Verdict;
use informer_runtime::__private::Reconciled;
use std::collections::BTreeSet;

/// Owner references may form a cycle.
const MAX_OWNERS: usize = 16;

pub(super) fn object_id_of(reconciled: &Reconciled) -> String {
    format!("{} {}", reconciled.resource, reconciled.key)
}

pub(super) fn has_succeeded(reconciled: &Reconciled) -> bool {
    matches!(reconciled.verdict, Verdict::Done | Verdict::RequeueAfter(_))
}

/// The fields of the first object with this id.
pub(super) fn object<'s>(state: &'s State, object_id: &str) -> Option<&'s Fields> {
    state.get(object_id)?.first()
}

/// The id followed by those of the object's owners and their owners, from the first of `states` that has the object.
pub(super) fn lineage(states: &[&State], object_id: &str) -> Vec<String> {
    let mut lineage = vec![object_id.to_owned()];
    let Some(state) = states.iter().find(|state| state.contains_key(object_id)) else { return lineage };
    let mut next = 0;
    while let Some(fields) =
        lineage.get(next).filter(|_| next < MAX_OWNERS).and_then(|object_id| object(state, object_id))
    {
        let owners = state.iter().filter(|(_, group)| group.iter().any(|other| is_owner(other, fields)));
        let new: Vec<String> =
            owners.map(|(object_id, _)| object_id.clone()).filter(|it| !lineage.contains(it)).collect();
        lineage.extend(new);
        next += 1;
    }
    lineage
}

fn is_owner(owner: &Fields, child: &Fields) -> bool {
    let reference = |at: usize, name: &str| child.get(&format!("metadata.ownerReferences[{at}].{name}"));
    let mut references = (0..).map_while(|at| Some((reference(at, "kind")?, reference(at, "name")?)));
    owner.get("metadata.namespace").is_none_or(|namespace| child.get("metadata.namespace") == Some(namespace))
        && references.any(|(kind, name)| owner.get("kind") == Some(kind) && owner.get("metadata.name") == Some(name))
}

/// True if the name in `object_id` is the value of one of the fields, outside metadata and status.
pub(super) fn names(fields: &Fields, object_id: &str) -> bool {
    let name = object_id.rsplit([' ', '/']).next().unwrap_or(object_id);
    fields.iter().any(|(path, value)| {
        !path.starts_with("metadata.")
            && !path.starts_with("status.")
            && value.trim_matches('"').rsplit('/').next() == Some(name)
    })
}

impl Outcome {
    /// The last reconciles of the objects in `lineage`, or of all existing objects if none of those is reconciled.
    pub(super) fn responsible(&self, lineage: &[String]) -> Vec<&Reconciled> {
        let existing = || self.reconciles.iter().filter(|it| self.state.contains_key(&object_id_of(it)));
        let related: Vec<_> = existing().filter(|it| lineage.contains(&object_id_of(it))).collect();
        if related.is_empty() { existing().collect() } else { related }
    }

    /// The last reconcile of the same key and controller as `other`, which may be from another run.
    pub(super) fn counterpart(&self, other: &Reconciled) -> Option<&Reconciled> {
        self.reconciles.iter().find(|it| it.controller == other.controller && it.key == other.key)
    }

    /// The objects that the reconcile has looked for in vain, except those that the controller creates itself.
    pub(super) fn missing_inputs(&self, reconciled: &Reconciled) -> BTreeSet<String> {
        let misses = reconciled.lookups.iter().filter(|lookup| !lookup.was_found);
        let object_ids = misses.map(|it| format!("{} {}", it.resource, it.key)).chain(self.missing_on_server.clone());
        object_ids
            .filter(|object_id| !self.state.contains_key(object_id) && !self.children.contains(object_id))
            .collect()
    }
}
