//! [`StatusMemory`]: the part of a parent's memory that is about its status.

use super::caches::{Cached, Caches};
use super::failure::Failure;
use super::unsaved_report::UnsavedReport;
use crate::children::Parent;
use crate::status::{DroppedFields, StatusDigest, StatusFight};
use crate::view::conditions;
use alloc::boxed::Box;
use informer_core::__private::informer::stored_version;
use informer_core::object::{Uid, Version, VersionRef};
use serde_json::Value;

/// What earlier reconciles have found out about the status of one parent.
#[derive(Default)]
pub(super) struct StatusMemory {
    last: Option<StatusRecord>,
    pub(super) fight: StatusFight,
    hidden_conditions: Option<Box<Value>>,
    unsaved: Option<Box<UnsavedReport>>,
    /// The fields that the server has dropped at some time, until the cache shows them.
    once_dropped: DroppedFields,
}

/// The parent when its status last matched an update, or before a write that may have failed.
pub(super) struct StatusRecord {
    pub(super) uid: Uid,
    pub(super) version: Version,
    /// How often the parents had been listed.
    pub(super) lists: u64,
    /// The hash of the update that it matched, or `None` if that is not known.
    pub(super) fingerprint: Option<u64>,
    /// The digest of the server's last response, unless a write of ours may have followed.
    pub(super) digest: Option<StatusDigest>,
    /// This process has tried to migrate the object's `managedFields`, whatever the result.
    pub(super) has_tried_migration: bool,
}

/// How the cached parent relates to this controller's last write of its status.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Freshness {
    /// The cache does not show the last write to the parent yet.
    Behind,
    /// The last write was of another update, or may have failed.
    OtherUpdate,
    /// The cache has the very version that has matched this update.
    Unchanged,
    /// Nothing suggests that the cache is stale.
    Plausible,
}

impl Freshness {
    /// `written` is the version after this reconcile's last write to the parent, and `fingerprint` that of the update.
    pub(super) fn of(
        cached: VersionRef<'_>,
        written: Option<&Version>,
        last: Option<&StatusRecord>,
        fingerprint: u64,
        caches: &dyn Caches,
    ) -> Self {
        let mut known = written.into_iter().chain(last.map(|last| &last.version));
        if known.any(|known| cached.is_before(known)) {
            return Freshness::Behind;
        }
        let Some(last) = last else { return Freshness::Plausible };
        if last.fingerprint != Some(fingerprint) {
            return Freshness::OtherUpdate;
        }
        // A restored server reuses versions, and makes the informer list again.
        let is_same_version = last.version == *stored_version(cached.as_str()) && last.lists == caches.parent_lists();
        if is_same_version { Freshness::Unchanged } else { Freshness::Plausible }
    }
}

impl StatusMemory {
    /// Begins a write, and returns the record of the last one. A parent with another uid starts afresh.
    pub(super) fn begin_write(&mut self, parent: &Parent) -> Option<&StatusRecord> {
        let last = self.last.as_ref().filter(|last| last.uid == *parent.reference.uid);
        if last.is_none() {
            self.fight = StatusFight::default();
        }
        last
    }

    /// Replaces the record of the last write.
    pub(super) fn record(&mut self, record: StatusRecord) {
        self.last = Some(record);
    }

    /// False if `parent` has changed since the last write of the status.
    pub(super) fn is_at(&self, parent: &Parent) -> bool {
        self.last.as_ref().is_none_or(|last| last.uid == *parent.reference.uid && last.version == parent.version)
    }

    /// The conditions on the server, if they hold records and the cached type does not show them.
    pub(super) fn hidden_conditions(&self) -> Option<&Value> {
        self.hidden_conditions.as_deref()
    }

    /// Keeps the conditions of `stored`. Each write brings them up to date.
    pub(super) fn track_conditions(&mut self, stored: &Value) {
        self.hidden_conditions = Some(conditions(stored).0.clone().into());
    }

    /// Brings the kept conditions up to date, if there are any.
    pub(super) fn conditions_written(&mut self, stored: &Value) {
        if self.hidden_conditions.is_some() {
            self.track_conditions(stored);
        }
    }

    pub(super) fn keep_unsaved(&mut self, report: UnsavedReport) {
        self.unsaved = Some(report.into());
    }

    /// Takes the report that an earlier run could not write. That of an earlier parent of the same name is discarded.
    pub(super) fn take_unsaved(&mut self, parent: &Parent) -> Option<Box<UnsavedReport>> {
        self.unsaved.take().filter(|unsaved| unsaved.is_of(parent))
    }

    /// A write of a report has ended without these fields.
    pub(super) fn add_dropped(&mut self, dropped: &DroppedFields) {
        if !dropped.is_empty() {
            self.once_dropped = dropped.clone();
        }
    }

    /// True if `cached` lacks a field that the server has once dropped.
    pub(super) fn lacks_dropped(&mut self, cached: &dyn Cached) -> Result<bool, Failure> {
        if !self.once_dropped.is_empty() {
            self.once_dropped = self.once_dropped.unset_in(&cached.to_json()?["status"]);
        }
        Ok(!self.once_dropped.is_empty())
    }
}
