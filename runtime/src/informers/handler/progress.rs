//! How far a handler has come, for warnings and for saving the cache.
//!
//! A *barrier* is a mark in a handler's ring. The handler passes it once it has processed everything before it.

// std's atomics, because shuttle would otherwise explore a switch of threads at each delivery.
use std::sync::atomic::{AtomicU64, Ordering};

/// A position in the sequence of a handler's notifications.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Marks {
    /// The barriers before it.
    pub(super) barriers: u64,
    /// The position of the last commit before it, as [`KeptObjects`](super::KeptObjects) counts. 0 without those.
    pub(super) position: u64,
}

/// What a handler is doing, and what it has processed.
///
/// It has a cache line to itself, because the handler writes it for each delivery, and the driver reads the flags beside it.
#[derive(Default)]
#[repr(align(64))]
pub(super) struct HandlerProgress {
    /// The number of the delivery in progress, counted from 1. It is 0 while the handler waits for one.
    delivery: AtomicU64,
    barriers: AtomicU64,
    position: AtomicU64,
}

impl HandlerProgress {
    #[inline]
    pub(super) fn set_delivery(&self, number: Option<u64>) {
        self.delivery.store(number.unwrap_or(0), Ordering::Relaxed);
    }

    pub(super) fn delivery(&self) -> Option<u64> {
        Some(self.delivery.load(Ordering::Relaxed)).filter(|number| *number > 0)
    }

    /// Records that everything before `marks` is processed. Returns true if that passes a barrier.
    pub(super) fn advance_to(&self, marks: Marks) -> bool {
        self.position.fetch_max(marks.position, Ordering::AcqRel);
        self.barriers.fetch_max(marks.barriers, Ordering::AcqRel) < marks.barriers
    }

    pub(super) fn processed(&self) -> Marks {
        Marks { barriers: self.barriers.load(Ordering::Acquire), position: self.position.load(Ordering::Acquire) }
    }
}
