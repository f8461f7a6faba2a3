//! [`Bench`]: an informer with its store and rings, driven by scripted responses.
//!
//! This is a minimal driver, so it measures only the core: it decodes inline, takes no locks, and advances time only to
//! skip a backoff. Anything outside the script, such as an unexpected failure, panics, so that a benchmark cannot
//! measure an error path by mistake.

use informer_core::__private::listener::Turn;
use informer_core::decode::{Codec, NoGuard};
use informer_core::informer::{HandlerId, Informer, InformerConfig, Input, Notice, Output};
use informer_core::listener::{Batches, Notification, Overflow, Ring};
use informer_core::reflector::{End, ListStrategy, Phase};
use informer_core::store::{IndexDef, Store};
use informer_core::time::Time;
use informer_core::wire::{Head, RequestId};
use informer_core::{Object, Resource};

/// Size of the body chunks passed to the informer, typical of a TLS connection to a fast server.
pub const CHUNK: usize = 64 << 10;

/// An informer with its store and rings.
pub struct Bench<T> {
    informer: Informer<T>,
    codec: Codec<T>,
    store: Store<T>,
    rings: Vec<Ring<T>>,
    batches: Batches<T>,
    /// The most recent request, which the next scripted response belongs to.
    request: Option<RequestId>,
    /// Notifications pushed by commits, summed over all rings.
    delivered: u64,
    is_attached: bool,
    now: Time,
    /// True while the script expires a watch, which is the only expected failure.
    expects_expiry: bool,
}

impl<T: Object> Bench<T> {
    /// Creates an informer for `T`'s resource, with paged lists and `handlers` handlers.
    pub fn new(handlers: u64, overflow: Overflow) -> Self {
        Bench::with(Codec::new(T::resource()), ListStrategy::Paged, handlers, overflow)
    }
}

impl<T> Bench<T> {
    /// Like [`new`](Self::new), with the given codec and list strategy.
    pub fn with(codec: Codec<T>, strategy: ListStrategy, handlers: u64, overflow: Overflow) -> Self {
        let resource: Resource = codec.resource().clone();
        let mut config = InformerConfig::new(resource);
        config.reflector.strategy = strategy;
        let mut bench = Bench {
            informer: Informer::new(config, 7),
            codec,
            store: Store::new(7),
            rings: (0..handlers).map(|_| Ring::new(overflow)).collect(),
            batches: Batches::new(),
            request: None,
            delivered: 0,
            is_attached: false,
            now: Time::ZERO,
            expects_expiry: false,
        };
        for id in 0..handlers {
            bench.input(Input::AddHandler { id: HandlerId(id), resync: None });
        }
        bench
    }

    /// Adds an index to the store.
    ///
    /// # Panics
    ///
    /// If the name is taken.
    pub fn index(&mut self, def: IndexDef<T>) {
        self.store.add_index(def).expect("index names must be unique");
    }

    /// Starts the informer and responds to its first list with `body`, which populates the store.
    pub fn sync(&mut self, body: &[u8]) {
        self.input(Input::Start);
        self.respond(&Head::new(200), body, Some(&End::Closed));
        assert!(self.informer.has_synced(), "the script's list is complete: {:?}", self.informer);
    }

    /// Starts the informer and responds to its streaming list with `body`, which must end with the initial-events-end
    /// bookmark. The stream stays open.
    pub fn sync_streaming(&mut self, body: &[u8]) {
        self.input(Input::Start);
        self.respond(&Head::new(200), body, None);
        assert!(self.informer.has_synced(), "the script's stream has its end marker: {:?}", self.informer);
    }

