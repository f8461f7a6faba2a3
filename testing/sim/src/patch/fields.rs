//! Sets of field paths, and the comparison and merging of objects by path.

use crate::schema::builtin::{ALWAYS, OMIT_EMPTY};
use crate::schema::{Schema, items};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Steps as `managedFields` spells them: `f:name` for a field, `k:{…}` for a keyed item, `v:…` for a set member.
pub(crate) type Path = Vec<String>;
pub(crate) type FieldSet = BTreeSet<Path>;

/// The parts of a value that are owned separately; `None` if it is owned as a whole.
fn children<'v, 's>(value: &'v Value, schema: Schema<'s>) -> Option<Vec<(String, &'v Value, Schema<'s>)>> {
    if let Some(fields) = value.as_object().filter(|_| schema.text("x-kubernetes-map-type") != "atomic") {
        return Some(fields.iter().map(|(name, value)| (format!("f:{name}"), value, schema.field(name))).collect());
    }
    let list = value.as_array().filter(|_| schema.is_associative())?;
    Some(list.iter().map(|item| (schema.item_key(item), item, schema.items())).collect())
}

fn child_path(path: &[String], step: &str) -> Path {
    path.iter().cloned().chain([step.to_owned()]).collect()
}

/// Adds the paths that an apply of `value` claims. Fails on unknown fields and on list items without a unique key.
pub(crate) fn claimed(value: &Value, schema: Schema<'_>, path: &[String], out: &mut FieldSet) -> Result<(), String> {
    let Some(children) = children(value, schema) else {
        out.insert(path.to_vec());
        return Ok(());
    };
    for (step, child, child_schema) in children {
        let below = child_path(path, &step);
        match step.strip_prefix("f:") {
            Some(name) if !schema.allows(name) => {
                return Err(format!("{}: field not declared in schema", display(&below)));
            }
            Some(name) if schema.declares(name) && *child != json!({}) => {}
            None if step == "k:{}" => return Err(format!("{}: a list item has no key fields", display(path))),
            None if out.contains(&below) => {
                return Err(format!("{}: duplicate entries for key {}", display(path), display(&[step])));
            }
            Some(_) | None => _ = out.insert(below.clone()),
        }
        claimed(child, child_schema, &below, out)?;
    }
    Ok(())
}

/// How two versions of an object differ.
#[derive(Default)]
pub(crate) struct Changes {
    /// Added or modified.
    pub(crate) written: FieldSet,
    pub(crate) removed: FieldSet,
}

impl Changes {
    pub(crate) fn between(old: &Value, new: &Value, schema: Schema<'_>) -> Self {
        let mut changes = Changes::default();
        changes.compare(Some(old), Some(new), schema, Vec::new());
        changes
    }

    /// Records the fields at and below `path` that differ between `old` and `new`, as written or removed.
    fn compare(&mut self, old: Option<&Value>, new: Option<&Value>, schema: Schema<'_>, path: Path) {
        if old == new {
            return;
        }
        let sides = [old, new].map(|value| children(value?, schema));
        if new.is_none() {
            self.removed.insert(path.clone());
        } else if sides.iter().any(Option::is_none) {
            self.written.insert(path.clone());
        }
        let mut pairs = BTreeMap::new();
        for (side, children) in sides.into_iter().enumerate() {
            for (step, value, schema) in children.into_iter().flatten() {
                pairs.entry(step).or_insert(([None; 2], schema)).0[side] = Some(value);
            }
        }
        let no_fields = json!({});
        let no_items = json!([]);
        for (step, ([before, after], schema)) in pairs {
            // Go serialises such structs and lists even when they are empty, so they never count as added or removed.
            let is_required_list = schema.text("x-kubernetes-patch-strategy") == "merge" && !schema.flag(OMIT_EMPTY);
            let empty = schema.flag(ALWAYS).then_some(&no_fields).or(is_required_list.then_some(&no_items));
            let implied = |parent: Option<&Value>| parent.and(empty);
            self.compare(before.or(implied(old)), after.or(implied(new)), schema, child_path(&path, &step));
        }
    }
}

