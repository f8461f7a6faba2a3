//! [`AskRollout`]: passes an event of a reconcile to the rollout's rules, and writes the state that they decide on.
//!
//! | The event | If the parent has to wait |
//! |---|---|
//! | a call of `may_roll_out` | the call returns false |
//! | a write or a deletion of a child | the call is deferred: it fails with `TryAgain`, and the reconcile does not |
//! | the end of the reconcile | nothing is left to withhold |
//!
//! A parent's *state* is its [`RolloutState`], which a condition in its status stores. A *slot* is the right to be one
//! of the few parents that change at a time.
//!
//! The first decision is made from the cache, so most need no request. One that changes the parent's state is made
//! again from the server's parent, whose version then guards the write.
//!
//! ```text
//! decide from the cache ─┬─ nothing to write now ──────────────────► Decided
//!                        └─► Reading ─► decide again ─► Writing ───► Decided
//!                               ▲──────────── conflict ────┘
//! either decision may first need ReadingPods, which goes on to Reading
//! ```

use super::caches::FleetCache;
use super::failure::{ErrorClass, Failure};
use super::io::{Notice, Request, decode_masked};
use super::machine::{MAX_CONFLICTS, Machine, Procedure, StepResult};
use super::passwords::find_replaced_password;
use super::restarts::ReadRestarts;
use super::rollout_candidate::{add_details, add_findings, candidate};
use crate::children::PatchFormat;
use crate::rollout::{Census, ROLLOUT_FIELDS, Restarts};
use crate::rollout::{RolloutDecision, RolloutEnding, RolloutEvent, RolloutPhase, RolloutState};
use crate::view::metadata;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use core::mem;
use core::task::{Poll, ready};
use serde_json::Value;

/// One decision of the rollout. Its constructors return `None` if the call may proceed without one.
pub(super) struct AskRollout {
    event: RolloutEvent,
    /// The parent of the first decision.
    cached: Value,
    /// The latest decision.
    decision: Box<RolloutDecision>,
    state: State,
    conflicts: u32,
    /// The result of `ReadingPods`.
    restarts: Restarts,
}

/// The result of an [`AskRollout`].
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Clearance {
    /// The call may go ahead.
    #[default]
    Proceed,
    /// `may_roll_out` returns false. A write or a deletion that has to wait is a failure instead.
    Wait,
}

enum State {
    /// The rules need to know whether Pods have restarted.
    ReadingPods(Box<ReadRestarts>),
    /// The parent is read from the server.
    Reading,
    /// Holds the state that the write replaces.
    Writing(Option<Box<RolloutState>>),
    Decided,
}

/// What a decision is based on. Only one that is followed by a write reserves a slot.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ReadFrom {
    Cache,
    Server,
}

impl AskRollout {
    /// Tells the rollout how the reconcile has ended.
    pub(super) fn end(machine: &mut Machine<'_>, ending: RolloutEnding) -> Result<Option<Self>, Failure> {
        if machine.caches.fleet().is_none() || machine.parent.is_terminating {
            return Ok(None);
        }
        AskRollout::start(machine, RolloutEvent::End(ending))
    }

    /// Tells the rollout that every child was applied or skipped, and that the others were pruned.
    pub(super) fn end_complete(machine: &mut Machine<'_>) -> Result<Option<Self>, Failure> {
        if machine.caches.fleet().is_none() {
            return Ok(None);
        }
        // A release that has replaced a password has failed, even if the children look ready.
        let readiness = match find_replaced_password(machine) {
            Some(finding) => finding,
            None => machine.readiness()?,
        };
        let ending = RolloutEnding::Complete {
            readiness,
            has_skipped: machine.run.children.only_skipped().next().is_some(),
            is_slot_unused: machine.run.turn.is_slot_unused() && !machine.run.children.has_leftover(),
        };
        AskRollout::end(machine, ending)
    }

    /// Gets a slot for a write or a deletion that needs one.
    pub(super) fn require_slot(machine: &mut Machine<'_>, event: RolloutEvent) -> Result<Option<Self>, Failure> {
        if machine.caches.fleet().is_some() { AskRollout::start(machine, event) } else { Ok(None) }
    }

