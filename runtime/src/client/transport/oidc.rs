//! Refreshes the ID token of the `oidc` auth provider at its issuer. Runs on the credential thread, so it may block.

use super::connect::dial_blocking;
use super::error::Fault;
use super::http1::{Exchange, Part};
use super::request::{Outgoing, sensitive, user_agent};
use super::route::{Handshake, Route};
use super::socket_option::unless_reset;
use crate::base::observe::{Observed, tracing};
use crate::client::config::auth::{Credential, Oidc, OidcState, OidcTokens, credential_error, now};
use crate::client::config::kubeconfig::lock::lock_for_refresh;
use crate::client::config::kubeconfig::oidc_tokens;
use crate::client::config::{
    BasicAuth, Config, ConfigError, HttpVersion, MAX_CREDENTIAL_FILE, ProxySetting, RESERVED, Secret,
};
use fluent_uri::{Uri, UriRef};
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, USER_AGENT};
use informer_core::__private::credentials::REFRESH_MARGIN;
use percent_encoding::utf8_percent_encode;
use serde::Deserialize;
use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

/// For one request to the issuer.
const TIMEOUT: Duration = Duration::from_secs(30);

/// How many requests may follow one another to reach the discovery document, as in Go.
const MAX_REDIRECTS: usize = 10;

/// The fields that we use from the issuer's responses.
#[derive(Default, Deserialize)]
struct Response {
    token_endpoint: Option<String>,
    id_token: Option<Secret>,
    refresh_token: Option<Secret>,
    error: Option<String>,
    /// The `Location` header.
    #[serde(skip)]
    location: Option<String>,
}

pub(super) fn fetch(config: &Config, oidc: &Oidc) -> Result<Credential, ConfigError> {
    let mut state = oidc.state.lock();
    if reload_and_check_due(oidc, &mut state)?
        && let Err(error) = refresh_and_save(config, oidc, &mut state)
        && state.current.expires()? <= now()
    {
        return Err(error.at("the id-token is missing or has expired"));
    }
    Ok(Credential::new(state.current.id.clone(), None, Some(state.current.expires()?)))
}

/// Takes the tokens that kubectl or a new login may have saved. Returns true if they need a refresh.
fn reload_and_check_due(oidc: &Oidc, state: &mut OidcState) -> Result<bool, ConfigError> {
    if let Some(saved) = oidc_tokens::load(oidc).filter(|saved| *saved != state.saved) {
        state.current = saved.clone();
        state.saved = saved;
    }
    Ok(state.current.expires()? <= now() + REFRESH_MARGIN)
}

/// Reads, spends and replaces the refresh token under one lock. An issuer may end the login if it sees a token twice.
fn refresh_and_save(config: &Config, oidc: &Oidc, state: &mut OidcState) -> Result<(), ConfigError> {
    let _lock = lock_for_refresh(&oidc.file).map_err(|error| credential_error(error.to_string()))?;
    if !reload_and_check_due(oidc, state)? {
        return Ok(());
    }
    state.current = refresh(config, oidc, &state.current)?;
    match oidc_tokens::save(oidc, &state.current) {
        Ok(saved) => state.saved = saved,
        Err(error) => {
            let line = format!("cannot save the refreshed OIDC tokens in {:?}: {error}", oidc.file);
            tracing::observed(&Observed::Ignored(&line));
        }
    }
    Ok(())
}

/// Exchanges the refresh token for new tokens at the issuer's token endpoint.
fn refresh(config: &Config, oidc: &Oidc, tokens: &OidcTokens) -> Result<OidcTokens, ConfigError> {
    let token = tokens.refresh.as_ref().ok_or_else(|| credential_error("there is no refresh-token; log in again"))?;
    let endpoint = token_endpoint(config, oidc)?;
    if !endpoint.starts_with("https://") && !oidc.issuer.starts_with("http://") {
        return Err(credential_error("the issuer's token endpoint is not https"));
    }

    let encode = |text: &str| utf8_percent_encode(text, RESERVED).to_string();
    let id = encode(&oidc.client_id);
    let secret = oidc.client_secret.as_ref().map(|secret| encode(secret.expose()));
    let post = || http::Request::post(&endpoint).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
    let form = format!("grant_type=refresh_token&refresh_token={}", encode(token.expose()));
    // Some issuers want the client's credentials in a header, others in the form.
    let login = BasicAuth { username: id.clone(), password: secret.clone().unwrap_or_default().into() };
    let mut result = call(config, oidc, post().header(AUTHORIZATION, sensitive(&login.header())), form.clone())?;
    if (400..500).contains(&result.0) {
        let secret = secret.map(|secret| format!("&client_secret={secret}")).unwrap_or_default();
        result = call(config, oidc, post(), format!("{form}&client_id={id}{secret}"))?;
    }
    match result {
        (200, Response { id_token: Some(id), refresh_token, .. }) => {
            let refresh = refresh_token.filter(|new| !new.is_empty()).unwrap_or_else(|| token.clone());
            Ok(OidcTokens { id: Some(id), refresh: Some(refresh) })
        }
        (status, Response { error, .. }) => {
            // Only the error code: descriptions may quote the refresh token.
            let is_code = |code: &String| code.len() <= 40 && code.bytes().all(|b| b.is_ascii_lowercase() || b == b'_');
            let code = error.filter(is_code).map(|code| format!(", {code}")).unwrap_or_default();
            Err(credential_error(format!("the issuer returned no id_token (status {status}{code}); log in again")))
        }
    }
}

