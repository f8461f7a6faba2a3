// Both sides include this file. It makes states in their stored form, and logs each result and each read of the cache.

use crate::object::{Key, Resource, Version};
use crate::operator::children::Alteration;
use crate::operator::json::merge;
use crate::operator::readiness::Readiness;
use crate::time::Duration;
use alloc::{format, string::String, vec::Vec};
use core::cell::RefCell;
use serde_json::{Value, json};

const SET: Resource = Resource::namespaced("apps", "v1", "statefulsets", "StatefulSet");
const SERVICE: Resource = Resource::namespaced("", "v1", "services", "Service");
const REVISIONS: [&str; 5] = ["v2", "v2", "v1", "v3", "none"];
const IDS: [&str; 5] = ["StatefulSet/db", "StatefulSet/b", "Service/db", "Secret/db", "Role/a b"];
const CUSTOM: Resource = Resource::namespaced("example.com", "v1", "clusters", "Cluster");

struct Dice {
    state: u64,
    now: u64,
    /// The percentage of unusual facts in this history.
    noise: u64,
}

impl Dice {
    fn below(&mut self, bound: u64) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.state ^ (self.state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % bound
    }

    fn half(&mut self) -> bool {
        self.below(2) == 0
    }

    fn rare(&mut self) -> bool {
        self.below(100) < self.noise
    }

    fn pick<T: Clone>(&mut self, values: &[T]) -> T {
        values[self.below(values.len() as u64) as usize].clone()
    }

    fn time(&mut self) -> u64 {
        self.now + 5 - self.pick(&[0, 5, 20, 34, 35, 100, 604, 605, 700, 5_000, 5_000, 5_000])
    }

    fn key(&mut self) -> Key {
        Key::new("ns", self.pick(&["a", "b", "c", "d", "e", "f", "g"]))
    }

    fn generation(&mut self) -> Option<i64> {
        if self.rare() { self.pick(&[None, Some(1), Some(1), Some(3)]) } else { Some(2) }
    }


    fn words(&mut self) -> Vec<String> {
        let blame = self.pick(&["healthy", "healthy", "disrupted", "", "", "broken", "back"]);
        let mut words = Vec::from([blame.into()]);
        let noise = self.noise;
        for (percent, word) in [
            (50, "untouched".into()),
            (50, "running".into()),
            (50, "sentinel".into()),
            (33, "relapsed".into()),
            (noise, "unsteady".into()),
            (noise, "spare".into()),
            (noise, "failed".into()),
            (noise, "failing".into()),
            (noise, "skipped".into()),
            (noise, "inherited".into()),
            (2, "broken".into()),
            (2, "later:Service/db=0a".into()),
            (noise, format!("crashed:{}", self.time())),
            (50, format!("unready:{}", self.time())),
            (noise, format!("workloads:{}", self.below(3))),
            (noise, format!("before:{}", self.pick(&REVISIONS))),
            (noise, format!("blocked:{}={}", self.pick(&IDS), self.pick(&["0", "1", "2", "*"]))),
        ] {
            if self.below(100) < percent {
                words.push(word);
            }
        }
        for id in IDS {
            if self.rare() {
                words.push(format!("{id}={}", self.pick(&["*", "1", "2"])));
            }
            if self.rare() {
                words.push(format!("fields:{id}:{}", self.below(4)));
            }
        }
        words
    }

    fn add_state(&mut self, object: &mut Value, targets: &[&str]) {
        let phases = ["Complete", "Progressing", "Waiting", "Repairing", "Released", "Held"];
        let phase = if self.half() { self.pick(&phases) } else { self.pick(&phases[..3]) };
        let target = self.pick(targets);
        let completed = self.pick(&["v1", "v1", "v1", "v2", "v3", "none"]);
        let message = if phase == "Complete" && !self.rare() { target.into() } else { format!("{completed} -> {target}") };
        let status = match phase {
            _ if self.rare() => self.pick(&["True", "False", "Unknown"]),
            "Complete" => "True",
            "Waiting" | "Held" => "False",
            _ => "Unknown",
        };
        let condition = json!({
            "type": "RolledOut", "status": status, "reason": if self.below(50) == 0 { "Later" } else { phase },
            "message": message, "observedGeneration": self.generation(),
            "lastTransitionTime": (self.below(50) > 0).then(|| crate::wire::rfc3339(self.time())),
        });
        let mut notes = condition.clone();
        notes["type"] = "RolledOutNotes".into();
        notes["message"] = format!("1 {target} {}", self.words().join(" ")).into();
        if self.below(20) == 0 {
            notes["observedGeneration"] = 1.into();
        }
        let conditions = object["status"]["conditions"].as_array_mut().unwrap();
        conditions.insert(self.below(2) as usize, condition);
        if self.below(5) > 0 {
            conditions.push(notes);
        }
    }

