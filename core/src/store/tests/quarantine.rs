//! Compares the quarantine with a naive model. An undecodable item is reported once per version, counts as present and
//! leaves the last good object cached. A good version or a deletion releases its key.

use crate::fifo::InOrderQueue;
use crate::object::{Key, Obj, Uid, Version};
use crate::store::{BadItem, Fresh, Gone, Item, Lookup, Rejected, Staged, Store};
use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use proptest::prelude::*;
use std::{format, vec};

#[derive(Clone, Copy, Debug)]
enum Entry {
    Good,
    Bad,
    /// Repeats the key's current bad version, or makes a new one.
    BadAgain,
    Gone,
    /// A deletion whose final state cannot be decoded.
    GoneUnread,
    /// In a list, the version that the store has, if any.
    Same,
}

#[derive(Clone, Debug)]
enum Step {
    Events(Vec<(u8, Entry)>),
    List(BTreeMap<u8, Entry>),
}

fn step() -> impl Strategy<Value = Step> {
    let event = prop::sample::select(vec![Entry::Good, Entry::Bad, Entry::BadAgain, Entry::Gone, Entry::GoneUnread]);
    let listed = prop::sample::select(vec![Entry::Good, Entry::Bad, Entry::BadAgain, Entry::Same, Entry::Same]);
    prop_oneof![
        prop::collection::vec((0u8..5, event), 1..6).prop_map(Step::Events),
        prop::collection::btree_map(0u8..5, listed, 0..5).prop_map(Step::List),
    ]
}

fn key(n: u8) -> Key {
    Key::new("", &n.to_string())
}

fn object(n: u8, version: u32) -> Obj<()> {
    Obj::new(key(n), Uid::new("u"), Version::new(&version.to_string()), ())
}

fn bad(n: u8, version: u32) -> Rejected {
    BadItem::new(Some(key(n)), Version::new(&version.to_string()), "unreadable").into()
}

#[derive(Default)]
struct Model {
    /// The version of each good object and of each undecodable item.
    good: BTreeMap<u8, u32>,
    bad: BTreeMap<u8, u32>,
    version: u32,
}

impl Model {
    fn next(&mut self) -> u32 {
        self.version += 1;
        self.version
    }

    fn bad_version(&mut self, n: u8, entry: Entry) -> u32 {
        let again = self.bad.get(&n).copied().filter(|_| matches!(entry, Entry::BadAgain));
        again.unwrap_or_else(|| self.next())
    }

    /// Returns the item for one event and the expected report.
    fn event(&mut self, n: u8, entry: Entry) -> (Item<()>, Option<String>) {
        match entry {
            Entry::Good | Entry::Same => {
                let version = self.next();
                self.good.insert(n, version);
                self.bad.remove(&n);
                (Item::Fresh { known: None, fresh: Fresh::bare(object(n, version)) }, None)
            }
            Entry::Bad | Entry::BadAgain => {
                let version = self.bad_version(n, entry);
                let is_new = self.bad.insert(n, version) != Some(version);
                let bad = bad(n, version);
                let report = is_new.then(|| bad.to_string());
                (Item::Bad { known: None, bad }, report)
            }
            Entry::Gone | Entry::GoneUnread => {
                let version = self.next();
                self.good.remove(&n);
                self.bad.remove(&n);
                let gone = match entry {
                    Entry::GoneUnread => Gone::Named { key: key(n), version: Version::new(&version.to_string()) },
                    Entry::Good | Entry::Bad | Entry::BadAgain | Entry::Gone | Entry::Same => {
                        Gone::Last(object(n, version))
                    }
                };
                (Item::gone(None, gone), None)
            }
        }
    }

