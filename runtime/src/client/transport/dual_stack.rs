//! Connects to a host that may have both IPv6 and IPv4 addresses ("Happy Eyeballs", RFC 6555).
//!
//! One family may drop all packets, as on a VPN without IPv6. So the other family starts after [`FALLBACK_DELAY`], or
//! when the first has failed. The first stays open meanwhile, because the link may only be slow. Within a family, the
//! addresses are tried in turn.
//!
//! This file has the blocking form, and `executor::dial` has the async one.

use socket2::{Domain, Socket, Type};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::mpsc::{self, Sender};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};
use std::{io, thread};

/// The head start of the preferred family, as in Go and hyper.
pub(crate) const FALLBACK_DELAY: Duration = Duration::from_millis(300);

/// The addresses of one IP version, each with its connect timeout.
pub(crate) type Family = Vec<(SocketAddr, Duration)>;

/// A socket, or the failure of each address.
pub(crate) type Dialed<S> = Result<S, Vec<Failure>>;

/// Why one address did not accept.
pub(crate) struct Failure {
    pub(crate) address: SocketAddr,
    pub(crate) error: io::Error,
}

/// The addresses of one host.
pub(crate) struct Families {
    /// The family of the resolver's first address.
    pub(crate) preferred: Family,
    pub(crate) fallback: Family,
}

impl Families {
    pub(crate) fn of(addresses: impl Iterator<Item = (SocketAddr, Duration)>) -> Self {
        let mut addresses = addresses.peekable();
        let prefers_ipv6 = addresses.peek().is_some_and(|(address, _)| address.is_ipv6());
        let (preferred, fallback) = addresses.partition(|(address, _)| address.is_ipv6() == prefers_ipv6);
        Families { preferred, fallback }
    }

    pub(super) fn connect_blocking(self, deadline: Instant) -> Dialed<TcpStream> {
        if self.fallback.is_empty() {
            return connect_in_turn(self.preferred, deadline, TcpStream::connect_timeout);
        }
        // Dropping this on return aborts the family that has lost.
        let race = Arc::new(Race::default());
        let (sender, results) = mpsc::channel();

        race.start(self.preferred, deadline, sender.clone());
        let mut failures = match results.recv_timeout(FALLBACK_DELAY) {
            Ok(Ok(tcp)) => return Ok(tcp),
            Ok(Err(failures)) => failures,
            Err(_still_connecting) => Vec::new(),
        };

        race.start(self.fallback, deadline, sender);
        for result in results {
            match result {
                Ok(tcp) => return Ok(tcp),
                Err(more) => failures.extend(more),
            }
        }
        Err(failures)
    }
}

fn connect_in_turn(
    family: Family,
    deadline: Instant,
    connect: impl Fn(&SocketAddr, Duration) -> io::Result<TcpStream>,
) -> Dialed<TcpStream> {
    let mut failures = Vec::new();
    for (address, share) in family {
        let timeout = share.min(deadline.saturating_duration_since(Instant::now()));
        if timeout.is_zero() {
            failures.push(Failure { address, error: io::ErrorKind::TimedOut.into() });
            break;
        }
        match connect(&address, timeout) {
            Ok(tcp) => return Ok(tcp),
            Err(error) => failures.push(Failure { address, error }),
        }
    }
    Err(failures)
}

/// The sockets that the threads of one dial are connecting.
#[derive(Default)]
struct Race {
    connecting: Mutex<Vec<Weak<Socket>>>,
}

impl Race {
    /// Tries the addresses of `family`, which is not empty, on a new thread.
    fn start(self: &Arc<Self>, family: Family, deadline: Instant, results: Sender<Dialed<TcpStream>>) {
        let (first_address, _) = family[0];
        let race = Arc::downgrade(self);
        let sender = results.clone();
        let spawned = thread::Builder::new().name("informer-dial".into()).spawn(move || {
            _ = sender
                .send(connect_in_turn(family, deadline, |address, timeout| Race::connect(&race, *address, timeout)));
        });
        if let Err(error) = spawned {
            _ = results.send(Err(vec![Failure { address: first_address, error }]));
        }
    }

    fn connect(race: &Weak<Self>, address: SocketAddr, timeout: Duration) -> io::Result<TcpStream> {
        let race = race.upgrade().ok_or(io::ErrorKind::ConnectionAborted)?;
        let socket = Arc::new(Socket::new(Domain::for_address(address), Type::STREAM, None)?);
        race.connecting.lock().unwrap_or_else(PoisonError::into_inner).push(Arc::downgrade(&socket));
        drop(race);

        socket.connect_timeout(&address.into(), timeout)?;
        // The socket has a second owner only while it is being aborted.
        Ok(Arc::into_inner(socket).ok_or(io::ErrorKind::ConnectionAborted)?.into())
    }
}

impl Drop for Race {
    /// On Linux, a shutdown ends a connect at once. Elsewhere the thread may stay until its timeout.
    fn drop(&mut self) {
        let connecting = self.connecting.get_mut().unwrap_or_else(PoisonError::into_inner);
        for socket in connecting.iter().filter_map(Weak::upgrade) {
            _ = socket.shutdown(Shutdown::Both);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    const TIMEOUT: Duration = Duration::from_secs(60);

    /// The race does not depend on the families, so this needs no IPv6.
    fn race(preferred: SocketAddr, fallback: SocketAddr) -> Result<SocketAddr, usize> {
        let families = Families { preferred: vec![(preferred, TIMEOUT)], fallback: vec![(fallback, TIMEOUT)] };
        let dialed = families.connect_blocking(Instant::now() + TIMEOUT);
        dialed.map(|tcp| tcp.peer_addr().unwrap()).map_err(|failures| failures.len())
    }

    #[test]
    fn either_family_can_win_and_both_failures_are_reported() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let open = listener.local_addr().unwrap();
        let closed = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        assert_eq!([race(open, closed), race(closed, open), race(closed, closed)], [Ok(open), Ok(open), Err(2)]);
    }

    #[test]
    fn first_address_decides_the_preferred_family() {
        let addresses = ["127.0.0.1:1", "[::1]:2", "127.0.0.1:3"].map(|text| (text.parse().unwrap(), TIMEOUT));
        let families = Families::of(addresses.into_iter());
        assert_eq!(families.preferred, [addresses[0], addresses[2]]);
        assert_eq!(families.fallback, [addresses[1]]);
    }
}
