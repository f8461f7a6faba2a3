//! [`AskRollout`]: passes an event of a reconcile to the rollout's rules, and writes the state that they decide on.
//!
//! | The event | If the parent has to wait |
//! |---|---|
//! | a call of `may_roll_out` | the call returns false |
//! | a write or a deletion of a child | the call is deferred: it fails with `TryAgain`, and the reconcile does not |
//! | the end of the reconcile | nothing is left to withhold |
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
//!
//! The constructors return `None`, which lets the call proceed without a decision, in these cases:
//!
//! - The controller has no rollout. A call of `may_roll_out` then fails instead.
//! - Only for `require_slot` and `end_complete`: the controller [leaves the decision to its reconciler](is_gated).
//! - The parent is being deleted.
//! - The reconcile was admitted already, and the event is not its end.
//! - The run is a plan, which shows the whole rollout and so takes no slot.

use super::caches::FleetCache;
use super::failure::{ErrorClass, Failure};
use super::io::{Notice, Request, decode_masked};
use super::machine::{MAX_CONFLICTS, Machine, Outcome, Procedure};
use super::restarts::ReadRestarts;
use super::rollout_candidate::{add_details, add_findings, candidate};
use super::rules::Form;
use super::volumes::Volumes;
use crate::operator::children::PatchFormat;
use crate::operator::rollout::{Census, ROLLOUT_FIELDS, Restarts};
use crate::operator::rollout::{Decision, RolloutEnding, RolloutEvent, RolloutPhase, RolloutState};
use crate::operator::view::metadata;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use core::mem;
use core::task::{Poll, ready};
use serde_json::Value;

/// One call of `may_roll_out`. Its result is true if the reconciler may go on.
pub struct MayRollOut(Question);

enum Question {
    /// The rollout judges the children, which may need the schemas of their kinds.
    ReadingSchemas,
    Asking(Option<AskRollout>),
}

impl MayRollOut {
    /// Starts an [announced](super::Reconcile::announce_call) call.
    pub fn start(machine: &mut Machine<'_>) -> Result<Self, Failure> {
        join_rollout(machine)?;
        Ok(MayRollOut(machine.read_schemas(|_, kind| !kind.is_absent(), Question::ReadingSchemas)))
    }
}

impl Procedure for MayRollOut {
    type Output = bool;

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<bool> {
        loop {
            self.0 = match &mut self.0 {
                Question::ReadingSchemas => {
                    ready!(machine.completion())?;
                    Question::Asking(AskRollout::start(machine, RolloutEvent::MayRollOut)?)
                }
                Question::Asking(rollout) => {
                    let clearance = ready!(rollout.advance(machine))?;
                    machine.run.calls.finish(None);
                    machine.run.turn.asked();
                    return Poll::Ready(Ok(clearance == Clearance::Proceed));
                }
            };
        }
    }
}

/// One decision of the rollout.
pub struct AskRollout {
    event: RolloutEvent,
    /// The parent of the first decision.
    cached: Value,
    /// The latest decision.
    decision: Box<Decision>,
    state: State,
    conflicts: u32,
    restarts: Restarts,
}

/// The result of an [`AskRollout`].
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Clearance {
    /// The call may go ahead.
    #[default]
    Proceed,
    /// `may_roll_out` returns false. A write or a deletion that has to wait is a failure instead.
    Wait,
}

enum State {
    /// The rules need to know whether Pods have restarted.
    ReadingPods(Box<ReadRestarts>),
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
    pub fn end(machine: &mut Machine<'_>, ending: RolloutEnding) -> Result<Option<Self>, Failure> {
        if machine.caches.fleet().is_none() || machine.parent.is_terminating {
            return Ok(None);
        }
        AskRollout::start(machine, RolloutEvent::End(ending))
    }

    /// Tells the rollout that every child was applied or skipped, and that the others were pruned.
    pub(super) fn end_complete(machine: &mut Machine<'_>) -> Result<Option<Self>, Failure> {
        if !is_gated(machine) {
            return Ok(None);
        }
        let ending = RolloutEnding::Complete {
            readiness: Volumes::of(machine).replaced_password(machine).map_or_else(|| machine.readiness(), Ok)?,
            has_skipped: machine.run.children.only_skipped().next().is_some(),
            is_slot_unused: machine.run.turn.is_slot_unused() && !machine.run.children.has_leftover(),
        };
        AskRollout::end(machine, ending)
    }

    /// Gets a slot for a write or a deletion that needs one.
    pub(super) fn require_slot(machine: &mut Machine<'_>, event: RolloutEvent) -> Result<Option<Self>, Failure> {
        if is_gated(machine) { AskRollout::start(machine, event) } else { Ok(None) }
    }

