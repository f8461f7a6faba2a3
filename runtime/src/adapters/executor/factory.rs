//! Starting a factory, and waiting for it to sync or stop.

use super::driver::drive;
use super::runtime_end::WarnIfAborted;
use super::shared::AsyncFactory;
use super::task::Spawner;
use crate::base::error::Error;
use crate::base::guard;
use crate::base::sync::{Arc, WaitGroup};
use crate::informers::factory::waits::{CatchUpWait, SyncWait, Wait};
use crate::informers::informer::driver::Drive;
use crate::informers::informer::{ForAdapters, InformerHandle};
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

    /// Like [`start`](Self::start), on the runtime of the first start. Returns false if that is still to come.
    pub fn start_again(self: &Arc<Self>) -> bool {
        if self.awaits_start() {
            return false;
        }
        if let Some(spawner) = self.tasks.runner() {
            self.start(&spawner);
        }
        true
    }

    /// Spawns the driver of one informer.
    pub fn spawn_driver(self: &Arc<Self>, informer: Box<dyn Drive>) {
        let driver = Box::pin(drive(Arc::clone(self), informer));
        self.spawn(None, || false, WarnIfAborted::new(self, driver));
    }

    /// Implements `Factory::synced`.
    pub async fn synced(&self, timeout: Duration) -> Result<(), Error> {
        self.wait(&mut SyncWait::for_all(&self.core), timeout).await
    }

    /// Waits until `wait` is over.
    pub async fn wait(&self, wait: &mut dyn Wait, timeout: Duration) -> Result<(), Error> {
        wait.check_thread()?;
        let deadline = self.executor.deadline(timeout);
        let mut timed_out = false;
        loop {
            let seen = self.core.changed().generation();
            if wait.poll(&self.core, timed_out)? {
                return Ok(());
            }
            self.executor.timeout_at(deadline, self.core.changed().past(seen)).await;
            timed_out = self.executor.now() >= deadline;
        }
    }

    /// Implements `Factory::stop`.
    pub async fn stop(&self, timeout: Duration) -> Result<(), Error> {
        guard::refuse_inside("stop()")?;
        self.request_stop();
        let deadline = self.executor.deadline(timeout);
        self.wait_stopped(self.core.wait_group(), timeout).await?;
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
        self.wait_stopped(informer.wait_group(), timeout).await
    }

    async fn wait_stopped(&self, wait_group: &WaitGroup, timeout: Duration) -> Result<(), Error> {
        self.executor.wait_none(wait_group, timeout).await.inspect_err(|_| self.core.report_stuck_handlers())
    }

    /// Implements `Factory::catch_up`.
    pub async fn catch_up(&self, timeout: Duration) -> Result<(), Error> {
        self.wait(&mut CatchUpWait::new(&self.core), timeout).await
    }
}
