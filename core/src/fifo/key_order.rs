//! [`KeyOrder`]: a queue of distinct keys that finds the position of each.

use crate::object::Key;
use alloc::collections::{BTreeMap, VecDeque};

/// Keys in the order of their arrival. The caller keeps their values in a parallel queue, because a map that held them
/// would be compiled for each object type.
#[derive(Default)]
pub(super) struct KeyOrder {
    keys: VecDeque<Key>,
    /// The sequence number of each key in `keys`.
    numbers: BTreeMap<Key, u64>,
    /// The sequence number of the first key.
    first: u64,
}

impl KeyOrder {
    /// Appends `key` unless it is queued, and returns its position.
    pub(super) fn insert(&mut self, key: &Key) -> usize {
        if let Some(position) = self.position(key.as_str()) {
            return position;
        }
        let position = self.keys.len();
        self.numbers.insert(key.clone(), self.first + position as u64);
        self.keys.push_back(key.clone());
        position
    }

    /// The number of keys in front of `key`, if it is queued.
    pub(super) fn position(&self, key: &str) -> Option<usize> {
        Some((self.numbers.get(key)? - self.first) as usize)
    }

    pub(super) fn pop(&mut self) -> Option<Key> {
        let key = self.keys.pop_front()?;
        self.numbers.remove(&key);
        self.first += 1;
        Some(key)
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = &Key> {
        self.keys.iter()
    }
}
