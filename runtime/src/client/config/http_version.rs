//! The HTTP version, and HTTP/2 health checks.

use std::fmt;
use std::time::Duration;

/// The HTTP version. `informer-tokio` supports both; the other adapters support only HTTP/1.1.
///
/// | | https | http |
/// |---|---|---|
/// | `Auto` | negotiated for each connection (ALPN) | HTTP/1.1 |
/// | `Http1` | HTTP/1.1 | HTTP/1.1 |
/// | `Http2` | HTTP/2; a server that does not speak it is an error | HTTP/2 with prior knowledge |
///
/// Choose `Http1` if a proxy resets connections that carry long streams: each watch then has its own connection. `Http2`
/// over http is for tests, and for service meshes whose sidecar encrypts.
///
/// ```
/// # use informer_runtime::client::config::{Config, HttpVersion};
/// let config = Config::from_url("https://10.0.0.1:6443")?.with_http_version(HttpVersion::Http1);
/// assert_eq!(config.http_version.to_string(), "HTTP/1.1");
/// # Ok::<(), informer_runtime::client::config::ConfigError>(())
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
#[non_exhaustive]
pub enum HttpVersion {
    /// The server's choice among the versions that the adapter supports.
    #[default]
    Auto,
    /// HTTP/1.1: a connection per watch.
    Http1,
    /// HTTP/2: many streams on a connection.
    Http2,
}

impl HttpVersion {
    /// The ALPN protocols to offer, most preferred first.
    pub(crate) fn alpn(self) -> Vec<Vec<u8>> {
        let names: &[&[u8]] = match self {
            HttpVersion::Auto => &[ALPN_HTTP2, ALPN_HTTP1],
            HttpVersion::Http1 => &[ALPN_HTTP1],
            HttpVersion::Http2 => &[ALPN_HTTP2],
        };
        names.iter().map(|name| name.to_vec()).collect()
    }
}

/// When to ping an HTTP/2 connection. A dead HTTP/1.1 connection is detected by TCP keepalive and by
/// [`Tuning::watch_silence`](informer_core::reflector::Tuning::watch_silence).
///
/// ```
/// # use informer_runtime::client::config::{Config, Pings};
/// use std::time::Duration;
///
/// let pings = Pings { after: Duration::from_secs(10), ..Pings::default() };
/// let config = Config::from_url("https://10.0.0.1:6443")?.with_pings(pings);
/// assert_eq!(config.pings.within, Duration::from_secs(15));
/// # Ok::<(), informer_runtime::client::config::ConfigError>(())
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Pings {
    /// The idle time before a ping; 30 s by default, as in client-go. A connection without streams is closed instead.
    /// `Duration::MAX` turns both off.
    pub after: Duration,
    /// The timeout of a ping; 15 s by default. A dead connection is then detected within 45 s.
    pub within: Duration,
}

impl Default for Pings {
    fn default() -> Self {
        Pings { after: Duration::from_secs(30), within: Duration::from_secs(15) }
    }
}

/// The name of HTTP/2 in TLS's protocol negotiation (RFC 9113, 3.1).
pub const ALPN_HTTP2: &[u8] = b"h2";

const ALPN_HTTP1: &[u8] = b"http/1.1";

impl fmt::Display for HttpVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            HttpVersion::Auto => "HTTP/2 or HTTP/1.1",
            HttpVersion::Http1 => "HTTP/1.1",
            HttpVersion::Http2 => "HTTP/2",
        })
    }
}
