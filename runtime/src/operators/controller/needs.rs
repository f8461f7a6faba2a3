//! Describes a factory's controllers and informers to the core's [`Needs`].

use super::running::ControllerCore;
use super::unsynced::missing_kind_code;
use crate::base::sync::Arc;
use crate::informers::factory::FactoryCore;
use crate::informers::informer::AnyCache;
use crate::operators::reconcile::state::OperatorState;
use informer_core::selector::Shard;
use informer_operator::__private::needs::{ControllerUse, KindUse, Needs, StatusUse, Usage};
use informer_operator::__private::reconcile::PODS;
use informer_operator::Need;
use std::collections::BTreeSet;

/// What a controller's builder knew about its needs, beyond its sources and its `OperatorState`.
pub(super) struct Declared {
    /// The controller's name, without its shard.
    pub(super) name: Arc<str>,
    /// The namespaces of its `Operator`, if that names any.
    pub(super) namespaces: Option<BTreeSet<String>>,
    /// The needs that the program has stated itself.
    pub(super) stated: Vec<Need>,
}

impl dyn AnyCache {
    /// What it has to read from the API server, if it reads from there.
    pub(crate) fn kind_use(&self) -> Option<KindUse> {
        let namespaces = self.needed_namespaces()?;
        Some(KindUse { resource: self.scope().resource.clone(), namespaces, is_optional: self.is_optional() })
    }
}

/// Panics if `shard` takes only the keys of existing objects. Call it for a controller that allows children elsewhere.
pub(super) fn refuse_shard_without_sweep(controller: &str, shard: Shard) {
    assert!(
        shard.contains("", "", None).is_some(),
        "controller {controller}: with ShardBy::Uid, no shard would delete the children elsewhere of a parent that is \
         gone; use ShardBy::Key or ShardBy::Namespace"
    );
}

impl FactoryCore {
    /// Panics if a controller, which was declared without a shard, could not run in `shard`.
    pub(crate) fn check_fit_for(&self, shard: Shard) {
        for controller in self.controllers() {
            if controller.shared.operator.upgrade().is_some_and(|state| state.allows_distant()) {
                refuse_shard_without_sweep(&controller.declared.name, shard);
            }
        }
    }

    /// Adds what the controllers and informers need now.
    pub(crate) fn add_needs(&self, needs: &mut Needs) {
        let caches = self.registry().caches();
        for controller in self.controllers() {
            controller.add_needs(needs, &caches);
        }
        for kind in caches.iter().filter_map(|cache| cache.kind_use()) {
            needs.add_informer(&kind);
        }
    }
}

impl ControllerCore {
    /// The sources that this controller waits for because of a 403.
    pub(crate) fn forbidden_sources(&self) -> Vec<KindUse> {
        let sources = self.state.lock().caches.all.clone();
        sources.iter().filter(|cache| is_forbidden(cache)).filter_map(|cache| cache.kind_use()).collect()
    }

    /// Adds what its parents show about the permissions.
    pub(crate) fn add_usage(&self, usage: &mut Usage) {
        if let Some(state) = self.shared.operator.upgrade() {
            crate::operators::reconcile::usage::add_usage(&state, usage);
        }
    }

    /// A source that is not among `own_caches` may belong to another cluster or account, so it is left out.
    fn add_needs(&self, needs: &mut Needs, own_caches: &[Arc<dyn AnyCache>]) {
        let mut sources = Vec::new();
        self.add_source_caches(&mut sources);
        sources.retain(|source| own_caches.iter().any(|own| Arc::ptr_eq(own, source)));
        let mut controller = ControllerUse {
            name: self.declared.name.to_string(),
            parents: self.primary().and_then(|primary| primary.kind_use()),
            sources: sources.iter().filter_map(|source| source.kind_use()).collect(),
            ..ControllerUse::default()
        };
        let namespaces = self.declared.related_namespaces(controller.parents.as_ref());
        if let Some(state) = self.shared.operator.upgrade() {
            describe_operator(&state, &mut controller);
            if state.fleet.as_ref().is_some_and(|fleet| fleet.rules.replaces_stuck_pods()) {
                let why = format!("the controller {} replaces stuck Pods", controller.name);
                needs.add_stated(&Need::new(PODS, &["list", "delete"]), &namespaces, &why);
            }
            if state.rules.writes_ready() && state.rules.writes_generation() {
                needs.observed_parents.push(state.rules.parents.clone());
            }
        }
        needs.add_controller(&controller);
        for need in &self.declared.stated {
            needs.add_stated(need, &namespaces, &format!("the controller {} states that need", controller.name));
        }
    }
}

fn describe_operator(state: &OperatorState, controller: &mut ControllerUse) {
    let rules = &state.rules;
    let fetched = state.reads.iter().filter(|source| source.fetched.is_some());
    controller.children = state.kinds.iter().filter_map(|kind| kind.cache.kind_use()).collect();
    controller.fetched = fetched.filter_map(|source| source.cache.kind_use()).collect();
    controller.has_rollout = state.fleet.is_some();
    controller.has_distant_children = state.allows_distant();
    controller.has_reconciler = rules.has_reconciler;
    controller.has_finalizer = rules.policy.finalizers().next().is_some();
    controller.has_cleanup_deadline = rules.policy.cleanup_deadline.is_some();

    let otherwise = if rules.policy.ready_type.is_some() { StatusUse::Possible } else { StatusUse::Never };
    controller.status = if rules.writes_ready() { StatusUse::Always } else { otherwise };
}

/// True if the cache gets 403, and has either never synced, or was skipped by a new leader.
fn is_forbidden(cache: &Arc<dyn AnyCache>) -> bool {
    let status = cache.status();
    let has_lost_access = || status.failure.lock().as_ref().is_some_and(|failure| failure.code == 403);
    missing_kind_code(&**cache) == Some(403) || (status.freshness.is_skipped() && has_lost_access())
}

impl Declared {
    /// Where the controller's related objects are: in the operator's namespaces if those include the parents', and
    /// otherwise where the parents are. One empty name means the whole cluster.
    fn related_namespaces(&self, parents: Option<&KindUse>) -> Vec<String> {
        let of_parents = parents.filter(|it| it.resource.namespaced).map(|it| it.namespaces.clone());
        let includes_parents = |own: &BTreeSet<String>| of_parents.iter().flatten().all(|name| own.contains(name));
        match &self.namespaces {
            Some(own) if includes_parents(own) => own.iter().cloned().collect(),
            Some(_) | None => of_parents.unwrap_or_else(|| vec![String::new()]),
        }
    }
}
