//! An indexed min-heap of the delayed keys' due times.
//!
//! The heap reports each timer's new position by calling `moved(slot, position)`. A timer can thus be made earlier or
//! removed, and no stale timer outlives its key. Each node has four children, so a million timers are ten levels deep,
//! and a sift reads one or two cache lines per level.

use crate::time::Time;
use alloc::vec::Vec;

/// The position of a slot that has no timer.
pub(super) const NO_TIMER: u32 = u32::MAX;

/// Marks a delay that has reserved no token.
pub(super) const NO_TOKEN: Time = Time::from_nanos(u64::MAX);

const CHILDREN: usize = 4;

/// When one slot is due.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timer {
    pub(super) at: Time,
    /// When the bucket's token for this delay is available, which may be before `at`.
    pub(super) token: Time,
    /// Breaks ties in the order in which timers were set. It wraps after 2^32 timers, when two that are due in the same
    /// nanosecond may swap. That is accepted to halve the field's size.
    order: u32,
    pub(super) slot: u32,
}

impl Timer {
    fn is_before(&self, other: &Timer) -> bool {
        (self.at, self.order) < (other.at, other.order)
    }
}

/// The timers of the delayed keys, earliest first.
#[derive(Clone, Debug, Default)]
pub(super) struct Timers {
    heap: Vec<Timer>,
    last_order: u32,
}

impl Timers {
    pub(super) fn len(&self) -> usize {
        self.heap.len()
    }

    pub(super) fn first(&self) -> Option<&Timer> {
        self.heap.first()
    }

    #[inline]
    pub(super) fn has_due(&self, now: Time) -> bool {
        self.heap.first().is_some_and(|timer| timer.at <= now)
    }

    pub(super) fn get(&self, position: u32) -> Option<&Timer> {
        self.heap.get(position as usize)
    }

    pub(super) fn get_mut(&mut self, position: u32) -> Option<&mut Timer> {
        self.heap.get_mut(position as usize)
    }

    /// Sets a timer for a slot that has none.
    pub(super) fn set(&mut self, at: Time, slot: u32, token: Time, moved: impl FnMut(u32, u32)) {
        let timer = Timer { at, order: self.next_order(), slot, token };
        self.heap.push(timer);
        self.sift_up(self.heap.len() - 1, moved);
    }

    /// Makes the timer at `position` due at `at`, if that is earlier.
    pub(super) fn make_earlier(&mut self, position: u32, at: Time, moved: impl FnMut(u32, u32)) {
        let order = self.next_order();
        let timer = &mut self.heap[position as usize];
        if at < timer.at {
            timer.at = at;
            timer.order = order;
            self.sift_up(position as usize, moved);
        }
    }

    fn next_order(&mut self) -> u32 {
        self.last_order = self.last_order.wrapping_add(1);
        self.last_order
    }

    /// Takes out the first timer if it is due at `now`.
    pub(super) fn pop_due(&mut self, now: Time, moved: impl FnMut(u32, u32)) -> Option<Timer> {
        let due = *self.heap.first().filter(|timer| timer.at <= now)?;
        self.heap.swap_remove(0);
        if !self.heap.is_empty() {
            self.sift_down(0, moved);
        }
        Some(due)
    }

    /// Removes the timer at `position`. No timer may be due at time zero.
    pub(super) fn remove(&mut self, position: u32, mut moved: impl FnMut(u32, u32)) {
        self.make_earlier(position, Time::ZERO, &mut moved);
        self.pop_due(Time::ZERO, moved);
    }

    /// Takes out all timers, in no particular order.
    pub(super) fn take(&mut self) -> Vec<Timer> {
        core::mem::take(&mut self.heap)
    }

    fn sift_up(&mut self, mut at: usize, mut moved: impl FnMut(u32, u32)) {
        let timer = self.heap[at];
        while at > 0 {
            let parent = (at - 1) / CHILDREN;
            if !timer.is_before(&self.heap[parent]) {
                break;
            }
            self.heap[at] = self.heap[parent];
            moved(self.heap[at].slot, at as u32);
            at = parent;
        }
        self.heap[at] = timer;
        moved(timer.slot, at as u32);
    }

    fn sift_down(&mut self, mut at: usize, mut moved: impl FnMut(u32, u32)) {
        let timer = self.heap[at];
        loop {
            let children = at * CHILDREN + 1..self.heap.len().min(at * CHILDREN + 1 + CHILDREN);
            let Some(least) = children.reduce(|a, b| if self.heap[b].is_before(&self.heap[a]) { b } else { a }) else {
                break;
            };
            if !self.heap[least].is_before(&timer) {
                break;
            }
            self.heap[at] = self.heap[least];
            moved(self.heap[at].slot, at as u32);
            at = least;
        }
        self.heap[at] = timer;
        moved(timer.slot, at as u32);
    }

    /// Asserts the heap order, and that each slot has the position of its timer.
    pub(super) fn check(&self, position: impl Fn(u32) -> u32) {
        for (at, timer) in self.heap.iter().enumerate() {
            let parent = &self.heap[at.saturating_sub(1) / CHILDREN];
            assert!(at == 0 || parent.is_before(timer), "the timer at {at} is due before its parent");
            assert_eq!(position(timer.slot), at as u32, "slot {} has lost its timer", timer.slot);
        }
    }
}
