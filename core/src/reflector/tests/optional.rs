//! Optional resources: what proves that one is not installed, and what happens to the cache.

use super::harness::{World, config, end_marker, event, list, status};
use crate::__private::informer::{AnyMachine, DiscoveryCache, Relist};
use crate::informer::{InformerConfig, Input, Notice, Output, namespaces::MultiNamespace};
use crate::object::{DynamicObject, Resource};
use crate::reflector::{End, ListStrategy, Phase};
use crate::store::Store;
use crate::time::{Duration, Time};
use crate::wire::Head;
use std::collections::BTreeMap;
use std::format;
use std::string::{String, ToString};
use std::sync::{Arc, Mutex};
use std::vec::Vec;

const LIST: &str = "/apis/example.com/v1/widgets";
const V1: &str = "/apis/example.com/v1";
const V2: &str = "/apis/example.com/v2";
const CRD: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.example.com";
const PAGE: &str = "404 page not found\n";
const NO_CRD: &str = r#"{"kind":"Status","code":404,"reason":"NotFound","details":{"name":"widgets.example.com"}}"#;

/// The path of the request, the status code and the body.
type Response<'a> = (&'a str, u16, &'a str);

fn optional(strategy: ListStrategy) -> InformerConfig {
    let mut config = config(strategy);
    config.reflector.resource = Resource::namespaced("example.com", "v1", "widgets", "Widget");
    config.reflector.optional = true;
    config
}

