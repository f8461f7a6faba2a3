use super::*;

const SECOND: Duration = Duration::from_secs(1);

fn facts(returned: Result<End, Verdict>) -> ReconcileFacts {
    ReconcileFacts {
        returned,
        failed_call: None,
        is_transient: false,
        failing_for: Duration::ZERO,
        is_namespace_terminating: false,
        awaits_deletion: false,
        awaits_rollout: false,
        was_refused_a_slot: false,
    }
}

fn failures() -> [Verdict; 5] {
    [
        Verdict::Retry("boom".into()),
        Verdict::RetryAfter("boom".into(), SECOND),
        Verdict::GiveUp("boom".into()),
        Verdict::Panicked("boom".into()),
        Verdict::CutShort(SECOND),
    ]
}

fn ready(facts: ReconcileFacts) -> Option<String> {
    let conclusion = Conclusion::of(facts);
    let ready = conclusion.ready(conclusion.needs_children().then(Readiness::ready))?;
    Some(format!("{} {}: {}", ready.status, ready.reason, ready.message))
}

#[test]
fn only_a_complete_reconcile_without_a_failed_call_prunes_or_looks_ready() {
    let ends = [End::complete(), End::waiting("NoInput", "no input"), End::paused()];
    for returned in ends.map(Ok).into_iter().chain(failures().map(Err)) {
        for flags in 0..32 {
            let [has_failed_call, is_transient, is_old, is_namespace_terminating, awaits_rollout] =
                core::array::from_fn(|bit| flags & (1 << bit) != 0);
            let conclusion = Conclusion::of(ReconcileFacts {
                returned: returned.clone(),
                failed_call: has_failed_call.then(|| "refused".into()),
                is_transient,
                failing_for: if is_old { TRANSIENT_FAILURE_TIME } else { Duration::ZERO },
                is_namespace_terminating,
                awaits_deletion: false,
                awaits_rollout,
                was_refused_a_slot: false,
            });
            let has_failed = returned.is_err() || has_failed_call;
            let may_prune = returned == Ok(End::complete()) && !has_failed && !awaits_rollout;
            assert_eq!(matches!(conclusion, Conclusion::Complete(_)), may_prune, "{returned:?} {flags}");
            let ready = conclusion.ready(Some(Readiness::ready()));
            assert!(ready.is_some() || (is_transient && !is_old), "{returned:?} {flags}");
            if has_failed {
                assert!(!ready.is_some_and(|ready| ready.is_true()), "{returned:?} {flags}");
                assert_ne!(conclusion.verdict(), Verdict::Done, "{returned:?} {flags}");
            }
        }
    }
}

#[test]
fn cleanup_that_awaits_a_child_waits_even_if_it_wraps_or_ignores_the_error() {
    let awaiting =
        |returned| ReconcileFacts { failed_call: Some("a child".into()), awaits_deletion: true, ..facts(returned) };
    for returned in [Ok(End::complete()), Err(Verdict::Retry("wrapped".into()))] {
        assert_eq!(ready(awaiting(returned)).unwrap(), "False Terminating: a child");
    }
    assert!(ready(awaiting(Err(Verdict::Panicked("boom".into())))).unwrap().starts_with("False ReconcileFailed"));
}

#[test]
fn ready_names_the_cause() {
    let expected = ["boom", "boom", "boom", "the reconciler panicked: boom", "the reconcile timed out after 1s"];
    for (verdict, message) in failures().into_iter().zip(expected) {
        assert_eq!(ready(facts(Err(verdict))), Some(format!("False ReconcileFailed: {message}")));
    }
    assert_eq!(ready(facts(Ok(End::waiting("NoInput", "none")))).unwrap(), "False NoInput: none");
    assert_eq!(ready(facts(Ok(End::paused()))).unwrap(), "Unknown Paused: the reconciler is paused");
    let ignored = ReconcileFacts { failed_call: Some("refused".into()), ..facts(Ok(End::complete())) };
    assert_eq!(ready(ignored).unwrap(), "False ReconcileFailed: refused");
}

#[test]
fn conflict_leaves_ready_alone_only_while_it_is_recent_and_retried_at_once() {
    let conflict = |verdict, failing_for| ReconcileFacts { is_transient: true, failing_for, ..facts(Err(verdict)) };
    let [retry, others @ ..] = failures();
    assert_eq!(ready(conflict(retry.clone(), 4 * SECOND)), None);
    assert!(ready(conflict(retry, 5 * SECOND)).is_some());
    for verdict in others {
        assert!(ready(conflict(verdict, Duration::ZERO)).is_some());
    }
}

#[test]
fn error_after_a_refused_slot_is_no_failure_unless_another_call_has_failed() {
    let refused = |verdict| ReconcileFacts { awaits_rollout: true, was_refused_a_slot: true, ..facts(Err(verdict)) };
    let [others @ .., timeout] = failures();
    for verdict in others {
        assert_eq!(Conclusion::of(refused(verdict.clone())), Conclusion::AwaitingRollout(None));
        let failed = ReconcileFacts { failed_call: Some("403".into()), ..refused(verdict.clone()) };
        assert_eq!(Conclusion::of(failed), Conclusion::Failed(verdict));
    }
    assert_eq!(Conclusion::of(refused(timeout.clone())), Conclusion::Failed(timeout));
}

#[test]
fn every_end_can_requeue_and_waiting_always_does() {
    for end in [End::complete(), End::waiting("A", "b"), End::paused()] {
        assert_eq!(Conclusion::of(facts(Ok(end.requeue_after(SECOND)))).verdict(), Verdict::RequeueAfter(SECOND));
    }
    assert_eq!(Conclusion::of(facts(Ok(End::waiting("A", "b")))).verdict(), Verdict::RequeueAfter(60 * SECOND));
    assert_eq!(Conclusion::of(facts(Ok(End::complete()))).verdict(), Verdict::Done);
}

#[test]
fn cleanup_gives_up_only_after_its_deadline_and_a_fair_try() {
    let hour = 3_600 * SECOND;
    let waiting = Conclusion::of(facts(Ok(End::waiting("NoSecret", "it is gone"))));
    assert_eq!(waiting.after_cleanup(None, 9 * hour, 9 * hour), AfterCleanup::Wait(None));
    assert_eq!(waiting.after_cleanup(Some(hour), hour - SECOND, hour), AfterCleanup::Wait(Some(SECOND)));
    assert_eq!(waiting.after_cleanup(Some(hour), 9 * hour, SECOND), AfterCleanup::Wait(Some(59 * SECOND)));
    let warning = "gave up the cleanup after 3600s, so resources may be left: NoSecret: it is gone";
    assert_eq!(waiting.after_cleanup(Some(hour), hour, 60 * SECOND), AfterCleanup::GiveUp(warning.into()));
    assert_eq!(Conclusion::Paused(None).after_cleanup(Some(SECOND), hour, hour), AfterCleanup::Wait(None));
    assert_eq!(Conclusion::Complete(None).after_cleanup(None, SECOND, SECOND), AfterCleanup::RemoveFinalizer);
}
