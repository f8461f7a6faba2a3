//! Reads the values of an index incrementally.
//!
//! An index may have as many values as a store has objects. Whoever shares a store must not hold it until all of them are
//! copied, and so takes a step each time it has it:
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
//! let mut walk = ValueWalk::default();
//! while walk.step(&store, "tens", 2).unwrap() {}
//! assert_eq!(walk.into_values::<u32>(), [0, 1, 2]);
//! ```

use super::def::IndexError;
use super::value::{IndexValue, ValueText};
use crate::store::Store;
use alloc::vec::Vec;
use core::any::type_name;

/// How often a walk begins anew because values came or went; then it takes all at once. A few thousand values take a tenth of a
/// millisecond, in which hardly any comes.
const ANEW: u32 = 8;

/// The values of one index as they are at one instant, on their way out of a store that changes meanwhile.
#[derive(Debug, Default)]
pub struct ValueWalk {
    /// One for each step: none is moved or dropped while the store is held.
    parts: Vec<Vec<ValueText>>,
    /// How many of them are from before the walk began anew.
    stale: usize,
    next: u32,
    /// Which indexes the store had, and which values this one, when the walk began.
    of: Option<(u64, u64)>,
    begun: u32,
}

impl ValueWalk {
    /// Takes the next values, at most so many. False if there are no more. If one came or went since the last step, it begins
    /// anew; after some times it takes all in one step.
    ///
    /// # Errors
    ///
    /// If there is no such index.
    pub fn step<T>(&mut self, store: &Store<T>, index: &str, most: usize) -> Result<bool, IndexError> {
        let index = store.index(index)?;
        let of = Some((store.indexers.generation, index.turnover()));
        if self.of != of {
            (self.stale, self.next, self.of) = (self.parts.len(), 0, of);
            self.begun += 1;
        }
        let most = if self.begun > ANEW { usize::MAX } else { most };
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
    /// If `V` does not read a text which it wrote, or is not the type of the index.
    pub fn into_values<V: IndexValue>(self) -> Vec<V> {
        let value = |text: &ValueText| {
            let text = text.as_str();
            V::from_text(text).unwrap_or_else(|| {
                panic!("{} reads what it wrote (the law of IndexValue), but not {text:?}", type_name::<V>())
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
        #[test]
        fn the_values_are_of_one_instant_whatever_happens_between_the_steps(
            before in prop::collection::vec((0u8..40, 0u8..40), 0..60),
            between in prop::collection::vec(prop::collection::vec((0u8..40, 0u8..40), 0..3), 0..40),
            most in 1usize..9,
            again in 0usize..40,
        ) {
            let mut store = Store::new(1);
            store.add_index(IndexDef::new("value", |n| **n)).unwrap();
            before.into_iter().for_each(|(name, value)| put(&mut store, name, value));
            let (mut walk, mut between) = (ValueWalk::default(), between.into_iter().enumerate());
            while walk.step(&store, "value", most).unwrap() {
                let Some((step, changes)) = between.next() else { continue };
                changes.into_iter().for_each(|(name, value)| put(&mut store, name, value));
                if step == again {
                    // The same name, and other buckets.
                    drop(store.remove_index("value").unwrap());
                    store.add_index(IndexDef::new("value", |n| **n)).unwrap();
                }
            }
            let used: BTreeSet<u8> = store.iter().map(|object| **object).collect();
            prop_assert!(walk.into_values::<u8>().into_iter().eq(used));
        }
    }

    #[test]
    fn a_walk_ends_although_values_come_all_the_time() {
        let mut store = Store::new(1);
        store.add_index(IndexDef::new("value", |n| **n)).unwrap();
        (0..100).for_each(|n| put(&mut store, n, n));
        let (mut walk, mut steps) = (ValueWalk::default(), 0);
        while walk.step(&store, "value", 1).unwrap() {
            put(&mut store, 100 + steps, 100 + steps);
            steps += 1;
        }
        assert_eq!((u32::from(steps), walk.into_values::<u8>().len()), (ANEW, 100 + usize::from(steps)));
    }

    #[test]
    fn a_step_takes_no_more_than_it_is_told_to_and_an_index_that_is_gone_is_an_error() {
        let mut store = Store::new(1);
        store.add_index(IndexDef::new("value", |n| **n)).unwrap();
        (0..10).for_each(|n| put(&mut store, n, n));
        let mut walk = ValueWalk::default();
        for taken in [4, 8] {
            assert!(walk.step(&store, "value", 4).unwrap());
            assert_eq!(walk.parts.iter().map(Vec::len).sum::<usize>(), taken);
        }
        assert!(!walk.step(&store, "value", 4).unwrap());
        drop(store.remove_index("value").unwrap());
        assert!(walk.step(&store, "value", 4).is_err());
    }
}
