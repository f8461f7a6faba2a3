//! [`Rival`]: finds out from `managedFields` which other client has changed a child or a status, and where.

use super::coverage::{Coverage, coverage};
use super::desired::Desired;
use super::marker::{ANNOTATION, LEASE_ANNOTATION, Marker};
use super::parent::Parent;
use crate::fieldset::{FieldSet, describe, field_element};
use crate::view::{FieldsEntry, metadata};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use serde_json::Value;

/// Another client's change that a write corrects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rival {
    pub(super) client: Client,
    /// What it does, as in `changes spec.replicas`.
    action: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Client {
    /// `managedFields` does not show it.
    Unknown,
    FieldManager(String),
    /// Another installation of this operator, which has the same field manager. Holds its Lease, if the child names it.
    Installation(Option<String>),
}

impl fmt::Display for Rival {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Rival { client, action } = self;
        match client {
            Client::Unknown => write!(f, "another client {action}"),
            Client::FieldManager(manager) => write!(f, "the field manager {manager:?} {action}"),
            Client::Installation(None) => write!(f, "another installation of this operator {action}"),
            Client::Installation(Some(lease)) => write!(f, "another installation, with the Lease {lease:?}, {action}"),
        }
    }
}

impl Desired {
    /// True if our field manager has applied other contents for this parent, as another installation does. A marker with
    /// another hash does not show that alone, because `kubectl rollout undo` brings one back. So we must also own it.
    pub(super) fn is_overwritten(&self, parent: &Parent, live: &Value) -> bool {
        let owns_marker = |entry: FieldsEntry<'_>| {
            FieldSet(entry.metadata_fields()).field("annotations").field(ANNOTATION).owns_any()
        };
        Marker::of(live).is_some_and(|marker| parent.wrote(&marker) && marker.hash != self.hash())
            && metadata(live).managed_fields().any(|entry| entry.is_apply_of(&parent.manager) && owns_marker(entry))
    }

    /// Describes how `live`, which is null if it was deleted, has come to differ from this unchanged child.
    pub fn rival(&self, parent: &Parent, live: &Value) -> Rival {
        if live.is_null() {
            return Rival { client: Client::Unknown, action: "deletes it".into() };
        }
        if self.is_overwritten(parent, live) {
            let lease = metadata(live).annotation(LEASE_ANNOTATION).and_then(|record| record.strip_prefix("1 "));
            return Rival { client: Client::Installation(lease.map(String::from)), action: "changes it".into() };
        }
        let path = self.changed_path(parent, live).unwrap_or_default();
        let entries = metadata(live).managed_fields();
        Rival::at(&path, entries.filter(|entry| !entry.is_apply_of(&parent.manager) && !entry.is_for_status()))
    }

    /// The path elements of a field that another client has changed, if that is known.
    fn changed_path(&self, parent: &Parent, live: &Value) -> Option<Vec<String>> {
        if self.is_create_only() {
            return None;
        }
        if let Coverage::Lost(path) = coverage(self.body(), live, &parent.manager) {
            return Some(path);
        }
        self.changed_secret_key(live).map(|key| [field_element("data"), field_element(key)].into())
    }
}

impl Rival {
    /// Finds who has changed the field at the path elements `path`: the latest of the entries `others` that owns it.
    pub(crate) fn at<'a>(path: &[String], others: impl Iterator<Item = FieldsEntry<'a>>) -> Rival {
        let owns_field = |entry: &FieldsEntry<'_>| FieldSet(entry.fields()).covers(path);
        // A client that removes a field leaves no entry for it.
        let writer = others.filter(owns_field).max_by_key(|entry| entry.time().text().unwrap_or_default());
        let field = if path.is_empty() { "it".into() } else { describe(path) };
        match writer {
            Some(entry) => Rival {
                client: Client::FieldManager(entry.manager().unwrap_or_default().into()),
                action: format!("changes {field}"),
            },
            None => Rival { client: Client::Unknown, action: format!("changes or removes {field}") },
        }
    }

    /// The client that adds `fields`: the latest of their `owners`.
    pub(super) fn adding<'a>(fields: &str, owners: impl Iterator<Item = FieldsEntry<'a>>) -> Rival {
        match owners.max_by_key(|entry| entry.time().text().unwrap_or_default()) {
            Some(entry) => Rival {
                client: Client::FieldManager(entry.manager().unwrap_or_default().into()),
                action: format!("adds {fields}"),
            },
            None => {
                Rival { client: Client::Unknown, action: format!("or an admission webhook or policy adds {fields}") }
            }
        }
    }

    /// True if `managedFields` show the other client.
    pub(crate) fn is_named(&self) -> bool {
        self.client != Client::Unknown
    }
}
