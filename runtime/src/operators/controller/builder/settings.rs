//! [`Settings`]: the part of a controller's builder that does not depend on the primary type, and so is compiled once.

use crate::base::clock::random_seed;
use crate::base::guard::CatchDropPanic;
use crate::base::observe::Observed;
use crate::base::sync::atomic::{AtomicBool, AtomicU64};
use crate::base::sync::{Arc, Mutex, OnceLock, Signal};
use crate::informers::factory::{FactoryCore, Stoppable};
use crate::informers::handler::HandlerLoop;
use crate::informers::informer::demand::Demand;
use crate::informers::informer::{AnyCache, InformerHandle, InformerSpec};
use crate::informers::workqueue::RateLimiter;
use crate::operators::controller::caches::SourceCaches;
use crate::operators::controller::every_replica::EveryReplica;
use crate::operators::controller::first_pass::FirstPass;
use crate::operators::controller::needs::{Declared, refuse_shard_without_sweep};
use crate::operators::controller::related::Related;
use crate::operators::controller::relists::Relists;
use crate::operators::controller::rivals::refuse_rival;
use crate::operators::controller::running::{ControllerCore, Selection};
use crate::operators::controller::shared::ControllerShared;
use crate::operators::controller::source::{self, Attached};
use crate::operators::controller::source_context::SourceContext;
use crate::operators::controller::startup::{SourceHandler, SourceMonitor};
use crate::operators::controller::state::ControllerState;
use crate::operators::controller::trigger::Trigger;
use crate::operators::plan::PlanLog;
use crate::operators::reconcile::claims::Claims;
use crate::operators::reconcile::fleet::Fleet;
use crate::operators::reconcile::kinds::{ChildKind, child_kind};
use crate::operators::reconcile::pace::DiagnosisPace;
use crate::operators::reconcile::read_source::{ReadSource, Stamp};
use crate::operators::reconcile::state::OperatorState;
use informer_core::controller::{Controller, ControllerConfig};
use informer_core::time::Duration;
use informer_core::{DynamicObject, Key, Object, Resource};
use informer_operator::__private::children::{can_be_child, check_distant_kind};
use informer_operator::__private::controller::{Admission, Concurrency};
use informer_operator::__private::readiness::{ReadinessRule, check_status_is_unread};
use informer_operator::__private::reconcile::{ChildCache, Installation, Policy, Rules, is_stateful_set};
use informer_operator::Need;
use serde::Serialize;
use std::collections::BTreeSet;

/// The default of `read_own_writes`.
const OWN_WRITES_TIMEOUT: Duration = Duration::from_secs(5);

/// What was declared. The methods of [`ControllerBuilder`](super::ControllerBuilder) describe the fields that they set.
#[derive(Default)]
pub(super) struct Settings {
    pub(super) name: Arc<str>,
    pub(super) workers: Option<usize>,
    pub(super) limiter: RateLimiter<Key>,
    pub(super) deadline: Option<Duration>,
    pub(super) debounce: Duration,
    pub(super) own_writes_timeout: Option<Duration>,
    pub(super) reconcile_undecodable: bool,
    pub(super) on_every_replica: bool,
    pub(super) cuts_short: bool,
    pub(super) is_for_kube: bool,
    pub(super) field_manager: Option<Arc<str>>,
    pub(super) readiness_rules: Vec<(Resource, ReadinessRule)>,
    pub(super) ignored_statuses: Vec<Resource>,
    pub(super) supports_plan: bool,
    pub(super) needs: Vec<Need>,
    pub(super) namespaces: Option<BTreeSet<String>>,
    pub(super) has_own_kind: bool,
    pub(super) policy: Option<Policy>,
    pub(super) event_source: Option<Arc<str>>,
    #[cfg(feature = "metrics")]
    pub(super) parent_health: Option<crate::operators::reconcile::parent_health::ParentHealth>,
    /// All sources except the primary one.
    sources: Vec<PlannedSource>,
    child_kinds: Vec<ChildKind>,
    reads: Vec<Arc<ReadSource>>,
}

/// The informer of the reconciled objects, without their type.
pub(super) struct Primary<'a> {
    pub(super) resource: &'a Resource,
    pub(super) source: PlannedSource,
    pub(super) selection: Selection,
    pub(super) fleet: Option<Fleet>,
}

