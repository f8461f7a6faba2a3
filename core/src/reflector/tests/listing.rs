//! The state `Listing`.

use super::harness::{World, config, error_event, event, list, object, page, status, too_large};
use crate::informer::Input;
use crate::object::VersionRef;
use crate::reflector::{ListStrategy, Phase};
use crate::wire::{Head, gzip_member};
use std::string::{String, ToString};

/// Asserts that `fault` causes a backoff, followed by the same list.
fn fails(code: &str, fault: impl FnOnce(&mut World)) {
    let mut world = World::listing();
    let first = world.request();
    fault(&mut world);
    assert!(world.failure().to_string().starts_with("pods: the list failed ("), "{}", world.failure());
    world.back_off(800);
    assert_eq!(world.reasons(), [code]);
    assert_eq!(world.request(), first);
}

#[test]
fn connect_times_out_after_10s_and_forces_a_fresh_connection() {
    let mut world = World::listing();
    assert!(!world.sent().fresh_connection);
    world.sleep(10_000, "connecting");
    assert_eq!(world.cancelled, [1]);
    assert_eq!(
        world.failure().to_string().split("; retrying").next(),
        Some("pods: the list failed (DeadlineExceeded: timed out waiting for the response to a list)")
    );
    world.back_off(800);
    assert!(world.sent().fresh_connection, "the silent connection may be dead");
    world.sleep(10_000, "connecting");
    world.back_off(1_600);
    assert!(world.sent().fresh_connection);
}

#[test]
fn list_headers_time_out_60s_after_sending() {
    let mut world = World::listing();
    world.pass(5_000);
    world.connected();
    world.sleep(55_000, "head of an answer");
    assert_eq!((world.reasons().join(""), world.cancelled.as_slice()), ("list 0 DeadlineExceeded".into(), &[1][..]));
}

#[test]
fn list_body_times_out_after_60s_of_silence() {
    let mut world = World::listing();
    world.head(200);
    world.pass(59_999);
    world.body("{\"kind\":\"PodList\",");
    world.pass(50_000);
    world.body("\"items\":[");
    world.sleep(60_000, "silence of a body");
    assert_eq!((world.reasons().join(""), world.cancelled.as_slice()), ("list 0 DeadlineExceeded".into(), &[1][..]));
    world.back_off(800);
}

#[test]
fn error_body_times_out_after_5s_and_its_code_is_used() {
    let mut world = World::listing();
    world.head(503);
    world.pass(2_000);
    world.body("{\"kind\":\"Status\",\"mess");
    world.sleep(3_000, "body of a failure");
    assert_eq!(
        (world.reasons().join(""), world.cancelled.as_slice()),
        ("list 503 ServiceUnavailable".into(), &[1][..])
    );
    world.back_off(800);
}

#[test]
fn list_backoff_grows_to_30s_and_pages_do_not_reset_it() {
    let mut world = World::listing();
    for step in [800, 1_600, 3_200, 6_400, 12_800, 25_600, 30_000, 30_000] {
        assert_eq!(world.request(), "/api/v1/pods?limit=500");
        world.send_response(200, &page("5", "next", &[("a", "1")]));
        assert_eq!(world.request(), "/api/v1/pods?limit=500&continue=next");
        world.send_response(500, "");
        world.back_off(step);
    }
    assert!(world.store.is_empty(), "an incomplete list is not visible");
}

#[test]
fn refused_connections_have_their_own_backoff_up_to_3s() {
    let mut world = World::listing();
    for step in [800, 1_600, 3_000, 3_000, 3_000] {
        world.request();
        world.refused();
        assert_eq!(world.failure().reason, "ConnectionRefused");
        world.back_off(step);
    }
    world.request();
    world.send_response(500, "");
    world.back_off(800);
}

