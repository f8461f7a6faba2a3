//! A controller's sources: handlers that turn an informer's notifications into keys.

use super::inferred_owner::InferredOwner;
use super::running::{ControllerCore, Selection};
use super::scope::is_same_collection;
use super::trigger::PRIMARY;
use crate::guard::{self, Quiet};
use crate::handler::{HandlerLoop, HandlerOptions, Registration, Step};
use crate::informer::{AnyCache, ForAdapters, InformerHandle};
use crate::observe::Observed;
use crate::observe::panics::PanicSite;
use crate::reconcile::state::OperatorState;
use crate::sync::{Arc, Mutex, Signal};
use informer_core::__private::controller::{Dependencies, ParentUpdate};
use informer_core::controller::{Keys, Mapper, Predicate, Vote, controller_of, itself, owners_of};
use informer_core::listener::{Cause, DEFAULT_LIMIT, Notification, Overflow};
use informer_core::object::Meta;
use informer_core::queue::Priority;
use informer_core::store::QuarantineChange;
use informer_core::{Key, LossyObjectMeta, Object, Resource, Version};

/// Notifications that may wait for a source of a manually populated informer. Backpressure is an error for a feeder, so this
/// limit only guards against running out of memory.
const FED_LIMIT: usize = 1 << 20;

/// All must pass.
pub(super) type Predicates<T> = Vec<Quiet<Box<dyn Predicate<T>>>>;

pub(super) type Attached = (Registration, Box<dyn HandlerLoop>);

/// Where a source sends its keys.
#[derive(Clone)]
pub(super) struct Sink {
    pub(super) core: Arc<ControllerCore>,
    /// The source's index in the controller's triggers.
    pub(super) trigger: u16,
    /// The source's number, if it was added while the controller was running.
    pub(super) added: Option<u64>,
    /// The source's objects are of the primary resource, in the same cluster.
    pub(super) has_parents: bool,
    /// The source maps objects to their owners.
    pub(super) is_owned: bool,
    /// For a kind of children: the keys that wait for an object which they do not own.
    pub(super) waiting: Option<Arc<Mutex<Dependencies>>>,
}

impl Sink {
    /// The sink of a source whose informer has `cache`.
    pub(super) fn new(core: &Arc<ControllerCore>, trigger: u16, cache: &dyn AnyCache) -> Self {
        let has_parents = cache.shared().server == core.server
            && core.primary().is_some_and(|it| is_same_collection(&it.scope().resource, &cache.scope().resource));
        Sink { core: Arc::clone(core), trigger, added: None, has_parents, is_owned: false, waiting: None }
    }

    pub(super) fn enqueue(&self, keys: impl IntoIterator<Item = Key>, priority: Priority) {
        if self.is_owned {
            self.core.enqueue_owners(keys, priority, self.trigger);
        } else {
            self.core.enqueue_from(keys, priority, self.trigger);
        }
    }

    /// Enqueues the `keys` that an update of `parent` affects. For the parent itself, that may be an echo.
    pub(super) fn enqueue_for_update(&self, parent: Key, update: &ParentUpdate, mut keys: Vec<Key>) {
        if keys.contains(&parent) {
            keys.retain(|key| *key != parent);
            self.core.enqueue_update(parent.clone(), update);
        }
        // Parents whose specs are edited in turn do not run each other.
        if !update.changes_generation {
            self.core.state.lock().echoes.peer_updated(&parent, &keys);
        }
        self.enqueue(keys, Priority::Normal);
    }

