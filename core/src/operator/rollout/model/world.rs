//! [`World`]: a server, an operator with a lagging cache and concurrent workers, and a virtual clock.

use super::GOOD;
use super::cluster::{Child, Parent, Release, Spec, WORKLOAD};
use super::oracles::Harm;
use super::reconcile::Reconcile;
use crate::object::{Key, Version};
use crate::operator::json::{merge, text};
use crate::operator::rollout::{Census, ParentCache, Rollout, RolloutRules, RolloutState, Slots};
use crate::rng::Rng;
use crate::time::Duration;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::rc::Rc;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use alloc::{format, vec};
use serde_json::{Value, json};

const WORKERS: usize = 4;
/// How long Pods need to become ready.
pub(super) const START_SECONDS: u64 = 180;
pub(super) const REPAIR_SECONDS: u64 = 600;

#[derive(Clone, Copy, Debug)]
pub(super) struct Setup {
    pub(super) parents: usize,
    pub(super) is_automatic: bool,
    pub(super) max_parents: Option<usize>,
    pub(super) lists_pods: bool,
}

pub(super) struct World {
    rng: Rng,
    pub(super) setup: Setup,
    /// In Unix seconds.
    pub(super) now: u64,
    pub(super) release: Release,
    pub(super) server: Vec<Parent>,
    /// The last resource version.
    pub(super) version: u64,
    pub(super) operator: Operator,
    /// Patches whose requests have timed out, and may still be applied.
    pub(super) late: Vec<(usize, Value)>,
    /// When the readiness of a parent's Pods may change.
    pod_timers: BTreeSet<(u64, usize)>,
    /// Requests are lost or late, and time passes while the operator works.
    pub(super) has_faults: bool,
    /// The reconciler skips the workloads.
    pub(super) is_frozen: bool,
    /// A reconciler has skipped or forgotten one.
    pub(super) has_left_out_workload: bool,
    /// How many of the next reconciles of each parent fail before its first child.
    pub(super) errors: Vec<u32>,
    /// The operator's write requests.
    pub(super) writes: usize,
    pub(super) harm: Harm,
    log: Vec<String>,
}

/// What a crash loses.
pub(super) struct Operator {
    pub(super) rules: RolloutRules,
    pub(super) slots: Slots,
    pub(super) cache: Cache,
    events: VecDeque<(usize, Parent)>,
    /// A parent does not run until the cache has the version of its last acknowledged write.
    pub(super) awaited: BTreeMap<usize, u64>,
    delivered: u64,
    pub(super) queue: BTreeSet<usize>,
    pub(super) timers: BTreeSet<(u64, usize)>,
    running: Vec<Reconcile>,
    pub(super) has_failed: BTreeSet<usize>,
    /// The parents whose last reconcile has failed.
    pub(super) retries: BTreeSet<usize>,
}

pub(super) struct Cache {
    pub(super) parents: Vec<Parent>,
    values: Vec<Vec<String>>,
    index: BTreeMap<String, BTreeSet<usize>>,
}

pub(super) fn key(index: usize) -> Key {
    Key::new("ns", &index.to_string())
}

pub(super) fn index(key: &Key) -> usize {
    key.name().parse().unwrap()
}

impl Cache {
    fn store(&mut self, index: usize, parent: Parent, rules: &RolloutRules) {
        if self.values[index].is_empty() || !Rc::ptr_eq(&self.parents[index].json, &parent.json) {
            for value in core::mem::replace(&mut self.values[index], rules.index_values(&parent.json)) {
                self.index.entry(value).or_default().remove(&index);
            }
            for value in &self.values[index] {
                self.index.entry(value.clone()).or_default().insert(index);
            }
        }
        self.parents[index] = parent;
    }
}

impl ParentCache for Cache {
    fn version(&self, key: &Key, uid: &str) -> Option<Version> {
        let parent = &self.parents[index(key)];
        (parent.metadata("uid") == uid).then(|| Version::new(text(parent.metadata("resourceVersion"))))
    }

    fn count(&self, value: &str) -> usize {
        self.index.get(value).map_or(0, BTreeSet::len)
    }

    fn keys(&self, value: &str) -> Vec<Key> {
        self.index.get(value).into_iter().flatten().copied().map(key).collect()
    }
}

impl Operator {
    fn new(setup: Setup, release: Release, server: &[Parent], version: u64, now: u64) -> Self {
        let mut rollout = Rollout::new(release.revision);
        if let Some(count) = setup.max_parents {
            rollout = rollout.max_parents(count);
        }
        let rules = RolloutRules::new(rollout, setup.is_automatic);
        let mut cache =
            Cache { parents: server.to_vec(), values: vec![Vec::new(); server.len()], index: BTreeMap::new() };
        for (index, parent) in server.iter().enumerate() {
            cache.store(index, parent.clone(), &rules);
        }
        let mut slots = Slots::default();
        slots.begin_term(Duration::from_secs(now), (0..server.len()).map(key).collect());
        Operator {
            rules,
            slots,
            cache,
            events: VecDeque::new(),
            awaited: BTreeMap::new(),
            delivered: version,
            queue: (0..server.len()).collect(),
            timers: BTreeSet::new(),
            running: Vec::new(),
            has_failed: BTreeSet::new(),
            retries: BTreeSet::new(),
        }
    }
}

