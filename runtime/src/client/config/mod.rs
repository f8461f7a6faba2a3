//! Connection settings: server address, TLS, credentials and proxy, from a kubeconfig or a Pod's service account.
//!
//! Each client has a copy of its [`Config`]. Tokens ([`TokenSource`]), certificate files ([`TlsFiles`]) and plugin
//! credentials are renewed while it runs. Errors, `Debug` and `Display` do not show secrets.
//!
//! ```
//! # use informer_runtime::client::config::Config;
//! // `kubectl proxy`, or a test server
//! let config = Config::from_url("http://127.0.0.1:8001")?.with_namespace("web");
//! assert_eq!(config.server.authority(), "127.0.0.1:8001");
//! assert!(config.authorization(false)?.is_none());
//!
//! let config = Config::from_url("https://10.0.0.1:6443")?.with_token("swordfish").insecure(true);
//! assert_eq!(config.authorization(false)?.unwrap().expose(), "Bearer swordfish");
//! assert!(!format!("{config:?}").contains("swordfish"));
//! # Ok::<(), informer_runtime::client::config::ConfigError>(())
//! ```

pub(crate) mod auth;
mod endpoint;
mod file;
mod http_version;
mod in_cluster;
pub(crate) mod kubeconfig;
mod proxy;
#[cfg(test)]
pub(crate) mod scratch;
mod search;
mod tls;
mod warnings;

pub use crate::base::error::{ConfigError, ConfigErrorKind};
pub use auth::{BasicAuth, Impersonation, Secret, TOKEN_FILE_PERIOD, TokenCell, TokenFile, TokenSource};
pub(crate) use endpoint::RESERVED;
pub use endpoint::{Endpoint, Scheme};
pub(crate) use file::read as read_file;
pub use file::{MAX_CREDENTIAL_FILE, MAX_KUBECONFIG};
pub use http_version::{ALPN_HTTP2, HttpVersion, Pings};
pub(crate) use proxy::Proxy;
pub use tls::{TlsFiles, TlsSettings};
pub(crate) use warnings::{WarningListener, Warnings};

