//! Bitset blocks of 64 slots, one per chunk of the store.
//!
//! The objects of an index bucket are often adjacent. A [`Block`] is a chunk's number and one bit per slot, so a
//! namespace of 500 adjacent objects takes eight or nine blocks, and a fully selected chunk is handled in one step.

use super::slot::{CHUNK, Slot};
use smallvec::SmallVec;

const _: () = assert!(CHUNK == u64::BITS as usize, "a block has a bit for each slot of a chunk");

/// A slot's number shifted right by this is its chunk's number.
const CHUNK_SHIFT: u32 = CHUNK.ilog2();

/// The number of a page of 65,536 slots, shifted left by this, is the number of its first chunk.
const PAGE_SHIFT: u32 = u16::BITS - CHUNK_SHIFT;

/// A list of blocks. Up to 32 need no allocation.
pub(crate) type Blocks = SmallVec<Block, 32>;

/// Some slots of one chunk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Block {
    /// The chunk's number.
    pub(crate) number: u32,
    /// One bit for each slot of the chunk.
    pub(crate) bits: u64,
}

impl Block {
    pub(crate) fn len(self) -> usize {
        self.bits.count_ones() as usize
    }

    /// The slots, in ascending order.
    pub(crate) fn slots(self) -> impl Iterator<Item = Slot> {
        Bits(self.bits).map(move |bit| Slot(self.number << CHUNK_SHIFT | bit))
    }

    /// Keeps only the slots for which `wanted` is true.
    pub(crate) fn only(self, mut wanted: impl FnMut(Slot) -> bool) -> Block {
        let unwanted = self.slots().filter(|slot| !wanted(*slot)).map(|slot| 1 << (slot.0 % 64));
        Block { bits: unwanted.fold(self.bits, |bits, bit: u64| bits & !bit), ..self }
    }
}

/// Groups ascending slots into blocks.
pub(super) fn gather(slots: impl Iterator<Item = u32>, each: &mut impl FnMut(Block)) {
    let last = slots.fold(Block { number: 0, bits: 0 }, |mut block, slot| {
        if slot >> CHUNK_SHIFT != block.number {
            emit(block, each);
            block = Block { number: slot >> CHUNK_SHIFT, bits: 0 };
        }
        block.bits |= 1 << (slot % 64);
        block
    });
    emit(last, each);
}

/// Groups the slots of one page into blocks. `high` is their upper 16 bits, and `lows` their lower ones, ascending.
///
/// A full chunk is recognized from its first and last slot: 64 strictly ascending values that span 63 have no gap.
pub(super) fn gather_lows(high: u16, lows: &[u16], each: &mut impl FnMut(Block)) {
    let number = |low: u16| u32::from(high) << PAGE_SHIFT | u32::from(low >> CHUNK_SHIFT);
    let mut rest = lows;
    let mut block = Block { number: 0, bits: 0 };
    while let Some((&low, after)) = rest.split_first() {
        if number(low) != block.number {
            emit(block, each);
            block = Block { number: number(low), bits: 0 };
        }
        if low % 64 == 0 && rest.get(63) == Some(&(low | 63)) {
            block.bits = !0;
            rest = &rest[64..];
        } else {
            block.bits |= 1 << (low % 64);
            rest = after;
        }
    }
    emit(block, each);
}

/// Passes a block to `each` unless it is empty.
pub(super) fn emit(block: Block, each: &mut impl FnMut(Block)) {
    if block.bits != 0 {
        each(block);
    }
}

/// Sorts the blocks and merges those of the same chunk.
pub(crate) fn merge(blocks: &mut Blocks) {
    blocks.sort_unstable_by_key(|block| block.number);
    blocks.dedup_by(|next, kept| {
        let same = next.number == kept.number;
        if same {
            kept.bits |= next.bits;
        }
        same
    });
}

/// Iterates over the indexes of the set bits, in ascending order.
#[derive(Clone)]
pub(super) struct Bits(pub(super) u64);

impl Iterator for Bits {
    type Item = u32;

    #[inline]
    fn next(&mut self) -> Option<u32> {
        if self.0 == 0 {
            return None;
        }
        let bit = self.0.trailing_zeros();
        self.0 &= self.0 - 1;
        Some(bit)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let left = self.0.count_ones() as usize;
        (left, Some(left))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;
    use std::vec::Vec;

    fn slots(blocks: &[Block]) -> Vec<u32> {
        blocks.iter().flat_map(|block| block.slots()).map(|slot| slot.0).collect()
    }

    fn are_sorted_and_nonempty(blocks: &[Block]) -> bool {
        blocks.is_sorted_by(|a, b| a.number < b.number) && blocks.iter().all(|block| block.bits != 0)
    }

    /// Runs of adjacent slots, some of which cover whole chunks.
    fn runs() -> impl Strategy<Value = BTreeSet<u16>> {
        prop::collection::vec((any::<u16>(), 1u16..200), 0..8).prop_map(|runs| {
            let slots = runs.into_iter().flat_map(|(from, len)| from..from.saturating_add(len));
            slots.collect()
        })
    }

    proptest! {
        #[test]
        fn gathered_blocks_contain_exactly_their_slots(lows in runs(), high in 0u16..3) {
            let lows: Vec<u16> = lows.into_iter().collect();
            let all: Vec<u32> = lows.iter().map(|low| u32::from(high) << 16 | u32::from(*low)).collect();
            let mut plain = Blocks::new();
            let mut quick = Blocks::new();
            gather(all.iter().copied(), &mut |block| plain.push(block));
            gather_lows(high, &lows, &mut |block| quick.push(block));
            prop_assert_eq!(&plain, &quick);
            prop_assert!(are_sorted_and_nonempty(&plain));
            prop_assert_eq!(plain.iter().map(|block| block.len()).sum::<usize>(), all.len());
            let odd: Blocks = plain.iter().map(|block| block.only(|slot| slot.0 % 2 == 1)).collect();
            prop_assert!(slots(&odd).into_iter().eq(all.iter().copied().filter(|slot| slot % 2 == 1)));
            prop_assert_eq!(slots(&plain), all);
        }

        #[test]
        fn merge_yields_the_union(several in prop::collection::vec(runs(), 0..4)) {
            let mut blocks = Blocks::new();
            for lows in &several {
                gather(lows.iter().copied().map(u32::from), &mut |block| blocks.push(block));
            }
            merge(&mut blocks);
            let all: BTreeSet<u32> = several.iter().flatten().copied().map(u32::from).collect();
            prop_assert!(are_sorted_and_nonempty(&blocks));
            prop_assert!(slots(&blocks).into_iter().eq(all));
        }
    }
}
