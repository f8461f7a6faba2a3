//! Keeps an [`Installation`] from tearing down the parents of another one.
//!
//! | The parent's record names | `Controller::only` selects it | `Controller::only` rejects it |
//! |---|---|---|
//! | This installation | It is reconciled. | It is torn down. |
//! | None | It is recorded, and reconciled. | It is torn down. |
//! | Another | It is recorded, and reconciled. | It is left alone. If its deletion hangs, it gets an Event. |
//! | This one for the children, and another for the finalizer | It is recorded, and reconciled. | Its children go. The cleanup is the other's. |
//! | Another for the children, and this one for the finalizer | It is recorded, and reconciled. | It is left alone until it is deleted. The cleanup is this one's. |
//!
//! A selected parent that is being deleted runs its cleanup, whatever the record says.

use super::caches::Cached;
use super::io::Request;
use super::machine::Machine;
use super::rules::Rules;
use super::task::Task;
use crate::installation::Installation;
use crate::shell_word::ShellWord;
use crate::view::metadata;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::time::Duration;
use serde_json::{Value, json};

/// How long the other installation has for a deletion before the Event. It is more than a failover takes. A parent that
/// waits is also looked at so often, because a predicate may hide the edit of its record.
const DELETION_TIMEOUT: Duration = Duration::from_secs(20);

/// True if `parent` records another installation than that of the controller with these `rules`.
pub fn is_of_other_installation(rules: &Rules, parent: &dyn Cached) -> bool {
    rules.installation.as_ref().is_some_and(|ours| ours.other(|name| parent.annotation(name)).is_some())
}

/// True if `Controller::only` rejects `parent`, and this installation must not tear it down.
pub(super) fn is_left_to_other(machine: &Machine<'_>, parent: &dyn Cached) -> bool {
    let has_to_clean_up =
        |ours: &Installation| machine.parent.is_terminating && ours.owns_finalizer(|name| parent.annotation(name));
    obeyed_installation(machine).is_some_and(|ours| !has_to_clean_up(ours))
        && is_of_other_installation(machine.rules, parent)
}

/// Like [`is_left_to_other`], for `live`, the parent on the server during a teardown.
pub(super) fn is_taken_over(machine: &Machine<'_>, live: &Value) -> bool {
    let annotation = |name: &str| metadata(live).annotation(name);
    let only_prunes = matches!(machine.run.task(), Task::TearDown);
    obeyed_installation(machine)
        .is_some_and(|ours| ours.other(annotation).is_some() && !(only_prunes && ours.owns_children(annotation)))
}

/// True if `parent` has moved to an installation with another field manager, which does not prune this one's children.
pub(super) fn has_children_to_prune(machine: &Machine<'_>, parent: &dyn Cached) -> bool {
    let owns_children = |ours: &Installation| ours.owns_children(|name| parent.annotation(name));
    !machine.parent.is_terminating && obeyed_installation(machine).is_some_and(owns_children)
}

/// The installation, if the record decides about this run. A plan on another machine has another namespace, and would
/// hide every teardown.
pub(super) fn obeyed_installation<'a>(machine: &Machine<'a>) -> Option<&'a Installation> {
    let is_known = |ours: &&Installation| ours.is_impersonated || !machine.run.is_plan();
    machine.rules.installation.as_ref().filter(|_| machine.run.is_deselected()).filter(is_known)
}

/// The request that records this installation on `parent`, if one is due.
pub(super) fn recording(machine: &mut Machine<'_>, parent: &dyn Cached) -> Option<Request> {
    let rules = machine.rules;
    let ours = rules.installation.as_ref().filter(|_| !machine.run.is_plan())?;
    if ours.annotations().all(|name| parent.annotation(name) == Some(&ours.record)) {
        return None;
    }
    if let Err(delay) = machine.memory.record_writes.get_or_insert_default().admit(machine.clocks.now) {
        // A record that stays missing may be hidden by a transform.
        machine.run_after(ours.other(|name| parent.annotation(name)).map(|_| delay));
        return None;
    }
    // The version shows that nothing has changed which installation the parent belongs to.
    let (_, version) = parent.identity();
    let annotations = Value::from_iter(ours.annotations().map(|name| (name, ours.record.as_str())));
    let metadata = json!({"resourceVersion": version.as_str(), "annotations": annotations});
    Some(Request::PatchParent(json!({"metadata": metadata})))
}

/// The warning for a `parent` that [is left to another installation](is_left_to_other), if its deletion hangs.
pub(super) fn hanging_deletion(machine: &mut Machine<'_>, parent: &dyn Cached) -> Option<String> {
    let rules = machine.rules;
    let ours = rules.installation.as_ref().filter(|_| machine.parent.is_terminating)?;
    let present = parent.finalizers();
    let finalizer = rules.policy.finalizers().find(|own| present.contains(&own.as_str()))?;
    let other = ours.other(|name| parent.annotation(name))?;

    machine.run_after(DELETION_TIMEOUT);
    let deleted_for = metadata(&parent.to_json().ok()?).deleted().age(machine.clocks.unix.as_secs());
    (deleted_for >= DELETION_TIMEOUT.as_secs()).then(|| {
        let assignments = Vec::from_iter(ours.annotations().map(|name| format!("{name}={}", ShellWord(&ours.record))));
        format!(
            "the finalizer {finalizer} waits for the installation {other}. If that was moved, renamed or removed, let this \
             one run the cleanup with `kubectl annotate --overwrite {} {}`",
            machine.kubectl_name(),
            assignments.join(" ")
        )
    })
}
