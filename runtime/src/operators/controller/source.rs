//! A controller's sources: handlers that turn an informer's notifications into keys.
//!
//! | Declared with | Attached by | A notification enqueues |
//! |---|---|---|
//! | `Controller::new` | [`primary`] | The object's own key |
//! | `manages` | [`children`] | Its owner or its distant parent, and the keys that wait for it |
//! | `owns` | [`owned`] | Its owner |
//! | `watches` | [`secondary`] | The mapper's keys |
//!
//! An object that does not decode is *quarantined*. It has only metadata, and its changes arrive through
//! [`on_quarantine`]. Such a change enqueues:
//!
//! - the key of a primary object, with `reconcile_undecodable`, unless a predicate rejects its metadata;
//! - the key of a primary object that was deleted, if the predicates are [built in](are_built_in);
//! - the owner of any other object, if the predicates are built in and the mapper is that of `owns` for a known kind.
//!
//! The sources of `reads` and `fetches` are in [`reads`](super::reads).

use super::inferred_owner::InferredOwner;
use super::running::Selection;
use super::source_context::{SourceContext, SourceRole};
use crate::base::guard::{self, CatchDropPanic};
use crate::base::observe::panics::PanicSite;
use crate::base::sync::{Arc, Mutex};
use crate::informers::handler::{HandlerLoop, HandlerOptions, NonBlocking, Registration};
use crate::informers::informer::{AnyCache, ForAdapters, InformerHandle};
use informer_core::controller::{Keys, Mapper, Predicate, Vote, controller_of, itself, owners_of};
use informer_core::listener::{Cause, Notification};
use informer_core::queue::Priority;
use informer_core::store::QuarantineChange;
use informer_core::{LossyObjectMeta, Object};
use informer_operator::__private::controller::Dependencies;
use informer_operator::__private::readiness::differs_only_in_status;
use serde::Serialize;

/// All must pass.
pub(super) type Predicates<T> = Vec<CatchDropPanic<Box<dyn Predicate<T>>>>;

/// The handler of a source, and the loop that the adapter has to run for it.
pub(super) type Attached = (Registration, Box<dyn HandlerLoop>);

pub(super) fn primary<T: Object>(
    informer: &InformerHandle<T>,
    context: SourceContext,
    predicates: Arc<Predicates<T>>,
    reconcile_undecodable: bool,
) -> Attached {
    let context = context.with_role(SourceRole::Parents);
    let is_built_in = are_built_in(&predicates);
    let mut options = options(informer, &context);
    let store = Arc::clone(&informer.0.store);
    options.own_queue = Some(context.own_queue(Box::new(move |key| store.has_object(key))));
    options.is_filtered = !predicates.is_empty();

    // The initial state has no notifications for the objects that do not decode.
    if reconcile_undecodable {
        let context = context.clone();
        let store = Arc::clone(&informer.0.store);
        let predicates = Arc::clone(&predicates);
        options.on_synced = Some(Arc::new(move || {
            let selected = store.undecodable().into_iter().filter(|object| selects(&predicates, object.metadata()));
            context.enqueue(selected.map(|object| object.key().clone()), Priority::Low);
        }));
    }

    let lister = informer.lister();
    let filters = Arc::clone(&predicates);
    options.on_quarantine = on_quarantine(&context, move |context, change| {
        let key = change.key();
        // The object decodes again, or was deleted.
        let has_left_quarantine = change.after().is_none();
        if has_left_quarantine {
            context.core.release_undecodable(key);
        }

        let is_selected = change.before().into_iter().chain(change.after()).any(|state| selects(&filters, state));
        let reconciles_this_change = reconcile_undecodable && is_selected;
        // An object that has never decoded is deleted without a notification, so this takes its place. Only built-in
        // predicates are known to pass every deletion.
        let replaces_deletion_event = || is_built_in && has_left_quarantine && !lister.has(key);
        if reconciles_this_change || replaces_deletion_event() {
            context.enqueue([key.clone()], Priority::Normal);
        }
    });

    let may_block = !is_built_in;
    attach(informer, options, context, predicates, itself(), may_block)
}

