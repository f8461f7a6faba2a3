//! Carries the values of released fields over to a child that is created again.
//!
//! Otherwise a deletion would scale a StatefulSet to one replica, and its retention policy could delete the other claims.

use super::desired::Desired;
use super::note::Note;
use super::parent::Parent;
use super::relation::Relation;
use crate::operator::json::items;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use serde_json::{Value, json};

/// The stored values of released fields, as the JSON of a list of partial objects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Carried(pub(super) String);

impl Desired {
    /// The values of `live` that a new object would not get. `None` if there are none, or `live` is not this parent's child.
    pub fn carried(&self, parent: &Parent, live: &Value) -> Option<Carried> {
        let is_default = |stored: &Value| {
            *stored == json!({"spec": {"replicas": 1}}) && self.initial()["spec"]["replicas"].is_null()
        };
        let fields = self.released.iter().filter(|field| field.is_carried);
        let stored = fields.filter_map(|field| {
            field.extract(live).filter(|stored| Some(stored) != field.extract(self.initial()).as_ref())
        });
        let values: Vec<_> = stored.filter(|stored| !is_default(stored)).collect();
        let is_ours = || matches!(Relation::of(live, parent, false), Relation::Marked | Relation::Unmarked);
        (!values.is_empty() && is_ours()).then(|| Carried(Value::from(values).to_string()))
    }

    /// Creates the child with these values, in the fields that are still released.
    pub fn start_with(&mut self, carried: &Carried) {
        let values: Value = serde_json::from_str(&carried.0).unwrap_or_default();
        let mut initial = self.initial().clone();
        for stored in items(&values) {
            for field in self.released.iter().filter(|field| field.is_carried) {
                field.copy(&mut initial, stored);
            }
        }
        self.initial = Some(initial);
    }

    /// The note that keeps the values over a restart during a recreation. A Secret's values are not written to its parent.
    pub fn carrying_note(&self, carried: &Carried) -> Option<Note> {
        (self.recreation().is_some() && !self.is_secret()).then(|| Note::Released(carried.clone()))
    }
}