impl World {
    /// A ready fleet that has completed the release [`GOOD`].
    pub(super) fn new(seed: u64, setup: Setup) -> Self {
        let now = 1_000_000;
        let server: Vec<Parent> = (0..setup.parents).map(|index| healthy_parent(index, now)).collect();
        let version = setup.parents as u64;
        World {
            rng: Rng::new(seed),
            setup,
            now,
            release: GOOD,
            operator: Operator::new(setup, GOOD, &server, version, now),
            server,
            version,
            late: Vec::new(),
            pod_timers: BTreeSet::new(),
            has_faults: false,
            is_frozen: false,
            has_left_out_workload: false,
            errors: vec![0; setup.parents],
            writes: 0,
            harm: Harm::new(setup.parents),
            log: vec![format!("seed {seed}, {setup:?}")],
        }
    }

    pub(super) fn deploy(&mut self, release: Release) {
        self.note(format_args!("deploy {release:?}"));
        self.restart(release);
        self.begin_counting_harm();
    }

    /// A new leader starts from a current cache, after the requests of the old one have ended.
    pub(super) fn restart(&mut self, release: Release) {
        for (index, patch) in core::mem::take(&mut self.late) {
            self.commit(index, &patch);
        }
        self.release = release;
        self.operator = Operator::new(self.setup, release, &self.server, self.version, self.now);
    }

    /// Changes the children of a parent.
    pub(super) fn change(&mut self, index: usize, change: impl FnOnce(&mut Parent)) {
        self.watch_health(index);
        change(&mut self.server[index]);
        self.watch_health(index);
        self.version += 1;
        self.operator.events.push_back((index, self.server[index].clone()));
        self.run_pods(index);
    }

    /// Applies a merge patch to a parent, unless that fails its precondition.
    pub(super) fn commit(&mut self, index: usize, patch: &Value) -> bool {
        let precondition = &patch["metadata"]["resourceVersion"];
        if !precondition.is_null() && precondition != self.server[index].metadata("resourceVersion") {
            return false;
        }
        let version = (self.version + 1).to_string();
        let earlier = self.state(index);
        self.change(index, |parent| {
            let json = Rc::make_mut(&mut parent.json);
            merge(json, patch);
            json["metadata"]["resourceVersion"] = version.into();
        });
        if let Some(state) = self.state(index).filter(|state| Some(state) != earlier.as_ref()) {
            let notes = state.notes.clone().message("").unwrap_or_default();
            self.note(format_args!("  {index} is {:?} {} {notes}", state.phase, state.message()));
            let was_admitted = earlier.is_some_and(|it| it.phase.is_changing() && it.target == state.target);
            if state.phase.is_changing() && !was_admitted && !self.has_release(index) {
                self.watch_admission(index);
            }
        }
        true
    }

    pub(super) fn state(&self, index: usize) -> Option<RolloutState> {
        self.operator.rules.state(&self.server[index].json)
    }

    pub(super) fn pods(&self, index: usize) -> Option<super::cluster::Pods> {
        self.server[index].children[WORKLOAD].as_ref()?.pods
    }

    fn run_pods(&mut self, index: usize) {
        let Some(pods) = self.pods(index) else { return };
        let (is_ready, next) = pods.readiness(self.now);
        self.pod_timers.extend(next.map(|time| (time, index)));
        if self.server[index].children[WORKLOAD].as_ref().is_some_and(|child| child.stored.is_ready != is_ready) {
            self.note(format_args!("  {index} has ready Pods: {is_ready}"));
            self.change(index, |parent| parent.children[WORKLOAD].as_mut().unwrap().stored.is_ready = is_ready);
        }
    }

    /// Runs until the operator is idle, `seconds` from now.
    pub(super) fn run_for(&mut self, seconds: u64) {
        let end = self.now + seconds;
        loop {
            let most = 1_000 * self.setup.parents;
            assert!((0..most).any(|_| !self.step()), "the operator never becomes idle");
            if self.now >= end {
                self.assert_truth();
                return;
            }
            let timers = [self.pod_timers.first(), self.operator.timers.first()].into_iter().flatten();
            let recheck = self.now + self.operator.rules.recheck_interval().as_secs();
            self.advance_to(timers.map(|(time, _)| *time).fold(end.min(recheck), u64::min));
        }
    }

