//! The core's features `kube` and `schemars`. Their tests are here because this build has those features.

use informer_core::Object;
use informer_core::decode::Codec;
use informer_core::object::{Condition, MetadataOnly};
use k8s_openapi::api::core::v1::Pod;
use kube::core::{DeserializeGuard, PartialObjectMeta};

#[test]
fn partial_object_meta_requests_only_metadata() {
    let partial = Codec::<PartialObjectMeta<Pod>>::new(Pod::resource()).accept();
    assert_eq!(partial, Codec::<MetadataOnly<Pod>>::new(Pod::resource()).accept());
    let whole = Codec::<Pod>::new(Pod::resource()).accept();
    assert!(partial.prefers_protobuf() && whole.prefers_protobuf() && partial != whole);
    assert!(!Codec::<DeserializeGuard<Pod>>::new(Pod::resource()).accept().prefers_protobuf());
}

#[test]
fn condition_schema_describes_every_serialized_field() {
    let mut conditions = Vec::<Condition>::new();
    Condition::new("Ready", true, "Done", "").observed_generation(1).set_in(&mut conditions, "2026-01-01T00:00:00Z");
    let schema = schemars::schema_for!(Condition).to_value();
    for (name, value) in serde_json::json!(conditions[0]).as_object().unwrap() {
        assert_eq!(schema["properties"][name]["type"], if value.is_string() { "string" } else { "integer" }, "{name}");
    }
    // The key of a map list must be required.
    assert_eq!(schema["required"][0], "type");
}
