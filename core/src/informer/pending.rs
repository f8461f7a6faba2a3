//! [`Pending`]: the objects that an informer holds between decoding and the commit.
//!
//! This part of the machine is compiled for each object type, so it only moves objects. The decisions are in
//! [`Control`](super::control::Control), which sees it as an [`AnyPending`].
//!
//! ```text
//! list items ─► staged ─┐
//! watch events ─────────┼─► fifo ──► commit ─► Output::Commit
//! manual input ─► fed ──┘
//!
//! superseded or aborted ─► unwanted ─► Output::Unwanted
//! ```

use super::manual::{Fed, ManualWork};
use crate::decode::Decoded;
use crate::fifo::{Queue, QueueKind};
use crate::object::{Obj, Version};
use crate::store::{BadItem, Change, Commit, Item, Staged, VersionUpdate};
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::mem::take;

/// The objects of one list and watch that have not reached the driver.
pub(super) struct Pending<T> {
    fed: VecDeque<Fed<T>>,
    staged: Staged<T>,
    /// New values for preloaded objects. They are the same states, so they need not wait for the end of their list.
    replacements: Vec<Item<T>>,
    pub(super) fifo: Queue<T>,
    commit: Option<Commit<T>>,
    unwanted: Vec<Obj<T>>,
    /// An output for `unwanted` is waiting to be polled.
    is_announced: bool,
}

/// Where the items of a decode job go.
#[derive(Clone, Copy)]
pub(super) enum Destination {
    Staged,
    Queue,
    Unwanted,
}

/// What a commit or a manual input consists of.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Content {
    List,
    Changes,
}

/// A [`Pending`] without its object type.
pub(super) trait AnyPending {
    /// Quarantines the staged objects that have no resource version.
    fn require_versions(&mut self);
    /// The first staged item that could not be decoded.
    fn first_bad(&self) -> Option<&BadItem>;
    /// Queues the staged items as a complete list.
    fn queue_staged(&mut self, version: Version, rolled_back: bool);
    fn queue_empty_list(&mut self, version: Version);
    fn queue_bookmark(&mut self, version: Version);
    /// Queues the oldest manual input, which must exist.
    fn queue_fed(&mut self) -> Content;
    /// Pops a commit from the queue for [`Pending::take_commit`]. `None` if the queue is empty.
    fn prepare_commit(&mut self) -> Option<Content>;
    fn discard_staged(&mut self);
    /// Discards everything but a prepared commit.
    fn discard_all(&mut self);
    /// True if there are unwanted objects. After that, false until [`Pending::take_unwanted`] is called.
    fn announce_unwanted(&mut self) -> bool;
}

impl<T> Pending<T> {
    pub(super) fn new(queue: QueueKind) -> Self {
        Pending {
            fed: VecDeque::new(),
            staged: Staged::default(),
            replacements: Vec::new(),
            fifo: Queue::new(queue),
            commit: None,
            unwanted: Vec::new(),
            is_announced: false,
        }
    }

    pub(super) fn add_decoded(&mut self, destination: Destination, decoded: Decoded<T>) {
        for item in decoded.replacements {
            match destination {
                Destination::Staged => self.replacements.push(item),
                Destination::Queue | Destination::Unwanted => item.discard(&mut self.unwanted),
            }
        }
        for item in decoded.items {
            match destination {
                Destination::Staged => self.staged.push(item),
                Destination::Queue => self.fifo.push(item, &mut self.unwanted),
                Destination::Unwanted => item.discard(&mut self.unwanted),
            }
        }
        self.unwanted.append(self.staged.discarded_mut());
    }

    pub(super) fn add_fed(&mut self, fed: Fed<T>) {
        self.fed.push_back(fed);
    }

    pub(super) fn discard_fed(&mut self, fed: Fed<T>) {
        fed.discard(&mut self.unwanted);
    }

    pub(super) fn take_commit(&mut self) -> Commit<T> {
        self.commit.take().expect("a commit was prepared")
    }

    pub(super) fn take_unwanted(&mut self) -> Vec<Obj<T>> {
        self.is_announced = false;
        take(&mut self.unwanted)
    }
}

impl<T> AnyPending for Pending<T> {
    fn require_versions(&mut self) {
        self.staged.require_versions();
    }

    fn first_bad(&self) -> Option<&BadItem> {
        self.staged.first_bad()
    }

    fn queue_staged(&mut self, version: Version, rolled_back: bool) {
        self.fifo.replace(take(&mut self.staged).complete(rolled_back), version);
    }

    fn queue_empty_list(&mut self, version: Version) {
        self.fifo.replace(Staged::default(), version);
    }

    fn queue_bookmark(&mut self, version: Version) {
        self.fifo.bookmark(version);
    }

    fn queue_fed(&mut self) -> Content {
        match self.fed.pop_front().expect("a manual input is pending").into_work(&mut self.unwanted) {
            ManualWork::Changes(items) => {
                self.fifo.push_batch(items, &mut self.unwanted);
                Content::Changes
            }
            ManualWork::List(staged, version) => {
                self.fifo.replace(staged, version);
                Content::List
            }
        }
    }

    fn prepare_commit(&mut self) -> Option<Content> {
        debug_assert!(self.commit.is_none(), "Input::Committed was passed before its Output::Commit was polled");
        self.commit = if self.replacements.is_empty() {
            self.fifo.pop()
        } else {
            let change = Change::Events(take(&mut self.replacements));
            Some(Commit { change, version: VersionUpdate::Keep, notifications: Vec::new(), scope: None })
        };
        Some(if self.commit.as_ref()?.is_list() { Content::List } else { Content::Changes })
    }

    fn discard_staged(&mut self) {
        take(&mut self.staged).discard(&mut self.unwanted);
    }

    fn discard_all(&mut self) {
        while let Some(fed) = self.fed.pop_front() {
            self.discard_fed(fed);
        }
        self.discard_staged();
        while let Some(commit) = self.fifo.pop() {
            commit.discard(&mut self.unwanted);
        }
    }

    fn announce_unwanted(&mut self) -> bool {
        let is_new = !self.unwanted.is_empty() && !self.is_announced;
        self.is_announced |= is_new;
        is_new
    }
}
