//! [`Reconcile`]: one run of a reconciler and the runtime around it, one request at a time.
//!
//! The reconciler applies a ConfigMap, reads a Secret, and applies a StatefulSet and a Service. If it calls `may_roll_out`, it does so first.

use super::cluster::{CONFIG, Child, Flaw, KINDS, Parent, SERVICE, WORKLOAD};
use super::world::{Operator, START_SECONDS, World, index, key};
use crate::controller::ending::{Conclusion, ReconcileFacts};
use crate::controller::{End, Verdict};
use crate::object::{Condition, Key};
use crate::operator::children::Alteration;
use crate::operator::json::{items, text};
use crate::operator::readiness::{CombinedReadiness, Readiness};
use crate::operator::rollout::{CREATION_NOTE, Candidate, ChildWrite, Decision, RolloutPhase};
use crate::operator::rollout::{Census, ChangedInput, Restarts, RolloutEnding, RolloutEvent, RolloutState, child_id};
use crate::time::Duration;
use crate::wire::rfc3339;
use alloc::boxed::Box;
use alloc::rc::Rc;
use alloc::vec::Vec;
use serde_json::{Value, json};

pub(super) struct Reconcile {
    pub(super) index: usize,
    /// As it was cached at the start.
    parent: Parent,
    next: Step,
    /// The decision that is under way.
    exchange: Exchange,
    /// The parent after this reconcile's last write of its state.
    written: Option<Rc<Value>>,
    /// The state that goes with `Ready`.
    deferred: Option<RolloutState>,
    applied: [Option<Child>; 3],
    is_admitted: bool,
    is_untouched: bool,
    has_skipped: bool,
    has_leftover: bool,
    has_read_secret: bool,
    restarts: Restarts,
    refusal: Option<Decision>,
    failure: Option<Failure>,
    /// The readiness of the children at the end.
    readiness: Option<Readiness>,
}

#[derive(Clone, Copy)]
enum Step {
    Begin,
    MayRollOut,
    Compare(usize),
    Write(usize),
    Prune,
    End,
    Status,
}

/// The next request of a decision that has to be written.
enum Exchange {
    None,
    Read(RolloutEvent),
    Write(RolloutEvent, Box<Decision>, Value),
}

#[derive(Clone, Copy, PartialEq)]
enum Failure {
    Transient,
    Lasting,
}

impl Reconcile {
    pub(super) fn new(index: usize, parent: Parent) -> Self {
        Reconcile {
            index,
            parent,
            next: Step::Begin,
            exchange: Exchange::None,
            written: None,
            deferred: None,
            applied: [None, None, None],
            is_admitted: false,
            is_untouched: false,
            has_skipped: false,
            has_leftover: false,
            has_read_secret: false,
            restarts: Restarts::NotRead,
            refusal: None,
            failure: None,
            readiness: None,
        }
    }

    /// Returns false once the reconcile has ended.
    pub(super) fn step(&mut self, world: &mut World) -> bool {
        match (core::mem::replace(&mut self.exchange, Exchange::None), self.next) {
            (Exchange::Read(event), _) => self.decide_on_server(world, event),
            (Exchange::Write(event, decision, patch), _) => self.write_state(world, event, *decision, patch),
            (Exchange::None, Step::Begin) => self.begin(world),
            (Exchange::None, Step::MayRollOut) => self.ask(world, RolloutEvent::MayRollOut, Step::Compare(CONFIG)),
            (Exchange::None, Step::Compare(kind)) => self.compare(world, kind),
            (Exchange::None, Step::Write(kind)) => self.write_child(world, kind),
            (Exchange::None, Step::Prune) => self.prune(world),
            (Exchange::None, Step::End) => self.end(world),
            (Exchange::None, Step::Status) => {
                self.finish(world);
                return false;
            }
        }
        true
    }

