//! [`Feeder`]: an informer that is given its objects by hand, and reads no server.
//!
//! For a cache of what is no Kubernetes API, for a store that threads share, and for the test of a controller. What users
//! hold is the same [`InformerHandle`] as ever: listers, indexes, handlers of all forms, resync; a controller takes it for
//! a source.
//!
//! ```text
//!  Feeder ── list, apply ──► ┌──────┐
//!                            │ Seat │ ── whoever has it drives: commits, notifies, fires timers
//!  adapter ── Drive ───────► └──────┘
//! ```
//!
//! Whoever feeds carries out: when a call returns, the cache has what was fed, and each handler's ring has been told. It
//! works before the start, too; the adapter is needed for what happens while nobody feeds: handlers that come and go,
//! resyncs, the stop. It never waits for a feeder, and a feeder waits only while another one, or the adapter, drives.
//!
//! Nothing that is fed gets lost unseen. What is not taken comes back with the error ([`Refused`]). What is taken and cannot
//! be an object of the cache is put aside, the call succeeds, and observers are told why
//! ([`Failure::quarantined`](informer_core::reflector::Failure::quarantined)):
//!
//! - an object on which an index function panics, once per version. The last good object of its key stays, and counts as
//!   stale until a newer one comes; the version of the cache moves on;
//! - an object without a name, each time: nobody can ask for it. The rest of its call is applied;
//! - a deletion of what the cache does not have, which includes one without a name, changes nothing, and nobody is told.
//!
//! What changes have replaced is dropped by whoever feeds next, in place of the handler that was told of it last: that is
//! cheaper, as long as many come. After a call of fewer than [`COMMIT_EVENTS`] changes nothing is kept for that, and after
//! a larger one until an adapter has had a turn without work, which is some seconds.
//!
//! ```
//! use informer_core::fed::Change;
//! use informer_core::{Key, Obj, Resource, Uid, Version};
//! use informer_runtime::Config;
//! use informer_runtime::factory::{FactoryCore, FactoryOptions};
//! use informer_runtime::informer::manual::FedSpec;
//!
//! let factory = FactoryCore::new(Config::from_url("http://127.0.0.1:1")?, FactoryOptions::default());
//! let lights = Resource::namespaced("example.com", "v1", "lights", "Light");
//! let (informer, feeder) = factory.fed(FedSpec::<bool>::of(lights))?;
//! let by_state = informer.index("on", |on| **on);
//!
//! let light = |name: &str, version: &str, on: bool| {
//!     Obj::new(Key::new("hall", name), Uid::new(name), Version::new(version), on)
//! };
//! feeder.list([light("a", "1", true), light("b", "2", true)], Version::new("2"))?;
//! feeder.apply(Change::Applied(light("a", "3", false)))?;
//! feeder.apply(Change::Deleted(light("b", "4", true)))?;
//! assert_eq!((informer.lister().len(), by_state.get(&false).len()), (1, 1));
//! feeder.delete(&Key::new("hall", "a"))?; // all that the source knows
//! assert!(informer.lister().is_empty() && feeder.version() == *"4");
//! # Ok::<(), informer_runtime::Error>(())
//! ```

#[cfg(all(test, shuttle))]
mod schedules;

mod driver;
mod spec;

pub use spec::FedSpec;

use crate::error::{Error, Refusal};
use crate::guard;
use crate::informer::driver::InformerDriver;
use crate::informer::{InformerHandle, Inner, Shared};
use crate::sync::{Arc, deadline};
use driver::{FedDrive, Seat};
use informer_core::fed::{Change, Fed};
use informer_core::fifo::COMMIT_EVENTS;
use informer_core::time::Duration;
use informer_core::{Key, Obj, Version};
use std::fmt;
use std::time::Instant;

/// Feeds one informer; its [`FactoryCore::fed`](crate::factory::FactoryCore::fed) made it. May be called from several
/// threads, and from handlers, of this informer too: each call is whole before the next one begins.
///
/// Dropping it leaves the informer as it is.
///
/// The source is believed, so what it feeds decides, and not what the cache has:
///
/// - a change of an older version replaces the newer one, and handlers are told of it as of any other;
/// - an object of [`list`](Self::list) at the uid and version that the cache has is the same one: the cache keeps its own,
///   and nobody is told. A source that changes an object must give it another version, or [`apply`](Self::apply) it;
/// - an object without a version always counts as changed, and the version for which the cache stands stays. That one, and
///   of a whole list without a version, cannot be waited for;
/// - another uid under the same key is another object: handlers are told of a deletion, then of an addition.
pub struct Feeder<T> {
    seat: Arc<Seat<T>>,
    inner: Arc<Inner<T>>,
}

