//! [`World`]: the server, its tenants, a leader and a virtual clock.

use super::app::{App, GOOD, HOME, Release, Spec, ZONES, index, is_member, namespace, template};
use super::caches::unix_time;
use super::cleanups::Obstacle;
use super::driver::Run;
use super::harm::Harm;
use super::leader::{Leader, Task};
use super::pods::{Flaw, Pods, START_SECONDS};
use super::reconciler::{Habit, Mishap, Reconciler};
use super::recorder::Recorder;
use super::requests::LateRequest;
use super::safety::Witness;
use super::script::Script;
use super::server::{Change, Kind, Server};
use super::stuck_pods::OrderedPod;
use crate::json::items;
use crate::reconcile::{Reconcile, Sweep};
use crate::rollout::RolloutState;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::rc::Rc;
use core::cell::RefCell;
use informer_core::__private::controller::FOLLOW_UP_SOURCE;
use informer_core::controller::Verdict;
use informer_core::rng::Rng;
use informer_core::time::{Duration, Time};
use serde_json::{Value, json};
use std::prelude::rust_2024::*;
use std::{format, vec};

pub(super) const REPAIR_SECONDS: u64 = 600;
pub(super) const HOUR: u64 = 3_600;

#[derive(Clone, Copy, Debug)]
pub(super) struct Setup {
    pub(super) parents: usize,
    /// What each parent asks for at first.
    pub(super) spec: Spec,
    pub(super) habit: Habit,
    pub(super) is_cluster_scoped: bool,
    pub(super) has_finalizer: bool,
    /// The parents' kind is the operator's own.
    pub(super) has_own_kind: bool,
    pub(super) has_rollout: bool,
    pub(super) max_parents: Option<usize>,
    pub(super) lists_pods: bool,
    pub(super) diagnoses: bool,
    pub(super) skips_timer_reconciles: bool,
    /// Without this, a predicate hides the changes of a parent's status. The rollout must not depend on those.
    pub(super) sees_status: bool,
    pub(super) latency_millis: u64,
    /// A StatefulSet does not replace a Pod that is not ready, as in a real cluster. Otherwise it replaces every Pod at
    /// once.
    pub(super) waits_for_pods: bool,
    pub(super) replaces_stuck_pods: bool,
    /// The controller declares the kind `Database`.
    pub(super) has_databases: bool,
    pub(super) may_prune_databases: bool,
    pub(super) may_prune_secrets: bool,
    pub(super) prunes_other_namespaces: bool,
    pub(super) cleanup_deadline: Option<Duration>,
    /// Each parent is created with the finalizer of an earlier release.
    pub(super) has_retired_finalizer: bool,
    /// The reconciler follows a [`Script`], and the controller declares every kind.
    pub(super) is_scripted: bool,
    /// The controller allows Secrets, Services, ClusterRoles and Databases outside the namespace of their parent.
    pub(super) has_distant_children: bool,
    /// The caches leave out the objects with the label [`HIDDEN`](super::caches::HIDDEN).
    pub(super) has_filter: bool,
}

impl Default for Setup {
    fn default() -> Self {
        Setup {
            parents: 6,
            spec: Spec::default(),
            skips_timer_reconciles: true,
            habit: Habit::ReturnsError,
            is_cluster_scoped: false,
            has_finalizer: false,
            has_own_kind: false,
            has_rollout: true,
            max_parents: None,
            lists_pods: true,
            diagnoses: false,
            sees_status: false,
            latency_millis: 0,
            waits_for_pods: false,
            replaces_stuck_pods: false,
            has_databases: false,
            may_prune_databases: false,
            may_prune_secrets: false,
            prunes_other_namespaces: false,
            cleanup_deadline: None,
            has_retired_finalizer: false,
            is_scripted: false,
            has_distant_children: false,
            has_filter: false,
        }
    }
}

impl Setup {
    pub(super) fn app(self, index: usize) -> App {
        App { index, is_cluster_scoped: self.is_cluster_scoped }
    }
}

/// What is true of one parent, whatever the server and the operator show.
#[derive(Clone, Default)]
pub(super) struct Tenant {
    pub(super) spec: Spec,
    /// The flaw that the Pods have with any release, by [`Spec::edits`].
    pub(super) flaws: BTreeMap<u64, Flaw>,
    pub(super) pods: Option<Pods>,
    /// Only with [`Setup::waits_for_pods`].
    pub(super) ordered_pod: Option<OrderedPod>,
    /// That of the Pod which a partition holds back.
    pub(super) held_template: Option<Value>,
    /// What goes wrong in its next reconciles, and in how many.
    pub(super) mishaps: Option<(Mishap, u32)>,
    /// Its status does not show which spec its children have.
    pub(super) is_restored: bool,
    pub(super) password: Password,
    pub(super) cleanup_obstacle: Option<Obstacle>,
}

