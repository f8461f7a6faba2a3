//! [`Namespaces`]: the set of namespaces that a multi-namespace informer watches.

#[cfg(feature = "operator")]
mod controllers;

#[cfg(feature = "operator")]
pub(crate) use controllers::NamespaceGuard;

use super::context::FactoryShared;
use super::status::Status;
use crate::base::error::Error;
use crate::base::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use crate::base::sync::{Arc, Mutex, Signal, Weak};
use informer_core::informer::NamespaceStatus;
use informer_core::selector::is_subdomain;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Each namespace costs the server a watch.
const MAX_NAMESPACES: usize = 4096;

/// Adds, removes and inspects the namespaces of an informer from `Factory::multi_namespace`.
///
/// The methods do not wait, and can be called from handlers and reconcilers. Clones share the set, and dropping them changes
/// nothing.
#[derive(Clone)]
pub struct Namespaces(pub(crate) Arc<NamespaceSet>);

impl Namespaces {
    /// Starts watching a namespace, which need not exist yet. Returns false if it is already in the set.
    ///
    /// Handlers receive its objects with [`Cause::NamespaceAdded`](informer_core::listener::Cause::NamespaceAdded).
    ///
    /// # Errors
    ///
    /// - [`Error::InvalidSpec`] if the name is invalid, or the set would exceed 4,096 namespaces.
    /// - [`Error::Stopped`] if the informer has stopped.
    pub fn add(&self, namespace: &str) -> Result<bool, Error> {
        check_name(namespace)?;
        self.check_running()?;
        self.0.edit(|entries| {
            check_count(entries.iter().filter(|(name, entry)| entry.wanted && *name != namespace).count() + 1)?;
            Ok(!std::mem::replace(&mut entries.entry(namespace.to_string()).or_default().wanted, true))
        })
    }

    /// Stops watching a namespace. Returns false if it is not in the set.
    ///
    /// No new reconcile starts in the namespace. When the running ones have finished, its objects leave the cache, and handlers
    /// receive deletions with [`Cause::NamespaceRemoved`](informer_core::listener::Cause::NamespaceRemoved). Adding it back
    /// before then cancels the removal.
    pub fn remove(&self, namespace: &str) -> bool {
        self.0.edit(|entries| entries.get_mut(namespace).is_some_and(|entry| std::mem::take(&mut entry.wanted)))
    }

    /// Adds and removes namespaces so that exactly these are watched.
    ///
    /// # Errors
    ///
    /// The same as [`add`](Self::add). The set is unchanged then.
    pub fn set(&self, namespaces: impl IntoIterator<Item = impl AsRef<str>>) -> Result<(), Error> {
        let names = checked_names(namespaces)?;
        self.check_running()?;
        self.0.edit(|entries| want_only(entries, names));
        Ok(())
    }

    /// Returns the status of a namespace, or `None` if it is not in the set.
    pub fn status(&self, namespace: &str) -> Option<NamespaceStatus> {
        self.0.state.lock().entries.get(namespace).filter(|entry| entry.wanted).map(|entry| entry.status.clone())
    }

    /// Returns the status of every namespace in the set.
    pub fn statuses(&self) -> BTreeMap<String, NamespaceStatus> {
        let state = self.0.state.lock();
        let wanted = state.entries.iter().filter(|(_, entry)| entry.wanted);
        wanted.map(|(name, entry)| (name.clone(), entry.status.clone())).collect()
    }

    fn check_running(&self) -> Result<(), Error> {
        if self.0.status.lifecycle.has_stopped() { Err(Error::Stopped) } else { Ok(()) }
    }
}

impl fmt::Debug for Namespaces {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.statuses().fmt(f)
    }
}

pub(crate) fn checked_names(names: impl IntoIterator<Item = impl AsRef<str>>) -> Result<BTreeSet<String>, Error> {
    let mut checked = BTreeSet::new();
    for name in names {
        check_name(name.as_ref())?;
        checked.insert(name.as_ref().to_string());
        check_count(checked.len())?;
    }
    Ok(checked)
}

fn check_name(name: &str) -> Result<(), Error> {
    if name.len() <= 63 && !name.contains('.') && is_subdomain(name) {
        return Ok(());
    }
    let truncated: String = name.chars().take(80).collect();
    Err(Error::InvalidSpec(format!(
        "invalid namespace {truncated:?}: use 1 to 63 lower-case letters, digits and '-', with no '-' at either end"
    )))
}

fn check_count(count: usize) -> Result<(), Error> {
    if count <= MAX_NAMESPACES {
        return Ok(());
    }
    Err(Error::InvalidSpec(format!("an informer can watch at most {MAX_NAMESPACES} namespaces separately")))
}

fn want_only(entries: &mut BTreeMap<String, Entry>, names: impl IntoIterator<Item = String>) {
    for entry in entries.values_mut() {
        entry.wanted = false;
    }
    for name in names {
        entries.entry(name).or_default().wanted = true;
    }
}