    fn start(machine: &mut Machine<'_>, event: RolloutEvent) -> Result<Option<Self>, Failure> {
        let fleet = join_rollout(machine)?;
        let rules = fleet.rules();
        let is_admitted = machine.run.turn.is_admitted() && !matches!(event, RolloutEvent::End(_));
        if is_admitted || machine.parent.is_terminating {
            return Ok(None);
        }
        let mut cached = latest_parent(machine, fleet)?;
        if machine.run.is_plan() {
            let parent = candidate(machine, fleet, &cached);
            if parent.is_held() && rules.counted_phase(&parent) == RolloutPhase::Held {
                machine.notify(Notice::PlanHeld);
            }
            return Ok(None);
        }

        let decision = Box::new(decide(machine, fleet, &cached, &event, Restarts::NotRead, ReadFrom::Cache)?);
        let state = match &decision.write {
            None => without_write(machine, fleet, &decision)?,
            Some(state) if decision.may_write_later && can_write_with_status(machine, fleet, &cached) => {
                // The decisions until the next write of the status are made as if the state were stored.
                let mut patch = state.patch(&cached, rules.condition_type(), machine.clocks.unix.as_secs());
                cached["status"] = patch["status"].take();
                // This leaves `cached` null. Only `parent_read` uses it, and that does not follow `Decided`.
                machine.run.latest_parent.write_later(cached.take(), state.condition(rules.condition_type()));
                State::Decided
            }
            Some(_) => machine.send(Request::ReadParent, State::Reading),
        };
        Ok(Some(AskRollout { event, cached, decision, state, conflicts: 0, restarts: Restarts::NotRead }))
    }

    /// Decides again from the parent on the server, and writes the state if that is still needed.
    fn parent_read(&mut self, machine: &mut Machine<'_>, live: Option<Value>) -> Result<State, Failure> {
        let fleet = join_rollout(machine)?;
        let is_current =
            |live: &Value| metadata(live).generation() == machine.parent.generation && !metadata(live).is_terminating();
        let Some(mut live) = live.filter(is_current) else { return self.parent_outdated(machine) };

        // If one version has different states in the cache and on the server, the cache drops a part of it.
        let stored = fleet.rules().state(&live);
        let is_cached = metadata(&live).resource_version() == metadata(&self.cached).resource_version();
        if is_cached && stored != fleet.rules().state(&self.cached) {
            return Err(not_kept(machine, "the parent's type and its informer's transform"));
        }

        *self.decision = decide(machine, fleet, &live, &self.event, self.restarts, ReadFrom::Server)?;
        let Some(state) = &self.decision.write else { return without_write(machine, fleet, &self.decision) };
        let patch = state.patch(&live, fleet.rules().condition_type(), machine.clocks.unix.as_secs());

        // Slots are counted from the cache, so try whether that would keep the state. For this, `live` is edited to
        // look as it will after the write; only `patch` is sent. `managedFields` do not show this write yet, so with
        // them the status of a new parent would count as its CRD's default, and be dropped.
        live["status"]["conditions"] = patch["status"]["conditions"].clone();
        if let Some(metadata) = live["metadata"].as_object_mut() {
            metadata.remove("managedFields");
        }
        if !fleet.can_cache(&live, state) {
            return self.not_written(machine, not_kept(machine, "the parent's type"));
        }
        Ok(machine.send(Request::PatchStatus(PatchFormat::Merge, patch), State::Writing(stored.map(Box::new))))
    }

    /// Gives up, because the parent was edited or deleted on the server. That event runs the reconciler again.
    fn parent_outdated(&mut self, machine: &Machine<'_>) -> Result<State, Failure> {
        if machine.rules.form.is_reconciler() && !matches!(self.event, RolloutEvent::End(_)) {
            return Err(Failure::TryAgain(cannot(machine, "it has changed on the server")));
        }
        // The default allows nothing, and writes nothing.
        *self.decision = Decision::default();
        Ok(State::Decided)
    }

    /// Checks that the response `body` has the new state, and reports how that differs from the `earlier` one.
    fn written(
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

        if let Some(earlier) = earlier.filter(|earlier| earlier.target != state.target) {
            machine.notify(Notice::LeftRevision(earlier.target.clone()));
        }
        let earlier_phase = earlier.map_or(RolloutPhase::Complete, |earlier| earlier.phase);
        // Most parents wait at the start of a rollout, so that is reported only for one that was being changed.
        let is_ordinary_wait = state.phase == RolloutPhase::Waiting && !earlier_phase.is_changing();
        if earlier_phase != state.phase && !is_ordinary_wait {
            machine.notify(Notice::RolloutChanged(state));
        }
        Ok(State::Decided)
    }