/// Returns a function that lists the keys of the primary objects that pass the predicates, as if they were just listed.
/// It keeps neither the cache nor the predicates alive.
pub(super) fn selection<T: Object>(
    informer: &InformerHandle<T>,
    predicates: &Arc<Predicates<T>>,
    reconcile_undecodable: bool,
) -> Selection {
    let store = Arc::downgrade(&informer.0.store);
    let predicates = Arc::downgrade(predicates);
    let panics = Arc::clone(&informer.0.shared().panics);
    let resource = informer.resource().to_string();
    Box::new(move || {
        let (Some(store), Some(predicates)) = (store.upgrade(), predicates.upgrade()) else { return Vec::new() };
        let objects = store.snapshot();
        let undecodable = store.undecodable();
        let selected = objects.iter().filter(|object| {
            let event = Notification::Added { object: (*object).clone(), initial: true, cause: Cause::List };
            guard::call(|| predicates.iter().all(|predicate| predicate.passes(&event))).unwrap_or_else(|text| {
                let key = Some(object.key().to_key());
                let handler = Some(format!("controller source {resource}"));
                panics.record(PanicSite { resource: resource.clone(), key, handler }, &text);
                false
            })
        });
        let undecodable =
            undecodable.iter().filter(|bad| reconcile_undecodable && selects(&predicates, bad.metadata()));
        selected.map(|object| object.key().to_key()).chain(undecodable.map(|bad| bad.key().clone())).collect()
    })
}

/// Attaches the informer of a kind of children of the objects in `parents`.
pub(super) fn children<T: Object + Serialize>(
    informer: &InformerHandle<T>,
    context: SourceContext,
    waiting: Arc<Mutex<Dependencies>>,
    ignores_status: bool,
    parents: Arc<dyn AnyCache>,
) -> Attached {
    let mut predicates: Predicates<T> = Vec::new();
    if ignores_status {
        predicates.push(CatchDropPanic::new(Box::new(NotOnlyStatus)));
    }
    map_to_owners(informer, context.with_role(SourceRole::Children { waiting }), predicates, parents)
}

/// Drops the updates that change only the status.
struct NotOnlyStatus;

impl<T: Object + Serialize> Predicate<T> for NotOnlyStatus {
    fn passes(&self, event: &Notification<T>) -> bool {
        !matches!(event, Notification::Updated { old, new, .. } if differs_only_in_status(&**old, &**new))
    }

    fn only_filters_updates(&self) -> bool {
        true
    }
}

/// Attaches an informer of objects that those in `owners` own.
pub(super) fn owned<T: Object>(
    informer: &InformerHandle<T>,
    context: SourceContext,
    predicates: Predicates<T>,
    owners: Arc<dyn AnyCache>,
) -> Attached {
    map_to_owners(informer, context.with_role(SourceRole::Owned), predicates, owners)
}

fn map_to_owners<T: Object>(
    informer: &InformerHandle<T>,
    context: SourceContext,
    predicates: Predicates<T>,
    owners: Arc<dyn AnyCache>,
) -> Attached {
    if owners.scope().resource.kind.is_empty() {
        secondary(informer, context, predicates, InferredOwner::new(owners))
    } else {
        let mapper = if context.core.is_for_kube { owners_of } else { controller_of };
        secondary(informer, context, predicates, mapper(&owners.scope().resource))
    }
}

pub(super) fn secondary<T: Object>(
    informer: &InformerHandle<T>,
    context: SourceContext,
    predicates: Predicates<T>,
    mapper: impl Mapper<T>,
) -> Attached {
    // Without user code, the metadata is enough to find the keys. An object that does not decode still has that.
    let is_built_in = are_built_in(&predicates);
    let owner_of = mapper.as_owner_of().filter(|_| is_built_in).cloned();
    let may_block = owner_of.is_none();
    let mut options = options(informer, &context);
    options.on_quarantine = on_quarantine(&context, move |context, change| {
        context.enqueue(context.distant_parents(change.before().into_iter().chain(change.after())), Priority::Normal);
        let Some(owner_of) = &owner_of else { return };
        let mut keys = Keys::default();
        for metadata in change.before().into_iter().chain(change.after()) {
            owner_of.map_metadata(change.key().borrowed(), metadata, &mut keys);
        }
        context.enqueue(keys, Priority::Normal);
    });

    // An object that a key waits for may be no child at all, so that the cache's filter leaves it out.
    if matches!(context.role, SourceRole::Children { .. }) {
        let context = context.clone();
        options.on_left_out = Some(Arc::new(move |object| context.object_left_out(object)));
    }
    attach(informer, options, context, Arc::new(predicates), mapper, may_block)
}

