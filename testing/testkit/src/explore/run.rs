//! [`Run`]: plays a workload on a new server with one fault.

use super::history::{History, Outcome};
use super::inputs::Inputs;
use super::invariant::Invariant;
use super::journal::Journal;
use super::missed;
use super::plan::{Kind, Plan};
use super::replica::{Replica, Subject};
use super::restart::{self, Repetition};
use crate::cluster::{Cluster, DEFAULT_TIMEOUT, find};
use crate::error::Error;
use crate::idle::Timers;
use crate::panics::{self, Panic};
use crate::state;
use informer_core::Resource;
use informer_core::controller::Verdict;
use informer_runtime::__private::{Reconciled, failing_keys, last_reconciles, reconcile_again, throttled_keys};
use informer_runtime::informers::factory::any_factory::AnyFactory;
use informer_sim::__private::{Write, client_log};
use informer_sim::{CallId, Fault, Input, Server};
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Duration;

/// A correct controller may loop for as long as its cache is behind, so a hold ends after this many writes.
const WRITES_WHILE_HELD: u64 = 30;

pub(super) type Start<F> = Box<dyn Fn(F, Duration) -> Result<Replica<F>, Error>>;
pub(super) type Step = Box<dyn Fn(&Cluster) -> Result<(), Error>>;

pub(super) struct Workload<F> {
    pub(super) start: Start<F>,
    pub(super) resets: Vec<Box<dyn Fn()>>,
    /// They run before the controller starts.
    pub(super) fixtures: Vec<Step>,
    pub(super) steps: Vec<(String, Step)>,
    pub(super) invariants: Vec<Invariant>,
    pub(super) timeout: Duration,
    pub(super) max_writes: usize,
}

impl<F> Workload<F> {
    pub(super) fn new(start: Start<F>) -> Self {
        Workload {
            start,
            resets: Vec::new(),
            fixtures: Vec::new(),
            steps: vec![("start".into(), Box::new(|_| Ok(())))],
            invariants: Vec::new(),
            timeout: DEFAULT_TIMEOUT,
            max_writes: 300,
        }
    }

    /// An empty server for a new run. It also resets the user's state outside the cluster.
    pub(super) fn new_cluster(&self, seed: u64) -> Result<Cluster, Error> {
        for reset in &self.resets {
            reset();
        }
        Ok(Cluster::seeded(seed)?.timeout(self.timeout).max_writes(self.max_writes))
    }
}

/// Why a run cannot go on.
pub(super) enum Stop {
    Inapplicable,
    Failed(Error),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Stop::Failed(error)
    }
}

pub(super) struct Run<'a, F: AnyFactory> {
    workload: &'a Workload<F>,
    plan: &'a Plan,
    /// The next step.
    step: usize,
    active: Option<Replica<F>>,
    standby: Option<Standby<F>>,
    pub(super) cluster: Cluster,
    watched: Vec<Resource>,
    history: History,
    /// How many entries of the journal `history` has.
    summarized: usize,
    /// Followed only in a run without faults.
    inputs: Option<Inputs>,
    missing_on_server: BTreeSet<String>,
    repetitions: Vec<Repetition>,
    panics: Vec<Panic>,
    pub(super) has_reconciled: bool,
    pub(super) subject: Subject,
    pub(super) journal: Journal,
    /// The journal's length when the step of the fault began.
    pub(super) fault_at: usize,
    /// The journal's length when the controller was last idle before a stale restart or a failover.
    restarted_at: usize,
}

struct Standby<F> {
    replica: Replica<F>,
    /// Its watches, and the server's version when they were paused.
    watches: Vec<CallId>,
    paused_at: u64,
}

impl<'a, F: AnyFactory> Run<'a, F> {
    pub(super) fn new(workload: &'a Workload<F>, plan: &'a Plan, seed: u64) -> Result<Self, Error> {
        let cluster = workload.new_cluster(seed)?;
        workload.fixtures.iter().try_for_each(|fixture| fixture(&cluster))?;
        let mut run = Run::on(cluster, workload, plan, &workload.invariants);
        run.inputs = matches!(plan.fault, Kind::Clean).then(|| run.cluster.server(|server| Inputs::of(server)));
        Ok(run)
    }

