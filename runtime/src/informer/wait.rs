//! [`CatchUp`]: waiting until a cache has a write that we know of, for threads and tasks.
//!
//! Whether it has is the core's decision ([`Goal`]); here is what wakes the waiter: each change of the store, and the end
//! of the informer. Adapters add the clock. A wait ends in one of these ways, and none of them is silence (I26):
//!
//! - the cache stands for the version;
//! - the informer is not started, unless it is fed by hand, or stops;
//! - the versions cannot be compared, or the server was set back while we waited;
//! - the time is over: [`Behind`] then says for what the cache stands, and what failed last.
//!
//! It may be used inside a handler or a reconciler: the cache goes on without them. On tokio a callback is no task, and
//! `Handle::current().block_on(informer.at_least(..))` waits there. Inside a decoder, a transform, an index function or an
//! observer, for which an informer waits, time would pass in vain: what the cache has not yet is refused there.

#[cfg(all(test, shuttle))]
mod schedules;

use crate::error::{Behind, Error, Wanted, Why};
use crate::guard;
use crate::guard::lock_order::Level;
use crate::informer::Inner;
use crate::sync::atomic::Ordering;
use crate::sync::{Arc, deadline};
use informer_core::store::{Goal, Seen, Store, Unreachable};
use informer_core::{Key, Version};
use std::fmt;
use std::time::{Duration, Instant};

type Look<T, R> = Box<dyn FnMut(&Store<T>) -> Result<Option<R>, Unreachable> + Send>;

/// A wait that has begun. While it exists, each change of the cache costs a wake-up; dropping it ends that.
#[must_use = "it does not wait by itself"]
pub struct CatchUp<T, R = ()> {
    inner: Arc<Inner<T>>,
    wanted: Wanted,
    look: Look<T, R>,
}

impl<T: Send + Sync + 'static> CatchUp<T> {
    /// With a version.
    pub(crate) fn to(inner: &Arc<Inner<T>>, version: &Version) -> Self {
        let mut goal = Goal::new(version.clone());
        let wanted = Wanted { key: None, version: version.clone() };
        // The store's version covers only the namespaces that have been listed.
        let namespaces = inner.namespaces.clone();
        let all_listed = move || namespaces.as_ref().is_none_or(|namespaces| namespaces.all_synced());
        CatchUp::new(inner, wanted, Box::new(move |store| Ok((goal.reached(store)? && all_listed()).then_some(()))))
    }
}

impl<T: Send + Sync + 'static> CatchUp<T, Seen<T>> {
    /// With a version of one object.
    pub(crate) fn with(inner: &Arc<Inner<T>>, key: &Key, version: &Version) -> Self {
        let mut goal = Goal::new(version.clone());
        let wanted = Wanted { key: Some(key.clone()), version: version.clone() };
        let key = inner.store.key(key.clone());
        CatchUp::new(inner, wanted, Box::new(move |store| goal.seen(store, &key)))
    }
}

impl<T, R> CatchUp<T, R> {
    fn new(inner: &Arc<Inner<T>>, wanted: Wanted, look: Look<T, R>) -> Self {
        // Before the first look at the store, under its lock: the driver counts after it changed the store under the same
        // lock, so it either was before the look, or finds us.
        inner.status.waiters.fetch_add(1, Ordering::Relaxed);
        CatchUp { inner: Arc::clone(inner), wanted, look }
    }

    /// What was waited for, or the generation of the informer's signal to wait past.
    ///
    /// # Errors
    ///
    /// [`Error::Behind`] if waiting is of no use; [`Error::WouldDeadlock`] inside code that an informer waits for.
    pub fn check(&mut self) -> Result<Result<R, u64>, Error> {
        let status = &self.inner.status;
        let seen = status.moved.generation();
        // Before the look: a stop comes after the last change.
        let stopped = status.stopped.load(Ordering::Acquire);
        let started = status.started.load(Ordering::Acquire);
        let why = match self.inner.store.read(&mut self.look) {
            Ok(Some(found)) => return Ok(Ok(found)),
            Err(unreachable) => Why::Unreachable(unreachable),
            Ok(None) if stopped => Why::Stopped,
            // What is fed comes without a start.
            Ok(None) if !started && !status.fed => Why::NotStarted,
            Ok(None) => {
                guard::refuse_held(Level::Driven, "a wait for a version")?;
                return Ok(Err(seen));
            }
        };
        Err(self.behind(why))
    }

    /// The end of a wait whose time is over: one more look.
    ///
    /// # Errors
    ///
    /// [`Error::Behind`] if that finds nothing, too.
    pub fn late(&mut self) -> Result<R, Error> {
        self.check()?.map_err(|_| self.behind(Why::Late))
    }

    fn behind(&self, why: Why) -> Error {
        let Inner { status, store, .. } = &*self.inner;
        let (stands_for, populated) = store.read(|store| {
            match self.wanted.key.as_ref().map_or(Some(store.version()), |key| store.version_for(key.as_str())) {
                Some(version) => (version.to_version(), store.is_populated()),
                None => (Version::default(), false),
            }
        });
        Error::Behind(Box::new(Behind {
            subject: status.subject.to_string(),
            wanted: self.wanted.clone(),
            stands_for,
            populated,
            why,
            held_up_by: status.held_up_by(),
            failure: status.failure.lock().clone(),
        }))
    }

    /// Waits on this thread, at most for `within`.
    ///
    /// # Errors
    ///
    /// As [`ForAdapters::wait_at_least`](crate::informer::ForAdapters::wait_at_least).
    pub fn wait(mut self, within: Duration) -> Result<R, Error> {
        if self.inner.in_async_runtime() {
            let place = "an asynchronous runtime, where at_least() and wait_for() can be awaited";
            return Err(Error::WouldDeadlock { what: "a blocking wait for a version", place: place.into() });
        }
        let deadline = deadline(Instant::now(), within);
        loop {
            match self.check()? {
                Ok(found) => return Ok(found),
                Err(seen) => {
                    if !self.inner.status.moved.wait_past(seen, Some(deadline)) {
                        return self.late();
                    }
                }
            }
        }
    }

    /// Waits on a task, for as long as its future is kept: the adapter has the clock, and calls [`late`](Self::late) in
    /// the end.
    ///
    /// # Errors
    ///
    /// As [`check`](Self::check).
    #[cfg(feature = "async")]
    pub async fn found(&mut self) -> Result<R, Error> {
        loop {
            match self.check()? {
                Ok(found) => return Ok(found),
                Err(seen) => self.inner.status.moved.past(seen).await,
            }
        }
    }
}

impl<T, R> Drop for CatchUp<T, R> {
    fn drop(&mut self) {
        self.inner.status.waiters.fetch_sub(1, Ordering::Relaxed);
    }
}

impl<T, R> fmt::Debug for CatchUp<T, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "waiting for {} in {}", self.wanted, self.inner.status.subject)
    }
}
