//! Calls a reconciler for one key.
//!
//! The blocking and the async form take the same steps: `begin`, the reconciler, the library's conclusion if any,
//! and `record`. The scope may override the verdict of either middle step, for example if the Lease was lost.

use super::context::Context;
use super::running::ControllerCore;
use super::scope::ReconcileScope;
use super::trigger::Trigger;
use crate::base::guard;
use crate::base::observe::trace::{Lookups, Trace};
use crate::base::observe::tracing::Span;
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, Mutex, OnceLock};
use crate::client::api::{RequestScope, with_scope};
use crate::informers::informer::{AnyCache, InformerHandle};
use crate::operators::reconcile::run::RunState;
use crate::operators::reconcile::run_blocking;
use informer_core::controller::{Outcome, ReconcileError, Run, Verdict};
use informer_core::{Key, Object};
use std::time::Duration;
#[cfg(feature = "async")]
use std::{
    pin::{Pin, pin},
    task::Poll,
};

impl ControllerCore {
    /// Runs a blocking reconciler and records its result.
    pub fn reconcile<T: Object>(
        &self,
        primary: &InformerHandle<T>,
        run: Run,
        reconciler: impl FnOnce(Key, Context<T>) -> Result<Outcome, ReconcileError>,
    ) {
        if !self.may_reconcile(primary, run.key()) {
            self.end_run(run, Verdict::Done, None);
            return;
        }
        let (environment, context) = self.begin(primary, &run);
        let result = environment.enter(|| guard::call(|| reconciler(run.key().clone(), context)));
        let mut verdict = environment.scope.override_verdict(verdict_of(result));
        if let Some(conclusion) = self.conclude(&environment.scope, &verdict) {
            verdict = environment.scope.override_verdict(environment.enter(|| run_blocking(conclusion)));
        }
        self.record(&primary.0.shared().operator.trace, run, environment, verdict);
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
        if !self.may_reconcile(primary, run.key()) {
            self.end_run(run, Verdict::Done, None);
            return;
        }
        let (environment, context) = self.begin(primary, &run);
        let verdict = match self.run_timed(&environment, || guard::call(|| reconciler(run.key().clone(), context))) {
            Err(panic) => Verdict::Panicked(panic),
            // The future is dropped at the end of this block, before its key can run again.
            Ok(future) => {
                let future = pin!(guard::guarded(future));
                let result = self.drive(&environment, future, pin!(timeout).as_pin_mut()).await;
                match result {
                    Ok(returned) => verdict_of(returned),
                    Err(interrupted) => interrupted,
                }
            }
        };
        let mut verdict = environment.scope.override_verdict(verdict);
        if let Some(mut conclusion) = self.conclude(&environment.scope, &verdict) {
            let no_timeout = None::<Pin<&mut std::future::Pending<()>>>;
            let result = self.drive(&environment, conclusion.as_mut(), no_timeout).await;
            verdict = environment.scope.override_verdict(result.unwrap_or_else(|interrupted| interrupted));
        }
        self.record(&primary.0.shared().operator.trace, run, environment, verdict);
    }

    /// Polls `future` in the reconcile's scope. Returns a verdict instead on cancellation, or when `timeout` completes.
    #[cfg(feature = "async")]
    async fn drive<R>(
        &self,
        environment: &Environment,
        mut future: Pin<&mut (impl Future<Output = R> + ?Sized)>,
        mut timeout: Option<Pin<&mut impl Future>>,
    ) -> Result<R, Verdict> {
        // `on_abort` is notified once for each ended term, and on abort. So this completes when either happens.
        let mut aborted = pin!(self.shared.on_abort.past(environment.scope.term));
        let cancelled = || Poll::Ready(Err(Verdict::Retry(super::scope::CANCELLED.into())));
        std::future::poll_fn(|cx| {
            if environment.scope.is_cancelled() {
                return cancelled();
            }
            if let Poll::Ready(result) = self.run_timed(environment, || future.as_mut().poll(cx)) {
                return Poll::Ready(Ok(result));
            }
            if timeout.as_mut().is_some_and(|timeout| timeout.as_mut().poll(cx).is_ready()) {
                return Poll::Ready(Err(self.timed_out()));
            }
            if aborted.as_mut().poll(cx).is_ready() { cancelled() } else { Poll::Pending }
        })
        .await
    }

