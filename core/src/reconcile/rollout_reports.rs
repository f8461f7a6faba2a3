//! Reports a rollout that has stopped, and a release that bypasses the rollout.

use super::caches::ChildRef;
use super::inputs::changed_inputs;
use super::io::{Limitation, Notice};
use super::machine::Machine;
use crate::operator::Readiness;
use crate::operator::plan::ObjectName;
use crate::operator::rollout::{Candidate, Census, keeps_running};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// The reason of the Event, which also introduces its text in the message of `Ready`.
pub(super) const BLOCKED: &str = "RolloutBlocked";

/// Keeps the message within the 1 KiB of an Event.
const MAX_NAMED: usize = 3;

/// The parents whose slots stop a rollout or delay a rollback, as a waiting parent reports them.
pub(super) struct Blockers {
    /// It goes into `Ready`.
    pub(super) message: String,
    /// Set if the parent is the first to wait in a stopped rollout. A delay gets none, because most rollbacks have one.
    pub(super) event: Option<Readiness>,
}

pub(super) fn find_blockers(machine: &Machine<'_>) -> Option<Blockers> {
    let fleet = machine.caches.fleet().filter(|_| machine.run.awaits_rollout())?;
    let rules = fleet.rules();
    let mut blockers = Vec::new();
    let mut is_stopped = false;
    let mut place = None;
    fleet.with_slots(&mut |slots, cache| {
        let census = Census { rules, cache, now: machine.clocks.unix };
        blockers.extend(slots.blockers(census));
        is_stopped = !blockers.is_empty();
        let delay = slots.rollback_delay(census);
        if !is_stopped && delay.reporters.contains(&machine.parent.key) {
            blockers.extend(delay.holders);
        }
        place = slots.is_first(&machine.parent.key);
    });
    let is_first = place.filter(|_| !blockers.is_empty())?;
    let named = &blockers[..blockers.len().min(MAX_NAMED)];
    let timeout = rules.repair_timeout();
    let advice = match is_stopped {
        true => format!("without success for {timeout:?}. If the release is at fault, roll it back. Otherwise"),
        false => format!("for {timeout:?} at most. If the rollback will not cure the fault there,"),
    };
    let message = format!(
        "revision {} waits for {}{}, {advice} go on with `{}`",
        rules.revision(),
        Vec::from_iter(named.iter().map(|key| key.as_str())).join(", "),
        if named.len() < blockers.len() { " and others" } else { "" },
        Vec::from_iter(named.iter().map(|key| rules.release_command(&machine.kubectl_name_of(key)))).join("; "),
    );
    let event = (is_first && is_stopped).then(|| Readiness::failed(BLOCKED, &message));
    Some(Blockers { message, event })
}

/// Call it before `child` gets other contents. It warns if only a new release that has kept its revision explains that.
pub(super) fn warn_of_unstaged_change(machine: &mut Machine<'_>, child: &ChildRef) {
    let Some(fleet) = machine.caches.fleet() else { return };
    let resource = machine.caches.resource(child);
    if machine.memory.has_succeeded() || !machine.rules.form.is_reconciler() || !keeps_running(resource) {
        return;
    }
    let Ok(Some(parent)) = fleet.fields(&machine.parent.key) else { return };
    let rules = fleet.rules();
    let candidate = Candidate::new(&parent, rules.condition_type(), machine.rules.ready_type());
    if rules.is_current(&candidate) && candidate.ready_since().is_some() && changed_inputs(machine, &parent).is_empty()
    {
        let name = ObjectName::new(resource, child.key.clone());
        let warning = format!(
            "changes with no new revision, edit or known changed input, so no rollout limits that; a new release needs \
             another revision than {}",
            rules.revision()
        );
        machine.notify(match machine.run.is_plan() {
            true => Notice::PlanWarning(name, format!("it {warning}")),
            false => Notice::Limited(Limitation::UnchangedRevision, format!("{name} {warning}")),
        });
    }
}
