//! Compares the store with a sorted map under random events, lists, indexes and clones. Objects, notifications and
//! versions must agree, indexes must equal a recomputation, and snapshots must not change.

use informer_core::fifo::InOrderQueue;
use informer_core::store::{IndexDef, Snapshot, Store};
use informer_core::wire::ItemKind;
use informer_core::{Key, Obj, Uid, Version};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

/// An object whose value is its version.
type Number = Obj<u32>;

/// uid and version of each object, by key.
type Model = BTreeMap<u8, (u8, u32)>;

#[derive(Clone, Debug)]
enum Step {
    /// Key, uid and kind of each.
    Events(Vec<(u8, u8, usize)>),
    /// The listed keys, each with a new uid or `None` if unchanged. The flag says whether the initial objects are
    /// listed too.
    List(BTreeMap<u8, Option<u8>>, bool),
    Snapshot,
    AddIndex,
    RemoveIndex,
    /// Continues with a clone, as a large relist does.
    Clone,
}

fn step() -> impl Strategy<Value = Step> {
    let uid = || 0u8..2;
    prop_oneof![
        4 => prop::collection::vec((0u8..10, uid(), 0..KINDS.len()), 1..8).prop_map(Step::Events),
        1 => prop::collection::vec((0u8..255, uid(), 0..KINDS.len()), 1..8).prop_map(Step::Events),
        3 => (prop::collection::btree_map(0u8..10, prop::option::of(uid()), 0..10), prop::bool::weighted(0.8))
            .prop_map(|(list, keeps)| Step::List(list, keeps)),
        2 => Just(Step::Snapshot),
        1 => Just(Step::AddIndex),
        1 => Just(Step::RemoveIndex),
        1 => Just(Step::Clone),
    ]
}

const KINDS: [ItemKind; 4] = [ItemKind::Added, ItemKind::Modified, ItemKind::Modified, ItemKind::Deleted];

fn name(key: u8) -> String {
    let namespace = ["", "a", "b"][usize::from(key % 3)];
    if namespace.is_empty() { format!("o{key}") } else { format!("{namespace}/o{key}") }
}

fn object(key: u8, uid: u8, version: u32) -> Number {
    let key: Key = name(key).parse().unwrap();
    Obj::new(key, Uid::new(&format!("u{uid}")), Version::new(&version.to_string()), version)
}

/// Inserts an object into the model, and returns the expected notifications.
fn put(model: &mut Model, key: u8, uid: u8, version: u32, cause: &str) -> Vec<String> {
    let at = name(key);
    match model.insert(key, (uid, version)) {
        None => vec![format!("added {at}@{version} by {cause}")],
        Some((before, old)) if before == uid => vec![format!("updated {at}@{version} (was {old}) by {cause}")],
        Some((_, old)) => vec![
            format!("deleted {at}@{old} (final state unknown) by {cause}"),
            format!("added {at}@{version} by {cause}"),
        ],
    }
}

/// Describes each object by its key, version, uid and value, sorted.
fn content<'a>(all: impl Iterator<Item = &'a Number>) -> Vec<String> {
    let mut all: Vec<_> = all.map(|object| format!("{object:?} {} {}", object.uid(), **object)).collect();
    all.sort();
    all
}

fn wanted(model: &Model) -> Vec<String> {
    let mut all: Vec<_> =
        model.iter().map(|(key, (uid, version))| format!("{}@{version} u{uid} {version}", name(*key))).collect();
    all.sort();
    all
}

fn by_last_digit() -> IndexDef<u32> {
    IndexDef::new("last digit", |number: &Number| **number % 10)
}

fn assert_index_is_a_recomputation(store: &Store<u32>, model: &Model) {
    let mut content = BTreeMap::<String, BTreeSet<String>>::new();
    for (key, (_, version)) in model {
        content.entry((version % 10).to_string()).or_default().insert(name(*key));
    }
    let held: BTreeMap<String, BTreeSet<String>> = store
        .index_values("last digit")
        .unwrap()
        .map(|(value, _)| value.to_string())
        .map(|value| {
            let keys = store.by_index("last digit", &value).unwrap().map(|object| object.key().to_string()).collect();
            (value, keys)
        })
        .collect();
    assert_eq!(held, content);
}

#[derive(Default)]
struct World {
    model: Model,
    populated: bool,
    /// The version of the last event or list.
    version: u32,
    snapshots: Vec<(Snapshot<u32>, Model)>,
}

impl World {
    fn next(&mut self) -> u32 {
        self.version += 1;
        self.version
    }

