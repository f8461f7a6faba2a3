//! [`Replica`]: one process of the program under test, which is a factory with controllers or a manager.

use crate::cluster::Cluster;
use crate::error::{BoxError, Error};
use crate::panics::{self, Panic};
use informer_core::Key;
use informer_runtime::__private::{AnyManager, Explored, prepare_exploration, trace_reconciles};
use informer_runtime::informers::factory::FactoryCore;
use informer_runtime::informers::factory::any_factory::AnyFactory;
use informer_runtime::operators::testing;
use informer_sim::Server;
use std::any::Any;
use std::sync::mpsc;
use std::time::{Duration, Instant};

const BETWEEN_CHECKS: Duration = Duration::from_millis(1);

/// The kind of program, which decides what faults it can have.
#[derive(Clone, Copy, Default)]
pub(super) struct Subject {
    pub(super) is_manager: bool,
    pub(super) has_election: bool,
    waits_for_fresh_caches: bool,
}

impl Subject {
    /// With an election, a stale cache is tried on a standby instead.
    pub(super) fn can_restart_stale(self) -> bool {
        !self.has_election && !self.waits_for_fresh_caches
    }
}

pub(super) struct Replica<F> {
    /// What the user's setup returned, or the factory that runs the manager.
    _kept: Box<dyn Any>,
    factory: F,
    /// The receiver gets the result of `run`.
    manager: Option<(Explored, mpsc::Receiver<String>)>,
    timeout: Duration,
}

impl<F: AnyFactory> Replica<F> {
    pub(super) fn plain<R: 'static>(
        factory: F,
        setup: impl Fn(&F) -> Result<R, BoxError>,
        timeout: Duration,
    ) -> Result<Self, Error> {
        trace_reconciles(factory.core());
        let kept = setup(&factory).map_err(|error| Error::setup("starting the controller", error))?;
        require_controller(factory.core(), "the factory that was passed in")?;
        factory.start_informers();
        Ok(Replica { _kept: Box::new(kept), factory, manager: None, timeout })
    }

    pub(super) fn managed<M: AnyManager<Factory = F>>(
        host: F,
        build: impl Fn(M::Client) -> Result<M, BoxError>,
        timeout: Duration,
    ) -> Result<Self, Error> {
        let mut manager = build(M::client_of(&host)).map_err(|error| Error::setup("creating the manager", error))?;
        let (core, factory) = manager.parts();
        if factory.core().config().server.to_string() != host.core().config().server.to_string() {
            return Err(Error::Setup("the manager must use the client that was passed in".into()));
        }
        let sharded = "a sharded manager cannot be explored; pass its controller to Explorer::new";
        let explored = prepare_exploration(core, timeout).ok_or_else(|| Error::Setup(sharded.into()))?;
        require_controller(factory.core(), "the manager's factory")?;
        trace_reconciles(factory.core());
        let (factory, (sender, exit)) = (factory.clone(), mpsc::channel());
        host.start_informers();
        manager.run_on(
            &host,
            Box::new(move |result| _ = sender.send(result.map_or_else(|it| it.to_string(), |it| it.to_string()))),
        );
        Ok(Replica { _kept: Box::new(host), factory, manager: Some((explored, exit)), timeout })
    }

    pub(super) fn core(&self) -> &FactoryCore {
        self.factory.core()
    }

    pub(super) fn lease(&self) -> Option<&Key> {
        self.manager.as_ref()?.0.lease.as_ref()
    }

    pub(super) fn subject(&self) -> Subject {
        Subject {
            is_manager: self.manager.is_some(),
            has_election: self.lease().is_some(),
            waits_for_fresh_caches: self.manager.as_ref().is_some_and(|(it, _)| it.waits_for_fresh_caches),
        }
    }

    /// Waits until a manager leads, and has waited for its caches if it does that.
    pub(super) fn wait_reconciling(&self) -> Result<(), Error> {
        let Some((explored, _)) = &self.manager else { return Ok(()) };
        self.wait("the manager does not start to reconcile", || explored.is_reconciling())
    }

    /// Waits until each cache has what its watch may deliver. Unlike waiting for idle, this works on a standby.
    pub(super) fn wait_caches(&self, cluster: &Cluster) -> Result<(), Error> {
        let version = cluster.server(|server| server.version());
        let mut probes = testing::probe_informers(self.core());
        self.wait("a replica's caches do not catch up", || {
            let Some(replies) = probes.iter().map(|it| it.result()).collect::<Option<Vec<_>>>() else { return false };
            let has_caught_up = replies.iter().all(|progress| {
                let wanted = |resource| cluster.server(|server| server.held_at(resource)).unwrap_or(version);
                progress.delivered
                    && progress.version.parse().unwrap_or(0) >= progress.resource.as_ref().map_or(0, wanted)
            });
            cluster.server(Server::send_bookmarks);
            probes = testing::probe_informers(self.core());
            has_caught_up
        })
    }

    fn wait(&self, why: &str, mut is_done: impl FnMut() -> bool) -> Result<(), Error> {
        let since = Instant::now();
        while !is_done() {
            if let Some(exit) = self.manager.as_ref().and_then(|(_, exit)| exit.try_recv().ok()) {
                return Err(Error::setup("the manager has ended", exit));
            }
            let lagging = self.core().lagging();
            if let Some(missing) = lagging.iter().find(|it| it.failure.as_ref().is_some_and(|it| it.code == 404)) {
                return Err(Error::Setup(format!("{} is watched but not served", missing.subject)));
            }
            if since.elapsed() >= self.timeout {
                return Err(Error::Timeout(why.into()));
            }
            std::thread::sleep(BETWEEN_CHECKS);
        }
        Ok(())
    }

    /// Waits until its reconciles have ended, and a manager's `run` has returned. Returns the panics that were not taken.
    pub(super) fn stop(self) -> Result<Vec<Panic>, Error> {
        stop(self.core(), self.timeout)?;
        match self.manager.as_ref().map(|(_, exit)| exit.recv_timeout(self.timeout)) {
            Some(Err(mpsc::RecvTimeoutError::Timeout)) => Err(Error::Timeout("stopping the manager".into())),
            Some(Ok(_) | Err(mpsc::RecvTimeoutError::Disconnected)) | None => Ok(panics::take(self.core())),
        }
    }
}

/// Stops a factory, and waits until its reconciles have ended.
pub(super) fn stop(factory: &FactoryCore, timeout: Duration) -> Result<(), Error> {
    factory.request_stop();
    factory.wait_group().wait_none(timeout).map_err(|error| Error::Timeout(format!("stopping the controller: {error}")))
}

fn require_controller(factory: &FactoryCore, field_ref: &str) -> Result<(), Error> {
    match factory.controllers().is_empty() {
        true => Err(Error::Setup(format!("no controller was started on {field_ref}"))),
        false => Ok(()),
    }
}
