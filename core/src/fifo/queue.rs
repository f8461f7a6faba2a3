//! Selects an informer's queue by [`QueueKind`].

use super::in_order::InOrderQueue;
use super::per_key::PerKeyQueue;
use crate::object::{Obj, Version};
use crate::store::{Commit, Item, Spare, Staged};
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;

/// The order in which an informer applies watch events.
///
/// With either kind, a list is applied atomically, the changes to one object stay in order, and every change up to the
/// store's resource version is applied.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub enum QueueKind {
    /// In the order received; see [`InOrderQueue`].
    #[default]
    InOrder,
    /// Each decoded batch is grouped by object, in the order of each object's first change, as in
    /// [`DeltaFifo`](super::DeltaFifo). Useful if a handler saves work when an object's changes arrive together.
    DeltaFifo,
}

impl fmt::Display for QueueKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            QueueKind::InOrder => "in order",
            QueueKind::DeltaFifo => "delta fifo",
        })
    }
}

/// One of the two.
pub(crate) enum Queue<T> {
    InOrder(InOrderQueue<T>),
    /// Apart, so that the other one costs no more memory for it.
    PerKey(Box<PerKeyQueue<T>>),
}

impl<T> Queue<T> {
    pub(crate) fn new(kind: QueueKind) -> Self {
        match kind {
            QueueKind::InOrder => Queue::InOrder(InOrderQueue::default()),
            QueueKind::DeltaFifo => Queue::PerKey(Box::default()),
        }
    }

    /// Queues one event of a watch. An object that is not told because of it goes to `unwanted`.
    pub(crate) fn push(&mut self, item: Item<T>, unwanted: &mut Vec<Obj<T>>) {
        match self {
            Queue::InOrder(queue) => queue.push(item),
            Queue::PerKey(queue) => queue.push(item, unwanted),
        }
    }

    /// Queues changes that were fed together.
    pub(crate) fn push_together(&mut self, items: Vec<Item<T>>, unwanted: &mut Vec<Obj<T>>) {
        match self {
            Queue::InOrder(queue) => queue.push_together(items),
            Queue::PerKey(queue) => items.into_iter().for_each(|item| queue.push(item, unwanted)),
        }
    }

    /// Memory for changes that are to be pushed together.
    pub(crate) fn take_memory(&mut self) -> Vec<Item<T>> {
        match self {
            Queue::InOrder(queue) => queue.take_memory(),
            Queue::PerKey(_) => Vec::new(),
        }
    }

    /// Forgets what waits, and gives the objects of it to `unwanted`.
    pub(crate) fn clear(&mut self, unwanted: &mut Vec<Obj<T>>) {
        match self {
            Queue::InOrder(queue) => queue.clear(unwanted),
            Queue::PerKey(queue) => queue.clear(unwanted),
        }
    }

    /// Queues a complete list, which stands for `version`.
    pub(crate) fn replace(&mut self, staged: Staged<T>, version: Version) {
        match self {
            Queue::InOrder(queue) => queue.replace(staged, version),
            Queue::PerKey(queue) => queue.replace(staged, version),
        }
    }

    /// Queues the word of the server that everything up to `version` was sent.
    pub(crate) fn bookmark(&mut self, version: Version) {
        match self {
            Queue::InOrder(queue) => queue.bookmark(version),
            Queue::PerKey(queue) => queue.bookmark(version),
        }
    }

    /// Takes back the memory of a commit that is done, where the next one can use it.
    pub(crate) fn give_back(&mut self, spare: Spare<T>) {
        match self {
            Queue::InOrder(queue) => queue.give_back(spare),
            Queue::PerKey(_) => drop(spare),
        }
    }

    /// The next commit. `None` if nothing waits.
    pub(crate) fn pop(&mut self) -> Option<Commit<T>> {
        match self {
            Queue::InOrder(queue) => queue.pop(),
            Queue::PerKey(queue) => queue.pop(),
        }
    }
}
