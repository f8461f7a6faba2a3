//! Keeps a password from being deleted with its parent while the data that it opens stays.
//!
//! An *owned password* is a create-only Secret that has neither `Child::outlive_parent` nor `Child::recreate`. If a
//! StatefulSet with retained claims names one, the library removes the Secret's owner. The annotation [`OUTLIVES`] keeps
//! it without an owner, also while the StatefulSet is missing.
//!
//! The program should state that choice itself. A Secret gets the annotation [`CHECKED`] when it is first generated, and
//! the reconcile then fails until the program does. A Secret from an earlier release, or one that replaces a lost one,
//! lacks that annotation, and causes only one warning in the log.
//!
//! The mistake shows once the reconciler has applied both objects. With `CHECKED`, the second of those calls ends so:
//!
//! | It applies | The call | Because |
//! |---|---|---|
//! | The Secret | Fails after its write | Pods may need the Secret already. |
//! | A new StatefulSet | Fails before its write | No data may be created. |
//! | An existing StatefulSet | Goes on | Its write may be the very edit that retains the claims. |
//! | A missing StatefulSet, whose Secret has `OUTLIVES` | Goes on | The password is safe already. |

use super::caches::ChildRef;
use super::failure::Failure;
use super::io::{Limitation, Notice};
use super::machine::Machine;
use super::volumes::{latest_child, watches_claims};
use crate::children::{Desired, mentions};
use crate::view::{WorkloadView, metadata};
use crate::volumes::{CHECKED, OUTLIVES, SECRET_FIELDS, SET_FIELDS, is_stateful_set};
use alloc::format;
use core::mem;
use informer_core::time::Duration;
use serde_json::Value;

/// Begins the call of a stated child. It removes the owner from a password that has to outlive the parent, and fails
/// for a StatefulSet that must not be written.
pub(super) fn settle_lifetime(machine: &mut Machine<'_>, id: &ChildRef, desired: &mut Desired) -> Result<(), Failure> {
    if !desired.is_owned_password() {
        return require_stated_lifetime(machine, id);
    }
    // A leaving parent writes no child, so its password has to be stated as it is stored.
    if has_note(machine, id, OUTLIVES) || (!machine.is_parent_leaving() && opens_retained_claims(machine, id)?) {
        desired.outlive_parent(machine.parent).map_err(Failure::Refused)?;
    }
    Ok(())
}

/// Ends the call of an applied child. It fails for a new password that a stated StatefulSet needs.
pub(super) fn check_applied_password(machine: &mut Machine<'_>, id: &ChildRef) -> Result<(), Failure> {
    if machine.run.children.is_owned_password(id) { require_stated_lifetime(machine, id) } else { Ok(()) }
}

/// Adds the annotations to the `body` of a write. `is_new` is true if that generates the Secret for the first time.
pub(super) fn annotate_lifetime(
    machine: &Machine<'_>,
    id: &ChildRef,
    desired: &Desired,
    is_new: bool,
    body: &mut Value,
) {
    if !machine.run.children.is_owned_password(id) || !body.is_object() {
        return;
    }
    if is_new && watches_claims(machine) {
        body["metadata"]["annotations"][CHECKED] = "1".into();
    }
    if !desired.has_owner() {
        body["metadata"]["annotations"][OUTLIVES] = "1".into();
    }
}

/// Follows the module's table for each pair that the child `id` is a part of.
fn require_stated_lifetime(machine: &mut Machine<'_>, id: &ChildRef) -> Result<(), Failure> {
    if machine.is_parent_leaving() {
        return Ok(());
    }
    for (secret, set) in machine.run.children.passwords_of_claims(id) {
        let advice = format!(
            "the claims of StatefulSet {} outlive its parent, and their data may need the create-only Secret {}; \
             apply that Secret with Child::outlive_parent, or with Child::recreate if it is disposable",
            set.key,
            secret.key.name()
        );
        let had_data = machine.caches.kind(set.kind).get(&set.key).is_some() || has_note(machine, &secret, OUTLIVES);
        if has_note(machine, &secret, CHECKED) && !(*id == set && had_data) {
            return Err(Failure::Refused(advice));
        }
        let warning = format!("{advice}. This one outlives its parent, but a new parent fails. This is reported once");
        machine.notify(Notice::Limited(Limitation::OwnedPassword, warning));

        // The Secret's call may have come first, and not known of the StatefulSet.
        let was_known = mem::replace(&mut machine.memory.child(&secret).opens_claims, true);
        if !was_known && !has_note(machine, &secret, OUTLIVES) && !machine.run.is_plan() {
            machine.run_after(Duration::ZERO);
        }
    }
    Ok(())
}

/// True if a StatefulSet with retained claims names `secret`. A stored one counts, because a parent that waits in a
/// rollout may never state it.
fn opens_retained_claims(machine: &mut Machine<'_>, secret: &ChildRef) -> Result<bool, Failure> {
    if machine.memory.child(secret).opens_claims || !machine.run.children.passwords_of_claims(secret).is_empty() {
        return Ok(true);
    }
    let Machine { caches, parent, .. } = *machine;
    for (_, cache) in caches.kinds().filter(|(_, cache)| is_stateful_set(cache.resource())) {
        for (key, cached) in cache.children(&parent.reference.uid, &parent.manager)? {
            let set = cached.masked(SET_FIELDS)?;
            let names_secret =
                key.namespace() == secret.key.namespace() && mentions(&set, caches.resource(secret), secret.key.name());
            if names_secret && WorkloadView(&set).retains_claims() {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

fn has_note(machine: &Machine<'_>, secret: &ChildRef, name: &str) -> bool {
    latest_child(machine, secret, SECRET_FIELDS).is_some_and(|secret| metadata(&secret).annotation(name).is_some())
}
