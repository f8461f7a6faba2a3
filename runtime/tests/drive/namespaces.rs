//! Multi-namespace informers, driven manually.

mod controller;
#[cfg(feature = "metrics")]
mod metrics;
mod related;
mod restore;

use super::*;
use informer_core::store::{Lookup, Seen};
use informer_core::{Uid, Version};
use informer_runtime::__private::{CatchUpWait, Wait};
use informer_runtime::informers::events::acked::{ItemOptions, Items};
use informer_runtime::informers::informer::Namespaces;
use proptest::prelude::{any, proptest};
use std::collections::{BTreeMap, BTreeSet};

/// A started multi-namespace informer whose server is played by the test. Objects named `bad` do not decode.
struct Multi {
    informer: InformerHandle<DynamicObject>,
    namespaces: Namespaces,
    drive: Box<dyn Drive>,
    /// The open request of each namespace. That of all namespaces has the empty name.
    requests: BTreeMap<String, Request>,
    paused: BTreeSet<RequestId>,
    now: Time,
}

fn pod(namespace: &str, name: &str, version: u32) -> String {
    object(name, &version.to_string(), "").replace("\"web\"", &format!("{namespace:?}"))
}

impl Multi {
    fn start(factory: &FactoryCore, names: &[&str]) -> Self {
        let picky =
            |pod: DynamicObject| if pod.json().contains("u-bad") { Err(DecodeError::new("no")) } else { Ok(pod) };
        let (informer, namespaces) = factory.multi_namespace(spec().transform(picky), names).unwrap();
        Multi::drive(factory, informer, namespaces)
    }

    /// Starts `informer`, which is the factory's only unstarted one.
    fn drive(factory: &FactoryCore, informer: InformerHandle<DynamicObject>, namespaces: Namespaces) -> Self {
        let drive = TestDriver::take(factory).drive;
        let mut multi =
            Multi { informer, namespaces, drive, requests: BTreeMap::new(), paused: BTreeSet::new(), now: Time::ZERO };
        multi.send(IoEvent::Start);
        multi
    }

    fn synced(factory: &FactoryCore, names: &[&str], objects: &[&str]) -> Self {
        let mut multi = Multi::start(factory, names);
        names.iter().for_each(|namespace| multi.list(namespace, 5, objects));
        multi
    }

    fn send(&mut self, event: IoEvent<'_>) {
        self.drive.handle(self.now, event);
        loop {
            match self.drive.poll(self.now) {
                IoAction::Send(request) => {
                    let namespace = request.path.split('/').nth(4).unwrap_or_default().to_string();
                    assert!(self.requests.insert(namespace, request).is_none(), "one request per namespace");
                }
                IoAction::Cancel(id) => self.requests.retain(|_, request| request.id != id),
                IoAction::Pause(id) => assert!(self.paused.insert(id)),
                IoAction::Resume(id) => assert!(self.paused.remove(&id)),
                IoAction::Wait(_) => return,
            }
        }
    }

    fn tick(&mut self) {
        self.send(IoEvent::Tick);
    }

    /// Lets time pass until the namespace has a request.
    fn request(&mut self, namespace: &str) -> Request {
        for _ in 0..1000 {
            self.tick();
            if let Some(request) = self.requests.get(namespace) {
                return request.clone();
            }
            self.now = self.now + Duration::from_millis(100);
        }
        panic!("no request for {namespace}");
    }

    fn respond(&mut self, namespace: &str, code: u16, body: &str) {
        let id = self.request(namespace).id;
        self.requests.remove(namespace);
        self.send(IoEvent::Head(id, &Head::new(code)));
        self.send(IoEvent::Body(id, body.as_bytes()));
        self.send(IoEvent::End(id, &End::Closed));
    }

    fn open_watch(&mut self, namespace: &str) {
        let request = self.request(namespace);
        assert_eq!(request.query_value("watch"), Some("true"));
        self.send(IoEvent::Head(request.id, &Head::new(200)));
    }

