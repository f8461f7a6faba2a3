//! The state `Probing`, and when it is entered.

use super::harness::{World, bookmark, config, end_marker, error_event, event, list, object, page, status};
use crate::informer::IN_FLIGHT_BYTES;
use crate::informer::Input;
use crate::reflector::{ListStrategy, Phase};
use crate::time::{Duration, Time};
use crate::wire::Head;
use std::string::ToString;

const PROBE: &str = "/api/v1/pods?limit=1";

impl World {
    /// Has watched for 10 minutes without an event or bookmark, over four streams, and has sent a probe.
    pub(super) fn probing() -> Self {
        let mut world = World::watching();
        world.body(&bookmark("6"));
        for _ in 0..3 {
            world.sleep(150_000, "silence of a body");
            world.head(200);
        }
        world.sleep(150_000, "version probe");
        world.reasons();
        world
    }

    /// Lets `millis` pass on a silent watch. Streams that are cancelled or end are reopened immediately.
    fn quiet(&mut self, millis: u64) {
        let until = self.now + Duration::from_millis(millis);
        while self.now < until {
            self.now = self.deadline.expect("a watch always has a deadline").at.min(until);
            self.input(Input::Tick);
            if self.phase() == Phase::Opening {
                self.head(200);
            }
        }
    }

    /// Asserts that a probe which fails with `fault` is reported as `reason` and changes nothing, that the watch
    /// resumes at its version after one backoff step, and that the next probe follows soon and finds a restore.
    fn probe_fails(reason: &str, fault: impl FnOnce(&mut World)) {
        let mut world = World::probing();
        assert_eq!(world.request(), PROBE);
        let stored = world.stored();
        fault(&mut world);
        assert_eq!(world.reasons(), [reason]);
        assert!(world.failure().to_string().starts_with("pods: the list failed ("), "{}", world.failure());
        world.back_off(800);
        assert_eq!((world.watch_version(), world.stored()), ("6".into(), stored), "{reason}");
        assert_eq!(world.informer.stats().lists, 1, "{reason}");
        assert!(world.watch_until_probe() < Duration::from_millis(1_600), "{reason}");
        world.send_response(200, &list("3", &[]));
        assert_eq!(world.reasons(), ["list 0 VersionWentBackwards"], "{reason}");
    }

    /// Opens the watch that was sent, and returns how long it runs before a probe replaces it.
    fn watch_until_probe(&mut self) -> Duration {
        self.head(200);
        let deadline = self.deadline.unwrap();
        assert_eq!(deadline.why, "version probe");
        let open_for = deadline.at.since(self.now);
        self.now = deadline.at;
        self.input(Input::Tick);
        assert_eq!(self.request(), PROBE);
        open_for
    }
}

#[test]
fn probe_follows_ten_silent_minutes_across_reconnects() {
    let mut world = World::probing();
    assert_eq!(world.phase(), Phase::Listing);
    let probe = world.sent();
    assert_eq!(probe.target(), PROBE, "a consistent read has no version");
    assert!(probe.fresh_connection, "the silent connection may be dead");
    assert_eq!(world.cancelled.last(), Some(&5), "one request at a time: the watch is cancelled");
}

#[test]
fn empty_watches_do_not_delay_the_probe() {
    let mut world = World::watching();
    for _ in 0..9 {
        world.pass(60_000);
        world.close();
        assert_eq!(world.watch_version(), "5");
        world.head(200);
    }
    world.sleep(60_000, "version probe");
    assert_eq!(world.request(), PROBE);
}

