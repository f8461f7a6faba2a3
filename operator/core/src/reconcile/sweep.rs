//! [`Sweep`]: deletes the distant children of a parent that is gone, which the garbage collector would leave.
//!
//! ```text
//! ReadingChild, each that the cache does not show enough of ─► ReadingParent ─► Deleting, each one
//! ```
//!
//! It runs for a key that the cache of the parents lacks. That proves nothing, since a selector may hide the parent.
//! Only a read of the parent does:
//!
//! | The response | A child is |
//! |---|---|
//! | The parent with the uid in the child's marker | left |
//! | A parent with another uid, or a 404 that names the parent | deleted, unless it holds data |
//! | Any other, such as a 403, a timeout, or the 404 of a version that is not served | left, and the run fails |
//!
//! The children are looked at first, so none of them is of a parent that was created after that read. A child that has
//! changed since then fails the precondition of its delete.

use super::caches::{Caches, ChildRef, Unwanted};
use super::failure::{ErrorClass, Failure};
use super::io::{ChildEffect, Request, dynamic};
use super::machine::{Machine, Procedure, StepResult};
use crate::children::{ApplyRequest, Deletion, Leftover, Prunable, Refusal, Stored, distant_index_value};
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::task::{Poll, ready};
use informer_core::object::{DynamicObject, Key, Obj};
use serde_json::json;

/// One sweep. If one child cannot be deleted, the others still are, and the result is the first failure.
pub struct Sweep {
    unread: Vec<ChildRef>,
    /// The children to delete if their parent is gone.
    prunable: Vec<(ChildRef, Stored, Prunable)>,
    deletions: Vec<(ChildRef, Deletion)>,
    first_failure: Option<Failure>,
    state: State,
}

enum State {
    Starting,
    ReadingChild(ChildRef),
    ReadingParent,
    Deleting { child: ChildRef, reason: String },
    Done,
}

impl Sweep {
    /// What stands for the parent with this `key` in the machine of a sweep. It has no real uid or version.
    pub fn stand_in(caches: &dyn Caches, key: &Key) -> Result<Obj<DynamicObject>, Failure> {
        let parents = &caches.rules().parents;
        let metadata = json!({"namespace": key.namespace(), "name": key.name(), "uid": "gone", "resourceVersion": "1"});
        let parent = json!({"apiVersion": parents.api_version(), "kind": parents.kind, "metadata": metadata});
        dynamic(parent.to_string().as_bytes(), parents)
    }

    /// Starts a sweep. The parent of `machine` is a [stand-in](Self::stand_in).
    pub fn start(machine: &mut Machine<'_>) -> Result<Self, Failure> {
        let Machine { caches, parent, .. } = *machine;
        let mut sweep = Sweep {
            unread: Vec::new(),
            prunable: Vec::new(),
            deletions: Vec::new(),
            first_failure: None,
            state: State::Starting,
        };
        let value = distant_index_value(&machine.rules.parents, &parent.key, &parent.manager);
        for (kind, cache) in caches.distant_kinds().filter(|(_, cache)| !cache.is_absent()) {
            for Unwanted { key, cached, .. } in cache.distant(&value, &|_| false)? {
                let id = ChildRef { kind, key };
                match cached {
                    Some(cached) => sweep.consider(machine, id, Stored::Cached(cached.to_json()?)),
                    None => sweep.unread.push(id),
                }
            }
        }
        Ok(sweep)
    }

    fn consider(&mut self, machine: &Machine<'_>, id: ChildRef, stored: Stored) {
        // A restore from a backup can bring a child before its parent, and nothing would bring the data back.
        if machine.rules.policy.holds_data(machine.caches.resource(&id), stored.object()) {
            return;
        }
        let leftover = machine.parent.distant_leftover(&stored);
        if let Leftover::Delete(prunable) = leftover {
            self.prunable.push((id, stored, prunable));
        } else if leftover == Leftover::Read {
            self.unread.push(id);
        }
    }

    /// Reads the next child, and after the last one the parent.
    fn read_next(&mut self, machine: &mut Machine<'_>) -> State {
        match self.unread.pop() {
            Some(id) => machine.send_for_child(&id, ApplyRequest::GetChild, State::ReadingChild(id.clone())),
            None if self.prunable.is_empty() => State::Done,
            None => machine.send(Request::GetParent, State::ReadingParent),
        }
    }

    fn delete_next(&mut self, machine: &mut Machine<'_>) -> State {
        let Some((child, deletion)) = self.deletions.pop() else { return State::Done };
        let state = State::Deleting { child: child.clone(), reason: deletion.reason.clone() };
        machine.send_for_child(&child, ApplyRequest::Delete(deletion), state)
    }
}

impl Procedure for Sweep {
    type Output = ();

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<()> {
        loop {
            self.state = match &self.state {
                State::Starting => self.read_next(machine),
                State::ReadingChild(id) => {
                    match ready!(machine.object_if_found()) {
                        Ok(Some(child)) => self.consider(machine, id.clone(), Stored::Read(child)),
                        Ok(None) => {}
                        Err(failure) => _ = self.first_failure.get_or_insert(failure),
                    }
                    self.read_next(machine)
                }
                State::ReadingParent => {
                    let live = match ready!(machine.object()) {
                        Err(failure) if failure.refusal() == Refusal::NotFound => None,
                        result => Some(result?),
                    };
                    for (id, stored, prunable) in self.prunable.drain(..) {
                        let deletion = Deletion::after_parent(stored.object(), prunable, live.as_ref());
                        self.deletions.extend(deletion.map(|deletion| (id, deletion)));
                    }
                    self.delete_next(machine)
                }
                State::Deleting { child, reason } => {
                    let kind = &machine.caches.resource(child).kind;
                    match ready!(machine.response()) {
                        Ok(_) => machine.child_changed(ChildEffect::Deleted, kind, &child.key, reason.clone()),
                        Err(failure) if failure.is(ErrorClass::NotFound) => {}
                        Err(failure) => _ = self.first_failure.get_or_insert(failure),
                    }
                    self.delete_next(machine)
                }
                State::Done => return Poll::Ready(self.first_failure.take().map_or(Ok(()), Err)),
            };
        }
    }
}