    pub(super) fn on(cluster: Cluster, workload: &'a Workload<F>, plan: &'a Plan, invariants: &[Invariant]) -> Self {
        Run {
            workload,
            plan,
            step: 0,
            active: None,
            standby: None,
            journal: cluster.server(|server| Journal::attach(server, invariants, workload.timeout)),
            cluster,
            watched: Vec::new(),
            history: History::default(),
            summarized: 0,
            inputs: None,
            missing_on_server: BTreeSet::new(),
            repetitions: Vec::new(),
            panics: Vec::new(),
            has_reconciled: false,
            subject: Subject::default(),
            fault_at: 0,
            restarted_at: usize::MAX,
        }
    }

    /// Plays the next step, or all steps of the fault. Returns them with their outcome, or `None` after the last.
    pub(super) fn advance(&mut self) -> Result<Option<(Plan, Outcome)>, Stop> {
        if self.step == self.workload.steps.len() {
            self.stop()?;
            return Ok(None);
        }
        if self.step == 1 && matches!(self.plan.fault, Kind::Failover { .. }) {
            self.start_standby()?;
        }
        let since = self.journal.len();
        let version = self.cluster.server(|server| server.version());
        let earlier_writes = self.cluster.server(|server| server.client_writes());
        let earlier_conditional_writes = self.cluster.server(|server| client_log(server).conditional_writes());
        let mut part = Plan::at(self.step, Kind::Clean);
        if self.step == self.plan.first {
            (part, self.fault_at) = (self.plan.clone(), since);
        }
        self.disturb(&part)?;
        self.settle(|_| false)?;
        self.step = part.last + 1;

        if part.last < self.plan.first {
            // Nothing before the fault is judged.
            self.cluster.server(|server| client_log(server).take_reads());
            return Ok(Some((part, Outcome::default())));
        }
        let mut outcome = self.summarize(since);
        self.cluster.server(|server| {
            outcome.writes = server.client_writes() - earlier_writes;
            outcome.conditional_writes = client_log(server).conditional_writes() - earlier_conditional_writes;
            let is_watched =
                |resource: &&Resource| self.watched.iter().any(|it| it.to_string() == resource.to_string());
            let changes = |resource: &Resource| (resource.to_string(), server.changes_after(resource, version).len());
            outcome.changes = state::resources(server).filter(is_watched).map(changes).collect();
        });
        if let Some(inputs) = &self.inputs {
            outcome.inputs = inputs.clone();
            outcome.lines = self.journal.describe(since..self.journal.len());
        }
        Ok(Some((part, outcome)))
    }

    /// The current state, and what has happened since position `since` of the journal.
    pub(super) fn summarize(&mut self, since: usize) -> Outcome {
        for (at, write) in self.journal.writes(self.summarized) {
            self.summarized = at + 1;
            self.history.add(at, &write);
            if let Some(inputs) = &mut self.inputs {
                inputs.add(&write);
            }
        }
        let mut outcome = self.cluster.server(|server| self.history.outcome(server, since, self.restarted_at));
        if let Some(factory) = self.active.as_ref().map(Replica::core) {
            self.panics.extend(panics::take(factory));
            self.has_reconciled |= factory.controllers().iter().any(|it| it.status().counts.reconciles > 0);
            outcome.failing = failing_keys(factory);
            outcome.throttled = throttled_keys(factory);
            outcome.reconciles = last_reconciles(factory);
        }
        let reads = self.cluster.server(|server| client_log(server).take_reads());
        if !reads.is_empty() {
            let misses = reads.iter().filter(|read| !read.was_found);
            self.missing_on_server = misses.map(|read| format!("{} {}", read.resource, read.key)).collect();
        }
        Outcome {
            reads: reads.len(),
            missing_on_server: self.missing_on_server.clone(),
            warnings: self.cluster.take_warnings(),
            repetitions: std::mem::take(&mut self.repetitions),
            panics: self.panics.clone(),
            ..outcome
        }
    }