    /// Every second parent stands for one of a controller with a finalizer.
    fn store_creation_note(&mut self, world: &mut World) {
        let candidate = self.candidate(world, &self.parent.json);
        let note = world.operator.rules.creation_note(text(self.parent.metadata("uid")), &candidate);
        let is_first = self.parent.metadata("annotations")[CREATION_NOTE].is_null();
        let Some(note) = note.filter(|_| world.setup.is_automatic && self.index % 2 == 0 && is_first) else { return };
        let version = self.parent.metadata("resourceVersion");
        let patch = json!({"metadata": {"resourceVersion": version, "annotations": {CREATION_NOTE: note}}});
        if world.commit(self.index, &patch) {
            world.operator.awaited.insert(self.index, world.version);
            self.written = Some(world.server[self.index].json.clone());
        } else {
            self.fail();
        }
    }

    fn begin(&mut self, world: &mut World) {
        self.store_creation_note(world);
        if self.failure.is_some() {
            return;
        }
        if self.parent.spec.is_paused {
            self.next = Step::End;
        } else if world.errors[self.index] > 0 {
            world.errors[self.index] -= 1;
            self.failure = Some(Failure::Lasting);
            self.next = Step::End;
        } else {
            self.next = if world.setup.is_automatic { Step::Compare(CONFIG) } else { Step::MayRollOut };
        }
    }

    fn compare(&mut self, world: &mut World, kind: usize) {
        self.next = after(kind);
        self.has_read_secret |= kind == WORKLOAD;
        if kind == WORKLOAD && self.parent.secret.is_none() {
            self.failure = Some(Failure::Lasting);
            self.next = Step::End;
            return;
        }
        let is_forgotten = world.release.flaw == Some(Flaw::ForgetsWorkload);
        if kind == WORKLOAD && (world.is_frozen || is_forgotten) {
            self.has_skipped = !is_forgotten;
            world.has_left_out_workload = true;
            return;
        }
        let hash = Child::hash(kind, world.release, &self.parent);
        let alteration = match self.child(world, kind) {
            Some(child) if child.hash == hash && !child.stored.is_orphan && !child.is_scaled_by_hand => {
                self.applied[kind] = Some(child.clone());
                return;
            }
            Some(child) if child.hash == hash => Alteration::Repair,
            Some(_) => Alteration::Change,
            None => Alteration::Create,
        };
        let id = child_id(&key(self.index), &KINDS[kind], &key(self.index));
        self.ask(world, RolloutEvent::Write(ChildWrite { id, hash, alteration }), Step::Write(kind));
    }

    fn write_child(&mut self, world: &mut World, kind: usize) {
        let index = self.index;
        world.writes += 1;
        if world.server[index].metadata("uid") != self.parent.metadata("uid") || (world.has_faults && world.one_in(10))
        {
            return self.fail();
        }
        let mut child = Child::new(kind, &key(index), world.release, &self.parent, world.now + START_SECONDS);
        match world.server[index].children[kind]
            .as_ref()
            .filter(|stored| stored.hash == child.hash && !stored.is_scaled_by_hand)
        {
            Some(stored) => {
                child = stored.clone();
                child.stored.is_orphan = false;
            }
            None if kind == WORKLOAD => world.watch_workload_change(index, self.parent.spec),
            None => {}
        }
        world.change(index, |parent| parent.children[kind] = Some(child.clone()));
        world.operator.awaited.insert(index, world.version);
        self.applied[kind] = Some(child);
        self.is_untouched = false;
        self.next = after(kind);
    }

    /// A forgotten StatefulSet needs a slot, and is then retained.
    fn prune(&mut self, world: &mut World) {
        self.next = Step::End;
        let is_owned = self.child(world, WORKLOAD).is_some_and(|child| !child.stored.is_orphan);
        self.has_leftover = is_owned && self.applied[WORKLOAD].is_none() && !self.has_skipped;
        if self.has_leftover {
            self.ask(world, RolloutEvent::Prune, Step::End);
        }
    }

