//! Reports a rollout that has stopped, and a release that bypasses the rollout.
//!
//! | The parents that have the slots | Are named in the `Ready` of | An Event goes to |
//! |---|---|---|
//! | have exceeded the repair timeout, so the rollout has stopped | each parent in the queue | the first in the queue |
//! | delay a rollback | the first few in the queue | none, because most rollbacks have a delay |

use super::caches::ChildRef;
use super::inputs::changed_inputs;
use super::io::{Limitation, Notice};
use super::machine::Machine;
use super::rollout_candidate::candidate;
use crate::operator::Readiness;
use crate::operator::plan::ObjectName;
use crate::operator::rollout::{Census, keeps_running};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// The reason of the Event, which also introduces its text in the message of `Ready`.
pub(super) const BLOCKED: &str = "RolloutBlocked";

/// Keeps the message within the 1 KiB of an Event.
const MAX_NAMED: usize = 3;

/// The parents whose slots stop a rollout or delay a rollback, as a waiting parent reports them.
pub(super) struct Blockers {
    /// The text for `Ready`.
    pub(super) message: String,
    /// Set if the parent is the first to wait in a stopped rollout.
    pub(super) event: Option<Readiness>,
}

/// `None` unless the parent is in the rollout's queue, and has blockers to name.
pub(super) fn find_blockers(machine: &Machine<'_>) -> Option<Blockers> {
    let fleet = machine.caches.fleet().filter(|_| machine.run.awaits_rollout())?;
    let rules = fleet.rules();
    let mut blockers = Vec::new();
    let mut is_stopped = false;
    // It stays `None` for a parent that is not in the queue.
    let mut is_first = None;
    // The holders that have stopped the rollout come first. Without any, the first few in the queue name the holders
    // that delay a rollback.
    fleet.with_slots(&mut |slots, cache| {
        let census = Census { rules, cache, now: machine.clocks.unix };
        blockers.extend(slots.blockers(census));
        is_stopped = !blockers.is_empty();
        let delay = slots.rollback_delay(census);
        if !is_stopped && delay.reporters.contains(&machine.parent.key) {
            blockers.extend(delay.holders);
        }
        is_first = slots.is_first(&machine.parent.key);
    });
    let is_first = is_first?;
    if blockers.is_empty() {
        return None;
    }

    let named = &blockers[..blockers.len().min(MAX_NAMED)];
    let timeout = rules.repair_timeout();
    let advice = if is_stopped {
        format!("without success for {timeout:?}. If the release is at fault, roll it back. Otherwise")
    } else {
        format!("for {timeout:?} at most. If the rollback will not cure the fault there,")
    };
    let names = Vec::from_iter(named.iter().map(|key| key.as_str())).join(", ");
    let others = if named.len() < blockers.len() { " and others" } else { "" };
    let commands = named.iter().map(|key| rules.release_command(&machine.kubectl_name_of(key)));
    let commands = Vec::from_iter(commands).join("; ");
    let message = format!("revision {} waits for {names}{others}, {advice} go on with `{commands}`", rules.revision());
    let event = (is_first && is_stopped).then(|| Readiness::failed(BLOCKED, &message));
    Some(Blockers { message, event })
}

/// Call it before `child` gets other contents. It warns if only a new release that has kept its revision explains that.
///
/// Suppose that a release changes an image, and is still called `v1`. Each parent is then up to date, so all of them
/// restart at once. That shows only until a parent's first successful reconcile in this process.
pub(super) fn warn_of_unstaged_change(machine: &mut Machine<'_>, child: &ChildRef) {
    let Some(fleet) = machine.caches.fleet() else { return };
    let resource = machine.caches.resource(child);
    if machine.memory.has_succeeded() || !machine.rules.form.is_reconciler() || !keeps_running(resource) {
        return;
    }
    let Ok(Some(parent)) = fleet.fields(&machine.parent.key) else { return };
    let rules = fleet.rules();
    let candidate = candidate(machine, fleet, &parent);
    let was_settled = rules.is_current(&candidate) && candidate.ready_since().is_some();
    if !was_settled || !changed_inputs(machine, &parent).is_empty() {
        return;
    }

    let name = ObjectName::new(resource, child.key.clone());
    let warning = format!(
        "changes with no new revision, edit or known changed input, so no rollout limits that; a new release needs \
         another revision than {}",
        rules.revision()
    );
    machine.notify(if machine.run.is_plan() {
        Notice::PlanWarning(name, format!("it {warning}"))
    } else {
        Notice::Limited(Limitation::UnchangedRevision, format!("{name} {warning}"))
    });
}
