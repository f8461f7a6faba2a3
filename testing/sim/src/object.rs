//! [`StoredObject`]: one version of one object, kept as the JSON text that goes over the wire.
//!
//! The text is built once, when the object is written, and lists and watches copy it. Stored offsets allow the two
//! edits that they need: a list item of a built-in type has no `kind` or `apiVersion`, and the object in a DELETED
//! event has the version of the deletion.

use crate::shape::Shape;
use crate::text::{self, Members, members, open_member, push_string, push_strings, same};
use crate::validate::OwnerReference;
use informer_core::object::Key;
use serde::de::IgnoredAny;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// One version of one object.
pub struct StoredObject {
    key: Key,
    uid: Box<str>,
    version: u64,
    text: Box<str>,
    /// Offset of the digits of `resourceVersion` in `text`.
    version_at: u32,
    /// Length of the `kind` and `apiVersion` members after the opening brace, including the trailing comma.
    type_meta_len: u32,
    labels: Box<[(Box<str>, Box<str>)]>,
    /// The values of [`Shape::fields`].
    fields: Box<[Box<str>]>,
}

impl StoredObject {
    /// Namespace and name.
    pub fn key(&self) -> &Key {
        &self.key
    }

    /// The `uid`.
    pub fn uid(&self) -> &str {
        &self.uid
    }

    /// The `resourceVersion`.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// The whole object as JSON.
    pub fn json(&self) -> &str {
        &self.text
    }

    /// The value of a label.
    pub fn label(&self, name: &str) -> Option<&str> {
        self.labels.iter().find(|(existing, _)| &**existing == name).map(|(_, value)| &**value)
    }

    /// Returns the value of a selectable field, or an empty string if it is unset.
    pub(crate) fn field(&self, shape: &Shape, path: &str) -> &str {
        match path {
            "metadata.name" => self.key.name(),
            "metadata.namespace" => self.key.namespace(),
            _ => match shape.fields.iter().zip(&self.fields).find(|(have, _)| *have == path).map_or("", |it| it.1) {
                "" if !shape.custom && matches!(path, "spec.unschedulable" | "spec.hostNetwork") => "false",
                value => value,
            },
        }
    }

    /// Appends the object as an item of a list.
    pub(crate) fn push_item(&self, out: &mut Vec<u8>, custom: bool) {
        if custom {
            out.extend_from_slice(self.text.as_bytes());
            return;
        }
        out.push(b'{');
        out.extend_from_slice(&self.text.as_bytes()[1 + self.type_meta_len as usize..]);
    }

    /// How many bytes [`push_item`](Self::push_item) appends.
    pub(crate) fn item_len(&self, custom: bool) -> usize {
        self.text.len() - if custom { 0 } else { self.type_meta_len as usize }
    }

    /// Appends a watch frame of type `kind`, in which the object has `version` as its `resourceVersion`.
    pub(crate) fn push_frame(&self, out: &mut Vec<u8>, kind: &str, version: u64) {
        out.extend_from_slice(br#"{"type":""#);
        out.extend_from_slice(kind.as_bytes());
        out.extend_from_slice(br#"","object":"#);
        let text = self.text.as_bytes();
        if version == self.version {
            out.extend_from_slice(text);
        } else {
            let (head, tail) = text.split_at(self.version_at as usize);
            out.extend_from_slice(head);
            out.extend_from_slice(version.to_string().as_bytes());
            out.extend_from_slice(&tail[digits(self.version)..]);
        }
        out.extend_from_slice(b"}\n");
    }
}

impl std::fmt::Debug for StoredObject {
    /// Prints only the key and version, because an object may hold a Secret's data.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{}", self.key, self.version)
    }
}

fn digits(version: u64) -> usize {
    version.checked_ilog10().unwrap_or(0) as usize + 1
}

type Pairs = BTreeMap<Box<str>, Box<str>>;

/// Labels or annotations as they are sent. A null stands for an empty string.
type SentPairs = BTreeMap<Box<str>, Option<Box<str>>>;

/// An object split into its members, so that it can be checked and changed before it is stored.
#[derive(Clone, Debug, Default)]
pub(crate) struct Draft<'a> {
    pub(crate) kind: String,
    pub(crate) api_version: String,
    pub(crate) name: String,
    pub(crate) generate_name: String,
    pub(crate) namespace: String,
    pub(crate) uid: String,
    /// The `resourceVersion` that the client sent, not the one that the object will get.
    pub(crate) version: String,
    pub(crate) generation: Option<i64>,
    pub(crate) created: String,
    /// `deletionTimestamp`; empty unless the object is marked for deletion.
    pub(crate) deleted: String,
    /// `deletionGracePeriodSeconds`; 0 if only finalizers delay the removal.
    pub(crate) grace: Option<i64>,
    pub(crate) finalizers: Vec<String>,
    /// The other metadata members, as raw JSON.
    meta: Vec<(Cow<'a, str>, &'a str)>,
    /// The top-level members other than `kind`, `apiVersion` and `metadata`, as raw JSON.
    body: Vec<(Cow<'a, str>, &'a str)>,
}

