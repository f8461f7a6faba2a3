//! Compares the decision, the slots and the census with a frozen copy, on generated states. `ROLLOUT_CASES` sets their number.
//!
//! The copy has a call of `hit` in each branch, and before each later operand of `&&` and `||`.
#![allow(dead_code, clippy::all)]

mod census;
mod decide;
mod slots;

use super::*;
use core::cell::RefCell;
use core::sync::atomic::{AtomicUsize, Ordering};

static HITS: [AtomicUsize; 365] = [const { AtomicUsize::new(0) }; 365];

fn hit(mark: usize) -> bool {
    HITS[mark].fetch_add(1, Ordering::Relaxed);
    true
}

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

    fn state(&mut self) -> RolloutState {
        use Blame::*;
        let trial = Trial {
            blame: self.pick(&[Revision, Revision, Disruption, Unknown, Unknown, Earlier, Withdrawn]),
            counts_as_success: self.half(),
            was_running: self.half(),
            had_crashed: self.rare(),
            is_spare: self.rare(),
            is_sentinel: self.half(),
            has_relapsed: self.below(3) == 0,
            has_failed: self.rare(),
            crashed_at: self.rare().then(|| self.time()),
        };
        let mut notes = Notes {
            was_failing: self.rare(),
            has_skipped: self.rare(),
            failed_in_earlier_slot: self.rare(),
            unready_since: self.half().then(|| self.time()),
            workloads: self.rare().then(|| self.below(3)),
            before: self.rare().then(|| self.pick(&REVISIONS).into()),
            trial,
            blocked: self.rare().then(|| (self.pick(&IDS).into(), self.below(3))),
            ..Notes::default()
        };
        for id in IDS {
            if self.rare() {
                notes.add(id, self.pick(&[Noted::Unchanged, Noted::Stored(1), Noted::Stored(2)]));
            }
            if self.rare() {
                notes.fields.insert(id.into(), self.below(4));
            }
        }
        let phase = if self.half() {
            self.pick(&RolloutPhase::ALL)
        } else {
            self.pick(&[RolloutPhase::Complete, RolloutPhase::Progressing, RolloutPhase::Waiting])
        };
        let target = self.pick(&REVISIONS[..4]);
        let is_plain = phase == RolloutPhase::Complete && !self.rare();
        let completed = if is_plain { target } else { self.pick(&["v1", "v1", "v1", "v2", "v3", "none"]) };
        RolloutState {
            phase,
            completed: completed.into(),
            target: target.into(),
            generation: self.generation(),
            since: self.time(),
            notes: if self.below(5) == 0 { Notes::default() } else { notes },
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

    fn candidate(&mut self) -> Candidate {
        let mut parent = Candidate::new(&self.object(), "RolledOut", "Ready");
        if self.below(8) > 0 {
            parent.state = Some(self.state());
            parent.created_at = None;
            parent.is_condition_untrue = self.rare();
        }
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
        parent.restarts = self.pick(&[Restarts::NotRead, Restarts::Hidden, Restarts::Last(None), last]);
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
            _ => RolloutEvent::End(RolloutEnding::Complete {
                readiness: match self.below(6) {
                    0 => Readiness::failed("Failed", ""),
                    1 => Readiness::in_progress("Unavailable", ""),
                    _ => Readiness::ready(),
                },
                has_skipped: self.rare(),
                is_untouched: self.rare(),
            }),
        }
    }
}

/// An index of other parents, which records how it is read.
#[derive(Default)]
struct Fleet {
    index: alloc::collections::BTreeMap<String, Vec<Key>>,
    padding: usize,
    version: Option<&'static str>,
    reads: RefCell<Vec<String>>,
}

impl Fleet {
    fn generate(dice: &mut Dice, rules: &RolloutRules) -> Self {
        let mut fleet = Fleet { padding: dice.pick(&[0, 25, 100]), version: Some("2"), ..Fleet::default() };
        for _ in 0..dice.pick(&[0, 1, 1, 2, 3, 6]) {
            let mut state = dice.state();
            if !dice.rare() {
                state.target = "v2".into();
            }
            let mut object = dice.object();
            assert_eq!(rules.index_values(&object), rules.old_index_values(&object));
            let patch = state.patch(&object, "RolledOut", state.since);
            merge(&mut object, &patch);
            let values = rules.index_values(&object);
            assert_eq!(values, rules.old_index_values(&object));
            let key = dice.key();
            for value in values {
                fleet.index.entry(value).or_default().push(key.clone());
            }
        }
        fleet
    }
}

impl ParentCache for Fleet {
    fn version(&self, key: &Key, _: &str) -> Option<Version> {
        self.reads.borrow_mut().push(format!("version {key}"));
        self.version.map(Version::new)
    }

    fn count(&self, value: &str) -> usize {
        // One decision may ask more than once whether this is a rollback.
        if value != "Returning" {
            self.reads.borrow_mut().push(value.into());
        }
        self.index.get(value).map_or(0, Vec::len) + if value == "Waiting" { self.padding } else { 0 }
    }

