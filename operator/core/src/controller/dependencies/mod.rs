//! [`Dependencies`]: which keys have read what from one cache.
//!
//! Each query is filed under its hash. An event computes the hashes of the queries that it may concern from the
//! object's key, its index values and its labels, so its cost does not depend on the number of keys.

mod selectors;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::hash::BuildHasher;
use foldhash::quality::FixedState;
use hashbrown::hash_table::Entry;
use hashbrown::{HashMap, HashTable};
use informer_core::object::{Key, KeyRef, Meta};
use informer_core::selector::LabelSelector;
use selectors::{Link, SelectorIndex};
use smallvec::SmallVec;

/// One read of a cache.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Query {
    /// The object with this key.
    Key(Key),
    /// The objects that the index with this name files under this value.
    Index(String, String),
    /// The matching objects in this namespace, or in all if it is empty.
    Selector(String, LabelSelector),
}

impl Query {
    /// [`Dependencies::affected`] computes the same hashes for keys and index values, without building a query.
    fn hash_with(&self, hasher: &FixedState) -> u64 {
        match self {
            Query::Key(key) => hasher.hash_one(key.as_str()),
            Query::Index(name, value) => hasher.hash_one((name, value)),
            Query::Selector(namespace, selector) => hasher.hash_one((namespace, selector)),
        }
    }
}

impl fmt::Display for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Query::Key(key) => write!(f, "{key}"),
            Query::Index(name, value) => write!(f, "{value:?} in the index {name:?}"),
            Query::Selector(namespace, selector) if namespace.is_empty() => write!(f, "labels \"{selector}\""),
            Query::Selector(namespace, selector) => write!(f, "labels \"{selector}\" in namespace {namespace}"),
        }
    }
}

/// One query, and the keys whose reconciles have made it.
struct Readers {
    hash: u64,
    query: Arc<Query>,
    /// Where a selector is in the [`SelectorIndex`]. Empty for other queries.
    path: Box<[Link]>,
    keys: HashMap<Key, ReadBy, FixedState>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ReadBy {
    CurrentRun,
    EarlierRun,
}

/// The reads of one cache by one controller.
pub struct Dependencies {
    hasher: FixedState,
    readers: HashTable<Readers>,
    /// How many queries read each index. An event needs the object's values only in these.
    indexes: BTreeMap<String, usize>,
    selectors: SelectorIndex,
    /// The queries of each key.
    by_key: HashMap<Key, SmallVec<Arc<Query>, 2>, FixedState>,
}

impl Dependencies {
    /// `seed` should be random, because users choose the names and labels.
    pub fn new(seed: u64) -> Self {
        let hasher = FixedState::with_seed(seed);
        Dependencies {
            by_key: HashMap::with_hasher(hasher.clone()),
            selectors: SelectorIndex::new(hasher.clone()),
            hasher,
            readers: HashTable::new(),
            indexes: BTreeMap::new(),
        }
    }

    /// Records a read. Call it before reading, so that no change falls between the two.
    pub fn register(&mut self, reader: &Key, query: Query) {
        let hash = query.hash_with(&self.hasher);
        let readers = match self.readers.entry(hash, |known| *known.query == query, |known| known.hash) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(vacant) => {
                let mut path = Box::default();
                match &query {
                    Query::Key(_) => {}
                    Query::Index(name, _) => *self.indexes.entry(name.clone()).or_default() += 1,
                    Query::Selector(namespace, selector) => path = self.selectors.insert(namespace, selector, hash),
                }
                let keys = HashMap::with_hasher(self.hasher.clone());
                vacant.insert(Readers { hash, query: Arc::new(query), path, keys }).into_mut()
            }
        };
        let is_new_reader = readers.keys.insert(reader.clone(), ReadBy::CurrentRun).is_none();
        if is_new_reader {
            self.by_key.entry(reader.clone()).or_default().push(Arc::clone(&readers.query));
        }
    }