impl<'a> Draft<'a> {
    /// Splits an object into its members. They are served unchanged, so the text should be minified ([`text::minify`]).
    pub(crate) fn read(text: &'a str) -> Result<Draft<'a>, serde_json::Error> {
        let top = members(text)?;
        let meta = top.object("metadata")?;
        // Reject values of the wrong type instead of ignoring them. Otherwise a numeric `resourceVersion` would count
        // as absent, and make a conditional write unconditional.
        let string = |path: &str| meta.typed::<String>(path).map(Option::unwrap_or_default);
        let mut draft = Draft {
            kind: top.typed("kind")?.unwrap_or_default(),
            api_version: top.typed("apiVersion")?.unwrap_or_default(),
            name: string("metadata.name")?,
            generate_name: string("metadata.generateName")?,
            namespace: string("metadata.namespace")?,
            uid: string("metadata.uid")?,
            version: string("metadata.resourceVersion")?,
            generation: meta.typed("metadata.generation")?,
            created: string("metadata.creationTimestamp")?,
            deleted: string("metadata.deletionTimestamp")?,
            grace: meta.typed("metadata.deletionGracePeriodSeconds")?,
            finalizers: meta.typed("metadata.finalizers")?.unwrap_or_default(),
            ..Draft::default()
        };
        // Check these types now, because the code that reads them later cannot report an error.
        for path in ["metadata.labels", "metadata.annotations"] {
            meta.typed::<SentPairs>(path)?;
        }
        meta.typed::<Vec<OwnerReference>>("metadata.ownerReferences")?;
        meta.typed::<Vec<BTreeMap<String, IgnoredAny>>>("metadata.managedFields")?;
        const PARSED_OR_DROPPED: [&str; 11] = [
            "name",
            "generateName",
            "namespace",
            "uid",
            "resourceVersion",
            "generation",
            "creationTimestamp",
            "deletionTimestamp",
            "deletionGracePeriodSeconds",
            "finalizers",
            "selfLink",
        ];
        // The server treats null, an empty list and an empty map as absent, and omits them.
        draft.meta = filter_members(&meta, |name, value| {
            !PARSED_OR_DROPPED.contains(&name) && !matches!(value, "null" | "[]" | "{}")
        });
        draft.body = filter_members(&top, |name, _| !matches!(name, "kind" | "apiVersion" | "metadata"));
        Ok(draft)
    }

    /// Returns the raw JSON of a top-level member other than `kind`, `apiVersion` and `metadata`.
    pub(crate) fn get(&self, name: &str) -> Option<&'a str> {
        find(&self.body, name)
    }

    /// Replaces or appends a top-level member, or removes it if `value` is `None`.
    pub(crate) fn set(&mut self, name: &'static str, value: Option<&'a str>) {
        replace(&mut self.body, name, value);
    }

