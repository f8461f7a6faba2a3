//! The position of an object in the store.

/// Objects per chunk. Copying 64 pointers (512 bytes) is cheaper than cloning a small object, and a snapshot of 100,000
/// objects clones only 1,600 `Arc`s.
pub(super) const CHUNK: usize = 64;

/// An object's position in its store. It is stable while the object is cached, and is reused afterwards.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Slot(pub(crate) u32);

impl Slot {
    /// The first `bound` slots, in order.
    #[inline]
    pub(super) fn below(bound: usize) -> impl Iterator<Item = Slot> {
        (0..bound).map(|index| Slot(index as u32))
    }

    pub(crate) fn index(self) -> usize {
        self.0 as usize
    }
}
