//! The order in which ready keys are handed out: first in, first out within each [`Priority`].

use alloc::collections::VecDeque;

/// How urgent a key is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Priority {
    /// Backlog, such as an initial list or a resync. It gets one turn in eight while normal keys are waiting.
    Low,
    /// Handed out ahead of low-priority keys.
    #[default]
    Normal,
}

/// The priority that the queue keeps for one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rank {
    Normal,
    Low,
    /// Like `Low`, but the end of a delay or of the key's processing does not raise it. Only an add does.
    Demoted,
}

impl Rank {
    pub(super) fn priority(self) -> Priority {
        match self {
            Rank::Normal => Priority::Normal,
            Rank::Low | Rank::Demoted => Priority::Low,
        }
    }

    /// The priority with which the key returns to the queue if it is not added.
    pub(super) fn returning(self) -> Priority {
        match self {
            Rank::Normal | Rank::Low => Priority::Normal,
            Rank::Demoted => Priority::Low,
        }
    }

    /// The rank of a key that is not ready, after an add with `priority`.
    pub(super) fn after_add(self, priority: Priority) -> Rank {
        match (priority, self) {
            (Priority::Normal, _) => Rank::Normal,
            (Priority::Low, Rank::Normal | Rank::Low) => Rank::Low,
            (Priority::Low, Rank::Demoted) => Rank::Demoted,
        }
    }
}

/// Normal keys in a row before a waiting low-priority key gets a turn. Live changes keep most of the workers, and a
/// backlog still drains under constant load.
const NORMAL_TURNS: u8 = 7;

/// Fills the position of a slot that has left the low-priority list, so that the other positions stay valid.
const GAP: u32 = u32::MAX;

/// Where a key is among those of low priority. It is packed so that an entry's `Stage` takes five bytes and not eight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C, packed)]
pub(super) struct LowPosition(u32);

/// The slots of the ready keys.
#[derive(Default)]
pub(super) struct Ready {
    normal: VecDeque<u32>,
    /// The keys of low priority. Never starts with [`GAP`].
    low: VecDeque<u32>,
    /// The position of the front of `low`. Positions wrap around.
    low_front: u32,
    len: usize,
    /// Normal keys handed out since the front of `low` began to wait.
    turns: u8,
}

impl Ready {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    #[inline]
    pub(super) fn push(&mut self, slot: u32) {
        self.len += 1;
        self.normal.push_back(slot);
    }

    /// Returns the position to pass to [`promote`](Self::promote).
    pub(super) fn push_low(&mut self, slot: u32) -> LowPosition {
        self.len += 1;
        self.low.push_back(slot);
        LowPosition(self.low_front.wrapping_add(self.low.len() as u32 - 1))
    }

    /// Moves a low-priority slot behind the normal ones.
    pub(super) fn promote(&mut self, LowPosition(position): LowPosition) {
        let index = position.wrapping_sub(self.low_front) as usize;
        self.normal.push_back(core::mem::replace(&mut self.low[index], GAP));
        self.trim();
    }

    /// Takes the first normal key, or the first low-priority key if it is their turn.
    #[inline]
    pub(super) fn pop(&mut self) -> Option<u32> {
        self.len = self.len.checked_sub(1)?;
        match self.low.front_mut() {
            Some(front) if self.normal.is_empty() || self.turns == NORMAL_TURNS => {
                let slot = core::mem::replace(front, GAP);
                self.turns = 0;
                self.trim();
                return Some(slot);
            }
            Some(_) => self.turns += 1,
            None => self.turns = 0,
        }
        self.normal.pop_front()
    }

    /// Like [`pop`](Self::pop), but skips the keys of low priority. If it was their turn, they get the next `pop`.
    pub(super) fn pop_normal(&mut self) -> Option<u32> {
        let slot = self.normal.pop_front()?;
        self.len -= 1;
        self.turns = if self.low.is_empty() { 0 } else { NORMAL_TURNS.min(self.turns + 1) };
        Some(slot)
    }

    /// Removes the gaps at the front of `low`.
    fn trim(&mut self) {
        while self.low.front() == Some(&GAP) {
            self.low.pop_front();
            self.low_front = self.low_front.wrapping_add(1);
        }
    }

    /// Removes the slots for which `keep` is false. The others keep their positions.
    pub(super) fn retain(&mut self, mut keep: impl FnMut(u32) -> bool) {
        self.normal.retain(|slot| keep(*slot));
        for slot in &mut self.low {
            if *slot != GAP && !keep(*slot) {
                *slot = GAP;
            }
        }
        self.trim();
        self.len = self.iter().count();
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &u32> {
        self.normal.iter().chain(self.low.iter().filter(|slot| **slot != GAP))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::{QueueConfig, WorkQueue};
    use crate::time::Time;
    use alloc::vec::Vec;
    use proptest::prelude::*;

    fn take(queue: &mut WorkQueue<u32>) -> Option<u32> {
        let (key, ticket) = queue.get(Time::ZERO)?;
        queue.done(Time::ZERO, ticket);
        Some(key)
    }

    #[test]
    fn low_priority_keys_get_every_eighth_turn_under_constant_load() {
        let mut queue = WorkQueue::new(QueueConfig::new(1));
        queue.add_with_priority(Time::ZERO, 1, Priority::Low);
        queue.add_with_priority(Time::ZERO, 2, Priority::Low);
        let step = |_| {
            queue.add(Time::ZERO, 0);
            take(&mut queue).unwrap()
        };
        assert_eq!((0..17).map(step).collect::<Vec<_>>(), [0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 2, 0]);
    }

    #[test]
    fn retain_ready_frees_keys_and_keeps_the_order_of_the_others() {
        let mut queue = WorkQueue::new(QueueConfig::new(1));
        for key in 0..10 {
            queue.add_with_priority(Time::ZERO, key, if key < 6 { Priority::Low } else { Priority::Normal });
        }
        queue.retain_ready(|key| key % 2 == 1);
        assert_eq!((queue.len(), queue.tracked()), (5, 5));
        queue.add(Time::ZERO, 3);
        assert_eq!(core::iter::from_fn(|| take(&mut queue)).collect::<Vec<_>>(), [7, 9, 3, 1, 5]);
    }

    proptest! {
        #[test]
        fn priorities_match_two_plain_lists(steps in prop::collection::vec((0..3, 0..12u32), 0..200)) {
            let mut queue = WorkQueue::new(QueueConfig::new(1));
            queue.ready.low_front = u32::MAX - 5;
            let mut normal = Vec::new();
            let mut low = Vec::new();
            let mut turns = 0;
            for (operation, key) in steps {
                if operation == 0 {
                    queue.add(Time::ZERO, key);
                    low.retain(|other| *other != key);
                    normal.extend((!normal.contains(&key)).then_some(key));
                } else if operation == 1 {
                    queue.add_with_priority(Time::ZERO, key, Priority::Low);
                    low.extend((!normal.contains(&key) && !low.contains(&key)).then_some(key));
                } else if !low.is_empty() && (normal.is_empty() || turns == 7) {
                    turns = 0;
                    prop_assert_eq!(take(&mut queue), Some(low.remove(0)));
                } else if !normal.is_empty() {
                    turns = if low.is_empty() { 0 } else { turns + 1 };
                    prop_assert_eq!(take(&mut queue), Some(normal.remove(0)));
                }
                prop_assert_eq!(queue.len(), normal.len() + low.len());
            }
        }
    }
}
