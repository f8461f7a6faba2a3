use super::*;
use crate::object::{Condition, Metadata};
use core::net::SocketAddr;
use serde::{Deserialize, Serialize};

#[derive(Deserialize, Serialize)]
struct Parent<S> {
    metadata: Metadata,
    spec: u8,
    status: S,
}

#[derive(Deserialize, Serialize)]
enum Phase {
    New,
    Done,
}

#[derive(Deserialize, Serialize)]
struct With<V> {
    id: String,
    value: V,
}

fn seen_in<S: DeserializeOwned + Serialize>(parent: Value) -> Value {
    seen_with::<S>(&parent, Misfits::Ignore)
}

/// The status that the type `S` sees, or the error.
fn seen_with<S: DeserializeOwned + Serialize>(parent: &Value, misfits: Misfits) -> Value {
    let parent = decode_with::<Parent<S>>(parent.to_string().as_bytes(), probe::<Parent<S>>, misfits, &decode_json);
    parent.map_or_else(|error| error.to_string().into(), |parent| json!(parent.status))
}

fn stored(owned: &str, status: &Value) -> Value {
    json!({"metadata": {"managedFields": [{"fieldsV1": {owned: {}}}]}, "spec": 1, "status": status})
}

fn seen<S: DeserializeOwned + Serialize>(status: Value) -> Value {
    seen_in::<Option<S>>(stored("f:status", &status))
}

/// What a field of the type `V` sees. The id beside it must stay.
#[track_caller]
fn field<V: DeserializeOwned + Serialize>(value: Value) -> Value {
    let mut status = seen::<With<V>>(json!({"value": value, "id": "a"}));
    assert_eq!(status["id"], "a", "{status}");
    status["value"].take()
}

#[test]
fn default_status_is_absent_until_it_is_written() {
    let status = json!({"observedGeneration": 0, "id": "a", "value": 1});
    assert_eq!(seen_in::<Option<Value>>(stored("f:spec", &status)), Value::Null);
    assert_eq!(seen_in::<Option<Value>>(stored("f:status", &status)), status);
    assert_eq!(seen_in::<With<u8>>(stored("f:spec", &status))["id"], "a");

    let untracked = |status: &Value| seen_in::<Option<Value>>(json!({"metadata": {}, "spec": 1, "status": status}));
    assert_eq!(untracked(&json!({"observedGeneration": 0, "conditions": []})), Value::Null);
    assert_eq!(untracked(&status), status);
}

#[test]
fn status_of_the_library_is_absent_unless_the_type_can_hold_its_rollout() {
    #[derive(Deserialize, Serialize)]
    #[serde(deny_unknown_fields)]
    struct Status<U> {
        url: U,
        conditions: Vec<Condition>,
    }
    let conditions = [Condition::new("RolledOut", false, "Waiting", "")];
    let status = json!({"observedGeneration": 1, "conditions": conditions});
    assert_eq!(seen::<With<u8>>(status.clone()), Value::Null);
    assert_eq!(seen::<Status<String>>(status.clone()), json!({"url": "", "conditions": conditions}));
    assert_eq!(seen::<Status<SocketAddr>>(status), Value::Null);
}

#[test]
fn misfit_counts_as_missing_and_its_neighbours_stay() {
    assert_eq!(field::<Option<Phase>>(json!("Newer")), Value::Null);
    assert_eq!(field::<Option<Phase>>(json!({"Newer": {"a": 1}})), Value::Null);
    assert_eq!(field::<Vec<Phase>>(json!(["Newer", "Newer", "Done"])), json!(["Done"]));
    assert_eq!(field::<BTreeMap<u8, Phase>>(json!({"1": "Done", "2": "Newer", "a/~": "New"})), json!({"1": "Done"}));
    assert_eq!(field::<Result<u8, u8>>(json!({"Newer": 1, "Err": 2})), json!({"Err": 2}));
}

#[test]
fn required_field_gets_a_stand_in() {
    assert_eq!(field::<Phase>(json!("Newer")), "New");
    assert_eq!(field::<Result<u8, u8>>(json!("Newer")), json!({"Ok": 0}));
    assert_eq!(field::<core::net::IpAddr>(json!(1)), "0.0.0.0");
    assert_eq!(field::<With<Vec<u8>>>(json!(1)), json!({"id": "", "value": []}));
    let items = json!([{"id": "b", "value": "Newer"}, {"id": "c"}]);
    assert_eq!(field::<Vec<With<Phase>>>(items), json!([{"id": "b", "value": "New"}, {"id": "c", "value": "New"}]));
}