use auth::{ExitGuard, Plugin, PluginKind, Terminal};
pub(crate) use proxy::ProxySetting;
use search::{Environment, load};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How to connect and authenticate to one cluster.
///
/// Pass it to `Client::connect`. `Client::connect_default` is short for doing that with [`load_default`](Self::load_default).
///
/// ```no_run
/// # use informer_runtime::adapters::exports as informer_tokio;
/// use informer_tokio::Config;
///
/// // The cluster that kubectl would use, or that this Pod runs in.
/// let current = Config::load_default()?;
/// // Another context of the same kubeconfig.
/// let staging = Config::load_context("staging")?.with_user_agent("site-operator/1.0");
/// // Without a kubeconfig.
/// let manual = Config::from_url("https://api.example.com:6443")?.with_ca_file("ca.crt").with_token("TOKEN");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Kubeconfig files
///
/// A file is YAML or JSON, in UTF-8 or in UTF-16 with a byte order mark. As in kubectl, only the first YAML document is read, the
/// last of a repeated key counts, and unused entries may be incomplete. The fields `as`, `as-uid`, `as-groups` and `as-user-extra`
/// set the impersonation.
/// Unlike kubectl, the client ignores `POD_NAMESPACE`.
///
/// # Exec plugins
///
/// `env`, `provideClusterInfo`, `installHint` and `interactiveMode` are supported. An explicit token, password or certificate
/// overrides the plugin.
///
/// - If the plugin's `env` has a `PATH`, its command is looked up there. kubectl uses its own `PATH`.
/// - The plugin runs on its own thread, one run at a time for a `Config` and all its clones.
/// - A request in the last 60 s of a credential (at most half its lifetime) starts a refresh in the background. If that fails, the
///   old credential is used until it expires. A failed plugin runs again after 1 s at the earliest.
/// - If the plugin takes longer than a request can wait, the request fails with "has not finished yet". The plugin continues, and a
///   later request uses its result.
/// - The plugin is killed after 60 s, or after 5 minutes at a terminal or once it has written to stderr (`with_exec_timeout`).
///   A plugin that is still running when the program exits may outlive it.
/// - Its stderr is copied to the program's as it is written, with or without a terminal, so that a login prompt is seen. An error
///   includes the last 2,000 characters. Both mask flags and `env` values named like a secret, and the error also masks the
///   returned credential. Other secrets that a plugin prints cannot be recognised.
///   [`without_terminal`](Self::without_terminal) turns the copy off.
/// - If the program ignores SIGCHLD or reaps all children, the exit status is lost, and the plugin's output alone decides.
/// - Processes that the plugin leaves running are not killed. On Unix, a `cat` process relays their stderr, unmasked, so that they
///   can still write to it after the program has exited.
///
/// # OIDC
///
/// Before a refresh, the client looks for a newer `id-token` in the kubeconfig.
///
/// - Requests wait for a refresh. Dropping the last client and `Config` waits up to 10 s for one that is still running. A process
///   that is killed between the issuer's response and the write still loses the new token.
/// - `Config`s take turns to refresh, and on Unix so do processes that use this library. kubectl does not take part.
/// - The file is changed in place, so links to it stay current. The write takes kubectl's `<path>.lock`, and waits up to 3 s for
///   it.
/// - Redirects of the discovery document are followed, for up to 10 requests and never from https to http.
///
/// # Certificates
///
/// The CA file may also hold the server's own certificate. If a changed certificate file is unusable, the last usable content stays
/// in use, and TLS errors say so.
///
/// As in kubectl, a certificate in the CA file signs for others only while it is valid, if it has `CA:TRUE` or is X.509 version 1,
/// and within its key usages and path length. These checks are skipped for a CA that does not parse strictly, such as one dated
/// before 1970.
///
/// Client certificates may be X.509 version 1. Keys may be PKCS #8, PKCS #1 or SEC1 under any `PRIVATE KEY` label, and must not be
/// encrypted.
///
/// kubectl accepts these rare inputs, which are errors here: a server certificate marked `CA:TRUE` that is not in the CA file, a
/// version 1 server certificate with `insecure-skip-tls-verify`, and an EC key without its public half.
///
/// # Proxies
///
/// Without [`with_proxy`](Self::with_proxy) or a `proxy-url`, `HTTPS_PROXY` and `HTTP_PROXY` apply, except to loopback
/// addresses and the entries of `NO_PROXY`:
///
/// | `NO_PROXY` entry | Matches |
/// |---|---|
/// | `*` | Every server |
/// | `example.com` | That name and its subdomains |
/// | `.example.com`, `*.example.com` | Only the subdomains |
/// | `10.0.0.1`, `10.0.0.0/8` | A server given by such an IP address |
/// | `example.com:6443` | Only that port |
///
/// The names of the variables can be in upper or lower case. An invalid variable is ignored with a warning.
///
/// # Connections
///
/// The transport sends a request up to three times: if the server cannot have processed it, or if it is a read and a reused
/// connection closed before any response. API calls have more retries. An HTTP/1.1 response with an ambiguous length is an error.
///
/// TCP's 45 s count from the last packet, not from the start of an outage. On a quiet connection, an outage of 20 s can
/// therefore cost a reconnect.
///
/// | Limit | Value |
/// |---|---|
/// | TCP keepalive | After 30 s of silence, 15 probes a second apart. Slower pings extend this (`with_pings`). |
/// | Sent data that the peer does not take | 45 s, on Linux. Slower pings extend this too. |
/// | HTTP/2 ping | After 30 s of silence, with 15 s to respond (`with_pings`). An unused connection is closed instead. |
/// | HTTP/2 streams per connection | 100, or the server's limit if lower; more requests open another connection |
/// | Wait for an HTTP/2 connection that another request is opening | 1 s; then one more is dialed, and the first to open is used |
/// | Unread data per HTTP/2 stream | 1 MiB |
/// | Idle HTTP/1.1 connections | 8, reused for up to 30 s |
/// | Addresses tried per host | 8, in turn. Those of the other IP version start after 300 ms, beside the first. |
/// | Response head; HTTP/1.1 request head | 64 KiB each |
/// | Response to `CONNECT` | 16 KiB |
/// | Request to an OIDC issuer | 30 s |
/// | Kubeconfig | 16 MiB |
/// | Certificate, key or token file; plugin output; issuer response | 1 MiB each |
#[derive(Clone, Debug)]
#[non_exhaustive]
#[doc(alias("RestConfig", "kubeconfig"))]
pub struct Config {
    /// The address of the API server.
    pub server: Endpoint,
    /// The CA and the client certificate. Not used for an http server.
    pub tls: TlsSettings,
    /// The bearer token. It is also sent over plain http, which is safe only for a local server.
    pub token: TokenSource,
    /// A username and password, sent if there is no token. API servers reject them since 1.19, but gateways may not.
    pub basic: Option<BasicAuth>,
    /// The default namespace.
    pub namespace: String,
    /// The HTTP version.
    pub http_version: HttpVersion,
    /// The pings that detect a dead HTTP/2 connection.
    pub pings: Pings,
    /// A description of where these settings came from. Error messages start with it.
    pub origin: String,
    /// The user to act as.
    pub impersonation: Option<Impersonation>,
    pub(crate) plugin: Option<Arc<Plugin>>,
    pub(crate) exit_guard: Option<Arc<ExitGuard>>,
    pub(crate) exec_timeout: Option<Duration>,
    pub(crate) terminal: Terminal,
    /// Building a request does not wait for the plugin, because the client's `Route` adds its credential later.
    pub(crate) authorized_by_route: bool,
    /// The kubeconfig's `disable-compression`.
    pub(crate) disable_compression: bool,
    pub(crate) proxy: ProxySetting,
    /// True for [`Config::offline`].
    pub(crate) offline: bool,
    /// Informers and elections can be created although it is offline, to learn what they need.
    pub(crate) accepts_declarations: bool,
    pub(crate) user_agent: Option<String>,
    pub(crate) warnings: Warnings,
}

