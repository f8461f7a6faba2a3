//! Decodes the parent of a `Reconciler`, and fills in what its status lacks.
//!
//! | Stored | Decoded |
//! |---|---|
//! | Only the CRD's default | No status |
//! | A status that does not fit, and has nothing for the type but `Ready`, `observedGeneration` and empty values | No status |
//! | A value that does not fit, such as a newer enum variant | An error. With [`Misfits::Ignore`], as if it were missing |
//! | No value for a required field | A stand-in: an empty value, or an enum's first variant |
//!
//! A reconcile writes only what it changes, so the server keeps its values. Outside the status, every error stays one.

mod probe;
#[cfg(test)]
mod tests;

pub(super) use probe::{MARKER, Misfit, segment};
pub use probe::{Probe, probe, probe_object};

use crate::object::json::decode_json;
use crate::object::misspelling::misspelled_field;
use crate::object::{DecodeError, Object, Resource};
use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use alloc::{format, vec};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Each edit deserializes the object again. A field takes one edit, or a few if it needs a stand-in.
const MAX_EDITS: usize = 2_000;

/// A member of a status that makes `ParentStatus` ignore misfits, since serde cannot pass an option to a nested type. It is
/// added only in memory, and `ParentStatus` removes it.
pub const IGNORE_MISFITS: &str = "informer:ignore-misfits";

/// The library writes these members of a status whatever the type is, so they must not lock a parent out.
const LIBRARY_MEMBERS: [&str; 2] = ["conditions", "observedGeneration"];

/// What becomes of a stored status value that does not fit its type.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Misfits {
    /// It is an error.
    Reject,
    /// It counts as missing.
    Ignore,
}

/// Decodes a parent as the cache of its `Reconciler` does.
pub fn decode_parent<T: Object>(json: &[u8], resource: &Resource, misfits: Misfits) -> Result<T, DecodeError> {
    decode_with(json, probe::<T>, misfits, &|json| T::decode(json, resource))
}

/// Whether fitting a document has guessed at an enum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variants {
    /// Each enum has its stored variant.
    Stored,
    /// An unknown or missing variant reads as the first one, or as its field's default.
    Invented,
}

/// Decodes as much of an undecodable parent as fits, also of its spec. The result must not be reconciled.
pub fn approximate_parent<T: Object>(json: &[u8], resource: &Resource) -> Option<(T, Variants)> {
    let (json, variants) = approximate_json(json, probe::<T>)?;
    Some((T::decode(json.as_bytes(), resource).ok()?, variants))
}

/// Edits an object until it fits the type of `probe`.
pub(super) fn approximate_json(json: &[u8], probe: Probe) -> Option<(String, Variants)> {
    let mut object = decode_json(json).ok()?;
    let variants = fit(&mut object, "", &Value::Null, probe)?;
    Some((object.to_string(), variants))
}

/// True if the type has nothing in common with an object but its metadata, as with the ConfigMap `kube-root-ca.crt`.
pub(super) fn is_unrelated(json: &[u8], probe: Probe) -> bool {
    let Ok(object) = decode_json::<Value>(json) else { return false };
    probe(&object).is_err_and(|misfit| match misfit.pointer.matches('/').count() {
        _ if misfit.is_within("/status") || misfit.is_within("/metadata") => false,
        1 => object.pointer(&misfit.pointer).is_none(),
        2 => misfit.lacks_all_fields,
        _ => false,
    })
}

/// Like [`decode_parent`], with another function in place of [`Object::decode`].
pub(super) fn decode_with<T>(
    json: &[u8],
    probe: Probe,
    misfits: Misfits,
    decode: &dyn Fn(&[u8]) -> Result<T, DecodeError>,
) -> Result<T, DecodeError> {
    if let Some(Ok(parent)) = without_default_status(json).map(|json| decode(json.as_bytes())) {
        return Ok(parent);
    }
    decode(json).or_else(|error| decode(make_decodable(json, probe, misfits, error)?.as_bytes()))
}

