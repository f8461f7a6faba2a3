//! Reads an informer's cache from any thread or task.
//!
//! This wraps [`informer_core::lister`] in a lock that is held only for the lookup. User code, such as reading labels,
//! runs after the lock is released, and the handles of a large result are not cloned under it.

#[cfg(feature = "operator")]
use crate::base::observe::trace::note_lookup;
use crate::base::sync::Arc;
use crate::informers::cache::page_views::ListScope;
use crate::informers::cache::pages::{Page, Pages};
use crate::informers::cache::store::{SharedStore, out_of_scope};
use informer_core::__private::lister::{Detached, HANDLES_AT_ONCE};
use informer_core::lister::{Lister as CoreLister, Objects, TokenError, View};
use informer_core::selector::LabelSelector;
use informer_core::store::{IndexError, IndexValue, Lookup, Snapshot, Store, Undecodable, ValueWalk};
use informer_core::{Key, Obj, Object};
use std::fmt;
use std::marker::PhantomData;

/// Reads an informer's cache. Cheap to clone. It never waits for the network or for handlers, and serves the last known
/// state while the server is unreachable.
///
/// Get one from [`informer.lister()`](crate::informers::informer::InformerHandle::lister).
///
/// A lister does not keep its informer running. If the factory, or the informer's last `Leased` handle, is dropped without a
/// stop, a read more than a minute later **panics**. After `stop` or `request_stop`, the frozen cache stays readable.
///
/// ```
/// # use informer_runtime::adapters::exports as informer_tokio;
/// use informer_tokio::{DynamicObject, Error, Key, Lister, Lookup};
///
/// fn report(pods: &Lister<DynamicObject>) -> Result<(), Error> {
///     for pod in pods.list().iter() {
///         println!("{} is at version {}", pod.key(), pod.version());
///     }
///     let front_ends = pods.namespace("web").matching(&"tier=front".parse()?);
///     println!("{} of {} Pods are front ends", front_ends.len(), pods.len());
///
///     // Unlike `get`, `lookup` says why an object is missing.
///     match pods.lookup(&Key::new("web", "shop")) {
///         Lookup::Present(pod) => println!("its uid is {}", pod.uid()),
///         Lookup::Gone => println!("it does not exist"),
///         Lookup::Undecodable(pod) => println!("it exists, but {}", pod.error()),
///         Lookup::Unknown(cause) => return Err(cause.into()),
///     }
///     Ok(())
/// }
/// ```
#[doc(alias = "GenericLister", alias = "Store")]
pub struct Lister<T> {
    pub(crate) store: Arc<SharedStore<T>>,
    namespace: Option<String>,
}

impl<T> Clone for Lister<T> {
    fn clone(&self) -> Self {
        Lister { store: Arc::clone(&self.store), namespace: self.namespace.clone() }
    }
}

impl<T> Lister<T> {
    pub(crate) fn new(store: Arc<SharedStore<T>>) -> Self {
        Lister { store, namespace: None }
    }

    /// Creates a lister over fixed objects, for testing code that takes a lister or a
    /// [`Context`](crate::operators::controller::Context). If a key repeats, the last object wins. The [`version`](Self::version)
    /// is empty. If no object has a namespace, the collection is cluster-scoped. For a cache that changes or has
    /// indexes, see [`crate::informers::informer::manual`].
    ///
    /// ```
    /// # use informer_core::{Key, Obj, Uid, Version};
    /// # use informer_runtime::informers::cache::lister::Lister;
    /// let light = |name: &str, on: bool| Obj::new(Key::new("hall", name), Uid::new(name), Version::new("1"), on);
    /// let lights = Lister::of([light("a", true), light("b", false)]);
    /// assert!(*lights.get(&Key::new("hall", "a")).unwrap());
    /// assert_eq!((lights.namespace("hall").len(), lights.namespace("cellar").len()), (2, 0));
    /// ```
    pub fn of(objects: impl IntoIterator<Item = Obj<T>>) -> Self {
        Lister::new(Arc::new(SharedStore::given(objects)))
    }

