//! [`ControllerBuilder`]: a controller's sources and settings.

mod settings;

use super::running::ControllerCore;
use super::source::{self, Predicates};
use super::workers::RECONCILER_DEADLINE;
use crate::base::guard::CatchDropPanic;
use crate::base::sync::Arc;
use crate::informers::factory::FactoryCore;
use crate::informers::handler::HandlerLoop;
use crate::informers::informer::{InformerHandle, InformerSpec};
use crate::informers::workqueue::RateLimiter;
use crate::operators::reconcile::fleet::Fleet;
use crate::operators::reconcile::read_source::ReadSource;
use crate::operators::reconcile::run::Membership;
use informer_core::__private::decode::{probe, probe_object};
use informer_core::controller::{Mapper, Predicate, itself};
use informer_core::listener::Notification;
use informer_core::time::Duration;
use informer_core::{Key, Obj, Object, Resource};
use informer_operator::__private::reconcile::Policy;
use informer_operator::__private::rollout::RolloutRules;
use informer_operator::Need;
use informer_operator::{Readiness, Rollout};
use serde::Serialize;
use serde_json::Value;
use settings::{PlannedSource, Primary, Settings};
use std::collections::BTreeSet;

/// A controller's sources and settings. The adapters' `Controller` documents each method.
pub struct ControllerBuilder<T> {
    primary: InformerHandle<T>,
    predicates: Predicates<T>,
    pub(crate) only: Option<Membership<T>>,
    rollout: Option<PlannedRollout<T>>,
    settings: Settings,
}

/// A rollout whose fleet is not created yet, because [`ControllerBuilder::only`] may still follow.
struct PlannedRollout<T> {
    settings: Rollout,
    /// [`Fleet::new`], which needs the bound `T: Serialize` that `build` lacks.
    new_fleet: fn(&InformerHandle<T>, RolloutRules, Option<Membership<T>>) -> Fleet,
}

impl<T: Object> ControllerBuilder<T> {
    /// A controller for the objects in `primary`.
    pub fn new(primary: InformerHandle<T>) -> Self {
        settings::refuse_chosen_shard(&*primary.0);
        let settings = Settings::new(primary.resource());
        ControllerBuilder { primary, predicates: Vec::new(), only: None, rollout: None, settings }
    }

    /// Sets the name in logs and metrics.
    pub fn named(mut self, name: &str) -> Self {
        self.settings.name = name.into();
        self
    }

    /// Adds a predicate on the primary objects. All of them must pass.
    pub fn when(mut self, predicate: impl Predicate<T>) -> Self {
        self.predicates.push(CatchDropPanic::new(Box::new(predicate)));
        self
    }

    /// Limits the controller to the parents that pass this test and all earlier ones.
    pub fn only(mut self, is_member: impl Fn(&Obj<T>) -> bool + Send + Sync + 'static) -> Self {
        let earlier = self.only.take();
        self.only = Some(Arc::new(move |it| earlier.as_ref().is_none_or(|earlier| earlier(it)) && is_member(it)));
        self
    }

    /// When an object in `informer` changes, enqueues its controlling owner.
    pub fn owns<U: Object>(self, informer: &InformerHandle<U>) -> Self {
        self.owned_source(informer, Vec::new())
    }

    /// Like [`owns`](Self::owns), for the changes that pass `predicate`.
    pub fn owns_when<U: Object>(self, informer: &InformerHandle<U>, predicate: impl Predicate<U>) -> Self {
        self.owned_source(informer, vec![CatchDropPanic::new(Box::new(predicate))])
    }

    fn owned_source<U: Object>(mut self, informer: &InformerHandle<U>, predicates: Predicates<U>) -> Self {
        let owners = Arc::clone(&self.primary.0);
        self.settings.add_source(informer, |informer, context| source::owned(informer, context, predicates, owners));
        self
    }

    /// When an object in `informer` changes, enqueues the keys that `mapper` returns.
    pub fn watches<U: Object>(mut self, informer: &InformerHandle<U>, mapper: impl Mapper<U>) -> Self {
        self.settings
            .add_source(informer, |informer, context| source::secondary(informer, context, Vec::new(), mapper));
        self
    }

