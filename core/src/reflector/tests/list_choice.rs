//! How `ListStrategy::Auto` chooses its list by the server's version, and when it leaves that choice.

use super::harness::{PODS, World, config, end_marker, error_event, event, list, server_version};
use super::optional::Documents;
use crate::__private::informer::AnyMachine;
use crate::informer::{InformerConfig, Input};
use crate::object::Resource;
use crate::reflector::{End, ListStrategy, Phase};
use std::string::String;
use std::sync::Arc;

const WHOLE: &str = "/api/v1/pods";
const PAGES: &str = "/api/v1/pods?limit=500";

fn requesting_version(strategy: ListStrategy) -> InformerConfig {
    let mut config = config(strategy);
    config.reflector.requests_server_version = true;
    config
}

fn identifying_with(config: InformerConfig) -> World {
    let mut world = World::with(config, 7);
    world.input(Input::Start);
    assert_eq!(world.request(), "/version");
    world
}

fn identifying() -> World {
    identifying_with(requesting_version(ListStrategy::Auto))
}

/// Has sent a list without a limit.
fn listing_whole() -> World {
    let mut world = identifying();
    world.send_response(200, &server_version("36"));
    let request = world.sent();
    assert_eq!((request.target().as_str(), request.accept_encoding), (WHOLE, "gzip"));
    world
}

/// Completes the list in flight at version 5, lets its watch expire, and returns the relist's target.
fn relist_after_sync(world: &mut World) -> String {
    world.send_response(200, &list("5", &[("a", "4")]));
    assert_eq!((world.store.len(), world.watch_version().as_str()), (1, "5"));
    world.head(200);
    world.body(&event("MODIFIED", "a", "6"));
    world.body(&error_event(410, "Expired"));
    next_request(world)
}

fn next_request(world: &mut World) -> String {
    if let Some(deadline) = world.deadline.filter(|_| world.phase() == Phase::Backoff) {
        world.now = deadline.at;
        world.input(Input::Tick);
    }
    world.request()
}