    fn end(&mut self, world: &mut World) {
        self.next = Step::Status;
        let is_automatic = world.setup.is_automatic;
        let readiness = self.children_readiness(world);
        self.readiness = Some(readiness.clone());
        let is_changing = || {
            let state = world.operator.rules.state(&world.operator.cache.parents[self.index].json);
            state.is_some_and(|state| state.phase.is_changing())
        };
        let ending = match self.conclusion() {
            Conclusion::Complete(_) => {
                RolloutEnding::Complete { readiness, has_skipped: self.has_skipped, is_untouched: self.is_untouched }
            }
            Conclusion::Paused(_) if is_automatic || is_changing() => RolloutEnding::Paused,
            Conclusion::Failed(_) if is_automatic => RolloutEnding::Failed,
            Conclusion::Paused(_)
            | Conclusion::Failed(_)
            | Conclusion::Waiting(..)
            | Conclusion::AwaitingRollout(_)
            | Conclusion::Retrying(_) => return,
        };
        if self.has_leftover && self.failure.is_none() {
            world.watch_workload_change(self.index, self.parent.spec);
        }
        self.decide_on_cache(world, RolloutEvent::End(ending));
    }

    /// Writes `Ready`, and hands the key back.
    fn finish(&mut self, world: &mut World) {
        let index = self.index;
        let ready = self.conclusion().ready(self.readiness.take());
        let is_same = world.server[index].metadata("uid") == self.parent.metadata("uid");
        let withholds_nothing = self.is_admitted
            || matches!(self.conclusion(), Conclusion::Complete(_))
            || self.refusal.as_ref().is_some_and(|refusal| refusal.obstacle.is_none());
        let records_secret = ready.is_some()
            && world.setup.is_automatic
            && self.has_read_secret
            && withholds_nothing
            && self.parent.recorded_secret != Some(self.parent.secret);
        let patch = self.status_patch(world, ready).or(records_secret.then(|| json!({})));
        if let Some(patch) = patch.filter(|_| is_same) {
            world.writes += 1;
            if world.has_faults && world.one_in(10) {
                self.fail();
            } else {
                if records_secret {
                    world.server[index].recorded_secret = Some(self.parent.secret);
                }
                world.commit(index, &patch);
                world.operator.awaited.insert(index, world.version);
            }
        }
        let operator = &mut world.operator;
        operator.slots.reconciled(Duration::from_secs(world.now), &key(index), self.refusal.is_some());
        operator.retries.remove(&index);
        if self.failure.is_some() {
            operator.has_failed.insert(index);
            operator.retries.insert(index);
            let is_hopeless = self.parent.secret.is_none() && !world.has_faults;
            operator
                .timers
                .insert((if is_hopeless { (world.now + 1).next_multiple_of(300) } else { world.now + 1 }, index));
        }
    }

    fn status_patch(&self, world: &World, ready: Option<Condition>) -> Option<Value> {
        let stored = &world.server[self.index].json;
        let is_contradicted = |state| {
            world
                .state(self.index)
                .is_some_and(|stored| stored.phase != RolloutPhase::Complete || stored.completed != state)
        };
        let deferred = self.deferred.as_ref().filter(|state| !is_contradicted(state.completed.clone()));
        let with_state = deferred.map(|state| state.patch(stored, "RolledOut", world.now));
        let Some(ready) = ready else { return with_state };
        let mut wanted = json!({"type": "Ready", "status": ready.status, "reason": ready.reason});
        wanted["observedGeneration"] = self.parent.metadata("generation").clone();
        ready_patch(with_state.as_ref().unwrap_or(stored), wanted, world.now).or(with_state)
    }

    fn conclusion(&self) -> Conclusion {
        let end = if self.parent.spec.is_paused { End::paused() } else { End::complete() };
        Conclusion::of(ReconcileFacts {
            returned: if self.refusal.is_some() { Err(Verdict::Retry("no slot".into())) } else { Ok(end) },
            failed_call: self.failure.map(|_| "error".into()),
            is_transient: self.failure == Some(Failure::Transient),
            failing_for: Duration::ZERO,
            awaits_deletion: false,
            is_namespace_terminating: false,
            awaits_rollout: self.refusal.is_some(),
            was_refused_a_slot: self.refusal.is_some(),
        })
    }