#[test]
fn broken_truncated_or_invalid_list_backs_off() {
    fails("list 0 ConnectionReset", World::broken);
    fails("list 0 ConnectionReset", World::close);
    fails("list 0 ConnectionReset", |world| {
        world.head(200);
        world.body("{\"kind\":");
        world.broken();
    });
    fails("list 0 Undecodable", |world| world.send_response(200, "{\"kind\":\"PodList\","));
    fails("list 0 Undecodable", |world| world.send_response(200, ""));
    fails("list 0 Undecodable", |world| world.send_response(200, "<html>welcome</html>"));
    fails("list 0 Undecodable", |world| world.send_response(200, &list("", &[])));
    fails("list 0 Undecodable", |world| world.send_response(200, &list("0", &[])));
    fails("list 500 InternalError", |world| world.send_response(200, &status(500, "InternalError")));
    fails("list 0 Undecodable", |world| {
        let mut head = Head::new(200);
        head.set("content-encoding", "br");
        world.head_with(&head);
        assert_eq!(world.cancelled, [1]);
    });
    for code in [301, 400, 401, 403, 404, 429, 500, 503] {
        let mut world = World::listing();
        world.request();
        world.send_response(code, "");
        assert_eq!(world.failure().code, code);
        world.back_off(800);
        let again = world.sent();
        assert_eq!(again.target(), "/api/v1/pods?limit=500");
        assert_eq!(again.refresh_credentials, code == 401, "{code}");
    }
}

#[test]
fn retry_after_is_capped_at_60s_plus_jitter() {
    for (asked, low, high) in [("5", 5_000, 6_250), ("86400", 60_000, 75_000), ("0", 800, 1_600), ("soon", 800, 1_600)]
    {
        let mut world = World::listing();
        world.send_response_later(503, asked);
        world.back_off_in(low, high);
        // The step has advanced meanwhile, so retries stay slow when the server stops sending `Retry-After`.
        world.send_response(503, "");
        world.back_off(1_600);
    }
    let mut world = World::listing();
    let text = r#"{"kind":"Status","reason":"TooManyRequests","details":{"retryAfterSeconds":30},"code":429}"#;
    world.send_response(429, text);
    world.back_off_in(30_000, 37_500);
    let mut world = World::listing();
    world.send_response(200, text);
    world.back_off_in(30_000, 37_500);
}

#[test]
fn page_size_shrinks_after_the_server_has_aborted_a_slow_response() {
    let mut world = World::listing();
    world.request();
    for (objects, millis, step, query) in
        [(200, 1_000, 800, "500"), (200, 30_000, 1_600, "50"), (10, 30_000, 3_200, "20")]
    {
        world.head(200);
        world.pass(millis);
        world.body("{\"kind\":\"PodList\",\"items\":[");
        for number in 0..objects {
            world.body(&(object(&number.to_string(), "1") + ","));
        }
        world.pass(millis);
        world.broken();
        world.back_off(step);
        assert_eq!(world.request(), std::format!("/api/v1/pods?limit={query}"));
    }
    assert!(world.failure().to_string().contains("pages now have 20 objects"));
}

#[test]
fn paged_list_has_the_version_of_its_first_page() {
    let mut world = World::listing();
    world.request();
    world.send_response(200, &page("5", "x", &[]));
    assert_eq!(world.request(), "/api/v1/pods?limit=500&continue=x");
    world.send_response(200, &page("6", "y z", &[("a", "1"), ("b", "2")]));
    assert_eq!(world.request(), "/api/v1/pods?limit=500&continue=y%20z");
    world.send_response(200, &page("7", "", &[("c", "3")]));
    assert_eq!(world.watch_version(), "5");
    assert_eq!(world.stored(), ["ns/a@1", "ns/b@2", "ns/c@3"]);
    assert_eq!((world.store.version(), world.informer.stats().lists), (VersionRef::of("5"), 1));
}

#[test]
fn endless_paging_fails() {
    let mut world = World::listing();
    world.send_response(200, &page("5", "x", &[]));
    world.send_response(200, &page("5", "y", &[]));
    world.send_response(200, &page("5", "x", &[]));
    assert!(
        world.failure().message.contains("the server repeated a continue token (3 pages read)"),
        "{}",
        world.failure()
    );
    world.back_off(800);

    let mut config = config(ListStrategy::Paged);
    config.reflector.tuning.pages = 2;
    let mut world = World::with(config, 1);
    world.input(crate::informer::Input::Start);
    world.send_response(200, &page("5", "x", &[]));
    world.send_response(200, &page("5", "y", &[]));
    assert!(world.failure().message.contains("it has too many pages (2 pages read)"), "{}", world.failure());
    world.back_off(800);
}