    /// Makes the first decision about `event`, from the cache. It fails if the controller has no rollout.
    pub(super) fn start(machine: &mut Machine<'_>, event: RolloutEvent) -> Result<Option<Self>, Failure> {
        let fleet = join_rollout(machine)?;
        // An admission holds for all later calls, but the rollout still has to learn how the reconcile ends.
        let is_admitted = machine.run.turn.is_admitted() && !matches!(event, RolloutEvent::End(_));
        if is_admitted || machine.parent.is_terminating {
            return Ok(None);
        }
        let cached = latest_parent(machine, fleet)?;
        // A plan shows the whole rollout, so it takes no slot.
        if machine.run.is_plan() {
            report_hold_to_plan(machine, fleet, &cached);
            return Ok(None);
        }

        let decision = Box::new(decide(machine, fleet, &cached, &event, Restarts::NotRead, ReadFrom::Cache)?);
        let state = match &decision.write {
            None => without_write(machine, fleet, &decision)?,
            Some(state) if decision.may_write_later && can_write_with_status(machine, fleet, &cached) => {
                write_with_status(machine, fleet, cached.clone(), state);
                State::Decided
            }
            Some(_) => machine.send(Request::ReadParent, State::Reading),
        };
        Ok(Some(AskRollout { event, cached, decision, state, conflicts: 0, restarts: Restarts::NotRead }))
    }

    /// Decides again from the parent on the server, and writes the state if that is still needed.
    fn decide_again(&mut self, machine: &mut Machine<'_>, live: Option<Value>) -> Result<State, Failure> {
        let fleet = join_rollout(machine)?;
        let is_current =
            |live: &Value| metadata(live).generation() == machine.parent.generation && !metadata(live).is_terminating();
        let Some(live) = live.filter(is_current) else { return self.parent_outdated(machine) };

        // If one version has different states in the cache and on the server, the cache drops a part of it.
        let stored = fleet.rules().state(&live);
        let is_same_version = metadata(&live).resource_version() == metadata(&self.cached).resource_version();
        if is_same_version && stored != fleet.rules().state(&self.cached) {
            return Err(not_kept(machine, "the parent's type and its informer's transform"));
        }

        *self.decision = decide(machine, fleet, &live, &self.event, self.restarts, ReadFrom::Server)?;
        let Some(state) = &self.decision.write else { return without_write(machine, fleet, &self.decision) };
        let patch = state.patch(&live, fleet.rules().condition_type(), machine.clocks.unix.as_secs());
        // Slots are counted from the cache, so a state that the cached type would drop must not be written.
        if !fleet.can_cache(&as_patched(live, &patch), state) {
            return self.write_failed(machine, not_kept(machine, "the parent's type"));
        }
        Ok(machine.send(Request::PatchStatus(PatchFormat::Merge, patch), State::Writing(stored.map(Box::new))))
    }

    /// Gives up, because the parent was edited or deleted on the server. That event runs the reconciler again.
    fn parent_outdated(&mut self, machine: &Machine<'_>) -> Result<State, Failure> {
        // A call fails. At the end of a reconcile, the decision is empty.
        if !matches!(self.event, RolloutEvent::End(_)) {
            return Err(Failure::TryAgain(cannot_roll_out(machine, "it has changed on the server")));
        }
        // The default allows nothing, and writes nothing.
        *self.decision = RolloutDecision::default();
        Ok(State::Decided)
    }

    /// Checks that the response `body` has the new state, and reports how that differs from the `earlier` one.
    fn state_written(
        &mut self,
        machine: &mut Machine<'_>,
        earlier: Option<&RolloutState>,
        body: &[u8],
    ) -> Result<State, Failure> {
        let parent = decode_masked(body, ROLLOUT_FIELDS)?;
        let stored = join_rollout(machine)?.rules().state(&parent);
        let state = self.decision.write.take().filter(|state| state.is_kept_in(stored.as_ref()));
        let state = state.ok_or_else(|| not_kept(machine, "the schema of the parent's CRD"))?;
        machine.run.latest_parent.written(parent);
        report_new_state(machine, earlier, state);
        Ok(State::Decided)
    }

    /// Reads the parent again after a conflict. Otherwise it fails, and frees a slot that was certainly not stored.
    fn write_failed(&mut self, machine: &mut Machine<'_>, failure: Failure) -> Result<State, Failure> {
        // An earlier write may be what has caused the conflict, so the reservation stays until the cache shows it.
        if failure.is(ErrorClass::Conflict) {
            self.conflicts += 1;
            if self.conflicts > MAX_CONFLICTS {
                return Err(Failure::TryAgain(cannot_roll_out(machine, "another client keeps changing it")));
            }
            return Ok(machine.send(Request::ReadParent, State::Reading));
        }
        if self.decision.takes_slot && !failure.is(ErrorClass::OutcomeUnknown) {
            join_rollout(machine)?.with_slots(&mut |slots, _| slots.cancel(&machine.parent.key));
        }
        Err(failure)
    }

