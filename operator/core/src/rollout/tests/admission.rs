//! Which calls go ahead, and what a waiting parent reports.

use super::*;
use RolloutPhase::{Complete, Held, Progressing, Released, Repairing, Waiting};

#[test]
fn may_roll_out_decides_by_state_and_annotation() {
    let annotations = ["", "hold", "Hold!", "release:v2", "release:v1"];
    for (stored, expected) in [
        (state(Complete, "v1"), [Waiting, Held, Held, Released, Waiting]),
        (state(Held, "v1"), [Waiting, Held, Held, Released, Waiting]),
        (state(Waiting, "v2"), [Complete; 5]),
        (state(Progressing, "v2"), [Progressing, Progressing, Progressing, Released, Progressing]),
        (state(Repairing, "v1"), [Repairing, Repairing, Repairing, Released, Repairing]),
    ] {
        let phases = annotations.map(|annotation| {
            let mut case = outdated().without_free_slot();
            case.store(&stored);
            case.annotate(annotation);
            case.phase_after(RolloutEvent::MayRollOut)
        });
        assert_eq!(phases, expected, "{stored:?}");
    }
}

#[test]
fn child_is_not_noted_as_unchanged_while_its_namesake_is_unapplied() {
    let applied = StoredChild { is_applied: true, ..child(&SERVICE, 1) };
    let namesake = StoredChild { hash: Some(7), ..child(&SERVICE, 1) };
    let create = write(&SERVICE, 2, Alteration::Create);
    for (services, refused, expected) in [
        (vec![applied.clone()], change(), NotedChild::UpToDate),
        (vec![applied.clone(), applied.clone()], change(), NotedChild::UpToDate),
        (vec![applied.clone(), namesake.clone()], change(), NotedChild::Existed(STORED)),
        (vec![namesake, applied.clone()], change(), NotedChild::Existed(STORED)),
        (vec![applied], create, NotedChild::Existed(STORED)),
    ] {
        let mut case = outdated();
        case.annotate("hold");
        case.children.splice(1.., services);
        assert!(!case.decide(refused).is_allowed);
        assert_eq!(case.state().notes.children["Service/db"], expected, "{:?}", case.children);
    }
}

#[test]
fn earlier_holder_passes_the_limit_only_after_the_repair_timeout() {
    for (phase, unready_for, expected) in [
        (Progressing, 600, "v1 -> v3"),
        (Progressing, 599, "v2 -> v3"),
        (Repairing, 600, "v2 -> v3"),
        (Released, 600, "v2 -> v3"),
    ] {
        let mut case = Fixture::new("v3").without_free_slot();
        // Its edit has waited for long.
        case.set_ready("False", "AwaitingRollout");
        case.now += 1_000;
        case.store(&state(phase, "v1"));
        case.children[0].is_ready = false;
        case.now += unready_for;
        assert_eq!(case.decide(change()).is_allowed, expected == "v1 -> v3");
        assert_eq!(case.state().message(), expected);
    }
}

#[test]
fn edited_parent_waits_and_gives_the_command_that_releases_it() {
    let mut case = outdated().without_free_slot();
    case.edit();
    let obstacle = case.decide(change()).obstacle.unwrap();
    assert_eq!(obstacle.reason(), "AwaitingRollout");
    assert!(
        obstacle.message().ends_with("kubectl annotate --overwrite databases db -n ns informer-rollout=release:v2")
    );
    case.annotate("hold");
    assert_eq!(case.decide(change()).obstacle.unwrap().reason(), "Held");
    assert!(case.candidate().has_pending_edit());
}

#[test]
fn edit_does_not_wait_if_the_parent_is_broken() {
    let mut case = outdated().without_free_slot();
    case.edit();
    case.break_down(600);
    assert_eq!(case.phase_after(change()), Repairing);
}

#[test]
fn edit_that_was_applied_does_not_admit_the_parent_to_the_next_revision() {
    let mut case = Fixture::new("v1").without_free_slot();
    case.edit();
    case.decide(RolloutEvent::MayRollOut);
    case.rules = rules("v2");
    assert_eq!(case.phase_after(RolloutEvent::MayRollOut), Waiting);
}

#[test]
fn generation_from_a_backup_is_replaced() {
    let mut case = outdated().without_free_slot();
    case.store(&RolloutState { generation: Some(9), ..state(Waiting, "v1") });
    case.decide(change());
    assert_eq!(case.state().generation, Some(1));
}

#[test]
fn failed_reconcile_does_not_make_a_parent_a_repair() {
    let mut case = outdated();
    case.set_ready("False", "ReconcileFailed");
    assert_eq!(case.phase_after(change()), Progressing);
}

