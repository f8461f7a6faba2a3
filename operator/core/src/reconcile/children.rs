//! [`Children`]: the children that one reconcile wants. Pruning closes the set.
//!
//! | The reconciler calls | The object is |
//! |---|---|
//! | `apply_child` | *stated* from the start of the call, and *applied* once that has succeeded |
//! | `apply_child` with `Child::shared` | *shared*: only some of its fields are the parent's |
//! | `skip_child` | *skipped*: it is wanted as it is |
//!
//! The set also collects why the children differ from what is wanted: lost data, a terminating namespace, or a
//! leftover.

use super::caches::{Caches, ChildContent, ChildRef, ChildState};
use crate::Readiness;
use crate::children::{Desired, mentioned_secrets};
use alloc::collections::btree_map::Entry;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use informer_core::object::{Key, Resource};
use serde_json::Value;

#[derive(Default)]
pub(super) struct Children {
    /// The arguments of `apply_child`.
    stated: BTreeMap<ChildRef, Stated>,
    /// The stated children that are owned passwords, by their key. Several informers can hold one object.
    passwords: BTreeMap<Key, BTreeSet<ChildRef>>,
    /// The stated StatefulSets with retained claims, by the key of each Secret that they name.
    sets_by_secret: BTreeMap<Key, BTreeSet<ChildRef>>,
    /// A hash of the fields of each shared object. Those are neither `stated` nor `applied`.
    shared: BTreeMap<ChildRef, u64>,
    /// The shared objects whose apply has conflicted with the fields of another parent.
    held_by_another_parent: BTreeSet<ChildRef>,
    /// The arguments of `skip_child`.
    skipped: BTreeSet<ChildRef>,
    /// The skipped children that exist on the server, and not in the cache.
    uncached: BTreeMap<ChildRef, Value>,
    /// The results of `apply_child`, in the order in which the calls got them.
    applied: Vec<Arc<ChildState>>,
    /// The Secrets that each StatefulSet requires, as it was last applied. Only those that were asked for are here.
    required_secrets: BTreeMap<ChildRef, Vec<String>>,
    /// The recovery instructions for each missing child that has had data, by the annotation that records the child.
    lost: BTreeMap<String, String>,
    /// The namespaces that have rejected a child because they are being deleted.
    terminating: BTreeSet<String>,
    pruning: Pruning,
    /// Describes the first child that pruning had to leave.
    leftover: Option<String>,
    /// Pruning has left something that `Reconciler::prune_other_namespaces` would remove.
    has_unreached: bool,
}

struct Stated {
    /// A hash of the desired contents.
    fingerprint: u64,
    /// The stored child may rightly differ from a new one.
    keeps_values: bool,
    has_owner: bool,
    is_owned_password: bool,
    /// The Secrets that it names, if it is a StatefulSet with retained claims.
    secrets_of_claims: Vec<Key>,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum Pruning {
    #[default]
    NotBegun,
    Begun,
    Finished,
}

/// The calls of the reconciler.
impl Children {
    /// Adds a child. The error says why the call is invalid.
    pub(super) fn state(&mut self, id: &ChildRef, desired: &Desired) -> Result<(), &'static str> {
        self.check_open()?;
        let entry = match self.stated.entry(id.clone()) {
            Entry::Occupied(earlier) => return check_same(earlier.get().fingerprint, desired.fingerprint),
            Entry::Vacant(entry) => entry,
        };
        let secrets = if desired.retains_claims() { mentioned_secrets(desired.initial()) } else { Vec::new() };
        let stated = entry.insert(Stated {
            fingerprint: desired.fingerprint,
            keeps_values: desired.keeps_values(),
            has_owner: desired.has_owner(),
            is_owned_password: desired.is_owned_password(),
            secrets_of_claims: secrets.iter().map(|name| Key::new(id.key.namespace(), name)).collect(),
        });

        if stated.is_owned_password {
            self.passwords.entry(id.key.clone()).or_default().insert(id.clone());
        }
        for secret in &stated.secrets_of_claims {
            self.sets_by_secret.entry(secret.clone()).or_default().insert(id.clone());
        }
        Ok(())
    }

