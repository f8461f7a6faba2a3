//! Waiting until a factory's controllers have nothing left to do.
//!
//! One check follows a change along its path: it checks that each informer's cache is current and that its handlers have
//! returned, and then confirms that no reconcile ran and nothing was written meanwhile.
//! Elapsed time only paces the checks.

mod observer;

use crate::cluster::{Backend, Cluster};
use crate::error::Error;
use crate::operator::check_declared;
use crate::panics::{self, Panic};
use crate::real::Activity;
use crate::unblock::unblock;
use informer_core::Resource;
use informer_core::time::Time;
use informer_runtime::__private::{FailingKey, failing_keys, is_sharded};
use informer_runtime::informers::factory::FactoryCore;
use informer_runtime::informers::factory::any_factory::AnyFactory;
use informer_runtime::operators::controller::ControllerCore;
use informer_runtime::operators::testing::{self, Probe, Progress};
use informer_sim::Server;
use observer::Observer;
use std::sync::Arc;
use std::time::{Duration, Instant};

const BETWEEN_CHECKS: Duration = Duration::from_millis(1);

const WHILE_CLUSTER_IS_BUSY: Duration = Duration::from_millis(20);

/// How often retries and requeues must run without changing anything before they count as periodic.
const QUIET_ROUNDS: usize = 3;

/// A requeue that is shorter than this polls for something. A longer one is a safety net, which is too slow to rely on.
/// It lies well between the usual delays of 2 and 5 minutes, so the time that a run takes does not matter.
pub(crate) const POLLING_LIMIT: Duration = Duration::from_secs(200);

/// Which of the keys that wait for a retry or requeue a wait runs at once.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Timers {
    All,
    /// Those with a delay below [`POLLING_LIMIT`].
    Polling,
}

/// The result of [`Cluster::wait_idle`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Idle {
    /// Keys whose last reconcile failed or that are held back, each with the reason. At most 100 for each controller.
    /// The panics of reconcilers, predicates, mappers and handlers since the last wait follow, even if a retry succeeded,
    /// and on a real server the requests that RBAC has denied since then.
    pub problems: Vec<String>,
    pub(crate) watched: Vec<Resource>,
    /// The failing keys and the panics of `problems`. Only [`Cluster::wait`] sets them.
    pub(crate) failing: Vec<FailingKey>,
    pub(crate) panics: Vec<Panic>,
}

impl Cluster {
    /// Starts the factory's informers, and blocks until its controllers are idle.
    ///
    /// Idle means that every cache has caught up with the server (or with a held watch), every handler has returned, and
    /// no reconcile is queued or running. Keys that wait for a retry or requeue are run at once, until three rounds in a
    /// row change nothing but timestamps. A work queue counts only after [`with_queue`](Self::with_queue). Work on the
    /// program's own threads is not seen, nor are unsent Events.
    ///
    /// With [kube-controller-manager](Self::real), it also waits until the garbage that is due has been collected and the
    /// workload controllers have reacted to every change, including those of [`run_pods`](Self::run_pods). It does not wait
    /// for their timers, such as `minReadySeconds` or the backoff of a Job.
    ///
    /// With the factory of a `Manager`, it starts nothing. It waits until `run` has been called, the manager leads, and each
    /// shard runs here or belongs to another replica.
    ///
    /// On an async runtime, use [`idle`](Self::idle) unless other threads run the tasks.
    ///
    /// A changed child does not get its 10 s to settle: they end once all else is idle, and a controller that is started within
    /// them finds the child settling again. After the CRD of an optional kind comes or goes, the wait lasts until the informer has
    /// noticed.
    ///
    /// # Errors
    ///
    /// [`Error::NeverSettles`] after [`max_writes`](Self::max_writes), [`Error::Timeout`] with what was still busy after
    /// the [`timeout`](Self::timeout), and [`Error::Setup`] if the factory is empty, has stopped or watches an unknown
    /// resource, or if a manager with `check_needs` has sent a request that it has not declared. On a real server, also if RBAC denies an informer or a Lease, a webhook has panicked, or a deletion needs
    /// garbage collection and there is no controller manager.
    pub fn wait_idle(&self, factory: &impl AnyFactory) -> Result<Idle, Error> {
        start(factory)?;
        self.wait(factory.core(), || false)
    }

    /// [`wait_idle`](Self::wait_idle) for async tests, on any executor.
    ///
    /// See the example on [`Cluster`].
    ///
    /// # Errors
    ///
    /// As `wait_idle`.
    pub async fn idle(&self, factory: &impl AnyFactory) -> Result<Idle, Error> {
        start(factory)?;
        let cluster = self.clone();
        let factory = factory.clone();
        unblock(move |is_dropped| cluster.wait(factory.core(), is_dropped)).await
    }

