//! [`Transport`]: connections to one API server, with name resolution, TCP, TLS and the idle pool.

mod http1;
mod socket;
mod stream;

pub(crate) use http1::Wire;
pub(crate) use socket::Handle;

use informer_core::wire::Head;
use informer_runtime::__private::Cancellation;
use informer_runtime::Error;
use informer_runtime::base::sync::Arc;
use informer_runtime::client::config::{Config, HttpVersion};
use informer_runtime::client::transport::blocking_call::{Answered, BlockingCalls};
use informer_runtime::client::transport::connect::dial_blocking;
use informer_runtime::client::transport::error::Fault;
use informer_runtime::client::transport::idle_pool::Idle;
use informer_runtime::client::transport::request::Outgoing;
use informer_runtime::client::transport::reuse::may_keep;
use informer_runtime::client::transport::route::{Handshake, Route};
use socket::{Socket, is_deadline_passed};
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::time::{Duration, Instant};
use stream::Stream;

/// A dial cannot be interrupted, so one that may have to be cancelled gives up after this long.
const CANCELLABLE_DIAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Connections to one API server.
pub(crate) struct Transport {
    route: Route,
    idle: Idle<Wire>,
    blocking_calls: BlockingCalls,
    resolved: Answered<Result<Vec<SocketAddr>, Arc<io::Error>>>,
}

/// The deadlines of one request.
pub(crate) struct Limits {
    /// The deadline for establishing the connection.
    pub(crate) connect: Instant,
    /// The deadline for the whole response. `None` if the caller enforces it.
    pub(crate) response: Option<ResponseLimit>,
    /// Ends the exchange before its deadlines.
    pub(crate) cancellation: Option<Cancellation>,
}

/// The deadline for the response to an API call.
#[derive(Clone, Copy)]
pub(crate) struct ResponseLimit {
    pub(crate) deadline: Instant,
    /// The timeout of the whole call, for the error message.
    pub(crate) timeout: Duration,
}

impl ResponseLimit {
    /// Names the timeout in `fault`, if the deadline has caused it.
    pub(crate) fn explain(self, mut fault: Fault) -> Fault {
        if is_deadline_passed(&fault) {
            fault.text = format!("no response within {:?}", self.timeout);
        }
        fault
    }
}

/// A response whose head has arrived.
pub(crate) struct Incoming {
    pub(crate) wire: Wire,
    pub(crate) head: Head,
}

/// Is notified before a dial, when a socket exists, and when a connection is established. An error aborts the request.
pub(crate) trait Watcher {
    fn dialing(&self) -> Result<(), Fault>;
    fn connecting(&self, socket: &Handle) -> Result<(), Fault>;
    fn connected(&self, wire: &mut Wire) -> Result<(), Fault>;
}

impl Transport {
    pub(crate) fn new(config: Config) -> Result<Self, Error> {
        config.check_http1("informer-blocking")?;
        let route = Route::new(config, HttpVersion::Http1)?;
        Ok(Transport {
            route,
            idle: Idle::default(),
            blocking_calls: BlockingCalls::default(),
            resolved: Answered::default(),
        })
    }

    pub(crate) fn config(&self) -> &Config {
        self.route.config()
    }

    /// Sends a request, on an idle connection if possible, and reads the response head.
    pub(crate) fn exchange(
        &self,
        outgoing: &Outgoing,
        limits: Limits,
        watcher: &dyn Watcher,
    ) -> Result<Incoming, Fault> {
        if self.route.fetches_credentials() {
            // Like a dial, the wait for a plugin cannot be interrupted, so a stop must not wait for this thread.
            watcher.dialing()?;
        }
        let timeout = limits.connect.saturating_duration_since(Instant::now());
        let outgoing = &*self.route.authorize_blocking(outgoing, timeout)?;
        let mut attempts = self.route.begin(outgoing);
        if attempts.retires_connections() {
            self.forget_idle();
        }
        loop {
            let idle = attempts.may_take_idle().then(|| self.take_idle()).flatten();
            let opened = idle.is_none();
            let mut wire = idle.map_or_else(|| self.connect(outgoing, &limits, watcher), Ok)?;
            watcher.connected(&mut wire)?;
            wire.set_deadline(limits.response.map(|limit| limit.deadline))?;
            wire.set_cancellation(limits.cancellation.clone());
            match wire.send(outgoing) {
                Ok(head) => {
                    self.route.responded(outgoing, head.status);
                    return Ok(Incoming { wire, head });
                }
                // No time is left for another connection, and its failure would hide the cause.
                Err(fault) if is_deadline_passed(&fault) => {
                    return Err(match limits.response {
                        Some(limit) => limit.explain(fault),
                        None => fault,
                    });
                }
                Err(_) if attempts.retry(wire.unanswered(opened), None) => {}
                Err(fault) => return Err(fault),
            }
        }
    }

