//! Refreshes the ID token of the `oidc` auth provider at its issuer. Runs on the credential thread, so it may block.

use super::connect::dial_blocking;
use super::error::Fault;
use super::http1::{Exchange, Part};
use super::request::{Outgoing, sensitive};
use super::route::{Handshake, Route};
use crate::config::auth::{Credential, Oidc, OidcTokens, credential_error, now};
use crate::config::kubeconfig::oidc_tokens;
use crate::config::{BasicAuth, Config, ConfigError, HttpVersion, MAX_CREDENTIAL_FILE, RESERVED, Secret};
use crate::observe::{Observed, tracing};
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use informer_core::credentials::REFRESH_MARGIN;
use percent_encoding::utf8_percent_encode;
use serde::Deserialize;
use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

/// For one request to the issuer.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The fields that we use from the issuer's responses.
#[derive(Default, Deserialize)]
struct Response {
    token_endpoint: Option<String>,
    id_token: Option<Secret>,
    refresh_token: Option<Secret>,
    error: Option<String>,
}

pub(super) fn fetch(config: &Config, oidc: &Oidc) -> Result<Credential, ConfigError> {
    // Uncontended: only one fetch runs at a time.
    let mut state = oidc.state.lock();
    // kubectl or a new login may have replaced the tokens, and a refresh token often works only once.
    if let Some(saved) = oidc_tokens::load(oidc).filter(|saved| *saved != state.saved) {
        (state.current, state.saved) = (saved.clone(), saved);
    }
    let expires = state.current.expires()?;
    if expires <= now() + REFRESH_MARGIN {
        match refresh(config, oidc, &state.current) {
            Ok(tokens) => {
                match oidc_tokens::save(oidc, &tokens) {
                    Ok(saved) => state.saved = saved,
                    Err(error) => {
                        let line = format!("cannot save the refreshed OIDC tokens in {:?}: {error}", oidc.file);
                        tracing::observed(&Observed::Ignored(&line));
                    }
                }
                state.current = tokens;
            }
            Err(_) if now() < expires => {}
            Err(error) => return Err(error.at("the id-token is missing or has expired")),
        }
    }
    Ok(Credential::new(state.current.id.clone(), None, Some(state.current.expires()?)))
}

fn refresh(config: &Config, oidc: &Oidc, tokens: &OidcTokens) -> Result<OidcTokens, ConfigError> {
    let token = tokens.refresh.as_ref().ok_or_else(|| credential_error("there is no refresh-token; log in again"))?;
    let discovery = format!("{}/.well-known/openid-configuration", oidc.issuer.trim_end_matches('/'));
    let (status, found) = call(config, oidc, http::Request::get(discovery), String::new())?;
    let (200, Some(endpoint)) = (status, found.token_endpoint) else {
        return Err(credential_error(format!(
            "the issuer names no token endpoint (status {status}); check idp-issuer-url"
        )));
    };
    if !endpoint.starts_with("https://") && !oidc.issuer.starts_with("http://") {
        return Err(credential_error("the issuer's token endpoint is not https"));
    }

    let encode = |text: &str| utf8_percent_encode(text, RESERVED).to_string();
    let (id, secret) = (encode(&oidc.client_id), oidc.client_secret.as_ref().map(|secret| encode(secret.expose())));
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

fn call(
    config: &Config,
    oidc: &Oidc,
    head: http::request::Builder,
    body: String,
) -> Result<(u16, Response), ConfigError> {
    let invalid = || credential_error("idp-issuer-url or the issuer's token endpoint is not a valid URL");
    let head = head.header(ACCEPT, "application/json").body(()).map_err(|_| invalid())?;
    let (scheme, authority) = head.uri().scheme().zip(head.uri().authority()).ok_or_else(invalid)?;
    let mut issuer = Config::from_url(&format!("{scheme}://{authority}"))?;
    issuer.tls.ca.clone_from(&oidc.ca);
    issuer.tls.provider.clone_from(&config.tls.provider);
    let (status, body) = exchange(&Route::new(issuer, HttpVersion::Http1)?, &Outgoing::plain(head, body.into_bytes()))
        .map_err(|fault| credential_error(format!("the request to the issuer failed: {fault}")))?;
    Ok((status, serde_json::from_slice(&body).unwrap_or_default()))
}

/// Sends one request on a connection of its own.
fn exchange(route: &Route, outgoing: &Outgoing) -> Result<(u16, Vec<u8>), Fault> {
    let outgoing = route.authorize_blocking(outgoing, TIMEOUT)?;
    let (hop, deadline) = (route.first_hop(), Instant::now() + TIMEOUT);
    let tcp = dial_blocking(hop.host(), (hop.host(), hop.port()).to_socket_addrs()?, deadline);
    let tcp = tcp.map_err(|fault| route.dial_failed(fault))?;
    tcp.set_write_timeout(Some(TIMEOUT))?;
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
    let status = loop {
        match exchange.head()? {
            Some(head) => break head.status,
            None => read(&mut exchange),
        }
    };
    let mut body = Vec::new();
    while body.len() as u64 <= MAX_CREDENTIAL_FILE {
        match exchange.part()? {
            Part::Bytes(bytes) => body.extend(bytes),
            Part::Wait => read(&mut exchange),
            Part::Done => return Ok((status, body)),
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
        self.tcp.set_read_timeout(Some(left))?;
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
