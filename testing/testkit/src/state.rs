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

/// Objects by [id](Names::object_id). Objects with one `generateName` share an id.
pub(crate) type State = BTreeMap<String, Vec<Fields>>;

/// Replaces a date and time, or a Unix time.
pub(crate) const TIME: &str = "<time>";

/// These replace an `observedGeneration`.
pub(crate) const CURRENT: &str = "<current>";
pub(crate) const OUTDATED: &str = "<outdated>";

const UNKNOWN_UID: &str = "<uid of no existing object>";

/// The server changes the first three with each write, and the library derives the others from fields that are compared.
const IGNORED: [&str; 5] = [
    "metadata.resourceVersion",
    "metadata.generation",
    "metadata.managedFields",
    "metadata.annotations.informer-child-fields",
    "metadata.annotations.informer-child-parent",
];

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
        state.entry(names.object_id(resource, object.key())).or_default().push(names.masked_fields(value));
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
    pub(crate) fn object_id(&self, resource: &Resource, key: &Key) -> String {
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
        let mut masked = String::with_capacity(text.len());
        let mut rest = text;
        while let Some((at, length)) = find_time_or_uid(rest) {
            let found = &rest[at..at + length];
            masked.push_str(&rest[..at]);
            masked.push_str(match self.uids.get(found) {
                Some(name) => name,
                None if found.contains('T') => TIME,
                None => unknown_uid.unwrap_or(found),
            });
            rest = &rest[at + length..];
        }
        masked.push_str(rest);
        let named = self.generated.iter().fold(masked, |text, (name, stable)| text.replace(name, stable));
        mask_unix_times(named)
    }

    fn masked_fields(&self, object: &Value) -> Fields {
        let generation = object["metadata"]["generation"].to_string();
        let mask = |(path, value): (String, String)| {
            // A generation counts writes, so only whether it was observed can be compared.
            let value = match path.ends_with(".observedGeneration") {
                true => if value == generation { CURRENT } else { OUTDATED }.into(),
                false => self.mask(&value),
            };
            (self.mask(&path), value)
        };
        fields(object).into_iter().map(mask).collect()
    }
}

/// The position and length of the first RFC 3339 time or UUID. A regular expression here took an eighth of an exploration.
fn find_time_or_uid(text: &str) -> Option<(usize, usize)> {
    const DATE: &[u8] = b"dddd-dd-ddT";
    const UID: &[u8] = b"xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
    let bytes = text.as_bytes();
    let has_shape = |at: usize, shape: &[u8]| {
        let fits = |(byte, class): (&u8, &u8)| match class {
            b'd' => byte.is_ascii_digit(),
            b'x' => matches!(byte, b'0'..=b'9' | b'a'..=b'f'),
            _ => byte == class,
        };
        bytes.get(at..at + shape.len()).is_some_and(|part| part.iter().zip(shape).all(fits))
    };
    let end_of = |from: usize, others: &[u8]| {
        let count = bytes[from..].iter().take_while(|byte| byte.is_ascii_digit() || others.contains(byte)).count();
        (count > 0).then_some(from + count)
    };
    let time_at = |at: usize| {
        let zone = end_of(has_shape(at, DATE).then_some(at + DATE.len())?, b":.")?;
        let end = match bytes.get(zone)? {
            b'Z' => zone + 1,
            b'+' | b'-' => end_of(zone + 1, b":")?,
            _ => return None,
        };
        Some((at, end - at))
    };
    text.match_indices('-').find_map(|(dash, _)| {
        let uid = dash.checked_sub(8).filter(|&at| has_shape(at, UID)).map(|at| (at, UID.len()));
        uid.or_else(|| time_at(dash.checked_sub(4)?))
    })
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

/// An object's unmasked values as JSON, without those that are [`IGNORED`].
pub(crate) fn fields(object: &Value) -> Fields {
    let mut fields = Fields::new();
    flatten(object, "", &mut fields);
    fields
}

fn flatten(value: &Value, path: &str, out: &mut Fields) {
    match value {
        _ if IGNORED.contains(&path) => {}
        Value::Object(fields) => {
            let dot = if path.is_empty() { "" } else { "." };
            fields.iter().for_each(|(name, value)| flatten(value, &format!("{path}{dot}{name}"), out));
        }
        Value::Array(items) => {
            let mut items: Vec<&Value> = items.iter().collect();
            if matches!(path.rsplit('.').next(), Some("conditions" | "finalizers" | "ownerReferences")) {
                items.sort_by_key(|&item| [item, &item["type"], &item["kind"], &item["name"]].map(Value::as_str));
            }
            for (at, item) in items.into_iter().enumerate() {
                let path = format!("{path}[{at}]");
                let known = out.len();
                flatten(item, &path, out);
                // An empty item has a meaning: as a rule of a NetworkPolicy, it allows everything.
                if item.is_object() && out.len() == known {
                    out.insert(path, "{}".into());
                }
            }
        }
        Value::Null => {}
        Value::Bool(_) | Value::Number(_) | Value::String(_) => _ = out.insert(path.into(), value.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_uids_are_masked_within_text() {
        for (text, masked) in [
            ("é-2026-01-02T03:04:05Z, 2026-01-02T03:04:05.5-07:00.", "é-<time>, <time>."),
            ("a-0b5e2f0c-6d1a-4c57-9a0e-3f8f6f1d2c44-b", "a-<uid of no existing object>-b"),
            (
                "2026-01-02 2026-01-02T 0b5e2f0c-6d1a 2026-01-02T03",
                "2026-01-02 2026-01-02T 0b5e2f0c-6d1a 2026-01-02T03",
            ),
        ] {
            assert_eq!(Names::default().mask(text), masked);
        }
    }
}