/// Reads the discovery document. Only this request follows redirects, because it carries no secret.
fn token_endpoint(config: &Config, oidc: &Oidc) -> Result<String, ConfigError> {
    let mut url = format!("{}/.well-known/openid-configuration", oidc.issuer.trim_end_matches('/'));
    for _ in 0..MAX_REDIRECTS {
        match call(config, oidc, http::Request::get(&url), String::new())? {
            (200, Response { token_endpoint: Some(endpoint), .. }) => return Ok(endpoint),
            (301..=303 | 307 | 308, Response { location: Some(location), .. }) => url = redirect(&url, &location)?,
            (status, _) => {
                let message = format!("the issuer names no token endpoint (status {status}); check idp-issuer-url");
                return Err(credential_error(message));
            }
        }
    }
    Err(credential_error("the issuer redirects too often; check idp-issuer-url"))
}

/// Resolves a `Location` against the URL of its request.
fn redirect(from: &str, location: &str) -> Result<String, ConfigError> {
    let invalid = || credential_error("the issuer redirects to an invalid URL");
    let from = Uri::parse(from).map_err(|_| invalid())?;
    let to = UriRef::parse(location).ok().and_then(|to| to.resolve_against(&from).ok()).ok_or_else(invalid)?;
    if to.scheme() != from.scheme() && !to.scheme().as_str().eq_ignore_ascii_case("https") {
        return Err(credential_error("the issuer redirects to a URL that is not https"));
    }
    Ok(to.with_fragment(None).into_string())
}

fn call(
    config: &Config,
    oidc: &Oidc,
    head: http::request::Builder,
    body: String,
) -> Result<(u16, Response), ConfigError> {
    let invalid = || credential_error("idp-issuer-url or the issuer's token endpoint is not a valid URL");
    let head = head.header(USER_AGENT, user_agent(config).map_err(credential_error)?);
    let head = head.header(ACCEPT, "application/json").body(()).map_err(|_| invalid())?;
    let (scheme, authority) = head.uri().scheme().zip(head.uri().authority()).ok_or_else(invalid)?;
    let mut issuer = Config::from_url(&format!("{scheme}://{authority}"))?;
    issuer.tls.ca.clone_from(&oidc.ca);
    issuer.tls.provider.clone_from(&config.tls.provider);
    // A proxy that is set for the cluster may not lead to the issuer, so only the choice of no proxy carries over.
    if matches!(config.proxy, ProxySetting::Direct) {
        issuer = issuer.without_proxy();
    }
    exchange(&Route::new(issuer, HttpVersion::Http1)?, &Outgoing::plain(head, body.into_bytes()))
        .map_err(|fault| credential_error(format!("the request to the issuer failed: {fault}")))
}

/// Sends one request on a connection of its own.
fn exchange(route: &Route, outgoing: &Outgoing) -> Result<(u16, Response), Fault> {
    let outgoing = route.authorize_blocking(outgoing, TIMEOUT)?;
    let hop = route.first_hop();
    let deadline = Instant::now() + TIMEOUT;
    let tcp = dial_blocking(hop.host(), (hop.host(), hop.port()).to_socket_addrs()?, deadline);
    let tcp = tcp.map_err(|fault| route.dial_failed(fault))?;
    unless_reset(tcp.set_write_timeout(Some(TIMEOUT)))?;
    let mut stream: Box<dyn Stream> = Box::new(Socket { tcp, deadline });
    for handshake in route.handshakes(&outgoing) {
        match handshake {
            Handshake::Tunnel(tunnel) => tunnel.run(&mut stream)?,
            Handshake::Tls(tls) => stream = Box::new(rustls::StreamOwned::new(tls.run(&mut stream)?, stream)),
        }
    }

    let mut exchange = Exchange::new();
    exchange.begin(&outgoing)?;
    stream.write_all(exchange.unsent())?;
    stream.flush()?;
    exchange.sent(exchange.unsent().len());
    let mut read = |exchange: &mut Exchange| match stream.read(exchange.space()) {
        Ok(len) => exchange.filled(len),
        Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
        // A close without TLS close_notify. A truncated body fails later, as invalid JSON.
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => exchange.filled(0),
        Err(error) => exchange.unreadable(error.into()),
    };
    let mut location = None;
    let status = loop {
        let head = exchange.head_with(|headers| {
            let header = headers.iter().find(|header| header.name.eq_ignore_ascii_case("location"));
            location = header.map(|header| String::from_utf8_lossy(header.value).into_owned());
        });
        match head? {
            Some(head) => break head.status,
            None => read(&mut exchange),
        }
    };
    let mut body = Vec::new();
    while body.len() as u64 <= MAX_CREDENTIAL_FILE {
        match exchange.part()? {
            Part::Bytes(bytes) => body.extend(bytes),
            Part::Wait => read(&mut exchange),
            Part::Done => {
                return Ok((status, Response { location, ..serde_json::from_slice(&body).unwrap_or_default() }));
            }
        }
    }
    Err(Fault::broken(format_args!("the response is larger than {MAX_CREDENTIAL_FILE} bytes")))
}

trait Stream: Read + Write {}

impl<S: Read + Write> Stream for S {}

/// A socket whose reads end at a deadline.
struct Socket {
    tcp: TcpStream,
    deadline: Instant,
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = self.deadline.checked_duration_since(Instant::now()).ok_or(io::ErrorKind::TimedOut)?;
        unless_reset(self.tcp.set_read_timeout(Some(left)))?;
        match self.tcp.read(buffer) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Err(io::ErrorKind::TimedOut.into()),
            read => read,
        }
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.tcp.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.tcp.flush()
    }
}
