//! Implements `cx.may_roll_out`, and ends a parent's rollout when its children are ready.

use super::applied::ChildState;
use super::kinds::Cached;
use super::progress::Gate;
use super::readiness::readiness;
use super::response::decode_masked;
use super::session::{MAX_CONFLICTS, Pending, Session};
use super::staging::Staging;
use crate::api::PatchType;
use crate::api::adapter::Verbs;
use crate::clock::system_wall_clock;
use crate::error::Error;
use crate::observe::Observed;
use informer_core::__private::{
    Admittance, Candidate, Phase, ROLLOUT_ANNOTATION, ROLLOUT_FIELDS, RolloutState, Setback,
};
use informer_core::{DynamicObject, Version};
use serde_json::Value;

/// Not generic, so that the future is not compiled in the user's crate.
pub(crate) fn start(session: Result<Session, Error>, cached: Box<dyn Cached>) -> Pending<'static, bool> {
    Box::pin(pass_gate(session, cached))
}

async fn pass_gate(session: Result<Session, Error>, cached: Box<dyn Cached>) -> Result<bool, Error> {
    let session = session?;
    session.prepare_readiness().await;
    let earlier = session.scope.progress().lock().gate.clone();
    let gate = match earlier {
        Some(gate) => gate,
        None if session.parent.is_terminating => Gate::Open(None),
        None if session.scope.plan_entry().is_some() => {
            Rolling::new(&session)?.pass_in_plan(&cached.masked(ROLLOUT_FIELDS)?)
        }
        None => Rolling::new(&session)?.admit(&cached.masked(ROLLOUT_FIELDS)?).await?,
    };
    if matches!(gate, Gate::Open(_)) {
        session.state.record(&session.parent.key, |record| record.children_while_waiting = 0);
    }
    let mut progress = session.scope.progress().lock();
    progress.unapplied -= 1;
    Ok(matches!(progress.gate.insert(gate), Gate::Open(_)))
}

/// Completes the parent's rollout if its children are ready. Call it after the last child.
pub(super) async fn finish_rollout(session: &Session) -> Result<(), Error> {
    let gate = session.scope.progress().lock().gate.clone();
    let Some(Gate::Open(Some(state))) = gate else { return Ok(()) };
    // A revision that changes nothing about a parent cannot have broken it.
    let is_untouched = {
        let progress = session.scope.progress().lock();
        progress.is_untouched && progress.leftover.is_none()
    };
    if !state.phase.is_changing()
        || !(is_untouched || readiness(Some(&*session.scope), &session.parent.reference.uid)?.is_ready())
    {
        return Ok(());
    }
    let rolling = Rolling::new(session)?;
    let complete = rolling.staging.rules.complete(&state);
    for _ in 0..=MAX_CONFLICTS {
        let Some(live) = rolling.read().await? else { return Ok(()) };
        match rolling.write(&live, &complete).await {
            Err(error) if error.is_conflict() => {}
            result => return result,
        }
    }
    Err(rolling.error(Error::TryAgain, "another client keeps changing it"))
}

/// The rollout of one parent.
struct Rolling<'a> {
    session: &'a Session,
    staging: &'a Staging,
}

/// The result of the gate for one state of the parent.
struct Decision {
    gate: Gate,
    /// The state that has to be written first.
    write: Option<RolloutState>,
    takes_slot: bool,
    setback: Option<Setback>,
}

/// What a decision is based on. Only one that is followed by a write reserves a slot.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Cache,
    Server,
}

impl<'a> Rolling<'a> {
    fn new(session: &'a Session) -> Result<Self, Error> {
        let refused = |why: &str| Error::Context(format!("cannot roll out {}: {why}", session.parent.key));
        let staging = session.state.staging.as_ref().ok_or_else(|| refused("call Controller::rollout"))?;
        staging.rules.check().map_err(|why| refused(&why))?;
        Ok(Rolling { session, staging })
    }

