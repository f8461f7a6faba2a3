//! [`Factory`]: creates, starts and stops the informers of one client.
//!
//! ```text
//! Factory (clones) ──► Owner: dropping the last one requests a stop
//!        └──► Inner ◄── Informer, Controller, every thread
//! ```

use crate::client::Client;
use crate::driver::DriverThread;
use crate::shared::{DRIVER_THREAD, Inner, Message, spawn_failed};
use informer_runtime::__private::{
    CatchUpWait, Wait, block_on_wait, mark_started, set_run_driver, wait_stopped, with_factory_client,
};
use informer_runtime::Error;
use informer_runtime::base::guard;
use informer_runtime::base::sync::Arc;
use informer_runtime::base::sync::mailbox::Inbox;
use informer_runtime::informers::factory::{FactoryCore, FactoryOptions};
use std::fmt;
use std::time::Duration;

/// Creates, starts and stops informers that share a client. There is one informer per type and scope, however often it is
/// requested.
///
/// A factory is cheap to clone. Dropping the last clone [stops everything](Factory::request_stop): informers, listers and
/// controllers do not keep it running. Unless it was stopped first, a read of a cache more than 10 s later panics.
///
/// # Testing a controller without a server
///
/// ```
/// use informer_blocking::sources::{Change, FedSpec};
/// use informer_blocking::{Controller, DynamicObject, Factory, Obj, Object, Outcome};
/// use informer_blocking::objects::Version;
/// use informer_blocking::triggers::generation_changed;
/// use informer_blocking::Resource;
/// use std::time::Duration;
///
/// let factory = Factory::offline();
/// let resource = Resource::namespaced("apps", "v1", "deployments", "Deployment");
/// let deployment = |version: u32, replicas: u32| {
///     let json = format!(
///         r#"{{"metadata": {{"namespace": "web", "name": "shop", "uid": "u", "resourceVersion": "{version}",
///             "generation": {version}}}, "spec": {{"replicas": {replicas}}}}}"#
///     );
///     Obj::of(DynamicObject::decode(json.as_bytes(), &resource).unwrap()).unwrap()
/// };
///
/// // In production, this is `factory.informer_of(resource)`.
/// let (deployments, feeder) = factory.fed(FedSpec::<DynamicObject>::of(resource.clone()))?;
/// let (scaled, reconciled) = std::sync::mpsc::channel();
/// let running = Controller::new(deployments).when(generation_changed()).start(move |key, cx| {
///     let replicas = cx.get(&key).map(|deployment| deployment.json().contains("\"replicas\": 3"));
///     scaled.send((key.to_string(), replicas))?;
///     Ok(Outcome::done())
/// });
/// factory.start();
///
/// feeder.list([deployment(1, 2)], Version::new("1"))?;
/// assert_eq!(reconciled.recv()?, ("web/shop".to_string(), Some(false)));
/// feeder.apply(Change::Applied(deployment(2, 3)))?;
/// assert_eq!(reconciled.recv()?, ("web/shop".to_string(), Some(true)));
/// feeder.apply(Change::Deleted(deployment(3, 3)))?;
/// assert_eq!(reconciled.recv()?, ("web/shop".to_string(), None));
/// factory.stop(Duration::from_secs(5))?;
/// # drop(running);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[doc(alias = "SharedInformerFactory")]
#[derive(Clone)]
pub struct Factory {
    pub(crate) inner: Arc<Inner>,
    _owner: Arc<Owner>,
}

/// Shared by the clones of a factory. Dropping it requests a stop.
struct Owner(Arc<Inner>);

impl Drop for Owner {
    fn drop(&mut self) {
        self.0.core.report_drop();
        self.0.request_stop();
    }
}

/// Stops the factory when the driver thread ends, even by a panic, so that nothing waits for it forever.
struct StopOnDrop(Arc<Inner>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.request_stop();
        // Informers that are dropped unstarted close their handlers.
        self.0.inbox.end();
    }
}

impl Inner {
    fn start(self: &Arc<Self>) {
        if !self.core.has_unstarted() {
            mark_started(&self.core);
            return;
        }
        self.begin_driver();
        self.core.take_unstarted().into_iter().for_each(|drive| self.send_to_driver(Message::Start(drive)));
    }

    /// Spawns the driver thread, unless it runs.
    pub(crate) fn begin_driver(self: &Arc<Self>) {
        let name = DRIVER_THREAD;
        let thread = self.inbox.begin(|| {
            let inner = Arc::clone(self);
            self.try_spawn(name, None, move || {
                let _stop = StopOnDrop(Arc::clone(&inner));
                DriverThread::new(inner).run();
            })
        });
        thread.unwrap_or_else(|error| spawn_failed(name, &error));
        let inner = Arc::downgrade(self);
        set_run_driver(&self.core, move |drive| {
            if let Some(inner) = inner.upgrade() {
                inner.send_to_driver(Message::Start(drive));
            }
        });
    }

    fn synced(&self, timeout: Duration) -> Result<(), Error> {
        self.core.wait_synced(timeout)
    }

    fn catch_up(&self, timeout: Duration) -> Result<(), Error> {
        self.wait(&mut CatchUpWait::new(&self.core), timeout)
    }

    pub(crate) fn wait(&self, wait: &mut dyn Wait, timeout: Duration) -> Result<(), Error> {
        block_on_wait(&self.core, wait, timeout)
    }

    fn stop(&self, timeout: Duration) -> Result<(), Error> {
        guard::refuse_inside("stop()")?;
        self.request_stop();
        wait_stopped(&self.core, self.core.wait_group(), timeout)
    }
}

informer_runtime::factory_methods!(ListerWatcher, from_blocking);

impl Factory {
    /// Creates a factory with options, such as an observer.
    #[doc(alias = "NewSharedInformerFactoryWithOptions")]
    pub fn with_options(client: Client, options: FactoryOptions) -> Self {
        let inner = Arc::new(Inner {
            core: FactoryCore::new(client.config().clone(), with_factory_client(options, client.clone())),
            client,
            inbox: Inbox::default(),
        });
        Factory { _owner: Arc::new(Owner(Arc::clone(&inner))), inner }
    }

    /// Returns the client that the factory was created with.
    pub fn client(&self) -> &Client {
        &self.inner.client
    }

    /// Starts the informers requested since the last call, without waiting. It does nothing after a stop.
    ///
    /// See the example on [`Factory`].
    ///
    /// # Panics
    ///
    /// If the driver thread cannot be spawned. Nothing is started in that case, and the next call tries again.
    pub fn start(&self) {
        self.inner.start();
    }

    /// Returns how many of this factory's threads are running.
    pub fn threads(&self) -> usize {
        self.inner.core.wait_group().count()
    }
}

impl fmt::Debug for Factory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "factory of {:?}, {} threads", self.inner.client, self.threads())
    }
}