    /// Records the decision in the reconcile's turn, and makes the result of it.
    fn finish(&mut self, machine: &mut Machine<'_>) -> Result<Clearance, Failure> {
        let decision = mem::take(&mut *self.decision);
        machine.run_after(decision.recheck);
        let turn = &mut machine.run.turn;
        if matches!(self.event, RolloutEvent::End(_)) {
            turn.set_stall(decision.obstacle);
            return Ok(Clearance::Proceed);
        }

        let is_question = matches!(self.event, RolloutEvent::MayRollOut);
        if decision.is_allowed {
            // An admission covers the rest of the reconcile. Without one, only this call is allowed.
            if decision.is_admitted {
                let is_slot_unused = decision.takes_slot && is_question;
                turn.admit(is_slot_unused);
            }
            return Ok(Clearance::Proceed);
        }

        turn.wait(decision.obstacle, decision.missing);
        if is_question {
            Ok(Clearance::Wait)
        } else {
            machine.run.calls.defer();
            Err(Failure::TryAgain(format!("{} waits for its turn in the rollout", machine.parent.key)))
        }
    }
}

impl Procedure for AskRollout {
    type Output = Clearance;

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<Clearance> {
        loop {
            self.state = match &mut self.state {
                State::ReadingPods(restarts) => {
                    self.restarts = ready!(restarts.advance(machine))?;
                    machine.send(Request::ReadParent, State::Reading)
                }
                State::Reading => {
                    let live = ready!(machine.stored_parent())?;
                    self.decide_again(machine, live)?
                }
                State::Writing(earlier) => {
                    let response = ready!(machine.response());
                    let earlier = earlier.take();
                    match response.and_then(|body| self.state_written(machine, earlier.as_deref(), &body)) {
                        Ok(next) => next,
                        Err(failure) => self.write_failed(machine, failure)?,
                    }
                }
                State::Decided => return Poll::Ready(self.finish(machine)),
            };
        }
    }
}

/// Reports how the written `state` differs from the `earlier` one.
fn report_new_state(machine: &mut Machine<'_>, earlier: Option<&RolloutState>, state: RolloutState) {
    if let Some(earlier) = earlier.filter(|earlier| earlier.target != state.target) {
        machine.notify(Notice::LeftRevision(earlier.target.clone()));
    }
    let earlier_phase = earlier.map_or(RolloutPhase::Complete, |earlier| earlier.phase);
    // Most parents wait at the start of a rollout, so that is reported only for one that was being changed.
    let is_ordinary_wait = state.phase == RolloutPhase::Waiting && !earlier_phase.is_changing();
    if earlier_phase != state.phase && !is_ordinary_wait {
        machine.notify(Notice::RolloutChanged(state));
    }
}

/// Tells a plan if a real run would leave `parent` as it is, because that is held.
fn report_hold_to_plan(machine: &mut Machine<'_>, fleet: &dyn FleetCache, parent: &Value) {
    let parent = candidate(machine, fleet, parent);
    if parent.is_held() && fleet.rules().counted_phase(&parent) == RolloutPhase::Held {
        machine.notify(Notice::PlanHeld);
    }
}

/// What follows a decision that writes nothing. The decision is provisional if it asks for the Pods of some parents.
fn without_write(machine: &Machine<'_>, fleet: &dyn FleetCache, decision: &RolloutDecision) -> Result<State, Failure> {
    Ok(match &*decision.read_pods_of {
        [] => State::Decided,
        parents => State::ReadingPods(ReadRestarts::new(machine, fleet, parents)?.into()),
    })
}

/// True if the rollout's state can go with the write of `Ready`, which saves a request.
///
/// If the parent has no state yet, the reason may be that its type or CRD drops the state. Only a separate write
/// detects that.
fn can_write_with_status(machine: &Machine<'_>, fleet: &dyn FleetCache, parent: &Value) -> bool {
    let has_state = || fleet.rules().state(parent).is_some() || machine.run.latest_parent.fields().is_some();
    machine.rules.writes_ready() && has_state()
}

