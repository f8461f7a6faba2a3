//! [`ReadSkipped`]: reads the skipped children that a filtered cache lacks. They may exist without being ours yet.

use super::caches::ChildRef;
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
            unread: machine.run.children().only_skipped().filter(may_be_hidden).cloned().collect(),
            reading: None,
        }
    }

    pub(super) fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<()> {
        loop {
            if let Some(id) = &self.reading {
                if let Some(object) = ready!(machine.object_if_found())? {
                    machine.run.children_mut().add_uncached(id.clone(), object);
                }
            }
            let Some(id) = self.unread.pop() else { return Poll::Ready(Ok(())) };
            machine.caches.kind(id.kind).watch(&machine.parent.key, &id.key);
            self.reading = machine.send_for_child(&id, ApplyRequest::GetChild, Some(id.clone()));
        }
    }
}
