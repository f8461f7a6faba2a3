//! [`LastWrite`]: tells whether a status is newer than the last write to the spec.
//!
//! It reads only the object, so the result is the same after a restart or a failover.

use super::Readiness;
use super::status::{is_current, not_observed, whole_status};
use crate::json::field;
use crate::view::{ConditionView, FieldsEntry, Timestamp, conditions, metadata};
use serde_json::Value;

/// What an object alone shows. Each case has the best guess, which `ReadinessMemory::conclude` may replace.
#[derive(Debug)]
pub enum Finding {
    /// Neither the time nor the schema matters.
    Final(Readiness),
    /// The status says ready or failed, but may be older than the last write, which was made at this Unix time.
    Undated { readiness: Readiness, written: Option<u64> },
    /// A ready Pod reports another image than its spec has. From this Unix time on, that is taken for an alias.
    OtherImage { readiness: Readiness, alias_from: Option<u64> },
    /// A custom resource reports nothing that a rule understands.
    Silent { readiness: Readiness, has_status: bool },
}

impl Finding {
    /// The verdict once the controller has stopped, so that nothing can settle any more.
    pub fn without_controller(self) -> Readiness {
        match self {
            Finding::Undated { .. } => not_observed(),
            Finding::Final(_) | Finding::OtherImage { .. } | Finding::Silent { .. } => self.into_readiness(),
        }
    }

    pub(super) fn into_readiness(self) -> Readiness {
        match self {
            Finding::Final(readiness)
            | Finding::Undated { readiness, .. }
            | Finding::OtherImage { readiness, .. }
            | Finding::Silent { readiness, .. } => readiness,
        }
    }
}

/// The writes that a status must be newer than.
#[derive(Clone, Copy)]
pub(super) enum Writes<'a> {
    /// The applies of this field manager.
    Of(&'a str),
    /// Those of any manager of the spec.
    Any,
    /// The times in `managedFields` are not used.
    Unknown,
}

/// An object, and when it was last written.
pub(super) struct LastWrite<'a> {
    pub(super) object: &'a Value,
    /// In Unix seconds, by the server's clock.
    pub(super) time: Option<u64>,
}

impl<'a> LastWrite<'a> {
    /// The server renews the time of a manager's entry only when that manager changes the object.
    pub(super) fn of(object: &'a Value, writes: Writes<'_>) -> Self {
        let counts = |entry: &FieldsEntry<'_>| match writes {
            Writes::Of(manager) => entry.is_apply_of(manager),
            Writes::Any => !field(entry.fields(), "spec").is_null(),
            Writes::Unknown => false,
        };
        let time = metadata(object).managed_fields().filter(counts).filter_map(|entry| entry.time().seconds()).max();
        LastWrite { object, time }
    }

    /// True if the object has had only one spec, so that any status describes it.
    pub(super) fn has_first_spec(&self) -> bool {
        metadata(self.object).generation() == Some(1)
    }

    /// True if `time`, from the status, is after the write. Times are whole seconds, so an equal one proves nothing.
    ///
    /// The clock of the status' author may be ahead, so the server must have recorded a later write too.
    pub(super) fn precedes(&self, time: Timestamp<'_>) -> bool {
        let is_later =
            |time: Timestamp<'_>| self.time.zip(time.seconds()).is_some_and(|(written, time)| written < time);
        is_later(time) && metadata(self.object).managed_fields().any(|entry| is_later(entry.time()))
    }

    /// Marks a verdict of ready or failed that may describe an earlier spec. Ready rests on the conditions in `witnesses`.
    pub(super) fn weigh(&self, readiness: Readiness, witnesses: &[ConditionView<'_>]) -> Finding {
        let is_new = |condition: ConditionView<'_>| {
            is_current(condition, self.object) || self.precedes(condition.last_transition())
        };
        let is_certain = if self.has_first_spec() || is_current(whole_status(self.object), self.object) {
            true
        } else if readiness.is_ready() {
            !witnesses.is_empty() && witnesses.iter().copied().all(is_new)
        } else if readiness.is_failed() {
            witnesses.iter().copied().chain(conditions(self.object).iter()).any(is_new)
        } else {
            true
        };
        if is_certain { Finding::Final(readiness) } else { Finding::Undated { readiness, written: self.time } }
    }
}
