//! The patches that remove our fields from a shared object if the server refuses the apply that should.
//!
//! A field manager *withdraws* fields by applying a body without them. The server's validation can refuse that in two
//! ways, and the caller tries the remedies in this order:
//!
//! 1. **The apply would leave a null**, as when we remove the last key of a map that another manager owns.
//!    [`emptying`] sets that map to `{}`.
//! 2. **The field cannot be removed**, as when it is immutable once it is set. [`abandonment`] disowns the field, and
//!    its value stays. Only a built-in kind gets this remedy, because a CRD's rule may allow the removal later.
//!
//! After either patch, the caller applies again, unless it has given up all of its fields. The `refuses_` functions
//! show whether a remedy fits the error.

use super::refusal::Refusal;
use super::step::{guarded, guarded_operations};
use crate::fieldset::{FieldOwners, FieldSet, field_element, field_name, subtract};
use crate::json::{is_empty, is_leaf, items, managed_fields, members, pointer_segment, text};
use crate::view::{FieldsEntry, metadata};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use serde_json::{Value, json};

/// True if `refusal` names a field of `manager`, or a value around one.
///
/// If we remove a volume and the error names another client's mount of it, this is false: that mount may still go.
pub(crate) fn refuses_own_field(live: &Value, manager: &str, refusal: &Refusal) -> bool {
    let ours = metadata(live).fields_owned_by(|entry| entry.is_apply_of(manager));
    refusal.causes().iter().any(|cause| has_path(FieldSet(&ours), &cause.members()))
}

/// True if `set` owns something at, around or in the field that `names` lead to. In a list, any item counts.
fn has_path(set: FieldSet<'_>, names: &[&str]) -> bool {
    let Some((name, rest)) = names.split_first() else { return true };
    set.is_leaf()
        || set.children().any(|(element, below)| match field_name(element) {
            Some(field) => field == *name && has_path(below, rest),
            // `names` has no segment for a list item.
            None => has_path(below, names),
        })
}

/// True if `refusal` may be about a field that `body` states, and not about a removal. Any field in a stated list may.
pub(crate) fn refuses_stated_field(body: &Value, refusal: &Refusal) -> bool {
    refusal.causes().iter().any(|cause| states(body, &cause.members()))
}

fn states(value: &Value, names: &[&str]) -> bool {
    let Some((name, rest)) = names.split_first() else { return !value.is_null() };
    value.is_array() || states(&value[name], rest)
}

/// The merge patch by which `manager` disowns the fields that `refusal` names, and leaves their values.
///
/// It disowns all of its fields if there is no `refusal`, or if that names none of them.
pub(crate) fn abandonment(live: &Value, manager: &str, refusal: Option<&Refusal>) -> Value {
    let causes = refusal.map(Refusal::causes).unwrap_or_default();
    let mut entries = Vec::new();
    for entry in managed_fields(live) {
        if !FieldsEntry(entry).is_apply_of(manager) {
            entries.push(entry.clone());
            continue;
        }
        let owned = FieldsEntry(entry).fields();
        let mut rest = entry.clone();
        for cause in causes {
            subtract(&mut rest["fieldsV1"], &innermost_part(FieldSet(owned), &cause.members()));
        }
        let names_some = rest["fieldsV1"] != *owned;
        let names_all = is_leaf(&rest["fieldsV1"]);
        if names_some && !names_all {
            entries.push(rest);
        }
    }
    // The server ignores an empty list.
    if entries.is_empty() {
        entries.push(json!({}));
    }
    guarded(json!({"metadata": {"managedFields": entries}}), live)
}

/// The part of `set` at the longest prefix of `names` that it has, or null. For the error `spec.volumes[0].path`, that
/// is all that it has of `spec.volumes`.
fn innermost_part(set: FieldSet<'_>, names: &[&str]) -> Value {
    let path: Vec<_> = names.iter().map(|name| field_element(name)).collect();
    let mut parts = (1..=path.len()).rev().map(|length| set.select(&path[..length]));
    parts.find(|part| !part.is_null()).unwrap_or_default()
}