#[test]
fn event_bookmark_and_list_delay_the_probe_but_whitespace_does_not() {
    for frame in [event("ADDED", "b", "7"), bookmark("7"), bookmark("6"), bookmark("")] {
        let mut world = World::watching();
        world.quiet(595_000);
        world.body(&frame);
        world.quiet(595_000);
        world.sleep(5_000, "version probe");
        assert_eq!(world.request(), PROBE, "{frame}");
    }
    let mut world = World::watching();
    world.pass(140_000);
    world.body(&error_event(410, "Expired"));
    world.pass(1_600);
    world.send_response(200, &list("5", &[("a", "4")]));
    world.head(200);
    world.quiet(595_000);
    world.sleep(5_000, "version probe");
}

#[test]
fn new_watch_gets_one_second_before_a_probe() {
    let mut world = World::watching();
    world.quiet(599_000);
    world.close();
    world.pass(800);
    world.pass(200);
    world.head(200);
    world.body(&event("ADDED", "b", "7"));
    assert_eq!((world.phase(), world.stored().join(" ")), (Phase::Watching, "ns/a@4 ns/b@7".into()));
    let mut world = World::watching();
    world.quiet(599_500);
    world.close();
    world.pass(600);
    world.head(200);
    world.sleep(1_000, "version probe");
}

#[test]
fn streaming_list_delays_the_probe() {
    let mut world = World::streaming();
    world.head(200);
    world.pass(14_000);
    world.body(&(event("ADDED", "a", "4") + &end_marker("5")));
    world.quiet(595_000);
    assert_eq!(world.deadline.unwrap().why, "version probe");
    world.pass(5_000);
    assert_eq!(world.request(), PROBE);
}

#[test]
fn probe_that_is_not_older_resumes_the_watch_and_repeats_in_ten_minutes() {
    // Writes to other collections also advance the version.
    for newest in ["6", "7", "60", "99999999999999999999999999999999999999999"] {
        let mut world = World::probing();
        assert_eq!(world.request(), PROBE);
        world.pass(3_000);
        world.send_response(200, &page(newest, "more", &[("other", "3")]));
        assert_eq!((world.phase(), world.watch_version()), (Phase::Opening, "6".into()), "{newest}");
        assert_eq!((world.reasons().len(), world.stored().join(" ")), (0, "ns/a@4".into()), "{newest}");
        for _ in 0..4 {
            world.head(200);
            let next = world.deadline.unwrap();
            world.now = next.at;
            world.input(Input::Tick);
            if next.why == "version probe" {
                break;
            }
        }
        assert_eq!(world.request(), PROBE, "{newest}");
        world.reasons();
        world.send_response(200, &list("6", &[]));
        assert_eq!(world.watch_version(), "6", "{newest}");
    }
}

#[test]
fn probe_without_a_comparable_version_is_repeated() {
    for newest in ["", "0", "05", "five"] {
        let mut world = World::probing();
        world.send_response(200, &list(newest, &[]));
        assert_eq!((world.watch_version(), world.reasons().len()), ("6".into(), 0), "{newest}");
        assert!(world.watch_until_probe() < Duration::from_millis(1_600), "{newest}");
    }
}

#[test]
fn probe_is_not_repeated_if_our_own_version_is_not_comparable() {
    let mut world = World::listing();
    world.send_response(200, &list("five", &[]));
    world.head(200);
    world.quiet(600_000);
    assert_eq!(world.request(), PROBE);
    world.send_response(200, &list("six", &[]));
    world.head(200);
    world.quiet(595_000);
    world.sleep(5_000, "version probe");
}

#[test]
fn probe_interval_counts_from_the_last_probe_response() {
    let mut world = World::probing();
    world.send_response(200, &list("6", &[]));
    let answered = world.now;
    world.head(200);
    world.quiet(595_000);
    world.sleep(5_000, "version probe");
    assert_eq!(world.now.since(answered), Duration::from_secs(600));
}

