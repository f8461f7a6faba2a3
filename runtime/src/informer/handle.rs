//! [`InformerHandle`]: the informer methods that are the same on every runtime.

use super::state::{Command, Inner};
use crate::cache::lister::{Index, Lister};
use crate::cache::own_writes::OwnWrites;
use crate::clock::Clock;
use crate::error::Error;
use crate::guard::lock_order::{self, Held};
use crate::observe::Observer;
use crate::sync::Arc;
use crate::sync::atomic::{AtomicU64, Ordering};
use informer_core::reflector::{Failure, Phase};
use informer_core::saved::Saved;
use informer_core::store::{IndexDef, IndexValue, IndexValues, Store};
use informer_core::{Obj, Object, Resource};
use std::fmt;
use std::time::Instant;

/// An informer: handlers, indexes and the cache of one resource and scope. Cheap to clone.
///
/// Adapters wrap it with what needs a thread or a task.
pub struct InformerHandle<T>(pub(crate) Arc<Inner<T>>);

impl<T> Clone for InformerHandle<T> {
    fn clone(&self) -> Self {
        InformerHandle(Arc::clone(&self.0))
    }
}

impl<T: Send + Sync + 'static> InformerHandle<T> {
    /// The collection.
    pub fn resource(&self) -> &Resource {
        &self.0.resource
    }

    /// Reads the cache.
    pub fn lister(&self) -> Lister<T> {
        Lister::new(Arc::clone(&self.0.store))
    }

    /// Returns a view of the cache that shows the caller's writes until the cache has them. It starts with none.
    pub fn own_writes(&self) -> OwnWrites<T> {
        OwnWrites::new(Arc::clone(&self.0.store))
    }

    /// Adds an index, before or after the start. It is complete when this returns.
    ///
    /// The function returns a value, an `Option` or a `Vec`, of text, numbers, `bool`, [`Key`] or a
    /// type of one's own ([`IndexValue`]); the index then speaks that type.
    ///
    /// # Panics
    ///
    /// If there is an index of this name ([`try_index`](Self::try_index) is for those who cannot know), if the function
    /// panics on an object that is cached already, or if this is called inside an index function or other code that a cache
    /// calls while it changes.
    #[track_caller]
    pub fn index<V: IndexValues>(
        &self,
        name: &str,
        function: impl Fn(&Obj<T>) -> V + Send + Sync + 'static,
    ) -> Index<T, V::Value> {
        match self.try_index(name, function) {
            Ok(index) => index,
            Err(error) => panic!("{error}"),
        }
    }

    /// Adds an index, before or after the start. It is complete when this returns.
    ///
    /// # Errors
    ///
    /// If there is an index of this name; if the function panics on an object that is cached already. Later it runs
    /// where objects are decoded: one on which it panics is quarantined.
    ///
    /// [`Error::WouldDeadlock`] inside an index function, and inside other code that a cache calls while it changes, such as
    /// a comparison of contents: of this informer or another one. Reading the cache is allowed there.
    pub fn try_index<V: IndexValues>(
        &self,
        name: &str,
        function: impl Fn(&Obj<T>) -> V + Send + Sync + 'static,
    ) -> Result<Index<T, V::Value>, Error> {
        let function = move |object: &Obj<T>| {
            let _function = lock_order::enter(Held::IndexFunction);
            function(object)
        };
        self.add_index(IndexDef::new(name, function))
    }

    fn add_index<V: IndexValue>(&self, def: IndexDef<T>) -> Result<Index<T, V>, Error> {
        let name = def.name().to_string();
        self.0.store.add_index(def)?;
        Ok(Index::new(Arc::clone(&self.0.store), name))
    }

    /// Takes an index away.
    ///
    /// # Errors
    ///
    /// If there is none of this name; [`Error::WouldDeadlock`] as for [`try_index`](Self::try_index).
    pub fn remove_index(&self, name: &str) -> Result<(), Error> {
        self.0.store.remove_index(name)
    }

    /// Reads an index that was added before, or will be; its values are texts. As long as there is none of this name,
    /// [`Index::get`] finds nothing, as of a value that nobody has: [`Index::try_get`] tells the two apart, and
    /// [`by_index_of`](Self::by_index_of) looks at once.
    pub fn by_index(&self, name: &str) -> Index<T> {
        Index::new(Arc::clone(&self.0.store), name.to_string())
    }

    /// Reads an index that was added before, with values of its type.
    ///
    /// # Errors
    ///
    /// If there is none of this name, or its values are of another type.
    pub fn by_index_of<V: IndexValue>(&self, name: &str) -> Result<Index<T, V>, Error> {
        self.0.store.inspect(|store| store.check_value_type::<V>(name))?;
        Ok(Index::new(Arc::clone(&self.0.store), name.to_string()))
    }

    /// True once the first complete list is in the cache. It stays true.
    pub fn has_synced(&self) -> bool {
        self.0.status.synced.load(Ordering::Acquire)
    }

    /// Where the informer stands.
    pub fn phase(&self) -> Phase {
        *self.0.status.phase.lock()
    }

    /// What failed since the last success, if anything.
    pub fn last_failure(&self) -> Option<Failure> {
        self.0.status.failure.lock().clone()
    }

    /// When the server last sent anything to this informer, if it ever did: for a liveness probe of a program. A quiet
    /// collection hears of a bookmark about once a minute, if its server sends any; [`phase`](Self::phase) says whether a
    /// watch is open.
    pub fn last_contact(&self) -> Option<Instant> {
        self.instant(&self.0.status.health.last_contact)
    }

    /// When the last event of a watch came, if any did. In a quiet collection that was days ago: no sign of a fault.
    pub fn last_event(&self) -> Option<Instant> {
        self.instant(&self.0.status.health.last_event)
    }

    /// Since when the cache is not kept up to date, if it is not: the first failure since a watch was last open.
    /// [`last_failure`](Self::last_failure) says why. What is cached can be read all the same.
    pub fn degraded_since(&self) -> Option<Instant> {
        self.instant(&self.0.status.health.degraded_since)
    }

    /// The handlers that the informer waits for: more waits for each of them than its
    /// [`Overflow::Pause`](informer_core::listener::Overflow::Pause) allows. While there is one, no event is taken, and the
    /// cache stands still: for all handlers and readers. Empty otherwise.
    pub fn held_up_by(&self) -> Vec<String> {
        self.0.status.held_up_by()
    }

    fn instant(&self, cell: &AtomicU64) -> Option<Instant> {
        super::health::instant(cell, self.clock())
    }

    /// Reads the store under its lock: `f` must be short and must not call user code. It must read nothing but what it is
    /// given: a lister may wait for whoever waits to write, who waits for `f`. What would change a cache or wait for one is
    /// refused inside, as inside an index function.
    pub fn read<R>(&self, f: impl FnOnce(&Store<T>) -> R) -> R {
        let _store = lock_order::enter(Held::Store(Arc::clone(&self.0.status.subject)));
        self.0.store.read(f)
    }

    /// The cache as it is now, for [`InformerSpec::preloaded`] of a later run; [`Saved::lines`] writes it. `None` before
    /// there is anything.
    pub fn saved(&self) -> Option<Saved<T>> {
        let (snapshot, version) = self.read(|store| (store.snapshot(), store.version().to_version()));
        if version.is_empty() || self.0.namespaces.is_some() {
            return None;
        }
        let saved = Saved::new("", snapshot.iter().cloned(), version);
        Some(saved.with_origin(self.0.scope.origin()).with_schema(&self.0.schema))
    }

    /// Lists the newest state again, whatever is cached: after a change of a conversion that changed no object.
    pub fn refresh(&self) {
        _ = self.0.post(Command::Refresh);
    }

    /// Stops this informer alone, and does not wait: its request is cancelled, and what is cached can be read as
    /// before. Its handlers end when the driver has seen it: until then what waits may still be delivered. Asked for
    /// again, the factory gives a fresh one, which the next start starts. May be called anywhere, and again. A
    /// controller that has it among its sources stops, too: it would act on a cache that stands still.
    pub fn request_stop(&self) {
        if let Some(owner) = self.0.owner.upgrade() {
            owner.stop(&self.0);
        }
    }

    /// True once the informer has stopped, or its factory.
    pub fn is_stopped(&self) -> bool {
        self.0.status.stopped.load(Ordering::Acquire)
    }

    pub(crate) fn observer(&self) -> Option<Observer> {
        self.0.shared.observer.clone()
    }

    pub(crate) fn clock(&self) -> Clock {
        self.0.shared.clock
    }
}

impl<T: Object> InformerHandle<T> {
    /// Adds an index of one label, before or after the start, and makes selectors that ask for this label cost the size
    /// of their answer: [`Lister::matching`] uses it by itself. It is complete when this returns.
    ///
    /// # Panics
    ///
    /// If the label is indexed already: [`try_label_index`](Self::try_label_index) is for those who cannot know. Where
    /// [`index`](Self::index) would.
    #[track_caller]
    pub fn label_index(&self, label: &str) -> Index<T> {
        match self.try_label_index(label) {
            Ok(index) => index,
            Err(error) => panic!("{error}"),
        }
    }

    /// The same for a label that may be indexed already.
    ///
    /// # Errors
    ///
    /// If there is an index called `label:` and this name; [`Error::WouldDeadlock`] as for [`try_index`](Self::try_index).
    pub fn try_label_index(&self, label: &str) -> Result<Index<T>, Error> {
        self.add_index(IndexDef::label(label))
    }
}

impl<T> fmt::Debug for InformerHandle<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "informer of {}, {}", self.0.status.subject, *self.0.status.phase.lock())
    }
}
