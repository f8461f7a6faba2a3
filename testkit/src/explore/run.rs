//! [`Run`]: plays a workload on a new server with one fault.

use super::plan::{Kind, Plan};
use crate::cluster::{Cluster, find, parse};
use crate::error::{BoxError, Error};
use crate::state::{self, State};
use informer_core::Resource;
use informer_runtime::testing::AnyFactory;
use informer_sim::{Fault, Server};
use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

/// A correct controller may loop for as long as its cache is behind, so a hold ends after this many writes.
const WRITES_WHILE_HELD: u64 = 30;

type Start<F> = Box<dyn Fn(&F) -> Result<Box<dyn Any>, BoxError>>;
type Step = Box<dyn Fn(&Cluster) -> Result<(), Error>>;

pub(super) struct Workload<F> {
    pub(super) start: Start<F>,
    pub(super) manifests: Vec<String>,
    pub(super) steps: Vec<(String, Step)>,
    pub(super) timeout: Duration,
    pub(super) max_writes: usize,
}

/// What some steps led to.
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) state: State,
    /// Creates, by label.
    pub(super) created: BTreeMap<String, usize>,
    /// Deletes of objects that existed when the controller was last idle, by label.
    pub(super) deleted: BTreeMap<String, usize>,
    /// The controller's requests that changed something.
    pub(super) writes: u64,
    /// The number of changes of each watched resource.
    pub(super) changes: BTreeMap<String, usize>,
}

/// Why a run ended early.
pub(super) enum Stop {
    Differs { object: String, how: String },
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
    controller: Option<(F, Box<dyn Any>)>,
    cluster: Cluster,
    watched: Vec<Resource>,
    /// The server's version when the controller was last idle before a stale restart.
    restarted_at: u64,
}

impl<'a, F: AnyFactory> Run<'a, F> {
    pub(super) fn new(workload: &'a Workload<F>, seed: u64) -> Result<Self, Error> {
        let cluster = Cluster::seeded(seed)?.timeout(workload.timeout).max_writes(workload.max_writes);
        workload.manifests.iter().try_for_each(|yaml| cluster.apply(yaml))?;
        Ok(Run { workload, controller: None, cluster, watched: Vec::new(), restarted_at: u64::MAX })
    }

    /// Plays all steps, and passes each outcome from the fault onward to `check`.
    pub(super) fn play(
        mut self,
        plan: &Plan,
        mut check: impl FnMut(RangeInclusive<usize>, Outcome) -> Result<(), Stop>,
    ) -> Result<(), Stop> {
        let mut step = 0;
        while step < self.workload.steps.len() {
            let (version, writes) = self.cluster.server(|server| (server.version(), server.client_writes()));
            let part = if step == plan.first { plan } else { &Plan::at(step, Kind::Clean) };
            self.disturb(part)?;
            self.settle(|_| false)?;
            if step >= plan.first {
                check(step..=part.last, self.cluster.server(|server| self.outcome(server, version, writes)))?;
            }
            step = part.last + 1;
        }
        Ok(self.stop()?)
    }

    /// Carries out the plan's steps under its fault, and then ends the fault.
    fn disturb(&mut self, plan: &Plan) -> Result<(), Stop> {
        let cluster = self.cluster.clone();
        let hold = |resource: &Resource| {
            cluster.server(|server| server.hold_watches(resource)).map_err(|error| Error::setup(resource, error))
        };
        match &plan.fault {
            Kind::Clean => self.act(plan)?,
            Kind::LostResponse { write } => self.act_until(plan, Fault::lose_response().nth(*write))?,
            Kind::Crash { write } => {
                self.act_until(plan, Fault::cut_off().nth(*write))?;
                self.stop()?;
            }
            Kind::Lag { resource } => {
                hold(&cluster.server(|server| find(server, resource))?)?;
                self.act(plan)?;
                self.settle_and_release()?;
            }
            Kind::Stale { resource, behind } => {
                self.act(plan)?;
                self.settle(|_| false)?;
                self.stop()?;
                cluster.server(|server| {
                    let resource = find(server, resource)?;
                    let changes = server.changes_after(&resource, 0);
                    let (first_missing, ..) = changes.iter().nth_back(behind - 1).ok_or(Stop::Inapplicable)?;
                    self.restarted_at = server.version();
                    server.serve_stale(&resource, first_missing - 1).map_err(|_| Stop::Inapplicable)
                })?;
                self.settle_and_release()?;
            }
            Kind::Missed => {
                self.watched.iter().try_for_each(hold)?;
                self.act(plan)?;
                cluster.server(Server::release_watches_coalesced);
            }
            Kind::Down => {
                self.stop()?;
                self.act(plan)?;
            }
        }
        Ok(())
    }

