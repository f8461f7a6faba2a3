//! Warns of a PersistentVolumeClaim with the option `keep` that is no longer applied.
//!
//! For example, a release renames the claim `data` to `storage`. The workloads become ready on the new, empty claim, so
//! nothing else would show the mistake. The old claim is found through its note, which pruning is about to remove.

use crate::Readiness;
use crate::children::Note;
use crate::plan::ObjectName;
use crate::reconcile::children::is_same_resource;
use crate::reconcile::{Machine, Notice};
use crate::volumes::CLAIMS;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use informer_core::object::Key;

/// `notes` are the names of the notes about unwanted children. They prove nothing unless each apply has finished.
pub(super) fn warn_of_left_claims(machine: &mut Machine<'_>, notes: &BTreeSet<String>) {
    if !machine.run.calls.unfinished_children().is_empty() {
        return;
    }
    for note in notes {
        let Some(claim) = kept_claim(machine, note) else { continue };
        let name = if machine.parent.key.namespace().is_empty() { claim.as_str() } else { claim.name() };
        let message = format!(
            "PersistentVolumeClaim {name} is no longer applied, and is left behind with its data; if it was renamed, the new \
             claim does not have that data"
        );
        if let Some(object) = place_in_plan(machine) {
            machine.notify(Notice::PlanWarning(object, message.clone()));
        }
        machine.run.warn_later(Readiness::failed("LeftoverChild", message));
    }
}

/// A plan shows a warning only under a change. This is the first claim that it changes, or else the first child.
fn place_in_plan(machine: &Machine<'_>) -> Option<ObjectName> {
    let caches = machine.caches;
    let mut changed = machine.run.children.applied().iter().filter(|child| child.is_planned);
    let claim = changed.clone().find(|child| is_same_resource(caches.resource(&child.id), &CLAIMS));
    let child = claim.or_else(|| changed.next())?;
    Some(ObjectName::new(caches.resource(&child.id), child.id.key.clone()))
}

/// The claim of this note, if it exists and has the option `keep`.
fn kept_claim(machine: &Machine<'_>, note: &str) -> Option<Key> {
    let Machine { caches, parent, .. } = *machine;
    let name = parent.notes.created_claim(note)?;

    // The note lacks the claim's namespace, so those of the wanted children are tried until the note's name matches.
    let mut keys = machine.run.children.wanted().map(|id| Key::new(id.key.namespace(), name));
    let key = keys.find(|key| Note::name(parent, &CLAIMS, key) == note)?;

    let mut claim_caches = caches.kinds().filter(|(_, cache)| is_same_resource(cache.resource(), &CLAIMS));
    let claim = claim_caches.find_map(|(_, cache)| cache.get(&key))?.to_json().ok()?;
    parent.keeps(&claim).then_some(key)
}
