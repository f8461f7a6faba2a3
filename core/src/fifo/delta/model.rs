//! Property tests. They compare the queue with a naive model of client-go's semantics, and a store fed through the
//! queue with a map that is updated directly.

use super::*;
use crate::object::{Uid, Version};
use alloc::collections::BTreeMap;
use proptest::prelude::*;
use std::string::String;
use std::{format, vec};

#[derive(Clone, Debug)]
enum Op {
    Add(u8),
    Update(u8),
    Delete(u8),
    DeleteUnseen(u8),
    Replace(Vec<u8>),
    Resync,
    Pop,
    /// Stores the in-flight deltas in the known objects.
    Apply,
    Done,
    Requeue,
}

fn op() -> impl Strategy<Value = Op> {
    let key = || 0u8..5;
    prop_oneof![
        4 => key().prop_map(Op::Add),
        4 => key().prop_map(Op::Update),
        4 => key().prop_map(Op::Delete),
        1 => key().prop_map(Op::DeleteUnseen),
        3 => prop::collection::vec(key(), 0..5).prop_map(Op::Replace),
        1 => Just(Op::Resync),
        5 => Just(Op::Pop),
        4 => Just(Op::Apply),
        1 => Just(Op::Done),
        2 => Just(Op::Requeue),
    ]
}

/// A delta in the model. `seen` is false for a tombstone.
#[derive(Clone, Debug, PartialEq)]
struct ModelDelta {
    kind: DeltaKind,
    seen: bool,
    version: u32,
}

impl ModelDelta {
    fn is_deletion(&self) -> bool {
        self.kind == DeltaKind::Deleted
    }
}

type Entry = (u8, Vec<ModelDelta>, bool);

/// The simplest implementation of the queue's semantics.
#[derive(Default)]
struct Model {
    queue: Vec<Entry>,
    in_flight: Option<Entry>,
    known: BTreeMap<u8, u32>,
    populated: bool,
}

impl Model {
    fn is_queued(&self, key: u8) -> bool {
        self.queue.iter().any(|entry| entry.0 == key)
    }

    fn is_in_flight(&self, key: u8) -> bool {
        self.in_flight.as_ref().is_some_and(|in_flight| in_flight.0 == key)
    }

    fn queue(&mut self, key: u8, model_delta: ModelDelta) {
        let Some((_, deltas, _)) = self.queue.iter_mut().find(|entry| entry.0 == key) else {
            return self.queue.push((key, vec![model_delta], false));
        };
        deltas.push(model_delta);
        Model::dedup(deltas);
    }

    /// Of two adjacent deletions, keeps the older unless it is a tombstone.
    fn dedup(deltas: &mut Vec<ModelDelta>) {
        if let Some(at) = deltas.windows(2).position(|two| two.iter().all(ModelDelta::is_deletion)) {
            let worse = if deltas[at].seen { at + 1 } else { at };
            deltas.remove(worse);
        }
    }

    fn change(&mut self, kind: DeltaKind, key: u8, version: u32) {
        self.populated = true;
        self.queue(key, ModelDelta { kind, seen: true, version });
    }

    fn delete(&mut self, key: u8, version: u32, seen: bool) {
        self.populated = true;
        if self.is_queued(key) || self.is_in_flight(key) || self.known.contains_key(&key) {
            self.queue(key, ModelDelta { kind: DeltaKind::Deleted, seen, version });
        }
    }

    fn replace(&mut self, list: &[u8], version: u32) {
        for key in list {
            self.queue(*key, ModelDelta { kind: DeltaKind::Replaced, seen: true, version });
        }
        let newest = |deltas: &[ModelDelta]| deltas.last().unwrap().version;
        let mut gone: Vec<(u8, u32)> = self.queue.iter().map(|entry| (entry.0, newest(&entry.1))).collect();
        if let Some((key, deltas, _)) = self.in_flight.as_ref().filter(|in_flight| !self.is_queued(in_flight.0))
            && !deltas.last().unwrap().is_deletion()
        {
            gone.push((*key, newest(deltas)));
        }
        let idle = |key: u8| !self.is_queued(key) && !self.is_in_flight(key);
        gone.extend(self.known.iter().map(|(key, version)| (*key, *version)).filter(|(key, _)| idle(*key)));
        for (key, version) in gone.into_iter().filter(|(key, _)| !list.contains(key)) {
            self.queue(key, ModelDelta { kind: DeltaKind::Deleted, seen: false, version });
        }
        if !self.populated {
            self.populated = true;
            self.queue.iter_mut().for_each(|entry| entry.2 = true);
        }
    }

