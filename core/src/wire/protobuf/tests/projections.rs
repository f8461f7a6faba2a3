//! The check of a projection's fields, and shapes that must not fall back to JSON.
#![allow(dead_code, reason = "mostly the names of the fields matter")]

use super::*;
use crate::object::protobuf::FieldReport;
use crate::projection;
use alloc::collections::BTreeMap;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use serde::Deserializer;

/// Defines types that deserialize with camelCase names.
macro_rules! shapes {
    ($($item:item)*) => {$(
        #[derive(Debug, Deserialize, PartialEq)]
        #[serde(rename_all = "camelCase")]
        $item
    )*};
}

fn report<P: Object>() -> FieldReport {
    P::PROJECTION.unwrap().check_fields(&P::resource())
}

#[test]
fn required_fields_that_are_often_unset_are_named_and_no_others() {
    shapes! {
        struct Projected { metadata: Meta, spec: Spec, status: Option<Status> }
        struct Meta { name: String, namespace: String, generation: i64, creation_timestamp: String, deletion_timestamp: String, labels: BTreeMap<String, String> }
        struct Spec { replicas: i32, strategy: Strategy, template: Template, paused: bool }
        struct Strategy { r#type: Type }
        enum Type { RollingUpdate, Recreate }
        struct Template { metadata: Labels, spec: PodSpec }
        struct Labels { labels: BTreeMap<String, String> }
        struct PodSpec { restart_policy: String, active_deadline_seconds: i64, affinity: Option<Affinity>, containers: Vec<Container> }
        struct Affinity {}
        struct Container { name: String, image: String, args: Vec<String> }
        struct Status { #[serde(default)] replicas: i32, updated_replicas: Option<i32>, ready_replicas: i32, available_replicas: u8 }
    }
    projection!(Projected of Deployment, without metadata);
    let expected = ["metadata.deletionTimestamp", "spec.template.spec.activeDeadlineSeconds"];
    assert_eq!(report::<Projected>().unset, expected);
    assert!(Projected::protobuf_schema(&Projected::resource()).is_some());
}

#[test]
fn check_gives_user_code_no_invented_value() {
    fn with<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i32, D::Error> {
        std::panic!("invented {}", i32::deserialize(deserializer)?)
    }
    shapes! {
        struct Projected { metadata: Converted, spec: Spec, status: Status }
        #[serde(from = "Defaults")]
        struct Converted;
        struct Defaults { name: Option<String> }
        struct Spec { active_deadline_seconds: Manual }
        struct Status { #[serde(deserialize_with = "with")] start_time: i32 }
    }
    impl From<Defaults> for Converted {
        fn from(defaults: Defaults) -> Self {
            std::panic!("invented {defaults:?}")
        }
    }
    #[derive(Debug, PartialEq)]
    struct Manual;
    impl<'de> Deserialize<'de> for Manual {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            with(deserializer).map(|_| Manual)
        }
    }
    projection!(Projected of Pod, without metadata);
    assert_eq!(report::<Projected>().unset, ["spec.activeDeadlineSeconds", "status.startTime"]);
}

#[test]
fn names_are_checked_in_variants_and_beside_flatten_but_a_working_alias_passes() {
    shapes! {
        struct Projected { spec: Spec, status: Status }
        struct Spec { #[serde(alias = "nodeName")] node: Option<String>, #[serde(alias = "hostName")] host: Option<String>, kind: Option<String> }
        struct Status { container_statuses: Option<Vec<Container>>, #[serde(flatten)] rest: serde_json::Value }
        struct Container { state: State }
        enum State { Terminated { #[serde(default)] exit_code: i32 }, Waiting(Waiting), #[serde(alias = "running")] Up {} }
        struct Waiting { why: Option<String> }
    }
    projection!(Projected of Pod, without metadata);
    let report = report::<Projected>();
    let names = Vec::from_iter(report.unknown.iter().map(|field| field.name));
    assert_eq!(names, ["host", "hostName", "kind", "why", "exit_code"]);
    assert_eq!(report.unknown[4].prefix, "status.containerStatuses[].state.terminated.");
    assert_eq!(report.unnamed.as_deref(), Some("status"));
}

#[test]
fn enums_newtype_keys_and_nulls_decode_without_json_to_the_value_of_json() {
    shapes! {
        struct Projected { spec: Spec, status: Status }
        struct Spec { containers: Vec<Empty>, node_selector: BTreeMap<Label, String> }
        struct Empty {}
        #[derive(Eq, PartialOrd, Ord)]
        struct Label(String);
        struct Status { container_statuses: Vec<Container> }
        struct Container { state: State }
        #[serde(rename_all_fields = "camelCase")]
        enum State { Running {}, Terminated { exit_code: i32, #[serde(default)] started_at: String } }
    }
    projection!(Projected of Pod, without metadata);
    let schema = Projected::protobuf_schema(&PODS).unwrap();
    let terminated = nested(3, &[int(1, 137), bytes(5, "")]);
    let pod = |state: &[Vec<u8>]| {
        let container = bytes(8, nested(2, state));
        [bytes(2, nested(7, &[bytes(1, "zone"), bytes(2, "a")])), nested(3, &[container.clone(), container])].concat()
    };
    let from_json = |pod: &[u8]| Projected::decode(schema.to_json(pod).unwrap().as_bytes(), &PODS).ok();

    let valid = pod(core::slice::from_ref(&terminated));
    let direct: Projected = schema.deserialize_projection(&valid).unwrap();
    assert_eq!(
        direct.status.container_statuses[1].state,
        State::Terminated { exit_code: 137, started_at: String::new() }
    );
    assert_eq!(Some(direct), from_json(&valid));
    for invalid in [pod(&[]), pod(&[bytes(2, ""), terminated])] {
        assert_eq!((schema.deserialize_projection::<Projected>(&invalid), from_json(&invalid)), (None, None));
    }
}

#[test]
fn code_around_a_remote_derive_gets_no_invented_value_and_a_catch_all_variant_passes() {
    shapes! {
        struct Projected { spec: Checked, status: Status }
        #[serde(remote = "Self")]
        struct Checked { active_deadline_seconds: i64 }
        struct Status { container_statuses: Option<Vec<Container>> }
        struct Container { state: State }
        enum State { Running {}, Paused {}, #[serde(other)] Unknown }
    }
    impl<'de> Deserialize<'de> for Checked {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            std::panic!("invented {:?}", Checked::deserialize(deserializer)?)
        }
    }
    projection!(Projected of Pod, without metadata);
    let report = report::<Projected>();
    assert_eq!(report.unset, ["spec.activeDeadlineSeconds"]);
    assert_eq!(Vec::from_iter(report.unknown.iter().map(|field| field.name)), ["paused"]);
}

#[test]
fn field_that_swallows_errors_loses_no_value_to_a_null_or_a_numeric_key() {
    fn lenient<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Option<T>, D::Error> {
        Ok(T::deserialize(deserializer).ok())
    }
    shapes! {
        struct Keys { #[serde(deserialize_with = "lenient")] spec: Option<Spec> }
        struct Spec { node_selector: BTreeMap<u16, String> }
        struct Times { #[serde(deserialize_with = "lenient")] status: Option<Status> }
        struct Status { conditions: Vec<Condition> }
        struct Condition { #[serde(default)] last_probe_time: String }
    }
    projection!(Keys of Pod, without metadata);
    projection!(Times of Pod, without metadata);
    let schema = Keys::protobuf_schema(&PODS).unwrap();
    let pod = [bytes(2, nested(7, &[bytes(1, "80"), bytes(2, "a")])), bytes(3, bytes(2, bytes(3, "")))].concat();
    assert_eq!(Keys::decode_protobuf(&pod, schema, &PODS).unwrap().spec.unwrap().node_selector[&80], "a");
    assert_eq!(Times::decode_protobuf(&pod, schema, &PODS).unwrap().status.unwrap().conditions.len(), 1);
}

#[test]
fn omitted_field_gets_no_zero_value_if_it_is_a_pointer_or_unknown() {
    shapes! {
        struct Pointer { spec: Replicas }
        struct Replicas { replicas: i32 }
        struct Unknown { spec: Newer }
        struct Newer { spare_replicas: i32 }
        struct Custom { status: Ready }
        struct Ready { ready_replicas: i32 }
    }
    projection!(Pointer of Deployment, without metadata);
    projection!(Unknown of Deployment, without metadata);
    projection!(Custom, Resource::namespaced("example.com", "v1", "deployments", "Deployment"), without metadata);
    let json = br#"{"spec":{},"status":{}}"#;
    assert!(Pointer::decode(json, &Pointer::resource()).is_err());
    assert!(Unknown::decode(json, &Unknown::resource()).is_err());
    assert!(Custom::decode(json, &Custom::resource()).is_err());
}
