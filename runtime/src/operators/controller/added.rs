//! Sources that are added to a running controller, and [`SourceHandle`].

use super::running::ControllerCore;
use super::source::{self, Attached};
use super::source_context::SourceContext;
use super::startup::{AddedSource, SourceHandler};
use super::trigger::Trigger;
use crate::base::error::Error;
use crate::base::observe::Observed;
use crate::base::sync::atomic::{Ordering, StaticU64};
use crate::base::sync::{Arc, Weak};
use crate::informers::factory::Lease;
use crate::informers::handler::HandlerLoop;
use crate::informers::informer::{AnyCache, InformerHandle};
use informer_core::Object;
use informer_core::controller::Mapper;
use informer_core::queue::Priority;
use informer_operator::__private::controller::Rerun;
use std::fmt;

/// Each one costs a task or thread. The limit also ends a loop in which every reconcile adds the same source.
const MAX_ADDED_SOURCES: usize = 1024;

/// Removes a source that was added to a running controller. Dropping it leaves the source in place.
#[derive(Clone)]
pub struct SourceHandle {
    controller: Weak<ControllerCore>,
    id: u64,
}

impl SourceHandle {
    /// Removes the source, without waiting. Keys that it has enqueued still run. Can be called anywhere, and more than once.
    ///
    /// The informer's other handlers stay. A leased informer stops if this was its last user.
    pub fn remove(&self) {
        let Some(core) = self.controller.upgrade() else { return };
        let removed = core.sources.lock().added.remove(&self.id);
        core.state.lock().early_runs.take(self.id);
        drop(removed);
    }
}

impl fmt::Debug for SourceHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SourceHandle").field(&self.id).finish()
    }
}

/// The handle, and the loop that the adapter has to run.
type Added = Result<(SourceHandle, Box<dyn HandlerLoop>), Error>;

impl ControllerCore {
    /// Implements `RunningController::owns`.
    pub fn add_owned<U: Object>(self: &Arc<Self>, informer: &InformerHandle<U>) -> Added {
        let primary = self.primary().ok_or(Error::Stopped)?;
        self.add_source(informer, |context| source::owned(informer, context, Vec::new(), primary))
    }

    /// Implements `RunningController::watches`.
    pub fn add_watched<U: Object>(self: &Arc<Self>, informer: &InformerHandle<U>, mapper: impl Mapper<U>) -> Added {
        self.add_source(informer, |context| source::secondary(informer, context, Vec::new(), mapper))
    }

    /// Adds an informer as a source of a running controller. `attach` registers the handler that enqueues its keys.
    fn add_source<U: Object>(
        self: &Arc<Self>,
        informer: &InformerHandle<U>,
        attach: impl FnOnce(SourceContext) -> Attached,
    ) -> Added {
        static NEXT_ID: StaticU64 = StaticU64::new(0);
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        let lease = Lease::new(informer);
        let status = &informer.0.status;
        let refused =
            |why: &str| Error::InvalidSpec(format!("cannot add {} to controller {}: {why}", status.subject, self.name));
        if status.lifecycle.ending().is_some() && !self.is_stopping() {
            return Err(refused("the informer has stopped"));
        }
        if informer.0.scope.shard.is_some() {
            return Err(refused(
                "the objects of other shards would look deleted; remove InformerSpec::shard, and divide the work with \
                 Manager::sharded or Operator::sharded",
            ));
        }
        let context = SourceContext { added: Some(id), ..SourceContext::new(self, Trigger::Added, &*informer.0) };
        let (registration, handler) = attach(context);
        registration.add_listener(Arc::clone(&self.signal));
        let source = SourceHandler::new(informer, registration);
        let added = AddedSource { source, waiting_since: Some(self.clock.now()), _lease: lease };
        let mut monitor = self.sources.lock();
        // A stop sets its flag before it takes the sources.
        if self.is_stopping() {
            return Err(Error::Stopped);
        }
        if monitor.added.len() >= MAX_ADDED_SOURCES {
            return Err(refused(&format!(
                "it has {MAX_ADDED_SOURCES} added sources; add each once, and remove unused ones"
            )));
        }
        monitor.added.insert(id, added);
        drop(monitor);
        // The controller does not wait for this cache, which looks empty until it has synced.
        informer.0.fail_early_readers();
        self.mark_behind_if_member(&*informer.0);
        // The handler's loop has not begun, so `added_source_synced` comes after this.
        let mut state = self.state.lock();
        let running: Vec<_> = state.running.iter().map(|run| run.key.clone()).collect();
        state.early_runs.source_added(id, running);
        drop(state);
        self.signal.notify();
        self.warn_if_unsuitable(&*informer.0);
        Ok((SourceHandle { controller: Arc::downgrade(self), id }, handler))
    }

    fn warn_if_unsuitable(&self, cache: &dyn AnyCache) {
        if cache.shared().operator.is_member && cache.namespaces().is_some() {
            self.observe(&Observed::Ignored(&format!(
                "controller {}: the added source {} has several namespaces, so a key that writes to it waits while that \
                 member cluster is down; use one informer for each namespace, or one for the whole cluster",
                self.name,
                cache.status().subject
            )));
        }
    }

    /// Keeps reconciles from reading the cache of a member cluster while it may lack the previous leader's writes.
    ///
    /// A new leader waits until its caches have those writes, but it does not know of a source that is added later.
    fn mark_behind_if_member(&self, cache: &dyn AnyCache) {
        let Some(term_start) = self.registry.upgrade().and_then(|registry| *registry.term_round.lock()) else { return };
        // An informer that starts later begins with a consistent list, which has those writes.
        let has_started = cache.status().lifecycle.has_started();
        if cache.shared().operator.is_member && has_started && !cache.has_caught_up(term_start) {
            // A reconcile that reads the cache fails, until the cache has caught up with the start of the term.
            cache.skip(term_start);
        }
    }

    pub(super) fn added_source_synced(&self, id: u64) {
        let rerun = self.state.lock().early_runs.take(id);
        match rerun {
            Some(Rerun::Keys(keys)) => self.enqueue_from(keys, Priority::Normal, Trigger::Added),
            Some(Rerun::All) => self.enqueue_selected(Trigger::Added),
            None => {}
        }
    }
}