    /// Like [`watches`](Self::watches), for the changes that pass `predicate`.
    pub fn watches_when<U: Object>(
        mut self,
        informer: &InformerHandle<U>,
        predicate: impl Predicate<U>,
        mapper: impl Mapper<U>,
    ) -> Self {
        let predicates: Predicates<U> = vec![CatchDropPanic::new(Box::new(predicate))];
        self.settings
            .add_source(informer, |informer, context| source::secondary(informer, context, predicates, mapper));
        self
    }

    /// Sets the name under which children and status are written.
    pub fn field_manager(mut self, name: &str) -> Self {
        self.settings.field_manager = Some(name.into());
        self
    }

    /// Declares a kind of children.
    pub fn manages<U: Object + Serialize>(mut self, informer: &InformerHandle<U>) -> Self {
        self.settings.add_children(informer, self.primary.0.clone());
        self
    }

    /// Declares a kind of children that is cached as JSON.
    #[track_caller]
    pub fn manages_kind(mut self, factory: &FactoryCore, resource: Resource) -> Self {
        self.settings.add_children_as_json(factory, self.primary.0.clone(), resource);
        self
    }

    /// Allows the kind of children that was declared last outside the namespace of their parent.
    #[track_caller]
    pub fn elsewhere(mut self) -> Self {
        self.settings.allow_distant(&*self.primary.0);
        self
    }

    /// Declares a kind whose objects are fetched when they are read.
    #[track_caller]
    pub fn fetches(self, factory: &FactoryCore, resource: Resource) -> Self {
        self.fetches_in(factory, resource, None)
    }

    /// Like [`fetches`](Self::fetches), in one namespace if that is given.
    #[track_caller]
    pub fn fetches_in(mut self, factory: &FactoryCore, resource: Resource, namespace: Option<&str>) -> Self {
        self.settings.add_fetches(factory, self.primary.0.clone(), resource, namespace);
        self
    }

