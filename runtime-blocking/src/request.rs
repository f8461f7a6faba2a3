//! One thread per open connection: it connects, sends, reads, and puts what comes into the driver's
//! [`Inbox`](informer_runtime::sync::mailbox::Inbox).
//!
//! ```text
//!  driver ── open ──► thread: dial ─► send ─► head ─► part ─► part … ─► end ──► Inbox ──► driver
//!     └─ Link: pause, resume, taken, cancel (shuts the socket) ─┘
//! ```
//!
//! What the two know of each other, and how memory is bounded, is [`informer_runtime::transport::flow_control`]. A reader that is cancelled
//! while it connects and is left behind runs no code of the user's, and delivers nothing.

use crate::shared::{Event, ForDriver, Inner, Name};
use crate::transport::{Handle, Limits, Watcher, Wire};
use informer_core::reflector::End;
use informer_core::wire::Request;
use informer_runtime::guard;
use informer_runtime::informer::driver::Drive;
use informer_runtime::informer::source::Source;
use informer_runtime::sync::{Arc, deadline};
use informer_runtime::transport::error::Fault;
use informer_runtime::transport::flow_control;
use informer_runtime::transport::request::Outgoing;
use std::cell::Cell;
use std::time::Instant;

/// A connection, as the driver knows it.
pub(crate) type Link = flow_control::Link<Handle>;

/// Sends a request on a thread of its own.
pub(crate) fn open(inner: &Arc<Inner>, name: Name, request: Request, informer: &dyn Drive) -> Arc<Link> {
    let source = informer.source();
    let link = Arc::new(Link::new(inner.core.lives().enter(), informer.enter()));
    let reader = Reader { inner: Arc::clone(inner), link: Arc::clone(&link), name, told_connected: Cell::new(false) };
    let thread = std::thread::Builder::new().name("informer-conn".into()).spawn(move || reader.run(&request, source));
    if let Err(error) = thread {
        let end = End::Broken(format!("no thread for a connection: {error}"));
        inner.tell_driver(ForDriver::Came(name, Event::End(end)));
    }
    link
}

/// Ends the reader.
pub(crate) fn cancel(link: &Link) {
    if let Some(socket) = link.cancel() {
        socket.shut();
    }
}

/// What it takes to keep a part, which of a small one is most of it.
pub(crate) fn cost(part: &Vec<u8>) -> usize {
    part.capacity() + size_of::<ForDriver>()
}

struct Reader {
    inner: Arc<Inner>,
    link: Arc<Link>,
    name: Name,
    told_connected: Cell<bool>,
}

impl Reader {
    fn run(self, request: &Request, source: Option<Source>) {
        self.report(|reader| reader.talk(request, source));
    }

    /// However the talk ends, also by a panic: the machine would wait for an answer that nobody brings.
    fn report(self, talk: impl FnOnce(&Self) -> Result<(), Fault>) {
        let talked = guard::call(|| talk(&self)).unwrap_or_else(|panic| Err(Fault::panicked(&panic)));
        let end = talked.map_or_else(Fault::into_end, |()| End::Closed);
        self.push(Event::End(end));
    }

    fn talk(&self, request: &Request, source: Option<Source>) -> Result<(), Fault> {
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
                go_on(self.link.wait_for_room())?;
            }
            return Ok(());
        }
        let outgoing = Outgoing::request(transport.config(), request)?;
        let limits =
            Limits { connect: deadline(Instant::now(), request.connect_within), answer: None, cancellation: None };
        let mut answer = transport.exchange(&outgoing, &limits, self)?;
        self.push(Event::Head(std::mem::take(&mut answer.head)));
        loop {
            go_on(self.link.wait_for_room())?;
            match answer.wire.part()? {
                Some(bytes) => self.push(Event::Body(bytes)),
                None => break,
            }
        }
        if self.link.give_back() {
            transport.keep(answer, &outgoing);
            if self.inner.core.is_stopping() {
                transport.forget_idle();
            }
        }
        Ok(())
    }

    fn push(&self, event: Event) {
        if let Event::Body(part) = &event {
            self.link.came(cost(part));
        }
        self.inner.tell_driver(ForDriver::Came(self.name, event));
    }
}