/// The JSON Patch that empties each map or list which stays, but loses all its contents when `manager` applies `body`.
///
/// Another manager owns the map `spec.tags`, and we withdraw its only key. Kubernetes 1.34 would turn it into null,
/// which the schema of a custom resource refuses. So the patch replaces `/spec/tags` with `{}`.
pub(crate) fn emptying(live: &Value, manager: &str, body: &Value) -> Option<Value> {
    let FieldOwners { ours, others } = FieldOwners::of_apply(live, manager);
    let withdrawn = FieldSet(&ours).unstated(body);
    let root = Withdrawal { live, stated: body, withdrawn: FieldSet(&withdrawn), others: FieldSet(&others) };
    let mut operations = Vec::new();
    root.add_emptying("", &mut operations);
    guarded_operations(operations, live)
}

/// True if `refusal` is only about the nulls that `patch`, from [`emptying`], avoids.
pub(crate) fn refuses_only_nulls(patch: &Value, refusal: &Refusal) -> bool {
    let unescaped_path = |operation: &Value| text(&operation["path"]).replace("~1", "/").replace("~0", "~");
    let emptied: Vec<_> = items(patch).iter().map(unescaped_path).collect();
    let is_emptied = |field: &str| emptied.iter().any(|pointer| names_in(field).starts_with(&names_in(pointer)));
    // Beside a wrong type, a cause without a field says that the CRD's rules were not checked.
    let causes: Vec<_> = refusal.causes().iter().filter(|cause| !cause.members().is_empty()).collect();
    !causes.is_empty() && causes.iter().all(|cause| cause.is_wrong_type() && is_emptied(&cause.field))
}

/// The names in `spec.pools[1].labels` or `/spec/pools/1/labels`. Indexes are left out, because an apply may remove
/// earlier items.
fn names_in(path: &str) -> Vec<&str> {
    path.split(['/', '.', '[', ']']).filter(|name| !name.bytes().all(|byte| byte.is_ascii_digit())).collect()
}

/// What an apply does to one value of the live object.
struct Withdrawal<'a> {
    live: &'a Value,
    /// The value in the applied body.
    stated: &'a Value,
    /// Our fields that the body omits.
    withdrawn: FieldSet<'a>,
    others: FieldSet<'a>,
}

impl<'a> Withdrawal<'a> {
    /// Adds an operation for each map or list, at or below `pointer`, that stays without any contents.
    fn add_emptying(&self, pointer: &str, operations: &mut Vec<Value>) {
        let is_untouched = !self.withdrawn.owns_any();
        if is_untouched || self.removes_value() {
            return;
        }
        // The value stays, but something in it is withdrawn.
        let contents = self.contents();
        let loses_all = !contents.is_empty() && contents.iter().all(|(_, part)| part.removes_value());
        let is_emptied = loses_all && is_empty(self.stated);
        if is_emptied {
            let empty = if self.live.is_array() { json!([]) } else { json!({}) };
            operations.push(json!({"op": "replace", "path": pointer, "value": empty}));
        }
        for (segment, part) in contents {
            part.add_emptying(&format!("{pointer}/{segment}"), operations);
        }
    }

    fn removes_value(&self) -> bool {
        let loses_last_owner = self.withdrawn.owns_any() && !self.others.owns_any() && self.stated.is_null();
        if !loses_last_owner {
            return false;
        }
        // If we have only owned parts of it, it goes unless one of its parts stays. A scalar has none that could.
        self.withdrawn.owns_itself() || self.contents().iter().all(|(_, part)| part.removes_value())
    }

    /// Each field or item of the live value, with its segment of a JSON pointer.
    fn contents(&self) -> Vec<(String, Withdrawal<'a>)> {
        let Withdrawal { live, stated, withdrawn, others } = *self;
        let part = |element: &str, live, stated| Withdrawal {
            live,
            stated,
            withdrawn: withdrawn.child(element),
            others: others.child(element),
        };
        let mut contents = Vec::new();
        for (name, value) in members(live) {
            contents.push((pointer_segment(name), part(&field_element(name), value, &stated[name])));
        }
        // A live item and a stated one are the same if they have the same path element.
        let keys = withdrawn.list_keys();
        let stated_elements = keys.elements_of(items(stated));
        for (index, element) in keys.elements_of(items(live)).into_iter().enumerate() {
            let position = stated_elements.iter().position(|other| *other == element);
            let stated = position.map_or(&Value::Null, |position| &stated[position]);
            contents.push((index.to_string(), part(element.unwrap_or_default(), &live[index], stated)));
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
