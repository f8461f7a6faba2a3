//! [`Cursor`]: the resource version from which the next watch resumes, and whether it can be trusted.
//!
//! It corresponds to `lastSyncResourceVersion` and `isLastSyncResourceVersionUnavailable` in client-go's reflector.
//! The cursor moves when an event is received, so it can be ahead of the store, which moves when the event is
//! committed.

use super::ReflectorConfig;
use crate::object::Version;
use alloc::string::{String, ToString};
use core::cmp::Ordering;

/// The reflector's position in the server's history.
pub(super) struct Cursor {
    /// Empty before the first list.
    version: Version,
    /// The next list must request the newest state: it is the first, or the server cannot serve `version` or may be
    /// stale at it.
    needs_latest: bool,
    /// Without a version, a list may request any state. That also applies to each poll of a resource without versions.
    allows_stale: bool,
    /// The last list returned exactly the version that we requested, and no watch has advanced the cursor since.
    was_echoed: bool,
    /// The server was restored to an older state. Until a list of this attempt or a later one is committed, a cached
    /// version may have different content on the server.
    distrusted_until: Option<u64>,
    /// This reflector has found a rollback that the other informers may not know of.
    has_found_rollback: bool,
}

impl Cursor {
    pub(super) fn new(config: &ReflectorConfig) -> Self {
        Cursor {
            version: Version::default(),
            needs_latest: !config.allow_stale_first_list,
            allows_stale: config.allow_stale_first_list,
            was_echoed: false,
            distrusted_until: None,
            has_found_rollback: false,
        }
    }

    /// Starts at the `version` of a preloaded cache.
    ///
    /// The server might reject a non-decimal version forever, so in that case the list requests the newest state. It
    /// cannot accept just any state: a watch cache that is older than ours would cause false deletions.
    pub(super) fn preloaded(&mut self, version: Version) {
        if version.is_decimal() {
            self.version = version;
        } else {
            self.needs_latest = true;
        }
    }

    pub(super) fn version(&self) -> &Version {
        &self.version
    }

    /// True if `version` is older than the cursor. False if the two cannot be compared.
    pub(super) fn is_ahead_of(&self, version: &Version) -> bool {
        version.is_before(&self.version)
    }

    /// Moves to the version of a watch event or bookmark.
    pub(super) fn follow_watch(&mut self, version: Version) {
        self.version = version;
        self.was_echoed = false;
    }

    /// Moves to the version of a complete list.
    pub(super) fn follow_list(&mut self, version: Version) {
        self.version = version;
        self.needs_latest = false;
    }

    /// Moves back to the version of a restored server. Later lists are compared with that version, so the rollback is
    /// reported once.
    pub(super) fn rewind(&mut self, version: Version) {
        self.version = version;
    }

    /// How fresh a list must be to replace the cache. This is client-go's `relistResourceVersion`.
    pub(super) fn freshness(&self) -> Freshness {
        if self.needs_latest || (self.version.is_unset() && !self.allows_stale) {
            Freshness::Latest
        } else if self.version.is_unset() {
            Freshness::Any
        } else {
            Freshness::NotOlder(self.version.clone())
        }
    }

    /// Makes lists request the newest state, until one succeeds.
    pub(super) fn require_latest(&mut self) {
        self.needs_latest = true;
    }

    /// Records which version a list has requested, and which it has received.
    pub(super) fn list_received(&mut self, requested: &Freshness, received: &Version) {
        self.was_echoed = matches!(requested, Freshness::NotOlder(requested) if requested == received);
    }

    /// Records that a watch from the cursor got 410 Gone.
    pub(super) fn watch_expired(&mut self) {
        // A list that returned our own version came from a watch cache that is as stale as this watch.
        self.needs_latest |= self.was_echoed;
    }

    /// False while the cache may hold objects from before a rollback.
    pub(super) fn is_trusted(&self) -> bool {
        self.distrusted_until.is_none()
    }

    /// Trusts no cached version until the list of `attempt`, or a later one, is committed.
    pub(super) fn distrust_until(&mut self, attempt: u64) {
        self.distrusted_until = Some(attempt);
    }

    /// Like [`distrust_until`](Self::distrust_until), for a rollback that this reflector has seen for itself.
    pub(super) fn rollback_found(&mut self, attempt: u64) {
        // A list that was sent because of a rollback shows that same rollback.
        self.has_found_rollback |= self.is_trusted();
        self.distrust_until(attempt);
    }

    /// Records that the cache reflects the list of `attempt`.
    pub(super) fn list_committed(&mut self, attempt: u64) {
        self.distrusted_until.take_if(|awaited| attempt >= *awaited);
    }

    pub(super) fn has_found_rollback(&self) -> bool {
        self.has_found_rollback
    }

    /// Returns [`has_found_rollback`](Self::has_found_rollback), and resets it.
    pub(super) fn take_found_rollback(&mut self) -> bool {
        core::mem::take(&mut self.has_found_rollback)
    }
}

/// How fresh the state that a list requests must be.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Freshness {
    /// Any state that the server has cached. Used for a first list that may be stale.
    Any,
    /// Whatever the server has cached, which is accepted only if it is at least as new as this version.
    CachedSince(Version),
    /// At least as new as this version.
    NotOlder(Version),
    /// The newest state: a consistent read.
    Latest,
}

impl Freshness {
    /// True if a list at `version` fails the condition that only the client checks.
    pub(super) fn rejects(&self, version: &Version) -> bool {
        matches!(self, Freshness::CachedSince(since) if !version.compare(since).is_some_and(Ordering::is_ge))
    }

    /// Returns the query parameter for a paged list.
    pub(super) fn query(&self) -> Option<(&'static str, String)> {
        match self {
            Freshness::Any | Freshness::CachedSince(_) => Some(("resourceVersion", "0".into())),
            Freshness::NotOlder(version) => Some(("resourceVersion", version.to_string())),
            Freshness::Latest => None,
        }
    }
}
