//! [`World`]: an informer with a single-threaded driver, store and rings, in virtual time.
//!
//! The fuzz target `machine` compiles this file outside the crate, where the enums are non-exhaustive. That is the
//! reason for the unreachable match arms.

use crate::decode::{Codec, DecodeJob, NoGuard};
use crate::informer::{HandlerId, Informer, InformerConfig, Input, Notice, Output};
use crate::listener::{Delivery, Notification, Overflow, Ring};
use crate::object::{DynamicObject, Obj, Resource, Version};
use crate::reflector::{End, Failure, ListStrategy, Phase};
use crate::store::{Commit, Store};
use crate::time::{Deadline, Duration, Time};
use crate::wire::{Head, Request, RequestId};
use std::collections::{BTreeMap, VecDeque};
use std::format;
use std::string::{String, ToString};
use std::vec::Vec;

pub(super) const PODS: Resource = Resource::namespaced("", "v1", "pods", "Pod");

/// The most requests that may follow one delay, excluding continued pages: an expired streaming list, one for the
/// newest state, a paged list in its place, an unpaged list, and the watch.
pub(super) const AT_ONCE: u64 = 5;

/// A handler and its view of the cache.
pub(super) struct Listener {
    pub(super) ring: Ring<DynamicObject>,
    pub(super) attached: bool,
    /// The last version delivered for each key.
    pub(super) view: BTreeMap<String, String>,
    pub(super) synced: bool,
    pub(super) delivered: Vec<String>,
}

pub(super) struct World {
    pub(super) now: Time,
    pub(super) informer: Informer<DynamicObject>,
    pub(super) store: Store<DynamicObject>,
    codec: Codec<DynamicObject>,
    pub(super) listeners: BTreeMap<u64, Listener>,
    /// Every output, as text.
    pub(super) log: Vec<String>,
    /// Requests that the test has not consumed yet.
    sent: VecDeque<Request>,
    /// When each request was sent, excluding continued pages, which are not new attempts.
    pub(super) attempts: Vec<Time>,
    pub(super) pages: usize,
    /// The request in flight.
    pub(super) current: Option<RequestId>,
    /// The last request.
    pub(super) last: Option<Request>,
    pub(super) cancelled: Vec<u64>,
    pub(super) failures: Vec<Failure>,
    /// How many of the failures `reasons` has returned.
    returned_failures: usize,
    pub(super) paused: Option<RequestId>,
    /// If set, decodes and commits are deferred until [`World::work`].
    pub(super) lazy: bool,
    kept: VecDeque<Effect>,
    pub(super) deadline: Option<Deadline>,
}

pub(super) enum Effect {
    Decode(DecodeJob),
    Commit(Commit<DynamicObject>),
}

pub(super) fn config(strategy: ListStrategy) -> InformerConfig {
    let mut config = InformerConfig::new(PODS);
    config.reflector.strategy = strategy;
    config
}

impl World {
    pub(super) fn new(strategy: ListStrategy) -> Self {
        World::with(config(strategy), 7)
    }

    pub(super) fn with(config: InformerConfig, seed: u64) -> Self {
        World {
            // Not zero, to catch code that mistakes a time for a duration.
            now: Time::from_millis(1_000_000),
            informer: Informer::new(config, seed),
            store: Store::new(seed),
            codec: Codec::new(PODS),
            listeners: BTreeMap::new(),
            log: Vec::new(),
            sent: VecDeque::new(),
            attempts: Vec::new(),
            pages: 0,
            current: None,
            last: None,
            cancelled: Vec::new(),
            failures: Vec::new(),
            returned_failures: 0,
            paused: None,
            lazy: false,
            kept: VecDeque::new(),
            deadline: None,
        }
    }

    /// Creates a world whose store is preloaded at `version` with objects, given by name and version.
    pub(super) fn preloaded(config: InformerConfig, seed: u64, objects: &[(&str, &str)], version: &str) -> Self {
        let objects: Vec<String> = objects.iter().map(|(name, version)| object(name, version)).collect();
        World::preloaded_with(config, seed, &objects, version)
    }

    /// Like `preloaded`, with the JSON of the objects.
    pub(super) fn preloaded_with(mut config: InformerConfig, seed: u64, objects: &[String], version: &str) -> Self {
        config.preloaded = Some(Version::new(version));
        let mut world = World::with(config, seed);
        let build = |json: &String| Obj::of(world.codec.build(json.as_bytes()).unwrap()).unwrap();
        let objects: Vec<_> = objects.iter().map(build).collect();
        world.store.preload(objects, Version::new(version));
        world
    }

