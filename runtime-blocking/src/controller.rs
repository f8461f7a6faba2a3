//! [`Controller`]: reconciles enqueued keys on worker threads.

use crate::informer::run_handler;
use crate::shared::Inner;
use informer_core::controller::{Outcome, ReconcileError};
use informer_core::{Key, Object};
use informer_runtime::Error;
use informer_runtime::base::guard::{self, CatchDropPanic};
use informer_runtime::base::sync::{Arc, WaitGroup, Weak};
use informer_runtime::informers::handler::HandlerLoop;
use informer_runtime::informers::informer::InformerHandle;
use informer_runtime::operators::controller::{Context, ControllerBuilder, ControllerCore, Work};
use std::fmt;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

/// How often a thread that waits on a channel checks for a stop. A standard channel cannot be woken in another way.
const STOP_POLL: Duration = Duration::from_millis(100);

/// Builds a controller: which objects it reconciles, and which changes trigger a reconcile.
///
/// Reconciles begin when all of the controller's informers have synced. A key is never reconciled twice at once; if it is
/// enqueued while running, it runs again afterwards. An error or panic is reported to the factory's observer and retried
/// with backoff.
///
/// An [`Operator`](crate::Operator) creates it for you. Declare the kinds that the reconciler uses, and end with
/// [`reconcile`](Self::reconcile):
///
/// ```
/// use informer_blocking::prelude::*;
/// # type Site = DynamicObject;
/// # type Deployment = DynamicObject;
/// # type Secret = DynamicObject;
/// # type Pod = DynamicObject;
///
/// fn declare(sites: Controller<Site>) -> Reconciler<Site> {
///     sites
///         .manages_kind::<Deployment>() // for `cx.apply_child`
///         .fetches::<Secret>() // for `cx.fetch`
///         .needs::<Pod>(&["list"]) // for your own calls through `cx.client()`
///         .supports_plan()
///         .rollout(Rollout::new(env!("CARGO_PKG_VERSION")))
///         .reconcile(reconcile)
/// }
///
/// fn reconcile(site: Obj<Site>, cx: Context<Site>) -> Result<End, ReconcileError> {
///     // Apply the children here.
///     Ok(End::complete())
/// }
///
/// // In a program without an `Operator`:
/// fn add_controller(factory: &Factory) {
///     declare(Controller::new(factory.informer::<Site>()).field_manager("site-operator")).owns_status().start();
/// }
/// ```
///
/// [`ContextExt`](crate::ContextExt) has the calls of a reconciler. To test one, use [the test kit](crate::manual::testing).
#[must_use = "a controller does nothing until `start` or `run`"]
pub struct Controller<T> {
    builder: ControllerBuilder<T>,
    handle: InformerHandle<T>,
    factory: Arc<Inner>,
}

// Rustdoc lists the methods in this order.
informer_runtime::__reconciler!();
informer_runtime::controller_methods!();

/// # Timeouts
impl<T: Object> Controller<T> {
    /// Sets how long a reconcile may take before it is reported. Zero means no limit. The default is 5 minutes, and zero with
    /// [`start`](Self::start).
    ///
    /// A thread cannot be cancelled. A reconcile past its deadline is reported once as
    /// [`Observed::Overdue`](crate::monitoring::Observed::Overdue) and listed by [`stuck`](RunningController::stuck) until it returns. Its
    /// key does not run again in the meantime, and the other workers continue. Use [`Context::deadline`] to set timeouts
    /// inside the reconciler.
    pub fn reconcile_deadline(mut self, deadline: Duration) -> Self {
        self.builder = self.builder.reconcile_deadline(deadline);
        self
    }
}

