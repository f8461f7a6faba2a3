//! [`ControllerBuilder`]: a controller's sources and settings.

use super::caches::SourceCaches;
use super::needs::Declared;
use super::related::Related;
use super::relists::Relists;
use super::rollout::Connect;
use super::running::{ControllerCore, State};
use super::shared::ControllerScope;
use super::source::{self, Attached, Predicates, Sink};
use super::startup::{Gate, Source};
use super::trigger::PRIMARY;
use super::workers::MAX_WORKERS;
use crate::clock::random_seed;
use crate::factory::{FactoryCore, Stoppable};
use crate::guard::Quiet;
use crate::handler::HandlerLoop;
use crate::informer::{AnyCache, InformerHandle, InformerSpec};
use crate::observe::Observed;
use crate::operator::fleet::Fleet;
use crate::operator::kinds::{ChildKind, child_kind};
use crate::operator::policy::Policy;
use crate::operator::read_source::{ReadSource, Stamp};
use crate::operator::state::OperatorState;
use crate::sync::atomic::{AtomicBool, AtomicU64};
use crate::sync::{Arc, Mutex, OnceLock, Signal};
use crate::workqueue::RateLimiter;
use informer_core::__private::{Admission, ReadinessRule, RolloutRules};
use informer_core::controller::{Controller, ControllerConfig, Mapper, Predicate, Readiness, Rollout};
use informer_core::operator::Need;
use informer_core::queue::Limiter;
use informer_core::time::Duration;
use informer_core::{DynamicObject, Key, Object, Resource};
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeSet;

/// The default of `read_own_writes` in a controller with children.
const CHILDREN_WRITES_TIMEOUT: Duration = Duration::from_secs(5);

/// The default of `reconcile_deadline` for a `Reconciler`.
const RECONCILER_DEADLINE: Duration = Duration::from_secs(300);

type Attach = Box<dyn FnOnce(Sink) -> (Source, Box<dyn HandlerLoop>) + Send>;

/// A source that is not attached yet: its name as a trigger, its cache, and how to attach it.
type Planned = (String, Arc<dyn AnyCache>, Attach);

fn plan<T: Object>(
    informer: &InformerHandle<T>,
    attach: impl FnOnce(&InformerHandle<T>, Sink) -> Attached + Send + 'static,
) -> Planned {
    let informer = informer.clone();
    let (name, cache) = (informer.resource().to_string(), Arc::clone(&informer.0));
    let attach = move |sink| {
        let (registration, handler) = attach(&informer, sink);
        (Source::new(&informer, registration), handler)
    };
    (name, cache, Box::new(attach))
}

fn plan_children<U: Object + Serialize>(
    informer: &InformerHandle<U>,
    owners: Arc<dyn AnyCache>,
) -> (Box<dyn ChildKind>, Planned) {
    let kind = child_kind(informer);
    let waiting = Some(Arc::clone(kind.waiting()));
    (kind, plan(informer, |informer, sink| source::owned(informer, Sink { waiting, ..sink }, Vec::new(), owners)))
}

fn plan_reads<U: Object>(informer: &InformerHandle<U>, source: Arc<ReadSource>) -> Planned {
    plan(informer, |informer, sink| source.attach(informer, sink))
}

#[track_caller]
fn plan_children_as_json(related: &Related<'_>, resource: Resource) -> (Box<dyn ChildKind>, Planned) {
    plan_children(&related.informer(InformerSpec::<DynamicObject>::of(resource)), Arc::clone(&related.primary))
}

/// Without a `namespace`, it watches those of the controller.
#[track_caller]
fn plan_fetches(related: &Related<'_>, resource: Resource, namespace: Option<&str>) -> (Arc<ReadSource>, Planned) {
    let spec = InformerSpec::<Stamp>::of(resource);
    let informer = match namespace {
        Some(namespace) => related.shared(spec.namespace(namespace)),
        None => related.informer(spec),
    };
    let source = ReadSource::fetching(&informer);
    (Arc::clone(&source), plan_reads(&informer, source))
}

