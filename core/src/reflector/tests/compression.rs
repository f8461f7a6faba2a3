//! Streaming lists with gzip.

use super::harness::{World, config, end_marker, error_event, event, list};
use crate::informer::Input;
use crate::reflector::{ListStrategy, Phase};
use crate::wire::{Head, Verb, gzip_member};
use std::string::ToString;

fn started() -> World {
    let mut world = World::new(ListStrategy::Compressed);
    world.input(Input::Start);
    assert_eq!(world.sent().accept_encoding, "gzip");
    world
}

fn gzip_head(world: &mut World) {
    let mut head = Head::new(200);
    head.set("content-encoding", "gzip");
    world.head_with(&head);
}

/// Sends `text` as a whole member, as kube-apiserver does.
fn member(world: &mut World, text: &str) {
    let id = world.id();
    world.input(Input::Body { id, bytes: &gzip_member(0, &[text.as_bytes()]).0 });
}

/// Sends `text` in a member that stays open, as a proxy does.
fn open_member(world: &mut World, text: &str) {
    let id = world.id();
    let (bytes, ends) = gzip_member(0, &[text.as_bytes(), b""]);
    world.input(Input::Body { id, bytes: &bytes[..ends[0]] });
}

#[test]
fn plain_watch_replaces_a_compressed_list_and_each_event_arrives_once() {
    for send in [member, open_member] {
        let mut world = started();
        world.add_handler(1, None);
        gzip_head(&mut world);
        let list = world.id();
        send(&mut world, &(event("ADDED", "a", "3") + &end_marker("9") + &event("MODIFIED", "a", "10")));
        assert!(world.informer.has_synced());
        assert_eq!(world.cancelled, [list.0]);
        let watch = world.sent();
        assert_eq!(watch.accept_encoding, "identity");
        assert_eq!((watch.query_value("resourceVersion"), watch.query_value("sendInitialEvents")), (Some("9"), None));
        world.head(200);
        world.body(&event("MODIFIED", "a", "10"));
        assert_eq!(world.delivered(1), ["added ns/a@3 by List", "updated ns/a@10 (was 3) by Watch"]);
        assert!(world.failures.is_empty());
    }
}

#[test]
fn slow_compressed_list_continues_as_the_watch() {
    let mut world = started();
    gzip_head(&mut world);
    for name in ["a", "b", "c", "d"] {
        member(&mut world, &event("ADDED", name, "3"));
        world.pass(10_000);
    }
    member(&mut world, &end_marker("9"));
    member(&mut world, &event("DELETED", "a", "10"));
    assert_eq!((world.phase(), world.has_sent(), world.store.len()), (Phase::Watching, false, 3));
}

#[test]
fn slow_list_in_one_open_member_is_not_aborted_and_gets_a_plain_watch() {
    let mut world = started();
    gzip_head(&mut world);
    let frames = [event("ADDED", "a", "3"), event("ADDED", "b", "3"), end_marker("9"), "".into()];
    let (bytes, ends) = gzip_member(0, &frames.each_ref().map(|frame| frame.as_bytes()));
    let id = world.id();
    for range in [0..ends[0], ends[0]..ends[1], ends[1]..ends[2]] {
        world.pass(14_000);
        world.input(Input::Body { id, bytes: &bytes[range] });
    }
    assert_eq!((world.store.len(), world.watch_version().as_str(), world.failures.len()), (2, "9", 0));
}

#[test]
fn other_strategies_do_not_accept_gzip_and_keep_their_stream() {
    for strategy in [ListStrategy::Auto, ListStrategy::Streaming] {
        let mut world = World::new(strategy);
        world.input(Input::Start);
        assert_eq!(world.sent().accept_encoding, "identity");
        gzip_head(&mut world);
        open_member(&mut world, &end_marker("9"));
        assert_eq!((world.phase(), world.has_sent()), (Phase::Watching, false));
    }
}

#[test]
fn pages_replace_a_list_in_a_compressors_buffer() {
    let mut world = started();
    gzip_head(&mut world);
    open_member(&mut world, &event("ADDED", "deleted-meanwhile", "3"));
    world.pass(15_000);
    assert_eq!(world.sent().verb, Verb::List);
    assert!(world.store.is_empty() && !world.informer.has_synced());
}

#[test]
fn retry_after_missing_headers_is_not_compressed() {
    let mut world = started();
    world.connected();
    world.sleep(60_000, "head of an answer");
    world.back_off(800);
    assert_eq!(world.sent().accept_encoding, "identity");
    // A proxy that compresses it anyway would also compress the next watch.
    gzip_head(&mut world);
    world.pass(10_000);
    open_member(&mut world, &end_marker("9"));
    assert_eq!((world.phase(), world.has_sent()), (Phase::Watching, false));
}

#[test]
fn gzip_without_its_header_is_not_requested_again() {
    let mut world = started();
    world.head(200);
    member(&mut world, &end_marker("9"));
    assert_eq!(world.sent().verb, Verb::List);
    world.send_response(200, &list("9", &[]));
    assert_eq!(world.watch_version(), "9");
    world.head(200);
    world.body(&error_event(410, "Expired"));
    world.back_off(800);
    let relist = world.sent();
    assert_eq!((relist.query_value("sendInitialEvents"), relist.accept_encoding), (Some("true"), "identity"));
}

#[test]
fn size_limit_applies_after_decompression() {
    let mut config = config(ListStrategy::Compressed);
    config.reflector.limits.frame_bytes = 10_000;
    let mut world = World::with(config, 1);
    world.input(Input::Start);
    gzip_head(&mut world);
    member(&mut world, &(event("ADDED", &"a".repeat(100_000), "3") + &end_marker("9")));
    assert!(world.failure().to_string().contains("10000"), "{}", world.failure());
    assert!(world.store.is_empty() && !world.informer.has_synced());
}