/// Decodes the user's fields of a status. `defaults` has the first choice of stand-ins.
pub fn decode_status_fields<F: DeserializeOwned>(
    stored: &Value,
    defaults: &Value,
    misfits: Misfits,
) -> Result<F, DecodeError> {
    decode_json(stored.to_string().as_bytes()).or_else(|error| {
        let mut fields = stored.clone();
        fit(&mut fields, "", defaults, probe::<F>).ok_or(error)?;
        if misfits == Misfits::Reject {
            check_kept(stored, &fields)?;
        }
        decode_json(fields.to_string().as_bytes())
    })
}

/// True unless the type of `probe` refuses this status.
pub fn accepts_status(probe: Probe, status: &Value) -> bool {
    probe(&json!({"status": status})).err().is_none_or(|misfit| !misfit.is_within("/status"))
}

/// Edits the status of a parent that has failed to decode with `error`.
fn make_decodable(json: &[u8], probe: Probe, misfits: Misfits, error: DecodeError) -> Result<String, DecodeError> {
    let Some(stored) = decode_json::<Value>(json).ok().filter(|it| it["status"].is_object()) else { return Err(error) };
    let is_lenient = misfits == Misfits::Ignore;
    if is_lenient && probe(&stored).is_err() {
        let mut marked = stored.clone();
        marked["status"][IGNORE_MISFITS] = true.into();
        if probe(&marked).is_ok() {
            return Ok(marked.to_string());
        }
    }
    let fitted = with_fitting_status(stored.clone(), probe).ok_or(error)?;
    if let Some(status) = fitted.get("status").filter(|_| !is_lenient) {
        check_kept(&stored["status"], status)?;
    }
    Ok(fitted.to_string())
}

/// Fails unless `fitted` has each of the user's values in the status `stored`.
fn check_kept(stored: &Value, fitted: &Value) -> Result<(), DecodeError> {
    for (name, value) in stored.as_object().into_iter().flatten() {
        if let Some(path) = first_change(value, &fitted[name]).filter(|_| !LIBRARY_MEMBERS.contains(&name.as_str())) {
            return Err(DecodeError::new(format_args!(
                "status.{name}{path} does not fit its type, and may be from a newer release; correct it, or accept it \
                 with #[serde(other)]"
            )));
        }
    }
    Ok(())
}

/// The path of the first value of `stored` that `fitted` lacks or replaces.
fn first_change(stored: &Value, fitted: &Value) -> Option<String> {
    match (stored, fitted) {
        (Value::Object(members), Value::Object(_)) => {
            members.iter().find_map(|(name, value)| Some(format!(".{name}{}", first_change(value, &fitted[name])?)))
        }
        (Value::Array(items), Value::Array(_)) => {
            let mut items = items.iter().enumerate();
            items.find_map(|(index, item)| Some(format!("[{index}]{}", first_change(item, &fitted[index])?)))
        }
        _ => (!stored.is_null() && stored != fitted).then(String::new),
    }
}

