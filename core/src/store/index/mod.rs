//! [`Index`]: from a value to the objects that have it, and back from an object to its values.
//!
//! client-go's index is a map from a value to a set of keys. Here that set is a *bucket*, and holds the objects' slots
//! in the store. Each bucket has a number:
//!
//! ```text
//! value ──── by_value ──► bucket number ──► Bucket { value, slots }
//!                            ▲
//! slot ───── memberships ────┤   so that an update need not run the index function on the old object
//! integer ── integers ───────┘   label indexes only, for the `>` and `<` requirements
//! ```
//!
//! An index function gives zero, one or many values per object. It runs when the object is decoded, outside every lock;
//! the store only moves slot numbers between buckets. A change costs the same in a bucket of a thousand as in one of a
//! million objects, and a value costs about six bytes beside its text where its bucket has a hundred objects or more
//! (`tests/integration/memory.rs` measures it).
//!
//! Invariants, asserted by `check`: `buckets` and `memberships` mirror each other, no bucket in the table is empty, and
//! `integers` has exactly the label values that parse as integers.

pub(crate) mod build;
mod cursor;
mod def;
mod indexers;
mod memberships;
mod postings;
mod value;

pub use build::{IndexBuild, PreparedIndex, RemovedIndex};
pub use cursor::ValueWalk;
pub use def::{IndexDef, IndexError, LABEL_PREFIX, NAMESPACE};
pub use indexers::Indexers;
pub use value::{IndexValue, IndexValues, ValueText, Values};

pub(crate) use def::{IndexedBy, ValuesRef};
pub(crate) use indexers::AllValues;
pub(super) use value::ValueType;

use crate::object::Obj;
use crate::store::bitset::Block;
use crate::store::slot::Slot;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hash::BuildHasher;
use core::ops::Bound;
use foldhash::fast::SeedableRandomState;
use hashbrown::HashTable;
use memberships::Memberships;
use postings::Postings;
use smallvec::SmallVec;

/// The bucket numbers of one object. Up to four need no allocation.
type BucketNumbers = SmallVec<u32, 4>;

/// One index of a store.
#[derive(Clone)]
pub(crate) struct Index {
    name: Arc<str>,
    source: IndexedBy,
    value_type: ValueType,
    hasher: SeedableRandomState,
    /// Bucket numbers by value.
    by_value: HashTable<u32>,
    buckets: Vec<Bucket>,
    /// The numbers of the empty buckets, which new values reuse.
    free: Vec<u32>,
    memberships: Memberships,
    /// For a label index, the integer values with their buckets, in numeric order.
    integers: BTreeSet<(i64, u32)>,
    /// How many objects have a value.
    objects: usize,
    /// Increases whenever a value is added or removed.
    turnover: u64,
}

/// A range of label values.
#[derive(Clone, Copy)]
pub(crate) enum Span {
    /// Every value.
    All,
    /// Integers greater than this one.
    Above(i64),
    /// Integers less than this one.
    Below(i64),
}

/// One index value, and the slots of the objects that have it.
#[derive(Clone, Default)]
struct Bucket {
    /// Stored inline if it is short, which saves a lookup one indirection.
    value: ValueText,
    slots: Postings,
}

impl Index {
    pub(crate) fn new<T>(def: &IndexDef<T>, hasher: SeedableRandomState) -> Self {
        Index {
            name: def.shared_name(),
            source: def.source().clone(),
            value_type: def.value_type(),
            hasher,
            by_value: HashTable::new(),
            buckets: Vec::new(),
            free: Vec::new(),
            memberships: Memberships::default(),
            integers: BTreeSet::new(),
            objects: 0,
            turnover: 0,
        }
    }

    /// Finds the namespace index, whatever its name.
    pub(crate) fn of_namespaces(indexes: &[Index]) -> Option<&Index> {
        indexes.iter().find(|index| index.source == IndexedBy::Namespace)
    }

