//! [`Trace`]: what the last reconcile of each key did, for `informer-testkit`. It records nothing until it is enabled.

use crate::base::sync::Mutex;
use informer_core::Key;
use informer_core::controller::Verdict;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The most keys that are traced. Deleted keys are not forgotten.
const MAX_KEYS: usize = 10_000;

/// The most cache lookups that are kept for one reconcile.
const MAX_LOOKUPS: usize = 1_000;

/// Keeps the thread-local variable out of the cache reads of a program that is not under test.
static IS_ANY_ENABLED: AtomicBool = AtomicBool::new(false);

thread_local! {
    static LOOKUPS: RefCell<Option<Lookups>> = const { RefCell::new(None) };
}

/// One finished reconcile.
#[derive(Clone, Debug)]
pub struct Reconciled {
    /// The controller's address. [`last_reconciles`](crate::__private::last_reconciles) replaces it with its position.
    pub controller: usize,
    /// The primary resource, as in `deployments.apps`.
    pub resource: String,
    /// The key.
    pub key: Key,
    /// Counts the factory's reconciles from 1.
    pub serial: u64,
    /// The reconcile's result.
    pub verdict: Verdict,
    /// The reconcile's lookups by key in any cache, tracked or not.
    pub lookups: Vec<CacheLookup>,
    /// The children that it applied or skipped.
    pub children: Vec<StatedChild>,
    /// The reconcile was complete, and its children were pruned.
    pub has_pruned: bool,
    /// `may_roll_out` returned false.
    pub awaits_rollout: bool,
}

/// A lookup of one key in a cache.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CacheLookup {
    /// The informer's name in logs. [`last_reconciles`](crate::__private::last_reconciles) replaces it with the resource.
    pub resource: String,
    /// The key.
    pub key: Key,
    /// The cache had the object.
    pub was_found: bool,
}

/// A child that a reconcile has applied or skipped.
#[derive(Clone, Debug)]
pub struct StatedChild {
    /// As in `deployments.apps`.
    pub resource: String,
    /// The child's key.
    pub key: Key,
    /// The child is meant to keep earlier values: it was skipped, is create-only, runs once or has released fields.
    pub keeps_values: bool,
}

/// A factory's record of reconciles.
#[derive(Default)]
pub(crate) struct Trace {
    is_enabled: AtomicBool,
    log: Mutex<Log>,
}

/// The number of reconciles, and the last one of each controller and key.
#[derive(Default)]
struct Log {
    count: u64,
    last: BTreeMap<(usize, Key), Reconciled>,
}

impl Trace {
    pub(crate) fn enable(&self) {
        IS_ANY_ENABLED.store(true, Ordering::Relaxed);
        self.is_enabled.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.is_enabled.load(Ordering::Relaxed)
    }

    /// Gives `reconciled` its serial number.
    pub(crate) fn record(&self, reconciled: Reconciled) {
        let mut log = self.log.lock();
        log.count += 1;
        let serial = log.count;
        let id = (reconciled.controller, reconciled.key.clone());
        if log.last.len() < MAX_KEYS || log.last.contains_key(&id) {
            log.last.insert(id, Reconciled { serial, ..reconciled });
        }
    }

    pub(crate) fn last(&self) -> Vec<Reconciled> {
        self.log.lock().last.values().cloned().collect()
    }
}

/// Collects the lookups of one reconcile.
#[derive(Clone, Default)]
pub(crate) struct Lookups(Arc<Mutex<Vec<CacheLookup>>>);

impl Lookups {
    /// Collects the lookups that `work` makes on this thread.
    pub(crate) fn collect<R>(&self, work: impl FnOnce() -> R) -> R {
        struct Restore(Option<Lookups>);

        impl Drop for Restore {
            fn drop(&mut self) {
                LOOKUPS.set(self.0.take());
            }
        }

        let _restore = Restore(LOOKUPS.replace(Some(self.clone())));
        work()
    }

    pub(crate) fn take(&self) -> Vec<CacheLookup> {
        std::mem::take(&mut *self.0.lock())
    }
}

/// Adds a lookup to the traced reconcile that runs on this thread, if there is one.
#[inline]
pub(crate) fn note_lookup(informer: &str, key: impl FnOnce() -> Key, was_found: bool) {
    if IS_ANY_ENABLED.load(Ordering::Relaxed)
        && let Ok(Some(Lookups(lookups))) = LOOKUPS.try_with(|current| current.borrow().clone())
    {
        let lookup = CacheLookup { resource: informer.into(), key: key(), was_found };
        let mut lookups = lookups.lock();
        if lookups.len() < MAX_LOOKUPS {
            lookups.push(lookup);
        }
    }
}
