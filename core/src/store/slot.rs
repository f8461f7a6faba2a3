//! The position of an object in the store.

/// Objects per chunk. 64 pointers are 512 bytes: a copy is cheaper than the clone of a small object, and 100,000
/// objects make 1,600 counts per snapshot.
pub(super) const CHUNK: usize = 64;

/// Where an object lies in its store; stable while it lives there, used again afterwards.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Slot(pub(crate) u32);

impl Slot {
    pub(crate) fn index(self) -> usize {
        self.0 as usize
    }
}
