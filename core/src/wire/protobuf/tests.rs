//! Protobuf from response bytes to cached objects. This file has the encoders that the tests share.

mod fixtures;
mod informer;
mod parsing;
mod projections;
mod validation;
mod values;

use crate::object::protobuf::reader::write_field;
use crate::object::{LossyObjectMeta, Object, Resource};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::prelude::rust_2024::*;
use std::vec;

const PODS: Resource = Resource::namespaced("", "v1", "pods", "Pod");

/// A projection of a Pod.
#[derive(Deserialize, PartialEq, Debug)]
struct View<S> {
    #[serde(default)]
    metadata: LossyObjectMeta,
    status: Option<S>,
}

#[derive(Deserialize, PartialEq, Debug)]
struct Address {
    #[serde(rename = "podIP")]
    ip: core::net::IpAddr,
}

impl<S: DeserializeOwned + Send + Sync + 'static> Object for View<S> {
    type Meta = LossyObjectMeta;
    const PROTOBUF: bool = true;

    fn resource() -> Resource {
        PODS
    }

    fn metadata(&self) -> &LossyObjectMeta {
        &self.metadata
    }
}

fn bytes(number: u16, value: impl AsRef<[u8]>) -> Vec<u8> {
    let mut out = Vec::new();
    write_field(&mut out, number, &[value.as_ref()]);
    out
}

fn nested(number: u16, fields: &[Vec<u8>]) -> Vec<u8> {
    bytes(number, fields.concat())
}

/// For field numbers below 16.
fn int(number: u8, value: i64) -> Vec<u8> {
    let mut out = vec![number << 3];
    let mut value = value as u64;
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
    out
}

fn pair(number: u16, key: &str, value: &str) -> Vec<u8> {
    nested(number, &[bytes(1, key), bytes(2, value)])
}

fn pod(name: &str, version: &str, ip: &str) -> Vec<u8> {
    let managed = nested(17, &[bytes(1, "kubectl"), bytes(7, bytes(1, r#"{"f:spec":{}}"#))]);
    let created = bytes(8, int(1, 1_767_225_599));
    let metadata =
        [bytes(1, name), bytes(3, "web"), bytes(5, "u"), bytes(6, version), created, pair(11, "app", "shop"), managed];
    let volume = nested(1, &[bytes(1, "cache"), bytes(2, bytes(2, ""))]);
    let spec = [volume, bytes(2, bytes(1, "main")), bytes(2, bytes(1, "sidecar"))];
    [nested(1, &metadata), nested(2, &spec), nested(3, &[bytes(1, "Running"), bytes(6, ip)])].concat()
}

fn envelope(kind: &str, object: &[u8]) -> Vec<u8> {
    let api_version = if kind.starts_with("Partial") { "meta.k8s.io/v1" } else { "v1" };
    [b"k8s\0".to_vec(), pair(1, api_version, kind), bytes(2, object), bytes(3, ""), bytes(4, "")].concat()
}

fn list(kind: &str, version: &str, token: &str, items: &[Vec<u8>]) -> Vec<u8> {
    let mut list = nested(1, &[bytes(2, version), bytes(3, token)]);
    list.extend(items.iter().flat_map(|item| bytes(2, item)));
    envelope(kind, &list)
}

fn frame(event_type: &str, kind: &str, object: &[u8]) -> Vec<u8> {
    let event = [bytes(1, event_type), bytes(2, bytes(1, envelope(kind, object)))].concat();
    [(event.len() as u32).to_be_bytes().to_vec(), event].concat()
}

fn end_marker(version: &str) -> Vec<u8> {
    frame("BOOKMARK", "Pod", &nested(1, &[bytes(6, version), pair(12, "k8s.io/initial-events-end", "true")]))
}

fn expired() -> Vec<u8> {
    [bytes(2, "Failure"), bytes(3, "too old"), bytes(4, "Expired"), bytes(5, int(5, 3)), int(6, 410)].concat()
}