impl<T: Send + Sync + 'static> Feeder<T> {
    /// Joins a new driver to what an adapter drives, and to what feeds it.
    pub(crate) fn new(driver: InformerDriver<T>, inner: Arc<Inner<T>>, shared: &Arc<Shared>) -> (Self, FedDrive<T>) {
        let (seat, drive) = Seat::new(driver, &inner, shared);
        (Feeder { seat, inner }, drive)
    }

    /// The complete state, which stands for `version`: what the cache has and the list has not is deleted, with an unknown
    /// final state. An object at the uid and version that the cache has is the same one, and nobody is told of it. May be
    /// empty, and so may the version: then it cannot be waited for.
    ///
    /// # Errors
    ///
    /// With all objects; nothing has changed then. See [`Refusal`].
    pub fn list(
        &self,
        objects: impl IntoIterator<Item = Obj<T>>,
        version: Version,
    ) -> Result<(), Refused<Vec<Obj<T>>>> {
        let objects: Vec<_> = objects.into_iter().collect();
        let refused = |fed, why| Err(self.refused(fed, why));
        let mut turn = match self.seat.wait() {
            Ok(turn) => turn,
            Err(why) => return refused(objects, why),
        };
        match turn.refusal(true) {
            Some(why) => refused(objects, why),
            None => {
                turn.feed(Fed::list(objects, version), &self.inner);
                Ok(())
            }
        }
    }

    /// One change.
    ///
    /// # Errors
    ///
    /// With the change, which was not applied. See [`Refusal`].
    pub fn apply(&self, change: Change<T>) -> Result<(), Refused<Change<T>>> {
        let mut turn = match self.seat.wait() {
            Ok(turn) => turn,
            Err(why) => return Err(self.refused(change, why)),
        };
        match turn.refusal(false) {
            Some(why) => Err(self.refused(change, why)),
            None => {
                turn.feed_changes([change], &self.inner);
                Ok(())
            }
        }
    }

    /// That the object of `key` is gone, for a source that does not know its last state. Handlers are told of the deletion
    /// with what the cache had (`final_state_known` is false); the version for which the cache stands stays. Of a key that
    /// the cache does not have it changes nothing. Of a cluster-scoped object the name alone counts.
    ///
    /// # Errors
    ///
    /// With the change, which was not applied. See [`Refusal`].
    pub fn delete(&self, key: &Key) -> Result<(), Refused<Change<T>>> {
        self.apply(Change::DeletedKey(key.clone()))
    }

    /// Changes, in their order; cheaper than one by one. They are taken in parts of [`COMMIT_EVENTS`], and after each one
    /// it is seen whether a handler is full.
    ///
    /// # Errors
    ///
    /// With the changes that were not applied, in their order; those before them were. See [`Refusal`].
    pub fn apply_all(&self, changes: impl IntoIterator<Item = Change<T>>) -> Result<(), Refused<Vec<Change<T>>>> {
        // Whatever the iterator does, it does before this thread has the driver. The memory is not kept for the next
        // call: where nothing large is allocated for long, glibc merges all that was freed since at once, and the
        // driver stands for that.
        let mut changes = changes.into_iter().collect::<Vec<_>>().into_iter();
        let refused = |fed, why| Err(self.refused(fed, why));
        let mut turn = match self.seat.wait() {
            Ok(turn) => turn,
            Err(why) => return refused(changes.collect(), why),
        };
        while changes.len() > 0 {
            if let Some(why) = turn.refusal(false) {
                return refused(changes.collect(), why);
            }
            turn.feed_changes(changes.by_ref().take(COMMIT_EVENTS), &self.inner);
        }
        Ok(())
    }

    fn refused<F>(&self, fed: F, why: Refusal) -> Refused<F> {
        Refused { fed, informer: self.inner.status.subject.to_string(), why }
    }

    /// What the cache stands for: the version of the last list, or of the last change that had one.
    pub fn version(&self) -> Version {
        self.inner.store.read(|store| store.version().to_version())
    }

    /// The informer that it feeds.
    pub fn informer(&self) -> InformerHandle<T> {
        InformerHandle(Arc::clone(&self.inner))
    }

    /// Waits on this thread until no handler is full, or the informer has stopped, at most for `within`; whether the next
    /// call is taken is seen there.
    ///
    /// # Errors
    ///
    /// [`Error::WouldDeadlock`] inside a handler or reconciler, which may be the one that is full, and inside an
    /// asynchronous runtime, where `room()` can be awaited.
    pub fn wait_room(&self, within: Duration) -> Result<(), Error> {
        guard::refuse_inside("wait_room()")?;
        if self.inner.in_async_runtime() {
            let place = "an asynchronous runtime, where room() can be awaited";
            return Err(Error::WouldDeadlock { what: "wait_room()", place: place.into() });
        }
        let deadline = deadline(Instant::now(), within);
        loop {
            let seen = self.seat.shared.wake.generation();
            if self.has_room() || Instant::now() >= deadline {
                return Ok(());
            }
            self.seat.shared.wake.wait_past(seen, Some(deadline));
        }
    }

    /// The same for a task, for as long as its future is kept.
    #[cfg(feature = "async")]
    pub async fn room(&self) {
        loop {
            let seen = self.seat.shared.wake.generation();
            if self.has_room() {
                return;
            }
            self.seat.shared.wake.past(seen).await;
        }
    }

    fn has_room(&self) -> bool {
        self.seat.has_room()
    }
}

impl<T> fmt::Debug for Feeder<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "feeder of {}", self.inner.status.subject)
    }
}

/// What was not taken, and why.
pub struct Refused<F> {
    /// What comes back.
    pub fed: F,
    /// What the informer keeps that did not take it, as in `lights.example.com`.
    pub informer: String,
    /// Why.
    pub why: Refusal,
}

impl<F> fmt::Display for Refused<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.informer, self.why)
    }
}

impl<F> fmt::Debug for Refused<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl<F> std::error::Error for Refused<F> {}

impl<F> From<Refused<F>> for Error {
    /// Lets go of what was not taken.
    fn from(refused: Refused<F>) -> Self {
        Error::NotFed { informer: refused.informer, why: refused.why }
    }
}
