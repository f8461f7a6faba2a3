//! [`RunningOperator`]: an `Operator` that runs on a test cluster.

use crate::cluster::{Backend, Cluster};
use crate::error::Error;
use crate::unblock::unblock;
use informer_runtime::__private::{AnyManager, AnyOperator, skip_check_requests};
use informer_runtime::informers::factory::FactoryCore;
use informer_runtime::informers::factory::any_factory::AnyFactory;
use informer_runtime::operators::manager::{ManagerError, ManagerHandle, StopReason};
use informer_runtime::operators::testing;
use serde_json::{Value, json};
use std::fmt;
use std::sync::{Arc, mpsc};
use std::time::Duration;

type Exit = mpsc::Receiver<Result<StopReason, ManagerError>>;

/// One replica of an operator, from [`Cluster::run`]. Dropping it begins its shutdown.
///
/// A request that the operator has not declared fails the next [`Cluster::wait_idle`] or [`stop`](Self::stop), and otherwise the
/// drop panics.
pub struct RunningOperator<F> {
    factory: F,
    /// Runs the manager.
    _host: F,
    handle: ManagerHandle,
    /// `AnyFactory::core`, which `Drop` cannot name.
    core_of: fn(&F) -> &FactoryCore,
    /// Taken by the stop.
    exit: Option<Exit>,
    timeout: Duration,
}

impl Cluster {
    /// Installs the CRDs of an `Operator` of any runtime, and starts one replica of it, as its `main` would. It also
    /// creates the Namespace of the operator's Leases, if that is missing.
    ///
    /// The replica handles no signals, sets up no logging and opens no port. On tokio, call this inside the runtime.
    ///
    /// See the example on [`Cluster`].
    ///
    /// # Errors
    ///
    /// If a CRD or a setting of the operator is invalid.
    pub fn run<O, M, F>(&self, operator: &O) -> Result<RunningOperator<F>, Error>
    where
        O: AnyOperator<Manager = M>,
        M: AnyManager<Factory = F>,
        F: AnyFactory,
    {
        let mut operator = operator.clone();
        operator.program().adjustments.push(Arc::new(|options| options.handle_signals(false)));
        let host: F = self.factory()?;
        let mut manager =
            operator.build(M::client_of(&host)).map_err(|error| Error::setup("creating the manager", error))?;
        let (core, factory) = manager.parts();
        install_definitions(self, operator.program().definitions_for(core))?;
        for name in core.lease_namespaces() {
            if self.get("namespaces", name)?.is_none() {
                self.apply(&json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}).to_string())?;
            }
        }
        // The simulator has no RBAC, and its CRDs were just installed.
        if matches!(self.backend, Backend::Simulated(_)) {
            skip_check_requests(core);
        }
        let handle = core.handle().clone();
        let factory = factory.clone();
        let (sender, exit) = mpsc::channel();
        host.start_informers();
        manager.run_on(&host, Box::new(move |result| _ = sender.send(result)));
        Ok(RunningOperator { factory, _host: host, handle, core_of: F::core, exit: Some(exit), timeout: self.timeout })
    }
}

impl<F> RunningOperator<F> {
    /// The factory of its manager, for [`Cluster::wait_idle`].
    pub fn factory(&self) -> &F {
        &self.factory
    }

    /// Shuts it down gracefully, and blocks until it has released its Lease.
    ///
    /// On an async runtime, use [`stop_async`](Self::stop_async) unless other threads run the tasks.
    ///
    /// # Errors
    ///
    /// If it has sent a request that it has not declared, its manager has failed, or it does not stop within the cluster's [timeout](Cluster::timeout).
    pub fn stop(mut self) -> Result<(), Error> {
        let what = "stopping the operator; stop() blocks its thread, so in an async test use stop_async().await";
        await_exit(&self.begin_stop()?, self.timeout, what)
    }

    /// [`stop`](Self::stop) for async tests, on any executor.
    ///
    /// # Errors
    ///
    /// As `stop`.
    pub async fn stop_async(mut self) -> Result<(), Error> {
        let exit = self.begin_stop()?;
        let timeout = self.timeout;
        unblock(move |_| await_exit(&exit, timeout, "stopping the operator")).await
    }

    fn begin_stop(&mut self) -> Result<Exit, Error> {
        check_declared((self.core_of)(&self.factory))?;
        self.handle.stop();
        Ok(self.exit.take().expect("a stop consumes the operator"))
    }
}

fn await_exit(exit: &Exit, timeout: Duration, what: &str) -> Result<(), Error> {
    let result = exit.recv_timeout(timeout).map_err(|_| Error::Timeout(what.into()))?;
    result.map(drop).map_err(|error| Error::setup("the operator has failed", error))
}

impl<F> Drop for RunningOperator<F> {
    fn drop(&mut self) {
        let declared = check_declared((self.core_of)(&self.factory));
        self.handle.stop();
        if let (Err(error), false) = (declared, std::thread::panicking()) {
            panic!("{error}");
        }
    }
}

impl<F> fmt::Debug for RunningOperator<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RunningOperator").field("is_leader", &self.handle.is_leader()).finish_non_exhaustive()
    }
}

/// Fails if the factory's manager has sent a request since the last call that its printed roles would not allow.
pub(crate) fn check_declared(factory: &FactoryCore) -> Result<(), Error> {
    let undeclared = testing::take_undeclared_requests(factory);
    if undeclared.is_empty() {
        return Ok(());
    }
    let fix = "declare them with Controller::needs or Operator::need";
    Err(Error::setup(
        "the operator has sent requests outside its declared rules",
        format!("{}; {fix}", undeclared.join("; ")),
    ))
}

pub(crate) fn install_definitions(
    cluster: &Cluster,
    definitions: Result<Vec<Value>, informer_runtime::base::error::Error>,
) -> Result<(), Error> {
    let definitions = definitions.map_err(|error| Error::setup("installing the CRDs", error))?;
    definitions.iter().try_for_each(|definition| cluster.apply(&definition.to_string()))
}
