//! Reads the values of an index incrementally.
//!
//! An index may have as many values as the store has objects. To avoid holding a shared store's lock while copying all
//! of them, take one step per lock acquisition:
//!
//! ```
//! use informer_core::store::{IndexDef, Store, ValueWalk};
//! use informer_core::{Key, Obj, Uid, Version};
//!
//! let mut store = Store::<u32>::new(7);
//! store.add_index(IndexDef::new("tens", |n| **n / 10)).unwrap();
//! for n in 0..30 {
//!     store.upsert(Obj::new(Key::new("", &n.to_string()), Uid::new("u"), Version::new("1"), n));
//! }
//! let mut cursor = ValueWalk::default();
//! while cursor.step(&store, "tens", 2).unwrap() {}
//! assert_eq!(cursor.into_values::<u32>(), [0, 1, 2]);
//! ```

use super::def::IndexError;
use super::value::{IndexValue, ValueText};
use crate::store::Store;
use alloc::vec::Vec;
use core::any::type_name;

/// How often a cursor starts over before it copies all values in one step. Restarts are rare, because copying a few
/// thousand values takes about 0.1 ms.
const MAX_STARTS: u32 = 8;

/// A cursor that copies a consistent snapshot of one index's values from a store that changes between steps.
#[derive(Debug, Default)]
pub struct ValueWalk {
    /// One vector per step, so that no value is moved or dropped under the store's lock.
    parts: Vec<Vec<ValueText>>,
    /// The number of leading `parts` that predate the last restart.
    stale: usize,
    next: u32,
    /// The state of the index at the last start.
    started_at: Option<IndexState>,
    starts: u32,
}

/// Changes whenever the values of an index or their bucket numbers may have changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct IndexState {
    /// Identifies the store's set of indexes.
    generation: u64,
    turnover: u64,
}

impl ValueWalk {
    /// Copies up to `most` further values and returns whether more remain. Starts over if a value was added or removed
    /// since the last step. After several restarts it copies everything in one step.
    ///
    /// # Errors
    ///
    /// If there is no such index.
    pub fn step<T>(&mut self, store: &Store<T>, index: &str, most: usize) -> Result<bool, IndexError> {
        let index = store.index(index)?;
        let state = Some(IndexState { generation: store.indexers.generation, turnover: index.turnover() });
        if self.started_at != state {
            self.stale = self.parts.len();
            self.next = 0;
            self.started_at = state;
            self.starts += 1;
        }
        let most = if self.starts > MAX_STARTS { usize::MAX } else { most };
        let last = index.buckets().min(self.next.saturating_add(u32::try_from(most).unwrap_or(u32::MAX)));
        let mut part = Vec::with_capacity((last - self.next) as usize);
        part.extend(
            index.values_from(self.next).take_while(|(number, ..)| *number < last).map(|(_, value, _)| value.clone()),
        );
        self.parts.push(part);
        self.next = last;
        Ok(last < index.buckets())
    }

    /// The values, sorted.
    ///
    /// # Panics
    ///
    /// If `V` is not the index's value type, or its `from_text` rejects the output of its `to_text`.
    pub fn into_values<V: IndexValue>(self) -> Vec<V> {
        let value = |text: &ValueText| {
            let text = text.as_str();
            V::from_text(text).unwrap_or_else(|| {
                panic!("IndexValue::from_text of {} rejected the indexed value {text:?}", type_name::<V>())
            })
        };
        let mut values: Vec<V> = self.parts[self.stale..].iter().flatten().map(value).collect();
        values.sort_unstable();
        values
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::{Key, Obj, Uid, Version};
    use crate::store::IndexDef;
    use proptest::prelude::*;
    use std::collections::BTreeSet;
    use std::string::ToString;

    fn put(store: &mut Store<u8>, name: u8, value: u8) {
        store.upsert(Obj::new(Key::new("", &name.to_string()), Uid::new("u"), Version::new("1"), value));
    }

    proptest! {
        #![proptest_config(crate::tests::cases(256))]

        #[test]
        fn values_are_consistent_despite_changes_between_steps(
            before in prop::collection::vec((0u8..40, 0u8..40), 0..60),
            between in prop::collection::vec(prop::collection::vec((0u8..40, 0u8..40), 0..3), 0..40),
            most in 1usize..9,
            again in 0usize..40,
        ) {
            let mut store = Store::new(1);
            store.add_index(IndexDef::new("value", |n| **n)).unwrap();
            before.into_iter().for_each(|(name, value)| put(&mut store, name, value));
            let mut cursor = ValueWalk::default();
            let mut between = between.into_iter().enumerate();
            while cursor.step(&store, "value", most).unwrap() {
                let Some((step, changes)) = between.next() else { continue };
                changes.into_iter().for_each(|(name, value)| put(&mut store, name, value));
                if step == again {
                    // The recreated index has the same name but other bucket numbers.
                    drop(store.remove_index("value").unwrap());
                    store.add_index(IndexDef::new("value", |n| **n)).unwrap();
                }
            }
            let used: BTreeSet<u8> = store.iter().map(|object| **object).collect();
            prop_assert!(cursor.into_values::<u8>().into_iter().eq(used));
        }
    }

    #[test]
    fn cursor_finishes_under_constant_changes() {
        let mut store = Store::new(1);
        store.add_index(IndexDef::new("value", |n| **n)).unwrap();
        (0..100).for_each(|n| put(&mut store, n, n));
        let mut cursor = ValueWalk::default();
        let mut steps = 0;
        while cursor.step(&store, "value", 1).unwrap() {
            put(&mut store, 100 + steps, 100 + steps);
            steps += 1;
        }
        assert_eq!((u32::from(steps), cursor.into_values::<u8>().len()), (MAX_STARTS, 100 + usize::from(steps)));
    }

    #[test]
    fn step_respects_its_limit_and_fails_on_removed_index() {
        let mut store = Store::new(1);
        store.add_index(IndexDef::new("value", |n| **n)).unwrap();
        (0..10).for_each(|n| put(&mut store, n, n));
        let mut cursor = ValueWalk::default();
        for taken in [4, 8] {
            assert!(cursor.step(&store, "value", 4).unwrap());
            assert_eq!(cursor.parts.iter().map(Vec::len).sum::<usize>(), taken);
        }
        assert!(!cursor.step(&store, "value", 4).unwrap());
        drop(store.remove_index("value").unwrap());
        assert!(cursor.step(&store, "value", 4).is_err());
    }
}
