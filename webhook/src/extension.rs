//! Connects [`Webhooks`] to the commands of an operator.

use crate::manifests::{CERTIFICATE_FOLDER, Printer};
use crate::server::{Server, runtime};
use crate::{BoxError, Webhooks, certificate};
use informer_core::operator::Need;
use informer_runtime::__private::{AnyOperator, AnyWebhooks, Installation, ServeOptions, WEBHOOK_PORT, bind};
use informer_tokio::Client;
use serde_json::Value;
use std::io;
use std::net::Ipv6Addr;
use std::sync::Arc;

/// Adds the method [`webhooks`](Self::webhooks) to the `Operator` of each adapter.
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
    fn needs(&self) -> &[Need] {
        &self.needs
    }

    fn definitions(&self, installation: &Installation) -> Result<Vec<Value>, BoxError> {
        Printer::new(self, installation, None)?.definitions()
    }

    fn objects(&self, installation: &Installation, deployment: Value) -> Result<Vec<Value>, BoxError> {
        Printer::new(self, installation, None)?.objects(deployment)
    }

    fn serve(&self, options: ServeOptions) -> Result<(), BoxError> {
        let webhooks = self.with_plain_conversions(&options.definitions);
        // The caller may be inside a runtime of its own.
        let thread = std::thread::spawn(move || {
            let runtime = runtime()?;
            let result = runtime.block_on(serve(webhooks, options));
            // A function that hangs must not delay the exit.
            runtime.shutdown_background();
            result
        });
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

async fn serve(webhooks: Webhooks, options: ServeOptions) -> Result<(), BoxError> {
    let client = options.config.and_then(|config| Ok(Client::connect(config)?));
    let client = if webhooks.needs.is_empty() { client.map_err(|error| error.to_string()) } else { Ok(client?) };
    let certificate = certificate::follow(options.certificate_folder.unwrap_or(CERTIFICATE_FOLDER.into()))?;
    let terminated = sigterm()?;
    let address = options.address.unwrap_or((Ipv6Addr::UNSPECIFIED, WEBHOOK_PORT).into());
    let listener = bind(address).map_err(|error| format!("cannot listen on {address}: {error}"))?;
    tracing::info!("serving webhooks on {}", listener.local_addr()?);
    Ok(Server::new(webhooks, client).run(listener, certificate, terminated).await?)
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