    /// The last decoded version of the object with this key. For a cluster-scoped resource, the key's namespace is
    /// ignored.
    ///
    /// `None` does not prove that the object was deleted, because it may have failed to decode, or the cache may not
    /// have synced. See [`lookup`](Self::lookup).
    #[doc(alias = "GetByKey")]
    pub fn get(&self, key: &Key<impl AsRef<str>>) -> Option<Obj<T>> {
        let scope = self.scope();
        let object = self.store.get(key).filter(|object| scope.is_empty() || object.key().namespace() == scope);
        #[cfg(feature = "operator")]
        note_lookup(self.store.name(), || self.store.key(key.borrowed().to_key()), object.is_some());
        object
    }

    /// Returns whether the object with this key is present, gone or undecodable, or that the cache cannot know.
    ///
    /// Use this instead of [`get`](Self::get) before acting on the absence of an object.
    ///
    /// See the example on [`Lister`].
    pub fn lookup(&self, key: &Key<impl AsRef<str>>) -> Lookup<T> {
        let found = if self.covers(key) {
            self.store.lookup(key)
        } else {
            Lookup::Unknown(out_of_scope(self.store.name(), key.borrowed(), "the lister has another namespace"))
        };
        #[cfg(feature = "operator")]
        note_lookup(
            self.store.name(),
            || self.store.key(key.borrowed().to_key()),
            matches!(found, Lookup::Present(_) | Lookup::Undecodable(_)),
        );
        found
    }

    /// The objects in the lister's scope whose newest version could not be decoded, sorted by key.
    ///
    /// Lists and indexes show the last good version of such an object, or omit it if there is none.
    pub fn undecodable(&self) -> Vec<Undecodable<T>> {
        self.store.undecodable().into_iter().filter(|object| self.covers(object.key())).collect()
    }

    /// True if the newest version of this object could not be decoded.
    ///
    /// [`get`](Self::get) then returns an older version, or `None` if no version was ever decoded.
    pub fn is_stale(&self, key: &Key<impl AsRef<str>>) -> bool {
        self.covers(key) && self.store.is_stale(key)
    }

    fn covers(&self, key: &Key<impl AsRef<str>>) -> bool {
        self.scope().is_empty() || key.borrowed().namespace() == self.scope()
    }

    /// True if the cache has exactly this key, regardless of the lister's scope. It is safe to call under a lock,
    /// because it clones no handle whose drop could run a user's destructor.
    pub(crate) fn has(&self, key: &Key) -> bool {
        self.store.read(|store| store.get(key.as_str()).is_some())
    }

    /// The object called `name`: in the lister's namespace, or cluster-scoped.
    pub fn named(&self, name: &str) -> Option<Obj<T>> {
        let object = self.store.read(|store| CoreLister::new(store).namespace(self.scope()).get(name).cloned());
        #[cfg(feature = "operator")]
        note_lookup(self.store.name(), || Key::new(self.scope(), name), object.is_some());
        object
    }

    /// Restricts the lister to one namespace; `""` means all, as in client-go. Like
    /// [`InformerSpec::namespace`](crate::informers::informer::InformerSpec::namespace), it has no effect on a cluster-scoped
    /// resource, so that an existing node never appears to be deleted.
    ///
    /// See the example on [`Lister`].
    pub fn namespace(&self, namespace: &str) -> Self {
        let namespace = self.store.namespace(namespace).to_string();
        Lister { store: Arc::clone(&self.store), namespace: Some(namespace) }
    }

    pub(crate) fn scope(&self) -> &str {
        self.namespace.as_deref().unwrap_or_default()
    }

    /// An unordered snapshot of all objects in the lister's scope.
    ///
    /// See the example on [`Lister`].
    #[doc(alias = "state")]
    pub fn list(&self) -> Objects<T> {
        self.store.read(|store| self.select_all(store)).into_objects()
    }

    /// A snapshot of the lister's scope, sorted by key, in pages of at most `limit` objects (0 for a single page).
    ///
    /// The calling thread sorts without holding the cache's lock. While the [`Pages`] is alive and the cache is
    /// unchanged, identical calls share it.
    pub fn pages(&self, limit: usize) -> Pages<T> {
        let all = LabelSelector::everything();
        Pages::new(self.current_view(&self.list_scope(&all), |store| self.select_all(store)), limit)
    }

