//! [`Holds`]: keeps a key from being reconciled while the caches would mislead its reconciler.
//!
//! A held key is out of the queue and occupies no worker. Caches are read under the controller's lock, and a cache change is
//! reported under the same lock, so no release is missed.

use super::caches::SourceCache;
use super::scope::Effects;
use informer_core::Key;
use informer_core::store::BadItem;
use informer_core::time::{Duration, Time};
use std::collections::HashMap;

/// Something to pass to the observer after the lock is released.
pub(super) enum Report {
    Undecodable(BadItem),
    WritesTimedOut(Key),
    Unwatched { source: String, namespace: String },
}

#[derive(Default)]
pub(super) struct Holds {
    /// The primary cache comes first. Empty once the controller has stopped.
    pub(super) caches: Vec<Box<dyn SourceCache>>,
    reconcile_undecodable: bool,
    /// Keys held until their object decodes or is deleted, with their triggers.
    undecodable: HashMap<Key, u16>,
    /// The writes of each key's last reconcile, and when to stop waiting for them.
    writes: HashMap<Key, (Effects, Time)>,
    /// When to remove the expired entries of `writes`.
    next_sweep: Time,
    /// Keys held until their writes arrive, with their triggers.
    awaiting_writes: HashMap<Key, u16>,
    /// When to check `awaiting_writes` again.
    next_check: Option<Time>,
    pub(super) reports: Vec<Report>,
    /// Keys that will not run, because they are not in this controller's shard.
    pub(super) dropped: Vec<Key>,
}

impl Holds {
    pub(super) fn new(caches: Vec<Box<dyn SourceCache>>, reconcile_undecodable: bool) -> Self {
        Holds { caches, reconcile_undecodable, ..Holds::default() }
    }

    /// Returns whether the key may be reconciled now, and holds it if not.
    pub(super) fn admit(&mut self, now: Time, key: &Key, trigger: u16) -> bool {
        if self.caches.first().is_some_and(|primary| primary.is_outside_shard(key)) {
            self.dropped.push(key.clone());
            return false;
        }
        if !self.writes.is_empty() {
            match self.missing_writes(key) {
                Some(timeout) if now < timeout => {
                    self.awaiting_writes.entry(key.clone()).or_insert(trigger);
                    self.check_at(timeout);
                    return false;
                }
                Some(_) => self.reports.push(Report::WritesTimedOut(key.clone())),
                None => {}
            }
            self.writes.remove(key);
            self.awaiting_writes.remove(key);
        }
        let Some(bad) = self.blocking_cache().and_then(|primary| primary.undecodable(key)) else { return true };
        if self.undecodable.insert(key.clone(), trigger).is_none() {
            self.reports.push(Report::Undecodable(bad));
        }
        false
    }

    /// The cache whose undecodable objects are not reconciled.
    pub(super) fn blocking_cache(&self) -> Option<&dyn SourceCache> {
        self.caches.first().filter(|_| !self.reconcile_undecodable).map(|primary| &**primary)
    }

    /// The key's object was decoded or deleted. Returns its trigger if it was held.
    pub(super) fn release(&mut self, key: &Key) -> Option<u16> {
        self.undecodable.remove(key)
    }

    /// Records what a reconcile wrote.
    pub(super) fn wrote(&mut self, now: Time, key: &Key, effects: Effects, timeout: Duration) {
        if now >= self.next_sweep {
            self.writes.retain(|key, (_, timeout)| now < *timeout || self.awaiting_writes.contains_key(key));
            self.next_sweep = now + timeout.min(Duration::from_secs(60));
        }
        if !effects.written.is_empty() || !effects.maybe_written.is_empty() {
            self.writes.insert(key.clone(), (effects, now + timeout));
        }
    }

    /// Returns true if a worker has to wake up and call [`take_ready`](Self::take_ready).
    pub(super) fn cache_changed(&mut self) -> bool {
        !self.awaiting_writes.is_empty() && self.next_check.replace(Time::ZERO) != Some(Time::ZERO)
    }

    /// Passes the keys whose writes have arrived or timed out to `enqueue`.
    pub(super) fn take_ready(&mut self, now: Time, mut enqueue: impl FnMut(Key, u16)) {
        if self.next_check.take_if(|at| *at <= now).is_none() {
            return;
        }
        let mut awaiting = std::mem::take(&mut self.awaiting_writes);
        awaiting.retain(|key, trigger| {
            match self.missing_writes(key) {
                Some(timeout) if now < timeout => {
                    self.check_at(timeout);
                    return true;
                }
                Some(_) => self.reports.push(Report::WritesTimedOut(key.clone())),
                None => {}
            }
            self.writes.remove(key);
            enqueue(key.clone(), *trigger);
            false
        });
        self.awaiting_writes = awaiting;
    }

    /// The caches are known to have every write. Returns the keys that were waiting, with their triggers.
    pub(super) fn forget_writes(&mut self) -> HashMap<Key, u16> {
        self.writes.clear();
        std::mem::take(&mut self.awaiting_writes)
    }

    pub(super) fn next_check(&self) -> Option<Time> {
        self.next_check
    }

    /// The keys that wait for their writes, with their triggers and timeouts.
    pub(super) fn awaiting_writes(&self) -> impl Iterator<Item = (&Key, u16, Time)> {
        self.awaiting_writes.iter().filter_map(|(key, trigger)| Some((key, *trigger, self.writes.get(key)?.1)))
    }

    fn check_at(&mut self, at: Time) {
        self.next_check = Some(self.next_check.map_or(at, |next| next.min(at)));
    }

    /// The timeout of the key's writes, if a cache may lack one. A write with an unknown outcome counts as missing throughout.
    fn missing_writes(&self, key: &Key) -> Option<Time> {
        let (Effects { written, maybe_written, .. }, timeout) = self.writes.get(key)?;
        let missing = self.caches.iter().any(|cache| {
            written.iter().any(|write| cache.lacks(write))
                || maybe_written.iter().any(|resource| cache.stores(resource))
        });
        missing.then_some(*timeout)
    }
}
