//! The driver thread of a factory: passes events to its informers and performs the IO that they request.
//!
//! ```text
//! loop: timers and commands ─► newly started informers, connection events ─► sleep until woken or due
//! ```
//!
//! A round visits only the informers that have an event, a command or a due timer.

use crate::request::{FlowControl, cancel, cost, open};
use crate::shared::{Event, Inner, Message, RequestKey};
use informer_core::time::Time;
use informer_runtime::__private::{WakerGuard, linger};
use informer_runtime::base::sync::{Arc, Mutex};
use informer_runtime::informers::informer::driver::{Drive, GATHER, IoAction, IoEvent};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::mem;
use std::task::{Wake, Waker};

/// The state of the driver thread: a factory's running informers and their open requests.
pub(crate) struct DriverThread {
    inner: Arc<Inner>,
    /// Ids are never reused, so a late event for a stopped informer is ignored.
    informers: BTreeMap<usize, Running>,
    next: usize,
    /// The open requests. Events of any other request are ignored.
    links: HashMap<RequestKey, Arc<FlowControl>>,
    /// The informers by their deadlines.
    timers: BTreeSet<(Time, usize)>,
    /// The informers that have commands.
    woken: Arc<Mutex<BTreeSet<usize>>>,
    /// The informers that have worked since the thread last slept.
    active: BTreeSet<usize>,
}

/// A started informer and its next deadline.
struct Running {
    drive: Box<dyn Drive>,
    deadline: Option<Time>,
    _waker: Option<WakerGuard>,
}

/// Notes that one informer has commands. The factory's signal then wakes the thread.
struct Commands {
    informer_id: usize,
    woken: Arc<Mutex<BTreeSet<usize>>>,
}

impl Wake for Commands {
    fn wake(self: Arc<Self>) {
        self.woken.lock().insert(self.informer_id);
    }
}

impl DriverThread {
    pub(crate) fn new(inner: Arc<Inner>) -> Self {
        DriverThread {
            inner,
            informers: BTreeMap::new(),
            next: 0,
            links: HashMap::new(),
            timers: BTreeSet::new(),
            woken: Arc::default(),
            active: BTreeSet::new(),
        }
    }

    /// Runs until the factory is asked to stop, then stops every informer.
    pub(crate) fn run(mut self) {
        let inner = Arc::clone(&self.inner);
        loop {
            let seen = inner.core.wake().generation();
            if inner.core.is_stopping() {
                break;
            }
            if inner.core.is_held() {
                inner.core.wake().wait_past(seen, None);
                continue;
            }
            self.round();
            if inner.core.wake().generation() == seen {
                self.rest();
            }
            let until = self.timers.first().and_then(|(deadline, _)| inner.core.clock().at(*deadline));
            inner.core.wake().wait_past(seen, until);
        }
        for informer_id in self.informer_ids() {
            self.step(informer_id, IoEvent::Stop);
        }
    }

    fn rest(&mut self) {
        while let Some(informer_id) = self.active.pop_first() {
            if let Some(informer) = self.informers.get_mut(&informer_id) {
                informer.drive.rest();
            }
        }
    }

    /// Ticks the informers that are woken or due, and then handles the messages that are in the inbox.
    fn round(&mut self) {
        let mut ready = mem::take(&mut *self.woken.lock());
        let now = self.inner.core.clock().now();
        ready.extend(self.timers.range(..=(now, usize::MAX)).map(|(_, informer_id)| informer_id));
        for informer_id in ready {
            self.step(informer_id, IoEvent::Tick);
        }
        // Events that arrive meanwhile wait for the next round, so that timers are not starved.
        let mut inbox = self.inner.inbox.take();
        let mut gathered = 0;
        while let Some(next) = inbox.pop_front() {
            let (key, event) = match next {
                Message::Io(key, event) => (key, event),
                Message::Start(drive) => {
                    self.start(drive);
                    continue;
                }
            };
            // Consecutive chunks of one body are decoded as one batch.
            let (Event::Body(bytes), Some(Message::Io(next, Event::Body(_)))) = (&event, inbox.front()) else {
                gathered = 0;
                self.deliver(key, &event);
                continue;
            };
            gathered += bytes.len();
            if *next == key && gathered < GATHER {
                self.gather(key, bytes);
            } else {
                gathered = 0;
                self.deliver(key, &event);
            }
        }
    }