impl Config {
    /// An anonymous configuration for the server at `url`, with the namespace `default`. An https server is verified
    /// against the system roots unless you call [`with_ca`](Self::with_ca).
    ///
    /// # Errors
    ///
    /// As [`Endpoint::parse`].
    pub fn from_url(url: &str) -> Result<Self, ConfigError> {
        let server = Endpoint::parse(url)?;
        let origin = format!("server {server}");
        Ok(Config::new(server, origin))
    }

    fn new(server: Endpoint, origin: String) -> Self {
        Config {
            server,
            tls: TlsSettings::default(),
            token: TokenSource::None,
            basic: None,
            namespace: DEFAULT_NAMESPACE.to_owned(),
            http_version: HttpVersion::default(),
            pings: Pings::default(),
            origin,
            impersonation: None,
            plugin: None,
            exit_guard: None,
            exec_timeout: None,
            terminal: Terminal::Shared,
            authorized_by_route: false,
            disable_compression: false,
            proxy: ProxySetting::FromEnvironment,
            offline: false,
            accepts_declarations: false,
            user_agent: None,
            warnings: Warnings::default(),
        }
    }

    /// A configuration without a server, for a factory whose informers are all populated manually. Every request fails
    /// without using the network.
    ///
    /// # Panics
    ///
    /// Never: the placeholder address is valid.
    pub fn offline() -> Self {
        // A name that never resolves (RFC 6761), in case the address is ever used.
        let config = Config::from_url("http://offline.invalid").expect("the placeholder URL is valid");
        Config { origin: "no server".to_owned(), offline: true, ..config }
    }

    /// Makes the paths of the files that are read again absolute, because the program may change its working directory.
    pub(crate) fn make_paths_absolute(&mut self) {
        let TlsFiles { ca, client_cert, client_key } = &mut self.tls.files;
        for path in [ca, client_cert, client_key].into_iter().flatten() {
            *path = file::absolute(path);
        }
        if let TokenSource::File(token) = &mut self.token {
            token.make_path_absolute();
        }
    }

    /// An offline configuration on which an operator that runs in `namespace` can be declared.
    #[cfg(feature = "operator")]
    pub(crate) fn for_declarations(namespace: &str) -> Self {
        Config { accepts_declarations: true, ..Config::offline().with_namespace(namespace) }
    }

    /// True if creating an informer or an election is a mistake, because there is no server.
    pub(crate) fn refuses_declarations(&self) -> bool {
        self.offline && !self.accepts_declarations
    }

    /// True if `ListStrategy::Auto` begins with a list, which is compressed. Every real server has TLS. One without is a
    /// simulator, a mock or a local proxy, and gets a streaming list.
    pub(crate) fn lists_first(&self) -> bool {
        self.server.is_tls()
    }

    /// True for [`Config::offline`].
    pub fn is_offline(&self) -> bool {
        self.offline
    }

