use super::*;
use crate::controller::ReconcileError;
use crate::object::{DecodeError, DynamicObject, Object};
use crate::store::checkpoint::Saved;
use crate::wire::{Limits, ListDecoder, RawBatch, Status};
use alloc::collections::BTreeMap;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;

const MARKER: &str = "hunter2-marker";

fn parse_error<T: DeserializeOwned>(value: Value) -> String {
    #[derive(Deserialize)]
    struct Secret<T> {
        #[serde(rename = "data")]
        _data: BTreeMap<String, T>,
    }
    let json = json!({"data": {"key": value}}).to_string();
    let object = DynamicObject::decode(json.as_bytes(), &"secrets".parse().unwrap()).unwrap();
    object.parse::<Secret<T>>().err().unwrap().to_string()
}

#[test]
fn decode_error_has_the_path_and_the_expectation_but_no_value() {
    #[derive(Deserialize)]
    enum Mode {
        Fast,
    }
    for value in [MARKER.into(), format!("a\"`, expected {MARKER}"), format!("invalid type: {MARKER}\n")] {
        assert_eq!(parse_error::<u16>(json!(value)), "data.key: invalid type: string, expected u16");
        assert_eq!(parse_error::<char>(json!(value)), "data.key: invalid value: string, expected a character");
        assert_eq!(parse_error::<Mode>(json!(value)), "data.key: unknown variant, expected `Fast`");
    }
    assert_eq!(parse_error::<u8>(json!(123_456)), "data.key: invalid value: integer, expected u8");
    assert_eq!(parse_error::<String>(json!(1.5)), "data.key: invalid type: floating point, expected a string");
}

#[test]
fn custom_decode_error_loses_the_value_in_any_spelling() {
    #[derive(Deserialize)]
    #[serde(try_from = "String")]
    struct Url;
    impl TryFrom<String> for Url {
        type Error = String;
        fn try_from(text: String) -> Result<Self, String> {
            Err(match (STANDARD.decode(&text), text.split_once('@')) {
                (Ok(bytes), _) => format!("{} isn't a URL", String::from_utf8_lossy(&bytes)),
                (Err(_), Some((part, _))) => format!("'{part}' isn't a URL"),
                (Err(_), None) => format!("{text} isn't a URL"),
            })
        }
    }
    for value in [MARKER.into(), "s".into(), STANDARD.encode(MARKER), format!("{MARKER}@host")] {
        assert_eq!(parse_error::<Url>(json!(value)), "data.key: <redacted> isn't a URL");
    }
}

#[test]
fn other_paths_from_json_to_an_error_have_no_value() {
    let serde_error = || serde_json::from_value::<u8>(json!(MARKER)).unwrap_err();
    let bad_metadata = json!({"metadata": {"generation": MARKER}}).to_string();
    let header =
        json!({"informerState": 1, "of": "", "schema": "u8", "resourceVersion": "1", "objects": 1}).to_string();
    let line = json!({"key": "a", "uid": "u", "resourceVersion": "1", "object": MARKER}).to_string();
    let saved = |lines: &[&str]| {
        Saved::<u8>::read("", lines.iter().copied(), |json| Ok(serde_json::from_str(json)?)).unwrap_err().to_string()
    };
    let quoted = json!(MARKER).to_string();
    for message in [
        DecodeError::from(serde_error()).to_string(),
        ReconcileError::from(serde_error()).message().into(),
        serde_json::from_str::<DynamicObject>(&bad_metadata).unwrap_err().to_string(),
        saved(&[&quoted]),
        saved(&[&header, &quoted]),
        saved(&[&header, &line]),
    ] {
        assert!(message.contains("invalid type: string, expected ") && !message.contains(MARKER), "{message}");
    }
}

#[test]
fn excerpt_of_an_unexpected_body_ends_before_the_objects_contents() {
    let secret = json!([{"data": {"key": MARKER}}]).to_string();
    let error = ListDecoder::new(Limits::default()).feed(secret.as_bytes(), &mut RawBatch::new()).unwrap_err();
    assert!(error.to_string().ends_with(r#"it begins with "[{"data"…""#), "{error}");
    assert_eq!(Status::from_response(500, secret.as_bytes()).message, r#"[{"data"…"#);
    assert_eq!(Status::from_response(500, format!("k8s\0{MARKER}").as_bytes()).message, "k8s\\u{0}…");
}

#[test]
fn server_message_about_a_secret_keeps_names_and_causes() {
    let body = json!({"stringData": {"key": MARKER, "pin": 1234}});
    for (message, expected) in [
        (
            r#"Secret "s" is invalid: patch: Invalid value: "{\"data\":{\"a\":\"stored: \\\" b\"}}": illegal base64 data"#,
            r#"Secret "s" is invalid: patch: Invalid value: <redacted>: illegal base64 data"#,
        ),
        (r#"patch: Invalid value: "{\"a\":\"cut: off…"#, "patch: Invalid value: <redacted>"),
        ("data: Invalid value: []byte{0x1, 0x2}: too short", "data: Invalid value: <redacted>: too short"),
        (".pin: expected string, got &value.v{Value:1 2}", ".pin: expected string, got <redacted>"),
        ("cannot unmarshal number into Go struct", "cannot unmarshal number into Go struct"),
        ("denied: hunter2-marker, aHVudGVyMi1tYXJrZXI= and 1234", "denied: <redacted>, <redacted> and <redacted>"),
        ("denied: hunter2-mar…", "denied: <redacted>…"),
    ] {
        assert_eq!(redact(message, MessageOrigin::Secret(&body)), expected);
    }
}

#[test]
fn server_message_about_another_kind_loses_only_a_whole_object() {
    let field = "spec.replicas: Invalid value: -1: must be positive";
    assert_eq!(redact(field, MessageOrigin::Server), field);
    let whole = r#"patch: Invalid value: "{\"spec\":{}}": bad"#;
    assert_eq!(redact(whole, MessageOrigin::Server), "patch: Invalid value: <redacted>: bad");
}