/// Merges an applied configuration into the live value.
pub(crate) fn merge(live: &mut Value, applied: &Value, schema: Schema<'_>) {
    if children(live, schema).is_none() {
        live.clone_from(applied);
    } else if let Some(fields) = applied.as_object().filter(|_| live.is_object()) {
        for (name, value) in fields {
            merge(&mut live[name], value, schema.field(name));
        }
    } else if live.is_array() && applied.is_array() {
        *live = merge_lists(items(live), items(applied), schema).into();
    } else if !applied.is_null() {
        live.clone_from(applied);
    }
}

/// Applied items come in their applied order. The other live items keep their places between them.
fn merge_lists(live: &[Value], applied: &[Value], schema: Schema<'_>) -> Vec<Value> {
    let positions: BTreeMap<String, usize> = applied.iter().map(|item| schema.item_key(item)).zip(0..).collect();
    let live: Vec<_> = live.iter().map(|item| (positions.get(&schema.item_key(item)).copied(), item)).collect();
    // The live item to merge with each applied one. Live duplicates are replaced instead.
    let mut shared: BTreeMap<usize, Option<&Value>> = BTreeMap::new();
    for &(position, item) in &live {
        if let Some(at) = position {
            shared.entry(at).and_modify(|first| *first = None).or_insert(Some(item));
        }
    }
    let merged = |at: usize| {
        let mut item = shared.get(&at).copied().flatten().cloned().unwrap_or_default();
        merge(&mut item, &applied[at], schema.items());
        item
    };
    let mut out = Vec::new();
    let mut next = 0;
    for (position, item) in live {
        match position {
            None => out.push(item.clone()),
            Some(at) if shared.range(next..).next().is_some_and(|(&first, _)| first == at) => {
                out.extend((next..=at).map(merged));
                next = at + 1;
            }
            Some(_) => {}
        }
    }
    out.extend((next..applied.len()).map(merged));
    out
}

/// Removes the parts of `value` that are in `released` and not in `owned`. A declared field counts as part of a set
/// that contains anything below it; a list item or map entry does not.
pub(crate) fn release(value: &mut Value, schema: Schema<'_>, path: &[String], released: &FieldSet, owned: &FieldSet) {
    let keep = |step: String, declared: bool, child: &mut Value, schema: Schema<'_>| {
        let path = child_path(path, &step);
        let reaches = |set: &FieldSet| set.range(path.clone()..).next().is_some_and(|next| next.starts_with(&path));
        let has = |set: &FieldSet| if declared { reaches(set) } else { set.contains(&path) };
        if reaches(released) {
            release(child, schema, &path, released, owned);
        }
        !has(released) || has(owned)
    };
    if let Value::Object(fields) = value {
        fields.retain(|name, child| keep(format!("f:{name}"), schema.declares(name), child, schema.field(name)));
    } else if let Value::Array(list) = value {
        list.retain_mut(|item| keep(schema.item_key(item), false, item, schema.items()));
    }
}

/// Encodes a set as `fieldsV1`.
pub(crate) fn encode(set: &FieldSet) -> Value {
    let mut root = json!({});
    let mut paths = set.iter().peekable();
    while let Some(path) = paths.next() {
        let has_children = paths.peek().is_some_and(|next| next.starts_with(path));
        let node = path.iter().fold(&mut root, |node, step| &mut node[step]);
        *node = if has_children { json!({".": {}}) } else { json!({}) };
    }
    root
}

/// Decodes `fieldsV1` into `out`.
pub(crate) fn decode(node: &Value, path: &[String], out: &mut FieldSet) {
    let Some(steps) = node.as_object() else { return };
    if !path.is_empty() && (steps.is_empty() || steps.contains_key(".")) {
        out.insert(path.to_vec());
    }
    for (step, child) in steps.iter().filter(|(step, _)| *step != ".") {
        decode(child, &child_path(path, step), out);
    }
}

/// A path as error messages show it: `.spec.containers[name="web"].image`.
pub(crate) fn display(path: &[String]) -> String {
    let step = |step: &String| match step.split_once(':').unwrap_or_default() {
        ("f", name) => format!(".{name}"),
        ("k", key) => {
            let key: BTreeMap<String, Value> = serde_json::from_str(key).unwrap_or_default();
            format!("[{}]", key.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(","))
        }
        (_, value) => format!("[={value}]"),
    };
    path.iter().map(step).collect()
}
