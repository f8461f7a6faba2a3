//! Reports a rollout that has stopped, and a release that bypasses the rollout.

use super::caches::ChildRef;
use super::inputs::changed_inputs;
use super::io::{Limitation, Notice};
use super::machine::Machine;
use super::rollout_candidate::candidate;
use crate::Readiness;
use crate::plan::ObjectName;
use crate::rollout::{Census, RolloutRules, Slots, keeps_running};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::Key;

/// The reason of the Event, which also introduces its text in the message of `Ready`.
pub(super) const BLOCKED: &str = "RolloutBlocked";

/// Keeps the message within the 1 KiB of an Event.
const MAX_NAMED: usize = 3;

/// The parents whose slots keep another parent waiting.
struct Blockers {
    keys: Vec<Key>,
    /// They have exceeded the repair timeout, so the rollout has stopped. Otherwise they only delay a rollback.
    has_stopped: bool,
    is_worth_event: bool,
}

impl Blockers {
    /// `None` unless `parent` is in the queue, and has blockers to name.
    fn of(parent: &Key, slots: &Slots, census: Census<'_>) -> Option<Self> {
        let is_first = slots.is_first(parent)?;
        // Each parent in the queue names those that have stopped the rollout, but only the first gets an Event.
        let overdue = slots.blockers(census);
        if !overdue.is_empty() {
            return Some(Blockers { keys: Vec::from_iter(overdue), has_stopped: true, is_worth_event: is_first });
        }
        // Most rollbacks have a delay, so only the first few in the queue name its cause, without an Event.
        let delay = slots.rollback_delay(census);
        let is_reported = delay.reporters.contains(parent) && !delay.holders.is_empty();
        is_reported.then(|| Blockers { keys: Vec::from_iter(delay.holders), has_stopped: false, is_worth_event: false })
    }

    fn describe(&self, machine: &Machine<'_>, rules: &RolloutRules) -> String {
        let named = &self.keys[..self.keys.len().min(MAX_NAMED)];
        let timeout = rules.repair_timeout();
        let advice = if self.has_stopped {
            format!("without success for {timeout:?}. If the release is at fault, roll it back. Otherwise")
        } else {
            format!("for {timeout:?} at most. If the rollback will not cure the fault there,")
        };
        let names = Vec::from_iter(named.iter().map(|key| key.as_str())).join(", ");
        let others = if named.len() < self.keys.len() { " and others" } else { "" };
        let commands = named.iter().map(|key| rules.release_command(&machine.kubectl_name_of(key)));
        let commands = Vec::from_iter(commands).join("; ");
        format!("revision {} waits for {names}{others}, {advice} go on with `{commands}`", rules.revision())
    }
}

/// Returns what the `Ready` of a waiting parent says about its [`Blockers`], and adds the Event if one is due.
pub(super) fn report_blockers(machine: &mut Machine<'_>) -> Option<String> {
    let fleet = machine.caches.fleet().filter(|_| machine.run.awaits_rollout())?;
    let rules = fleet.rules();
    let mut blockers = None;
    fleet.with_slots(&mut |slots, cache| {
        blockers = Blockers::of(&machine.parent.key, slots, Census { rules, cache, now: machine.clocks.unix });
    });
    let blockers = blockers?;
    let message = blockers.describe(machine, rules);
    if blockers.is_worth_event {
        machine.run.warn_later(Readiness::failed(BLOCKED, &message));
    }
    Some(message)
}

/// Call it before `child` gets other contents. It warns if only a new release that has kept its revision explains that.
///
/// Suppose that a release changes an image, and is still called `v1`. Each parent is then up to date, so all of them
/// restart at once. That shows only until a parent's first successful reconcile in this process.
pub(super) fn warn_of_unstaged_change(machine: &mut Machine<'_>, child: &ChildRef) {
    let Some(fleet) = machine.caches.fleet() else { return };
    let resource = machine.caches.resource(child);
    if machine.memory.has_succeeded() || !keeps_running(resource) {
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
