//! OpenAPI schemas of built-in and custom resources. They decide how objects are pruned, defaulted, validated and merged.

pub(crate) mod builtin;
#[cfg(feature = "cel")]
pub(crate) mod cel;
pub(crate) mod check;
pub(crate) mod normalize;
pub(crate) mod pattern;
pub(crate) mod structural;

use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The only fields of the metadata that a CRD can restrict, and that its CEL rules can read.
const NAME_FIELDS: [&str; 2] = ["name", "generateName"];

/// One node of an OpenAPI v3 schema without references. `null` stands for a value that no schema describes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Schema<'a>(pub(crate) &'a Value);

impl<'a> Schema<'a> {
    /// The schema of a struct's field or of a map's value.
    pub(crate) fn field(self, name: &str) -> Schema<'a> {
        Schema(self.0["properties"].get(name).unwrap_or(&self.0["additionalProperties"]))
    }

    pub(crate) fn items(self) -> Schema<'a> {
        Schema(&self.0["items"])
    }

    pub(crate) fn declares(self, name: &str) -> bool {
        self.0["properties"].get(name).is_some()
    }

    pub(crate) fn allows(self, name: &str) -> bool {
        !self.0.is_object()
            || self.flag("x-kubernetes-preserve-unknown-fields")
            || !self.field(name).0.is_null()
            || (self.flag("x-kubernetes-embedded-resource") && matches!(name, "apiVersion" | "kind" | "metadata"))
    }

    pub(crate) fn flag(self, keyword: &str) -> bool {
        self.0[keyword] == true
    }

    pub(crate) fn text(self, keyword: &str) -> &'a str {
        text(&self.0[keyword])
    }

    pub(crate) fn texts(self, keyword: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        items(&self.0[keyword]).iter().map(text)
    }

    /// True for a list whose items have an identity and are owned one by one.
    pub(crate) fn is_associative(self) -> bool {
        matches!(self.text("x-kubernetes-list-type"), "map" | "set")
    }

    /// The items of a stored keyed list, by [identity](Self::item_key). Of duplicates, the first counts. The items of other lists
    /// cannot be paired with new ones, so there are none.
    pub(crate) fn items_by_key(self, list: Option<&Value>) -> BTreeMap<String, &Value> {
        let list = list.filter(|_| self.text("x-kubernetes-list-type") == "map").map_or(&[][..], items);
        list.iter().rev().map(|item| (self.item_key(item), item)).collect()
    }

    /// The identity of an item of this associative list, as `managedFields` spells it.
    pub(crate) fn item_key(self, item: &Value) -> String {
        if self.text("x-kubernetes-list-type") == "set" {
            return format!("v:{item}");
        }
        let mut names: Vec<&str> = self.texts("x-kubernetes-list-map-keys").collect();
        names.sort_unstable();
        let value = |name: &str| item.get(name).or_else(|| self.items().field(name).0.get("default")).cloned();
        format!("k:{}", names.into_iter().filter_map(|name| Some((name, value(name)?))).collect::<Value>())
    }
}

/// The schema of a whole object: `declared` plus type and metadata. Without `declared`, any field is allowed.
pub(crate) fn of_object(declared: Option<&Value>) -> Value {
    let mut schema = match declared {
        Some(schema) if schema.is_object() => schema.clone(),
        Some(_) | None => json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true}),
    };
    if !schema["properties"].is_object() {
        schema["properties"] = json!({});
    }
    schema["properties"]["apiVersion"] = json!({"type": "string"});
    schema["properties"]["kind"] = json!({"type": "string"});
    schema["properties"]["metadata"] = builtin::expand("meta.ObjectMeta");
    schema["properties"]["metadata"][builtin::ALWAYS] = true.into();
    for name in NAME_FIELDS {
        let restrictions = declared.and_then(|it| it["properties"]["metadata"]["properties"][name].as_object());
        for (keyword, value) in restrictions.into_iter().flatten() {
            schema["properties"]["metadata"]["properties"][name][keyword] = value.clone();
        }
    }
    schema
}

/// A string's content; empty for any other value.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// An array's items; none for any other value.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Removes a field and keeps the order of the others, whichever map `serde_json` was built with.
pub(crate) fn take(object: &mut Value, name: &str) -> Option<Value> {
    let value = object.get_mut(name)?.take();
    object.as_object_mut()?.retain(|key, _| key != name);
    Some(value)
}

pub(crate) fn join(path: &str, name: &str) -> String {
    if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") }
}
