//! List and watch bodies, split anywhere and damaged.

use super::*;
use crate::decode::Codec;
use crate::object::{Schema, Version};
use crate::wire::protobuf::frames::Frames;
use crate::wire::protobuf::list::List;
use crate::wire::{Control, Limits, ListEnd, Progress, RawBatch, WireError, response_status};
use k8s_openapi::api::core::v1::Pod;
use proptest::prelude::*;
use proptest::sample::Index;
use std::format;

const LIMITS: Limits = Limits { frame_bytes: 1000, depth: 128 };

fn read_list(body: &[u8], chunk: usize) -> (RawBatch, Result<ListEnd, WireError>) {
    let mut list = List::new(LIMITS);
    let mut batch = RawBatch::new();
    let end = body.chunks(chunk).try_for_each(|chunk| list.feed(chunk, &mut batch)).and_then(|()| list.finish());
    (batch, end)
}

fn read_watch(body: &[u8], chunk: usize) -> (RawBatch, Result<Vec<Control>, WireError>) {
    let mut frames = Frames::new(LIMITS);
    let mut batch = RawBatch::new();
    let mut controls = Vec::new();
    let result = body.chunks(chunk).try_for_each(|mut chunk| {
        while let Progress::Control { consumed, control } = frames.feed(chunk, &mut batch)? {
            controls.push(control);
            chunk = &chunk[consumed..];
        }
        Ok(())
    });
    (batch, result.map(|()| controls))
}

fn list_body() -> Vec<u8> {
    list("PodList", "9", "next", &[pod("a", "1", "::1"), pod("b", "2", "::2")])
}

fn watch_body() -> Vec<u8> {
    let added = frame("ADDED", "Pod", &pod("a", "1", "::1"));
    [added, end_marker("5"), frame("MOVED", "Pod", &[]), frame("ERROR", "Status", &expired())].concat()
}

#[test]
fn list_is_complete_only_with_its_last_item() {
    let body = list_body();
    let (batch, end) = read_list(&body, 7);
    assert!(
        batch.iter().map(|item| (item.object_kind, item.name, item.version)).eq([("Pod", "a", "1"), ("Pod", "b", "2")])
    );
    assert_eq!(end.map(|end| (end.version, end.continue_token)), Ok((Version::new("9"), "next".into())));
    // The last four bytes are two empty fields of the envelope.
    (0..body.len() - 4).for_each(|length| assert_eq!(read_list(&body[..length], 7).1, Err(WireError::Truncated)));
}

#[test]
fn unknown_list_fields_of_any_wire_type_are_skipped_anywhere() {
    let fixed = |tag: u8, length| [vec![tag], vec![0xff; length]].concat();
    for new in [bytes(3, pod("x", "1", "")), bytes(999, ""), int(5, -1), fixed(6 << 3 | 1, 8), fixed(7 << 3 | 5, 4)] {
        let metadata = nested(1, &[bytes(2, "9"), bytes(3, "next"), int(4, 1), new.clone()]);
        let list = [vec![], metadata, bytes(2, pod("a", "1", "")), bytes(2, pod("b", "2", "")), vec![]].join(&new[..]);
        let body = [b"k8s\0".to_vec(), pair(1, "v1", "PodList"), bytes(2, list), vec![]].join(&new[..]);
        for chunk in [1, 7, usize::MAX] {
            let (batch, end) = read_list(&body, chunk);
            assert!(batch.iter().map(|item| item.name).eq(["a", "b"]));
            assert_eq!(end.map(|end| (end.version, end.continue_token)), Ok((Version::new("9"), "next".into())));
        }
    }
}

#[test]
fn status_and_control_frames_are_parsed() {
    let status = response_status(500, &envelope("Status", &expired()));
    assert_eq!((status.to_string().as_str(), status.retry_after.unwrap().as_secs()), ("410 Expired: too old", 3));
    assert_eq!(read_list(&envelope("Status", &expired()), 7).1, Err(WireError::Status(status.clone())));
    let bookmark = Control::Bookmark { version: Version::new("5"), initial_events_end: true };
    assert_eq!(
        read_watch(&watch_body(), 7).1.unwrap(),
        [bookmark, Control::Unknown { event_type: "MOVED".into() }, Control::Error(status)]
    );
}

#[test]
fn other_bodies_are_not_empty_lists() {
    assert_eq!(read_list(&envelope("Pod", &[]), 7).1, Err(WireError::NotAList { kind: "Pod".into() }));
    for body in [b"<html>".to_vec(), envelope("PodList", &int(2, 1))] {
        assert!(matches!(read_list(&body, 7).1, Err(WireError::Malformed { .. })));
    }
}

#[test]
fn oversized_item_is_rejected_from_its_header() {
    let large = pod("a", "1", &"x".repeat(1000));
    let error = WireError::TooLarge { limit: 1000 };
    assert_eq!(read_watch(&frame("ADDED", "Pod", &large)[..4], 7).1, Err(error.clone()));
    assert_eq!(read_list(&list("PodList", "1", "", &[large])[..60], 7).1, Err(error));
    assert!(read_list(&list("PodList", "1", "", &vec![pod("a", "1", ""); 50]), 7).1.is_ok());
}

proptest! {
    #![proptest_config(crate::tests::cases(256))]

    #[test]
    fn mutated_bodies_parse_the_same_in_any_chunks(edits in prop::collection::vec(any::<(Index, u8)>(), 1..4), chunk in 1..40_usize) {
        let [list, watch] = [list_body(), watch_body()].map(|mut body| {
            edits.iter().for_each(|(at, byte)| *at.get_mut(&mut body) = *byte);
            body
        });
        let listed = read_list(&list, chunk);
        let watched = read_watch(&watch, chunk);
        prop_assert_eq!(format!("{listed:?}"), format!("{:?}", read_list(&list, usize::MAX)));
        prop_assert_eq!(format!("{watched:?}"), format!("{:?}", read_watch(&watch, usize::MAX)));
        let codec = Codec::<Pod>::new(PODS);
        for item in listed.0.iter().chain(watched.0.iter()) {
            let lean = codec.clone().without_managed_fields().build_protobuf(item.json);
            let Ok(mut pod) = codec.build_protobuf(item.json) else { continue };
            prop_assert!(item.name.is_empty() || pod.metadata.name.as_deref() == Some(item.name));
            if let Ok(json) = Schema::find("v1", "Pod").unwrap().to_json(item.json) {
                prop_assert_eq!(&codec.build(json.as_bytes()).unwrap(), &pod);
            }
            pod.metadata.managed_fields = None;
            prop_assert_eq!(lean, Ok(pod));
        }
    }
}
