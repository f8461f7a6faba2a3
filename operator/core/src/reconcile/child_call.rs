//! The checks with which each call of `apply_child` begins, for a child and for shared fields.

use super::caches::{ChildCache, ChildRef};
use super::failure::Failure;
use super::machine::Machine;
use crate::children::{Child, Desired, Stability};
use crate::view::metadata;
use alloc::format;
use alloc::string::{String, ToString};
use informer_core::object::Resource;
use informer_core::selector::{FieldSelector, LabelSelector};
use informer_core::time::Duration;

/// How often to check whether a name has become free, if no event would show it.
pub(super) const NAME_POLL_INTERVAL: Duration = Duration::from_secs(10);

/// Adds `child` to those that the reconcile wants, and fails if it must not be written.
pub(super) fn register_child(machine: &mut Machine<'_>, child: Child) -> Result<(ChildRef, Desired), Failure> {
    let (id, desired) = identify(machine, child).map_err(|why| Failure::Refused(format!("invalid child: {why}")))?;
    open_call(machine, &id)?;
    // It fails only after the call has named its child, so that the failure is confined to that namespace.
    if desired.is_distant() && !machine.caches.kind(id.kind).covers(id.key.namespace()) {
        return Err(Failure::Refused(cannot_apply(machine, &id, "the controller does not watch that namespace")));
    }
    let is_first = !machine.run.children.is_stated(&id);
    machine.run.children.state(&id, &desired).map_err(|why| Failure::Refused(cannot_apply(machine, &id, why)))?;
    if is_first {
        let inputs = inputs_hash(machine);
        check_stable_contents(machine, &id, desired.fingerprint, inputs)?;
    }
    check_installed(machine, &id)?;
    Ok((id, desired))
}

/// Completes `child`, and finds the cache that is going to have it.
fn identify(machine: &Machine<'_>, child: Child) -> Result<(ChildRef, Desired), String> {
    let caches = machine.caches;
    let resources = caches.kinds().map(|(_, kind)| kind.resource());
    let (mut desired, resource) =
        Desired::anywhere(child, machine.parent, resources, &|it| namespace_uid(machine, it))?;
    let key = desired.key.clone();
    let is_allowed = |cache: &dyn ChildCache| cache.allows_distant() || !desired.is_distant();
    let declared = || caches.kinds().filter(|(_, cache)| cache.resource() == resource && is_allowed(*cache));
    let unwatched = || declared().find(|(_, cache)| desired.is_distant() && !cache.covers(key.namespace()));
    let found = declared().find(|(_, cache)| would_cache(*cache, &desired)).or_else(unwatched);
    let Some((kind, cache)) = found else {
        return Err(format!("the namespace or selector of its informer excludes {} {key}", resource.kind));
    };
    if desired.runs_once() && cache.is_metadata_only() {
        return Err("run_once needs the Job's status, but its informer caches only metadata".into());
    }
    desired.selector = label_selector(cache);
    desired.lease.clone_from(&machine.rules.lease);
    Ok((ChildRef { kind, key }, desired))
}

/// The uid of the owner of a distant child of this `resource`. The error completes a sentence about that child.
fn namespace_uid(machine: &Machine<'_>, resource: &Resource) -> Result<String, String> {
    if !machine.caches.distant_kinds().any(|(_, kind)| kind.resource() == resource) {
        return Err(
            "its parent cannot own it; Controller::manages_kind_elsewhere allows that for kinds without Pods or data"
                .into(),
        );
    }
    let uid = machine.memory.home.uid(machine.parent);
    uid.map(String::from).ok_or_else(|| "that Namespace has to own it, but the parent is gone or going".into())
}

