//! [`Children`]: the children that one reconcile wants. Pruning closes the set.

use super::caches::{ChildRef, ChildState};
use crate::object::Resource;
use crate::operator::children::Desired;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use serde_json::Value;

#[derive(Default)]
pub(super) struct Children {
    /// The arguments of `apply_child`.
    pub(super) stated: BTreeMap<ChildRef, Stated>,
    /// A hash of the fields of each shared object. Those are neither `stated` nor `applied`.
    pub(super) shared: BTreeMap<ChildRef, u64>,
    /// The arguments of `skip_child`.
    pub(super) skipped: BTreeSet<ChildRef>,
    /// The skipped children that exist on the server, and not in the cache.
    pub(super) uncached: BTreeMap<ChildRef, Value>,
    /// The results of `apply_child`.
    pub(super) applied: Vec<Arc<ChildState>>,
    /// The children that have had data and are missing: the name of each one's note, and the error with the way back.
    pub(super) lost: BTreeMap<String, String>,
    /// Calls that are in progress, have failed, or were dropped.
    pub(super) unfinished_calls: usize,
    /// The child of each of those calls that has come as far as naming one.
    pub(super) unfinished: Vec<ChildRef>,
    /// The namespaces that have refused a child of a cluster-scoped parent because they are being deleted.
    pub(super) terminating: BTreeSet<String>,
    pub(super) pruning: Pruning,
    /// Describes the first child that pruning had to leave.
    pub(super) leftover: Option<String>,
    /// After a failed apply, pruning has left something that `Reconciler::prune_other_namespaces` would remove.
    pub(super) has_unreached: bool,
}

pub(super) struct Stated {
    fingerprint: u64,
    /// The stored child may rightly differ from a new one.
    pub(super) keeps_values: bool,
}

#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum Pruning {
    #[default]
    NotBegun,
    Begun,
    Finished,
}

impl Children {
    pub(super) fn state(&mut self, id: &ChildRef, desired: &Desired) -> Result<(), &'static str> {
        self.check_open()?;
        let stated = Stated { fingerprint: desired.fingerprint, keeps_values: desired.keeps_values() };
        check_same(self.stated.entry(id.clone()).or_insert(stated).fingerprint, desired.fingerprint)
    }

    pub(super) fn share(&mut self, id: &ChildRef, contents: u64) -> Result<(), &'static str> {
        self.check_open()?;
        check_same(*self.shared.entry(id.clone()).or_insert(contents), contents)
    }

    pub(super) fn finish_call(&mut self, id: &ChildRef) {
        self.unfinished_calls -= 1;
        if let Some(index) = self.unfinished.iter().rposition(|other| other == id) {
            self.unfinished.swap_remove(index);
        }
    }

    /// True if a wanted child could not be applied.
    pub(super) fn is_incomplete(&self) -> bool {
        !self.unfinished.is_empty() || !self.terminating.is_empty()
    }

    pub(super) fn skip(&mut self, id: ChildRef) -> Result<(), &'static str> {
        self.check_open()?;
        self.skipped.insert(id);
        Ok(())
    }

    pub(super) fn wanted(&self) -> impl Iterator<Item = &ChildRef> {
        self.stated.keys().chain(&self.skipped)
    }

    pub(super) fn is_wanted(&self, id: &ChildRef) -> bool {
        self.stated.contains_key(id) || self.skipped.contains(id) || self.shared.contains_key(id)
    }

    pub(super) fn only_skipped(&self) -> impl Iterator<Item = &ChildRef> {
        self.skipped.iter().filter(|id| !self.stated.contains_key(*id))
    }

    fn check_open(&self) -> Result<(), &'static str> {
        if self.pruning == Pruning::NotBegun { Ok(()) } else { Err("call prune_children after the last child") }
    }
}

fn check_same(earlier: u64, contents: u64) -> Result<(), &'static str> {
    if earlier == contents { Ok(()) } else { Err("this reconcile has already applied it with other contents") }
}

/// Several informers, perhaps of different API versions, can hold the same object.
pub(super) fn is_same_resource(one: &Resource, other: &Resource) -> bool {
    one.group == other.group && one.plural == other.plural
}
