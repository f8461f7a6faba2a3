//! Writes a [`Plan`] as JSON.

use super::{Action, Change, ObjectName, ParentChanges, Plan};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use informer_core::Escaped;
use serde_json::{Value, json};

/// The version of the JSON format. Raise it when a member is removed or changes its meaning.
const JSON_VERSION: u32 = 1;

impl Plan {
    /// The plan as one line of JSON.
    ///
    /// Its member `version` is 1. Later releases may add members without changing that.
    ///
    /// # Members
    ///
    /// - `version`: 1.
    /// - `complete`: false if any entry has a reason in `incomplete`.
    /// - `summary`: the counts `parents`, `create`, `change`, `recreate`, `delete`, `restart` and `stop`.
    /// - `summary.restart`: the number of workloads that restart, without the deleted workloads.
    /// - `summary.stop`: the number of workloads that stop.
    /// - `entries[].parent`: `group`, `kind`, `namespace` and `name`; null for what belongs to no parent.
    /// - `entries[].held`: true if the annotation `informer-rollout=hold` keeps the parent at its old revision.
    /// - `entries[].paused`: true if the parent's reconciler is paused.
    /// - `entries[].cleanupDeferred`: true if `Controller::only` rejects the parent, and its outside resources stay until
    ///   it is deleted.
    /// - `entries[].changes[].object`: the changed object, in the form of `parent`.
    /// - `entries[].changes[].action`: `create`, `change`, `recreate` or `delete`.
    /// - `entries[].changes[].fields`: the fields that change.
    /// - `entries[].changes[].restart`: null, `now`, `onDelete`, `paused` or `partitioned`.
    /// - `entries[].changes[].stop`: true if the change deletes a workload and stops its Pods. `restart` is then null,
    ///   so check both.
    /// - `entries[].changes[].images[]`: `container`, `old` and `new`; null for an image that does not exist.
    /// - `entries[].changes[].replicas`: `old` and `new`, of which one can be null; null if the count does not change.
    /// - `entries[].changes[].warnings[]`: the warnings of the API server and the library, as text for people. Field
    ///   values are removed from the server's warnings, because they may be secret.
    /// - `entries[].statuses[]`: `object` and `fields`.
    /// - `entries[].incomplete[]`: the reasons, as text for people.
    pub fn to_json(&self) -> String {
        let mut summary =
            json!({"parents": self.parents, "restart": self.count_restarted(), "stop": self.count_stopped()});
        for action in Action::ALL {
            summary[action.as_str()] = self.count(action).into();
        }
        let entries: Vec<_> = self.entries.iter().map(|(parent, entry)| entry_json(parent.as_ref(), entry)).collect();
        let plan =
            json!({"version": JSON_VERSION, "complete": self.is_complete(), "summary": summary, "entries": entries});
        // JSON allows some of the characters that a terminal interprets.
        let mut text = String::new();
        for character in plan.to_string().chars() {
            if Escaped::applies_to(character) {
                text += &format!("\\u{:04x}", u32::from(character));
            } else {
                text.push(character);
            }
        }
        text
    }
}

fn entry_json(parent: Option<&ObjectName>, entry: &ParentChanges) -> Value {
    let changes = entry.changes.iter().map(|(object, change)| change_json(object, change));
    let statuses = entry.statuses.iter().map(|(object, fields)| json!({"object": name_json(object), "fields": fields}));
    json!({
        "parent": parent.map(name_json),
        "held": entry.is_held,
        "paused": entry.is_paused,
        "cleanupDeferred": entry.is_cleanup_deferred,
        "changes": Value::from_iter(changes),
        "statuses": Value::from_iter(statuses),
        "incomplete": entry.incomplete,
    })
}

fn change_json(object: &ObjectName, change: &Change) -> Value {
    let images = change.values.images.iter();
    let images = images.map(|(container, image)| json!({"container": container, "old": image.old, "new": image.new}));
    json!({
        "object": name_json(object),
        "action": change.action.as_str(),
        "fields": change.fields,
        "restart": change.restart.map(|restart| restart.as_str()),
        "stop": change.stops_pods,
        "images": Value::from_iter(images),
        "replicas": change.values.replicas.as_ref().map(|replicas| json!({"old": replicas.old, "new": replicas.new})),
        "warnings": change.warnings,
    })
}

fn name_json(object: &ObjectName) -> Value {
    json!({"group": object.group, "kind": object.kind, "namespace": object.key.namespace(), "name": object.key.name()})
}
