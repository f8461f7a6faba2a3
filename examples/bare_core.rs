//! A controller on `informer-core` alone, without an adapter. One loop performs the informer's IO over a plain
//! `TcpStream`, and reconciles the keys in the controller's queue. The server is down at the start and once more later,
//! and the informer retries until it is back.
//!
//! ```text
//! cargo run --example bare_core
//! ```
//!
//! The rustdoc of `Input` and `Output` says what a driver must do for each variant.

use informer_core::controller::{Controller, ControllerConfig, Keys, Mapper, Verdict, itself};
use informer_core::decode::{Codec, NoGuard};
use informer_core::informer::{HandlerId, Informer, InformerConfig, Input, Notice, Output};
use informer_core::listener::{Delivery, Overflow, Ring};
use informer_core::reflector::{End, ListStrategy};
use informer_core::store::Store;
use informer_core::time::Time;
use informer_core::wire::{Head, Request, RequestId};
use informer_core::{DynamicObject, Key, Resource};
use informer_sim::serve::Served;
use informer_sim::{Config, Server};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

const CONFIG_MAPS: Resource = Resource::namespaced("", "v1", "configmaps", "ConfigMap");

/// The longest response head that is accepted, in bytes.
const MAX_HEAD: usize = 64 * 1024;

fn main() -> io::Result<()> {
    let mut server = Server::new(Config::default());
    server.register_common();
    for name in ["a", "b"] {
        server.put(&CONFIG_MAPS, &object(name, 1)).map_err(io::Error::other)?;
    }
    let mut served = Served::start(server, SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))?;
    let mut driver = Driver::new(served.addr());

    // The first connection is refused.
    served.down();
    driver.run_until(|driver| driver.failures > 0);
    served.up()?;
    driver.run_until(|driver| driver.informer.has_synced() && driver.informer.health().degraded_since.is_none());

    // The watch ends, and two objects change during the outage.
    served.down();
    served.with(|server, _| server.put(&CONFIG_MAPS, &object("a", 2)).map_err(io::Error::other))?;
    served.with(|server, _| server.delete(&CONFIG_MAPS, &Key::new("web", "b")));
    let earlier = driver.failures;
    driver.run_until(|driver| driver.failures > earlier);
    served.up()?;
    driver.run_until(|driver| driver.deliveries.len() >= 5);

    let deliveries = Vec::from_iter(driver.deliveries.iter().filter_map(|delivery| delivery.split('@').next()));
    assert_eq!(deliveries, ["added web/a", "added web/b", "synced", "updated web/a", "deleted web/b"]);
    assert_eq!(driver.reconciled, BTreeMap::from([("web/a".into(), Some("2".into())), ("web/b".into(), None)]));
    println!("checked: {} deliveries in the right order, through two outages", deliveries.len());
    println!("checked: each key was reconciled with its latest state");
    Ok(())
}

/// Drives an informer with one handler, which enqueues keys for a controller.
struct Driver {
    server: SocketAddr,
    started: Instant,
    informer: Informer<DynamicObject>,
    codec: Codec<DynamicObject>,
    store: Store<DynamicObject>,
    ring: Ring<DynamicObject>,
    controller: Controller,
    /// An informer has at most one request in flight.
    response: Option<Response>,
    failures: usize,
    /// What the handler has received.
    deliveries: Vec<String>,
    /// The value that the last reconcile of each key saw.
    reconciled: BTreeMap<String, Option<String>>,
}

/// The response to a request that has been sent.
struct Response {
    id: RequestId,
    stream: TcpStream,
    /// The bytes of the head so far. `None` once the head is complete.
    head: Option<Vec<u8>>,
}

impl Driver {
    fn new(server: SocketAddr) -> Self {
        let seed = 7; // use a random one in production
        let mut config = InformerConfig::new(CONFIG_MAPS);
        config.reflector.strategy = ListStrategy::Paged;
        let mut driver = Driver {
            server,
            started: Instant::now(),
            informer: Informer::new(config, seed),
            codec: Codec::new(CONFIG_MAPS),
            store: Store::new(seed),
            ring: Ring::new(Overflow::default()),
            controller: Controller::new(ControllerConfig::new(seed)),
            response: None,
            failures: 0,
            deliveries: Vec::new(),
            reconciled: BTreeMap::new(),
        };
        driver.input(Input::AddHandler { id: HandlerId(0), resync: None });
        driver.input(Input::Start);
        driver
    }

