//! The lists of `ListStrategy::Auto` on a real server: a first page, and then the watch cache's list.

use super::harness::{World, config, end_marker, error_event, event, list, page, status};
use crate::__private::informer::cluster_wide_with_fallback;
use crate::informer::{InformerConfig, Input, Output};
use crate::object::DynamicObject;
use crate::reflector::{ListStrategy, Phase};
use crate::rng::Rng;
use crate::time::Time;
use std::string::{String, ToString};

const CONSISTENT: &str = "/api/v1/pods?limit=500";
const CACHED: &str = "/api/v1/pods?limit=500&resourceVersion=0";
const WHOLE_RELIST: &str = "/api/v1/pods?resourceVersion=9";
const PAGED_RELIST: &str = "/api/v1/pods?limit=500&resourceVersion=9&resourceVersionMatch=NotOlderThan";

fn listing_first(strategy: ListStrategy) -> InformerConfig {
    let mut config = config(strategy);
    config.reflector.lists_first = true;
    config
}

fn started() -> World {
    let mut world = World::with(listing_first(ListStrategy::Auto), 7);
    world.input(Input::Start);
    assert_eq!(world.request(), CONSISTENT);
    world
}

/// Responds with a first page at version 5, whose object is deleted later.
fn send_first_page(world: &mut World) {
    world.send_response(200, &page("5", "token", &[("gone", "3")]));
}

fn awaiting_cached_list() -> World {
    let mut world = started();
    send_first_page(&mut world);
    let request = world.sent();
    assert_eq!((request.target().as_str(), request.accept_encoding), (CACHED, "gzip"));
    world
}

/// Completes the list in flight, lets its watch expire at version 9, and returns the relist's target.
fn relist_after_sync(world: &mut World) -> String {
    world.send_response(200, &list("5", &[("a", "4")]));
    assert_eq!(world.watch_version(), "5");
    world.head(200);
    world.body(&(event("MODIFIED", "a", "9") + &error_event(410, "Expired")));
    next_request(world)
}

fn next_request(world: &mut World) -> String {
    if let Some(deadline) = world.deadline.filter(|_| world.phase() == Phase::Backoff) {
        world.now = deadline.at;
        world.input(Input::Tick);
    }
    world.request()
}

fn send_part(world: &mut World) {
    world.head(200);
    let whole = list("9", &[("partial", "3"), ("b", "4")]);
    world.body(&whole[..whole.len() - 10]);
}

/// The ways in which a limit of the server or a proxy ends a response.
const LIMITS: [fn(&mut World); 6] = [
    |world| world.send_response(504, "timeout"),
    |world| world.send_response(413, ""),
    |world| {
        world.connected();
        world.pass(60_000);
    },
    |world| {
        send_part(world);
        world.broken();
    },
    |world| {
        send_part(world);
        world.close();
    },
    |world| {
        send_part(world);
        world.pass(60_000);
    },
];

#[test]
fn small_collection_takes_one_request() {
    assert_eq!(relist_after_sync(&mut started()), WHOLE_RELIST);
}

#[test]
fn cached_list_that_is_as_new_replaces_the_first_page() {
    for version in ["5", "10"] {
        let mut world = awaiting_cached_list();
        world.add_handler(1, None);
        world.send_response(200, &list(version, &[("a", "4")]));
        assert_eq!(world.delivered(1), ["added ns/a@4 by List"]);
        assert_eq!((world.watch_version().as_str(), world.failures.len()), (version, 0));
    }
    assert_eq!(relist_after_sync(&mut awaiting_cached_list()), WHOLE_RELIST);
}

#[test]
fn cached_list_that_may_be_older_is_never_committed() {
    for response in [list("4", &[("stale", "2")]), list("x", &[("stale", "2")]), page("4", "other", &[("stale", "2")])]
    {
        let mut world = awaiting_cached_list();
        world.send_response(200, &response);
        assert!(!world.informer.has_synced() && world.failures.is_empty());
        assert_eq!(world.request(), CONSISTENT);
        send_first_page(&mut world);
        assert_eq!(world.request(), "/api/v1/pods?limit=500&continue=token");
        world.send_response(200, &list("5", &[("a", "4")]));
        assert_eq!(world.stored(), ["ns/a@4", "ns/gone@3"]);
    }
}

