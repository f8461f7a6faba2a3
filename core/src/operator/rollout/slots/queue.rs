//! [`WaitQueue`]: the parents that wait for a slot, in the order of their ranks and then of their keys.

use crate::object::Key;
use alloc::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::operator::rollout) enum Rank {
    Canary,
    /// It has failed at an earlier revision, of which this one may be the correction.
    FailedEarlier,
    Edited,
    Ready,
    /// It has become unready recently, or its reconciles have failed, so its result says little about the revision.
    Unready,
    /// It has nothing to lose.
    Broken,
    /// In the older form, its children are ready but its reconciles have failed. It may keep its slot for ever.
    Failing,
}

#[derive(Default)]
pub(super) struct WaitQueue {
    /// The value is true for a witness: a healthy, unedited parent, which may take the spare slot.
    order: BTreeMap<(Rank, Key), bool>,
    ranks: BTreeMap<Key, Rank>,
}

impl WaitQueue {
    pub(super) fn insert(&mut self, key: &Key, rank: Rank, is_witness: bool) {
        self.remove(key);
        self.ranks.insert(key.clone(), rank);
        self.order.insert((rank, key.clone()), is_witness);
    }

    pub(super) fn remove(&mut self, key: &Key) {
        if let Some(rank) = self.ranks.remove(key) {
            self.order.remove(&(rank, key.clone()));
        }
    }

    pub(super) fn ranks(&self) -> &BTreeMap<Key, Rank> {
        &self.ranks
    }

    pub(super) fn in_order(&self) -> impl Iterator<Item = &(Rank, Key)> {
        self.order.keys()
    }

    pub(super) fn first_witness(&self) -> Option<&Key> {
        self.order.iter().find(|(_, is_witness)| **is_witness).map(|((_, key), _)| key)
    }
}
