//! Carries the values of released fields over to a child that is created again.
//!
//! Otherwise a deletion would scale a StatefulSet to one replica, and its retention policy could delete claims.

use super::coverage::is_built_in;
use super::desired::Desired;
use super::note::{Carried, Note};
use crate::json::items;
use alloc::string::ToString;
use alloc::vec::Vec;
use serde_json::{Value, json};

impl Desired {
    /// The values of `live` that a new object would not get, if there are any. For a StatefulSet that an
    /// autoscaler has scaled to five, they are `[{"spec":{"replicas":5}}]`.
    pub(super) fn carried(&self, live: &Value) -> Option<Carried> {
        // A built-in kind gets one replica by default. A CRD can have any default.
        let starts_with_one_replica = is_built_in(self.initial()) && self.initial()["spec"]["replicas"].is_null();
        let mut values = Vec::new();
        for field in self.released_in(live).filter(|field| field.is_carried) {
            let Some(stored) = field.extract(live) else { continue };
            let is_stated = field.extract(self.initial()).as_ref() == Some(&stored);
            let is_default = || starts_with_one_replica && stored == json!({"spec": {"replicas": 1}});
            if !is_stated && !is_default() {
                values.push(stored);
            }
        }
        (!values.is_empty()).then(|| Carried(Value::from(values).to_string()))
    }

    /// The object as it is created, with the `carried` values in the fields that are still released.
    pub(super) fn new_object(&self, carried: Option<&Carried>) -> Value {
        let mut object = self.initial().clone();
        let values: Value = carried.and_then(|carried| serde_json::from_str(&carried.0).ok()).unwrap_or_default();
        for stored in items(&values) {
            for field in self.released.iter().filter(|field| field.is_carried) {
                field.copy(&mut object, stored);
            }
        }
        object
    }

    /// The note that keeps the values over a restart during a recreation. A Secret's values are never noted.
    pub(super) fn carrying_note(&self, carried: &Carried) -> Option<Note> {
        (self.recreation().is_some() && !self.is_secret()).then(|| Note::Released(carried.clone()))
    }
}