    fn list(&mut self, namespace: &str, version: u32, names: &[&str]) {
        assert_eq!(self.request(namespace).query_value("watch"), None);
        let items = names.iter().map(|name| pod(namespace, name, version)).collect::<Vec<_>>().join(",");
        let body = format!(r#"{{"kind":"PodList","metadata":{{"resourceVersion":"{version}"}},"items":[{items}]}}"#);
        self.respond(namespace, 200, &body);
        self.open_watch(namespace);
    }

    fn event(&mut self, kind: &str, namespace: &str, name: &str, version: u32) {
        let event = format!("{{\"type\":\"{kind}\",\"object\":{}}}\n", pod(namespace, name, version));
        self.send(IoEvent::Body(self.requests[namespace].id, event.as_bytes()));
    }

    /// Ends the open watch, and fails the next one with `code`.
    fn fail_watch(&mut self, namespace: &str, code: u16) {
        self.now = self.now + Duration::from_secs(2);
        let id = self.requests.remove(namespace).unwrap().id;
        self.send(IoEvent::End(id, &End::Closed));
        self.respond(namespace, code, "");
    }

    fn remove(&mut self, namespace: &str) {
        assert!(self.namespaces.remove(namespace));
        self.tick();
    }

    fn is_ready(&self, namespace: &str) -> bool {
        self.namespaces.status(namespace).unwrap().is_ready()
    }

    fn handler(&mut self, options: HandlerOptions) -> Deliveries<DynamicObject> {
        let (_, mut events) = self.informer.channel(options);
        self.tick();
        drain_events(&mut events);
        events
    }
}

fn with_causes(events: &mut Deliveries<DynamicObject>) -> Vec<String> {
    let mut lines = Vec::new();
    while let Next::Delivery(BorrowedDelivery::Notification(event)) = events.try_next() {
        lines.push(format!("{event:?}").replace(" (final state unknown)", ""));
    }
    lines
}

#[test]
fn namespaces_are_added_and_removed_with_their_own_causes() {
    let factory = factory();
    let mut multi = Multi::start(&factory, &["a", "b"]);
    let by_name = multi.informer.index("name", |pod| pod.key().name().to_string());
    let mut events = multi.handler(HandlerOptions::default());
    multi.list("a", 5, &["x"]);
    assert!(!multi.informer.has_synced() && multi.is_ready("a") && !multi.is_ready("b"));
    multi.list("b", 4, &["x"]);
    assert_eq!(drain_events(&mut events), ["added a/x@5", "added b/x@4", "synced"]);
    assert_eq!(format!("{:?}", multi.informer), "informer of pods in namespace set 1, watching");

    let old_watch = multi.requests["a"].id;
    multi.namespaces.set(["b", "c"]).unwrap();
    multi.list("c", 6, &["x"]);
    assert_eq!(with_causes(&mut events), ["deleted a/x@5 by NamespaceRemoved", "added c/x@6 by NamespaceAdded"]);
    assert!(multi.requests.keys().eq(["b", "c"]) && multi.namespaces.statuses().keys().eq(["b", "c"]));
    assert_eq!(by_name.count("x"), 2);

    assert!(multi.namespaces.add("a").unwrap() && !multi.namespaces.add("a").unwrap() && !multi.is_ready("a"));
    multi.list("a", 7, &[]);
    let late = format!("{{\"type\":\"ADDED\",\"object\":{}}}\n", pod("a", "late", 8));
    multi.send(IoEvent::Body(old_watch, late.as_bytes()));
    assert_eq!(versions(&multi.informer), ["b/x@4", "c/x@6"]);

    multi.informer.request_stop();
    multi.tick();
    assert!(multi.requests.is_empty() && matches!(events.try_next(), Next::Closed));
    assert!(matches!(multi.namespaces.add("d"), Err(Error::Stopped)));
}

#[test]
fn relist_and_removal_touch_only_their_namespace() {
    for indexed in [true, false] {
        let factory = factory();
        let mut multi = Multi::synced(&factory, &["a", "ab", "c"], &["x", "bad"]);
        if !indexed {
            multi.informer.remove_index("namespace").unwrap();
        }
        let mut events = multi.handler(HandlerOptions::default());
        multi.fail_watch("a", 410);
        multi.list("a", 9, &["y"]);
        assert_eq!(with_causes(&mut events), ["deleted a/x@5 by Relist", "added a/y@9 by Relist"]);
        multi.remove("c");
        assert_eq!(versions(&multi.informer), ["a/y@9", "ab/x@5"]);
        let lookups = ["a", "ab", "c"].map(|namespace| multi.informer.lister().lookup(&Key::new(namespace, "bad")));
        assert!(matches!(lookups, [Lookup::Gone, Lookup::Undecodable(_), Lookup::Gone]), "{lookups:?}");
    }
}

#[test]
fn versions_are_tracked_per_namespace() {
    let factory = factory();
    let mut multi = Multi::synced(&factory, &["a", "b"], &[]);
    let informer = multi.informer.clone();
    let written = Key::new("a", "x");
    let ten = Version::new("10");
    let own = informer.own_writes();
    let value = DynamicObject::decode(pod("a", "x", 10).as_bytes(), &pods()).unwrap();
    own.put(Obj::new(written.clone(), Uid::new("u-x"), ten.clone(), value)).unwrap();
    let seen = |namespace| informer.wait_for(&Key::new(namespace, "x"), &ten, Duration::ZERO);
    let all_reached = || informer.wait_at_least(&ten, Duration::ZERO).is_ok();

    multi.event("ADDED", "b", "y", 20);
    assert!(matches!(seen("a"), Err(Error::Behind(behind)) if behind.stands_for == *"5"));
    assert!(matches!(seen("b"), Ok(Seen::Absent)) && !all_reached() && own.get(&written).is_some());
    multi.event("ADDED", "a", "x", 10);
    assert!(matches!(seen("a"), Ok(Seen::Present(_))) && all_reached());

    multi.namespaces.add("c").unwrap();
    assert!(seen("c").is_err() && !all_reached());
    multi.list("c", 15, &[]);
    assert!(all_reached() && informer.read(|store| store.set_backs()) == 0);
    multi.remove("a");
    assert!(seen("a").is_err() && own.get(&written).is_none() && informer.saved().is_none());
}

#[test]
fn catch_up_skips_a_synced_namespace_only_after_403s_for_10s() {
    let factory = factory();
    let mut multi = Multi::synced(&factory, &["a"], &["x"]);
    multi.fail_watch("a", 403);
    let forbidden_at = multi.now;
    let mut catch_up = CatchUpWait::new(&factory);
    let mut is_done_after = |seconds| {
        catch_up.poll(&factory, false).unwrap();
        multi.now = forbidden_at + Duration::from_secs(seconds);
        multi.tick();
        catch_up.poll(&factory, false).unwrap()
    };
    assert_eq!([0, 9, 10].map(&mut is_done_after), [false, false, true]);
}

#[test]
fn forbidden_namespace_is_visible_and_does_not_delay_the_sync() {
    let factory = factory();
    let mut multi = Multi::start(&factory, &["a", "b"]);
    multi.respond("a", 403, "");
    multi.respond("b", 403, "");
    assert!(!multi.informer.has_synced(), "nothing has been listed");
    multi.list("a", 5, &["x"]);
    assert!(multi.informer.has_synced() && multi.is_ready("a") && multi.namespaces.status("b").unwrap().forbidden);
    let health = factory.health().to_string();
    assert!(health.contains("namespace \"b\"") && health.contains("403"), "{health}");
    multi.remove("b");
    assert!(factory.health().is_healthy() && multi.informer.last_failure().is_none());
}

#[test]
fn other_failures_delay_the_sync_for_30s() {
    let factory = factory();
    let mut multi = Multi::start(&factory, &["a", "b"]);
    multi.list("a", 5, &["x"]);
    while multi.now < Time::ZERO + Duration::from_secs(30) {
        assert!(!multi.informer.has_synced());
        multi.respond("b", 500, "");
    }
    assert!(multi.informer.has_synced() && !multi.is_ready("b"));
}

#[test]
fn full_handler_pauses_every_namespace_and_loses_nothing() {
    let factory = factory();
    let mut multi = Multi::synced(&factory, &["a", "b"], &["x"]);
    let mut events = multi.handler(HandlerOptions::default().with_overflow(Overflow::Pause { limit: 2 }));
    (6..26).for_each(|version| multi.event("MODIFIED", ["a", "b"][version as usize % 2], "x", version));
    assert_eq!(multi.paused.len(), 2);
    assert_eq!(versions(&multi.informer), ["a/x@8", "b/x@9"], "one for the idle handler, and one more than the limit");
    let mut received = 0;
    for _ in 0..20 {
        received += drain_events(&mut events).len();
        multi.tick();
    }
    assert_eq!((received, multi.paused.len()), (20, 0));
}

#[test]
fn items_distinguish_a_removed_namespace_from_a_deletion() {
    let factory = factory();
    let mut multi = Multi::synced(&factory, &["a", "b"], &["x"]);
    let mut items = Items::new(&multi.informer, ItemOptions::default());
    multi.tick();
    let mut next = || {
        let item = items.next_within(Duration::ZERO).unwrap();
        let seen = (item.object().is_some(), item.is_unwatched());
        item.done();
        seen
    };
    assert_eq!([next(), next()], [(true, false); 2]);
    multi.event("DELETED", "a", "x", 6);
    multi.remove("b");
    assert_eq!([next(), next()], [(false, false), (false, true)]);
}

#[test]
fn invalid_namespaces_and_specs_are_rejected() {
    let factory = factory();
    let (_, namespaces) = factory.multi_namespace(spec(), (0..4096).map(|n| format!("n{n}"))).unwrap();
    for name in ["", "Web", "a.b", "a/b", "-a", &"a".repeat(64)] {
        assert!(namespaces.add(name).unwrap_err().to_string().starts_with("invalid namespace"), "{name}");
        assert!(namespaces.set(["a", name]).is_err());
    }
    assert!(namespaces.add("more").unwrap_err().to_string().contains("at most 4096"));
    assert!(!namespaces.add("n0").unwrap() && namespaces.statuses().len() == 4096);
    for (spec, cause) in [
        (InformerSpec::of("nodes".parse().unwrap()), "cluster-scoped"),
        (spec().namespace("b"), "own namespace"),
        (spec().preloaded(informer_core::store::checkpoint::Saved::new("pods", [], Version::new("1"))), "saved state"),
    ] {
        assert!(factory.multi_namespace(spec, ["a"]).unwrap_err().to_string().contains(cause), "{cause}");
    }
}

proptest! {
    #[test]
    fn handler_receives_exactly_the_transitions_of_the_watched_namespaces(
        steps in proptest::collection::vec((0..3_usize, 0..3_usize, 0..4, any::<bool>()), 0..30),
    ) {
        let factory = factory();
        let mut multi = Multi::start(&factory, &[]);
        let mut events = multi.handler(HandlerOptions::default());
        let mut server: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for (version, (namespace, name, action, delete)) in (1..).zip(steps) {
            let namespace = ["a", "b", "c"][namespace];
            let name = ["x", "y", "z"][name];
            let objects = server.entry(namespace).or_default();
            let watched = multi.requests.contains_key(namespace);
            let all: Vec<_> = objects.iter().copied().collect();
            let (verb, names) = if action > 0 {
                let (kind, verb) = if objects.insert(name) {
                    ("ADDED", "added")
                } else if delete && objects.remove(name) {
                    ("DELETED", "deleted")
                } else {
                    ("MODIFIED", "updated")
                };
                if !watched {
                    continue;
                }
                multi.event(kind, namespace, name, version);
                (verb, vec![name])
            } else if watched {
                multi.remove(namespace);
                ("deleted", all)
            } else {
                multi.namespaces.add(namespace).unwrap();
                multi.list(namespace, version, &all);
                ("added", all)
            };
            let mut received = drain_events(&mut events);
            received.iter_mut().for_each(|line| line.truncate(line.find('@').unwrap()));
            received.sort();
            assert_eq!(received, names.iter().map(|name| format!("{verb} {namespace}/{name}")).collect::<Vec<_>>());
            let expected: usize = multi.requests.keys().map(|namespace| server[namespace.as_str()].len()).sum();
            assert_eq!(multi.informer.lister().len(), expected);
        }
    }
}

#[test]
fn lookup_is_unknown_in_a_namespace_that_is_unsynced_or_forbidden() {
    let factory = factory();
    let mut multi = Multi::start(&factory, &["a", "b"]);
    let lister = multi.informer.lister();
    let look_up = |key| super::unknown::look_up(&lister, key);
    multi.list("a", 5, &["x"]);
    assert_eq!(["a/y", "b/y", "c/y"].map(look_up), ["gone", "the namespace has not synced", "gone"]);

    multi.respond("b", 403, "");
    assert!(multi.informer.has_synced());
    assert_eq!(["a/y", "b/y"].map(look_up), ["gone", "the namespace is forbidden"]);
    multi.list("b", 6, &[]);
    assert_eq!(look_up("b/y"), "gone");

    multi.fail_watch("a", 403);
    assert_eq!(["a/x", "a/y", "b/y"].map(look_up), ["present", "the namespace is forbidden", "gone"]);
    multi.remove("a");
    assert_eq!(["a/x", "a/y"].map(look_up), ["gone", "gone"]);

    multi.namespaces.add("c").unwrap();
    assert_eq!(look_up("c/y"), "the namespace has not synced", "even before the driver has seen it");
}