/// A source that is not attached yet.
pub(super) struct PlannedSource {
    trigger_name: String,
    cache: Arc<dyn AnyCache>,
    attach: Attach,
}

type Attach = Box<dyn FnOnce(SourceContext) -> (SourceHandler, Box<dyn HandlerLoop>) + Send>;

/// Panics for an informer with `InformerSpec::shard`.
pub(super) fn refuse_chosen_shard(cache: &dyn AnyCache) {
    assert!(
        cache.scope().shard.is_none(),
        "a controller cannot use the informer of {}, because the objects of other shards would look deleted; remove \
         InformerSpec::shard, and divide the work with Manager::sharded or Operator::sharded",
        cache.status().subject
    );
}

/// Panics if a parent could leave the controller's sight with its finalizer, unless the user has allowed that.
pub(super) fn refuse_hidden_parents(name: &str, policy: &Policy, parents: &dyn AnyCache, has_predicate: bool) {
    if policy.finalizer.is_none() || policy.allows_hidden_parents {
        return;
    }
    let has_filter = matches!(*parents.status().demand.lock(), Demand::Filtered);
    let causes = [
        (parents.scope().label_selector.is_some(), "the label selector"),
        (has_filter, "InformerSpec::filter"),
        (has_predicate, "Controller::when"),
    ];
    for (is_present, cause) in causes {
        assert!(
            !is_present,
            "controller {name}: a parent that {cause} hides keeps the finalizer, gets no cleanup, and cannot be deleted; \
             choose the parents with Controller::only. If another installation takes such a parent over, or none is ever \
             hidden, add Reconciler::allow_hidden_parents"
        );
    }
}

impl Settings {
    pub(super) fn new(resource: &Resource) -> Self {
        Settings { name: resource.to_string().into(), ..Settings::default() }
    }

    /// Adds a source, which `attach` connects to the controller when that is built.
    pub(super) fn add_source<U: Object>(
        &mut self,
        informer: &InformerHandle<U>,
        attach: impl FnOnce(&InformerHandle<U>, SourceContext) -> Attached + Send + 'static,
    ) {
        refuse_chosen_shard(&*informer.0);
        self.sources.push(PlannedSource::new(informer, attach));
    }

    pub(super) fn add_children<U: Object + Serialize>(
        &mut self,
        informer: &InformerHandle<U>,
        primary: Arc<dyn AnyCache>,
    ) {
        let kind = child_kind(informer);
        let waiting = Arc::clone(&kind.waiting);
        let ignores_status = Arc::clone(&kind.ignores_status);
        self.child_kinds.push(kind);
        self.add_source(informer, move |informer, context| {
            source::children(informer, context, waiting, ignores_status.get().is_some(), primary)
        });
    }

    /// Like [`add_children`](Self::add_children), with an informer that caches the JSON of what can be a child.
    #[track_caller]
    pub(super) fn add_children_as_json(
        &mut self,
        factory: &FactoryCore,
        primary: Arc<dyn AnyCache>,
        resource: Resource,
    ) {
        let mut spec = InformerSpec::<DynamicObject>::of(resource);
        spec.demand = Demand::ChildrenOf(vec![primary.scope().resource.clone()], can_be_child);
        let informer = self.related(factory, Arc::clone(&primary)).informer(spec);
        self.add_children(&informer, primary);
    }

    /// Lets the objects in `parents` have the kind of children that was added last outside their namespace.
    #[track_caller]
    pub(super) fn allow_distant(&mut self, parents: &dyn AnyCache) {
        let resource = &parents.scope().resource;
        // A cluster-scoped parent owns its children wherever they are.
        let Some(kind) = self.child_kinds.last_mut().filter(|_| resource.namespaced) else { return };
        if let Err(why) = check_distant_kind(resource, &kind.resource) {
            panic!("controller {}: {why}", self.name);
        }
        if let Some(shard) = parents.shard() {
            refuse_shard_without_sweep(&self.name, shard);
        }
        kind.allows_distant = true;
    }

