//! [`AskRollout`]: passes an event of a reconcile to the rollout's rules, and writes the state that they decide on.
//!
//! ```text
//! decide from the cache ─┬─ nothing to write now ──────────────────► Decided
//!                        └─► Reading ─► decide again ─► Writing ───► Decided
//!                               ▲──────────── conflict ────┘
//! either decision may first need ReadingPods, which goes on to Reading
//! ```

use super::caches::{ChildContent, ChildRef, FleetCache};
use super::children::ObjectId;
use super::failure::{ErrorClass, Failure};
use super::inputs::changed_inputs;
use super::io::{Notice, Request, decode_masked};
use super::machine::{MAX_CONFLICTS, Machine, Outcome, Procedure};
use super::restarts::ReadRestarts;
use super::volumes::Volumes;
use crate::operator::children::{PatchFormat, count_owned_fields};
use crate::operator::rollout::{Candidate, Decision, RolloutEnding, RolloutEvent, RolloutPhase, RolloutState};
use crate::operator::rollout::{Census, ROLLOUT_CHILD_FIELDS, ROLLOUT_FIELDS, Restarts, StoredChild, child_id};
use crate::operator::view::metadata;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use core::mem;
use core::task::{Poll, ready};
use serde_json::Value;

/// One call of `may_roll_out`. It holds `None` while it reads the schemas.
pub struct MayRollOut(Option<AskRollout>);

impl MayRollOut {
    /// Starts an [announced](super::Reconcile::announce_call) call.
    pub fn start(machine: &mut Machine<'_>) -> Result<Self, Failure> {
        fleet(machine)?;
        Ok(machine.read_schemas(|_, kind| !kind.is_absent(), MayRollOut(None)))
    }
}

impl Procedure for MayRollOut {
    type Output = bool;

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<bool> {
        if self.0.is_none() {
            ready!(machine.completion())?;
            self.0 = AskRollout::start(machine, RolloutEvent::MayRollOut)?;
        }
        let is_refused = ready!(self.0.advance(machine))?;
        machine.run.calls_mut().finish(None);
        machine.run.turn_mut().asked();
        Poll::Ready(Ok(!is_refused))
    }
}

/// One decision of the rollout. Its result is true if `may_roll_out` is refused. A refused write or deletion is a failure.
pub struct AskRollout {
    event: RolloutEvent,
    /// The parent of the first decision.
    cached: Value,
    decision: Box<Decision>,
    state: State,
    conflicts: u32,
    restarts: Restarts,
}

