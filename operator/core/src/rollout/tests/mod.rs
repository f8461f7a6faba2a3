//! Single decisions. `reconcile::model` has the histories of whole fleets.

mod admission;
mod blame;
mod creation;
mod ending;
mod format;
mod inheritance;
mod restoration;
mod settings;
mod slots;
mod stuck_pod;
mod withheld;

use super::notes::{NotedChild, Notes, RefusedWrite};
use super::trial::Slot;
use super::trial::{Blame, Duty, Evidence, History, Pods, Setback, Trial};
use super::*;
use crate::children::Alteration;
use crate::json::{items, merge, text};
use crate::readiness::Readiness;
use alloc::string::String;
use alloc::vec::Vec;
use alloc::{format, vec};
use core::cell::Cell;
use informer_core::object::{Key, Resource, Version};
use informer_core::time::Duration;
use serde_json::{Value, json};

const SET: Resource = Resource::namespaced("apps", "v1", "statefulsets", "StatefulSet");
const SERVICE: Resource = Resource::namespaced("", "v1", "services", "Service");

/// The hash of the stored children.
const STORED: u64 = 1;

fn rules(revision: &str) -> RolloutRules {
    RolloutRules::new(Rollout::new(revision))
}

fn state(phase: RolloutPhase, completed: &str) -> RolloutState {
    let target = "v2".into();
    RolloutState { phase, completed: completed.into(), target, generation: Some(1), since: 1, notes: Notes::default() }
}

fn child(resource: &Resource, replicas: u32) -> StoredChild {
    let marker = format!("1 uid {STORED:016x} prune operator");
    let object = json!({"metadata": {"annotations": {"informer-child": marker}}, "spec": {"replicas": replicas}});
    StoredChild::new(format!("{}/db", resource.kind), resource, &object)
}

fn write(resource: &Resource, hash: u64, alteration: Alteration) -> RolloutEvent {
    RolloutEvent::Write(ChildWrite { id: format!("{}/db", resource.kind), hash, alteration })
}

fn change() -> RolloutEvent {
    write(&SET, 2, Alteration::Change)
}

fn complete(is_ready: bool) -> RolloutEvent {
    let readiness = if is_ready { Readiness::ready() } else { Readiness::in_progress("Unavailable", "") };
    RolloutEvent::End(RolloutEnding::Complete { readiness, has_skipped: false, is_slot_unused: false })
}

fn skipped() -> RolloutEvent {
    RolloutEvent::End(RolloutEnding::Complete {
        readiness: Readiness::ready(),
        has_skipped: true,
        is_slot_unused: false,
    })
}

/// The other parents, as numbers.
#[derive(Default)]
struct Counts {
    waiting: usize,
    /// These two have had their slots for the repair timeout.
    progressing: usize,
    repairing: usize,
    /// Further roles that they have had for that long.
    roles: Vec<&'static str>,
    /// The index values of the parent itself.
    own: Vec<String>,
    calls: Cell<usize>,
}

impl ParentCache for Counts {
    fn version(&self, _: &Key, _: &str) -> Option<Version> {
        self.calls.set(self.calls.get() + 1);
        Some(Version::new("1"))
    }

    fn count(&self, value: &str) -> usize {
        self.calls.set(self.calls.get() + 1);
        let others = match value {
            "Waiting" => self.waiting,
            "Blamed" => self.progressing,
            "Disrupted" => self.repairing,
            _ => self.roles.iter().filter(|role| **role == value).count(),
        };
        others + self.own.iter().filter(|own| *own == value).count()
    }

    fn keys(&self, value: &str) -> Vec<Key> {
        let own = self.own.iter().filter(|own| *own == value).map(|_| Key::new("ns", "db"));
        own.chain(self.roles.contains(&value).then(|| Key::new("ns", "other"))).collect()
    }
}

/// One parent in a fleet of 100. It starts ready at `v1`, with a StatefulSet and a Service.
struct Fixture {
    rules: RolloutRules,
    now: u64,
    key: Key,
    parent: Value,
    children: Vec<StoredChild>,
    changed_inputs: Vec<ChangedInput>,
    last_restart: Option<u64>,
    has_lost_child: bool,
    slots: Slots,
    cache: Counts,
}

fn outdated() -> Fixture {
    Fixture::new("v2")
}

/// It holds a slot for `v2`, and has applied its children.
fn admitted() -> Fixture {
    let mut case = outdated();
    assert!(case.decide(change()).takes_slot);
    for child in &mut case.children {
        child.is_applied = true;
    }
    case
}