    pub(super) fn add_reads<U: Object>(&mut self, informer: &InformerHandle<U>, reads: Arc<ReadSource>) {
        self.reads.push(Arc::clone(&reads));
        self.add_source(informer, |informer, context| reads.attach(informer, context));
    }

    /// Adds a kind whose objects are fetched when they are read. Without a `namespace`, it watches those of the controller.
    #[track_caller]
    pub(super) fn add_fetches(
        &mut self,
        factory: &FactoryCore,
        primary: Arc<dyn AnyCache>,
        resource: Resource,
        namespace: Option<&str>,
    ) {
        let related = self.related(factory, primary);
        let spec = InformerSpec::<Stamp>::of(resource);
        let informer = match namespace {
            Some(namespace) => related.shared(spec.namespace(namespace)),
            None => related.informer(spec),
        };
        self.add_reads(&informer, ReadSource::fetching(&informer));
    }

    pub(super) fn related<'a>(&'a self, factory: &'a FactoryCore, primary: Arc<dyn AnyCache>) -> Related<'a> {
        Related { factory, primary, namespaces: self.namespaces.as_ref() }
    }

    /// Panics if a controller that reconciles by key has declared children or a rollout. Only a `Reconciler` keeps
    /// their data safe, and an error in the first reconcile would come after this release has replaced a working one.
    pub(super) fn refuse_children_by_key(&self, has_rollout: bool) {
        let declarations = [
            (!self.child_kinds.is_empty(), "manages or manages_kind"),
            (!self.readiness_rules.is_empty(), "ready_when"),
            (has_rollout, "rollout"),
        ];
        for (is_declared, method) in declarations {
            assert!(
                !is_declared || self.policy.is_some(),
                "controller {}: Controller::{method} needs Controller::reconcile; move the reconciler there, and keep \
                 the field manager, the Lease and the finalizer's name. For objects that it writes with its own \
                 calls, use Controller::owns",
                self.name
            );
        }
    }

    /// Panics if `on_every_replica` cannot hold for this controller.
    fn check_every_replica(&self, is_sharded: bool) {
        assert!(
            !self.on_every_replica || self.policy.is_none(),
            "controller {}: on_every_replica needs Controller::start, because Controller::reconcile writes a status and \
             finalizers; put what every replica does into a second controller",
            self.name
        );
        assert!(
            !self.on_every_replica || !is_sharded,
            "controller {}: on_every_replica cannot be used in a shard, which runs on one replica",
            self.name
        );
    }

    /// Panics if a `Reconciler` has not said what the library cannot know about a custom kind.
    pub(super) fn refuse_undeclared_kinds(&self, parents: &Resource) {
        let Some(policy) = &self.policy else { return };
        let check_children =
            || self.child_kinds.iter().try_for_each(|kind| policy.check_children(&kind.resource, kind.allows_distant));
        if let Err(why) = policy.check_parents(parents).and_then(|()| check_children()) {
            panic!("controller {}: {why}", self.name);
        }
    }

    /// Marks the kinds of `ignores_status`, and panics for one that cannot have it.
    fn ignore_statuses(&self) {
        for resource in &self.ignored_statuses {
            if let Err(why) = self.ignore_status(resource) {
                panic!("controller {}: {why}", self.name);
            }
        }
    }

    fn ignore_status(&self, resource: &Resource) -> Result<(), String> {
        let is_same = |other: &Resource| other.group == resource.group && other.plural == resource.plural;
        let kinds = Vec::from_iter(self.child_kinds.iter().filter(|kind| is_same(&kind.resource)));
        if kinds.is_empty() {
            return Err(format!("it ignores the status of {resource}, but does not manage that; call manages_kind"));
        }
        let rule = self.readiness_rule(resource);
        for kind in kinds {
            check_status_is_unread(&kind.resource, rule)?;
            if kind.is_metadata_only() {
                return Err(format!("it ignores the status of {resource}, but caches only metadata; use manages_kind"));
            }
            kind.ignores_status.get_or_init(|| ());
        }
        Ok(())
    }

