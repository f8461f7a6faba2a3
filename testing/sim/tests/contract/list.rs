//! Lists and single objects: resource versions, pagination, selectors and errors. The expected messages are those of
//! kube-apiserver 1.36.1.

use crate::support::*;
use informer_core::time::Time;
use informer_sim::{Config, HttpRequest, Input, Server};

#[test]
fn list_without_version_returns_current_state() {
    let mut world = World::with_five();
    world.delete("c");
    let list = world.get(CM);
    assert_eq!(list.status, 200);
    assert_eq!(list.names(), ["a", "b", "d", "e"]);
    assert_eq!(list.meta("resourceVersion"), "7");
}

#[test]
fn built_in_lists_have_their_metadata_first_and_items_without_type() {
    let mut world = World::new(Config::default());
    let uid = "0b6c1e4d-9a2f-4c53-8f0e-1d2c3b4a5968";
    let json = format!(
        r#"{{"metadata":{{"name":"a","namespace":"n","uid":"{uid}","creationTimestamp":"2026-01-01T00:00:00Z"}},"data":{{"k":"v"}}}}"#
    );
    world.server.put(&configmaps(), &json).unwrap();
    let meta = format!(
        r#""metadata":{{"name":"a","namespace":"n","uid":"{uid}","resourceVersion":"2","creationTimestamp":"2026-01-01T00:00:00Z"}},"data":{{"k":"v"}}"#
    );
    assert_eq!(
        world.get(CM).text(),
        format!(
            r#"{{"kind":"ConfigMapList","apiVersion":"v1","metadata":{{"resourceVersion":"2"}},"items":[{{{meta}}}]}}"#
        ) + "\n"
    );
    assert_eq!(
        world.get(&format!("{CM}/a")).text(),
        format!(r#"{{"kind":"ConfigMap","apiVersion":"v1",{meta}}}"#) + "\n"
    );
}

#[test]
fn custom_lists_have_their_metadata_last_and_items_with_type() {
    let mut world = World::new(Config::default());
    let json = r#"{"apiVersion":"example.com/v1","kind":"Widget","metadata":{"name":"a","namespace":"n","uid":"u","creationTimestamp":"2026-01-01T00:00:00Z"}}"#;
    world.server.put(&widgets(), json).unwrap();
    assert_eq!(
        world.get("/apis/example.com/v1/widgets").text(),
        concat!(
            r#"{"apiVersion":"example.com/v1","items":[{"apiVersion":"example.com/v1","kind":"Widget","metadata":"#,
            r#"{"name":"a","namespace":"n","uid":"u","resourceVersion":"2","generation":1,"creationTimestamp":"2026-01-01T00:00:00Z"}}],"#,
            r#""kind":"WidgetList","metadata":{"continue":"","resourceVersion":"2"}}"#,
            "\n"
        )
    );
}

#[test]
fn list_is_valid_json_when_first_object_exceeds_a_chunk() {
    for gzip in [false, true] {
        let mut world = World::new(Config { gzip, ..Config::default() });
        for name in ["a", "b"] {
            let value = "x".repeat(100_000);
            let json = format!(r#"{{"metadata":{{"name":"{name}","namespace":"n"}},"data":{{"k":"{value}"}}}}"#);
            world.server.put(&configmaps(), &json).unwrap();
        }
        assert_eq!(world.get(CM).names(), ["a", "b"]);
    }
}

#[test]
fn empty_list_has_metadata_and_content_length() {
    let mut world = World::new(Config::default());
    let list = world.get(CM);
    assert_eq!(
        list.text(),
        "{\"kind\":\"ConfigMapList\",\"apiVersion\":\"v1\",\"metadata\":{\"resourceVersion\":\"1\"},\"items\":[]}\n"
    );
    assert_eq!(list.headers["content-length"], list.body.len().to_string());
    assert_eq!(list.headers["content-type"], "application/json");
}

#[test]
fn version_zero_ignores_the_limit() {
    let mut world = World::with_five();
    for query in ["resourceVersion=0&limit=2", "resourceVersion=0&limit=2&resourceVersionMatch=NotOlderThan"] {
        let list = world.get(&format!("{CM}?{query}"));
        assert_eq!(list.names().len(), 5, "{query}");
        assert!(list.meta("continue").is_null());
    }
}

#[test]
fn not_older_than_returns_current_state() {
    let mut world = World::with_five();
    for query in ["resourceVersion=3", "resourceVersion=3&resourceVersionMatch=NotOlderThan"] {
        let list = world.get(&format!("{CM}?{query}"));
        assert_eq!((list.names().len(), list.meta("resourceVersion")), (5, "6".into()), "{query}");
    }
    let page = world.get(&format!("{CM}?resourceVersion=3&resourceVersionMatch=NotOlderThan&limit=2"));
    assert_eq!((page.names().len(), page.meta("resourceVersion")), (2, "6".into()));
}

#[test]
fn exact_returns_past_state() {
    let mut world = World::with_five();
    world.delete("a");
    let list = world.get(&format!("{CM}?resourceVersion=3&resourceVersionMatch=Exact"));
    assert_eq!((list.names(), list.meta("resourceVersion")), (vec!["a".into(), "b".into()], "3".into()));
    // A limit without `resourceVersionMatch` also selects exactly this version.
    let page = world.get(&format!("{CM}?resourceVersion=4&limit=2"));
    assert_eq!((page.names(), page.meta("resourceVersion")), (vec!["a".into(), "b".into()], "4".into()));
    assert_eq!(page.meta("remainingItemCount"), 1);
}

#[test]
fn exact_at_a_compacted_version_is_410() {
    let mut world = World::with_five();
    world.put("a", "y");
    world.server.compact();
    for query in ["resourceVersion=3&resourceVersionMatch=Exact", "resourceVersion=3&limit=2"] {
        let error = world.get(&format!("{CM}?{query}")).error();
        assert_eq!(error, "410 Expired The resourceVersion for the provided list is too old.", "{query}");
    }
    assert_eq!(world.get(&format!("{CM}?resourceVersion=7&resourceVersionMatch=Exact")).status, 200);
}

#[test]
fn a_version_in_the_future_is_504_after_three_seconds() {
    for query in [
        "resourceVersion=99",
        "resourceVersion=99&limit=1",
        "resourceVersion=99&resourceVersionMatch=Exact",
        "resourceVersion=99&resourceVersionMatch=NotOlderThan",
    ] {
        let mut world = World::with_five();
        let list = world.open(HttpRequest::get(&format!("{CM}?{query}")));
        assert_eq!(world.response(list).status, 0, "{query}");
        assert_eq!(world.deadline.map(|deadline| deadline.at), Some(Time::from_millis(3_000)));
        world.advance(secs(3));
        let response = world.response(list);
        assert_eq!(response.error(), "504 Timeout Timeout: Too large resource version: 99, current: 6", "{query}");
        assert_eq!(response.headers["retry-after"], "1");
        let details = &response.json()["details"];
        assert_eq!(details["causes"][0]["reason"], "ResourceVersionTooLarge");
        assert_eq!(details["retryAfterSeconds"], 1);
    }
}

#[test]
fn read_waits_up_to_three_seconds_for_its_version() {
    let mut world = World::with_five();
    let list = world.open(HttpRequest::get(&format!("{CM}?resourceVersion=7")));
    let object = world.open(HttpRequest::get(&format!("{CM}/f?resourceVersion=7")));
    world.advance(secs(2));
    assert!(!world.response(list).ended && !world.response(object).ended);
    world.put("f", "x");
    assert_eq!(world.response(list).names().len(), 6);
    assert_eq!(world.response(object).json()["metadata"]["resourceVersion"], "7");
    assert_eq!(world.deadline, None);
}

/// Each invalid combination of options, with the real server's message.
#[test]
fn invalid_option_combinations_are_422() {
    let mut world = World::with_five();
    let token = world.get(&format!("{CM}?limit=2")).meta("continue").as_str().unwrap().to_owned();
    let forbidden = "resourceVersionMatch: Forbidden: resourceVersionMatch is forbidden";
    for (query, why) in [
        ("resourceVersionMatch=Exact".to_owned(), format!("{forbidden} unless resourceVersion is provided")),
        (
            "resourceVersion=0&resourceVersionMatch=Exact".into(),
            r#"resourceVersionMatch: Forbidden: resourceVersionMatch "exact" is forbidden for resourceVersion "0""#
                .into(),
        ),
        (
            "resourceVersion=5&resourceVersionMatch=Foo".into(),
            r#"resourceVersionMatch: Unsupported value: "Foo": supported values: "Exact", "NotOlderThan", """#.into(),
        ),
        (
            format!("continue={token}&resourceVersionMatch=Exact"),
            format!("[{forbidden} unless resourceVersion is provided, {forbidden} when continue is provided]"),
        ),
        (
            "sendInitialEvents=true".into(),
            "sendInitialEvents: Forbidden: sendInitialEvents is forbidden for list".into(),
        ),
    ] {
        let response = world.get(&format!("{CM}?{query}"));
        assert_eq!(response.error(), format!("422 Invalid ListOptions.meta.k8s.io \"\" is invalid: {why}"), "{query}");
        assert_eq!(response.json()["details"]["kind"], "ListOptions");
        assert_eq!(response.json()["details"]["group"], "meta.k8s.io");
    }
}

#[test]
fn bad_values_are_400() {
    let mut world = World::with_five();
    let token = world.get(&format!("{CM}?limit=2")).meta("continue").as_str().unwrap().to_owned();
    for (query, why) in [
        (
            "resourceVersion=abc".to_owned(),
            r#"invalid resource version: resourceVersion: Invalid value: "abc": strconv.ParseUint: parsing "abc": invalid syntax"#,
        ),
        (
            format!("continue={token}&resourceVersion=5"),
            "specifying resource version is not allowed when using continue",
        ),
        (
            "continue=e30".into(),
            "invalid continue token: continue key is not valid: server does not recognize this encoded version ",
        ),
        ("limit=abc".into(), r#"strconv.ParseInt: parsing "abc": invalid syntax"#),
        ("labelSelector=a%3D%3D%3Db".into(), "unable to parse requirement: found '=', expected: identifier"),
        (
            "fieldSelector=foo%3Dbar".into(),
            r#""foo" is not a known field selector: only "metadata.name", "metadata.namespace""#,
        ),
    ] {
        assert_eq!(world.get(&format!("{CM}?{query}")).error(), format!("400 BadRequest {why}"), "{query}");
    }
    let error = world.get("/api/v1/pods?fieldSelector=spec.foo%3Dx").error();
    assert_eq!(error, "400 BadRequest field label not supported: spec.foo");
}

#[test]
fn pages_are_consistent_despite_concurrent_writes() {
    let mut world = World::with_five();
    let whole = world.get(CM);
    let mut names = Vec::new();
    let mut left = Vec::new();
    let mut token = String::new();
    loop {
        let page = world.get(&format!("{CM}?limit=2&continue={token}"));
        assert_eq!(page.meta("resourceVersion"), "6");
        names.extend(page.names());
        left.push(page.meta("remainingItemCount").as_u64());
        let Some(next) = page.meta("continue").as_str().map(str::to_owned) else { break };
        token = next;
        world.put("b", &format!("{}", names.len()));
        world.put("zz", &format!("{}", names.len()));
        if world.server.get(&configmaps(), &"n/d".parse().unwrap()).is_some() {
            world.delete("d");
        }
    }
    assert_eq!(names, whole.names());
    assert_eq!(left, [Some(3), Some(1), None]);
}

#[test]
fn pages_span_namespaces_in_key_order() {
    let mut world = World::new(Config::default());
    for key in ["n/b", "n-1/a", "n/a", "a/z"] {
        let (namespace, name) = key.split_once('/').unwrap();
        let json = format!(r#"{{"metadata":{{"name":"{name}","namespace":"{namespace}"}}}}"#);
        world.server.put(&configmaps(), &json).unwrap();
    }
    let first = world.get("/api/v1/configmaps?limit=3");
    assert_eq!(first.names(), ["z", "a", "a"]);
    let token = first.meta("continue");
    let second = world.get(&format!("/api/v1/configmaps?limit=3&continue={}", token.as_str().unwrap()));
    assert_eq!(second.names(), ["b"]);
}

#[test]
fn continue_token_expires_after_five_minutes_with_a_replacement() {
    let mut world = World::new(Config { history: 1, ..Config::default() });
    for name in ["a", "b", "c", "d", "e"] {
        world.put(name, "x");
    }
    let page = world.get(&format!("{CM}?limit=2"));
    let token = page.meta("continue").as_str().unwrap().to_owned();
    world.delete("c");
    world.put("f", "x");
    world.advance(secs(299));
    assert_eq!(world.get(&format!("{CM}?continue={token}")).names(), ["c", "d", "e"]);
    world.advance(secs(1));
    let expired = world.get(&format!("{CM}?continue={token}"));
    assert!(expired.error().starts_with("410 Expired The provided continue parameter is too old"));
    let resume = expired.meta("continue").as_str().unwrap().to_owned();
    let rest = world.get(&format!("{CM}?continue={resume}"));
    assert_eq!((rest.names().join(""), rest.meta("resourceVersion")), ("def".into(), "8".into()));
}

#[test]
fn a_compaction_expires_tokens_and_a_restart_does_not() {
    let mut world = World::with_five();
    let token = world.get(&format!("{CM}?limit=2")).meta("continue").as_str().unwrap().to_owned();
    world.put("a", "y");
    world.server.restart();
    assert_eq!(world.get(&format!("{CM}?continue={token}")).status, 200);
    world.server.compact();
    assert_eq!(world.get(&format!("{CM}?continue={token}")).status, 410);
}

#[test]
fn selectors_filter_and_omit_remaining_item_count() {
    let mut world = World::with_five();
    world.put("b", "y");
    world.put("d", "y");
    assert_eq!(world.get(&format!("{CM}?labelSelector=l%3Dy")).names(), ["b", "d"]);
    assert_eq!(world.get(&format!("{CM}?labelSelector=l%21%3Dy")).names(), ["a", "c", "e"]);
    assert_eq!(world.get(&format!("{CM}?labelSelector=l+in+(x,z),l")).names(), ["a", "c", "e"]);
    assert_eq!(world.get(&format!("{CM}?fieldSelector=metadata.name%3Dc")).names(), ["c"]);
    assert_eq!(world.get("/api/v1/configmaps?fieldSelector=metadata.namespace%3Dm").names().len(), 0);
    let one = world.get(&format!("{CM}?fieldSelector=metadata.name%3Dc&limit=1"));
    assert!(one.meta("continue").is_null());
    let page = world.get(&format!("{CM}?labelSelector=l%3Dy&limit=1"));
    assert!(page.meta("continue").is_string());
    assert!(page.meta("remainingItemCount").is_null());
}

#[test]
fn pods_are_selectable_by_node_and_phase() {
    let mut world = World::new(Config::default());
    for (name, node, phase) in [("a", "n1", "Running"), ("b", "n2", "Running"), ("c", "n1", "Failed")] {
        let json = format!(
            r#"{{"metadata":{{"name":"{name}","namespace":"n"}},"spec":{{"nodeName":"{node}"}},"status":{{"phase":"{phase}"}}}}"#
        );
        world.server.put(&pods(), &json).unwrap();
    }
    let mut names = |query: &str| world.get(&format!("/api/v1/pods?fieldSelector={query}")).names();
    assert_eq!(names("spec.nodeName%3Dn1"), ["a", "c"]);
    assert_eq!(names("spec.nodeName%3Dn1,status.phase%21%3DRunning"), ["c"]);
}

#[test]
fn get_returns_the_object_or_404() {
    let mut world = World::with_five();
    assert_eq!(world.get(&format!("{CM}/b")).json()["metadata"]["resourceVersion"], "3");
    assert_eq!(world.get(&format!("{CM}/b?resourceVersion=0")).status, 200);
    assert_eq!(world.get(&format!("{CM}/zz")).error(), "404 NotFound configmaps \"zz\" not found");
    assert!(world.get(&format!("{CM}/b?resourceVersion=abc")).error().starts_with("500 - resourceVersion: Invalid"));
}

#[test]
fn unknown_paths_are_404() {
    let mut world = World::new(Config::default());
    let missing = "404 NotFound the server could not find the requested resource";
    for path in [
        "/api/v1/nothings",
        "/api/v1/namespaces/n/configmaps/a/status",
        "/api/v1/configmaps/a",
        "/api/v1/namespaces/n/nothings/x",
        "/api/v2/configmaps",
    ] {
        assert_eq!(world.get(path).error(), missing, "{path}");
    }
    for path in ["/nothing", "/apis/nope.io/v1/things", "/apis/example.com/v1/gadgets"] {
        let response = world.get(path);
        assert_eq!((response.status, response.text()), (404, "404 page not found\n"), "{path}");
        assert_eq!(response.headers["content-type"], "text/plain; charset=utf-8");
    }
}

#[test]
fn other_methods_are_405() {
    let mut world = World::with_five();
    for (method, path) in [
        ("PUT", CM),
        ("PATCH", CM),
        ("OPTIONS", CM),
        ("POST", "/api/v1/configmaps"),
        ("POST", "/api/v1/namespaces/n/configmaps/a"),
        ("DELETE", "/api/v1/namespaces/n/pods/a/status"),
    ] {
        let error = world.send(method, path, "{}").error();
        assert_eq!(
            error, "405 MethodNotAllowed the server does not allow this method on the requested resource",
            "{method} {path}"
        );
    }
}

#[test]
fn configured_bearer_token_is_required() {
    let mut world = World::new(Config { token: Some("secret".into()), ..Config::default() });
    assert_eq!(world.get(CM).error(), "401 Unauthorized Unauthorized");
    let with = |value: &str| HttpRequest::get(CM).header("Authorization", value);
    assert_eq!(world.request(with("Bearer wrong")).status, 401);
    assert_eq!(world.request(with("Bearer secret")).status, 200);
}

#[test]
fn other_representations_are_406() {
    let mut world = World::new(Config::default());
    let accept = |value: &str| HttpRequest::get(CM).header("Accept", value);
    for value in [
        "application/json",
        "*/*",
        "application/json;as=Table;v=v1;g=meta.k8s.io,application/json",
        "application/*;q=0.5",
    ] {
        assert_eq!(world.request(accept(value)).status, 200, "{value}");
    }
    for value in ["application/vnd.kubernetes.protobuf", "application/json;as=Table;v=v1;g=meta.k8s.io", "text/html"] {
        assert_eq!(world.request(accept(value)).status, 406, "{value}");
    }
}

#[test]
fn large_list_is_chunked_and_stops_while_paused() {
    let mut world = World::new(Config::default());
    let fill = "pods=500:6900".parse::<informer_sim::Fill>().unwrap();
    fill.apply(&mut world.server, 7).unwrap();
    let list = world.get("/api/v1/pods");
    assert_eq!(list.names().len(), 500);
    assert!(list.chunks >= 500 * 6_900 / (64 * 1024));
    assert!(!list.headers.contains_key("content-length"));

    let id = informer_sim::CallId(1_000);
    let request = HttpRequest::get("/api/v1/pods");
    world.server.handle(world.now, Input::Request { id, request });
    let head = world.server.poll_output();
    assert!(matches!(head, informer_sim::Output::Head { status: 200, .. }));
    let informer_sim::Output::Body { bytes, .. } = world.server.poll_output() else { panic!("a chunk follows") };
    assert!(bytes.len() <= 64 * 1024);
    world.server.handle(world.now, Input::Pause { id });
    let mut rest = bytes;
    // A chunk produced before the pause may still arrive, but no more.
    while let informer_sim::Output::Body { bytes, .. } = world.server.poll_output() {
        rest.extend(bytes);
        assert!(rest.len() <= 2 * 64 * 1024);
    }
    world.server.handle(world.now, Input::Resume { id });
    while let informer_sim::Output::Body { bytes, .. } = world.server.poll_output() {
        rest.extend(bytes);
    }
    assert!(rest == list.body);
}

#[test]
fn large_lists_are_compressed_if_enabled_and_accepted() {
    let run = |gzip: bool, accept: &str| {
        let mut world = World::new(Config { gzip, ..Config::default() });
        "pods=30:6900".parse::<informer_sim::Fill>().unwrap().apply(&mut world.server, 7).unwrap();
        world.request(HttpRequest::get("/api/v1/pods").header("accept-encoding", accept))
    };
    let plain = run(false, "gzip");
    assert!(!plain.headers.contains_key("content-encoding"));
    assert!(!run(true, "identity").headers.contains_key("content-encoding"));
    let compressed = run(true, "gzip");
    assert_eq!(compressed.headers["content-encoding"], "gzip");
    assert!(compressed.body.len() < plain.body.len());
    assert_eq!(compressed.body[..3], [0x1f, 0x8b, 8]);
    let plain_again = miniz_oxide::inflate::decompress_to_vec(&compressed.body[10..compressed.body.len() - 8]).unwrap();
    assert!(plain_again == plain.body);
}

#[test]
fn health_and_version_endpoints_respond() {
    let mut world = World::new(Config::default());
    assert_eq!(world.get("/readyz").text(), "ok");
    assert_eq!(world.get("/version").json()["minor"], "36");
}

#[test]
#[should_panic(expected = "use a new id for each request")]
fn reusing_an_open_call_id_panics() {
    let mut server = Server::new(Config::default());
    server.register(configmaps(), Default::default());
    for _ in 0..2 {
        let request = HttpRequest::get(&format!("{CM}?watch=1"));
        server.handle(Time::ZERO, Input::Request { id: informer_sim::CallId(1), request });
    }
}