    /// Carries out the plan's steps under its fault, and then ends the fault.
    fn disturb(&mut self, plan: &Plan) -> Result<(), Stop> {
        let cluster = self.cluster.clone();
        let hold = |resource: &Resource| {
            cluster.server(|server| server.hold_watches(resource)).map_err(|error| Error::setup(resource, error))
        };
        let is_used_up = |server: &mut Server| server.pending_faults() == 0;
        match &plan.fault {
            Kind::Clean => self.act(plan)?,
            Kind::Restart { times } => {
                self.act_and_reconcile_bystanders(plan)?;
                self.restart_when_idle(*times)?;
            }
            Kind::FailedRead { read } => {
                cluster.server(|server| client_log(server).fail_read_after(read - 1));
                self.act(plan)?;
                self.settle(|_| false)?;
                if !cluster.server(has_disturbed_client) {
                    self.crash()?;
                    self.await_fault(has_disturbed_client)?;
                }
            }
            Kind::Conflict { write } => {
                cluster.server(|server| client_log(server).conflict_after(write - 1));
                self.act_until(plan, has_disturbed_client)?;
            }
            Kind::LongCrash { write } => {
                cluster.inject(Fault::cut_off().nth(*write).ignoring_background_writes());
                self.act_until(&Plan::at(plan.first, Kind::Clean), is_used_up)?;
                self.crash()?;
                self.act(&Plan::at(plan.last, Kind::Clean)).map_err(|_| Stop::Inapplicable)?;
            }
            Kind::Rejected { write } => {
                cluster.server(|server| server.reject_write_after(write - 1));
                self.act_until(plan, |server| !server.is_rejection_pending())?;
            }
            Kind::LostResponse { write } => {
                cluster.inject(Fault::lose_response().nth(*write).ignoring_background_writes());
                self.act_until(plan, is_used_up)?;
            }
            Kind::Crash { write } => {
                cluster.inject(Fault::cut_off().nth(*write).ignoring_background_writes());
                self.act_until(plan, is_used_up)?;
                self.crash()?;
            }
            Kind::CrashBefore { write } => {
                cluster.server(|server| self.journal.refuse_writes_after(server, write - 1));
                self.act_until(plan, |server| Journal::has_refused_a_write(server))?;
                self.crash()?;
            }
            Kind::Lag { resource } => {
                hold(&cluster.server(|server| self.find_watched(server, resource))?)?;
                self.act(plan)?;
                self.settle_and_release()?;
            }
            Kind::Stale { resource, behind } => {
                let (resource, version) = self.act_and_look_back(plan, resource, *behind)?;
                if !self.subject.can_restart_stale() {
                    return Err(Stop::Inapplicable);
                }
                self.crash()?;
                cluster.server(|server| server.serve_stale(&resource, version)).map_err(|_| Stop::Inapplicable)?;
                self.settle_and_release()?;
            }
            Kind::Failover { resource, behind } => {
                let (resource, version) = self.act_and_look_back(plan, resource, *behind)?;
                self.fail_over(&resource, version)?;
                self.settle_and_release()?;
            }
            Kind::Missed => {
                self.watched.iter().try_for_each(hold)?;
                self.act(plan)?;
                cluster.server(Server::release_watches_coalesced);
            }
            Kind::Down => {
                self.crash()?;
                self.act(plan)?;
            }
        }
        Ok(())
    }

    fn act(&self, plan: &Plan) -> Result<(), Stop> {
        for (at, (name, change)) in self.workload.steps[plan.steps()].iter().enumerate() {
            self.journal.note(format!("step {name:?}"));
            change(&self.cluster).map_err(|error| match at {
                0 => Error::setup(format_args!("step {name:?}"), error).into(),
                _ => Stop::Inapplicable,
            })?;
        }
        Ok(())
    }

    /// Acts, and waits until the fault has happened.
    fn act_until(&mut self, plan: &Plan, has_happened: fn(&mut Server) -> bool) -> Result<(), Stop> {
        self.act(plan)?;
        self.await_fault(has_happened)
    }

    fn await_fault(&mut self, has_happened: fn(&mut Server) -> bool) -> Result<(), Stop> {
        self.settle(has_happened)?;
        if self.cluster.server(has_happened) { Ok(()) } else { Err(Stop::Inapplicable) }
    }

