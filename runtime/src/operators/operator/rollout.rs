//! Passes the events of a reconcile to the core's rollout, and writes the state that it decides on.

use super::applied::ChildContent;
use super::fleet::Fleet;
use super::kinds::KeyAndObject;
use super::progress::Admission;
use super::readiness::readiness;
use super::response::decode_masked;
use super::session::{MAX_CONFLICTS, Pending, Session};
use crate::api::PatchType;
use crate::api::adapter::Verbs;
use crate::clock::system_wall_clock;
use crate::error::Error;
use crate::observe::Observed;
use informer_core::__private::{
    Candidate, Decision, RolloutEnding, RolloutEvent, RolloutPhase, RolloutState, StoredChild,
};
use informer_core::__private::{ROLLOUT_CHILD_FIELDS, ROLLOUT_FIELDS, child_id};
use informer_core::{DynamicObject, Key, Version};
use serde_json::Value;
use std::collections::BTreeSet;

/// Implements `cx.may_roll_out`. Not generic, so that the future is not compiled in the user's crate.
pub(crate) fn start_may_roll_out(session: Result<Session, Error>) -> Pending<'static, bool> {
    Box::pin(async move {
        let session = session?;
        let result = may_roll_out(&session).await;
        result.inspect_err(|error| session.scope.progress().lock().fail(error))
    })
}

async fn may_roll_out(session: &Session) -> Result<bool, Error> {
    let rollout = ParentRollout::new(session)?;
    session.prepare_readiness().await;
    let is_allowed = rollout.request(RolloutEvent::MayRollOut).await?;
    let mut progress = session.scope.progress().lock();
    progress.unapplied -= 1;
    progress.has_called_may_roll_out = true;
    Ok(is_allowed)
}

/// Gets a slot for a write or a deletion that needs one. Fails if the parent has to wait.
pub(super) async fn require_slot(session: &Session, event: RolloutEvent) -> Result<(), Error> {
    let has_rollout = {
        let progress = session.scope.progress().lock();
        // A reconciler that calls `may_roll_out` itself decides what comes before it, and what it does if that is false.
        let is_closed = progress.awaits_rollout() && !progress.was_refused_a_slot;
        session.state.policy.is_some() || (progress.has_called_may_roll_out && !is_closed)
    };
    if !has_rollout || session.state.fleet.is_none() || ParentRollout::new(session)?.request(event).await? {
        return Ok(());
    }
    session.scope.progress().lock().was_refused_a_slot = true;
    Err(Error::TryAgain(format!("{} waits for its turn in the rollout", session.parent.key)))
}

/// The creation note to store with the finalizer, if the parent is new. Without it, its state is written before its first child.
pub(super) fn creation_note(session: &Session) -> Option<String> {
    if session.state.fleet.is_none() || session.scope.plan_entry().is_some() {
        return None;
    }
    // The first call about a child reports an error.
    let rollout = ParentRollout::new(session).ok().filter(ParentRollout::ends_with_status)?;
    let mut candidate = rollout.fleet.candidate(&rollout.cached().ok()?);
    rollout.describe(&mut candidate).ok()?;
    rollout.fleet.rules.creation_note(&session.parent.reference.uid, &candidate)
}

/// Tells the rollout that every child was applied or skipped, and that the others were pruned.
pub(super) async fn end_complete(session: &Session) -> Result<(), Error> {
    if session.state.fleet.is_none() {
        return Ok(());
    }
    let readiness = readiness(Some(&*session.scope), &session.parent.reference.uid)?;
    let ending = {
        let progress = session.scope.progress().lock();
        RolloutEnding::Complete {
            readiness,
            has_skipped: progress.skipped.iter().any(|child| !progress.stated.contains_key(child)),
            is_untouched: progress.is_untouched && progress.leftover.is_none(),
        }
    };
    end(session, ending).await
}

