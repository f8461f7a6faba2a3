//! Compares the entries of `metadata.managedFields` before and after an update, to find who has written.
//!
//! The owner of a field is not always its writer. Helm applies a Secret's `stringData`, the server copies that to
//! `data`, and the manager that patched `data` still owns it. Only the time of Helm's entry shows the write.
//!
//! An unchanged entry does not rule out a write: times have whole seconds, and an entry for `scale` may have none.
//!
//! An entry counts as changed if it is new, has another time, or has gained a field. Losing a field does not count,
//! because anyone's write can take a field away.
//!
//! A write to `scale` does not own `replicas` if it has set them to 0, which a `Scale` omits, or if nobody owned them.

use serde_json::Value;

/// The fields that identify an entry. One manager can have several entries.
const IDENTITY: [&str; 4] = ["manager", "operation", "subresource", "apiVersion"];

/// The entries of an object on both sides of an update.
pub(super) struct Entries<'a> {
    current: &'a [Value],
    /// The managers with an entry that is new, has another time, or has gained a field. A lost field does not count,
    /// because anyone's write can take it away.
    pub(super) changed: Vec<&'a str>,
}

impl<'a> Entries<'a> {
    pub(super) fn compare(before: &Value, after: &'a Value) -> Self {
        let current = entries_of(after);
        let mut changed = Vec::new();
        for new in current {
            let old = entries_of(before).iter().find(|old| IDENTITY.iter().all(|field| old[field] == new[field]));
            if old.is_none_or(|old| old["time"] != new["time"] || has_gained(&old["fieldsV1"], &new["fieldsV1"])) {
                changed.extend(new["manager"].as_str());
            }
        }
        changed.sort_unstable();
        changed.dedup();
        Entries { current, changed }
    }

    /// False if the entries point to another writer than `manager`.
    pub(super) fn may_have_written(&self, manager: &str) -> bool {
        let mut own = self.current.iter().filter(|entry| entry["manager"] == manager);
        if !self.changed.is_empty() {
            // A repeated scale leaves no trace, and after a relist the same update has the controller's write too.
            let hides_writes = |entry: &Value| entry["subresource"] == "scale" && entry["time"].is_null();
            return self.changed.contains(&manager) || own.any(hides_writes);
        }
        // Someone has written twice in one second, so the writer's time is the latest. Times in UTC sort as text.
        let latest = self.current.iter().filter_map(|entry| entry["time"].as_str()).max();
        own.any(|entry| entry["time"].is_null() || entry["time"].as_str() == latest)
    }
}

pub(super) fn entries_of(object: &Value) -> &[Value] {
    object["metadata"]["managedFields"].as_array().map_or(&[], Vec::as_slice)
}

/// True if the set `new` has a field that `old` lacks. Both are in the format `FieldsV1`.
fn has_gained(old: &Value, new: &Value) -> bool {
    new.as_object().into_iter().flatten().any(|(name, new)| old.get(name).is_none_or(|old| has_gained(old, new)))
}