/// Where a multi-namespace informer gets its namespaces from.
#[derive(Clone)]
pub(crate) enum SetKind {
    /// It starts with these, and a [`Namespaces`] handle changes them.
    Editable(BTreeSet<String>),
    /// They never change.
    #[cfg_attr(not(feature = "operator"), expect(dead_code, reason = "controllers create it"))]
    Fixed(BTreeSet<String>),
    /// It watches the whole cluster, or, if that is forbidden, [follows](NamespaceSet::add_follower) the set that has this name in
    /// the registry.
    #[cfg_attr(not(feature = "operator"), expect(dead_code, reason = "controllers create it"))]
    Fallback(String),
}

/// What the handles, the driver and the controllers share. While `state` is held, no lock is taken but that of a follower.
pub(crate) struct NamespaceSet {
    kind: SetKind,
    state: Arc<Mutex<State>>,
    /// The driver has to call `take_update`.
    edited: AtomicBool,
    /// The driver has to call `take_rounds`.
    has_rounds: AtomicBool,
    /// Incremented after every change, before the listeners are notified.
    generation: AtomicU64,
    status: Arc<Status>,
    shared: Arc<FactoryShared>,
}

/// The namespaces and their listeners, behind the set's lock.
#[derive(Default)]
struct State {
    entries: BTreeMap<String, Entry>,
    /// The status of the one watch of all namespaces. While it is set, the entries are not watched. It is cleared only before
    /// that watch has synced, so never under a guard.
    cluster_wide: Option<NamespaceStatus>,
    followers: Vec<Follower>,
    /// Guards that cover every namespace.
    guards_of_all: usize,
    listeners: Vec<Weak<Signal>>,
    /// The namespaces that were asked to catch up since the driver last looked.
    rounds: BTreeMap<String, u64>,
}

/// The set of another informer of the same factory, which has the same namespaces.
struct Follower {
    set: Arc<NamespaceSet>,
    /// Keeps that informer running. Dropping it takes the registry's lock.
    _lease: Box<dyn Send>,
}

/// The state of one namespace. Only the driver deletes an entry, when it removes the namespace, so a new entry always
/// gets a new list.
#[derive(Default)]
struct Entry {
    wanted: bool,
    guards: usize,
    status: NamespaceStatus,
    /// The highest rounds of catching up that this namespace was asked for, and has completed.
    #[cfg(feature = "operator")]
    requested: u64,
    confirmed: u64,
}

impl State {
    fn is_ready(&self, namespace: &str) -> bool {
        let is_ready = |entry: &Entry| entry.wanted && entry.status.is_ready();
        if let Some(status) = &self.cluster_wide {
            status.is_ready()
        } else if namespace.is_empty() {
            self.entries.values().all(is_ready)
        } else {
            self.entries.get(namespace).is_some_and(is_ready)
        }
    }

    fn wanted(&self) -> impl Iterator<Item = String> {
        self.entries.iter().filter(|(_, entry)| entry.wanted).map(|(name, _)| name.clone())
    }

    /// Copies the wanted namespaces to the followers. The caller wakes the factory's drivers.
    fn update_followers(&self) {
        for Follower { set, .. } in &self.followers {
            let mut state = set.state.lock();
            want_only(&mut state.entries, self.wanted());
            state.update_followers();
            set.edited.store(true, Ordering::Release);
        }
    }
}

/// Reads the statuses of a set's namespaces, without keeping the factory's state alive.
pub(super) struct NamespaceStatuses {
    state: Arc<Mutex<State>>,
    /// The result for a namespace that is not in the set.
    outside: WatchOf,
}

/// The watch that covers a namespace.
#[derive(Clone)]
pub(super) enum WatchOf {
    /// None, and the namespaces are fixed.
    Never,
    /// None, and the informer follows the namespaces of another.
    NotNow,
    /// None, because the program has left the namespace out of a set that it edits.
    LeftOut,
    /// The only watch of the informer.
    Informer,
    /// The namespace's own watch, which has this status.
    Namespace(NamespaceStatus),
}

impl NamespaceStatuses {
    pub(super) fn watch_of(&self, namespace: &str) -> WatchOf {
        let state = self.state.lock();
        if state.cluster_wide.is_some() {
            return WatchOf::Informer;
        }
        let entry = state.entries.get(namespace).filter(|entry| entry.wanted);
        entry.map_or_else(|| self.outside.clone(), |entry| WatchOf::Namespace(entry.status.clone()))
    }
}

impl NamespaceSet {
    pub(super) fn new(kind: &SetKind, status: Arc<Status>, shared: Arc<FactoryShared>) -> Self {
        let mut state = State::default();
        match kind {
            SetKind::Editable(names) | SetKind::Fixed(names) => want_only(&mut state.entries, names.iter().cloned()),
            SetKind::Fallback(_) => state.cluster_wide = Some(NamespaceStatus::default()),
        }
        NamespaceSet {
            kind: kind.clone(),
            state: Arc::new(Mutex::new(state)),
            edited: AtomicBool::new(true),
            has_rounds: AtomicBool::new(false),
            generation: AtomicU64::new(0),
            status,
            shared,
        }
    }

