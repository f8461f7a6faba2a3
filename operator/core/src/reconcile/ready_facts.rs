//! Gathers the [`ReadyFacts`] at the end of a reconcile, and sets the timers after which they may change.

use super::caches::Cached;
use super::data_report::DataReport;
use super::diagnose::Timers;
use super::machine::Machine;
use super::ready::{Details, ReadyFacts};
use super::rollout_reports::report_blockers;
use crate::Readiness;
use crate::controller::ending::Conclusion;
use crate::status::ProgressDelay;
use alloc::format;
use alloc::string::String;
use informer_core::controller::Verdict;
use informer_core::object::Condition;

pub(super) fn ready_facts(
    machine: &mut Machine<'_>,
    cached: &dyn Cached,
    conclusion: &Conclusion,
    children: Option<Readiness>,
    pod_problem: Option<String>,
    data: &DataReport,
) -> ReadyFacts {
    let lost_data = data.lost_data.clone();
    let Some(ready) = conclusion.ready(children) else {
        // Lost data replaces `Ready` even if the conclusion has no condition, as during a short retry.
        return ReadyFacts { lost_data, ..ReadyFacts::default() };
    };
    let details = Details {
        is_of_children: conclusion.needs_children(),
        pod_problem,
        data_warning: data.warning.clone(),
        blockers: report_blockers(machine),
    };
    let mut ready = details.add_to(ready);
    withhold_progress(machine, cached, conclusion, &mut ready);
    let is_waiting = matches!(conclusion, Conclusion::Waiting(..));
    let has_given_up = matches!(conclusion, Conclusion::Failed(Verdict::GiveUp(_)));
    let second_installation = second_installation(machine);
    ReadyFacts { lost_data, second_installation, conclusion: Some(ready), is_waiting, has_given_up }
}

/// The `Ready` of a parent whose child another installation keeps changing. It schedules the run that clears it.
fn second_installation(machine: &mut Machine<'_>) -> Option<Condition> {
    let mut writes = machine.memory.children().iter().filter_map(|child| child.memory.writes.as_ref());
    let (names, left) = writes.find_map(|it| it.installations(machine.clocks.now, machine.rules.lease.as_ref()))?;
    machine.run_after(left);
    Some(Readiness::in_progress("Contested", format!("{names}, undo each other's changes; remove one")).into())
}

/// Keeps the stored message in `ready` if only a child's progress has changed, such as its count of ready Pods. That
/// saves a write for each Pod. It schedules the run that writes the new message.
fn withhold_progress(machine: &mut Machine<'_>, cached: &dyn Cached, conclusion: &Conclusion, ready: &mut Condition) {
    let progress = &mut machine.memory.progress;
    if !conclusion.needs_children() || !machine.rules.writes_ready() {
        return progress.clear();
    }
    let parent = || cached.masked(ProgressDelay::FIELDS).unwrap_or_default();
    if let Some(left) = progress.withhold(machine.clocks.now, parent, machine.rules.ready_type(), ready) {
        let timer = Timers::after(machine, conclusion).regular;
        machine.notify(timer(left));
    }
}
