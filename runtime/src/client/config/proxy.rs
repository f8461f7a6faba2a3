//! Proxy URLs, and the choice of a proxy from the environment by Go's rules.

use super::{BasicAuth, Endpoint};
use crate::base::error::{ConfigError, ConfigErrorKind};
use percent_encoding::percent_decode_str;
use std::fmt;
use std::net::IpAddr;

const SOCKS_PORT: u16 = 1080;

/// How the proxy for a server is chosen.
#[derive(Clone, Debug)]
pub(crate) enum ProxySetting {
    FromEnvironment,
    Direct,
    Fixed(Proxy),
}

/// A proxy. `Display` and `Debug` omit the user and password.
#[derive(Clone)]
pub(crate) struct Proxy {
    /// The proxy's address. Its scheme is https if the connection to the proxy uses TLS.
    pub(crate) endpoint: Endpoint,
    /// SOCKS5 instead of HTTP.
    pub(crate) socks: bool,
    pub(crate) login: Option<BasicAuth>,
}

impl Proxy {
    /// Parses `[scheme://][user[:password]@]host[:port]`. Errors never quote the URL, which may hold a password.
    pub(crate) fn parse(url: &str) -> Result<Self, ConfigError> {
        let fail = |message| ConfigError::new(ConfigErrorKind::Url, message);
        let invalid =
            || fail("invalid proxy URL; write scheme://user:password@host:port, and percent-encode the password");
        let (scheme, rest) = url.trim().split_once("://").unwrap_or(("http", url.trim()));
        let (scheme, socks) = match scheme.to_ascii_lowercase().as_str() {
            "http" => ("http", false),
            "https" => ("https", false),
            "socks5" | "socks5h" => ("http", true),
            _ => return Err(fail("the proxy scheme must be http, https, socks5 or socks5h")),
        };
        let (login, address) = rest.rsplit_once('@').map_or((None, rest), |(login, address)| (Some(login), address));
        let decode = |text| percent_decode_str(text).decode_utf8().map(String::from).map_err(|_| invalid());
        let login = match login.map(|login| login.split_once(':').unwrap_or((login, ""))) {
            Some((user, password)) => Some(BasicAuth { username: decode(user)?, password: decode(password)?.into() }),
            None => None,
        };
        let uri: http::Uri = format!("{scheme}://{address}").parse().map_err(|_| invalid())?;
        let authority = uri.authority().ok_or_else(invalid)?;
        let port = if socks && authority.port().is_none() { format!(":{SOCKS_PORT}") } else { String::new() };
        let endpoint = Endpoint::parse(&format!("{scheme}://{authority}{port}")).map_err(|_| invalid())?;
        Ok(Proxy { endpoint, socks, login })
    }
}

impl fmt::Display for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.socks { "socks5" } else { self.endpoint.scheme().as_str() };
        write!(f, "{scheme}://{}", self.endpoint.host_and_port())
    }
}

informer_core::debug_is_display!(Proxy);