    /// Panics if the controller needs the status of a kind that it caches without one.
    fn refuse_metadata_only(&self, operator: &OperatorState) {
        for kind in operator.kinds.iter().filter(|kind| kind.is_metadata_only()) {
            let rule = self.readiness_rule(&kind.resource);
            if let Err(why) = operator.rules.check_metadata_only(&kind.resource, rule, operator.fleet.is_some()) {
                panic!("controller {}: {why}", self.name);
            }
        }
    }

    fn readiness_rule(&self, resource: &Resource) -> Option<&ReadinessRule> {
        let is_same = |other: &Resource| other.group == resource.group && other.plural == resource.plural;
        self.readiness_rules.iter().find(|(other, _)| is_same(other)).map(|(_, rule)| rule)
    }

    fn needs_operator_state(&self, factory: &FactoryCore) -> bool {
        self.field_manager.is_some() || self.policy.is_some() || !self.reads.is_empty() || factory.operator.records_runs
    }

    /// Creates the controller, attaches its sources, and hands it to the factory.
    pub(super) fn build(
        mut self,
        factory: &FactoryCore,
        primary: Primary<'_>,
    ) -> (Arc<ControllerCore>, Vec<Box<dyn HandlerLoop>>) {
        let Primary { resource, source: parents, selection, fleet } = primary;
        let parent_cache = Arc::clone(&parents.cache);
        let shard = parent_cache.shard();
        self.check_every_replica(shard.is_some());
        self.ignore_statuses();
        self.resolve_timeouts();
        let workers = self.worker_count();
        let concurrency = self.limits_backlog().then(Concurrency::default);
        let event_source = Arc::clone(self.event_source.as_ref().or(self.field_manager.as_ref()).unwrap_or(&self.name));

        // This takes the policy, the field manager, the kinds and the reads out of `self`.
        let operator = self.take_operator_state(factory, &parent_cache, fleet, &event_source);
        if let Some(operator) = &operator {
            self.refuse_metadata_only(operator);
            refuse_rival(factory, &self.name, operator);
        }
        let shared = self.shared(factory, resource, operator.as_ref(), event_source);

        let mut sources = std::mem::take(&mut self.sources);
        sources.insert(0, parents);
        let declared_caches = sources.iter().map(|source| Arc::clone(&source.cache)).collect();
        if let Some(operator) = &operator {
            sources.extend(operator.kinds.iter().filter_map(|kind| kind.claims.as_ref()).map(claims_source));
        }

        let signal = Arc::new(Signal::new());
        let state = ControllerState::new(
            Controller::new(self.controller_config(workers)),
            Admission::new(self.own_writes_timeout.unwrap_or_default()),
            SourceCaches::new(declared_caches, self.reconcile_undecodable, &signal),
            Relists::new(Arc::clone(factory.rollbacks())),
            operator.clone(),
            concurrency,
            FirstPass::new(self.on_every_replica),
        );
        // Each shard has its own metrics, because a sum of counters would fall when a shard leaves.
        let name = match shard {
            Some(shard) => format!("{}/{shard}", self.name).into(),
            None => Arc::clone(&self.name),
        };
        let expectation = factory.operator.halted.started(Arc::clone(&name), Arc::clone(parent_cache.status()));
        let core = Arc::new_cyclic(|this| ControllerCore {
            this: this.clone(),
            state: Mutex::new(state),
            cluster_scoped: !resource.namespaced,
            signal,
            clock: factory.clock(),
            #[cfg(feature = "async")]
            last_poll: crate::operators::controller::last_poll::LastPoll::of(factory),
            observer: factory.observer(),
            resource: resource.to_string(),
            panics: Arc::clone(factory.panics()),
            shard,
            declared: Declared { name: self.name, namespaces: self.namespaces, stated: self.needs },
            name,
            source_names: sources.iter().map(|source| source.trigger_name.clone()).collect(),
            selection,
            adapter: OnceLock::new(),
            limiter: CatchDropPanic::new(self.limiter),
            is_for_kube: self.is_for_kube,
            shared: Arc::new(shared),
            fresh: Arc::clone(&factory.operator.fresh),
            sources: Mutex::new(SourceMonitor::default()),
            stopping: AtomicBool::new(false),
            expectation,
            halted: Arc::clone(&factory.operator.halted),
            registry: Arc::downgrade(factory.registry()),
            wait_group: Arc::clone(factory.wait_group()),
            workers: workers.max(1),
            server: Arc::clone(&parent_cache.shared().server),
            deadline: self.deadline,
            cuts_short: self.cuts_short,
            watchdog: Signal::new(),
            supports_plan: self.supports_plan,
            plan: PlanLog::of(factory),
            plan_progress: Mutex::default(),
        });

        if let Some(operator) = &operator {
            operator.attach(Arc::downgrade(&core) as _, &self.readiness_rules);
        }
        if workers == 0 {
            core.observe(&Observed::Ignored(&format!(
                "controller {}: workers(0) runs one reconcile at a time; for no limit, use workers(usize::MAX)",
                core.name
            )));
        }
        let loops = attach_sources(&core, sources);
        factory.adopt(&(Arc::clone(&core) as Arc<dyn Stoppable>));
        (core, loops)
    }

