//! [`SaveWait`]: takes a state of the cache, and waits until the handlers have processed all of it.
//!
//! ```text
//! wait for the sync ─► the driver copies the store, and adds a barrier to each ring ─► wait for the barriers
//! ```

use super::FactoryCore;
use super::waits::{SyncWait, Wait};
use crate::error::Error;
use crate::guard::{self, Quiet};
use crate::handler::{Among, AnyChannel, Barrier, BarrierState};
use crate::informer::{Command, InformerHandle};
use crate::sync::{Arc, Mutex};
use informer_core::store::checkpoint::Saved;

/// What the handlers do after the changes that are in the saved state.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum AfterSave {
    /// They receive the later changes.
    Continue,
    /// They are removed.
    Drain,
}

/// Implements `Informer::save` and `Informer::drain_and_save`.
pub struct SaveWait<T> {
    informer: InformerHandle<T>,
    after: AfterSave,
    /// `None` until the driver was sent the request.
    reply: Option<Arc<Mutex<Option<Taken<T>>>>>,
    result: Option<Saved<T>>,
}

/// The driver's reply.
struct Taken<T> {
    saved: Quiet<Option<Saved<T>>>,
    barriers: Vec<Barrier>,
}

impl<T: Send + Sync + 'static> SaveWait<T> {
    /// Prepares the wait. Nothing happens before it is polled.
    pub fn new(informer: &InformerHandle<T>, after: AfterSave) -> Self {
        SaveWait { informer: informer.clone(), after, reply: None, result: None }
    }

    /// Returns the state, after the wait is over.
    pub fn finish(self) -> Result<Saved<T>, Error> {
        let subject = &self.informer.0.status.subject;
        self.result.ok_or_else(|| {
            Error::InvalidSpec(format!(
                "cannot save {subject}: it watches several namespaces or a shard, or has no resource version"
            ))
        })
    }

    fn send_request(&mut self, factory: &FactoryCore) {
        let reply = Arc::clone(self.reply.insert(Arc::default()));
        let informer = self.informer.clone();
        let after = self.after;
        let changed = Arc::clone(factory.changed());
        self.informer.0.post(Command::WhenDelivered(Box::new(move |handlers| {
            let taken = take(&informer, handlers, after);
            *reply.lock() = Some(taken);
            changed.notify();
        })));
    }
}

/// Runs on the driver, so the store does not change meanwhile.
fn take<T: Send + Sync + 'static>(
    informer: &InformerHandle<T>,
    handlers: &[Arc<dyn AnyChannel>],
    after: AfterSave,
) -> Taken<T> {
    let saved = informer.saved_with_warning(Among::Drained);
    let mut barriers = Vec::new();
    if saved.is_some() {
        for handler in handlers.iter().filter(|handler| !handler.shared().is_source) {
            barriers.push(Barrier::append_to(handler.typed::<T>()));
            if after == AfterSave::Drain {
                handler.seal();
            }
        }
    }
    Taken { saved: Quiet::new(saved), barriers }
}

impl<T: Send + Sync + 'static> Wait for SaveWait<T> {
    fn check_thread(&self) -> Result<(), Error> {
        guard::refuse_inside("save()")
    }

    fn poll(&mut self, factory: &FactoryCore, timed_out: bool) -> Result<bool, Error> {
        if self.reply.is_none() && SyncWait::for_one(&self.informer).poll(factory, timed_out)? {
            self.send_request(factory);
        }
        let Some(reply) = &self.reply else { return Ok(false) };
        let is_stopped = self.informer.is_stopped();
        let mut handlers = Vec::new();
        match &mut *reply.lock() {
            Some(taken) => {
                handlers = busy_handlers(&taken.barriers)?;
                if handlers.is_empty() {
                    self.result = taken.saved.take();
                    return Ok(true);
                }
            }
            None if is_stopped => return Err(Error::Stopped),
            None => {}
        }
        if timed_out {
            return Err(Error::NotSaved { subject: self.informer.0.status.subject.to_string(), handlers });
        }
        Ok(false)
    }
}

/// The names of the handlers that have not passed their barriers yet.
fn busy_handlers(barriers: &[Barrier]) -> Result<Vec<String>, Error> {
    let mut names = Vec::new();
    for barrier in barriers {
        match barrier.state() {
            BarrierState::Passed => {}
            BarrierState::Pending => names.push(barrier.handler().to_string()),
            BarrierState::Discarded => return Err(Error::Stopped),
        }
    }
    Ok(names)
}
