//! What the API server does to an object between storing it and converting it for a reader: it prunes the fields that
//! the storage version's schema lacks, and adds that schema's defaults.

use informer_operator::__private::versions::Place;
use serde_json::Value;

/// `object` without the fields that `schema` lacks. Without a schema, nothing changes.
pub(crate) fn pruned(mut object: Value, schema: &Value) -> Value {
    prune(&mut object, Place::root(schema));
    object
}

/// `object` with the defaults of `schema`. The API server adds them after it has pruned.
pub(crate) fn with_defaults(mut object: Value, schema: &Value) -> Value {
    add_defaults(&mut object, schema);
    object
}

/// Like `with_defaults`, for the status alone. The API server removes a new object's status before validation.
pub(crate) fn with_status_defaults(mut object: Value, schema: &Value) -> Value {
    let status = with_defaults(object["status"].clone(), &schema["properties"]["status"]);
    if let Some(members) = object.as_object_mut().filter(|_| !status.is_null()) {
        members.insert("status".into(), status);
    }
    object
}

fn prune(value: &mut Value, place: Place<'_>) {
    for item in value.as_array_mut().into_iter().flatten() {
        prune(item, place.items());
    }

    let Some(members) = value.as_object_mut() else { return };
    members.retain(|name, member| {
        let Some(place) = place.member(name).place() else { return false };
        prune(member, place);
        !is_forbidden_null(member, place.schema) || !place.schema["default"].is_null()
    });
}

/// Sets the missing fields that have a default, also inside another default.
fn add_defaults(value: &mut Value, schema: &Value) {
    if is_forbidden_null(value, schema) {
        *value = schema["default"].clone();
    }
    for item in value.as_array_mut().into_iter().flatten() {
        add_defaults(item, &schema["items"]);
    }

    let Some(members) = value.as_object_mut() else { return };
    for (name, declared) in schema["properties"].as_object().into_iter().flatten() {
        if !members.contains_key(name) && !declared["default"].is_null() {
            members.insert(name.clone(), declared["default"].clone());
        }
    }
    for (name, member) in members {
        if let Some(declared) = member_schema(schema, name) {
            add_defaults(member, declared);
        }
    }
}

pub(crate) fn member_schema<'a>(schema: &'a Value, name: &str) -> Option<&'a Value> {
    schema["properties"].get(name).or(schema.get("additionalProperties"))
}

fn is_forbidden_null(value: &Value, schema: &Value) -> bool {
    value.is_null() && schema.is_object() && schema["nullable"] != true
}
