//! Follows every kind that a function accepts, with one informer for each.
//!
//! **The user's copy of each readable kind converges to the server's, and loses an object only if that was deleted, or
//! its APIService was.**
//!
//! ```text
//! discovery ─► Follower ─► one informer for each kind ─► Directory ───────► Feed ─► the user
//!              starts, replaces and stops them           the synced ones   merges their notifications
//! ```
//!
//! The informers are optional, so each finds out by itself whether the objects of a removed kind were deleted. The
//! follower only drops a kind whose cache is empty.

mod delivered;
mod feed;
mod follower;
mod group_kind;
mod iter;
mod offers;
mod slot;
#[cfg(feature = "async")]
mod stream;

pub use feed::KindEvent;
pub use follower::{Follower, FollowerStep};
pub use group_kind::GroupKind;
pub use iter::KindEvents;
#[cfg(feature = "async")]
pub use stream::KindEventStream;

use crate::base::error::{Error, Lagging};
use crate::base::guard;
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, RwLock, Signal};
use crate::informers::cache::lister::Lister;
use crate::informers::factory::waits::Wait;
use crate::informers::factory::{FactoryCore, Leased};
use crate::informers::informer::InformerHandle;
use informer_core::Resource;
use std::collections::BTreeMap;

/// Whether the cache of a followed kind is being kept up to date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KindState {
    /// Its first list is running, or waits for its turn.
    Listing,
    /// Its cache follows the server.
    Synced,
    /// The server responds with 403. The objects that are cached stay.
    Forbidden,
    /// Its requests have failed for 10 s, or it is no longer served and may still have objects. The cached ones stay.
    Failing,
    /// It is no longer served, or no longer accepted, and none of its objects are cached. Only a [`KindEvent`] has this state.
    Gone,
}

/// One followed kind at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FollowedKind {
    /// Its name, which stays when its version changes.
    pub kind: GroupKind,
    /// The version in which it is cached, or will be. Pass it to `Client::api_of`.
    pub resource: Resource,
    /// Whether its cache is current.
    pub state: KindState,
}

/// A synced informer, which runs as long as it has a holder.
type Cache<T> = Arc<Leased<InformerHandle<T>>>;

/// What the follower has published.
struct Directory<T> {
    kinds: BTreeMap<GroupKind, Entry<T>>,
    /// What the follower waits for at its start. Once it is `None`, it stays so.
    unsettled: Option<Vec<Lagging>>,
}

struct Entry<T> {
    resource: Resource,
    state: KindState,
    cache: Option<Cache<T>>,
    /// Another informer catches up to replace `cache`, so no feed may take a notification from that.
    is_paused: bool,
}

/// What an adapter's `FollowedKinds` and its event streams share. The follower ends when the last of them is dropped.
pub struct FollowedCore<T> {
    /// It is replaced as a whole, so a feed recognizes a change by its address. A feed holds the lock while it takes
    /// notifications, so it takes none of a kind once its pause is published.
    directory: RwLock<Arc<Directory<T>>>,
    /// The factory has stopped. The caches stay readable.
    has_ended: AtomicBool,
    /// Notified for each new directory, and by the handlers of all feeds.
    signal: Arc<Signal>,
    /// The factory's signal, which wakes the follower and the callers of `settled`.
    factory_changed: Arc<Signal>,
}

impl<T: Send + Sync + 'static> FollowedCore<T> {
    fn new(factory: &FactoryCore) -> Self {
        let directory = Directory { kinds: BTreeMap::new(), unsettled: Some(Vec::new()) };
        FollowedCore {
            directory: RwLock::new(Arc::new(directory)),
            has_ended: AtomicBool::new(false),
            signal: Arc::default(),
            factory_changed: Arc::clone(factory.changed()),
        }
    }

    /// Implements `FollowedKinds::kinds`.
    pub fn kinds(&self) -> Vec<FollowedKind> {
        let describe = |(kind, entry): (&GroupKind, &Entry<T>)| FollowedKind {
            kind: kind.clone(),
            resource: entry.resource.clone(),
            state: entry.state,
        };
        self.directory().kinds.iter().map(describe).collect()
    }

    /// Implements `FollowedKinds::lister`.
    pub fn lister(&self, kind: &GroupKind) -> Option<Leased<Lister<T>>> {
        Some(self.directory().kinds.get(kind)?.cache.as_ref()?.map(InformerHandle::lister))
    }

    /// Implements `FollowedKinds::settled`.
    pub fn settled(&self) -> impl Wait {
        Settled(self)
    }
}

impl<T> FollowedCore<T> {
    fn directory(&self) -> Arc<Directory<T>> {
        Arc::clone(&self.directory.read())
    }

    fn publish(&self, directory: Directory<T>) {
        let replaced = std::mem::replace(&mut *self.directory.write(), Arc::new(directory));
        // Outside the lock, because this can stop informers.
        drop(replaced);
        self.signal.notify();
        self.factory_changed.notify();
    }

    fn end(&self) {
        self.has_ended.store(true, Ordering::Release);
        self.signal.notify();
        self.factory_changed.notify();
    }

    fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Acquire)
    }
}

impl<T> Drop for FollowedCore<T> {
    fn drop(&mut self) {
        self.factory_changed.notify();
    }
}

struct Settled<'a, T>(&'a FollowedCore<T>);

impl<T: Send + Sync> Wait for Settled<'_, T> {
    fn check_thread(&self) -> Result<(), Error> {
        guard::refuse_inside("settled()")
    }

    fn poll(&mut self, factory: &FactoryCore, timed_out: bool) -> Result<bool, Error> {
        let directory = self.0.directory();
        let Some(lagging) = &directory.unsettled else { return Ok(true) };
        if self.0.has_ended() {
            return Err(Error::Stopped);
        }
        let has_started = factory.has_started.load(Ordering::Acquire);
        if has_started && !timed_out {
            return Ok(false);
        }
        let discovery = || vec![Lagging::of("discovery".into(), has_started)];
        Err(Error::NotSynced(if lagging.is_empty() { discovery() } else { lagging.clone() }))
    }
}
