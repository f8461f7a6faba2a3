//! [`PendingTable`]: the pending objects of each namespace, without their type.

use crate::fifo::QueueKind;
use crate::informer::pending::{AnyPending, Pending};
use alloc::boxed::Box;
use slab::Slab;

/// One [`Pending`] for each machine of a multi-namespace informer, by row number.
pub(super) trait PendingTable {
    /// Adds an empty row, and returns its number.
    fn add_row(&mut self, queue: QueueKind) -> usize;
    fn row(&mut self, row: usize) -> &mut dyn AnyPending;
    fn remove_row(&mut self, row: usize);
}

/// The rows are boxed, so that the row of a removed namespace takes little memory.
pub(super) type Table<T> = Slab<Box<Pending<T>>>;

impl<T> PendingTable for Table<T> {
    fn add_row(&mut self, queue: QueueKind) -> usize {
        self.insert(Box::new(Pending::new(queue)))
    }

    fn row(&mut self, row: usize) -> &mut dyn AnyPending {
        &mut *self[row]
    }

    fn remove_row(&mut self, row: usize) {
        self.remove(row);
    }
}
