//! [`Proxy`]: applies fault rules to the requests of clients.
//!
//! Each connection has one thread that reads requests and one that serves them. So a client that disconnects is noticed
//! during a delay or a watch.

use super::gateway::{Gateway, Target, is_watch};
use super::http::{is_last, respond};
use super::lock;
use super::servers::stable_listener;
use informer_core::__private::wire::query_pairs;
use informer_core::Resource;
use informer_sim::__private::{Effect, RequestReader, Rules, Subject, bind_again, injected_status};
use informer_sim::HttpRequest;
use std::collections::BTreeSet;
use std::io;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// Well above the server's own limit, so that the client gets the server's error.
const MAX_REQUEST_BODY: usize = 64 << 20;

/// How often a held watch checks whether it was released.
const HOLD_POLL: Duration = Duration::from_millis(5);

pub(super) struct Proxy {
    pub(super) address: SocketAddr,
    shared: Arc<Shared>,
    /// `None` while the port is closed.
    acceptor: Mutex<Option<JoinHandle<()>>>,
}

struct Shared {
    gateway: Arc<Gateway>,
    rules: Mutex<Rules>,
    /// The resources whose watches are held, by plural and group.
    held: Mutex<BTreeSet<String>>,
    stopped: AtomicBool,
}

struct Connection<'a> {
    client: &'a TcpStream,
    requests: Receiver<HttpRequest>,
    watch: &'a Mutex<Watch>,
}

/// The upstream socket of a connection's last watch.
#[derive(Default)]
struct Watch {
    socket: Option<TcpStream>,
    is_client_gone: bool,
}

impl Proxy {
    pub(super) fn start(gateway: Arc<Gateway>) -> io::Result<Proxy> {
        let listener = stable_listener()?;
        let shared = Arc::new(Shared {
            gateway,
            rules: Mutex::default(),
            held: Mutex::default(),
            stopped: AtomicBool::new(false),
        });
        let proxy = Proxy { address: listener.local_addr()?, shared, acceptor: Mutex::default() };
        proxy.accept(listener).map(|()| proxy)
    }

    /// Listens again after [`close`](Self::close).
    pub(super) fn open(&self) -> io::Result<()> {
        self.accept(bind_again(self.address)?)
    }

    /// Refuses new connections, and closes each open one at its next request.
    pub(super) fn close(&self) {
        let Some(acceptor) = lock(&self.acceptor).take() else { return };
        self.shared.stopped.store(true, Ordering::SeqCst);
        // Wakes the thread that accepts.
        let woken = TcpStream::connect(self.address);
        // A refusal means that another connection has woken it. After any other error, it may still be blocked.
        if woken.err().is_none_or(|error| error.kind() == io::ErrorKind::ConnectionRefused) {
            _ = acceptor.join();
        }
    }

    fn accept(&self, listener: TcpListener) -> io::Result<()> {
        let shared = Arc::clone(&self.shared);
        shared.stopped.store(false, Ordering::SeqCst);
        let acceptor = thread::Builder::new().name("testkit-proxy".into()).spawn(move || {
            for client in listener.incoming().take_while(|_| !shared.is_stopped()).flatten() {
                let shared = Arc::clone(&shared);
                thread::spawn(move || shared.serve(&client));
            }
        })?;
        *lock(&self.acceptor) = Some(acceptor);
        Ok(())
    }

    pub(super) fn rules(&self) -> MutexGuard<'_, Rules> {
        lock(&self.shared.rules)
    }

    pub(super) fn hold_watches(&self, resource: &Resource) {
        lock(&self.shared.held).insert(resource.to_string());
    }

    pub(super) fn release_watches(&self) {
        lock(&self.shared.held).clear();
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.close();
    }
}

