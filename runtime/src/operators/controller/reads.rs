//! Tracked reads: a key is reconciled again when the result of one of its reads changes.

use crate::base::error::Error;
use crate::base::sync::Arc;
use crate::client::api::RequestScope;
use crate::informers::cache::lister::{Index, Lister};
use crate::informers::cache::store::SharedStore;
use crate::informers::informer::{ForAdapters, InformerHandle};
use crate::operators::controller::Context;
use crate::operators::controller::scope::record_failure;
use crate::operators::controller::source::{self, Attached};
use crate::operators::controller::source_context::SourceContext;
use crate::operators::reconcile::read_source::ReadSource;
use informer_core::__private::decode::{guessed_values, guessed_values_of_change, secret_values};
use informer_core::__private::store::index_values;
use informer_core::listener::{Cause, Notification};
use informer_core::lister::Objects;
use informer_core::queue::Priority;
use informer_core::selector::LabelSelector;
use informer_core::store::{IndexValue, Lookup, Store, Undecodable};
use informer_core::{Key, Obj, Object};
use informer_operator::__private::controller::Query;

impl<T> Context<T> {
    /// Returns a related object, and reconciles this key again when that object is created, changed or deleted.
    ///
    /// Declare the lister's informer with `Controller::reads`. Each successful reconcile replaces the key's tracked reads.
    ///
    /// A failed reconcile adds to the key's reads, and they are freed when the key has no object. An object that the informer's own
    /// selector excludes counts as missing.
    ///
    /// The values of a Secret are removed from this reconcile's errors, conditions and Events, whatever the type `K`. For that,
    /// an informer of Secrets keeps a copy of each value of up to 4 KiB, and of the passwords in a longer one, also if a
    /// transform drops them. It has no copy of a Secret that it cached before `Controller::reads`, or from saved state.
    ///
    /// # Errors
    ///
    /// If the informer was not declared, or cannot tell whether the object exists: its namespace is not watched or is
    /// forbidden, the object does not decode, or the resource [is not installed](Error::is_not_installed).
    #[doc(alias = "Fetch", alias = "Track")]
    pub fn read<K>(&self, lister: &Lister<K>, key: &Key) -> Result<Option<Obj<K>>, Error> {
        self.try_read(lister, key)
            .inspect(|object| self.record_inputs(object.as_slice()))
            .inspect_err(|error| self.failed(error))
    }

    /// Like [`read`](Self::read), but its error does not fail a `Reconciler`'s reconcile.
    pub(super) fn try_read<K>(&self, lister: &Lister<K>, key: &Key) -> Result<Option<Obj<K>>, Error> {
        let key = lister.store.key(key.clone());
        match self.tracked(&lister.store, key.namespace(), Query::Key(key.clone()), || lister.lookup(&key))? {
            Lookup::Present(object) => Ok(Some(object)),
            Lookup::Gone => Ok(None),
            Lookup::Undecodable(object) => Err(undecodable(&object)),
            Lookup::Unknown(cause) => Err(cause.into()),
        }
    }

    /// Like [`read`](Self::read), for the objects that match `selector`, sorted by key. Use [`Lister::namespace`] for one
    /// namespace.
    ///
    /// An event costs the same however many keys depend on the informer. The exception is selectors that differ only in `notin`,
    /// `!=`, `!label` or the bound of `<` or `>`, which are checked one by one within their namespace.
    ///
    /// # Errors
    ///
    /// As [`read`](Self::read), for any object that matches. If the whole informer is forbidden or cannot reach its server,
    /// the result has the last known objects.
    pub fn read_matching<K: Object>(&self, lister: &Lister<K>, selector: &LabelSelector) -> Result<Vec<Obj<K>>, Error> {
        let query = Query::Selector(lister.scope().into(), selector.clone());
        let read =
            self.tracked(&lister.store, lister.scope(), query, || (lister.undecodable(), lister.matching(selector)));
        let objects =
            read.and_then(|(bad, objects)| match bad.iter().find(|object| selector.matches(object.metadata())) {
                Some(object) => Err(undecodable(object)),
                None => sorted(&objects, &bad),
            });
        objects.inspect(|objects| self.record_inputs(objects)).inspect_err(|error| self.failed(error))
    }