    /// Describes an event that may be the echo of a write to a primary object. After a deletion or a relist, none is expected.
    pub(super) fn parent_update<T: Object>(&self, event: &Notification<T>) -> Option<ParentUpdate> {
        match event {
            _ if !self.has_parents => None,
            Notification::Updated { old, new, cause: Cause::Watch } if old.uid() == new.uid() => Some(ParentUpdate {
                old: Version::new(old.version().as_str()),
                new: Version::new(new.version().as_str()),
                changes_generation: old.metadata().generation() != new.metadata().generation(),
                source: self.trigger,
            }),
            _ if self.trigger != PRIMARY => None,
            Notification::Added { .. } | Notification::Updated { cause: Cause::Resync, .. } => None,
            Notification::Updated { .. } | Notification::Deleted { .. } | _ => {
                self.core.state.lock().echoes.forget(&event.key().to_key());
                None
            }
        }
    }

    /// Forgets a parent that has left the cache. `finalizers` is empty if it was being deleted.
    fn parent_left_cache(&self, state: &OperatorState, key: &Key, cause: Cause, finalizers: &[&str]) {
        state.forget_if_deleted(key);
        self.core.state.lock().forget_if_gone(key);
        // With a finalizer, a deletion would have shown as an update first. A relist may have missed that.
        let has_left_filter =
            cause == Cause::Watch && self.core.primary().is_some_and(|cache| cache.filter().is_some());
        let own = state.rules.policy.finalizers().find(|own| finalizers.contains(&own.as_str()));
        if has_left_filter && let Some(finalizer) = own {
            tracing::warn!(
                "controller {}: {} has left the informer's filter with the finalizer {finalizer}, and cannot be deleted \
                 until it passes the filter again; to let parents opt out, use Controller::only",
                self.core.name,
                informer_core::Escaped(key),
            );
        }
    }

    /// For a kind of children: keeps the last state of a deleted one, and enqueues the keys that wait for the object.
    fn child_changed<T: Object>(&self, resource: &Resource, event: &Notification<T>) {
        let Some(waiting) = &self.waiting else { return };
        let metadata = event.object().metadata();
        let mut keys = Vec::new();
        waiting.lock().affected(event.key(), [metadata].into_iter(), |_, _| {}, &mut keys);
        if matches!(event, Notification::Deleted { .. })
            && let Some(state) = self.core.scope.operator.upgrade()
        {
            let namespace = if self.core.cluster_scoped { "" } else { event.key().namespace() };
            let owner = metadata.owners().find(|owner| owner.controller).map(|owner| Key::new(namespace, owner.name));
            let may_exist =
                matches!(event, Notification::Deleted { cause: Cause::Watch, final_state_known: false, .. });
            for parent in owner.iter().chain(&keys) {
                state.child_deleted(parent, resource, &event.key().to_key(), event.object(), may_exist);
            }
        }
        if !keys.is_empty() {
            self.enqueue(keys, Priority::Normal);
        }
    }
}

/// Attaches the informer of the objects that the controller reconciles.
pub(super) fn primary<T: Object>(
    informer: &InformerHandle<T>,
    sink: Sink,
    predicates: Arc<Predicates<T>>,
    reconcile_undecodable: bool,
) -> Attached {
    let built_in = predicates.iter().all(|predicate| predicate.only_filters_updates());
    let mut options = options(informer, &sink);
    if reconcile_undecodable {
        let (sink, store, predicates) = (sink.clone(), Arc::clone(&informer.0.store), Arc::clone(&predicates));
        options.on_synced = Some(Arc::new(move || {
            let selected = store.undecodable().into_iter().filter(|object| selects(&predicates, object.metadata()));
            sink.enqueue(selected.map(|object| object.key().clone()), Priority::Low);
        }));
    }
    let (lister, filters) = (informer.lister(), Arc::clone(&predicates));
    options.on_quarantine = on_quarantine(&sink, move |sink, change| {
        let (key, left) = (change.key(), change.after().is_none());
        if left {
            sink.core.release(key);
        }
        let is_selected = change.before().into_iter().chain(change.after()).any(|state| selects(&filters, state));
        // The deletion of a never-decoded object has no notification. The user's own predicate might have rejected it.
        if (reconcile_undecodable && is_selected) || (left && built_in && !lister.has(key)) {
            sink.enqueue([key.clone()], Priority::Normal);
        }
    });
    attach(informer, options, sink, predicates, itself(), !built_in)
}

