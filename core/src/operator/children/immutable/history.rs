//! [`History`]: whether our own value of an immutable field has changed since it was last applied.
//!
//! The marker's hash covers the whole object, so a second annotation has hashes of each immutable field. It is a stored format;
//! see `INTERNALS.md`.

use super::leaves::Leaves;
use super::{Basis, ImmutableField, Pointer, table};
use crate::operator::children::desired::Desired;
use crate::operator::children::marker::{FIELDS_ANNOTATION, content_hash};
use crate::operator::json::hash;
use crate::operator::view::{metadata, type_of};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use serde_json::{Value, json};

/// How the desired value of a field compares with the one that was last applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operator::children) enum History {
    Unchanged,
    Changed,
    /// No record shows it.
    Unknown,
}

/// The hashes in the annotation, by pointer.
type Hashes = BTreeMap<String, String>;

impl Desired {
    /// The immutable fields of this child, given those in the `schema` of its kind.
    pub(in crate::operator::children) fn immutable_fields(&self, schema: &[ImmutableField]) -> Vec<ImmutableField> {
        let built_in = table::rows(type_of(self.body()).group(), type_of(self.body()).kind())
            .map(|row| ImmutableField { pointer: Pointer::new(row.pointer), basis: Basis::Table(row) });
        built_in.chain(schema.iter().chain(&self.named_fields).cloned()).collect()
    }

    /// The annotation that records the desired values of these fields.
    pub(in crate::operator::children) fn fields_record(&self, fields: &[ImmutableField]) -> String {
        let recorded = fields.iter().filter(|field| self.may_record(field));
        let hashes: Hashes = recorded.map(|field| (field.pointer.to_string(), self.hash_of(field))).collect();
        format!("1 {:016x} {}", content_hash(self.stated()).unwrap_or_default(), json!(hashes))
    }

    /// True if `live` has a record of each of these fields.
    pub(in crate::operator::children) fn is_recorded_in(&self, live: &Value, fields: &[ImmutableField]) -> bool {
        let mut recorded = fields.iter().filter(|field| self.may_record(field));
        hashes(live).is_some_and(|hashes| recorded.all(|field| hashes.contains_key(&field.pointer.to_string())))
    }

    /// `was_applied` is true if this process has applied exactly this child to `live`.
    pub(in crate::operator::children) fn history(
        &self,
        field: &ImmutableField,
        live: &Value,
        was_applied: bool,
    ) -> History {
        if was_applied {
            return History::Unchanged;
        }
        if !self.may_record(field) {
            return History::Unknown;
        }
        if content_hash(live) == content_hash(self.stated()) {
            return History::Unchanged;
        }
        match hashes(live).and_then(|mut hashes| hashes.remove(&field.pointer.to_string())) {
            Some(recorded) if recorded == self.hash_of(field) => History::Unchanged,
            Some(recorded) if leaves(&recorded).is_some() && !field.pointer.has_wildcard() => History::Changed,
            Some(_) | None => History::Unknown,
        }
    }

    /// True if our change of a field is a reason why a new object differs from `live`. `created` is null if the server refuses it.
    pub(in crate::operator::children) fn has_effective_change(
        &self,
        field: &ImmutableField,
        live: &Value,
        created: &Value,
    ) -> bool {
        let recorded = hashes(live).and_then(|hashes| leaves(hashes.get(&field.pointer.to_string())?));
        let new = if created.is_null() { self.initial() } else { created };
        let [stated, stored, new] = [self.stated(), live, new].map(|object| field.value(object));
        recorded.is_some_and(|recorded| recorded.has_effective_change(&stated, &stored, &new))
    }

    /// An annotation must not allow guesses at a Secret's values.
    fn may_record(&self, field: &ImmutableField) -> bool {
        !self.is_secret() || field.pointer.is(&["type"]) || field.pointer.is(&["immutable"])
    }

    /// Empty if the field is not stated.
    fn hash_of(&self, field: &ImmutableField) -> String {
        let value = field.value(self.stated());
        if value.is_null() {
            return String::new();
        }
        // With a wildcard, the positions of the values shift when an item is only added.
        match Leaves::of(&value).filter(|_| !field.pointer.has_wildcard()) {
            Some(leaves) => format!("{:016x} {leaves}", hash(&value)),
            None => format!("{:016x}", hash(&value)),
        }
    }
}

/// Reads the record of one field.
fn leaves(recorded: &str) -> Option<Leaves> {
    Leaves::parse(if recorded.is_empty() { recorded } else { recorded.split_once(' ')?.1 })
}

/// `None` if the record is missing, or if a release that does not write it has applied another object since.
fn hashes(live: &Value) -> Option<Hashes> {
    let record = metadata(live).annotation(FIELDS_ANNOTATION)?;
    let (applied, hashes) = record.strip_prefix("1 ")?.split_once(' ')?;
    let applied = u64::from_str_radix(applied, 16).ok()?;
    serde_json::from_str(hashes).ok().filter(|_| content_hash(live).is_none_or(|hash| hash == applied))
}