    /// Sets the `User-Agent` of all requests, such as `my-operator/1.2`. The default is `informer/<version>`.
    ///
    /// The server uses the part before the slash as the field manager of writes that do not name one.
    #[must_use]
    pub fn with_user_agent(mut self, user_agent: impl Into<String>) -> Self {
        self.user_agent = Some(user_agent.into());
        self
    }

    /// Sets the handler for the server's warnings, such as "unknown field" or a deprecation. They also go to `tracing`.
    ///
    /// It is called once for each distinct warning, from API calls and informers alike, with control characters escaped.
    /// It runs while a response is being read, so it must not block.
    #[must_use]
    #[doc(alias = "WarningHandler")]
    pub fn with_warning_handler(mut self, handler: impl Fn(&str) + Send + Sync + 'static) -> Self {
        self.warnings = Warnings::with_handler(Box::new(handler));
        self
    }

    /// Loads the named context, or the current one, from the kubeconfig at `path` (YAML or JSON).
    ///
    /// As in kubectl, paths are relative to the file, inline data overrides a path, and a server without TLS gets no
    /// credentials. A bare `host:port` means https if the cluster has a CA or skips verification. A kubeconfig can make the
    /// client run a program: see [`forbid_plugins`](Self::forbid_plugins).
    ///
    /// # Errors
    ///
    /// The file cannot be read or the context is invalid. The message names the file, the entry and the field.
    #[doc(alias("BuildConfigFromFlags", "from_custom_kubeconfig"))]
    pub fn from_kubeconfig(path: impl AsRef<Path>, context: Option<&str>) -> Result<Self, ConfigError> {
        kubeconfig::Merged::read([path.as_ref()])?.config(context)
    }

    /// Loads the named context, or the current one, from a kubeconfig in memory, such as the value of a Secret.
    ///
    /// The context may hold only inline data. Nothing is taken from this process: no service account, `KUBECONFIG` or
    /// `HTTPS_PROXY`. Without a CA, the system roots are trusted. The text still chooses the server and the proxy, so check
    /// [`server`](Self::server) and call [`without_proxy`](Self::without_proxy) if some addresses must not be reached.
    ///
    /// # Errors
    ///
    /// The text is invalid or larger than [`MAX_KUBECONFIG`], or the context names an exec plugin, an auth provider, a file or
    /// a Unix socket. [`from_trusted_kubeconfig_str`](Self::from_trusted_kubeconfig_str) allows most of those.
    #[doc(alias("RESTConfigFromKubeConfig", "from_yaml"))]
    pub fn from_kubeconfig_str(text: &str, context: Option<&str>) -> Result<Self, ConfigError> {
        kubeconfig::Merged::parse(text, kubeconfig::Trust::Inline)?.config(context)
    }

    /// Like [`from_kubeconfig_str`](Self::from_kubeconfig_str), but allows exec plugins, files and Unix sockets. Paths are
    /// relative to the working directory.
    ///
    /// **The author of `text` can run any program, and send any file to their server**, including this Pod's token.
    ///
    /// # Errors
    ///
    /// The text is invalid or too large, a file cannot be read, or the context has an auth provider, which needs a
    /// [file](Self::from_kubeconfig) to save its tokens in.
    pub fn from_trusted_kubeconfig_str(text: &str, context: Option<&str>) -> Result<Self, ConfigError> {
        kubeconfig::Merged::parse(text, kubeconfig::Trust::Local)?.config(context)
    }

    /// Uses the service account of the Pod that this process runs in.
    ///
    /// The token file is read again at most every [`TOKEN_FILE_PERIOD`].
    ///
    /// # Errors
    ///
    /// `KUBERNETES_SERVICE_HOST` or `KUBERNETES_SERVICE_PORT` is not set, or a file of the service account is missing.
    #[doc(alias("InClusterConfig", "incluster"))]
    pub fn in_cluster() -> Result<Self, ConfigError> {
        in_cluster::config(&Environment::of_this_process())
    }

    /// Loads what kubectl would: the files of `KUBECONFIG`, else `~/.kube/config`, else the Pod's service account.
    ///
    /// `KUBECONFIG` is a list separated by `:` (`;` on Windows). Missing files are skipped. The first file that sets the
    /// current context, or defines a cluster, user or context of a given name, wins.
    ///
    /// # Errors
    ///
    /// As [`from_kubeconfig`](Self::from_kubeconfig) and [`in_cluster`](Self::in_cluster); if nothing was found, names
    /// every place that was looked at.
    #[doc(alias("infer", "GetConfig"))]
    pub fn load_default() -> Result<Self, ConfigError> {
        load(&Environment::of_this_process(), None)
    }