pub(super) fn selection<T: Object>(
    informer: &InformerHandle<T>,
    predicates: &Arc<Predicates<T>>,
    reconcile_undecodable: bool,
) -> Selection {
    let (store, predicates) = (Arc::downgrade(&informer.0.store), Arc::downgrade(predicates));
    let (panics, resource) = (Arc::clone(&informer.0.shared().panics), informer.resource().to_string());
    Box::new(move || {
        let (Some(store), Some(predicates)) = (store.upgrade(), predicates.upgrade()) else { return Vec::new() };
        let (objects, undecodable) = (store.snapshot(), store.undecodable());
        let selected = objects.iter().filter(|object| {
            let event = Notification::Added { object: (*object).clone(), initial: true, cause: Cause::List };
            guard::call(|| predicates.iter().all(|predicate| predicate.passes(&event))).unwrap_or_else(|text| {
                let (key, handler) = (Some(object.key().to_key()), Some(format!("controller source {resource}")));
                panics.record(PanicSite { resource: resource.clone(), key, handler }, &text);
                false
            })
        });
        let undecodable =
            undecodable.iter().filter(|bad| reconcile_undecodable && selects(&predicates, bad.metadata()));
        selected.map(|object| object.key().to_key()).chain(undecodable.map(|bad| bad.key().clone())).collect()
    })
}

/// Attaches an informer of objects that those in `owners` own.
pub(super) fn owned<T: Object>(
    informer: &InformerHandle<T>,
    sink: Sink,
    predicates: Predicates<T>,
    owners: Arc<dyn AnyCache>,
) -> Attached {
    let sink = Sink { is_owned: true, ..sink };
    if owners.scope().resource.kind.is_empty() {
        secondary(informer, sink, predicates, InferredOwner::new(owners))
    } else {
        let mapper = if sink.core.is_for_kube { owners_of } else { controller_of };
        secondary(informer, sink, predicates, mapper(&owners.scope().resource))
    }
}

/// Attaches an informer of related objects.
pub(super) fn secondary<T: Object>(
    informer: &InformerHandle<T>,
    sink: Sink,
    predicates: Predicates<T>,
    mapper: impl Mapper<T>,
) -> Attached {
    let built_in = predicates.iter().all(|predicate| predicate.only_filters_updates());
    let owner_of = mapper.as_owner_of().filter(|_| built_in).cloned();
    let may_block = owner_of.is_none();
    let mut options = options(informer, &sink);
    options.on_quarantine = on_quarantine(&sink, move |sink, change| {
        let Some(owner_of) = &owner_of else { return };
        let mut keys = Keys::default();
        for metadata in change.before().into_iter().chain(change.after()) {
            owner_of.map_metadata(change.key().borrowed(), metadata, &mut keys);
        }
        sink.enqueue(keys, Priority::Normal);
    });
    if let Some(waiting) = sink.waiting.clone() {
        let sink = sink.clone();
        options.on_left_out = Some(Arc::new(move |object| {
            let mut keys = Vec::new();
            waiting.lock().affected(object.borrowed(), std::iter::empty::<&LossyObjectMeta>(), |_, _| {}, &mut keys);
            if !keys.is_empty() {
                sink.enqueue(keys, Priority::Normal);
            }
        }));
    }
    attach(informer, options, sink, Arc::new(predicates), mapper, may_block)
}

/// False if a predicate rejects an undecodable object with this metadata.
fn selects<T: Object>(predicates: &Predicates<T>, metadata: &LossyObjectMeta) -> bool {
    predicates.iter().all(|predicate| predicate.vote_on_metadata(metadata) != Vote::Drop)
}