    fn children_readiness(&self, world: &World) -> Readiness {
        if let Some(obstacle) = self.refusal.as_ref().and_then(|refusal| refusal.obstacle.clone()) {
            return obstacle;
        }
        if self.has_leftover && self.refusal.is_none() {
            return Readiness::failed("LeftoverChild", "");
        }
        let mut all = CombinedReadiness::default();
        for (kind, resource) in KINDS.iter().enumerate() {
            let is_skipped = kind == WORKLOAD && self.has_skipped;
            let counts = self.applied[kind].is_some() || is_skipped || self.refusal.is_some();
            if counts && self.child(world, kind).map_or(is_skipped, |child| !child.stored.is_ready) {
                all.add(resource, &key(self.index), &Readiness::in_progress("InProgress", ""));
            }
        }
        all.finish()
    }

    fn child<'a>(&'a self, world: &'a World, kind: usize) -> Option<&'a Child> {
        self.applied[kind].as_ref().or(world.operator.cache.parents[self.index].children[kind].as_ref())
    }

    fn fail(&mut self) {
        self.failure.get_or_insert(Failure::Transient);
        self.next = Step::Status;
    }
}

/// The calls of the rollout.
impl Reconcile {
    /// Goes on with `next` if the rollout allows `event`.
    fn ask(&mut self, world: &mut World, event: RolloutEvent, next: Step) {
        self.next = next;
        if !self.is_admitted {
            self.decide_on_cache(world, event);
        }
    }

    fn decide_on_cache(&mut self, world: &mut World, event: RolloutEvent) {
        let cached = &world.operator.cache.parents[self.index];
        if cached.metadata("uid") != self.parent.metadata("uid") {
            return self.fail();
        }
        let mut json = self.written.clone().unwrap_or_else(|| cached.json.clone());
        if json["metadata"]["generation"] != *self.parent.metadata("generation") {
            Rc::make_mut(&mut json)["metadata"]["generation"] = self.parent.metadata("generation").clone();
        }
        self.restarts = Restarts::NotRead;
        match self.decide(world, &json, &event) {
            decision @ Decision { may_write_later: true, .. } => {
                let patch = decision.write.as_ref().unwrap().patch(&json, "RolledOut", world.now);
                Rc::make_mut(&mut json)["status"] = patch["status"].clone();
                self.written = Some(json);
                self.deferred.clone_from(&decision.write);
                self.obey(world, &event, decision);
            }
            Decision { write: Some(_), .. } => self.exchange = Exchange::Read(event),
            decision => self.obey(world, &event, decision),
        }
    }

    fn decide_on_server(&mut self, world: &mut World, event: RolloutEvent) {
        let live = world.server[self.index].json.clone();
        let metadata = &live["metadata"];
        if ["uid", "generation"].iter().any(|name| metadata[name] != *self.parent.metadata(name)) {
            // The edit or the deletion runs the reconciler again.
            if !matches!(event, RolloutEvent::End(_)) {
                self.fail();
            }
            return;
        }
        let decision = self.decide(world, &live, &event);
        let Some(state) = &decision.write else { return self.obey(world, &event, decision) };
        if decision.takes_slot {
            let candidate = self.candidate(world, &live);
            world.operator.slots.reserve(&world.operator.rules, &key(self.index), &candidate, state);
        }
        let patch = state.patch(&live, world.operator.rules.condition_type(), world.now);
        self.exchange = Exchange::Write(event, Box::new(decision), patch);
    }

    fn write_state(&mut self, world: &mut World, event: RolloutEvent, decision: Decision, patch: Value) {
        let index = self.index;
        world.writes += 1;
        match if world.has_faults { world.below(16) } else { u64::MAX } {
            // The request is lost, or late, or its response is lost, or the server rejects it.
            0 => {}
            1 => world.late.push((index, patch)),
            2 => _ = world.commit(index, &patch),
            3 if decision.takes_slot => world.operator.slots.cancel(&key(index)),
            _ if world.commit(index, &patch) => {
                assert!(decision.write.as_ref().unwrap().is_kept_in(world.state(index).as_ref()));
                world.operator.awaited.insert(index, world.version);
                self.written = Some(world.server[index].json.clone());
                return self.obey(world, &event, decision);
            }
            _ => {
                self.exchange = Exchange::Read(event);
                return;
            }
        }
        self.fail();
    }

