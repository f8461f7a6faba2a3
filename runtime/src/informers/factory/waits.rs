//! Waits for a factory's informers to sync or to catch up.
//!
//! A wait covers the informers that were requested before it began, except those that the program stops meanwhile.
//! So other threads can request, start and stop informers without failing it or prolonging it.

use super::FactoryCore;
use crate::base::error::{Error, Lagging};
use crate::base::guard;
use crate::base::guard::lock_order::Level;
use crate::base::sync::atomic::Ordering;
use crate::base::sync::{Arc, deadline};
use crate::informers::informer::{AnyCache, InformerHandle, Round, Status};
use std::time::{Duration, Instant};

/// A condition that an adapter polls whenever the factory's [`changed`](FactoryCore::changed) signal is notified.
pub trait Wait: Send {
    /// Fails if waiting on this thread could deadlock.
    fn check_thread(&self) -> Result<(), Error>;

    /// Returns true once the condition holds. Otherwise it fails if it has `timed_out`, or if waiting cannot help.
    fn poll(&mut self, factory: &FactoryCore, timed_out: bool) -> Result<bool, Error>;
}

/// Blocks this thread until `wait` is over.
pub fn block_on_wait(factory: &FactoryCore, wait: &mut dyn Wait, timeout: Duration) -> Result<(), Error> {
    wait.check_thread()?;
    let deadline = deadline(Instant::now(), timeout);
    loop {
        let seen = factory.changed().generation();
        if wait.poll(factory, Instant::now() >= deadline)? {
            return Ok(());
        }
        factory.changed().wait_past(seen, Some(deadline));
    }
}

/// Implements `Factory::synced` and `Informer::synced`.
pub enum SyncWait {
    /// For a factory's informers.
    All(Vec<Awaited>),
    /// For one informer, whose stop is an error.
    One(Awaited),
}

/// An informer that a [`SyncWait`] covers.
pub struct Awaited(Arc<Status>);

impl SyncWait {
    /// Waits for the informers that the factory has now.
    pub fn for_all(factory: &FactoryCore) -> Self {
        SyncWait::All(factory.registry.statuses().into_iter().map(Awaited).collect())
    }

    /// Waits for one informer.
    pub fn for_one<T>(informer: &InformerHandle<T>) -> Self {
        SyncWait::One(Awaited(Arc::clone(&informer.0.status)))
    }
}

impl Wait for SyncWait {
    fn check_thread(&self) -> Result<(), Error> {
        guard::refuse_inside("synced()")
    }

    fn poll(&mut self, factory: &FactoryCore, timed_out: bool) -> Result<bool, Error> {
        let lagging = match self {
            SyncWait::All(informers) => {
                informers.retain(|informer| !has_left(&informer.0));
                informers.iter().filter_map(|informer| informer.0.lagging()).collect()
            }
            SyncWait::One(Awaited(status)) => match status.lagging() {
                Some(_) if has_left(status) => return Err(Error::Stopped),
                lagging => Vec::from_iter(lagging),
            },
        };
        conclude(factory, lagging, timed_out)
    }
}

/// Implements `Informer::settled`.
pub struct SettleWait(Arc<Status>);

impl SettleWait {
    /// Waits until the informer has synced or was refused.
    pub fn new<T>(informer: &InformerHandle<T>) -> Self {
        SettleWait(Arc::clone(&informer.0.status))
    }
}

impl Wait for SettleWait {
    fn check_thread(&self) -> Result<(), Error> {
        guard::refuse_inside("settled()")
    }

    fn poll(&mut self, factory: &FactoryCore, timed_out: bool) -> Result<bool, Error> {
        let is_refused = matches!(self.0.failure_code(), Some(401 | 403 | 404 | 405));
        SyncWait::One(Awaited(Arc::clone(&self.0))).poll(factory, timed_out || is_refused)
    }
}

/// Implements `Factory::catch_up`.
pub struct CatchUpWait {
    caches: Vec<Arc<dyn AnyCache>>,
    round: Round,
}

impl CatchUpWait {
    /// Waits for the writes made until now.
    pub fn new(factory: &FactoryCore) -> Self {
        CatchUpWait { caches: factory.registry.caches(), round: Round::now() }
    }
}

impl Wait for CatchUpWait {
    fn check_thread(&self) -> Result<(), Error> {
        guard::refuse_if_holding(Level::Driven, "catch_up()")
    }

    fn poll(&mut self, factory: &FactoryCore, timed_out: bool) -> Result<bool, Error> {
        if factory.is_stopping() {
            return Err(Error::Stopped);
        }
        self.caches.retain(|cache| !has_left(cache.status()));
        let behind = self.caches.iter().filter_map(|cache| cache.poll_catch_up(self.round)).collect();
        conclude(factory, behind, timed_out)
    }
}

/// True if the informer was stopped without its factory.
fn has_left(status: &Status) -> bool {
    status.lifecycle.is_dismissed()
}

fn conclude(factory: &FactoryCore, lagging: Vec<Lagging>, timed_out: bool) -> Result<bool, Error> {
    if lagging.is_empty() {
        return Ok(true);
    }
    if factory.is_stopping() {
        return Err(Error::Stopped);
    }
    // In a running factory, the thread that has requested an informer may be about to start it.
    let was_never_started = !factory.has_started.load(Ordering::Acquire);
    if timed_out || was_never_started || lagging.iter().any(|informer| informer.dead) {
        return Err(Error::NotSynced(lagging));
    }
    Ok(false)
}