    fn act(&self, plan: &Plan) -> Result<(), Stop> {
        for (at, (name, change)) in self.workload.steps[plan.first..=plan.last].iter().enumerate() {
            change(&self.cluster).map_err(|error| match at {
                0 => Error::setup(format_args!("step {name:?}"), error).into(),
                _ => Stop::Inapplicable,
            })?;
        }
        Ok(())
    }

    /// Acts, and waits until `fault` has happened.
    fn act_until(&mut self, plan: &Plan, fault: Fault) -> Result<(), Stop> {
        self.cluster.inject(fault.ignoring_background_writes());
        self.act(plan)?;
        self.settle(|server| server.pending_faults() == 0)?;
        if self.cluster.server(|server| server.pending_faults()) == 0 { Ok(()) } else { Err(Stop::Inapplicable) }
    }

    fn settle_and_release(&mut self) -> Result<(), Error> {
        let limit = self.cluster.server(|server| server.version()) + WRITES_WHILE_HELD;
        match self.settle(|server| server.version() > limit) {
            Ok(()) | Err(Error::NeverSettles { .. }) => self.cluster.server(Server::release_watches),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Starts the controller if it is down, and waits for it.
    fn settle(&mut self, give_up: impl Fn(&Server) -> bool) -> Result<(), Error> {
        let (factory, _) = match &mut self.controller {
            Some(running) => running,
            down @ None => {
                let factory = self.cluster.factory()?;
                let kept = (self.workload.start)(&factory).map_err(|it| Error::setup("starting the controller", it))?;
                if factory.core().controllers().is_empty() {
                    return Err(Error::Setup("no controller was started on the factory that was passed in".into()));
                }
                down.insert((factory, kept))
            }
        };
        factory.start_informers();
        self.watched = self.cluster.settle(factory.core(), give_up)?.watched;
        Ok(())
    }

    /// Lets running reconciles end against a server that refuses them, so that no request of theirs arrives later.
    fn stop(&mut self) -> Result<(), Error> {
        let Some((factory, kept)) = self.controller.take() else { return Ok(()) };
        self.cluster.inject(Fault::fail(503).always());
        factory.core().request_stop();
        let stopped = factory.core().lives().wait_none(self.workload.timeout);
        drop((kept, factory));
        self.cluster.server(Server::clear_faults);
        stopped.map_err(|error| Error::Timeout(format!("stopping the controller: {error}")))
    }

    fn outcome(&self, server: &Server, since: u64, earlier_writes: u64) -> Outcome {
        let (state, mut names) = state::capture(server);
        let mut outcome = Outcome { state, writes: server.client_writes() - earlier_writes, ..Outcome::default() };
        for resource in state::resources(server) {
            let changes = server.changes_after(resource, since);
            if self.watched.iter().any(|it| it.plural == resource.plural && it.group == resource.group) {
                outcome.changes.insert(resource.to_string(), changes.len());
            }
            let mut recent = BTreeSet::new();
            for (version, old, new) in &changes {
                let restarted = *version > self.restarted_at;
                let (object, counts) = match (old, new) {
                    (None, Some(new)) => {
                        recent.insert((new.uid(), restarted));
                        (new, &mut outcome.created)
                    }
                    (Some(old), None) if !recent.contains(&(old.uid(), restarted)) => (old, &mut outcome.deleted),
                    _ => continue,
                };
                names.add_generated(&parse(object));
                *counts.entry(names.label(resource, object.key())).or_default() += 1;
            }
        }
        outcome
    }
}

impl<F: AnyFactory> Drop for Run<'_, F> {
    /// A controller that outlived its server could reach the next one on the same port.
    fn drop(&mut self) {
        _ = self.stop();
    }
}