    /// Waits until the controllers on the simulator are idle, or until `give_up` returns true. It does not wait for a
    /// manager to lead.
    pub(crate) fn settle(
        &self,
        factory: &FactoryCore,
        timers: Timers,
        give_up: impl Fn(&mut Server) -> bool,
    ) -> Result<Idle, Error> {
        let idle = Wait::new(self, factory, None).run(timers, || self.server(&give_up))?;
        check_declared(factory)?;
        Ok(idle)
    }

    pub(crate) fn wait(&self, factory: &FactoryCore, give_up: impl Fn() -> bool) -> Result<Idle, Error> {
        let mut idle = Wait::new(self, factory, Some(factory.clock().now())).run(Timers::All, give_up)?;
        self.script().end_step();
        check_declared(factory)?;
        idle.failing = testing::with_shards(factory, failing_keys);
        idle.panics = panics::take(factory);
        for panic in &idle.panics {
            let site = &panic.site;
            let is_listed = site.handler.is_none()
                && idle
                    .failing
                    .iter()
                    .any(|it| it.panicked && it.resource == site.resource && site.key.as_ref() == Some(&it.key));
            let subject = site.key.as_ref().map_or(&*site.resource, |key| key.as_str());
            idle.problems.extend((!is_listed).then(|| format!("{subject}: {panic}")));
        }
        if let Backend::Real(real) = &self.backend {
            real.check_webhooks()?;
            real.check_garbage()?;
            if testing::is_managed(factory) {
                real.gateway.check_lease_renewal(factory.config())?;
            }
            idle.problems.extend(real.gateway.take_denials());
        }
        Ok(idle)
    }
}

/// Starts the informers, unless that is a manager's job.
fn start(factory: &impl AnyFactory) -> Result<(), Error> {
    if testing::is_empty(factory.core()) {
        let fix = "start the controller first; with a Manager, pass a clone of manager.factory()";
        return Err(Error::setup("the factory has no controller or informer to wait for", fix));
    }
    if !testing::is_managed(factory.core()) {
        factory.start_informers();
    }
    Ok(())
}

struct Wait<'a> {
    cluster: &'a Cluster,
    factory: &'a FactoryCore,
    observer: Observer<'a>,
    since: Instant,
    /// When the wait began on the factory's clock, if it includes the start of a manager.
    manager_since: Option<Time>,
}

/// Warnings matter most when the wait fails.
impl Drop for Wait<'_> {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.cluster.print_warnings();
        }
    }
}

/// What a check has found when nothing was busy.
struct AtRest {
    /// With their numbers of reconciles.
    controllers: Vec<(Arc<ControllerCore>, u64)>,
    /// The result of [`Wait::queue_adds`].
    queue_adds: Option<Vec<u64>>,
    watched: Vec<Resource>,
}

impl<'a> Wait<'a> {
    fn new(cluster: &'a Cluster, factory: &'a FactoryCore, manager_since: Option<Time>) -> Self {
        Wait { cluster, factory, observer: Observer::new(cluster), since: Instant::now(), manager_since }
    }

    fn run(&self, timers: Timers, give_up: impl Fn() -> bool) -> Result<Idle, Error> {
        let horizon = (timers == Timers::Polling).then_some(POLLING_LIMIT);
        let (mut last, mut quiet) = (None, 0);
        while !give_up() {
            self.observer.check_writes(self.cluster.max_writes)?;
            let Some(AtRest { controllers, queue_adds, watched }) = self.check()? else { continue };
            let queues = &self.cluster.queues;
            // A debounced key has not run yet, so it does not count as periodic.
            if queues.iter().any(|queue| queue.end_bursts()) {
                self.pause("debounced keys keep coming")?;
                continue;
            }
            let has_delayed_keys = queues.iter().any(|queue| queue.has_delayed_keys());
            if has_delayed_keys || controllers.iter().any(|(controller, _)| controller.has_postponed_keys()) {
                let now = Some((self.observer.state()?, self.cluster.pending_faults()));
                quiet = if now == last { quiet + 1 } else { 0 };
                last = now;
                if quiet < QUIET_ROUNDS {
                    let current = !self.observer.holds_any(&watched);
                    for (controller, count) in &controllers {
                        controller.run_keys_due_within(horizon, current.then_some(*count));
                    }
                    for queue in queues {
                        queue.skip_delays();
                    }
                    self.pause("retries or requeues keep changing objects")?;
                    continue;
                }
            }
            // A timer may have fired since the check, and its reconcile may have been the last postponed one.
            let has_run = controllers.iter().any(|(controller, count)| controller.reconciles_if_idle() != Some(*count));
            if has_run || self.queue_adds() != queue_adds {
                self.pause("requeues keep coming")?;
                continue;
            }
            let problems = controllers.iter().flat_map(|(controller, _)| controller.problems(100));
            let mut problems: Vec<_> = problems.map(|it| format!("{}: {}", it.key, it.message)).collect();
            problems.extend(queues.iter().flat_map(|queue| queue.take_problems(100)));
            return Ok(Idle { problems, watched, ..Idle::default() });
        }
        Ok(Idle::default())
    }