    /// A `Reconciler` without `workers` keeps some of its workers for new changes; see [`Concurrency`].
    fn limits_backlog(&self) -> bool {
        self.workers.is_none() && self.policy.is_some()
    }

    fn worker_count(&self) -> usize {
        self.workers.unwrap_or(if self.limits_backlog() { Concurrency::WORKERS } else { ControllerConfig::WORKERS })
    }

    /// Zero turns a timeout off, except that children always need `read_own_writes`.
    fn resolve_timeouts(&mut self) {
        self.deadline = self.deadline.filter(|deadline| !deadline.is_zero());
        let own_writes_timeout = self.own_writes_timeout.unwrap_or(OWN_WRITES_TIMEOUT);
        self.own_writes_timeout = (!own_writes_timeout.is_zero()).then_some(own_writes_timeout);
        if !self.child_kinds.is_empty() {
            self.own_writes_timeout.get_or_insert(OWN_WRITES_TIMEOUT);
        }
    }

    fn controller_config(&self, workers: usize) -> ControllerConfig {
        let mut config = ControllerConfig::new(random_seed()).workers(workers).limiter(self.limiter.bucket_only());
        config.reconcile_deadline = self.deadline;
        config.cuts_short = self.cuts_short;
        config.debounce = self.debounce;
        config
    }

    fn shared(
        &self,
        factory: &FactoryCore,
        resource: &Resource,
        operator: Option<&Arc<OperatorState>>,
        event_source: Arc<str>,
    ) -> ControllerShared {
        ControllerShared {
            operator: operator.map(Arc::downgrade).unwrap_or_default(),
            client: factory.operator.client.clone(),
            tracks_writes: self.own_writes_timeout.is_some(),
            condition: factory.run_condition(),
            every_replica: self.on_every_replica.then(|| EveryReplica::new(factory)).flatten(),
            aborted: AtomicBool::new(false),
            skipped_deletions: operator.is_some_and(|state| state.rules.has_reconciler).then(|| resource.clone()),
            term: AtomicU64::new(0),
            rejoins: factory.operator.rejoins,
            on_abort: Signal::new(),
            event_source,
            events: OnceLock::new(),
        }
    }

    /// The installation that the parents record. A factory without a manager is none.
    fn installation(&self, factory: &FactoryCore, rules: &Rules) -> Option<Installation> {
        let has_children = !self.child_kinds.is_empty();
        let manager = self.field_manager.as_deref().filter(|_| rules.policy.tears_down(has_children))?;
        let config = factory.config();
        let name = match &rules.lease {
            Some(lease) => lease.as_str(),
            None => factory.operator.supervisor.get().map(|_| config.namespace.as_str())?,
        };
        Some(Installation::new(
            name,
            has_children.then_some(manager),
            rules.policy.finalizer.as_deref(),
            config.impersonation.is_some(),
        ))
    }

