//! [`FollowUp`]: runs for one of the library's own timers after a complete reconcile, without the reconciler.
//!
//! ```text
//! Listing, for each workload that is due ─► Writing, if the withheld progress is due ─► done
//!    └─ a cause or the workload has changed    └─ `Ready` has changed, or the write fails ─► a reconcile takes over
//! ```
//!
//! It never reports a cause, because a cause may quote a Secret's value, which only a reconcile can redact.

use super::caches::{Cached, ChildRef, ChildState};
use super::diagnose::{Timers, due_request, inquiry, is_known, read_list};
use super::machine::{Machine, Procedure, StepResult};
use super::status::WriteStatus;
use crate::status::{ProgressDelay, StatusReport};
use alloc::vec::Vec;
use core::task::{Poll, ready};
use informer_core::time::Duration;

/// The run that a [`FollowUpAfter`](super::Notice::FollowUpAfter) has asked for. It sets the timers again that are not
/// due.
pub struct FollowUp<'a> {
    cached: &'a dyn Cached,
    /// The requests are about the last one.
    workloads: Vec<ChildRef>,
    state: State,
}

enum State {
    Idle,
    Listing(ChildState),
    Writing(Option<WriteStatus>),
    NeedsReconcile,
    Done,
}

impl<'a> FollowUp<'a> {
    /// Follows up on the last reconcile of `cached`.
    pub fn start(machine: &mut Machine<'_>, cached: &'a dyn Cached) -> Self {
        let records = machine.memory.children().iter();
        let scheduled = records.filter(|record| record.inquiry.as_ref().is_some_and(|it| it.is_scheduled()));
        let workloads = scheduled.map(|record| record.id.clone()).collect();
        // A predicate or a pause may have kept a change of the parent from running it.
        let is_unchanged = machine.memory.status.is_at(machine.parent);
        FollowUp { cached, workloads, state: if is_unchanged { State::Idle } else { State::NeedsReconcile } }
    }

    fn next(&mut self, machine: &mut Machine<'_>) -> State {
        let timers = Timers::after_complete(machine);
        while let Some(id) = self.workloads.last() {
            let inquiry = inquiry(machine.memory, id);
            let child = machine.caches.cached_child(id);
            let Some(child) = child.filter(|child| is_known(inquiry, child) && !inquiry.has_news()) else {
                return State::NeedsReconcile;
            };
            if let Some(list) = due_request(machine, &child, timers) {
                return machine.send(list, State::Listing(child));
            }
            self.workloads.pop();
        }
        match machine.memory.progress.due().map(|due| due.since(machine.clocks.now)) {
            None => State::Done,
            Some(Duration::ZERO) => self.write_progress(machine).unwrap_or(State::NeedsReconcile),
            Some(left) => {
                machine.notify((timers.regular)(left));
                State::Done
            }
        }
    }

    fn write_progress(&self, machine: &mut Machine<'_>) -> Option<State> {
        let ready_type = machine.rules.ready_type();
        let ready = machine.memory.progress.withheld(&self.cached.masked(ProgressDelay::FIELDS).ok()?, ready_type)?;
        let mut update = StatusReport::default().update(machine.parent, ready_type, [ready].into());
        update.writes_generation = machine.rules.writes_generation();
        WriteStatus::start(machine, update, self.cached).ok().map(State::Writing)
    }
}

impl Procedure for FollowUp<'_> {
    type Output = ();

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<()> {
        loop {
            self.state = match &mut self.state {
                State::Idle => self.next(machine),
                State::Listing(child) => {
                    ready!(read_list(machine, child)).map_or(State::NeedsReconcile, |()| State::Idle)
                }
                State::Writing(write) => match ready!(write.advance(machine)) {
                    Ok(written) if written.has_changed => {
                        machine.memory.progress.clear();
                        State::Done
                    }
                    Ok(_) | Err(_) => State::NeedsReconcile,
                },
                State::NeedsReconcile => {
                    machine.run_after(Duration::ZERO);
                    State::Done
                }
                State::Done => return Poll::Ready(Ok(())),
            };
        }
    }
}
