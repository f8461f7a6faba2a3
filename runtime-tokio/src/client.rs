//! [`Client`]: sends API calls on tokio. `Api` and most methods come from `informer_runtime::api::adapter`.

use crate::transport::Connector;
use informer_runtime::api::adapter::{Attempt, ClientSettings, Response};
use informer_runtime::sync::Arc;
use informer_runtime::transport::error::Fault;
use informer_runtime::{Config, Error};
use std::future::ready;
use std::time::{Duration, Instant};

/// A client of one API server. Clones, and clients derived with the `with_` methods, share its connections.
///
/// ```no_run
/// use informer_tokio::{Client, Config, DynamicObject, Key, Resource};
///
/// # async fn example() -> Result<(), informer_tokio::Error> {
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

informer_runtime::client_api!(async);

impl Client {
    /// Creates a client. Connections are opened when they are needed.
    ///
    /// # Errors
    ///
    /// If the certificates, keys, token or user in the configuration are invalid.
    pub fn connect(config: Config) -> Result<Self, Error> {
        config.check()?;
        Ok(Client { connector: Arc::new(Connector::new(config)?), settings: ClientSettings::default() })
    }

    /// The configuration of this client.
    pub fn config(&self) -> &Config {
        self.connector.config()
    }

    pub(crate) fn connector(&self) -> &Arc<Connector> {
        &self.connector
    }

    async fn send(&self, attempt: Attempt) -> Result<Response, Fault> {
        // Boxed, so that the future of every verb stays small.
        let response = tokio::time::timeout_at(attempt.deadline.into(), Box::pin(self.exchange(attempt))).await;
        response.map_err(|_| Fault::broken(format_args!("no response within {:?}", self.settings.timeout)))?
    }

    async fn exchange(&self, attempt: Attempt) -> Result<Response, Fault> {
        let prepared = self.connector.prepare(move |config| attempt.outgoing(config)).await;
        let outgoing = prepared.ok_or_else(|| Fault::broken("the runtime is shutting down"))??;
        let mut answer = self.connector.send(&outgoing, self.settings.timeout, || ready(())).await?;
        let mut response = Response::new(answer.head.clone());
        while let Some(chunk) = answer.part().await {
            response.push(&chunk?)?;
        }
        self.connector.finished(answer, outgoing.watch).await;
        Ok(response)
    }

    fn now() -> Instant {
        tokio::time::Instant::now().into_std()
    }

    async fn sleep(delay: Duration) {
        tokio::time::sleep(delay).await;
    }

    /// Drops the job if there is no runtime.
    fn spawn<F: Future<Output = ()> + Send + 'static>(job: impl FnOnce() -> F) {
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(job());
        }
    }
}