#[test]
fn expired_continue_token_relists_immediately_without_paging() {
    let mut world = World::listing();
    world.request();
    world.send_response(200, &page("5", "x", &[("gone", "1")]));
    world.request();
    world.send_response(410, &status(410, "Expired"));
    assert_eq!(world.request(), "/api/v1/pods");
    world.send_response(200, &list("9", &[("a", "8")]));
    assert_eq!(world.watch_version(), "9");
    assert_eq!(world.stored(), ["ns/a@8"], "the aborted list left nothing");
}

#[test]
fn first_list_is_consistent_unless_a_stale_one_is_allowed() {
    for (is_allowed, fresh, preloaded) in
        [(false, "limit=500", "limit=500"), (true, "limit=500&resourceVersion=0", "resourceVersion=9")]
    {
        let mut config = config(ListStrategy::Paged);
        config.reflector.allow_stale_first_list = is_allowed;
        let worlds = [(World::with(config.clone(), 7), fresh), (World::preloaded(config, 7, &[], "9"), preloaded)];
        for (mut world, query) in worlds {
            world.input(Input::Start);
            assert_eq!(world.request(), std::format!("/api/v1/pods?{query}"));
        }
    }
}

#[test]
fn expired_token_of_an_unpaged_list_backs_off() {
    let mut world = World::listing();
    for want in ["?limit=500", ""] {
        assert_eq!(world.request(), std::format!("/api/v1/pods{want}"));
        world.send_response(200, &page("5", "x", &[]));
        world.request();
        world.send_response(410, "");
    }
    world.back_off(800);
    assert_eq!(world.request(), "/api/v1/pods?limit=500", "the newest state, in pages");
}

/// Servers compress lists on request, and a proxy may also compress the `Status` of an error.
#[test]
fn gzipped_error_body_is_parsed() {
    let body = gzip_member(0, &[too_large().as_bytes()]).0;
    for pieces in [1, body.len()] {
        let mut world = World::opening();
        world.send_response(410, "");
        world.back_off(800);
        assert_eq!(world.request(), "/api/v1/pods?resourceVersion=5");
        let mut head = Head::new(504);
        head.set("content-encoding", "gzip");
        world.head_with(&head);
        for piece in body.chunks(body.len().div_ceil(pieces)) {
            let id = world.id();
            world.input(Input::Body { id, bytes: piece });
        }
        world.close();
        assert_eq!(world.reasons().last().map(String::as_str), Some("list 504 Timeout"));
        assert_eq!(world.request(), "/api/v1/pods?limit=500", "its version is too large for the server");
    }
    // If the body is corrupt or in another encoding, the status code alone is used.
    for encoding in ["gzip", "br"] {
        let mut world = World::listing();
        let mut head = Head::new(403);
        head.set("content-encoding", encoding);
        world.head_with(&head);
        world.body("no gzip");
        world.close();
        assert_eq!((world.failure().code, world.failure().message.as_str()), (403, ""), "{encoding}");
    }
}

#[test]
fn expired_or_too_large_version_requests_the_newest_state_then_backs_off() {
    for (code, body) in
        [(410, status(410, "Expired")), (410, String::new()), (200, status(410, "Gone")), (504, too_large())]
    {
        let mut world = World::opening();
        world.send_response(403, "");
        world.back_off(800);
        assert_eq!(world.request(), "/api/v1/pods?resourceVersion=5", "a cache can serve it, whole");
        world.reasons();
        world.send_response(code, &body);
        assert_eq!(world.failure().retry_in, Some(core::time::Duration::ZERO));
        assert_eq!(world.request(), "/api/v1/pods?limit=500", "the newest, with pages");
        world.send_response(code, &body);
        world.back_off(1_600);
        assert_eq!(world.request(), "/api/v1/pods?limit=500", "still the newest");
        world.send_response(200, &list("9", &[]));
        assert_eq!(world.watch_version(), "9");
    }
}