    /// The event loop. It returns no error: each failure goes to the informer, which decides when to retry.
    fn run_until(&mut self, is_done: impl Fn(&Self) -> bool) {
        loop {
            self.perform_outputs();
            self.run_handler();
            self.run_reconciles();
            if is_done(self) {
                return;
            }
            self.wait();
        }
    }

    fn now(&self) -> Time {
        Time::ZERO + self.started.elapsed()
    }

    fn input(&mut self, input: Input<'_, DynamicObject>) {
        self.informer.handle(self.now(), input);
    }

    fn perform_outputs(&mut self) {
        loop {
            match self.informer.poll_output() {
                Output::Send(request) => self.send(&request),
                Output::Cancel(_) => self.response = None,
                Output::Decode(mut job) => {
                    job.probe(&self.store);
                    let decoded = job.decode(&self.codec, &self.store.indexers(), &NoGuard);
                    self.input(Input::Decoded(decoded));
                }
                Output::Commit(commit) => {
                    let mut committed = self.store.commit(commit);
                    for notification in committed.notifications.drain(..) {
                        self.ring.push(notification);
                    }
                    self.input(Input::Committed(committed.into_receipt()));
                }
                Output::Attach(_) => self.ring.replay(self.store.snapshot()),
                Output::Begin(_) => self.ring.begin(self.store.snapshot()),
                Output::Complete(_) => self.ring.complete(),
                Output::Resync(_) => self.ring.resync(self.store.snapshot()),
                Output::Unwanted(objects) => drop(objects),
                Output::Notice(notice) => {
                    self.failures += usize::from(matches!(notice, Notice::Failure(_)));
                    println!("informer: {notice}");
                }
                // This loop decodes each chunk before it reads the next, and never removes its handler.
                Output::Pause(_) | Output::Resume(_) | Output::Detach(_) => {}
                Output::Wait(_) => return,
            }
        }
    }

    fn run_handler(&mut self) {
        while let Some(delivery) = self.ring.pop() {
            let text = match delivery {
                Delivery::Notification(notification) => {
                    let mut keys = Keys::default();
                    itself().map(&notification, &mut keys);
                    for key in keys {
                        self.controller.enqueue(self.now(), key);
                    }
                    notification.to_string()
                }
                Delivery::Synced => {
                    self.controller.open();
                    "synced".into()
                }
                _ => continue, // `Delivery` is non-exhaustive
            };
            println!("handler: {text}");
            self.deliveries.push(text);
        }
    }

    fn run_reconciles(&mut self) {
        while let Some(run) = self.controller.next(self.now()) {
            self.reconciled.insert(run.key().to_string(), reconcile(&self.store, run.key()));
            // After `Verdict::Retry`, the controller would hand out the key again after a backoff.
            println!("controller: {}", self.controller.finished(self.now(), run, Verdict::Done));
        }
    }

    /// Sends a request with HTTP/1.0, so the body of the response is not chunked and ends with the connection.
    fn send(&mut self, request: &Request) {
        let id = request.id;
        let mut stream = match TcpStream::connect_timeout(&self.server, request.connect_within) {
            Ok(stream) => stream,
            Err(error) => return self.end(id, End::Refused(error.to_string())),
        };
        // Without this, the connect timeout would cancel a request whose response is merely slow.
        self.input(Input::Connected { id });
        let text =
            format!("GET {} HTTP/1.0\r\nhost: {}\r\naccept: {}\r\n\r\n", request.target(), self.server, request.accept);
        match stream.write_all(text.as_bytes()) {
            Ok(()) => self.response = Some(Response { id, stream, head: Some(Vec::new()) }),
            Err(error) => self.end(id, End::Broken(error.to_string())),
        }
    }