    /// Returns up to `limit` objects after the page that `token` came with. They come from the same snapshot if its
    /// [`Pages`] is still alive. Otherwise they come from the current state, and [`Page::moved`] is true.
    ///
    /// # Errors
    ///
    /// If the token is malformed or belongs to a different list.
    pub fn page_after(&self, token: &str, limit: usize) -> Result<Page<T>, TokenError> {
        let all = LabelSelector::everything();
        self.page(&self.list_scope(&all), token, limit, |store| self.select_all(store))
    }

    fn list_scope<'a>(&'a self, selector: &'a LabelSelector) -> ListScope<'a> {
        ListScope { namespace: self.scope(), selector }
    }

    fn select_all(&self, store: &Store<T>) -> Detached<'_, T> {
        CoreLister::new(store).select_namespace(self.scope()).detach()
    }

    fn current_view<'a>(
        &self,
        list_scope: &ListScope<'a>,
        select: impl FnOnce(&Store<T>) -> Detached<'a, T>,
    ) -> Arc<View<T>> {
        let select = || self.store.read(|store| (store.revision(), store.version().to_version(), select(store)));
        self.store.views.current_view(self.store.read(Store::revision), list_scope, select)
    }

    fn page<'a>(
        &self,
        list_scope: &ListScope<'a>,
        token: &str,
        limit: usize,
        select: impl FnOnce(&Store<T>) -> Detached<'a, T>,
    ) -> Result<Page<T>, TokenError> {
        let token = token.parse()?;
        let view = self.store.views.for_token(list_scope, &token)?;
        view.unwrap_or_else(|| self.current_view(list_scope, select)).page(limit, Some(&token))
    }

    /// The number of objects in the lister's scope.
    pub fn len(&self) -> usize {
        self.store.read(|store| CoreLister::new(store).select_namespace(self.scope()).count())
    }

    /// True if the lister's scope has no objects.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// A snapshot of the whole cache, regardless of the lister's scope. No object is copied.
    pub fn snapshot(&self) -> Snapshot<T> {
        self.store.snapshot()
    }

    /// The resource version that the cache is synced to. Empty before the first list.
    pub fn version(&self) -> String {
        self.store.read(|store| store.version().to_string())
    }
}

impl<T: Object> Lister<T> {
    /// An unordered snapshot of the objects in the lister's scope that match `selector`.
    ///
    /// With a [label index](crate::informers::informer::InformerHandle::label_index) on a required label (`k=v`, `k in (a,b)`,
    /// `k`, `k>5`, `k<5`), this takes time proportional to the result. A comparison that matches more than 4,096
    /// distinct numbers scans every object.
    ///
    /// See the example on [`Lister`].
    pub fn matching(&self, selector: &LabelSelector) -> Objects<T> {
        self.store.read(|store| self.selected(store, selector)).into_objects()
    }

    /// Like [`pages`](Self::pages), for the objects that match `selector`.
    pub fn pages_matching(&self, selector: &LabelSelector, limit: usize) -> Pages<T> {
        Pages::new(self.current_view(&self.list_scope(selector), |store| self.selected(store, selector)), limit)
    }

    /// Like [`page_after`](Self::page_after), for the objects that match `selector`.
    ///
    /// # Errors
    ///
    /// If the token is malformed or was issued for a different list or selector.
    pub fn page_after_matching(
        &self,
        selector: &LabelSelector,
        token: &str,
        limit: usize,
    ) -> Result<Page<T>, TokenError> {
        self.page(&self.list_scope(selector), token, limit, |store| self.selected(store, selector))
    }

    fn selected<'a>(&'a self, store: &Store<T>, selector: &'a LabelSelector) -> Detached<'a, T> {
        CoreLister::new(store).select(self.scope(), selector).detach()
    }
}

