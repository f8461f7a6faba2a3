//! [`Coverage`]: decides whether an object that a cache lacks is gone, or may exist.
//!
//! **A read says that an object is absent only if the informer watches the place where it would be.**
//!
//! | The key's namespace is | A lookup that finds nothing returns |
//! |---|---|
//! | Outside the informer's fixed namespaces, or missing for a namespaced kind | `Unknown`, which is permanent |
//! | Outside the namespaces to which a forbidden informer has fallen back | `Unknown` |
//! | Outside a set that the program edits | `Gone`, as for a selector |
//! | Watched, but not synced or now forbidden | `Unknown` |
//! | Watched by an informer that has ended without a stop | `Unknown` |
//! | Watched and synced, even during an outage or after a stop | `Gone` |

use super::namespaces::{NamespaceStatuses, WatchOf};
use super::state::InformerState;
use super::status::Status;
use crate::base::sync::Arc;
use crate::base::sync::atomic::Ordering;
use crate::informers::cache::store::{ExplainMiss, Miss, out_of_scope};
use informer_core::__private::informer::unknown_cause;
use informer_core::Escaped;
use informer_core::reflector::Failure;
use informer_core::store::UnknownCause;

const NOT_WATCHED: &str = "it does not watch that namespace";

/// What an informer watches, and the state of those watches.
///
/// The store owns this value. So it must not hold the factory's state, whose observer may own a lister.
pub(super) struct Coverage {
    status: Arc<Status>,
    watched: Watched,
    /// The resource is known to be namespaced. That of a parsed name is only assumed to be.
    is_namespaced: bool,
}

enum Watched {
    Everything,
    Namespace(String),
    Namespaces(NamespaceStatuses),
}

impl Coverage {
    /// Returns the function that the informer's store calls after a miss.
    pub(super) fn explainer(state: &InformerState) -> ExplainMiss {
        let watched = match (&state.namespaces, &state.scope.namespace) {
            (Some(set), _) => Watched::Namespaces(set.statuses()),
            (None, Some(namespace)) => Watched::Namespace(namespace.clone()),
            (None, None) => Watched::Everything,
        };
        let is_namespaced = state.resource.namespaced && !state.resource.kind.is_empty();
        let coverage = Coverage { status: Arc::clone(&state.status), watched, is_namespaced };
        Box::new(move |miss| coverage.explain(miss))
    }

    /// Returns why the object may exist, or `None` if it is gone.
    fn explain(&self, miss: Miss<'_>) -> Option<UnknownCause> {
        let status = &self.status;
        if self.lacks_namespace(miss) {
            return Some(out_of_scope(&status.subject, miss.key, "the key has no namespace"));
        }
        let (why, failure) = match self.watch_of(miss.key.namespace()) {
            WatchOf::LeftOut => return None,
            WatchOf::Never => return Some(out_of_scope(&status.subject, miss.key, NOT_WATCHED)),
            WatchOf::NotNow => (NOT_WATCHED, None),
            _ if let Some(why) = self.unrequested_end() => (why, None),
            WatchOf::Namespace(namespace) if namespace.is_ready() => return None,
            WatchOf::Namespace(namespace) if namespace.forbidden => ("the namespace is forbidden", namespace.failure),
            WatchOf::Namespace(namespace) => ("the namespace has not synced", namespace.failure),
            WatchOf::Informer => (self.informer_gap(miss)?, status.failure.lock().clone()),
        };
        Some(self.cause(miss, why, failure))
    }

    /// A program chooses the keys of its own source, with or without namespaces.
    fn lacks_namespace(&self, miss: Miss<'_>) -> bool {
        let has_server = !self.status.is_manual && !self.status.has_custom_source.load(Ordering::Acquire);
        has_server && (miss.lacks_namespace || (self.is_namespaced && miss.key.namespace().is_empty()))
    }

    fn watch_of(&self, namespace: &str) -> WatchOf {
        match &self.watched {
            Watched::Everything => WatchOf::Informer,
            Watched::Namespace(own) if own == namespace => WatchOf::Informer,
            Watched::Namespace(_) => WatchOf::Never,
            Watched::Namespaces(statuses) => statuses.watch_of(namespace),
        }
    }

    /// Why the informer has ended, unless the program has stopped it.
    fn unrequested_end(&self) -> Option<&'static str> {
        let abandoned = self.status.lifecycle.abandoned().map(|cause| cause.describe());
        abandoned.or(self
            .status
            .lifecycle
            .has_died()
            .then_some("its driver has panicked, or its async runtime has shut down"))
    }

    /// Why an informer with one watch may lack objects.
    fn informer_gap(&self, miss: Miss<'_>) -> Option<&'static str> {
        let status = &self.status;
        if status.is_forbidden.load(Ordering::Acquire) {
            Some("the informer is forbidden")
        } else if miss.has_list || status.lifecycle.has_synced() {
            None
        } else if status.is_manual {
            Some("nothing was fed yet; call Feeder::list")
        } else if status.lifecycle.has_started() {
            Some("the informer has not synced")
        } else {
            Some("the informer is not started; call start() on the factory")
        }
    }

    fn cause(&self, miss: Miss<'_>, why: &str, failure: Option<Failure>) -> UnknownCause {
        let failure = failure.map(|failure| format!("; last failure: {failure}")).unwrap_or_default();
        let key = Escaped(&miss.key);
        unknown_cause(format!("the cache of {} cannot know whether {key} exists: {why}{failure}", self.status.subject))
    }
}