    /// Like [`set`](Self::set), for metadata that the server does not manage.
    pub(crate) fn set_meta(&mut self, name: &'static str, value: Option<&'a str>) {
        replace(&mut self.meta, name, value);
    }

    /// Copies the finalizers and the metadata that the server does not manage from `other`.
    pub(crate) fn set_all_meta(&mut self, other: &Draft<'a>) {
        self.meta.clone_from(&other.meta);
        self.finalizers.clone_from(&other.finalizers);
    }

    pub(crate) fn meta(&self, name: &str) -> Option<&'a str> {
        find(&self.meta, name)
    }

    /// Returns the labels or the annotations, sorted by key.
    pub(crate) fn pairs(&self, name: &str) -> Pairs {
        let sent: SentPairs = self.meta(name).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
        sent.into_iter().map(|(key, value)| (key, value.unwrap_or_default())).collect()
    }

    /// Returns true if the object is marked for deletion.
    pub(crate) fn is_terminating(&self) -> bool {
        !self.deleted.is_empty()
    }

    /// Returns true if the objects are equal apart from metadata and status.
    pub(crate) fn same_spec(&self, other: &Draft<'_>) -> bool {
        same_except(&self.body, &other.body, Some("status"))
    }

    /// Returns true if the objects are equal apart from metadata.
    pub(crate) fn same_content(&self, other: &Draft<'_>) -> bool {
        same_except(&self.body, &other.body, None)
    }

    /// Returns true if two states of one object are equal apart from their version. Assumes that their name, uid and
    /// creation time are equal.
    pub(crate) fn same_object(&self, other: &Draft<'_>) -> bool {
        self.generation == other.generation
            && self.generate_name == other.generate_name
            && self.deleted == other.deleted
            && self.grace == other.grace
            && self.finalizers == other.finalizers
            && same_except(&self.meta, &other.meta, None)
            && self.same_content(other)
    }

    /// Builds the stored object with `version`.
    pub(crate) fn finish(&self, shape: &Shape, version: u64) -> StoredObject {
        let capacity: usize =
            self.meta.iter().chain(&self.body).map(|(name, value)| name.len() + value.len() + 4).sum();
        let mut out = String::with_capacity(capacity + 320);
        out.push('{');
        out.push_str(&shape.type_meta());
        // `out` has the opening brace but not yet the comma, so its length equals that of the members plus their comma.
        let type_meta_len = out.len();
        open_member(&mut out, "metadata");
        out.push('{');
        for (name, value) in [
            ("name", &self.name),
            ("generateName", &self.generate_name),
            ("namespace", &self.namespace),
            ("uid", &self.uid),
        ] {
            if !value.is_empty() {
                open_member(&mut out, name);
                push_string(&mut out, value);
            }
        }
        open_member(&mut out, "resourceVersion");
        out.push('"');
        let version_at = out.len();
        out.push_str(&version.to_string());
        out.push('"');
        if let Some(generation) = self.generation {
            open_member(&mut out, "generation");
            out.push_str(&generation.to_string());
        }
        for (name, value) in [("creationTimestamp", &self.created), ("deletionTimestamp", &self.deleted)] {
            if !value.is_empty() {
                open_member(&mut out, name);
                push_string(&mut out, value);
            }
        }
        if let Some(grace) = self.grace {
            open_member(&mut out, "deletionGracePeriodSeconds");
            out.push_str(&grace.to_string());
        }
        push_all(&mut out, &self.meta);
        if !self.finalizers.is_empty() {
            open_member(&mut out, "finalizers");
            push_strings(&mut out, &self.finalizers);
        }
        out.push('}');
        push_all(&mut out, &self.body);
        out.push('}');

        let labels = self.pairs("labels");
        StoredObject {
            key: Key::new(&self.namespace, &self.name),
            uid: self.uid.as_str().into(),
            version,
            version_at: version_at as u32,
            type_meta_len: type_meta_len as u32,
            labels: labels.into_iter().collect(),
            fields: self.fields(shape),
            text: out.into_boxed_str(),
        }
    }

    /// The values of [`Shape::fields`].
    fn fields(&self, shape: &Shape) -> Box<[Box<str>]> {
        // Most selectable fields share a parent, and a spec is long, so reuse the last parsed parent.
        let mut parent_name = "";
        let mut parent = Members::default();
        let mut values = Vec::with_capacity(shape.fields.len());
        for path in &shape.fields {
            let (top, rest) = path.split_once('.').unwrap_or((path, ""));
            if parent_name != top {
                parent_name = top;
                parent = self.get(top).and_then(|text| members(text).ok()).unwrap_or_default();
            }
            let mut names = rest.split('.');
            let mut value = names.next().and_then(|name| parent.get(name));
            for name in names {
                value = value.and_then(|text| members(text).ok()).and_then(|level| level.get(name));
            }
            values.push(if rest.is_empty() { scalar(self.get(top)) } else { scalar(value) });
        }
        values.into()
    }
}

