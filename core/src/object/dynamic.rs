//! [`DynamicObject`]: an object of any kind that keeps its JSON.

use super::number::serialize_members;
use super::{DecodeError, LossyObjectMeta, Object, Resource};
use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use serde::de::{DeserializeOwned, MapAccess, Visitor};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Map, Value};

/// An object whose type is not known at compile time: its metadata, and the JSON as the server sent it.
///
/// List items may lack `kind` and `apiVersion` in their JSON. [`kind`](Self::kind), [`api_version`](Self::api_version)
/// and `Serialize` still provide them.
///
/// ```
/// # mod informer_tokio { pub use informer_core::{object::DynamicObject, object::Object, object::Resource}; }
/// use informer_tokio::{DynamicObject, Object, Resource};
///
/// let widgets = Resource::namespaced("example.com", "v1", "widgets", "Widget");
/// let json = br#"{"metadata": {"name": "a"}, "spec": {"size": 3}}"#;
/// let widget = DynamicObject::decode(json, &widgets).unwrap();
/// assert_eq!((widget.kind(), widget.api_version()), ("Widget", "example.com/v1"));
///
/// #[derive(serde::Deserialize)]
/// struct Sized {
///     spec: Spec,
/// }
/// #[derive(serde::Deserialize)]
/// struct Spec {
///     size: u32,
/// }
/// assert_eq!(widget.parse::<Sized>().unwrap().spec.size, 3);
/// ```
#[derive(Clone, Debug)]
pub struct DynamicObject {
    api_version: String,
    kind: String,
    metadata: LossyObjectMeta,
    json: Box<str>,
}

/// The fields that are parsed from every object's JSON.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Header {
    #[serde(default)]
    api_version: String,
    #[serde(default)]
    kind: String,
    #[serde(default)]
    metadata: LossyObjectMeta,
}

impl DynamicObject {
    /// `group/version` of the object.
    pub fn api_version(&self) -> &str {
        &self.api_version
    }

    /// Kind of the object.
    pub fn kind(&self) -> &str {
        &self.kind
    }

    /// The JSON text as the server sent it.
    pub fn json(&self) -> &str {
        &self.json
    }

    /// Removes the field at `path`, if there is one. Use it in a transform to save memory: `managedFields` are often
    /// half of an object.
    ///
    /// ```
    /// # mod informer_tokio { pub use informer_core::{object::DynamicObject, object::Object, object::Resource}; }
    /// use informer_tokio::{DynamicObject, Object, Resource};
    ///
    /// let widgets = Resource::namespaced("example.com", "v1", "widgets", "Widget");
    /// let json = br#"{"metadata": {"name": "a", "managedFields": [{"manager": "kubectl"}]}, "spec": {"size": 3}}"#;
    /// let widget = DynamicObject::decode(json, &widgets)?.without(&["metadata", "managedFields"]);
    /// assert_eq!(widget.json(), r#"{"metadata":{"name":"a"},"spec":{"size": 3}}"#);
    /// # Ok::<(), informer_core::object::DecodeError>(())
    /// ```
    ///
    /// Do not remove identifying fields: a transform whose result has no name is rejected. Passing the result to an
    /// update erases the field on the server too, except for `managedFields`.
    #[must_use = "this returns the modified object"]
    pub fn without(mut self, path: &[&str]) -> Self {
        if let Some(json) = Members::without(&self.json, path) {
            if path.first() == Some(&"metadata") {
                let header: Header = serde_json::from_str(&json).expect("removing a member leaves a valid object");
                self.metadata = header.metadata;
            }
            self.json = json.into_boxed_str();
        }
        self
    }

    /// Reads the JSON as a type of yours.
    ///
    /// # Errors
    ///
    /// If the JSON does not fit the type.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, DecodeError> {
        super::json::from_str(&self.json)
    }
}

impl<'de> Deserialize<'de> for DynamicObject {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = Box::<RawValue>::deserialize(deserializer)?;
        let header: Header = super::json::from_str(json.get()).map_err(serde::de::Error::custom)?;
        Ok(DynamicObject {
            api_version: header.api_version,
            kind: header.kind,
            metadata: header.metadata,
            json: json.get().into(),
        })
    }
}

/// Writes all fields of the object, and adds `apiVersion` and `kind` if the server left them out of a list item.
impl Serialize for DynamicObject {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // Parsed, because only serde_json can write a `RawValue`.
        let mut fields: Map<String, Value> = serde_json::from_str(&self.json).map_err(serde::ser::Error::custom)?;
        for (name, value) in [("apiVersion", self.api_version()), ("kind", self.kind())] {
            if !value.is_empty() {
                fields.insert(name.into(), value.into());
            }
        }
        serialize_members(&fields, serializer)
    }
}

impl Object for DynamicObject {
    type Meta = LossyObjectMeta;
    const DYNAMIC: bool = true;

    fn resource() -> Resource {
        panic!("a DynamicObject has no resource of its own: pass one when you create the informer")
    }

    fn metadata(&self) -> &LossyObjectMeta {
        &self.metadata
    }

    fn api_version_and_kind(&self) -> (String, String) {
        (self.api_version.clone(), self.kind.clone())
    }

