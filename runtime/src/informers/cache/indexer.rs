//! [`Indexer`]: a thread-safe, indexed collection of your own values.

use super::lister::{Index, Lister};
use super::store::SharedStore;
use crate::base::clock::random_seed;
use crate::base::error::Error;
use crate::base::sync::Arc;
use informer_core::lister::Objects;
use informer_core::store::{IndexDef, IndexValue, IndexValues, Store};
use informer_core::{Key, Obj, Uid, Version};
use std::fmt;

/// A thread-safe collection of any values, with your own key function and secondary indexes. It needs no informer or runtime.
///
/// Clones share the contents. Reads return [`Obj`] handles, which dereference to the value and stay valid after it is replaced.
/// A key can be any [`IndexValue`], such as a `String` or an integer.
///
/// ```
/// # use informer_runtime::adapters::exports::caching::Indexer;
/// struct User {
///     id: u32,
///     team: String,
/// }
///
/// let users = Indexer::new(|user: &User| user.id);
/// let by_team = users.add_index("team", |user| user.team.clone())?;
/// users.insert(User { id: 7, team: "storage".into() });
/// assert_eq!(users.get(&7).unwrap().team, "storage");
/// assert_eq!(by_team.count("storage"), 1);
/// # Ok::<(), informer_runtime::Error>(())
/// ```
#[doc(alias = "NewIndexer", alias = "NewStore", alias = "ThreadSafeStore", alias = "KeyFunc")]
pub struct Indexer<T, K = String> {
    store: Arc<SharedStore<T>>,
    key: Arc<dyn Fn(&T) -> K + Send + Sync>,
}

impl<T: Send + Sync + 'static, K: IndexValue> Indexer<T, K> {
    /// Creates an empty indexer that stores each value under `key(&value)`.
    pub fn new(key: impl Fn(&T) -> K + Send + Sync + 'static) -> Self {
        Indexer { store: Arc::new(SharedStore::new(&Arc::from("an indexer"), random_seed())), key: Arc::new(key) }
    }

    /// Adds an index over the current and future values.
    ///
    /// `function` must depend only on its argument. It runs under the indexer's lock, so using the indexer inside it deadlocks.
    /// If it panics during a write, the panic reaches the writer and the indexer is unchanged.
    ///
    /// # Errors
    ///
    /// [`Error::Index`] if the name is taken, or if `function` panics on a current value.
    #[doc(alias = "AddIndexers")]
    pub fn add_index<V: IndexValues>(
        &self,
        name: &str,
        function: impl Fn(&T) -> V + Send + Sync + 'static,
    ) -> Result<Index<T, V::Value>, Error> {
        self.store.add_index(IndexDef::new(name, move |value: &Obj<T>| function(value)))?;
        Ok(Index::new(Arc::clone(&self.store), name.to_string()))
    }

    /// Adds or replaces a value, and returns the previous value with the same key.
    #[doc(alias = "Add", alias = "Update")]
    pub fn insert(&self, value: T) -> Option<Obj<T>> {
        let value = self.keyed(value);
        self.store.edit(|store| store.upsert(value))
    }

    /// Removes and returns the value with this key.
    #[doc(alias = "Delete")]
    pub fn remove(&self, key: &K::Query) -> Option<Obj<T>> {
        let key = K::to_text(key);
        self.store.edit(|store| store.remove(&key))
    }

    /// Replaces all values atomically. If several have the same key, the last one is kept.
    pub fn replace(&self, values: impl IntoIterator<Item = T>) {
        let values: Vec<_> = values.into_iter().map(|value| self.keyed(value)).collect();
        self.store.edit_copy(|store| {
            for old in store.snapshot().iter() {
                store.remove(old.key().as_str());
            }
            store.upsert_all(values)
        });
    }

    /// Returns the value with this key.
    #[doc(alias = "GetByKey")]
    pub fn get(&self, key: &K::Query) -> Option<Obj<T>> {
        let key = K::to_text(key);
        self.store.read(|store| store.get(&key).cloned())
    }

    /// Returns all values, in no particular order.
    pub fn list(&self) -> Objects<T> {
        Lister::new(Arc::clone(&self.store)).list()
    }

    /// Returns all keys, in no particular order.
    #[doc(alias = "ListKeys")]
    pub fn keys(&self) -> Vec<K> {
        self.list().iter().map(|value| (self.key)(value)).collect()
    }

    /// Returns the number of values.
    pub fn len(&self) -> usize {
        self.store.read(Store::len)
    }

    /// Returns true if there are no values.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    fn keyed(&self, value: T) -> Obj<T> {
        let key = Key::new("", &K::to_text((self.key)(&value).borrow()));
        Obj::new(key, Uid::new(""), Version::new(""), value)
    }
}

impl<T, K> Clone for Indexer<T, K> {
    fn clone(&self) -> Self {
        Indexer { store: Arc::clone(&self.store), key: Arc::clone(&self.key) }
    }
}

impl<T, K> fmt::Debug for Indexer<T, K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Indexer").field("len", &self.store.read(Store::len)).finish()
    }
}
