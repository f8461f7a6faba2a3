//! [`ImmutableField`]: a field that is known to be immutable, so that only a new object can have another value there.
//!
//! The knowledge comes from a [table](table) of built-in kinds, from a rule in a CRD's [schema](schema), or from the user. It is
//! never inferred from an error.

mod history;
mod pointer;
mod schema;
pub(super) mod table;
mod value_hashes;

pub(super) use history::History;
pub(super) use pointer::Pointer;
pub use schema::immutable_fields_in_schema;

use super::refusal::{Cause, member_names};
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;
use table::Row;

/// A field that cannot be updated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImmutableField {
    pub(super) pointer: Pointer,
    basis: Basis,
}

/// How it is known that a field is immutable.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Basis {
    Table(&'static Row),
    /// A CEL rule requires the field to equal its `oldSelf`.
    Rule {
        /// Where the server reports the rule's failure, as in `spec.volumes[*]`.
        place: String,
        /// What it reports; `None` if the rule computes its message.
        message: Option<String>,
        /// For a field that can be set once, the values that mean that it is not set yet.
        unset: Vec<Value>,
    },
    /// [`Child::immutable`](super::Child::immutable) names the field.
    Named,
}

impl ImmutableField {
    pub(super) fn named(pointer: Pointer) -> Self {
        ImmutableField { pointer, basis: Basis::Named }
    }

    pub(super) fn is_named(&self) -> bool {
        self.basis == Basis::Named
    }

    /// The value in `object`, without the parts that can be updated. Null if there is none.
    pub(super) fn value(&self, object: &Value) -> Value {
        let mut value = self.pointer.select(object);
        for part in self.mutable_parts() {
            part.remove_from(&mut value);
        }
        value
    }

    /// True if `path` is this field or an immutable part of it. A list item is given by its name.
    pub(super) fn contains(&self, path: &[&str]) -> bool {
        let is_mutable = |rest: &[&str]| self.mutable_parts().any(|part| part.strip_from(rest).is_some());
        self.pointer.strip_from(path).is_some_and(|rest| !is_mutable(rest))
    }

    /// False if the field can be updated in the present state of `live`.
    pub(super) fn applies_to(&self, live: &Value) -> bool {
        match &self.basis {
            Basis::Table(row) => row.condition.holds_for(live),
            Basis::Rule { unset, .. } => !unset.contains(&self.value(live)),
            Basis::Named => true,
        }
    }

    /// True if `cause` is what a change of this field is refused with.
    pub(super) fn explains(&self, cause: &Cause) -> bool {
        let members = cause.members();
        match &self.basis {
            Basis::Table(row) => {
                self.pointer.is(&members) || row.other_causes.iter().any(|field| member_names(field) == members)
            }
            Basis::Rule { place, message, .. } => {
                member_names(place) == members && message.as_ref().is_none_or(|message| cause.ends_with(message))
            }
            Basis::Named => self.pointer.strip_from(&members).is_some(),
        }
    }

    fn mutable_parts(&self) -> impl Iterator<Item = Pointer> {
        let parts = if let Basis::Table(row) = self.basis { row.mutable_parts } else { &[] };
        parts.iter().map(|part| Pointer::new(part))
    }
}
