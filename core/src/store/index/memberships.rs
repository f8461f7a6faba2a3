//! [`Memberships`]: the buckets of an index that each object is in.
//!
//! It behaves like a `Vec<Vec<u32>>` that is indexed by slot. Most objects are in one bucket or none, and take four
//! bytes here.

use super::postings;
use crate::store::bitset::{self, Block};
use crate::store::slot::{CHUNK, Slot};
use alloc::boxed::Box;
use alloc::vec::Vec;

/// The slots of one page. A page is 1 KiB: an index over few objects costs no more.
const PAGE: usize = 256;

const _: () = assert!(PAGE.is_multiple_of(CHUNK), "`slots_in_any` needs whole store chunks");

/// The bucket numbers of each slot.
#[derive(Clone, Default)]
pub(super) struct Memberships {
    /// One entry per slot. It is paged because growing one array would copy it while readers wait for the lock.
    #[allow(clippy::vec_box)] // the box is the point: growing moves a pointer, not a kilobyte
    pages: Vec<Box<[Packed; PAGE]>>,
    several: Lists,
}

impl Memberships {
    /// The buckets of `slot`, in ascending order.
    #[inline]
    pub(super) fn of(&self, slot: Slot) -> &[u32] {
        self.buckets(self.entry(slot))
    }

    /// The bucket of `slot`, if it is in exactly one.
    #[inline]
    pub(super) fn only_bucket(&self, slot: Slot) -> Option<u32> {
        if let Membership::One(bucket) = self.entry(slot).unpack() { Some(*bucket) } else { None }
    }

    #[inline]
    pub(super) fn is_in_none(&self, slot: Slot) -> bool {
        *self.entry(slot) == Packed::NONE
    }

    /// Replaces the buckets of `slot` with `buckets`, which are sorted.
    #[inline]
    pub(super) fn set(&mut self, slot: Slot, buckets: &[u32]) {
        let page = slot.index() / PAGE;
        if page >= self.pages.len() {
            self.pages.resize_with(page + 1, || Box::new([Packed::NONE; PAGE]));
        }
        let entry = &mut self.pages[page][slot.index() % PAGE];
        if let Membership::Several { list } = entry.unpack() {
            self.several.remove(list);
        }
        *entry = match buckets {
            [] => Packed::NONE,
            [one] => Packed(*one),
            several => Packed::list(self.several.insert(several.into())),
        };
    }

    /// Passes the slots that are in any bucket to `each`, as one block per chunk of the store.
    pub(super) fn slots_in_any(&self, mut each: impl FnMut(Block)) {
        let chunks = self.pages.iter().flat_map(|page| page.as_chunks::<CHUNK>().0);
        for (number, entries) in (0..).zip(chunks) {
            // The chunk's first slot becomes the lowest bit.
            let is_member = entries.iter().rev().map(|entry| u64::from(*entry != Packed::NONE));
            bitset::emit(Block { number, bits: is_member.fold(0, |bits, bit| bits << 1 | bit) }, &mut each);
        }
    }

    #[inline]
    fn entry(&self, slot: Slot) -> &Packed {
        self.pages.get(slot.index() / PAGE).map_or(&Packed::NONE, |page| &page[slot.index() % PAGE])
    }

    #[inline]
    fn buckets<'a>(&'a self, entry: &'a Packed) -> &'a [u32] {
        match entry.unpack() {
            Membership::None => &[],
            Membership::One(bucket) => core::slice::from_ref(bucket),
            Membership::Several { list } => &self.several.lists[list],
        }
    }

    /// Asserts that `objects` slots are in a bucket, and that they have `memberships` buckets together.
    #[cfg(debug_assertions)]
    pub(super) fn check(&self, objects: usize, memberships: usize) {
        let entries = self.pages.iter().flat_map(|page| page.iter());
        let counts: Vec<usize> = entries.map(|entry| self.buckets(entry).len()).collect();
        assert_eq!(counts.iter().sum::<usize>(), memberships, "slots and buckets must have the same memberships");
        assert_eq!(counts.iter().filter(|count| **count > 0).count(), objects, "the object count is wrong");
        assert_eq!(counts.iter().filter(|count| **count > 1).count(), self.several.len(), "no list without its slot");
    }
}

/// Converts the position of a new bucket to its number.
///
/// # Panics
///
/// If there are 2^31 values, because a higher number does not fit in a [`Packed`].
pub(super) fn bucket_number(position: usize) -> u32 {
    assert!(position < Packed::FIRST_LIST as usize, "an index holds at most 2^31 values");
    position as u32
}

/// The buckets of one slot.
enum Membership<'a> {
    None,
    One(&'a u32),
    /// The position of the buckets in [`Lists`].
    Several {
        list: usize,
    },
}

/// A [`Membership`] in four bytes.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Packed(u32);

impl Packed {
    const NONE: Packed = Packed(u32::MAX);
    /// Lower numbers are those of buckets.
    const FIRST_LIST: u32 = 1 << 31;

    /// # Panics
    ///
    /// If 2^31 - 1 objects have several values.
    fn list(list: usize) -> Packed {
        let max_lists = (Packed::NONE.0 - Packed::FIRST_LIST) as usize;
        assert!(list < max_lists, "an index holds at most 2^31 - 1 objects with several values");
        Packed(Packed::FIRST_LIST + list as u32)
    }

    #[inline]
    fn unpack(&self) -> Membership<'_> {
        if self.0 < Packed::FIRST_LIST {
            Membership::One(&self.0)
        } else if *self == Packed::NONE {
            Membership::None
        } else {
            Membership::Several { list: (self.0 - Packed::FIRST_LIST) as usize }
        }
    }
}

/// The bucket numbers of objects with several values.
#[derive(Clone, Default)]
struct Lists {
    lists: Vec<Box<[u32]>>,
    free: Vec<usize>,
}

impl Lists {
    fn insert(&mut self, list: Box<[u32]>) -> usize {
        match self.free.pop() {
            Some(number) => {
                self.lists[number] = list;
                number
            }
            None => {
                postings::make_room(&mut self.lists);
                self.lists.push(list);
                self.lists.len() - 1
            }
        }
    }

    fn remove(&mut self, number: usize) {
        self.lists[number] = Box::default();
        self.free.push(number);
    }

    #[cfg(debug_assertions)]
    fn len(&self) -> usize {
        self.lists.len() - self.free.len()
    }
}
