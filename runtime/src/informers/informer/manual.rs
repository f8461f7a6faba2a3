//! [`Feeder`]: populates an informer manually, without a server.
//!
//! Use it to cache data from outside Kubernetes, to share a store between threads, or to test a controller. The
//! informer is an ordinary [`InformerHandle`] with listers, indexes, handlers and resync, and can be a controller's
//! source.
//!
//! The calling thread applies the change: when a call returns, the cache and every handler's buffer have it. This works
//! before the start too. The adapter attaches handlers, resyncs and stops while nothing is being fed. It never waits
//! for a feeder, and a feeder waits only for another feeder or the adapter to finish a step.
//!
//! Input that is rejected is returned in [`Refused`]. In these cases the call succeeds:
//!
//! - An object that makes an index function panic is [quarantined](informer_core::reflector::Failure::quarantined) and
//!   reported once per version. The last good object stays, marked stale, and the cache's version advances.
//! - An object without a name is skipped and reported each time. The rest of the call is applied.
//! - Deleting a key that is not cached, or has no name, does nothing.
//!
//! After a call with [`COMMIT_EVENTS`] or more changes, the replaced objects are dropped by the next call, which is
//! cheaper than dropping them in a handler, or by the adapter after a few idle seconds.
//!
//! ```text
//!  Feeder ── list, apply ──► ┌────────────┐
//!                            │ DriverSlot │ ── the thread that holds the driver commits, notifies, fires timers
//!  adapter ── Drive ───────► └────────────┘
//! ```
//!
//! ```
//! # use informer_core::informer::Change;
//! # use informer_core::{Key, Obj, Resource, Uid, Version};
//! # use informer_runtime::Config;
//! # use informer_runtime::informers::factory::{FactoryCore, FactoryOptions};
//! # use informer_runtime::informers::informer::manual::FedSpec;
//! # let factory = FactoryCore::new(Config::from_url("http://127.0.0.1:1")?, FactoryOptions::default());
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
//! feeder.delete(&Key::new("hall", "a"))?; // the final state is unknown
//! assert!(informer.lister().is_empty() && feeder.version() == *"4");
//! # Ok::<(), informer_runtime::Error>(())
//! ```

#[cfg(all(test, shuttle))]
mod schedules;

mod driver;
mod spec;

pub use spec::FedSpec;

use crate::base::error::{Error, Refusal};
use crate::base::guard;
use crate::base::sync::{Arc, deadline};
use crate::informers::informer::driver::{FeedKind, InformerDriver};
use crate::informers::informer::{FactoryShared, InformerHandle, Inner};
use driver::{DriverSlot, ManualDrive};
use informer_core::__private::informer::Fed;
use informer_core::fifo::COMMIT_EVENTS;
use informer_core::informer::Change;
use informer_core::time::Duration;
use informer_core::{Key, Obj, Version};
use std::fmt;
use std::time::Instant;

/// Populates an informer from [`FactoryCore::fed`](crate::informers::factory::FactoryCore::fed). Several threads may call it,
/// including the informer's own handlers; calls do not interleave. Dropping it leaves the informer running.
///
/// The input is trusted:
///
/// - A change with an older version replaces a newer object, and is delivered like any other.
/// - A [`list`](Self::list) ignores an object whose uid and version are already cached. To change an object, give it a
///   new version or [`apply`](Self::apply) it.
/// - An object without a version always counts as changed, does not move the cache's version, and cannot be waited for.
/// - A new uid under the same key is delivered as a deletion and an addition.
pub struct Feeder<T> {
    slot: Arc<DriverSlot>,
    inner: Arc<Inner<T>>,
}

