//! [`Session`]: one call of a reconciler about its children or status.

use super::Declarative;
use super::applied::ChildState;
use super::kinds::Target;
use crate::api::adapter::Verbs;
use crate::api::{DeleteOptions, Operation, PatchType, PropagationPolicy};
use crate::controller::scope::ReconcileScope;
use crate::controller::{Context, ControllerCore};
use crate::error::Error;
use crate::informer::AnyCache;
use crate::observe::{ChildAction, ChildChange, Observed};
use crate::sync::Arc;
use informer_core::__private::{Dependents, Parent, RolloutState, Setback};
use informer_core::object::DecodeError;
use informer_core::{DynamicObject, Key, LossyObjectMeta, Obj, Object, Resource, Version};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::task::{Poll, Waker};

/// How often a write is tried again after a conflict before the reconcile fails.
pub(super) const MAX_CONFLICTS: u32 = 4;

/// A call in progress.
pub type Pending<'a, R> = Pin<Box<dyn Future<Output = Result<R, Error>> + Send + 'a>>;

/// The `Client` of an adapter.
pub trait SendRequest: Send + Sync {
    /// `Client::execute`.
    fn send_request(&self, operation: Operation<Vec<u8>>) -> Pending<'_, Vec<u8>>;
}

/// Runs a call whose client blocks.
pub fn finish_blocking<R>(mut call: Pending<'_, R>) -> Result<R, Error> {
    match call.as_mut().poll(&mut std::task::Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => unreachable!("a blocking client has nothing to await"),
    }
}

/// What one reconcile has done so far.
#[derive(Default)]
pub(crate) struct Progress {
    /// The fingerprints of the stated children, by the index of their kind.
    pub(super) stated: BTreeMap<(usize, Key), u64>,
    /// The children that were passed to `skip_child`, by the index of their kind.
    pub(super) skipped: BTreeSet<(usize, Key)>,
    /// The stated children that are meant to keep earlier values.
    pub(super) keeping_values: Vec<(usize, Key)>,
    pub(super) changes: Vec<ChildChange>,
    /// The results of `apply_child`.
    pub(super) applied: Vec<Arc<ChildState>>,
    /// The result of `may_roll_out`.
    pub(super) gate: Option<Gate>,
    /// This reconcile has admitted the parent to a rollout, and has not written a child since.
    pub(super) is_untouched: bool,
    /// Calls of `apply_child` that have not succeeded.
    pub(super) unapplied: usize,
    pub(super) has_pruned: bool,
    /// `prune_children` has also succeeded.
    pub(crate) has_finished_pruning: bool,
    /// The version after the last write to the reconciled object itself.
    pub(crate) parent_version: Option<Version>,
    pub(crate) has_ended: bool,
}

impl Progress {
    /// True if `may_roll_out` has returned false.
    pub(crate) fn awaits_rollout(&self) -> bool {
        matches!(self.gate, Some(Gate::Closed { .. }))
    }
}

/// Whether a reconcile may change the parent's children.
#[derive(Clone)]
pub(super) enum Gate {
    /// With the parent's state, unless it is being deleted or this is a plan.
    Open(Option<RolloutState>),
    Closed {
        /// Its spec has changed since it last passed.
        has_pending_edit: bool,
        setback: Option<Setback>,
    },
}

pub(super) struct Session {
    pub(super) scope: Arc<ReconcileScope>,
    pub(super) state: Arc<Declarative>,
    pub(super) primary: Arc<dyn AnyCache>,
    pub(super) parent: Parent,
    client: Box<dyn SendRequest>,
}

/// The result of a delete request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Deleted {
    Gone,
    /// A finalizer or grace period holds the object.
    Terminating,
    /// Another client was faster.
    AlreadyGone,
}

/// The part of a response that is decoded.
#[derive(Deserialize)]
pub(super) struct Header<M = LossyObjectMeta> {
    pub(super) metadata: M,
}

/// All that is needed of the response to a write.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Revision {
    pub(super) uid: String,
    pub(super) resource_version: String,
    pub(super) generation: Option<i64>,
}

pub(super) fn decode<R: DeserializeOwned>(body: &[u8]) -> Result<R, Error> {
    serde_json::from_slice(body)
        .map_err(|error| Error::Context(format!("the response is not an object: {}", DecodeError::from(error))))
}