impl<T> fmt::Debug for Lister<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = self.store.inspect(|store| CoreLister::new(store).select_namespace(self.scope()).count());
        write!(f, "lister of {count} objects")
    }
}

/// Reads one index whose values have type `V`. Every index can be read as `String`.
///
/// A read **panics** if the index was removed, or added again with another value type, because an empty result would be
/// wrong. [`try_get`](Self::try_get) returns an error instead.
///
/// ```
/// # use informer_runtime::adapters::exports as informer_tokio;
/// use informer_tokio::{DynamicObject, InformerHandle, Meta, Object};
///
/// fn count_by_app(pods: &InformerHandle<DynamicObject>) {
///     let by_app = pods.index("app", |pod| pod.metadata().label("app").map(str::to_string));
///     for app in by_app.values() {
///         println!("{app} has {} Pods", by_app.count(&app));
///     }
///     for pod in by_app.get("shop").iter() {
///         println!("{} belongs to the shop", pod.key());
///     }
/// }
/// ```
#[doc(alias = "ByIndex")]
pub struct Index<T, V = String> {
    pub(crate) store: Arc<SharedStore<T>>,
    name: String,
    value: PhantomData<fn() -> V>,
}

impl<T, V> Clone for Index<T, V> {
    fn clone(&self) -> Self {
        Index { store: Arc::clone(&self.store), name: self.name.clone(), value: PhantomData }
    }
}

impl<T, V: IndexValue> Index<T, V> {
    pub(crate) fn new(store: Arc<SharedStore<T>>, name: String) -> Self {
        Index { store, name, value: PhantomData }
    }

    /// The name of the index.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The objects indexed under `value`.
    ///
    /// See the example on [`Index`].
    #[track_caller]
    pub fn get(&self, value: &V::Query) -> Objects<T> {
        self.or_panic(self.try_get(value))
    }

    /// The objects that have `value`.
    ///
    /// # Errors
    ///
    /// If the index was removed, or recreated with another value type.
    pub fn try_get(&self, value: &V::Query) -> Result<Objects<T>, IndexError> {
        let text = V::to_text(value); // may be user code, so call it before locking
        let selected =
            self.store.read(|store| Ok(CoreLister::new(store).select_value::<V>(&self.name, &text)?.detach()));
        selected.map(Detached::into_objects)
    }

    /// The keys of the objects that have `value`, sorted.
    #[doc(alias = "IndexKeys")]
    #[track_caller]
    pub fn keys(&self, value: &V::Query) -> Vec<Key> {
        let mut keys: Vec<Key> = self.get(value).iter().map(|object| object.key().to_key()).collect();
        keys.sort_unstable();
        keys
    }

    /// How many objects have `value`.
    ///
    /// See the example on [`Index`].
    #[track_caller]
    pub fn count(&self, value: &V::Query) -> usize {
        let text = V::to_text(value);
        let count = |store: &Store<T>| {
            store.check_value_type::<V>(&self.name)?;
            Ok::<_, IndexError>(store.by_index(&self.name, &text)?.len())
        };
        self.or_panic(self.store.read(count))
    }

    /// A sorted snapshot of the values in use. Values are copied a few thousand at
    /// a time to avoid blocking the informer. The copy restarts if the set of values changes, and the ninth attempt
    /// copies all at once.
    ///
    /// # Panics
    ///
    /// If `V` is a custom type whose `from_text` rejects the output of its `to_text`.
    #[doc(alias = "ListIndexFuncValues")]
    #[track_caller]
    pub fn values(&self) -> Vec<V> {
        let mut walk = ValueWalk::default();
        let mut step = || {
            self.store.read(|store| {
                store.check_value_type::<V>(&self.name)?;
                walk.step(store, &self.name, HANDLES_AT_ONCE)
            })
        };
        while self.or_panic(step()) {}
        walk.into_values()
    }

    #[track_caller]
    fn or_panic<R>(&self, read: Result<R, IndexError>) -> R {
        match read {
            Ok(result) => result,
            Err(error) => panic!("{}: {error}", self.store.name()),
        }
    }
}

impl<T, V> fmt::Debug for Index<T, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "index {:?}", self.name)
    }
}