/// A source applies backpressure. Coalescing would hide intermediate states from predicates and mappers, and lose their keys.
pub(super) fn options<T: Object>(informer: &InformerHandle<T>, sink: &Sink) -> HandlerOptions {
    let limit = if informer.0.status.is_manual { FED_LIMIT } else { DEFAULT_LIMIT };
    let mut options = HandlerOptions::named(&format!("controller source {}", informer.resource()))
        .with_overflow(Overflow::Pause { limit });
    options.is_source = true;
    let Sink { core, trigger, added, .. } = sink.clone();
    if let Some(id) = added {
        let core = Arc::clone(&core);
        options.on_synced = Some(Arc::new(move || core.added_source_synced(id)));
    }
    // No event says which keys would have used a resource that was not installed.
    options.on_install_change = Some(Arc::new(move || _ = guard::call(|| core.enqueue_selected(trigger))));
    options
}

pub(super) fn on_quarantine(
    sink: &Sink,
    changed: impl Fn(&Sink, &QuarantineChange) + Send + Sync + 'static,
) -> Option<crate::handler::OnQuarantine> {
    let sink = sink.clone();
    Some(Arc::new(move |change| changed(&sink, change)))
}

fn attach<T: Object>(
    informer: &InformerHandle<T>,
    options: HandlerOptions,
    sink: Sink,
    predicates: Arc<Predicates<T>>,
    mapper: impl Mapper<T>,
    may_block: bool,
) -> Attached {
    let mapper = Quiet::new(mapper);
    let resource = informer.resource().clone();
    let (registration, handler) = informer.handler(options, move |event: &Notification<T>| {
        // A predicate may drop the event, so no reconcile need follow.
        if sink.trigger == PRIMARY
            && let Some(state) = sink.core.scope.operator.upgrade()
        {
            if matches!(event, Notification::Deleted { .. }) {
                let metadata = event.object().metadata();
                let finalizers: Vec<&str> = metadata.finalizers().filter(|_| !metadata.is_terminating()).collect();
                sink.parent_left_cache(&state, &event.key().to_key(), event.cause(), &finalizers);
            }
            if let Some(fleet) = &state.fleet {
                fleet.parent_changed(&sink.core, event);
            }
            #[cfg(feature = "metrics")]
            if let Some(health) = &state.parent_health {
                let is_cached = !matches!(event, Notification::Deleted { .. });
                health.update(event.key().to_key(), is_cached.then_some(event.object()), &state.rules);
            }
        }
        sink.child_changed(&resource, event);
        let update = sink.parent_update(event);
        if predicates.iter().all(|predicate| predicate.passes(event)) {
            if let Some(update) = update.as_ref().filter(|_| sink.trigger == PRIMARY) {
                return sink.core.enqueue_update(event.key().to_key(), update);
            }
            let mut keys = Keys::default();
            mapper.map(event, &mut keys);
            keys.faults().iter().for_each(|fault| sink.core.observe(&Observed::OwnerScope(fault)));
            if let Some(update) = &update {
                return sink.enqueue_for_update(event.key().to_key(), update, keys.into_iter().collect());
            }
            let is_backlog = matches!(event.cause(), Cause::List | Cause::Resync | Cause::NamespaceAdded);
            // Keys in a removed namespace are held until it is back. Any other key would find a live object missing.
            let is_removal = event.cause() == Cause::NamespaceRemoved;
            let is_held = |key: &Key| {
                sink.added.is_none() && !sink.core.cluster_scoped && key.namespace() == event.key().namespace()
            };
            let keys = keys.into_iter().filter(|key| !is_removal || is_held(key));
            sink.enqueue(keys, if is_backlog { Priority::Low } else { Priority::Normal });
        }
    });
    (registration, if may_block { handler } else { Box::new(NonBlocking(handler)) })
}

/// A source with only built-in predicates and mappers.
struct NonBlocking(Box<dyn HandlerLoop>);

impl HandlerLoop for NonBlocking {
    fn step(&mut self) -> Step {
        self.0.step()
    }

    fn signal(&self) -> &Signal {
        self.0.signal()
    }

    fn may_block(&self) -> bool {
        false
    }
}
