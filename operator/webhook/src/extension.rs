//! Connects [`Webhooks`] to the commands of an operator.

use crate::conversion::Definition;
use crate::manifests::{CERTIFICATE_FOLDER, Printer};
use crate::readiness::{DEFINITIONS, StartupCheck};
use crate::server::{Server, on_new_thread, runtime};
use crate::{BoxError, Webhooks, certificate, outage};
use informer_core::Key;
use informer_operator::Need;
use informer_runtime::__private::{AnyOperator, AnyWebhooks, Installation, ServeOptions, WEBHOOK_PORT, bind};
use informer_tokio::{Client, Config};
use serde_json::Value;
use std::io;
use std::net::Ipv6Addr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// How long `check` looks for a server that is down. Its other parts report an API server that does not respond.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// Adds the method [`webhooks`](Self::webhooks) to the `Operator` of each adapter.
///
/// # Running outside a cluster
///
/// The command `webhooks` runs the webhook server. `--listen` sets its address, and `--cert-dir` the folder of
/// `tls.crt` and `tls.key`.
///
/// The command `run` starts the controllers, and serves no webhooks. So before you use `run` on your own machine with a
/// CRD that has a converter, install the webhook server in the cluster.
///
/// The manifests always point the API server at the Service in the cluster. To have a local API server call your
/// functions, use `install` in a test.
///
/// In a program that uses `Operator::main_with`, the commands and flags for webhooks work, but `--help` does not list
/// them.
///
/// # Limits of the server
///
/// These limits are fixed. The server has four paths: for validators, mutators, Pod mutators and converters. A slow
/// function on one path therefore does not starve the others.
///
/// - A request's body can have 7 MiB for admission, and 256 MiB for conversion. A larger one gets 413.
/// - The body must arrive within 5 s for admission, and 20 s for conversion. A slower one gets 408.
/// - An object can be nested 127 levels deep. An object to convert can have 3 MiB, without its `managedFields`.
/// - A request's functions have 8 s for admission, and 25 s for conversion.
/// - A path runs 64 calls at once, and further calls wait. If 32 calls hang on one path, the liveness probe fails.
/// - A path keeps 256 MiB of bodies in memory, and further requests get 503.
/// - The server takes 4,096 connections, and closes a connection after 100 idle seconds.
/// - After SIGTERM it serves for 15 s more, because the API server keeps using its open connections.
///
/// # What messages reveal
///
/// An object can hold secrets, so the library's own messages and log lines quote none of its values. They can contain
/// names:
///
/// - A refusal can name the object, a key of one of its maps, or another object that your function has tried to read.
/// - The refusal of a mutator's edit of a list names a field, which can be a map's key. This refusal is also logged.
///
/// # Metrics
///
/// - `controller_runtime_webhook_requests_total` (`webhook`, `code`): Requests by path and HTTP status. An error that
///   your function returns has the status 200, and so has a failed conversion. A request that its caller cancels is not
///   counted.
/// - `controller_runtime_webhook_latency_seconds` (`webhook`): Histogram of the time to respond.
/// - `informer_webhook_certificate_expiration_timestamp_seconds`: When the certificate in use expires.
/// - `informer_webhook_certificate_lifetime_seconds`: The whole period for which that certificate is valid.
///
/// # Certificates
///
/// The server reads `tls.crt` and `tls.key` every 5 s. If they do not match, it keeps the last pair that did.
pub trait WithWebhooks: AnyOperator {
    /// Gives the operator's program the command `webhooks`, and adds their objects to its manifests.
    ///
    /// # Panics
    ///
    /// If the operator has webhooks already.
    #[must_use]
    fn webhooks(mut self, webhooks: Webhooks) -> Self {
        let earlier = self.program().webhooks.replace(Arc::new(webhooks));
        assert!(earlier.is_none(), "an operator has one Webhooks; add all functions to that");
        self
    }
}

impl<O: AnyOperator> WithWebhooks for O {}

#[doc(hidden)]
impl AnyWebhooks for Webhooks {
    fn needs(&self, definitions: &[Value]) -> Vec<Need> {
        let mut needs = self.needs.clone();
        if !self.is_unguarded {
            // Also those without a conversion, since a later release may have given them one.
            let read =
                |definition| Need::new(DEFINITIONS, &["get"]).named(Definition(definition).name()).cluster_wide();
            needs.extend(definitions.iter().map(read));
        }
        for kind in self.validated_kinds() {
            if Definition::find(definitions, kind).is_some_and(|it| !it.scalable_versions().is_empty()) {
                needs.push(Need::new(kind.clone(), &["get"]));
            }
        }
        needs
    }

    fn check(&self, config: Config, name: &str, definitions: &[Value]) -> Result<Vec<String>, BoxError> {
        block_on(async {
            let client = Client::connect(config)?;
            Ok(timeout(CHECK_TIMEOUT, outage::warnings(&client, name, definitions)).await.unwrap_or_default())
        })
    }

    fn definitions(&self, installation: &Installation) -> Result<Vec<Value>, BoxError> {
        Printer::new(self, installation, None)?.definitions()
    }

    fn objects(&self, installation: &Installation, deployment: Value) -> Result<Vec<Value>, BoxError> {
        Printer::new(self, installation, None)?.objects(deployment)
    }

    fn serve(&self, options: ServeOptions) -> Result<(), BoxError> {
        block_on(serve(self, options))
    }
}

/// Runs `work` on a new thread, because the caller may be inside a runtime of its own.
fn block_on<T: Send>(work: impl Future<Output = Result<T, BoxError>> + Send) -> Result<T, BoxError> {
    let run = || {
        let runtime = runtime()?;
        let result = runtime.block_on(work);
        // A function that hangs must not delay the exit.
        runtime.shutdown_background();
        result
    };
    on_new_thread(run)?
}

async fn serve(webhooks: &Webhooks, options: ServeOptions) -> Result<(), BoxError> {
    let service = Key::new(options.config.as_ref().map_or("", |config| &config.namespace), &options.name);
    let client = options.config.and_then(|config| Ok(Client::connect(config)?));
    let client = if webhooks.needs.is_empty() { client.map_err(|error| error.to_string()) } else { Ok(client?) };
    let certificate = certificate::follow(options.certificate_folder.unwrap_or(CERTIFICATE_FOLDER.into()))?;
    let terminated = sigterm()?;
    let address = options.address.unwrap_or((Ipv6Addr::UNSPECIFIED, WEBHOOK_PORT).into());
    let listener = bind(address).map_err(|error| format!("cannot listen on {address}: {error}"))?;
    tracing::info!("serving webhooks on {}", listener.local_addr()?);
    let (sender, obstacle) = tokio::sync::watch::channel(None);
    match client.clone() {
        _ if webhooks.is_unguarded || options.definitions.is_empty() => drop(sender),
        Ok(client) => {
            let definitions = options.definitions.clone();
            tokio::spawn(StartupCheck { webhooks: webhooks.clone(), definitions, client, service }.run(sender));
        }
        Err(error) => {
            tracing::warn!("the version guard cannot check the CRDs: {error}");
            drop(sender);
        }
    }
    let webhooks = webhooks.with_definitions(&options.definitions);
    Ok(Server::new(webhooks, client, obstacle, certificate).run(listener, terminated).await?)
}

#[cfg(unix)]
fn sigterm() -> io::Result<impl Future<Output = ()>> {
    let mut signal = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
    Ok(async move { _ = signal.recv().await })
}

#[cfg(not(unix))]
fn sigterm() -> io::Result<impl Future<Output = ()>> {
    Ok(std::future::pending())
}
