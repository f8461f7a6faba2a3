//! [`SourceContext`]: what the handler of one source does to its controller, depending on the source's [`SourceRole`].

use super::running::ControllerCore;
use super::scope::is_same_collection;
use super::trigger::Trigger;
use crate::base::observe::Observed;
use crate::base::sync::{Arc, Mutex};
use crate::informers::handler::{EVERY_COMMIT, OwnQueue};
use crate::informers::informer::AnyCache;
use crate::operators::reconcile::state::OperatorState;
use informer_core::__private::queue::is_unfinished;
use informer_core::controller::Keys;
use informer_core::listener::{Cause, Notification};
use informer_core::object::Meta;
use informer_core::queue::Priority;
use informer_core::{Key, KeyRef, LossyObjectMeta, Object, Resource, Version};
use informer_operator::__private::controller::{Dependencies, ParentUpdate};

/// What the objects of a source are to the controller.
#[derive(Clone)]
pub(super) enum SourceRole {
    /// The objects that it reconciles. Only the primary informer has this role.
    Parents,
    /// A kind of children that the library manages.
    Children {
        /// The keys that wait for an object of this kind which they do not own.
        waiting: Arc<Mutex<Dependencies>>,
    },
    /// Other objects that enqueue their owners.
    Owned,
    /// Objects that a mapper or a tracked read relates to keys.
    Related,
}

/// A source's handle on its controller.
#[derive(Clone)]
pub(super) struct SourceContext {
    pub(super) core: Arc<ControllerCore>,
    pub(super) trigger: Trigger,
    /// The source's id, if it was added while the controller was running.
    pub(super) added: Option<u64>,
    pub(super) role: SourceRole,
    /// The source's objects are of the primary resource, in the same cluster. So whatever its role, it receives the
    /// watch events of the reconciler's writes to its parent, which are called echoes.
    pub(super) receives_echoes: bool,
}

impl SourceContext {
    /// The context of a source of related objects, whose informer has `cache`.
    pub(super) fn new(core: &Arc<ControllerCore>, trigger: Trigger, cache: &dyn AnyCache) -> Self {
        let receives_echoes = cache.shared().server == core.server
            && core.primary().is_some_and(|it| is_same_collection(&it.scope().resource, &cache.scope().resource));
        SourceContext { core: Arc::clone(core), trigger, added: None, role: SourceRole::Related, receives_echoes }
    }

    pub(super) fn with_role(self, role: SourceRole) -> Self {
        SourceContext { role, ..self }
    }

    /// Lets a saved state keep a deleted object until the controller has finished with its key. A stop drops retries, so
    /// every key counts as unfinished from then on.
    pub(super) fn own_queue(&self, is_cached: Box<dyn Fn(&Key) -> bool + Send + Sync>) -> OwnQueue {
        let core = Arc::downgrade(&self.core);
        OwnQueue::Workers(Arc::new(move |key| {
            let Some(core) = core.upgrade() else { return Some(EVERY_COMMIT) };
            let is_cached = is_cached(key);
            let state = core.state.lock();
            let queue = state.dispatcher.queue();
            let has_work =
                queue.is_shutting_down() || is_unfinished(queue, key, is_cached) || state.admission.is_held(key);
            has_work.then_some(EVERY_COMMIT)
        }))
    }

    pub(super) fn enqueue(&self, keys: impl IntoIterator<Item = Key>, priority: Priority) {
        match self.role {
            SourceRole::Children { .. } | SourceRole::Owned => self.core.enqueue_owners(keys, priority, self.trigger),
            SourceRole::Parents | SourceRole::Related => self.core.enqueue_from(keys, priority, self.trigger),
        }
    }

    /// Enqueues the `keys` that a mapper has returned for an event of `object`.
    pub(super) fn enqueue_mapped(&self, keys: Keys, object: KeyRef<'_>, cause: Cause, update: Option<&ParentUpdate>) {
        for fault in keys.faults() {
            self.core.observe(&Observed::OwnerScope(fault));
        }
        if let Some(update) = update {
            return self.enqueue_for_update(object.to_key(), update, keys.into_iter().collect());
        }

        // When an informer stops watching a namespace, its objects leave the cache although they exist. A reconcile
        // would take them for deleted, so only the keys that cannot run yet are enqueued.
        let is_unwatched = cause == Cause::NamespaceRemoved;
        let keys = keys.into_iter().filter(|key| !is_unwatched || self.waits_for_namespace_of(key, object));
        let is_backlog = matches!(cause, Cause::List | Cause::Resync | Cause::NamespaceAdded);
        self.enqueue(keys, if is_backlog { Priority::Low } else { Priority::Normal });
    }

    /// True if `key` is held until this source watches the namespace of `object`. An added source holds no keys.
    fn waits_for_namespace_of(&self, key: &Key, object: KeyRef<'_>) -> bool {
        self.added.is_none() && !self.core.cluster_scoped && key.namespace() == object.namespace()
    }

    /// Enqueues the `keys` that an update of `parent` affects. For the parent itself, that may be an echo.
    pub(super) fn enqueue_for_update(&self, parent: Key, update: &ParentUpdate, mut keys: Vec<Key>) {
        if keys.contains(&parent) {
            keys.retain(|key| *key != parent);
            self.core.enqueue_update(parent.clone(), update);
        }
        // The other keys may be in a loop of status changes with this parent. An edit of its spec is no part of one.
        if !update.changes_generation {
            self.core.state.lock().echoes.peer_updated(&parent, &keys);
        }
        self.enqueue(keys, Priority::Normal);
    }