    /// Acts, and then reconciles the keys that the step has not enqueued. Their long requeues must not run before that.
    fn act_and_reconcile_bystanders(&mut self, plan: &Plan) -> Result<(), Stop> {
        let earlier = self.reconciles().iter().map(|it| it.serial).max().unwrap_or(0);
        self.act(plan)?;
        self.settle_with(Timers::Polling, |_| false)?;
        let mut bystanders = self.reconciles();
        bystanders.retain(|it| {
            it.serial <= earlier && matches!(it.verdict, Verdict::Done | Verdict::RequeueAfter(_) | Verdict::GiveUp(_))
        });
        let writes = self.writes_of_step();
        if bystanders.is_empty() || writes.is_empty() {
            return Ok(());
        }
        let snapshots = restart::observe(self.cluster.snapshot()?, 1, || {
            self.journal.note("the keys that the step did not enqueue are reconciled");
            if let Some(replica) = &self.active {
                for reconciled in &bystanders {
                    reconcile_again(replica.core(), reconciled);
                }
            }
            self.settle_with(Timers::Polling, |_| false)?;
            self.cluster.snapshot()
        })?;
        let reads = self.cluster.server(|server| client_log(server).reads().to_vec());
        let suspect = self.active.as_ref().and_then(|it| missed::explain(it.core(), &bystanders, &writes, &reads));
        self.add_repetition("one more reconcile", snapshots, suspect);
        Ok(())
    }

    fn restart_when_idle(&mut self, times: usize) -> Result<(), Error> {
        self.settle(|_| false)?;
        let writes = self.writes_of_step();
        let suspect =
            self.active.as_ref().and_then(|it| missed::explain_untracked_read(it.core(), &self.reconciles(), &writes));
        let snapshots = restart::observe(self.cluster.snapshot()?, times, || {
            self.crash()?;
            self.settle(|_| false)?;
            self.cluster.snapshot()
        })?;
        self.add_repetition("a restart", snapshots, suspect);
        Ok(())
    }

    fn add_repetition(&mut self, trigger: &'static str, snapshots: Vec<restart::Snapshot>, suspect: Option<String>) {
        let is_periodic = self.reconciles().iter().any(|it| matches!(it.verdict, Verdict::RequeueAfter(_)));
        self.repetitions.push(Repetition { trigger, snapshots, suspect, is_periodic });
    }

    fn reconciles(&self) -> Vec<Reconciled> {
        self.active.as_ref().map(|replica| last_reconciles(replica.core())).unwrap_or_default()
    }

    fn writes_of_step(&self) -> Vec<Write> {
        self.journal.writes(self.fault_at).into_iter().map(|(_, write)| write).collect()
    }

    /// Acts, waits for the controller, and returns the version before the resource's last `behind` changes.
    fn act_and_look_back(&mut self, plan: &Plan, resource: &str, behind: usize) -> Result<(Resource, u64), Stop> {
        self.act(plan)?;
        self.settle(|_| false)?;
        self.restarted_at = self.journal.len();
        self.cluster.server(|server| {
            let resource = self.find_watched(server, resource)?;
            let changes = server.changes_after(&resource, 0);
            let (first_missing, ..) = changes.iter().nth_back(behind - 1).ok_or(Stop::Inapplicable)?;
            Ok((resource, first_missing - 1))
        })
    }

    /// Prefers the version of the resource that the controller watches.
    fn find_watched(&self, server: &Server, name: &str) -> Result<Resource, Error> {
        self.watched.iter().find(|it| it.to_string() == name).cloned().map_or_else(|| find(server, name), Ok)
    }

    /// Starts a second manager, and pauses its watches. The leader must be idle.
    fn start_standby(&mut self) -> Result<(), Stop> {
        let leader = self.active.as_ref().filter(|_| self.subject.has_election).ok_or(Stop::Inapplicable)?;
        let of_leader = self.open_watches(leader)?;
        let replica = (self.workload.start)(self.cluster.factory()?, self.workload.timeout)?;
        let watches = replica.wait_caches(&self.cluster).and_then(|()| self.open_watches(&replica));
        let standby = self.standby.insert(Standby { replica, watches: Vec::new(), paused_at: 0 });
        standby.watches = watches?.into_iter().filter(|id| !of_leader.contains(id)).collect();
        self.cluster.server(|server| {
            standby.paused_at = server.version();
            standby.watches.iter().for_each(|&id| server.handle(server.now(), Input::Pause { id }));
        });
        Ok(())
    }

