//! Fills a factory's [trace](crate::base::observe::trace) of reconciles, and reads it for `informer-testkit`.

use super::running::ControllerCore;
use super::scope::ReconcileScope;
use crate::base::observe::trace::{CacheLookup, Reconciled, StatedChild};
use crate::base::sync::Arc;
use crate::informers::factory::FactoryCore;
use informer_core::controller::Verdict;

/// How a controller learns of the changes of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subscription {
    /// The controller has no source of the resource.
    None,
    /// The controller only has `Controller::reads`.
    TrackedReads,
    /// The resource is the primary one, or the controller has `owns`, `manages` or `watches` for it.
    Source,
}

/// Makes the factory keep the last reconcile of each key.
pub fn trace_reconciles(factory: &FactoryCore) {
    factory.trace().enable();
}

/// The last reconcile of each key since [`trace_reconciles`].
pub fn last_reconciles(factory: &FactoryCore) -> Vec<Reconciled> {
    let caches = factory.registry().caches();
    let controllers = factory.controllers();
    let mut reconciles = factory.trace().last();
    // The trace has each controller's address. The caller gets its position, and nothing of one that is gone.
    reconciles.retain_mut(|reconciled| {
        let position = controllers.iter().position(|controller| controller.id() == reconciled.controller);
        reconciled.controller = position.unwrap_or_default();
        position.is_some()
    });
    // The trace has each informer's name in logs. The caller gets its resource, if it is of this factory.
    for reconciled in &mut reconciles {
        reconciled.lookups.retain_mut(|lookup| {
            let Some(cache) = caches.iter().find(|cache| *cache.status().subject == lookup.resource) else {
                return false;
            };
            lookup.resource = cache.scope().resource.to_string();
            true
        });
    }
    reconciles
}

/// Enqueues the key of `reconciled`, unless it has no object or the controller's predicates exclude it.
pub fn reconcile_again(factory: &FactoryCore, reconciled: &Reconciled) {
    if let Some(controller) = controller_of(factory, reconciled)
        && (controller.selection)().contains(&reconciled.key)
    {
        controller.enqueue(reconciled.key.clone());
    }
}

/// How the controller of `reconciled` learns of the changes of `resource`.
pub fn subscription(factory: &FactoryCore, reconciled: &Reconciled, resource: &str) -> Subscription {
    let Some(controller) = controller_of(factory, reconciled) else { return Subscription::None };
    let sources = controller.source_names.iter().filter(|name| *name == resource).count();
    let read_sources = controller.shared.operator.upgrade().map_or(0, |state| state.read_sources(resource));
    match sources {
        0 => Subscription::None,
        _ if sources == read_sources => Subscription::TrackedReads,
        _ => Subscription::Source,
    }
}

fn controller_of(factory: &FactoryCore, reconciled: &Reconciled) -> Option<Arc<ControllerCore>> {
    factory.controllers().into_iter().nth(reconciled.controller)
}

impl ControllerCore {
    fn id(&self) -> usize {
        std::ptr::from_ref(self).addr()
    }

    pub(super) fn summarize(&self, scope: &ReconcileScope, lookups: Vec<CacheLookup>, verdict: &Verdict) -> Reconciled {
        let machine = scope.run.machine.lock();
        let children = machine.wanted_children().filter_map(|(child, keeps_values)| {
            let resource = scope.state()?.kinds[child.kind].resource.to_string();
            Some(StatedChild { resource, key: child.key.clone(), keeps_values })
        });
        Reconciled {
            controller: self.id(),
            resource: self.resource.clone(),
            key: scope.run.key.clone(),
            serial: 0,
            verdict: verdict.clone(),
            lookups,
            children: children.collect(),
            has_pruned: machine.has_pruned(),
            awaits_rollout: machine.awaits_rollout(),
        }
    }
}