    fn resync(&mut self) {
        for (key, version) in self.known.clone() {
            if !self.is_queued(key) && !self.is_in_flight(key) {
                self.queue(key, ModelDelta { kind: DeltaKind::Sync, seen: true, version });
            }
        }
    }

    fn pop(&mut self) {
        self.in_flight = (!self.queue.is_empty()).then(|| self.queue.remove(0));
    }

    fn apply(&mut self) {
        let Some((key, deltas, _)) = self.in_flight.take() else { return };
        match deltas.last().unwrap() {
            last if last.is_deletion() => self.known.remove(&key),
            last => self.known.insert(key, last.version),
        };
    }

    fn requeue(&mut self) {
        let Some((key, mut deltas, initial)) = self.in_flight.take() else { return };
        match self.queue.iter_mut().find(|entry| entry.0 == key) {
            None => self.queue.push((key, deltas, initial)),
            Some(entry) => {
                deltas.append(&mut entry.1);
                Model::dedup(&mut deltas);
                *entry = (key, deltas, entry.2 || initial);
            }
        }
    }

    fn has_synced(&self) -> bool {
        self.populated && !self.queue.iter().chain(&self.in_flight).any(|entry| entry.2)
    }
}

fn pod(key: u8, version: u32) -> Obj<()> {
    Obj::new(Key::new("", &format!("{key}")), Uid::new("u"), Version::new(&format!("{version}")), ())
}

struct Known(BTreeMap<String, Obj<()>>);

impl KnownObjects<()> for Known {
    fn get(&self, key: &str) -> Option<&Obj<()>> {
        self.0.get(key)
    }

    fn iter<'a>(&'a self) -> impl Iterator<Item = &'a Obj<()>>
    where
        (): 'a,
    {
        self.0.values()
    }
}

impl From<&Model> for Known {
    fn from(model: &Model) -> Self {
        Known(model.known.iter().map(|(key, version)| (format!("{key}"), pod(*key, *version))).collect())
    }
}

fn modelled(deltas: &[Delta<()>]) -> Vec<ModelDelta> {
    let model_delta = |delta: &Delta<()>| ModelDelta {
        kind: delta.kind,
        seen: matches!(delta.object, DeltaObject::Object(_)),
        version: delta.object.last().unwrap().version().as_str().parse().unwrap(),
    };
    deltas.iter().map(model_delta).collect()
}

fn entries(fifo: &DeltaFifo<()>) -> Vec<(u8, Vec<ModelDelta>)> {
    fifo.keys().map(|key| (key.as_str().parse().unwrap(), modelled(fifo.get(key)))).collect()
}

