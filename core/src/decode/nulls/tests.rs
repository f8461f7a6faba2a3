#![allow(dead_code, reason = "the types only accept or reject a document")]

use super::*;
use crate::decode::parent::probe;
use core::cell::Cell;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::collections::{BTreeMap, HashMap};
use std::vec::Vec;
use std::{format, vec};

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
    let edited = fit_to_type(document.to_string().as_bytes(), &WIDGETS, counting, Inspector::of::<T>()).unwrap();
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
    for value in [json!({"text": null, "list": [{"a": null}, null]}), json!([1, {"a/b": null}]), large_map(Value::Null)]
    {
        let (edited, _) = edit::<Flattened>(json!({"text": null, "free": value, "inner": value}));
        assert_eq!(edited, json!({"free": value, "inner": value}));
    }
    assert_eq!(edit::<Flattened>(json!({"text": null, "free": null})).0, json!({"free": null}));
}

#[test]
fn flatten_keeps_the_nulls_of_a_value_in_50_elements_and_then_stops_searching() {
    let (edited, passes) = edit::<Vec<Flattened>>(json!(vec![json!({"text": null, "free": {"a": null}}); 100]));
    assert_eq!(edited[49], json!({"free": {"a": null}}));
    assert_eq!(edited[50], json!({"free": {}}));
    assert_eq!(passes, 101 + 150);
}

#[test]
fn type_that_swallows_errors_gets_no_null_back() {
    #[derive(Deserialize)]
    struct Route {
        #[serde(flatten)]
        note: Note,
        #[serde(flatten)]
        secure: Option<Secure>,
        backend: Backend,
    }
    #[derive(Deserialize)]
    struct Secure {
        #[serde(default)]
        hosts: Vec<String>,
        tls: Note,
    }
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Backend {
        Known(Note),
        Other(Value),
    }

    let (edited, _) =
        edit::<Route>(json!({"text": null, "hosts": null, "tls": {"text": null}, "backend": {"text": null}}));
    assert!(matches!(Route::deserialize(edited), Ok(Route { secure: Some(_), backend: Backend::Known(_), .. })));
}

#[test]
fn null_that_one_variant_rejects_stays_in_another() {
    #[derive(Deserialize)]
    #[serde(tag = "kind", content = "spec")]
    enum Adjacent {
        Note(Note),
        Any(Value),
    }

    let mut elements = vec![json!({"type": "Note", "text": null, "inner": {"a": null}}); 50];
    elements.push(json!({"type": "Any", "text": null}));
    assert_eq!(edit::<Vec<Tagged>>(json!(elements)).0[50], elements[50]);
    let entries = json!({"a": {"kind": "Note", "spec": {"text": null}}, "b": {"kind": "Any", "spec": {"text": null}}});
    assert_eq!(edit::<BTreeMap<String, Adjacent>>(entries.clone()).0["b"], entries["b"]);
}

#[test]
fn nulls_in_a_large_flattened_map_take_few_passes() {
    #[derive(Deserialize)]
    struct Entries {
        #[serde(flatten)]
        entries: BTreeMap<String, String>,
        free: Value,
    }

    let mut document = large_map(Value::Null);
    document["free"] = json!({"a": null});
    assert_eq!(edit::<Entries>(document), (json!({"free": {"a": null}}), 5));
}
