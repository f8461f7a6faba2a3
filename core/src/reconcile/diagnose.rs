//! [`Diagnose`]: finds out why the Pods of an unready workload do not start. It changes only the words of `Ready`.
//!
//! ```text
//! for each unready workload, until one has a cause:  Idle ─ due ─► Listing ─► Warning, if the cause is new ─► Idle
//! ```

use super::caches::{Cached, ChildRef, ChildState};
use super::io::{Notice, Request};
use super::machine::{Machine, Outcome, Procedure};
use super::rollout_reports::BLOCKED;
use super::volumes::Volumes;
use crate::controller::ending::Conclusion;
use crate::object::Condition;
use crate::operator::Readiness;
use crate::operator::children::pod_selector;
use crate::operator::json::{items, text};
use crate::operator::pods::{EVENTS, Inquiry, PODS, Workload, has_pods};
use crate::operator::readiness::{IN_PROGRESS, NOT_OBSERVED, POD_PROBLEM};
use crate::operator::ready_notes::condition;
use crate::operator::status::ProgressDelay;
use crate::time::Duration;
use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::task::{Poll, ready};

/// Its result is the cause, after the workload's kind and name.
pub(super) struct Diagnose {
    /// The requests are about the first one.
    unready: VecDeque<Arc<ChildState>>,
    state: State,
}

enum State {
    Idle,
    Listing,
    Warning,
}

impl Diagnose {
    /// `children` is their readiness, if the conclusion needs that.
    pub(super) fn start(
        machine: &mut Machine<'_>,
        parent: &dyn Cached,
        conclusion: &Conclusion,
        children: Option<&Readiness>,
    ) -> Option<Self> {
        let shows_progress = conclusion.needs_children() || matches!(conclusion, Conclusion::Waiting(..));
        if !shows_progress || machine.run.is_plan || machine.parent.is_terminating {
            return None;
        }
        let unready =
            if children.is_some_and(Readiness::is_ready) { VecDeque::new() } else { unready_workloads(machine) };
        // A cause may advise deleting a Pod, which must not precede the rescue of its volume.
        if !unready.is_empty() && Volumes::of(machine).deleted_claim(machine).is_some() {
            return None;
        }
        for record in &mut machine.memory.children {
            if let Some(inquiry) = record.inquiry.as_mut().filter(|_| unready.iter().all(|it| it.id != record.id)) {
                inquiry.ready();
            }
        }
        let now = machine.clocks.now;
        for child in &unready {
            let is_first = machine.memory.child(&child.id).inquiry.is_none();
            inquiry(machine, &child.id).unready(now, &child.masked(Inquiry::FIELDS).ok()??["metadata"]);
            if is_first && !child.was_changed {
                inquiry(machine, &child.id).message = stored_cause(machine, parent, &child.id).unwrap_or_default();
            }
        }
        Some(Diagnose { unready, state: State::Idle })
    }
}

impl Procedure for Diagnose {
    type Output = Option<String>;

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<Option<String>> {
        while let Some(child) = self.unready.front() {
            self.state = match self.state {
                State::Idle => match (due_request(machine, child), cause(machine, &child.id)) {
                    (Some(list), _) => machine.send(list, State::Listing),
                    (None, Some(cause)) => return Poll::Ready(Ok(Some(cause))),
                    (None, None) => {
                        self.unready.pop_front();
                        State::Idle
                    }
                },
                State::Listing => {
                    let earlier = cause(machine, &child.id);
                    ready!(read_list(machine, child))?;
                    let new = cause(machine, &child.id).filter(|cause| Some(cause) != earlier.as_ref());
                    new.map_or(State::Idle, |cause| machine.warn(POD_PROBLEM, cause, State::Warning))
                }
                State::Warning => ready!(machine.response()).map(|_| State::Idle)?,
            };
        }
        Poll::Ready(Ok(None))
    }
}

/// Puts a cause into `ready`. It replaces a count of Pods, which would change with each turn of a crash loop.
pub(super) fn name_cause(ready: &mut Condition, conclusion: &Conclusion, cause: String) {
    if conclusion.needs_children() && ready.reason == IN_PROGRESS {
        ready.reason = POD_PROBLEM.into();
        ready.message = cause;
    } else if ready.reason != "ReplicaFailure" {
        ready.message += &format!("; {POD_PROBLEM}: {cause}");
    }
}

