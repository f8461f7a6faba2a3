//! `Schema::is_known_to_decode` must never accept an object that fails to decode, because compact storage relies on it.

use super::*;
use crate::object::Schema;
use k8s_openapi::api::core::v1::{Event, Pod, Secret, Service};

fn schema<T: Object>() -> Schema {
    Schema::find("v1", &T::resource().kind).unwrap()
}

/// Checks `object`, and copies of it with one byte changed.
pub(super) fn check_mutations<T: Object>(object: &[u8]) {
    let schema = schema::<T>();
    let mut outcomes = [0; 2];
    assert!(schema.is_known_to_decode::<T>(object));
    for at in (0..object.len()).step_by(1 + object.len() / 1000) {
        for bit in [0, 1, 3, 7] {
            let mut damaged = object.to_vec();
            damaged[at] ^= 1 << bit;
            let accepted = schema.is_known_to_decode::<T>(&damaged);
            assert!(!accepted || schema.deserialize::<T>(&damaged).is_some(), "bit {bit} of byte {at}");
            outcomes[usize::from(accepted)] += 1;
        }
    }
    assert!(outcomes.iter().all(|count| *count > 0));
}

#[test]
fn damaged_object_is_accepted_only_if_it_decodes() {
    let metadata = nested(1, &[bytes(1, "a"), int(7, i64::MIN), bytes(8, int(1, 1 << 37)), pair(11, "app", "shop")]);
    let container = nested(2, &[bytes(1, "main"), bytes(6, int(3, i64::MAX)), bytes(8, nested(1, &[bytes(1, "cpu")]))]);
    check_mutations::<Pod>(
        &[metadata.clone(), bytes(2, container), bytes(3, nested(2, &[bytes(3, ""), bytes(4, int(1, 1))]))].concat(),
    );
    let entry = nested(17, &[bytes(1, "kubelet"), bytes(7, bytes(1, r#"{"f:a":{".":{},"k:{\"b\":1}":{}}}"#))]);
    check_mutations::<Pod>(&nested(1, &[bytes(1, "a"), entry]));
    check_mutations::<Secret>(&[metadata, pair(2, "key", "value")].concat());
}

#[test]
fn unusual_timestamps_are_left_to_the_decoder() {
    let outcome = |seconds, nanos| {
        let schema = schema::<Event>();
        let event = nested(10, &[int(1, seconds), int(2, nanos)]);
        (schema.is_known_to_decode::<Event>(&event), schema.deserialize::<Event>(&event).is_some())
    };
    assert_eq!([outcome(0, 0), outcome(221_845_391_999, 999_999_999)], [(true, true); 2]);
    assert_eq!(outcome(-1, 0), (false, true));
    assert_eq!([outcome(253_402_300_799, 0), outcome(0, 1_000_000_000)], [(false, false); 2]);
}

#[test]
fn condition_without_its_required_timestamp_is_not_accepted() {
    for (time, is_valid) in [(bytes(4, int(1, 1)), true), (bytes(4, ""), false), (Vec::new(), false)] {
        let schema = schema::<Service>();
        let service = bytes(3, nested(2, &[bytes(1, "Ready"), time]));
        assert_eq!(schema.deserialize::<Service>(&service).is_some(), is_valid);
        assert_eq!(schema.is_known_to_decode::<Service>(&service), is_valid);
    }
}

#[test]
fn other_types_and_invalid_embedded_json_are_left_to_the_decoder() {
    let schema = schema::<Pod>();
    let bad_address = bytes(3, bytes(6, "not an address"));
    assert!(schema.is_known_to_decode::<Pod>(&bad_address));
    assert!(!schema.is_known_to_decode::<View<Address>>(&bad_address));
    assert!(!schema.is_known_to_decode::<Secret>(&bad_address));
    assert!(!schema.is_known_to_decode::<Pod>(&bytes(1, bytes(17, bytes(7, bytes(1, "{"))))));
}
