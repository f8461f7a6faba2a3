//! The creation note, and the states that may be written with the status.

use super::*;

/// It has its workload but no status, as after a crash, and no slot is free.
fn interrupted(note: &str) -> Fixture {
    let mut case = outdated().without_free_slot();
    case.parent = json!({"metadata": {"uid": "u1", "generation": 1, "annotations": {"informer-note-revision": note}}});
    case.children.truncate(1);
    case
}

fn creation() -> RolloutEvent {
    write(&SERVICE, STORED, Alteration::Create)
}

#[test]
fn creation_note_is_only_for_a_new_parent_that_is_not_held() {
    let mut case = interrupted("");
    assert_eq!(case.rules.creation_note("u1", &case.candidate()), None);
    case.children.clear();
    assert_eq!(case.rules.creation_note("u1", &case.candidate()).unwrap(), "1 u1 RolledOut v2");
    case.annotate("hold");
    assert_eq!(case.rules.creation_note("u1", &case.candidate()), None);
}

#[test]
fn noted_parent_gets_its_other_children_without_a_slot() {
    let mut case = interrupted("1 u1 RolledOut v2");
    assert_eq!(case.rules.counted_phase(&case.candidate()), RolloutPhase::Complete);
    let decision = case.decide(creation());
    assert!(decision.is_admitted && decision.may_write_later && !decision.takes_slot);
    assert!(case.rules.is_current(&case.candidate()));
}

#[test]
fn note_of_another_parent_controller_revision_or_format_is_ignored() {
    for note in ["1 u0 RolledOut v2", "1 u1 Backups v2", "1 u1 RolledOut v1", "2 u1 RolledOut v2", "1 u1 RolledOut", ""]
    {
        let decision = interrupted(note).decide(creation());
        assert!(!decision.is_allowed && !decision.may_write_later, "{note}");
    }
}

#[test]
fn note_is_ignored_once_the_parent_has_a_state() {
    let mut case = interrupted("1 u1 RolledOut v2");
    case.store(&state(RolloutPhase::Complete, "v3"));
    assert!(!case.decide(change()).is_allowed);
}

#[test]
fn only_the_generation_of_a_complete_parent_may_be_written_later() {
    let mut case = outdated();
    assert!(!case.decide(change()).may_write_later);
    case.edit();
    assert!(!case.decide_only(&change()).may_write_later, "it holds a slot");

    let mut case = Fixture::new("v1");
    case.edit();
    assert!(case.decide(change()).may_write_later);

    let mut case = interrupted("");
    case.children.clear();
    let decision = case.decide(creation());
    assert!(decision.write.is_some() && !decision.may_write_later, "it is new, and has no note");
}

#[test]
fn parent_that_waits_keeps_the_revision_of_its_note() {
    let state = interrupted("1 u1 RolledOut v1").decide(change()).write.unwrap();
    assert_eq!((state.phase, state.message().as_str()), (RolloutPhase::Waiting, "v1 -> v2"));
}

#[test]
fn generation_from_a_backup_is_corrected_by_a_write_of_its_own() {
    let mut case = completed();
    case.parent["status"]["conditions"][0]["observedGeneration"] = 99.into();
    let decision = case.decide(change());
    assert!(!decision.may_write_later);
    assert_eq!(decision.write.unwrap().generation, case.parent["metadata"]["generation"].as_i64());
}

#[test]
fn edited_status_of_a_complete_condition_is_written_again() {
    let mut case = completed();
    assert_eq!(case.decide(change()).write, None);
    case.parent["status"]["conditions"][0]["status"] = "False".into();
    let decision = case.decide(change());
    assert!(!decision.may_write_later);
    assert_eq!(decision.write.unwrap().phase, RolloutPhase::Complete);
}