    /// Adds a shared object. `contents` is a hash of its fields.
    pub(super) fn share(&mut self, id: &ChildRef, contents: u64) -> Result<(), &'static str> {
        self.check_open()?;
        check_same(*self.shared.entry(id.clone()).or_insert(contents), contents)
    }

    pub(super) fn add_held_by_another_parent(&mut self, id: ChildRef) {
        self.held_by_another_parent.insert(id);
    }

    pub(super) fn skip(&mut self, id: ChildRef) -> Result<(), &'static str> {
        self.check_open()?;
        self.skipped.insert(id);
        Ok(())
    }

    pub(super) fn add_applied(&mut self, child: Arc<ChildState>) {
        self.required_secrets.remove(&child.id);
        self.applied.push(child);
    }

    /// Keeps the names of the Secrets that an applied StatefulSet requires, until it is applied again.
    pub(super) fn set_required_secrets(&mut self, set: ChildRef, names: Vec<String>) {
        self.required_secrets.insert(set, names);
    }

    /// Records that a child which has had data is missing. `note` is the name of its annotation on the parent.
    pub(super) fn add_lost(&mut self, note: String, instructions: String) {
        self.lost.insert(note, instructions);
    }

    /// Records that a namespace which is being deleted has rejected a child, and is not the parent's.
    pub(super) fn add_terminating(&mut self, namespace: &str) {
        self.terminating.insert(namespace.into());
    }

    fn check_open(&self) -> Result<(), &'static str> {
        if self.pruning == Pruning::NotBegun { Ok(()) } else { Err("the pruning of this reconcile has begun") }
    }
}

/// The steps of pruning.
impl Children {
    /// `delete_children` also deletes what the cleanup has applied.
    pub(super) fn forget_stated(&mut self) {
        self.stated.clear();
        self.passwords.clear();
        self.sets_by_secret.clear();
    }

    pub(super) fn begin_pruning(&mut self) {
        self.pruning = Pruning::Begun;
    }

    /// The server has a skipped child that the cache lacks.
    pub(super) fn add_uncached(&mut self, id: ChildRef, object: Value) {
        self.uncached.insert(id, object);
    }

    /// Pruning has to leave a child until a person acts.
    pub(super) fn add_leftover(&mut self, message: String) {
        self.leftover.get_or_insert(message);
    }

    /// After a failed apply, pruning leaves something that `Reconciler::prune_other_namespaces` would remove.
    pub(super) fn leave_unreached(&mut self) {
        self.has_unreached = true;
    }

    pub(super) fn finish_pruning(&mut self) {
        self.pruning = Pruning::Finished;
    }
}

/// Queries.
impl Children {
    /// The stated children, and then the skipped ones. Unlike `is_wanted`, it leaves out shared objects.
    pub(super) fn wanted(&self) -> impl Iterator<Item = &ChildRef> {
        self.stated.keys().chain(&self.skipped)
    }

    /// True if the object is stated, skipped or shared.
    pub(super) fn is_wanted(&self, id: &ChildRef) -> bool {
        self.stated.contains_key(id) || self.skipped.contains(id) || self.shared.contains_key(id)
    }

    /// The skipped children that were not also stated.
    pub(super) fn only_skipped(&self) -> impl Iterator<Item = &ChildRef> {
        self.skipped.iter().filter(|id| !self.stated.contains_key(*id))
    }

    pub(super) fn is_stated(&self, id: &ChildRef) -> bool {
        self.stated.contains_key(id)
    }

    /// True if the child was stated as an [owned password](Desired::is_owned_password).
    pub(super) fn is_owned_password(&self, id: &ChildRef) -> bool {
        self.stated.get(id).is_some_and(|stated| stated.is_owned_password)
    }

    /// The pairs of an owned password and a StatefulSet with retained claims that names it, of which `id` is one half.
    pub(super) fn passwords_of_claims(&self, id: &ChildRef) -> Vec<(ChildRef, ChildRef)> {
        let Some(own) = self.stated.get(id) else { return Vec::new() };
        if own.is_owned_password {
            let sets = self.sets_by_secret.get(&id.key).into_iter().flatten();
            return sets.map(|set| (id.clone(), set.clone())).collect();
        }
        let passwords = own.secrets_of_claims.iter().filter_map(|secret| self.passwords.get(secret)).flatten();
        BTreeSet::from_iter(passwords).into_iter().map(|password| (password.clone(), id.clone())).collect()
    }