    /// Checks once. If anything is busy, pauses and returns `None`.
    fn check(&self) -> Result<Option<AtRest>, Error> {
        let busy = |why: &str| self.pause(why).map(|()| None);
        let version = self.observer.version();
        let pending = self.manager_pending()?;
        let controllers = testing::with_shards(self.factory, FactoryCore::controllers);
        let reconciles = || controllers.iter().map(|it| it.reconciles_if_idle().ok_or(it.name())).collect();
        let before: Result<Vec<u64>, &str> = reconciles();
        let queue_adds = self.queue_adds();
        let cause = pending
            .clone()
            .or_else(|| before.as_ref().err().map(|name| format!("controller {name} has queued or running reconciles")))
            .or_else(|| {
                queue_adds.is_none().then(|| "a work queue has ready or running keys; do its workers run?".into())
            });
        // An informer that has not synced is the better explanation, and it may have failed for good.
        if let Some(cause) = &cause
            && testing::with_shards(self.factory, FactoryCore::lagging).iter().all(|it| !it.started)
        {
            return busy(cause);
        }
        let activity = self.observer.activity()?;
        if let Some(Activity::Busy(work)) = &activity {
            // Each check of a real cluster takes many requests, which compete with the work that it waits for.
            std::thread::sleep(WHILE_CLUSTER_IS_BUSY);
            return busy(work);
        }
        let mut watched = Vec::new();
        for probe in testing::with_shards(self.factory, testing::probe_informers) {
            let mut progress = self.reply(&probe)?;
            if let Some(resource) = progress.resource.take() {
                if !self.observer.is_current(&probe, &resource, &progress, version, self.factory)? {
                    return busy(&format!("informer {} has not caught up with the server", probe.subject()));
                }
                watched.extend((progress.installed != Some(false)).then_some(resource));
            }
            if !progress.delivered {
                return busy(&format!("informer {} has not synced, or has a busy handler", probe.subject()));
            }
        }
        // On a real server, the caches were compared after those replies, and may have changed in between.
        if matches!(self.observer, Observer::Real { .. }) {
            for probe in testing::with_shards(self.factory, testing::probe_informers) {
                if !self.reply(&probe)?.delivered {
                    return busy(&format!("informer {} has a busy handler", probe.subject()));
                }
            }
        }
        let unchanged = self.observer.activity()? == activity
            && reconciles() == before
            && queue_adds.is_some()
            && self.queue_adds() == queue_adds
            && version.is_some()
            && self.observer.version() == version
            && testing::with_shards(self.factory, FactoryCore::controllers).len() == controllers.len()
            && self.manager_pending()?.is_none();
        match before.ok().filter(|_| unchanged && pending.is_none() && !self.factory.is_stopping()) {
            Some(counts) => {
                Ok(Some(AtRest { controllers: controllers.into_iter().zip(counts).collect(), queue_adds, watched }))
            }
            None => busy(pending.as_deref().unwrap_or("reconciles or writes keep coming")),
        }
    }

    /// How often each work queue has queued a key, if all are idle.
    fn queue_adds(&self) -> Option<Vec<u64>> {
        self.cluster.queues.iter().map(|queue| queue.adds_if_idle()).collect()
    }

    fn manager_pending(&self) -> Result<Option<String>, Error> {
        let pending = self.manager_since.and_then(|since| testing::manager_pending(self.factory, since));
        if let (Some(_), Observer::Real { real, .. }) = (&pending, &self.observer)
            && let Some(denial) = real.gateway.take_lease_denial(is_sharded(self.factory))
        {
            return Err(Error::setup("the manager cannot acquire a Lease", denial));
        }
        Ok(pending)
    }

    fn reply(&self, probe: &Probe) -> Result<Progress, Error> {
        loop {
            match probe.result() {
                Some(progress) => return Ok(progress),
                None => self.pause(&format!("informer {} does not run; is its runtime blocked?", probe.subject()))?,
            }
        }
    }

    fn pause(&self, why: &str) -> Result<(), Error> {
        if self.factory.is_stopping() {
            return Err(Error::Setup("the factory has stopped".into()));
        }
        if self.since.elapsed() >= self.cluster.timeout {
            let informers = testing::with_shards(self.factory, |factory| factory.health().informers);
            let failure = informers.into_iter().find_map(|informer| informer.failure);
            return Err(Error::Timeout(failure.map_or(why.into(), |failure| format!("{why}; {failure}"))));
        }
        std::thread::sleep(BETWEEN_CHECKS);
        Ok(())
    }
}
