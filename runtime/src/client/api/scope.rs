//! [`RequestScope`]: a write fence and request hook for all calls that start inside a closure, whatever their client.

use super::plan_hook::PlanHook;
use super::report::{RequestReport, Written};
use super::tracked_write::WriteCallback;
use crate::client::transport::send_gate::{SendGate, WriteFence};
use informer_core::{KeyRef, Resource};
use std::any::Any;
use std::cell::RefCell;
use std::sync::Arc;

/// Fences and observes the API calls that start inside [`with_scope`].
pub trait RequestScope: Send + Sync {
    /// False makes a write fail as not sent.
    fn may_write(&self) -> bool;
    /// Called after each request, on the caller's thread or task.
    fn report(&self, report: &RequestReport);
    /// Called after [`report`](Self::report) for a successful write, with the body of its response.
    fn report_body(&self, _written: &Written, _body: &[u8]) {}
    /// Called after [`report`](Self::report) for a successful write, with the body of its request.
    fn report_request(&self, _written: &Written, _body: &[u8]) {}
    /// Called when a write starts. The callback receives its outcome, even if the call is cancelled.
    fn track_write(&self) -> Option<WriteCallback> {
        None
    }
    /// True if the scope can [end](Self::has_ended), so that calls have to check for that while they wait.
    fn can_end(&self) -> bool {
        false
    }
    /// True once the Lease under which the scope began is lost. Its reads fail too, so that its thread returns soon.
    fn has_ended(&self) -> bool {
        false
    }
    /// Called when the code in the scope reads a cache that has not synced, and that its manager did not wait for.
    fn read_too_early(&self, _subject: &str) {}
    /// Like [`read_too_early`](Self::read_too_early), for a cache that has synced and is behind its server.
    #[doc(hidden)]
    fn read_behind(&self, subject: &str, _server: &str) {
        self.read_too_early(subject);
    }
    /// Called when `is_readable` returns false in the scope. The argument is the informer's `Arc<Status>`, which this layer
    /// cannot name.
    #[doc(hidden)]
    fn found_unreadable(&self, _informer: &dyn Any) {}
    /// Why [`may_write`](Self::may_write) is false, if the cause is neither the Lease nor an abort.
    #[doc(hidden)]
    fn refusal(&self) -> Option<String> {
        None
    }
    /// True if this URL is that of a member cluster. Its requests go to [`report_member`](Self::report_member) in place of
    /// the other reports.
    #[doc(hidden)]
    fn is_member(&self, _server: &str) -> bool {
        false
    }
    /// Called after each request to a member cluster.
    #[doc(hidden)]
    fn report_member(&self, _report: &RequestReport) {}
    /// True if the scope is the reconcile of this object, and its reconciler is not called once the object is being deleted.
    fn skips_deletion_of(&self, _resource: &Resource, _key: KeyRef<'_>) -> bool {
        false
    }
    /// Called with a response that gives the code in the scope a Secret, or a list of them.
    #[doc(hidden)]
    fn receives_secrets(&self, _body: &[u8]) {}
    /// Removes from the note of an Event what must not be published.
    #[doc(hidden)]
    fn redact(&self, _note: &mut String) {}
    /// If the calls belong to a plan, their writes become dry runs, and are recorded here.
    fn plan(&self) -> Option<Arc<dyn PlanHook>> {
        None
    }
}

thread_local! {
    static CURRENT: RefCell<Option<Arc<dyn RequestScope>>> = const { RefCell::new(None) };
}

/// Runs `work` with `scope` in place of this thread's current scope. An async call keeps the scope of its first poll.
pub fn with_scope<R>(scope: &Arc<dyn RequestScope>, work: impl FnOnce() -> R) -> R {
    struct Restore(Option<Arc<dyn RequestScope>>);

    impl Drop for Restore {
        fn drop(&mut self) {
            drop(CURRENT.replace(self.0.take()));
        }
    }

    let _restore = Restore(CURRENT.replace(Some(Arc::clone(scope))));
    work()
}

pub(crate) fn current() -> Option<Arc<dyn RequestScope>> {
    CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
}

/// The gate of a request. Its error has the [reason](RequestScope::refusal) of one of `scopes`.
pub(crate) fn send_gate(fences: Vec<WriteFence>, scopes: &[Arc<dyn RequestScope>]) -> Arc<SendGate> {
    let scopes = if fences.is_empty() { Vec::new() } else { scopes.to_vec() };
    let explain = move || scopes.iter().find_map(|scope| scope.refusal());
    Arc::new(SendGate::new(fences, Box::new(explain)))
}