    /// The server's watches, once those of `replica` are open. Only a watch can tell its caches of a new version.
    fn open_watches(&self, replica: &Replica<F>) -> Result<Vec<CallId>, Error> {
        let version = self.cluster.server(|server| server.version());
        let (metadata, spec) = (json!({"name": "informer-explorer"}), json!({"holderIdentity": version.to_string()}));
        let lease =
            json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": spec});
        self.cluster.apply(&lease.to_string())?;
        replica.wait_caches(&self.cluster)?;
        Ok(self.cluster.server(|server| server.open_watches()))
    }

    /// Lets the standby catch up, but with `resource` only until `version`. Then the leader shuts down gracefully.
    fn fail_over(&mut self, resource: &Resource, version: u64) -> Result<(), Stop> {
        let standby = self.standby.as_ref().filter(|it| it.paused_at <= version).ok_or(Stop::Inapplicable)?;
        self.cluster.server(|server| {
            server.hold_watches_at(resource, version);
            standby.watches.iter().for_each(|&id| server.handle(server.now(), Input::Resume { id }));
        });
        standby.replica.wait_caches(&self.cluster)?;
        self.journal.note("the leader stops, and the standby takes over");
        let leader = std::mem::replace(&mut self.active, self.standby.take().map(|standby| standby.replica));
        Ok(self.retire(leader)?)
    }

    fn retire(&mut self, replica: Option<Replica<F>>) -> Result<(), Error> {
        self.panics.extend(replica.map(Replica::stop).transpose()?.unwrap_or_default());
        Ok(())
    }

    fn settle_and_release(&mut self) -> Result<(), Error> {
        let limit = self.cluster.server(|server| server.client_writes()) + WRITES_WHILE_HELD;
        match self.settle(|server| server.client_writes() > limit) {
            Ok(()) | Err(Error::NeverSettles { .. }) => {}
            Err(error) => return Err(error),
        }
        self.journal.note("the watches catch up");
        self.cluster.server(Server::release_watches);
        Ok(())
    }

    /// Starts the controller if it is down, and waits for it.
    pub(super) fn settle(&mut self, give_up: impl Fn(&mut Server) -> bool) -> Result<(), Error> {
        self.settle_with(Timers::All, give_up)
    }

    fn settle_with(&mut self, timers: Timers, give_up: impl Fn(&mut Server) -> bool) -> Result<(), Error> {
        let replica = match &mut self.active {
            Some(running) => running,
            down @ None => {
                self.journal.note("the controller starts");
                down.insert((self.workload.start)(self.cluster.factory()?, self.workload.timeout)?)
            }
        };
        self.subject = replica.subject();
        replica.wait_reconciling()?;
        self.watched = self.cluster.settle(replica.core(), timers, give_up)?.watched;
        // The state outside the cluster may have changed since the last write.
        self.cluster.server(|server| self.journal.check_invariants(server));
        Ok(())
    }

    pub(super) fn crash(&mut self) -> Result<(), Error> {
        let lease = self.active.as_ref().and_then(Replica::lease).cloned();
        self.stop()?;
        self.journal.note("the controller stops");
        // This stands for the expiry of the Lease.
        let free = json!({"spec": {"holderIdentity": ""}});
        lease.map_or(Ok(()), |lease| self.cluster.patch("leases", lease.as_str(), &free))
    }

    /// Lets running reconciles end against a server that refuses them, so that no request of theirs arrives later.
    /// Events and Leases are accepted, because a manager would retry them for seconds.
    fn stop(&mut self) -> Result<(), Error> {
        self.cluster.server(|server| {
            server.clear_faults();
            server.inject(Fault::fail(503).always().ignoring_background_writes());
        });
        let replicas = [self.standby.take().map(|standby| standby.replica), self.active.take()];
        let [standby, active] = replicas.map(|replica| self.retire(replica));
        self.cluster.server(Server::clear_faults);
        standby.and(active)
    }
}

/// True once the failed read or the conflict has happened.
fn has_disturbed_client(server: &mut Server) -> bool {
    !client_log(server).has_pending_fault()
}

impl<F: AnyFactory> Drop for Run<'_, F> {
    /// A controller that outlived its server could reach the next one on the same port.
    fn drop(&mut self) {
        _ = self.stop();
    }
}