    /// A parent without a rollout condition.
    fn object(&mut self) -> Value {
        let annotation = if self.rare() { self.pick(&["hold", "release:v2", "release:v1"]) } else { "" };
        let label = if self.rare() { "canary" } else { "" };
        let note = if self.half() { format!("1 u RolledOut {}", self.pick(&REVISIONS[..4])) } else { String::new() };
        let reasons = ["InProgress", "InProgress", "ReconcileFailed", "Resyncing"];
        let (status, reason) = match self.rare() {
            true => (self.pick(&["False", "False", "Unknown"]), self.pick(&reasons)),
            false => ("True", "Ready"),
        };
        json!({
            "metadata": {
                "uid": "u", "generation": self.generation(), "resourceVersion": self.pick(&["1", "2", "2", "3"]),
                "annotations": {ROLLOUT_ANNOTATION: annotation, CREATION_NOTE: note},
                "labels": {ROLLOUT_ANNOTATION: label},
            },
            "status": {"conditions": [{
                "type": "Ready", "status": status, "reason": reason, "observedGeneration": self.generation(),
                "lastTransitionTime": crate::wire::rfc3339(self.time()),
            }]},
        })
    }


    fn parent(&mut self) -> Value {
        let mut object = self.object();
        if self.below(8) > 0 {
            self.add_state(&mut object, &REVISIONS[..4]);
        }
        if self.below(20) == 0 {
            let ready = object["status"]["conditions"].as_array().unwrap().iter().find(|it| it["type"] == "Ready");
            let notes = json!({"type": "ReadyNotes", "reason": ready.unwrap()["reason"], "message": "1 waiting"});
            object["status"]["conditions"].as_array_mut().unwrap().push(notes);
        }
        object
    }

    fn candidate(&mut self, object: &Value) -> Candidate {
        let mut parent = Candidate::new(object, "RolledOut", "Ready");
        for _ in 0..=self.below(2) {
            parent.add_kind(&self.pick(&[SET, SET, SET, SERVICE, CUSTOM]));
        }
        self.refresh(&mut parent);
        parent
    }

    /// Replaces what the parent's own fields do not show.
    fn refresh(&mut self, parent: &mut Candidate) {
        let is_applied = self.half();
        parent.children.clear();
        for index in 0..self.pick(&[0, 1, 2, 2, 3, 4]) {
            let id = if index == 0 && !self.rare() { IDS[0] } else { self.pick(&IDS) };
            let is_workload = id.starts_with("StatefulSet");
            parent.children.push(StoredChild {
                id: id.into(),
                is_ready: !self.rare(),
                is_applied: is_applied != self.rare(),
                is_orphan: self.rare() && self.half(),
                owned_fields: self.below(4),
                hash: (!self.rare()).then(|| self.below(3)),
                is_workload,
                has_pods: is_workload && !self.rare(),
                takes_inputs: self.half(),
            });
        }
        parent.changed_inputs.clear();
        while self.rare() {
            let id = format!("secrets/{}", self.below(9));
            parent.changed_inputs.push(ChangedInput { id, was_read: self.half(), is_missing: self.half() });
        }
        let last = Restarts::Last(Some(self.time()));
        parent.restarts = self.pick(&[Restarts::NotRead, UNREADABLE, Restarts::Last(None), last]);
        parent.is_recreating = self.rare();
        parent.has_deleted_claim = self.rare() && self.half();
        parent.has_failed_here = self.half();
        parent.has_lost_child = self.rare() && self.half();
        parent.kubectl_name = "databases db".into();
    }

    fn event(&mut self) -> RolloutEvent {
        match self.below(12) {
            0 => RolloutEvent::MayRollOut,
            1 => RolloutEvent::Prune,
            2..=5 => RolloutEvent::Write(ChildWrite {
                id: self.pick(&IDS).into(),
                hash: self.below(3),
                alteration: self.pick(&[
                    Alteration::Repair,
                    Alteration::Create,
                    Alteration::Change,
                    Alteration::Change,
                ]),
            }),
            6 => RolloutEvent::End(self.pick(&[RolloutEnding::Waiting, RolloutEnding::Failed])),
            7 | 8 => RolloutEvent::End(RolloutEnding::Paused),
            _ => RolloutEvent::End(completion(
                match self.below(6) {
                    0 => Readiness::failed("Failed", ""),
                    1 => Readiness::in_progress("Unavailable", ""),
                    _ => Readiness::ready(),
                },
                self.rare(),
                self.rare(),
            )),
        }
    }
}


