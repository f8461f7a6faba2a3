//! The async adapters' `Client`. `Api` and most methods come from `api::adapter`.

/// Defines an async adapter's `Client`, `Api` and `EventRecorder`.
#[macro_export]
macro_rules! async_client {
    () => {
        use crate::time::EXECUTOR;
        use crate::transport::Connector;
        use std::time::{Duration, Instant};
        use $crate::adapters::executor::{Connections, call};
        use $crate::base::sync::Arc;
        use $crate::client::api::adapter::{Attempt, ClientSettings, Response};
        use $crate::client::transport::error::Fault;
        use $crate::{Config, Error};

        /// A client of one API server. Clones, and clients derived with the `with_` methods, share its connections.
        ///
        /// ```no_run
        #[doc = $crate::doc_use!("Client, Config, DynamicObject, Error, Key, Resource")]
        ///
        /// # async fn example() -> Result<(), Error> {
        /// let client = Client::connect(Config::from_url("http://127.0.0.1:8001")?)?;
        /// let maps = client.api_of::<DynamicObject>(Resource::namespaced("", "v1", "configmaps", "ConfigMap"));
        /// let key = Key::new("default", "settings");
        /// match maps.get(&key).await {
        ///     Ok(map) => println!("{}", map.json()),
        ///     Err(error) if error.is_not_found() => println!("there is no {key}"),
        ///     Err(error) => return Err(error),
        /// }
        /// # Ok(())
        /// # }
        /// ```
        #[derive(Clone)]
        pub struct Client {
            connector: Arc<Connector>,
            settings: ClientSettings,
        }

        $crate::client_api!(async);
        #[cfg(feature = "operator")]
        $crate::__context_ext!(await);

        impl Client {
            /// Creates a client. Connections are opened when they are needed.
            ///
            /// # Errors
            ///
            /// If the certificates, keys, token or user in the configuration are invalid, or it requires an HTTP version
            /// that this adapter lacks.
            pub fn connect(config: Config) -> Result<Self, Error> {
                config.check()?;
                let settings = $crate::__private::client_settings(&config);
                Ok(Client { connector: Arc::new(Connector::new(config)?), settings })
            }

            /// The configuration of this client.
            pub fn config(&self) -> &Config {
                self.connector.route().config()
            }

            pub(crate) fn connector(&self) -> &Arc<Connector> {
                &self.connector
            }

            async fn send(&self, attempt: Attempt) -> Result<Response, Fault> {
                call(&*self.connector, attempt, self.settings.timeout).await
            }

            fn now() -> Instant {
                EXECUTOR.now()
            }

            async fn sleep(delay: Duration) {
                EXECUTOR.sleep(delay).await;
            }

            /// Drops the job if there is no runtime.
            fn spawn<F: Future<Output = ()> + Send + 'static>(job: impl FnOnce() -> F) {
                if let Some(spawn) = EXECUTOR.spawner() {
                    spawn(Box::pin(job()));
                }
            }
        }
    };
}
