//! [`Positions`]: a hash table that finds values which are stored elsewhere.

use hashbrown::HashTable;

/// The owner of the keys. A `dyn Fn` would compile two more functions for each caller and object type.
pub(crate) trait HashAt<P> {
    /// The hash of the key at `position`.
    fn hash_at(&self, position: P) -> u64;
}

/// The positions of values, by the hash of their keys. The caller has the keys, so none is stored twice.
///
/// A lookup takes its comparison by type, so that it is inlined. The methods that can grow the table take a trait
/// object, so that they are not compiled again for each object type.
#[derive(Clone, Default)]
pub(crate) struct Positions<P>(HashTable<P>);

impl<P: Copy + Eq> Positions<P> {
    pub(crate) fn with_capacity(capacity: usize) -> Self {
        Positions(HashTable::with_capacity(capacity))
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// How many more positions are sure to fit before the table is rebuilt.
    pub(crate) fn room(&self) -> usize {
        self.0.capacity() - self.0.len()
    }

    #[inline]
    pub(crate) fn find(&self, hash: u64, has_key: impl FnMut(&P) -> bool) -> Option<P> {
        self.0.find(hash, has_key).copied()
    }

    /// The position that [`find`](Self::find) would compare first.
    #[inline]
    pub(crate) fn first_candidate(&self, hash: u64) -> Option<P> {
        self.0.iter_hash(hash).next().copied()
    }

    /// Adds the position of a new key. `keys` is called only if the table is rebuilt.
    #[inline]
    pub(crate) fn insert(&mut self, hash: u64, position: P, keys: &dyn HashAt<P>) {
        self.0.insert_unique(hash, position, |position| keys.hash_at(*position));
    }

    pub(crate) fn reserve(&mut self, additional: usize, keys: &dyn HashAt<P>) {
        self.0.reserve(additional, |position| keys.hash_at(*position));
    }

    /// Records that a key has moved from position `old` to `new`.
    pub(crate) fn replace(&mut self, hash: u64, old: P, new: P) {
        *self.0.find_mut(hash, |other| *other == old).expect("the old position is in the table") = new;
    }

    /// Removes a position, if it is in the table.
    #[inline]
    pub(crate) fn remove(&mut self, hash: u64, position: P) {
        if let Ok(entry) = self.0.find_entry(hash, |other| *other == position) {
            entry.remove();
        }
    }
}