fn groups(versions: &[&str]) -> String {
    let versions: Vec<_> = versions.iter().map(|version| format!(r#"{{"version":"{version}"}}"#)).collect();
    let versions = versions.join(",");
    format!(r#"{{"kind":"APIGroupList","groups":[{{"name":"example.com","versions":[{versions}]}}]}}"#)
}

fn resources(plural: &str, kind: &str) -> String {
    format!(r#"{{"kind":"APIResourceList","resources":[{{"name":"{plural}","kind":"{kind}"}}]}}"#)
}

impl World {
    fn optional(strategy: ListStrategy) -> Self {
        let mut world = World::with(optional(strategy), 7);
        world.add_handler(1, None);
        world.input(Input::Start);
        world
    }

    /// Has cached `a`, and its watch has ended.
    fn with_cached_object() -> Self {
        let mut world = World::optional(ListStrategy::Paged);
        world.respond(LIST, 200, &list("5", &[("a", "4")]));
        world.head(200);
        world.pass(2_000);
        world.close();
        assert_eq!(world.delivered(1).len(), 1);
        world
    }

    #[track_caller]
    fn respond(&mut self, path: &str, code: u16, body: &str) {
        assert_eq!(self.sent().path, path);
        self.send_response(code, body);
    }

    #[track_caller]
    fn respond_as_if_absent(&mut self) {
        self.respond(LIST, 404, PAGE);
        self.respond("/apis", 200, &groups(&[]));
        self.respond(V1, 404, PAGE);
    }

    fn changes(&self) -> Vec<&'static str> {
        let change = |line: &String| ["NotInstalled", "Installed", "Synced"].into_iter().find(|change| change == line);
        self.log.iter().filter_map(change).collect()
    }
}

#[test]
fn optional_resource_syncs_while_absent_and_is_listed_when_it_appears() {
    for strategy in [ListStrategy::Auto, ListStrategy::Paged, ListStrategy::Streaming] {
        let mut world = World::optional(strategy);
        if strategy == ListStrategy::Auto {
            world.respond(LIST, 404, PAGE);
        }
        world.respond_as_if_absent();
        assert_eq!((world.phase(), world.changes()), (Phase::Polling, ["NotInstalled", "Synced"].into()));
        let proven = world.now;
        loop {
            let expected =
                if world.now.since(proven) < Duration::from_secs(60) { 3_000..3_750 } else { 23_000..28_750 };
            assert!(expected.contains(&world.wake().as_millis()));
            if world.now.since(proven) >= Duration::from_secs(600) {
                break;
            }
            world.respond(LIST, 404, PAGE);
            assert!(!world.has_sent(), "a poll is one request");
        }
        world.respond_as_if_absent();
        world.wake();
        if strategy == ListStrategy::Streaming {
            world.head(200);
            world.body(&(event("ADDED", "a", "4") + &end_marker("5")));
        } else {
            assert_eq!(world.request(), format!("{LIST}?limit=500"), "a consistent read");
            world.send_response(200, &list("5", &[("a", "4")]));
        }
        assert_eq!((world.changes(), world.delivered(1).len()), (["NotInstalled", "Synced", "Installed"].into(), 1));
        assert_eq!((world.failures.len(), world.informer.health().degraded_since), (0, None));
    }
}

#[test]
fn optional_resource_is_absent_from_a_group_with_other_resources() {
    let mut world = World::optional(ListStrategy::Paged);
    world.respond(LIST, 404, PAGE);
    world.respond("/apis", 200, &groups(&["v1", "v2"]));
    world.respond(V1, 200, &resources("gadgets", "Gadget"));
    world.respond(V2, 200, &resources("gadgets/widget", "Widget"));
    assert_eq!(world.changes(), ["NotInstalled", "Synced"]);
}

#[test]
fn optional_resource_is_not_taken_for_absent_without_proof() {
    let none = groups(&[]);
    let v1 = groups(&["v1"]);
    let v2 = groups(&["v2"]);
    let widgets = resources("widgets", "Widget");
    let misspelled = resources("widget", "Widget");
    let escape = groups(&["../x"]);
    let not_found = (LIST, 404, PAGE);
    let cases: [(&[Response<'_>], &str); 12] = [
        (&[(LIST, 403, "")], "403"),
        (&[(LIST, 503, "")], "503"),
        (&[not_found, ("/apis", 404, "default backend")], "GET /apis: default backend"),
        (&[not_found, ("/apis", 200, "<html>")], "not an APIGroupList"),
        (&[not_found, ("/apis", 200, "{}")], "not an APIGroupList"),
        (&[not_found, ("/apis", 200, &escape)], "an invalid one"),
        (&[not_found, ("/apis", 200, &none), (V1, 503, "starting")], "starting"),
        (&[not_found, ("/apis", 200, &none), (V1, 200, &widgets)], "example.com/v1/widgets"),
        (&[not_found, ("/apis", 200, &v1), (V1, 404, PAGE)], "which is not found"),
        (&[not_found, ("/apis", 200, &v1), (V1, 200, &misspelled)], "example.com/v1/widget)"),
        (&[not_found, ("/apis", 200, &v2), (V1, 404, PAGE), (V2, 200, &widgets)], "example.com/v2/widgets"),
        (&[not_found, ("/apis", 200, &v2), (V1, 404, PAGE), (V2, 503, "")], "503"),
    ];
    for (responses, message) in cases {
        let mut world = World::optional(ListStrategy::Paged);
        for _ in 0..2 {
            responses.iter().for_each(|(path, code, body)| world.respond(path, *code, body));
            assert!(world.wake() >= Duration::from_millis(800));
        }
        assert!(world.failure().to_string().contains(message), "{}", world.failure());
        assert!(world.changes().is_empty() && world.informer.health().degraded_since.is_some(), "{message}");
    }
}

#[test]
fn optional_resource_is_removed_quietly_after_its_objects() {
    let mut world = World::with_cached_object();
    world.head(200);
    world.body(&event("DELETED", "a", "6"));
    world.close();
    world.wake();
    // Discovery lags for a moment.
    world.respond(LIST, 404, PAGE);
    world.respond("/apis", 200, &groups(&["v1"]));
    world.respond(V1, 200, &resources("widgets", "Widget"));
    world.wake();
    world.respond_as_if_absent();
    assert_eq!(
        (world.changes(), world.failures.len(), world.delivered(1).len()),
        (["Synced", "NotInstalled"].into(), 0, 1)
    );
}

#[test]
fn optional_objects_leave_the_cache_only_if_the_crd_is_gone() {
    let forbidden = status(403, "Forbidden");
    for (code, body, is_absent, stays) in [
        (404, NO_CRD, true, false),
        (403, &forbidden, true, true),
        (200, "{}", false, true),
        (404, PAGE, false, true),
        (503, "", false, true),
    ] {
        let mut world = World::with_cached_object();
        world.respond_as_if_absent();
        world.respond(CRD, code, body);
        assert_eq!(world.changes().contains(&"NotInstalled"), is_absent, "{code} {body}");
        assert_eq!(
            (world.stored().len(), world.delivered(1).len()),
            if stays { (1, 0) } else { (0, 1) },
            "{code} {body}"
        );
        world.wake();
        world.respond(LIST, 200, &list("9", &[("a", "4")]));
        assert_eq!(world.delivered(1).len(), usize::from(!stays));
        assert_eq!(world.changes().contains(&"Installed"), is_absent);
    }
}

#[test]
fn optional_objects_of_a_built_in_kind_stay_when_its_api_is_switched_off() {
    const CLASSES: &str = "/apis/node.k8s.io/v1/runtimeclasses";
    let mut config = optional(ListStrategy::Paged);
    config.reflector.resource = Resource::namespaced("node.k8s.io", "v1", "runtimeclasses", "Widget");
    let mut world = World::with(config, 7);
    world.input(Input::Start);
    world.respond(CLASSES, 200, &list("5", &[("a", "4")]));
    world.head(200);
    world.pass(2_000);
    world.close();

    world.respond(CLASSES, 404, PAGE);
    world.respond("/apis", 200, &groups(&[]));
    world.respond("/apis/node.k8s.io/v1", 404, PAGE);
    assert!(world.changes().contains(&"NotInstalled"));
    assert_eq!(world.stored().len(), 1);
}

#[test]
fn optional_crd_request_is_named_in_its_timeout() {
    let mut world = World::with_cached_object();
    world.respond_as_if_absent();
    assert_eq!(world.sent().path, CRD);
    world.connected();
    world.wake();
    let message = &world.failure().message;
    assert!(message.contains("a CustomResourceDefinition request"), "{message}");
}

#[test]
fn optional_saved_objects_leave_the_cache_only_if_the_crd_is_gone() {
    for (code, body, left) in [(404, NO_CRD, 0), (403, "", 1)] {
        let mut world = World::preloaded(optional(ListStrategy::Paged), 7, &[("a", "4")], "5");
        world.add_handler(1, None);
        world.input(Input::Start);
        world.respond_as_if_absent();
        world.respond(CRD, code, body);
        assert_eq!((world.stored().len(), world.delivered(1).len(), world.failures.len()), (left, 2 - left, left));
        assert!(world.listeners[&1].synced);
    }
}

#[test]
fn optional_resource_catches_up_only_with_a_later_proof() {
    let mut world = World::optional(ListStrategy::Paged);
    world.input(Input::CatchUp(1));
    world.respond_as_if_absent();
    assert_eq!(world.informer.caught_up(), 0, "that list was sent before");
    world.respond_as_if_absent();
    assert_eq!((world.informer.caught_up(), world.has_sent()), (1, false));
    world.input(Input::CatchUp(2));
    world.respond(LIST, 404, PAGE);
    world.refused();
    assert_eq!((world.informer.caught_up(), world.phase()), (1, Phase::Backoff));
    world.wake();
    world.respond_as_if_absent();
    assert_eq!((world.informer.caught_up(), world.informer.health().degraded_since), (2, None));
}

#[test]
fn optional_resource_is_polled_in_one_of_many_namespaces() {
    let mut machine = MultiNamespace::<DynamicObject>::new(optional(ListStrategy::Paged), 7);
    let mut store = Store::new(7);
    let mut now = Time::ZERO;
    let mut notices = Vec::new();
    machine.set_namespaces(now, (0..20).map(|n| format!("ns{n}")).collect());
    machine.handle(now, Input::Start);
    // Returns the number of requests until then.
    let mut run_until = |seconds: u64, is_installed: bool| {
        let mut requests = 0;
        let end = Time::from_millis(seconds * 1_000);
        loop {
            match machine.poll_output() {
                Output::Send(request) => {
                    let id = request.id;
                    let is_watch = request.query_value("watch").is_some();
                    let (code, body) = match &*request.path {
                        "/apis" => (200, groups(&[])),
                        _ if is_installed => (200, list("5", &[])),
                        _ => (404, PAGE.into()),
                    };
                    requests += 1;
                    machine.handle(now, Input::Head { id, head: &Head::new(code) });
                    if !is_watch {
                        machine.handle(now, Input::Body { id, bytes: body.as_bytes() });
                        machine.handle(now, Input::End { id, end: &End::Closed });
                    }
                }
                Output::Commit(commit) => machine.handle(now, Input::Committed(store.commit(commit).into_receipt())),
                Output::Notice(Notice::Phase(_)) => {}
                Output::Notice(notice) => notices.push(notice),
                Output::Wait(deadline) => {
                    now = deadline.unwrap().at.min(end);
                    machine.handle(now, Input::Tick);
                    if now == end {
                        return requests;
                    }
                }
                other @ (Output::Cancel(_)
                | Output::Pause(_)
                | Output::Resume(_)
                | Output::Decode(_)
                | Output::Attach(_)
                | Output::Begin(_)
                | Output::Complete(_)
                | Output::Detach(_)
                | Output::Resync(_)
                | Output::Unwanted(_)) => panic!("{other:?}"),
            }
        }
    };
    run_until(10, false);
    assert!((8..=10).contains(&run_until(40, false)));
    assert_eq!(run_until(44, true), 40, "a list and a watch for each namespace");
    assert_eq!(notices, [Notice::NotInstalled, Notice::Synced, Notice::Installed]);
}

type Document = (Arc<[u8]>, Time);

#[derive(Default)]
struct Documents(Mutex<BTreeMap<String, Document>>);

impl DiscoveryCache for Documents {
    fn get(&self, path: &str) -> Option<Document> {
        self.0.lock().unwrap().get(path).cloned()
    }

    fn put(&self, path: &str, document: &[u8], requested_at: Time) {
        self.0.lock().unwrap().insert(path.into(), (document.into(), requested_at));
    }
}

#[test]
fn five_absent_resources_share_their_requests_and_notice_an_install_within_30s() {
    let cases = [(false, 4_000), (false, 4_011), (true, 4_000), (true, 4_011)];
    for (group_exists, install_at) in cases.into_iter().take(crate::tests::case_count(cases.len() as u32) as usize) {
        let documents = Arc::new(Documents::default());
        let mut worlds = [1, 2, 3, 4, 5].map(|seed| {
            let mut world = World::with(optional(ListStrategy::Paged), seed);
            world.informer.share_discovery(documents.clone());
            world.input(Input::Start);
            world
        });
        let mut requests_at_rest = 0;
        for tenth in 0..(install_at + 30) * 10 {
            let second = tenth / 10;
            let is_installed = second >= install_at;
            for world in &mut worlds {
                while world.has_sent() && !world.changes().contains(&"Installed") {
                    let has_group = group_exists || is_installed;
                    let (code, body) = match &*world.sent().path {
                        "/apis" => (200, groups(if has_group { &["v1"] } else { &[] })),
                        V1 if is_installed => (200, resources("widgets", "Widget")),
                        V1 if has_group => (200, resources("gadgets", "Gadget")),
                        LIST if is_installed => (200, list("5", &[])),
                        _ => (404, PAGE.into()),
                    };
                    requests_at_rest += u32::from((400..4_000).contains(&second));
                    world.send_response(code, &body);
                }
                // Open the watch that follows the first list, or it would time out and count as a failure.
                if world.phase() == Phase::Opening {
                    world.head(200);
                }
                world.pass(100);
            }
        }
        assert!(requests_at_rest <= 360, "{requests_at_rest} requests in an hour");
        for world in &worlds {
            assert_eq!((world.changes(), world.failures.len()), (["NotInstalled", "Synced", "Installed"].into(), 0));
        }
    }
}

#[test]
fn relist_of_an_absent_resource_ends_with_a_new_check() {
    let mut world = World::optional(ListStrategy::Paged);
    world.respond_as_if_absent();
    world.relist(Relist::All);
    assert!(world.informer.awaits_relist());
    world.respond_as_if_absent();
    assert_eq!((world.phase(), world.informer.awaits_relist()), (Phase::Polling, false));
}
