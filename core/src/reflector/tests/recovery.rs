//! Recovery from restarts, restores and streaming lists that never complete.

use super::harness::{World, bookmark, config, end_marker, error_event, event, list, page};
use crate::informer::{HandlerId, Input};
use crate::reflector::{End, ListStrategy, Phase, reason};
use crate::time::Duration;
use std::format;
use std::string::ToString;
use std::vec::Vec;

impl World {
    /// Sleeps until the next deadline and returns how long that took.
    pub(super) fn wake(&mut self) -> Duration {
        let slept = self.deadline.expect("there is a deadline").at.since(self.now);
        self.now = self.now + slept;
        self.input(Input::Tick);
        slept
    }
}

#[test]
fn every_restart_behind_a_proxy_converges_within_ten_seconds() {
    for case in 0..192 {
        let [graceful, slow, starting, expires] = [1, 2, 4, 8].map(|bit| case & bit != 0);
        let replaces_pod = case >= 96;
        let uptime = [0, 2_000, 20_000][case as usize / 16 % 3];
        let mut world = World::with(config(ListStrategy::Paged), case);
        world.input(Input::Start);
        // The server has one Pod, which is named after the version of its creation.
        let name = |created: u64| format!("pod-{created}");
        let list_of =
            |version: u64, created: u64| list(&version.to_string(), &[(&name(created), &created.to_string())]);
        let mut created = 4;
        world.send_response(200, &list_of(5, created));
        world.head(200);
        let next_request = |world: &mut World| {
            if world.phase() == Phase::Backoff {
                assert!(world.wake() < Duration::from_millis(6_400), "case {case}");
            }
        };
        for version in (10..30).step_by(2) {
            world.pass(uptime.min(1_000));
            if world.phase() == Phase::Listing {
                // The probe after a long outage.
                world.send_response(200, &list_of(version - 2, created));
                world.head(200);
            }
            world.pass(uptime.saturating_sub(1_000));
            if graceful {
                world.close()
            } else {
                world.broken()
            }
            let mut missed = Vec::new();
            if replaces_pod {
                missed.push((version - 1, event("DELETED", &name(created), &(version - 1).to_string())));
                created = version;
                missed.push((version, event("ADDED", &name(created), &version.to_string())));
            }
            // Three short watches in a row cause a list, which gets the same responses.
            for _ in 0..if slow { 8 } else { 0 } {
                next_request(&mut world);
                world.connected();
                world.close();
            }
            if starting {
                next_request(&mut world);
                world.send_response_later(503, "5");
            }
            let ready = world.now;
            next_request(&mut world);
            world.send_response_later(429, "1");
            next_request(&mut world);
            if expires && world.phase() == Phase::Opening {
                world.send_response(200, &error_event(410, "Expired"));
                next_request(&mut world);
            }
            if world.phase() == Phase::Listing {
                world.send_response(200, &list_of(version, created));
            }
            let resumed_from: u64 = world.watch_version().parse().unwrap();
            world.head(200);
            for (_, event) in missed.iter().filter(|(version, _)| *version > resumed_from) {
                world.body(event);
            }
            assert_eq!(world.phase(), Phase::Watching);
            assert_eq!(world.stored(), [format!("ns/{}@{created}", name(created))], "case {case}");
            assert!(world.now.since(ready) < Duration::from_secs(10), "case {case}");
        }
    }
}

#[test]
fn repeated_expiry_backs_off_despite_retries_in_between() {
    let mut world = World::opening();
    for (version, step) in [("6", 800), ("7", 3_200), ("8", 12_800), ("9", 30_000)] {
        world.send_response_later(429, "1");
        world.wake();
        world.send_response(200, &error_event(410, "Expired"));
        world.back_off(step);
        world.send_response(200, &list(version, &[]));
    }
}

#[test]
fn slow_streaming_list_does_not_reset_the_backoff() {
    let mut world = World::streaming();
    for (version, step) in [("6", 800), ("7", 1_600), ("8", 3_200)] {
        world.head(200);
        world.pass(12_000);
        world.body(&(end_marker(version) + &error_event(410, "Expired")));
        world.back_off(step);
    }
}

#[test]
fn list_that_breaks_after_reaching_the_server_takes_full_steps() {
    let mut world = World::listing();
    for step in [800, 1_600, 3_200, 6_400, 12_800] {
        world.connected();
        world.pass(5_000);
        world.broken();
        world.back_off(step);
    }
}

#[test]
fn streaming_list_without_a_marker_falls_back_despite_live_events() {
    let churn = event("MODIFIED", "a", "6") + &event("ADDED", "b", "7");
    for noise in ["\n".into(), bookmark("6"), event("DELETED", "a", "6"), churn] {
        let mut world = World::streaming();
        world.head(200);
        world.body(&event("ADDED", "a", "3"));
        world.pass(10_000);
        world.body(&noise);
        world.sleep(5_000, "silence of a body");
        assert_eq!(world.reasons(), ["streaming 0 StreamingListUnsupported"]);
        world.send_response(200, &list("9", &[("c", "8")]));
        assert_eq!(world.stored(), ["ns/c@8"]);
        world.send_response(410, "");
        world.back_off(800);
        assert_eq!(world.request(), "/api/v1/pods?resourceVersion=9");
    }
}