    /// Has sent its first paged list.
    pub(super) fn listing() -> Self {
        let mut world = World::new(ListStrategy::Paged);
        world.input(Input::Start);
        world
    }

    /// Has listed `a` at version 4, and has sent a watch from version 5.
    pub(super) fn opening() -> Self {
        let mut world = World::listing();
        assert_eq!(world.request(), "/api/v1/pods?limit=500");
        world.send_response(200, &list("5", &[("a", "4")]));
        assert!(world.request().starts_with("/api/v1/pods?watch=true"));
        assert_eq!(world.phase(), Phase::Opening);
        world
    }

    /// Like `opening`, with the watch open.
    pub(super) fn watching() -> Self {
        let mut world = World::opening();
        world.head(200);
        assert_eq!(world.phase(), Phase::Watching);
        world
    }

    /// Has sent its first streaming list, with the strategy `Auto`.
    pub(super) fn streaming() -> Self {
        let mut world = World::new(ListStrategy::Auto);
        world.input(Input::Start);
        assert_eq!(world.stream_version().as_deref(), Some(""));
        assert_eq!(world.phase(), Phase::Streaming);
        world
    }

    pub(super) fn input(&mut self, input: Input<'_, DynamicObject>) {
        self.informer.handle(self.now, input);
        self.drain();
    }

    fn drain(&mut self) {
        loop {
            match self.informer.poll_output() {
                Output::Send(request) => {
                    assert!(self.current.is_none(), "one request at a time");
                    self.log.push(format!("send {} {} {:?}", request.id, request.target(), request.accept_encoding));
                    self.current = Some(request.id);
                    if request.query_value("continue").is_some() {
                        self.pages += 1;
                    } else {
                        self.attempts.push(self.now);
                    }
                    self.last = Some(request.clone());
                    self.sent.push_back(request);
                }
                Output::Cancel(id) => {
                    assert_eq!(self.current.take(), Some(id), "only the request in flight is cancelled");
                    self.log.push(format!("cancel {id}"));
                    self.cancelled.push(id.0);
                    self.paused = self.paused.filter(|paused| *paused != id);
                }
                Output::Pause(id) => {
                    self.log.push(format!("pause {id}"));
                    assert!(
                        self.paused.replace(id).is_none() && self.current == Some(id),
                        "paused once, while it runs"
                    );
                }
                Output::Resume(id) => {
                    self.log.push(format!("resume {id}"));
                    assert_eq!(self.paused.take(), Some(id));
                }
                Output::Decode(job) => {
                    self.log.push(format!("decode {} items", job.len()));
                    self.effect(Effect::Decode(job));
                }
                Output::Commit(commit) => {
                    self.log.push(format!("commit, list {}", commit.is_list()));
                    self.effect(Effect::Commit(commit));
                }
                Output::Attach(id) => {
                    self.log.push(format!("attach {id:?}"));
                    let listener = self.listeners.get_mut(&id.0).expect("it was added");
                    listener.attached = true;
                    listener.ring.replay(self.store.snapshot());
                }
                Output::Begin(id) => {
                    self.log.push(format!("begin {id:?}"));
                    let listener = self.listeners.get_mut(&id.0).expect("it was added");
                    listener.attached = true;
                    listener.ring.begin(self.store.snapshot());
                }
                Output::Complete(id) => {
                    self.log.push(format!("complete {id:?}"));
                    self.listeners.get_mut(&id.0).expect("its ring was begun").ring.complete();
                }
                Output::Detach(id) => {
                    self.log.push(format!("detach {id:?}"));
                    self.listeners.remove(&id.0).expect("it was added");
                }
                Output::Resync(id) => {
                    self.log.push(format!("resync {id:?}"));
                    self.listeners.get_mut(&id.0).expect("it is attached").ring.resync(self.store.snapshot());
                }
                Output::Unwanted(_) => {}
                Output::Notice(notice) => {
                    self.log.push(format!("{notice:?}"));
                    if let Notice::Failure(failure) = notice {
                        self.failures.push(failure);
                    }
                }
                Output::Wait(deadline) => {
                    if let Some(deadline) = deadline {
                        assert!(deadline.at > self.now, "a deadline is later than now: {deadline:?}");
                    }
                    self.deadline = deadline;
                    self.log.push(format!("wait {deadline:?}"));
                    break;
                }
                #[allow(unreachable_patterns)] // inside the crate
                _ => panic!("an output that this harness does not know"),
            }
        }
    }

