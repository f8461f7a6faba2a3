//! Checks whether a cache has caught up with a write.
//!
//! The response to a write arrives before its watch event, so the cache is briefly stale. A [`Goal`] holds the resource
//! version of the response. Check it after each commit to learn when the cache has caught up, or that it never will:
//!
//! ```text
//!                  ┌─ the store is synced to the version or later ─► reached
//! Goal ── check ───┼─ not yet ─────────────────────────────────────► check again after the next commit
//!                  └─ incomparable, or the server was rolled back ─► Unreachable
//! ```
//!
//! Only decimal resource versions are compared. A goal never blocks; the runtimes do the waiting, with a timeout.
//!
//! ```
//! use informer_core::store::{Goal, Seen, Store};
//! use informer_core::{Key, Obj, Uid, Version};
//!
//! let mut store = Store::new(7);
//! let pod = |version: &str| Obj::new(Key::new("web", "a"), Uid::new("u"), Version::new(version), ());
//! store.upsert(pod("9"));
//! let key = Key::new("web", "a");
//! let mut written = Goal::new(Version::new("10"));
//! assert!(matches!(written.seen(&store, &key), Ok(None)));
//! store.upsert(pod("11"));
//! assert!(matches!(written.seen(&store, &key), Ok(Some(Seen::Present(object))) if object.version() == *"11"));
//! ```

use super::Store;
use crate::escape::{Escaped, shorten};
use crate::object::{Key, Obj, Version, VersionRef};
use core::cmp::Ordering;
use core::fmt;

/// A resource version that a store should reach.
#[derive(Clone, Debug)]
pub struct Goal {
    version: Version,
    /// The store's rollback count at the first check.
    rollbacks: Option<u64>,
}

/// What the cache holds for a key once it has reached a resource version.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Seen<T> {
    /// The object, at that version or a later one. It may have been recreated since.
    Present(Obj<T>),
    /// The object has been deleted, or is outside the informer's selectors, filter or shard.
    Absent,
    /// An older version, although the cache has caught up. The requested version did not belong to this object, or was
    /// lost in a restore.
    Older(Obj<T>),
    /// The newest version could not be decoded. Holds the last good version, if any.
    Undecodable(Option<Obj<T>>),
}

impl<T> Seen<T> {
    /// The object that the store has, whatever its version.
    pub fn into_object(self) -> Option<Obj<T>> {
        match self {
            Seen::Present(object) | Seen::Older(object) => Some(object),
            Seen::Undecodable(object) => object,
            Seen::Absent => None,
        }
    }

    /// True if the object was deleted since, or is not selected.
    pub fn is_absent(&self) -> bool {
        matches!(self, Seen::Absent)
    }
}

/// Why a cache will never reach a resource version.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Unreachable {
    /// One of the versions is not a decimal number, so they cannot be ordered.
    Incomparable {
        /// The version asked for.
        asked: Version,
        /// The version that the store is synced to. Empty before the first list.
        stands_for: Version,
    },
    /// The server was rolled back after the first check. The version may be lost, or reused for another write.
    SetBack {
        /// The version asked for.
        asked: Version,
        /// The version that the store is synced to. Empty before the first list.
        stands_for: Version,
    },
}

impl fmt::Display for Unreachable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Escaped::write(f, |f| match self {
            Unreachable::Incomparable { asked, stands_for } if stands_for.is_empty() => {
                write!(
                    f,
                    "{:?} is not a comparable resource version: it must be a decimal number",
                    shorten(asked.as_str())
                )
            }
            Unreachable::Incomparable { asked, stands_for } => write!(
                f,
                "{:?} cannot be compared with {:?}, the version of the cache: both must be decimal numbers",
                shorten(asked.as_str()),
                shorten(stands_for.as_str())
            ),
            Unreachable::SetBack { asked, stands_for } => write!(
                f,
                "the server was rolled back to version {stands_for}, so version {asked} may be lost: read the object again"
            ),
        })
    }
}

crate::debug_is_display!(Unreachable);

impl core::error::Error for Unreachable {}

impl Goal {
    /// Creates a goal from the version of a write response, a list or another cache.
    pub fn new(version: Version) -> Self {
        Goal { version, rollbacks: None }
    }

    /// The version asked for.
    pub fn version(&self) -> &Version {
        &self.version
    }

    /// Returns whether the store is synced to this version or a later one, and so has every change up to it. A
    /// [preloaded](Store::preload) store is synced to its saved version.
    ///
    /// # Errors
    ///
    /// If the versions cannot be compared, or the server was rolled back since the first check.
    pub fn reached<T>(&mut self, store: &Store<T>) -> Result<bool, Unreachable> {
        self.reached_at(store.set_backs(), store.version())
    }

    fn reached_at(&mut self, rollbacks: u64, stands_for: VersionRef<'_>) -> Result<bool, Unreachable> {
        let asked = &self.version;
        let unreachable = |why: fn(Version, Version) -> Unreachable| why(asked.clone(), stands_for.to_version());
        if *self.rollbacks.get_or_insert(rollbacks) != rollbacks {
            return Err(unreachable(|asked, stands_for| Unreachable::SetBack { asked, stands_for }));
        }
        if stands_for == *asked && !asked.is_unset() {
            return Ok(true);
        }
        match stands_for.compare(asked) {
            Some(order) if !asked.is_unset() => Ok(order != Ordering::Less),
            None if stands_for.is_empty() && asked.is_decimal() => Ok(false),
            Some(_) | None => Err(unreachable(|asked, stands_for| Unreachable::Incomparable { asked, stands_for })),
        }
    }

