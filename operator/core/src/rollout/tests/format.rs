//! The stored conditions, and their meaning for release 0.1.2, which is commit 9c0085d.

use super::*;

#[test]
fn condition_format_is_stable() {
    let stored = |status: &str, reason: &str, message: &str, time: &str| json!({"type": "RolledOut", "status": status, "reason": reason, "message": message, "observedGeneration": 1, "lastTransitionTime": time});
    let other = json!({"type": "Other", "extra": 1});
    let mut parent = json!({"metadata": {"resourceVersion": "7"}, "status": {"conditions": [other]}});
    for (now, (phase, expected)) in (1..).zip([
        (RolloutPhase::Waiting, stored("False", "Waiting", "v1 -> v2", "1970-01-01T00:00:01Z")),
        (RolloutPhase::Held, stored("False", "Held", "v1 -> v2", "1970-01-01T00:00:01Z")),
        (RolloutPhase::Progressing, stored("Unknown", "Progressing", "v1 -> v2", "1970-01-01T00:00:03Z")),
        (RolloutPhase::Repairing, stored("Unknown", "Repairing", "v1 -> v2", "1970-01-01T00:00:03Z")),
        (RolloutPhase::Released, stored("Unknown", "Released", "v1 -> v2", "1970-01-01T00:00:03Z")),
        (RolloutPhase::Complete, stored("True", "Complete", "v2", "1970-01-01T00:00:06Z")),
    ]) {
        let state = state(phase, if phase == RolloutPhase::Complete { "v2" } else { "v1" });
        parent = state.patch(&parent, "RolledOut", now);
        assert_eq!(parent, json!({"metadata": {"resourceVersion": "7"}, "status": {"conditions": [other, expected]}}));
        assert!(state.is_kept_in(rules("v2").state(&parent).as_ref()));
    }
    parent["status"]["conditions"][1]["observedGeneration"].take();
    assert!(!state(RolloutPhase::Complete, "v2").is_kept_in(rules("v2").state(&parent).as_ref()));
}

#[test]
fn admission_to_another_revision_restarts_the_timer() {
    let earlier = state(RolloutPhase::Repairing, "v1");
    let later = RolloutState { target: "v3".into(), ..earlier.clone() };
    let parent = later.patch(&earlier.patch(&json!({}), "RolledOut", 1), "RolledOut", 2);
    assert_eq!(rules("v3").state(&parent).unwrap().since, 2);
}

#[test]
fn notes_format_is_stable() {
    let message = "1 v2 failing skipped running relapsed blocked:StatefulSet/db=00000000000000ff ConfigMap/db=* Role/a=b:c=000000000000000a";
    let notes = Notes {
        was_failing: true,
        has_skipped: true,
        trial: Trial { pods: Pods::Required, setback: Setback::Relapsed, ..Trial::default() },
        first_refused: Some(RefusedWrite { id: "StatefulSet/db".into(), hash: core::num::NonZeroU64::new(255) }),
        children: [("ConfigMap/db".into(), NotedChild::UpToDate), ("Role/a=b:c".into(), NotedChild::Existed(10))]
            .into(),
        ..Notes::default()
    };
    let noted = RolloutState { notes, ..state(RolloutPhase::Waiting, "v1") };
    let parent = noted.patch(&json!({}), "RolledOut", 1);
    let expected = json!({
        "type": "RolledOutNotes", "status": "False", "reason": "Waiting", "message": message, "observedGeneration": 1,
        "lastTransitionTime": "1970-01-01T00:00:01Z",
    });
    assert_eq!(parent["status"]["conditions"][1], expected);
    assert!(noted.is_kept_in(rules("v2").state(&parent).as_ref()));

    let complete = state(RolloutPhase::Complete, "v2").patch(&parent, "RolledOut", 2);
    assert_eq!(items(&complete["status"]["conditions"]).len(), 1);
}

#[test]
fn notes_that_2aa2b9c_does_not_know_are_stable() {
    let blames = [Blame::Revision, Blame::Disruption, Blame::Parent, Blame::WithdrawnRevision];
    for (blame, word) in blames.into_iter().zip(["healthy", "disrupted", "broken", "back"]) {
        let message = format!(
            "1 v2 inherited untouched unsteady spare sentinel failed unready:5 workloads:2 crashed:7 {word} before:a/b=1 \
             fields:Role/a:b:9"
        );
        let trial = Trial {
            blame,
            evidence: Evidence::Success,
            history: History::Crashed,
            slot: Slot::Spare,
            duty: Duty::Sentinel,
            setback: Setback::Failed,
            crashed_at: Some(7),
            ..Trial::default()
        };
        let before = Some("a/b=1".into());
        let fields = [("Role/a:b".into(), 9)].into();
        let notes = Notes {
            failed_in_earlier_slot: true,
            unready_since: Some(5),
            workloads: Some(2),
            before,
            fields,
            ..trial.into()
        };
        assert_eq!(Notes::parse(&message, "v2"), notes);
        assert_eq!(notes.message("v2").unwrap(), message);
    }
}