    /// Fails the watch with 410, skips the backoff, and responds to the next list with `body`.
    pub fn relist(&mut self, body: &[u8]) {
        let lists = self.informer.stats().lists;
        self.expects_expiry = true;
        if self.informer.phase() == Phase::Watching {
            self.event(br#"{"type":"ERROR","object":{"kind":"Status","reason":"Expired","code":410}}"#);
        } else {
            self.respond(&Head::new(410), b"", Some(&End::Closed));
        }
        self.expects_expiry = false;
        let deadline = self.informer.deadline().expect("an expired watch waits before it lists");
        self.now = deadline.at;
        self.input(Input::Tick);
        self.respond(&Head::new(200), body, Some(&End::Closed));
        assert_eq!(self.informer.stats().lists, lists + 1, "the script's list is in the store");
    }

    /// Responds with 200 to the watch that follows a list, and leaves its body open.
    pub fn open_watch(&mut self) {
        self.respond(&Head::new(200), b"", None);
        assert_eq!(self.informer.phase(), Phase::Watching);
    }

    /// Feeds `frames` to the open watch as one chunk.
    pub fn event(&mut self, frames: &[u8]) {
        let id = self.open_request();
        self.input(Input::Body { id, bytes: frames });
    }

    /// The store.
    pub fn store(&self) -> &Store<T> {
        &self.store
    }

    /// Returns the number of notifications pushed by commits, summed over all rings.
    pub fn delivered(&self) -> u64 {
        self.delivered
    }

    /// Drains every handler's ring as a runtime does, and returns the number of deliveries.
    pub fn drain(&mut self) -> usize {
        self.rings.iter_mut().map(walk).sum()
    }

    fn open_request(&self) -> RequestId {
        self.request.expect("no request is in flight")
    }

    fn respond(&mut self, head: &Head, body: &[u8], end: Option<&End>) {
        let id = self.open_request();
        self.input(Input::Head { id, head });
        for bytes in body.chunks(CHUNK) {
            self.input(Input::Body { id, bytes });
        }
        if let Some(end) = end {
            self.input(Input::End { id, end });
        }
    }

    /// Passes one input to the informer and performs all the resulting outputs.
    fn input(&mut self, input: Input<'_, T>) {
        self.informer.handle(self.now, input);
        loop {
            match self.informer.poll_output() {
                Output::Send(request) => self.request = Some(request.id),
                Output::Decode(mut job) => {
                    job.probe(&self.store);
                    // Reclaim the batches that every ring has consumed: drop their objects and reuse their buffers.
                    self.batches.reclaim(2 * job.len(), |notifications| notifications.for_each(drop));
                    let decoded = job.decode(&self.codec, &self.store.indexers(), &NoGuard);
                    self.informer.handle(self.now, Input::Decoded(decoded));
                }
                Output::Commit(commit) => {
                    let mut done = self.store.commit(commit);
                    self.deliver(&mut done.notifications);
                    self.informer.handle(self.now, Input::Committed(done.into_receipt()));
                }
                Output::Attach(id) => {
                    self.is_attached = true;
                    self.rings[id.0 as usize].replay(self.store.snapshot());
                }
                Output::Notice(Notice::Failure(failure)) if !self.expects_expiry => {
                    panic!("unexpected failure: {failure:?}")
                }
                Output::Wait(_) => break,
                // For example, phase changes and the cancellation of a watch before a relist.
                Output::Cancel(_) | Output::Notice(_) | Output::Unwanted(_) => {}
                Output::Pause(_)
                | Output::Resume(_)
                | Output::Begin(_)
                | Output::Complete(_)
                | Output::Detach(_)
                | Output::Resync(_) => {
                    panic!("unexpected output: this driver has no flow control, saved state, handler removal or resync")
                }
            }
        }
    }

    fn deliver(&mut self, notifications: &mut Vec<Notification<T>>) {
        if !self.is_attached {
            return;
        }
        let Some(batch) = self.batches.publish(notifications) else { return };
        self.delivered += (self.rings.len() * batch.len()) as u64;
        for ring in &mut self.rings {
            ring.push_batch(&batch);
        }
        while self.batches.surplus().is_some() {}
    }
}

/// Drains a ring and returns the number of deliveries.
pub fn walk<T>(ring: &mut Ring<T>) -> usize {
    let mut deliveries = 0;
    while let Some(turn) = ring.turn() {
        deliveries += 1;
        if let Turn::Cursor(mut walk) = turn {
            while walk.advance().is_some() {
                deliveries += 1;
            }
            ring.recall(walk.place());
        }
    }
    deliveries
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Pod, Widget, end_of_initial_events, frames, list_body};
    use informer_core::DynamicObject;

    #[test]
    fn streaming_list_populates_the_store_and_stays_open() {
        let codec = Codec::new(Widget::resource());
        let mut bench = Bench::<Widget>::with(codec, ListStrategy::Streaming, 2, Overflow::default());
        let mut body = frames::<Widget>("ADDED", 0..100, |_| 1);
        body.extend(end_of_initial_events::<Widget>());
        bench.sync_streaming(&body);
        assert_eq!((bench.store().len(), bench.drain()), (100, 2 * 101));
        bench.event(&frames::<Widget>("DELETED", 5..7, |_| crate::AFTER_LIST));
        assert_eq!((bench.store().len(), bench.drain()), (98, 4));
    }

    #[test]
    fn relist_delivers_only_changed_objects() {
        let mut bench = Bench::<Widget>::new(1, Overflow::default());
        bench.sync(&list_body::<Widget>(0..300, |_| 1));
        assert_eq!(bench.drain(), 301);
        bench.relist(&list_body::<Widget>(0..300, |_| 1));
        assert_eq!(bench.drain(), 0);
        bench.relist(&list_body::<Widget>(0..300, |n| if n % 100 == 0 { 2 } else { 1 }));
        assert_eq!((bench.drain(), bench.delivered()), (3, 3));
    }

    #[test]
    fn transform_output_is_stored() {
        let codec = Codec::<DynamicObject>::new(Pod::resource()).map(|pod| Ok(pod.json().len()));
        let mut bench = Bench::with(codec, ListStrategy::Paged, 0, Overflow::default());
        bench.index(IndexDef::namespace());
        bench.sync(&list_body::<Pod>(0..10, |_| 1));
        assert!(bench.store().iter().all(|length| **length > 6_000));
        assert!(bench.store().has_index("namespace"));
    }
}
