//! Checks at the allocator that, once the buffers have grown, nothing is allocated between a decoded event and its
//! handler. The object that decoding allocates is not counted.

use allocation_counter::measure;
use informer_core::__private::informer::Fed;
use informer_core::__private::listener::Turn;
use informer_core::decode::{Codec, DecodeJob, NoGuard};
use informer_core::informer::Change;
use informer_core::informer::{Informer, InformerConfig, Input, Output};
use informer_core::listener::{Batches, Overflow, Ring};
use informer_core::reflector::{End, ListStrategy};
use informer_core::store::{IndexDef, Store};
use informer_core::time::{Duration, Time};
use informer_core::wire::{Head, RequestId};
use informer_core::{DynamicObject, Key, Obj, Resource, Uid, Version};

/// Enough to span several chunks of the store.
const OBJECTS: usize = 500;

const EVENTS: usize = 10_000;

/// The number of events per body read, both below and above the size of a commit.
const READS: [usize; 5] = [1, 7, 64, 200, 1];

struct World {
    informer: Informer<usize>,
    store: Store<usize>,
    ring: Ring<usize>,
    batches: Batches<usize>,
    codec: Codec<usize>,
    now: Time,
    requests: u64,
    version: usize,
    /// Allocations of the last read, up to its first `Decode`.
    reading: u64,
    /// Allocations from `Input::Decoded` until the handler has consumed the notification.
    allocations: u64,
    delivered: usize,
}

impl World {
    /// Synced, with an open watch.
    fn new(indexes: usize) -> World {
        let pods = Resource::namespaced("", "v1", "pods", "Pod");
        let mut config = InformerConfig::new(pods.clone());
        config.reflector.strategy = ListStrategy::Paged;
        let mut store = Store::new(7);
        // This value changes often as objects are updated.
        let half = IndexDef::new("half", |object: &Obj<usize>| object.version().as_str().bytes().last() > Some(b'4'));
        [IndexDef::namespace(), half].into_iter().take(indexes).for_each(|index| store.add_index(index).unwrap());
        let mut world = World {
            informer: Informer::new(config, 7),
            store,
            ring: Ring::new(Overflow::default()),
            batches: Batches::new(),
            // Only a number is cached, so the decoder retains no allocation.
            codec: Codec::<DynamicObject>::new(pods).map(|object| Ok(object.json().len())),
            now: Time::ZERO,
            requests: 0,
            version: OBJECTS,
            reading: 0,
            allocations: 0,
            delivered: 0,
        };
        world.input(Input::Start);
        world.list(&list());
        world.ring.replay(world.store.snapshot());
        world.walk();
        world.watch();
        assert!(world.informer.has_synced() && world.store.len() == OBJECTS);
        world
    }

    /// Responds to the list request.
    fn list(&mut self, body: &str) {
        let id = RequestId(self.requests);
        self.input(Input::Head { id, head: &Head::new(200) });
        self.input(Input::Body { id, bytes: body.as_bytes() });
        self.input(Input::End { id, end: &End::Closed });
    }

    /// Accepts the watch request.
    fn watch(&mut self) {
        self.input(Input::Head { id: RequestId(self.requests), head: &Head::new(200) });
    }