#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum Password {
    #[default]
    Original,
    /// No new one may be created.
    Lost,
    /// A new one was allowed, or was generated when nothing showed that the data has never needed it.
    Renewed,
}

impl Tenant {
    pub(super) fn flaw(&self) -> Option<Flaw> {
        self.flaws.get(&self.spec.edits).copied()
    }
}

/// How often the operator has taken each of the rarer paths that delete.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Deletions {
    pub(super) stuck_pods: usize,
    pub(super) databases: usize,
    pub(super) services: usize,
    pub(super) abandoned_cleanups: usize,
}

pub(super) struct World {
    rng: Rng,
    pub(super) setup: Setup,
    pub(super) now: Time,
    pub(super) server: Server,
    pub(super) tenants: Vec<Tenant>,
    pub(super) leader: Leader,
    pub(super) release: Release,
    /// By [`Release::template`].
    pub(super) release_flaws: BTreeMap<u64, Option<Flaw>>,
    pub(super) late: Vec<LateRequest>,
    /// The Unix times at which the readiness of a parent's Pods may change.
    pub(super) pod_timers: BTreeSet<(u64, usize)>,
    /// Requests are lost, late or refused, and time passes while the operator works.
    pub(super) has_faults: bool,
    /// The zone that refuses NetworkPolicies.
    pub(super) outage: Option<usize>,
    /// The reconciler skips the workloads.
    pub(super) is_frozen: bool,
    /// A reconciler has skipped or forgotten one.
    pub(super) has_left_out_workload: bool,
    /// The operator's requests other than Events, and the writes among them.
    pub(super) requests: usize,
    pub(super) writes: usize,
    /// The runs other than follow-ups and sweeps.
    pub(super) reconciles: usize,
    /// The server's version after the operator's last request.
    pub(super) acknowledged: u64,
    pub(super) harm: Harm,
    pub(super) deletions: Deletions,
    /// Only with [`Setup::is_scripted`].
    pub(super) script: Option<Script>,
    log: Vec<String>,
    recorder: Rc<Recorder>,
}

impl World {
    /// A fleet that has completed the release [`GOOD`] long ago.
    pub(super) fn new(seed: u64, setup: Setup) -> Self {
        let mut world = World::starting(seed, setup);
        world.run_for(START_SECONDS);
        world.advance_to(world.now + Duration::from_secs(24 * HOUR));
        world.run_for(0);
        world
    }

    /// A fleet that has just been created.
    pub(super) fn starting(seed: u64, setup: Setup) -> Self {
        let server = Server { version: 10, ..Server::default() };
        let mut world = World {
            rng: Rng::new(seed),
            setup,
            now: Time::ZERO,
            leader: Leader::new(setup, GOOD, &server, Time::ZERO),
            server,
            tenants: vec![Tenant::default(); setup.parents],
            release: GOOD,
            release_flaws: [(GOOD.template, None)].into(),
            late: Vec::new(),
            pod_timers: BTreeSet::new(),
            has_faults: false,
            outage: None,
            is_frozen: false,
            has_left_out_workload: false,
            requests: 0,
            writes: 0,
            reconciles: 0,
            acknowledged: 0,
            harm: Harm::new(setup.parents),
            deletions: Deletions::default(),
            script: setup.is_scripted.then(Script::default),
            log: vec![format!("seed {seed}, {setup:?}")],
            recorder: Rc::new(Recorder::from_env(seed)),
        };
        world.recorder.comment(&world.log[0]);
        world.server.unix_seconds = world.seconds();
        for id in ZONES.into_iter().chain(setup.has_distant_children.then_some(HOME)).map(namespace) {
            world.server.store(&id, id.header());
        }
        for index in 0..setup.parents {
            world.rotate_input(index);
            world.create_parent(index, setup.spec, json!({}));
        }
        world.react();
        world
    }

    pub(super) fn deploy(&mut self, release: Release) {
        self.note(format_args!("deploy {release:?}"));
        self.restart(release);
        self.begin_counting_harm();
    }

    /// The leader crashes. With a rollout, the next one starts after the requests of the old one have ended, as its Lease
    /// ensures. Nothing else may depend on that.
    pub(super) fn restart(&mut self, release: Release) {
        for Task { run, .. } in core::mem::take(&mut self.leader.tasks) {
            for exchange in run.outbox.take() {
                self.late.push(LateRequest { run: Rc::clone(&run), request: exchange.request });
            }
        }
        while self.setup.has_rollout && self.apply_late_request() {}
        self.release = release;
        self.release_flaws.insert(release.template, release.flaw);
        self.has_left_out_workload |= release.flaw == Some(Flaw::ForgetsWorkload);
        self.leader = Leader::new(self.setup, release, &self.server, self.now);
    }

