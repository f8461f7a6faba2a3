//! Calls a reconciler for one key.

use super::context::Context;
use super::running::ControllerCore;
use super::scope::Scope;
use crate::guard;
use crate::informer::InformerHandle;
use crate::observe::tracing::Span;
use crate::sync::Arc;
use informer_core::controller::{Outcome, ReconcileError, Run, Verdict};
use informer_core::{Key, Object};

impl ControllerCore {
    /// Runs a blocking reconciler and records its result.
    pub fn reconcile<T: Object>(
        &self,
        primary: &InformerHandle<T>,
        run: Run,
        reconciler: impl FnOnce(Key, Context<T>) -> Result<Outcome, ReconcileError>,
    ) {
        let (scope, context) = (self.scope(&run), self.context(primary, &run));
        let result = scope.run(|| guard::call(|| reconciler(run.key().clone(), context)));
        self.end(run, result.map_or_else(Verdict::Panicked, Verdict::from), scope.into_effects());
    }

    /// Runs an async reconciler and records its result. Its future is dropped on cancellation, or when `timeout` completes.
    #[cfg(feature = "async")]
    pub(crate) async fn reconcile_async<T: Object, Fut: Future<Output = Result<Outcome, ReconcileError>>>(
        &self,
        primary: &InformerHandle<T>,
        run: Run,
        reconciler: impl FnOnce(Key, Context<T>) -> Fut,
        timeout: Option<impl Future>,
    ) {
        use std::pin::pin;
        use std::task::Poll;

        let (scope, context) = (self.scope(&run), self.context(primary, &run));
        let verdict = match scope.run(|| guard::call(|| reconciler(run.key().clone(), context))) {
            Err(panic) => Verdict::Panicked(panic),
            // The future is dropped at the end of this block, before its key can run again.
            Ok(future) => {
                let (mut future, mut timeout) = (pin!(guard::guarded(future)), pin!(timeout));
                let mut aborted = pin!(self.cancellation.signal.past(0));
                let cancelled =
                    || Poll::Ready(Verdict::Retry("cancelled by an abort or the loss of leadership".into()));
                std::future::poll_fn(|cx| {
                    if self.cancellation.is_cancelled() {
                        return cancelled();
                    }
                    if let Poll::Ready(result) = scope.run(|| future.as_mut().poll(cx)) {
                        return Poll::Ready(result.map_or_else(Verdict::Panicked, Verdict::from));
                    }
                    if timeout.as_mut().as_pin_mut().is_some_and(|timeout| timeout.poll(cx).is_ready()) {
                        return Poll::Ready(self.timed_out());
                    }
                    if aborted.as_mut().poll(cx).is_ready() { cancelled() } else { Poll::Pending }
                })
                .await
            }
        };
        self.end(run, verdict, scope.into_effects());
    }

    /// The context to pass to the reconciler of `run`.
    pub fn context<T: Send + Sync + 'static>(&self, informer: &InformerHandle<T>, run: &Run) -> Context<T> {
        let cancellation = Some(Arc::clone(&self.cancellation));
        Context { lister: informer.lister(), attempt: run.attempt(), deadline: self.until(run), cancellation }
    }

    fn scope(&self, run: &Run) -> Scope {
        let span = Span::reconcile(self.name(), run, self.trigger(run.source()));
        Scope::new(Arc::clone(&self.cancellation), self.own_writes_timeout.is_some(), span)
    }
}
