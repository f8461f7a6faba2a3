use super::*;
use serde_json::json;

fn rules() -> RolloutRules {
    RolloutRules::new(Rollout::new("v2"))
}

fn state(phase: Phase, completed: &str, generation: i64) -> RolloutState {
    RolloutState { phase, completed: completed.into(), target: "v2".into(), generation: Some(generation), since: 1_000 }
}

fn candidate<'a>(state: Option<&'a RolloutState>, annotation: Option<&'a str>) -> Candidate<'a> {
    Candidate { state, annotation, generation: Some(3), has_children: true }
}

#[test]
fn gate_decides_by_state_annotation_and_edit() {
    use Admittance::{Edited, Hold, NeedsSlot, Pass};
    use Phase::{Complete, Held, Progressing, Released, Repairing, Waiting};
    let annotations = [None, Some("hold"), Some("Hold!"), Some("release:v2"), Some("release:v1")];
    for (state, expected) in [
        (None, [NeedsSlot, Hold, Hold, Pass(Released), NeedsSlot]),
        (Some(state(Complete, "v1", 3)), [NeedsSlot, Hold, Hold, Pass(Released), NeedsSlot]),
        (Some(state(Held, "v1", 2)), [Edited, Hold, Hold, Pass(Released), Edited]),
        (Some(state(Waiting, "v1", 9)), [NeedsSlot, Hold, Hold, Pass(Released), NeedsSlot]),
        (Some(state(Waiting, "v2", 3)), [Pass(Complete); 5]),
        (Some(state(Progressing, "v2", 3)), [Progressing, Progressing, Progressing, Released, Progressing].map(Pass)),
        (Some(state(Repairing, "v1", 3)), [Repairing, Repairing, Repairing, Released, Repairing].map(Pass)),
    ] {
        assert_eq!(
            annotations.map(|annotation| rules().admit(&candidate(state.as_ref(), annotation))),
            expected,
            "{state:?}"
        );
    }
    assert_eq!(rules().admit(&Candidate { has_children: false, ..candidate(None, None) }), Pass(Complete));
}

#[test]
fn parent_that_is_still_changing_is_not_admitted_to_a_further_revision() {
    use Admittance::{Hold, NeedsSlot, Pass};
    let rules = RolloutRules::new(Rollout::new("v3"));
    for (phase, expected) in [
        (Phase::Progressing, [Pass(Phase::Progressing), Hold]),
        (Phase::Repairing, [NeedsSlot, Hold]),
        (Phase::Released, [NeedsSlot, Hold]),
    ] {
        let state = state(phase, "v1", 3);
        assert_eq!([None, Some("hold")].map(|annotation| rules.admit(&candidate(Some(&state), annotation))), expected);
        assert_eq!(rules.enter(&candidate(Some(&state), None), Phase::Waiting).unwrap().message(), "v2 -> v3");

        let admitted = rules.enter(&candidate(Some(&state), None), Phase::Repairing).unwrap();
        let parent = admitted.patch(&state.patch(&json!({}), "RolledOut", 1), "RolledOut", 2);
        assert_eq!(rules.state(&parent).unwrap().since, 2);
    }
}

#[test]
fn edit_that_has_passed_the_gate_does_not_admit_the_parent_to_the_next_revision() {
    let passed = rules().enter(&candidate(Some(&state(Phase::Complete, "v2", 2)), None), Phase::Complete);
    assert_eq!(RolloutRules::new(Rollout::new("v3")).admit(&candidate(passed.as_ref(), None)), Admittance::NeedsSlot);
}

#[test]
fn failure_counts_as_a_setback_only_from_before_the_wait() {
    let has_setback = |reason: &str, phase| {
        let parent = json!({"status": {"conditions": [{"type": "Ready", "status": "False", "reason": reason}]}});
        Setback::of(&parent, Some(&state(phase, "v1", 1))).is_some()
    };
    assert!(
        has_setback("ReconcileFailed", Phase::Complete) && has_setback(Setback.readiness().reason(), Phase::Waiting)
    );
    assert!(!has_setback("ReconcileFailed", Phase::Waiting) && !has_setback("Updating", Phase::Complete));
}

#[test]
fn edit_is_remembered_while_the_parent_is_held() {
    let held = rules().enter(&candidate(Some(&state(Phase::Complete, "v1", 2)), None), Phase::Held).unwrap();
    assert_eq!(held, state(Phase::Held, "v1", 2));
    assert_eq!(rules().enter(&candidate(Some(&held), None), Phase::Held), None);
    let restored = state(Phase::Waiting, "v1", 9);
    assert_eq!(rules().enter(&candidate(Some(&restored), None), Phase::Waiting).unwrap().generation, Some(3));
}