/// True if the predicates are the library's filters of updates, which neither block nor reject a creation or deletion.
fn are_built_in<T: Object>(predicates: &Predicates<T>) -> bool {
    predicates.iter().all(|predicate| predicate.only_filters_updates())
}

/// False if a predicate rejects an undecodable object with this metadata.
fn selects<T: Object>(predicates: &Predicates<T>, metadata: &LossyObjectMeta) -> bool {
    predicates.iter().all(|predicate| predicate.vote_on_metadata(metadata) != Vote::Drop)
}

/// A source applies backpressure. Coalescing would hide intermediate states from predicates and mappers, and lose their keys.
pub(super) fn options<T: Object>(informer: &InformerHandle<T>, context: &SourceContext) -> HandlerOptions {
    let mut options = HandlerOptions::named(&format!("controller source {}", informer.resource()))
        .with_overflow(informer.backpressure());
    options.is_source = true;
    let SourceContext { core, trigger, added, .. } = context.clone();
    if let Some(id) = added {
        let core = Arc::clone(&core);
        options.on_synced = Some(Arc::new(move || core.added_source_synced(id)));
    }
    // No event says which keys would have used a resource that was not installed.
    options.on_install_change = Some(Arc::new(move || _ = guard::call(|| core.enqueue_selected(trigger))));
    options
}

/// Wraps a callback for the objects that start or cease to be undecodable, or change while they are.
pub(super) fn on_quarantine(
    context: &SourceContext,
    changed: impl Fn(&SourceContext, &QuarantineChange) + Send + Sync + 'static,
) -> Option<crate::informers::handler::OnQuarantine> {
    let context = context.clone();
    Some(Arc::new(move |change| changed(&context, change)))
}

/// Adds the handler to the informer. `may_block` says that it calls user code.
fn attach<T: Object>(
    informer: &InformerHandle<T>,
    options: HandlerOptions,
    context: SourceContext,
    predicates: Arc<Predicates<T>>,
    mapper: impl Mapper<T>,
    may_block: bool,
) -> Attached {
    let mapper = CatchDropPanic::new(mapper);
    let resource = informer.resource().clone();
    let (registration, handler) = informer.handler(options, move |event: &Notification<T>| {
        let passes = || predicates.iter().all(|predicate| predicate.passes(event));
        // The only predicate of children is the library's, and what it drops concerns no key that waits for them.
        let is_child = matches!(context.role, SourceRole::Children { .. });
        if is_child && !passes() {
            return;
        }
        // The library acts on every other event, even one that a predicate drops.
        match &context.role {
            SourceRole::Parents => context.parent_changed(event),
            SourceRole::Children { waiting } => context.child_changed(waiting, &resource, event),
            SourceRole::Owned | SourceRole::Related => {}
        }
        let update = context.parent_update(event);
        if !is_child && !passes() {
            return;
        }
        if let (SourceRole::Parents, Some(update)) = (&context.role, &update) {
            context.core.enqueue_update(event.key().to_key(), update);
        } else {
            let mut keys = Keys::default();
            mapper.map(event, &mut keys);
            let states = event.old().into_iter().chain([event.object()]);
            for parent in context.distant_parents(states.map(|state| state.metadata())) {
                keys.push(parent);
            }
            context.enqueue_mapped(keys, event.key(), event.cause(), update.as_ref());
        }
    });
    (registration, if may_block { handler } else { Box::new(NonBlocking(handler)) })
}
