//! Builds the HTTP request that an adapter sends ([`Outgoing`]), and converts a response head for the core ([`head`]).
//!
//! ```
//! use informer_runtime::Config;
//! use informer_runtime::client::api::ApiRequest;
//! use informer_runtime::client::transport::request::Outgoing;
//! use informer_core::{Key, Resource};
//!
//! let config = Config::from_url("https://rancher.example/k8s/clusters/c-1")?.with_token("t");
//! let call = ApiRequest::get(&Resource::cluster("", "v1", "nodes", "Node"), &Key::new("", "n"))?;
//! let outgoing = Outgoing::call(&config, &call, false)?;
//! assert_eq!(outgoing.head.uri(), "https://rancher.example/k8s/clusters/c-1/api/v1/nodes/n");
//! assert!(outgoing.repeatable && !outgoing.fresh && !outgoing.watch);
//! # Ok::<(), informer_runtime::Error>(())
//! ```

use super::error::Fault;
use super::send_gate::SendGate;
use crate::client::config::auth::Credential;
use crate::client::config::{Secret, Warnings};
use crate::{Config, Error};
use http::header::{ACCEPT, ACCEPT_ENCODING, AUTHORIZATION, HeaderValue, USER_AGENT};
use informer_core::wire::{Head, Request, Verb};
use std::sync::Arc;

/// The maximum number of sends of one request: on a connection that proves dead or full, on another, and on a new one.
pub const MAX_SENDS: usize = 3;

/// How an attempt failed to get a response head. The input of [`Outgoing::may_go_again`].
#[derive(Clone, Copy, Debug)]
#[allow(clippy::exhaustive_structs)] // third-party adapters construct it
pub struct Unanswered {
    /// The server cannot have processed the request: it never received it, or reported that it did not process it.
    pub unread: bool,
    /// The whole connection failed, not just this request's stream.
    pub dead: bool,
    /// Part of the response arrived.
    pub answered: bool,
    /// The connection was opened for this request, so another new one would probably fail too.
    pub opened: bool,
}

/// An HTTP request that is ready to be sent.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Outgoing {
    /// The method, absolute URL and headers. The connection adds `Host` and `Content-Length`.
    pub head: http::Request<()>,
    /// The body; empty if there is none.
    pub body: Vec<u8>,
    /// The request is a watch and stays open for minutes. It shares its connection with other watches at most.
    pub watch: bool,
    /// The request may be resent if its connection died before any of the response arrived.
    pub repeatable: bool,
    /// The request needs a new connection, and the existing ones are retired: one is suspected to be dead, or its
    /// client certificate was rejected. Certificate files are read again.
    pub fresh: bool,
    /// When the suspected connection was last chosen for a request of this informer.
    pub(crate) suspect_chosen_at: Option<std::time::Instant>,
    pub(crate) gate: Option<Arc<SendGate>>,
    pub(crate) warnings: Warnings,
    /// The plugin credential that authorized this request.
    pub(super) credential: Option<Arc<Credential>>,
    /// The whole URL, if an HTTP proxy forwards this request.
    pub(super) absolute_target: Option<String>,
}

impl Outgoing {
    /// Builds an informer's request, with the current credentials.
    ///
    /// # Errors
    ///
    /// As [`Config::authorization`]; if there [is no server](Config::offline).
    pub fn request(config: &Config, request: &Request) -> Result<Self, Error> {
        let verb = request.verb;
        let target = request.target();
        let refresh = request.refresh_credentials;
        let encoding = if config.disable_compression { "identity" } else { request.accept_encoding };
        let mut outgoing = Self::new(config, verb, &target, [request.accept, encoding], refresh)?;
        outgoing.fresh |= request.fresh_connection;
        outgoing.repeatable = true;
        Ok(outgoing)
    }