impl Session {
    pub(super) fn new<T: Object>(
        cx: &Context<T>,
        parent: &Obj<T>,
        client: Box<dyn SendRequest>,
    ) -> Result<Self, Error> {
        let refused =
            |why: &str| Error::Context(format!("cannot write the children or status of {}: {why}", parent.key()));
        let scope = cx.scope.clone().ok_or_else(|| refused("the context has no controller; use informer-testkit"))?;
        let state = scope.shared.declarative.upgrade();
        if scope.progress.lock().has_ended {
            return Err(refused("the reconcile has ended"));
        }
        let Some((manager, state)) = state.and_then(|state| Some((state.field_manager.clone()?, state))) else {
            return Err(refused("call Controller::field_manager"));
        };
        if state.is_duplicate {
            return Err(refused("another controller of the same informer has the same field manager"));
        }
        if parent.key() != scope.key.borrowed() {
            return Err(refused("it is not the object that is being reconciled"));
        }
        let parent = Parent::new(parent, manager).map_err(|error| refused(&error.to_string()))?;
        Ok(Session { primary: state.primary.upgrade().ok_or(Error::Stopped)?, scope, state, parent, client })
    }

    pub(super) fn verbs(&self, resource: &Resource) -> Verbs {
        let mut verbs = Verbs::new(resource.clone(), &self.parent.manager);
        verbs.force = true;
        verbs
    }

    pub(super) fn send<R>(&self, operation: Operation<R>) -> Pending<'_, Vec<u8>> {
        self.client.send_request(operation.undecoded())
    }

    pub(super) async fn get<R: DeserializeOwned>(&self, resource: &Resource, key: &Key) -> Result<Option<R>, Error> {
        match self.send(self.verbs(resource).get::<DynamicObject>(key.borrowed(), None)?).await {
            Err(error) if error.is_not_found() => Ok(None),
            response => decode(&response?).map(Some),
        }
    }

    pub(super) async fn patch(
        &self,
        resource: &Resource,
        key: &Key,
        kind: PatchType,
        body: &Value,
    ) -> Result<Vec<u8>, Error> {
        self.send(self.verbs(resource).patch::<DynamicObject>(key.borrowed(), None, kind, body)?).await
    }

    /// Sends a merge patch of the parent's annotations.
    pub(super) async fn patch_parent(&self, patch: &Value) -> Result<(), Error> {
        self.patch(&self.primary.scope().resource, &self.parent.key, PatchType::Merge, patch).await.map(drop)
    }

    pub(super) async fn delete(
        &self,
        resource: &Resource,
        target: &Target,
        dependents: Dependents,
    ) -> Result<Deleted, Error> {
        // Some kinds, such as Jobs, orphan their dependents by default.
        let policy = match dependents {
            Dependents::Delete => PropagationPolicy::Background,
            Dependents::Orphan => PropagationPolicy::Orphan,
        };
        let options = DeleteOptions::from(policy).with_uid(&target.uid).with_resource_version(&target.version);
        let operation = self.verbs(resource).delete::<DynamicObject>(target.key.borrowed(), &options)?;
        let request = operation.request().clone();
        match self.send(operation).await {
            Err(error) if error.is_not_found() => Ok(Deleted::AlreadyGone),
            response => {
                let is_gone = request.read_deletion::<DynamicObject>(200, &response?)?.is_gone();
                Ok(if is_gone { Deleted::Gone } else { Deleted::Terminating })
            }
        }
    }

    pub(super) fn controller(&self) -> Result<Arc<ControllerCore>, Error> {
        self.scope.shared.controller.upgrade().ok_or(Error::Stopped)
    }

    /// Logs and counts a change, and keeps it for `cx.child_changes`. A plan changes nothing, so it reports nothing.
    pub(super) fn report(&self, action: ChildAction, resource: &Resource, child: &Key, reason: String) {
        if self.scope.plan.is_some() {
            return;
        }
        let change = ChildChange { action, kind: resource.kind.to_string(), key: child.clone(), reason };
        if let Ok(controller) = self.controller() {
            let key = &self.parent.key;
            controller.observe(&Observed::ChildChanged { controller: controller.name(), key, change: &change });
        }
        let mut progress = self.scope.progress.lock();
        progress.changes.push(change);
        progress.is_untouched = false;
    }

    pub(super) async fn confirm_parent(&self) -> Result<(), Error> {
        match self.get::<Header>(&self.primary.scope().resource, &self.parent.key).await? {
            Some(live) if self.parent.is_current(&live.metadata) => Ok(()),
            Some(_) | None => Err(Error::TryAgain(format!(
                "{} has changed on the server, so no child was deleted or adopted",
                self.parent.key
            ))),
        }
    }
}
