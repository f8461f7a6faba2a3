//! The part of this crate that is specific to kube 5.

use crate::FenceLayer;
use kube_client::client::ClientBuilder;
use kube_client::client::retry::RetryPolicy;
use kube_client::{Client, Config, Error};
use tower::buffer::BufferLayer;
use tower::retry::RetryLayer;

/// The size of kube's own request buffer.
const BUFFER: usize = 1024;

/// Like `kube::Client::try_from(config)`, with the write fences, `read_own_writes` and request metrics of `fences`.
///
/// `fences` is `manager.factory().client()`, or a shard's client. [`FenceLayer`] describes the behaviour. kube's retries stay
/// as `config.default_retry` says, and each of them is fenced, tracked and measured.
///
/// # Errors
///
/// If kube cannot build a client from `config`.
///
/// # Panics
///
/// Outside a tokio runtime, as kube does.
pub fn client(fences: &informer_tokio::Client, mut config: Config) -> Result<Client, Error> {
    let (layer, retries) = (FenceLayer::new(fences, &config.cluster_url), std::mem::take(&mut config.default_retry));
    let builder = ClientBuilder::try_from(config)?.with_layer(&layer);
    if !retries {
        return Ok(builder.build());
    }
    // Retrying needs a service that can be cloned, which the buffer provides.
    Ok(builder.with_layer(&BufferLayer::new(BUFFER)).with_layer(&RetryLayer::new(RetryPolicy::server_retry())).build())
}
