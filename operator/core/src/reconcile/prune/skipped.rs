//! [`ReadSkipped`]: reads the skipped children that a filtered cache lacks. They may exist without being ours yet.

use crate::children::ApplyRequest;
use crate::reconcile::machine::StepResult;
use crate::reconcile::reads::Reads;
use crate::reconcile::{ChildRef, Machine, Request};
use core::task::{Poll, ready};

/// The first step of deciding, since pruning keeps what a skipped workload requires.
pub(super) struct ReadSkipped(Reads<ChildRef>);

impl ReadSkipped {
    pub(super) fn start(machine: &Machine<'_>) -> Self {
        let may_be_hidden = |id: &&ChildRef| {
            let kind = machine.caches.kind(id.kind);
            kind.is_filtered() && !kind.is_absent() && kind.covers(id.key.namespace()) && kind.get(&id.key).is_none()
        };
        let hidden = machine.run.children.only_skipped().filter(may_be_hidden);
        ReadSkipped(Reads::last_to_first(hidden.cloned().collect()))
    }

    pub(super) fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<()> {
        let Machine { caches, parent, .. } = *machine;
        let watch_and_get = |id: &ChildRef| {
            caches.kind(id.kind).watch(&parent.key, &id.key);
            Request::Child { kind: id.kind, key: id.key.clone(), request: ApplyRequest::GetChild }
        };
        while let Some((id, object)) = ready!(self.0.next(machine, watch_and_get, Machine::object_if_found))? {
            if let Some(object) = object {
                machine.run.children.add_uncached(id, object);
            }
        }
        Poll::Ready(Ok(()))
    }
}
