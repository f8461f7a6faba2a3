#![allow(dead_code, reason = "the types only accept or reject a document")]

use super::*;
use crate::decode::parent::probe;
use core::cell::Cell;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::collections::{BTreeMap, HashMap};
use std::vec::Vec;

const WIDGETS: Resource = Resource::namespaced("example.com", "v1", "widgets", "Widget");

std::thread_local!(static PASSES: Cell<usize> = const { Cell::new(0) });

#[derive(Deserialize)]
struct Note {
    #[serde(default)]
    text: String,
    inner: Option<Value>,
}

#[derive(Deserialize)]
struct Flattened {
    #[serde(flatten)]
    note: Note,
    free: Value,
}

#[derive(Deserialize)]
#[serde(tag = "type")]
enum Tagged {
    Note(Note),
    Any { text: Value },
}

/// Returns the edited document, which must fit, and how often it was deserialized.
fn edit<T: DeserializeOwned>(document: Value) -> (Value, usize) {
    let counting: Probe = |document| {
        PASSES.set(PASSES.get() + 1);
        probe::<T>(document)
    };
    let edited = without_rejected_nulls(document.to_string().as_bytes(), &WIDGETS, counting).unwrap();
    serde_json::from_str::<T>(&edited).unwrap();
    (serde_json::from_str(&edited).unwrap(), PASSES.take())
}

fn large_map(entry: Value) -> Value {
    Value::Object((0..1_500).map(|n| (format!("a/{n}"), entry.clone())).collect())
}

#[test]
fn nulls_in_a_large_map_take_one_edit() {
    assert_eq!(edit::<BTreeMap<String, String>>(large_map(Value::Null)), (json!({}), 2));
    let notes = json!([large_map(json!({"text": null, "inner": null}))]);
    assert_eq!(edit::<Vec<HashMap<String, Note>>>(notes), (json!([large_map(json!({"inner": null}))]), 2));
}

#[test]
fn null_under_a_rejected_key_leaves_the_other_entries() {
    assert_eq!(edit::<BTreeMap<u8, Option<u8>>>(json!({"1": null, "x": null})).0, json!({"1": null}));
}

#[test]
fn flatten_keeps_the_nulls_of_a_value() {
    for value in [json!({"text": null, "list": [{"a": null}, null]}), Value::Null, large_map(Value::Null)] {
        let (edited, _) = edit::<Flattened>(json!({"text": null, "free": value, "inner": value, "unread": value}));
        assert_eq!(edited, json!({"free": value, "inner": value, "unread": value}));
    }
}

#[test]
fn null_that_one_variant_rejects_stays_in_another() {
    let (edited, _) = edit::<Vec<Tagged>>(json!([{"type": "Note", "text": null}, {"type": "Any", "text": null}]));
    assert_eq!(edited, json!([{"type": "Note"}, {"type": "Any", "text": null}]));
}

#[test]
fn nulls_in_many_buffered_entries_take_a_bounded_number_of_passes() {
    #[derive(Deserialize)]
    struct Entries {
        #[serde(flatten)]
        entries: BTreeMap<String, Note>,
    }

    let entries = large_map(json!({"text": null, "free": {"a": null}}));
    let (edited, passes) = edit::<BTreeMap<String, Flattened>>(entries);
    assert_eq!(edited, large_map(json!({"free": {"a": null}})));
    assert!(passes < 100, "{passes}");
    assert_eq!(edit::<Entries>(large_map(json!({"text": null}))), (large_map(json!({})), 3));
}