#[test]
fn flattened_and_tagged_fields_are_fitted() {
    #[derive(Deserialize, Serialize)]
    struct Flat {
        #[serde(flatten)]
        inner: With<Phase>,
    }
    #[derive(Deserialize, Serialize)]
    #[serde(tag = "type")]
    enum Tagged {
        Disk { size: u8 },
    }
    assert_eq!(seen::<Flat>(json!({"id": "a", "value": "Newer"})), json!({"id": "a", "value": "New"}));
    assert_eq!(field::<Tagged>(json!({"type": "Newer"})), json!({"type": "Disk", "size": 0}));
}

#[test]
fn error_stays_if_it_is_in_the_spec_or_an_id_would_be_hidden() {
    let parent = json!({"metadata": {}, "status": {"id": "a"}, "spec": "x"});
    assert_eq!(seen_in::<With<u8>>(parent), "spec: invalid type: string, expected u8");
    assert_eq!(seen::<With<SocketAddr>>(json!({"id": "a"})), "status: missing field `value`");
}

#[test]
fn failed_first_reconcile_leaves_no_status_for_a_type_with_required_fields() {
    #[derive(serde::Deserialize)]
    #[allow(dead_code)]
    struct Provisioned {
        id: String,
        volumes: Vec<String>,
        conditions: Vec<Value>,
    }

    let has_status = |volumes: Value, condition: &str| {
        let parent =
            json!({"status": {"observedGeneration": 1, "volumes": volumes, "conditions": [{"type": condition}]}});
        with_fitting_status(parent, probe::<BTreeMap<String, Provisioned>>).unwrap() != json!({})
    };
    assert!(!has_status(json!([]), "Ready"));
    assert!(has_status(json!(["v-1"]), "Ready") && has_status(json!([]), "RolledOut"));
}

fn strictly<V: DeserializeOwned + Serialize>(value: Value) -> Value {
    seen_with::<With<V>>(&stored("f:status", &json!({"id": "a", "value": value})), Misfits::Reject)
}

#[test]
fn misfit_is_an_error_that_names_its_field() {
    for (error, field) in [
        (strictly::<Phase>(json!("Newer")), "value"),
        (strictly::<Option<Phase>>(json!("Newer")), "value"),
        (strictly::<u8>(json!(300)), "value"),
        (strictly::<Vec<Phase>>(json!(["Done", "Newer"])), "value[1]"),
        (strictly::<With<Phase>>(json!({"value": "Newer"})), "value.value"),
        (strictly::<Option<With<SocketAddr>>>(json!({"id": "b"})), "value"),
    ] {
        assert!(error.as_str().unwrap().starts_with(&format!("status.{field} does not fit")), "{error}");
    }
}

#[test]
fn misfits_exclude_missing_values_other_variants_and_members_of_the_library() {
    #[derive(Deserialize, Serialize)]
    enum Open {
        New,
        #[serde(other)]
        Unknown,
    }
    #[derive(Deserialize, Serialize)]
    #[serde(deny_unknown_fields)]
    struct Closed {
        id: String,
    }
    assert_eq!(strictly::<u8>(Value::Null)["value"], 0);
    assert_eq!(strictly::<With<Open>>(json!({"value": "Newer"}))["value"], json!({"id": "", "value": "Unknown"}));
    let parent = stored("f:status", &json!({"id": "a", "observedGeneration": 1, "conditions": [{"type": "Ready"}]}));
    assert_eq!(seen_with::<Closed>(&parent, Misfits::Reject), json!({"id": "a"}));
}

#[test]
fn fitting_reports_an_unknown_or_missing_variant() {
    let variants = |mut document: Value, probe: Probe| fit(&mut document, "", &Value::Null, probe).unwrap();
    assert_eq!(variants(json!({"id": 1, "value": "Done"}), probe::<With<Phase>>), Variants::Stored);
    assert_eq!(variants(json!({"id": 1}), probe::<With<Option<Phase>>>), Variants::Stored);
    assert_eq!(variants(json!({"id": "a"}), probe::<With<Phase>>), Variants::Invented);
    for probe in [probe::<With<Phase>>, probe::<With<Option<Phase>>>] {
        assert_eq!(variants(json!({"id": "a", "value": "Newer"}), probe), Variants::Invented);
    }
}

#[test]
fn misspelled_field_of_the_status_is_not_read_as_unset() {
    #[derive(serde::Deserialize)]
    #[allow(dead_code, reason = "only decoded")]
    struct Bucket {
        status: Option<BucketStatus>,
    }
    #[derive(serde::Deserialize)]
    #[allow(dead_code, reason = "only decoded")]
    struct BucketStatus {
        keep_data: Option<bool>,
    }
    let json = br#"{"status": {"keepData": true}}"#;
    assert!(decode_with::<Bucket>(json, probe::<Bucket>, Misfits::Reject, &decode_json).is_err());
}
