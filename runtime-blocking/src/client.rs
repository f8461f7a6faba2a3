//! [`Client`]: sends API calls on the calling thread. `Api` and most methods come from `informer_runtime::client::api::adapter`.

use crate::transport::{Handle, Limits, ResponseLimit, Transport, Watcher, Wire};
use informer_runtime::base::sync::Arc;
use informer_runtime::client::api::adapter::{Attempt, ClientSettings, Response};
use informer_runtime::client::transport::error::Fault;
use informer_runtime::{Config, Error};
use std::time::{Duration, Instant};

/// A client of one API server. Clones, and clients derived with the `with_` methods, share its connections.
///
/// ```no_run
/// use informer_blocking::{Client, Config, DynamicObject, Key, Resource};
///
/// # fn example() -> Result<(), informer_blocking::Error> {
/// let client = Client::connect(Config::from_url("http://127.0.0.1:8001")?)?;
/// let maps = client.api_of::<DynamicObject>(Resource::namespaced("", "v1", "configmaps", "ConfigMap"));
/// let key = Key::new("default", "settings");
/// match maps.get(&key) {
///     Ok(map) => println!("{}", map.json()),
///     Err(error) if error.is_not_found() => println!("there is no {key}"),
///     Err(error) => return Err(error),
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Client {
    pub(crate) transport: Arc<Transport>,
    settings: ClientSettings,
}

informer_runtime::client_api!(blocking);
#[cfg(feature = "operator")]
informer_runtime::__context_ext!();

impl Client {
    /// Creates a client. Connections are opened when they are needed.
    ///
    /// # Errors
    ///
    /// If the certificates, keys, token or user in the configuration are invalid, or if it requires HTTP/2, which this
    /// runtime does not support.
    pub fn connect(config: Config) -> Result<Self, Error> {
        config.check()?;
        let settings = informer_runtime::__private::client_settings(&config);
        Ok(Client { transport: Arc::new(Transport::new(config)?), settings })
    }

    /// The configuration of this client.
    pub fn config(&self) -> &Config {
        self.transport.config()
    }

    fn send(&self, attempt: Attempt) -> Result<Response, Fault> {
        let outgoing = attempt.outgoing(self.config())?;
        let limit = ResponseLimit { deadline: attempt.deadline, timeout: self.settings.timeout };
        let limits = Limits { connect: attempt.deadline, response: Some(limit), cancellation: attempt.cancellation.0 };
        let mut incoming = self.transport.exchange(&outgoing, limits, &NoWatcher)?;
        let mut response = Response::new(incoming.head.clone());
        while let Some(chunk) = incoming.wire.chunk().map_err(|fault| limit.explain(fault))? {
            response.push(&chunk)?;
        }
        self.transport.keep(incoming, &outgoing);
        Ok(response)
    }

    fn now() -> Instant {
        Instant::now()
    }

    fn sleep(delay: Duration) {
        std::thread::sleep(delay);
    }

    /// Drops the job if no thread can be started.
    fn spawn(job: impl FnOnce() + Send + 'static) {
        let _ = std::thread::Builder::new().name("informer-events".into()).spawn(job);
    }
}

/// An API call ends by its own timeouts, so no other thread needs its socket.
struct NoWatcher;

impl Watcher for NoWatcher {
    fn dialing(&self) -> Result<(), Fault> {
        Ok(())
    }

    fn connecting(&self, _: &Handle) -> Result<(), Fault> {
        Ok(())
    }

    fn connected(&self, _: &mut Wire) -> Result<(), Fault> {
        Ok(())
    }
}
