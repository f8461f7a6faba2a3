//! Strategic merge patch, with the directives that kubectl sends.

use crate::schema::{Schema, items, take};
use serde_json::{Value, json};

/// Applies `patch` to `target`.
pub(crate) fn merge(target: &mut Value, patch: &Value, schema: Schema<'_>) -> Result<(), String> {
    let strategy = schema.text("x-kubernetes-patch-strategy");
    let Some(fields) = patch.as_object() else {
        let merges = patch.is_array() && strategy.contains("merge");
        *target = if merges { merge_list(items(target), items(patch), schema)?.into() } else { patch.clone() };
        return Ok(());
    };
    if !target.is_object() || strategy == "replace" || fields.contains_key("$patch") {
        *target = json!({});
    }
    match fields.get("$patch") {
        Some(directive) if directive == "delete" => return Ok(()),
        Some(directive) if directive != "replace" => return Err(format!("unknown patch type: {directive}")),
        Some(_) | None => {}
    }
    if let (Some(keys), Some(target)) = (fields.get("$retainKeys"), target.as_object_mut()) {
        target.retain(|name, _| items(keys).iter().any(|key| key == name));
    }
    let mut orders = Vec::new();
    for (name, order) in fields {
        if let Some(name) = name.strip_prefix("$setElementOrder/") {
            orders.push((name, items(order), target.get(name).cloned().unwrap_or_default()));
        }
    }
    for (name, value) in fields {
        if let Some(name) = name.strip_prefix("$deleteFromPrimitiveList/") {
            if let Some(Value::Array(list)) = target.get_mut(name) {
                list.retain(|item| !items(value).contains(item));
            }
        } else if value.is_null() {
            take(target, name);
        } else if !matches!(name.split('/').next(), Some("$patch" | "$retainKeys" | "$setElementOrder")) {
            merge(&mut target[name], value, schema.field(name))?;
        }
    }
    for (name, order, live) in orders {
        if let Some(Value::Array(list)) = target.get_mut(name) {
            *list = reorder(std::mem::take(list), order, items(&live), schema.field(name));
        }
    }
    Ok(())
}

/// Merges the items of a strategic merge patch into a list, and follows their `$patch` directives.
fn merge_list(live: &[Value], patch: &[Value], schema: Schema<'_>) -> Result<Vec<Value>, String> {
    if patch.iter().any(|item| item["$patch"] == "replace") {
        return Ok(patch.iter().filter(|item| item.get("$patch").is_none()).cloned().collect());
    }
    let mut list = live.to_vec();
    for item in patch {
        if identity(item, schema).is_null() {
            let key = schema.text("x-kubernetes-patch-merge-key");
            return Err(format!("a list item does not contain declared merge key: {key}"));
        }
        if item["$patch"] == "delete" {
            list.retain(|other| identity(other, schema) != identity(item, schema));
            continue;
        }
        let at = position(&list, item, schema).unwrap_or_else(|| {
            list.push(Value::Null);
            list.len() - 1
        });
        merge(&mut list[at], item, schema.items())?;
    }
    Ok(reorder(list, patch, live, schema))
}

/// Sorts the items that `order` names. Another item goes before one of those only if it did so in `live`.
fn reorder(list: Vec<Value>, order: &[Value], live: &[Value], schema: Schema<'_>) -> Vec<Value> {
    let (mut named, mut others): (Vec<_>, Vec<_>) =
        list.into_iter().partition(|item| position(order, item, schema).is_some());
    named.sort_by_cached_key(|item| position(order, item, schema));
    others.sort_by_cached_key(|item| position(live, item, schema));
    let mut out = Vec::new();
    let mut others = others.into_iter().peekable();
    for item in named {
        let at = position(live, &item, schema);
        out.extend(std::iter::from_fn(|| others.next_if(|other| position(live, other, schema) < at)));
        out.push(item);
    }
    out.extend(others);
    out
}

fn position(list: &[Value], item: &Value, schema: Schema<'_>) -> Option<usize> {
    let wanted = identity(item, schema);
    list.iter().position(|other| identity(other, schema) == wanted)
}

fn identity<'a>(item: &'a Value, schema: Schema<'_>) -> &'a Value {
    match schema.text("x-kubernetes-patch-merge-key") {
        "" => item,
        key => &item[key],
    }
}
