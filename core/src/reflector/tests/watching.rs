//! The state `Watching`.

use super::harness::{World, bookmark, error_event, event, list};
use crate::reflector::Phase;
use std::string::{String, ToString};

fn timeout(world: &mut World) -> u64 {
    world.sent().query_value("timeoutSeconds").expect("a watch names it").parse().expect("a number")
}

#[test]
fn events_and_bookmarks_move_the_cursor_byte_for_byte() {
    let mut world = World::watching();
    world.body(&event("ADDED", "b", "7"));
    assert_eq!((world.stored().join(" "), world.store.version().as_str()), ("ns/a@4 ns/b@7".into(), "7"));
    world.body(&event("DELETED", "a", "9"));
    world.body(&bookmark("0012"));
    assert_eq!((world.stored().join(" "), world.store.version().as_str()), ("ns/b@7".into(), "0012"));
    world.pass(1_000);
    world.close();
    assert_eq!(world.watch_version(), "0012");
    assert_eq!(world.reasons(), [""; 0], "a clean end is normal");
}

#[test]
fn clean_end_reopens_no_sooner_than_800ms_after_the_last_request() {
    let mut world = World::watching();
    world.pass(100);
    world.body(&bookmark("6"));
    world.close();
    assert_eq!(world.phase(), Phase::Backoff);
    world.sleep(700, "backoff");
    assert_eq!(world.watch_version(), "6");
    world.head(200);
    world.pass(800);
    world.body(&bookmark("7"));
    world.close();
    assert_eq!((world.phase(), world.watch_version()), (Phase::Opening, "7".to_string()));
    world.head(200);
    world.pass(1_000);
    world.close();
    assert_eq!((world.phase(), world.watch_version()), (Phase::Opening, "7".to_string()), "quiet for a second is fine");
    assert!(world.failures.is_empty());
}

#[test]
fn three_short_watches_relist() {
    let mut world = World::opening();
    for step in [800, 1_600] {
        world.head(200);
        world.pass(999);
        world.close();
        assert_eq!(world.failure().reason, "ShortWatch");
        world.back_off(step);
        assert_eq!(world.watch_version(), "5");
    }
    world.head(200);
    world.close();
    world.back_off(3_200);
    assert_eq!(world.request(), "/api/v1/pods?resourceVersion=5");
    world.send_response(200, &list("5", &[("a", "4")]));
    world.head(200);
    world.close();
    world.back_off(6_400);
    assert_eq!(world.watch_version(), "5", "the count was reset");
}

#[test]
fn longer_watch_resets_the_count_of_short_watches() {
    let mut world = World::opening();
    for _ in 0..4 {
        world.head(200);
        world.close();
        world.pass(60_000);
        world.head(200);
        world.pass(1_000);
        world.close();
        assert_eq!(world.watch_version(), "5");
    }
}

#[test]
fn broken_watch_resumes_from_the_last_event() {
    let mut world = World::watching();
    world.body(&event("MODIFIED", "a", "6"));
    world.body("{\"type\":\"MODIFIED\",\"obj");
    world.broken();
    assert_eq!(world.reasons(), ["watch 0 ConnectionReset"]);
    world.pass(1_600);
    assert_eq!(world.watch_version(), "6", "the truncated event is replayed");
}

#[test]
fn event_bookmark_or_ten_open_seconds_reset_the_backoff() {
    type Fault = fn(&mut World);
    let faults: [Fault; 3] =
        [World::broken, |world| world.body(&error_event(410, "Expired")), |world| world.body("<html>")];
    for fault in faults {
        for (millis, body, step) in [
            (0, bookmark("6"), 800),
            (0, event("ADDED", "b", "6"), 800),
            (10_000, String::new(), 800),
            (9_999, String::new(), 1_600),
        ] {
            let mut world = World::opening();
            world.send_response(403, "");
            world.back_off(800);
            world.send_response(200, &list("5", &[("a", "4")]));
            world.head(200);
            world.pass(millis);
            if !body.is_empty() {
                world.body(&body);
            }
            fault(&mut world);
            world.back_off(step);
        }
    }
}

#[test]
fn silent_watch_is_reopened_after_150s_and_two_disable_the_timeout() {
    let mut world = World::watching();
    world.sleep(150_000, "silence of a body");
    assert_eq!((world.reasons().len(), world.cancelled.as_slice()), (0, &[2][..]));
    let again = world.sent();
    assert!(again.fresh_connection);
    assert_eq!(again.query_value("resourceVersion"), Some("5"));
    world.head(200);
    world.sleep(150_000, "silence of a body");
    assert_eq!((world.reasons().len(), world.cancelled.as_slice()), (0, &[2, 3][..]));
    // If the server sends no bookmarks, only the watch timeout and the version probe apply.
    world.head(200);
    assert_ne!(world.deadline.unwrap().why, "silence of a body");
    world.pass(290_000);
    assert_eq!((world.phase(), world.failures.len()), (Phase::Watching, 0));
    // One bookmark re-enables the silence timeout.
    world.body(&bookmark("6"));
    world.sleep(150_000, "silence of a body");
    assert_eq!(world.watch_version(), "6");
}