/// Leaves `state` to the next write of the status. The decisions until then are made as if `parent` had it.
fn write_with_status(machine: &mut Machine<'_>, fleet: &dyn FleetCache, mut parent: Value, state: &RolloutState) {
    let condition_type = fleet.rules().condition_type();
    parent["status"] = state.patch(&parent, condition_type, machine.clocks.unix.as_secs())["status"].take();
    machine.run.latest_parent.write_later(parent, state.condition(condition_type));
}

/// `parent` as it will look after this `patch` of its conditions.
fn as_patched(mut parent: Value, patch: &Value) -> Value {
    parent["status"]["conditions"] = patch["status"]["conditions"].clone();
    // `managedFields` lack the patch, so the status of a new parent would count as its CRD's default, and be dropped.
    if let Some(metadata) = parent["metadata"].as_object_mut() {
        metadata.remove("managedFields");
    }
    parent
}

/// The annotation that records at which revision a new parent is created. It is stored with the finalizer, and saves
/// the write of a state before the parent's first child.
pub(super) fn creation_note(machine: &mut Machine<'_>) -> Option<String> {
    // Errors are ignored here, because the first call about a child meets and reports them too.
    let fleet = join_rollout(machine).ok().filter(|_| machine.rules.writes_ready() && !machine.run.is_plan())?;
    let mut candidate = candidate(machine, fleet, &latest_parent(machine, fleet).ok()?);
    add_details(machine, &mut candidate).ok()?;
    fleet.rules().creation_note(&machine.parent.reference.uid, &candidate)
}

/// Returns the controller's rollout, and makes the parent a part of it.
pub(super) fn join_rollout<'a>(machine: &mut Machine<'a>) -> Result<&'a dyn FleetCache, Failure> {
    let refused = |why: &str| Failure::Refused(cannot_roll_out(machine, why));
    let fleet = machine.caches.fleet().ok_or_else(|| refused("call Controller::rollout"))?;
    fleet.rules().check().map_err(|why| refused(&why))?;
    machine.memory.join_rollout();
    Ok(fleet)
}

/// The parent as this reconcile has last written it, or else as it is cached.
fn latest_parent(machine: &Machine<'_>, fleet: &dyn FleetCache) -> Result<Value, Failure> {
    if let Some(written) = machine.run.latest_parent.fields() {
        return Ok(written.clone());
    }
    let mut object =
        fleet.fields(&machine.parent.key)?.ok_or_else(|| Failure::TryAgain(cannot_roll_out(machine, "it is gone")))?;
    // The cache may have moved on to an edit that this reconcile does not apply.
    object["metadata"]["generation"] = machine.parent.generation.into();
    Ok(object)
}

/// Asks the rules about `event`. A decision from the server's parent reserves its slot under the same lock.
fn decide(
    machine: &Machine<'_>,
    fleet: &dyn FleetCache,
    object: &Value,
    event: &RolloutEvent,
    restarts: Restarts,
    source: ReadFrom,
) -> Result<RolloutDecision, Failure> {
    let parent = machine.parent;
    let mut candidate = candidate(machine, fleet, object);
    add_findings(machine, &mut candidate, object);
    candidate.restarts = restarts;
    if source == ReadFrom::Server || !fleet.rules().is_current(&candidate) {
        add_details(machine, &mut candidate)?;
    }

    let mut decision = RolloutDecision::default();
    fleet.with_slots(&mut |slots, cache| {
        let rules = fleet.rules();
        decision = Census { rules, cache, now: machine.clocks.unix }.decide(&parent.key, &candidate, event, slots);
        let reserves = decision.takes_slot && source == ReadFrom::Server;
        if let Some(state) = decision.write.as_ref().filter(|_| reserves) {
            slots.reserve(rules, &parent.key, &candidate, state);
        }
    });
    Ok(decision)
}

/// The failure if `holder` drops a part of the rollout's condition.
fn not_kept(machine: &Machine<'_>, holder: &str) -> Failure {
    let members = "type, status, reason, message, observedGeneration and lastTransitionTime";
    Failure::Refused(cannot_roll_out(machine, &format!("{holder} must keep status.conditions, with {members}")))
}

fn cannot_roll_out(machine: &Machine<'_>, why: &str) -> String {
    format!("cannot roll out {}: {why}", machine.parent.key)
}