    /// Returns the informer of `spec` in the controller's namespaces.
    #[track_caller]
    pub fn related_informer<U: Send + Sync + 'static>(
        &self,
        factory: &FactoryCore,
        spec: InformerSpec<U>,
    ) -> InformerHandle<U> {
        self.settings.related(factory, self.primary.0.clone()).informer(spec)
    }

    /// Limits the related kinds that are declared afterwards to the namespaces of an `Operator`.
    pub(crate) fn in_namespaces(mut self, namespaces: Option<BTreeSet<String>>) -> Self {
        self.settings.namespaces = namespaces;
        self
    }

    /// Notes whether the parents are of a kind whose CRD their `Operator` declares.
    pub(crate) fn with_own_kinds(mut self, kinds: &[Resource]) -> Self {
        self.settings.has_own_kind = kinds.contains(self.primary.resource());
        self
    }

    /// Replaces the readiness rule for one kind of children.
    pub fn ready_when(
        mut self,
        resource: Resource,
        rule: impl Fn(&Value) -> Readiness + Send + Sync + 'static,
    ) -> Self {
        self.settings.readiness_rules.push((resource, std::sync::Arc::new(rule)));
        self
    }

    /// Drops the changes of a kind of children that concern only the status.
    pub fn ignores_status(mut self, resource: Resource) -> Self {
        self.settings.ignored_statuses.push(resource);
        self
    }

    /// Limits how many parents change at once.
    pub fn rollout(mut self, settings: Rollout) -> Self
    where
        T: Serialize,
    {
        self.rollout = Some(PlannedRollout { settings, new_fleet: Fleet::new::<T> });
        self
    }

    /// Declares an informer for tracked reads.
    pub fn reads<U: Object>(mut self, informer: &InformerHandle<U>) -> Self {
        informer.0.read_probe.get_or_init(|| probe_object::<U>);
        self.settings.add_reads(informer, ReadSource::new(informer));
        self
    }

    /// Declares the permissions of the reconciler's direct calls.
    pub fn needs(mut self, need: Need) -> Self {
        self.settings.needs.push(need);
        self
    }

    /// Lets the controller run in a plan.
    pub fn supports_plan(mut self) -> Self {
        self.settings.supports_plan = true;
        self
    }

    /// Sets how many reconciles can run at once.
    pub fn workers(mut self, workers: usize) -> Self {
        self.settings.workers = Some(workers);
        self
    }

    /// Sets the retry delays.
    pub fn rate_limiter(mut self, limiter: RateLimiter<Key>) -> Self {
        self.settings.limiter = limiter;
        self
    }

    /// Limits how long a reconcile can take. Zero means no limit.
    pub fn reconcile_deadline(mut self, deadline: Duration) -> Self {
        self.settings.deadline = Some(deadline);
        self
    }

    /// Delays a key after its first event.
    pub fn debounce(mut self, delay: Duration) -> Self {
        self.settings.debounce = delay;
        self
    }

    /// Reconciles keys whose object cannot be decoded.
    pub fn reconcile_undecodable(mut self) -> Self {
        self.settings.reconcile_undecodable = true;
        self
    }

    /// Lets the controller run on a standby.
    pub fn on_every_replica(mut self) -> Self {
        self.settings.on_every_replica = true;
        self
    }

    /// Holds a key until the caches contain the writes of its last reconcile.
    pub fn read_own_writes(mut self, timeout: Duration) -> Self {
        self.settings.own_writes_timeout = Some(timeout);
        self
    }

    /// For a kube-runtime reconciler: retries and `owns` behave as there.
    pub(crate) fn for_kube(mut self) -> Self {
        self.settings.is_for_kube = true;
        self
    }

    /// Sets the `reportingController` of the controller's Events.
    pub fn event_source(mut self, name: &str) -> Self {
        self.settings.event_source = Some(name.into());
        self
    }

    /// Makes this the controller of a `Reconciler`: the library ends each reconcile, and other defaults apply.
    pub(crate) fn with_policy(mut self, mut policy: Policy) -> Self
    where
        T: Serialize,
    {
        let hides_parents = !self.predicates.iter().all(|predicate| predicate.only_filters_updates());
        settings::refuse_hidden_parents(&self.settings.name, &policy, &*self.primary.0, hides_parents);

        // A predicate such as `generation_changed` would hide that a parent has started or ceased to pass `only`. So a
        // second source on the same informer enqueues the parent then.
        if let Some(only) = self.only.clone().filter(|_| !hides_parents && !self.predicates.is_empty()) {
            let flips = move |event: &Notification<T>| event.old().is_some_and(|old| only(old) != only(event.object()));
            let primary = self.primary.clone();
            self = self.watches_when(&primary, flips, itself());
        }

        policy.has_only = self.only.is_some();
        if self.settings.has_own_kind {
            policy.claim_kind(self.primary.resource());
        }
        self.settings.deadline.get_or_insert(RECONCILER_DEADLINE);
        // The status of a parent that does not decode has to say why it is not reconciled.
        self.settings.reconcile_undecodable = true;

        self.settings.policy = Some(policy);
        #[cfg(feature = "metrics")]
        {
            self.settings.parent_health =
                Some(crate::operators::reconcile::parent_health::ParentHealth::new(self.only.clone()));
        }
        // The informer learns how to decode a parent whose status does not fit its type.
        self.primary.0.parent_probe.get_or_init(|| probe::<T>);
        self
    }

    /// Declares that the adapter's workers cancel a reconcile at its deadline.
    pub fn cuts_short(mut self) -> Self {
        self.settings.cuts_short = true;
        self
    }

    /// Adds the sources. The caller runs the loops, and the workers on the core, which ends with its factory.
    pub fn build(self, factory: &FactoryCore) -> (Arc<ControllerCore>, Vec<Box<dyn HandlerLoop>>) {
        let ControllerBuilder { primary: informer, predicates, only, rollout, settings } = self;
        settings.refuse_children_by_key(rollout.is_some());
        settings.refuse_undeclared_kinds(informer.resource());
        assert!(only.is_none() || settings.policy.is_some(), "Controller::only needs Controller::reconcile");
        let fleet = rollout.map(|rollout| (rollout.new_fleet)(&informer, RolloutRules::new(rollout.settings), only));

        let predicates = Arc::new(predicates);
        let reconcile_undecodable = settings.reconcile_undecodable;
        let selection = source::selection(&informer, &predicates, reconcile_undecodable);
        let source = PlannedSource::new(&informer, move |informer, context| {
            source::primary(informer, context, predicates, reconcile_undecodable)
        });
        settings.build(factory, Primary { resource: informer.resource(), source, selection, fleet })
    }
}
