//! Finds the paths of the fields in which two states of an object differ.

use crate::children::{NOTE_PREFIX, OWN_ANNOTATIONS};
use crate::json::{members, remove, text};
use crate::view::type_of;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// The server changes these with any write, or gives a dry run placeholders for them.
const SERVER_METADATA: [&str; 5] = ["uid", "resourceVersion", "generation", "creationTimestamp", "managedFields"];

/// Like our own annotations, it only repeats the rest of the object.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The server derives these labels of a Job from its name and uid, so they differ in the dry run of a recreation.
const JOB_LABELS: [&str; 2] = ["controller-uid", "job-name"];
const JOB_LABEL_MAPS: [&str; 3] = ["/metadata/labels", "/spec/selector/matchLabels", "/spec/template/metadata/labels"];

/// Maps whose keys are listed even if the whole map is added or removed.
const OPEN_MAPS: [&str; 4] = ["labels", "annotations", "data", "status"];

/// The members that identify the items of a list, if every item has a different one.
const ITEM_KEYS: [&str; 2] = ["name", "type"];

/// The changed fields outside the status, as in `spec.containers[db].image`.
pub(super) fn content_fields(before: &Value, after: &Value) -> BTreeSet<String> {
    let mut fields = BTreeSet::new();
    compare("", &content(before), &content(after), &mut fields);
    fields
}

pub(super) fn status_fields(before: &Value, after: &Value) -> BTreeSet<String> {
    let mut fields = BTreeSet::new();
    compare("status", &before["status"], &after["status"], &mut fields);
    fields
}

fn content(object: &Value) -> Value {
    let mut object = object.clone();
    if type_of(&object).kind() == "Job" {
        remove_job_labels(&mut object);
    }
    for name in ["apiVersion", "kind", "status"] {
        remove(&mut object, name);
    }
    let Some(metadata) = object.get_mut("metadata") else { return object };
    for name in SERVER_METADATA {
        remove(metadata, name);
    }
    if let Some(annotations) = metadata.get_mut("annotations").and_then(Value::as_object_mut) {
        annotations.retain(|name, _| {
            !OWN_ANNOTATIONS.contains(&name.as_str()) && name != LAST_APPLIED && !name.starts_with(NOTE_PREFIX)
        });
    }
    object
}

fn remove_job_labels(job: &mut Value) {
    for pointer in JOB_LABEL_MAPS {
        if let Some(labels) = job.pointer_mut(pointer).and_then(Value::as_object_mut) {
            labels.retain(|name, _| !JOB_LABELS.contains(&name.trim_start_matches("batch.kubernetes.io/")));
        }
    }
}

fn compare(path: &str, before: &Value, after: &Value, fields: &mut BTreeSet<String>) {
    if before == after {
        return;
    }
    let is_open = path.rsplit('.').next().is_some_and(|name| OPEN_MAPS.contains(&name));
    let is_map = |value: &Value| value.is_object() || (is_open && value.is_null());
    if is_map(before) && is_map(after) {
        let names: BTreeSet<_> = members(before).chain(members(after)).map(|(name, _)| name).collect();
        for name in names {
            compare(&member_path(path, name), &before[name], &after[name], fields);
        }
    } else if let Some((before, after)) = ITEM_KEYS.iter().find_map(|key| keyed(before, key).zip(keyed(after, key))) {
        compare_items(path, &before, &after, fields);
    } else {
        fields.insert(path.into());
    }
}

fn compare_items(path: &str, before: &KeyedList<'_>, after: &KeyedList<'_>, fields: &mut BTreeSet<String>) {
    let names: BTreeSet<_> = before.order.iter().chain(&after.order).collect();
    if names.is_empty() || !before.shared_with(after).eq(after.shared_with(before)) {
        fields.insert(path.into());
    }
    for name in names {
        compare(&format!("{path}[{name}]"), before.get(name), after.get(name), fields);
    }
}

fn member_path(path: &str, name: &str) -> String {
    let is_plain = !name.is_empty() && name.chars().all(|letter| letter.is_alphanumeric() || "-_".contains(letter));
    match (is_plain, path) {
        (true, "") => name.into(),
        (true, _) => format!("{path}.{name}"),
        (false, _) => format!("{path}[{}]", Value::from(name)),
    }
}

/// The items of a list by their key, and the order of the keys.
struct KeyedList<'a> {
    order: Vec<&'a str>,
    items: BTreeMap<&'a str, &'a Value>,
}

impl KeyedList<'_> {
    fn get(&self, name: &str) -> &Value {
        self.items.get(name).copied().unwrap_or(&Value::Null)
    }

    fn shared_with(&self, other: &Self) -> impl Iterator<Item = &str> {
        self.order.iter().copied().filter(|name| other.items.contains_key(name))
    }
}

/// Indexes a list by the member `key`. Returns `None` unless that identifies each item. A missing list counts as empty.
fn keyed<'a>(list: &'a Value, key: &str) -> Option<KeyedList<'a>> {
    let list = if list.is_null() { &[][..] } else { list.as_array()? };
    let order: Vec<_> = list.iter().map(|item| text(&item[key])).collect();
    let items: BTreeMap<_, _> = order.iter().copied().zip(list).collect();
    (items.len() == list.len() && !items.contains_key("")).then_some(KeyedList { order, items })
}
