//! [`Inner`]: the state that a factory's threads and handles share, and how its threads are spawned and counted.

use crate::client::Client;
use informer_core::reflector::End;
use informer_core::wire::{Head, RequestId};
use informer_runtime::factory::FactoryCore;
use informer_runtime::informer::driver::Drive;
use informer_runtime::sync::Life;
use informer_runtime::sync::mailbox::Inbox;
use std::io;

/// What threads and handles share.
pub(crate) struct Inner {
    pub(crate) core: FactoryCore,
    pub(crate) client: Client,
    pub(crate) inbox: Inbox<ForDriver>,
}

/// What is left for the driver.
pub(crate) enum ForDriver {
    /// It was started.
    Start(Box<dyn Drive>),
    /// It came on a connection.
    Came(Name, Event),
}

/// What came on a connection.
pub(crate) enum Event {
    Connected,
    Head(Head),
    Body(Vec<u8>),
    End(End),
}

/// Which request of which informer an event belongs to.
pub(crate) type Name = (usize, RequestId);

impl Inner {
    pub(crate) fn tell_driver(&self, what: ForDriver) {
        self.inbox.put(what);
        self.core.wake().notify();
    }

    /// A thread that is counted, for the factory and for the controller whose `life` it is, until what its work holds is
    /// dropped: a stop waits for it.
    pub(crate) fn spawn(&self, name: &str, life: Option<Life>, work: impl FnOnce() + Send + 'static) {
        self.try_spawn(name, life, work).unwrap_or_else(|error| no_thread(name, &error));
    }

    pub(crate) fn try_spawn(
        &self,
        name: &str,
        life: Option<Life>,
        work: impl FnOnce() + Send + 'static,
    ) -> io::Result<()> {
        let lives = (life, self.core.lives().enter());
        let thread = std::thread::Builder::new().name(name.replace('\0', " "));
        let spawned = thread.spawn(move || {
            let _lives = lives;
            work();
        });
        spawned.map(drop)
    }

    pub(crate) fn request_stop(&self) {
        self.core.request_stop();
        // Nothing stays open; another factory of this client opens its own again.
        self.client.transport.forget_idle();
    }
}

pub(crate) fn no_thread(name: &str, error: &io::Error) {
    panic!("the system gives no thread for {name:?}: {error}");
}