    /// Describes `event` if it may be an echo: a watch event that updates an object of the primary resource.
    pub(super) fn parent_update<T: Object>(&self, event: &Notification<T>) -> Option<ParentUpdate> {
        let Notification::Updated { old, new, cause: Cause::Watch } = event else { return None };
        (self.receives_echoes && old.uid() == new.uid()).then(|| ParentUpdate {
            old: Version::new(old.version().as_str()),
            new: Version::new(new.version().as_str()),
            changes_generation: old.metadata().generation() != new.metadata().generation(),
            source: self.trigger.number(),
        })
    }

    /// For [`SourceRole::Parents`]: updates the parent's records, the rollout, the metrics and the expected echoes.
    pub(super) fn parent_changed<T: Object>(&self, event: &Notification<T>) {
        if let Some(state) = self.core.shared.operator.upgrade() {
            let is_deleted = matches!(event, Notification::Deleted { .. });
            if is_deleted {
                let key = event.key().to_key();
                state.forget_if_deleted(&key);
                self.core.state.lock().forget_if_gone(&key);
                // A predicate may drop this event.
                if state.has_distant_children(&key) {
                    self.enqueue([key.clone()], Priority::Normal);
                }
                // With a finalizer, a deletion shows as an update first. Only a relist may have missed that.
                let metadata = event.object().metadata();
                if event.cause() == Cause::Watch && !metadata.is_terminating() {
                    self.warn_of_stranded_finalizer(&state, &key, &metadata.finalizers().collect::<Vec<_>>());
                }
            }
            if let Some(fleet) = &state.fleet {
                fleet.parent_changed(&self.core, event);
            }
            #[cfg(feature = "metrics")]
            if let Some(health) = &state.parent_health {
                health.update(event.key().to_key(), (!is_deleted).then_some(event.object()), &state.rules);
            }
        }

        // No echo is expected once the parent was deleted, replaced or listed again.
        let ends_echoes = match event {
            Notification::Added { .. } | Notification::Updated { cause: Cause::Resync, .. } => false,
            Notification::Updated { old, new, cause: Cause::Watch } => old.uid() != new.uid(),
            Notification::Updated { .. } | Notification::Deleted { .. } | _ => true,
        };
        if ends_echoes {
            self.core.state.lock().echoes.forget(&event.key().to_key());
        }
    }

    /// For a parent that has left the cache although it is not being deleted.
    fn warn_of_stranded_finalizer(&self, state: &OperatorState, key: &Key, finalizers: &[&str]) {
        let has_filter = self.core.primary().is_some_and(|cache| cache.filter().is_some());
        let own = state.rules.policy.finalizers().find(|own| finalizers.contains(&own.as_str()));
        if has_filter && let Some(finalizer) = own {
            tracing::warn!(
                "controller {}: {} has left the informer's filter with the finalizer {finalizer}, and cannot be deleted \
                 until it passes the filter again; to let parents opt out, use Controller::only",
                self.core.name,
                informer_core::Escaped(key),
            );
        }
    }

    /// For [`SourceRole::Children`]: keeps the last state of a deleted object for its owner and for the keys that are
    /// `waiting` for it, and enqueues those keys.
    pub(super) fn child_changed<T: Object>(
        &self,
        waiting: &Mutex<Dependencies>,
        resource: &Resource,
        event: &Notification<T>,
    ) {
        let metadata = event.object().metadata();
        let mut waiters = Vec::new();
        waiting.lock().affected(event.key(), [metadata].into_iter(), no_indexes, &mut waiters);
        if matches!(event, Notification::Deleted { .. })
            && let Some(state) = self.core.shared.operator.upgrade()
        {
            let namespace = if self.core.cluster_scoped { "" } else { event.key().namespace() };
            let owner = metadata.owners().find(|owner| owner.controller).map(|owner| Key::new(namespace, owner.name));
            let owner = state.distant_parent(metadata).or(owner);
            // An object that stops passing the informer's filter is reported as deleted too, without a final state.
            let may_be_filtered_out =
                matches!(event, Notification::Deleted { cause: Cause::Watch, final_state_known: false, .. });
            for parent in owner.iter().chain(&waiters) {
                state.child_deleted(parent, resource, &event.key().to_key(), event.object(), may_be_filtered_out);
            }
        }
        if !waiters.is_empty() {
            self.enqueue(waiters, Priority::Normal);
        }
    }

    /// For [`SourceRole::Children`]: the parents that these states of a distant child name. They are not its owners.
    pub(super) fn distant_parents<'a, M: Meta + 'a>(&self, states: impl Iterator<Item = &'a M>) -> Vec<Key> {
        let is_child = matches!(self.role, SourceRole::Children { .. });
        let Some(state) = is_child.then(|| self.core.shared.operator.upgrade()).flatten() else { return Vec::new() };
        states.filter_map(|child| state.distant_parent(child)).collect()
    }

    /// For [`SourceRole::Children`]: enqueues the keys that wait for an object which has changed, but is not cached.
    pub(super) fn object_left_out(&self, object: &Key) {
        let SourceRole::Children { waiting } = &self.role else { return };
        let mut keys = Vec::new();
        waiting.lock().affected(object.borrowed(), std::iter::empty::<&LossyObjectMeta>(), no_indexes, &mut keys);
        if !keys.is_empty() {
            self.enqueue(keys, Priority::Normal);
        }
    }
}

/// For [`Dependencies::affected`]: the object is in no index.
pub(super) fn no_indexes(_name: &str, _found: &mut dyn FnMut(&str)) {}
