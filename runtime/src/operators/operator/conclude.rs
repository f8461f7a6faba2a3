//! Ends a [`Run`] as the core's [`Conclusion`] says: prunes, removes the finalizer, and writes the status.

use super::migrate::is_rejection;
use super::prune::prune;
use super::readiness::readiness;
use super::records::UnsavedReport;
use super::rollout;
use super::rollout_repairs::restore_missing_children;
use super::run::{Run, write_report};
use super::session::Session;
use super::state::OperatorState;
use crate::error::Error;
use informer_core::__private::{Conclusion, ProgressDelay, ReconcileFacts, RolloutEnding, StatusReport};
use informer_core::controller::{End, Readiness, Verdict};
use informer_core::object::Condition;
use informer_core::time::Duration;
use informer_core::{Escaped, Key};
use serde_json::Value;

impl OperatorState {
    /// Takes the run of `key`, once the user's function has ended.
    pub(crate) fn take_run(&self, key: &Key) -> Option<Run> {
        self.records.lock().get_mut(key)?.run.take().map(|run| *run)
    }

    /// Reports in the status that the run of `key` is past its deadline. It cannot be cancelled, so it ends later.
    pub(crate) fn report_overdue(&self, key: &Key, deadline: Duration) {
        let Some(run) = self.records.lock().get(key).and_then(|record| record.run.clone()) else { return };
        run.client.clone().spawn(Box::pin(async move {
            let ready = Conclusion::Failed(Verdict::CutShort(deadline)).ready(None);
            let report = run.scope.progress().lock().report.clone();
            write_report(&run.session()?, &*run.parent, &report, ready).await.map(drop)
        }));
    }
}

impl Run {
    /// Ends the run. `verdict` is that of the user's function. Returns what the queue does with the key.
    pub(crate) async fn conclude(self, verdict: Verdict) -> Verdict {
        let session = match self.session() {
            Ok(session) => session,
            Err(error) => return Verdict::Retry(error.to_string()),
        };
        let mut conclusion = self.decide(&session, verdict);
        let mut children = None;
        match self.carry_out(&session, &conclusion).await {
            Ok(Effect::Removed) => return Verdict::Done,
            Ok(Effect::Children(readiness)) => children = Some(readiness),
            Ok(Effect::None) => {}
            Err(error) => {
                self.scope.progress().lock().fail(&error);
                conclusion = self.decide_after(&session, conclusion, &error);
                if conclusion.needs_children() {
                    children = readiness(Some(&*self.scope), &session.parent.reference.uid).ok();
                }
            }
        }
        self.note_in_plan(&conclusion);
        let verdict = self.write_status(&session, &conclusion, children).await;
        self.count_failure(&session, &conclusion);
        verdict
    }

    /// Ends the run of a reconciler that calls `may_roll_out` itself, and has returned before it although its parent is changing.
    pub(crate) async fn conclude_before_may_roll_out(self, verdict: Verdict) -> Verdict {
        let result = async { rollout::end(&self.session()?, RolloutEnding::Paused).await };
        result.await.map_or_else(|error| Verdict::Retry(error.to_string()), |()| verdict)
    }

    /// Keeps the fields that were reported but not written, for the next run. Call it however this one has ended.
    pub(crate) fn keep_unsaved_report(&self) {
        let report = std::mem::take(&mut self.scope.progress().lock().report);
        let was_refused = self.scope.progress().lock().is_report_refused;
        if let Some(state) = self.scope.state().filter(|_| report.has_unsaved_fields()) {
            let mut fields = Value::Null;
            report.restore_unsaved(&mut fields);
            // The log is the only record of them if this process ends.
            tracing::warn!(
                "{}: these status fields are not stored yet: {}",
                Escaped(self.scope.key()),
                Escaped(&fields)
            );
            let parent_uid = self.parent.identity().0.to_string();
            let unsaved = UnsavedReport { parent_uid, generation: self.parent.generation(), report, was_refused };
            state.record(self.scope.key(), |record| record.unsaved = Some(Box::new(unsaved)));
        }
    }

    fn decide(&self, session: &Session, verdict: Verdict) -> Conclusion {
        let since = session.state.record(self.scope.key(), |record| record.failing_since);
        let now = self.scope.controller().map(|controller| controller.now());
        let progress = self.scope.progress().lock();
        let returned: Result<End, Verdict> = progress.end.clone().filter(|_| verdict == Verdict::Done).ok_or(verdict);
        let failed_call = progress.failed_call.as_ref();
        Conclusion::of(ReconcileFacts {
            returned,
            failed_call: failed_call.map(|call| call.message.clone()),
            is_transient: progress.is_last_request_transient || failed_call.is_some_and(|call| call.is_transient),
            failing_for: now.zip(since).map(|(now, since)| now.since(since)).unwrap_or_default(),
            is_namespace_terminating: failed_call.is_some_and(|call| call.is_namespace_terminating),
            awaits_rollout: progress.awaits_rollout(),
            was_refused_a_slot: progress.was_refused_a_slot,
        })
    }

    /// Decides again after a step of the conclusion has failed. The reconciler's own failure matters more.
    fn decide_after(&self, session: &Session, earlier: Conclusion, error: &Error) -> Conclusion {
        match earlier {
            Conclusion::Failed(_) => earlier,
            Conclusion::Complete(_)
            | Conclusion::AwaitingRollout(_)
            | Conclusion::Waiting(..)
            | Conclusion::Paused(_)
            | Conclusion::Retrying(_) => self.decide(session, Verdict::Retry(error.to_string())),
        }
    }