/// Tells the rollout how the reconcile has ended.
pub(super) async fn end(session: &Session, ending: RolloutEnding) -> Result<(), Error> {
    if session.state.fleet.is_none() || session.parent.is_terminating {
        return Ok(());
    }
    let rollout = ParentRollout::new(session)?;
    if rollout.note_in_plan()? {
        return Ok(());
    }
    // Without a decision, an edit or a deletion runs the reconciler again.
    let Some(decision) = rollout.settle(&RolloutEvent::End(ending)).await? else { return Ok(()) };
    if let Some(delay) = decision.recheck {
        session.controller()?.enqueue_after(session.parent.key.clone(), delay);
    }
    session.scope.progress().lock().rollout_stall = decision.obstacle;
    Ok(())
}

/// The rollout of one parent.
struct ParentRollout<'a> {
    session: &'a Session,
    fleet: &'a Fleet,
}

/// What a decision is based on. Only one that is followed by a write reserves a slot.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ReadFrom {
    Cache,
    Server,
}

impl<'a> ParentRollout<'a> {
    fn new(session: &'a Session) -> Result<Self, Error> {
        let refused = |why: &str| Error::Context(format!("cannot roll out {}: {why}", session.parent.key));
        let fleet = session.state.fleet.as_ref().ok_or_else(|| refused("call Controller::rollout"))?;
        fleet.rules.check().map_err(|why| refused(&why))?;
        session.state.record(&session.parent.key, |record| record.is_in_rollout = true);
        Ok(ParentRollout { session, fleet })
    }

    /// Returns true if the call may go ahead.
    async fn request(&self, event: RolloutEvent) -> Result<bool, Error> {
        let Session { scope, parent, state, .. } = self.session;
        let is_admitted = scope.progress().lock().admission == Admission::Admitted;
        if is_admitted || parent.is_terminating || self.note_in_plan()? {
            return Ok(true);
        }
        let decision = match self.settle(&event).await? {
            Some(decision) => decision,
            None if state.policy.is_some() => return Err(self.error(Error::TryAgain, "it has changed on the server")),
            // The edit or deletion runs the reconciler again.
            None => Decision::default(),
        };
        let mut progress = scope.progress().lock();
        if decision.is_admitted {
            progress.admission = Admission::Admitted;
            progress.is_untouched = decision.takes_slot && matches!(event, RolloutEvent::MayRollOut);
        } else if !decision.is_allowed && !progress.awaits_rollout() {
            progress.admission = Admission::Refused { obstacle: decision.obstacle, missing: decision.missing };
        }
        Ok(decision.is_allowed)
    }

    /// Returns true in a plan. That shows the whole rollout, so it takes no slot.
    fn note_in_plan(&self) -> Result<bool, Error> {
        let Some(plan) = self.session.scope.plan_entry() else { return Ok(false) };
        let parent = self.fleet.candidate(&self.cached()?);
        if parent.is_held() && self.fleet.rules.counted_phase(&parent) == RolloutPhase::Held {
            plan.mark_rollout_held();
        }
        Ok(true)
    }

