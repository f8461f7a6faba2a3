//! Waiting until a factory's controllers have nothing left to do.
//!
//! One check follows a change along its path: it notes the server's version, asks each informer's driver whether it has
//! reached that version and its handlers have returned, and then confirms that no reconcile ran and nothing was written
//! meanwhile. Elapsed time only paces the checks.

use crate::cluster::Cluster;
use crate::error::Error;
use crate::state;
use informer_core::Resource;
use informer_runtime::factory::FactoryCore;
use informer_runtime::testing::{self, AnyFactory};
use informer_sim::Server;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

const BETWEEN_CHECKS: Duration = Duration::from_millis(1);

/// How often retries and requeues must run without changing anything before they count as periodic.
const QUIET_ROUNDS: usize = 3;

/// The result of [`Cluster::wait_idle`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Idle {
    /// Keys whose last reconcile failed or that are held back, each with the reason. At most 100 for each controller.
    pub problems: Vec<String>,
    pub(crate) watched: Vec<Resource>,
}

impl Cluster {
    /// Starts the factory's informers, and blocks until its controllers are idle.
    ///
    /// Idle means that every cache has caught up with the server (or with a held watch), every handler has returned, and
    /// no reconcile is queued or running. Keys that wait for a retry or requeue are run at once, until three rounds in a
    /// row change nothing but timestamps. Work on the program's own threads and queues is not seen, nor are unsent Events.
    ///
    /// On an async runtime, use [`idle`](Self::idle) unless other threads run the tasks.
    ///
    /// # Errors
    ///
    /// [`Error::NeverSettles`] after [`max_writes`](Self::max_writes), [`Error::Timeout`] with what was still busy after
    /// the [`timeout`](Self::timeout), and [`Error::Setup`] if the factory has stopped or watches an unknown resource.
    pub fn wait_idle(&self, factory: &impl AnyFactory) -> Result<Idle, Error> {
        factory.start_informers();
        self.settle(factory.core(), |_| false)
    }