fn completed() -> Fixture {
    let mut case = admitted();
    case.decide(complete(true));
    case
}

fn relapsed() -> Fixture {
    let mut case = completed();
    assert!(case.decide(complete(false)).takes_slot);
    case
}

impl Fixture {
    fn new(revision: &str) -> Self {
        let mut case = Fixture {
            rules: rules(revision),
            now: 1_000,
            key: Key::new("ns", "db"),
            parent: json!({"metadata": {"generation": 1, "resourceVersion": "1"}}),
            children: vec![child(&SET, 1), child(&SERVICE, 1)],
            changed_inputs: Vec::new(),
            last_restart: None,
            has_lost_child: false,
            slots: Slots::default(),
            cache: Counts { waiting: 100, ..Counts::default() },
        };
        case.store(&state(RolloutPhase::Complete, "v1"));
        case.set_ready("True", "Ready");
        case
    }

    fn without_free_slot(mut self) -> Self {
        self.cache.progressing = 1;
        self
    }

    fn store(&mut self, state: &RolloutState) {
        let patch = state.patch(&self.parent, "RolledOut", self.now);
        merge(&mut self.parent, &patch);
        self.cache.own = self.rules.index_values(&self.parent);
    }

    fn set_ready(&mut self, status: &str, reason: &str) {
        let conditions = self.parent["status"]["conditions"].as_array_mut().unwrap();
        conditions.retain(|condition| condition["type"] != "Ready");
        conditions.push(json!({
            "type": "Ready", "status": status, "reason": reason, "observedGeneration": 1,
            "lastTransitionTime": informer_core::__private::wire::rfc3339(self.now),
        }));
    }

    /// Lets its workload be unready for this many seconds.
    fn break_down(&mut self, seconds: u64) {
        self.children[0].is_ready = false;
        self.set_ready("False", "InProgress");
        self.now += seconds;
    }

    fn annotate(&mut self, value: &str) {
        self.parent["metadata"]["annotations"][ROLLOUT_ANNOTATION] = value.into();
    }

    fn edit(&mut self) {
        self.parent["metadata"]["generation"] = 2.into();
    }

    fn change_input(&mut self, was_read: bool) {
        self.changed_inputs = vec![ChangedInput { id: "secrets/ns/a".into(), was_read, is_missing: false }];
    }

    fn proven(mut self) -> Self {
        self.cache.roles.push("Witness");
        self
    }

    fn trial_after(&mut self, event: RolloutEvent) -> Trial {
        self.decide(event);
        self.state().notes.trial
    }

    fn candidate(&self) -> Candidate {
        let mut candidate = Candidate::new(&self.parent, "RolledOut", "Ready");
        candidate.add_kind(&SET);
        candidate.children = self.children.clone();
        candidate.restarts = Restarts::Last(self.last_restart);
        candidate.changed_inputs = self.changed_inputs.clone();
        candidate.has_lost_child = self.has_lost_child;
        candidate.kubectl_name = "databases db -n ns".into();
        candidate
    }

    /// Decides, and loses the write.
    fn decide_only(&mut self, event: &RolloutEvent) -> RolloutDecision {
        let candidate = self.candidate();
        let key = self.key.clone();
        self.with_slots(|slots, census| census.decide(&key, &candidate, event, slots))
    }

    fn with_slots<R>(&mut self, call: impl FnOnce(&mut Slots, Census<'_>) -> R) -> R {
        call(&mut self.slots, Census { rules: &self.rules, cache: &self.cache, now: Duration::from_secs(self.now) })
    }

    fn reserve(&mut self) {
        self.slots.reserve(&self.rules, &self.key, &self.candidate(), &state(RolloutPhase::Progressing, "v1"));
    }

    /// Decides twice, as the runtime does, and stores the state.
    fn decide(&mut self, event: RolloutEvent) -> RolloutDecision {
        let first = self.decide_only(&event);
        let decision = self.decide_only(&event);
        assert_eq!(format!("{first:?}"), format!("{decision:?}"));
        if let Some(state) = &decision.write {
            self.store(state);
        }
        decision
    }

    fn phase_after(&mut self, event: RolloutEvent) -> RolloutPhase {
        self.decide(event);
        self.state().phase
    }

    fn state(&self) -> RolloutState {
        self.rules.state(&self.parent).unwrap()
    }

    fn limit(&self) -> usize {
        self.slots.limit(Census { rules: &self.rules, cache: &self.cache, now: Duration::from_secs(self.now) })
    }

    fn wake(&mut self) -> Vec<Key> {
        self.with_slots(Slots::wake)
    }
}