    /// Stages a list as the decoder would, and returns it with the expected reports.
    fn list(&mut self, store: &Store<()>, list: &BTreeMap<u8, Entry>) -> (Staged<()>, Vec<String>) {
        let mut staged = Staged::default();
        let mut reports = Vec::new();
        let mut still_bad = BTreeMap::new();
        self.good.retain(|n, _| list.contains_key(n));
        for (n, entry) in list {
            let known = store.slot_of("", &n.to_string()).map(|(slot, _)| slot);
            match entry {
                Entry::Same if known.is_some_and(|slot| !store.is_stale(slot)) => {
                    staged.push(Item::Unchanged(known.unwrap()));
                }
                Entry::Bad | Entry::BadAgain => {
                    let before = self.bad.get(n).copied();
                    let version = self.bad_version(*n, *entry);
                    still_bad.insert(*n, version);
                    let bad = bad(*n, version);
                    reports.extend((before != Some(version)).then(|| bad.to_string()));
                    staged.push(Item::Bad { known, bad });
                }
                Entry::Good | Entry::Same | Entry::Gone | Entry::GoneUnread => {
                    let version = self.next();
                    self.good.insert(*n, version);
                    staged.push(Item::Fresh { known, fresh: Fresh::bare(object(*n, version)) });
                }
            }
        }
        self.bad = still_bad;
        (staged, reports)
    }
}

proptest! {
    #[test]
    fn undecodable_items_are_reported_once_and_keep_last_good_object(steps in prop::collection::vec(step(), 0..40)) {
        let mut store = Store::new(7);
        let mut queue = InOrderQueue::default();
        let mut model = Model::default();
        // The quarantine as rebuilt from the reported changes alone.
        let mut mirror = BTreeMap::new();
        for step in steps {
            let mut wanted = Vec::new();
            match step {
                Step::Events(events) => {
                    for (n, entry) in events {
                        let (item, report) = model.event(n, entry);
                        queue.push(item);
                        wanted.extend(report);
                    }
                }
                Step::List(list) => {
                    let (staged, reports) = model.list(&store, &list);
                    wanted = reports;
                    let version = model.next().to_string();
                    queue.replace(staged, Version::new(&version));
                }
            }
            let mut reported = Vec::new();
            while let Some(commit) = queue.pop() {
                let done = store.commit(commit);
                for change in done.quarantine_changes() {
                    let before = match change.after() {
                        Some(after) => mirror.insert(change.key().clone(), after.clone()),
                        None => mirror.remove(change.key()),
                    };
                    prop_assert_eq!(change.before(), before.as_ref());
                    prop_assert_ne!(change.before(), change.after());
                }
                reported.extend(done.receipt.quarantine.reported.iter().map(|bad| bad.to_string()));
            }
            prop_assert_eq!(reported, wanted);
            for n in 0..5 {
                let name = n.to_string();
                let held = store.get(&name).map(|object| object.version().to_string());
                prop_assert_eq!(held, model.good.get(&n).map(|version| version.to_string()));
                let number = |version: &str| version.parse::<u32>().unwrap();
                let found = match store.lookup(&name) {
                    Lookup::Present(object) => (Some(number(object.version().as_str())), None),
                    Lookup::Gone => (None, None),
                    Lookup::Unknown(cause) => panic!("{cause}"),
                    Lookup::Undecodable(bad) => {
                        (bad.last_good().map(|old| number(old.version().as_str())), Some(number(bad.version().as_str())))
                    }
                };
                prop_assert_eq!(found, (model.good.get(&n).copied(), model.bad.get(&n).copied()));
                let stale = model.bad.contains_key(&n);
                prop_assert_eq!(store.is_stale_key(&name), stale, "the server has a newer one of {}", n);
            }
            prop_assert_eq!(&mirror, &store.undecodable().map(|bad| (bad.key().clone(), bad.metadata().clone())).collect());
            let quarantined: Vec<String> = store.quarantined().map(|bad| format!("{bad}")).collect();
            prop_assert_eq!(quarantined, model.bad.iter().map(|(n, at)| bad(*n, *at).to_string()).collect::<Vec<_>>());
        }
    }
}
