//! Drives one informer manually through [`Drive`], without sockets, to test how handlers, indexes and stops interleave
//! with the driver.

use informer_core::informer::Notice;
use informer_core::listener::{Cause, Notification, Overflow};
use informer_core::lister::TokenError;
use informer_core::object::DecodeError;
use informer_core::reflector::{End, ListStrategy, Phase};
use informer_core::selector::LabelSelector;
use informer_core::time::{Deadline, Duration, Time};
use informer_core::wire::{Head, Request, RequestId};
use informer_core::{DynamicObject, Key, Obj, Object, Resource};
use informer_runtime::base::observe::Observed;
use informer_runtime::base::sync::{Arc, Mutex, OnceLock, Weak};
use informer_runtime::informers::cache::pages::{Page, Pages};
use informer_runtime::informers::factory::{FactoryCore, FactoryOptions};
use informer_runtime::informers::handler::{
    BorrowedDelivery, Deliveries, HandlerLoop, HandlerOptions, Next, Registration, Step,
};
use informer_runtime::informers::informer::driver::{Drive, IoAction, IoEvent, WALL_CLOCK_EVERY};
use informer_runtime::informers::informer::{ForAdapters, InformerHandle, InformerSpec};
use informer_runtime::{Config, Error};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Instant;

mod clocks;
mod controller;
mod copies;
mod drops;
mod feed;
mod forms;
mod frozen;
mod handler_warnings;
mod handlers;
mod indexes;
mod inside;
mod lifecycle;
mod mutation;
mod namespaces;
mod own_writes;
mod pages;
mod preloaded;
mod reads;
mod recreated;
mod rings;
mod saved_compact;
mod settings;
mod sharing;
mod stop_one;
mod stored_formats;
#[cfg(feature = "async")]
mod streams;
mod synced;
mod transforms;
mod types;
mod unknown;

/// The message of the panic that `call` must cause.
#[track_caller]
fn panic_of<R>(call: impl FnOnce() -> R) -> String {
    let Err(panic) = std::panic::catch_unwind(std::panic::AssertUnwindSafe(call)) else { panic!("it has returned") };
    *panic.downcast().unwrap()
}

fn pods() -> Resource {
    Resource::namespaced("", "v1", "pods", "Pod")
}

fn spec() -> InformerSpec<DynamicObject> {
    InformerSpec::of(pods()).strategy(ListStrategy::Paged)
}

fn factory() -> FactoryCore {
    factory_with(FactoryOptions::default())
}

fn factory_with(mut options: FactoryOptions) -> FactoryCore {
    // These tests control the time, so the wall clock is frozen too, unless a test supplies its own.
    options.wall_clock.get_or_insert_with(|| Arc::new(|| Duration::from_secs(1_790_000_000)));
    FactoryCore::new(Config::from_url("http://127.0.0.1:1").unwrap(), options)
}

/// Drives a factory's only informer, and records its last request.
struct TestDriver {
    drive: Box<dyn Drive>,
    last: Option<RequestId>,
    paused: Option<RequestId>,
    now: Time,
}

impl TestDriver {
    fn take(factory: &FactoryCore) -> Self {
        let mut drives = factory.take_unstarted();
        assert_eq!(drives.len(), 1);
        TestDriver { drive: drives.remove(0), last: None, paused: None, now: Time::ZERO }
    }

    fn process(&mut self, event: IoEvent<'_>) -> (Vec<Request>, Option<Deadline>) {
        self.process_at(self.now, event)
    }

    /// Handles an event and polls until the driver is idle. Returns the requests that it sent, and its next deadline.
    fn process_at(&mut self, now: Time, event: IoEvent<'_>) -> (Vec<Request>, Option<Deadline>) {
        self.drive.handle(now, event);
        let mut sent = Vec::new();
        loop {
            match self.drive.poll(now) {
                IoAction::Send(request) => {
                    self.last = Some(request.id);
                    sent.push(request);
                }
                IoAction::Wait(deadline) => {
                    self.drive.rest();
                    return (sent, deadline);
                }
                IoAction::Pause(id) => assert!(self.paused.replace(id).is_none(), "paused once"),
                IoAction::Resume(id) => assert_eq!(self.paused.take(), Some(id), "only what was paused is resumed"),
                IoAction::Cancel(id) => self.paused = self.paused.filter(|paused| *paused != id),
            }
        }
    }

