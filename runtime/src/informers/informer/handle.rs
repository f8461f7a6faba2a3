//! [`InformerHandle`]: the informer methods that are the same on every runtime.

use super::state::{Command, Inner};
use crate::base::clock::Clock;
use crate::base::error::Error;
use crate::base::guard::lock_order::{self, Held};
use crate::base::observe::Observer;
use crate::base::sync::Arc;
use crate::base::sync::atomic::AtomicU64;
use crate::informers::cache::lister::{Index, Lister};
use crate::informers::cache::own_writes::OwnWrites;
use informer_core::__private::informer::has_label_index;
use informer_core::reflector::{Failure, Phase};
use informer_core::store::{IndexDef, IndexError, IndexValue, IndexValues, Store};
use informer_core::{Obj, Object, Resource};
use std::fmt;
use std::time::Instant;

/// A handle to an informer: the handlers, indexes and cache of one resource and scope. Cheap to clone.
///
/// An adapter's `Informer` dereferences to it, and adds the methods that need a thread or a task.
///
/// ```
/// # use informer_runtime::adapters::exports as informer_tokio;
/// use informer_tokio::{DynamicObject, InformerHandle};
///
/// fn report(pods: &InformerHandle<DynamicObject>) {
///     if !pods.has_synced() {
///         println!("no list yet; the last failure was {:?}", pods.last_failure());
///     } else if let Some(since) = pods.degraded_since() {
///         println!("the cache may have been stale for {:?}", since.elapsed());
///     } else {
///         println!("{} Pods", pods.lister().len());
///     }
/// }
/// ```
pub struct InformerHandle<T>(pub(crate) Arc<Inner<T>>);

impl<T> Clone for InformerHandle<T> {
    fn clone(&self) -> Self {
        InformerHandle(Arc::clone(&self.0))
    }
}