    pub(super) fn statuses(&self) -> NamespaceStatuses {
        let outside = match self.kind {
            SetKind::Editable(_) => WatchOf::LeftOut,
            SetKind::Fixed(_) => WatchOf::Never,
            SetKind::Fallback(_) => WatchOf::NotNow,
        };
        NamespaceStatuses { state: Arc::clone(&self.state), outside }
    }

    fn edit<R>(&self, edit: impl FnOnce(&mut BTreeMap<String, Entry>) -> R) -> R {
        let mut state = self.state.lock();
        let result = edit(&mut state.entries);
        state.update_followers();
        drop(state);
        self.wake_driver();
        result
    }

    /// Drops the leases of the followers. Call it when the informer has stopped.
    pub(super) fn release_followers(&self) {
        let followers = std::mem::take(&mut self.state.lock().followers);
        drop(followers);
    }

    /// Records that the cluster-wide list was forbidden, and that each namespace has its own watch from now on.
    pub(super) fn fall_back(&self) {
        self.state.lock().cluster_wide = None;
        self.changed();
    }

    /// True if one watch covers all namespaces. Until the informer has synced, it can still fall back.
    pub(crate) fn is_cluster_wide(&self) -> bool {
        self.state.lock().cluster_wide.is_some()
    }

    fn wake_driver(&self) {
        self.edited.store(true, Ordering::Release);
        self.shared.drivers.wake_all(); // including those of the followers
    }

    /// Returns the namespaces that the driver should watch, if they may have changed.
    pub(super) fn take_update(&self) -> Option<BTreeSet<String>> {
        if !self.edited.swap(false, Ordering::AcqRel) {
            return None;
        }
        let mut state = self.state.lock();
        if state.guards_of_all == 0 {
            state.entries.retain(|_, entry| entry.wanted || entry.guards > 0);
        }
        let names = state.entries.keys().cloned().collect();
        drop(state);
        self.changed();
        Some(names)
    }

    /// Records a namespace's status. The driver calls this after the cache reflects it.
    pub(super) fn publish(&self, namespace: &str, status: NamespaceStatus) {
        let mut state = self.state.lock();
        if let Some(cluster_wide) = &mut state.cluster_wide {
            *cluster_wide = status;
        } else if let Some(entry) = state.entries.get_mut(namespace) {
            entry.status = status;
        }
        drop(state);
        self.changed();
    }

    /// Takes the rounds of catching up that were requested for single namespaces.
    pub(super) fn take_rounds(&self) -> BTreeMap<String, u64> {
        if !self.has_rounds.swap(false, Ordering::SeqCst) {
            return BTreeMap::new();
        }
        std::mem::take(&mut self.state.lock().rounds)
    }

    /// Records that a namespace has completed a round of catching up.
    pub(super) fn confirm(&self, namespace: &str, round: u64) {
        if let Some(entry) = self.state.lock().entries.get_mut(namespace) {
            entry.confirmed = round;
        }
        self.status.freshness.notify();
    }

    fn changed(&self) {
        let state = self.state.lock();
        let listeners: Vec<_> = state.listeners.iter().filter_map(Weak::upgrade).collect();
        // The informer's failure must not be that of a namespace that has recovered or was removed.
        let failure = state.entries.values().find_map(|entry| entry.status.failure.clone());
        let is_cluster_wide = state.cluster_wide.is_some();
        drop(state);
        if !is_cluster_wide {
            *self.status.failure.lock() = failure;
        }
        self.generation.fetch_add(1, Ordering::Release);
        self.status.store_changed.notify();
        self.status.freshness.notify();
        listeners.iter().for_each(|listener| listener.notify());
    }

    pub(super) fn all_synced(&self) -> bool {
        let state = self.state.lock();
        match &state.cluster_wide {
            Some(status) => status.synced,
            None => state.entries.values().all(|entry| entry.status.synced),
        }
    }

    /// True if the namespace is in the set, synced and not forbidden. The empty name means all namespaces in the set.
    pub(crate) fn is_ready(&self, namespace: &str) -> bool {
        self.state.lock().is_ready(namespace)
    }

    /// The namespaces in the set that are not [ready](Self::is_ready).
    pub(crate) fn unready(&self) -> Vec<(String, NamespaceStatus)> {
        let state = self.state.lock();
        let wanted = state.entries.iter().filter(|(_, entry)| entry.wanted);
        let statuses = wanted.map(|(name, entry)| (name, state.cluster_wide.as_ref().unwrap_or(&entry.status)));
        statuses.filter(|(_, status)| !status.is_ready()).map(|(name, status)| (name.clone(), status.clone())).collect()
    }
}