    /// Decides, and writes the state. Returns `None` if the parent on the server was edited, or is being deleted.
    async fn settle(&self, event: &RolloutEvent) -> Result<Option<Decision>, Error> {
        let cached = self.cached()?;
        let decision = self.decide(&cached, event, ReadFrom::Cache)?;
        let Some(state) = &decision.write else { return Ok(Some(decision)) };
        // If an earlier reconcile has left the parent without a state, its type or CRD may drop it, which `write` reports.
        let is_known =
            self.fleet.rules.state(&cached).is_some() || self.session.scope.progress().lock().rollout_parent.is_some();
        if decision.may_write_later && is_known && self.ends_with_status() {
            self.write_later(cached, state);
            return Ok(Some(decision));
        }
        for _ in 0..=MAX_CONFLICTS {
            let Some(live) = self.read().await? else { return Ok(None) };
            let is_cached = live["metadata"]["resourceVersion"] == cached["metadata"]["resourceVersion"];
            if is_cached && self.fleet.rules.state(&live) != self.fleet.rules.state(&cached) {
                return Err(self.not_kept("the parent's type and its informer's transform"));
            }
            let decision = self.decide(&live, event, ReadFrom::Server)?;
            let Some(state) = &decision.write else { return Ok(Some(decision)) };
            match self.write(&live, state).await {
                Ok(()) => return Ok(Some(decision)),
                // An earlier write may be what has caused the conflict, so the reservation stays until the cache shows it.
                Err(error) if error.is_conflict() => {}
                Err(error) => {
                    if decision.takes_slot && !error.is_outcome_unknown() {
                        self.fleet.slots.lock().cancel(&self.session.parent.key);
                    }
                    return Err(error);
                }
            }
        }
        Err(self.error(Error::TryAgain, "another client keeps changing it"))
    }

    /// True if the library writes a status when the reconcile ends.
    fn ends_with_status(&self) -> bool {
        self.session.state.policy.as_ref().is_some_and(|policy| policy.ready_type.is_some())
    }

    /// Leaves `state` to the next write of the status. The decisions until then are made as if it were stored.
    fn write_later(&self, mut parent: Value, state: &RolloutState) {
        let condition_type = self.fleet.rules.condition_type();
        parent["status"] = state.patch(&parent, condition_type, system_wall_clock().as_secs())["status"].take();
        let mut progress = self.session.scope.progress().lock();
        progress.rollout_parent = Some(parent);
        progress.rollout_condition = Some(state.condition(condition_type));
    }

    /// The parent as this reconcile has last written it, or else as it is cached.
    fn cached(&self) -> Result<Value, Error> {
        let Session { scope, parent, .. } = self.session;
        if let Some(written) = &scope.progress().lock().rollout_parent {
            return Ok(written.clone());
        }
        let cached = self.fleet.parent(&parent.key).ok_or_else(|| self.error(Error::TryAgain, "it is gone"))?;
        let mut object = cached.masked(ROLLOUT_FIELDS)?;
        // The cache may have moved on to an edit that this reconcile does not apply.
        object["metadata"]["generation"] = parent.generation.into();
        Ok(object)
    }

    fn decide(&self, object: &Value, event: &RolloutEvent, source: ReadFrom) -> Result<Decision, Error> {
        let parent = &self.session.parent;
        let rules = &self.fleet.rules;
        let mut candidate = self.fleet.candidate(object);
        if source == ReadFrom::Server || !rules.is_current(&candidate) {
            self.describe(&mut candidate)?;
        }
        let mut slots = self.fleet.slots.lock();
        let decision = rules.decide(system_wall_clock(), &parent.key, &candidate, event, &mut slots, self.fleet);
        if decision.takes_slot && decision.write.is_some() && source == ReadFrom::Server {
            let version = Version::new(object["metadata"]["resourceVersion"].as_str().unwrap_or_default());
            slots.reserve(&parent.key, &parent.reference.uid, version);
        }
        Ok(decision)
    }

    /// Adds the children, and what else the parent's own fields do not show.
    fn describe(&self, candidate: &mut Candidate) -> Result<(), Error> {
        let Session { parent, primary, scope, state, .. } = self.session;
        let namespace = Some(parent.key.namespace()).filter(|name| !name.is_empty());
        let namespace = namespace.map(|name| format!(" -n {name}")).unwrap_or_default();
        candidate.kubectl_name = format!("{} {}{namespace}", primary.scope().resource, parent.key.name());
        candidate.is_recreating = parent.notes.has_recreation();
        candidate.has_failed_here = state.record(&parent.key, |record| record.has_failed);

        let applied = scope.progress().lock().applied.clone();
        for child in &applied {
            let id = child_id(&parent.key, &child.resource, &child.key);
            let mut stored = StoredChild::new(id, &child.resource, &child.object()?);
            stored.is_ready = child.readiness().is_ok_and(|readiness| readiness.is_ready());
            stored.is_applied = true;
            candidate.children.push(stored);
        }
        for (index, kind) in state.kinds.iter().enumerate() {
            candidate.add_kind(kind.resource());
            self.add_cached(candidate, index, kind.children(&parent.reference.uid, &parent.manager)?, false)?;
        }
        // A restored parent may have no status, but it is not new.
        if candidate.is_empty() {
            for (index, kind) in state.kinds.iter().enumerate() {
                self.add_cached(candidate, index, kind.orphans(&parent.key, &parent.manager)?, true)?;
            }
        }
        Ok(())
    }

