//! [`OperatorState`]: what a factory keeps and does only for controllers and managers.

use super::registry::Hold;
use super::{FactoryCore, FactoryOptions, halted, supervisor};
use crate::base::error::Error;
use crate::base::observe::Observer;
use crate::base::observe::trace::Trace;
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, Mutex, OnceLock, Weak, deadline};
use crate::informers::informer::namespaces::{NamespaceSet, SetKind};
use crate::informers::informer::rollbacks::SharedRollbacks;
use crate::informers::informer::{FactoryShared, InformerHandle, InformerSpec};
use std::any::Any;
use std::time::{Duration, Instant};

/// Something that stops when its factory does.
pub(crate) trait Stoppable: Any + Send + Sync {
    fn stop(&self);
    fn abort(&self);
    fn is_stopping(&self) -> bool;
}

/// A factory's running controllers. Their workers hold the strong references.
#[derive(Default)]
pub(crate) struct Dependents(Mutex<Vec<Weak<dyn Stoppable>>>);

impl Dependents {
    pub(crate) fn all(&self) -> Vec<Arc<dyn Stoppable>> {
        self.0.lock().iter().filter_map(Weak::upgrade).collect()
    }
}

/// See [`FactoryCore::set_run_condition`].
pub(crate) type RunCondition = Arc<OnceLock<Arc<dyn Fn() -> bool + Send + Sync>>>;

/// The `Client` of an adapter.
pub(crate) type AnyClient = Arc<dyn Any + Send + Sync>;

/// A factory's controllers, and the conditions under which they may run.
pub(crate) struct OperatorState {
    /// For a shard: that of its manager's factory.
    parent_shared: Weak<FactoryShared>,
    pub(crate) dependents: Arc<Dependents>,
    pub(crate) halted: Arc<halted::HaltedControllers>,
    run_condition: RunCondition,
    /// Takes the place of the run condition for a controller that runs on every replica. A manager with an election
    /// sets it.
    pub(crate) replica_condition: OnceLock<Arc<dyn Fn() -> bool + Send + Sync>>,
    /// Set if the factory belongs to a manager.
    pub(crate) supervisor: OnceLock<Weak<dyn supervisor::ManagerStatus>>,
    /// False while a manager holds the controllers until the caches have caught up.
    pub(crate) fresh: Arc<AtomicBool>,
    pub(crate) needs_fresh_caches: bool,
    /// The factory's manager continues as a standby after losing a Lease.
    pub(crate) rejoins: bool,
    pub(crate) client: Option<AnyClient>,
    pub(crate) records_runs: bool,
}

impl OperatorState {
    pub(super) fn new(options: &FactoryOptions) -> Self {
        OperatorState {
            parent_shared: options.parent_shared.clone(),
            dependents: Arc::default(),
            halted: Arc::default(),
            run_condition: RunCondition::default(),
            replica_condition: OnceLock::new(),
            supervisor: OnceLock::new(),
            fresh: Arc::new(AtomicBool::new(!options.needs_fresh_caches)),
            needs_fresh_caches: options.needs_fresh_caches,
            rejoins: options.rejoins,
            client: options.client.clone(),
            records_runs: options.records_runs,
        }
    }
}

impl FactoryCore {
    pub(crate) fn shared(&self) -> &FactoryShared {
        &self.shared
    }

    pub(crate) fn rollbacks(&self) -> &Arc<SharedRollbacks> {
        &self.shared.rollbacks
    }

    pub(crate) fn installation_lease(&self) -> &OnceLock<informer_core::Key> {
        &self.shared.operator.lease
    }

    /// The one value of this type that a factory shares with those of its shards. The first call creates it, under a lock.
    pub(crate) fn attachment<T: Any + Send + Sync>(&self, create: impl FnOnce() -> T) -> Arc<T> {
        let mut attachments = self.shared.operator.attachments.lock();
        if let Some(known) = attachments.iter().find_map(|any| Arc::clone(any).downcast().ok()) {
            return known;
        }
        let created = Arc::new(create());
        attachments.push(created.clone());
        created
    }

