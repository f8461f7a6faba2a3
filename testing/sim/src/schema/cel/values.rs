//! Converts JSON to the values that a CEL rule sees on a server.

use crate::schema::normalize::fill_defaults;
use crate::schema::{NAME_FIELDS, Schema};
use base64::prelude::{BASE64_STANDARD, Engine};
use kube_cel::cel::{Value as Cel, functions};
use serde_json::Value;
use std::collections::HashMap;
use std::sync::Arc;

/// A rule can name a field such as `namespace` as `__namespace__` too.
const RESERVED: &str = "true false null in as break const continue else for function if import let loop package \
    namespace return var void while";

/// The order of the items of sets and keyed lists.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Order {
    AsSent,
    ByKey,
}

/// An object with its defaults, and with only the names in its metadata.
pub(super) fn visible(object: &Value, schema: Schema<'_>) -> Value {
    let mut object = object.clone();
    fill_defaults(&mut object, schema);
    if let Some(metadata) = object["metadata"].as_object_mut() {
        metadata.retain(|field, _| NAME_FIELDS.contains(&field.as_str()));
    }
    object
}

pub(super) fn convert(value: &Value, schema: Schema<'_>, order: Order) -> Cel {
    match value {
        Value::Null => Cel::Null,
        Value::Bool(value) => Cel::Bool(*value),
        Value::Number(number) => match number.as_i64() {
            Some(integer) if schema.text("type") != "number" => Cel::Int(integer),
            Some(_) | None => Cel::Float(number.as_f64().unwrap_or(f64::NAN)),
        },
        Value::String(text) => formatted(text, schema.text("format")).unwrap_or_else(|| text.as_str().into()),
        Value::Array(list) => {
            let mut list = Vec::from_iter(list);
            if order == Order::ByKey && schema.is_associative() {
                list.sort_by_cached_key(|item| schema.item_key(item));
            }
            Cel::List(Arc::new(list.into_iter().map(|item| convert(item, schema.items(), order)).collect()))
        }
        Value::Object(fields) => {
            let mut map = HashMap::new();
            for (name, value) in fields {
                let converted = convert(value, schema.field(name), order);
                if !schema.declares(name) {
                    map.insert(name.clone(), converted);
                } else if !value.is_null() {
                    if RESERVED.split(' ').any(|word| word == name) {
                        map.insert(format!("__{name}__"), converted.clone());
                    }
                    map.insert(escape(name), converted);
                }
            }
            map.into()
        }
    }
}

fn formatted(text: &str, format: &str) -> Option<Cel> {
    match format {
        "byte" => BASE64_STANDARD.decode(text).ok().map(Cel::from),
        "date" => functions::timestamp(Arc::new(format!("{text}T00:00:00Z"))).ok(),
        "date-time" => functions::timestamp(Arc::new(text.into())).ok(),
        "duration" => functions::duration(Arc::new(text.into())).ok(),
        _ => None,
    }
}

fn escape(name: &str) -> String {
    name.replace("__", "__underscores__").replace('.', "__dot__").replace('-', "__dash__").replace('/', "__slash__")
}