#[test]
fn streaming_list_that_ends_idle_is_not_retried() {
    let mut world = World::streaming();
    world.head(200);
    world.pass(10_000);
    world.close();
    assert_eq!(world.request(), "/api/v1/pods?limit=500");
}

#[test]
fn streaming_list_that_delivers_objects_or_is_paused_continues() {
    let mut world = World::streaming();
    world.add_handler(1, None);
    world.head(200);
    for n in 0..15 {
        world.pass(14_000);
        world.body(&event("ADDED", &format!("n{n}"), "3"));
    }
    world.input(Input::Backlog { id: HandlerId(1), full: true });
    world.pass(100_000);
    world.input(Input::Backlog { id: HandlerId(1), full: false });
    world.pass(14_000);
    world.body(&end_marker("9"));
    assert_eq!((world.store.len(), world.failures.len()), (15, 0));
}

#[test]
fn frame_below_the_cursor_is_applied_reported_and_followed_by_the_newest_list() {
    for (frames, stored) in [
        (event("MODIFIED", "a", "3"), "ns/a@3"),
        (event("ADDED", "b", "3"), "ns/a@4 ns/b@3"),
        (event("DELETED", "a", "3"), ""),
        (bookmark("3"), "ns/a@4"),
        (event("MODIFIED", "a", "10") + &event("MODIFIED", "a", "9"), "ns/a@9"),
    ] {
        let mut world = World::watching();
        world.body(&frames);
        assert_eq!(world.stored().join(" "), stored);
        world.back_off(800);
        assert_eq!(world.request(), "/api/v1/pods?limit=500");
        world.send_response(200, &list("9", &[("c", "2")]));
        assert_eq!(world.stored(), ["ns/c@2"]);
        assert_eq!(world.reasons(), ["watch 0 VersionWentBackwards"]);
    }
}

#[test]
fn equal_and_opaque_versions_are_not_below_the_cursor() {
    let mut world = World::watching();
    world.body(&(bookmark("5") + &event("ADDED", "b", "5") + &event("ADDED", "c", "zz") + &bookmark("aa")));
    assert_eq!((world.phase(), world.failures.len()), (Phase::Watching, 0));
}

#[test]
fn server_that_always_replays_old_events_is_backed_off() {
    let mut world = World::opening();
    for step in [800, 1_600, 3_200, 6_400] {
        world.send_response(200, &event("ADDED", "a", "4"));
        world.back_off(step);
        world.send_response(200, &list("5", &[("a", "4")]));
    }
}

#[test]
fn expiry_is_recognised_by_its_message() {
    for body in [
        r#"{"kind":"Status","code":500,"message":"too old resource version: 5 (9)"}"#,
        r#"{"message":"The resourceVersion for the provided watch is too old."}"#,
        "etcdserver: mvcc: required revision has been compacted",
    ] {
        let mut world = World::opening();
        world.send_response(500, body);
        world.back_off(800);
        assert_eq!(world.request(), "/api/v1/pods?resourceVersion=5", "{body}");
    }
}

#[test]
fn progress_is_reported_at_most_once_a_second() {
    let mut world = World::listing();
    for (name, remaining) in [("a", 3), ("b", 2), ("c", 1)] {
        world.pass(600);
        let count = format!(r#""remainingItemCount":{remaining},"continue""#);
        world.send_response(200, &page("5", name, &[(name, "1")]).replace(r#""continue""#, &count));
    }
    let reports: Vec<_> = world.log.iter().filter(|line| line.starts_with("Progress")).collect();
    assert_eq!(reports, ["Progress(ListProgress { objects: 2, bytes: 152, total: Some(4), is_headway: true })"]);
}

#[test]
fn server_text_is_escaped_in_notifications_and_failures() {
    let mut world = World::watching();
    world.add_handler(1, None);
    world.delivered(1);
    world.body(&(event("ADDED", r"b\n\u001b", r"\r") + &event("MODIFIED", r"b\n\u001b", "7")));
    assert_eq!(world.delivered(1), [r"added ns/b\n\u{1b}@\r by Watch", r"updated ns/b\n\u{1b}@7 (was \r) by Watch"]);
    world.body(&error_event(500, r"a\nb"));
    assert_eq!(world.failure().reason, "a\nb");
    assert!(world.failure().to_string().contains(r"(500 a\nb)"));
}

#[test]
fn unsent_streaming_list_is_retried_without_falling_back() {
    let mut world = World::streaming();
    for step in [800, 1_600, 3_200, 6_400] {
        world.end(&End::Unsent { reason: reason::CREDENTIALS, message: "the plugin failed".into() });
        assert_eq!(world.reasons(), ["streaming 0 CredentialError"]);
        world.back_off(step);
        assert_eq!(world.stream_version().as_deref(), Some(""));
    }
}