    /// Like [`read`](Self::read), for the objects that have `value` in `index`, sorted by key.
    ///
    /// # Errors
    ///
    /// As [`read_matching`](Self::read_matching), and if the index does not exist. An object that does not decode fails the
    /// read if the parts of it that fit the type have `value`.
    pub fn read_indexed<K, V: IndexValue>(&self, index: &Index<K, V>, value: &V::Query) -> Result<Vec<Obj<K>>, Error> {
        let text = V::to_text(value);
        let query = Query::Index(index.name().into(), text.to_string());
        let read = self.tracked(&index.store, "", query, || (index.store.undecodable(), index.try_get(value)));
        let objects = read.and_then(|(bad, objects)| {
            let objects = objects?;
            for object in &bad {
                self.refuse_if_indexed(&index.store, object, index.name(), &text)?;
            }
            sorted(&objects, &bad)
        });
        objects.inspect(|objects| self.record_inputs(objects)).inspect_err(|error| self.failed(error))
    }

    /// Fails if the undecodable `object` may have `value` in `index`.
    fn refuse_if_indexed<K>(
        &self,
        store: &Arc<SharedStore<K>>,
        object: &Undecodable<K>,
        index: &str,
        value: &str,
    ) -> Result<(), Error> {
        match guessed_values(object, index) {
            Some(values) if values.iter().all(|other| other != value) => return Ok(()),
            Some(_) => {}
            // The object is older than the index or the controller.
            None => {
                let state = self.scope.as_ref().and_then(|scope| scope.state());
                let address = Arc::as_ptr(store).addr();
                if let Some(source) = state.iter().flat_map(|state| &state.reads).find(|it| it.store == address) {
                    source.decode_again();
                }
            }
        }
        Err(undecodable(object))
    }

    /// Records the versions of all objects that the reconciler receives. A change of one explains a changed child.
    /// The values of Secrets among them are kept out of messages.
    fn record_inputs<K>(&self, objects: &[Obj<K>]) {
        let Some(scope) = &self.scope else { return };
        for object in objects {
            if let Some(values) = secret_values(object) {
                scope.receives_secrets(values);
            }
        }
        let Some(memory) = scope.state().and_then(|state| state.known_memory(&scope.run.key)) else { return };
        let mut run = scope.run.machine.lock();
        let memory = memory.lock();
        for object in objects {
            run.hash_read(&memory, object.key(), object.version().as_str());
        }
    }

    /// Makes a `Reconciler`'s reconcile fail, even if its function ignores `error`.
    fn failed(&self, error: &Error) {
        record_failure(self.scope.as_deref(), error);
    }

    /// Registers `query`, and then reads while the namespace cannot leave the cache. An empty `namespace` means all.
    fn tracked<K, R>(
        &self,
        store: &Arc<SharedStore<K>>,
        namespace: &str,
        query: Query,
        read: impl FnOnce() -> R,
    ) -> Result<R, Error> {
        let Some(scope) = &self.scope else { return Ok(read()) };
        let state = scope.state();
        let address = Arc::as_ptr(store).addr();
        let refused =
            |query: &Query, why: &str| Error::Context(format!("cannot read {query} of {}: {why}", store.name()));
        let Some(source) = state.iter().flat_map(|state| &state.reads).find(|source| source.store == address) else {
            return Err(refused(&query, "pass the informer to Controller::reads"));
        };

        let guard = source.cache.namespaces().map(|set| set.guard(namespace));
        let is_namespace_unready = matches!(guard, Some(None));
        let obstacle = if source.cache.shard().is_some() {
            Some("the informer has only one shard")
        } else if is_namespace_unready || !(namespace.is_empty() || source.cache.covers(namespace)) {
            Some("a namespace is forbidden, not synced or not watched")
        } else {
            None
        };

        // A refused read is registered too, so that the key runs again when the object becomes readable.
        if !scope.run.has_ended() {
            source.dependencies.lock().register(&scope.run.key, query.clone());
        }
        if let Some(why) = obstacle {
            return Err(refused(&query, why));
        }

        // Apart from `record_inputs`, a rollout keeps its own record: the version of each input that is read by name.
        if let Query::Key(key) = &query
            && state.as_ref().is_some_and(|state| state.fleet.is_some())
            && let Some(version) = (source.input_version)(key)
        {
            scope.run.machine.lock().record_named_read(&source.cache.scope().resource, key, version);
        }

        // An optional resource can be installed or removed during the read.
        let was_absent = source.cache.status().is_absent();
        let result = read();
        if was_absent || source.cache.status().is_absent() {
            return Err(Error::NotInstalled(source.cache.scope().resource.to_string()));
        }
        Ok(result)
    }
}