/// True if `kind` would have the child. One outside its informer's scope would never be repaired or pruned.
fn would_cache(kind: &dyn ChildCache, desired: &Desired) -> bool {
    let body = desired.initial();
    let labels = label_selector(kind);
    let fields = kind.field_selector().and_then(|selector| selector.parse::<FieldSelector>().ok());
    kind.covers(desired.key.namespace())
        && labels.is_none_or(|selector| selector.matches_labels(|name| metadata(body).label(name)))
        && fields.iter().flat_map(FieldSelector::requirements).all(|requirement| {
            // The server may default a field that the body lacks.
            let value = requirement.field().split('.').fold(body, |value, name| &value[name]).as_str();
            value.is_none_or(|value| (value == requirement.value()) == requirement.is_equality())
        })
}

fn label_selector(kind: &dyn ChildCache) -> Option<LabelSelector> {
    kind.label_selector()?.parse().ok()
}

/// Records which child the call is about. It fails if the reconciler has returned or ended before the call.
pub(super) fn open_call(machine: &mut Machine<'_>, id: &ChildRef) -> Result<(), Failure> {
    let is_late = machine.run.returned_end().is_some() || machine.run.has_ended();
    if is_late {
        remember_late_call(machine, id);
        return Err(late_call(machine, id));
    }
    machine.run.calls.name_child(id);
    Ok(())
}

/// A reconciler that has returned before this call was not complete, so its parent runs again, and fails. After an
/// error or a timeout, a task that it would have awaited may rightly be left.
fn remember_late_call(machine: &mut Machine<'_>, id: &ChildRef) {
    if machine.run.returned_end().is_none() || machine.parent.is_terminating {
        return;
    }
    let is_first = machine.memory.add_late_call(machine.parent, id);
    if is_first {
        machine.run_after(Duration::ZERO);
    }
}

/// The failure of a call that came after its reconciler had returned.
pub(super) fn late_call(machine: &Machine<'_>, id: &ChildRef) -> Failure {
    let why = "the reconcile has ended before the call of apply_child; await the task that makes it";
    Failure::Refused(cannot_apply(machine, id, why))
}

/// A hash of what may rightly change a child: the reconciler's reads, and the parent's spec, labels and annotations.
pub(super) fn inputs_hash(machine: &Machine<'_>) -> u64 {
    machine.run.reads.hash() ^ machine.parent.edition()
}

/// Fails if the child gets other contents in run after run although the inputs stay the same, as with a random
/// password. `contents` and `inputs` are hashes.
pub(super) fn check_stable_contents(
    machine: &mut Machine<'_>,
    id: &ChildRef,
    contents: u64,
    inputs: u64,
) -> Result<(), Failure> {
    let record = machine.memory.child(id);
    match record.churn.record(contents, inputs) {
        // Writes that follow changed inputs are not a hot loop, so they are counted afresh.
        Stability::FollowsInputs => record.memory.writes = None,
        Stability::Tolerable => {}
        Stability::Unstable => {
            let why = "each reconcile gives it other contents; a generated value needs Child::create_only";
            return Err(Failure::TryAgain(cannot_apply(machine, id, why)));
        }
    }
    Ok(())
}

/// Fails if the kind of the child or of the parent is optional and absent. That finishes the call, so pruning goes on.
pub(super) fn check_installed(machine: &mut Machine<'_>, id: &ChildRef) -> Result<(), Failure> {
    let kind = machine.caches.kind(id.kind);
    let absent = if kind.is_absent() {
        kind.resource()
    } else if machine.caches.are_parents_absent() {
        &machine.rules.parents
    } else {
        return Ok(());
    };
    machine.run.calls.finish(Some(id));
    Err(Failure::NotInstalled(absent.to_string()))
}

/// Runs the parent when the object of this name changes, even if no owner reference leads from it to the parent.
pub(super) fn watch(machine: &Machine<'_>, id: &ChildRef) {
    if !machine.run.has_ended() {
        machine.caches.kind(id.kind).watch(&machine.parent.key, &id.key);
    }
}

/// The message of a failed call.
pub(super) fn cannot_apply(machine: &Machine<'_>, id: &ChildRef, why: &str) -> String {
    format!("cannot apply {} {}: {why}", machine.caches.resource(id).kind, id.key)
}
