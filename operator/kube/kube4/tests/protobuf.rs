//! The types of k8s-openapi 0.28 have the same values from protobuf as from JSON.

use informer_tokio::objects::ForeignProtobuf;
use informer_tokio::{Object, Resource};
use k8s_openapi::api::{apps::v1::StatefulSet, core::v1 as core, discovery::v1::EndpointSlice};
use serde::de::DeserializeOwned;
use std::path::PathBuf;

/// Takes the next length-delimited field, and returns its content.
fn field<'a>(bytes: &mut &'a [u8]) -> &'a [u8] {
    let (length, rest) = bytes[1..].split_at(bytes[1..].iter().position(|byte| *byte < 0x80).unwrap() + 1);
    let length = length.iter().rfold(0, |length, byte| length << 7 | usize::from(byte & 0x7f));
    *bytes = &rest[length..];
    &rest[..length]
}

/// Compares a pair of files in which every field is set.
fn compare<K>(group: &str)
where
    K: k8s_openapi::Resource + DeserializeOwned + PartialEq + std::fmt::Debug + Send + Sync + 'static,
{
    let modules = PathBuf::from(std::env::var_os("GOMODCACHE").expect("set GOMODCACHE"));
    let resource = Resource::namespaced(K::GROUP, K::VERSION, K::URL_PATH_SEGMENT, K::KIND);
    let schema = ForeignProtobuf::<K>::protobuf_schema(&resource).expect(K::KIND);
    for version in ["v0.33.0", "v0.36.1", "v0.38.0"] {
        let file = |end| modules.join(format!("k8s.io/api@{version}/testdata/HEAD/{group}.v1.{}.{end}", K::KIND));
        let [protobuf, json] = ["pb", "json"].map(|end| std::fs::read(file(end)).unwrap());
        let mut envelope = &protobuf[4..];
        field(&mut envelope);
        let object = field(&mut envelope);
        assert!(schema.deserialize::<K>(object).is_some(), "it needs no conversion to JSON");
        let decoded = ForeignProtobuf::<K>::decode_protobuf(object, schema, &resource).unwrap();
        let expected = ForeignProtobuf::<K>::decode(&json, &resource).unwrap();
        assert_eq!(*decoded, *expected);
        assert_eq!(decoded.metadata(), expected.metadata());
        assert_eq!(decoded.api_version_and_kind(), expected.api_version_and_kind());
    }
}

#[test]
#[ignore = "needs the Go module k8s.io/api, which checks/peers/protobuf/generate --check downloads"]
fn every_field_equals_its_json() {
    compare::<core::Pod>("core");
    compare::<core::Node>("core");
    compare::<core::Secret>("core");
    compare::<core::Service>("core");
    compare::<core::Event>("core");
    compare::<StatefulSet>("apps");
    compare::<EndpointSlice>("discovery.k8s.io");
}

#[test]
fn type_with_a_field_beyond_the_tables_uses_json() {
    #[derive(serde::Deserialize)]
    struct NewerPod {
        #[serde(rename = "spec")]
        _spec: Option<NewerSpec>,
    }
    #[derive(serde::Deserialize)]
    struct NewerSpec {
        #[serde(rename = "notInventedYet")]
        _field: Option<bool>,
    }
    let pods = Resource::namespaced("", "v1", "pods", "Pod");
    assert!(ForeignProtobuf::<core::Pod>::protobuf_schema(&pods).is_some());
    assert!(ForeignProtobuf::<NewerPod>::protobuf_schema(&pods).is_none());
}
