//! Lets a test ask an informer's driver how far it has come.
//!
//! The driver replies between commits, so the version never includes a change that is still on its way to the handlers.

use informer_core::Resource;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

/// A driver's reply.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Progress {
    /// What the informer watches; `None` if it does not read from the API server.
    pub resource: Option<Resource>,
    /// The version that the cache is synced to.
    pub version: String,
    /// The informer has synced, and every handler has finished with everything up to that version.
    pub delivered: bool,
    /// For an optional resource, whether the informer takes it to be installed.
    pub installed: Option<bool>,
}

pub(crate) type Reply = Arc<OnceLock<Progress>>;

/// The pending request of a test for the driver's progress.
#[derive(Default)]
pub(crate) struct Probes {
    /// Spares the driver the lock outside tests.
    used: AtomicBool,
    pending: Mutex<Option<Reply>>,
}

impl Probes {
    pub(crate) fn request(&self) -> Reply {
        self.used.store(true, Ordering::Release);
        Arc::clone(self.pending.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert_default())
    }

    pub(super) fn take(&self) -> Option<Reply> {
        if !self.used.load(Ordering::Acquire) {
            return None;
        }
        self.pending.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}