/// # Reconciling by key
///
/// These start a reconciler that receives a key, also when its object is gone, and makes all writes through
/// [`cx.client()`](crate::ContextExt::client). For children, a status or a rollout, use [`reconcile`](Self::reconcile). See
/// [Controllers](crate::manual::controllers).
impl<T: Object> Controller<T> {
    /// Starts a reconciler that receives a key.
    ///
    /// The workers wait for the controller's informers to sync, so start the factory too.
    ///
    /// ```no_run
    /// use informer_blocking::prelude::*;
    ///
    /// # fn example(widgets: Informer<DynamicObject>, pods: Informer<DynamicObject>) {
    /// Controller::new(widgets).when(generation_changed()).owns(&pods).start(|key, cx| {
    ///     let Some(widget) = cx.get(&key) else { return Ok(Outcome::done()) }; // deleted
    ///     println!("{key} is at version {}, attempt {}", widget.version(), cx.attempt());
    ///     Ok(Outcome::done())
    /// });
    /// # }
    /// ```
    ///
    /// To test such a reconciler alone, call it with a context from [`Context::new`]. To test its triggers without a server, use
    /// [`Factory::fed`](crate::Factory::fed).
    ///
    /// # Panics
    ///
    /// If the controller has a declaration that needs [`reconcile`](Self::reconcile): `manages`, `manages_kind`,
    /// `ready_when`, `rollout` or `only`. Also if a thread cannot be spawned.
    pub fn start<F>(self, reconcile: F) -> RunningController
    where
        F: Fn(Key, Context<T>) -> Result<Outcome, ReconcileError> + Send + Sync + 'static,
    {
        let Controller { builder, handle, factory } = self;
        let (core, sources) = builder.build(&factory.core);
        for source in sources {
            run_handler(&factory, "source", source);
        }
        let wait_group = Arc::new(WaitGroup::default());
        core.set_adapter(&factory, &wait_group);
        let pool = Arc::new(Pool {
            core: Arc::clone(&core),
            wait_group: Arc::clone(&wait_group),
            factory: Arc::downgrade(&factory),
            primary: handle,
            reconcile: CatchDropPanic::new(reconcile),
        });
        for number in 1..=core.permanent_workers() {
            let pool = Arc::clone(&pool);
            factory.spawn(&format!("informer-worker-{number}"), Some(wait_group.enter()), move || pool.work());
        }
        let watched = Arc::clone(&core);
        factory.spawn("informer-watchdog", Some(wait_group.enter()), move || watch(&watched));
        RunningController { workers: Workers { core, wait_group, factory } }
    }

    /// Like [`start`](Self::start), for a reconciler with its own error type, such as an enum or `anyhow::Error`.
    ///
    /// `policy` receives each error with the key and the attempt number, and chooses [`ReconcileError::retry`],
    /// [`retry_after`](ReconcileError::retry_after) or [`give_up`](ReconcileError::give_up).
    #[doc(alias = "error_policy")]
    pub fn start_with_policy<F, E, P>(self, reconcile: F, policy: P) -> RunningController
    where
        F: Fn(Key, Context<T>) -> Result<Outcome, E> + Send + Sync + 'static,
        P: Fn(E, &Key, u32) -> ReconcileError + Send + Sync + 'static,
    {
        self.start(move |key, cx| {
            let attempt = cx.attempt();
            reconcile(key.clone(), cx).map_err(|error| policy(error, &key, attempt))
        })
    }

    /// Starts the workers and blocks until the factory stops. Start the factory first.
    ///
    /// # Panics
    ///
    /// Where [`start`](Self::start) does.
    pub fn run<F>(self, reconcile: F)
    where
        F: Fn(Key, Context<T>) -> Result<Outcome, ReconcileError> + Send + Sync + 'static,
    {
        let running = self.start(reconcile).workers;
        loop {
            let seen = running.wait_group.signal().generation();
            if running.wait_group.count() == 0 {
                return;
            }
            running.wait_group.signal().wait_past(seen, None);
        }
    }
}

impl<T> fmt::Debug for Controller<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a controller that is not started")
    }
}

/// What the workers of a controller share.
struct Pool<T, F> {
    core: Arc<ControllerCore>,
    wait_group: Arc<WaitGroup>,
    factory: Weak<Inner>,
    primary: InformerHandle<T>,
    reconcile: CatchDropPanic<F>,
}

impl<T: Object, F> Pool<T, F>
where
    F: Fn(Key, Context<T>) -> Result<Outcome, ReconcileError> + Send + Sync + 'static,
{
    fn work(self: Arc<Self>) {
        let core = &self.core;
        loop {
            match core.next() {
                Work::Stop => return,
                Work::Wait(..) if core.retires_worker() => return,
                Work::Wait(seen, until) => core.signal().wait_for_work(seen, until),
                Work::Run(run) => {
                    if core.needs_worker() {
                        self.add_worker();
                    }
                    core.reconcile(&self.primary, run, &*self.reconcile);
                }
            }
        }
    }

    /// Spawns one more worker thread. If no thread can be spawned, the existing workers take the keys.
    fn add_worker(self: &Arc<Self>) {
        let Some(factory) = self.factory.upgrade() else { return };
        let pool = Arc::clone(self);
        if factory.try_spawn("informer-worker", Some(self.wait_group.enter()), move || pool.work()).is_err() {
            self.core.worker_not_started();
        }
    }
}

/// Reports slow and overdue reconciles, even when all workers are busy.
fn watch(core: &ControllerCore) {
    while let Some((seen, until)) = core.watch() {
        core.watch_signal().wait_past(seen, Some(until));
    }
}

/// A handle to a started controller. Dropping it does not stop the controller; dropping the last
/// [`Factory`](crate::Factory) does.
///
/// ```
/// use informer_blocking::{Key, RunningController};
///
/// /// `running` is the result of `start`.
/// fn on_outside_event(running: &RunningController) {
///     running.enqueue(Key::new("web", "shop"));
/// }
/// ```
#[derive(Clone)]
pub struct RunningController {
    workers: Workers,
}