    /// Waits for bytes of the response or for the next deadline, and passes what happened to the informer.
    fn wait(&mut self) {
        let deadlines = [self.informer.deadline(), self.controller.next_deadline()];
        let timeout = deadlines.iter().flatten().map(|deadline| deadline.at.since(self.now())).min();
        // A socket does not accept a timeout of zero.
        let timeout = timeout.unwrap_or(Duration::from_secs(1)).max(Duration::from_millis(1));
        let Some(response) = &mut self.response else {
            std::thread::sleep(timeout);
            return self.input(Input::Tick);
        };
        let id = response.id;
        let mut buffer = [0; 4096];
        match response.read(&mut buffer, timeout) {
            Ok(Received::Head(head)) => self.input(Input::Head { id, head: &head }),
            Ok(Received::Body(bytes)) => self.input(Input::Body { id, bytes }),
            Ok(Received::End) => self.end(id, End::Closed),
            Ok(Received::Nothing) => self.input(Input::Tick),
            Err(error) => self.end(id, End::Broken(error.to_string())),
        }
    }

    fn end(&mut self, id: RequestId, end: End) {
        self.response = None;
        self.input(Input::End { id, end: &end });
    }
}

/// The result of one read from a socket.
enum Received<'a> {
    Head(Head),
    Body(&'a [u8]),
    End,
    /// The read timed out, or the head is still incomplete.
    Nothing,
}

impl Response {
    fn read<'a>(&mut self, buffer: &'a mut [u8], timeout: Duration) -> io::Result<Received<'a>> {
        // The head is read byte by byte, so that no read has both head and body.
        let limit = if self.head.is_some() { 1 } else { buffer.len() };
        self.stream.set_read_timeout(Some(timeout))?;
        let bytes = match self.stream.read(&mut buffer[..limit]) {
            Ok(count) => &buffer[..count],
            Err(error) if is_timeout(&error) => return Ok(Received::Nothing),
            Err(error) => return Err(error),
        };
        let Some(text) = &mut self.head else {
            return Ok(if bytes.is_empty() { Received::End } else { Received::Body(bytes) });
        };
        if bytes.is_empty() || text.len() >= MAX_HEAD {
            return Err(io::Error::other("the response has no complete head"));
        }
        text.extend(bytes);
        if !text.ends_with(b"\r\n\r\n") {
            return Ok(Received::Nothing);
        }
        let head = parse_head(&String::from_utf8_lossy(text))?;
        self.head = None;
        Ok(Received::Head(head))
    }
}

fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted)
}

fn parse_head(text: &str) -> io::Result<Head> {
    let status = text.split(' ').nth(1).and_then(|code| code.parse().ok()).ok_or(ErrorKind::InvalidData)?;
    let mut head = Head::new(status);
    for (name, value) in text.lines().filter_map(|line| line.split_once(": ")) {
        head.set(name, value);
    }
    Ok(head)
}

/// Reads the key's current value from the cache. A reconcile uses that, and not the event that enqueued the key.
fn reconcile(store: &Store<DynamicObject>, key: &Key) -> Option<String> {
    let object: serde_json::Value = store.get(key.as_str())?.parse().ok()?;
    object["data"]["value"].as_str().map(String::from)
}

fn object(name: &str, value: u32) -> String {
    format!(
        r#"{{"apiVersion":"v1","kind":"ConfigMap","metadata":{{"name":"{name}","namespace":"web"}},"data":{{"value":"{value}"}}}}"#
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn survives_outages_before_and_after_the_sync() {
        main().unwrap();
    }

    #[test]
    fn late_response_is_awaited_and_a_closed_connection_is_a_failure() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let mut driver = Driver::new(listener.local_addr().unwrap());
        driver.perform_outputs();
        driver.started -= Duration::from_secs(12);
        driver.input(Input::Tick);
        driver.perform_outputs();
        assert!(driver.response.is_some() && driver.failures == 0);

        drop(listener.accept().unwrap());
        driver.wait();
        driver.perform_outputs();
        assert!(driver.response.is_none() && driver.failures == 1);
    }
}