    fn effect(&mut self, effect: Effect) {
        if self.lazy {
            assert!(self.kept.is_empty(), "one effect at a time");
            self.kept.push_back(effect);
        } else {
            self.carry_out(effect);
        }
    }

    fn carry_out(&mut self, effect: Effect) {
        match effect {
            Effect::Decode(mut job) => {
                job.probe(&self.store);
                let decoded = job.decode(&self.codec, &self.store.indexers(), &NoGuard);
                self.informer.handle(self.now, Input::Decoded(decoded));
            }
            Effect::Commit(commit) => {
                let mut done = self.store.commit(commit);
                for notification in done.notifications.drain(..) {
                    for listener in self.listeners.values_mut().filter(|listener| listener.attached) {
                        listener.ring.push(notification.clone());
                    }
                }
                self.informer.handle(self.now, Input::Committed(done.into_receipt()));
            }
        }
    }

    /// Performs one deferred decode or commit. Returns false if there was none.
    pub(super) fn work(&mut self) -> bool {
        let Some(effect) = self.kept.pop_front() else { return false };
        self.carry_out(effect);
        self.drain();
        true
    }

    pub(super) fn has_kept(&self) -> bool {
        !self.kept.is_empty()
    }

    /// Advances the clock by `millis` and ticks.
    pub(super) fn pass(&mut self, millis: u64) {
        self.now = self.now + Duration::from_millis(millis);
        self.input(Input::Tick);
    }

    /// Sleeps until the deadline. Asserts that it is `millis` away, is named `why`, and does not fire a nanosecond
    /// early.
    pub(super) fn sleep(&mut self, millis: u64, why: &str) {
        let deadline = self.deadline.expect("there is a deadline");
        let want = self.now + Duration::from_millis(millis);
        assert_eq!((deadline.at, deadline.why), (want, why), "from {:?}", self.now);
        let lines = self.log.len();
        self.now = Time::from_nanos(want.as_nanos() - 1);
        self.input(Input::Tick);
        assert_eq!(self.log[lines..], [format!("wait {:?}", Some(deadline))], "a tick too early changes nothing");
        self.now = want;
        self.input(Input::Tick);
    }

    /// Sleeps through a backoff of [step, 2·step) milliseconds.
    pub(super) fn back_off(&mut self, step: u64) {
        self.back_off_in(step, 2 * step);
    }

    /// Sleeps through a backoff of [low, high) milliseconds, and asserts that the last failure reported that delay.
    pub(super) fn back_off_in(&mut self, low: u64, high: u64) {
        assert_eq!(self.phase(), Phase::Backoff);
        let deadline = self.deadline.expect("there is a deadline");
        let wait = deadline.at.since(self.now);
        assert_eq!(deadline.why, "backoff");
        assert_eq!(self.failure().retry_in, Some(wait), "the failure says when the next request goes out");
        let low = Duration::from_millis(low);
        let high = Duration::from_millis(high);
        assert!((low..high).contains(&wait), "{wait:?} is not in [{low:?}, {high:?})");
        assert!(self.current.is_none(), "no request in a backoff");
        self.now = deadline.at;
        self.input(Input::Tick);
    }

    pub(super) fn failure(&self) -> &Failure {
        self.failures.last().expect("a failure was reported")
    }

    /// Code and reason of the failures since the last call.
    pub(super) fn reasons(&mut self) -> Vec<String> {
        let new = &self.failures[self.returned_failures..];
        self.returned_failures = self.failures.len();
        new.iter().map(|f| format!("{} {} {}", f.phase_name(), f.code, f.reason)).collect()
    }

    /// Consumes the pending requests and returns the last.
    pub(super) fn sent(&mut self) -> Request {
        let request = self.sent.pop_back().expect("a request was sent");
        self.sent.clear();
        request
    }

    /// Like `sent`, but returns the request's target.
    pub(super) fn request(&mut self) -> String {
        self.sent().target()
    }