impl<T: Send + Sync + 'static> Feeder<T> {
    /// Shares a new driver between a feeder and the handle that the adapter runs.
    pub(crate) fn new(
        driver: InformerDriver,
        inner: Arc<Inner<T>>,
        shared: &Arc<FactoryShared>,
    ) -> (Self, ManualDrive) {
        let (slot, drive) = DriverSlot::new(driver, &inner.status, shared);
        (Feeder { slot, inner }, drive)
    }

    /// Replaces the cache with `objects` at `version`. Missing objects are deleted with an unknown final state, and
    /// those with an unchanged uid and version cause no notification. The list may be empty. So may the version, which
    /// then cannot be waited for.
    ///
    /// # Errors
    ///
    /// Returns all objects and the [`Refusal`]. Nothing has changed.
    #[doc(alias = "Replace")]
    pub fn list(
        &self,
        objects: impl IntoIterator<Item = Obj<T>>,
        version: Version,
    ) -> Result<(), Refused<Vec<Obj<T>>>> {
        let objects: Vec<_> = objects.into_iter().collect();
        let refused = |fed, why| Err(self.refused(fed, why));
        let mut turn = match self.slot.wait() {
            Ok(turn) => turn,
            Err(why) => return refused(objects, why),
        };
        match turn.refusal(FeedKind::List) {
            Some(why) => refused(objects, why),
            None => {
                turn.feed(Fed::list(objects, version), &self.inner);
                Ok(())
            }
        }
    }

    /// Applies one change.
    ///
    /// # Errors
    ///
    /// Returns the change and the [`Refusal`].
    pub fn apply(&self, change: Change<T>) -> Result<(), Refused<Change<T>>> {
        let mut turn = match self.slot.wait() {
            Ok(turn) => turn,
            Err(why) => return Err(self.refused(change, why)),
        };
        match turn.refusal(FeedKind::Changes) {
            Some(why) => Err(self.refused(change, why)),
            None => {
                turn.feed_changes([change], &self.inner);
                Ok(())
            }
        }
    }

    /// Deletes an object whose final state is unknown. Handlers receive the cached object with `final_state_known:
    /// false`, and the cache's version stays. An unknown key is ignored, and so is the namespace of a cluster-scoped
    /// object.
    ///
    /// # Errors
    ///
    /// Returns the change and the [`Refusal`].
    pub fn delete(&self, key: &Key) -> Result<(), Refused<Change<T>>> {
        self.apply(Change::DeletedKey(key.clone()))
    }

    /// Applies changes in order, faster than one by one. It checks for a full handler after every [`COMMIT_EVENTS`]
    /// changes.
    ///
    /// # Errors
    ///
    /// Returns the remaining changes and the [`Refusal`]. The earlier ones were applied.
    pub fn apply_all(&self, changes: impl IntoIterator<Item = Change<T>>) -> Result<(), Refused<Vec<Change<T>>>> {
        // Run the user's iterator before taking the driver. The buffer is deliberately not reused: after a long time
        // without a large allocation, glibc consolidates all freed memory at once, which would stall the driver.
        let mut changes = changes.into_iter().collect::<Vec<_>>().into_iter();
        let refused = |fed, why| Err(self.refused(fed, why));
        let mut turn = match self.slot.wait() {
            Ok(turn) => turn,
            Err(why) => return refused(changes.collect(), why),
        };
        while changes.len() > 0 {
            if let Some(why) = turn.refusal(FeedKind::Changes) {
                return refused(changes.collect(), why);
            }
            turn.feed_changes(changes.by_ref().take(COMMIT_EVENTS), &self.inner);
        }
        Ok(())
    }

    fn refused<F>(&self, fed: F, why: Refusal) -> Refused<F> {
        Refused { fed, informer: self.inner.status.subject.to_string(), why }
    }

    /// The cache's version: that of the last list, or of the last change that had one.
    pub fn version(&self) -> Version {
        self.inner.store.read(|store| store.version().to_version())
    }

    /// The informer that it feeds.
    pub fn informer(&self) -> InformerHandle<T> {
        InformerHandle(Arc::clone(&self.inner))
    }

    /// Blocks until no handler is full, the informer stops, or `within` has passed. The next call may still be refused.
    ///
    /// # Errors
    ///
    /// [`Error::WouldDeadlock`] inside a handler or reconciler, and on an async runtime, where you can await `room()`.
    pub fn wait_room(&self, within: Duration) -> Result<(), Error> {
        guard::refuse_inside("wait_room()")?;
        if self.inner.in_async_runtime() {
            let place = "an asynchronous runtime, where room() can be awaited";
            return Err(Error::WouldDeadlock { what: "wait_room()", place: place.into() });
        }
        let deadline = deadline(Instant::now(), within);
        loop {
            let seen = self.slot.shared.drivers.any.generation();
            if self.has_room() || Instant::now() >= deadline {
                return Ok(());
            }
            self.slot.shared.drivers.any.wait_past(seen, Some(deadline));
        }
    }

    /// Waits until no handler is full or the informer stops, without a timeout.
    #[cfg(feature = "async")]
    pub async fn room(&self) {
        loop {
            let seen = self.slot.shared.drivers.any.generation();
            if self.has_room() {
                return;
            }
            self.slot.shared.drivers.any.past(seen).await;
        }
    }

    fn has_room(&self) -> bool {
        self.slot.has_room()
    }
}

impl<T> fmt::Debug for Feeder<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "feeder of {}", self.inner.status.subject)
    }
}

/// Input that a [`Feeder`] rejected, and the reason.
pub struct Refused<F> {
    /// The input that was not applied.
    pub fed: F,
    /// The informer's resource, as in `lights.example.com`.
    pub informer: String,
    /// The reason.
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
    /// Drops the rejected input.
    fn from(refused: Refused<F>) -> Self {
        Error::NotFed { informer: refused.informer, why: refused.why }
    }
}
