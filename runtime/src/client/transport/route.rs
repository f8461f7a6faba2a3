//! [`Route`]: everything that an adapter needs to reach one server, except the sockets.
//!
//! For each request, an adapter adds the credentials with `authorize` or [`Route::authorize_blocking`]. It chooses a
//! connection with the [`Attempts`] from [`Route::begin`], and reports the status to [`Route::responded`].
//!
//! For each new connection, it calls [`Route::reload_files`], opens a socket to [`Route::first_hop`], and runs the
//! [`Route::handshakes`] that apply: TLS with the proxy, a tunnel through the proxy, and TLS with the server.
//!
//! A *plugin* is a kubeconfig's source of expiring credentials: an `exec` command, or an OIDC issuer.

use super::error::Fault;
use super::request::{Outgoing, sensitive};
use super::reuse::Attempts;
use super::tls::{self, TlsSource};
use super::tunnel::Tunnel;
use crate::client::config::auth::{Credential, bearer};
use crate::client::config::{Config, ConfigError, Endpoint, HttpVersion, Proxy};
use http::header::{AUTHORIZATION, PROXY_AUTHORIZATION};
use rustls_pki_types::ServerName;
use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// How to reach one server: proxy, TLS and credentials.
#[derive(Debug)]
pub struct Route {
    config: Config,
    proxy: Option<Proxy>,
    proxy_tls: Option<Arc<TlsPeer>>,
    server_tls: Option<Arc<TlsPeer>>,
    /// A plugin numbers its credentials. This is the highest number that came with a client certificate.
    newest_certificate: AtomicU64,
}

/// The TLS settings and the expected name of a server or proxy.
#[derive(Debug)]
struct TlsPeer {
    source: TlsSource,
    name: ServerName<'static>,
    /// For error messages.
    label: String,
}

/// A handshake on a new connection. Each one runs on the stream that the previous one produced.
pub enum Handshake {
    /// With the proxy or the server.
    Tls(TlsHandshake),
    /// With the proxy.
    Tunnel(Box<Tunnel>),
}

/// The arguments for a rustls client connection.
pub struct TlsHandshake {
    config: Arc<rustls::ClientConfig>,
    peer: Arc<TlsPeer>,
}

impl Route {
    /// Selects the proxy and loads the certificates. `offered` is the HTTP version that the adapter offers.
    ///
    /// # Errors
    ///
    /// As [`TlsSource::new`] and [`tls::server_name`].
    pub fn new(mut config: Config, offered: HttpVersion) -> Result<Self, ConfigError> {
        // Building a request must then not wait for a plugin, because `authorize` does that.
        config.authorized_by_route = true;
        config.make_paths_absolute();
        // An invalid proxy variable counts as no proxy. `Config::ignored` reports it.
        let proxy = config.selected_proxy().unwrap_or_default();
        let proxy_tls = match &proxy {
            Some(proxy) => TlsPeer::new(&config.for_proxy(proxy), HttpVersion::Http1, format!("proxy {proxy}"))?,
            None => None,
        };
        let server_tls = TlsPeer::new(&config, offered, config.server.authority())?;
        Ok(Route { config, proxy, proxy_tls, server_tls, newest_certificate: AtomicU64::new(0) })
    }

    /// The configuration to build requests from. They get plugin credentials later, when they are authorized.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// True if authorizing may have to wait for a plugin or an OIDC issuer.
    pub fn fetches_credentials(&self) -> bool {
        self.config.active_plugin().is_some()
    }

