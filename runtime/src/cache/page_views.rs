//! Tracks the sorted snapshots that page tokens refer to.

#[cfg(all(test, shuttle))]
mod schedules;

use crate::sync::atomic::{Ordering, StaticU64};
use crate::sync::{Arc, Mutex, Weak};
use informer_core::Version;
use informer_core::lister::{Detached, ListId, PageToken, TokenError, View};
use informer_core::selector::LabelSelector;

/// Which part of a store a list shows.
pub(crate) struct Part<'a> {
    pub(crate) namespace: &'a str,
    pub(crate) selector: &'a LabelSelector,
}

/// The views of one store that someone holds. It holds none itself, and so there are no more than `Pages` alive.
pub(crate) struct Views<T> {
    /// What the store caches, in tokens.
    collection: String,
    seed: u64,
    held: Mutex<Vec<Held<T>>>,
}

struct Held<T> {
    namespace: String,
    selector: LabelSelector,
    revision: u64,
    id: u64,
    view: Weak<View<T>>,
}

/// Counts the views of all stores of the process: two stores of one factory have one seed.
static VIEWS: StaticU64 = StaticU64::new(0);

impl<T> Views<T> {
    pub(crate) fn new(collection: &str, seed: u64) -> Self {
        Views { collection: collection.to_string(), seed, held: Mutex::new(Vec::new()) }
    }

    /// Returns a live view of `revision` if there is one. Otherwise builds one from the revision, version and objects of `select`.
    pub(crate) fn present<'a>(
        &self,
        revision: u64,
        part: &Part<'a>,
        select: impl FnOnce() -> (u64, Version, Detached<'a, T>),
    ) -> Arc<View<T>> {
        if let Some(view) = self.find(part, |held| held.revision == revision) {
            return view;
        }
        let (revision, version, selected) = select();
        let id = self.seed.wrapping_add(VIEWS.fetch_add(1, Ordering::Relaxed));
        // The user's code and the sorting: under no lock.
        let view = Arc::new(View::new(self.list(part), id, version, selected.into_objects().into_vec()));
        let (namespace, selector) = (part.namespace.to_string(), part.selector.clone());
        let mut held = self.held.lock();
        held.retain(|held| held.view.strong_count() > 0);
        held.push(Held { namespace, selector, revision, id, view: Arc::downgrade(&view) });
        view
    }

    /// The view that a token is of, if someone holds it.
    ///
    /// # Errors
    ///
    /// If the token is of another list.
    pub(crate) fn of_token(&self, part: &Part<'_>, token: &PageToken) -> Result<Option<Arc<View<T>>>, TokenError> {
        if token.list() != self.list(part) {
            return Err(TokenError::OtherList);
        }
        Ok(self.find(part, |held| held.id == token.snapshot()))
    }

    fn list(&self, part: &Part<'_>) -> ListId {
        ListId::new(&self.collection, part.namespace, part.selector)
    }

    fn find(&self, part: &Part<'_>, wanted: impl Fn(&Held<T>) -> bool) -> Option<Arc<View<T>>> {
        let held = self.held.lock();
        let same = |held: &&Held<T>| held.namespace == part.namespace && held.selector == *part.selector;
        held.iter().filter(same).filter(|held| wanted(held)).find_map(|held| held.view.upgrade())
    }
}