impl ProxySetting {
    /// The proxy for `server`. `variable` reads the environment. Fails if the variable that applies is not a proxy URL.
    pub(super) fn select(
        &self,
        server: &Endpoint,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Proxy>, ConfigError> {
        match self {
            ProxySetting::Direct => return Ok(None),
            ProxySetting::Fixed(proxy) => return Ok(server.unix_socket().is_none().then(|| proxy.clone())),
            ProxySetting::FromEnvironment => {}
        }
        let non_empty = |name: &str| variable(name).filter(|value| !value.trim().is_empty());
        let first_set = |names: [&'static str; 2]| names.into_iter().find_map(|name| Some((name, non_empty(name)?)));
        let is_excluded = || {
            first_set(["NO_PROXY", "no_proxy"])
                .is_some_and(|(_, list)| list.split(',').any(|entry| covers(entry.trim(), server)))
        };
        // In a CGI program, the `Proxy` header of the incoming request sets HTTP_PROXY. Go fails the request in that
        // case; here it is sent directly.
        let untrusted = !server.is_tls() && non_empty("REQUEST_METHOD").is_some();
        if untrusted || is_local(server) || is_excluded() {
            return Ok(None);
        }
        let names = if server.is_tls() { ["HTTPS_PROXY", "https_proxy"] } else { ["HTTP_PROXY", "http_proxy"] };
        first_set(names).map(|(name, url)| Proxy::parse(&url).map_err(|error| error.at(name))).transpose()
    }
}

fn is_local(server: &Endpoint) -> bool {
    let loopback = server.host().parse().is_ok_and(|address: IpAddr| address.to_canonical().is_loopback());
    loopback || server.host() == "localhost" || server.unix_socket().is_some()
}

/// True if a `NO_PROXY` entry matches this server. An entry is `*`, a network, an address, a name (which includes its
/// subdomains) or `.name` or `*.name` (subdomains only). An address or name may have a port. An IPv4-mapped IPv6
/// address counts as its IPv4 address.
fn covers(entry: &str, server: &Endpoint) -> bool {
    let host = server.host();
    let address = server.host().parse::<IpAddr>().ok().map(|ip| ip.to_canonical());
    if entry == "*" {
        return true;
    }
    if let Some((network, bits)) = entry.split_once('/') {
        let (Ok(network), Ok(bits), Some(address)) = (network.parse(), bits.parse(), address) else { return false };
        return is_in_network(address, network, bits);
    }
    if let Ok(whole) = entry.trim_matches(['[', ']']).parse::<IpAddr>() {
        return address == Some(whole.to_canonical());
    }
    let (name, port) = entry.rsplit_once(':').map_or((entry, None), |(name, port)| (name, Some(port)));
    if port.is_some_and(|port| port.parse() != Ok(server.port())) {
        return false;
    }
    if let Ok(listed) = name.trim_matches(['[', ']']).parse::<IpAddr>() {
        return address == Some(listed.to_canonical());
    }
    if address.is_some() {
        return false;
    }
    let name = name.strip_prefix('*').filter(|rest| rest.starts_with('.')).unwrap_or(name).to_ascii_lowercase();
    let below = |suffix: &str| host.strip_suffix(suffix).is_some_and(|rest| rest.ends_with('.'));
    match name.strip_prefix('.') {
        Some(suffix) => !suffix.is_empty() && below(suffix),
        None => !name.is_empty() && (host == name || below(&name)),
    }
}

fn is_in_network(address: IpAddr, network: IpAddr, bits: u32) -> bool {
    let same = |a: u128, b: u128, width: u32| bits <= width && (bits == 0 || (a ^ b) >> (width - bits) == 0);
    match (address, network) {
        (IpAddr::V4(a), IpAddr::V4(b)) => same(a.to_bits().into(), b.to_bits().into(), 32),
        (IpAddr::V6(a), IpAddr::V6(b)) => same(a.to_bits(), b.to_bits(), 128),
        // Only a network within `::ffff:0:0/96` contains IPv4 addresses.
        (IpAddr::V4(a), IpAddr::V6(b)) => bits >= 96 && same(a.to_ipv6_mapped().to_bits(), b.to_bits(), 128),
        (IpAddr::V6(_), IpAddr::V4(_)) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(server: &str, variables: &[(&str, &str)]) -> Option<String> {
        let value = |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| value.to_string());
        ProxySetting::FromEnvironment
            .select(&Endpoint::parse(server).unwrap(), value)
            .unwrap()
            .map(|proxy| format!("{proxy:?}"))
    }

    const PROXY: (&str, &str) = ("HTTPS_PROXY", "http://user:MARKED@proxy:3128");

    #[test]
    fn proxy_urls_have_default_ports_and_errors_hide_the_password() {
        for (url, want) in [
            ("p:3128", "http://p:3128"),
            ("HTTPS://u:a@b@p/", "https://p:443"),
            ("socks5h://[::1]", "socks5://[::1]:1080"),
        ] {
            assert_eq!(Proxy::parse(url).unwrap().to_string(), want);
        }
        for url in ["ftp://u:MARKED@p", "http://u:MARKED", "socks5://u:MARKED", "http://u:MARKED@", "http://p:0"] {
            assert!(!Proxy::parse(url).unwrap_err().to_string().contains("MARKED"));
        }
    }

    #[test]
    fn explicit_setting_overrides_the_environment() {
        let select = |setting: ProxySetting, server, value: &str| {
            setting.select(&Endpoint::parse(server).unwrap(), |_| Some(value.into()))
        };
        assert!(select(ProxySetting::Fixed(Proxy::parse("p").unwrap()), "https://localhost", "*").unwrap().is_some());
        assert!(select(ProxySetting::Direct, "https://api", "http://p").unwrap().is_none());
        let error = select(ProxySetting::FromEnvironment, "https://api", "ftp://p").unwrap_err();
        assert!(error.to_string().starts_with("HTTPS_PROXY: the proxy scheme"), "{error}");
    }

    #[test]
    fn error_names_the_variable_that_was_read() {
        let variable = |name: &str| (name == "https_proxy").then(|| "ftp://p".to_string());
        let error =
            ProxySetting::FromEnvironment.select(&Endpoint::parse("https://api").unwrap(), variable).unwrap_err();
        assert!(error.to_string().starts_with("https_proxy: the proxy scheme"), "{error}");
    }

    #[test]
    fn variable_follows_the_server_scheme_and_skips_loopback() {
        let lower = ("https_proxy", "p:1");
        assert_eq!(selected("https://api", &[lower, PROXY]).unwrap(), "http://proxy:3128");
        assert_eq!(selected("https://api", &[lower, ("HTTPS_PROXY", "")]).unwrap(), "http://p:1");
        assert!(selected("http://api", &[("HTTP_PROXY", "http://p")]).is_some());
        for (server, variables) in [
            ("https://api", &[("HTTP_PROXY", "http://p")][..]),
            ("http://api", &[PROXY]),
            ("https://api", &[("HTTPS_PROXY", " ")]),
            ("https://api", &[]),
            ("http://api", &[("HTTP_PROXY", "p"), ("REQUEST_METHOD", "GET")]),
            ("https://localhost:6443", &[PROXY]),
            ("https://127.0.0.1:6443", &[PROXY]),
            ("https://[::1]:6443", &[PROXY]),
        ] {
            assert_eq!(selected(server, variables), None, "{server} {variables:?}");
        }
    }

    #[test]
    fn no_proxy_entries_are_reached_directly() {
        let is_proxied = |server: &str, list: &str| selected(server, &[PROXY, ("no_proxy", list)]).is_some();
        for (server, list) in [
            ("https://api.example.com", "*"),
            ("https://api.example.com", "other, example.com"),
            ("https://api.example.com", ".example.com"),
            ("https://api.example.com", "*.example.com"),
            ("https://api.example.com", "API.example.com:443"),
            ("https://10.1.2.3", "10.0.0.0/8"),
            ("https://10.1.2.3", "10.1.2.3"),
            ("https://10.1.2.3:6443", "10.1.2.3:6443"),
            ("https://10.1.2.3", "0.0.0.0/0"),
            ("https://[fd00::1]", "fd00::/8"),
            ("https://[fd00::1]", "fd00::1"),
            ("https://[fd00::1]:6443", "[fd00::1]:6443"),
            ("https://[::ffff:10.1.2.3]", "::ffff:10.1.2.3"),
            ("https://10.1.2.3:6443", "[::ffff:10.1.2.3]:6443"),
            ("https://10.1.2.3", "::ffff:10.0.0.0/104"),
        ] {
            assert!(!is_proxied(server, list), "{server} {list}");
        }
        for (server, list) in [
            ("https://api.example.com", "ple.com"),
            ("https://example.com", ".example.com"),
            ("https://api.example.com", "api.example.com:6443"),
            ("https://11.1.2.3", "10.0.0.0/8"),
            ("https://10.1.2.3", "10.1.2.3/99"),
            ("https://10.1.2.3", "fd00::/8"),
            ("https://10.1.2.3", "::/0"),
            ("https://11.1.2.3", "::ffff:10.0.0.0/104"),
            ("https://10.1.2.3", ""),
            ("https://10.1.2.3", ".2.3"),
            ("https://example.com", "*example.com"),
            ("https://10.1.2.3", ",,"),
        ] {
            assert!(is_proxied(server, list), "{server} {list}");
        }
    }
}