#[test]
fn second_silence_is_reported_if_the_server_sent_bookmarks() {
    let mut world = World::watching();
    world.body(&bookmark("6"));
    world.sleep(150_000, "silence of a body");
    assert_eq!(world.reasons(), [""; 0], "the first silence is not reported");
    world.head(200);
    world.sleep(150_000, "silence of a body");
    assert_eq!(world.reasons(), ["watch 0 DeadlineExceeded"]);
    assert_eq!(world.watch_version(), "6");
}

#[test]
fn silence_counts_from_the_last_byte_including_whitespace() {
    let mut world = World::watching();
    world.pass(149_000);
    world.body("\n");
    world.sleep(150_000, "silence of a body");
}

#[test]
fn watch_is_cancelled_10s_after_its_timeout() {
    let mut world = World::listing();
    world.send_response(200, &list("5", &[]));
    let timeout = timeout(&mut world);
    world.head(200);
    for _ in 0..timeout / 100 {
        world.pass(100_000);
        world.body(&bookmark("6"));
    }
    world.sleep((timeout % 100 + 10) * 1_000, "end of a watch");
    assert_eq!(world.reasons(), ["watch 0 DeadlineExceeded"]);
    let again = world.sent();
    assert!(again.fresh_connection && again.query_value("resourceVersion") == Some("6"));
}

#[test]
fn expired_watch_relists_at_its_version_after_backoff_in_every_encoding() {
    for body in [
        error_event(410, "Expired"),
        error_event(410, "Gone"),
        error_event(0, "Expired"),
        error_event(410, ""),
        super::harness::status(410, "Expired"),
    ] {
        let mut world = World::watching();
        world.body(&(event("MODIFIED", "a", "6") + &body));
        assert_eq!(world.cancelled, [2]);
        world.back_off(800);
        assert_eq!(world.request(), "/api/v1/pods?resourceVersion=6", "{body}");
        assert_eq!(world.stored(), ["ns/a@6"], "earlier events are applied");
    }
}

#[test]
fn unspecific_error_event_relists_and_internal_error_resumes() {
    let mut world = World::watching();
    world.body("{\"type\":\"ERROR\",\"object\":{}}");
    world.back_off(800);
    assert_eq!(world.request(), "/api/v1/pods?resourceVersion=5");
    let mut world = World::watching();
    let mut step = 800;
    for _ in 0..4 {
        world.body(&error_event(500, "InternalError"));
        world.back_off(step);
        step *= 2;
        assert_eq!(world.watch_version(), "5");
        world.head(200);
    }
    world.body(&error_event(500, "InternalError"));
    world.back_off(step);
    assert_eq!(world.request(), "/api/v1/pods?resourceVersion=5");
}

#[test]
fn unattributable_event_aborts_the_watch_without_moving_the_cursor() {
    let frames = [
        "{\"type\":\"MODIFIED\",\"object\":{\"metadata\":{\"resourceVersion\":\"99\"}}}\n",
        "{\"type\":\"ADDED\",\"object\":{\"kind\":\"Node\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"n\",\"resourceVersion\":\"99\"}}}\n",
        "{\"type\":\"ADDED\",\"object\":{\"kind\":\"Pod\",\"apiVersion\":\"v2\",\"metadata\":{\"name\":\"n\",\"resourceVersion\":\"99\"}}}\n",
        "{\"type\":\"RENAMED\",\"object\":{\"metadata\":{\"name\":\"n\",\"resourceVersion\":\"99\"}}}\n",
        "<html>",
        "{\"a\":1}",
    ];
    for frame in frames {
        let mut world = World::watching();
        world.body(&(event("ADDED", "b", "6") + frame + &event("ADDED", "c", "100")));
        assert_eq!(world.reasons(), ["watch 0 Undecodable"], "{frame}");
        assert_eq!(world.cancelled, [2]);
        world.pass(1_600);
        assert_eq!(world.request(), "/api/v1/pods?resourceVersion=6", "{frame}");
        assert_eq!(world.stored(), ["ns/a@4", "ns/b@6"], "{frame}");
    }
}