    pub(crate) fn new(
        config: &Config,
        verb: Verb,
        target: &str,
        accepts: [&str; 2],
        refresh: bool,
    ) -> Result<Self, Error> {
        let invalid_request = |source: http::Error| Error::Transport {
            request: format!("{} {target}", verb.method()),
            reason: format!("the request cannot be written: {source}"),
            source: Some(source.into()),
        };
        if config.is_offline() {
            return Err(Error::Transport {
                request: format!("{} {target}", verb.method()),
                reason: "nothing was sent, as this client has no server: connect one with a Config that names it"
                    .into(),
                source: None,
            });
        }
        let server = &config.server;
        let url = format!("{}://{}{}", server.scheme().as_str(), server.authority(), server.target(target));
        let user_agent =
            user_agent(config).map_err(|why| Error::not_sent(format!("{} {target}", verb.method()), why, None))?;
        let [accept, accept_encoding] = accepts;
        let mut head = http::Request::builder()
            .method(verb.method())
            .uri(url)
            .header(USER_AGENT, user_agent)
            .header(ACCEPT, accept)
            .header(ACCEPT_ENCODING, accept_encoding);
        let authorization = if config.authorized_by_route {
            config.static_authorization(refresh)
        } else {
            config.authorization(refresh)
        };
        if let Some(value) = authorization? {
            head = head.header(AUTHORIZATION, sensitive(&value));
        }
        if let Some(impersonation) = &config.impersonation {
            head = impersonation.headers()?.into_iter().fold(head, |head, (name, value)| head.header(name, value));
        }
        Ok(Outgoing {
            watch: verb == Verb::Watch,
            warnings: config.warnings.clone(),
            fresh: refresh && config.has_certificate(),
            ..Outgoing::plain(head.body(()).map_err(invalid_request)?, Vec::new())
        })
    }

    pub(super) fn plain(head: http::Request<()>, body: Vec<u8>) -> Self {
        Outgoing {
            head,
            body,
            watch: false,
            repeatable: false,
            fresh: false,
            suspect_chosen_at: None,
            gate: None,
            warnings: Warnings::default(),
            credential: None,
            absolute_target: None,
        }
    }

    /// Returns true if a request that was sent `sends` times without a response may be resent on another connection.
    ///
    /// Up to [`MAX_SENDS`], it may if the server cannot have processed it. It also may if it is
    /// [repeatable](Self::repeatable) and a reused connection died before any of the response arrived.
    pub fn may_go_again(&self, sends: usize, lost: Unanswered) -> bool {
        let Unanswered { unread, dead, answered, opened } = lost;
        sends < MAX_SENDS && (unread || (self.repeatable && dead && !answered && !opened))
    }

    /// Checks the write fences. Must be called right before the request is written to a connection. On an error, it
    /// must not be written.
    pub fn before_send(&self) -> Result<(), Fault> {
        self.gate.as_ref().map_or(Ok(()), |gate| gate.pass())
    }

    /// Reports the warnings among the headers of this request's response.
    pub fn report_warnings<'h>(&self, headers: impl IntoIterator<Item = (&'h str, &'h [u8])>) {
        self.warnings.report(headers);
    }

    /// Returns the target for the HTTP/1.1 request line: the path and query, or the whole URL for a forwarding proxy.
    pub fn target(&self) -> &str {
        let path = self.head.uri().path_and_query().map_or("/", |target| target.as_str());
        self.absolute_target.as_deref().unwrap_or(path)
    }

    /// The value of the `Host` header.
    pub fn host(&self) -> &str {
        self.head.uri().authority().map_or("", |authority| authority.as_str())
    }
}

/// The `User-Agent` header, or the reason why it is invalid.
pub(super) fn user_agent(config: &Config) -> Result<HeaderValue, &'static str> {
    let name = config.user_agent.as_deref().unwrap_or(concat!("informer/", env!("CARGO_PKG_VERSION")));
    HeaderValue::from_bytes(name.as_bytes()).map_err(|_| "the user agent contains a control character")
}

/// A `Bearer` or `Basic` header value that `Debug` hides.
pub(super) fn sensitive(value: &Secret) -> HeaderValue {
    let mut value = HeaderValue::from_str(value.expose()).expect("tokens are validated, and passwords are base64");
    value.set_sensitive(true);
    value
}