/// A rollout whose rules depend on how the controller is started.
struct PlannedRollout<T> {
    settings: Rollout,
    index: fn(&InformerHandle<T>, RolloutRules, &str) -> Fleet,
}

/// A controller's sources and settings. The adapters' `Controller` documents each method.
pub struct ControllerBuilder<T> {
    primary: InformerHandle<T>,
    name: Arc<str>,
    predicates: Predicates<T>,
    sources: Vec<Planned>,
    workers: Option<usize>,
    limiter: RateLimiter<Key>,
    deadline: Option<Duration>,
    debounce: Duration,
    own_writes_timeout: Option<Duration>,
    reconcile_undecodable: bool,
    cuts_short: bool,
    is_for_kube: bool,
    field_manager: Option<Arc<str>>,
    writes_generation: bool,
    kinds: Vec<Box<dyn ChildKind>>,
    rules: Vec<(Resource, ReadinessRule)>,
    rollout: Option<PlannedRollout<T>>,
    supports_plan: bool,
    skips_deletions: bool,
    reads: Vec<Arc<ReadSource>>,
    needs: Vec<Need>,
    namespaces: Option<BTreeSet<String>>,
    policy: Option<Policy>,
    connect: Option<Connect>,
    event_source: Option<Arc<str>>,
}

impl<T: Object> ControllerBuilder<T> {
    /// A controller for the objects in `primary`.
    pub fn new(primary: InformerHandle<T>) -> Self {
        ControllerBuilder {
            name: primary.resource().to_string().into(),
            primary,
            predicates: Vec::new(),
            sources: Vec::new(),
            workers: None,
            limiter: RateLimiter::default(),
            deadline: None,
            debounce: Duration::ZERO,
            own_writes_timeout: None,
            reconcile_undecodable: false,
            cuts_short: false,
            is_for_kube: false,
            field_manager: None,
            writes_generation: true,
            kinds: Vec::new(),
            rules: Vec::new(),
            rollout: None,
            supports_plan: false,
            skips_deletions: false,
            reads: Vec::new(),
            needs: Vec::new(),
            namespaces: None,
            policy: None,
            connect: None,
            event_source: None,
        }
    }

    /// Sets the name in logs and metrics.
    pub fn named(mut self, name: &str) -> Self {
        self.name = name.into();
        self
    }

    /// Adds a predicate on the primary objects. All of them must pass.
    pub fn when(mut self, predicate: impl Predicate<T>) -> Self {
        self.predicates.push(Quiet::new(Box::new(predicate)));
        self
    }

    /// When an object in `informer` changes, enqueues its controlling owner.
    pub fn owns<U: Object>(self, informer: &InformerHandle<U>) -> Self {
        self.owned_source(informer, Vec::new())
    }

    /// Like [`owns`](Self::owns), for the changes that pass `predicate`.
    pub fn owns_when<U: Object>(self, informer: &InformerHandle<U>, predicate: impl Predicate<U>) -> Self {
        self.owned_source(informer, vec![Quiet::new(Box::new(predicate))])
    }

    fn owned_source<U: Object>(mut self, informer: &InformerHandle<U>, predicates: Predicates<U>) -> Self {
        let owners = Arc::clone(&self.primary.0);
        self.sources.push(plan(informer, |informer, sink| source::owned(informer, sink, predicates, owners)));
        self
    }

    /// When an object in `informer` changes, enqueues the keys that `mapper` returns.
    pub fn watches<U: Object>(mut self, informer: &InformerHandle<U>, mapper: impl Mapper<U>) -> Self {
        self.sources.push(plan(informer, |informer, sink| source::secondary(informer, sink, Vec::new(), mapper)));
        self
    }

    /// Like [`watches`](Self::watches), for the changes that pass `predicate`.
    pub fn watches_when<U: Object>(
        mut self,
        informer: &InformerHandle<U>,
        predicate: impl Predicate<U>,
        mapper: impl Mapper<U>,
    ) -> Self {
        let predicates: Predicates<U> = vec![Quiet::new(Box::new(predicate))];
        self.sources.push(plan(informer, |informer, sink| source::secondary(informer, sink, predicates, mapper)));
        self
    }

