//! Saved state. What is accepted agrees with serde_json, survives writing and reading, and is rejected if a line is missing or extra.
//!
//! The whole input is the file. It is read as an informer of Pods reads it, and once more without the checks of collection and schema.

use informer_core::store::Store;
use informer_core::store::checkpoint::{Saved, SavedError};
use informer_core::{DynamicObject, Object, Resource};
use informer_runtime::informers::informer::InformerSpec;
use serde_json::Value;
use std::collections::BTreeMap;

const PODS: Resource = Resource::namespaced("", "v1", "pods", "Pod");

/// Checks one fuzz input.
///
/// # Panics
///
/// If a check fails.
pub fn run(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let lines: Vec<_> = text.lines().collect();
    let spec = InformerSpec::<DynamicObject>::of(PODS);
    let decode = |json: &str| DynamicObject::decode(json.as_bytes(), &PODS);
    check(&lines, |lines| spec.read_saved(lines.iter().copied(), decode), |pod| pod.json().into());
    check(&lines, |lines| Saved::read_as("", "", lines.iter().copied(), |json| Ok(json.to_owned())), String::clone);
}

/// Checks one way of reading `lines`. `json` serializes an object again.
fn check<T>(lines: &[&str], read: impl Fn(&[&str]) -> Result<Saved<T>, SavedError>, json: fn(&T) -> String) {
    let saved = match read(lines) {
        Ok(saved) => saved,
        Err(SavedError::Line { line, .. }) => return assert!((1..=lines.len().max(1)).contains(&line), "line {line}"),
        Err(_) => return,
    };
    assert_eq!(saved.objects().len() + 1, lines.len());
    assert_field(lines[0], "resourceVersion", saved.version().as_str());
    for (object, line) in saved.objects().iter().zip(&lines[1..]) {
        assert_field(line, "key", object.key().as_str());
        assert_field(line, "uid", &object.uid().to_string());
        assert_field(line, "resourceVersion", object.version().as_str());
    }

    assert!(read(&lines[..lines.len() - 1]).is_err(), "a line is missing");
    assert!(read(&[lines, &lines[lines.len() - 1..]].concat()).is_err(), "a line is extra");

    let write = |saved: &Saved<T>| saved.lines(|value| Ok(json(value))).collect::<Result<Vec<_>, _>>().expect("writes");
    let written = write(&saved);
    let again = read(&written.iter().map(String::as_str).collect::<Vec<_>>()).expect("reads what it wrote");
    assert_eq!(write(&again), written);

    // The last line with a key counts.
    let wanted: BTreeMap<_, _> = saved.objects().iter().map(|object| (object.key().as_str(), json(object))).collect();
    let mut store = Store::new(7);
    store.preload(saved.objects().iter().cloned(), saved.version().clone());
    assert_eq!(store.len(), wanted.len());
    for (key, value) in wanted {
        assert_eq!(store.get(key).map(|object| json(object)), Some(value), "{key}");
    }
}

fn assert_field(line: &str, name: &str, found: &str) {
    // `Value` rejects some lines that are valid here, such as one with the number 1e999 in its object.
    if let Ok(Value::Object(fields)) = serde_json::from_str(line) {
        assert_eq!(fields[name], found, "{name}");
    }
}
