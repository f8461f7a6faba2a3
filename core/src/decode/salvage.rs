//! Reads as much metadata as possible from an object that failed to decode.

use super::managed_fields::strip_protobuf;
use crate::object::protobuf::reader::field;
use crate::object::{LossyObjectMeta, OwnerReference, Schema, StringMap, repair_utf8};
use crate::wire::RawItem;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use serde::Deserialize;
use serde_json::value::RawValue;

/// Each field, label and owner is read separately, so a malformed one does not hide the others.
pub(super) fn metadata(raw: &RawItem<'_>) -> LossyObjectMeta {
    let json = repair_utf8(raw.json);
    let fields = Fields::parse(&json).object("metadata");
    LossyObjectMeta {
        name: raw.name.into(),
        namespace: raw.namespace.into(),
        uid: raw.uid.into(),
        resource_version: raw.version.into(),
        generation: fields.get("generation"),
        creation_timestamp: fields.get("creationTimestamp"),
        deletion_timestamp: fields.get("deletionTimestamp"),
        labels: fields.object("labels").strings(),
        annotations: fields.object("annotations").strings(),
        finalizers: fields.array("finalizers").filter_map(|json| serde_json::from_str(json).ok()).collect(),
        owner_references: fields.array("ownerReferences").filter_map(owner).collect(),
    }
}

/// Like [`metadata`], for a protobuf item. If its metadata is malformed, only the identity remains.
pub(super) fn protobuf_metadata(raw: &RawItem<'_>) -> LossyObjectMeta {
    let mut rest = raw.json;
    let metadata = field(&mut rest).map_or(raw.json, |_| &raw.json[..raw.json.len() - rest.len()]);
    let stripped = strip_protobuf(metadata);
    let json = Schema::metadata().and_then(|schema| schema.to_json(stripped.as_deref().unwrap_or(metadata)).ok());
    self::metadata(&RawItem { json: json.unwrap_or_default().as_bytes(), ..*raw })
}

fn owner(json: &str) -> Option<OwnerReference> {
    let fields = Fields::parse(json);
    Some(OwnerReference {
        api_version: fields.get("apiVersion").unwrap_or_default(),
        kind: fields.get("kind").unwrap_or_default(),
        name: fields.get("name")?,
        uid: fields.get("uid").unwrap_or_default(),
        controller: fields.get("controller"),
        block_owner_deletion: fields.get("blockOwnerDeletion"),
    })
}

/// The members of a JSON object, unparsed. Empty for any other value.
struct Fields<'a>(BTreeMap<String, &'a RawValue>);

impl<'a> Fields<'a> {
    fn parse(json: &'a str) -> Self {
        Fields(serde_json::from_str(json).unwrap_or_default())
    }

    fn get<V: Deserialize<'a>>(&self, name: &str) -> Option<V> {
        serde_json::from_str(self.0.get(name)?.get()).ok()
    }

    fn object(&self, name: &str) -> Self {
        Fields(self.get(name).unwrap_or_default())
    }

    fn array(&self, name: &str) -> impl Iterator<Item = &'a str> {
        self.get::<Vec<&RawValue>>(name).into_iter().flatten().map(RawValue::get)
    }

    fn strings(&self) -> StringMap {
        self.0.keys().filter_map(|name| Some((name, self.get::<String>(name)?))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{ItemKind, RawBatch};
    use serde_json::json;

    #[test]
    fn malformed_metadata_does_not_hide_the_rest() {
        let deep = "[".repeat(500) + &"]".repeat(500);
        let json = r#"{"spec":DEEP,"metadata":{"name":"a","uid":"u","resourceVersion":"7","generation":"x",
            "labels":{"a":1,"b":"c"},"annotations":[],"finalizers":[null,"f"],"deletionTimestamp":"soon",
            "ownerReferences":[3,{"apiVersion":"v1","kind":"K","name":"o","uid":5,"controller":true}]}}"#;
        let mut batch = RawBatch::new();
        batch.push(ItemKind::Listed, json.replace("DEEP", &deep).as_bytes());
        let expected = json!({
            "name": "a", "uid": "u", "resourceVersion": "7", "labels": {"b": "c"}, "finalizers": ["f"],
            "deletionTimestamp": "soon",
            "ownerReferences": [{"apiVersion": "v1", "kind": "K", "name": "o", "uid": "", "controller": true}],
        });
        assert_eq!(json!(metadata(&batch.get(0))), expected);
    }
}
