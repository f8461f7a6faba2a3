//! Watch bodies. The result does not depend on chunking, and each frame that serde_json accepts is emitted promptly and
//! in order.
//!
//! The first byte selects the chunking and whether the limits are small. The rest is the body.

use crate::bytes::{Bytes, cut};
use crate::json::{describe, expect, is_deep, members};
use informer_core::object::Version;
use informer_core::wire::{Control, FrameDecoder, Limits, Progress, RawBatch, Status, WireError};
use serde_json::Value;
use serde_json::value::RawValue;

type Outcome = (Vec<String>, Result<bool, WireError>);

/// Checks one fuzz input.
///
/// # Panics
///
/// If a check fails.
pub fn run(data: &[u8]) {
    let mut data = Bytes::new(data);
    let seed = data.byte();
    let body = data.rest();
    let limits =
        if seed >= 0xc0 { Limits { frame_bytes: usize::from(seed - 0xbf) * 8, depth: 5 } } else { Limits::default() };

    let whole = read(&[body], limits);
    assert_eq!(whole, read(&cut(body, seed), limits), "cut by {seed}");
    if body.len() <= 4096 {
        assert_eq!(whole, read(&cut(body, 0), limits), "byte by byte");
    }
    if let (Ok(body), true) = (core::str::from_utf8(body), limits == Limits::default()) {
        compare(&whole.0, body);
    }
}

/// Parses the chunks. Returns a description of each frame, and the error or whether the body may end here.
fn read(chunks: &[&[u8]], limits: Limits) -> Outcome {
    let mut decoder = FrameDecoder::new(limits);
    let mut seen = Vec::new();
    for chunk in chunks {
        let mut rest = *chunk;
        loop {
            let mut batch = RawBatch::new();
            let progress = decoder.feed(rest, &mut batch);
            seen.extend(batch.iter().map(|item| describe(&item)));
            match progress {
                Ok(Progress::All) => break,
                Ok(Progress::Control { consumed, control }) => {
                    seen.push(format!("{control:?}"));
                    rest = &rest[consumed..];
                }
                Err(error) => {
                    // The quoted excerpt depends on the chunking.
                    let error = if let WireError::NotJson { .. } = error {
                        WireError::NotJson { prefix: String::new() }
                    } else {
                        error
                    };
                    return (seen, Err(error));
                }
            }
        }
    }
    (seen, Ok(decoder.is_clean()))
}

/// Asserts that each frame that serde_json finds was emitted, up to the first invalid one.
fn compare(seen: &[String], body: &str) {
    if is_deep(body) {
        return;
    }
    let mut seen = seen.iter();
    for frame in serde_json::Deserializer::from_str(body).into_iter::<&RawValue>() {
        let Ok(frame) = frame else { return };
        let Some(expected) = model(frame.get()) else { return };
        let got = seen.next().unwrap_or_else(|| panic!("nothing came of the frame {}", frame.get()));
        match expected {
            Expected::Is(expected) => assert_eq!(*got, expected),
            Expected::EndsWith(json) => assert!(got.ends_with(&json), "{got} does not end with {json}"),
        }
    }
}

/// The expected description of a frame.
enum Expected {
    Is(String),
    /// serde_json cannot parse the object into a `Value`, so only the end of the description is known.
    EndsWith(String),
}

/// The expected result for a frame. `None` if the frame is invalid, which ends the stream.
fn model(frame: &str) -> Option<Expected> {
    let members = members(frame)?;
    let last = |wanted: &str| members.iter().rev().find(|(name, _)| name == wanted).map(|(_, value)| *value);
    let object = last("object").map(RawValue::get);
    let control = |control: Control| Some(Expected::Is(format!("{control:?}")));
    let Some(event_type) = last("type").filter(|value| value.get().starts_with('"')) else {
        return control(Control::Error(Status::from_json(frame.as_bytes())?));
    };
    // A string with a lone surrogate is invalid, so it names no event type.
    let Ok(event_type) = serde_json::from_str::<String>(event_type.get()) else {
        return control(Control::Error(Status::from_json(frame.as_bytes())?));
    };
    let kind = match event_type.as_str() {
        "ADDED" => "Added",
        "MODIFIED" => "Modified",
        "DELETED" => "Deleted",
        "BOOKMARK" => {
            let object: Value = serde_json::from_str(object.unwrap_or("null")).ok()?;
            let version = object.pointer("/metadata/resourceVersion").and_then(Value::as_str).unwrap_or("");
            let end = object.pointer("/metadata/annotations/k8s.io~1initial-events-end").and_then(Value::as_str);
            return control(Control::Bookmark {
                version: Version::new(version),
                initial_events_end: end == Some("true"),
            });
        }
        // The `status` target checks the contents of a Status.
        "ERROR" => return Some(Expected::EndsWith(")".into())),
        _ => return Some(Expected::EndsWith(" }".into())),
    };
    let json = object?;
    Some(expect(kind, json).map_or_else(|| Expected::EndsWith(json.to_owned()), Expected::Is))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_model_knows_an_event_from_what_is_none() {
        assert!(model(r#"{"type":"ADDED"}"#).is_none());
        let Some(Expected::Is(event)) = model(r#"{"type":"ADDED","object":{"metadata":{"name":"a"}}}"#) else {
            panic!()
        };
        assert_eq!(event, r#"Added ["", "a", "", "", "", ""] {"metadata":{"name":"a"}}"#);
    }
}