    /// Queues events and returns the expected notifications.
    fn events(&mut self, queue: &mut InOrderQueue<u32>, events: Vec<(u8, u8, usize)>) -> Vec<String> {
        let mut notifications = Vec::new();
        for (key, uid, kind) in events {
            let version = self.next();
            let kind = KINDS[kind];
            queue.push_event(kind, object(key, uid, version));
            if kind != ItemKind::Deleted {
                notifications.extend(put(&mut self.model, key, uid, version, "Watch"));
            } else if self.model.remove(&key).is_some() {
                notifications.push(format!("deleted {}@{version} by Watch", name(key)));
            }
        }
        notifications
    }

    /// Queues a list. Returns the number of deletions, which come first in unspecified order, and the expected
    /// notifications.
    fn list(
        &mut self,
        queue: &mut InOrderQueue<u32>,
        store: &Store<u32>,
        list: BTreeMap<u8, Option<u8>>,
    ) -> (usize, Vec<String>) {
        let first = !self.populated && self.model.is_empty();
        self.populated = true;
        let gone: Vec<u8> = self.model.keys().filter(|key| !list.contains_key(key)).copied().collect();
        let mut notifications: Vec<_> = gone
            .iter()
            .filter_map(|key| self.model.remove(key).map(|(_, version)| (name(*key), version)))
            .map(|(at, version)| format!("deleted {at}@{version} (final state unknown) by Relist"))
            .collect();
        notifications.sort();
        let mut objects = Vec::new();
        // Not in the order of the keys.
        for (key, new_uid) in list.into_iter().rev() {
            let (uid, version) = match (new_uid, self.model.get(&key)) {
                (None, Some(known)) => *known,
                (new_uid, _) => {
                    let uid = new_uid.unwrap_or(0);
                    let version = self.next();
                    notifications.extend(put(&mut self.model, key, uid, version, "Relist"));
                    (uid, version)
                }
            };
            objects.push(object(key, uid, version));
        }
        let version = self.next();
        queue.push_list(objects, Version::new(&version.to_string()), store);
        (gone.len(), if first { Vec::new() } else { notifications })
    }
}

proptest! {
    #![proptest_config(crate::tests::cases(256))]

    #[test]
    fn store_matches_naive_model(
        // Sometimes more objects than fit in one chunk.
        many in prop::sample::select(&[10u8, 10, 10, 80, 210][..]),
        steps in prop::collection::vec(step(), 0..40),
    ) {
        let mut store = Store::new(7);
        let mut queue = InOrderQueue::default();
        let mut world = World::default();
        let mut indexed = false;
        let first = Step::Events((10..many).map(|key| (key, 0, 0)).collect());
        for step in [first].into_iter().chain(steps) {
            let revision = store.revision();
            let mut deletions = 0;
            let mut expected = Vec::new();
            let was_empty = store.is_empty();
            match step {
                Step::Events(events) => expected = world.events(&mut queue, events),
                Step::List(mut list, keeps) => {
                    if keeps {
                        list.extend(world.model.range(10..).map(|(key, _)| (*key, None)));
                    }
                    (deletions, expected) = world.list(&mut queue, &store, list);
                }
                Step::Snapshot => world.snapshots.push((store.snapshot(), world.model.clone())),
                Step::AddIndex => {
                    prop_assert_eq!(store.add_index(by_last_digit()).is_ok(), !indexed);
                    indexed = true;
                }
                Step::RemoveIndex => {
                    prop_assert_eq!(store.remove_index("last digit").is_ok(), indexed);
                    indexed = false;
                }
                Step::Clone => store = store.clone(),
            }
            let mut notifications = Vec::new();
            while let Some(commit) = queue.pop() {
                notifications.extend(store.commit(commit).notifications.iter().map(|notification| format!("{notification:?}")));
            }
            if let Some(deletions) = notifications.get_mut(..deletions) {
                deletions.sort();
            }
            prop_assert_eq!(&notifications, &expected);
            if world.version > 0 {
                prop_assert_eq!(store.version().to_string(), world.version.to_string());
            }
            let moved = !notifications.is_empty() || was_empty && !store.is_empty();
            prop_assert_eq!(store.revision() > revision, moved);
            prop_assert_eq!(content(store.iter()), wanted(&world.model));
            for key in 0..=u8::MAX {
                let found = store.get(&name(key)).map(|object| **object);
                prop_assert_eq!(found, world.model.get(&key).map(|(_, version)| *version));
            }
            if indexed {
                assert_index_is_a_recomputation(&store, &world.model);
            }
            for (snapshot, then) in &world.snapshots {
                prop_assert_eq!((content(snapshot.iter()), snapshot.len()), (wanted(then), then.len()));
            }
        }
    }
}
