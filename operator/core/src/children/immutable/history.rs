//! [`History`]: whether our own value of an immutable field has changed since it was last applied.
//!
//! The content hash covers the whole child, so the annotation `informer-child-fields` has a hash of each immutable
//! field. It is a stored format.
//!
//! ```text
//! 1 CONTENT_HASH {"/spec/completions": "", "/spec/template": "FIELD_HASH VALUE_HASHES"}
//!                 not stated                the value hashes are left out for a huge field, or a pointer with `*`
//! ```
//!
//! - `1`: The format. An unknown one counts as no record.
//! - The hash in `informer-child`: A rollback can have left this annotation behind. It counts as no record if the two
//!   hashes differ.
//! - JSON: The hash, computed as in `INTERNALS.md`, of each immutable field as it was applied, without its parts that
//!   can be updated. Empty if it was not stated. A Secret's values are left out.
//!
//! After a field's hash and a space come 12 digits for each value inside the field: the first 6 of the hash of its
//! path, such as `/spec/containers/db/image`, and of the hash of the value. Items are in the path by `name` if all have
//! different ones, and the list of names is then a value too; otherwise by index. These digits show which values have
//! changed. They are left out above 1,000 values, and for a pointer with `*`.

use super::value_hashes::ValueHashes;
use super::{Basis, ImmutableField, Pointer, table};
use crate::children::desired::Desired;
use crate::children::marker::{FIELDS_ANNOTATION, content_hash};
use crate::json::hash;
use crate::view::{metadata, type_of};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use serde_json::{Value, json};

/// How the desired value of a field compares with the one that was last applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::children) enum History {
    Unchanged,
    Changed,
    /// The annotation does not show it.
    Unknown,
}

/// The hashes in the annotation, by pointer.
type Hashes = BTreeMap<String, String>;

impl Desired {
    /// The immutable fields of this child, given those in the `schema` of its kind.
    pub(in crate::children) fn immutable_fields(&self, schema: &[ImmutableField]) -> Vec<ImmutableField> {
        let built_in = table::rows(type_of(self.body()).group(), type_of(self.body()).kind())
            .map(|row| ImmutableField { pointer: Pointer::new(row.pointer), basis: Basis::Table(row) });
        built_in.chain(schema.iter().chain(&self.named_fields).cloned()).collect()
    }

    /// The annotation that records the desired values of these fields.
    pub(in crate::children) fn fields_record(&self, fields: &[ImmutableField]) -> String {
        let recorded = fields.iter().filter(|field| self.may_record(field));
        let hashes: Hashes = recorded.map(|field| (field.pointer.to_string(), self.hash_of(field))).collect();
        format!("1 {:016x} {}", content_hash(self.stated()).unwrap_or_default(), json!(hashes))
    }

    /// True if `live` has a record of each of these fields.
    pub(in crate::children) fn is_recorded_in(&self, live: &Value, fields: &[ImmutableField]) -> bool {
        let mut recorded = fields.iter().filter(|field| self.may_record(field));
        field_hashes(live).is_some_and(|hashes| recorded.all(|field| hashes.contains_key(&field.pointer.to_string())))
    }

    /// Compares our value of `field` with the one that was last applied to `live`. `was_applied` is true if this
    /// process has applied exactly this child to it.
    pub(in crate::children) fn history(&self, field: &ImmutableField, live: &Value, was_applied: bool) -> History {
        if was_applied {
            return History::Unchanged;
        }
        if !self.may_record(field) {
            return History::Unknown;
        }
        if content_hash(live) == content_hash(self.stated()) {
            return History::Unchanged;
        }
        match field_hashes(live).and_then(|mut hashes| hashes.remove(&field.pointer.to_string())) {
            Some(recorded) if recorded == self.hash_of(field) => History::Unchanged,
            // Without value hashes, nothing could show whether the change has an effect.
            Some(recorded) if value_hashes(&recorded).is_some() && !field.pointer.has_wildcard() => History::Changed,
            Some(_) | None => History::Unknown,
        }
    }

    /// True if our change of a field is a reason why a new object differs from `live`. `created` is what the server
    /// makes of the new object, unless it refuses that.
    pub(in crate::children) fn has_effective_change(
        &self,
        field: &ImmutableField,
        live: &Value,
        created: Option<&Value>,
    ) -> bool {
        let recorded = field_hashes(live).and_then(|hashes| value_hashes(hashes.get(&field.pointer.to_string())?));
        let new = created.unwrap_or(self.initial());
        let [stated, stored, new] = [self.stated(), live, new].map(|object| field.value(object));
        recorded.is_some_and(|recorded| recorded.has_effective_change(&stated, &stored, &new))
    }

    /// An annotation must not allow guesses at a Secret's values.
    fn may_record(&self, field: &ImmutableField) -> bool {
        !self.is_secret() || field.pointer.is(&["type"]) || field.pointer.is(&["immutable"])
    }

    /// The field's entry in the annotation. Empty if the field is not stated.
    fn hash_of(&self, field: &ImmutableField) -> String {
        let value = field.value(self.stated());
        if value.is_null() {
            return String::new();
        }
        // With a wildcard, the positions of the values shift when an item is only added.
        match ValueHashes::of(&value).filter(|_| !field.pointer.has_wildcard()) {
            Some(values) => format!("{:016x} {values}", hash(&value)),
            None => format!("{:016x}", hash(&value)),
        }
    }
}

/// Reads the value hashes in one field's entry. A field that was not stated has an empty set of them.
fn value_hashes(recorded: &str) -> Option<ValueHashes> {
    ValueHashes::parse(if recorded.is_empty() { recorded } else { recorded.split_once(' ')?.1 })
}

/// Reads the annotation. `None` if it is missing, or if a version of the library that does not write it has applied
/// other contents since.
fn field_hashes(live: &Value) -> Option<Hashes> {
    let record = metadata(live).annotation(FIELDS_ANNOTATION)?;
    let (applied, hashes) = record.strip_prefix("1 ")?.split_once(' ')?;
    let applied = u64::from_str_radix(applied, 16).ok()?;
    serde_json::from_str(hashes).ok().filter(|_| content_hash(live).is_none_or(|hash| hash == applied))
}
