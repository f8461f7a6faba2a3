//! [`Inner`]: the state that a factory's threads and handles share, and how its threads are spawned and counted.

use crate::client::Client;
use informer_core::reflector::End;
use informer_core::wire::{Head, RequestId};
use informer_runtime::__private::stack_size;
use informer_runtime::base::sync::WaitGroupGuard;
use informer_runtime::base::sync::mailbox::Inbox;
use informer_runtime::informers::factory::FactoryCore;
use informer_runtime::informers::informer::driver::Drive;
use std::io;

/// The name of the thread that runs a factory's informers.
pub(crate) const DRIVER_THREAD: &str = "informer-driver";

/// The state that a factory's threads and handles share.
pub(crate) struct Inner {
    pub(crate) core: FactoryCore,
    pub(crate) client: Client,
    pub(crate) inbox: Inbox<Message>,
}

/// A message to the driver.
pub(crate) enum Message {
    /// An informer to start.
    Start(Box<dyn Drive>),
    /// An event of a request.
    Io(RequestKey, Event),
}

/// An event on a connection.
pub(crate) enum Event {
    Connected,
    Head(Head),
    Body(Vec<u8>),
    End(End),
}

/// Identifies a request among those of all informers.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct RequestKey {
    pub(crate) informer: usize,
    pub(crate) id: RequestId,
}

impl Inner {
    pub(crate) fn send_to_driver(&self, what: Message) {
        self.inbox.put(what);
        self.core.wake().notify();
    }

    /// Spawns a thread that a stop of the factory waits for. `wait_guard` also counts it in the wait group of an informer or
    /// controller. Both guards are dropped after `work` and its captures.
    pub(crate) fn spawn(&self, name: &str, wait_guard: Option<WaitGroupGuard>, work: impl FnOnce() + Send + 'static) {
        self.try_spawn(name, wait_guard, work).unwrap_or_else(|error| spawn_failed(name, &error));
    }

    /// Like [`spawn`](Self::spawn), but returns an error instead of panicking if the thread cannot be created.
    pub(crate) fn try_spawn(
        &self,
        name: &str,
        wait_guard: Option<WaitGroupGuard>,
        work: impl FnOnce() + Send + 'static,
    ) -> io::Result<()> {
        let wait_guards = (wait_guard, self.core.wait_group().enter());
        let mut thread = std::thread::Builder::new().name(name.replace('\0', " "));
        // Only the driver decodes. Hundreds of handlers with its stack could exceed a limit on the address space.
        if name == DRIVER_THREAD {
            thread = thread.stack_size(stack_size());
        }
        let spawned = thread.spawn(move || {
            let _wait_guards = wait_guards;
            work();
        });
        spawned.map(drop)
    }

    pub(crate) fn request_stop(&self) {
        self.core.request_stop();
        // Close the idle connections. Other factories of the same client will open new ones.
        self.client.transport.forget_idle();
    }
}

pub(crate) fn spawn_failed(name: &str, error: &io::Error) -> ! {
    panic!("cannot spawn thread {name:?}: {error}");
}