    /// A plan shows the whole rollout, so it takes no slot. Without a state, there is nothing to finish either.
    fn pass_in_plan(&self, cached: &Value) -> Gate {
        let state = self.staging.rules.state(cached);
        let candidate = Candidate {
            state: state.as_ref(),
            annotation: cached["metadata"]["annotations"][ROLLOUT_ANNOTATION].as_str(),
            generation: self.session.parent.generation,
            has_children: true,
        };
        if let (Some(plan), Admittance::Hold) = (self.session.scope.plan_entry(), self.staging.rules.admit(&candidate))
        {
            plan.mark_rollout_held();
        }
        Gate::Open(None)
    }

    async fn admit(&self, cached: &Value) -> Result<Gate, Error> {
        let key = &self.session.parent.key;
        self.session.state.record(key, |record| record.has_reached_gate = true);
        let decision = self.decide(cached, Source::Cache)?;
        if decision.write.is_none() {
            return Ok(decision.gate);
        }
        for _ in 0..=MAX_CONFLICTS {
            // The edit or deletion runs the reconciler again.
            let Some(live) = self.read().await? else {
                return Ok(Gate::Closed { has_pending_edit: false, setback: decision.setback });
            };
            let is_cached = live["metadata"]["resourceVersion"] == cached["metadata"]["resourceVersion"];
            if is_cached && self.staging.rules.state(&live) != self.staging.rules.state(cached) {
                return Err(self.not_kept("the parent's type and its informer's transform"));
            }
            let decision = self.decide(&live, Source::Server)?;
            let Some(state) = &decision.write else { return Ok(decision.gate) };
            match self.write(&live, state).await {
                Ok(()) => {
                    self.session.scope.progress().lock().is_untouched = decision.takes_slot;
                    return Ok(decision.gate);
                }
                // An earlier write may be what has caused the conflict, so the reservation stays until the cache shows it.
                Err(error) if error.is_conflict() => {}
                Err(error) => {
                    if decision.takes_slot && !error.is_outcome_unknown() {
                        self.staging.slots.lock().cancel(key);
                    }
                    return Err(error);
                }
            }
        }
        Err(self.error(Error::TryAgain, "another client keeps changing it"))
    }

    fn decide(&self, object: &Value, source: Source) -> Result<Decision, Error> {
        let Session { parent, scope, state: operator, .. } = self.session;
        let rules = &self.staging.rules;
        let stated = scope.progress().lock().stated.keys().cloned().collect();
        // Children before the gate are left out. A certificate that is being renewed does not make the parent a broken one.
        let mut children = operator.other_children(&parent.reference.uid, &stated)?;
        let state = rules.state(object);
        // A restored parent has no status, but it is not new.
        if children.is_empty() && state.as_ref().is_none_or(|state| state.phase != Phase::Complete) {
            children = operator.orphans(&parent.key)?;
        }
        let setback = Setback::of(object, state.as_ref()).or(self.lost_child(&children));
        let candidate = Candidate {
            state: state.as_ref(),
            annotation: object["metadata"]["annotations"][ROLLOUT_ANNOTATION].as_str(),
            generation: parent.generation,
            has_children: !children.is_empty(),
        };
        let admittance = rules.admit(&candidate);
        let mut is_ready = setback.is_none();
        if source == Source::Server && matches!(admittance, Admittance::NeedsSlot | Admittance::Edited) {
            for child in &children {
                is_ready &= child.readiness()?.is_ready();
            }
        }
        let takes_slot = self.take_slot(admittance, object, source);
        let phase = match admittance {
            Admittance::Pass(phase) => phase,
            Admittance::Hold => Phase::Held,
            Admittance::NeedsSlot | Admittance::Edited if takes_slot && is_ready => Phase::Progressing,
            Admittance::NeedsSlot | Admittance::Edited if takes_slot => Phase::Repairing,
            Admittance::NeedsSlot | Admittance::Edited => {
                self.session.controller()?.enqueue_after(parent.key.clone(), rules.recheck_interval());
                Phase::Waiting
            }
        };
        let write = rules.enter(&candidate, phase);
        let gate = if matches!(phase, Phase::Waiting | Phase::Held) {
            Gate::Closed { has_pending_edit: candidate.has_pending_edit(), setback }
        } else {
            Gate::Open(write.clone().or(state))
        };
        Ok(Decision { gate, write, takes_slot, setback })
    }