    /// Loads the named context from the files of `KUBECONFIG` or from `~/.kube/config`, like `kubectl --context`.
    ///
    /// # Errors
    ///
    /// As [`load_default`](Self::load_default), except that it never falls back to the Pod's service account.
    pub fn load_context(context: &str) -> Result<Self, ConfigError> {
        load(&Environment::of_this_process(), Some(context))
    }

    /// Rejects a configuration with an exec plugin, which runs a program, or an auth provider, which contacts its issuer and
    /// rewrites the kubeconfig. Loading a kubeconfig does neither, so call this before creating a client.
    ///
    /// An untrusted kubeconfig can still name any server, and any local file as its `tokenFile`.
    /// [`from_kubeconfig_str`](Self::from_kubeconfig_str) refuses files too.
    ///
    /// # Errors
    ///
    /// The user of the chosen context has `exec` or `auth-provider`.
    pub fn forbid_plugins(self) -> Result<Self, ConfigError> {
        let Some(plugin) = &self.plugin else { return Ok(self) };
        let message = format!("{plugin} is forbidden by this program; use a token or a client certificate");
        Err(ConfigError::new(ConfigErrorKind::Unsupported, message).at(&self.origin))
    }

    /// Kills an exec plugin that runs for longer than `timeout`. The default is 60 s. It is 5 minutes at a terminal, and
    /// also once the plugin has written to stderr, as one does that prompts for a login.
    #[must_use]
    pub fn with_exec_timeout(mut self, timeout: Duration) -> Self {
        self.exec_timeout = Some(timeout);
        self
    }

    /// Keeps an exec plugin, and the progress line of a plan, away from the terminal, for a full-screen or graphical program.
    ///
    /// The plugin gets no standard input, and on Windows no console. Its stderr is not copied to the program's, but errors
    /// still include it. A login prompt therefore shows only in the error "has not finished yet". A plugin with
    /// `interactiveMode: Always` fails. One that opens `/dev/tty` itself still reaches the terminal.
    #[must_use]
    #[doc(alias = "StdinUnavailable")]
    pub fn without_terminal(mut self) -> Self {
        self.terminal = Terminal::Withheld;
        self
    }

    /// Sends every request on behalf of another user.
    #[must_use]
    pub fn with_impersonation(mut self, impersonation: Impersonation) -> Self {
        self.impersonation = Some(impersonation);
        self
    }

    /// Connects through the proxy at `scheme://[user:password@]host[:port]`, whatever the environment says.
    ///
    /// # Errors
    ///
    /// The URL is invalid, or its scheme is not `http`, `https`, `socks5` or `socks5h`.
    #[doc(alias = "proxy_url")]
    pub fn with_proxy(mut self, url: &str) -> Result<Self, ConfigError> {
        self.proxy = ProxySetting::Fixed(Proxy::parse(url)?);
        Ok(self)
    }

    /// Connects directly, ignoring `proxy-url`, `HTTPS_PROXY` and `HTTP_PROXY`. This applies to an OIDC issuer too.
    #[must_use]
    pub fn without_proxy(mut self) -> Self {
        self.proxy = ProxySetting::Direct;
        self
    }

    /// Uses this rustls crypto provider. The default is the provider installed for the process when the client is created,
    /// or else a built-in one based on `ring`.
    #[must_use]
    pub fn with_crypto_provider(mut self, provider: impl Into<Arc<rustls::crypto::CryptoProvider>>) -> Self {
        self.tls.provider = Some(tls::Provider(provider.into()));
        self
    }

    /// Sends `token` with every request.
    #[must_use]
    pub fn with_token(self, token: impl Into<Secret>) -> Self {
        self.with_token_source(TokenSource::Fixed(token.into()))
    }

    /// Sends the token that `source` gives when a request starts.
    #[must_use]
    pub fn with_token_source(mut self, source: impl Into<TokenSource>) -> Self {
        self.token = source.into();
        self
    }