#[test]
fn older_cached_list_is_cancelled_before_its_items_or_rejected_after_them() {
    let mut world = awaiting_cached_list();
    let id = world.id();
    world.head(200);
    world.body(r#"{"kind": "PodList", "metadata": {"resourceVersion": "4"}, "items": ["#);
    assert_eq!((world.request().as_str(), &world.cancelled[..]), (CONSISTENT, &[id.0][..]));

    let mut world = awaiting_cached_list();
    world.send_response(200, r#"{"kind": "PodList", "items": [], "metadata": {"resourceVersion": "4"}}"#);
    assert_eq!((world.request().as_str(), world.informer.has_synced()), (CONSISTENT, false));
}

#[test]
fn preloaded_informer_sends_no_list_without_a_limit_to_a_kind_without_a_watch_cache() {
    let mut world = World::preloaded(listing_first(ListStrategy::Auto), 7, &[("a", "2")], "3");
    world.input(Input::Start);
    assert_eq!(world.request(), CONSISTENT);
    send_first_page(&mut world);
    assert_eq!(world.request(), CACHED);
    world.send_response(200, &page("5", "other", &[]));
    assert_eq!(relist_after_sync(&mut world), PAGED_RELIST);
}

#[test]
fn watch_cache_is_not_trusted_after_a_restore() {
    let mut world = World::preloaded(listing_first(ListStrategy::Auto), 7, &[("a", "2")], "8");
    world.input(Input::Start);
    send_first_page(&mut world);
    assert_eq!(world.request(), "/api/v1/pods?limit=500&continue=token");
}

#[test]
fn kind_without_a_watch_cache_stays_in_pages() {
    let mut world = awaiting_cached_list();
    world.send_response(200, &page("5", "other", &[]));
    assert_eq!(world.request(), "/api/v1/pods?limit=500&continue=other");
    assert_eq!(relist_after_sync(&mut world), PAGED_RELIST);
}

#[test]
fn retry_after_an_expired_token_must_still_be_as_new_as_the_first_page() {
    let mut world = awaiting_cached_list();
    world.send_response(200, &page("5", "other", &[]));
    world.send_response(410, "");
    world.send_response(200, &list("4", &[("stale", "2")]));
    assert_eq!((world.request().as_str(), world.informer.has_synced()), (CONSISTENT, false));
}

#[test]
fn cached_list_that_meets_a_limit_is_not_tried_again() {
    for limit in LIMITS {
        let mut world = awaiting_cached_list();
        limit(&mut world);
        assert_eq!(next_request(&mut world), CONSISTENT);
        send_first_page(&mut world);
        assert_eq!(world.request(), "/api/v1/pods?limit=500&continue=token");
        assert_eq!(relist_after_sync(&mut world), PAGED_RELIST);
        assert_eq!(world.stored(), ["ns/a@9", "ns/gone@3"]);
    }
}

/// The ways in which an unavailable or overloaded server fails a request.
const OUTAGES: [fn(&mut World); 4] =
    [World::refused, World::broken, |world| world.send_response(503, ""), |world| world.send_response_later(429, "1")];

#[test]
fn no_number_of_refusals_keeps_the_informer_from_syncing_or_makes_later_relists_use_pages() {
    for seed in 0..40 {
        let mut rng = Rng::new(seed);
        let mut refusals = seed % 10;
        let mut world = started();
        let mut request = String::from(CONSISTENT);
        let mut requests_of_this_list = 1;
        let mut version = 10;
        while request != std::format!("/api/v1/pods?resourceVersion={version}") {
            assert!(requests_of_this_list <= 8, "seed {seed}: {request}");
            requests_of_this_list += 1;
            if request == CONSISTENT {
                world.send_response(200, &page(&version.to_string(), "token", &[("b", "3")]));
            } else if request == CACHED && refusals > 0 {
                refusals -= 1;
                OUTAGES[rng.below(4) as usize](&mut world);
            } else {
                assert!(request == CACHED || request.ends_with("continue=token"), "seed {seed}: {request}");
                world.send_response(200, &list(&version.to_string(), &[("a", "4")]));
                assert_eq!(world.watch_version(), version.to_string());
                world.head(200);
                world.body(&(event("MODIFIED", "a", &(version + 1).to_string()) + &error_event(410, "Expired")));
                version += 1;
                requests_of_this_list = 1;
            }
            request = next_request(&mut world);
        }
        assert_eq!(refusals, 0, "seed {seed}");
    }
}

#[test]
fn list_that_keeps_starting_over_makes_headway_only_beyond_its_record() {
    let mut world = World::with(listing_first(ListStrategy::Paged), 7);
    world.input(Input::Start);
    for pages in [3, 2, 2, 2, 4] {
        next_request(&mut world);
        for number in 0..pages {
            let name = std::format!("n{number}");
            world.pass(1_000);
            world.send_response(200, &page("5", &name, &[(&name, "1")]));
            world.request();
        }
        world.send_response(500, "");
    }
    let reports = world.log.iter().filter(|line| line.starts_with("Progress"));
    let headway: String = reports.map(|line| if line.contains("is_headway: true") { '+' } else { '-' }).collect();
    assert_eq!(headway, ["+++", "++", "++", "--", "---+"].concat());
}

#[test]
fn relist_uses_pages_after_a_limit_but_not_after_an_outage() {
    let limits = LIMITS.map(|limit| (limit, PAGED_RELIST));
    for (fail, retry) in limits.into_iter().chain(OUTAGES.map(|outage| (outage, WHOLE_RELIST))) {
        let mut world = awaiting_cached_list();
        relist_after_sync(&mut world);
        fail(&mut world);
        assert_eq!(next_request(&mut world), retry);
    }
}

#[test]
fn cached_list_completes_only_a_catch_up_from_before_the_first_page() {
    for (is_early, caught_up) in [(true, 1), (false, 0)] {
        let mut world = World::with(listing_first(ListStrategy::Auto), 7);
        let inputs = if is_early { [Input::CatchUp(1), Input::Start] } else { [Input::Start, Input::CatchUp(1)] };
        for input in inputs {
            world.input(input);
        }
        send_first_page(&mut world);
        assert_eq!(world.request(), CACHED);
        world.send_response(200, &list("5", &[("a", "4")]));
        assert_eq!(world.informer.reflector().caught_up(), caught_up);
    }
}

#[test]
fn paged_strategy_continues_its_first_page() {
    let mut world = World::with(listing_first(ListStrategy::Paged), 7);
    world.input(Input::Start);
    send_first_page(&mut world);
    assert_eq!(world.request(), "/api/v1/pods?limit=500&continue=token");
}

#[test]
fn role_without_list_syncs_by_a_streaming_list_without_a_failure() {
    let mut world = started();
    world.send_response(403, "");
    assert_eq!(world.stream_version().as_deref(), Some(""));
    world.head(200);
    world.body(&(event("ADDED", "a", "4") + &end_marker("5")));
    assert!(world.informer.has_synced() && world.failures.is_empty());
}

#[test]
fn role_without_any_verb_is_reported_and_backs_off() {
    let mut world = started();
    for _ in 0..3 {
        world.send_response(403, "");
    }
    assert_eq!((world.failure().code, world.phase()), (403, Phase::Backoff));
}

/// A role may allow a cluster-wide `list`, and `watch` only in some namespaces. A committed list would rule those out.
#[test]
fn cluster_wide_attempt_with_a_fallback_begins_with_a_streaming_list() {
    let mut machine = cluster_wide_with_fallback::<DynamicObject>(listing_first(ListStrategy::Auto), 7);
    machine.set_namespaces(Time::from_millis(0), ["a".into()].into());
    machine.handle(Time::from_millis(0), Input::Start);
    let first =
        (0..10).find_map(|_| if let Output::Send(request) = machine.poll_output() { Some(request) } else { None });
    assert_eq!(first.unwrap().query_value("sendInitialEvents"), Some("true"));
}

#[test]
fn relist_reads_consistent_pages_after_an_expired_token_and_a_limit() {
    for limit in LIMITS {
        let mut world = awaiting_cached_list();
        relist_after_sync(&mut world);
        limit(&mut world);
        assert_eq!(next_request(&mut world), PAGED_RELIST);
        world.send_response(200, &page("9", "compacted", &[("a", "9")]));
        world.request();
        world.send_response(410, &status(410, "Expired"));
        assert_eq!(world.request(), WHOLE_RELIST);
        limit(&mut world);
        assert_eq!(next_request(&mut world), CONSISTENT);
    }
}