enum State {
    ReadingPods(Box<ReadRestarts>),
    Reading,
    /// Holds the stored state.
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
            has_skipped: machine.run.children().only_skipped().next().is_some(),
            is_untouched: machine.run.turn().is_slot_unused() && !machine.run.children().has_leftover(),
        };
        AskRollout::end(machine, ending)
    }

    /// Gets a slot for a write or a deletion that needs one.
    pub(super) fn require_slot(machine: &mut Machine<'_>, event: RolloutEvent) -> Result<Option<Self>, Failure> {
        if is_gated(machine) { AskRollout::start(machine, event) } else { Ok(None) }
    }

    fn start(machine: &mut Machine<'_>, event: RolloutEvent) -> Result<Option<Self>, Failure> {
        let fleet = fleet(machine)?;
        let rules = fleet.rules();
        let is_admitted = machine.run.turn().is_admitted() && !matches!(event, RolloutEvent::End(_));
        if is_admitted || machine.parent.is_terminating {
            return Ok(None);
        }
        let mut cached = cached_parent(machine, fleet)?;
        // A plan shows the whole rollout, so it takes no slot.
        if machine.run.is_plan() {
            let parent = candidate(machine, fleet, &cached);
            if parent.is_held() && rules.counted_phase(&parent) == RolloutPhase::Held {
                machine.notify(Notice::PlanHeld);
            }
            return Ok(None);
        }
        let decision = Box::new(decide(machine, fleet, &cached, &event, Restarts::NotRead, ReadFrom::Cache)?);
        // If an earlier reconcile has left the parent without a state, its type or CRD may drop it, which a write reports.
        let is_known = || rules.state(&cached).is_some() || machine.run.latest_parent().fields().is_some();
        let state = match &decision.write {
            None => without_write(machine, fleet, &decision)?,
            // The decisions until the next write of the status are made as if the state were stored.
            Some(state) if decision.may_write_later && machine.rules.writes_ready() && is_known() => {
                let mut patch = state.patch(&cached, rules.condition_type(), machine.clocks.unix.as_secs());
                cached["status"] = patch["status"].take();
                machine.run.latest_parent_mut().write_later(cached.take(), state.condition(rules.condition_type()));
                State::Decided
            }
            Some(_) => machine.send(Request::ReadParent, State::Reading),
        };
        Ok(Some(AskRollout { event, cached, decision, state, conflicts: 0, restarts: Restarts::NotRead }))
    }

    fn parent_read(&mut self, machine: &mut Machine<'_>, live: Option<Value>) -> Result<State, Failure> {
        let fleet = fleet(machine)?;
        let is_current =
            |live: &Value| metadata(live).generation() == machine.parent.generation && !metadata(live).is_terminating();
        let Some(mut live) = live.filter(is_current) else {
            if machine.rules.form.is_reconciler() && !matches!(self.event, RolloutEvent::End(_)) {
                return Err(Failure::TryAgain(cannot(machine, "it has changed on the server")));
            }
            // The edit or deletion runs the reconciler again.
            *self.decision = Decision::default();
            return Ok(State::Decided);
        };
        let stored = fleet.rules().state(&live);
        let is_cached = metadata(&live).resource_version() == metadata(&self.cached).resource_version();
        if is_cached && stored != fleet.rules().state(&self.cached) {
            return Err(not_kept(machine, "the parent's type and its informer's transform"));
        }
        *self.decision = decide(machine, fleet, &live, &self.event, self.restarts, ReadFrom::Server)?;
        let Some(state) = &self.decision.write else { return without_write(machine, fleet, &self.decision) };
        let patch = state.patch(&live, fleet.rules().condition_type(), machine.clocks.unix.as_secs());
        live["status"]["conditions"] = patch["status"]["conditions"].clone();
        // They do not show this write yet, so the status of a new parent would count as its CRD's default, and be dropped.
        if let Some(metadata) = live["metadata"].as_object_mut() {
            metadata.remove("managedFields");
        }
        if !fleet.can_cache(&live, state) {
            return self.not_written(machine, not_kept(machine, "the parent's type"));
        }
        Ok(machine.send(Request::PatchStatus(PatchFormat::Merge, patch), State::Writing(stored.map(Box::new))))
    }

    fn written(
        &mut self,
        machine: &mut Machine<'_>,
        earlier: Option<&RolloutState>,
        body: &[u8],
    ) -> Result<State, Failure> {
        let parent = decode_masked(body, ROLLOUT_FIELDS)?;
        let stored = fleet(machine)?.rules().state(&parent);
        let state = self.decision.write.take().filter(|state| state.is_kept_in(stored.as_ref()));
        let state = state.ok_or_else(|| not_kept(machine, "the schema of the parent's CRD"))?;
        machine.run.latest_parent_mut().written(parent);
        if let Some(earlier) = earlier.filter(|earlier| earlier.target != state.target) {
            machine.notify(Notice::LeftRevision(earlier.target.clone()));
        }
        let earlier = earlier.map_or(RolloutPhase::Complete, |earlier| earlier.phase);
        if earlier != state.phase && (state.phase != RolloutPhase::Waiting || earlier.is_changing()) {
            machine.notify(Notice::RolloutChanged(state));
        }
        Ok(State::Decided)
    }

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
            fleet(machine)?.with_slots(&mut |slots, _| slots.cancel(&machine.parent.key));
        }
        Err(failure)
    }

    fn finish(&mut self, machine: &mut Machine<'_>) -> Result<bool, Failure> {
        let decision = mem::take(&mut *self.decision);
        machine.run_after(decision.recheck);
        if matches!(self.event, RolloutEvent::End(_)) {
            machine.run.turn_mut().ended(decision);
            return Ok(false);
        }
        let is_question = matches!(self.event, RolloutEvent::MayRollOut);
        let is_allowed = decision.is_allowed;
        machine.run.turn_mut().decided(decision, is_question);
        if is_allowed || is_question {
            return Ok(!is_allowed);
        }
        machine.run.calls_mut().defer();
        Err(Failure::TryAgain(format!("{} waits for its turn in the rollout", machine.parent.key)))
    }
}

impl Procedure for AskRollout {
    type Output = bool;

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<bool> {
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
                    let next = response.and_then(|body| self.written(machine, earlier.as_deref(), &body));
                    next.or_else(|failure| self.not_written(machine, failure))?
                }
                State::Decided => return Poll::Ready(self.finish(machine)),
            };
        }
    }
}

fn without_write(machine: &Machine<'_>, fleet: &dyn FleetCache, decision: &Decision) -> Result<State, Failure> {
    Ok(match &*decision.read_pods_of {
        [] => State::Decided,
        parents => State::ReadingPods(ReadRestarts::new(machine, fleet, parents)?.into()),
    })
}

/// The creation note to store with the finalizer, if the parent is new. Without it, its state is written before its first child.
pub(super) fn creation_note(machine: &mut Machine<'_>) -> Option<String> {
    // The first call about a child reports an error.
    let fleet = fleet(machine).ok().filter(|_| machine.rules.writes_ready() && !machine.run.is_plan())?;
    let mut candidate = candidate(machine, fleet, &cached_parent(machine, fleet).ok()?);
    describe(machine, &mut candidate).ok()?;
    fleet.rules().creation_note(&machine.parent.reference.uid, &candidate)
}

