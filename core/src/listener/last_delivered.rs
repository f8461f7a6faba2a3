//! Remembers the last object delivered for each key.
//!
//! It stores one object handle per key and no separate copy of the key.
//!
//! ```
//! use informer_core::__private::listener::LastDelivered;
//! use informer_core::{Key, Obj, Uid, Version};
//!
//! let pod = |version: &str| Obj::new(Key::new("web", "a"), Uid::new("u"), Version::new(version), ());
//! let mut seen = LastDelivered::new(7);
//! assert!(seen.put(pod("1")).is_none());
//! assert_eq!(seen.put(pod("2")).unwrap().version().as_str(), "1");
//! assert_eq!(seen.get(&Key::new("web", "a")).unwrap().version().as_str(), "2");
//! assert!(seen.remove(&Key::new("web", "a")).is_some() && seen.is_empty());
//! ```

use crate::object::{Key, Obj};
use core::fmt;
use core::hash::BuildHasher;
use foldhash::fast::FixedState;
use hashbrown::HashTable;
use hashbrown::hash_table::Entry;

/// One object per key.
pub struct LastDelivered<T> {
    table: HashTable<Obj<T>>,
    hasher: FixedState,
}

impl<T> LastDelivered<T> {
    /// Creates an empty table. `seed` seeds its hasher and should be unpredictable in production, because object names
    /// are untrusted.
    pub fn new(seed: u64) -> Self {
        LastDelivered { table: HashTable::new(), hasher: FixedState::with_seed(seed) }
    }

    /// The number of keys.
    pub fn len(&self) -> usize {
        self.table.len()
    }

    /// True if there are no keys.
    pub fn is_empty(&self) -> bool {
        self.table.is_empty()
    }

    /// Returns the last delivered object for this key.
    pub fn get<S: AsRef<str>>(&self, key: &Key<S>) -> Option<&Obj<T>> {
        self.table.find(self.hasher.hash_one(key), |seen| seen.key() == *key)
    }

    /// Stores `object` and returns the previous object for its key.
    pub fn put(&mut self, object: Obj<T>) -> Option<Obj<T>> {
        let LastDelivered { table, hasher } = self;
        let hash = hasher.hash_one(object.key());
        match table.entry(hash, |seen| seen.key() == object.key(), |seen| hasher.hash_one(seen.key())) {
            Entry::Occupied(mut found) => Some(core::mem::replace(found.get_mut(), object)),
            Entry::Vacant(free) => {
                free.insert(object);
                None
            }
        }
    }

    /// Removes and returns the object for this key.
    pub fn remove<S: AsRef<str>>(&mut self, key: &Key<S>) -> Option<Obj<T>> {
        let found = self.table.find_entry(self.hasher.hash_one(key), |seen| seen.key() == *key);
        found.ok().map(|found| found.remove().0)
    }
}

impl<T> LastDelivered<T> {
    /// Removes and returns all objects.
    pub(crate) fn take(&mut self) -> impl Iterator<Item = Obj<T>> + use<T> {
        core::mem::take(&mut self.table).into_iter()
    }
}

impl<T> fmt::Debug for LastDelivered<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} seen", self.len())
    }
}
