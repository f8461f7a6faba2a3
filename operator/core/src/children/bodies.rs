//! [`Bodies`]: what is sent to create a child and to update it, and the hashes that identify both.
//!
//! | | Released values | Values of a Secret | Contents of a create-only child |
//! |---|---|---|---|
//! | The body of a create | yes | yes | yes |
//! | The body of an update | no | yes | never sent |
//! | The content hash, which the marker stores | no | only their keys | no |
//! | The fingerprint, which stays in memory | no | yes | no |

use super::coverage::is_built_in;
use super::marker::{ANNOTATION, CREATE_ONLY_HASH, Marker, content_hash};
use super::parent::Parent;
use super::policy::{Lifetime, Policy};
use super::release::Released;
use crate::json::{hash, members, remove};
use crate::view::type_of;
use alloc::string::{String, ToString};
use serde_json::Value;

/// The bodies of one child. Each has the marker.
#[derive(Clone)]
pub(super) struct Bodies {
    pub(super) update: Value,
    /// `None` if it is the same as `update`.
    create: Option<Value>,
}

impl Bodies {
    /// Returns the bodies of `object` and their fingerprint, or why one of the `released` fields cannot be removed. In
    /// that case the bodies have no marker.
    pub(super) fn new(
        object: Value,
        policy: Policy,
        released: &[Released],
        parent: &Parent,
    ) -> (Self, Result<u64, String>) {
        let has_initial_values = policy.releases_fields || is_aggregated(&object);
        let create = has_initial_values.then(|| object.clone());
        let mut bodies = Bodies { update: object, create };
        let removal = released.iter().try_for_each(|field| field.remove_from(&mut bodies.update));
        let fingerprint = removal.map(|()| bodies.add_marker(policy, parent));
        (bodies, fingerprint)
    }

    pub(super) fn create(&self) -> &Value {
        self.create.as_ref().unwrap_or(&self.update)
    }

    pub(super) fn hash(&self) -> u64 {
        content_hash(&self.update).unwrap_or(0)
    }

    /// Returns the fingerprint.
    fn add_marker(&mut self, policy: Policy, parent: &Parent) -> u64 {
        // The marker is metadata, so its hash must not allow guesses at a Secret's values.
        let secret_values = if is_secret(&self.update) { take_secret_values(&mut self.update) } else { Value::Null };
        let marker = Marker {
            parent_uid: &parent.reference.uid,
            hash: if policy.is_create_only() { CREATE_ONLY_HASH } else { hash(&self.update) },
            keep: policy.lifetime != Lifetime::Pruned,
            manager: &parent.manager,
            origin: policy.is_distant.then(|| parent.origin()),
        };
        let marker = Value::from(marker.to_string());

        // The fingerprint adds what the marker does not show. Without a hash, that includes the owner reference.
        let unmarked = if policy.is_create_only() {
            u64::from(policy.lifetime == Lifetime::OutlivesParent)
        } else {
            hash(&secret_values)
        };

        if !secret_values.is_null() {
            self.update["data"] = secret_values;
        }
        for body in self.create.iter_mut().chain([&mut self.update]) {
            body["metadata"]["annotations"][ANNOTATION] = marker.clone();
        }
        hash(&marker) ^ unmarked
    }
}

pub(super) fn is_secret(body: &Value) -> bool {
    type_of(body).is("v1", "Secret")
}

/// True for a ClusterRole whose rules the control plane writes.
pub(super) fn is_aggregated(body: &Value) -> bool {
    type_of(body).kind() == "ClusterRole" && is_built_in(body) && body["aggregationRule"].is_object()
}

/// Returns `data`, and leaves only its keys.
fn take_secret_values(secret: &mut Value) -> Value {
    let values = remove(secret, "data").unwrap_or_default();
    for (name, _) in members(&values) {
        secret["data"][name] = "".into();
    }
    values
}
