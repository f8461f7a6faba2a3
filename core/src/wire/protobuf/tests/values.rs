//! Single objects: edge values, projections, and the choice between protobuf and JSON.

use super::*;
use crate::decode::Codec;
use crate::object::{DynamicObject, MetadataOnly, Schema};
use k8s_openapi::api::core::v1::Pod;
use serde_json::value::RawValue;
use serde_json::{Value, json};

fn value(kind: &str, object: &[u8]) -> Option<Value> {
    Schema::find("v1", kind).unwrap().deserialize(object)
}

#[test]
fn zero_values_follow_the_json_options() {
    let metadata = nested(1, &[bytes(1, b"a\xff"), bytes(2, ""), int(7, 0), bytes(8, ""), int(10, 0)]);
    let object = [metadata, nested(2, &[int(4, -1), int(11, 0)]), bytes(3, nested(2, &[bytes(1, ""), bytes(3, "")]))];
    let expected = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a\u{fffd}", "deletionGracePeriodSeconds": 0},
        "spec": {"containers": null, "terminationGracePeriodSeconds": -1},
        "status": {"conditions": [{"type": "", "lastProbeTime": null}]},
    });
    assert_eq!(value("Pod", &object.concat()), Some(expected));
}

#[test]
fn timestamps_cover_years_0_to_9999() {
    let time =
        |seconds, nanos| Some(value("Event", &nested(10, &[int(1, seconds), int(2, nanos)]))?["eventTime"].take());
    assert_eq!(time(0, 0).unwrap(), "1970-01-01T00:00:00.000000Z");
    assert_eq!(time(-1, 1999).unwrap(), "1969-12-31T23:59:59.000001Z");
    assert_eq!(time(-62_167_219_200, 0).unwrap(), "0000-01-01T00:00:00.000000Z");
    assert_eq!(time(253_402_300_799, 999_999_999).unwrap(), "9999-12-31T23:59:59.999999Z");
    assert_eq!([time(i64::MAX, 0), time(i64::MIN, 0), time(0, 1_000_000_000)], [None, None, None]);
}

#[test]
fn unknown_fields_are_skipped_and_a_second_metadata_is_rejected() {
    let pod = pod("a", "1", "::1");
    assert_eq!(
        value("Pod", &[pod.clone(), int(15, 1), bytes(99, "x"), bytes(99, "y")].concat()).unwrap(),
        value("Pod", &pod).unwrap()
    );
    assert_eq!(value("Pod", &[pod, bytes(1, bytes(1, "b"))].concat()), None);
}

#[test]
fn deeply_nested_embedded_json_is_an_error_with_its_path() {
    let object = bytes(1, bytes(17, bytes(7, bytes(1, "[".repeat(10_000) + &"]".repeat(10_000)))));
    let error = Codec::<Pod>::new(PODS).build_protobuf(&object).unwrap_err().to_string();
    assert!(error.starts_with("metadata.managedFields[0].fieldsV1") && error.contains("too deeply"), "{error}");
}

#[test]
fn vectors_have_no_spare_capacity() {
    let pod = Codec::<Pod>::new(PODS).build_protobuf(&pod("a", "1", "")).unwrap();
    assert_eq!((pod.metadata.managed_fields.unwrap().capacity(), pod.spec.unwrap().containers.capacity()), (1, 2));
}

#[test]
#[allow(dead_code)]
fn type_that_reads_more_than_the_tables_know_uses_json() {
    #[derive(Deserialize)]
    struct Status<C> {
        phase: String,
        conditions: Vec<C>,
    }
    #[derive(Deserialize)]
    struct Known {
        reason: String,
    }
    #[derive(Deserialize)]
    struct Newer {
        reason: String,
        invented: Option<bool>,
    }
    fn uses_protobuf<T: Object>() -> bool {
        Codec::<T>::new(PODS).accept().prefers_protobuf()
    }
    assert!(uses_protobuf::<Pod>() && uses_protobuf::<MetadataOnly<Pod>>() && uses_protobuf::<View<Status<Known>>>());
    assert!(!uses_protobuf::<View<Status<Newer>>>());
    assert!(
        !uses_protobuf::<View<Value>>() && !uses_protobuf::<View<Box<RawValue>>>() && !uses_protobuf::<DynamicObject>()
    );
    assert!(!Codec::<Pod>::new(Resource::namespaced("", "v2", "pods", "Pod")).accept().prefers_protobuf());
}

#[test]
fn typed_transform_keeps_protobuf_and_json_transform_does_not() {
    let codec = Codec::<View<Address>>::new(PODS).map(|pod| Ok(pod.metadata.name));
    assert_eq!(codec.build_protobuf(&pod("a", "1", "::1")).unwrap(), "a");
    let rewriting = codec.map_json(|json| Ok(json.to_vec()));
    assert!(!rewriting.accept().prefers_protobuf() && rewriting.build_protobuf(&pod("a", "1", "::1")).is_err());
}

#[test]
#[allow(dead_code, reason = "only the names of the fields matter")]
fn unknown_fields_of_a_projection_have_their_paths() {
    #[derive(Deserialize)]
    struct Projected {
        spec: Spec,
        status: Option<k8s_openapi::api::core::v1::PodStatus>,
    }
    #[derive(Deserialize)]
    struct Spec {
        volumes: Vec<Volume>,
    }
    /// Except for `name`, its fields are those of an inline message.
    #[derive(Deserialize)]
    struct Volume {
        name: String,
        host_path: Option<Source>,
        secret: Option<Source>,
    }
    #[derive(Deserialize)]
    struct Source {
        path: String,
    }
    crate::projection!(Projected of k8s_openapi::api::core::v1::Pod, without metadata);

    let unknown = Projected::PROJECTION.unwrap().check_fields(&Projected::resource()).unknown;
    let paths = Vec::from_iter(unknown.iter().map(|field| field.prefix.clone() + field.name));
    assert_eq!(paths, ["spec.volumes[].host_path", "spec.volumes[].secret.path"]);
    assert!(unknown[0].known.contains(&"hostPath"));
    assert_eq!(Projected::protobuf_schema(&PODS), None);
}
