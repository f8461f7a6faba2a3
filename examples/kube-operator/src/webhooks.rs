//! The HTTPS server for the webhooks in [`reviews`].

pub mod reviews;

use crate::Result;
use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::routing::post;
use axum_server::Handle;
use axum_server::tls_rustls::RustlsConfig;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// An admission review has the old and the new object, of up to 3 MiB each.
const MAX_ADMISSION_BODY: usize = 7 << 20;
/// A conversion review can have all objects of a list.
const MAX_CONVERSION_BODY: usize = 256 << 20;
/// Polling also notices how the kubelet updates a mounted Secret, which is by replacing a symbolic link.
const RELOAD_INTERVAL: Duration = Duration::from_secs(5);
/// The API server's default timeout for a webhook.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Serves the webhooks until `stop` completes. If `WEBHOOK_CERT_DIR` is not set, it only waits for that.
pub async fn serve_until(stop: impl Future<Output = ()>) -> Result {
    let Some(directory) = std::env::var_os("WEBHOOK_CERT_DIR").map(PathBuf::from) else {
        stop.await;
        return Ok(());
    };
    let address = std::env::var("WEBHOOK_ADDRESS").unwrap_or_else(|_| "[::]:9443".into());
    let address: SocketAddr = address.parse().map_err(|error| format!("WEBHOOK_ADDRESS {address:?}: {error}"))?;
    let (certificate, key) = (directory.join("tls.crt"), directory.join("tls.key"));
    let tls = RustlsConfig::from_pem_file(&certificate, &key).await;
    let tls = tls.map_err(|error| format!("cannot load the webhook certificate in {directory:?}: {error}"))?;

    let routes = Router::new()
        .route("/validate", post(reviews::validate).layer(DefaultBodyLimit::max(MAX_ADMISSION_BODY)))
        .route("/default", post(reviews::set_defaults).layer(DefaultBodyLimit::max(MAX_ADMISSION_BODY)))
        .route("/convert", post(reviews::convert).layer(DefaultBodyLimit::max(MAX_CONVERSION_BODY)));
    let handle = Handle::new();
    let server = axum_server::bind_rustls(address, tls.clone()).handle(handle.clone());
    let server = server.serve(routes.into_make_service());
    let drain = async {
        stop.await;
        handle.graceful_shutdown(Some(DRAIN_TIMEOUT));
        std::future::pending::<Infallible>().await
    };
    tokio::select! {
        result = server => Ok(result.map_err(|error| format!("cannot serve webhooks at {address}: {error}"))?),
        never = drain => match never {},
        never = reload(&tls, &certificate, &key) => match never {},
    }
}

/// A certificate that is unreadable or does not match the key, as in the middle of a rotation, leaves the old one in use.
async fn reload(tls: &RustlsConfig, certificate: &Path, key: &Path) -> Infallible {
    loop {
        tokio::time::sleep(RELOAD_INTERVAL).await;
        if let Err(error) = tls.reload_from_pem_file(certificate, key).await {
            tracing::warn!("keeping the old webhook certificate: {error}");
        }
    }
}
