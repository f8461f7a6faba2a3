//! The adapters' `RunningInformer`.

/// Defines an adapter's `RunningInformer`. The arguments are its source trait and, for an async adapter, `async await`.
#[macro_export]
macro_rules! running_informer {
    ($source:ident $(, $async:tt $await:tt)?) => {
        use crate::{Client, Error, Factory, Informer, InformerSpec, Notification};
        use crate::handlers::Registration;
        use std::fmt;
        use std::ops::Deref;
        use std::time::Duration;

        /// An informer with one handler and its own cache, which runs without a [`Factory`] until it is dropped.
        ///
        /// It dereferences to [`Informer`], so it has listers and indexes. Use a factory to share informers or to set an
        /// observer. Unless it was stopped first, a read of the cache more than a minute after the drop panics.
        ///
        /// ```no_run
        #[doc = $crate::doc_use!("Client, DynamicObject, Error, InformerSpec, RunningInformer")]
        ///
        /// let spec = InformerSpec::<DynamicObject>::of("pods".parse()?);
        /// let pods = RunningInformer::start(Client::connect_default()?, spec, |event| println!("{event}"))?;
        /// println!("{} pods so far", pods.lister().len());
        /// # Ok::<(), Error>(())
        /// ```
        #[doc(alias = "NewInformer", alias = "NewIndexerInformer", alias = "NewInformerWithOptions")]
        #[must_use = "dropping this stops the informer"]
        pub struct RunningInformer<T> {
            informer: Informer<T>,
            registration: Registration,
            factory: Factory,
        }

        impl<T: Send + Sync + 'static> RunningInformer<T> {
            /// Starts the informer that `spec` describes. `handler` runs as described for [`Informer::handle`].
            ///
            /// # Errors
            ///
            /// The same as [`Factory::try_informer`].
            ///
            /// # Panics
            ///
            /// If [`Factory::start`] would panic.
            #[track_caller]
            pub fn start(
                client: Client,
                spec: InformerSpec<T>,
                handler: impl FnMut(&Notification<T>) + Send + 'static,
            ) -> Result<Self, Error> {
                Self::start_with(client, spec, |informer| informer.handle(handler))
            }

            /// Like [`start`](Self::start), but calls `setup` first to add the handler. Use it for a handler that has
            /// options or captures the informer's lister or indexes.
            ///
            /// # Errors
            ///
            /// The same as [`Factory::try_informer`].
            #[track_caller]
            pub fn start_with(
                client: Client,
                spec: InformerSpec<T>,
                setup: impl FnOnce(&Informer<T>) -> Registration,
            ) -> Result<Self, Error> {
                let factory = Factory::new(client);
                let informer = factory.try_informer(spec)?;
                let registration = setup(&informer);
                factory.start();
                Ok(RunningInformer { informer, registration, factory })
            }

            /// Like [`start`](Self::start), but reads from a custom source instead of an API server.
            ///
            /// # Errors
            ///
            /// The same as [`Factory::informer_from`].
            #[track_caller]
            pub fn start_from(
                source: impl crate::$source,
                spec: InformerSpec<T>,
                handler: impl FnMut(&Notification<T>) + Send + 'static,
            ) -> Result<Self, Error> {
                let factory = Factory::offline();
                let informer = factory.informer_from(source, spec)?;
                let registration = informer.handle(handler);
                factory.start();
                Ok(RunningInformer { informer, registration, factory })
            }

            /// Returns the handler's registration, which reports when the handler has processed the first list.
            pub fn registration(&self) -> &Registration {
                &self.registration
            }

            /// Waits until the cache holds the first list.
            ///
            /// # Errors
            ///
            /// The same as [`Factory::synced`].
            pub $($async)? fn synced(&self, within: Duration) -> Result<(), Error> {
                self.informer.synced(within)$(.$await)?
            }

            /// Stops the informer and waits for a running handler call to return. The cache stays readable.
            ///
            /// # Errors
            ///
            /// The same as [`Factory::stop`].
            pub $($async)? fn stop(&self, within: Duration) -> Result<(), Error> {
                self.factory.stop(within)$(.$await)?
            }
        }

        impl<T> Drop for RunningInformer<T> {
            fn drop(&mut self) {
                $crate::__private::abandon_running_informer(&self.factory.inner.core);
                // Without this, the factory would warn that it was dropped while running.
                self.factory.request_stop();
            }
        }

        impl<T> Deref for RunningInformer<T> {
            type Target = Informer<T>;

            fn deref(&self) -> &Informer<T> {
                &self.informer
            }
        }

        impl<T> fmt::Debug for RunningInformer<T> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.informer.fmt(f)
            }
        }
    };
}