    /// The version from which the watch that was just sent resumes.
    pub(super) fn watch_version(&mut self) -> String {
        let request = self.sent();
        assert_eq!(request.query_value("watch"), Some("true"), "{}", request.target());
        assert_eq!(request.query_value("sendInitialEvents"), None, "{}", request.target());
        request.query_value("resourceVersion").expect("a watch names its version").to_string()
    }

    /// The version that the streaming list which was just sent requests; `None` for a paged list.
    pub(super) fn stream_version(&mut self) -> Option<String> {
        let request = self.sent();
        request.query_value("sendInitialEvents")?;
        assert_eq!(request.query_value("resourceVersionMatch"), Some("NotOlderThan"));
        request.query_value("resourceVersion").map(ToString::to_string)
    }

    pub(super) fn has_sent(&self) -> bool {
        !self.sent.is_empty()
    }

    pub(super) fn id(&self) -> RequestId {
        self.current.expect("a request is in flight")
    }

    pub(super) fn connected(&mut self) {
        let id = self.id();
        self.input(Input::Connected { id });
    }

    pub(super) fn head(&mut self, status: u16) {
        self.head_with(&Head::new(status));
    }

    pub(super) fn head_with(&mut self, head: &Head) {
        let id = self.id();
        self.input(Input::Head { id, head });
    }

    pub(super) fn body(&mut self, text: &str) {
        let id = self.id();
        self.input(Input::Body { id, bytes: text.as_bytes() });
    }

    pub(super) fn end(&mut self, end: &End) {
        let id = self.current.take().expect("a request is in flight");
        self.paused = None;
        self.input(Input::End { id, end });
    }

    pub(super) fn close(&mut self) {
        self.end(&End::Closed);
    }

    pub(super) fn broken(&mut self) {
        self.end(&End::Broken("connection reset by peer".into()));
    }

    pub(super) fn refused(&mut self) {
        self.end(&End::Refused("connection refused".into()));
    }

    /// Sends a whole response to the request in flight, but stops if the informer cancels it.
    pub(super) fn send_response(&mut self, status: u16, body: &str) {
        let id = self.id();
        self.head(status);
        if self.current == Some(id) && !body.is_empty() {
            self.body(body);
        }
        if self.current == Some(id) {
            self.close();
        }
    }

    /// Responds with an error and a `Retry-After` header.
    pub(super) fn send_response_later(&mut self, status: u16, retry_after: &str) {
        let mut head = Head::new(status);
        head.set("retry-after", retry_after);
        self.head_with(&head);
        self.close();
    }

    pub(super) fn phase(&self) -> Phase {
        self.informer.phase()
    }

    /// Asserts that the informer has a request in flight, a deadline or deferred work, so it cannot hang.
    pub(super) fn assert_alive(&self) {
        let waits = self.current.is_some() || self.deadline.is_some() || self.has_kept();
        assert!(waits, "a machine that is {} would hang", self.phase());
        assert!(self.paused.is_none() || self.has_kept(), "paused, with nothing left to decode");
        match self.phase() {
            Phase::Streaming | Phase::Opening | Phase::Watching => assert!(self.current.is_some()),
            Phase::Backoff | Phase::Polling | Phase::Idle | Phase::Stopped => assert!(self.current.is_none()),
            // The list is in flight, or complete and awaiting its commit.
            Phase::Listing => {}
            #[allow(unreachable_patterns)] // inside the crate
            other => panic!("a phase that this harness does not know: {other}"),
        }
    }

    /// Asserts that the requests since `start`, excluding continued pages, are within the rate limit. In the worst case
    /// the server keeps resetting the backoff, so no delay grows. Each refresh adds an immediate list.
    pub(super) fn assert_paced(&self, start: Time, refreshes: u64) {
        let sends = self.log.iter().filter(|line| line.starts_with("send") && !line.contains("continue=")).count();
        let most = AT_ONCE * (self.now.since(start).as_millis() as u64 / 800 + 1 + refreshes);
        assert!(sends as u64 <= most, "{sends} requests in {:?}", self.now.since(start));
    }

    pub(super) fn add_handler(&mut self, id: u64, resync: Option<Duration>) {
        self.add_handler_with(id, resync, Overflow::default());
    }