    /// Ends a reconcile. A failed one may have stopped before some reads, so it keeps the earlier ones too.
    pub fn finish(&mut self, reader: &Key, succeeded: bool) {
        self.retain(reader, |read_by| read_by == ReadBy::CurrentRun || !succeeded);
    }

    /// Removes all reads of a key.
    pub fn forget(&mut self, reader: &Key) {
        self.retain(reader, |_| false);
    }

    fn retain(&mut self, reader: &Key, keep: impl Fn(ReadBy) -> bool) {
        let Some((reader, mut queries)) = self.by_key.remove_entry(reader) else { return };
        queries.retain(|query| self.keep_or_remove(&reader, query, &keep));
        if !queries.is_empty() {
            self.by_key.insert(reader, queries);
        }
    }

    /// Returns true if the read is kept. It then counts as one of an earlier run.
    fn keep_or_remove(&mut self, reader: &Key, query: &Arc<Query>, keep: impl Fn(ReadBy) -> bool) -> bool {
        let hash = query.hash_with(&self.hasher);
        let Ok(mut entry) = self.readers.find_entry(hash, |it| Arc::ptr_eq(&it.query, query)) else { return false };
        let keys = &mut entry.get_mut().keys;
        if let Some(read_by) = keys.get_mut(reader).filter(|read_by| keep(**read_by)) {
            *read_by = ReadBy::EarlierRun;
            return true;
        }
        keys.remove(reader);
        if keys.is_empty() {
            let (unread, _) = entry.remove();
            self.unindex(&unread);
        }
        false
    }

    /// Removes a query that has lost its last reader from `indexes` or `selectors`.
    fn unindex(&mut self, unread: &Readers) {
        match &*unread.query {
            Query::Key(_) => {}
            Query::Index(name, _) => {
                let (name, count) = self.indexes.remove_entry(name).expect("every query is counted");
                if count > 1 {
                    self.indexes.insert(name, count - 1);
                }
            }
            Query::Selector(..) => self.selectors.remove(&unread.path),
        }
    }

    /// True if any key has made this read.
    pub fn is_read(&self, query: &Query) -> bool {
        self.readers.find(query.hash_with(&self.hasher), |known| *known.query == *query).is_some()
    }

    /// The reads of a key.
    pub fn of(&self, reader: &Key) -> impl Iterator<Item = &Query> {
        self.by_key.get(reader).into_iter().flatten().map(|query| &**query)
    }

