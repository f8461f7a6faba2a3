//! `metadata.managedFields`: which manager owns which fields, and how updates and applies change that.

use super::fields::{self, Changes, FieldSet, Path};
use crate::schema::{Schema, items, text};
use crate::status::{Cause, Status};
use informer_core::__private::number::parse_value;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// A field manager. One name with another operation or subresource is another manager.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Manager {
    pub(crate) name: String,
    pub(crate) applies: bool,
    pub(crate) subresource: String,
}

/// The fields that one manager owns.
#[derive(Clone, Debug, Default)]
struct Entry {
    fields: FieldSet,
    time: String,
    /// The version through which the manager wrote; empty for that of the current request.
    api_version: String,
}

impl Entry {
    fn api_version_or<'a>(&'a self, current: &'a str) -> &'a str {
        if self.api_version.is_empty() { current } else { &self.api_version }
    }
}

/// The parsed `managedFields` of an object.
#[derive(Clone, Debug, Default)]
pub(crate) struct Managers(BTreeMap<Manager, Entry>);

impl Managers {
    /// Reads `managedFields`, skipping entries that own nothing.
    pub(crate) fn decode(list: &Value) -> Self {
        let entries = items(list).iter().map(|entry| {
            let manager = Manager {
                name: text(&entry["manager"]).into(),
                applies: entry["operation"] == "Apply",
                subresource: text(&entry["subresource"]).into(),
            };
            let mut fields = FieldSet::new();
            fields::decode(&entry["fieldsV1"], &[], &mut fields);
            (
                manager,
                Entry { fields, time: text(&entry["time"]).into(), api_version: text(&entry["apiVersion"]).into() },
            )
        });
        Managers(entries.filter(|(_, entry)| !entry.fields.is_empty()).collect())
    }