    /// Passes the server's changes to the oracles, the cluster's own controllers and the leader's watches.
    pub(super) fn react(&mut self) {
        while let Some(change) = self.server.changes.pop_front() {
            let kind = change.id.kind;
            if kind == Kind::Parent || (kind != Kind::Namespace && !self.setup.is_scripted) {
                self.react_to(index(&change.id.key), &change);
            }
            self.leader.events[kind as usize].push_back(change);
        }
    }

    fn react_to(&mut self, index: usize, change: &Change) {
        self.watch_change(index, change);
        if change.id.kind == Kind::StatefulSet {
            self.stateful_set_changed(index, change);
        }
        if change.id.kind == Kind::Database {
            self.database_changed(change);
        }
        let metadata = &change.new["metadata"];
        if change.id.kind == Kind::Parent
            && metadata["deletionTimestamp"].is_string()
            && metadata["finalizers"].is_null()
        {
            self.collect_garbage(index);
        }
        let is_generated = change.id == self.setup.app(index).password(1) && change.old.is_null();
        let has_no_set = self.stateful_set(index)["metadata"]["ownerReferences"].is_null();
        if is_generated && has_no_set && self.tenants[index].password == Password::Original {
            self.tenants[index].password = Password::Renewed;
        }
        // A late request can create a child of a parent that is gone.
        let owner = &self.server.get(&change.id)["metadata"]["ownerReferences"][0]["uid"];
        if owner.is_string() && *owner != self.parent(index)["metadata"]["uid"] {
            self.server.delete(&change.id);
        }
    }

    /// Runs until the operator is idle, `seconds` from the start of the current second.
    pub(super) fn run_for(&mut self, seconds: u64) {
        self.run_until(self.time_at(self.seconds() + seconds));
    }

    pub(super) fn run_until(&mut self, end: Time) {
        loop {
            let most = 5_000 * self.setup.parents;
            assert!((0..most).any(|_| !self.step()), "the operator never becomes idle");
            if self.now >= end {
                if !self.setup.is_scripted {
                    self.assert_truth();
                }
                return;
            }
            let pods = self.pod_timers.first().map(|(seconds, _)| self.time_at(*seconds));
            let queue = self.leader.controller.next_deadline().map(|deadline| deadline.at);
            let recheck = self.now + self.leader.informers.rollout.recheck_interval();
            self.advance_to(pods.into_iter().chain(queue).fold(end.min(recheck), Time::min));
        }
    }

    /// Takes one random step. Returns false if the operator is idle.
    pub(super) fn step(&mut self) -> bool {
        let leader = &mut self.leader;
        while let Some(ticket) = leader.controller.next(self.now) {
            leader.held.push(ticket);
        }
        let lagging = Vec::from_iter(Kind::ALL.into_iter().filter(|kind| !leader.events[*kind as usize].is_empty()));
        if lagging.is_empty() && leader.held.is_empty() && leader.tasks.is_empty() {
            return self.apply_late_request();
        }
        match self.below(100) {
            0 if self.has_faults => self.advance_to(self.now + Duration::from_secs(1)),
            1..3 => _ = self.apply_late_request(),
            3..30 if !lagging.is_empty() => {
                let kind = self.pick(&lagging);
                self.leader.deliver_event(kind);
            }
            30..45 if !self.leader.held.is_empty() => self.begin_reconcile(),
            _ if !self.leader.tasks.is_empty() => self.continue_reconcile(),
            _ => {}
        }
        true
    }

    fn apply_late_request(&mut self) -> bool {
        let Some(LateRequest { run, request }) = self.late.pop() else { return false };
        _ = self.execute(&run, &request);
        true
    }

    pub(super) fn advance_to(&mut self, time: Time) {
        if time <= self.now {
            return;
        }
        self.now = time;
        self.server.unix_seconds = self.seconds();
        self.leader.informers.set_time(time);
        while let Some(&(_, index)) = self.pod_timers.first().filter(|(due, _)| *due <= self.seconds()) {
            self.pod_timers.pop_first();
            self.run_pods(index);
        }
        self.react();
        self.leader.fill_slots();
    }