    /// Appends the keys that a change of `object` affects, once for each query that returns one of its `states`: the
    /// old and the new one. `index_values(name, found)` passes their values in the index `name` to `found`.
    pub fn affected<'a, M: Meta + 'a>(
        &self,
        object: KeyRef<'_>,
        states: impl Iterator<Item = &'a M> + Clone,
        index_values: impl Fn(&str, &mut dyn FnMut(&str)),
        keys: &mut Vec<Key>,
    ) {
        // The hashes of the queries that may return the object: by its key, by an index, or by its labels.
        let mut hashes = SmallVec::<u64, 4>::new();
        hashes.push(self.hasher.hash_one(object.as_str()));
        for name in self.indexes.keys() {
            index_values(name, &mut |value| hashes.push(self.hasher.hash_one((name, value))));
        }
        if !self.selectors.is_empty() {
            for node in states.clone().flat_map(|state| self.selectors.reached(object.namespace(), state)) {
                hashes.extend(self.selectors.query_hashes(node));
            }
        }
        hashes.sort_unstable();
        hashes.dedup();

        for hash in hashes {
            // A collision of all 64 bits costs one needless reconcile.
            for readers in self.readers.iter_hash(hash).filter(|readers| readers.hash == hash) {
                let is_affected = match &*readers.query {
                    Query::Key(_) | Query::Index(..) => true,
                    // The index of selectors does not check every requirement.
                    Query::Selector(_, selector) => states.clone().any(|state| selector.matches(state)),
                };
                if is_affected {
                    keys.extend(readers.keys.keys().cloned());
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeSet;
    use alloc::string::ToString;
    use informer_core::__private::store::index_values;
    use informer_core::Obj;
    use informer_core::object::{DynamicObject, LossyObjectMeta, Object};
    use informer_core::rng::Rng;
    use informer_core::store::{IndexDef, Store};

    fn pick<'a>(rng: &mut Rng, choices: &[&'a str]) -> &'a str {
        choices[rng.below(choices.len() as u64) as usize]
    }

    fn key(rng: &mut Rng) -> Key {
        Key::new(pick(rng, &["x", "y"]), pick(rng, &["1", "2", "3"]))
    }

    fn query(rng: &mut Rng) -> Query {
        let selectors = [
            "",
            "a=1",
            "a=",
            "a=1,b=2",
            "a in (1)",
            "a in (1,2)",
            "a=2,b!=1",
            "!b",
            "b>1",
            "a",
            "a,b",
            "c,d=1",
            "a,a=1",
            "a in (,2),b in (1,2)",
            "a in (1,2),b in (2,3)",
            "a notin (1),d",
            "b<2",
        ];
        match rng.below(3) {
            0 => Query::Key(key(rng)),
            1 => Query::Index(pick(rng, &["a", "b"]).into(), pick(rng, &["1", "2"]).into()),
            _ => Query::Selector(pick(rng, &["", "x", "y"]).into(), pick(rng, &selectors).parse().unwrap()),
        }
    }

    /// An index has the values of the label with its name.
    fn evaluate<'a>(query: &Query, cache: &'a BTreeMap<Key, LossyObjectMeta>) -> Vec<(&'a Key, &'a LossyObjectMeta)> {
        let matches = |(key, object): &(&Key, &LossyObjectMeta)| match query {
            Query::Key(wanted) => *key == wanted,
            Query::Index(name, value) => object.label(name) == Some(value),
            Query::Selector(namespace, selector) => {
                ["", key.namespace()].contains(&&**namespace) && selector.matches(*object)
            }
        };
        cache.iter().filter(matches).collect()
    }

    #[test]
    fn queries_are_described_with_their_namespace() {
        let describe = |namespace: &str| Query::Selector(namespace.into(), "a=1".parse().unwrap()).to_string();
        assert_eq!(["", "x"].map(describe), ["labels \"a=1\"", "labels \"a=1\" in namespace x"]);
    }

    #[test]
    fn index_values_come_from_the_named_index() {
        let mut store = Store::<DynamicObject>::new(1);
        [IndexDef::namespace(), IndexDef::label("a")].into_iter().for_each(|index| store.add_index(index).unwrap());
        let json = br#"{"metadata": {"namespace": "x", "name": "n", "resourceVersion": "1", "labels": {"a": "1"}}}"#;
        let object = Obj::of(DynamicObject::decode(json, &"pods".parse().unwrap()).unwrap()).unwrap();
        let names = [IndexDef::<DynamicObject>::namespace(), IndexDef::label("a"), IndexDef::label("b")];
        let values = names.map(|index| {
            let mut found = String::new();
            index_values(&store.indexers(), index.name(), &object, &mut |value| found.push_str(value));
            found
        });
        assert_eq!(values, ["x", "1", ""]);
    }

    /// The nodes that an event visits and the selectors that it checks, if each of `keys` keys has its own selector. `#`
    /// stands for the number of a key, and the object has the labels of key 7.
    fn work_per_event(selector: &str, labels: &str, keys: usize) -> usize {
        let mut dependencies = Dependencies::new(1);
        for number in (0..keys).map(|number| number.to_string()) {
            let query = Query::Selector("x".into(), selector.replace('#', &number).parse().unwrap());
            dependencies.register(&Key::new("x", &number), query);
        }
        let labels = serde_json::from_str(&labels.replace('#', "7")).unwrap();
        let object = LossyObjectMeta { labels, ..Default::default() };
        let mut affected = Vec::new();
        dependencies.affected(Key::new("x", "o").borrowed(), [&object].into_iter(), |_, _| {}, &mut affected);
        assert_eq!(affected, [Key::new("x", "7")], "{selector}");
        let nodes = dependencies.selectors.reached("x", &object);
        nodes.len() + nodes.iter().flat_map(|node| dependencies.selectors.query_hashes(*node)).count()
    }

