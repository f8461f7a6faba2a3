//! [`Prebuilt`]: a manually populated informer. The peers' event jobs also use prebuilt objects, so no side decodes.
//! `peers/run wire` measures decoding.
//!
//! client-go reads its events from a channel that is never empty, and kube-runtime from a stream that is always ready.
//! Our equivalent is a batch of [`AT_ONCE`] changes per call, which is what a driver reads at once from a busy socket.

use crate::handlers;
use crate::tiny::{TinyObject, object};
use informer_blocking::runtime::factory::FactoryCore;
use informer_blocking::{
    Change, Config, FactoryOptions, FedSpec, Feeder, InformerHandle, Notification, Obj, Overflow, Registration, Version,
};
use informer_peers::cache::Tiny;

/// The number of changes per call.
pub const AT_ONCE: usize = 1_024;

/// An informer and its feeder.
pub struct Prebuilt {
    informer: InformerHandle<TinyObject>,
    feeder: Feeder<TinyObject>,
    live: usize,
    // Dropping the factory would stop the informer.
    _factory: FactoryCore,
}

impl Prebuilt {
    /// Creates an informer for `live` objects. [`list`](Self::list) adds them.
    pub fn new(live: usize) -> Self {
        let config = Config::from_url("http://127.0.0.1:1").expect("a URL");
        let factory = FactoryCore::new(config, FactoryOptions::default());
        let (informer, feeder) = factory.fed(FedSpec::new()).expect("the first of its factory");
        Prebuilt { informer, feeder, live, _factory: factory }
    }

    /// The informer, for indexes and reads.
    pub fn informer(&self) -> &InformerHandle<TinyObject> {
        &self.informer
    }

    /// Adds a handler on a thread of its own.
    pub fn handle(
        &self,
        overflow: Overflow,
        function: impl FnMut(&Notification<TinyObject>) + Send + 'static,
    ) -> Registration {
        handlers::handle(&self.informer, overflow, function)
    }

    /// Adds a handler on a thread of its own that counts updates, and calls `done` with the `events`th.
    pub fn count_updates(
        &self,
        overflow: Overflow,
        events: usize,
        done: impl FnMut() + Send + 'static,
    ) -> Registration {
        self.handle(overflow, handlers::counting(events, done))
    }

    /// Feeds version 1 of every object as a list.
    pub fn list(&self) {
        let all = (0..self.live).map(|n| object(n, 1));
        self.feeder.list(all, Version::new("1")).expect("nobody is full");
        assert_eq!(self.informer.lister().len(), self.live);
    }

    /// Feeds changes.
    pub fn apply(&self, changes: impl Iterator<Item = Obj<TinyObject>>) {
        self.feeder.apply_all(changes.map(Change::Applied)).expect("nobody is full");
    }

    /// Feeds changes one per call, as the peers receive them.
    pub fn apply_singly(&self, changes: impl Iterator<Item = Obj<TinyObject>>) {
        changes.for_each(|object| self.feeder.apply(Change::Applied(object)).expect("no handler is full"));
    }

    /// The object that change number `change` applies to. The sequence is scattered and wraps around.
    pub fn of(&self, change: usize) -> usize {
        change % self.live * Tiny::STRIDE % self.live
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::channel;
    use std::time::Duration;

    #[test]
    fn what_is_fed_is_in_the_cache_and_told_to_handlers() {
        let fed = Prebuilt::new(100);
        let (delivered, all_delivered) = channel();
        fed.count_updates(Overflow::Unbounded, 250, move || delivered.send(()).unwrap());
        fed.list();
        fed.apply((0..250).map(|change| object(fed.of(change), 2 + change as u64)));
        all_delivered.recv_timeout(Duration::from_secs(60)).unwrap();
        let last = fed.informer.lister().get(&crate::tiny::key(fed.of(249))).unwrap();
        assert_eq!(last.version().as_str(), "251");
    }
}
