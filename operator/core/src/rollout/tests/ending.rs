//! When a parent completes, and when it holds a slot again.

use super::*;
use RolloutPhase::{Complete, Progressing, Released, Repairing, Waiting};

#[test]
fn parent_completes_without_a_slot_unless_a_child_was_skipped() {
    assert_eq!(outdated().without_free_slot().phase_after(complete(false)), Complete);
    assert_eq!(outdated().phase_after(skipped()), Waiting);
}

#[test]
fn holder_keeps_its_slot_until_it_is_ready() {
    let mut case = admitted();
    for ending in [complete(false), RolloutEvent::End(RolloutEnding::Waiting), RolloutEvent::End(RolloutEnding::Failed)]
    {
        assert_eq!(case.phase_after(ending), Progressing);
    }
    assert_eq!(case.phase_after(complete(true)), Complete);
}

#[test]
fn paused_holder_gives_up_its_slot_when_ready_or_released() {
    let paused = || RolloutEvent::End(RolloutEnding::Paused);
    let mut case = admitted();
    case.children[0].is_ready = false;
    assert_eq!(case.phase_after(paused()), Progressing);
    case.annotate("release:v2");
    assert_eq!(case.phase_after(paused()), Released);
    case.children[0].is_ready = true;
    assert_eq!(case.phase_after(paused()), Waiting);
    assert_eq!(case.state().message(), "none -> v2");
}

#[test]
fn held_parent_that_gives_up_its_slot_is_held() {
    let mut case = admitted();
    case.annotate("hold");
    assert_eq!(case.phase_after(skipped()), RolloutPhase::Held);
}

#[test]
fn holder_that_has_lost_its_pods_keeps_its_slot() {
    let mut scaled = admitted();
    scaled.children[0] = child(&SET, 0);
    scaled.children[0].is_applied = true;
    // The cache still has a workload that this reconcile has pruned.
    let mut pruned = admitted();
    pruned.children[0].is_applied = false;
    for mut case in [scaled, pruned] {
        assert_eq!(case.phase_after(complete(true)), Progressing);
        case.annotate("release:v2");
        assert_eq!(case.phase_after(complete(true)), Complete);
    }
}

#[test]
fn parent_without_pods_or_with_an_edit_is_no_success() {
    assert_eq!(completed().limit(), 2);

    let mut edited = admitted();
    edited.edit();
    let mut idle = outdated();
    idle.children[0] = child(&SET, 0);
    idle.decide(change());
    for mut case in [edited, idle] {
        assert_eq!(case.phase_after(complete(true)), Complete);
        assert_eq!(case.limit(), 1);
    }
}

#[test]
fn repair_for_an_earlier_revision_ends_if_nothing_differs() {
    let mut case = Fixture::new("v3");
    case.store(&state(Repairing, "v1"));
    assert_eq!(case.phase_after(complete(false)), Complete);
}

#[test]
fn relapse_narrows_the_limit_and_lasts_until_ready_for_30s() {
    let mut case = relapsed();
    assert_eq!((case.state().message().as_str(), case.limit()), ("v1 -> v2", 1));
    case.now += 100;
    case.set_ready("True", "Ready");
    case.now += 29;
    assert_eq!(case.decide(complete(true)).recheck, Some(Duration::from_secs(1)));
    case.now += 1;
    assert_eq!(case.phase_after(complete(true)), Complete);
    assert_eq!(case.limit(), 2);
}

#[test]
fn relapse_needs_a_failure_without_an_edit_while_others_wait() {
    let exemptions: [fn(&mut Fixture); 3] =
        [Fixture::edit, |case| case.cache.waiting = 0, |case| case.annotate("release:v2")];
    for exempt in exemptions {
        let mut case = completed();
        exempt(&mut case);
        assert_eq!(case.phase_after(complete(false)), Complete);
        assert_eq!(case.phase_after(complete(false)), Complete);
    }
}

#[test]
fn relapse_does_not_depend_on_the_write_of_ready() {
    let mut case = admitted();
    case.set_ready("False", "Unavailable");
    case.decide(complete(true));
    assert_eq!(case.phase_after(complete(false)), Progressing);

    let mut case = completed();
    case.now += 1_000;
    case.decide(complete(false));
    assert_eq!(case.phase_after(complete(true)), Progressing);
}

#[test]
fn lost_write_of_a_relapse_is_repeated_so_that_its_reservation_ends() {
    let mut case = completed();
    assert!(case.decide_only(&complete(false)).takes_slot);
    case.reserve();
    case.slots.begin_term(Duration::ZERO, Vec::new());
    case.decide(RolloutEvent::MayRollOut);
    assert_eq!(case.phase_after(complete(true)), Progressing);
}

#[test]
fn overdue_holder_narrows_the_limit() {
    let mut case = completed();
    assert_eq!(case.limit(), 2);
    case.cache.progressing = 1;
    assert_eq!(case.limit(), 1);
}

#[test]
fn held_parent_does_not_complete_even_if_nothing_differs() {
    let mut case = outdated();
    case.annotate("hold");
    assert_eq!(case.phase_after(complete(true)), RolloutPhase::Held);
}