    /// Runs a part of an async reconcile in its scope, and warns if that keeps the thread for long.
    #[cfg(feature = "async")]
    fn run_timed<R>(&self, environment: &Environment, work: impl FnOnce() -> R) -> R {
        let started = self.clock.now();
        let result = environment.enter(work);
        self.check_poll(&environment.scope.run.key, started);
        result
    }

    /// The context to pass to the reconciler of `run`.
    pub fn context<T: Send + Sync + 'static>(&self, informer: &InformerHandle<T>, run: &Run) -> Context<T> {
        self.begin(informer, run).1
    }

    fn begin<T: Send + Sync + 'static>(&self, informer: &InformerHandle<T>, run: &Run) -> (Environment, Context<T>) {
        let state = self.shared.operator.upgrade();
        let plan = self.plan_entry(informer, run.key());
        let scope = Arc::new(ReconcileScope {
            shared: Arc::clone(&self.shared),
            controller: self.this.clone(),
            term: self.shared.term.load(Ordering::SeqCst),
            began_on_standby: self.shared.is_standby(),
            has_skipped_write: AtomicBool::new(false),
            is_follow_up: Trigger::of(run) == Trigger::FollowUp,
            stale_read: OnceLock::new(),
            retry_after: Mutex::default(),
            run: Arc::new(RunState::new(run.key().clone(), state.as_deref().map(|state| state as _), plan)),
        });
        if let Some(fleet) = state.as_ref().and_then(|state| state.fleet.as_ref()) {
            fleet.enter_term(scope.term, &self.selection);
            self.wait_for_queued_parents(fleet);
        }
        if state.as_ref().is_some_and(|state| state.rules.policy.cleanup_deadline.is_some()) {
            let since = self.state.lock().waiting_since(run);
            scope.run.machine.lock().waiting_since = Some(since);
        }
        let context = Context {
            attempt: run.attempt(),
            deadline: self.until(run),
            scope: Some(Arc::clone(&scope)),
            ..Context::new(informer.lister())
        };
        let span = Span::reconcile(self.name(), run, self.trigger_name(Trigger::of(run)));
        let lookups = informer.0.shared().operator.trace.is_enabled().then(Lookups::default);
        (Environment { scope, span, lookups }, context)
    }

    /// Records the verdict in the rollout, the plan and the trace, and then ends the run.
    fn record(&self, trace: &Trace, run: Run, environment: Environment, verdict: Verdict) {
        environment.scope.record_for_new_leader();
        self.record_in_rollout(&environment.scope);
        self.record_in_plan(&environment.scope, &verdict);
        if let Some(lookups) = &environment.lookups {
            trace.record(self.summarize(&environment.scope, lookups.take(), &verdict));
        }
        self.end_run(run, verdict, environment.end());
    }
}

/// The verdict of a reconciler that has returned, or has panicked with this message.
fn verdict_of(result: Result<Result<Outcome, ReconcileError>, String>) -> Verdict {
    result.map_or_else(Verdict::Panicked, Verdict::from)
}

/// What is current on the thread while the reconciler runs.
struct Environment {
    scope: Arc<ReconcileScope>,
    span: Span,
    /// Present if the test kit traces the factory.
    lookups: Option<Lookups>,
}

impl Environment {
    /// Runs the reconciler, or one poll of it, with all of this current.
    fn enter<R>(&self, work: impl FnOnce() -> R) -> R {
        let work = || match &self.lookups {
            Some(lookups) => lookups.collect(work),
            None => work(),
        };
        self.span.in_scope(|| with_scope(&(Arc::clone(&self.scope) as Arc<dyn RequestScope>), work))
    }

    /// Marks the reconcile as ended. Returns the `Retry-After` of its last response.
    fn end(self) -> Option<Duration> {
        self.scope.run.end();
        *self.scope.retry_after.lock()
    }
}