    /// Reads the parent again after a conflict. Otherwise it fails, and frees the slot unless the write may have
    /// happened.
    fn not_written(&mut self, machine: &mut Machine<'_>, failure: Failure) -> Result<State, Failure> {
        // An earlier write may be what has caused the conflict, so the reservation stays until the cache shows it.
        if failure.is(ErrorClass::Conflict) {
            self.conflicts += 1;
            if self.conflicts > MAX_CONFLICTS {
                return Err(Failure::TryAgain(cannot(machine, "another client keeps changing it")));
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
        if decision.is_admitted {
            let is_slot_unused = decision.takes_slot && is_question;
            turn.admit(is_slot_unused);
        } else if !decision.is_allowed {
            turn.wait(decision.obstacle, decision.missing);
        }

        if decision.is_allowed {
            Ok(Clearance::Proceed)
        } else if is_question {
            Ok(Clearance::Wait)
        } else {
            machine.run.calls.defer();
            Err(Failure::TryAgain(format!("{} waits for its turn in the rollout", machine.parent.key)))
        }
    }
}

impl Procedure for AskRollout {
    type Output = Clearance;

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<Clearance> {
        loop {
            self.state = match &mut self.state {
                State::ReadingPods(restarts) => {
                    self.restarts = ready!(restarts.advance(machine))?;
                    machine.send(Request::ReadParent, State::Reading)
                }
                State::Reading => {
                    let live = ready!(machine.stored_parent())?;
                    self.parent_read(machine, live)?
                }
                State::Writing(earlier) => {
                    let response = ready!(machine.response());
                    let earlier = earlier.take();
                    match response.and_then(|body| self.written(machine, earlier.as_deref(), &body)) {
                        Ok(next) => next,
                        Err(failure) => self.not_written(machine, failure)?,
                    }
                }
                State::Decided => return Poll::Ready(self.finish(machine)),
            };
        }
    }
}

/// The state after a decision that writes nothing. It may be provisional, until the Pods of some parents are read.
fn without_write(machine: &Machine<'_>, fleet: &dyn FleetCache, decision: &Decision) -> Result<State, Failure> {
    Ok(match &*decision.read_pods_of {
        [] => State::Decided,
        parents => State::ReadingPods(ReadRestarts::new(machine, fleet, parents)?.into()),
    })
}

/// True if the state can go with the write of `Ready`. If an earlier reconcile has left the parent without a state, its
/// type or CRD may drop it, which only a write of the state alone reports.
fn can_write_with_status(machine: &Machine<'_>, fleet: &dyn FleetCache, parent: &Value) -> bool {
    let has_state = || fleet.rules().state(parent).is_some() || machine.run.latest_parent.fields().is_some();
    machine.rules.writes_ready() && has_state()
}

/// The creation note to store with the finalizer, if the parent is new. Without it, its state is written before its
/// first child.
pub(super) fn creation_note(machine: &mut Machine<'_>) -> Option<String> {
    // The first call about a child reports an error.
    let fleet = join_rollout(machine).ok().filter(|_| machine.rules.writes_ready() && !machine.run.is_plan())?;
    let mut candidate = candidate(machine, fleet, &latest_parent(machine, fleet).ok()?);
    add_details(machine, &mut candidate).ok()?;
    fleet.rules().creation_note(&machine.parent.reference.uid, &candidate)
}

/// True if the library asks the rollout before a change.
fn is_gated(machine: &Machine<'_>) -> bool {
    if machine.caches.fleet().is_none() {
        return false;
    }
    match machine.rules.form {
        Form::Reconciler => true,
        // The reconciler decides what comes before `may_roll_out`, and what it does if that returns false.
        Form::Older => {
            let turn = &machine.run.turn;
            let was_told_to_wait = turn.is_waiting() && !machine.run.calls.has_deferred();
            turn.has_asked() && !was_told_to_wait
        }
    }
}

/// Returns the controller's rollout, and makes the parent a part of it.
fn join_rollout<'a>(machine: &mut Machine<'a>) -> Result<&'a dyn FleetCache, Failure> {
    let refused = |why: &str| Failure::Refused(cannot(machine, why));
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
        fleet.fields(&machine.parent.key)?.ok_or_else(|| Failure::TryAgain(cannot(machine, "it is gone")))?;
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
) -> Result<Decision, Failure> {
    let parent = machine.parent;
    let mut candidate = candidate(machine, fleet, object);
    add_findings(machine, &mut candidate, object);
    candidate.restarts = restarts;
    if source == ReadFrom::Server || !fleet.rules().is_current(&candidate) {
        add_details(machine, &mut candidate)?;
    }

    let mut decision = Decision::default();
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
    Failure::Refused(cannot(machine, &format!("{holder} must keep status.conditions, with {members}")))
}

fn cannot(machine: &Machine<'_>, why: &str) -> String {
    format!("cannot roll out {}: {why}", machine.parent.key)
}
