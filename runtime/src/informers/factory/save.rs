//! [`SaveWait`]: takes a state of the cache, and waits until the handlers have processed all of it.
//!
//! ```text
//! wait for the sync ─► the driver copies the store, and adds a barrier to each ring ─► wait for the barriers
//! ```
//!
//! `drain_and_save` also leaves a [`Seal`], which decides what a later save returns:
//!
//! | Since the seal | A later save |
//! |---|---|
//! | No handler was added | waits for the same barriers, and returns the state at the seal |
//! | A handler was added, and a save has returned that state | takes a new state |
//! | A handler was added, and no save has | fails, because neither state fits all handlers |

use super::FactoryCore;
use super::waits::{SyncWait, Wait};
use crate::error::Error;
use crate::guard::{self, Quiet};
use crate::handler::{Among, AnyChannel, Barrier, BarrierState, Seal};
use crate::informer::{Command, InformerHandle};
use crate::sync::{Arc, Mutex};
use informer_core::store::Store;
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
    reply: Option<Arc<Mutex<Option<Reply<T>>>>>,
    result: Option<Saved<T>>,
}

/// The driver's reply.
enum Reply<T> {
    Taken(Box<Taken<T>>),
    /// The name of a handler that was added after the seal of a state that the program has not received.
    AddedAfterSeal(String),
}

/// A state, and what to wait for before returning it.
struct Taken<T> {
    saved: Quiet<Option<Saved<T>>>,
    barriers: Vec<Barrier>,
    /// Set if the handlers are sealed at this state.
    seal: Option<Arc<Seal>>,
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
) -> Reply<T> {
    let handlers: Vec<_> = handlers.iter().map(Arc::as_ref).filter(|handler| !handler.shared().is_source).collect();
    let earlier = informer.0.seal.lock().clone();
    if let Some(seal) = &earlier {
        match handlers.iter().find(|handler| !seal.covers(**handler)) {
            None => return Reply::Taken(Box::new(take_sealed(informer, seal))),
            Some(added) if !seal.was_returned() => return Reply::AddedAfterSeal(added.name().to_string()),
            Some(_) => {}
        }
    }
    let taken = take_current(informer, &handlers, after);
    informer.0.seal.lock().clone_from(&taken.seal);
    Reply::Taken(Box::new(taken))
}

fn take_sealed<T: Send + Sync + 'static>(informer: &InformerHandle<T>, seal: &Arc<Seal>) -> Taken<T> {
    let store = seal.store::<T>();
    let saved = informer.saved_of(&store.snapshot(), store.version().to_version());
    Taken { saved: Quiet::new(Some(saved)), barriers: seal.barriers().to_vec(), seal: Some(Arc::clone(seal)) }
}

fn take_current<T: Send + Sync + 'static>(
    informer: &InformerHandle<T>,
    handlers: &[&dyn AnyChannel],
    after: AfterSave,
) -> Taken<T> {
    let saved = informer.saved_with_warning(Among::Drained);
    let mut barriers = Vec::new();
    if saved.is_some() {
        for handler in handlers {
            barriers.push(Barrier::append_to(handler.typed::<T>()));
        }
    }
    let seals = after == AfterSave::Drain && !barriers.is_empty();
    let seal = seals.then(|| Seal::apply(informer.read(Store::clone), handlers, barriers.clone()));
    Taken { saved: Quiet::new(saved), barriers, seal }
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
            Some(Reply::Taken(taken)) => {
                handlers = busy_handlers(&taken.barriers)?;
                if handlers.is_empty() {
                    self.result = taken.saved.take();
                    if let Some(seal) = &taken.seal {
                        seal.mark_returned();
                    }
                    return Ok(true);
                }
            }
            Some(Reply::AddedAfterSeal(handler)) => {
                return Err(Error::InvalidSpec(format!(
                    "cannot save {}: handler {handler} was added after a drain_and_save that did not complete; \
                     remove that handler and save again",
                    self.informer.0.status.subject
                )));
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
