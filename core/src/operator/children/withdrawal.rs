//! The patches that end a field manager's part in a shared object, if the server refuses the apply for that.

use super::fieldset::{ListKeys, select, subtract, unstated};
use super::refusal::Refusal;
use super::step::{guarded, guarded_operations};
use crate::operator::json::{is_empty, is_leaf, items, managed_fields, members, pointer_segment, text};
use crate::operator::view::{FieldsEntry, metadata};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use serde_json::{Value, json};

/// True if `refusal` is about a field of `manager`, or one that contains it. Any other only depends on those, as a mount does on
/// its volume, and may still change.
pub(crate) fn refuses_own_field(live: &Value, manager: &str, refusal: &Refusal) -> bool {
    let owned = metadata(live).fields_owned_by(|entry| entry.is_apply_of(manager));
    refusal.causes().iter().any(|cause| has_path(&owned, &cause.members()))
}

/// True if `refusal` may be about a field that `body` states.
pub(crate) fn refuses_stated_field(body: &Value, refusal: &Refusal) -> bool {
    refusal.causes().iter().any(|cause| {
        let stated = cause.members().into_iter().fold(body, |it, name| if it.is_array() { it } else { &it[name] });
        !stated.is_null()
    })
}

/// `names` leave out the items of lists.
fn has_path(set: &Value, names: &[&str]) -> bool {
    let Some((name, rest)) = names.split_first() else { return true };
    is_leaf(set)
        || members(set).any(|(step, below)| match step.strip_prefix("f:") {
            Some(member) => member == *name && has_path(below, rest),
            None => step != "." && has_path(below, names),
        })
}

/// The merge patch by which `manager` gives up the fields that `refusal` names, or else all, and leaves their values.
pub(crate) fn abandonment(live: &Value, manager: &str, refusal: Option<&Refusal>) -> Value {
    let mut entries = managed_fields(live).to_vec();
    entries.retain_mut(|entry| {
        if !FieldsEntry(entry).is_apply_of(manager) {
            return true;
        }
        let owned = entry["fieldsV1"].clone();
        for cause in refusal.map(Refusal::causes).unwrap_or_default() {
            let path = Vec::from_iter(cause.members().iter().map(|name| format!("f:{name}")));
            let mut enclosing = (1..=path.len()).rev().map(|length| select(&owned, &path[..length]));
            subtract(&mut entry["fieldsV1"], &enclosing.find(|part| !part.is_null()).unwrap_or_default());
        }
        entry["fieldsV1"] != owned && !is_leaf(&entry["fieldsV1"])
    });
    // The server ignores an empty list.
    if entries.is_empty() {
        entries.push(json!({}));
    }
    guarded(json!({"metadata": {"managedFields": entries}}), live)
}

/// The JSON Patch that empties each map or list which stays, but loses all of its contents when `manager` applies `body`.
///
/// In that apply, Kubernetes 1.34 turns it into null, which the schema of a custom resource refuses.
pub(crate) fn emptying(live: &Value, manager: &str, body: &Value) -> Option<Value> {
    let ours = metadata(live).fields_owned_by(|entry| entry.is_apply_of(manager));
    let others = metadata(live).fields_owned_by(|entry| !entry.is_apply_of(manager));
    let root = Node { live, stated: body, dropped: &unstated(&ours, body), others: &others };
    let mut operations = Vec::new();
    root.add_operations("", &mut operations);
    guarded_operations(operations, live)
}

/// True if `refusal` is only about the nulls that `patch`, from [`emptying`], avoids.
pub(crate) fn refuses_only_nulls(patch: &Value, refusal: &Refusal) -> bool {
    let pointers =
        Vec::from_iter(items(patch).iter().map(|it| text(&it["path"]).replace("~1", "/").replace("~0", "~")));
    let is_emptied = |field: &str| pointers.iter().any(|pointer| names_in(field).starts_with(&names_in(pointer)));
    // Beside a wrong type, a cause without a field says that the CRD's rules were not checked.
    let causes = Vec::from_iter(refusal.causes().iter().filter(|cause| !cause.members().is_empty()));
    !causes.is_empty() && causes.iter().all(|cause| cause.is_wrong_type() && is_emptied(&cause.field))
}