#[test]
fn failure_is_noted_only_from_before_the_wait() {
    let mut failing = outdated().without_free_slot();
    failing.set_ready("False", "ReconcileFailed");
    assert_eq!(failing.decide(change()).obstacle.unwrap().reason(), "AwaitingRepair");

    let mut waiting = outdated().without_free_slot();
    waiting.decide(change());
    waiting.set_ready("False", "ReconcileFailed");
    assert!(waiting.decide(change()).obstacle.is_none());
}

#[test]
fn pruning_needs_a_slot() {
    assert!(!outdated().without_free_slot().decide(RolloutEvent::Prune).is_allowed);
    assert!(outdated().decide(RolloutEvent::Prune).takes_slot);
}

#[test]
fn parent_without_status_goes_ahead_only_without_a_workload() {
    let mut orphan = child(&SET, 1);
    orphan.is_orphan = true;
    for (children, expected) in [(vec![], Complete), (vec![child(&SERVICE, 1)], Complete), (vec![orphan], Waiting)] {
        let mut case = outdated().without_free_slot();
        case.parent["status"].take();
        case.children = children;
        assert_eq!(case.phase_after(change()), expected);
    }
}

#[test]
fn waiting_parent_without_its_workload_is_not_ready() {
    let mut case = outdated().without_free_slot();
    case.children.remove(0);
    assert_eq!(case.decide(write(&SET, 2, Alteration::Create)).obstacle.unwrap().reason(), "AwaitingRepair");
}

#[test]
fn deleted_child_of_a_waiting_parent_is_created_only_as_it_was() {
    let mut case = outdated().without_free_slot();
    case.decide(change());
    case.children.pop();
    let repair = case.decide(write(&SERVICE, STORED, Alteration::Create));
    assert!(repair.is_allowed && !repair.is_admitted && repair.write.is_none());

    let upgrade = case.decide(write(&SERVICE, 2, Alteration::Create));
    assert!(!upgrade.is_allowed);
    assert_eq!(upgrade.missing, ["Service/db"]);
    assert_eq!(upgrade.obstacle.unwrap().reason(), "AwaitingRepair");
}

#[test]
fn child_that_the_revision_does_not_change_follows_its_inputs_but_no_edit() {
    let mut case = outdated().without_free_slot();
    case.children[1].is_applied = true;
    case.decide(change());
    assert!(case.decide(write(&SERVICE, 5, Alteration::Change)).is_allowed);
    case.edit();
    assert!(!case.decide(write(&SERVICE, 6, Alteration::Change)).is_allowed);
}

#[test]
fn changed_input_of_a_blocked_child_is_reported() {
    let mut case = outdated().without_free_slot();
    assert!(case.decide(change()).obstacle.is_none());
    assert_eq!(case.decide(write(&SET, 3, Alteration::Change)).obstacle.unwrap().reason(), "AwaitingRollout");
    assert!(case.decide(write(&SET, STORED, Alteration::Repair)).is_allowed);
}

#[test]
fn parent_that_skips_may_roll_out_unless_held_but_its_writes_wait() {
    let mut case = admitted().without_free_slot();
    case.children[0].is_applied = false;
    case.decide(skipped());
    assert!(case.decide(RolloutEvent::MayRollOut).is_allowed);
    assert!(!case.decide(change()).is_allowed);
    case.annotate("hold");
    assert!(!case.decide(RolloutEvent::MayRollOut).is_allowed);
}

#[test]
fn parent_whose_reconciler_was_waiting_is_not_ready_while_it_waits_for_a_slot() {
    for (reason, is_ready) in [("Resyncing", false), ("InProgress", true)] {
        let message = "StatefulSet db: 0 of 1 Pods";
        let mut case = outdated().without_free_slot();
        case.set_ready("False", reason);
        case.parent["status"]["conditions"].as_array_mut().unwrap().last_mut().unwrap()["message"] = message.into();
        assert_eq!(case.decide(change()).obstacle.is_none(), is_ready, "{reason}");
    }
}

#[test]
fn repair_that_is_scaled_to_zero_keeps_its_slot_and_says_so() {
    let mut case = outdated();
    case.cache.waiting = 1;
    case.children[0].is_ready = false;
    assert_eq!(case.phase_after(change()), Repairing);
    case.children[0] = StoredChild { is_applied: true, ..child(&SET, 0) };
    assert_eq!(case.decide(complete(true)).obstacle.unwrap().reason(), "RolloutStopped");
    assert_eq!(case.state().phase, Repairing);
}
