//! Builds the saved state of an informer. `SaveWait` in the factory also waits for the handlers.

use super::handle::InformerHandle;
use super::state::InformerState;
use crate::base::error::Error;
use crate::base::observe::Observed;
use crate::base::sync::atomic::Ordering;
use informer_core::__private::saved::with_earlier;
use informer_core::Version;
use informer_core::store::Snapshot;
use informer_core::store::checkpoint::Saved;

const WITHOUT_SCHEMA: &str = "any deletion that a handler has not finished; call schema(name) on the InformerSpec to keep \
    those. The files saved so far open only if that name is the std::any::type_name of the cached type";

impl<T: Send + Sync + 'static> InformerHandle<T> {
    /// Returns the current cache at once, for [`InformerSpec::preloaded`](super::InformerSpec::preloaded) in a later run;
    /// [`Saved::lines`] serializes it. `None` while the cache has no resource version, and for a shard or a
    /// multi-namespace informer.
    ///
    /// The state also has each deleted object that a consumer has not finished with, so that the next run reports the
    /// deletion again. That run's listers do not show these objects. A deletion is unfinished in these cases:
    ///
    /// - A handler or an `events` loop has not processed it yet, or has panicked on it.
    /// - Its key is waiting, in flight or failing in `items`, in the queue of `enqueue_to` or in a controller.
    /// - A key to which `enqueue_mapped` has mapped it has had no successful attempt since.
    /// - The consumer was removed, drained or dropped before the deletion, and may have seen the object.
    ///
    /// Every consumer of the next run receives these deletions. So one is left out if a new object has its name: a consumer
    /// may have gone on to that object, whose data a cleanup by name would delete.
    ///
    /// A consumer with a filter also gets its deletion of an object that has stopped matching. For that, the informer keeps
    /// the object's earlier version in the same way.
    ///
    /// The informer keeps at most 10,000 objects, or as many as the cache has had, for each running consumer, for all that
    /// have ended, and for all panics. That limit drops earlier versions before deletions, and the next save logs a warning.
    ///
    /// It keeps none unless it has a [`schema`](super::InformerSpec::schema) or is preloaded. The state then has only the
    /// cached objects, and the first call logs a warning. `save` and `drain_and_save` fail instead.
    pub fn saved(&self) -> Option<Saved<T>> {
        if self.0.is_partitioned() {
            return None;
        }
        let saved = self.current_state()?;
        // A commit is recorded before it is visible, so the position that is read next includes this state.
        Some(self.add_kept_objects(saved, self.0.kept_position()))
    }

    /// The cached objects alone. `None` while the cache has no resource version.
    pub(crate) fn current_state(&self) -> Option<Saved<T>> {
        let (snapshot, version) = self.0.store.inspect(|store| (store.snapshot(), store.version().to_version()));
        (!version.is_empty()).then(|| self.saved_of(&snapshot, version))
    }

    /// Labels a state of this informer's cache with its origin and schema.
    pub(crate) fn saved_of(&self, snapshot: &Snapshot<T>, version: Version) -> Saved<T> {
        let saved = Saved::new("", snapshot.iter().cloned(), version);
        saved.with_origin(self.0.scope.origin()).with_schema(&self.0.schema)
    }

    /// Completes a state with the deleted objects that a consumer has not finished with. The state has no commit after
    /// `position`.
    pub(crate) fn add_kept_objects(&self, saved: Saved<T>, position: u64) -> Saved<T> {
        let Some(kept) = &self.0.kept else {
            self.0.warn_of_missing_schema();
            return saved;
        };
        let earlier = kept.for_saving(position);
        if let Some(handler) = &earlier.incomplete_for {
            self.0.shared.observe(&Observed::SavedAhead { subject: &self.0.status.subject, handler });
        }
        with_earlier(saved, earlier.objects)
    }
}

impl InformerState {
    /// Fails if the informer cannot be saved.
    pub(crate) fn check_saving(&self) -> Result<(), Error> {
        let subject = &self.status.subject;
        if self.is_partitioned() {
            return Err(Error::InvalidSpec(format!("cannot save {subject}: it watches several namespaces or a shard")));
        }
        // A manually populated informer needs no kept objects, because it cannot be preloaded.
        if self.kept.is_none() && !self.status.is_manual {
            return Err(Error::InvalidSpec(format!("cannot save {subject}: the state would lack {WITHOUT_SCHEMA}")));
        }
        Ok(())
    }

    /// Warns at the first state without kept objects.
    fn warn_of_missing_schema(&self) {
        if !self.status.is_manual && !self.has_warned_of_schema.swap(true, Ordering::Relaxed) {
            let subject = &self.status.subject;
            self.shared.observe(&Observed::Ignored(&format!("{subject}: the saved state lacks {WITHOUT_SCHEMA}")));
        }
    }

    /// The position of the last commit, as the kept objects count. 0 without those.
    pub(crate) fn kept_position(&self) -> u64 {
        self.kept.as_ref().map_or(0, |kept| kept.position())
    }

    /// True for a multi-namespace informer or a shard. A saved state has one collection at one resource version.
    fn is_partitioned(&self) -> bool {
        self.namespaces.is_some() || self.shard.is_some()
    }
}