    /// Returns a response's connection to the idle pool if it is reusable.
    pub(crate) fn keep(&self, mut incoming: Incoming, outgoing: &Outgoing) {
        incoming.wire.set_cancellation(None);
        if may_keep(outgoing.watch) && incoming.wire.is_usable() {
            self.idle.keep(incoming.wire);
        }
    }

    /// Closes the idle connections. When one connection seems dead, they may be dead too.
    pub(crate) fn forget_idle(&self) {
        self.idle.clear();
    }

    fn take_idle(&self) -> Option<Wire> {
        std::iter::from_fn(|| self.idle.take()).find_map(|mut wire| wire.is_usable().then_some(wire))
    }

    /// Opens a new connection, and performs its proxy and TLS handshakes.
    fn connect(&self, outgoing: &Outgoing, limits: &Limits, watcher: &dyn Watcher) -> Result<Wire, Fault> {
        watcher.dialing()?;
        self.route.reload_files();
        let by = match limits.cancellation {
            Some(_) => limits.connect.min(Instant::now() + CANCELLABLE_DIAL_TIMEOUT),
            None => limits.connect,
        };
        let handle = self.open(by).map_err(|fault| self.route.dial_failed(fault))?;
        watcher.connecting(&handle)?;
        let mut socket = Socket::new(handle, limits.connect);
        socket.set_cancellation(limits.cancellation.clone());
        let mut stream = Stream::Plain(socket);
        for handshake in self.route.handshakes(outgoing) {
            match handshake {
                Handshake::Tunnel(tunnel) => tunnel.run(&mut stream)?,
                Handshake::Tls(tls) => stream = Stream::Tls(Box::new(tls.run(&mut stream)?), Box::new(stream)),
            }
        }
        Ok(Wire::new(stream))
    }

    fn open(&self, by: Instant) -> Result<Handle, Fault> {
        let peer = self.route.first_hop();
        #[cfg(unix)]
        if let Some(path) = peer.unix_socket() {
            return self.open_unix(path, by);
        }
        dial_blocking(peer.host(), self.resolve(by)?, by).map(|socket| Handle::Tcp(socket.into()))
    }

    /// The addresses of the server or its proxy.
    fn resolve(&self, by: Instant) -> Result<Vec<SocketAddr>, Fault> {
        let host = self.route.first_hop().host();
        let port = self.route.first_hop().port();
        if let Ok(ip) = host.parse::<IpAddr>() {
            return Ok(vec![SocketAddr::new(ip, port)]);
        }
        let timed_out = |why| Fault::refused(format_args!("{host:?} was not resolved in time{why}"));
        let turn = self.blocking_calls.turn(by).ok_or_else(|| timed_out(": an earlier lookup is still running"))?;
        let name = host.to_string();
        let look_up = move || {
            let found = (name.as_str(), port).to_socket_addrs();
            found.map(Iterator::collect::<Vec<_>>).map_err(Arc::new)
        };
        let found = turn.ask(&self.resolved, by, look_up)?.ok_or_else(|| timed_out(""))?;
        found.map_err(|error| Fault::refused(format_args!("{host:?} cannot be resolved: {error}")).because(error))
    }

    #[cfg(unix)]
    fn open_unix(&self, path: &std::path::Path, by: Instant) -> Result<Handle, Fault> {
        let place = path.display();
        let to = path.to_owned();
        let refused = |why: &dyn std::fmt::Display| Fault::refused(format_args!("cannot connect to {place}: {why}"));
        let turn =
            self.blocking_calls.turn(by).ok_or_else(|| refused(&"an earlier attempt still waits for the server"))?;
        match turn.call(by, move || std::os::unix::net::UnixStream::connect(to))? {
            Some(Ok(socket)) => Ok(Handle::Unix(socket.into())),
            Some(Err(error)) => Err(refused(&error).because(error)),
            None => Err(refused(&"timed out")),
        }
    }
}
