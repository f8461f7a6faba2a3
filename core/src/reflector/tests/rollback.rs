//! Sharing a rollback: who announces it, and how the other informers list again.

use super::harness::{World, bookmark, end_marker, event, list};
use crate::__private::informer::{AnyMachine, Relist, Rollbacks};
use crate::informer::Input;
use crate::reflector::{ListStrategy, Phase};
use crate::time::{Duration, Time};

const NEWEST: &str = "/api/v1/pods?limit=500";

impl World {
    pub(super) fn relist(&mut self, relist: Relist) {
        self.informer.relist(self.now, relist);
        self.input(Input::Tick);
    }
}

#[test]
fn rollback_is_found_by_a_probe_list_stream_event_or_bookmark() {
    let after = |mut world: World, rollback: fn(&mut World)| {
        assert!(!world.informer.has_found_rollback());
        rollback(&mut world);
        world
    };
    for mut world in [
        after(World::probing(), |world| world.send_response(200, &list("3", &[]))),
        after(World::watching(), |world| world.body(&event("ADDED", "b", "3"))),
        after(World::watching(), |world| world.body(&bookmark("3"))),
        after(World::watching(), |world| {
            world.input(Input::Refresh);
            world.send_response(200, &list("3", &[]));
        }),
        after(World::streaming(), |world| {
            world.head(200);
            world.body(&end_marker("5"));
            world.input(Input::Refresh);
            world.head(200);
            world.body(&end_marker("3"));
        }),
    ] {
        assert!(world.informer.has_found_rollback(), "{:?}", world.log);
        let requests = world.informer.stats().requests;
        world.relist(Relist::All);
        assert!(!world.informer.has_found_rollback());
        assert_eq!(world.informer.stats().requests, requests, "the finder needs no second list");
    }
}

#[test]
fn relist_removes_lost_objects_and_finds_no_further_rollback() {
    // The restored server may have passed this informer's version already.
    for newest in ["3", "9"] {
        for mut world in [World::opening(), World::watching(), World::probing()] {
            world.relist(Relist::All);
            assert_eq!(world.request(), NEWEST);
            world.send_response(503, "");
            world.wake();
            assert_eq!(world.request(), NEWEST);
            assert!(world.informer.awaits_relist());
            world.send_response(200, &list(newest, &[("old", "2")]));
            assert_eq!((world.stored().join(" "), world.watch_version()), ("ns/old@2".into(), newest.into()));
            assert!(!world.informer.awaits_relist() && !world.informer.has_found_rollback());
        }
    }
}

#[test]
fn relist_applies_new_content_under_a_reused_version() {
    let mut world = World::watching();
    world.relist(Relist::All);
    world.send_response(
        200,
        &list("9", &[("a", "4")]).replace(r#""name":"a""#, r#""name":"a","labels":{"is":"other"}"#),
    );
    assert!(world.store.get("ns/a").unwrap().json().contains("other"));
}

#[test]
fn relist_is_awaited_past_the_commit_of_an_earlier_list() {
    let mut world = World::listing();
    world.lazy = true;
    world.send_response(200, &list("5", &[("a", "4")]));
    world.work();
    world.relist(Relist::All);
    while world.work() {}
    assert_eq!(world.stored(), ["ns/a@4"]);
    assert!(world.informer.awaits_relist());
    world.send_response(200, &list("3", &[]));
    assert!(world.informer.awaits_relist());
    while world.work() {}
    assert!(world.stored().is_empty() && !world.informer.awaits_relist());
}

#[test]
fn relist_keeps_a_retry_after() {
    let mut world = World::opening();
    world.send_response_later(429, "7");
    world.relist(Relist::All);
    world.back_off_in(7_000, 8_750);
    assert_eq!(world.request(), NEWEST);
}

#[test]
fn relist_leaves_out_unstarted_informers_and_others_than_the_finders() {
    let mut world = World::new(ListStrategy::Paged);
    world.relist(Relist::All);
    assert_eq!((world.phase(), world.informer.awaits_relist()), (Phase::Idle, false));
    let mut world = World::watching();
    world.relist(Relist::Finders);
    assert_eq!((world.phase(), world.informer.awaits_relist()), (Phase::Watching, false));
}

#[test]
fn informers_that_find_one_rollback_at_once_each_list_once() {
    let mut informers: [Rollbacks; 3] = Default::default();
    // The first two have not seen each other's announcement, and the third has.
    for (informer, shared) in informers.iter_mut().zip([0, 0, 1]) {
        assert_eq!(informer.decide(Time::ZERO, shared, true), Some(Relist::All));
        assert_eq!((informer.count(), informer.decide(Time::ZERO, 1, false)), (1, None));
    }
}

#[test]
fn informer_announces_three_rollbacks_in_a_row_and_then_one_in_ten_minutes() {
    let mut informer = Rollbacks::default();
    let announced: std::vec::Vec<_> = (0..25)
        .filter(|minute| {
            let now = Time::ZERO + Duration::from_secs(60 * minute);
            informer.decide(now, informer.count(), true) == Some(Relist::All)
        })
        .collect();
    assert_eq!((announced.as_slice(), informer.count()), ([0, 1, 2, 10, 20].as_slice(), 5));
    let now = Time::ZERO + Duration::from_secs(60 * 25);
    assert_eq!(informer.decide(now, 6, false), Some(Relist::All), "following needs no budget");
}