/// Returns a value as field selectors compare it: a string's content, the text of a number or boolean, or else "".
fn scalar(value: Option<&str>) -> Box<str> {
    match value {
        None | Some("null") => "".into(),
        Some(text) if text.starts_with('"') => serde_json::from_str(text).unwrap_or_default(),
        Some(text) if text.starts_with(['{', '[']) => "".into(),
        Some(text) => text.into(),
    }
}

fn filter_members<'a>(all: &Members<'a>, keep: impl Fn(&str, &str) -> bool) -> Vec<(Cow<'a, str>, &'a str)> {
    all.iter()
        .filter(|(name, value)| keep(name, value))
        .map(|(name, value)| (Cow::Owned(name.to_owned()), value))
        .collect()
}

fn find<'a>(list: &[(Cow<'a, str>, &'a str)], name: &str) -> Option<&'a str> {
    list.iter().find(|(existing, _)| existing == name).map(|(_, value)| *value)
}

fn replace<'a>(list: &mut Vec<(Cow<'a, str>, &'a str)>, name: &'static str, value: Option<&'a str>) {
    match (list.iter().position(|(existing, _)| existing == name), value) {
        (Some(at), Some(value)) => list[at].1 = value,
        (Some(at), None) => {
            list.remove(at);
        }
        (None, Some(value)) => list.push((Cow::Borrowed(name), value)),
        (None, None) => {}
    }
}

