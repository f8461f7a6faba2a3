//! [`RunState`]: one reconcile, as its concurrent calls share it.

use super::host::SendRequest;
use crate::base::observe::ChildChange;
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, Mutex};
use crate::operators::plan::PlanEntry;
use informer_core::object::OwnerError;
use informer_core::{Key, Obj, Object, Resource, Version};
use informer_operator::__private::children::Parent;
use informer_operator::__private::reconcile::{Cached, Caches, Reconcile, Traffic};
use serde::Serialize;

/// One reconcile. A context can keep it after it has ended.
pub(crate) struct RunState {
    /// The key of the parent.
    pub(crate) key: Key,
    /// Where its writes are recorded, if it is part of a plan.
    pub(crate) plan: Option<PlanEntry>,
    /// Locked for one step, never for a request. A step may call a readiness rule, so the client's hooks must not take
    /// it.
    pub(crate) machine: Mutex<Reconcile>,
    pub(crate) traffic: Mutex<Traffic>,
    /// The response to the last write to the parent, until it has replaced one read.
    pub(crate) parent_response: Mutex<Option<Vec<u8>>>,
    /// For `cx.child_changes`.
    pub(crate) changes: Mutex<Vec<ChildChange>>,
    /// The parent that the last call was given, with its version. Describing it reads all of its annotations.
    described: Mutex<Option<(Version, Arc<Parent>)>>,
    has_ended: AtomicBool,
}

impl RunState {
    pub(crate) fn new(key: Key, caches: Option<&dyn Caches>, plan: Option<PlanEntry>) -> Self {
        RunState {
            key,
            machine: Mutex::new(Reconcile::new(caches, plan.is_some())),
            plan,
            traffic: Mutex::default(),
            parent_response: Mutex::default(),
            changes: Mutex::default(),
            described: Mutex::default(),
            has_ended: AtomicBool::new(false),
        }
    }

    /// The reconciler receives an object of `resource`. If that is a Secret, its values are kept out of messages.
    pub(crate) fn hands_out(&self, resource: &Resource, json: impl FnOnce() -> Option<Arc<[u8]>>) {
        let is_secret = resource.group.is_empty() && resource.plural == "secrets";
        if let Some(json) = is_secret.then(json).flatten() {
            self.traffic.lock().secrets.add(&json);
        }
    }

    pub(crate) fn end(&self) {
        self.has_ended.store(true, Ordering::SeqCst);
        self.machine.lock().end();
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::SeqCst)
    }
}

/// The argument of `Controller::only`.
pub(crate) type Membership<T> = Arc<dyn Fn(&Obj<T>) -> bool + Send + Sync>;

/// A parent of any type.
pub(crate) trait Describe: Send + Sync {
    /// `is_managed` is true for the `kind` of each kind of children.
    fn describe(
        &self,
        run: &RunState,
        manager: &Arc<str>,
        is_managed: &dyn Fn(&str) -> bool,
    ) -> Result<Arc<Parent>, OwnerError>;
}

impl<T: Object> Describe for Obj<T> {
    fn describe(
        &self,
        run: &RunState,
        manager: &Arc<str>,
        is_managed: &dyn Fn(&str) -> bool,
    ) -> Result<Arc<Parent>, OwnerError> {
        let mut described = run.described.lock();
        if let Some((version, parent)) = &*described
            && self.version() == *version
            && self.uid() == *parent.reference.uid
        {
            return Ok(Arc::clone(parent));
        }
        let mut parent = Parent::new(self, Arc::clone(manager))?;
        parent.notes.retain_kinds(is_managed);
        let parent = Arc::new(parent);
        *described = Some((self.version().to_version(), Arc::clone(&parent)));
        Ok(parent)
    }
}

/// A parent whose status can be written.
pub(crate) trait AnyParent: Cached + Describe {}

impl<T: Object + Serialize> AnyParent for Obj<T> {}

/// A reconcile that the library has begun. It is kept outside the reconciler's future, so that it can still be
/// concluded after a panic or a timeout.
#[derive(Clone)]
pub(crate) struct ActiveRun {
    pub(crate) run: Arc<RunState>,
    pub(crate) client: Arc<dyn SendRequest>,
    pub(crate) parent: Arc<dyn AnyParent>,
}