proptest! {
    #![proptest_config(crate::tests::cases(256))]

    #[test]
    fn queue_matches_naive_model(ops in prop::collection::vec(op(), 0..100)) {
        let mut fifo = DeltaFifo::new();
        let mut model = Model::default();
        let mut in_flight = None;
        for (version, op) in (1u32..).zip(ops) {
            let known = Known::from(&model);
            match op {
                Op::Add(key) => {
                    fifo.add(pod(key, version)).unwrap();
                    model.change(DeltaKind::Added, key, version);
                }
                Op::Update(key) => {
                    fifo.update(pod(key, version)).unwrap();
                    model.change(DeltaKind::Updated, key, version);
                }
                Op::Delete(key) => {
                    fifo.delete(pod(key, version).into(), &known).unwrap();
                    model.delete(key, version, true);
                }
                Op::DeleteUnseen(key) => {
                    let last = Some(pod(key, version));
                    let tombstone = Tombstone { key: Key::new("", &format!("{key}")), last };
                    fifo.delete(DeltaObject::Tombstone(tombstone), &known).unwrap();
                    model.delete(key, version, false);
                }
                Op::Replace(list) => {
                    fifo.replace(list.iter().map(|key| pod(*key, version)), &known).unwrap();
                    model.replace(&list, version);
                }
                Op::Resync => {
                    fifo.resync(&known);
                    model.resync();
                }
                Op::Pop => {
                    in_flight = fifo.pop();
                    model.pop();
                    let popped = in_flight.as_ref().map(|deltas: &Deltas<()>| {
                        (deltas.key().as_str().parse().unwrap(), modelled(&deltas.list), deltas.is_initial())
                    });
                    prop_assert_eq!(&popped, &model.in_flight);
                }
                Op::Apply => {
                    in_flight = None;
                    fifo.done();
                    model.apply();
                }
                Op::Done => {
                    in_flight = None;
                    fifo.done();
                    model.in_flight = None;
                }
                Op::Requeue => {
                    if let Some(deltas) = in_flight.take() {
                        fifo.requeue(deltas);
                    }
                    model.requeue();
                }
            }
            prop_assert_eq!(fifo.has_synced(), model.has_synced());
            let wanted: Vec<_> = model.queue.iter().map(|(key, deltas, _)| (*key, deltas.clone())).collect();
            prop_assert_eq!(entries(&fifo), wanted);
        }
    }

    /// For any sequence of operations, a store that applies the popped deltas ends up equal to a map that applies each
    /// change immediately.
    #[test]
    fn store_behind_queue_converges_to_direct_updates(
        exact in prop_oneof![0..6usize, Just(EXACT_DELTAS)],
        ops in prop::collection::vec((0u8..6, 0u8..4, prop::collection::btree_set(0u8..4, 0..4)), 0..120),
    ) {
        let mut fifo = DeltaFifo::exact(exact);
        let mut store = Store::new(1);
        let mut model = BTreeMap::new();
        let mut view = BTreeMap::new();
        let mut take = |fifo: &mut DeltaFifo<()>, store: &mut Store<()>| {
            for notification in fifo.pop().into_iter().flat_map(|deltas| deltas.apply(store)) {
                let key = notification.key().to_key();
                let before = match &notification {
                    Notification::Deleted { .. } => view.remove(&key),
                    Notification::Added { object: new, .. } | Notification::Updated { new, .. } => view.insert(key, new.version().to_version()),
                };
                assert_eq!(before.as_ref().map(Version::borrowed), notification.old().map(|old| old.version()), "{notification:?}");
            }
        };
        for (version, (op, key, set)) in ops.into_iter().enumerate() {
            let pod = |key: u8| pod(key, version as u32 + 1);
            match op {
                0 => { fifo.add(pod(key)).unwrap(); model.insert(key, version); }
                1 => { fifo.update(pod(key)).unwrap(); model.insert(key, version); }
                2 => { fifo.delete(pod(key).into(), &store).unwrap(); model.remove(&key); }
                3 => {
                    fifo.replace(set.iter().map(|key| pod(*key)), &store).unwrap();
                    model = set.into_iter().map(|key| (key, version)).collect();
                }
                4 => fifo.resync(&store),
                _ => take(&mut fifo, &mut store),
            }
        }
        while !fifo.is_empty() {
            take(&mut fifo, &mut store);
        }
        let got: BTreeMap<String, String> =
            store.iter().map(|object| (format!("{}", object.key()), format!("{}", object.version()))).collect();
        let want: BTreeMap<String, String> =
            model.into_iter().map(|(key, version)| (format!("{key}"), format!("{}", version + 1))).collect();
        prop_assert_eq!(&got, &want);
        let view: BTreeMap<String, String> =
            view.into_iter().map(|(key, version)| (format!("{key}"), format!("{version}"))).collect();
        prop_assert_eq!(&view, &want);
    }
}