/// The names in a field path or a JSON pointer. It leaves out indexes, because an apply may remove earlier items.
fn names_in(path: &str) -> Vec<&str> {
    path.split(['/', '.', '[', ']']).filter(|name| !name.bytes().all(|byte| byte.is_ascii_digit())).collect()
}

/// One place in the stored object, in the applied body, and in two field sets.
struct Node<'a> {
    live: &'a Value,
    stated: &'a Value,
    /// What the apply gives up.
    dropped: &'a Value,
    /// What other managers own.
    others: &'a Value,
}

impl<'a> Node<'a> {
    fn add_operations(&self, pointer: &str, operations: &mut Vec<Value>) {
        if self.dropped.is_null() || self.is_removed() {
            return;
        }
        let contents = self.contents();
        if !contents.is_empty() && is_empty(self.stated) && contents.iter().all(|(_, node)| node.is_removed()) {
            let empty = if self.live.is_array() { json!([]) } else { json!({}) };
            operations.push(json!({"op": "replace", "path": pointer, "value": empty}));
        }
        for (segment, node) in contents {
            node.add_operations(&format!("{pointer}/{segment}"), operations);
        }
    }

    fn is_removed(&self) -> bool {
        let is_unowned = !self.dropped.is_null() && self.others.is_null() && self.stated.is_null();
        let is_dropped_whole = is_leaf(self.dropped) || !self.dropped["."].is_null();
        is_unowned && (is_dropped_whole || self.contents().iter().all(|(_, node)| node.is_removed()))
    }

    /// Each stored member or item, with its segment of a JSON pointer.
    fn contents(&self) -> Vec<(String, Node<'a>)> {
        let below =
            |live, stated, step: &str| Node { live, stated, dropped: &self.dropped[step], others: &self.others[step] };
        let mut contents = Vec::new();
        for (name, live) in members(self.live) {
            contents.push((pointer_segment(name), below(live, &self.stated[name], &format!("f:{name}"))));
        }
        let keys = ListKeys::of(self.dropped);
        let stated_steps = keys.steps_of(items(self.stated));
        for (index, step) in keys.steps_of(items(self.live)).into_iter().enumerate() {
            let stated =
                stated_steps.iter().position(|other| *other == step).map_or(&Value::Null, |at| &self.stated[at]);
            contents.push((index.to_string(), below(&self.live[index], stated, step.unwrap_or_default())));
        }
        contents
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn emptying_takes_only_maps_whose_contents_are_ours_alone() {
        let key = json!({"f:k": {}});
        let pool = |labels: &Value| json!({r#"k:{"name":"p"}"#: {".": {}, "f:name": {}, "f:labels": labels}});
        let ours = json!({"f:ours": key, "f:both": key, "f:mixed": key, "f:unowned": key, "f:pools": pool(&key)});
        let theirs = json!({"f:ours": {}, "f:both": key, "f:mixed": {}, "f:pools": pool(&json!({}))});
        let entries = [("us", ours), ("owner", theirs)]
            .map(|(name, set)| json!({"manager": name, "operation": "Apply", "fieldsV1": {"f:spec": set}}));
        let map = json!({"k": "v"});
        let spec = json!({
            "both": map, "mixed": {"k": "v", "default": "v"}, "ours": map, "pools": [{"name": "p", "labels": map}], "unowned": map,
        });
        let live = json!({"metadata": {"managedFields": entries}, "spec": spec});
        let paths =
            |body| Value::from_iter(items(&emptying(&live, "us", &body).unwrap()).iter().map(|it| it["path"].clone()));
        assert_eq!(paths(json!({})), json!(["/spec/ours", "/spec/pools/0/labels", "/metadata/resourceVersion"]));
        assert_eq!(
            paths(json!({"spec": {"ours": {"other": "v"}, "pools": spec["pools"], "unowned": {}}})),
            json!(["/spec/unowned", "/metadata/resourceVersion"])
        );
        assert_eq!(emptying(&live, "us", &json!({"spec": spec})), None);
    }
}