#[derive(Default)]
struct Fleet {
    index: alloc::collections::BTreeMap<String, Vec<Key>>,
    padding: usize,
    version: Option<&'static str>,
    log: RefCell<Vec<String>>,
}

impl Fleet {
    fn generate(&mut self, dice: &mut Dice, rules: &RolloutRules) {
        self.index.clear();
        self.padding = dice.pick(&[0, 25, 100]);
        self.version = Some("2");
        for _ in 0..dice.pick(&[0, 1, 1, 2, 3, 6]) {
            let mut object = dice.object();
            self.log(rules.index_values(&object));
            let targets = if dice.rare() { &REVISIONS[..4] } else { &REVISIONS[..1] };
            dice.add_state(&mut object, targets);
            let values = rules.index_values(&object);
            self.log(&values);
            let key = dice.key();
            for value in values {
                self.index.entry(value).or_default().push(key.clone());
            }
        }
    }

    fn log(&self, value: impl core::fmt::Debug) {
        self.log.borrow_mut().push(format!("{value:?}"));
    }
}

impl ParentCache for Fleet {
    fn version(&self, key: &Key, _: &str) -> Option<Version> {
        self.log(("version", key));
        self.version.map(Version::new)
    }

    fn count(&self, value: &str) -> usize {
        self.log.borrow_mut().push(value.into());
        self.index.get(value).map_or(0, Vec::len) + if value == "Waiting" { self.padding } else { 0 }
    }

    fn keys(&self, value: &str) -> Vec<Key> {
        self.log(("keys", value));
        self.index.get(value).cloned().unwrap_or_default()
    }
}

pub(crate) fn history(seed: u64) -> Vec<String> {
    let mut dice = Dice { state: seed.wrapping_mul(0x2545_f491_4f6c_dd1d), now: 100_000, noise: 0 };
    dice.noise = dice.pick(&[8, 20, 20, 40]);
    let mut settings = Rollout::new("v2").repair_timeout(Duration::from_secs(dice.pick(&[600, 600, 600, 10])));
    if dice.half() {
        settings = settings.max_parents(dice.pick(&[0, 1, 1, 2, 5]));
    }
    let rules = new_rules(settings, dice.below(4) > 0);
    let mut fleet = Fleet::default();
    fleet.generate(&mut dice, &rules);
    let mut slots = Slots::default();
    let mut key = dice.key();
    let mut object = dice.parent();
    let mut details = dice.below(u64::MAX);

    for _ in 0..40 {
        let now = Duration::from_secs(dice.now);
        let census = Census { rules: &rules, cache: &fleet, now };
        let other = dice.key();
        match dice.below(40) {
            0 => slots.begin_term(now, Vec::from_iter((0..dice.below(3)).map(|_| dice.key()))),
            1 | 2 => slots.reconciled(now, &other, dice.half()),
            3 => slots.forget(&other),
            4 => slots.cancel(&key),
            5 => slots.report_crash(other),
            6 | 7 => {
                let queued = [other, dice.key(), dice.key()];
                slots.wait_for_queued(now, |key| {
                    fleet.log(key);
                    queued.contains(key)
                });
            }
            8..=11 => fleet.log(slots.wake(census)),
            12 | 13 => {
                let delay = slots.rollback_delay(census);
                fleet.log((slots.limit(census), slots.blockers(census), slots.is_first(&other)));
                fleet.log((delay.holders, delay.reporters));
            }
            14 | 15 => dice.now += dice.pick(&[1, 29, 30, 600]),
            16 => fleet.generate(&mut dice, &rules),
            17 => fleet.version = dice.pick(&[None, Some("1"), Some("2"), Some("3")]),
            _ => {
                match dice.below(4) {
                    0 => {}
                    1 => details = dice.below(u64::MAX),
                    _ => (key, object, details) = (other, dice.parent(), dice.below(u64::MAX)),
                }
                let parent = Dice { state: details, ..dice }.candidate(&object);
                fleet.log((runs_nothing(&parent), parent.has_pending_edit(), parent.ready_since()));
                fleet.log((rules.creation_note("u", &parent), rules.counted_phase(&parent)));

                let mut decision = census.decide(&key, &parent, &dice.event(), &mut slots);
                let write = decision.write.take();
                fleet.log(&decision);
                let Some(state) = write else { continue };
                let patch = state.patch(&object, "RolledOut", dice.now);
                fleet.log((&state.completed, &state.target, state.since, format!("{patch}")));
                if decision.takes_slot && dice.half() {
                    slots.reserve(&rules, &key, &parent, &state);
                }
                if dice.below(4) > 0 {
                    merge(&mut object, &patch);
                    fleet.log(state.is_kept_in(rules.state(&object).as_ref()));
                }
            }
        }
    }
    fleet.log.into_inner()
}
