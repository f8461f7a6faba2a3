//! The surroundings of one reconcile: cancellation, the fence and record of its API calls, and its `tracing` span.

use crate::api::{RequestReport, RequestScope, Written, with_scope};
use crate::factory::RunCondition;
use crate::observe::tracing::Span;
use crate::sync::atomic::{AtomicBool, Ordering};
use crate::sync::{Arc, Mutex, Signal};
use informer_core::Resource;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

/// Whether a controller's reconciles have to end now.
pub(super) struct Cancellation {
    aborted: AtomicBool,
    /// Notified on abort only.
    pub(super) signal: Signal,
    condition: AssertUnwindSafe<RunCondition>,
}

impl Cancellation {
    pub(super) fn new(condition: RunCondition) -> Self {
        Cancellation { aborted: AtomicBool::new(false), signal: Signal::new(), condition: AssertUnwindSafe(condition) }
    }

    pub(super) fn abort(&self) {
        self.aborted.store(true, Ordering::Release);
        self.signal.notify();
    }

    pub(super) fn is_cancelled(&self) -> bool {
        self.aborted.load(Ordering::Acquire) || self.condition.get().is_some_and(|may_run| !may_run())
    }
}

/// What the API calls of one reconcile mean for the key's next one.
#[derive(Default)]
pub(super) struct Effects {
    pub(super) written: Vec<Written>,
    /// The resources of writes whose outcome is unknown.
    pub(super) maybe_written: Vec<Resource>,
    /// The `Retry-After` of the last response.
    pub(super) retry_after: Option<Duration>,
}

struct Calls {
    cancellation: Arc<Cancellation>,
    records_writes: bool,
    effects: Mutex<Effects>,
}

impl RequestScope for Calls {
    fn may_write(&self) -> bool {
        !self.cancellation.is_cancelled()
    }

    fn report(&self, report: &RequestReport) {
        let mut effects = self.effects.lock();
        effects.retry_after = report.retry_after;
        if self.records_writes {
            effects.written.extend(report.written.clone());
            effects.maybe_written.extend(report.maybe_written.clone());
        }
    }
}

pub(super) struct Scope {
    calls: Arc<Calls>,
    span: Span,
}

impl Scope {
    pub(super) fn new(cancellation: Arc<Cancellation>, records_writes: bool, span: Span) -> Self {
        Scope { calls: Arc::new(Calls { cancellation, records_writes, effects: Mutex::default() }), span }
    }

    /// Runs the reconciler, or one poll of it.
    pub(super) fn run<R>(&self, work: impl FnOnce() -> R) -> R {
        self.span.in_scope(|| with_scope(&(Arc::clone(&self.calls) as Arc<dyn RequestScope>), work))
    }

    pub(super) fn into_effects(self) -> Effects {
        std::mem::take(&mut self.calls.effects.lock())
    }
}