#[test]
fn only_a_parent_that_was_broken_before_loses_its_slot() {
    let left = |phase, seconds| rules().slot_time(&state(phase, "v1", 1), Duration::from_secs(seconds));
    assert_eq!([left(Phase::Repairing, 1_599), left(Phase::Repairing, 1_600)], [Some(Duration::from_secs(1)), None]);
    assert!(left(Phase::Progressing, u64::MAX).is_some() && left(Phase::Released, 0).is_none());
}

#[test]
fn condition_format_is_stable() {
    let stored = |status: &str, reason: &str, message: &str, time: &str| json!({"type": "RolledOut", "status": status, "reason": reason, "message": message, "observedGeneration": 3, "lastTransitionTime": time});
    let other = json!({"type": "Other", "extra": 1});
    let mut parent = json!({"metadata": {"resourceVersion": "7"}, "status": {"conditions": [other]}});
    for (now, (phase, expected)) in (1..).zip([
        (Phase::Waiting, stored("False", "Waiting", "v1 -> v2", "1970-01-01T00:00:01Z")),
        (Phase::Held, stored("False", "Held", "v1 -> v2", "1970-01-01T00:00:01Z")),
        (Phase::Progressing, stored("Unknown", "Progressing", "v1 -> v2", "1970-01-01T00:00:03Z")),
        (Phase::Repairing, stored("Unknown", "Repairing", "v1 -> v2", "1970-01-01T00:00:03Z")),
        (Phase::Released, stored("Unknown", "Released", "v1 -> v2", "1970-01-01T00:00:03Z")),
        (Phase::Complete, stored("True", "Complete", "v2", "1970-01-01T00:00:06Z")),
    ]) {
        let state = state(phase, if phase == Phase::Complete { "v2" } else { "v1" }, 3);
        parent = state.patch(&parent, "RolledOut", now);
        assert_eq!(parent, json!({"metadata": {"resourceVersion": "7"}, "status": {"conditions": [other, expected]}}));
        assert!(state.is_kept_in(rules().state(&parent).as_ref()));
    }
    parent["status"]["conditions"][1]["observedGeneration"].take();
    assert!(!state(Phase::Complete, "v2", 3).is_kept_in(rules().state(&parent).as_ref()));
}

#[test]
fn revision_that_cannot_be_stored_is_refused() {
    let is_valid = |revision: &str| RolloutRules::new(Rollout::new(revision)).check().is_ok();
    assert!(is_valid("1.2.3+sha256:ab->") && is_valid(&"x".repeat(128)));
    assert!(!["", "none", "a b", "a\n", &"x".repeat(129)].into_iter().any(is_valid));
}

/// Parents that commit 9c0085d wrote to a real server, in a rollout from `v1` to `v2-bad`. Never regenerate the file; add one
/// for a new release.
#[test]
fn conditions_of_release_9c0085d_keep_their_meaning() {
    use Admittance::{Hold, NeedsSlot, Pass};
    use Phase::{Complete, Held, Progressing, Released, Repairing, Waiting};
    const ADMITTED_AT: u64 = 1_798_352_347;
    let rules = RolloutRules::new(Rollout::new("v2-bad"));
    let expected = [
        (Complete, "v2-bad", ADMITTED_AT, Pass(Complete), None),
        (Progressing, "v1", ADMITTED_AT, Pass(Progressing), Some(Duration::MAX)),
        (Repairing, "v1", ADMITTED_AT, Pass(Repairing), Some(Duration::from_secs(600))),
        (Released, "v1", ADMITTED_AT, Pass(Released), None),
        (Waiting, "v1", ADMITTED_AT - 1, NeedsSlot, None),
        (Held, "v1", ADMITTED_AT - 1, Hold, None),
    ];
    let lines = include_str!("9c0085d.jsonl").lines();
    assert_eq!(lines.clone().count(), expected.len());
    for (line, (phase, completed, since, admittance, slot_time)) in lines.zip(expected) {
        let parent: Value = serde_json::from_str(line).unwrap();
        let state = rules.state(&parent).unwrap();
        let target = "v2-bad".into();
        assert_eq!(state, RolloutState { phase, completed: completed.into(), target, generation: Some(1), since });
        let annotation = parent["metadata"]["annotations"][ROLLOUT_ANNOTATION].as_str();
        let candidate = Candidate { generation: Some(1), ..candidate(Some(&state), annotation) };
        assert_eq!(rules.admit(&candidate), admittance, "{phase:?}");
        assert_eq!(rules.slot_time(&state, Duration::from_secs(ADMITTED_AT)), slot_time, "{phase:?}");
        assert_eq!(rules.enter(&candidate, phase), None, "{phase:?} needs no write");
        assert_eq!(Setback::of(&parent, Some(&state)), None, "{phase:?}");
    }
}