    /// Adds the credentials of the plugin and the proxy to a request whose connect timeout is `timeout`.
    ///
    /// # Errors
    ///
    /// The plugin failed, or is still running. It then continues, and a later request gets its result.
    pub fn authorize_blocking<'a>(
        &self,
        outgoing: &'a Outgoing,
        timeout: Duration,
    ) -> Result<Cow<'a, Outgoing>, Fault> {
        let deadline = crate::base::sync::deadline(Instant::now(), credential_timeout(timeout));
        let credential = self.config.request_credential().map(|pending| pending.wait(Some(deadline)));
        self.add_credentials(outgoing, credential)
    }

    /// As [`authorize_blocking`](Self::authorize_blocking), without blocking. `sleep` is the executor's timer.
    ///
    /// # Errors
    ///
    /// As [`authorize_blocking`](Self::authorize_blocking).
    #[cfg(feature = "async")]
    pub async fn authorize<'a, S: Future>(
        &self,
        outgoing: &'a Outgoing,
        timeout: Duration,
        sleep: impl FnOnce(Duration) -> S,
    ) -> Result<Cow<'a, Outgoing>, Fault> {
        let credential = match self.config.request_credential() {
            Some(pending) => Some(pending.wait_async(sleep(credential_timeout(timeout))).await),
            None => None,
        };
        self.add_credentials(outgoing, credential)
    }

    /// Adds the plugin's `credential`, if any, and the proxy's login. The request is copied only if it changes.
    fn add_credentials<'a>(
        &self,
        outgoing: &'a Outgoing,
        credential: Option<Result<Arc<Credential>, ConfigError>>,
    ) -> Result<Cow<'a, Outgoing>, Fault> {
        let failed = |error: ConfigError| Fault::credentials(error.at(&self.config.origin));
        let mut outgoing = Cow::Borrowed(outgoing);
        if let Some(credential) = credential.transpose().map_err(failed)? {
            if let Some(token) = &credential.token {
                outgoing.to_mut().head.headers_mut().insert(AUTHORIZATION, sensitive(&bearer(token).map_err(failed)?));
            }
            outgoing.to_mut().credential = Some(credential);
        }
        // Without a tunnel, the proxy reads each request, and needs the whole URL to forward it.
        if let Some(proxy) = self.proxy.as_ref().filter(|proxy| !self.needs_tunnel(proxy)) {
            let outgoing = outgoing.to_mut();
            outgoing.absolute_target = Some(outgoing.head.uri().to_string());
            if let Some(login) = &proxy.login {
                outgoing.head.headers_mut().insert(PROXY_AUTHORIZATION, sensitive(&login.header()));
            }
        }
        Ok(outgoing)
    }

    /// An HTTP proxy forwards plain HTTP/1.1 itself, and often allows `CONNECT` only to TLS ports.
    fn needs_tunnel(&self, proxy: &Proxy) -> bool {
        proxy.socks || self.config.server.is_tls() || self.config.http_version == HttpVersion::Http2
    }

    /// Starts sending an authorized request.
    pub fn begin<'a>(&self, outgoing: &'a Outgoing) -> Attempts<'a> {
        // A request that demands a new connection may follow a rejected certificate, so the files are read again.
        if outgoing.fresh {
            for peer in self.tls_peers() {
                peer.source.suspect();
            }
        }
        Attempts::new(outgoing, self.note_certificate(outgoing))
    }

    /// Returns true if `outgoing` is the first request with a newer client certificate from the plugin.
    fn note_certificate(&self, outgoing: &Outgoing) -> bool {
        let Some(credential) = outgoing.credential.as_ref().filter(|it| it.certificate.is_some()) else { return false };
        let previous = self.newest_certificate.fetch_max(credential.generation, Ordering::Relaxed);
        previous < credential.generation
    }

    /// Records the response status of an authorized request. After a 401 the next request fetches a new credential.
    pub fn responded(&self, outgoing: &Outgoing, status: u16) {
        if let (401, Some(plugin), Some(credential)) = (status, self.config.active_plugin(), &outgoing.credential) {
            plugin.rejected(Some(credential));
        }
    }

    /// Where to open the socket: the proxy if there is one, else the server.
    pub fn first_hop(&self) -> &Endpoint {
        self.proxy.as_ref().map_or(&self.config.server, |proxy| &proxy.endpoint)
    }

    /// Names the proxy, if there is one, in a failure to connect to the first hop.
    pub fn dial_failed(&self, mut fault: Fault) -> Fault {
        if let Some(proxy) = &self.proxy {
            fault.text = format!("proxy {proxy}: {fault}");
        }
        fault
    }

    /// True if [`reload_files`](Self::reload_files) may block.
    pub fn reads_files(&self) -> bool {
        self.tls_peers().any(|peer| peer.source.reads_files())
    }

    /// Reloads certificate files that have changed. Call it before each new connection.
    pub fn reload_files(&self) {
        for peer in self.tls_peers() {
            // This reloads as a side effect. `handshakes` reads the result, and does not block.
            peer.source.current();
        }
    }

    /// The handshakes, in order, of a new connection for an authorized request.
    pub fn handshakes(&self, outgoing: &Outgoing) -> Vec<Handshake> {
        let certificate = outgoing.credential.as_ref().and_then(|credential| credential.certificate.as_ref());
        let tls = |peer: &Arc<TlsPeer>| {
            let config = match certificate {
                Some(certificate) => tls::with_certificate(&peer.source.loaded(), certificate),
                None => peer.source.loaded(),
            };
            Handshake::Tls(TlsHandshake { config, peer: Arc::clone(peer) })
        };
        let proxy = self.proxy.clone().filter(|proxy| self.needs_tunnel(proxy));
        let tunnel = proxy.map(|proxy| Handshake::Tunnel(Box::new(Tunnel::new(proxy, self.config.server.clone()))));
        self.proxy_tls.iter().map(tls).chain(tunnel).chain(self.server_tls.iter().map(tls)).collect()
    }

    fn tls_peers(&self) -> impl Iterator<Item = &Arc<TlsPeer>> {
        self.proxy_tls.iter().chain(&self.server_tls)
    }
}

/// Ends the wait for a plugin before the caller's own timeout, whose error would blame the network.
fn credential_timeout(timeout: Duration) -> Duration {
    timeout - timeout / 10
}

impl TlsPeer {
    /// Returns `None` if the URL in `config` is not `https`.
    fn new(config: &Config, offered: HttpVersion, label: String) -> Result<Option<Arc<Self>>, ConfigError> {
        let Some(source) = TlsSource::new(config, offered)? else { return Ok(None) };
        Ok(Some(Arc::new(TlsPeer { source, name: tls::server_name(config)?, label })))
    }
}

impl TlsHandshake {
    /// The rustls configuration.
    pub fn config(&self) -> Arc<rustls::ClientConfig> {
        Arc::clone(&self.config)
    }

    /// The name that the peer's certificate must have.
    pub fn name(&self) -> ServerName<'static> {
        self.peer.name.clone()
    }

    /// Describes a failed handshake. Certificate files are reloaded before the next one.
    pub fn failed(&self, error: std::io::Error) -> Fault {
        let text = format!("TLS with {}: {}", self.peer.label, self.peer.source.failed(&error));
        Fault { text, ..error.into() }
    }

    /// Runs the handshake on a blocking stream.
    ///
    /// # Errors
    ///
    /// A TLS or IO error.
    pub fn run(&self, stream: &mut (impl std::io::Read + std::io::Write)) -> Result<rustls::ClientConnection, Fault> {
        let connection = rustls::ClientConnection::new(self.config(), self.name());
        let mut connection = connection.map_err(|error| self.failed(std::io::Error::other(error)))?;
        while connection.is_handshaking() {
            connection.complete_io(stream).map_err(|error| self.failed(error))?;
        }
        Ok(connection)
    }
}