#[test]
fn other_504_retries_the_same_list() {
    let mut world = World::opening();
    world.send_response(403, "");
    world.back_off(800);
    world.request();
    world.send_response(504, &status(504, "Timeout"));
    world.back_off(1_600);
    assert_eq!(world.request(), "/api/v1/pods?resourceVersion=5");
}

#[test]
fn stale_list_is_rejected_once_and_the_newest_state_accepted() {
    let mut world = World::opening();
    world.send_response(403, "");
    world.back_off(800);
    world.request();
    world.reasons();
    world.send_response(200, &list("3", &[("old", "2")]));
    assert_eq!(world.reasons(), ["list 0 StaleList"]);
    assert_eq!(world.stored(), ["ns/a@4"], "a stale list is not applied");
    assert_eq!(world.request(), "/api/v1/pods?limit=500");
    world.send_response(200, &list("3", &[("old", "2")]));
    assert_eq!(world.reasons(), ["list 0 VersionWentBackwards"], "restored from a backup");
    assert_eq!(world.watch_version(), "3");
    assert_eq!(world.stored(), ["ns/old@2"]);
}

#[test]
fn list_after_restore_applies_new_content_under_a_reused_version() {
    let mut world = World::opening();
    world.send_response(410, "");
    world.back_off(800);
    world.request();
    world.send_response(200, &list("9", &[("a", "4"), ("b", "3")]));
    world.add_handler(1, None);
    world.delivered(1);
    world.send_response(403, "");
    world.back_off(1_600);
    world.request();
    world.send_response(200, &list("4", &[("a", "4"), ("b", "3")]));
    world.reasons();
    let other = |version| {
        list(version, &[("a", "4"), ("b", "3")]).replace(r#""name":"a""#, r#""name":"a","labels":{"is":"other"}"#)
    };
    assert_eq!(world.request(), "/api/v1/pods?limit=500");
    world.send_response(200, &other("4"));
    assert_eq!(world.reasons(), ["list 0 VersionWentBackwards"]);
    assert_eq!((world.stored().join(" "), world.watch_version()), ("ns/a@4 ns/b@3".into(), "4".into()));
    assert_eq!(world.delivered(1), ["updated ns/a@4 (was 4) by Relist"], "unchanged content is not notified");
    assert!(world.store.get("ns/a").unwrap().json().contains("other"));
    // The same content again causes no update.
    world.send_response(403, "");
    world.back_off(3_200);
    world.request();
    world.send_response(200, &other("4"));
    assert_eq!((world.delivered(1), world.watch_version()), (std::vec![], "4".into()));
}

/// With a handler that knows `ns/a@4`, after a relist that was refused as older than the cache.
fn refused_as_stale() -> World {
    let mut world = World::opening();
    world.add_handler(1, None);
    world.delivered(1);
    world.send_response(403, "");
    world.back_off(800);
    world.request();
    world.send_response(200, &list("4", &[("a", "4")]));
    world
}

#[test]
fn relist_applies_new_content_under_the_same_version() {
    let mut world = refused_as_stale();
    assert_eq!(world.request(), "/api/v1/pods?limit=500");
    world.send_response(
        200,
        &list("9", &[("a", "4"), ("c", "7")]).replace(r#""name":"a""#, r#""name":"a","labels":{"is":"other"}"#),
    );
    assert_eq!(world.delivered(1), ["updated ns/a@4 (was 4) by Relist", "added ns/c@7 by Relist"]);
    assert_eq!((world.stored().join(" "), world.watch_version()), ("ns/a@4 ns/c@7".into(), "9".into()));
}

#[test]
fn versions_stay_untrusted_after_a_rollback_until_a_list_is_committed() {
    let mut world = refused_as_stale();
    world.request();
    // The first page reveals the older version, and the last page never arrives.
    world.send_response(200, &page("4", "more", &[("a", "4")]));
    world.send_response(500, "");
    world.back_off(1_600);
    assert_eq!(world.request(), "/api/v1/pods?limit=500");
    world.send_response(
        200,
        &list("4", &[("a", "4")]).replace(r#""name":"a""#, r#""name":"a","labels":{"is":"other"}"#),
    );
    assert_eq!(world.delivered(1), ["updated ns/a@4 (was 4) by Relist"]);
    assert_eq!(world.reasons().iter().filter(|reason| reason.contains("VersionWentBackwards")).count(), 1);
}

#[test]
fn incomparable_list_versions_are_accepted() {
    let mut world = World::opening();
    world.send_response(403, "");
    world.back_off(800);
    world.request();
    world.reasons();
    world.send_response(200, &list("abc", &[]));
    assert_eq!(world.reasons(), [""; 0]);
    assert_eq!(world.watch_version(), "abc");
}

#[test]
fn list_at_our_own_version_is_trusted_until_its_watch_expires() {
    let mut world = World::watching();
    world.body(&error_event(410, "Expired"));
    world.back_off(800);
    assert_eq!(world.request(), "/api/v1/pods?resourceVersion=5");
    world.send_response(200, &list("5", &[("a", "4")]));
    assert_eq!(world.watch_version(), "5");
    world.send_response(410, &status(410, "Expired"));
    world.back_off(1_600);
    assert_eq!(world.request(), "/api/v1/pods?limit=500", "that cache is as far behind as its watch");

    // An event in between is progress, so the watch cache may be used again.
    let mut world = World::watching();
    world.body(&error_event(410, "Expired"));
    world.back_off(800);
    world.send_response(200, &list("5", &[("a", "4")]));
    world.head(200);
    world.body(&event("MODIFIED", "a", "6"));
    world.body(&error_event(410, "Expired"));
    world.back_off(800);
    assert_eq!(world.request(), "/api/v1/pods?resourceVersion=6");
}

#[test]
fn complete_list_awaits_its_commit_without_a_deadline() {
    let mut world = World::listing();
    world.request();
    world.lazy = true;
    world.send_response(200, &list("5", &[("a", "4")]));
    assert_eq!((world.phase(), world.deadline), (Phase::Listing, None));
    assert!(world.work() && !world.has_sent(), "decoded, and no watch yet");
    assert_eq!((world.phase(), world.deadline, world.informer.has_synced()), (Phase::Listing, None, false));
    assert!(world.work());
    assert_eq!((world.watch_version(), world.phase()), ("5".to_string(), Phase::Opening));
    assert!(world.informer.has_synced());
}

#[test]
fn undecodable_item_is_reported_and_the_list_continues() {
    let mut world = World::listing();
    let bad = r#"{"kind":"PodList","metadata":{"resourceVersion":"5"},"items":[
        {"metadata":{"namespace":"ns","name":"bad","uid":"u","resourceVersion":"3","labels":7}},
        {"metadata":{"namespace":"ns","uid":"nameless"}},
        {"metadata":{"namespace":"ns","name":"a","uid":"u","resourceVersion":"4"}}]}"#;
    world.send_response(200, bad);
    assert_eq!(world.reasons(), ["list 0 Undecodable", "list 0 Undecodable"]);
    assert_eq!(world.stored(), ["ns/a@4"]);
    assert!(world.informer.has_synced());
    assert_eq!(world.store.quarantined().count(), 1, "an item without a key cannot be quarantined");
}

/// A 410 can carry a new continue token. Following it would mix pages of two states.
#[test]
fn continue_token_in_a_status_is_never_followed() {
    let gone = r#"{"kind":"Status","status":"Failure","reason":"Expired","code":410,
        "metadata":{"resourceVersion":"9","continue":"mixes-two-states"}}"#;
    for code in [410, 200] {
        let mut world = World::listing();
        world.send_response(200, &page("5", "next", &[("a", "4")]));
        world.send_response(code, gone);
        assert_eq!(world.request(), "/api/v1/pods", "{code}: unpaged, from the beginning");
        world.send_response(code, gone);
        world.back_off(800);
        assert_eq!(world.request(), "/api/v1/pods?limit=500", "{code}");
        world.send_response(200, &list("9", &[("b", "8")]));
        assert_eq!(world.stored(), ["ns/b@8"], "{code}: nothing of the first page is left");
        assert!(world.log.iter().all(|line| !line.contains("mixes")), "{code}");
    }
}
