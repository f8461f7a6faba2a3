//! [`SaveWait`]: takes a state of the cache, and waits until the handlers have processed all of it.
//!
//! ```text
//! wait for the sync ─► the driver copies the store, and adds a barrier to each ring ─► wait for the barriers
//! ```
//!
//! The result also has the [kept objects](crate::informers::handler::KeptObjects), whose deletion no barrier has waited for.
//!
//! `drain_and_save` leaves a [`Seal`]. Until another handler is attached, a later save waits for the same barriers, and
//! returns the state at the seal.

use super::FactoryCore;
use super::waits::{SyncWait, Wait};
use crate::base::error::Error;
use crate::base::guard::{self, CatchDropPanic};
use crate::base::sync::{Arc, Mutex};
use crate::informers::handler::{AnyChannel, Barrier, BarrierState, Seal};
use crate::informers::informer::{Command, InformerHandle};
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
    reply: Option<Arc<Mutex<Option<Taken<T>>>>>,
    /// The state that the handlers have processed.
    result: Option<Taken<T>>,
}

/// A state, and what to wait for before returning it.
struct Taken<T> {
    saved: CatchDropPanic<Option<Saved<T>>>,
    /// The position of the state's last commit, as the kept objects count.
    position: u64,
    barriers: Vec<Barrier>,
    /// Set if the handlers are sealed at this state. Their items are read from it, even if the informer drops it.
    _seal: Option<Arc<Seal>>,
}

impl<T: Send + Sync + 'static> SaveWait<T> {
    /// Prepares the wait. Nothing happens before it is polled.
    pub fn new(informer: &InformerHandle<T>, after: AfterSave) -> Self {
        SaveWait { informer: informer.clone(), after, reply: None, result: None }
    }

    /// Returns the state, after the wait is over.
    pub fn finish(self) -> Result<Saved<T>, Error> {
        let mut taken = self.result.expect("the wait is over");
        let Some(saved) = taken.saved.take() else {
            let subject = &self.informer.0.status.subject;
            return Err(Error::InvalidSpec(format!("cannot save {subject}: it has no resource version")));
        };
        Ok(self.informer.add_kept_objects(saved, taken.position))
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
    let seal = informer.0.seal.lock().clone();
    if let Some(seal) = seal {
        return take_sealed(informer, seal);
    }
    let handlers: Vec<_> = handlers.iter().map(Arc::as_ref).filter(|handler| !handler.shared().is_source).collect();
    take_current(informer, &handlers, after)
}

fn take_sealed<T: Send + Sync + 'static>(informer: &InformerHandle<T>, seal: Arc<Seal>) -> Taken<T> {
    let store = seal.store::<T>();
    let saved = informer.saved_of(&store.snapshot(), store.version().to_version());
    Taken {
        saved: CatchDropPanic::new(Some(saved)),
        position: seal.position,
        barriers: seal.barriers().to_vec(),
        _seal: Some(seal),
    }
}

fn take_current<T: Send + Sync + 'static>(
    informer: &InformerHandle<T>,
    handlers: &[&dyn AnyChannel],
    after: AfterSave,
) -> Taken<T> {
    let saved = informer.current_state();
    let position = informer.0.kept_position();
    let mut barriers = Vec::new();
    if saved.is_some() {
        for handler in handlers {
            barriers.push(Barrier::append_to(*handler));
        }
    }
    let seals = after == AfterSave::Drain && !barriers.is_empty();
    let seal = seals.then(|| Seal::apply(informer.0.store.inspect(Store::clone), position, handlers, barriers.clone()));
    if seals {
        informer.0.seal.lock().clone_from(&seal);
        informer.0.sweep_kept();
    }
    Taken { saved: CatchDropPanic::new(saved), position, barriers, _seal: seal }
}

impl<T: Send + Sync + 'static> Wait for SaveWait<T> {
    fn check_thread(&self) -> Result<(), Error> {
        guard::refuse_inside("save()")
    }

    fn poll(&mut self, factory: &FactoryCore, timed_out: bool) -> Result<bool, Error> {
        self.informer.0.check_saving()?;
        if self.reply.is_none() && SyncWait::for_one(&self.informer).poll(factory, timed_out)? {
            self.send_request(factory);
        }
        let Some(reply) = &self.reply else { return Ok(false) };
        let is_stopped = self.informer.is_stopped();
        let mut handlers = Vec::new();
        let mut reply = reply.lock();
        match &*reply {
            Some(taken) => {
                handlers = busy_handlers(&taken.barriers)?;
                if handlers.is_empty() {
                    self.result = reply.take();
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
