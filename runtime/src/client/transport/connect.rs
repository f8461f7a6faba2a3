//! Opening TCP connections: the timeout for each address, socket options, and the error if all addresses fail.
//!
//! ```
//! use informer_runtime::client::transport::connect::shares;
//! use std::time::Duration;
//!
//! let addresses = ["[::1]:443", "127.0.0.1:443"].map(|text| text.parse().unwrap());
//! let shares = shares(addresses, Duration::from_secs(10));
//! // The first gets half of the time, the last whatever remains.
//! assert_eq!(shares.map(|(_, timeout)| timeout.as_secs()).collect::<Vec<_>>(), [5, 10]);
//! ```

use super::dual_stack::{Failure, Families};
use super::error::Fault;
use std::fmt;
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

pub use super::tcp_options::configure_tcp;

/// The most addresses of one host that are tried.
pub const MAX_ADDRESSES: usize = 8;

/// Pairs the first [`MAX_ADDRESSES`] addresses with their connect timeouts. Each gets an equal share of `within`, so an
/// address that drops packets does not use up the time of the others. The last gets all the remaining time.
pub fn shares(
    addresses: impl IntoIterator<Item = SocketAddr>,
    within: Duration,
) -> impl ExactSizeIterator<Item = (SocketAddr, Duration)> {
    let addresses: Vec<_> = addresses.into_iter().take(MAX_ADDRESSES).collect();
    let number = addresses.len();
    let share = within / u32::try_from(number.max(1)).unwrap_or(1);
    let timeout = move |at| if at + 1 < number { share } else { within };
    addresses.into_iter().enumerate().map(move |(at, address)| (address, timeout(at)))
}

/// Collects the connect error of each address.
///
/// ```
/// use informer_runtime::client::transport::connect::Refusals;
///
/// let mut refusals = Refusals::default();
/// refusals.add("[::1]:443".parse().unwrap(), "Network is unreachable");
/// refusals.add("127.0.0.1:443".parse().unwrap(), "Connection refused");
/// assert_eq!(
///     refusals.of("localhost"),
///     "cannot connect to [::1]:443: Network is unreachable; cannot connect to 127.0.0.1:443: Connection refused"
/// );
/// assert_eq!(Refusals::default().of("nowhere"), "the name \"nowhere\" has no address");
/// ```
#[derive(Debug, Default)]
pub struct Refusals(Vec<String>);

impl Refusals {
    /// Records the failure of one address.
    pub fn add(&mut self, address: SocketAddr, reason: impl fmt::Display) {
        self.0.push(format!("cannot connect to {address}: {reason}"));
    }

    /// Joins all failures into one line, because the relevant one may not be the last.
    pub fn of(self, host: &str) -> String {
        if self.0.is_empty() { format!("the name {host:?} has no address") } else { self.0.join("; ") }
    }
}

/// Connects to the first address of `host` that accepts, and configures the socket.
///
/// If the host has both IPv6 and IPv4 addresses, a thread tries each kind, and the second starts after 300 ms.
///
/// # Errors
///
/// No address accepted before the deadline. The message lists each failure.
pub fn dial_blocking(
    host: &str,
    addresses: impl IntoIterator<Item = SocketAddr>,
    deadline: Instant,
) -> Result<TcpStream, Fault> {
    let families = Families::of(shares(addresses, deadline.saturating_duration_since(Instant::now())));
    let tcp = families.connect_blocking(deadline).map_err(|mut failures| {
        let fault = refused(host, &failures);
        match failures.pop() {
            Some(last) => fault.because(last.error),
            None => fault,
        }
    })?;
    configure_tcp(&tcp);
    Ok(tcp)
}

/// The error for a host whose addresses have all failed.
pub(crate) fn refused(host: &str, failures: &[Failure]) -> Fault {
    let mut refusals = Refusals::default();
    for failure in failures {
        refusals.add(failure.address, &failure.error);
    }
    Fault::refused(refusals.of(host))
}