/// A reconciler that calls `may_roll_out` itself decides what comes before it, and what it does if that is false.
fn is_gated(machine: &Machine<'_>) -> bool {
    let turn = machine.run.turn();
    let was_told_to_wait = turn.is_waiting() && !machine.run.calls().has_deferred();
    machine.caches.fleet().is_some() && (machine.rules.form.is_reconciler() || (turn.has_asked() && !was_told_to_wait))
}

/// Returns the controller's rollout, and makes the parent a part of it.
fn fleet<'a>(machine: &mut Machine<'a>) -> Result<&'a dyn FleetCache, Failure> {
    let refused = |why: &str| Failure::Refused(cannot(machine, why));
    let fleet = machine.caches.fleet().ok_or_else(|| refused("call Controller::rollout"))?;
    fleet.rules().check().map_err(|why| refused(&why))?;
    machine.memory.join_rollout();
    Ok(fleet)
}

/// The parent as this reconcile has last written it, or else as it is cached.
fn cached_parent(machine: &Machine<'_>, fleet: &dyn FleetCache) -> Result<Value, Failure> {
    if let Some(written) = machine.run.latest_parent().fields() {
        return Ok(written.clone());
    }
    let mut object =
        fleet.fields(&machine.parent.key)?.ok_or_else(|| Failure::TryAgain(cannot(machine, "it is gone")))?;
    // The cache may have moved on to an edit that this reconcile does not apply.
    object["metadata"]["generation"] = machine.parent.generation.into();
    Ok(object)
}

fn candidate(machine: &Machine<'_>, fleet: &dyn FleetCache, object: &Value) -> Candidate {
    Candidate::new(object, fleet.rules().condition_type(), machine.rules.ready_type())
}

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
    candidate.has_deleted_claim = Volumes::of(machine).deleted_claim(machine).is_some();
    candidate.has_lost_child = !machine.run.children().lost().is_empty();
    candidate.changed_inputs = changed_inputs(machine, object);
    candidate.restarts = restarts;
    if source == ReadFrom::Server || !fleet.rules().is_current(&candidate) {
        describe(machine, &mut candidate)?;
    }
    let mut decision = Decision::default();
    fleet.with_slots(&mut |slots, cache| {
        let rules = fleet.rules();
        decision = Census { rules, cache, now: machine.clocks.unix }.decide(&parent.key, &candidate, event, slots);
        if let Some(state) = decision.write.as_ref().filter(|_| decision.takes_slot && source == ReadFrom::Server) {
            slots.reserve(rules, &parent.key, &candidate, state);
        }
    });
    Ok(decision)
}

/// Adds the children, and what else the parent's own fields do not show.
fn describe(machine: &Machine<'_>, candidate: &mut Candidate) -> Result<(), Failure> {
    let Machine { caches, parent, .. } = *machine;
    candidate.kubectl_name = machine.kubectl_name();
    candidate.is_recreating = parent.notes.has_recreation();
    candidate.has_failed_here = machine.memory.has_failed();
    for child in machine.run.children().applied() {
        let resource = caches.resource(&child.id);
        let object = child.masked(ROLLOUT_CHILD_FIELDS)?.unwrap_or_default();
        let mut stored = StoredChild::new(child_id(&parent.key, resource, &child.id.key), resource, &object);
        stored.is_ready = caches.readiness(child).is_ok_and(|readiness| readiness.is_ready());
        stored.is_applied = true;
        candidate.children.push(stored);
    }
    let applied = machine.run.children().applied_ids(caches);
    for is_orphan in [false, true] {
        // A restored parent may have no status, but it is not new.
        if is_orphan && !candidate.is_empty() {
            break;
        }
        for (kind, cache) in caches.kinds() {
            candidate.add_kind(cache.resource());
            let objects = match is_orphan {
                false => cache.children(&parent.reference.uid, &parent.manager)?,
                true => cache.orphans(&parent.key, &parent.manager)?,
            };
            for (key, object) in objects {
                if !applied.contains(&ObjectId::new(cache.resource(), &key)) {
                    let id = child_id(&parent.key, cache.resource(), &key);
                    let fields = object.masked(ROLLOUT_CHILD_FIELDS)?;
                    let mut stored = StoredChild::new(id, cache.resource(), &fields);
                    stored.owned_fields = count_owned_fields(&fields, &parent.manager);
                    let child = caches.child_state(ChildRef { kind, key }, ChildContent::Cached(object));
                    stored.is_ready = caches.readiness(&child)?.is_ready();
                    stored.is_orphan = is_orphan;
                    candidate.children.push(stored);
                }
            }
        }
    }
    Ok(())
}

fn not_kept(machine: &Machine<'_>, holder: &str) -> Failure {
    let members = "type, status, reason, message, observedGeneration and lastTransitionTime";
    Failure::Refused(cannot(machine, &format!("{holder} must keep status.conditions, with {members}")))
}

fn cannot(machine: &Machine<'_>, why: &str) -> String {
    format!("cannot roll out {}: {why}", machine.parent.key)
}
