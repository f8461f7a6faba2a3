//! Tracks the sorted snapshots that page tokens refer to.

#[cfg(all(test, shuttle))]
mod schedules;

use crate::base::sync::atomic::{Ordering, StaticU64};
use crate::base::sync::{Arc, Mutex, Weak};
use informer_core::__private::lister::Detached;
use informer_core::Version;
use informer_core::lister::{ListId, PageToken, TokenError, View};
use informer_core::selector::LabelSelector;

/// The namespace and selector of a list.
pub(crate) struct ListScope<'a> {
    pub(crate) namespace: &'a str,
    pub(crate) selector: &'a LabelSelector,
}

/// Weak references to the views of one store. A view lives only as long as a `Pages` holds it.
pub(crate) struct Views<T> {
    /// The name of the store's collection, which is part of each token's list id.
    collection: String,
    seed: u64,
    entries: Mutex<Vec<Entry<T>>>,
}

/// A sorted snapshot, and the query and store revision that it was made for.
struct Entry<T> {
    namespace: String,
    selector: LabelSelector,
    revision: u64,
    id: u64,
    view: Weak<View<T>>,
}

/// A process-wide counter for view ids, because the stores of one factory share a seed.
static VIEWS: StaticU64 = StaticU64::new(0);

impl<T> Views<T> {
    pub(crate) fn new(collection: &str, seed: u64) -> Self {
        Views { collection: collection.to_string(), seed, entries: Mutex::new(Vec::new()) }
    }

    /// Returns a live view of `revision` if there is one. Otherwise builds one from the revision, version and objects of `select`.
    pub(crate) fn current_view<'a>(
        &self,
        revision: u64,
        scope: &ListScope<'a>,
        select: impl FnOnce() -> (u64, Version, Detached<'a, T>),
    ) -> Arc<View<T>> {
        if let Some(view) = self.find(scope, |entry| entry.revision == revision) {
            return view;
        }
        let (revision, version, selected) = select();
        let id = self.seed.wrapping_add(VIEWS.fetch_add(1, Ordering::Relaxed));
        // This runs user code and sorts, so no lock is held.
        let view = Arc::new(View::new(self.list(scope), id, version, selected.into_objects().into_vec()));
        let namespace = scope.namespace.to_string();
        let selector = scope.selector.clone();
        let mut entries = self.entries.lock();
        entries.retain(|entry| entry.view.strong_count() > 0);
        entries.push(Entry { namespace, selector, revision, id, view: Arc::downgrade(&view) });
        view
    }

    /// Returns the view that issued `token`, if it is still alive.
    ///
    /// # Errors
    ///
    /// If the token belongs to a different list.
    pub(crate) fn for_token(
        &self,
        scope: &ListScope<'_>,
        token: &PageToken,
    ) -> Result<Option<Arc<View<T>>>, TokenError> {
        if token.list() != self.list(scope) {
            return Err(TokenError::OtherList);
        }
        Ok(self.find(scope, |entry| entry.id == token.snapshot()))
    }

    fn list(&self, scope: &ListScope<'_>) -> ListId {
        ListId::new(&self.collection, scope.namespace, scope.selector)
    }

    fn find(&self, scope: &ListScope<'_>, wanted: impl Fn(&Entry<T>) -> bool) -> Option<Arc<View<T>>> {
        let entries = self.entries.lock();
        let same = |entry: &&Entry<T>| entry.namespace == scope.namespace && entry.selector == *scope.selector;
        entries.iter().filter(same).filter(|entry| wanted(entry)).find_map(|entry| entry.view.upgrade())
    }
}