    /// What was [set](Self::set_required_secrets) for this StatefulSet.
    pub(super) fn required_secrets(&self, set: &ChildRef) -> Option<&[String]> {
        self.required_secrets.get(set).map(Vec::as_slice)
    }

    pub(super) fn is_shared(&self, id: &ChildRef) -> bool {
        self.shared.contains_key(id)
    }

    pub(super) fn is_held_by_another_parent(&self, id: &ChildRef) -> bool {
        self.held_by_another_parent.contains(id)
    }

    /// True if this wanted child is meant to keep earlier values.
    pub(super) fn keeps_values(&self, id: &ChildRef) -> bool {
        self.skipped.contains(id) || self.stated[id].keeps_values
    }

    pub(super) fn skipped(&self) -> &BTreeSet<ChildRef> {
        &self.skipped
    }

    /// A skipped child as it is cached, or as it was read.
    pub(super) fn skipped_state(&self, caches: &dyn Caches, id: &ChildRef) -> Option<ChildState> {
        let read = || Some(caches.child_state(id.clone(), ChildContent::Parsed(self.uncached.get(id)?.clone())));
        caches.cached_child(id).or_else(read)
    }

    /// The results of `apply_child`.
    pub(super) fn applied(&self) -> &[Arc<ChildState>] {
        &self.applied
    }

    pub(super) fn applied_ids<'a>(&'a self, caches: &'a dyn Caches) -> BTreeSet<ObjectId<'a>> {
        self.applied.iter().map(|child| ObjectId::new(caches.resource(&child.id), &child.id.key)).collect()
    }

    /// The applied children, without those that outlive the parent.
    pub(super) fn applied_and_owned(&self) -> BTreeSet<&ChildRef> {
        let applied = self.applied.iter().map(|child| &child.id);
        applied.filter(|id| self.stated.get(*id).is_some_and(|stated| stated.has_owner)).collect()
    }

    /// The recovery instructions for each [lost](Self::add_lost) child, by the name of its note.
    pub(super) fn lost(&self) -> &BTreeMap<String, String> {
        &self.lost
    }

    pub(super) fn terminating(&self) -> &BTreeSet<String> {
        &self.terminating
    }

    /// True if no child was applied, and pruning has not shown that none is wanted.
    pub(super) fn is_undecided(&self) -> bool {
        self.applied.is_empty() && self.pruning == Pruning::NotBegun
    }

    pub(super) fn has_pruned(&self) -> bool {
        self.pruning == Pruning::Finished
    }

    pub(super) fn has_leftover(&self) -> bool {
        self.leftover.is_some()
    }

    pub(super) fn has_unreached(&self) -> bool {
        self.has_unreached
    }

    /// Why the parent is not ready even if each applied child is.
    pub(super) fn stall(&self) -> Option<Readiness> {
        let terminating =
            |name| Readiness::in_progress("NamespaceTerminating", format!("the namespace {name} is being deleted"));
        let leftover = || self.leftover.as_ref().map(|message| Readiness::failed("LeftoverChild", message));
        self.terminating.first().map(terminating).or_else(leftover)
    }
}

fn check_same(earlier: u64, contents: u64) -> Result<(), &'static str> {
    if earlier == contents { Ok(()) } else { Err("this reconcile has already applied it with other contents") }
}

/// Identifies an object, whichever informer holds it. A [`ChildRef`] differs for each informer.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ObjectId<'a> {
    group: &'a str,
    kind: &'a str,
    key: &'a Key,
}

impl<'a> ObjectId<'a> {
    pub(super) fn new(resource: &'a Resource, key: &'a Key) -> Self {
        ObjectId { group: &resource.group, kind: &resource.kind, key }
    }
}

/// Several informers, perhaps of different API versions, can hold the same object.
pub(super) fn is_same_resource(one: &Resource, other: &Resource) -> bool {
    one.group == other.group && one.plural == other.plural
}