/// The handles of a running controller: its core, the wait group of its threads, and its factory.
#[derive(Clone)]
struct Workers {
    core: Arc<ControllerCore>,
    wait_group: Arc<WaitGroup>,
    factory: Arc<Inner>,
}

impl Workers {
    fn spawn_source(&self, source: Box<dyn HandlerLoop>) {
        run_handler(&self.factory, "source", source);
    }
}

impl RunningController {
    /// Enqueues every key that arrives on `keys`, until the channel disconnects or the controller stops.
    #[doc(alias = "reconcile_on", alias = "WatchesRawSource")]
    pub fn enqueue_from(&self, keys: Receiver<Key>) {
        let core = Arc::clone(&self.workers.core);
        self.workers.factory.spawn("informer-source", Some(self.workers.wait_group.enter()), move || {
            while !core.is_stopping() {
                match keys.recv_timeout(STOP_POLL) {
                    Ok(key) => core.enqueue(key),
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => return,
                }
            }
        });
    }

    /// Stops the controller without waiting. Running reconciles complete, and no new ones start.
    pub fn stop(&self) {
        self.workers.core.stop();
    }

    /// Waits until the workers have ended, after the controller or its factory is stopped.
    ///
    /// # Errors
    ///
    /// [`Error::StillRunning`] after `within`, or [`Error::WouldDeadlock`] inside a handler or reconciler.
    pub fn wait(&self, within: Duration) -> Result<(), Error> {
        guard::refuse_inside("wait()")?;
        self.workers.wait_group.wait_none(within)
    }
}

impl fmt::Debug for RunningController {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "controller with {} threads, {:?}", self.workers.wait_group.count(), self.counts())
    }
}

#[cfg(test)]
mod tests {
    use crate::objects::Version;
    use crate::sources::{FedSpec, Feeder};
    use crate::{ContextExt, Controller, DynamicObject, Factory, Informer, Obj, Object, Outcome, Resource};
    use crate::{Readiness, Rollout};
    use serde_json::json;
    use std::time::Duration;

    const SITES: Resource = Resource::namespaced("example.com", "v1", "sites", "Site");
    const SECRETS: Resource = Resource::namespaced("", "v1", "secrets", "Secret");

    fn fed(factory: &Factory, resource: Resource) -> (Informer<DynamicObject>, Feeder<DynamicObject>) {
        factory.fed(FedSpec::of(resource)).unwrap()
    }

    fn start_by_key(declare: fn(Controller<DynamicObject>, &Informer<DynamicObject>) -> Controller<DynamicObject>) {
        let factory = Factory::offline();
        let sites = Controller::new(fed(&factory, SITES).0).field_manager("sites");
        declare(sites, &fed(&factory, SECRETS).0).start(|_, _| Ok(Outcome::done()));
    }

    #[test]
    #[should_panic(expected = "Controller::manages or manages_kind needs Controller::reconcile; move the reconciler")]
    fn start_by_key_refuses_children() {
        start_by_key(|sites, secrets| sites.manages(secrets));
    }

    #[test]
    #[should_panic(expected = "Controller::ready_when needs Controller::reconcile")]
    fn start_by_key_refuses_a_readiness_rule() {
        start_by_key(|sites, _| sites.ready_when(SECRETS, |_| Readiness::ready()));
    }

    #[test]
    #[should_panic(expected = "Controller::rollout needs Controller::reconcile")]
    fn start_by_key_refuses_a_rollout() {
        start_by_key(|sites, _| sites.rollout(Rollout::new("v1")));
    }

    #[test]
    fn controller_by_key_with_owns_runs_but_has_no_children_or_status() {
        let factory = Factory::offline();
        let (sites, site_feeder) = fed(&factory, SITES);
        let (secrets, secret_feeder) = fed(&factory, SECRETS);
        let (sender, results) = std::sync::mpsc::channel();
        Controller::new(sites).field_manager("sites").owns(&secrets).start(move |key, cx| {
            let site = cx.get(&key).unwrap();
            let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "password"}});
            sender.send([
                cx.apply_child(&site, secret).map(drop),
                cx.delete_children(&site),
                cx.may_roll_out(&site).map(drop),
                cx.save_status(&site).map(drop),
            ])?;
            Ok(Outcome::done())
        });
        factory.start();

        let site = json!({"metadata": {"namespace": "web", "name": "shop", "uid": "u", "resourceVersion": "1"}});
        let site = DynamicObject::decode(site.to_string().as_bytes(), &SITES).unwrap();
        site_feeder.list([Obj::of(site).unwrap()], Version::new("1")).unwrap();
        secret_feeder.list([], Version::new("1")).unwrap();
        for result in results.recv_timeout(Duration::from_secs(60)).unwrap() {
            let error = result.unwrap_err().to_string();
            assert!(error.contains("was not started with Controller::reconcile"), "{error}");
        }
    }
}