#[test]
fn object_without_a_version_is_quarantined_and_keeps_the_cursor() {
    let mut world = World::watching();
    world.body("{\"type\":\"ADDED\",\"object\":{\"metadata\":{\"namespace\":\"ns\",\"name\":\"odd\"}}}\n");
    assert_eq!(world.reasons(), ["watch 0 Undecodable"]);
    world.body(&bookmark(""));
    world.pass(1_000);
    world.close();
    assert_eq!(world.watch_version(), "5");
    assert_eq!(world.stored(), ["ns/a@4"]);
}

#[test]
fn undecodable_object_keeps_its_last_good_state_and_can_be_deleted() {
    let mut world = World::watching();
    world.body("{\"type\":\"MODIFIED\",\"object\":{\"metadata\":{\"namespace\":\"ns\",\"name\":\"a\",\"resourceVersion\":\"6\",\"labels\":7}}}\n");
    assert_eq!(world.reasons(), ["watch 0 Undecodable"]);
    assert!(world.store.is_stale_key("ns/a") && world.stored() == ["ns/a@4"]);
    world.pass(1_000);
    world.close();
    assert_eq!(world.watch_version(), "6", "the cursor advances");
    world.head(200);
    world.body("{\"type\":\"DELETED\",\"object\":{\"metadata\":{\"namespace\":\"ns\",\"name\":\"a\",\"resourceVersion\":\"7\",\"labels\":7}}}\n");
    assert_eq!((world.stored().len(), world.store.quarantined().count()), (0, 0));
}

/// Each form of ERROR event leads to a list or to the same watch again, and none moves the cursor.
#[test]
fn error_events_of_every_form_resume_or_relist() {
    const LIST: &str = "/api/v1/pods?resourceVersion=5";
    for (object, code, next) in [
        (
            r#"{"kind":"Status","apiVersion":"v1","metadata":{},"status":"Failure","reason":"Expired","code":410}"#,
            410,
            LIST,
        ),
        (r#"{"status":"Failure","reason":"Expired","code":410,"metadata":{}}"#, 410, LIST),
        (r#"{"code":410}"#, 410, LIST),
        (r#"{"code":"410"}"#, 410, LIST),
        (r#"{"reason":"Expired"}"#, 0, LIST),
        (r#"{"reason":"Gone","message":"too old"}"#, 0, LIST),
        (r#"{"kind":"Status","code":null,"reason":null}"#, 0, LIST),
        (r#"{"kind":"Status","metadata":{"resourceVersion":"99"}}"#, 0, LIST),
        (r#"{"kind":"Status","code":403,"reason":"Forbidden"}"#, 403, LIST),
        ("{}", 0, LIST),
        ("null", 0, LIST),
        ("7", 0, LIST),
        ("[]", 0, LIST),
        (r#""too old resource version""#, 0, LIST),
        (r#"{"kind":"Pod","metadata":{"name":"x","resourceVersion":"99"}}"#, 0, LIST),
        (r#"{"code":"500"}"#, 500, "watch"),
        (r#"{"code":500,"reason":""}"#, 500, "watch"),
        (r#"{"kind":"Status","code":429,"reason":"TooManyRequests"}"#, 429, "watch"),
        (r#"{"kind":"Status","code":401,"reason":"Unauthorized"}"#, 401, "watch"),
        // A server timeout does not invalidate our version.
        (
            r#"{"kind":"Status","code":504,"reason":"Timeout","message":"request did not complete within the allotted timeout"}"#,
            504,
            "watch",
        ),
    ] {
        let mut world = World::watching();
        world.body(&std::format!("{{\"type\":\"ERROR\",\"object\":{object}}}\n"));
        assert_eq!((world.failures.len(), world.failure().code), (1, code), "{object}");
        assert_eq!(world.cancelled, [2], "{object}");
        world.back_off(800);
        if next == LIST {
            assert_eq!(world.request(), LIST, "{object}");
        } else {
            assert_eq!(world.watch_version(), "5", "{object}");
        }
        assert_eq!(world.stored(), ["ns/a@4"], "{object}");
    }
    // The missing versions cannot be replayed, so only the newest state helps.
    for object in [
        r#"{"kind":"Status","code":504,"reason":"Timeout","details":{"causes":[{"reason":"ResourceVersionTooLarge"}]}}"#,
        r#"{"kind":"Status","code":504,"reason":"Timeout","details":{"causes":[{"message":"Too large resource version"}]}}"#,
        r#"{"kind":"Status","code":504,"message":"Timeout: Too large resource version: 9, current: 5"}"#,
    ] {
        let mut world = World::watching();
        world.body(&std::format!("{{\"type\":\"ERROR\",\"object\":{object}}}\n"));
        world.back_off(800);
        assert_eq!(world.request(), "/api/v1/pods?limit=500", "{object}");
    }
}
