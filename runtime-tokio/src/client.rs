//! [`Client`] and [`Api`]: requests to one API server.

informer_runtime::async_client!();

/// The fences and hooks of `client`, for another library's client of the server at `url`.
#[cfg(feature = "operator")]
pub fn external_client(client: &Client, url: &str) -> informer_runtime::__private::ExternalClient {
    informer_runtime::__private::ExternalClient::new(&client.settings, url)
}