#[test]
fn rollback_is_reported_once_and_relisted_immediately() {
    let mut world = World::probing();
    world.add_handler(1, None);
    world.delivered(1);
    assert_eq!(world.request(), PROBE);
    world.send_response(200, &page("3", "more", &[("old", "2")]));
    assert_eq!(world.reasons(), ["list 0 VersionWentBackwards"]);
    assert_eq!(world.request(), "/api/v1/pods?limit=500");
    assert_eq!(world.stored(), ["ns/a@4"], "nothing is deleted before the list arrives");
    world.send_response(200, &list("3", &[("old", "2")]));
    assert_eq!(world.reasons(), [""; 0], "it was already reported");
    assert_eq!((world.stored().join(" "), world.watch_version()), ("ns/old@2".into(), "3".into()));
    assert_eq!(world.delivered(1), ["deleted ns/a@4 (final state unknown) by Relist", "added ns/old@2 by Relist"]);
}

#[test]
fn rollback_relist_uses_the_list_strategy() {
    let mut world = World::streaming();
    world.head(200);
    world.body(&(event("ADDED", "a", "4") + &end_marker("6")));
    world.quiet(595_000);
    world.pass(5_000);
    assert_eq!(world.request(), PROBE);
    world.reasons();
    world.send_response(200, &list("3", &[]));
    assert_eq!(world.stream_version().as_deref(), Some(""));
    world.head(200);
    world.body(&end_marker("4"));
    assert_eq!(world.reasons(), ["list 0 VersionWentBackwards"]);
    assert_eq!((world.stored().len(), world.store.version().as_str()), (0, "4"));
}