    fn begin_reconcile(&mut self) {
        let worker = self.below(self.leader.held.len() as u64) as usize;
        if !self.leader.may_begin(self.leader.held[worker].key()) {
            return;
        }
        let ticket = self.leader.held.swap_remove(worker);
        let key = ticket.key();
        let cached = self.leader.informers.cache(Kind::Parent).object(key);
        let is_sweep = cached.is_none();
        let stand_in =
            || Sweep::stand_in(&*self.leader.informers, key).ok().filter(|_| self.setup.has_distant_children);
        let Some(cached) = cached.or_else(stand_in) else {
            self.leader.controller.finished(self.now, ticket, Verdict::Done);
            return;
        };
        let index = index(key);
        self.advance_to(self.now + Duration::from_millis(self.setup.latency_millis));
        let leaving_since = self.leader.leaving_since(key, &cached);
        let run = Rc::new(Run {
            informers: Rc::clone(&self.leader.informers),
            memory: self.leader.memory(key),
            cached,
            reconcile: RefCell::new(Reconcile::new(Some(&*self.leader.informers), false)),
            left_context: Default::default(),
            traffic: RefCell::default(),
            parent_response: Default::default(),
            outbox: RefCell::default(),
            witness: RefCell::new(Witness::new(self, index, leaving_since)),
            recorder: Rc::clone(&self.recorder),
            watches: RefCell::default(),
        });
        if is_sweep {
            run.record(|| "BEGIN sweep".into());
            let future = Box::pin(Rc::clone(&run).sweep());
            return self.leader.poll(Task { ticket, run, future });
        }
        if ticket.source() == FOLLOW_UP_SOURCE {
            run.record(|| "BEGIN follow-up".into());
            let future = Box::pin(Rc::clone(&run).follow_up());
            return self.leader.poll(Task { ticket, run, future });
        }
        run.record(|| "BEGIN reconcile".into());
        self.reconciles += 1;
        self.leader.echoes.run_started(key);
        let future = Box::pin(Rc::clone(&run).reconcile(self.reconciler(index)));
        self.leader.poll(Task { ticket, run, future });
    }

    fn reconciler(&mut self, index: usize) -> Reconciler {
        let mishaps = self.tenants[index].mishaps.take();
        self.tenants[index].mishaps =
            mishaps.filter(|(_, count)| *count > 1).map(|(mishap, count)| (mishap, count - 1));
        Reconciler {
            setup: self.setup,
            app: self.setup.app(index),
            release: self.release,
            is_frozen: self.is_frozen,
            mishap: mishaps.map(|(mishap, _)| mishap),
            cleanup_obstacle: self.tenants[index].cleanup_obstacle,
            password: self.rng.next(),
            calls: self.script.as_ref().map(Script::calls),
        }
    }

    /// Executes one request of a task, or passes it the responses. So a watch event can overtake a response.
    fn continue_reconcile(&mut self) {
        let worker = self.below(self.leader.tasks.len() as u64) as usize;
        let run = Rc::clone(&self.leader.tasks[worker].run);
        let in_flight = run.outbox.borrow().len();
        if in_flight > 0 {
            let chosen = self.below(in_flight as u64) as usize;
            let exchange = run.outbox.borrow_mut().swap_remove(chosen);
            self.exchange(&run, exchange);
        } else {
            let task = self.leader.tasks.swap_remove(worker);
            self.leader.poll(task);
        }
    }
}

/// What the server has.
impl World {
    pub(super) fn parent(&self, index: usize) -> &Value {
        self.server.get(&self.setup.app(index).parent())
    }

    pub(super) fn stateful_set(&self, index: usize) -> &Value {
        self.server.get(&self.setup.app(index).child(Kind::StatefulSet))
    }

    pub(super) fn input(&self, index: usize) -> &Value {
        self.server.get(&self.setup.app(index).input())
    }

    pub(super) fn state(&self, index: usize) -> Option<RolloutState> {
        self.leader.informers.rollout.state(self.parent(index))
    }

    pub(super) fn is_ready(&self, index: usize) -> bool {
        let parent = self.parent(index);
        ready(parent)["status"] == "True" && is_member(parent)
    }

    pub(super) fn has_release(&self, index: usize) -> bool {
        template(self.stateful_set(index)) == Some(self.release.template)
    }
}

pub(super) fn ready(parent: &Value) -> &Value {
    items(&parent["status"]["conditions"]).iter().find(|it| it["type"] == "Ready").unwrap_or(&Value::Null)
}

/// The clock, chance and the log.
impl World {
    /// The Unix time.
    pub(super) fn seconds(&self) -> u64 {
        unix_time(self.now).as_secs()
    }

    fn time_at(&self, unix_seconds: u64) -> Time {
        Time::ZERO + (Duration::from_secs(unix_seconds) - unix_time(Time::ZERO))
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
        let line = format!("{} {what}", self.now.since(Time::ZERO).as_secs());
        self.recorder.comment(&line);
        self.log.push(line);
    }
}

impl Drop for World {
    fn drop(&mut self) {
        self.recorder.finish();
        if std::thread::panicking() {
            let last = &self.log[self.log.len().saturating_sub(400).max(1)..];
            std::eprintln!("{}\n{}", last.join("\n"), self.log[0]);
        }
    }
}