    /// Delivers one read with this many changes, followed by a bookmark.
    fn read(&mut self, changes: usize) {
        let mut body = String::new();
        for _ in 0..changes {
            self.version += 1;
            // Of every five events, one deletes an object and the next adds it again.
            let (kind, n) = match self.version % 5 {
                0 => ("DELETED", self.version),
                1 => ("ADDED", self.version - 1),
                _ => ("MODIFIED", self.version),
            };
            let object = object(n * 7 % OBJECTS, self.version);
            body.push_str(&format!("{{\"type\":\"{kind}\",\"object\":{object}}}\n"));
        }
        let bookmark = format!(r#"{{"metadata":{{"resourceVersion":"{}"}}}}"#, self.version);
        body.push_str(&format!("{{\"type\":\"BOOKMARK\",\"object\":{bookmark}}}\n"));
        self.input(Input::Body { id: RequestId(self.requests), bytes: body.as_bytes() });
    }

    fn input(&mut self, input: Input<'_, usize>) {
        let mut job = None;
        self.reading = measure(|| {
            self.informer.handle(self.now, input);
            job = self.drain();
        })
        .count_total;
        while let Some(mut next) = job.take() {
            next.probe(&self.store);
            // As in a runtime, reclaim the delivered batches for reuse.
            let counted = measure(|| self.batches.reclaim(2 * next.len(), |delivered| delivered.for_each(drop)));
            self.allocations += counted.count_total;
            let decoded = next.decode(&self.codec, &self.store.indexers(), &NoGuard);
            let counted = measure(|| {
                self.informer.handle(self.now, Input::Decoded(decoded));
                job = self.drain();
            });
            self.allocations += counted.count_total;
        }
    }

    /// Feeds input as a runtime does. Returns the number of allocations outside index functions.
    fn feed(&mut self, made: impl FnOnce(&mut Informer<usize>) -> Fed<usize>) -> u64 {
        let mut fed = None;
        let before = measure(|| {
            self.batches.reclaim(2, |delivered| delivered.for_each(drop));
            fed.insert(made(&mut self.informer)).probe(&self.store);
        });
        let mut fed = fed.expect("it was made");
        fed.index(&self.store.indexers(), &NoGuard);
        let after = measure(|| {
            self.informer.handle(self.now, Input::Fed(fed));
            assert!(self.drain().is_none(), "there is nothing to decode");
        });
        before.count_total + after.count_total
    }

    /// Drains the ring as a handler does.
    fn walk(&mut self) {
        while let Some(turn) = self.ring.turn() {
            let Turn::Cursor(mut walk) = turn else { continue };
            self.delivered += 1;
            while walk.advance().is_some() {
                self.delivered += 1;
            }
            self.ring.recall(walk.place());
        }
    }

    /// Handles all outputs up to the next decode job.
    #[allow(clippy::wildcard_enum_match_arm)] // the other outputs need no action here
    fn drain(&mut self) -> Option<DecodeJob> {
        loop {
            match self.informer.poll_output() {
                Output::Send(_) => self.requests += 1,
                Output::Decode(job) => return Some(job),
                Output::Commit(commit) => {
                    let mut done = self.store.commit(commit);
                    let batch = self.batches.publish(&mut done.notifications);
                    batch.iter().for_each(|batch| self.ring.push_batch(batch));
                    drop(batch);
                    self.informer.handle(self.now, Input::Committed(done.into_receipt()));
                    self.walk();
                }
                Output::Wait(_) => return None,
                _ => {}
            }
        }
    }
}

/// Counts allocations in a manually populated informer, from the built objects until its handler has consumed them.
#[test]
fn a_change_that_is_fed_reaches_its_handler_without_an_allocation() {
    for indexes in 0..=2 {
        let mut world = World::new(indexes);
        let mut config = InformerConfig::new(Resource::namespaced("", "v1", "pods", "Pod"));
        config.fed = true;
        world.informer = Informer::new(config, 7);
        world.ring = Ring::new(Overflow::default());
        let made = |n: usize, version: usize| {
            let key = Key::new(&format!("team-{}", n % 10), &format!("object-{n}"));
            Obj::new(key, Uid::new("u"), Version::new(&version.to_string()), version)
        };
        let mut store = Store::new(7);
        [IndexDef::namespace(), IndexDef::new("parity", |n: &Obj<usize>| (**n).is_multiple_of(2))]
            .into_iter()
            .take(indexes)
            .for_each(|index| store.add_index(index).unwrap());
        world.store = store;
        world.feed(|_| Fed::list((0..OBJECTS).map(|n| made(n, n + 1)), Version::new(&OBJECTS.to_string())));
        world.ring.replay(world.store.snapshot());
        world.walk();
        world.version = OBJECTS;
        let part = |world: &mut World, many: usize| {
            let changes: Vec<_> = (0..many)
                .map(|_| {
                    world.version += 1;
                    Change::Applied(made(world.version * 7 % OBJECTS, world.version))
                })
                .collect();
            world.feed(|informer| informer.changes(changes))
        };
        let parts = [64, 1, 7, 64, 33];
        for _ in 0..2 {
            parts.iter().for_each(|many| _ = part(&mut world, *many));
        }
        world.delivered = 0;
        for many in parts.iter().cycle() {
            if world.delivered >= EVENTS {
                break;
            }
            assert_eq!(part(&mut world, *many), 0, "of {many} changes with {indexes} indexes");
        }
        assert_eq!(world.store.version().as_str(), world.version.to_string(), "every change came through");
    }
}

/// Every object at its first version.
fn list() -> String {
    let items: Vec<String> = (0..OBJECTS).map(|n| object(n, n + 1)).collect();
    let items = items.join(",");
    format!(r#"{{"kind":"PodList","metadata":{{"resourceVersion":"{OBJECTS}"}},"items":[{items}]}}"#)
}

fn object(n: usize, version: usize) -> String {
    format!(
        r#"{{"metadata":{{"namespace":"team-{}","name":"object-{n}","uid":"0b6c1e4d-9a2f-4c53-8f0e-{n:012}","resourceVersion":"{version}"}}}}"#,
        n % 10
    )
}

#[test]
fn an_event_is_read_without_an_allocation_of_its_own() {
    let mut world = World::new(0);
    READS.iter().for_each(|changes| world.read(*changes));
    // Each read allocates one buffer for its bytes, and one for its entries that grows by doubling.
    for changes in [64, 200] {
        world.read(changes);
        assert!(world.reading <= 24, "{} allocations for {changes} events", world.reading);
    }
}

#[test]
fn a_change_reaches_its_handler_without_an_allocation() {
    for indexes in 0..=2 {
        let mut world = World::new(indexes);
        // Warm up twice, so that the last recycled buffer also grows to the largest read.
        for _ in 0..2 {
            READS.iter().for_each(|changes| world.read(*changes));
        }
        world.allocations = 0;
        world.delivered = 0;
        for changes in READS.iter().cycle() {
            if world.delivered >= EVENTS {
                break;
            }
            world.read(*changes);
        }
        assert_eq!(world.store.version().as_str(), world.version.to_string(), "every change came through");
        assert_eq!(world.allocations, 0, "for {} changes with {indexes} indexes", world.delivered);
    }
}

/// An unchanged object is not decoded, stored or reported.
#[test]
fn an_unchanged_object_is_listed_again_without_an_allocation_of_its_own() {
    for indexes in 0..=2 {
        let mut world = World::new(indexes);
        let expired = r#"{"type":"ERROR","object":{"kind":"Status","status":"Failure","reason":"Expired","code":410}}"#;
        let list = list();
        let requests = world.requests;
        let delivered = world.delivered;
        world.input(Input::Body { id: RequestId(requests), bytes: format!("{expired}\n").as_bytes() });
        world.now = world.now + Duration::from_secs(60);
        world.input(Input::Tick);
        assert_eq!(world.requests, requests + 1, "an expired watch causes a relist");
        let allocations = measure(|| world.list(&list)).count_total;
        assert_eq!((world.informer.stats().lists, world.store.len(), world.delivered), (2, OBJECTS, delivered));
        assert!(allocations < OBJECTS as u64 / 5, "{allocations} allocations for {OBJECTS} objects, {indexes} indexes");
    }
}
