//! What makes a waiting parent unready, and when it stops waiting.

use super::*;

fn waiting() -> Fixture {
    let mut case = outdated().without_free_slot();
    assert!(case.decide(change()).obstacle.is_none());
    case
}

#[test]
fn changed_input_is_withheld_unless_every_step_that_can_use_it_has_run() {
    for (was_read, has_later_child, is_withheld) in [(true, false, false), (false, false, true), (true, true, true)] {
        let mut case = waiting();
        case.children[1].takes_inputs = has_later_child;
        case.change_input(was_read);
        assert_eq!(case.decide(change()).obstacle.is_some(), is_withheld);
    }
}

#[test]
fn changed_input_of_a_parent_without_pods_waits_only_for_the_repair_timeout() {
    let mut case = waiting();
    case.children[0].has_pods = false;
    case.change_input(false);
    assert!(!case.decide(change()).is_allowed);
    case.now += 600;
    assert!(case.decide(change()).is_allowed);
}

#[test]
fn edit_whose_reconcile_was_interrupted_is_withheld() {
    let mut case = outdated().without_free_slot();
    case.edit();
    case.store(&RolloutState { generation: Some(2), ..state(RolloutPhase::Complete, "v1") });
    assert_eq!(case.decide(change()).obstacle.unwrap().reason(), "AwaitingRepair");
}

#[test]
fn child_that_has_lost_a_field_is_named() {
    let mut case = waiting();
    case.children[1].owned_fields = 9;
    assert!(case.decide(change()).obstacle.is_none());
    case.children[1].owned_fields = 8;
    assert!(case.decide(change()).obstacle.unwrap().message().starts_with("Service/db was edited"));
}

#[test]
fn failure_before_the_wait_keeps_the_parent_unready() {
    let mut case = outdated().without_free_slot();
    case.set_ready("False", "ReconcileFailed");
    assert!(case.decide_only(&change()).obstacle.is_some());
}

#[test]
fn missing_child_stays_noted_at_the_next_revision() {
    let mut case = waiting();
    case.children.pop();
    case.rules = rules("v3");
    assert_eq!(case.decide(change()).missing, ["Service/db"]);
}

/// It has this many further Services, and waits for a slot.
fn waiting_with_services(count: usize) -> Fixture {
    let mut case = outdated().without_free_slot();
    let service = |number| StoredChild { id: format!("Service/s{number:04}"), owned_fields: 9, ..child(&SERVICE, 1) };
    case.children.extend((0..count).map(service));
    assert!(case.decide(change()).obstacle.is_none());
    case
}

fn creation(child: StoredChild) -> RolloutEvent {
    RolloutEvent::Write(ChildWrite { id: child.id, hash: STORED, alteration: Alteration::Create })
}

#[test]
fn last_of_many_children_is_repaired_in_the_wait() {
    let mut case = waiting_with_services(70);
    let deleted = case.children.pop().unwrap();
    assert_eq!(case.decide(change()).missing, ["Service/s0069"]);
    assert!(case.decide(creation(deleted)).is_allowed);
}

#[test]
fn last_of_many_children_is_named_if_it_has_lost_a_field() {
    let mut case = waiting_with_services(70);
    case.children.last_mut().unwrap().owned_fields = 8;
    assert!(case.decide(change()).obstacle.unwrap().message().starts_with("Service/s0069 was edited"));
}

#[test]
fn loss_of_a_child_that_the_notes_have_no_room_for_is_reported() {
    let mut case = waiting_with_services(700);
    let deleted = case.children.pop().unwrap();
    for event in [change(), creation(deleted.clone())] {
        let obstacle = case.decide(event).obstacle.unwrap();
        assert_eq!(obstacle.reason(), "AwaitingRepair");
        assert!(obstacle.message().starts_with("one of its 702 children is missing"), "{}", obstacle.message());
    }
    case.children.push(deleted);
    assert!(case.decide(change()).obstacle.is_none());
}