    /// Finds the index of a label, whatever its name.
    pub(crate) fn of_label<'a>(indexes: &'a [Index], label: &str) -> Option<&'a Index> {
        indexes.iter().find(|index| matches!(&index.source, IndexedBy::Label(indexed) if **indexed == *label))
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn source(&self) -> &IndexedBy {
        &self.source
    }

    pub(crate) fn value_type(&self) -> ValueType {
        self.value_type
    }

    /// Indexes a new object. The namespace index reads the key and ignores `values`.
    pub(crate) fn add<T>(&mut self, slot: Slot, object: &Obj<T>, values: &[ValueText]) {
        match self.source {
            IndexedBy::Namespace => self.set(slot, [object.key().namespace().as_bytes()]),
            IndexedBy::Function | IndexedBy::Label(_) => self.set(slot, values.iter().map(ValueText::as_bytes)),
        }
    }

    /// Reindexes `slot` for a new version of its object.
    pub(crate) fn change(&mut self, slot: Slot, values: &[ValueText]) {
        match self.source {
            IndexedBy::Namespace => {} // the key is the same
            IndexedBy::Function | IndexedBy::Label(_) => self.set(slot, values.iter().map(ValueText::as_bytes)),
        }
    }

    /// Like [`change`](Self::change), with possibly borrowed values.
    pub(crate) fn change_to(&mut self, slot: Slot, values: &ValuesRef<'_>) {
        match (&self.source, values) {
            (IndexedBy::Namespace, _) => {} // the key is the same
            (IndexedBy::Function | IndexedBy::Label(_), ValuesRef::One(value)) => {
                self.set(slot, value.map(str::as_bytes))
            }
            (IndexedBy::Function | IndexedBy::Label(_), ValuesRef::Made(values)) => self.change(slot, values),
        }
    }

    /// Replaces the values that `slot` is indexed under. `values` must be valid UTF-8. They are passed as bytes so that
    /// a comparison need not validate them again.
    fn set<'a>(&mut self, slot: Slot, values: impl IntoIterator<Item = &'a [u8]>) {
        let mut values = values.into_iter();
        let first = values.next();
        let second = values.next();

        // Fast path: almost every update leaves the values unchanged, and most objects have at most one.
        let is_unchanged = match (first, second) {
            (None, _) => self.memberships.is_in_none(slot),
            (Some(value), None) => self.memberships.only_bucket(slot).is_some_and(|only| self.has_value(only, value)),
            (Some(_), Some(_)) => false,
        };
        if is_unchanged {
            return;
        }

        let values = first.into_iter().chain(second).chain(values);
        let mut new: BucketNumbers = values.map(|value| self.find_or_add_bucket(value)).collect();
        new.sort_unstable();
        new.dedup();
        self.move_to(slot, &new);
    }

    /// Takes `slot` out of all its buckets.
    pub(crate) fn clear(&mut self, slot: Slot) {
        self.move_to(slot, &[]);
    }

    /// Moves `slot` into the buckets `new`, which are sorted, and out of all others. Removes buckets that become empty.
    /// This is client-go's `updateIndices`.
    fn move_to(&mut self, slot: Slot, new: &[u32]) {
        let old = BucketNumbers::from(self.memberships.of(slot));
        if *old == *new {
            return;
        }

        let joined = new.iter().filter(|number| old.binary_search(number).is_err());
        for &number in joined {
            self.buckets[number as usize].slots.insert(slot);
        }
        let left = old.iter().filter(|number| new.binary_search(number).is_err());
        for &number in left {
            let slots = &mut self.buckets[number as usize].slots;
            slots.remove(slot);
            if slots.is_empty() {
                self.drop_bucket(number);
            }
        }

        if old.is_empty() {
            self.objects += 1;
        } else if new.is_empty() {
            self.objects -= 1;
        }
        self.memberships.set(slot, new);
    }

    /// The bucket number of `value`, if any object has it.
    pub(crate) fn find(&self, value: &str) -> Option<u32> {
        self.find_bytes(self.hash(value.as_bytes()), value.as_bytes())
    }

    fn hash(&self, value: &[u8]) -> u64 {
        self.hasher.hash_one(value)
    }

    fn find_bytes(&self, hash: u64, value: &[u8]) -> Option<u32> {
        self.by_value.find(hash, |number| self.has_value(*number, value)).copied()
    }

    #[inline]
    fn has_value(&self, bucket: u32, value: &[u8]) -> bool {
        self.buckets[bucket as usize].value.as_bytes() == value
    }

    /// The bucket of `value`, which may be new and empty: the caller puts a slot into it.
    fn find_or_add_bucket(&mut self, value: &[u8]) -> u32 {
        let hash = self.hash(value);
        if let Some(number) = self.find_bytes(hash, value) {
            return number;
        }
        let value = ValueText::from(core::str::from_utf8(value).expect("index values are valid UTF-8"));
        self.turnover += 1;
        let integer = self.integer(&value);
        let bucket = Bucket { value, slots: Postings::default() };
        let number = match self.free.pop() {
            Some(number) => {
                self.buckets[number as usize] = bucket;
                number
            }
            None => {
                postings::make_room(&mut self.buckets);
                self.buckets.push(bucket);
                memberships::bucket_number(self.buckets.len() - 1)
            }
        };
        if let Some(integer) = integer {
            self.integers.insert((integer, number));
        }
        let buckets = &self.buckets;
        let hasher = &self.hasher;
        self.by_value.insert_unique(hash, number, |number| hasher.hash_one(buckets[*number as usize].value.as_bytes()));
        number
    }

    /// Parses a label's value for the `>` and `<` requirements. `None` for other indexes.
    fn integer(&self, value: &ValueText) -> Option<i64> {
        match self.source {
            IndexedBy::Label(_) => value.as_str().parse().ok(),
            IndexedBy::Namespace | IndexedBy::Function => None,
        }
    }

    fn drop_bucket(&mut self, number: u32) {
        self.turnover += 1;
        let bucket = core::mem::take(&mut self.buckets[number as usize]);
        let hash = self.hash(bucket.value.as_bytes());
        if let Ok(entry) = self.by_value.find_entry(hash, |candidate| *candidate == number) {
            entry.remove();
        }
        if let Some(integer) = self.integer(&bucket.value) {
            self.integers.remove(&(integer, number));
        }
        self.free.push(number);
    }

    /// The slots that have `value`, in ascending order.
    pub(crate) fn slots(&self, value: &str) -> postings::Iter<'_> {
        self.find(value).map_or(&Postings::NONE, |number| &self.buckets[number as usize].slots).iter()
    }

    /// Passes the slots of a bucket to `each`, as one block per chunk.
    pub(crate) fn blocks_in(&self, bucket: u32, each: impl FnMut(Block)) {
        self.buckets[bucket as usize].slots.blocks(each);
    }

    /// The slots of a bucket that [`find`](Self::find) returned, in ascending order.
    pub(crate) fn slots_in(&self, bucket: u32) -> postings::Iter<'_> {
        self.buckets[bucket as usize].slots.iter()
    }

    /// The buckets whose values are in `span`, in unspecified order.
    pub(crate) fn buckets_in(&self, span: Span) -> impl Iterator<Item = u32> {
        let range = match span {
            Span::All => None,
            Span::Above(bound) => Some((Bound::Excluded((bound, u32::MAX)), Bound::Unbounded)),
            Span::Below(bound) => Some((Bound::Unbounded, Bound::Excluded((bound, 0)))),
        };
        // One of these two is `None`. Chaining them gives both cases one iterator type.
        let all = range.is_none().then(|| self.values_from(0).map(|(number, _, _)| number));
        let integers = range.map(|range| self.integers.range(range).map(|(_, number)| *number));
        all.into_iter().flatten().chain(integers.into_iter().flatten())
    }

    /// Like [`buckets_in`](Self::buckets_in), but returns `None` if that would visit more than `most` buckets.
    pub(crate) fn few_buckets_in(&self, span: Span, most: usize) -> Option<Vec<u32>> {
        // Free buckets are visited too.
        if matches!(span, Span::All) && self.buckets.len() > most {
            return None;
        }
        let few: Vec<u32> = self.buckets_in(span).take(most + 1).collect();
        (few.len() <= most).then_some(few)
    }

    /// Passes the slots that have any value to `each`, as one block per chunk. It reads four bytes per slot, regardless
    /// of the number of values.
    pub(crate) fn blocks_with_any_value(&self, each: impl FnMut(Block)) {
        self.memberships.slots_in_any(each);
    }

    /// The values in use, each with the number of its objects.
    pub(crate) fn values(&self) -> impl Iterator<Item = (&str, usize)> {
        self.values_from(0).map(|(_, value, objects)| (value.as_str(), objects))
    }

    /// The bucket number, value and object count of each used bucket from `first` on, in ascending order. A value keeps
    /// its bucket while it is in use.
    pub(crate) fn values_from(&self, first: u32) -> impl Iterator<Item = (u32, &ValueText, usize)> {
        let buckets = self.buckets.get(first as usize..).unwrap_or_default();
        let used = (first..).zip(buckets).filter(|(_, bucket)| !bucket.slots.is_empty());
        used.map(|(number, bucket)| (number, &bucket.value, bucket.slots.len()))
    }

    /// A counter that is unchanged as long as the values and their bucket numbers are.
    pub(crate) fn turnover(&self) -> u64 {
        self.turnover
    }

    /// An exclusive upper bound on the bucket numbers.
    pub(crate) fn buckets(&self) -> u32 {
        self.buckets.len() as u32
    }

    /// How many objects have a value.
    pub(crate) fn objects(&self) -> usize {
        self.objects
    }

    /// The value in the lowest-numbered bucket of `slot`. For a single-valued index, that is its only value.
    pub(crate) fn value(&self, slot: Slot) -> Option<&str> {
        let first = *self.memberships.of(slot).first()?;
        Some(self.buckets[first as usize].value.as_str())
    }

    /// Asserts the invariants of the module header.
    #[cfg(debug_assertions)]
    pub(crate) fn check(&self) {
        assert_eq!(self.by_value.len(), self.buckets.len() - self.free.len(), "one entry per live bucket");
        let integers = self.values_from(0).filter_map(|(number, value, _)| Some((self.integer(value)?, number)));
        assert_eq!(integers.collect::<BTreeSet<_>>(), self.integers, "integers must match the integer values");
        let mut held = 0;
        for (number, bucket) in self.buckets.iter().enumerate() {
            bucket.slots.check();
            held += bucket.slots.len();
            for slot in bucket.slots.iter() {
                assert!(
                    self.memberships.of(slot).contains(&(number as u32)),
                    "{slot:?} must refer to its bucket {number}"
                );
            }
            let found = self.find(bucket.value.as_str()).is_some_and(|found| found as usize == number);
            assert_eq!(found, !bucket.slots.is_empty(), "bucket {number} is in the table if it has a slot");
        }
        self.memberships.check(self.objects, held);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::{BTreeMap, BTreeSet};
    use std::string::{String, ToString};

    fn index() -> Index {
        let hasher = SeedableRandomState::with_seed(1, foldhash::SharedSeed::global_fixed());
        Index::new(&IndexDef::<()>::new("i", |_| String::new()), hasher)
    }

    #[test]
    fn integer_label_values_are_found_by_range() {
        let hasher = SeedableRandomState::with_seed(1, foldhash::SharedSeed::global_fixed());
        let mut index = Index::new(&IndexDef::<crate::DynamicObject>::label("size"), hasher);
        let values = ["9", "10", "010", "x", "", "-3", "9223372036854775807", "9223372036854775808", "10"];
        for (slot, value) in (0..).zip(values) {
            index.change(Slot(slot), &[ValueText::from(value)]);
        }
        let found = |index: &Index, span| {
            let texts = index.buckets_in(span).map(|bucket| index.buckets[bucket as usize].value.as_str().to_string());
            texts.collect::<Vec<_>>()
        };
        assert_eq!(found(&index, Span::Above(9)), ["10", "010", "9223372036854775807"]);
        assert_eq!(found(&index, Span::Below(10)), ["-3", "9"]);
        assert!(found(&index, Span::Above(i64::MAX)).is_empty() && found(&index, Span::Below(-3)).is_empty());
        assert_eq!(found(&index, Span::All).len(), 8);
        assert_eq!(index.few_buckets_in(Span::Above(9), 3).map(|few| few.len()), Some(3));
        assert_eq!((index.few_buckets_in(Span::Above(9), 2), index.few_buckets_in(Span::All, 7)), (None, None));
        index.clear(Slot(2));
        index.change(Slot(0), &[ValueText::from("11")]);
        assert_eq!(found(&index, Span::Above(9)), ["10", "11", "9223372036854775807"]);
        index.check();
    }

    proptest! {
        #![proptest_config(crate::tests::cases(256))]

        /// Compares the index with a recomputation after random changes of value sets.
        #[test]
        fn buckets_equal_a_fresh_computation(
            changes in prop::collection::vec((0u32..600, prop::collection::vec(0u8..4, 0..4)), 0..80),
            clone_at in 0usize..80,
        ) {
            let mut index = index();
            let mut model = BTreeMap::<u32, BTreeSet<u8>>::new();
            for (n, (slot, values)) in changes.into_iter().enumerate() {
                let texts: Vec<_> = values.iter().map(|v| ValueText::from(v.to_string().as_str())).collect();
                index.change(Slot(slot), &texts);
                model.insert(slot, values.into_iter().collect());
                #[cfg(debug_assertions)]
                index.check();
                if n == clone_at {
                    index = index.clone();
                }
            }
            let mut want: BTreeMap<String, BTreeSet<u32>> = BTreeMap::new();
            for (slot, values) in &model {
                for value in values {
                    want.entry(value.to_string()).or_default().insert(*slot);
                }
                let first = index.value(Slot(*slot)).map(|value| values.contains(&value.parse().unwrap()));
                prop_assert_eq!(first, (!values.is_empty()).then_some(true));
            }
            let got: BTreeMap<_, BTreeSet<u32>> =
                index.values().map(|(v, _)| (v.to_string(), index.slots(v).map(|s| s.0).collect())).collect();
            prop_assert_eq!(got, want);
            prop_assert_eq!(index.objects(), model.values().filter(|values| !values.is_empty()).count());
        }
    }
}