    /// Moves the settings for children, status and tracked reads into an [`OperatorState`], if the controller needs one.
    fn take_operator_state(
        &mut self,
        factory: &FactoryCore,
        primary: &Arc<dyn AnyCache>,
        fleet: Option<Fleet>,
        event_source: &Arc<str>,
    ) -> Option<Arc<OperatorState>> {
        if !self.needs_operator_state(factory) {
            return None;
        }
        let mut rules = Rules::new(primary.scope().resource.clone(), self.policy.take());
        rules.lease = factory.installation_lease().get().cloned();
        rules.installation = self.installation(factory, &rules);
        for kind in self.child_kinds.iter_mut().filter(|kind| is_stateful_set(&kind.resource)) {
            kind.claims = watch_claims(factory, &kind.cache);
        }
        Some(Arc::new(OperatorState {
            primary: Arc::downgrade(primary),
            field_manager: self.field_manager.take(),
            abandoned_cleanups: AtomicU64::new(0),
            #[cfg(feature = "metrics")]
            parent_health: self.parent_health.take().filter(|_| rules.writes_ready()),
            rules,
            host: OnceLock::new(),
            pace: DiagnosisPace::of(factory, &self.name),
            limitations: Mutex::default(),
            own_namespace: factory.config().namespace.clone(),
            event_source: Arc::clone(event_source),
            kinds: std::mem::take(&mut self.child_kinds),
            fleet,
            reads: std::mem::take(&mut self.reads),
            records_runs: factory.operator.records_runs,
            records: Mutex::default(),
            former_parents: Mutex::default(),
        }))
    }
}

impl PlannedSource {
    pub(super) fn new<T: Object>(
        informer: &InformerHandle<T>,
        attach: impl FnOnce(&InformerHandle<T>, SourceContext) -> Attached + Send + 'static,
    ) -> Self {
        let informer = informer.clone();
        PlannedSource {
            trigger_name: informer.resource().to_string(),
            cache: informer.0.clone(),
            attach: Box::new(move |context| {
                let (registration, handler) = attach(&informer, context);
                (SourceHandler::new(&informer, registration), handler)
            }),
        }
    }
}

/// The source that enqueues the keys for which the library has read a PersistentVolumeClaim.
fn claims_source(claims: &Claims) -> PlannedSource {
    let reads = Arc::clone(&claims.reads);
    let source = PlannedSource::new(&claims.informer, |informer, context| reads.attach(informer, context));
    // With the resource's name, this trigger would be mistaken for the reconciler's own source of claims.
    PlannedSource { trigger_name: "claims".into(), ..source }
}

/// Watches the PersistentVolumeClaims in the namespaces of the StatefulSets, if `factory` reads those from its server.
fn watch_claims(factory: &FactoryCore, stateful_sets: &Arc<dyn AnyCache>) -> Option<Claims> {
    let reads_from_server = stateful_sets.kind_use().is_some();
    if !reads_from_server || !factory.registry().caches().iter().any(|own| Arc::ptr_eq(own, stateful_sets)) {
        return None;
    }
    let mut spec = InformerSpec::new();
    spec.is_auxiliary = true;
    let informer = Related { factory, primary: Arc::clone(stateful_sets), namespaces: None }.try_informer(spec).ok()?;
    Some(Claims { reads: ReadSource::new(&informer), informer })
}

/// Attaches the sources, of which the first is the primary one, and returns their handler loops.
fn attach_sources(core: &Arc<ControllerCore>, planned: Vec<PlannedSource>) -> Vec<Box<dyn HandlerLoop>> {
    let mut sources = Vec::new();
    let mut auxiliary = Vec::new();
    let mut loops = Vec::new();
    for (planned, index) in planned.into_iter().zip(0..) {
        let context = SourceContext::new(core, Trigger::Source(index), &*planned.cache);
        let (source, handler) = (planned.attach)(context);
        if planned.cache.status().is_auxiliary {
            auxiliary.push(source.registration.clone());
        } else {
            sources.push(source);
        }
        loops.push(handler);
    }
    for source in &sources {
        source.registration.add_listener(Arc::clone(&core.signal));
    }
    *core.sources.lock() = SourceMonitor::new(sources, auxiliary);
    loops
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_own_writes_is_on_for_a_controller_by_key_unless_it_is_zero() {
        let minute = Some(Duration::from_secs(60));
        for (stated, expected) in [(None, Some(OWN_WRITES_TIMEOUT)), (minute, minute), (Some(Duration::ZERO), None)] {
            let mut settings = Settings { own_writes_timeout: stated, ..Settings::default() };
            settings.resolve_timeouts();
            assert_eq!(settings.own_writes_timeout, expected);
        }
    }
}