    fn keys(&self, value: &str) -> Vec<Key> {
        self.reads.borrow_mut().push(format!("keys {value}"));
        self.index.get(value).cloned().unwrap_or_default()
    }
}

fn compare_history(seed: u64) {
    let mut dice = Dice { state: seed.wrapping_mul(0x2545_f491_4f6c_dd1d), now: 100_000, noise: 0 };
    dice.noise = dice.pick(&[8, 20, 20, 40]);
    let mut settings = Rollout::new("v2").repair_timeout(Duration::from_secs(dice.pick(&[600, 600, 600, 10])));
    if dice.half() {
        settings = settings.max_parents(dice.pick(&[0, 1, 1, 2, 5]));
    }
    let rules = RolloutRules::new(settings, dice.below(4) > 0);
    let mut fleet = Fleet::generate(&mut dice, &rules);
    let mut new = Slots::default();
    let mut old = slots::Slots::default();
    let mut key = dice.key();
    let mut parent = dice.candidate();

    for step in 0..40 {
        let now = Duration::from_secs(dice.now);
        // Evaluates `$call` with each side's slots and census, and compares the results and the reads of the cache.
        macro_rules! both {
            (|$slots:ident, $census:pat_param| $call:expr, $($context:expr),*) => {{
                let expected = {
                    let ($slots, $census) = (&mut old, census::Census { rules: &rules, cache: &fleet, now });
                    format!("{:?}", $call)
                };
                let reads = fleet.reads.take();
                let ($slots, $census) = (&mut new, Census { rules: &rules, cache: &fleet, now });
                let result = $call;
                assert_eq!(format!("{result:?}"), expected, "seed {seed}, step {step}: {:?}", ($(&$context),*));
                // The cache changes meanwhile, so the order matters. Only a read whose result is not used may be left out.
                let mut reads = reads.iter();
                let is_in_order = fleet.reads.take().iter().all(|read| reads.any(|old| old == read));
                assert!(is_in_order, "seed {seed}, step {step}: {:?}", ($(&$context),*));
                result
            }};
        }
        let other = dice.key();
        match dice.below(40) {
            0 => {
                let parents = Vec::from_iter((0..dice.below(3)).map(|_| dice.key()));
                both!(|slots, _| slots.begin_term(now, parents.clone()),);
            }
            1 | 2 => {
                let is_waiting = dice.half();
                both!(|slots, _| slots.reconciled(now, &other, is_waiting),);
            }
            3 => both!(|slots, _| slots.forget(&other),),
            4 => both!(|slots, _| slots.cancel(&key),),
            5 => both!(|slots, _| slots.report_crash(other.clone()),),
            6 | 7 => {
                let queued = [other, dice.key(), dice.key()];
                let check = |slots: &mut dyn FnMut(&dyn Fn(&Key) -> bool)| {
                    let asked = RefCell::new(Vec::new());
                    slots(&|key| {
                        asked.borrow_mut().push(key.clone());
                        queued.contains(key)
                    });
                    asked.take()
                };
                both!(|slots, _| check(&mut |is_queued| slots.wait_for_queued(now, is_queued)),);
            }
            8..=11 => _ = both!(|slots, census| slots.wake(census),),
            12 | 13 => {
                both!(|slots, census| (slots.limit(census), slots.blockers(census), slots.is_first(&other)),);
                both!(|slots, census| Some(slots.rollback_delay(census)).map(|it| (it.holders, it.reporters)),);
            }
            14 | 15 => dice.now += dice.pick(&[1, 29, 30, 600]),
            16 => fleet = Fleet::generate(&mut dice, &rules),
            17 => fleet.version = dice.pick(&[None, Some("1"), Some("2"), Some("3")]),
            _ => {
                match dice.below(4) {
                    0 => {}
                    1 => dice.refresh(&mut parent),
                    _ => (key, parent) = (other, dice.candidate()),
                }
                let event = dice.event();
                let decision = both!(|slots, census| census.decide(&key, &parent, &event, slots), rules, event, parent);
                let Some(state) = decision.write else { continue };
                if decision.takes_slot && dice.half() {
                    both!(|slots, _| slots.reserve(&rules, &key, &parent, &state),);
                }
                if dice.below(4) > 0 {
                    parent.state = Some(state);
                    parent.created_at = None;
                }
            }
        }
    }
}

#[test]
fn rollout_decides_as_its_frozen_copy() {
    let cases = std::env::var("ROLLOUT_CASES").map_or(3_000, |count| count.parse().unwrap());
    (0..cases).for_each(compare_history);
    let hits = || HITS.iter().map(|hits| hits.load(Ordering::Relaxed)).enumerate();
    std::println!("rare marks: {:?}", Vec::from_iter(hits().filter(|(_, hits)| *hits < 20)));
    assert_eq!(Vec::from_iter(hits().filter(|(_, hits)| *hits == 0)), []);
}