/// Removes the status if it is only the default of the CRD.
fn without_default_status(json: &[u8]) -> Option<String> {
    // Spares every other parent a second parse. The server writes no spaces.
    memchr::memmem::find(json, br#""observedGeneration":0"#)?;
    let mut parent: Value = decode_json(json).ok()?;
    let status = parent.as_object_mut()?.remove("status")?;
    // The server also fills in the defaults of the user's fields, so the values alone cannot always tell.
    let is_written = match parent["metadata"]["managedFields"].as_array() {
        Some(entries) => entries.iter().any(|entry| entry["fieldsV1"].get("f:status").is_some()),
        None => status.as_object()?.values().any(|value| !stand_ins().contains(value)),
    };
    (status["observedGeneration"] == 0 && !is_written).then(|| parent.to_string())
}

/// Edits or removes the status until it fits. `None` if that cannot help.
fn with_fitting_status(mut parent: Value, probe: Probe) -> Option<Value> {
    let misfit = probe(&parent).err()?;
    let mut bare = parent.clone();
    let status = bare.as_object_mut()?.remove("status")?;
    let mut names = status.as_object()?.keys().map(String::as_str).filter(|name| *name != "observedGeneration");
    let is_unread = misfit.status_fields.is_some_and(|fields| {
        let is_field = |name: &str| fields.contains(&name) || misspelled_field(name.as_bytes(), fields).is_some();
        !names.clone().any(|name| is_field(name) && is_needed(name, &status[name]))
    });
    if is_unread && probe(&bare).is_ok() {
        return Some(bare);
    }
    match fit(&mut parent, "/status", &Value::Null, probe) {
        Some(_) => Some(parent),
        // Any other member may be the id of something that a reconciler without it would create again.
        None => names.all(|name| name == "conditions").then_some(bare),
    }
}

/// False for what a failed first reconcile and the CRD's defaults leave. A reconciler may take any status for a finished setup.
fn is_needed(name: &str, value: &Value) -> bool {
    let is_ready = |condition: &Value| matches!(condition["type"].as_str(), Some("Ready" | "ReadyNotes" | "Stalled"));
    let has_only_ready = name == "conditions" && value.as_array().is_some_and(|all| all.iter().all(is_ready));
    !has_only_ready && !stand_ins().contains(value)
}

/// Edits `document` below the pointer `root`, until `probe` finds no misfit there. `None` if that fails.
///
/// A misfit is removed. If it is then missed, each stand-in is tried. If none fits, its container is the misfit.
fn fit(document: &mut Value, root: &str, defaults: &Value, probe: Probe) -> Option<Variants> {
    let mut variants = Variants::Stored;
    let mut untried: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    let mut last_stand_in = String::new();
    for _ in 0..MAX_EDITS {
        let Some(misfit) = probe(document).err().filter(|it| it.is_within(root)) else {
            return Some(variants);
        };
        if misfit.unknown_variant.is_some() {
            variants = Variants::Invented;
        }
        // serde buffers flattened fields and tagged enums, so their errors point only to the container.
        let mut pointer =
            if is_below(&last_stand_in, &misfit.pointer) { last_stand_in } else { misfit.locate(document) };
        if document.pointer(&pointer).is_none() {
            let default = defaults.pointer(&pointer).cloned();
            untried.entry(pointer.clone()).or_insert_with(|| stand_ins().into_iter().chain(default).collect());
        }
        if let Some(values) = untried.get_mut(&pointer).filter(|_| misfit.unknown_variant.as_deref() == Some("")) {
            for name in misfit.variants.iter().rev() {
                values.extend(stand_ins().into_iter().map(|content| json!({*name: content})).chain([json!(name)]));
            }
        }
        while untried.get(&pointer).is_some_and(Vec::is_empty) {
            pointer.truncate(pointer.rfind('/')?);
        }
        untried.retain(|other, _| !is_below(other, &pointer));
        let stand_in = untried.get_mut(&pointer).and_then(Vec::pop);
        last_stand_in = if stand_in.is_some() { pointer.clone() } else { String::new() };
        let (container, name) = pointer.rsplit_once('/').filter(|_| pointer != root)?;
        set(document.pointer_mut(container)?, name, stand_in)?;
    }
    None
}

/// The values to try for a required field, from the last to the first.
fn stand_ins() -> Vec<Value> {
    let formatted = ["00000000-0000-0000-0000-000000000000", "about:blank", "0.0.0.0", "1970-01-01T00:00:00Z"];
    [formatted.map(Value::from).into(), vec![json!([]), json!({}), json!(false), json!(0), json!("")]].concat()
}

/// Sets or removes a member, or removes an item. `segment` is escaped as in a JSON pointer.
fn set(container: &mut Value, segment: &str, value: Option<Value>) -> Option<()> {
    let name = segment.replace("~1", "/").replace("~0", "~");
    match (container, value) {
        (Value::Object(members), Some(value)) => drop(members.insert(name, value)),
        (Value::Object(members), None) => members.retain(|other, _| *other != name),
        (Value::Array(items), None) => drop(items.remove(name.parse().ok().filter(|index| *index < items.len())?)),
        _ => return None,
    }
    Some(())
}

fn is_below(pointer: &str, container: &str) -> bool {
    pointer.starts_with(&format!("{container}/"))
}
