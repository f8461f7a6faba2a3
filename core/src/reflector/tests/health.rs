//! The informer's reported health: last contact, last event, degradation and repeated failures.

use super::harness::{World, bookmark, error_event, event, list, status};
use crate::reflector::{Health, Phase};
use crate::time::Time;
use std::string::ToString;
use std::vec::Vec;

impl World {
    fn health(&self) -> Health {
        self.informer.health()
    }

    fn degraded(&self) -> Option<Time> {
        self.health().degraded_since
    }

    fn repeats(&self) -> Vec<u32> {
        self.failures.iter().map(|failure| failure.repeats).collect()
    }
}

#[test]
fn health_separates_contact_from_events_and_recovers_at_the_watch_headers() {
    let mut world = World::listing();
    assert_eq!(world.health(), Health::default(), "no response yet");
    world.pass(100);
    world.send_response(200, &list("5", &[("a", "4")]));
    let listed = Some(world.now);
    assert_eq!((world.health().last_contact, world.health().last_event), (listed, None));
    world.pass(100);
    assert_eq!(world.health().last_contact, listed);
    world.head(200);
    assert_eq!((world.phase(), world.health().last_contact), (Phase::Watching, Some(world.now)));
    world.pass(100);
    world.body(&event("ADDED", "b", "6"));
    let event_at = Some(world.now);
    assert_eq!((world.health().last_contact, world.health().last_event), (event_at, event_at));
    world.pass(60_000);
    world.body(&bookmark("9"));
    assert_eq!((world.health().last_contact, world.health().last_event), (Some(world.now), event_at));
    world.pass(60_000);
    world.body("{\"type\":\"ADD");
    assert_eq!((world.health().last_contact, world.health().last_event), (Some(world.now), event_at));
    assert_eq!(world.degraded(), None);
}

#[test]
fn error_response_counts_as_contact_but_a_broken_connection_does_not() {
    let mut world = World::opening();
    let before = world.health().last_contact;
    world.pass(100);
    world.broken();
    assert_eq!(world.health().last_contact, before);
    world.pass(1_600);
    world.head(403);
    assert_eq!(world.health().last_contact, Some(world.now));
}

#[test]
fn failing_lists_degrade_from_the_first_failure_and_keep_the_cache() {
    let mut world = World::watching();
    world.pass(5_000);
    world.body(&error_event(410, "Expired"));
    let since = Some(world.now);
    for _ in 0..10 {
        let wait = world.failure().retry_in.unwrap().as_millis() as u64 + 1;
        world.pass(wait);
        world.send_response(500, &status(500, "InternalError"));
        assert_eq!((world.degraded(), world.stored().join(" ")), (since, "ns/a@4".into()), "the cache stays readable");
    }
    world.pass(60_000);
    world.send_response(200, &list("9", &[("b", "8")]));
    assert_eq!(world.degraded(), since, "until the watch is open");
    world.head(200);
    assert_eq!((world.degraded(), world.stored().join(" ")), (None, "ns/b@8".into()));
}

#[test]
fn outage_ends_only_with_a_watch_that_lasts_or_delivers() {
    let mut world = World::opening();
    world.send_response(405, "");
    let since = Some(world.now);
    for version in ["6", "7"] {
        world.pass(60_000);
        world.send_response(200, &list(version, &[("a", "4")]));
        assert_eq!(world.degraded(), since);
        world.head(200);
        assert_eq!(world.degraded(), None, "on probation");
        world.pass(999);
        world.close();
        assert_eq!(world.degraded(), since, "probation failed");
        world.pass(60_000);
        world.send_response(405, "");
        assert_eq!(world.degraded(), since);
    }
    world.pass(60_000);
    world.send_response(200, &list("8", &[("a", "4")]));
    world.head(200);
    world.pass(1_000);
    world.broken();
    assert_eq!(world.degraded(), Some(world.now), "a new outage");
    world.pass(60_000);
    world.head(200);
    world.body(&event("ADDED", "c", "9"));
    world.broken();
    assert_eq!(world.degraded(), Some(world.now));
}

#[test]
fn undecodable_object_and_clean_end_do_not_degrade() {
    let mut world = World::watching();
    world.body("{\"type\":\"ADDED\",\"object\":{\"metadata\":{\"namespace\":\"ns\",\"name\":\"odd\"}}}\n");
    world.pass(1_000);
    world.close();
    assert_eq!((world.failures.len(), world.degraded()), (1, None));
}

#[test]
fn repeated_failure_is_counted_until_its_request_succeeds() {
    let mut world = World::listing();
    for _ in 0..3 {
        world.send_response(403, "");
        world.pass(60_000);
    }
    world.send_response(500, "");
    world.pass(60_000);
    world.send_response(500, "");
    world.pass(60_000);
    assert_eq!(world.repeats(), [0, 1, 2, 0, 1]);
    let text = world.failure().to_string();
    assert!(text.contains("(500 InternalError), 2 times in a row; retrying in "), "{text}");
    // If only the watches are rejected, the successful lists between them do not reset the count.
    for version in ["5", "6", "7"] {
        world.send_response(200, &list(version, &[]));
        world.send_response(405, "");
        world.pass(60_000);
    }
    assert_eq!(world.repeats()[5..], [0, 1, 2]);
    world.send_response(200, &list("8", &[]));
    world.head(200);
    world.body(&bookmark("9"));
    world.pass(1_000);
    world.close();
    world.send_response(405, "");
    assert_eq!(world.repeats()[8..], [0], "a watch has worked since");
    world.pass(60_000);
    world.send_response(403, "");
    assert_eq!(world.repeats()[9..], [0], "and lists, too");
}