    /// Sends user and password with every request, unless there is a token.
    #[must_use]
    pub fn with_basic(mut self, username: impl Into<String>, password: impl Into<Secret>) -> Self {
        self.basic = Some(BasicAuth { username: username.into(), password: password.into() });
        self
    }

    /// Verifies the server against the certificates in `pem` only.
    #[must_use]
    pub fn with_ca(mut self, pem: impl Into<Vec<u8>>) -> Self {
        self.tls.ca = Some(pem.into());
        self.tls.files.ca = None;
        self
    }

    /// As [`with_ca`](Self::with_ca), from a file that is read when a client connects and again when it changes.
    #[must_use]
    pub fn with_ca_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.tls.ca = None;
        self.tls.files.ca = Some(path.into());
        self
    }

    /// Authenticates with a client certificate, followed by its intermediates, and its key. Both are PEM.
    #[must_use]
    pub fn with_client_certificate(mut self, certificate: impl Into<Vec<u8>>, key: impl Into<Secret>) -> Self {
        self.tls.client_cert = Some(certificate.into());
        self.tls.client_key = Some(key.into());
        self.tls.files.client_cert = None;
        self.tls.files.client_key = None;
        self
    }

    /// As [`with_client_certificate`](Self::with_client_certificate), from files that are read when a client connects
    /// and again when one of them changes.
    #[must_use]
    pub fn with_client_certificate_files(mut self, certificate: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        self.tls.client_cert = None;
        self.tls.client_key = None;
        self.tls.files.client_cert = Some(certificate.into());
        self.tls.files.client_key = Some(key.into());
        self
    }

    /// Expects this name in the server's certificate instead of the host of the address.
    #[must_use]
    pub fn with_server_name(mut self, name: impl Into<String>) -> Self {
        self.tls.server_name = Some(name.into());
        self
    }

    /// If true, accepts any server certificate and clears the CA, like `--insecure-skip-tls-verify`. Anyone on the network
    /// path can then read the token, so use it only in tests.
    #[must_use]
    pub fn insecure(mut self, insecure: bool) -> Self {
        self.tls.insecure = insecure;
        if insecure {
            self.tls.ca = None;
            self.tls.files.ca = None;
        }
        self
    }

    /// Sets the default namespace.
    #[must_use]
    pub fn with_namespace(mut self, namespace: impl Into<String>) -> Self {
        self.namespace = namespace.into();
        self
    }

    /// Sets the HTTP version.
    #[must_use]
    pub fn with_http_version(mut self, version: HttpVersion) -> Self {
        self.http_version = version;
        self
    }

    /// Sets how quickly a dead HTTP/2 connection is detected.
    ///
    /// Pings that take longer than 45 s in all also lift TCP's limits of 45 s, for every connection of a client on tokio.
    /// TCP then sends a probe every 30 s, and has the system's limits. A watch is still reopened after
    /// [`Tuning::watch_silence`](informer_core::reflector::Tuning::watch_silence).
    #[must_use]
    pub fn with_pings(mut self, pings: Pings) -> Self {
        self.pings = pings;
        self
    }

    /// The plugin, unless explicit credentials take precedence over it as they do in kubectl.
    pub(crate) fn active_plugin(&self) -> Option<&Arc<Plugin>> {
        let has_header = !matches!(self.token, TokenSource::None) || self.basic.is_some();
        self.plugin.as_ref().filter(|plugin| match plugin.source {
            PluginKind::Exec(_) => !has_header && !self.has_certificate(),
            PluginKind::Oidc(_) => !has_header,
        })
    }

    pub(crate) fn selected_proxy(&self) -> Result<Option<Proxy>, ConfigError> {
        if self.offline { Ok(None) } else { self.proxy.select(&self.server, |name| std::env::var(name).ok()) }
    }

    /// The settings for TLS with a proxy. kubectl uses those of the cluster; we also accept a publicly trusted proxy.
    pub(crate) fn for_proxy(&self, proxy: &Proxy) -> Config {
        let tls = TlsSettings { server_name: None, add_system_roots: true, ..self.tls.clone() };
        Config { tls, ..Config::new(proxy.endpoint.clone(), self.origin.clone()) }
    }

    /// The `Authorization` header from the token or password. Runs no plugin.
    pub(crate) fn static_authorization(&self, refresh: bool) -> Result<Option<Secret>, ConfigError> {
        self.header(refresh).map_err(|error| error.at(&self.origin))
    }

    /// Checks that a fixed token, the username and the impersonation settings are valid in HTTP headers. Reads no token
    /// file and runs no plugin.
    ///
    /// # Errors
    ///
    /// The error that every request would fail with.
    pub fn check(&self) -> Result<(), ConfigError> {
        self.impersonation.as_ref().map(Impersonation::headers).transpose().map_err(|error| error.at(&self.origin))?;
        match &self.token {
            TokenSource::None | TokenSource::Fixed(_) => self.static_authorization(false).map(drop),
            TokenSource::Shared(_) | TokenSource::File(_) => Ok(()),
        }
    }

    /// One warning for each environment setting that is ignored: an `HTTPS_PROXY` or `HTTP_PROXY` that is not a valid proxy
    /// URL. A factory reports them as [`Observed::Ignored`](crate::base::observe::Observed::Ignored).
    pub fn ignored(&self) -> Vec<String> {
        let error = self.selected_proxy().err();
        error.iter().map(|error| format!("{error}; connecting to {} directly", self.server)).collect()
    }

    /// Checks the HTTP version for an adapter that supports only HTTP/1.1.
    ///
    /// # Errors
    ///
    /// The configuration requires HTTP/2.
    pub fn check_http1(&self, runtime: &str) -> Result<(), ConfigError> {
        if self.http_version != HttpVersion::Http2 {
            return Ok(());
        }
        let message = format!(
            "{runtime} speaks HTTP/1.1 only; choose HttpVersion::Auto or HttpVersion::Http1, or informer-tokio"
        );
        Err(ConfigError::new(ConfigErrorKind::Unsupported, message).at(&self.origin))
    }

    fn header(&self, refresh: bool) -> Result<Option<Secret>, ConfigError> {
        match (self.token.current(refresh)?, &self.basic) {
            (Some(token), _) => auth::bearer(&token).map(Some),
            (None, Some(basic)) if basic.username.contains(':') => Err(auth::credential_error(
                "the username has a colon, which basic authentication cannot send; use a token",
            )),
            (None, basic) => Ok(basic.as_ref().map(BasicAuth::header)),
        }
    }

    /// True if a client certificate is configured for an https server. Certificates from an exec plugin do not count.
    pub fn has_certificate(&self) -> bool {
        self.server.is_tls() && (self.tls.client_cert.is_some() || self.tls.files.client_cert.is_some())
    }
}