    /// Sets the name under which children and status are written.
    pub fn field_manager(mut self, name: &str) -> Self {
        self.field_manager = Some(name.into());
        self
    }

    /// Leaves `status.observedGeneration` to another controller.
    pub fn without_observed_generation(mut self) -> Self {
        self.writes_generation = false;
        self
    }

    /// Declares a kind of children.
    pub fn manages<U: Object + Serialize>(mut self, informer: &InformerHandle<U>) -> Self {
        let (kind, source) = plan_children(informer, self.primary.0.clone());
        self.kinds.push(kind);
        self.sources.push(source);
        self
    }

    /// Declares a kind of children that is cached as JSON.
    #[track_caller]
    pub fn manages_kind(mut self, factory: &FactoryCore, resource: Resource) -> Self {
        let (kind, source) = plan_children_as_json(&self.related(factory), resource);
        self.kinds.push(kind);
        self.sources.push(source);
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
        let (reads, source) = plan_fetches(&self.related(factory), resource, namespace);
        self.reads.push(reads);
        self.sources.push(source);
        self
    }

    /// Returns the informer of `spec` in the controller's namespaces.
    #[track_caller]
    pub fn related_informer<U: Send + Sync + 'static>(
        &self,
        factory: &FactoryCore,
        spec: InformerSpec<U>,
    ) -> InformerHandle<U> {
        self.related(factory).informer(spec)
    }

    /// Limits the related kinds that are declared afterwards to the namespaces of an `Operator`.
    pub(crate) fn in_namespaces(mut self, namespaces: Option<BTreeSet<String>>) -> Self {
        self.namespaces = namespaces;
        self
    }

    fn related<'a>(&'a self, factory: &'a FactoryCore) -> Related<'a> {
        Related { factory, primary: self.primary.0.clone(), namespaces: self.namespaces.as_ref() }
    }

    /// Notes that the reconciler is not called for an object that is being deleted.
    pub fn skips_deletions(mut self) -> Self {
        self.skips_deletions = true;
        self
    }

    /// Replaces the readiness rule for one kind of children.
    pub fn ready_when(
        mut self,
        resource: Resource,
        rule: impl Fn(&Value) -> Readiness + Send + Sync + 'static,
    ) -> Self {
        self.rules.push((resource, std::sync::Arc::new(rule)));
        self
    }

    /// Limits how many parents change at once.
    pub fn rollout(mut self, settings: Rollout) -> Self
    where
        T: Serialize,
    {
        self.rollout = Some(PlannedRollout { settings, index: Fleet::new::<T> });
        self
    }

    /// Lets the rollout write after a reconciler has returned.
    pub(crate) fn connecting(mut self, connect: Connect) -> Self {
        self.connect = Some(connect);
        self
    }

    /// Declares an informer for tracked reads.
    pub fn reads<U: Object>(mut self, informer: &InformerHandle<U>) -> Self {
        let source = ReadSource::new(informer);
        self.reads.push(Arc::clone(&source));
        self.sources.push(plan_reads(informer, source));
        self
    }

    /// Declares the permissions of the reconciler's direct calls.
    pub fn needs(mut self, need: Need) -> Self {
        self.needs.push(need);
        self
    }

    /// Lets the controller run in a plan.
    pub fn supports_plan(mut self) -> Self {
        self.supports_plan = true;
        self
    }

    /// Sets how many reconciles can run at once.
    pub fn workers(mut self, workers: usize) -> Self {
        self.workers = Some(workers);
        self
    }

    /// Sets the retry delays.
    pub fn limiter(self, limiter: Limiter) -> Self {
        self.rate_limiter(limiter.into())
    }

    /// Sets the retry delays.
    pub fn rate_limiter(mut self, limiter: RateLimiter<Key>) -> Self {
        self.limiter = limiter;
        self
    }

    /// Limits how long a reconcile can take. Zero means no limit.
    pub fn reconcile_deadline(mut self, deadline: Duration) -> Self {
        self.deadline = Some(deadline);
        self
    }

    /// Delays a key after its first event.
    pub fn debounce(mut self, delay: Duration) -> Self {
        self.debounce = delay;
        self
    }

    /// Reconciles keys whose object cannot be decoded.
    pub fn reconcile_undecodable(mut self) -> Self {
        self.reconcile_undecodable = true;
        self
    }

    /// Holds a key until the caches contain the writes of its last reconcile.
    pub fn read_own_writes(mut self, timeout: Duration) -> Self {
        self.own_writes_timeout = Some(timeout);
        self
    }

    /// For a kube-runtime reconciler: `read_own_writes` is on unless it was set, and retries and `owns` behave as there.
    pub(crate) fn for_kube(mut self) -> Self {
        self.own_writes_timeout.get_or_insert(CHILDREN_WRITES_TIMEOUT);
        self.is_for_kube = true;
        self
    }

    /// Sets the `reportingController` of the controller's Events.
    pub fn event_source(mut self, name: &str) -> Self {
        self.event_source = Some(name.into());
        self
    }

    /// Makes the library end each reconcile, and turns on what has not been set.
    pub(crate) fn with_policy(mut self, policy: Policy) -> Self {
        self.own_writes_timeout.get_or_insert(CHILDREN_WRITES_TIMEOUT);
        self.deadline.get_or_insert(RECONCILER_DEADLINE);
        // Its status has to say why it is not reconciled.
        self.reconcile_undecodable = true;
        self.skips_deletions = true;
        self.policy = Some(policy);
        self
    }

    /// Declares that the adapter's workers [cancel](ControllerCore::cut_short) a reconcile at its deadline.
    pub fn cuts_short(mut self) -> Self {
        self.cuts_short = true;
        self
    }

    /// Adds the sources. The caller runs the loops, and the workers on the core, which ends with its factory.
    pub fn build(mut self, factory: &FactoryCore) -> (Arc<ControllerCore>, Vec<Box<dyn HandlerLoop>>) {
        self.own_writes_timeout.take_if(|timeout| timeout.is_zero());
        self.deadline.take_if(|deadline| deadline.is_zero());
        let replaces_slow_workers = self.workers.is_none() && self.policy.is_some();
        let workers =
            self.workers.unwrap_or(if replaces_slow_workers { MAX_WORKERS } else { ControllerConfig::WORKERS });
        let has_children = !self.kinds.is_empty();
        if has_children {
            self.own_writes_timeout.get_or_insert(CHILDREN_WRITES_TIMEOUT);
        }
        let event_source = self.event_source.take().or(self.field_manager.clone()).unwrap_or(Arc::clone(&self.name));
        let operator = self.take_operator(factory, &event_source);
        let mut config = ControllerConfig::new(random_seed()).workers(workers).limiter(self.limiter.bucket_only());
        (config.reconcile_deadline, config.cuts_short, config.debounce) =
            (self.deadline, self.cuts_short, self.debounce);
        let predicates = Arc::new(self.predicates);
        let selection = source::selection(&self.primary, &predicates, self.reconcile_undecodable);
        let primary = plan(&self.primary, move |informer, sink| {
            source::primary(informer, sink, predicates, self.reconcile_undecodable)
        });
        let (source_names, caches, attach): (Vec<_>, Vec<_>, Vec<_>) =
            [primary].into_iter().chain(self.sources).collect();
        let signal = Arc::new(Signal::new());
        let caches = SourceCaches::new(caches, self.reconcile_undecodable, &signal);
        let admission = Admission::new(self.own_writes_timeout.unwrap_or_default());
        let relists = Relists::new(Arc::clone(factory.rollbacks()));
        let core = Arc::new_cyclic(|this| ControllerCore {
            this: this.clone(),
            state: Mutex::new(State::new(Controller::new(config), admission, caches, relists, operator.clone())),
            cluster_scoped: !self.primary.resource().namespaced,
            signal,
            clock: factory.clock(),
            observer: factory.observer(),
            resource: self.primary.resource().to_string(),
            panics: Arc::clone(factory.panics()),
            shard: self.primary.0.shard,
            declared: Declared { name: Arc::clone(&self.name), namespaces: self.namespaces, stated: self.needs },
            // Each shard has its own metrics, because a sum of counters would fall when a shard leaves.
            name: self.primary.0.shard.map(|shard| format!("{}/{shard}", self.name).into()).unwrap_or(self.name),
            source_names,
            selection,
            adapter: OnceLock::new(),
            limiter: Quiet::new(self.limiter),
            is_for_kube: self.is_for_kube,
            scope: Arc::new(ControllerScope {
                operator: operator.as_ref().map(Arc::downgrade).unwrap_or_default(),
                client: factory.client.clone(),
                tracks_writes: self.own_writes_timeout.is_some(),
                condition: factory.run_condition(),
                aborted: AtomicBool::new(false),
                skipped_deletions: self.skips_deletions.then(|| self.primary.resource().clone()),
                term: AtomicU64::new(0),
                rejoins: factory.rejoins,
                on_abort: Signal::new(),
                event_source,
                events: OnceLock::new(),
            }),
            fresh: Arc::clone(&factory.fresh),
            gate: Mutex::new(Gate::default()),
            ending: AtomicBool::new(false),
            registry: Arc::downgrade(factory.registry()),
            lives: Arc::clone(factory.lives()),
            workers: workers.max(1),
            replaces_slow_workers,
            deadline: self.deadline,
            watch: Signal::new(),
            has_children,
            connect: self.connect,
            supports_plan: self.supports_plan,
            plan: Arc::clone(&factory.plan),
            plan_progress: Mutex::default(),
        });
        if let Some(operator) = &operator {
            operator.attach(&(Arc::downgrade(&core) as _), self.primary.resource());
        }
        if workers == 0 {
            core.observe(&Observed::Ignored(&format!(
                "controller {}: workers(0) runs one reconcile at a time; for no limit, use workers(usize::MAX)",
                core.name
            )));
        }
        let sinks = (PRIMARY..).map(|trigger| Sink { core: Arc::clone(&core), trigger, added: None, waiting: None });
        let (sources, loops): (Vec<_>, Vec<_>) =
            attach.into_iter().zip(sinks).map(|(attach, sink)| attach(sink)).unzip();
        for source in &sources {
            source.registration().add_listener(Arc::clone(&core.signal));
        }
        *core.gate.lock() = Gate::new(sources);
        factory.adopt(&(Arc::clone(&core) as Arc<dyn Stoppable>));
        (core, loops)
    }

    fn take_operator(&mut self, factory: &FactoryCore, event_source: &Arc<str>) -> Option<Arc<OperatorState>> {
        if self.field_manager.is_none() && self.policy.is_none() && self.reads.is_empty() && !factory.records_runs {
            return None;
        }
        let primary = Arc::downgrade(&(Arc::clone(&self.primary.0) as Arc<dyn AnyCache>));
        let running = factory.controllers().into_iter().filter(|other| !other.is_stopping());
        let mut others = running.filter_map(|other| other.scope.operator.upgrade());
        let ready_type = self.policy.as_ref().and_then(|policy| policy.ready_type.as_deref()).unwrap_or("Ready");
        let fleet = self.rollout.take().map(|PlannedRollout { settings, index }| {
            index(&self.primary, RolloutRules::new(settings, self.policy.is_some()), ready_type)
        });
        Some(Arc::new(OperatorState {
            is_duplicate: others
                .any(|other| other.primary.ptr_eq(&primary) && other.field_manager == self.field_manager),
            primary,
            field_manager: self.field_manager.take(),
            writes_generation: self.writes_generation,
            has_reported_migration: AtomicBool::new(false),
            has_reported_dropped_fields: AtomicBool::new(false),
            policy: self
                .policy
                .take()
                .map(|policy| Policy { own_namespace: factory.config().namespace.clone(), ..policy }),
            event_source: Arc::clone(event_source),
            kinds: std::mem::take(&mut self.kinds),
            rules: std::mem::take(&mut self.rules),
            fleet,
            reads: std::mem::take(&mut self.reads),
            records_runs: factory.records_runs,
            records: Mutex::default(),
            former_parents: Mutex::default(),
        }))
    }
}