/// What an earlier process has reported. It is repeated until the first list, so that a failover writes nothing.
fn stored_cause(machine: &Machine<'_>, parent: &dyn Cached, id: &ChildRef) -> Option<String> {
    let parent = parent.masked(ProgressDelay::FIELDS).ok()?;
    let ready = condition(&parent, machine.rules.ready_type());
    let message = text(&ready["message"]).split(&format!("; {BLOCKED}: ")).next()?;
    let cause =
        if ready["reason"] == POD_PROBLEM { message } else { message.split_once(&format!("; {POD_PROBLEM}: "))?.1 };
    cause.strip_prefix(&subject(machine, id)).map(String::from)
}

/// Leaves out those whose controller has not reacted yet, because their Pods say nothing about the spec.
fn unready_workloads(machine: &Machine<'_>) -> VecDeque<Arc<ChildState>> {
    let Machine { caches, parent, .. } = *machine;
    let run = &*machine.run;
    let mut others =
        Vec::from_iter(run.children.only_skipped().filter_map(|id| run.children.skipped_state(caches, id)));
    // A reconciler that waits may not have reached its workloads.
    if !run.has_pruned() {
        let stored = run.not_applied(caches, |kind| {
            if has_pods(kind.resource()) {
                kind.children(&parent.reference.uid, &parent.manager)
            } else {
                Ok(Vec::new())
            }
        });
        others = stored.unwrap_or_default();
    }
    let is_unready = |readiness: Readiness| !readiness.is_ready() && readiness.reason() != NOT_OBSERVED;
    let all = run.children.applied.iter().cloned().chain(others.into_iter().map(Arc::new));
    all.filter(|child| has_pods(caches.resource(&child.id)) && caches.readiness(child).is_ok_and(is_unready)).collect()
}

/// The list to send now. If that has to wait, it schedules the parent's next run.
fn due_request(machine: &mut Machine<'_>, child: &ChildState) -> Option<Request> {
    let Machine { caches, clocks, .. } = *machine;
    let inquiry = inquiry(machine, &child.id);
    if let Some(delay) = inquiry.delay(clocks.now, caches.pace()?) {
        machine.notify(Notice::RunAfter(delay));
        return None;
    }
    let key = &child.id.key;
    let (resource, labels, fields) = match inquiry.events_of() {
        Some(uid) => (EVENTS, String::new(), format!("involvedObject.uid={uid}")),
        None if caches.resource(&child.id).kind == "Pod" => {
            (PODS, String::new(), format!("metadata.name={}", key.name()))
        }
        None => (PODS, pod_selector(&*child.object().ok()?)?, String::new()),
    };
    Some(Request::List { resource, namespace: key.namespace().into(), labels, fields, may_be_stale: true })
}

/// A list that has failed leaves the cause as it is.
fn read_list(machine: &mut Machine<'_>, child: &ChildState) -> Outcome<()> {
    let Machine { caches, clocks, .. } = *machine;
    let response = ready!(machine.object_if_permitted());
    let object = child.object()?;
    let workload = Workload { kind: &caches.resource(&child.id).kind, object: &object };
    let inquiry = inquiry(machine, &child.id);
    match response {
        Ok(list) => inquiry.listed(clocks, workload, list.as_ref().map(|list| items(&list["items"]))),
        Err(_) => inquiry.back_off(clocks.now),
    }
    if inquiry.has_stuck_pod && caches.fleet().is_some_and(|fleet| fleet.rules().replaces_stuck_pods()) {
        machine.notify(Notice::RunAfter(Duration::ZERO));
    }
    Poll::Ready(Ok(()))
}

fn cause(machine: &mut Machine<'_>, id: &ChildRef) -> Option<String> {
    let mut message = Some(inquiry(machine, id).message.clone()).filter(|message| !message.is_empty())?;
    machine.traffic.secrets.redact(&mut message);
    Some(subject(machine, id) + &message)
}

fn subject(machine: &Machine<'_>, id: &ChildRef) -> String {
    format!("{} {}: ", machine.caches.resource(id).kind, id.key.name())
}

fn inquiry<'a>(machine: &'a mut Machine<'_>, id: &ChildRef) -> &'a mut Inquiry {
    machine.memory.child(id).inquiry.get_or_insert_default()
}