impl Shared {
    fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::SeqCst)
    }

    fn serve(&self, client: &TcpStream) {
        _ = client.set_nodelay(true);
        let (sender, requests) = mpsc::sync_channel(0);
        let watch = &Mutex::<Watch>::default();
        thread::scope(|scope| {
            scope.spawn(move || {
                let mut reader = RequestReader::new(client, MAX_REQUEST_BODY);
                while let Ok(Some(received)) = reader.next_request(|| {}) {
                    if sender.send(received.request).is_err() {
                        break;
                    }
                }
                lock(watch).update(|watch| watch.is_client_gone = true);
            });
            let connection = Connection { client, requests, watch };
            for request in connection.requests.iter().take_while(|_| !self.is_stopped()) {
                if self.handle(&connection, &request).is_err() || is_last(&request) {
                    break;
                }
            }
            _ = client.shutdown(Shutdown::Both);
        });
    }

    /// An error closes the connection.
    fn handle(&self, connection: &Connection<'_>, request: &HttpRequest) -> io::Result<()> {
        let target = Target::of(request);
        let subject = target.as_ref().map(|Target { resource, key, subresource, .. }| Subject {
            method: &request.method,
            resource,
            subresource,
            name: key.name(),
        });
        match subject.and_then(|subject| lock(&self.rules).due(subject, false)) {
            Some(Effect::Fail(code)) => {
                let mut headers = vec![("content-type".into(), "application/json".into())];
                headers.extend((code == 429).then(|| ("retry-after".into(), "1".into())));
                return respond(connection.client, request, code, &headers, injected_status(code).as_bytes());
            }
            Some(Effect::Delay(delay)) => {
                if connection.requests.recv_timeout(delay).err() != Some(RecvTimeoutError::Timeout) {
                    return Err(io::ErrorKind::ConnectionAborted.into());
                }
            }
            Some(Effect::LoseResponse { .. }) | None => {}
        }

        let at_risk = target.as_ref().zip(subject).filter(|(_, subject)| {
            !matches!(subject.method, "GET" | "HEAD") && lock(&self.rules).may_lose_response(*subject)
        });
        let before = at_risk.filter(|_| request.method != "POST").map(|(target, _)| self.gateway.metadata(target));
        let mut response = self.gateway.forward(request)?;
        if let Some(target) = target.as_ref().filter(|_| request.method == "POST" && response.status < 300) {
            self.gateway.note_create(request, target);
        }
        if let Some((target, subject)) = at_risk.filter(|_| response.status < 300)
            && before.map_or_else(|| is_stored(request, target), |before| before != self.gateway.metadata(target))
            && lock(&self.rules).due(subject, true).is_some()
        {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }

        let (status, headers) = (response.status, std::mem::take(&mut response.headers));
        if let Some(target) = &target {
            self.gateway.note_warnings(target, &headers);
        }
        if status == 403 {
            let body = response.bytes()?;
            self.gateway.note_denial(&body);
            return respond(connection.client, request, status, &headers, &*body);
        }
        if let Some(target) = target.filter(|_| is_watch(request)) {
            let socket = response.make_interruptible()?;
            lock(connection.watch).update(|watch| watch.socket = Some(socket));
            let resource = target.resource.to_string();
            let is_held = || lock(&self.held).contains(&resource) && !lock(connection.watch).is_client_gone;
            return respond(connection.client, request, status, &headers, HeldBody { body: response, is_held });
        }
        respond(connection.client, request, status, &headers, response)
    }
}

/// The body of a watch, which passes nothing on while it is held.
struct HeldBody<R, F> {
    body: R,
    is_held: F,
}

impl<R: io::Read, F: Fn() -> bool> io::Read for HeldBody<R, F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.body.read(buffer)?;
        while (self.is_held)() {
            thread::sleep(HOLD_POLL);
        }
        Ok(length)
    }
}

impl Watch {
    fn update(&mut self, change: impl FnOnce(&mut Watch)) {
        change(self);
        if let Some(socket) = self.socket.take_if(|_| self.is_client_gone) {
            _ = socket.shutdown(Shutdown::Both);
        }
    }
}

/// True if a successful POST has changed something. Reviews and token requests store nothing.
fn is_stored(request: &HttpRequest, target: &Target) -> bool {
    !query_pairs(&request.query).any(|(name, _)| name == "dryRun")
        && !matches!(&*target.resource.group, "authentication.k8s.io" | "authorization.k8s.io")
        && target.subresource != "token"
}
