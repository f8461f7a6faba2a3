//! [`Session`]: one call of a reconciler about its children or status.

use super::host::{Host, Reconcile};
use super::response::decode;
use super::state::OperatorState;
use crate::api::adapter::Verbs;
use crate::api::event::{Event, Reporter};
use crate::api::{DeleteOptions, Operation, PatchType, PropagationPolicy};
use crate::error::Error;
use crate::informer::AnyCache;
use crate::observe::{ChildAction, ChildChange, Observed};
use crate::sync::Arc;
use informer_core::__private::{ConfirmedParent, Deletion, Dependents, Parent};
use informer_core::{DynamicObject, Escaped, Key, Obj, Object, Resource};
use serde_json::Value;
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
    /// Runs `job` on a task or thread of its own, and ignores its result.
    fn spawn(&self, job: Pending<'static, ()>);
}

/// Runs a future whose client and host block.
pub fn run_blocking<R>(future: impl Future<Output = R>) -> R {
    match std::pin::pin!(future).poll(&mut std::task::Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => unreachable!("a blocking adapter has nothing to await"),
    }
}

pub(crate) struct Session {
    pub(super) scope: Arc<dyn Reconcile>,
    pub(super) state: Arc<OperatorState>,
    pub(super) primary: Arc<dyn AnyCache>,
    pub(super) parent: Arc<Parent>,
    client: Arc<dyn SendRequest>,
}

/// The result of a delete request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Deleted {
    Gone,
    /// A finalizer or grace period holds the object.
    Terminating,
}

impl Session {
    pub(crate) fn new<T: Object>(
        scope: Option<Arc<dyn Reconcile>>,
        parent: &Obj<T>,
        client: Arc<dyn SendRequest>,
    ) -> Result<Self, Error> {
        let refused =
            |why: &str| Error::Context(format!("cannot write the children or status of {}: {why}", parent.key()));
        let scope = scope.ok_or_else(|| refused("the context has no controller; use informer-testkit"))?;
        let state = scope.state();
        if scope.progress().lock().has_ended {
            return Err(refused("the reconcile has ended"));
        }
        let Some((manager, state)) = state.and_then(|state| Some((state.field_manager.clone()?, state))) else {
            return Err(refused("call Controller::field_manager"));
        };
        if state.is_duplicate {
            return Err(refused("another controller of the same informer has the same field manager"));
        }
        if parent.key() != scope.key().borrowed() {
            return Err(refused("it is not the object that is being reconciled"));
        }
        let known = scope.progress().lock().described_parent(parent.uid(), parent.version());
        let parent = match known {
            Some(known) => known,
            None => {
                let described = Arc::new(Parent::new(parent, manager).map_err(|error| refused(&error.to_string()))?);
                scope.progress().lock().parent = Some((parent.version().to_version(), Arc::clone(&described)));
                described
            }
        };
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

    pub(super) async fn get_json(&self, resource: &Resource, key: &Key) -> Result<Vec<u8>, Error> {
        self.send(self.verbs(resource).get::<DynamicObject>(key.borrowed(), None)?).await
    }

    pub(super) async fn get(&self, resource: &Resource, key: &Key) -> Result<Option<Value>, Error> {
        match self.get_json(resource, key).await {
            Err(error) if error.is_not_found() => Ok(None),
            response => decode(&response?).map(Some),
        }
    }

    /// Reads the parent as the basis of a write that has its version as a precondition. Returns `None` if it is gone.
    ///
    /// If this reconcile has just written the parent, that response is used. Should it be outdated, the write gets a
    /// conflict, and the next call reads from the server.
    pub(super) async fn read_parent(&self) -> Result<Option<Value>, Error> {
        let resource = &self.primary.scope().resource;
        let is_parent = |object: &Value| object["metadata"]["uid"] == self.parent.reference.uid;
        // A write may return only the metadata, a `Scale`, or another API version.
        let is_whole =
            |object: &Value| object["kind"] == *resource.kind && object["apiVersion"] == resource.api_version();
        let response = self.scope.progress().lock().parent_response.take();
        match response.and_then(|body| decode(&body).ok()) {
            Some(object) if is_parent(&object) && is_whole(&object) => Ok(Some(object)),
            Some(_) | None => Ok(self.get(resource, &self.parent.key).await?.filter(is_parent)),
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

    /// Sends the only kind of delete that the library makes. Returns the response, and what it says about the object.
    pub(super) async fn delete(
        &self,
        verbs: &Verbs,
        key: &Key,
        deletion: &Deletion,
    ) -> Result<(Vec<u8>, Deleted), Error> {
        // Some kinds, such as Jobs, orphan their dependents by default.
        let policy = match deletion.dependents {
            Dependents::Delete => PropagationPolicy::Background,
            Dependents::Orphan => PropagationPolicy::Orphan,
        };
        let options = DeleteOptions::from(policy).with_uid(&deletion.uid).with_resource_version(&deletion.version);
        let operation = verbs.delete::<DynamicObject>(key.borrowed(), &options)?;
        let request = operation.request().clone();
        let response = self.send(operation).await?;
        let is_gone = request.read_deletion::<DynamicObject>(200, &response)?.is_gone();
        Ok((response, if is_gone { Deleted::Gone } else { Deleted::Terminating }))
    }

    pub(super) fn controller(&self) -> Result<Arc<dyn Host>, Error> {
        self.scope.controller().ok_or(Error::Stopped)
    }

    /// Logs and counts a change, and keeps it for `cx.child_changes`. A plan changes nothing, so it reports nothing.
    pub(super) fn report(&self, action: ChildAction, resource: &Resource, child: &Key, reason: String) {
        if self.scope.plan_entry().is_some() {
            return;
        }
        let change = ChildChange { action, kind: resource.kind.to_string(), key: child.clone(), reason };
        if let Ok(controller) = self.controller() {
            let key = &self.parent.key;
            controller.observe(&Observed::ChildChanged { controller: controller.name(), key, change: &change });
        }
        let mut progress = self.scope.progress().lock();
        progress.changes.push(change);
        progress.is_untouched = false;
    }

    /// Logs a warning, and records it as an Event of the parent, which may be about to disappear.
    pub(super) async fn warn(&self, reason: &str, action: &str, warning: &str) {
        let key = &self.parent.key;
        tracing::warn!("{}: {}", Escaped(key), Escaped(warning));
        let event = Event::warning(&self.parent.reference, key.namespace(), reason, action, warning);
        let reporter = Reporter::new(&self.state.event_source, &self.parent.manager);
        let create = async |namespace| self.send(reporter.create(&event, namespace)?).await;
        let mut result = create(None).await;
        // A namespace that is being deleted accepts no Event.
        if let Some(policy) = &self.state.policy
            && result.as_ref().is_err_and(|error| error.has_status(403))
        {
            result = create(Some(&policy.own_namespace)).await;
        }
        if let Err(error) = result {
            tracing::warn!("{}: cannot record the Event {reason}: {error}", Escaped(key));
        }
    }

    pub(super) async fn confirm_parent(&self) -> Result<ConfirmedParent, Error> {
        let live = self.get(&self.primary.scope().resource, &self.parent.key).await?;
        live.and_then(|live| self.parent.confirm(&live)).ok_or_else(|| self.parent_changed())
    }

    pub(super) fn parent_changed(&self) -> Error {
        Error::TryAgain(format!("{} has changed on the server, so no child was deleted or adopted", self.parent.key))
    }
}
