//! [`ReadSkipped`]: reads the skipped children that a filtered cache lacks. They may exist without being ours yet.

use super::caches::{Caches, ChildContent, ChildRef, ChildState};
use super::children::Children;
use super::failure::ErrorClass;
use super::machine::{Machine, Outcome};
use crate::operator::children::ApplyRequest;
use alloc::vec::Vec;
use core::task::{Poll, ready};

/// The first part of pruning, which keeps what a skipped workload requires.
pub(super) struct ReadSkipped {
    unread: Vec<ChildRef>,
    reading: Option<ChildRef>,
}

impl ReadSkipped {
    pub(super) fn start(machine: &Machine<'_>) -> Self {
        let may_be_hidden = |id: &&ChildRef| {
            let kind = machine.caches.kind(id.kind);
            kind.is_filtered() && !kind.is_absent() && kind.covers(id.key.namespace()) && kind.get(&id.key).is_none()
        };
        ReadSkipped {
            unread: machine.run.children.only_skipped().filter(may_be_hidden).cloned().collect(),
            reading: None,
        }
    }

    pub(super) fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<()> {
        loop {
            if let Some(id) = &self.reading {
                match ready!(machine.object()) {
                    Err(failure) if failure.is(ErrorClass::NotFound) => {}
                    result => _ = machine.run.children.uncached.insert(id.clone(), result?),
                }
            }
            let Some(id) = self.unread.pop() else { return Poll::Ready(Ok(())) };
            machine.caches.kind(id.kind).watch(&machine.parent.key, &id.key);
            self.reading = machine.send_for_child(&id, ApplyRequest::GetChild, Some(id.clone()));
        }
    }
}

impl Children {
    /// A skipped child as it is cached, or as it was read.
    pub(super) fn skipped_state(&self, caches: &dyn Caches, id: &ChildRef) -> Option<ChildState> {
        let read = || Some(caches.child_state(id.clone(), ChildContent::Parsed(self.uncached.get(id)?.clone())));
        caches.cached_child(id).or_else(read)
    }
}
