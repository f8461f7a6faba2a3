//! The adapters' `Factory`.

/// Adds the methods that all adapters share to `Factory`, which has the field `inner`. The arguments are the adapter's
/// source trait and the `Source` constructor for it.
#[macro_export]
macro_rules! factory_methods {
    ($source:ident, $erase:ident $(, $async:ident $await:ident)?) => {
        mod common {
            use super::Factory;
            use crate::{Client, Error, FactoryOptions, Informer, InformerSpec};
            use crate::caching::Leased;
            use crate::monitoring::Lagging;
            use crate::sources::{FedSpec, Feeder};
            use crate::{Object, Resource};
            use crate::monitoring::Health;
            use std::time::Duration;
            use $crate::base::sync::Arc;
            use $crate::base::sync::WaitGroup;

            impl $crate::informers::factory::any_factory::AnyFactory for Factory {
                fn connect(config: $crate::Config) -> Result<Self, Error> {
                    Client::connect(config).map(Factory::new)
                }

                fn start_informers(&self) {
                    self.start();
                }

                fn core(&self) -> &$crate::informers::factory::FactoryCore {
                    &self.inner.core
                }
            }

            impl Factory {
                /// Creates a factory with default options. Nothing runs until [`start`](Self::start).
                ///
                /// See the example on [`Factory`].
                #[doc(alias = "NewSharedInformerFactory")]
                pub fn new(client: Client) -> Self {
                    Factory::with_options(client, FactoryOptions::default())
                }

                /// Returns the shared informer for objects of type `T`. A new informer starts with the next
                /// [`start`](Self::start).
                ///
                /// See the example on [`Factory`].
                ///
                /// # Panics
                ///
                /// If [`try_informer`](Self::try_informer) would fail.
                #[doc(alias = "InformerFor")]
                #[track_caller]
                pub fn informer<T: Object>(&self) -> Informer<T> {
                    self.informer_with(InformerSpec::new())
                }

                /// Returns the shared informer that `spec` describes, for example one limited to a namespace. A new
                /// informer starts with the next [`start`](Self::start).
                ///
                /// See the example on [`InformerSpec`].
                ///
                /// # Panics
                ///
                /// If [`try_informer`](Self::try_informer) would fail.
                #[track_caller]
                pub fn informer_with<T: Send + Sync + 'static>(&self, spec: InformerSpec<T>) -> Informer<T> {
                    match self.try_informer(spec) {
                        Ok(informer) => informer,
                        Err(error) => panic!("{error}"), // not in a closure, which would hide the caller's location
                    }
                }

                /// Returns the shared informer for `resource`. Use it with types that can hold any resource, such as
                /// [`DynamicObject`](crate::DynamicObject).
                ///
                /// # Panics
                ///
                /// If [`try_informer`](Self::try_informer) would fail.
                #[doc(alias = "ForResource")]
                #[track_caller]
                pub fn informer_of<T: Object>(&self, resource: Resource) -> Informer<T> {
                    self.informer_with(InformerSpec::of(resource))
                }

                /// Like [`informer_with`](Self::informer_with), but returns an error instead of panicking.
                ///
                /// # Errors
                ///
                /// If an informer for the same type and scope exists with different options, the factory has stopped, or
                /// the factory is [offline](Self::offline).
                pub fn try_informer<T: Send + Sync + 'static>(
                    &self,
                    spec: InformerSpec<T>,
                ) -> Result<Informer<T>, Error> {
                    Ok(Informer::new(self.inner.core.informer(spec)?, Arc::clone(&self.inner)))
                }

                /// Waits until every informer that was requested before this call has completed its first list.
                ///
                /// Handlers may still be processing that list. [`Informer::synced`] waits for one informer only.
                ///
                /// See the example on [`Factory`].
                ///
                /// # Errors
                ///
                /// - [`Error::NotSynced`], with the reason for each informer, after `within`. It is returned
                ///   immediately if the factory was never started, or a driver has panicked.
                /// - [`Error::Stopped`] if the factory stops before they have synced. Once they have, a stop is not an error.
                /// - [`Error::WouldDeadlock`] inside a handler or reconciler.
                #[doc(alias = "WaitForCacheSync", alias = "wait_until_ready")]
                pub $($async)? fn synced(&self, within: Duration) -> Result<(), Error> {
                    self.inner.synced(within)$(.$await)?
                }

                /// Stops everything, and waits until all tasks or threads, handler calls and reconciles have ended. Caches stay readable.
                ///
                /// Notifications that a handler has not received yet are discarded. To deliver them first, call `drain` or
                /// `drain_async` on its [`Registration`](crate::handlers::Registration).
                ///
                /// See the example on [`Factory`].
                ///
                /// # Errors
                ///
                /// - [`Error::StillRunning`] if user code is still running after `within`. A warning names each handler that has not
                ///   returned. You can call `stop` again.
                /// - [`Error::WouldDeadlock`] inside a handler or reconciler, and nothing is stopped. Use
                ///   [`request_stop`](Self::request_stop) there.
                #[doc(alias = "Shutdown")]
                pub $($async)? fn stop(&self, within: Duration) -> Result<(), Error> {
                    self.inner.stop(within)$(.$await)?
                }

                /// Waits until every cache contains all writes that the server had completed before this call.
                ///
                /// It costs each informer a consistent read. A [`Manager`](crate::Manager) does this when it starts to lead; call it if you
                /// have your own election. Manually populated informers and forbidden namespaces of a multi-namespace informer are skipped.
                /// A lookup in such a namespace returns [`Lookup::Unknown`](crate::Lookup::Unknown) for a missing object.
                ///
                /// # Errors
                ///
                /// [`Error::NotSynced`] and [`Error::Stopped`], as for [`synced`](Self::synced).
                pub $($async)? fn catch_up(&self, timeout: Duration) -> Result<(), Error> {
                    self.inner.catch_up(timeout)$(.$await)?
                }

                /// Creates a factory without a server, for a program or test whose informers are all [fed](Self::fed).
                ///
                /// Requesting an informer that needs a server fails with [`Error::Offline`]. Every request through the
                /// factory's [client](Self::client) fails too.
                ///
                /// ```
                #[doc = $crate::doc_use!("DynamicObject, Error, Factory, InformerSpec, sources::FedSpec")]
                ///
                /// let factory = Factory::offline();
                /// let (pods, _feeder) = factory.fed(FedSpec::<DynamicObject>::of("pods".parse()?))?;
                /// assert!(pods.lister().is_empty());
                ///
                /// let services = factory.lease::<DynamicObject>(InformerSpec::of("services".parse()?));
                /// assert!(matches!(services, Err(Error::Offline(scope)) if scope == "services"));
                /// # Ok::<(), Error>(())
                /// ```
                pub fn offline() -> Self {
                    Factory::offline_with(FactoryOptions::default())
                }

                /// Creates an [offline](Self::offline) factory with options, such as an observer.
                pub fn offline_with(options: FactoryOptions) -> Self {
                    Factory::with_options(Client::offline(), options)
                }

                /// Returns a reference-counted handle to the informer that `spec` describes. It is not a Kubernetes Lease.
                ///
                /// The informer stops when the last such handle is dropped, unless it was also requested without one.
                /// [`Informer::synced`] has an example. For leader election, see [`LeaderElection`](crate::LeaderElection).
                ///
                /// A read more than a minute after that stop panics. Call `factory.start()`, and then `synced` on the
                /// informer, because the factory's `synced` would also wait for all other informers. If the kind's CRD
                /// can be removed, make the spec `optional`. Otherwise the cache keeps its last objects, and the
                /// informer reports 404 until the CRD is back.
                ///
                /// # Errors
                ///
                /// The same as [`try_informer`](Self::try_informer).
                #[doc(alias = "refcount", alias = "RemoveInformer")]
                pub fn lease<T: Send + Sync + 'static>(
                    &self,
                    spec: InformerSpec<T>,
                ) -> Result<Leased<Informer<T>>, Error> {
                    let (handle, lease) = self.inner.core.lease(spec)?;
                    Ok(Leased::new(Informer::new(handle, Arc::clone(&self.inner)), lease))
                }

                /// Creates one informer for several namespaces, and a handle that adds and removes them while it runs.
                ///
                /// Each namespace has its own list and watch, so no cluster-wide permission is needed, and a failure in
                /// one does not stop the others. Every call creates a new informer; clone it to share it.
                ///
                /// It syncs when one namespace is listed and each of the others is listed, forbidden, or has failed for
                /// 30 s. A controller reconciles a key only while its namespace
                /// [is ready](crate::monitoring::NamespaceStatus::is_ready) in all such sources.
                ///
                /// ```
                #[doc = $crate::doc_use!("DynamicObject, Error, Factory, InformerSpec")]
                /// # fn example(factory: &Factory) -> Result<(), Error> {
                /// let spec = InformerSpec::<DynamicObject>::of("pods".parse()?);
                /// let (pods, namespaces) = factory.multi_namespace(spec, ["shop", "billing"])?;
                /// pods.handle(|event| println!("{event} ({:?})", event.cause()));
                /// factory.start();
                /// namespaces.add("search")?;
                /// namespaces.remove("billing");
                /// # Ok(())
                /// # }
                /// ```
                ///
                /// # Errors
                ///
                /// [`Error::InvalidSpec`] for an invalid name, more than 4,096 namespaces, a cluster-scoped resource, or a
                /// spec with a namespace or saved state. Otherwise the same as [`try_informer`](Self::try_informer).
                ///
                /// An empty set syncs at once. `wait_for` uses the version of the key's namespace, and `at_least` waits for all
                /// namespaces, which takes until the next bookmark if one is quiet. A cluster-scoped key of a controller waits
                /// until all namespaces in the set are ready. It is not enqueued by a removal, but its later reconciles no longer
                /// see that namespace.
                #[doc(alias = "DefaultNamespaces", alias = "MultiNamespacedCacheBuilder")]
                pub fn multi_namespace<T: Send + Sync + 'static>(
                    &self,
                    spec: InformerSpec<T>,
                    namespaces: impl IntoIterator<Item = impl AsRef<str>>,
                ) -> Result<(Informer<T>, crate::caching::Namespaces), Error> {
                    let (handle, namespaces) = self.inner.core.multi_namespace(spec, namespaces)?;
                    Ok((Informer::new(handle, Arc::clone(&self.inner)), namespaces))
                }

                /// Creates an informer that lists and watches `source` instead of the API server. It starts with the next
                /// [`start`](Self::start), and works in an [offline](Self::offline) factory.
                ///
                /// The spec's resync period, transforms, backoff and saved state apply. Its list strategy, page size and
                /// watch timeouts do not: a list is one call, and a watch lasts until the source ends it.
                ///
                /// # Errors
                ///
                /// If `spec` has a namespace or selector, an informer for this type and resource already exists, or the
                /// factory has stopped.
                #[doc(alias = "NewSharedIndexInformer", alias = "NewReflector")]
                pub fn informer_from<T: Send + Sync + 'static>(
                    &self,
                    source: impl crate::$source,
                    spec: InformerSpec<T>,
                ) -> Result<Informer<T>, Error> {
                    let source = $crate::informers::informer::source::Source::$erase(source);
                    Ok(Informer::new(self.inner.core.informer_from(&source, spec)?, Arc::clone(&self.inner)))
                }

                /// Creates an informer that you populate yourself through the returned [`Feeder`].
                ///
                /// Use it to cache data that does not come from Kubernetes, or to test a controller without a server, as in
                /// the example on [`Factory`].
                ///
                /// # Errors
                ///
                /// If an informer for this type and resource already exists, or the factory has stopped.
                pub fn fed<T: Send + Sync + 'static>(
                    &self,
                    spec: FedSpec<T>,
                ) -> Result<(Informer<T>, Feeder<T>), Error> {
                    let (handle, feeder) = self.inner.core.fed(spec)?;
                    Ok((Informer::new(handle, Arc::clone(&self.inner)), feeder))
                }

                /// Lists the informers that have not completed their first list or whose driver has died, with the reasons.
                #[doc(hidden)] // `health` reports this too
                pub fn lagging(&self) -> Vec<Lagging> {
                    self.inner.core.lagging()
                }

                /// Returns whether each cache is being kept up to date. Unlike [`lagging`](Self::lagging), it shows an outage
                /// after the first sync.
                pub fn health(&self) -> Health {
                    self.inner.core.health()
                }

                /// Stops everything and cancels the running reconciles, without waiting. Call it when `stop` has timed out.
                ///
                /// Async reconciles are dropped at their next `await`; on threads,
                /// [`Context::is_cancelled`](crate::Context::is_cancelled) becomes true. Further writes from a reconciler's
                /// thread or task fail as not sent. A request that was already sent can still be applied.
                pub fn abort(&self) {
                    self.inner.core.abort();
                    self.request_stop();
                }

                /// Asks all informers, handlers and controllers to stop, without waiting. Running handler calls and
                /// reconciles complete, and no new ones start. It can be called from anywhere, including a handler.
                pub fn request_stop(&self) {
                    self.inner.request_stop();
                }

                /// Returns true once a stop has been requested.
                pub fn is_stopping(&self) -> bool {
                    self.inner.core.is_stopping()
                }

                /// For tests: suspends the drivers. Responses queue up in order and timers wait.
                #[doc(hidden)]
                pub fn hold(&self, held: bool) {
                    self.inner.core.hold(held);
                }

                /// For tests: the wait group that a stop waits for.
                #[doc(hidden)]
                pub fn wait_group(&self) -> Arc<WaitGroup> {
                    Arc::clone(self.inner.core.wait_group())
                }
            }
        }
    };
}