#[test]
fn list_is_whole_from_1_33_and_paged_before() {
    for (response, target) in [
        (server_version("33"), WHOLE),
        (server_version("33+"), WHOLE),
        (server_version("100"), WHOLE),
        (server_version("32"), PAGES),
        (server_version("4"), PAGES),
        (r#"{"major": "1", "minor": "36", "emulationMinor": ""}"#.into(), WHOLE),
        (r#"{"major": "1", "minor": "34", "emulationMinor": "32"}"#.into(), PAGES),
    ] {
        let mut world = identifying();
        world.send_response(200, &response);
        assert_eq!(world.request(), target, "{response}");
    }
}

#[test]
fn events_are_paged_on_any_version() {
    for (group, has_limit) in [("", true), ("events.k8s.io", true), ("example.com", false)] {
        let mut config = requesting_version(ListStrategy::Auto);
        config.reflector.resource = Resource::namespaced(group, "v1", "events", "Event");
        let mut world = identifying_with(config);
        world.send_response(200, &server_version("36"));
        assert_eq!(world.sent().query_value("limit").is_some(), has_limit, "{group}");
    }
}

#[test]
fn relist_is_whole_too_and_does_not_request_the_version_again() {
    let mut world = listing_whole();
    assert_eq!(relist_after_sync(&mut world), "/api/v1/pods?resourceVersion=6");
}

#[test]
fn unknown_version_gives_a_streaming_list_without_a_failure() {
    let outcomes: [fn(&mut World); 8] = [
        |world| world.send_response(403, &server_version("36")),
        |world| world.send_response(200, "<html>"),
        |world| world.send_response(200, &server_version("")),
        |world| world.send_response(200, r#"{"major": "0", "minor": "40"}"#),
        |world| world.send_response(200, &(server_version("36") + &" ".repeat(20_000))),
        World::broken,
        World::close,
        |world| world.sleep(5_000, "head of an answer"),
    ];
    for outcome in outcomes {
        let mut world = identifying();
        world.connected();
        outcome(&mut world);
        assert_eq!(world.stream_version().as_deref(), Some(""));
        assert!(world.failures.is_empty(), "{:?}", world.failures);
    }
}

#[test]
fn version_is_requested_again_while_there_is_no_connection() {
    let outcomes: [fn(&mut World); 4] = [
        World::refused,
        World::broken,
        |world| world.end(&End::Unsent { reason: "Tls", message: "unknown issuer".into() }),
        |world| world.sleep(10_000, "connecting"),
    ];
    for outcome in outcomes {
        let mut world = identifying();
        outcome(&mut world);
        assert_eq!((world.failures.len(), world.phase()), (1, Phase::Backoff));
        assert_eq!(next_request(&mut world), "/version");
        world.send_response(200, &server_version("36"));
        assert_eq!(world.request(), WHOLE);
    }
}

#[test]
fn later_informer_takes_the_version_from_the_shared_cache() {
    let documents = Arc::new(Documents::default());
    let start = || {
        let mut world = World::with(requesting_version(ListStrategy::Auto), 7);
        world.informer.share_discovery(documents.clone());
        world.input(Input::Start);
        world
    };
    start().send_response(200, "<html>");
    let mut second = start();
    assert_eq!(second.request(), "/version");
    second.send_response(200, &server_version("36"));
    assert_eq!(start().request(), WHOLE);
}

#[test]
fn other_strategies_do_not_request_the_version() {
    for strategy in [ListStrategy::Paged, ListStrategy::Streaming] {
        let mut world = World::with(requesting_version(strategy), 7);
        world.input(Input::Start);
        assert_eq!(world.sent().path, PODS.path(None));
    }
}

#[test]
fn whole_list_that_meets_a_limit_is_never_tried_again() {
    fn part(world: &mut World) {
        world.head(200);
        let whole = list("5", &[("gone", "3"), ("b", "4")]);
        world.body(&whole[..whole.len() - 10]);
    }
    let outcomes: [fn(&mut World); 9] = [
        |world| world.send_response(504, "timeout"),
        |world| world.send_response(502, "<html>"),
        |world| world.send_response(413, ""),
        |world| world.sleep(60_000, "head of an answer"),
        World::broken,
        World::close,
        |world| {
            part(world);
            world.pass(30_000);
            world.broken();
        },
        |world| {
            part(world);
            world.close();
        },
        |world| {
            part(world);
            world.pass(60_000);
        },
    ];
    for outcome in outcomes {
        let mut world = listing_whole();
        world.connected();
        outcome(&mut world);
        assert!(world.store.is_empty() && !world.informer.has_synced());
        assert_eq!(next_request(&mut world), PAGES);
        let relist = relist_after_sync(&mut world);
        assert_eq!(relist, "/api/v1/pods?limit=500&resourceVersion=6&resourceVersionMatch=NotOlderThan");
    }
}

#[test]
fn whole_list_is_tried_again_after_a_failure_that_its_size_cannot_cause() {
    let outcomes: [fn(&mut World); 6] = [
        World::refused,
        World::broken,
        |world| world.sleep(10_000, "connecting"),
        |world| world.send_response(401, ""),
        |world| world.send_response(404, ""),
        |world| world.send_response_later(429, "1"),
    ];
    for outcome in outcomes {
        let mut world = listing_whole();
        outcome(&mut world);
        assert_eq!(next_request(&mut world), WHOLE);
    }
}

#[test]
fn role_without_list_syncs_by_a_streaming_list_without_a_failure() {
    for minor in ["32", "36"] {
        let mut world = identifying();
        world.send_response(200, &server_version(minor));
        world.send_response(403, "");
        assert_eq!(world.stream_version().as_deref(), Some(""));
        world.head(200);
        world.body(&(event("ADDED", "a", "4") + &end_marker("5")));
        assert!(world.informer.has_synced() && world.failures.is_empty());
    }
}

#[test]
fn role_without_any_verb_is_reported_and_backs_off() {
    let mut world = listing_whole();
    for _ in 0..3 {
        world.send_response(403, "");
    }
    assert_eq!((world.failure().code, world.phase()), (403, Phase::Backoff));
}