/// Nobody reads this error: a request that was cancelled is no longer known.
fn go_on(wanted: bool) -> Result<(), Fault> {
    if wanted { Ok(()) } else { Err(Fault::broken("cancelled")) }
}

impl Watcher for Reader {
    fn dialing(&self) -> Result<(), Fault> {
        go_on(self.link.dial())
    }

    fn connecting(&self, socket: &Handle) -> Result<(), Fault> {
        go_on(self.link.attach(socket.try_clone()?))
    }

    fn connected(&self, wire: &mut Wire) -> Result<(), Fault> {
        go_on(self.link.attach(wire.handle()?))?;
        if !self.told_connected.replace(true) {
            self.push(Event::Connected);
        }
        Ok(())
    }
}

impl Drop for Reader {
    /// The thread ends, in whatever way; or there was none to be had.
    fn drop(&mut self) {
        self.link.end();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Client, Config, DynamicObject, Factory, FactoryOptions, InformerSpec, Observed, Resource};
    use informer_core::reflector::ListStrategy;
    use informer_core::wire::{RequestId, Verb};
    use informer_runtime::sync::OnceLock;
    use informer_runtime::transport::flow_control::MAX_UNTAKEN;
    use informer_runtime::transport::http1::BUFFER;
    use informer_sim::{Served, Server};
    use std::time::Duration;

    #[test]
    fn a_thread_that_panics_over_a_request_ends_it_with_the_text_of_the_panic() {
        let factory = Factory::offline();
        let link = Arc::new(Link::new(factory.inner.core.lives().enter(), None));
        let told_connected = Cell::new(false);
        let reader = Reader { inner: Arc::clone(&factory.inner), link, name: (0, RequestId(7)), told_connected };
        // Without a line on stderr.
        reader.report(|_| std::panic::resume_unwind(Box::new("no luck")));
        let mut told = factory.inner.inbox.take();
        let Some(ForDriver::Came((0, RequestId(7)), Event::End(End::Broken(text)))) = told.pop_front() else {
            panic!("no end")
        };
        assert_eq!(text, "the request panicked: no luck");
        assert!(told.is_empty());
        factory.stop(Duration::from_secs(2)).unwrap();
    }

    #[test]
    fn parts_count_what_they_take_however_little_is_in_them() {
        // As one byte comes after the other, and as much comes around each byte.
        for capacity in [1, BUFFER] {
            let part = || {
                let mut part = Vec::with_capacity(capacity);
                part.push(b'x');
                part
            };
            let (mut untaken, mut inbox) = (0, Vec::new());
            while untaken <= MAX_UNTAKEN {
                untaken += cost(&part());
                inbox.push(ForDriver::Came((0, RequestId(1)), Event::Body(part())));
            }
            let most = MAX_UNTAKEN / (capacity + size_of_val(&inbox[0])) + 1;
            assert_eq!(inbox.len(), most, "parts of {capacity} bytes");
        }
    }

    #[test]
    fn a_driver_that_takes_nothing_bounds_what_is_read() {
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
            // Before that it is the driver's.
            if factory.inner.core.is_held() {
                inbox.extend(factory.inner.inbox.take());
            }
            let cost = |what: &ForDriver| if let ForDriver::Came(_, Event::Body(part)) = what { cost(part) } else { 0 };
            inbox.iter().map(cost).sum::<usize>()
        };
        let patience = Instant::now() + Duration::from_secs(60);
        while waiting() <= MAX_UNTAKEN {
            assert!(Instant::now() < patience, "the list never came");
            std::thread::sleep(Duration::from_millis(1));
        }
        // Time for a reader that does not wait to go on.
        std::thread::sleep(Duration::from_millis(100));
        assert!(waiting() <= MAX_UNTAKEN + BUFFER + size_of::<ForDriver>(), "{} bytes", waiting());

        inbox.into_iter().for_each(|what| factory.inner.inbox.put(what));
        factory.hold(false);
        factory.synced(Duration::from_secs(60)).unwrap();
        assert_eq!(informer.lister().len(), 300);
        factory.stop(Duration::from_secs(2)).unwrap();
    }
}