    fn start(&mut self, drive: Box<dyn Drive>) {
        let informer_id = self.next;
        self.next += 1;
        let commands = Arc::new(Commands { informer_id, woken: Arc::clone(&self.woken) });
        let waker = drive.register_waker(Waker::from(commands));
        self.informers.insert(informer_id, Running { drive, deadline: None, _waker: waker });
        self.step(informer_id, IoEvent::Start);
    }

    fn informer_ids(&self) -> Vec<usize> {
        self.informers.keys().copied().collect()
    }

    /// Passes on a chunk of a body without polling, because another chunk follows at once.
    fn gather(&mut self, key: RequestKey, chunk: &Vec<u8>) {
        let Some(link) = self.links.get(&key) else { return };
        link.taken(cost(chunk));
        let now = self.inner.core.clock().now();
        if let Some(informer) = self.informers.get_mut(&key.informer) {
            informer.drive.handle(now, IoEvent::Body(key.id, chunk));
        }
    }

    fn deliver(&mut self, key: RequestKey, event: &Event) {
        let Some(link) = self.links.get(&key) else { return };
        let RequestKey { informer: informer_id, id } = key;
        match event {
            Event::Connected => self.step(informer_id, IoEvent::Connected(id)),
            Event::Head(head) => self.step(informer_id, IoEvent::Head(id, head)),
            Event::Body(chunk) => {
                link.taken(cost(chunk));
                self.step(informer_id, IoEvent::Body(id, chunk));
                if let (Some(link), Some(informer)) = (self.links.get(&key), self.informers.get(&informer_id)) {
                    linger::allow(link, informer.drive.is_streaming_list());
                }
            }
            Event::End(end) => {
                self.links.remove(&key);
                self.step(informer_id, IoEvent::End(id, end));
            }
        }
    }

    /// Passes an event to one informer and performs the IO that it requests.
    fn step(&mut self, informer_id: usize, event: IoEvent<'_>) {
        let clock = self.inner.core.clock();
        let Some(informer) = self.informers.get_mut(&informer_id) else { return };
        self.active.insert(informer_id);
        if let Some(deadline) = informer.deadline.take() {
            self.timers.remove(&(deadline, informer_id));
        }
        informer.drive.handle(clock.now(), event);
        loop {
            match informer.drive.poll(clock.now()) {
                IoAction::Send(request) => {
                    let key = RequestKey { informer: informer_id, id: request.id };
                    let link = open(&self.inner, key, request, &*informer.drive);
                    self.links.insert(key, link);
                }
                IoAction::Cancel(id) => {
                    if let Some(link) = self.links.remove(&RequestKey { informer: informer_id, id }) {
                        cancel(&link);
                    }
                }
                IoAction::Pause(id) => pause(&self.links, RequestKey { informer: informer_id, id }, true),
                IoAction::Resume(id) => pause(&self.links, RequestKey { informer: informer_id, id }, false),
                IoAction::Wait(_) if informer.drive.is_stopped() => {
                    self.informers.remove(&informer_id);
                    self.active.remove(&informer_id);
                    return;
                }
                IoAction::Wait(deadline) => {
                    informer.deadline = deadline.map(|deadline| deadline.at);
                    self.timers.extend(informer.deadline.map(|deadline| (deadline, informer_id)));
                    return;
                }
            }
        }
    }
}

impl Drop for DriverThread {
    /// Cancels every reader, even if the driver panicked.
    fn drop(&mut self) {
        self.links.values().for_each(|link| cancel(link));
    }
}

fn pause(links: &HashMap<RequestKey, Arc<FlowControl>>, key: RequestKey, paused: bool) {
    if let Some(link) = links.get(&key) {
        link.pause(paused);
    }
}
