//! Warns of a kept claim that is no longer applied. If it was renamed, the workloads become ready on an empty one.

use super::children::is_same_resource;
use super::io::Notice;
use super::machine::Machine;
use crate::object::Key;
use crate::operator::Readiness;
use crate::operator::children::Note;
use crate::operator::plan::ObjectName;
use crate::operator::volumes::CLAIMS;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;

/// `notes` are those of the children that a complete reconcile does not want.
pub(super) fn warn_of_left_claims(machine: &mut Machine<'_>, notes: &BTreeSet<String>) {
    let caches = machine.caches;
    for note in notes {
        let Some(claim) = kept_claim(machine, note) else { continue };
        let name = if machine.parent.key.namespace().is_empty() { claim.as_str() } else { claim.name() };
        let message = format!(
            "PersistentVolumeClaim {name} is no longer applied, and is left behind with its data; if it was renamed, the new \
             claim does not have that data"
        );
        // A plan shows a warning only under a change.
        let changed = machine.run.children().applied().iter().filter(|child| child.is_planned);
        let place = changed.min_by_key(|child| !is_same_resource(caches.resource(&child.id), &CLAIMS));
        if let Some(object) = place.map(|child| ObjectName::new(caches.resource(&child.id), child.id.key.clone())) {
            machine.notify(Notice::PlanWarning(object, message.clone()));
        }
        machine.run.warn_later(Readiness::failed("LeftoverChild", message));
    }
}

/// The claim of this note, if it exists and is kept. The note lacks its namespace, so those of the wanted children are tried.
fn kept_claim(machine: &Machine<'_>, note: &str) -> Option<Key> {
    let Machine { caches, parent, .. } = *machine;
    let name = parent.notes.created_claim(note)?;
    let mut keys = machine.run.children().wanted().map(|id| Key::new(id.key.namespace(), name));
    let key = keys.find(|key| Note::name(parent, &CLAIMS, key) == note)?;
    let mut claims = caches.kinds().filter(|(_, cache)| is_same_resource(cache.resource(), &CLAIMS));
    let claim = claims.find_map(|(_, cache)| cache.get(&key))?.to_json().ok()?;
    parent.keeps(&claim).then_some(key)
}