    #[test]
    fn selector_work_per_event_does_not_grow_with_the_keys() {
        for (selector, labels) in [
            ("a=#", r##"{"a": "#"}"##),
            ("a in (x#,y#)", r#"{"a": "y#"}"#),
            ("a=1,b in (x#,y#),c!=#", r#"{"a": "1", "b": "x#"}"#),
            ("a in (1,2),b in (x#,y#)", r#"{"a": "1", "b": "x#"}"#),
            ("a in (all,x#),b in (x#,y#)", r#"{"a": "all", "b": "x#"}"#),
            ("a in (x#,y#),b in (all,x#)", r#"{"a": "x#", "b": "all"}"#),
            ("own-#=1", r#"{"own-#": "1"}"#),
            ("own-#", r#"{"own-#": ""}"#),
            ("a in (all,x#),own-#,z", r#"{"a": "all", "own-#": "", "z": ""}"#),
        ] {
            let work = work_per_event(selector, labels, 10);
            assert!(work < 10, "{selector}: {work}");
            assert_eq!(work_per_event(selector, labels, 1000), work, "{selector}");
        }
    }

    #[test]
    fn dependencies_agree_with_full_recomputation() {
        for seed in 0..30 {
            let mut rng = Rng::new(seed);
            let mut dependencies = Dependencies::new(seed);
            // For each reader: the reads of earlier reconciles, and of the current one.
            let mut cache = BTreeMap::new();
            let mut reads = BTreeMap::<Key, (Vec<Query>, Vec<Query>)>::new();
            for step in 0..400 {
                let reader = key(&mut rng);
                let object = key(&mut rng);
                let before = cache.clone();
                let (earlier, current) = reads.entry(reader.clone()).or_default();
                match rng.below(8) {
                    0 => (dependencies.forget(&reader), earlier.clear(), current.clear()).0,
                    result @ 1..=3 => {
                        dependencies.finish(&reader, result > 1);
                        earlier.retain(|_| result == 1);
                        earlier.append(current);
                    }
                    _ => {
                        current.push(query(&mut rng));
                        dependencies.register(&reader, current.last().unwrap().clone());
                    }
                }
                assert!(earlier.iter().all(|query| dependencies.of(&reader).any(|known| known == query)));

                let labels = serde_json::json!({pick(&mut rng, &["a", "c"]): pick(&mut rng, &["", "1", "2"]), pick(&mut rng, &["b", "d"]): pick(&mut rng, &["1", "2"])});
                let state = LossyObjectMeta {
                    generation: Some(step),
                    labels: serde_json::from_value(labels).unwrap(),
                    ..Default::default()
                };
                if rng.below(3) > 0 || cache.remove(&object).is_none() {
                    cache.insert(object.clone(), state);
                }
                let states = before.get(&object).into_iter().chain(cache.get(&object));
                let mut affected = Vec::new();
                let values = |name: &str, found: &mut dyn FnMut(&str)| {
                    states.clone().filter_map(|state| state.label(name)).for_each(found)
                };
                dependencies.affected(object.borrowed(), states.clone(), values, &mut affected);
                let changed = |query: &Query| evaluate(query, &before) != evaluate(query, &cache);
                let expected =
                    reads.iter().filter(|(_, (earlier, current))| earlier.iter().chain(current).any(changed));
                assert_eq!(BTreeSet::from_iter(&affected), expected.map(|(key, _)| key).collect(), "seed {seed}");
            }
            reads.keys().for_each(|reader| dependencies.forget(reader));
            assert!(dependencies.readers.is_empty() && dependencies.by_key.is_empty());
            assert!(dependencies.indexes.is_empty() && dependencies.selectors.is_empty());
        }
    }
}
