//! Simulates an event handler's thread, whose calls take virtual time.
//!
//! ```text
//! added ──attach──► [ pop a notification ─► call runs for `stallMs` ─► pop … ] ──leave──► the running call ends: removed
//! ```

use crate::outcome::{Event, What};
use crate::scenario::HandlerSpec;
use crate::translate;
use informer_core::DynamicObject;
use informer_core::listener::{Delivery, Notification, Ring};
use informer_core::store::Snapshot;
use informer_core::time::{Duration, Time};

/// A simulated handler, its buffer, and the events that it has received.
pub(super) struct Handler<'a> {
    spec: &'a HandlerSpec,
    ring: Ring<DynamicObject>,
    stage: Stage,
    /// When the running call ends.
    busy_until: Option<Time>,
    events: Vec<Event>,
}

/// The lifecycle of a handler.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Not attached yet, or stopped. Receives no events.
    Idle,
    Attached,
    /// The handler's removal waits for the running call.
    Leaving,
    Removed,
}

impl<'a> Handler<'a> {
    pub(super) fn new(spec: &'a HandlerSpec) -> Self {
        let ring = Ring::new(translate::overflow(spec.overflow));
        Handler { spec, ring, stage: Stage::Idle, busy_until: None, events: Vec::new() }
    }

    pub(super) fn spec(&self) -> &'a HandlerSpec {
        self.spec
    }

    pub(super) fn into_events(self) -> Vec<Event> {
        self.events
    }

    pub(super) fn attach(&mut self, store: Snapshot<DynamicObject>) {
        self.stage = Stage::Attached;
        self.ring.replay(store);
    }

    pub(super) fn resync(&mut self, store: Snapshot<DynamicObject>) {
        if self.stage == Stage::Attached {
            self.ring.resync(store);
        }
    }

    pub(super) fn push(&mut self, notification: &Notification<DynamicObject>) {
        if self.stage == Stage::Attached {
            self.ring.push(notification.clone());
        }
    }

    /// Returns true if the handler overflowed under the `disconnect` policy and its removal has not begun.
    pub(super) fn overflowed(&self) -> bool {
        self.stage == Stage::Attached && self.ring.is_disconnected()
    }

    /// Discards buffered notifications. The removal completes when no call is running.
    pub(super) fn leave(&mut self) {
        if self.stage != Stage::Removed {
            self.drop_buffer();
            self.stage = Stage::Leaving;
        }
    }

    /// Discards buffered notifications because the informer has stopped. A running call still finishes.
    pub(super) fn stop(&mut self) {
        if self.stage == Stage::Attached {
            self.drop_buffer();
            self.stage = Stage::Idle;
        }
    }

    fn drop_buffer(&mut self) {
        self.ring = Ring::new(translate::overflow(self.spec.overflow));
    }

    /// Returns when `run` must be called again.
    pub(super) fn wakes_at(&self) -> Option<Time> {
        self.busy_until
    }

    /// Runs calls until one stalls or the buffer is empty.
    pub(super) fn run(&mut self, now: Time) {
        if self.busy_until.is_some_and(|until| until > now) {
            return;
        }
        self.busy_until = None;
        let at_ms = now.as_millis();
        if self.stage == Stage::Leaving {
            self.stage = Stage::Removed;
            self.events.push(Event { at_ms, what: What::Removed });
        }
        while let Some(delivery) = self.ring.pop() {
            match delivery {
                Delivery::Notification(notification) => {
                    self.events.push(translate::event(at_ms, &notification));
                    if self.spec.stall_ms > 0 {
                        self.busy_until = Some(now + Duration::from_millis(self.spec.stall_ms));
                        return;
                    }
                }
                Delivery::Synced => self.events.push(Event { at_ms, what: What::Synced }),
                other => panic!("unsupported delivery {other:?}: add it to outcome::What"),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;
    use informer_core::store::Store;
    use informer_core::{Key, Obj, Object, Resource, Uid, Version};

    fn spec(handler: &str) -> HandlerSpec {
        let scenario = fixtures::scenario(&format!(r#""runForMs": 1000, "server": [], "handlers": [{handler}]"#));
        scenario.unwrap().handlers.remove(0)
    }

    fn store(names: &[&str]) -> Store<DynamicObject> {
        let mut store = Store::new(1);
        for name in names {
            let value = DynamicObject::decode(b"{}", &Resource::namespaced("", "v1", "pods", "Pod")).unwrap();
            store.upsert(Obj::new(Key::new("ns", name), Uid::new("u"), Version::new("1"), value));
        }
        store
    }

    fn describe(handler: Handler<'_>) -> Vec<String> {
        handler.into_events().iter().map(ToString::to_string).collect()
    }

    fn at(ms: u64) -> Time {
        Time::from_millis(ms)
    }

    #[test]
    fn synced_comes_when_the_last_initial_call_has_returned() {
        let spec = spec(r#"{"name": "h", "stallMs": 10}"#);
        let mut handler = Handler::new(&spec);
        handler.attach(store(&["a", "b"]).snapshot());
        for ms in [0, 5, 10, 15, 20] {
            handler.run(at(ms));
        }
        assert_eq!(describe(handler), ["add ns/a 1@0ms", "add ns/b 1@10ms", "synced@20ms"]);
    }

    #[test]
    fn a_removal_waits_for_the_running_call_and_nothing_follows_it() {
        let spec = spec(r#"{"name": "h", "stallMs": 10}"#);
        let mut handler = Handler::new(&spec);
        handler.attach(store(&["a", "b"]).snapshot());
        handler.run(at(0));
        handler.leave();
        handler.run(at(4));
        assert_eq!(handler.wakes_at(), Some(at(10)));
        handler.run(at(10));
        handler.resync(store(&["a"]).snapshot());
        handler.leave();
        handler.run(at(11));
        assert_eq!(describe(handler), ["add ns/a 1@0ms", "removed@10ms"]);
    }

    #[test]
    fn stop_discards_buffered_notifications() {
        let spec = spec(r#"{"name": "h", "stallMs": 10}"#);
        let mut handler = Handler::new(&spec);
        handler.attach(store(&["a", "b"]).snapshot());
        handler.run(at(0));
        handler.stop();
        handler.run(at(10));
        assert_eq!(describe(handler), ["add ns/a 1@0ms"]);
    }
}
