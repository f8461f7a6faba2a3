//! [`Drift`]: whether a stored child still has the desired contents.
//!
//! Another marker is certain drift. With the same marker, `managedFields` show whether we still own what we apply,
//! which is the [`Coverage`]. Where they leave that open, the generation of the last [`Verified`] state decides. The
//! values of a Secret are compared too, and so are the [implied](super::implied) fields.

use super::coverage::{Coverage, coverage};
use super::desired::Desired;
use super::marker::ANNOTATION;
use super::parent::Parent;
use crate::json::members;
use crate::view::metadata;
use serde_json::Value;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Drift {
    None,
    /// The object suggests it, but a cache may only be hiding something.
    Likely,
    Certain,
}

/// A state of a child that is known to match a desired body.
#[derive(Clone, Copy, Debug)]
pub(super) struct Verified {
    /// The [`Desired::fingerprint`].
    pub(super) fingerprint: u64,
    /// The child's generation then.
    pub(super) generation: Option<i64>,
}

impl Desired {
    pub(super) fn drift(&self, parent: &Parent, live: &Value, verified: Option<Verified>) -> Drift {
        if metadata(live).annotation(ANNOTATION) != self.marker() {
            return Drift::Certain;
        }
        if self.is_create_only() {
            return Drift::None;
        }
        if self.has_outdated_implied(parent, live) {
            return Drift::Certain;
        }
        let verified = verified.filter(|then| then.fingerprint == self.fingerprint);
        let verified_generation = verified.and_then(|then| then.generation);
        let is_same_generation = verified_generation.is_some() && verified_generation == metadata(live).generation();
        let is_other_generation = verified_generation.is_some() && !is_same_generation;
        let drift = match coverage(self.body(), live, &parent.manager) {
            Coverage::Lost(_) => return Drift::Certain,
            Coverage::Doubtful if !is_same_generation => Drift::Likely,
            Coverage::Unverified if is_other_generation => Drift::Likely,
            Coverage::Doubtful | Coverage::Unverified | Coverage::Complete => Drift::None,
        };
        match self.changed_secret_key(live) {
            Some(key) if live["data"][key].is_string() => Drift::Certain,
            // The cache may omit the values.
            Some(_) => Drift::Likely,
            None => drift,
        }
    }

    /// The first key of a Secret whose value differs in `live`. The content hash leaves the values out, and a write to
    /// `stringData` changes them without taking ownership.
    pub(super) fn changed_secret_key<'a>(&'a self, live: &Value) -> Option<&'a str> {
        let mut values = members(&self.body()["data"]).filter(|_| self.is_secret());
        values.find(|(key, value)| live["data"][key] != **value).map(|(key, _)| key.as_str())
    }
}
