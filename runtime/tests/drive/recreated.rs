//! How handlers receive objects that were deleted and recreated unseen.

use super::*;
use informer_core::listener::Recreated;
use informer_runtime::informers::events::Events;

fn flagged() -> HandlerOptions {
    HandlerOptions::default().with_recreated(Recreated::Flagged)
}

impl TestDriver {
    /// Sends a watch event with this object.
    pub(super) fn event(&mut self, kind: &str, object: &str) {
        let id = self.last.expect("a watch is open");
        self.process(IoEvent::Body(id, format!("{{\"type\":\"{kind}\",\"object\":{object}}}\n").as_bytes()));
    }

    /// Expires the watch, and responds to the relist with `items`.
    pub(super) fn relist(&mut self, version: &str, items: &[String]) {
        self.event("ERROR", r#"{"kind":"Status","reason":"Expired","code":410}"#);
        self.now = self.now + Duration::from_secs(2);
        self.process(IoEvent::Tick);
        self.respond_to_list(version, items);
    }
}

#[test]
fn recreation_is_one_flagged_update_on_request_and_otherwise_two_changes() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let (_split, mut split) = informer.channel(HandlerOptions::default());
    let (_flagged, mut flagged) = informer.channel(flagged());
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    assert_eq!((drain_events(&mut split).len(), drain_events(&mut flagged).len()), (3, 3), "two objects, and synced");

    driver.event("ADDED", &incarnation("a", "u2", "7"));
    assert_eq!(drain_events(&mut split), ["deleted web/a@5 (final state unknown)", "added web/a@7"]);
    assert_eq!(drain_events(&mut flagged), ["updated web/a@7 (was 5, recreated)"]);

    driver.relist("20", &[incarnation("a", "u3", "11"), incarnation("b", "u-b", "12")]);
    let relisted = ["deleted web/a@7 (final state unknown)", "added web/a@11", "updated web/b@12 (was 5)"];
    assert_eq!(drain_events(&mut split), relisted);
    assert_eq!(drain_events(&mut flagged), ["updated web/a@11 (was 7, recreated)", "updated web/b@12 (was 5)"]);

    driver.event("DELETED", &incarnation("a", "u3", "21"));
    driver.event("ADDED", &incarnation("a", "u4", "22"));
    let seen = ["deleted web/a@21", "added web/a@22"];
    assert_eq!(
        (drain_events(&mut split), drain_events(&mut flagged)),
        (seen.map(str::to_string).into(), seen.map(str::to_string).into())
    );
}

#[test]
fn filtered_recreation_depends_on_which_of_the_two_objects_match() {
    let labelled = |uid: &str, version: &str, label: &str| object("a", version, label).replace("u-a", uid);
    let keep = |pod: &Obj<DynamicObject>| {
        use informer_core::object::{Meta, Object};
        pod.metadata().label("l") == Some("x")
    };
    for (before, after, expected) in [
        ("x", "x", &["added web/a@6", "updated web/a@9 (was 6, recreated)"][..]),
        ("x", "", &["added web/a@6", "deleted web/a@6 (final state unknown)"]),
        ("", "x", &["added web/a@9"]),
        ("", "", &[]),
    ] {
        let factory = factory();
        let informer = factory.informer(spec()).unwrap();
        let mut events = Events::filtered(&informer, flagged(), keep);
        let mut driver = TestDriver::take(&factory);
        driver.list(&[]);
        driver.event("ADDED", &labelled("u1", "6", before));
        driver.event("ADDED", &labelled("u2", "9", after));
        let received = std::iter::from_fn(|| events.next_within(Duration::ZERO).map(|event| event.to_string()));
        assert_eq!(received.collect::<Vec<_>>(), expected, "{before:?} to {after:?}");
    }
}