/// Converts a response's status and headers for the core. Skips header values that are not UTF-8.
pub fn head<'h>(status: u16, headers: impl IntoIterator<Item = (&'h str, &'h [u8])>) -> Head {
    let mut head = Head::new(status);
    for (name, value) in headers {
        if let Ok(value) = std::str::from_utf8(value) {
            head.set(name, value);
        }
    }
    head
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::api::ApiRequest;
    use http::header::CONTENT_TYPE;
    use informer_core::wire::RequestId;
    use informer_core::{Key, Resource};
    use std::time::Duration;

    fn watch() -> Request {
        Request {
            id: RequestId(1),
            verb: Verb::Watch,
            path: "/api/v1/pods".into(),
            query: vec![("watch", "true".into())],
            accept: "application/json",
            accept_encoding: "identity",
            fresh_connection: false,
            refresh_credentials: false,
            connect_within: Duration::from_secs(10),
        }
    }

    #[test]
    fn debug_output_omits_the_token() {
        let config = Config::from_url("http://[::1]:8001/base").unwrap().with_token("MARKED");
        let outgoing = Outgoing::request(&config, &watch()).unwrap();
        assert_eq!(outgoing.head.headers()[AUTHORIZATION], "Bearer MARKED");
        assert_eq!((outgoing.target(), outgoing.host()), ("/base/api/v1/pods?watch=true", "[::1]:8001"));
        assert!(!format!("{outgoing:?}").contains("MARKED"));
        assert!(outgoing.watch && outgoing.repeatable && !outgoing.fresh);
    }

    #[test]
    fn disable_compression_applies_to_an_informers_requests() {
        let list = Request { accept_encoding: "gzip", ..watch() };
        let mut config = Config::from_url("http://a").unwrap();
        assert_eq!(Outgoing::request(&config, &list).unwrap().head.headers()[ACCEPT_ENCODING], "gzip");
        config.disable_compression = true;
        assert_eq!(Outgoing::request(&config, &list).unwrap().head.headers()[ACCEPT_ENCODING], "identity");
    }

    #[test]
    fn fresh_connection_is_required_if_suspect_or_certificate_rejected() {
        let bare = Config::from_url("https://a").unwrap();
        let known = bare.clone().with_client_certificate("cert", "key");
        let refused = Request { refresh_credentials: true, ..watch() };
        let suspect = Request { fresh_connection: true, ..watch() };
        let fresh = |config: &Config, request| Outgoing::request(config, request).unwrap().fresh;
        let requests = [watch(), refused, suspect];
        assert_eq!(requests.each_ref().map(|request| fresh(&bare, request)), [false, false, true]);
        assert_eq!(requests.each_ref().map(|request| fresh(&known, request)), [false, true, true]);
    }

    #[test]
    fn write_has_content_type_and_is_not_repeatable() {
        let config = Config::from_url("http://a").unwrap();
        let maps = Resource::namespaced("", "v1", "configmaps", "ConfigMap");
        let call = ApiRequest::merge_patch(&maps, &Key::new("ns", "m"), &1).unwrap();
        let outgoing = Outgoing::call(&config, &call, false).unwrap();
        assert_eq!(outgoing.head.headers()[CONTENT_TYPE], "application/merge-patch+json");
        assert_eq!((outgoing.body.as_slice(), outgoing.repeatable), (&b"1"[..], false));
    }

    #[test]
    fn request_is_resent_if_unprocessed_or_repeatable_on_a_dead_reused_connection() {
        let config = Config::from_url("http://a").unwrap();
        let call = ApiRequest::get(&Resource::cluster("", "v1", "nodes", "Node"), &Key::new("", "n")).unwrap();
        let reads = Outgoing::call(&config, &call, false).unwrap();
        let writes = Outgoing { repeatable: false, ..reads.clone() };
        let died = Unanswered { unread: false, dead: true, answered: false, opened: false };
        for (lost, may_read, may_write) in [
            (died, true, false),
            (Unanswered { answered: true, ..died }, false, false),
            (Unanswered { opened: true, ..died }, false, false),
            (Unanswered { dead: false, ..died }, false, false),
            (Unanswered { unread: true, ..died }, true, true),
            (Unanswered { unread: true, opened: true, dead: false, ..died }, true, true),
        ] {
            assert_eq!((reads.may_go_again(1, lost), writes.may_go_again(1, lost)), (may_read, may_write), "{lost:?}");
            assert!(!reads.may_go_again(MAX_SENDS, lost), "at most three sends");
        }
    }
}