    /// Takes one random step. Returns false if the operator is idle.
    pub(super) fn step(&mut self) -> bool {
        let operator = &self.operator;
        if operator.events.is_empty() && operator.queue.is_empty() && operator.running.is_empty() {
            let Some((index, patch)) = self.late.pop() else { return false };
            self.commit(index, &patch);
        }
        match self.below(100) {
            0 if self.has_faults => self.advance_to(self.now + 1),
            1..3 => {
                if let Some((index, patch)) = self.late.pop() {
                    self.commit(index, &patch);
                }
            }
            3..20 => self.deliver_event(),
            20..40 => self.start_reconcile(),
            _ => self.continue_reconcile(),
        }
        true
    }

    fn advance_to(&mut self, time: u64) {
        self.now = self.now.max(time);
        while let Some(index) = pop_due(&mut self.pod_timers, self.now) {
            self.run_pods(index);
        }
        while let Some(index) = pop_due(&mut self.operator.timers, self.now) {
            self.operator.queue.insert(index);
        }
        self.wake();
    }

    fn deliver_event(&mut self) {
        let operator = &mut self.operator;
        let Some((index, parent)) = operator.events.pop_front() else { return };
        let old = &operator.cache.parents[index];
        if old.metadata("uid") != parent.metadata("uid") {
            operator.slots.forget(&key(index));
        }
        // A change of the status alone runs no reconcile, so the rollout must not depend on one.
        let is_status = !Rc::ptr_eq(&old.json, &parent.json)
            && ["uid", "generation", "annotations", "labels"].iter().all(|it| old.metadata(it) == parent.metadata(it));
        if !is_status {
            operator.queue.insert(index);
        }
        operator.delivered += 1;
        operator.cache.store(index, parent, &operator.rules);
        self.wake();
    }

    fn start_reconcile(&mut self) {
        let first = self.below(self.setup.parents as u64) as usize;
        let operator = &mut self.operator;
        if operator.running.len() == WORKERS {
            return;
        }
        let may_run = |index: &usize| {
            operator.running.iter().all(|running| running.index != *index)
                && operator.awaited.get(index).is_none_or(|version| *version <= operator.delivered)
        };
        let mut queued = operator.queue.range(first..).chain(operator.queue.range(..first)).copied();
        if let Some(index) = queued.find(may_run) {
            operator.queue.remove(&index);
            operator.running.push(Reconcile::new(index, operator.cache.parents[index].clone()));
        }
    }

    fn continue_reconcile(&mut self) {
        if self.operator.running.is_empty() {
            return;
        }
        let worker = self.below(self.operator.running.len() as u64) as usize;
        let mut reconcile = self.operator.running.swap_remove(worker);
        if reconcile.step(self) {
            self.operator.running.push(reconcile);
        } else {
            self.wake();
        }
    }

    fn wake(&mut self) {
        let Operator { slots, rules, cache, queue, .. } = &mut self.operator;
        queue.extend(slots.wake(Census { rules, cache, now: Duration::from_secs(self.now) }).iter().map(index));
    }

    pub(super) fn census(&self) -> Census<'_> {
        Census { rules: &self.operator.rules, cache: &self.operator.cache, now: Duration::from_secs(self.now) }
    }

    pub(super) fn below(&mut self, bound: u64) -> u64 {
        self.rng.below(bound)
    }

    pub(super) fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    pub(super) fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize]
    }

    pub(super) fn note(&mut self, what: core::fmt::Arguments<'_>) {
        self.log.push(format!("{} {what}", self.now));
    }
}

impl Drop for World {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let last = &self.log[self.log.len().saturating_sub(400).max(1)..];
            std::eprintln!("{}\n{}", last.join("\n"), self.log[0]);
        }
    }
}

fn pop_due(timers: &mut BTreeSet<(u64, usize)>, now: u64) -> Option<usize> {
    timers.first().filter(|(time, _)| *time <= now)?;
    timers.pop_first().map(|(_, index)| index)
}

fn healthy_parent(index: usize, now: u64) -> Parent {
    let mut parent = Parent::new(index as u64 + 1, Spec::default());
    let condition = |name: &str, reason: &str, message: &str| {
        json!({
            "type": name, "status": "True", "reason": reason, "message": message, "observedGeneration": 1,
            "lastTransitionTime": "1970-01-02T00:00:00Z",
        })
    };
    Rc::make_mut(&mut parent.json)["status"]["conditions"] =
        [condition("RolledOut", "Complete", GOOD.revision), condition("Ready", "Ready", "")].into();
    parent.children = core::array::from_fn(|kind| {
        let mut child = Child::new(kind, &key(index), GOOD, &parent, now);
        child.stored.is_ready = true;
        Some(child)
    });
    parent.recorded_secret = Some(parent.secret);
    parent
}
