//! [`Sources`]: the handlers that fill a queue, and a wait for the keys that they have not added yet.
//!
//! ```text
//! the handler has synced ─► its driver adds a barrier to its ring ─► the handler passes the barrier
//! ```

use crate::base::sync::{Arc, Mutex, Signal, Weak};
use crate::informers::handler::{BarrierState, PendingBarrier, Registration};
use crate::informers::informer::InformerState;

/// The handlers of `enqueue_to` and `enqueue_mapped` for one queue.
#[derive(Default)]
pub(super) struct Sources {
    all: Mutex<Vec<Source>>,
    /// Notified whenever a flush may have advanced.
    pub(super) progress: Arc<Signal>,
}

#[derive(Clone)]
struct Source {
    informer: Weak<InformerState>,
    /// The plural and the group.
    resource: String,
    handler: Registration,
}

/// The sources that may still have keys from before one moment.
pub(super) struct SourceWait {
    pending: Vec<PendingSource>,
    pub(super) missing: MissingNamespaces,
}

/// The first namespace of each sort whose keys a finished source may lack, with its resource.
#[derive(Default)]
pub(super) struct MissingNamespaces {
    pub(super) unsynced: Option<String>,
    pub(super) forbidden: Option<String>,
}

struct PendingSource {
    source: Source,
    /// `None` until the driver was sent the request.
    barrier: Option<PendingBarrier>,
}

/// Why a source will not add all of its keys.
pub(super) enum SourceFailure {
    Stopped,
    /// With the handler's name.
    Panicked(String),
}

impl Sources {
    pub(super) fn add(&self, informer: &Arc<InformerState>, handler: &Registration) {
        handler.add_listener(Arc::clone(&self.progress));
        let mut all = self.all.lock();
        let resource = informer.resource.to_string();
        // A new source replaces those of its kind whose informer has stopped.
        let is_replaced = |source: &Source| source.handler.is_closed() && source.resource == resource;
        all.retain(|source| !source.handler.was_removed() && !is_replaced(source));
        all.push(Source { informer: Arc::downgrade(informer), resource, handler: handler.clone() });
    }

    pub(super) fn begin_wait(&self) -> SourceWait {
        let pending = self.all.lock().iter().map(|it| PendingSource { source: it.clone(), barrier: None }).collect();
        SourceWait { pending, missing: MissingNamespaces::default() }
    }
}

impl SourceWait {
    /// Returns true once each source has added its keys, or was removed.
    pub(super) fn poll(&mut self) -> Result<bool, SourceFailure> {
        let mut index = 0;
        while let Some(pending) = self.pending.get_mut(index) {
            if pending.poll(&mut self.missing)? {
                self.pending.swap_remove(index);
            } else {
                index += 1;
            }
        }
        Ok(self.pending.is_empty())
    }
}

impl PendingSource {
    fn poll(&mut self, missing: &mut MissingNamespaces) -> Result<bool, SourceFailure> {
        let handler = &self.source.handler;
        // Read first, because a removal sets its flag before it closes the handler.
        let is_closed = handler.is_closed();
        if handler.was_removed() {
            return Ok(true);
        }
        if is_closed {
            return Err(SourceFailure::Stopped);
        }
        if !handler.has_synced() {
            return Ok(false);
        }

        let barrier = self.barrier.get_or_insert_with(|| {
            // Before the barrier, which does not cover a namespace that is listed after it.
            self.source.find_missing_namespaces(missing);
            handler.request_barrier()
        });
        match barrier.state() {
            BarrierState::Pending => Ok(false),
            BarrierState::Discarded => Err(SourceFailure::Stopped),
            BarrierState::Passed if handler.panics() > 0 => Err(SourceFailure::Panicked(handler.name().into())),
            BarrierState::Passed => Ok(true),
        }
    }
}

impl Source {
    /// A multi-namespace informer counts as synced without a namespace that is forbidden or keeps failing.
    fn find_missing_namespaces(&self, missing: &mut MissingNamespaces) {
        let Some(informer) = self.informer.upgrade() else { return };
        for (name, status) in informer.namespaces.iter().flat_map(|namespaces| namespaces.unready()) {
            let first = if status.forbidden { &mut missing.forbidden } else { &mut missing.unsynced };
            first.get_or_insert_with(|| format!("{} in namespace {name:?}", informer.resource));
        }
    }
}
