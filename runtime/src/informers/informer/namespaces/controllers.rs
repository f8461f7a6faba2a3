//! What controllers do with the namespaces of an informer: guard them, follow them, and ask one to catch up.

use super::{Follower, NamespaceSet, SetKind, State};
use crate::base::sync::atomic::Ordering;
use crate::base::sync::{Arc, Signal};
use crate::informers::informer::Round;
use std::collections::BTreeSet;

impl State {
    fn guards(&mut self, namespace: &str) -> &mut usize {
        if namespace.is_empty() || self.cluster_wide.is_some() {
            return &mut self.guards_of_all;
        }
        &mut self.entries.get_mut(namespace).expect("a guarded namespace stays in the set").guards
    }
}

impl NamespaceSet {
    /// Gives `set` the same namespaces from now on, and holds the `lease` of its informer until this informer stops.
    pub(crate) fn add_follower(&self, set: Arc<NamespaceSet>, lease: Box<dyn Send>) {
        let mut state = self.state.lock();
        // A stop sets its flag before it takes the followers, so either it finds this one or the flag is seen here.
        if self.status.lifecycle.has_stopped() {
            return;
        }
        let is_replaced =
            |known: &mut Follower| Arc::ptr_eq(&known.set, &set) || known.set.status.lifecycle.has_stopped();
        let replaced: Vec<_> = state.followers.extract_if(.., is_replaced).collect();
        state.followers.push(Follower { set, _lease: lease });
        state.update_followers();
        drop(state);
        drop(replaced);
        self.shared.drivers.wake_all(); // including those of the followers
    }

    /// The namespaces, if they never change.
    pub(crate) fn fixed(&self) -> Option<&BTreeSet<String>> {
        match &self.kind {
            SetKind::Fixed(names) => Some(names),
            SetKind::Editable(_) | SetKind::Fallback(_) => None,
        }
    }

    /// Asks one namespace to catch up.
    pub(crate) fn request_catch_up(&self, namespace: &str, round: Round) {
        let mut state = self.state.lock();
        let Some(entry) = state.entries.get_mut(namespace).filter(|entry| entry.requested < round.0) else { return };
        // The same read covers every round up to now.
        let latest = Round::now().0;
        entry.requested = latest;
        state.rounds.insert(namespace.into(), latest);
        drop(state);
        self.has_rounds.store(true, Ordering::SeqCst);
        self.shared.drivers.wake(self.status.driver);
    }

    pub(crate) fn has_caught_up(&self, namespace: &str, round: Round) -> bool {
        self.state.lock().entries.get(namespace).is_some_and(|entry| entry.confirmed >= round.0)
    }

    /// Notifies `listener` whenever the [`generation`](Self::generation) changes.
    pub(crate) fn subscribe(&self, listener: &Arc<Signal>) {
        let mut state = self.state.lock();
        state.listeners.retain(|listener| listener.strong_count() > 0);
        state.listeners.push(Arc::downgrade(listener));
    }

    pub(crate) fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    pub(crate) fn subject(&self) -> &str {
        &self.status.subject
    }

    /// Like [`contains`](Self::contains), but false as soon as a removal was requested.
    pub(crate) fn wants(&self, namespace: &str) -> bool {
        let state = self.state.lock();
        state.cluster_wide.is_some() || state.entries.get(namespace).is_some_and(|entry| entry.wanted)
    }

    /// Delays the removal of a namespace until the guard is dropped. `None` unless it [is ready](Self::is_ready).
    pub(crate) fn guard(self: &Arc<Self>, namespace: &str) -> Option<NamespaceGuard> {
        let mut state = self.state.lock();
        state.is_ready(namespace).then(|| {
            *state.guards(namespace) += 1;
            NamespaceGuard { set: Arc::clone(self), namespace: namespace.to_string() }
        })
    }

    /// True if the namespace is in the set, its removal has not begun, or the watch is cluster-wide.
    pub(crate) fn contains(&self, namespace: &str) -> bool {
        let state = self.state.lock();
        state.cluster_wide.is_some() || state.entries.contains_key(namespace)
    }

    pub(crate) fn wanted(&self) -> Vec<String> {
        self.state.lock().wanted().collect()
    }
}

/// Keeps a namespace's objects in the cache while a reconcile may read them.
pub(crate) struct NamespaceGuard {
    set: Arc<NamespaceSet>,
    namespace: String,
}

impl Drop for NamespaceGuard {
    fn drop(&mut self) {
        let mut state = self.set.state.lock();
        *state.guards(&self.namespace) -= 1;
        if !state.is_ready(&self.namespace) {
            drop(state);
            self.set.wake_driver();
        }
    }
}