/// Sorts by key, and fails if one of `objects` no longer decodes, and so is among `bad`.
///
/// The order of a cache differs between processes, and would change a child that is computed from the result.
fn sorted<K>(objects: &Objects<K>, bad: &[Undecodable<K>]) -> Result<Vec<Obj<K>>, Error> {
    let mut objects: Vec<Obj<K>> = objects.iter().cloned().collect();
    objects.sort_unstable_by(|one, other| one.key().cmp(&other.key()));
    match bad.iter().find(|bad| objects.binary_search_by(|object| object.key().cmp(&bad.key().borrowed())).is_ok()) {
        Some(object) => Err(undecodable(object)),
        None => Ok(objects),
    }
}

/// The decode error is left out, because it may quote the object.
fn undecodable<K>(object: &Undecodable<K>) -> Error {
    Error::Context(format!("cannot read {}: it does not decode; the log names the field", object.key()))
}

impl ReadSource {
    /// Adds the handler that enqueues the keys whose reads an event affects.
    pub(super) fn attach<K: Object>(self: Arc<Self>, informer: &InformerHandle<K>, context: SourceContext) -> Attached {
        let mut options = source::options(informer, &context);
        let source = Arc::downgrade(&self);
        let store = Arc::clone(&informer.0.store);
        options.on_quarantine = source::on_quarantine(&context, move |context, change| {
            let Some(source) = source.upgrade() else { return };
            let mut keys = Vec::new();
            let states = change.before().into_iter().chain(change.after());
            let guessed = |index: &str, found: &mut dyn FnMut(&str)| {
                guessed_values_of_change(change, index).for_each(|value| found(value));
            };
            source.dependencies.lock().affected(change.key().borrowed(), states, guessed, &mut keys);
            // The indexes still have the object's last state that decoded.
            if let Some(last_good) = store.get(change.key()) {
                keys.extend(source.affected(&store, None, &last_good));
            }
            context.enqueue(keys, Priority::Normal);
        });
        let store = Arc::clone(&informer.0.store);
        informer.handler(options, move |event: &Notification<K>| {
            if event.cause() == Cause::Resync {
                return;
            }
            let keys = self.affected(&store, event.old(), event.object());
            match context.parent_update(event) {
                Some(update) => context.enqueue_for_update(event.key().to_key(), &update, keys),
                None => context.enqueue(keys, Priority::Normal),
            }
        })
    }

    /// The keys that have a read whose result contains the old or the new state of an object.
    fn affected<K: Object>(&self, store: &SharedStore<K>, old: Option<&Obj<K>>, new: &Obj<K>) -> Vec<Key> {
        let states = old.into_iter().chain([new]);
        let mut keys = Vec::new();
        let values = |name: &str, found: &mut dyn FnMut(&str)| {
            let indexers = store.inspect(Store::indexers);
            states.clone().for_each(|state| index_values(&indexers, name, state, found));
        };
        self.dependencies.lock().affected(new.key(), states.clone().map(|state| state.metadata()), values, &mut keys);
        keys
    }
}