    fn add_cached(
        &self,
        candidate: &mut Candidate,
        kind: usize,
        cached: Vec<KeyAndObject>,
        is_orphan: bool,
    ) -> Result<(), Error> {
        let Session { parent, state, .. } = self.session;
        let resource = state.kinds[kind].resource();
        let applied = candidate.children.iter().take_while(|child| child.is_applied);
        let applied: BTreeSet<String> = applied.map(|child| child.id.clone()).collect();
        for (key, object) in cached {
            let id = child_id(&parent.key, resource, &key);
            if applied.contains(&id) {
                continue;
            }
            let mut child = StoredChild::new(id, resource, &object.masked(ROLLOUT_CHILD_FIELDS)?);
            child.is_ready = state.child_state(kind, &key, ChildContent::Cached(object)).readiness()?.is_ready();
            child.is_orphan = is_orphan;
            candidate.children.push(child);
        }
        Ok(())
    }

    /// Returns `None` if the parent on the server is not the one that is being reconciled, or is being deleted.
    async fn read(&self) -> Result<Option<Value>, Error> {
        Ok(self.session.read_parent().await?.filter(|live| {
            let metadata = &live["metadata"];
            metadata["generation"].as_i64() == self.session.parent.generation && metadata["deletionTimestamp"].is_null()
        }))
    }

    async fn write(&self, live: &Value, state: &RolloutState) -> Result<(), Error> {
        let Session { parent, primary, scope, .. } = self.session;
        let rules = &self.fleet.rules;
        let resource = &primary.scope().resource;
        let patch = state.patch(live, rules.condition_type(), system_wall_clock().as_secs());
        let mut expected = live.clone();
        expected["status"]["conditions"] = patch["status"]["conditions"].clone();
        if !self.fleet.can_cache(&expected, state) {
            return Err(self.not_kept("the parent's type"));
        }

        let verbs = Verbs::new(resource.clone(), &format!("{}-status", parent.manager));
        let operation =
            verbs.patch::<DynamicObject>(parent.key.borrowed(), Some("status"), PatchType::Merge, &patch)?;
        let stored = decode_masked(&self.session.send(operation).await?, ROLLOUT_FIELDS)?;
        if !state.is_kept_in(rules.state(&stored).as_ref()) {
            return Err(self.not_kept("the schema of the parent's CRD"));
        }
        scope.progress().lock().rollout_parent = Some(stored);
        self.report(&parent.key, rules.state(live), state)
    }

    fn report(&self, key: &Key, earlier: Option<RolloutState>, state: &RolloutState) -> Result<(), Error> {
        let controller = self.session.controller()?;
        if let Some(warning) = earlier.as_ref().and_then(|earlier| self.fleet.downgrade_warning(earlier)) {
            tracing::warn!("controller {}: {warning}", controller.name());
        }
        let earlier = earlier.map_or(RolloutPhase::Complete, |earlier| earlier.phase);
        let is_news = earlier != state.phase && (state.phase != RolloutPhase::Waiting || earlier.is_changing());
        if is_news {
            let reason = state.phase.name();
            controller.observe(&Observed::RolloutChanged {
                controller: controller.name(),
                key,
                reason,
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