#[test]
fn rollback_relist_applies_new_content_under_a_reused_version() {
    let mut world = World::probing();
    world.add_handler(1, None);
    world.delivered(1);
    world.send_response(200, &list("5", &[("a", "4")]));
    world.request();
    world.send_response(
        200,
        &list("5", &[("a", "4")]).replace(r#""name":"a""#, r#""name":"a","labels":{"is":"other"}"#),
    );
    assert_eq!((world.stored().join(" "), world.watch_version()), ("ns/a@4".into(), "5".into()));
    assert_eq!(world.delivered(1), ["updated ns/a@4 (was 4) by Relist"]);
    assert!(world.store.get("ns/a").unwrap().json().contains("other"));
}

#[test]
fn rollback_relist_is_retried_before_any_watch() {
    let mut world = World::probing();
    world.send_response(200, &list("3", &[]));
    for step in [800, 1_600] {
        assert_eq!(world.request(), "/api/v1/pods?limit=500");
        world.send_response(503, "");
        world.back_off(step);
    }
    assert_eq!(world.request(), "/api/v1/pods?limit=500");
    // The server may have passed our old version by now, reusing versions for different content.
    world.send_response(200, &list("9", &[("b", "8")]));
    assert_eq!((world.stored().join(" "), world.watch_version()), ("ns/b@8".into(), "9".into()));
    assert_eq!(world.reasons().iter().filter(|reason| reason.contains("VersionWentBackwards")).count(), 1);
}

#[test]
fn failed_probe_is_reported_and_the_watch_resumes_after_backoff() {
    World::probe_fails("list 429 TooManyRequests", |world| world.send_response(429, ""));
    World::probe_fails("list 401 Unauthorized", |world| world.send_response(401, ""));
    World::probe_fails("list 0 Undecodable", |world| {
        world.send_response(200, &list("3", &[]).replace("PodList", "NodeList"));
    });
    World::probe_fails("list 403 Forbidden", |world| world.send_response(403, ""));
    World::probe_fails("list 404 NotFound", |world| world.send_response(404, "404 page not found"));
    World::probe_fails("list 500 InternalError", |world| world.send_response(500, &status(500, "InternalError")));
    World::probe_fails("list 410 Expired", |world| world.send_response(410, &status(410, "Expired")));
    World::probe_fails("list 504 Timeout", |world| world.send_response(504, &super::harness::too_large()));
    World::probe_fails("list 410 Expired", |world| world.send_response(200, &status(410, "Expired")));
    World::probe_fails("list 0 ConnectionRefused", World::refused);
    World::probe_fails("list 0 ConnectionReset", World::broken);
    World::probe_fails("list 0 ConnectionReset", World::close);
    World::probe_fails("list 0 ConnectionReset", |world| {
        world.head(200);
        world.body("{\"kind\":\"PodList\",\"metadata\":{\"resourceVersion\":\"1\"},");
        world.broken();
    });
    World::probe_fails("list 0 Undecodable", |world| world.send_response(200, "{\"kind\":\"PodList\",\"metadata\":{"));
    World::probe_fails("list 0 Undecodable", |world| world.send_response(200, "<html>"));
    World::probe_fails("list 0 Undecodable", |world| world.send_response(200, "{\"kind\":\"Table\",\"rows\":[]}"));
    World::probe_fails("list 0 Undecodable", |world| {
        let mut head = Head::new(200);
        head.set("content-encoding", "br");
        world.head_with(&head);
    });
}

#[test]
fn probe_has_the_timeouts_of_a_list_and_two_minutes_in_total() {
    World::probe_fails("list 0 DeadlineExceeded", |world| world.sleep(10_000, "connecting"));
    World::probe_fails("list 0 DeadlineExceeded", |world| {
        world.connected();
        world.sleep(60_000, "head of an answer");
    });
    World::probe_fails("list 0 DeadlineExceeded", |world| {
        world.connected();
        world.pass(30_000);
        world.head(200);
        world.sleep(60_000, "silence of a body");
    });
    World::probe_fails("list 0 DeadlineExceeded", |world| {
        world.head(200);
        world.body("{\"kind\":\"PodList\",\"items\":[");
        for n in 0..3 {
            world.pass(35_000);
            world.body(&(object(&std::format!("n{n}"), "3") + ","));
        }
        world.sleep(15_000, "end of a version probe");
        assert_eq!(world.informer.stats().stale_answers, 0);
    });
    World::probe_fails("list 503 ServiceUnavailable", |world| {
        world.head(503);
        world.sleep(5_000, "body of a failure");
    });
}

#[test]
fn probe_obeys_retry_after() {
    let mut world = World::probing();
    world.send_response_later(429, "7");
    world.back_off_in(7_000, 8_750);
    assert_eq!(world.watch_version(), "6");
    let mut world = World::probing();
    world.send_response(
        200,
        r#"{"kind":"Status","code":429,"reason":"TooManyRequests","details":{"retryAfterSeconds":3}}"#,
    );
    world.back_off_in(3_000, 3_750);
    assert_eq!(world.watch_version(), "6");
}

#[test]
fn probe_that_gets_401_refreshes_credentials() {
    let mut world = World::probing();
    world.send_response(401, "");
    world.back_off(800);
    assert!(world.sent().refresh_credentials);
}

#[test]
fn failed_probe_is_repeated_with_backoff_until_it_succeeds() {
    let mut world = World::probing();
    for step in [800, 1_600, 3_200, 6_400, 12_800, 25_600, 30_000, 30_000, 30_000] {
        world.send_response(429, "");
        world.wake();
        assert_eq!(world.watch_version(), "6");
        let open_for = world.watch_until_probe().as_millis();
        assert!((step..2 * step).contains(&open_for), "{open_for} ms at the step {step}");
        assert!(!world.last.as_ref().unwrap().fresh_connection);
    }
    world.send_response(200, &list("6", &[]));
    world.head(200);
    world.quiet(595_000);
    world.sleep(5_000, "version probe");
}

#[test]
fn failed_probe_is_not_repeated_after_an_event_or_bookmark() {
    for frame in [event("ADDED", "b", "7"), bookmark("7")] {
        let mut world = World::probing();
        world.send_response(403, "");
        world.wake();
        world.head(200);
        world.body(&frame);
        world.quiet(595_000);
        world.sleep(5_000, "version probe");
    }
}

#[test]
fn failed_probe_is_still_repeated_after_watches_that_fail() {
    let mut world = World::probing();
    for _ in 0..4 {
        world.send_response(429, "");
        world.wake();
    }
    assert_eq!(world.watch_version(), "6");
    assert_eq!(world.watch_until_probe(), Duration::from_secs(1));
}

#[test]
fn probe_response_that_ignores_the_limit_is_read_and_discarded() {
    let mut world = World::probing();
    world.lazy = true;
    world.head(200);
    world.body("{\"kind\":\"PodList\",\"metadata\":{\"resourceVersion\":\"6\"},\"items\":[");
    let big = object("big", "3").replace("\"uid\"", &std::format!("\"pad\":\"{}\",\"uid\"", "x".repeat(1 << 20)));
    for _ in 0..6 {
        world.body(&(big.clone() + ","));
    }
    const { assert!(6 << 20 > IN_FLIGHT_BYTES) };
    assert!(!world.has_kept() && world.paused.is_none(), "nothing waits to be decoded");
    world.body(&(object("last", "3") + "]}"));
    world.close();
    assert_eq!((world.watch_version(), world.stored().join(" ")), ("6".into(), "ns/a@4".into()));
}

#[test]
fn paused_time_does_not_count_towards_the_probe() {
    let mut world = World::watching();
    world.lazy = true;
    world.body(&bookmark("6")); // keeps the store busy
    let pad = "x".repeat(IN_FLIGHT_BYTES);
    world.body(&event("ADDED", "big", "7").replace("\"uid\"", &std::format!("\"pad\":\"{pad}\",\"uid\"")));
    assert!(world.paused.is_some() && world.deadline.is_none());
    world.pass(86_400_000);
    assert_eq!((world.phase(), world.has_kept()), (Phase::Watching, true));
    while world.work() {}
    let resumed = world.now;
    world.quiet(595_000);
    let deadline = world.deadline.unwrap();
    assert_eq!((deadline.why, deadline.at), ("version probe", resumed + Duration::from_secs(600)));
}

#[test]
fn silent_watch_is_probed_15s_after_an_outage_and_a_restore_is_found() {
    let outages: [fn(&mut World); 3] =
        [|world| world.broken(), |world| world.send_response(502, ""), |world| world.sleep(10_000, "connecting")];
    for fail_to_open in outages {
        let mut world = World::watching();
        world.body(&bookmark("60"));
        world.broken();
        world.wake();
        fail_to_open(&mut world);
        world.wake();
        world.head(200);
        world.reasons();
        world.sleep(15_000, "version probe");
        assert_eq!(world.request(), PROBE);
        world.send_response(200, &list("7", &[]));
        assert_eq!(world.reasons(), ["list 0 VersionWentBackwards"]);
        world.send_response(200, &list("7", &[("restored", "6")]));
        assert_eq!(world.watch_version(), "7");
    }
}

#[test]
fn outage_costs_one_probe_and_none_if_the_watch_delivers() {
    for delivers in [false, true] {
        let mut world = World::watching();
        world.broken();
        world.wake();
        world.send_response(503, "");
        world.wake();
        world.head(200);
        if delivers {
            world.body(&bookmark("6"));
        } else {
            world.sleep(15_000, "version probe");
            world.send_response(200, &list("9", &[]));
            assert_eq!(world.watch_version(), "5");
            world.head(200);
        }
        assert_eq!(world.deadline.unwrap().why, "silence of a body");
    }
}

#[test]
fn throttling_and_suspend_do_not_count_towards_the_probe() {
    // An hour of rejections after five minutes of silence.
    let mut world = World::watching();
    world.quiet(301_000);
    world.close();
    let begin = world.now;
    for _ in 0..4 {
        world.send_response(429, "");
        world.pass(900_000);
    }
    let outage = world.now.since(begin);
    world.head(200);
    world.quiet(200_000);
    assert_eq!((world.phase(), world.deadline.unwrap().why), (Phase::Watching, "version probe"));
    assert_eq!(world.deadline.unwrap().at, Time::from_millis(1_000_000) + Duration::from_secs(600) + outage);
    // The driver does not run for a day.
    let mut world = World::watching();
    world.pass(100_000);
    world.body("\n");
    world.pass(86_400_000);
    assert_eq!(world.watch_version(), "5", "its silence was noticed first");
    world.head(200);
    assert_eq!(world.deadline.unwrap().why, "silence of a body");
    world.quiet(250_000);
    assert_eq!(world.deadline.unwrap().why, "version probe");
    assert_eq!(world.deadline.unwrap().at, world.now + Duration::from_secs(600 - 250 - 150 - 100));
}

#[test]
fn probe_can_be_stopped_and_refreshed() {
    let mut world = World::probing();
    let id = world.id();
    world.input(Input::Stop);
    assert_eq!((world.phase(), world.cancelled.last()), (Phase::Stopped, Some(&id.0)));
    let mut world = World::probing();
    let id = world.id();
    world.input(Input::Refresh);
    assert_eq!(world.cancelled.last(), Some(&id.0));
    world.send_response(200, &list("7", &[("a", "4")]));
    assert_eq!((world.stored().join(" "), world.watch_version()), ("ns/a@4".into(), "7".into()));
}

#[test]
fn strict_rejection_of_a_list_cancels_the_probe() {
    const BAD: &str = "{\"type\":\"ADDED\",\"object\":{\"metadata\":{\"namespace\":\"ns\",\"name\":\"c\",\"resourceVersion\":\"4\",\"labels\":7}}}\n";
    let mut config = config(ListStrategy::Auto);
    config.strict_decode = true;
    let mut world = World::with(config, 1);
    world.input(Input::Start);
    world.lazy = true;
    world.head(200);
    world.body(&(BAD.to_string() + &end_marker("9")));
    world.quiet(595_000);
    world.pass(5_000);
    assert_eq!(world.request(), PROBE);
    let probe = world.id();
    while world.work() {}
    assert_eq!((world.phase(), world.cancelled.last()), (Phase::Backoff, Some(&probe.0)));
    world.pass(1_600);
    assert_eq!(world.stream_version().as_deref(), Some("9"));
}

#[test]
fn probe_can_be_disabled_and_a_zero_interval_does_not_spin() {
    for (probe, want) in [(Duration::MAX, 0), (Duration::ZERO, 7)] {
        let mut config = config(ListStrategy::Paged);
        config.reflector.tuning.version_probe = probe;
        let mut world = World::with(config, 1);
        world.input(Input::Start);
        world.send_response(200, &list("5", &[]));
        let start = world.now;
        let mut probes = 0;
        while world.now < start + Duration::from_millis(8_000) {
            if world.current.is_some() && world.last.as_ref().is_some_and(|request| request.target() == PROBE) {
                probes += 1;
                world.send_response(200, &list("5", &[]));
            } else if world.phase() == Phase::Opening {
                world.head(200);
            } else {
                world.pass(100);
            }
        }
        assert_eq!(probes, want, "{probe:?}");
    }
}

#[test]
fn probe_omits_selectors_unless_that_is_forbidden() {
    let mut config = config(ListStrategy::Paged);
    config.reflector.label_selector = Some("a".into());
    config.reflector.field_selector = Some("b=c".into());
    let mut world = World::with(config, 7);
    world.input(Input::Start);
    world.send_response(200, &list("5", &[]));
    world.head(200);
    world.quiet(600_000);
    world.reasons();
    assert_eq!(world.request(), PROBE);
    world.send_response(403, "");
    assert_eq!(world.request(), "/api/v1/pods?limit=1&labelSelector=a&fieldSelector=b%3Dc");
    world.send_response(403, "");
    assert_eq!(world.reasons(), ["list 403 Forbidden"]);
}