    async fn carry_out(&self, session: &Session, conclusion: &Conclusion) -> Result<Effect, Error> {
        if let Some(parent) = &self.deleted {
            let is_removed = self.end_cleanup(session, parent, conclusion).await?;
            return Ok(if is_removed { Effect::Removed } else { Effect::None });
        }
        // Before the status, whose `Ready` shows the rollout that a parent was ready.
        match conclusion {
            Conclusion::Complete(_) => prune(session).await?,
            Conclusion::AwaitingRollout(_) => restore_missing_children(session).await?,
            Conclusion::Waiting(..) => rollout::end(session, RolloutEnding::Waiting).await?,
            Conclusion::Paused(_) => rollout::end(session, RolloutEnding::Paused).await?,
            Conclusion::Failed(_) => rollout::end(session, RolloutEnding::Failed).await?,
            Conclusion::Retrying(_) => {}
        }
        if !conclusion.needs_children() {
            return Ok(Effect::None);
        }
        readiness(Some(&*self.scope), &session.parent.reference.uid).map(Effect::Children)
    }

    async fn write_status(&self, session: &Session, conclusion: &Conclusion, children: Option<Readiness>) -> Verdict {
        let report = self.scope.progress().lock().report.clone();
        let mut ready = conclusion.ready(children);
        if let Some(ready) = &mut ready {
            self.withhold_progress(session, conclusion, ready);
        }
        if ready.is_none() && report.is_empty() && self.scope.progress().lock().rollout_condition.is_none() {
            return conclusion.verdict();
        }
        let Err(error) = write_report(session, &*self.parent, &report, ready).await else {
            session.state.record(self.scope.key(), |record| record.has_warned = false);
            return conclusion.verdict();
        };
        let message = match conclusion.verdict() {
            Verdict::Retry(cause) | Verdict::RetryAfter(cause, _) | Verdict::GiveUp(cause) => {
                format!("{cause}; and its status cannot be written: {error}")
            }
            Verdict::Done | Verdict::RequeueAfter(_) => format!("cannot write the status: {error}"),
            interrupted @ (Verdict::Panicked(_) | Verdict::CutShort(_) | Verdict::Unanswered | _) => {
                return interrupted;
            }
        };
        if !is_rejection(&error) {
            return Verdict::Retry(message);
        }
        // If the server accepts the condition alone, it has refused what the reconciler reported. A retry would report the same.
        let refused = Conclusion::Failed(Verdict::GiveUp(message.clone()));
        if write_report(session, &*self.parent, &StatusReport::default(), refused.ready(None)).await.is_err() {
            // Otherwise nothing would show that the stored `Ready` is outdated.
            if session.state.record(self.scope.key(), |record| !std::mem::replace(&mut record.has_warned, true)) {
                session.warn("StatusNotWritten", "Reconcile", &message).await;
            }
            return Verdict::Retry(message);
        }
        if self.save_accepted_fields(session, &report).await.is_err() {
            return Verdict::Retry(message);
        }
        let mut progress = self.scope.progress().lock();
        progress.is_report_refused = true;
        let is_final = progress.report.has_unsaved_fields() && conclusion.verdict() == Verdict::Done;
        if is_final { refused.verdict() } else { Verdict::Retry(message) }
    }

    /// Keeps the stored message in `ready` if only a child's progress has changed, and schedules the run that writes it.
    fn withhold_progress(&self, session: &Session, conclusion: &Conclusion, ready: &mut Condition) {
        let key = self.scope.key();
        let mut delay = session.state.record(key, |record| std::mem::take(&mut record.progress_delay));
        if conclusion.needs_children()
            && ProgressDelay::applies_to(ready)
            && let Some(ready_type) = session.state.policy.as_ref().and_then(|policy| policy.ready_type.as_deref())
            && let Some(controller) = self.scope.controller()
            && let Ok(parent) = self.parent.masked(ProgressDelay::FIELDS)
            && let Some(left) = delay.withhold(controller.now(), &parent, ready_type, ready)
        {
            session.state.record(key, |record| record.progress_delay = delay);
            controller.enqueue_after(key.clone(), left);
        }
    }

    /// Writes the fields one by one, so that a refused value does not take an id with it.
    async fn save_accepted_fields(&self, session: &Session, report: &StatusReport) -> Result<(), Error> {
        for name in report.unsaved_names() {
            let field = self.scope.progress().lock().report.only(&name);
            match write_report(session, &*self.parent, &field, None).await {
                Err(error) if is_rejection(&error) => {}
                result => _ = result?,
            }
        }
        Ok(())
    }

    fn count_failure(&self, session: &Session, conclusion: &Conclusion) {
        let has_failed = matches!(conclusion, Conclusion::Retrying(_) | Conclusion::Failed(_));
        let now = self.scope.controller().map(|controller| controller.now());
        session.state.record(self.scope.key(), |record| {
            record.failing_since = record.failing_since.or(now).filter(|_| has_failed);
        });
    }

    fn note_in_plan(&self, conclusion: &Conclusion) {
        let Some(plan) = self.scope.plan_entry() else { return };
        match conclusion {
            Conclusion::Paused(_) => plan.mark_paused(),
            Conclusion::Waiting(readiness, _) => {
                plan.mark_incomplete(&format!("the reconciler waits ({}): {readiness}", readiness.reason()));
            }
            // The verdict shows a failure.
            Conclusion::Complete(_)
            | Conclusion::AwaitingRollout(_)
            | Conclusion::Retrying(_)
            | Conclusion::Failed(_) => {}
        }
    }
}

/// What precedes the status.
enum Effect {
    None,
    /// The children have this readiness.
    Children(Readiness),
    /// The finalizer was removed, so the parent may be gone.
    Removed,
}