/// Defines an async adapter's `Factory`, with extra documentation. The adapter adds `start`.
#[macro_export]
macro_rules! async_factory {
    ($(#[$doc:meta])*) => {
        use crate::{Client, FactoryOptions};
        use std::fmt;
        use $crate::adapters::executor::AsyncFactory;
        use $crate::informers::factory::FactoryCore;
        use $crate::base::sync::Arc;

        /// Creates, starts and stops informers that share a client. There is one informer per type and scope, however
        /// often it is requested.
        ///
        /// A factory is cheap to clone. Dropping the last clone [stops everything](Factory::request_stop): informers,
        /// listers and controllers do not keep it running. Unless it was stopped first, a read of a cache more than 10 s
        /// later panics. It can be dropped outside the async runtime.
        ///
        /// ```no_run
        #[doc = $crate::doc_use!("Client, DynamicObject, Error, Factory, Resource")]
        /// use std::time::Duration;
        ///
        /// # async fn example() -> Result<(), Error> {
        /// let factory = Factory::new(Client::connect_default()?);
        /// let nodes = factory.informer_of::<DynamicObject>(Resource::cluster("", "v1", "nodes", "Node"));
        /// factory.start();
        /// factory.synced(Duration::from_secs(30)).await?;
        /// println!("{} nodes", nodes.lister().len());
        /// factory.stop(Duration::from_secs(5)).await
        /// # }
        /// ```
        ///
        $(#[$doc])*
        #[doc(alias = "SharedInformerFactory")]
        #[derive(Clone)]
        pub struct Factory {
            pub(crate) inner: Arc<AsyncFactory>,
            client: Client,
            _owner: Arc<Owner>,
        }

        /// Dropped with the last `Factory`. Tasks and informers do not hold it.
        struct Owner(Arc<AsyncFactory>);

        impl Drop for Owner {
            fn drop(&mut self) {
                self.0.core.report_drop();
                self.0.request_stop();
            }
        }

        $crate::factory_methods!(AsyncListerWatcher, from_async, async await);

        impl Factory {
            /// Creates a factory with options, such as an observer.
            #[doc(alias = "NewSharedInformerFactoryWithOptions")]
            pub fn with_options(client: Client, mut options: FactoryOptions) -> Self {
                options.async_runtime = Some(crate::time::RUNTIME);
                let options = $crate::__private::with_factory_client(options, client.clone());
                let core = FactoryCore::new(client.config().clone(), options);
                let inner = Arc::new(AsyncFactory::new(core, crate::time::EXECUTOR, client.connector().clone()));
                Factory { _owner: Arc::new(Owner(Arc::clone(&inner))), inner, client }
            }

            /// Returns the client that the factory was created with.
            pub fn client(&self) -> &Client {
                &self.client
            }

            pub(crate) fn run_follower<T: Send + Sync + 'static>(&self, follower: $crate::__private::Follower<T>) {
                let client = self.client.clone();
                let discover = move || {
                    let client = client.clone();
                    async move { client.discover().await }
                };
                self.inner.spawn(None, || false, Arc::clone(&self.inner).follow_kinds(follower, discover));
            }

            /// Returns how many of this factory's tasks are running.
            pub fn tasks(&self) -> usize {
                self.inner.core.wait_group().count()
            }
        }

        impl fmt::Debug for Factory {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "factory of a {:?}", self.client)
            }
        }
    };
}