    /// Notices a child that is deleted while the parent waits. Jobs come and go by themselves.
    fn lost_child(&self, children: &[ChildState]) -> Option<Setback> {
        let count = children.iter().filter(|child| child.resource.kind != "Job").count();
        self.session.state.record(&self.session.parent.key, |record| {
            record.children_while_waiting = record.children_while_waiting.max(count);
            (count < record.children_while_waiting).then_some(Setback)
        })
    }

    fn take_slot(&self, admittance: Admittance, object: &Value, source: Source) -> bool {
        let parent = &self.session.parent;
        let mut slots = self.staging.slots.lock();
        let takes_slot = match admittance {
            Admittance::Pass(_) | Admittance::Hold => false,
            Admittance::NeedsSlot => slots.is_free_for(&parent.key, self.staging),
            Admittance::Edited => true,
        };
        if takes_slot && source == Source::Server {
            let version = Version::new(object["metadata"]["resourceVersion"].as_str().unwrap_or_default());
            slots.reserve(&parent.key, &parent.reference.uid, version);
        }
        takes_slot
    }

    /// Returns `None` if the parent on the server is not the one that is being reconciled, or is being deleted.
    async fn read(&self) -> Result<Option<Value>, Error> {
        Ok(self.session.read_parent().await?.filter(|live| {
            let metadata = &live["metadata"];
            metadata["generation"].as_i64() == self.session.parent.generation && metadata["deletionTimestamp"].is_null()
        }))
    }

    async fn write(&self, live: &Value, state: &RolloutState) -> Result<(), Error> {
        let Session { parent, primary, .. } = self.session;
        let rules = &self.staging.rules;
        let resource = &primary.scope().resource;
        let patch = state.patch(live, rules.condition_type(), system_wall_clock().as_secs());
        let mut expected = live.clone();
        expected["status"]["conditions"] = patch["status"]["conditions"].clone();
        if !self.staging.can_cache(&expected, state) {
            return Err(self.not_kept("the parent's type"));
        }

        let verbs = Verbs::new(resource.clone(), &format!("{}-status", parent.manager));
        let operation =
            verbs.patch::<DynamicObject>(parent.key.borrowed(), Some("status"), PatchType::Merge, &patch)?;
        let stored = decode_masked(&self.session.send(operation).await?, ROLLOUT_FIELDS)?;
        if !state.is_kept_in(rules.state(&stored).as_ref()) {
            return Err(self.not_kept("the schema of the parent's CRD"));
        }
        let earlier = rules.state(live).map(|earlier| earlier.phase);
        let is_news = state.phase != Phase::Waiting && earlier.unwrap_or(Phase::Complete) != state.phase;
        if is_news {
            let controller = self.session.controller()?;
            controller.observe(&Observed::RolloutChanged {
                controller: controller.name(),
                key: &parent.key,
                reason: state.phase.name(),
                revisions: &state.message(),
            });
        }
        Ok(())
    }

    fn not_kept(&self, holder: &str) -> Error {
        let members = "type, status, reason, message, observedGeneration and lastTransitionTime";
        self.error(Error::Context, &format!("{holder} must keep status.conditions, with {members}"))
    }

    fn error(&self, variant: fn(String) -> Error, why: &str) -> Error {
        variant(format!("cannot roll out {}: {why}", self.session.parent.key))
    }
}
