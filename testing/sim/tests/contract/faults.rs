//! Fault rules, held watches and stale views.

use crate::support::{CM, World, configmaps, secs};
use informer_sim::{CallId, Fault, HttpRequest, Input, Output};

const CHANGE: &str = r#"{"metadata": {"name": "a"}, "data": {"k": "v"}}"#;

#[test]
fn only_the_chosen_matching_requests_fail() {
    let mut world = World::with_five();
    world.server.inject(Fault::fail(500).resource("pods").always());
    world.server.inject(Fault::fail(500).resource("configmaps/status").always());
    world.server.inject(Fault::fail(429).method("get").resource("configmaps").name("a").nth(2).times(2));
    assert_eq!(world.send("PUT", &format!("{CM}/a"), CHANGE).status, 200);
    let responses = ["a", "b", "a", "a", "a"].map(|name| world.get(&format!("{CM}/{name}")));
    assert_eq!(responses[2].headers["retry-after"], "1");
    assert_eq!(responses.map(|response| response.status), [200, 200, 429, 429, 200]);
    world.server.inject(Fault::fail(409).name("new"));
    assert_eq!(world.send("POST", CM, r#"{"metadata": {"name": "new"}}"#).status, 409);
    assert_eq!((world.server.count(&configmaps()), world.server.pending_faults()), (5, 0));
}

#[test]
fn a_write_whose_response_is_lost_is_applied() {
    for (fault, next) in [(Fault::lose_response(), 404), (Fault::cut_off(), 503)] {
        let mut world = World::with_five();
        let id = CallId(99);
        let target = format!("{CM}/a");
        world.server.inject(fault);
        assert_eq!(world.send("PATCH", &target, "{}").status, 200);
        world.server.handle(world.now, Input::Request { id, request: HttpRequest::new("DELETE", &target) });
        assert_eq!(world.server.poll_output(), Output::Abort { id });
        assert_eq!(world.get(&target).status, next);
        world.server.clear_faults();
        assert_eq!(world.get(&target).status, 404);
    }
}

#[test]
fn a_delayed_request_is_carried_out_when_it_is_due() {
    let mut world = World::with_five();
    world.server.inject(Fault::delay(secs(5)));
    let id = world.open(HttpRequest::new("PUT", &format!("{CM}/a")).body(CHANGE));
    world.advance(secs(4));
    assert_eq!((world.response(id).status, world.server.version()), (0, 6));
    world.advance(secs(1));
    assert_eq!((world.response(id).status, world.server.version()), (200, 7));
}

#[test]
fn a_held_watch_gets_its_changes_later_in_full_or_coalesced() {
    for (coalesce, events) in [(false, "MODIFIED a@7, DELETED a@8, ADDED a@9"), (true, "DELETED a@8, ADDED a@9")] {
        let mut world = World::with_five();
        let id = world.watch("resourceVersion=6&allowWatchBookmarks=true");
        world.server.hold_watches(&configmaps()).unwrap();
        world.put("a", "y");
        world.delete("a");
        world.put("a", "z");
        world.advance(secs(60));
        if coalesce {
            world.server.release_watches_coalesced()
        } else {
            world.server.release_watches()
        }
        world.drain();
        assert_eq!(world.response(id).events().join(", "), format!("BOOKMARK @6, {events}"));
    }
}

#[test]
fn a_stale_view_affects_informers_but_not_consistent_reads() {
    let mut world = World::with_five();
    assert_eq!(world.server.serve_stale(&configmaps(), 7).unwrap_err().code(), 410);
    world.server.serve_stale(&configmaps(), 2).unwrap();
    assert_eq!(world.get(&format!("{CM}?resourceVersion=0")).names(), ["a"]);
    assert_eq!(world.get(CM).names().len(), 5);
    let id = world.watch("");
    assert_eq!(world.response(id).events(), ["ADDED a@2"]);
    world.server.release_watches();
    world.drain();
    assert_eq!(world.response(id).events().len(), 5);
}