/// The namespace of a context or service account that names none.
const DEFAULT_NAMESPACE: &str = "default";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_takes_precedence_over_a_password() {
        let config = Config::from_url("https://a").unwrap().with_basic("Aladdin", "open sesame");
        assert_eq!(config.authorization(false).unwrap().unwrap().expose(), "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==");
        let config = config.with_token("t");
        assert_eq!(config.authorization(true).unwrap().unwrap().expose(), "Bearer t");
    }

    #[test]
    fn token_that_would_inject_headers_is_rejected_and_not_shown() {
        let config = Config::from_url("https://a").unwrap();
        for token in ["MARKED\r\nhost: b", "MARKED token", "MARKED\u{e9}", "MARKED\n"] {
            let config = config.clone().with_token(token);
            let error = config.authorization(false).unwrap_err();
            assert_eq!(
                config.check().unwrap_err().to_string(),
                error.to_string(),
                "check() reports it before any request"
            );
            assert_eq!(
                error.to_string(),
                "server https://a: the token cannot be sent: byte 6 is not visible ASCII; use the token alone"
            );
        }
        let error = config.clone().with_token("").authorization(false).unwrap_err().to_string();
        assert!(error.contains("the token is empty"), "{error}");
        let error = config.with_basic("a:b", "MARKED").authorization(false).unwrap_err().to_string();
        assert!(error.contains("the username has a colon") && !error.contains("MARKED"), "{error}");
    }

    #[test]
    fn debug_shows_no_secret() {
        let config = Config::from_url("https://a").unwrap().with_basic("me", "MARKED").with_token("MARKED");
        let config = config.with_client_certificate("cert", "MARKED");
        let shared = config.clone().with_token_source(TokenCell::new("MARKED"));
        let file = config.clone().with_token_source(TokenSource::File(TokenFile::with_fallback("/t", "MARKED")));
        for config in [config, shared, file] {
            let text = format!("{config:#?}");
            assert!(!text.contains("MARKED") && text.contains("***"), "{text}");
        }
    }
}
