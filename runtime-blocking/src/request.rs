//! One thread per open connection. It connects, sends the request, and puts the response into the driver's
//! [`Inbox`](informer_runtime::base::sync::mailbox::Inbox).
//!
//! ```text
//!  driver ── open ──► thread: dial ─► send ─► head ─► chunk ─► chunk … ─► end ──► Inbox ──► driver
//!     └─ FlowControl: pause, resume, taken, cancel (shuts the socket) ───┘
//! ```
//!
//! [`informer_runtime::client::transport::flow_control`] describes the shared state and the memory bound. A reader that is
//! cancelled while it connects may outlive a stop, but it runs no user code and delivers nothing.

use crate::shared::{Event, Inner, Message, RequestKey};
use crate::transport::{Handle, Limits, Watcher, Wire};
use informer_core::reflector::End;
use informer_core::wire::Request;
use informer_runtime::__private::linger::{self, Pacer};
use informer_runtime::base::guard;
use informer_runtime::base::sync::{Arc, deadline};
use informer_runtime::client::transport::error::Fault;
use informer_runtime::client::transport::flow_control;
use informer_runtime::client::transport::request::Outgoing;
use informer_runtime::informers::informer::driver::Drive;
use informer_runtime::informers::informer::source::Source;
use std::cell::Cell;
use std::time::Instant;

/// The driver's flow control handle to one reader.
pub(crate) type FlowControl = flow_control::FlowControl<Handle>;

/// Sends a request on a thread of its own.
pub(crate) fn open(inner: &Arc<Inner>, key: RequestKey, request: Request, informer: &dyn Drive) -> Arc<FlowControl> {
    let source = informer.source();
    let link = Arc::new(FlowControl::new(inner.core.wait_group().enter(), informer.enter()));
    let reader =
        Reader { inner: Arc::clone(inner), link: Arc::clone(&link), key, reported_connected: Cell::new(false) };
    let thread = std::thread::Builder::new().name("informer-conn".into()).spawn(move || reader.run(&request, source));
    if let Err(error) = thread {
        let end = End::Broken(format!("cannot spawn a thread for the connection: {error}"));
        inner.send_to_driver(Message::Io(key, Event::End(end)));
    }
    link
}

/// Ends the reader by shutting down its socket.
pub(crate) fn cancel(link: &FlowControl) {
    if let Some(socket) = link.cancel() {
        socket.shut();
    }
}

/// The memory that a queued chunk uses. For a small chunk, the queue entry is most of it.
pub(crate) fn cost(chunk: &Vec<u8>) -> usize {
    chunk.capacity() + size_of::<Message>()
}

/// The state of the thread that runs one request of an informer.
struct Reader {
    inner: Arc<Inner>,
    link: Arc<FlowControl>,
    key: RequestKey,
    reported_connected: Cell<bool>,
}

impl Reader {
    fn run(self, request: &Request, source: Option<Source>) {
        self.report(|reader| reader.exchange(request, source));
    }

    /// Runs `exchange` and reports its end, even after a panic. Otherwise the reflector would wait for a response forever.
    fn report(self, exchange: impl FnOnce(&Self) -> Result<(), Fault>) {
        let result = guard::call(|| exchange(&self)).unwrap_or_else(|panic| Err(Fault::panicked(&panic)));
        let end = result.map_or_else(Fault::into_end, |()| End::Closed);
        self.push(Event::End(end));
    }

