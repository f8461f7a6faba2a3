//! [`adapt_kube!`](crate::adapt_kube): the glue for the user's own version of kube.
//!
//! This crate cannot name the types of every version, so the code that does is expanded in the user's crate.

/// Defines the items that connect informers to your version of kube, from 1.0 on. Call it in a module of its own. It uses
/// whatever `kube` names there, which needs the feature `runtime`.
///
/// | Item | Replaces |
/// |---|---|
/// | `spec::<K>()` | `watcher(Api::<K>::all(..), ..)` with a reflector. Pass it to `factory.informer_with` |
/// | `protobuf_spec::<K>()` | The same, but a built-in kind is read as protobuf, which is faster. It needs the feature `protobuf` of `informer-tokio` |
/// | `metadata_spec::<K>()` | `metadata_watcher`, or a `watcher` of `Api<PartialObjectMeta<K>>`. The objects are `PartialObjectMeta<K>`. With that type, `spec` downloads whole objects, and warns |
/// | `Store<K>`, from `Store::new(&informer)` | `reflector::Store<K>`, with `get`, `state`, `find`, `state_filter`, `state_filter_selector`, `len` and `is_empty`. A unit test builds one with `Store::default()` or `Store::from_iter(objects)` |
/// | The trait `WatchesKube`, with `watches_kube(&informer, f)` and `watches_kube_when` | kube's `watches`. `f` must return references to the controller's kind |
/// | `mapper(f)` | the same function, for `watches` on a running controller. Its kind is not checked |
/// | `key(&reference)` | an `ObjectRef`, for `enqueue` and `enqueue_from` |
/// | `predicate(p)` | `predicate_filter(p)`. Pass it to `when`, `owns_when` or `watches_when` |
/// | `run_item(&object, result)` | an item of the stream of kube's `run`, for `start_kube_with_results` |
///
/// ```no_run
/// use informer_kube::KubeControllerExt;
/// use informer_tokio::{Controller, Factory};
/// use k8s_openapi::api::core::v1::{ConfigMap, Secret};
/// use kube::runtime::{controller::Action, predicates, reflector::ObjectRef};
/// use std::sync::Arc;
///
/// mod cached {
///     informer_kube::adapt_kube!();
/// }
///
/// fn setup(factory: &Factory) {
///     let maps = factory.informer_with(cached::spec::<ConfigMap>());
///     let secrets = factory.informer_with(cached::metadata_spec::<Secret>().namespace("web"));
///     Controller::new(maps).owns_when(&secrets, cached::predicate(predicates::labels)).start_kube(
///         |map, secrets| async move {
///             let name = map.metadata.name.as_deref().unwrap_or_default();
///             secrets.get(&ObjectRef::new(name).within("web")).ok_or("no Secret")?;
///             Ok::<_, &str>(Action::await_change())
///         },
///         |_, _, _| Action::await_change(),
///         Arc::new(cached::Store::new(&secrets)),
///     );
/// }
/// ```
///
/// The closure of `watches_kube` needs no type annotations:
///
/// ```no_run
/// # use k8s_openapi::api::core::v1::{ConfigMap, Secret};
/// # use kube::runtime::reflector::ObjectRef;
/// # mod cached { informer_kube::adapt_kube!(); }
/// use cached::WatchesKube;
///
/// # fn setup(factory: &informer_tokio::Factory) {
/// let maps = informer_tokio::Controller::new(factory.informer_with(cached::spec::<ConfigMap>()));
/// let secrets = factory.informer_with(cached::spec::<Secret>());
/// let maps = maps.watches_kube(&secrets, |secret| Some(ObjectRef::new(&secret.metadata.name?).within("web")));
/// # }
/// ```
///
/// A reference to another kind does not compile:
///
/// ```compile_fail,E0271
/// # use k8s_openapi::api::core::v1::{ConfigMap, Secret};
/// # use kube::runtime::reflector::ObjectRef;
/// # mod cached { informer_kube::adapt_kube!(); }
/// # use cached::WatchesKube;
/// # fn setup(factory: &informer_tokio::Factory) {
/// # let maps = informer_tokio::Controller::new(factory.informer_with(cached::spec::<ConfigMap>()));
/// # let secrets = factory.informer_with(cached::spec::<Secret>());
/// let maps = maps.watches_kube(&secrets, |secret| Some(ObjectRef::from_obj(&secret)));
/// # }
/// ```
#[macro_export]
macro_rules! adapt_kube {
    () => {
        #[allow(dead_code)]
        fn is_namespaced<K: kube::Resource<Scope: 'static>>() -> bool {
            ::std::any::TypeId::of::<K::Scope>() != ::std::any::TypeId::of::<kube::core::ClusterResourceScope>()
        }

        #[allow(dead_code)]
        fn resource<K: kube::Resource<DynamicType = (), Scope: 'static>>() -> $crate::__private::Resource {
            $crate::__private::Resource::dynamic(
                &K::group(&()),
                &K::version(&()),
                &K::plural(&()),
                &K::kind(&()),
                is_namespaced::<K>(),
            )
        }

        /// Describes an informer of all objects of `K`.
        #[allow(dead_code, unreachable_pub)]
        pub fn spec<K>() -> $crate::__private::InformerSpec<$crate::KubeObject<K>>
        where
            K: kube::Resource<DynamicType = (), Scope: 'static>,
            K: $crate::__private::DeserializeOwned + Send + Sync + 'static,
        {
            $crate::__private::spec(resource::<K>())
        }

        /// Like `spec`, but a built-in kind is read as protobuf.
        #[allow(dead_code, unreachable_pub)]
        pub fn protobuf_spec<K>() -> $crate::__private::InformerSpec<$crate::KubeObject<K>>
        where
            K: kube::Resource<DynamicType = (), Scope: 'static>,
            K: $crate::__private::DeserializeOwned + Send + Sync + 'static,
        {
            $crate::__private::protobuf_spec(resource::<K>())
        }

        /// Describes an informer of the metadata of all objects of `K`.
        #[allow(dead_code, unreachable_pub)]
        pub fn metadata_spec<K>()
        -> $crate::__private::InformerSpec<$crate::KubeObject<kube::core::PartialObjectMeta<K>, true>>
        where
            K: kube::Resource<DynamicType = (), Scope: 'static>,
            K: $crate::__private::DeserializeOwned + Send + Sync + 'static,
        {
            $crate::__private::InformerSpec::of(resource::<K>())
        }

        /// An informer's cache, with the methods of kube's `reflector::Store`.
        #[allow(dead_code, unreachable_pub)]
        pub struct Store<K> {
            cache: ::std::sync::Arc<dyn $crate::__private::Cache<K>>,
            namespaced: bool,
        }

        #[allow(dead_code, unreachable_pub)]
        impl<K: kube::Resource> Store<K> {
            /// Reads the cache of `informer`.
            pub fn new<const METADATA_ONLY: bool>(
                informer: &$crate::__private::Informer<$crate::KubeObject<K, METADATA_ONLY>>,
            ) -> Self
            where
                K: $crate::__private::DeserializeOwned + Send + Sync + 'static,
            {
                Store { cache: ::std::sync::Arc::new(informer.lister()), namespaced: informer.resource().namespaced }
            }

            /// Returns the object, if it is cached. The namespace is ignored for a cluster-scoped kind.
            pub fn get(&self, key: &kube::runtime::reflector::ObjectRef<K>) -> Option<::std::sync::Arc<K>> {
                self.cache.get(key.namespace.as_deref().filter(|_| self.namespaced), &key.name)
            }

            /// Returns all objects.
            pub fn state(&self) -> Vec<::std::sync::Arc<K>> {
                self.cache.list()
            }

            /// Returns an object that matches.
            pub fn find(&self, predicate: impl Fn(&K) -> bool) -> Option<::std::sync::Arc<K>> {
                self.state().into_iter().find(|object| predicate(object))
            }

            /// Returns the objects that match.
            pub fn state_filter(&self, predicate: impl Fn(&K) -> bool) -> Vec<::std::sync::Arc<K>> {
                self.state().into_iter().filter(|object| predicate(object)).collect()
            }

            /// Returns the objects whose labels match.
            pub fn state_filter_selector(&self, selector: &kube::core::Selector) -> Vec<::std::sync::Arc<K>> {
                self.state_filter(|object| {
                    kube::core::SelectorExt::matches(selector, kube::ResourceExt::labels(object))
                })
            }

            /// Returns the number of objects.
            pub fn len(&self) -> usize {
                self.cache.count()
            }

            /// Returns true if there are no objects.
            pub fn is_empty(&self) -> bool {
                self.len() == 0
            }
        }

        /// An empty store, for unit tests.
        impl<K: kube::Resource<Scope: 'static> + Send + Sync + 'static> Default for Store<K> {
            fn default() -> Self {
                ::std::iter::empty::<K>().collect()
            }
        }

        /// A store of fixed objects, for unit tests. Of two with the same key, it keeps the later one.
        ///
        /// # Panics
        ///
        /// If an object has no name.
        impl<K: kube::Resource<Scope: 'static> + Send + Sync + 'static> ::std::iter::FromIterator<K> for Store<K> {
            fn from_iter<Objects: IntoIterator<Item = K>>(objects: Objects) -> Self {
                let namespaced = is_namespaced::<K>();
                let mut cache = ::std::collections::BTreeMap::new();
                for object in objects {
                    let metadata = kube::Resource::meta(&object);
                    let namespace = metadata.namespace.as_deref().filter(|_| namespaced).unwrap_or_default();
                    let name = metadata.name.as_deref().expect("an object in a Store needs metadata.name");
                    let key = $crate::__private::Key::new(namespace, name);
                    cache.insert(key, ::std::sync::Arc::new(object));
                }
                Store { cache: ::std::sync::Arc::new(cache), namespaced }
            }
        }

        impl<K> Clone for Store<K> {
            fn clone(&self) -> Self {
                Store { cache: self.cache.clone(), namespaced: self.namespaced }
            }
        }

        impl<K> ::std::fmt::Debug for Store<K> {
            fn fmt(&self, f: &mut ::std::fmt::Formatter<'_>) -> ::std::fmt::Result {
                f.debug_struct("Store").finish_non_exhaustive()
            }
        }

        /// Returns the key of the object that `reference` names.
        #[allow(dead_code, unreachable_pub)]
        pub fn key<K: kube::Resource>(reference: &kube::runtime::reflector::ObjectRef<K>) -> $crate::__private::Key {
            $crate::__private::Key::new(reference.namespace.as_deref().unwrap_or_default(), &reference.name)
        }

        /// Adapts a function for kube's `watches`. It receives copies of the old and of the new object.
        #[allow(dead_code, unreachable_pub)]
        pub fn mapper<K, Primary, Keys, const METADATA_ONLY: bool>(
            map: impl Fn(K) -> Keys + Send + Sync + 'static,
        ) -> impl $crate::__private::Mapper<$crate::KubeObject<K, METADATA_ONLY>>
        where
            K: Clone + 'static,
            Primary: kube::Resource,
            Keys: IntoIterator<Item = kube::runtime::reflector::ObjectRef<Primary>>,
        {
            $crate::__private::mapped(move |object: &$crate::__private::Obj<$crate::KubeObject<K, METADATA_ONLY>>| {
                map(K::clone(object)).into_iter().map(|reference| key(&reference)).collect::<Vec<_>>()
            })
        }

        /// Adds kube's `watches` to a controller of `Primary`.
        #[allow(dead_code, unreachable_pub)]
        pub trait WatchesKube<Primary: kube::Resource> {
            /// When an object in `informer` changes, enqueues what `map` returns for copies of its old and its new state.
            #[must_use]
            fn watches_kube<K, Keys, const METADATA_ONLY: bool>(
                self,
                informer: &$crate::__private::Informer<$crate::KubeObject<K, METADATA_ONLY>>,
                map: impl Fn(K) -> Keys + Send + Sync + 'static,
            ) -> Self
            where
                K: Clone + $crate::__private::DeserializeOwned + Send + Sync + 'static,
                Keys: IntoIterator<Item = kube::runtime::reflector::ObjectRef<Primary>>;

            /// Like [`watches_kube`](Self::watches_kube), for the changes that pass `predicate`.
            #[must_use]
            fn watches_kube_when<K, Keys, const METADATA_ONLY: bool>(
                self,
                informer: &$crate::__private::Informer<$crate::KubeObject<K, METADATA_ONLY>>,
                predicate: impl $crate::__private::Predicate<$crate::KubeObject<K, METADATA_ONLY>>,
                map: impl Fn(K) -> Keys + Send + Sync + 'static,
            ) -> Self
            where
                K: Clone + $crate::__private::DeserializeOwned + Send + Sync + 'static,
                Keys: IntoIterator<Item = kube::runtime::reflector::ObjectRef<Primary>>;
        }

        impl<Primary, const PRIMARY_METADATA_ONLY: bool> WatchesKube<Primary>
            for $crate::__private::Controller<$crate::KubeObject<Primary, PRIMARY_METADATA_ONLY>>
        where
            Primary: kube::Resource + $crate::__private::DeserializeOwned + Send + Sync + 'static,
        {
            fn watches_kube<K, Keys, const METADATA_ONLY: bool>(
                self,
                informer: &$crate::__private::Informer<$crate::KubeObject<K, METADATA_ONLY>>,
                map: impl Fn(K) -> Keys + Send + Sync + 'static,
            ) -> Self
            where
                K: Clone + $crate::__private::DeserializeOwned + Send + Sync + 'static,
                Keys: IntoIterator<Item = kube::runtime::reflector::ObjectRef<Primary>>,
            {
                self.watches(informer, mapper(map))
            }

            fn watches_kube_when<K, Keys, const METADATA_ONLY: bool>(
                self,
                informer: &$crate::__private::Informer<$crate::KubeObject<K, METADATA_ONLY>>,
                predicate: impl $crate::__private::Predicate<$crate::KubeObject<K, METADATA_ONLY>>,
                map: impl Fn(K) -> Keys + Send + Sync + 'static,
            ) -> Self
            where
                K: Clone + $crate::__private::DeserializeOwned + Send + Sync + 'static,
                Keys: IntoIterator<Item = kube::runtime::reflector::ObjectRef<Primary>>,
            {
                self.watches_when(informer, predicate, mapper(map))
            }
        }

        /// Adapts a predicate for kube's `predicate_filter`. Deletions and deletion requests always pass.
        #[allow(dead_code, unreachable_pub)]
        pub fn predicate<K, const METADATA_ONLY: bool>(
            predicate: impl kube::runtime::Predicate<K> + Send + Sync + 'static,
        ) -> $crate::__private::When<impl $crate::__private::Predicate<$crate::KubeObject<K, METADATA_ONLY>>>
        where
            K: $crate::__private::DeserializeOwned + Send + Sync + 'static,
        {
            $crate::__private::hash_changed(move |object: &K| predicate.hash_property(object))
        }

        /// Converts a result of `start_kube_with_results` to an item of the stream that kube's `run` returns.
        #[allow(
            dead_code,
            unreachable_pub,
            clippy::type_complexity,
            clippy::result_large_err,
            clippy::useless_conversion
        )]
        pub fn run_item<K: kube::Resource<DynamicType = ()>, E>(
            object: &K,
            result: ::std::result::Result<kube::runtime::controller::Action, E>,
        ) -> ::std::result::Result<
            (kube::runtime::reflector::ObjectRef<K>, kube::runtime::controller::Action),
            kube::runtime::controller::Error<E, kube::runtime::watcher::Error>,
        > {
            let reference = kube::runtime::reflector::ObjectRef::from_obj(object);
            match result {
                Ok(action) => Ok((reference, action)),
                // Some versions of kube box the reference.
                Err(error) => Err(kube::runtime::controller::Error::ReconcilerFailed(error, reference.erase().into())),
            }
        }
    };
}
