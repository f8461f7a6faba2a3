//! Catching up on request.

use super::harness::{World, bookmark, config, end_marker, error_event, event, list, status};
use crate::informer::Input;
use crate::reflector::ListStrategy;

const CONSISTENT_LIST: &str = "/api/v1/pods?limit=500";
const PROBE: &str = "/api/v1/pods?limit=1";

/// A cache at version 5 that counts as large, and has sent the probe of round 1.
fn probing() -> World {
    let mut config = config(ListStrategy::Paged);
    config.reflector.tuning.catch_up_relist_bytes = 0;
    let mut world = World::with(config, 1);
    world.input(Input::Start);
    world.send_response(200, &list("5", &[("a", "4")]));
    world.head(200);
    world.input(Input::CatchUp(1));
    assert_eq!(world.request(), "/api/v1/pods?limit=1");
    world
}

fn watching_for_version_9() -> World {
    let mut world = probing();
    world.send_response(200, &list("9", &[]));
    assert!(world.request().ends_with("resourceVersion=5&timeoutSeconds=3"));
    world.head(200);
    world
}

#[test]
fn catch_up_before_the_start_makes_the_first_list_consistent() {
    let saved = World::preloaded(config(ListStrategy::Paged), 1, &[("a", "4")], "5");
    for mut world in [World::new(ListStrategy::Paged), saved] {
        world.input(Input::CatchUp(1));
        world.input(Input::Start);
        assert_eq!(world.request(), CONSISTENT_LIST);
        world.send_response(200, &list("9", &[]));
        assert_eq!((world.informer.caught_up(), world.watch_version()), (1, "9".into()));
    }
    let mut world = World::preloaded(config(ListStrategy::Auto), 1, &[("a", "4")], "5");
    world.input(Input::CatchUp(1));
    world.input(Input::Start);
    assert_eq!(world.sent().query_value("resourceVersion"), Some(""));
    world.head(200);
    world.body(&end_marker("9"));
    assert_eq!((world.informer.caught_up(), world.informer.stats().requests), (1, 1));
}

#[test]
fn catch_up_is_not_confirmed_by_a_read_that_was_sent_earlier() {
    let mut world = World::listing();
    for round in [1, 2] {
        world.input(Input::CatchUp(round));
        world.send_response(200, &list("5", &[]));
        assert_eq!((world.informer.caught_up(), world.request()), (round - 1, CONSISTENT_LIST.into()));
    }
    let mut world = probing();
    world.input(Input::CatchUp(2));
    world.send_response(200, &list("5", &[]));
    assert_eq!((world.informer.caught_up(), world.request()), (1, "/api/v1/pods?limit=1".into()));
}

#[test]
fn catch_up_of_a_large_cache_watches_until_the_probed_version() {
    let mut world = watching_for_version_9();
    world.body(&event("MODIFIED", "a", "8"));
    world.pass(3_000);
    world.close();
    assert!(world.request().ends_with("resourceVersion=8&timeoutSeconds=3"));
    world.head(200);
    assert_eq!(world.informer.caught_up(), 0);
    world.body(&bookmark("9"));
    assert_eq!((world.informer.caught_up(), world.informer.stats().lists), (1, 1));
}

#[test]
fn catch_up_waits_until_the_events_are_committed() {
    let mut world = watching_for_version_9();
    world.lazy = true;
    world.body(&event("DELETED", "a", "9"));
    while !world.stored().is_empty() {
        assert_eq!(world.informer.caught_up(), 0);
        assert!(world.work());
    }
    assert_eq!(world.informer.caught_up(), 1);
}

#[test]
fn catch_up_falls_back_to_a_consistent_list() {
    let [mut ended, mut stalled, mut expired] = [(); 3].map(|()| watching_for_version_9());
    ended.pass(3_000);
    ended.close();
    stalled.sleep(5_000, "end of a watch");
    expired.body(&error_event(410, "Expired"));
    expired.back_off(800);
    let [mut failed, mut opaque, mut restored] = [(); 3].map(|()| probing());
    for step in [800, 1_600, 3_200] {
        failed.send_response(500, &status(500, "InternalError"));
        failed.back_off(step);
        if step < 3_200 {
            assert_eq!(failed.request(), PROBE);
        }
    }
    opaque.send_response(200, &list("opaque", &[]));
    restored.send_response(200, &list("3", &[]));
    for mut world in [ended, stalled, expired, failed, opaque, restored] {
        assert_eq!((world.informer.caught_up(), world.request()), (0, CONSISTENT_LIST.into()));
        world.send_response(200, &list("9", &[]));
        assert_eq!((world.informer.caught_up(), world.stored().len()), (1, 0));
    }
}

#[test]
fn catch_up_skips_one_backoff_however_often_it_is_requested() {
    let mut world = World::watching();
    world.broken();
    world.input(Input::CatchUp(1));
    assert_eq!(world.request(), CONSISTENT_LIST);
    world.send_response(403, &status(403, "Forbidden"));
    world.input(Input::CatchUp(2));
    assert!(!world.has_sent());
    world.back_off(800);
    world.send_response(200, &list("9", &[]));
    assert_eq!(world.informer.caught_up(), 2);
}

#[test]
fn catch_up_never_answers_overload_with_a_list() {
    for code in [429, 503] {
        let mut world = probing();
        for _ in 0..10 {
            world.send_response(code, &status(code, "Busy"));
            world.wake();
            assert_eq!(world.request(), PROBE);
        }
        world.send_response(200, &list("9", &[]));
        for _ in 0..4 {
            world.send_response(code, &status(code, "Busy"));
            world.wake();
            assert!(world.request().ends_with("resourceVersion=5&timeoutSeconds=3"));
        }
        world.head(200);
        world.body(&bookmark("9"));
        assert_eq!((world.informer.caught_up(), world.informer.stats().lists), (1, 1));
    }
}

#[test]
fn catch_up_is_paced_and_stops_listing_when_it_is_repeated() {
    let mut world = World::watching();
    let mut lists = 0;
    for round in 1..=20 {
        world.input(Input::CatchUp(round));
        if !world.has_sent() {
            assert!(round > 3);
            assert_eq!(world.wake().as_millis(), 800);
        }
        lists += u64::from(world.request() == CONSISTENT_LIST);
        world.send_response(200, &list("9", &[]));
        assert_eq!((world.informer.caught_up(), world.watch_version()), (round, "9".into()));
        world.head(200);
    }
    assert_eq!(lists, 3);
    world.pass(60_000);
    world.input(Input::CatchUp(21));
    assert_eq!(world.request(), CONSISTENT_LIST, "the budget is back");
}
