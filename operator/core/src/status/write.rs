//! [`StatusWrite`]: the merge patch that sets one controller's conditions and status fields.
//!
//! The patch has the object's version as a precondition. It sends the server's own list of conditions, edited. An apply
//! would have to know whether the CRD's list is a map or atomic.

use super::DroppedFields;
use super::update::StatusUpdate;
use crate::json::{difference, members, merge};
use crate::view::metadata;
use alloc::string::String;
use informer_core::object::Resource;
use serde_json::{Map, Value, json};

/// One write of a [`StatusUpdate`].
pub struct StatusWrite {
    pub(super) update: StatusUpdate,
    now: String,
}

impl StatusWrite {
    /// Prepares the write of `update`. `now` is in RFC 3339 format.
    pub fn new(update: StatusUpdate, now: String) -> Self {
        StatusWrite { update, now }
    }

    /// True if `cached` shows that nothing has to be sent. It must not be older than this controller's last write.
    pub fn is_settled(&self, cached: &Value) -> bool {
        self.changes(cached).is_empty() && !self.update.conditions.may_hide_removal(cached)
    }

    /// The merge patch for the status subresource of `live`, which is from the server. `None` if nothing differs.
    pub fn patch(&self, live: &Value) -> Option<Value> {
        let changes = self.changes(live);
        let version = metadata(live).resource_version();
        (!changes.is_empty()).then(|| json!({"metadata": {"resourceVersion": version}, "status": changes}))
    }

    /// The stated fields that `stored` lacks, which is the object of `resource` after the patch.
    pub fn dropped_fields(&self, stored: &Value, resource: &Resource) -> DroppedFields {
        DroppedFields::find(&self.update.fields, &stored["status"], resource)
    }

    /// What has to change in the status of `object`, as a merge patch.
    pub(super) fn changes(&self, object: &Value) -> Map<String, Value> {
        let status = &object["status"];
        let mut changes = Map::new();
        if members(&self.update.fields).next().is_some() {
            let mut wanted = status.clone();
            merge(&mut wanted, &self.update.fields);
            changes = difference(status, &wanted);
        }
        if self.update.changes_generation(object) {
            changes.insert("observedGeneration".into(), self.update.generation.into());
        }
        if let Some(conditions) = self.update.conditions.apply(&status["conditions"], &self.now) {
            changes.insert("conditions".into(), conditions);
        }
        changes
    }
}