fn same_except(a: &[(Cow<'_, str>, &str)], b: &[(Cow<'_, str>, &str)], except: Option<&str>) -> bool {
    let counted = |list: &[(Cow<'_, str>, &str)]| list.iter().filter(|(name, _)| Some(&**name) != except).count();
    counted(a) == counted(b)
        && a.iter()
            .filter(|(name, _)| Some(&**name) != except)
            .all(|(name, value)| b.iter().any(|(other, existing)| other == name && same(value, existing)))
}

fn push_all(out: &mut String, list: &[(Cow<'_, str>, &str)]) {
    for (name, value) in list {
        open_member(out, name);
        out.push_str(value);
    }
}

/// Returns a request body as minified text. It checks only for UTF-8; parsing detects invalid JSON later.
pub(crate) fn minified_body(body: &[u8]) -> Result<Cow<'_, str>, String> {
    std::str::from_utf8(body).map(text::minify).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use informer_core::Resource;

    fn pods() -> Shape {
        Shape::new(&Resource::namespaced("", "v1", "pods", "Pod"), false)
    }

    #[test]
    fn stored_object_keeps_its_bytes_and_exposes_key_labels_and_fields() {
        let text = r#"{"metadata":{"name":"a","namespace":"n","labels":{"x":"y"}},"spec":{"nodeName":"n1","z":1},"status":{"phase":"Running"}}"#;
        let mut draft = Draft::read(text).unwrap();
        draft.uid = "u".into();
        draft.generation = Some(1);
        let object = draft.finish(&pods(), 41);
        assert_eq!(
            object.json(),
            r#"{"kind":"Pod","apiVersion":"v1","metadata":{"name":"a","namespace":"n","uid":"u","resourceVersion":"41","generation":1,"labels":{"x":"y"}},"spec":{"nodeName":"n1","z":1},"status":{"phase":"Running"}}"#
        );
        assert_eq!(object.key().as_str(), "n/a");
        assert_eq!(object.label("x"), Some("y"));
        assert_eq!(object.field(&pods(), "spec.nodeName"), "n1");
        assert_eq!(object.field(&pods(), "status.phase"), "Running");
        assert_eq!(object.field(&pods(), "metadata.name"), "a");
    }

    #[test]
    fn list_item_omits_type_and_frame_overrides_version() {
        let object = Draft::read(r#"{"metadata":{"name":"a"}}"#).unwrap().finish(&pods(), 9);
        let mut item = Vec::new();
        object.push_item(&mut item, false);
        assert_eq!(item, br#"{"metadata":{"name":"a","resourceVersion":"9"}}"#);
        assert_eq!(item.len(), object.item_len(false));
        let mut frame = Vec::new();
        object.push_frame(&mut frame, "DELETED", 10);
        assert_eq!(
            String::from_utf8(frame).unwrap(),
            "{\"type\":\"DELETED\",\"object\":{\"kind\":\"Pod\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"a\",\"resourceVersion\":\"10\"}}}\n"
        );
    }

    #[test]
    fn comparison_ignores_member_order_and_separates_spec_from_status() {
        let draft = |text: &'static str| Draft::read(text).unwrap();
        let old = draft(r#"{"metadata":{"name":"a"},"spec":{"x":1,"y":2},"status":{"s":1}}"#);
        assert!(old.same_object(&draft(r#"{"status":{"s":1},"metadata":{"name":"a"},"spec":{"y":2,"x":1}}"#)));
        let status = draft(r#"{"metadata":{"name":"a"},"spec":{"x":1,"y":2},"status":{"s":2}}"#);
        assert!(old.same_spec(&status) && !old.same_object(&status));
        assert!(!old.same_spec(&draft(r#"{"metadata":{"name":"a"},"spec":{"x":1}}"#)));
    }

    #[test]
    fn empty_metadata_is_omitted() {
        let text =
            r#"{"metadata":{"name":"a","labels":{},"annotations":null,"finalizers":[],"deletionTimestamp":null}}"#;
        let object = Draft::read(text).unwrap().finish(&pods(), 9);
        assert_eq!(object.json(), r#"{"kind":"Pod","apiVersion":"v1","metadata":{"name":"a","resourceVersion":"9"}}"#);
    }

    #[test]
    fn deletion_metadata_round_trips() {
        let text = r#"{"kind":"Pod","apiVersion":"v1","metadata":{"name":"a","resourceVersion":"9","deletionTimestamp":"2026-01-01T00:00:00Z","deletionGracePeriodSeconds":0,"labels":{"x":"y"},"finalizers":["a/b","c/d"]}}"#;
        let draft = Draft::read(text).unwrap();
        assert!(draft.is_terminating());
        assert_eq!((draft.grace, &*draft.finalizers), (Some(0), ["a/b".to_owned(), "c/d".to_owned()].as_slice()));
        assert_eq!(draft.finish(&pods(), 9).json(), text);
    }

    #[test]
    fn non_string_labels_annotations_and_finalizers_are_rejected() {
        assert!(Draft::read(r#"{"metadata":{"name":"a","labels":{"x":1}}}"#).is_err());
        assert!(Draft::read(r#"{"metadata":{"name":"a","annotations":{"x":1}}}"#).is_err());
        assert!(Draft::read(r#"{"metadata":{"name":"a","finalizers":[1]}}"#).is_err());
        assert!(Draft::read(r#"{"metadata":7}"#).is_err());
    }

    #[test]
    fn digits_matches_printed_length() {
        for version in [0, 1, 9, 10, 99, 100, u64::MAX] {
            assert_eq!(digits(version), version.to_string().len());
        }
    }
}