    fn decode(json: &[u8], resource: &Resource) -> Result<Self, DecodeError> {
        let text = &*super::repair_utf8(json);
        // Parse the whole document, not only the header, so that the stored text is valid JSON.
        let mut header: Header = super::json::from_str(text)?;
        if header.api_version.is_empty() {
            header.api_version = resource.api_version();
        }
        if header.kind.is_empty() {
            header.kind = resource.kind.to_string();
        }
        Ok(DynamicObject {
            api_version: header.api_version,
            kind: header.kind,
            metadata: header.metadata,
            json: text.to_owned().into_boxed_str(),
        })
    }

    fn kept_json(&self) -> Option<String> {
        Some(self.json.to_string())
    }

    /// True if both have the same members with the same text, ignoring `kind` and `apiVersion`, which a list omits.
    fn is_same(&self, other: &Self) -> bool {
        self.api_version == other.api_version
            && (self.json == other.json || self.fields().is_some_and(|fields| other.fields() == Some(fields)))
    }
}

/// The members of a JSON object, in their order.
struct Members<'a>(Vec<(String, &'a RawValue)>);

impl Members<'_> {
    /// The text without the value at `path`; `None` if there is none.
    fn without(json: &str, path: &[&str]) -> Option<String> {
        let (gone, within) = path.split_first()?;
        let Members(members) = serde_json::from_str(json).ok()?;
        let mut text = String::with_capacity(json.len());
        let mut found = false;
        text.push('{');
        for (name, value) in members {
            let changed =
                if name == *gone && !within.is_empty() { Members::without(value.get(), within) } else { None };
            let is_gone = name == *gone && within.is_empty();
            found |= is_gone || changed.is_some();
            if is_gone {
                continue;
            }
            if text.len() > 1 {
                text.push(',');
            }
            text += &serde_json::to_string(&name).expect("a string always serializes");
            text.push(':');
            text += changed.as_deref().unwrap_or_else(|| value.get());
        }
        text.push('}');
        found.then_some(text)
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Members<'a> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct InOrder;

        impl<'de> Visitor<'de> for InOrder {
            type Value = Vec<(String, &'de RawValue)>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<Self::Value, M::Error> {
                let mut members = Vec::new();
                while let Some(member) = map.next_entry()? {
                    members.push(member);
                }
                Ok(members)
            }
        }

        deserializer.deserialize_map(InOrder).map(Members)
    }
}

impl DynamicObject {
    fn fields(&self) -> Option<BTreeMap<String, &str>> {
        let fields: BTreeMap<String, &RawValue> = serde_json::from_str(&self.json).ok()?;
        let said = |name: &String| name != "kind" && name != "apiVersion";
        Some(fields.into_iter().filter(|(name, _)| said(name)).map(|(name, text)| (name, text.get())).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;

    #[test]
    fn without_removes_only_that_field_from_json_and_metadata() {
        let pods = Resource::namespaced("", "v1", "pods", "Pod");
        let json = concat!(
            r#"{"kind":"Pod", "metadata":{"managedFields":[{"a":"}"}],"name":"a","annotations":{"x":"1","y":"\"2"},"#,
            r#""uid":"u","managedFields":null}, "s\u0070ec":{"x":[1, 2],"y":{}}}"#
        );
        let pod = |path: &[&str]| DynamicObject::decode(json.as_bytes(), &pods).unwrap().without(path);
        for path in [&[][..], &["status"], &["metadata", "labels"], &["metadata", "name", "a"], &["spec", "x", "0"]] {
            assert_eq!(pod(path).json(), json, "{path:?}");
        }
        let stripped = pod(&["metadata", "managedFields"]);
        let left = r#"{"kind":"Pod","metadata":{"name":"a","annotations":{"x":"1","y":"\"2"},"uid":"u"},"spec":{"x":[1, 2],"y":{}}}"#;
        assert_eq!((stripped.json(), stripped.kind(), stripped.api_version()), (left, "Pod", "v1"));
        let bare = stripped.without(&["metadata", "annotations", "x"]).without(&["spec"]);
        assert_eq!(bare.json(), r#"{"kind":"Pod","metadata":{"name":"a","annotations":{"y":"\"2"},"uid":"u"}}"#);
        let metadata = bare.metadata();
        assert_eq!((&*metadata.name, metadata.annotations.get("x"), &metadata.annotations["y"]), ("a", None, "\"2"));
    }

    #[test]
    fn an_object_is_the_same_in_a_list_and_in_an_event() {
        let pods = Resource::namespaced("", "v1", "pods", "Pod");
        let read = |json: &str| DynamicObject::decode(json.as_bytes(), &pods).unwrap();
        let listed = read(r#"{"metadata":{"name":"a"},"spec":{"x":1}}"#);
        let event = read(r#"{"kind":"Pod","apiVersion":"v1","metadata":{"name":"a"},"spec":{"x":1}}"#);
        assert!(listed.is_same(&listed) && listed.is_same(&event) && event.is_same(&listed));
        for other in [r#"{"metadata":{"name":"a"},"spec":{"x":2}}"#, r#"{"metadata":{"name":"a"}}"#] {
            let other = read(other);
            assert!(!listed.is_same(&other) && !other.is_same(&event), "{}", format!("{other:?}"));
        }
    }
}
