use super::*;
use alloc::string::ToString;
use informer_core::object::Metadata;
use serde::Serialize;
use serde_json::json;
use serde_json::value::RawValue;

const MASK: FieldMask = FieldMask(&[
    ("metadata", FieldMask(&[("name", FieldMask::ALL), ("addedLater", FieldMask::ALL)])),
    ("status", FieldMask(&[("ratios", FieldMask::ALL)])),
]);

#[derive(Serialize)]
struct Gauge<S> {
    metadata: Metadata,
    spec: u8,
    status: S,
}

fn gauge<S>(status: S) -> Gauge<S> {
    let metadata = json!({"name": "a", "uid": "u", "addedLater": [1], "managedFields": [{"manager": "kubectl"}]});
    Gauge { metadata: serde_json::from_value(metadata).unwrap(), spec: 1, status }
}

#[test]
fn field_mask_keeps_only_its_fields_of_text_and_of_typed_objects() {
    let object = gauge(Some(json!({"ratios": {"a": 1}, "other": 2})));
    let expected = json!({"metadata": {"name": "a", "addedLater": [1]}, "status": {"ratios": {"a": 1}}});
    assert_eq!(MASK.to_value(&object).unwrap(), expected);
    assert_eq!(MASK.parse(&serde_json::to_vec(&object).unwrap()).unwrap(), expected);
    assert_eq!(FieldMask::ALL.to_value(&object).unwrap(), serde_json::to_value(&object).unwrap());
    assert_eq!(MASK.to_value(&gauge(None::<u8>)).unwrap(), json!({"metadata": expected["metadata"], "status": null}));
}

#[test]
fn field_mask_returns_the_whole_object_if_its_shape_differs() {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    enum Tagged {
        Ratios(u8),
    }
    let raw = RawValue::from_string(r#"{"ratios": 7}"#.into()).unwrap();
    let statuses: [&dyn erased_serde::Serialize; 4] = [&"text", &[1], &Tagged::Ratios(7), &raw];
    for object in statuses.map(gauge) {
        assert_eq!(MASK.to_value(&object).unwrap(), serde_json::to_value(&object).unwrap());
    }
    for json in [r#"{"spec": 1, "status": [1]}"#, r#"{"spec": 1, "st\u0061tus": {"ratios": 7}}"#] {
        assert_eq!(MASK.parse(json.as_bytes()).unwrap(), serde_json::from_str::<Value>(json).unwrap());
    }
}

#[test]
fn field_mask_rejects_invalid_json_outside_its_fields() {
    assert!(MASK.parse(br#"{"spec": [}"#).is_err());
    assert!(MASK.parse(b"{} x").unwrap_err().to_string().contains("trailing characters"));
}

#[test]
fn field_mask_keeps_the_digits_of_an_f32() {
    #[derive(Serialize)]
    struct Status {
        ratios: [f32; 1],
    }
    for mask in [MASK, FieldMask::ALL] {
        assert_eq!(mask.to_value(&gauge(Status { ratios: [0.1] })).unwrap()["status"]["ratios"][0], 0.1);
    }
}
