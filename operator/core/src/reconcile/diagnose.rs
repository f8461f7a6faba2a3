//! [`Diagnose`]: finds out why the Pods of an unready workload do not start. It changes only the words of `Ready`.
//!
//! A cause reads like `Deployment web: container app of Pod web-1 cannot pull the image typo`. Pods are not watched, so
//! each workload has an [`Inquiry`] in memory, which keeps its last cause and decides when the next list is due.

use super::caches::{Cached, ChildContent, ChildRef, ChildState};
use super::io::{Notice, Request};
use super::machine::{Machine, Procedure, StepResult};
use super::memory::ParentMemory;
use super::ready::pod_problem_in;
use super::stuck_pod::may_replace_stuck_pods;
use super::volumes::Volumes;
use crate::Readiness;
use crate::children::pod_selector;
use crate::controller::ending::Conclusion;
use crate::pods::{EVENTS, Inquiry, PODS, Workload, has_pods};
use crate::readiness::{NOT_OBSERVED, POD_PROBLEM};
use crate::status::ProgressDelay;
use crate::view::{condition, metadata};
use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use core::task::{Poll, ready};
use informer_core::time::Duration;

/// Its result is the cause of the first workload that has one.
pub(super) struct Diagnose {
    /// The requests are about the first one.
    unready: VecDeque<Arc<ChildState>>,
    timers: Timers,
    state: State,
}

enum State {
    Idle,
    /// Lists the Pods or their Events.
    Listing,
    /// Records a new cause as an Event.
    Warning,
}

/// Whether the library's own timers start a follow-up or a whole reconcile.
#[derive(Clone, Copy)]
pub(super) struct Timers {
    /// Makes the notice for the next list of Pods, or for withheld progress. By default, reconcilers poll by these.
    pub(super) regular: fn(Duration) -> Notice,
    /// Makes the notice for a list that the rate limit has postponed. Its regular timer has fired already.
    postponed: fn(Duration) -> Notice,
}

impl Timers {
    const RECONCILES: Timers = Timers { regular: Notice::RunAfter, postponed: Notice::RunAfter };

    /// A reconciler that is not complete may be waiting for the same Pods, so every timer runs it.
    pub(super) fn after(machine: &Machine<'_>, conclusion: &Conclusion) -> Self {
        let is_complete = matches!(conclusion, Conclusion::Complete(_)) && !machine.run.is_plan();
        if is_complete && machine.caches.pace().is_some() {
            Timers::after_complete(machine)
        } else {
            Timers::RECONCILES
        }
    }

    pub(super) fn after_complete(machine: &Machine<'_>) -> Self {
        let skips_reconciles = machine.rules.policy.skips_timer_reconciles;
        let regular = if skips_reconciles { Notice::FollowUpAfter } else { Notice::RunAfter };
        Timers { regular, postponed: Notice::FollowUpAfter }
    }
}

impl Diagnose {
    /// Returns `None` if no diagnosis applies, or if one of the workloads cannot be read. `children` is their
    /// readiness, if the conclusion needs that.
    pub(super) fn start(
        machine: &mut Machine<'_>,
        parent: &dyn Cached,
        conclusion: &Conclusion,
        children: Option<&Readiness>,
    ) -> Option<Self> {
        reset_timers(machine.memory);
        let shows_progress = conclusion.needs_children() || matches!(conclusion, Conclusion::Waiting(..));
        if !shows_progress || machine.run.is_plan() || machine.parent.is_terminating {
            return None;
        }
        let unready =
            if children.is_some_and(Readiness::is_ready) { VecDeque::new() } else { unready_workloads(machine) };
        // A cause may advise deleting a Pod, which would lose the volume of a deleted claim.
        if !unready.is_empty() && Volumes::of(machine).deleted_claim(machine).is_some() {
            return None;
        }

        forget_ready(machine.memory, &unready);
        for child in &unready {
            let is_readable = record_unready(machine, parent, child);
            if !is_readable {
                return None;
            }
        }
        Some(Diagnose { unready, timers: Timers::after(machine, conclusion), state: State::Idle })
    }
}

impl Procedure for Diagnose {
    type Output = Option<String>;

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<Option<String>> {
        while let Some(child) = self.unready.front() {
            self.state = match self.state {
                State::Idle => {
                    // A new cause is recorded at once. It becomes the result only when no further list is due.
                    let is_new = inquiry(machine.memory, &child.id).take_news();
                    let cause = cause(machine, &child.id);
                    if let Some(cause) = cause.as_ref().filter(|_| is_new) {
                        machine.warn(POD_PROBLEM, cause.clone(), State::Warning)
                    } else if let Some(list) = due_request(machine, child, self.timers) {
                        machine.send(list, State::Listing)
                    } else if cause.is_some() {
                        return Poll::Ready(Ok(cause));
                    } else {
                        self.unready.pop_front();
                        State::Idle
                    }
                }
                State::Listing => ready!(read_list(machine, child)).map(|()| State::Idle)?,
                State::Warning => ready!(machine.completion()).map(|()| State::Idle)?,
            };
        }
        Poll::Ready(Ok(None))
    }
}

/// Forgets the timers of the last run, even if no diagnosis follows. [`due_request`] sets those that are still due.
fn reset_timers(memory: &mut ParentMemory) {
    for inquiry in memory.children_mut().iter_mut().filter_map(|record| record.inquiry.as_mut()) {
        inquiry.unschedule();
    }
}