    /// Returns the state of `key` once its object or the store has reached this version, and `None` until then.
    ///
    /// # Errors
    ///
    /// As [`reached`](Self::reached).
    pub fn seen<T>(&mut self, store: &Store<T>, key: &Key) -> Result<Option<Seen<T>>, Unreachable> {
        let reached =
            self.reached_at(store.set_backs(), store.version_for(key.as_str()).unwrap_or(VersionRef::of("")))?;
        let object = store.get(key.as_str());
        if let Some(object) = object {
            let order = object.version().compare(&self.version);
            if matches!(order, Some(Ordering::Equal | Ordering::Greater)) {
                return Ok(Some(Seen::Present(object.clone())));
            }
        }
        let bad = store.quarantined_key(key.as_str());
        Ok(reached.then(|| match object.cloned() {
            object if bad.is_some() => Seen::Undecodable(object),
            Some(object) => Seen::Older(object),
            None => Seen::Absent,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fifo::InOrderQueue;
    use crate::object::Uid;
    use crate::wire::ItemKind;
    use alloc::vec::Vec;
    use std::format;

    fn pod(name: &str, version: &str) -> Obj<()> {
        Obj::new(Key::new("web", name), Uid::new("u"), Version::new(version), ())
    }

    fn list(store: &mut Store<()>, objects: &[Obj<()>], version: &str) {
        let mut queue = InOrderQueue::default();
        queue.push_list(objects.iter().cloned(), Version::new(version), store);
        let _committed = store.commit(queue.pop().unwrap());
    }

    fn event(store: &mut Store<()>, kind: ItemKind, object: Obj<()>) {
        let mut queue = InOrderQueue::default();
        queue.push_event(kind, object);
        let _committed = store.commit(queue.pop().unwrap());
    }

    fn goal(version: &str) -> Goal {
        Goal::new(Version::new(version))
    }

    #[test]
    fn goal_is_reached_by_list_or_any_event() {
        let mut store = Store::new(1);
        let mut ten = goal("10");
        assert_eq!(ten.reached(&store), Ok(false), "nothing is listed yet");
        list(&mut store, &[pod("a", "3")], "9");
        assert_eq!(ten.reached(&store), Ok(false));
        event(&mut store, ItemKind::Added, pod("b", "10"));
        assert_eq!(ten.reached(&store), Ok(true));
        event(&mut store, ItemKind::Added, pod("b", "100"));
        assert_eq!(ten.reached(&store), Ok(true), "length counts before digits");
    }

    #[test]
    fn seen_reports_present_absent_or_older() {
        let mut store = Store::new(1);
        list(&mut store, &[pod("a", "3"), pod("b", "4")], "9");
        let [a, b] = ["a", "b"].map(|name| Key::new("web", name));
        let mut written = goal("10");
        assert!(matches!(written.seen(&store, &a), Ok(None)));
        event(&mut store, ItemKind::Modified, pod("a", "10"));
        let version = |seen: Seen<()>| seen.into_object().map(|object| format!("{}", object.version()));
        let Ok(Some(seen @ Seen::Present(_))) = written.seen(&store, &a) else { panic!("it was written at 10") };
        assert_eq!(version(seen).as_deref(), Some("10"));
        event(&mut store, ItemKind::Deleted, pod("a", "12"));
        assert!(matches!(written.seen(&store, &a), Ok(Some(Seen::Absent))));
        let Ok(Some(seen @ Seen::Older(_))) = written.seen(&store, &b) else { panic!("b was not written at 10") };
        assert_eq!(version(seen).as_deref(), Some("4"));
    }

    #[test]
    fn versions_that_cannot_be_compared_are_an_error_at_once() {
        let mut store = Store::new(1);
        for odd in ["", "0", "abc", "007"] {
            let error = goal(odd).reached(&store).unwrap_err();
            assert!(
                format!("{error}").starts_with(&format!("{odd:?} is not a comparable resource version")),
                "{error}"
            );
        }
        list(&mut store, &[], "abc");
        assert_eq!(goal("abc").reached(&store), Ok(true), "equal is equal");
        for other in ["5", "abd"] {
            let error = goal(other).reached(&store).unwrap_err();
            assert!(matches!(error, Unreachable::Incomparable { .. }), "{error}");
        }
    }

    #[test]
    fn rollback_fails_existing_goals_even_if_version_recurs() {
        let mut store = Store::new(1);
        list(&mut store, &[pod("a", "3")], "100");
        let mut before = goal("105");
        assert_eq!(before.reached(&store), Ok(false));
        list(&mut store, &[pod("a", "3")], "50");
        let mut after = goal("105");
        assert_eq!(after.reached(&store), Ok(false), "a new goal waits for the new history");
        for version in ["50", "105"] {
            list(&mut store, &[pod("a", "3")], version);
            let error = before.reached(&store).unwrap_err();
            let texts: Vec<_> = ["rolled back", version, "105"].into_iter().collect();
            assert!(texts.iter().all(|text| format!("{error}").contains(text)), "{error}");
        }
        assert_eq!(after.reached(&store), Ok(true));
    }
}
