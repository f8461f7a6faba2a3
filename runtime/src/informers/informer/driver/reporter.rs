//! [`Reporter`]: publishes an informer's notices, requests and backpressure to its status, its log and the observer.

use super::handlers::Handlers;
use crate::base::observe::Observed;
use crate::base::observe::tracing::Span;
use crate::base::observe::undecodable::{Entry, UndecodableLog};
use crate::base::sync::Arc;
use crate::base::sync::atomic::Ordering;
use crate::informers::informer::{InformerState, Status};
use informer_core::__private::informer::{AnyMachine, is_headway};
use informer_core::informer::Notice;
use informer_core::reflector::Phase;
use informer_core::wire::Request;

/// An informer's `tracing` span, and what has been reported so far.
#[derive(Default)]
pub(super) struct Reporter {
    /// `None` until the driver's first event.
    span: Option<Arc<Span>>,
    /// Limits the warnings about objects that do not decode.
    undecodable: UndecodableLog,
    /// The observer was last notified that handlers are applying backpressure.
    reported_blocked: bool,
}

impl Reporter {
    /// Opens the span. That calls the `tracing` subscriber, which is user code.
    pub(super) fn open_span(&mut self, status: &Status) {
        self.span = Some(status.span.open(&status.subject));
    }

    pub(super) fn has_span(&self) -> bool {
        self.span.is_some()
    }

    /// Reports a request that the adapter is about to send.
    pub(super) fn report_request(&self, state: &InformerState, request: &Request) {
        if let Some(span) = &self.span {
            span.request(request);
        }
        state.shared.observe(&Observed::Request(request));
    }

    /// Publishes a notice of the state machine, and wakes the callers that wait for a sync.
    pub(super) fn report_notice(&mut self, state: &InformerState, handlers: &Handlers, notice: &Notice) {
        self.update_status(state, handlers, notice);
        if is_reported(&state.status, notice) {
            self.log(state, notice);
            state.shared.observe(&Observed::Notice { subject: &state.status.subject, notice });
        }
        state.shared.changed.notify();
    }

    /// Notifies the observer when backpressure starts or ends. The driver calls this only when it is idle, so a handler
    /// that has room for a moment and fills up again counts as blocking throughout.
    pub(super) fn report_backpressure(&mut self, state: &InformerState, machine: &dyn AnyMachine) {
        let is_blocked = machine.is_held_up();
        if is_blocked == self.reported_blocked || machine.phase() == Phase::Stopped {
            return;
        }
        self.reported_blocked = is_blocked;

        let subject = &*state.status.subject;
        let handlers = &state.status.blockers();
        let event = if is_blocked { Observed::HeldUp { subject, handlers } } else { Observed::Resumed { subject } };
        state.shared.observe(&event);
    }

    #[allow(clippy::wildcard_enum_match_arm)] // by default, a notice only goes to the log and the observer
    fn update_status(&self, state: &InformerState, handlers: &Handlers, notice: &Notice) {
        let status = &state.status;
        match notice {
            Notice::Phase(phase) => self.enter_phase(status, *phase),
            Notice::Failure(failure) => {
                *status.failure.lock() = Some(failure.clone());
                if failure.code == 403 {
                    status.is_forbidden.store(true, Ordering::Release);
                }
                if !failure.quarantined {
                    status.health.last_failure.store(state.shared.clock.now().as_nanos(), Ordering::Relaxed);
                }
                status.freshness.notify();
            }
            Notice::NotInstalled | Notice::Installed => {
                status.install_changes.fetch_add(1, Ordering::SeqCst);
                handlers.install_changed();
            }
            Notice::Progress(progress) if is_headway(progress) => state.note_first_list_progress(),
            Notice::Synced => {
                status.lifecycle.sync();
                status.freshness.notify();
            }
            _ => {}
        }
    }

    /// Publishes the phase, and clears the last failure if the informer follows the server again.
    fn enter_phase(&self, status: &Status, phase: Phase) {
        *status.phase.lock() = phase;
        if !matches!(phase, Phase::Watching | Phase::Polling) {
            return;
        }

        let last_failure = status.failure.lock().take();
        let was_failing = last_failure.is_some_and(|failure| !failure.quarantined && !failure.is_routine());
        let has_recovered = was_failing && phase == Phase::Watching;
        if has_recovered && let Some(span) = &self.span {
            span.recovered();
        }
    }

    #[allow(clippy::wildcard_enum_match_arm)] // the arms are for the failures that could flood the log
    fn log(&mut self, state: &InformerState, notice: &Notice) {
        let Some(span) = &self.span else { return };
        let InformerState { shared, resource, .. } = state;
        match notice {
            Notice::Failure(failure) if failure.is_routine() => span.in_scope(|| shared.routine_failures.log(failure)),
            Notice::Failure(failure) if failure.quarantined => {
                match self.undecodable.count(shared.clock.now(), failure) {
                    Entry::Warning => span.notice(notice, &shared.server, resource),
                    Entry::Count(count) => span.repeated_undecodable(failure, Some(count)),
                    Entry::Debug => span.repeated_undecodable(failure, None),
                }
            }
            _ => span.notice(notice, &shared.server, resource),
        }
    }
}

/// Whether a notice goes to the log and the observer.
///
/// An auxiliary informer, which the library has added, reports only failures other than a 403. The manager
/// and `follow_kinds` report a missing permission once, and the retries would repeat that for ever.
fn is_reported(status: &Status, notice: &Notice) -> bool {
    !status.is_auxiliary || matches!(notice, Notice::Failure(failure) if failure.code != 403)
}