/// Forgets the cause of each workload that is not among `unready`.
fn forget_ready(memory: &mut ParentMemory, unready: &VecDeque<Arc<ChildState>>) {
    for record in memory.children_mut() {
        let Some(inquiry) = &mut record.inquiry else { continue };
        if unready.iter().all(|child| child.id != record.id) {
            inquiry.ready();
        }
    }
}

/// Brings the inquiry of an unready workload up to date. Returns false if the workload cannot be read.
fn record_unready(machine: &mut Machine<'_>, parent: &dyn Cached, child: &ChildState) -> bool {
    // After a successful run, the stored `Ready` has no cause but those that this process knows.
    let is_first_sight = !machine.memory.has_succeeded() && machine.memory.child(&child.id).inquiry.is_none();
    let stored = if is_first_sight && !child.was_changed { stored_cause(machine, parent, &child.id) } else { None };

    let inquiry = inquiry(machine.memory, &child.id);
    if !is_known(inquiry, child) {
        let Ok(Some(workload)) = child.masked(Inquiry::FIELDS) else { return false };
        inquiry.unready(machine.clocks.now, metadata(&workload));
    }
    if let Some(cause) = stored {
        inquiry.message = cause;
    }
    true
}

/// The cause that an earlier process has found for `id`. The stored `Ready` is the only record of it. It is repeated
/// until a list shows another, so that a failover writes nothing.
fn stored_cause(machine: &Machine<'_>, parent: &dyn Cached, id: &ChildRef) -> Option<String> {
    let parent = parent.masked(ProgressDelay::FIELDS).ok()?;
    let ready = condition(&parent, machine.rules.ready_type());
    pod_problem_in(ready.reason(), ready.message())?.strip_prefix(&subject(machine, id)).map(String::from)
}

/// The workloads to diagnose. Those whose controller has not reacted yet are left out, because their Pods say nothing
/// about the spec.
fn unready_workloads(machine: &Machine<'_>) -> VecDeque<Arc<ChildState>> {
    let caches = machine.caches;
    let run = &*machine.run;
    let others = if run.has_pruned() {
        run.children.only_skipped().filter_map(|id| run.children.skipped_state(caches, id)).collect()
    } else {
        // A reconciler that waits may not have reached its workloads.
        machine.children_not_applied(has_pods).unwrap_or_default()
    };
    let is_unready = |readiness: Readiness| !readiness.is_ready() && readiness.reason() != NOT_OBSERVED;
    let all = run.children.applied().iter().cloned().chain(others.into_iter().map(Arc::new));
    all.filter(|child| has_pods(caches.resource(&child.id)) && caches.readiness(child).is_ok_and(is_unready)).collect()
}

/// True if `child` is cached, in the version that `inquiry` has recorded as unready.
pub(super) fn is_known(inquiry: &Inquiry, child: &ChildState) -> bool {
    matches!(&child.content, ChildContent::Cached(cached) if inquiry.is_about(Some(cached.identity().1.as_str())))
}

/// The list to send now. If that has to wait, it sets one of the `timers`.
pub(super) fn due_request(machine: &mut Machine<'_>, child: &ChildState, timers: Timers) -> Option<Request> {
    let inquiry = inquiry(machine.memory, &child.id);
    if let Some(delay) = inquiry.delay(machine.clocks.now, machine.caches.pace()?) {
        let timer = if inquiry.is_postponed() { timers.postponed } else { timers.regular };
        machine.notify(timer(delay));
        return None;
    }
    let key = &child.id.key;
    Some(match inquiry.events_of() {
        Some(uid) => Request::by_fields(EVENTS, key.namespace(), format!("involvedObject.uid={uid}"), true),
        None if machine.caches.resource(&child.id).kind == "Pod" => {
            Request::by_fields(PODS, key.namespace(), format!("metadata.name={}", key.name()), true)
        }
        None => Request::pods_of(key, pod_selector(&*child.object().ok()?)?, true),
    })
}

/// Takes the response to a [`due_request`]. A list that has failed leaves the cause as it is.
pub(super) fn read_list(machine: &mut Machine<'_>, child: &ChildState) -> StepResult<()> {
    let Machine { caches, clocks, .. } = *machine;
    let response = ready!(machine.items_if_permitted());
    let object = child.object()?;
    let workload = Workload { kind: &caches.resource(&child.id).kind, object: &object };
    let inquiry = inquiry(machine.memory, &child.id);
    match response {
        Ok(items) => {
            inquiry.listed(clocks, workload, items.as_deref());
            if let Some(pace) = caches.pace() {
                inquiry.limit_events(clocks.now, pace);
            }
        }
        Err(_) => inquiry.back_off(clocks.now),
    }
    // Only the apply of the StatefulSet replaces such a Pod.
    if inquiry.has_stuck_pod && may_replace_stuck_pods(caches, &machine.parent.key) {
        machine.run_after(Duration::ZERO);
    }
    Poll::Ready(Ok(()))
}

/// The last known cause, after its [`subject`] and without the values of Secrets.
fn cause(machine: &mut Machine<'_>, id: &ChildRef) -> Option<String> {
    let mut message = inquiry(machine.memory, id).message.clone();
    if message.is_empty() {
        return None;
    }
    machine.traffic.secrets.redact(&mut message);
    Some(subject(machine, id) + &message)
}

fn subject(machine: &Machine<'_>, id: &ChildRef) -> String {
    format!("{} {}: ", machine.caches.resource(id).kind, id.key.name())
}

pub(super) fn inquiry<'a>(memory: &'a mut ParentMemory, id: &ChildRef) -> &'a mut Inquiry {
    memory.child(id).inquiry.get_or_insert_default()
}