    pub(crate) fn encode(&self, api_version: &str) -> Value {
        let mut entries: Vec<_> = self.0.iter().collect();
        entries.sort_by_key(|(manager, entry)| (!manager.applies, &entry.time));
        let encode = |(manager, entry): (&Manager, &Entry)| {
            let fields = [
                ("manager", manager.name.as_str().into()),
                ("operation", if manager.applies { "Apply" } else { "Update" }.into()),
                ("apiVersion", entry.api_version_or(api_version).into()),
                ("time", entry.time.as_str().into()),
                ("fieldsType", "FieldsV1".into()),
                ("fieldsV1", fields::encode(&entry.fields)),
                ("subresource", manager.subresource.as_str().into()),
            ];
            fields.into_iter().filter(|(_, value)| *value != "").collect::<Value>()
        };
        entries.into_iter().map(encode).collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// True if at most the timestamps differ.
    pub(crate) fn same_owners(&self, other: &Managers) -> bool {
        self.0.keys().eq(other.0.keys()) && self.0.values().zip(other.0.values()).all(|(a, b)| a.fields == b.fields)
    }

    /// Records a write that is not an apply: the manager takes over what it changed.
    pub(crate) fn update(&mut self, manager: Manager, mut changes: Changes, now: &str) {
        // A Scale has only the managers of the replica count, and is not tracked without any.
        if manager.subresource == "scale" && self.0.values().all(|entry| entry.fields.is_disjoint(&changes.written)) {
            return;
        }
        self.disown(&changes);
        changes.written.retain(is_ownable);
        if !changes.written.is_empty() {
            let entry = self.0.entry(manager).or_default();
            entry.fields.extend(changes.written);
            entry.time = now.into();
            entry.api_version.clear();
        }
    }

    /// Applies `config` to `live` and returns the result. Fails with 409 if it changes another manager's field, unless
    /// `force` is set.
    pub(crate) fn apply(
        &mut self,
        manager: Manager,
        live: &Value,
        config: &Value,
        schema: Schema<'_>,
        force: bool,
        now: &str,
    ) -> Result<Value, Status> {
        let mut claimed = FieldSet::new();
        fields::claimed(config, schema, &[], &mut claimed).map_err(|why| untyped(config, &why))?;
        let previous = self.0.remove(&manager).unwrap_or_default();
        let owned = self.0.values().flat_map(|entry| &entry.fields).chain(&claimed).cloned().collect();
        let mut merged = live.clone();
        fields::merge(&mut merged, config, schema);
        fields::release(&mut merged, schema, &[], &previous.fields, &owned);
        let changes = Changes::between(live, &merged, schema);
        if !force {
            let inherited = if manager.name == "kubectl" { applied_client_side(live, schema) } else { FieldSet::new() };
            self.check_conflicts(&(&changes.written - &inherited), text(&config["apiVersion"]))?;
        }
        self.disown(&changes);
        claimed.retain(is_ownable);
        if !claimed.is_empty() {
            self.0.insert(manager, Entry { fields: claimed, time: now.into(), api_version: String::new() });
        }
        Ok(merged)
    }

    fn disown(&mut self, changes: &Changes) {
        self.0.retain(|_, entry| {
            entry.fields.retain(|path| !changes.written.contains(path) && !changes.removed.contains(path));
            !entry.fields.is_empty()
        });
    }

    /// Fails with the real server's 409 if one of these managers owns a field in `written`.
    fn check_conflicts(&self, written: &FieldSet, api_version: &str) -> Result<(), Status> {
        let mut causes = Vec::new();
        let mut sections = Vec::new();
        let mut single = String::new();
        for (manager, entry) in &self.0 {
            let paths: Vec<String> = entry.fields.intersection(written).map(|path| fields::display(path)).collect();
            let Some(first) = paths.first() else { continue };
            let mut owner = format!("{:?}", manager.name);
            if !manager.subresource.is_empty() {
                owner += &format!(" with subresource {:?}", manager.subresource);
            }
            if !manager.applies {
                owner += &format!(" using {}", entry.api_version_or(api_version));
            }
            single = format!("conflict with {owner}: {first}");
            sections.push(format!("conflicts with {owner}:\n- {}", paths.join("\n- ")));
            let cause = |path| Cause::new("FieldManagerConflict", path, format!("conflict with {owner}"));
            causes.extend(paths.into_iter().map(cause));
        }
        let message = match causes.len() {
            0 => return Ok(()),
            1 => format!("Apply failed with 1 conflict: {single}"),
            count => format!("Apply failed with {count} conflicts: {}", sections.join("\n")),
        };
        Err(Status::new(409, "Conflict", message).with_causes(causes))
    }
}

/// The error for an applied configuration that does not fit the schema. A real server sends 500 for it too.
pub(crate) fn untyped(config: &Value, why: &str) -> Status {
    let metadata = &config["metadata"];
    let version = text(&config["apiVersion"]);
    let kind = text(&config["kind"]);
    let namespace = text(&metadata["namespace"]);
    let name = text(&metadata["name"]);
    let slash = if version.contains('/') { "" } else { "/" };
    let object = format!("{namespace}/{name}; {slash}{version}, Kind={kind}");
    Status::internal(format!("failed to create typed patch object ({object}): {why}"))
}

/// The fields that still have the values of the last client-side `kubectl apply`. kubectl may take them over.
fn applied_client_side(live: &Value, schema: Schema<'_>) -> FieldSet {
    let last = parse_value(text(&live["metadata"]["annotations"][LAST_APPLIED])).unwrap_or(json!({}));
    let mut claimed = FieldSet::new();
    match fields::claimed(&last, schema, &[], &mut claimed) {
        Ok(()) => &claimed - &Changes::between(live, &last, schema).written,
        Err(_) => FieldSet::new(),
    }
}

/// False for the type and for the metadata that the server manages.
fn is_ownable(path: &Path) -> bool {
    match path.first().map(String::as_str) {
        None | Some("f:apiVersion" | "f:kind") => false,
        Some("f:metadata") => path.get(1).is_some_and(|step| {
            matches!(&**step, "f:labels" | "f:annotations" | "f:finalizers" | "f:ownerReferences" | "f:generateName")
        }),
        Some(_) => true,
    }
}