    pub(crate) fn observer(&self) -> Option<Observer> {
        self.shared.observer.clone()
    }

    pub(crate) fn trace(&self) -> &Trace {
        &self.shared.operator.trace
    }

    /// Like [`informer`](Self::informer). In the factory of a shard, it returns an informer of the manager's factory.
    ///
    /// An informer that the next start of the shard could not use again belongs to the shard, and stops with it.
    pub(crate) fn shared_informer<T: Send + Sync + 'static>(
        &self,
        spec: InformerSpec<T>,
    ) -> Result<InformerHandle<T>, Error> {
        match self.registry.parent().zip(self.operator.parent_shared.upgrade()) {
            Some((registry, shared)) if !spec.settings().needs_new_informer() => {
                registry.informer(spec, &shared, Hold::Pinned)
            }
            Some(_) | None => self.informer(spec),
        }
    }

    /// Returns a cluster-wide informer that falls back to the namespaces of `parents` if its first list is forbidden. `parents`
    /// belongs to an informer of this factory that has `name` as the namespace of its scope. The result stops with that informer.
    pub(crate) fn informer_with_fallback<T: Send + Sync + 'static>(
        &self,
        spec: InformerSpec<T>,
        parents: &NamespaceSet,
        name: &str,
    ) -> Result<InformerHandle<T>, Error> {
        let spec = self.shared.defaults.apply(spec);
        // With a default namespace, there is no cluster-wide list.
        if spec.config.reflector.namespace.is_some() {
            return self.shared_informer(spec);
        }
        let (handle, lease) = self.lease(spec.in_set(SetKind::Fallback(name.into())))?;
        parents.add_follower(handle.0.namespaces.clone().expect("the spec has namespaces"), Box::new(lease));
        Ok(handle)
    }

    /// Makes a factory with these options a shard of this one.
    pub(crate) fn adopt_as_shard(&self, options: FactoryOptions) -> FactoryOptions {
        FactoryOptions {
            parent: Arc::downgrade(&self.registry),
            parent_shared: Arc::downgrade(&self.shared),
            ..options
        }
    }

    /// The moment at which the first lists will have made no progress for `timeout`, unless that has passed.
    pub(crate) fn progress_deadline(&self, timeout: Duration) -> Option<Instant> {
        let last_progress = (*self.shared.first_list_progress.lock())?;
        Some(deadline(last_progress, timeout)).filter(|deadline| self.clock().instant_now() < *deadline)
    }

    /// Registers a controller to be stopped with the factory.
    pub(crate) fn adopt(&self, controller: &Arc<dyn Stoppable>) {
        let mut controllers = self.operator.dependents.0.lock();
        controllers.retain(|known| known.strong_count() > 0);
        controllers.push(Arc::downgrade(controller));
        drop(controllers);
        // A stop sets its flag before it reads the list, so either it finds this controller or the flag is seen here.
        if self.is_stopping() {
            controller.stop();
        }
    }

    /// While `may_run` returns false, no reconcile starts and running ones count as cancelled. Sources keep enqueuing. Notify
    /// each controller's signal when it becomes true.
    ///
    /// # Panics
    ///
    /// If a condition is already set.
    pub fn set_run_condition(&self, may_run: Arc<dyn Fn() -> bool + Send + Sync>) {
        assert!(self.operator.run_condition.set(may_run).is_ok(), "this factory already has a run condition");
    }

    pub(crate) fn is_fresh(&self) -> bool {
        self.operator.fresh.load(Ordering::SeqCst)
    }

    pub(crate) fn run_condition(&self) -> RunCondition {
        Arc::clone(&self.operator.run_condition)
    }

    pub(crate) fn dependents(&self) -> Vec<Arc<dyn Stoppable>> {
        self.operator.dependents.all()
    }

    /// True once a stop was requested and every thread or task has ended.
    pub(crate) fn has_stopped(&self) -> bool {
        self.is_stopping() && self.wait_group.count() == 0
    }
}