    /// Starts the informer, responds to its list, and opens the watch.
    fn list(&mut self, names: &[&str]) {
        self.process(IoEvent::Start);
        let items: Vec<_> = names.iter().map(|name| object(name, "5", "")).collect();
        self.respond_to_list("5", &items);
    }

    /// Responds to a list, and opens the watch that follows.
    fn respond_to_list(&mut self, version: &str, items: &[String]) {
        self.respond_to_list_of("Pod", version, items);
    }

    fn respond_to_list_of(&mut self, kind: &str, version: &str, items: &[String]) {
        let id = self.last.expect("a list was sent");
        let list = format!(
            r#"{{"kind":"{kind}List","apiVersion":"v1","metadata":{{"resourceVersion":"{version}"}},"items":[{}]}}"#,
            items.join(",")
        );
        self.process(IoEvent::Head(id, &Head::new(200)));
        self.process(IoEvent::Body(id, list.as_bytes()));
        let (_, mut deadline) = self.process(IoEvent::End(id, &End::Closed));
        // The mutation detector hashes a long list in slices before it is committed.
        while self.last == Some(id)
            && let Some(Deadline { at, why: "mutation check" }) = deadline
        {
            self.now = at;
            deadline = self.process(IoEvent::Tick).1;
        }
        let watch = self.last.expect("a watch was sent");
        assert_ne!(watch, id);
        self.process(IoEvent::Head(watch, &Head::new(200)));
    }

    fn watch(&mut self, kind: &str, name: &str, version: u32, label: &str) {
        self.watch_all(&[(kind, name, version, label)]);
    }

    /// Sends several watch events in one chunk.
    fn watch_all(&mut self, events: &[(&str, &str, u32, &str)]) {
        let event = |(kind, name, version, label): &(&str, &str, u32, &str)| {
            let object = object(name, &version.to_string(), label);
            format!("{{\"type\":\"{kind}\",\"object\":{object}}}\n")
        };
        let events: String = events.iter().map(event).collect();
        let id = self.last.expect("a watch is open");
        self.process(IoEvent::Body(id, events.as_bytes()));
    }

    /// Sends updates of `a` in one chunk.
    fn update(&mut self, versions: std::ops::RangeInclusive<u32>) {
        let events: Vec<_> = versions.map(|version| ("MODIFIED", "a", version, "")).collect();
        self.watch_all(&events);
    }
}

fn object(name: &str, version: &str, label: &str) -> String {
    format!(
        r#"{{"kind":"Pod","apiVersion":"v1","metadata":{{"name":"{name}","namespace":"web","uid":"u-{name}","resourceVersion":"{version}","labels":{{"l":"{label}"}}}}}}"#
    )
}

/// An object with a given uid.
fn incarnation(name: &str, uid: &str, version: &str) -> String {
    object(name, version, "").replace(&format!("u-{name}"), uid)
}

/// Takes a handler's pending deliveries, as strings.
fn drain_events<T: Send + Sync + 'static>(deliveries: &mut Deliveries<T>) -> Vec<String> {
    let mut events = Vec::new();
    loop {
        match deliveries.try_next() {
            Next::Delivery(BorrowedDelivery::Notification(notification)) => events.push(format!("{notification}")),
            Next::Delivery(_) => events.push("synced".to_string()),
            Next::Empty(_) | Next::Closed => return events,
        }
    }
}

fn versions(informer: &InformerHandle<DynamicObject>) -> Vec<String> {
    let objects = informer.lister().list();
    let mut lines: Vec<_> = objects.iter().map(|object| format!("{}@{}", object.key(), object.version())).collect();
    lines.sort();
    lines
}

fn key(name: &str) -> Key {
    Key::new("web", name)
}

/// The notifications that handlers have received.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<String>>>);

impl Log {
    /// Adds a handler that appends to this log.
    fn add(
        &self,
        informer: &InformerHandle<DynamicObject>,
        overflow: Overflow,
    ) -> (Registration, Box<dyn HandlerLoop>) {
        let log = self.clone();
        let mut options = HandlerOptions::default();
        options.overflow = overflow;
        informer.handler(options, move |event: &Notification<_>| log.0.lock().push(event.to_string()))
    }

    /// Takes the lines added since the last call.
    fn take(&self) -> Vec<String> {
        std::mem::take(&mut *self.0.lock())
    }
}

/// Delivers everything that is pending.
fn run(handler: &mut Box<dyn HandlerLoop>) {
    while handler.step() == Step::Delivered {}
}