    /// Sends the request, or passes it to a custom source, and forwards the response to the driver.
    fn exchange(&self, request: &Request, source: Option<Source>) -> Result<(), Fault> {
        let transport = &self.inner.client.transport;
        self.inner.core.ask_gate(request).map_err(|error| Fault::refused(&error).because(error))?;
        if let Some(Source::Blocking(respond)) = source {
            self.push(Event::Connected);
            let (head, chunks) = respond(request);
            self.push(Event::Head(head));
            for chunk in chunks {
                let chunk = chunk?;
                if !chunk.is_empty() {
                    self.push(Event::Body(chunk));
                }
                check_wanted(self.link.wait_for_room())?;
            }
            return Ok(());
        }
        let outgoing = Outgoing::request(transport.config(), request)?;
        let limits =
            Limits { connect: deadline(Instant::now(), request.connect_within), response: None, cancellation: None };
        let mut incoming = transport.exchange(&outgoing, limits, self)?;
        self.push(Event::Head(std::mem::take(&mut incoming.head)));
        let mut pacer = Pacer::new(transport.config());
        loop {
            check_wanted(self.link.wait_for_room())?;
            let Some(chunk) = incoming.wire.chunk()? else { break };
            // Only a streaming list lingers. A watch event goes to the driver at once.
            if pacer.should_merge(chunk.len()) && linger::is_allowed(&self.link) {
                self.merge_and_linger(chunk, &mut incoming.wire, &mut pacer)?;
            } else {
                pacer.count(chunk.len());
                self.push(Event::Body(chunk));
            }
        }
        if self.link.give_back() {
            transport.keep(incoming, &outgoing);
            if self.inner.core.is_stopping() {
                transport.forget_idle();
            }
        }
        Ok(())
    }

    /// Sends `chunk` with what has arrived after it. Lingers if nothing is left to read.
    fn merge_and_linger(&self, mut chunk: Vec<u8>, wire: &mut Wire, pacer: &mut Pacer) -> Result<(), Fault> {
        chunk.reserve_exact(linger::CHUNK_CAPACITY - chunk.len());
        let appended = wire.append_arrived(&mut chunk, linger::CHUNK_BYTES);
        let is_drained = chunk.len() < linger::CHUNK_BYTES;
        pacer.count(chunk.len());
        self.push(Event::Body(chunk));
        if is_drained && pacer.take_delay() {
            std::thread::sleep(linger::DELAY);
        }
        appended
    }

    fn push(&self, event: Event) {
        if let Event::Body(chunk) = &event {
            // Counts towards the limit at which `wait_for_room` blocks.
            self.link.came(cost(chunk));
        }
        self.inner.send_to_driver(Message::Io(self.key, event));
    }
}

/// Fails if the request was cancelled. The driver ignores the events of such a request, so the error is never shown.
fn check_wanted(wanted: bool) -> Result<(), Fault> {
    if wanted { Ok(()) } else { Err(Fault::broken("cancelled")) }
}

impl Watcher for Reader {
    fn dialing(&self) -> Result<(), Fault> {
        check_wanted(self.link.dial())
    }

    fn connecting(&self, socket: &Handle) -> Result<(), Fault> {
        check_wanted(self.link.attach(socket.clone()))
    }

    fn connected(&self, wire: &mut Wire) -> Result<(), Fault> {
        check_wanted(self.link.attach(wire.handle()))?;
        if !self.reported_connected.replace(true) {
            self.push(Event::Connected);
        }
        Ok(())
    }
}

