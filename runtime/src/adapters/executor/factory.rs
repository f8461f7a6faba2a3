//! Starting a factory, and waiting for it to sync or stop.

use super::driver::drive;
use super::shared::AsyncFactory;
use super::task::Spawner;
use crate::error::Error;
use crate::factory::catch_up::FactoryCatchUp;
use crate::guard;
use crate::informer::driver::Drive;
use crate::informer::{ForAdapters, InformerHandle};
use crate::sync::{Arc, Lives};
use std::time::Duration;

impl AsyncFactory {
    /// Spawns the queued tasks, and a driver for each informer requested since the last start.
    pub fn start(self: &Arc<Self>, spawner: &Spawner) {
        self.spawn_queued(spawner);
        let factory = Arc::downgrade(self);
        self.core.registry().set_run_driver(std::sync::Arc::new(move |informer| {
            if let Some(factory) = factory.upgrade() {
                factory.spawn_driver(informer);
            }
        }));
        self.core.take_unstarted().into_iter().for_each(|informer| self.spawn_driver(informer));
    }

    /// Spawns the driver of one informer.
    pub fn spawn_driver(self: &Arc<Self>, informer: Box<dyn Drive>) {
        self.spawn(None, || false, drive(Arc::clone(self), informer));
    }

    /// Implements `Factory::synced`.
    pub async fn synced(&self, timeout: Duration) -> Result<(), Error> {
        guard::refuse_inside("synced()")?;
        let core = &self.core;
        let deadline = self.executor.deadline(timeout);
        loop {
            let Some(seen) = core.check_synced()? else { return Ok(()) };
            if self.executor.timeout_at(deadline, core.changed().past(seen)).await.is_none() {
                return core.check_synced()?.map_or(Ok(()), |_| Err(Error::NotSynced(core.lagging())));
            }
        }
    }

    /// Implements `Factory::stop`.
    pub async fn stop(&self, timeout: Duration) -> Result<(), Error> {
        guard::refuse_inside("stop()")?;
        self.request_stop();
        let deadline = self.executor.deadline(timeout);
        self.wait_stopped(self.core.lives(), timeout).await?;
        // The tasks of HTTP/2 connections belong to the client, and end with their last stream.
        self.executor.timeout_at(deadline, self.transport.wait_closed()).await.ok_or(Error::StillRunning(1))
    }

    /// Implements `Informer::stop`.
    pub async fn stop_informer<T: Send + Sync + 'static>(
        &self,
        informer: &InformerHandle<T>,
        timeout: Duration,
    ) -> Result<(), Error> {
        guard::refuse_inside("stop()")?;
        informer.request_stop();
        self.discard_obsolete();
        self.wait_stopped(informer.lives(), timeout).await
    }

    async fn wait_stopped(&self, wait_group: &Lives, timeout: Duration) -> Result<(), Error> {
        self.executor.wait_none(wait_group, timeout).await.inspect_err(|_| self.core.report_stuck_handlers())
    }

    /// Implements `Factory::catch_up`.
    pub async fn catch_up(&self, timeout: Duration) -> Result<(), Error> {
        let wait = FactoryCatchUp::new(&self.core)?;
        let deadline = self.executor.deadline(timeout);
        while let Some(seen) = wait.poll(self.executor.now() >= deadline)? {
            self.executor.timeout_at(deadline, self.core.changed().past(seen)).await;
        }
        Ok(())
    }
}