#[test]
fn trial_keeps_every_combination_of_its_words() {
    let words = ["running", "relapsed", "untouched", "unsteady", "spare", "sentinel", "failed"];
    for set in 1..1 << words.len() {
        let chosen = words.iter().enumerate().filter(|(index, _)| set & (1 << index) != 0).map(|(_, word)| *word);
        let message = format!("1 v2 {}", Vec::from_iter(chosen).join(" "));
        assert_eq!(Notes::parse(&message, "v2").message("v2"), Some(message));
    }
}

#[test]
fn success_ends_with_an_edit_that_2aa2b9c_has_applied() {
    let mut case = completed();
    assert!(case.state().notes.trial.is_success());
    case.parent["status"]["conditions"][0]["observedGeneration"] = 2.into();
    assert!(!case.state().notes.trial.is_success());
}

#[test]
fn notes_ignore_unknown_words_formats_and_revisions() {
    for message in [
        "1 v2 later size=10 Service/db=soon later:Service/db=0a blocked:Service/db=*",
        "2 v2 failing",
        "1 v1 failing",
        "",
    ] {
        assert_eq!(Notes::parse(message, "v2"), Notes::default(), "{message}");
    }
}

#[test]
fn notes_that_release_9c0085d_has_left_behind_are_ignored() {
    let noted = RolloutState { notes: Notes::parse("1 v2 skipped", "v2"), ..state(RolloutPhase::Waiting, "v1") };
    for (member, value) in [("reason", "Progressing"), ("message", "v1 -> v3")] {
        let mut parent = noted.patch(&json!({}), "RolledOut", 1);
        parent["status"]["conditions"][0][member] = value.into();
        assert_eq!(rules("v2").state(&parent).unwrap().notes, Notes::default());
    }
}

#[test]
fn notes_fit_in_a_condition() {
    let mut notes = Notes::default();
    notes.add("Role/with space", NotedChild::UpToDate);
    assert_eq!(notes, Notes::default());
    for index in 0..100 {
        notes.add(&format!("{}/{}/{index:0>253}", "K".repeat(63), "n".repeat(63)), NotedChild::Existed(0));
    }
    notes.set_fields(notes.children.keys().map(|id| (id.clone(), u64::MAX)).collect());
    notes.first_refused = notes.children.keys().next().map(|id| RefusedWrite { id: id.clone(), hash: None });
    notes.before = Some("v".repeat(128));
    assert_eq!((notes.children.len(), notes.fields.len()), (51, 24));
    assert!(notes.message(&"v".repeat(128)).unwrap().len() < 32 * 1_024);
}

/// Parents that commit 9c0085d wrote to a real server, in a rollout from `v1` to `v2-bad`. Never regenerate the file; add one
/// for a new release.
#[test]
fn conditions_of_release_9c0085d_keep_their_meaning() {
    const ADMITTED_AT: u64 = 1_798_352_347;
    let expected = [
        (RolloutPhase::Complete, "v2-bad", ADMITTED_AT, true),
        (RolloutPhase::Progressing, "v1", ADMITTED_AT, true),
        (RolloutPhase::Repairing, "v1", ADMITTED_AT, true),
        (RolloutPhase::Released, "v1", ADMITTED_AT, true),
        (RolloutPhase::Waiting, "v1", ADMITTED_AT - 1, false),
        (RolloutPhase::Held, "v1", ADMITTED_AT - 1, false),
    ];
    let lines = include_str!("../9c0085d.jsonl").lines();
    assert_eq!(lines.clone().count(), expected.len());
    for (line, (phase, completed, since, is_allowed)) in lines.zip(expected) {
        let mut case = Fixture::new("v2-bad").without_free_slot();
        case.parent = serde_json::from_str(line).unwrap();
        let stored = RolloutState { target: "v2-bad".into(), since, ..state(phase, completed) };
        assert_eq!(case.state(), stored);
        assert_eq!(case.rules.counted_phase(&case.candidate()), phase);

        let decision = case.decide(RolloutEvent::MayRollOut);
        assert_eq!(decision.is_allowed, is_allowed, "{phase:?}");
        assert!(!decision.takes_slot && decision.obstacle.is_none(), "{phase:?}");
        // Only a parent that waits gets notes.
        assert_eq!(decision.write.is_some(), !is_allowed, "{phase:?}");
        assert_eq!(RolloutState { notes: Notes::default(), ..case.state() }, stored);
    }
}