impl Drop for Reader {
    /// Runs when the thread ends in any way, or could not be spawned.
    fn drop(&mut self) {
        self.link.end();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitoring::Observed;
    use crate::{Client, Config, DynamicObject, Factory, FactoryOptions, InformerSpec, Resource};
    use informer_core::reflector::ListStrategy;
    use informer_core::wire::{RequestId, Verb};
    use informer_runtime::base::sync::OnceLock;
    use informer_runtime::client::transport::flow_control::MAX_UNTAKEN;
    use informer_runtime::client::transport::http1::BUFFER;
    use informer_sim::{Served, Server};
    use std::time::Duration;

    #[test]
    fn reader_panic_ends_the_request_with_its_message() {
        let factory = Factory::offline();
        let link = Arc::new(FlowControl::new(factory.inner.core.wait_group().enter(), None));
        let reported_connected = Cell::new(false);
        let reader = Reader {
            inner: Arc::clone(&factory.inner),
            link,
            key: RequestKey { informer: 0, id: RequestId(7) },
            reported_connected,
        };
        // `resume_unwind` prints nothing to stderr.
        reader.report(|_| std::panic::resume_unwind(Box::new("no luck")));
        let mut events = factory.inner.inbox.take();
        let Some(Message::Io(RequestKey { informer: 0, id: RequestId(7) }, Event::End(End::Broken(text)))) =
            events.pop_front()
        else {
            panic!("no end")
        };
        assert_eq!(text, "the request panicked: no luck");
        assert!(events.is_empty());
        factory.stop(Duration::from_secs(2)).unwrap();
    }

    #[test]
    fn chunk_cost_includes_capacity_and_queue_entry() {
        // One byte per chunk, in the smallest and the largest buffer.
        for capacity in [1, BUFFER] {
            let chunk = || {
                let mut chunk = Vec::with_capacity(capacity);
                chunk.push(b'x');
                chunk
            };
            let mut untaken = 0;
            let mut inbox = Vec::new();
            while untaken <= MAX_UNTAKEN {
                untaken += cost(&chunk());
                inbox.push(Message::Io(RequestKey { informer: 0, id: RequestId(1) }, Event::Body(chunk())));
            }
            let most = MAX_UNTAKEN / (capacity + size_of_val(&inbox[0])) + 1;
            assert_eq!(inbox.len(), most, "chunks of {capacity} bytes");
        }
    }

    #[test]
    fn reader_stops_when_the_driver_takes_no_chunks() {
        let maps = Resource::namespaced("", "v1", "configmaps", "ConfigMap");
        let mut server = Server::new(informer_sim::Config::default());
        server.register_common();
        for number in 0..300 {
            let text = "x".repeat(16 * 1024);
            let json = format!(r#"{{"metadata":{{"name":"m{number}","namespace":"ns"}},"data":{{"v":"{text}"}}}}"#);
            server.put(&maps, &json).unwrap();
        }
        let served = Served::start(server, "127.0.0.1:0".parse().unwrap()).unwrap();

        // The driver is held as soon as it has sent the list.
        let held: Arc<OnceLock<Factory>> = Arc::default();
        let holder = Arc::clone(&held);
        let options = FactoryOptions::observed(Arc::new(move |observed| {
            if let (Observed::Request(Request { verb: Verb::List, .. }), Some(factory)) = (observed, holder.get()) {
                factory.hold(true);
            }
        }));
        let factory =
            Factory::with_options(Client::connect(Config::from_url(&served.url()).unwrap()).unwrap(), options);
        assert!(held.set(factory.clone()).is_ok());
        let spec = InformerSpec::<DynamicObject>::of(maps).strategy(ListStrategy::Paged);
        let informer = factory.informer_with(spec);
        factory.start();

        let mut inbox = Vec::new();
        let mut waiting = || {
            // Until the driver is held, the inbox belongs to it.
            if factory.inner.core.is_held() {
                inbox.extend(factory.inner.inbox.take());
            }
            let cost = |what: &Message| if let Message::Io(_, Event::Body(chunk)) = what { cost(chunk) } else { 0 };
            inbox.iter().map(cost).sum::<usize>()
        };
        let deadline = Instant::now() + Duration::from_secs(60);
        while waiting() <= MAX_UNTAKEN {
            assert!(Instant::now() < deadline, "the list never arrived");
            std::thread::sleep(Duration::from_millis(1));
        }
        // Give a reader that ignores the limit time to exceed it.
        std::thread::sleep(Duration::from_millis(100));
        assert!(waiting() <= MAX_UNTAKEN + BUFFER + size_of::<Message>(), "{} bytes", waiting());

        inbox.into_iter().for_each(|what| factory.inner.inbox.put(what));
        factory.hold(false);
        factory.synced(Duration::from_secs(60)).unwrap();
        assert_eq!(informer.lister().len(), 300);
        factory.stop(Duration::from_secs(2)).unwrap();
    }
}