impl<T: Send + Sync + 'static> InformerHandle<T> {
    /// The resource that this informer reads.
    pub fn resource(&self) -> &Resource {
        &self.0.resource
    }

    /// Returns a handle that reads the cache.
    ///
    /// See the example on [`Lister`].
    #[doc(alias = "GetStore", alias = "GetIndexer")]
    pub fn lister(&self) -> Lister<T> {
        Lister::new(Arc::clone(&self.0.store))
    }

    /// Returns a view of the cache that shows the caller's writes until the cache has them. It starts with none.
    pub fn own_writes(&self) -> OwnWrites<T> {
        OwnWrites::new(Arc::clone(&self.0.store))
    }

    /// Adds an index, before or after the start. It is complete when this returns.
    ///
    /// The function returns a string, a number, `bool`, a [`Key`](informer_core::Key) or your own [`IndexValue`], or an
    /// `Option` or `Vec` of them. The index is queried with that type.
    ///
    /// See the example on [`Index`].
    ///
    /// If a controller `reads` this informer, the function also gets each object that does not decode, with empty values in
    /// place of those that do not fit. So does a transform. That decides which calls of `read_indexed` fail.
    ///
    /// An index stores each distinct value once, and a few bytes for each object that has the value. A value that just
    /// one object has, such as a uid, takes a few dozen bytes more.
    ///
    /// # Panics
    ///
    /// Where [`try_index`](Self::try_index) returns an error.
    #[doc(alias = "AddIndexers")]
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

    /// Like [`index`](Self::index), but returns errors. An object that makes the function panic later is quarantined.
    ///
    /// # Errors
    ///
    /// - [`Error::Index`] if the name is taken, or the function panics on an object that is already cached.
    /// - [`Error::WouldDeadlock`] inside an index function, or other code that any cache calls while it changes.
    ///   Reading a cache is allowed there.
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

    /// Removes an index. Reads through its [`Index`] handles panic until it is added again.
    ///
    /// # Errors
    ///
    /// If no index has this name, and [`Error::WouldDeadlock`] as for [`try_index`](Self::try_index).
    pub fn remove_index(&self, name: &str) -> Result<(), Error> {
        self.0.store.remove_index(name)
    }

    /// Returns a handle that queries the existing index `name` with strings.
    ///
    /// A namespaced informer has the index `namespace`. That of [`label_index`](Self::label_index) is `label:<label>`.
    ///
    /// # Panics
    ///
    /// If no index has this name. The message lists those that exist. [`by_index_of`](Self::by_index_of) returns an error
    /// instead.
    #[doc(alias = "NamespaceIndex", alias = "MetaNamespaceIndexFunc")]
    #[track_caller]
    pub fn by_index(&self, name: &str) -> Index<T> {
        match self.by_index_of(name) {
            Ok(index) => index,
            Err(error) => panic!("{}: {error}", self.0.status.subject),
        }
    }

    /// Returns a handle to an existing index with values of type `V`.
    ///
    /// # Errors
    ///
    /// If no index has this name, or its values have another type.
    pub fn by_index_of<V: IndexValue>(&self, name: &str) -> Result<Index<T, V>, Error> {
        self.0.store.inspect(|store| store.check_value_type::<V>(name))?;
        Ok(Index::new(Arc::clone(&self.0.store), name.to_string()))
    }

    /// True once the first complete list is in the cache. It stays true. A multi-namespace informer can be synced while
    /// a namespace is not; see [`Namespaces::status`](super::Namespaces::status).
    ///
    /// See the example on [`InformerHandle`].
    #[doc(alias = "HasSynced")]
    pub fn has_synced(&self) -> bool {
        self.0.status.lifecycle.has_synced()
    }

    /// True if the informer has synced, has not stopped, and is not behind. A reconciler checks this before it reads the
    /// cache of [another cluster](crate::informers::factory::FactoryOptions::member_cluster).
    ///
    /// A cache is behind if a new leader has started without it, or if it belongs to a member cluster and has not received
    /// a reconcile's write in time. It stays behind until it has caught up with its server. An outage alone does not make
    /// it behind; [`degraded_since`](Self::degraded_since) shows that.
    ///
    /// If this returns false on a reconciler's own task or thread, that key is reconciled again once the cache is readable.
    /// A plan is marked as incomplete instead.
    pub fn is_readable(&self) -> bool {
        self.0.status.check_readable()
    }

    /// False while an [optional](super::InformerSpec::optional) resource is not installed, and before the informer has synced.
    /// During an outage it keeps its last value.
    pub fn is_installed(&self) -> bool {
        self.has_synced() && !self.0.status.is_absent()
    }

    /// What the informer is doing, such as listing, watching or backing off.
    pub fn phase(&self) -> Phase {
        *self.0.status.phase.lock()
    }

    /// The last failure since a watch was last opened.
    pub fn last_failure(&self) -> Option<Failure> {
        self.0.status.failure.lock().clone()
    }

    /// When the server last sent anything to this informer, for a liveness probe. A quiet collection gets a bookmark
    /// about once a minute, if the server sends bookmarks. [`phase`](Self::phase) says whether a watch is open.
    pub fn last_contact(&self) -> Option<Instant> {
        self.instant(&self.0.status.health.last_contact)
    }

    /// When the last watch event arrived. In a quiet collection, an old value does not indicate a fault.
    pub fn last_event(&self) -> Option<Instant> {
        self.instant(&self.0.status.health.last_event)
    }

    /// Since when the cache may be stale: the first [failure](Self::last_failure) since a watch was last open, or the stop
    /// of the informer. Dropping its factory is a stop too.
    ///
    /// It is also set while the factory's runtime has been blocked or not driven for 15 s, as a current-thread runtime is
    /// outside `block_on`.
    ///
    /// See the example on [`InformerHandle`].
    pub fn degraded_since(&self) -> Option<Instant> {
        self.0.status.degraded_since(self.clock())
    }

    /// The names of the handlers whose [`Overflow::Pause`](informer_core::listener::Overflow::Pause) buffer is full.
    /// While there is one, the cache is not updated for any handler or reader.
    pub fn held_up_by(&self) -> Vec<String> {
        self.0.status.blockers()
    }

    fn instant(&self, cell: &AtomicU64) -> Option<Instant> {
        super::health::instant(cell, self.clock())
    }

    /// Calls `f` with the store under its read lock. Keep `f` short, and read only from its argument: a lister may
    /// deadlock there behind a waiting writer. Calls that change a cache or wait for one return an error inside `f`.
    pub fn read<R>(&self, f: impl FnOnce(&Store<T>) -> R) -> R {
        self.0.store.read_hooks.run(); // first, because they exempt a thread that holds a lock
        let _store = lock_order::enter(Held::Store(Arc::clone(&self.0.status.subject)));
        self.0.store.inspect(f)
    }

    /// Lists and decodes every object again, and delivers each as an update. Use it after a conversion webhook has
    /// changed.
    pub fn refresh(&self) {
        _ = self.0.post(Command::Refresh);
    }

    /// Asks only this informer to stop, without waiting. Can be called anywhere, and more than once.
    ///
    /// Its request is cancelled, and the cache stays readable. Handlers may receive pending notifications until the
    /// driver sees the stop. Controllers that use it as a source stop too. Requesting it from the factory again creates
    /// a new informer.
    pub fn request_stop(&self) {
        if let Some(registry) = self.0.registry.upgrade() {
            registry.stop(&self.0);
        }
    }

    /// True once the informer has stopped, alone or with its factory.
    pub fn is_stopped(&self) -> bool {
        self.0.status.lifecycle.has_stopped()
    }

    pub(crate) fn observer(&self) -> Option<Observer> {
        self.0.shared.observer.clone()
    }

    pub(crate) fn clock(&self) -> Clock {
        self.0.shared.clock
    }
}

impl<T: Object> InformerHandle<T> {
    /// Indexes a label, before or after the start. [`Lister::matching`] then uses the index, so a selector that
    /// requires the label takes time proportional to its result. The index is complete when this returns.
    ///
    /// Its name is `label:<label>`. All callers share one index for a label, so [removing](Self::remove_index) it affects them all.
    ///
    /// # Panics
    ///
    /// Where [`try_label_index`](Self::try_label_index) returns an error.
    #[track_caller]
    pub fn label_index(&self, label: &str) -> Index<T> {
        match self.try_label_index(label) {
            Ok(index) => index,
            Err(error) => panic!("{error}"),
        }
    }

    /// Like [`label_index`](Self::label_index), but returns errors.
    ///
    /// # Errors
    ///
    /// If [`index`](Self::index) has taken the name `label:<label>`, and [`Error::WouldDeadlock`] as for
    /// [`try_index`](Self::try_index).
    pub fn try_label_index(&self, label: &str) -> Result<Index<T>, Error> {
        match self.add_index(IndexDef::label(label)) {
            Err(Error::Index(IndexError::Exists(name)))
                if self.0.store.inspect(|store| has_label_index(store, label)) =>
            {
                self.by_index_of(&name)
            }
            result => result,
        }
    }
}

impl<T> fmt::Debug for InformerHandle<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "informer of {}, {}", self.0.status.subject, *self.0.status.phase.lock())
    }
}
