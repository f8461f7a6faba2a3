//! [`State`]: the objects of a server, in a form that can be compared between runs.

use crate::cluster::parse;
use informer_core::{Key, Resource};
use informer_sim::{Server, StoredObject};
use regex_lite::{Captures, Regex};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use std::time::SystemTime;

/// An object's values by path, as in `spec.ports[0].port`.
pub(crate) type Fields = BTreeMap<String, String>;

/// Objects by [label](Names::label). Objects with one `generateName` share a label.
pub(crate) type State = BTreeMap<String, Vec<Fields>>;

/// Replaces a date and time, or a Unix time.
pub(crate) const TIME: &str = "<time>";

const UNKNOWN_UID: &str = "<uid of no existing object>";

/// A number this close to the clock counts as a Unix time. Other clock values are found by comparing runs.
const NEAR_SECONDS: u64 = 400 * 24 * 3_600;

/// The resources that count. Events and Leases are written in the background, and differ between correct runs.
pub(crate) fn resources(server: &Server) -> impl Iterator<Item = &Resource> {
    informer_sim::__private::stored_resources(server).filter(|resource| !informer_sim::is_background(resource))
}

/// Stable replacements for the uids and generated names of objects.
#[derive(Default)]
pub(crate) struct Names {
    uids: BTreeMap<String, String>,
    generated: BTreeMap<String, String>,
}

pub(crate) fn capture(server: &Server) -> (State, Names) {
    capture_with(server, Names::default())
}

/// `names` may hold objects that no longer exist.
pub(crate) fn capture_with(server: &Server, mut names: Names) -> (State, Names) {
    let objects: Vec<(&Resource, Value, Arc<StoredObject>)> = resources(server)
        .flat_map(|resource| server.list(resource).into_iter().map(move |object| (resource, parse(&object), object)))
        .collect();
    for (_, value, object) in &objects {
        names.uids.insert(object.uid().into(), format!("<uid of {}>", object.key().name()));
        names.add_generated(object.key().name(), value["metadata"]["generateName"].as_str());
    }
    let mut state = State::new();
    for (resource, value, object) in &objects {
        state.entry(names.label(resource, object.key())).or_default().push(names.masked_fields(value));
    }
    state.values_mut().for_each(|group| group.sort());
    (state, names)
}

impl Names {
    pub(crate) fn add_deleted(&mut self, uid: &str, name: &str, prefix: Option<&str>) {
        self.uids.insert(uid.into(), UNKNOWN_UID.into());
        self.add_generated(name, prefix);
    }

    fn add_generated(&mut self, name: &str, prefix: Option<&str>) {
        self.generated.extend(prefix.map(|prefix| (name.into(), format!("{prefix}*"))));
    }

    /// How findings name an object: `configmaps default/web`, or `pods default/web-*` if its name is generated.
    pub(crate) fn label(&self, resource: &Resource, key: &Key) -> String {
        format!("{resource} {}", self.mask(key.as_str()))
    }

    /// Replaces times, UUIDs and generated names.
    pub(crate) fn mask(&self, text: &str) -> String {
        self.replace(text, Some(UNKNOWN_UID))
    }

    /// Like [`mask`](Self::mask), but keeps the UUIDs that belong to no object.
    pub(crate) fn mask_known(&self, text: &str) -> String {
        self.replace(text, None)
    }

    fn replace(&self, text: &str, unknown_uid: Option<&str>) -> String {
        static TIME_OR_UID: LazyLock<Regex> = LazyLock::new(|| {
            let pattern = r"(\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[+-][\d:]+))|[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}";
            Regex::new(pattern).expect("the pattern is valid")
        });
        let replace = |found: &Captures<'_>| match self.uids.get(&found[0]) {
            Some(name) => name.clone(),
            None if found.get(1).is_some() => TIME.into(),
            None => unknown_uid.unwrap_or(&found[0]).into(),
        };
        let masked = if text.matches('-').count() < 2 { text.into() } else { TIME_OR_UID.replace_all(text, replace) };
        let named = self.generated.iter().fold(masked.into_owned(), |text, (name, stable)| text.replace(name, stable));
        mask_unix_times(named)
    }

    fn masked_fields(&self, object: &Value) -> Fields {
        let generation = object["metadata"]["generation"].to_string();
        let mask = |(path, value): (String, String)| {
            // A generation counts writes, so only whether it was observed can be compared.
            let value = match path.ends_with(".observedGeneration") {
                true => if value == generation { "<current>" } else { "<outdated>" }.into(),
                false => self.mask(&value),
            };
            (self.mask(&path), value)
        };
        fields(object).into_iter().map(mask).collect()
    }
}

/// Replaces seconds, milliseconds, microseconds and nanoseconds since 1970, with any fraction.
fn mask_unix_times(text: String) -> String {
    static NUMBER: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"(\d{10,})(?:\.\d+)?").expect("the pattern is valid"));
    if text.as_bytes().split(|byte| !byte.is_ascii_digit()).all(|digits| digits.len() < 10) {
        return text;
    }
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let replace = |found: &Captures<'_>| {
        let is_near = found[1][..10].parse().is_ok_and(|seconds: u64| seconds.abs_diff(now) <= NEAR_SECONDS);
        if is_near && matches!(found[1].len(), 10 | 13 | 16 | 19) { TIME.into() } else { found[0].to_owned() }
    };
    NUMBER.replace_all(&text, replace).into_owned()
}

/// An object's unmasked values as JSON, without those that the server changes with each write.
pub(crate) fn fields(object: &Value) -> Fields {
    let mut fields = Fields::new();
    flatten(object, "", &mut fields);
    fields
}

fn flatten(value: &Value, path: &str, out: &mut Fields) {
    match value {
        _ if matches!(path, "metadata.resourceVersion" | "metadata.generation" | "metadata.managedFields") => {}
        Value::Object(fields) => {
            let dot = if path.is_empty() { "" } else { "." };
            fields.iter().for_each(|(name, value)| flatten(value, &format!("{path}{dot}{name}"), out));
        }
        Value::Array(items) => {
            let mut items: Vec<&Value> = items.iter().collect();
            if matches!(path.rsplit('.').next(), Some("conditions" | "finalizers" | "ownerReferences")) {
                items.sort_by_key(|&item| [item, &item["type"], &item["kind"], &item["name"]].map(Value::as_str));
            }
            items.into_iter().enumerate().for_each(|(at, item)| flatten(item, &format!("{path}[{at}]"), out));
        }
        Value::Null => {}
        Value::Bool(_) | Value::Number(_) | Value::String(_) => _ = out.insert(path.into(), value.to_string()),
    }
}