    /// [`wait_idle`](Self::wait_idle) for async tests, on any executor.
    ///
    /// # Errors
    ///
    /// As `wait_idle`.
    pub async fn idle(&self, factory: &impl AnyFactory) -> Result<Idle, Error> {
        factory.start_informers();
        let shared = Arc::new((OnceLock::new(), Mutex::new(Waker::noop().clone())));
        let (cluster, factory, waiter) = (self.clone(), factory.clone(), Arc::downgrade(&shared));
        std::thread::spawn(move || {
            let result = cluster.settle(factory.core(), |_| waiter.strong_count() == 0);
            drop((cluster, factory));
            if let Some(shared) = waiter.upgrade() {
                _ = shared.0.set(result);
                let waker = shared.1.lock().expect("cloning a waker does not panic").clone();
                waker.wake();
            }
        });
        std::future::poll_fn(|cx| {
            shared.1.lock().expect("cloning a waker does not panic").clone_from(cx.waker());
            shared.0.get().cloned().map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    /// Waits until the controllers are idle, or until `give_up` returns true.
    pub(crate) fn settle(&self, factory: &FactoryCore, give_up: impl Fn(&Server) -> bool) -> Result<Idle, Error> {
        let wait = Wait { cluster: self, factory, since: Instant::now(), from: self.server(|server| server.version()) };
        let (mut last, mut quiet) = (None, 0);
        while !self.server(|server| give_up(server)) {
            wait.check_writes()?;
            let Some((reconciles, watched)) = wait.check()? else { continue };
            let controllers = factory.controllers();
            if controllers.iter().any(|controller| controller.has_postponed_keys()) {
                let now = Some(self.server(|server| (state::capture(server).0, server.pending_faults())));
                quiet = if now == last { quiet + 1 } else { 0 };
                last = now;
                if quiet < QUIET_ROUNDS {
                    let current = self.server(|server| watched.iter().all(|it| server.held_at(it).is_none()));
                    for (controller, &count) in controllers.iter().zip(&reconciles) {
                        controller.run_postponed_keys(current.then_some(count));
                    }
                    wait.pause("retries or requeues keep changing objects")?;
                    continue;
                }
            }
            // A timer may have fired since the check, and its reconcile may have been the last postponed one.
            if !controllers.iter().map(|it| it.reconciles_if_idle()).eq(reconciles.into_iter().map(Some)) {
                wait.pause("requeues keep coming")?;
                continue;
            }
            let problems = controllers.iter().flat_map(|controller| controller.problems(100));
            return Ok(Idle { problems: problems.map(|it| format!("{}: {}", it.key, it.message)).collect(), watched });
        }
        Ok(Idle::default())
    }
}

struct Wait<'a> {
    cluster: &'a Cluster,
    factory: &'a FactoryCore,
    since: Instant,
    /// The server's version when the wait began.
    from: u64,
}

/// Each controller's number of reconciles, and the watched resources.
type AtRest = (Vec<u64>, Vec<Resource>);

impl Wait<'_> {
    /// Checks once. If anything is busy, pauses and returns `None`.
    fn check(&self) -> Result<Option<AtRest>, Error> {
        let busy = |why: &str| self.pause(why).map(|()| None);
        let reconciles = || {
            let controllers = self.factory.controllers().into_iter();
            controllers
                .map(|it| it.reconciles_if_idle().ok_or_else(|| it.name().to_owned()))
                .collect::<Result<Vec<_>, _>>()
        };
        let version = self.cluster.server(|server| server.version());
        let before = reconciles();
        if let (Err(name), true) = (&before, self.factory.lagging().is_empty()) {
            return busy(&format!("controller {name} has queued or running reconciles"));
        }
        let mut watched = Vec::new();
        for probe in testing::probe_informers(self.factory) {
            let progress = loop {
                match probe.result() {
                    Some(progress) => break progress,
                    None => {
                        self.pause(&format!("informer {} does not run; is its runtime blocked?", probe.subject()))?
                    }
                }
            };
            if let Some(resource) = progress.resource {
                let wanted = self.cluster.server(|server| {
                    let id = |it: &Resource| (it.api_version(), it.plural.clone());
                    let served = server.resources().any(|it| it.plural == resource.plural && id(it) == id(&resource));
                    served.then(|| server.held_at(&resource).unwrap_or(version))
                });
                let wanted = wanted.ok_or_else(|| Error::Setup(format!("{resource} is watched but not served")))?;
                if progress.version.parse().unwrap_or(0) < wanted {
                    // Without a bookmark, an informer cannot know that the newest writes do not concern it.
                    self.cluster.server(Server::send_bookmarks);
                    return busy(&format!("informer {} has not caught up with the server", probe.subject()));
                }
                watched.push(resource);
            }
            if !progress.delivered {
                return busy(&format!("informer {} has not synced, or has a busy handler", probe.subject()));
            }
        }
        let unchanged = reconciles() == before && self.cluster.server(|server| server.version()) == version;
        match before {
            Ok(counts) if unchanged && !self.factory.is_stopping() => Ok(Some((counts, watched))),
            Ok(_) | Err(_) => busy("reconciles or writes keep coming"),
        }
    }

    fn pause(&self, why: &str) -> Result<(), Error> {
        if self.factory.is_stopping() {
            return Err(Error::Setup("the factory has stopped".into()));
        }
        if self.since.elapsed() >= self.cluster.timeout {
            return Err(Error::Timeout(why.into()));
        }
        std::thread::sleep(BETWEEN_CHECKS);
        Ok(())
    }

    fn check_writes(&self) -> Result<(), Error> {
        self.cluster.server(|server| {
            if server.version() - self.from <= self.cluster.max_writes as u64 {
                return Ok(());
            }
            let mut counts = BTreeMap::<String, usize>::new();
            for resource in state::resources(server) {
                for object in server.changes_after(resource, self.from).into_iter().filter_map(|it| it.1.or(it.2)) {
                    *counts.entry(format!("{resource} {}", object.key())).or_default() += 1;
                }
            }
            let (object, writes) = counts.into_iter().max_by_key(|(_, writes)| *writes).unwrap_or_default();
            Err(Error::NeverSettles { object, writes })
        })
    }
}