    pub(super) fn add_handler_with(&mut self, id: u64, resync: Option<Duration>, overflow: Overflow) {
        let ring = Ring::new(overflow);
        let view = BTreeMap::new();
        self.listeners.insert(id, Listener { ring, attached: false, view, synced: false, delivered: Vec::new() });
        self.input(Input::AddHandler { id: HandlerId(id), resync });
    }

    pub(super) fn remove_handler(&mut self, id: u64) {
        self.input(Input::RemoveHandler { id: HandlerId(id) });
    }

    /// Delivers up to `most` notifications to a handler. Panics if they are not a valid sequence.
    pub(super) fn deliver(&mut self, id: u64, most: usize) {
        let listener = self.listeners.get_mut(&id).expect("it was added");
        for _ in 0..most {
            match listener.ring.pop() {
                None => return,
                Some(Delivery::Synced) => assert!(!core::mem::replace(&mut listener.synced, true), "synced twice"),
                Some(Delivery::Notification(notification)) => listener.see(&notification),
                #[allow(unreachable_patterns)] // inside the crate
                Some(_) => panic!("a delivery that this harness does not know"),
            }
        }
    }

    /// The notifications that a handler has received since the last call.
    pub(super) fn delivered(&mut self, id: u64) -> Vec<String> {
        self.deliver(id, usize::MAX);
        core::mem::take(&mut self.listeners.get_mut(&id).expect("it was added").delivered)
    }

    /// The store, as `key@version` in order.
    pub(super) fn stored(&self) -> Vec<String> {
        let mut all: Vec<_> = self.store.iter().map(|object| format!("{object:?}")).collect();
        all.sort();
        all
    }
}

impl Listener {
    fn see(&mut self, notification: &Notification<DynamicObject>) {
        let key = notification.key().to_string();
        let before = match notification {
            Notification::Added { object, .. } => self.view.insert(key, object.version().to_string()),
            Notification::Updated { new, .. } => self.view.insert(key, new.version().to_string()),
            Notification::Deleted { .. } => self.view.remove(&key),
            #[allow(unreachable_patterns)] // inside the crate
            other => panic!("a notification that this harness does not know: {other:?}"),
        };
        let old = notification.old().map(|old| old.version().to_string());
        assert_eq!(before, old, "{notification:?}: old is what the handler saw last");
        self.delivered.push(format!("{notification:?}"));
    }
}

/// The JSON of an object in the namespace `ns`.
pub(super) fn object(name: &str, version: &str) -> String {
    format!(r#"{{"metadata":{{"namespace":"ns","name":"{name}","uid":"u-{name}","resourceVersion":"{version}"}}}}"#)
}

pub(super) fn page(version: &str, token: &str, items: &[(&str, &str)]) -> String {
    let items: Vec<_> = items.iter().map(|(name, version)| object(name, version)).collect();
    let items = items.join(",");
    format!(
        r#"{{"kind":"PodList","apiVersion":"v1","metadata":{{"resourceVersion":"{version}","continue":"{token}"}},"items":[{items}]}}"#
    )
}

pub(super) fn list(version: &str, items: &[(&str, &str)]) -> String {
    page(version, "", items)
}

pub(super) fn event(kind: &str, name: &str, version: &str) -> String {
    format!("{{\"type\":\"{kind}\",\"object\":{}}}\n", object(name, version))
}

pub(super) fn bookmark(version: &str) -> String {
    format!("{{\"type\":\"BOOKMARK\",\"object\":{{\"metadata\":{{\"resourceVersion\":\"{version}\"}}}}}}\n")
}

pub(super) fn end_marker(version: &str) -> String {
    format!(
        "{{\"type\":\"BOOKMARK\",\"object\":{{\"metadata\":{{\"resourceVersion\":\"{version}\",\
         \"annotations\":{{\"k8s.io/initial-events-end\":\"true\"}}}}}}}}\n"
    )
}

pub(super) fn status(code: u16, reason: &str) -> String {
    format!(r#"{{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"{reason}","code":{code}}}"#)
}

pub(super) fn too_large() -> String {
    r#"{"kind":"Status","status":"Failure","reason":"Timeout","message":"Too large resource version: 9, current: 5",
        "details":{"causes":[{"reason":"ResourceVersionTooLarge","message":"Too large resource version"}]},"code":504}"#
        .into()
}

pub(super) fn error_event(code: u16, reason: &str) -> String {
    format!("{{\"type\":\"ERROR\",\"object\":{}}}\n", status(code, reason))
}