    fn decide(&self, world: &mut World, json: &Value, event: &RolloutEvent) -> Decision {
        let candidate = self.candidate(world, json);
        let Operator { rules, slots, cache, .. } = &mut world.operator;
        Census { rules, cache, now: Duration::from_secs(world.now) }.decide(&key(self.index), &candidate, event, slots)
    }

    fn read_pods(&mut self, world: &mut World, parents: &[Key]) {
        self.restarts = Restarts::Hidden;
        for key in parents.iter().filter(|_| world.setup.lists_pods) {
            let time = world.pods(index(key)).and_then(|pods| pods.last_restart(world.now));
            if index(key) == self.index {
                self.restarts = Restarts::Last(time);
            } else if world.state(index(key)).is_some_and(|state| time > Some(state.since)) {
                world.operator.slots.report_crash(key.clone());
            }
        }
    }

    fn candidate(&self, world: &World, json: &Value) -> Candidate {
        let mut candidate = Candidate::new(json, world.operator.rules.condition_type(), "Ready");
        candidate.has_failed_here = world.operator.has_failed.contains(&self.index);
        candidate.restarts = self.restarts;
        if self.parent.recorded_secret.is_some_and(|recorded| recorded != self.parent.secret) {
            candidate.changed_inputs.push(ChangedInput {
                id: "secret".into(),
                was_read: self.has_read_secret,
                is_missing: self.parent.secret.is_none(),
            });
        }
        let mut orphans = Vec::new();
        for (kind, resource) in KINDS.iter().enumerate() {
            candidate.add_kind(resource);
            let Some(mut child) = self.child(world, kind).map(|child| child.stored.clone()) else { continue };
            child.is_applied = self.applied[kind].is_some();
            if child.is_orphan { &mut orphans } else { &mut candidate.children }.push(child);
        }
        if candidate.is_empty() {
            candidate.children.extend(orphans);
        }
        candidate
    }

    fn obey(&mut self, world: &mut World, event: &RolloutEvent, decision: Decision) {
        world.operator.timers.extend(decision.recheck.map(|delay| (world.now + delay.as_secs(), self.index)));
        if !decision.read_pods_of.is_empty() {
            self.read_pods(world, &decision.read_pods_of);
            self.exchange = Exchange::Read(event.clone());
        } else if let RolloutEvent::End(_) = event {
            self.readiness = decision.obstacle.or(self.readiness.take());
        } else if decision.is_admitted {
            self.is_admitted = true;
            self.is_untouched = decision.takes_slot && matches!(event, RolloutEvent::MayRollOut);
        } else if !decision.is_allowed {
            self.refusal = Some(decision);
            self.next = Step::End;
        }
    }
}

fn after(kind: usize) -> Step {
    if kind == SERVICE { Step::Prune } else { Step::Compare(kind + 1) }
}

/// The patch that gives `parent` the condition `Ready`, unless it has that.
fn ready_patch(parent: &Value, mut wanted: Value, now: u64) -> Option<Value> {
    let conditions = items(&parent["status"]["conditions"]);
    let stored = conditions.iter().find(|condition| condition["type"] == "Ready").unwrap_or(&Value::Null);
    if ["status", "reason", "observedGeneration"].iter().all(|name| stored[name] == wanted[name]) {
        return None;
    }
    wanted["lastTransitionTime"] =
        if stored["status"] == wanted["status"] { stored["lastTransitionTime"].clone() } else { rfc3339(now).into() };
    let mut patch = Value::Null;
    let others = conditions.iter().filter(|condition| condition["type"] != "Ready").cloned();
    patch["status"]["conditions"] = others.chain([wanted]).collect();
    Some(patch)
}
