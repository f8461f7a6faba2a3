//! Whose fault a failure is, and what that means for the slots.

use super::*;

const FAILED: RolloutEvent = RolloutEvent::End(RolloutEnding::Failed);
const PAUSED: RolloutEvent = RolloutEvent::End(RolloutEnding::Paused);

#[test]
fn holder_is_in_doubt_after_a_skip_a_pause_a_changed_input_or_a_loss() {
    let blame = |prepare: fn(&mut Fixture), event| {
        let mut case = admitted();
        case.break_down(1);
        prepare(&mut case);
        case.trial_after(event).blame
    };
    let readiness = Readiness::in_progress("Unavailable", "");
    let skip = RolloutEvent::End(RolloutEnding::Complete { readiness, has_skipped: true, is_slot_unused: false });
    assert_eq!(blame(|_| {}, FAILED), Blame::Revision);
    assert_eq!(blame(|_| {}, skip), Blame::InDoubt);
    assert_eq!(blame(|_| {}, PAUSED), Blame::InDoubt);
    assert_eq!(blame(|case| case.change_input(true), FAILED), Blame::InDoubt);
    assert_eq!(blame(|case| case.has_lost_child = true, FAILED), Blame::InDoubt);
}

#[test]
fn parent_whose_reconciles_have_failed_before_its_turn_is_in_doubt() {
    let mut case = outdated();
    case.set_ready("False", "ReconcileFailed");
    assert_eq!(case.trial_after(change()).blame, Blame::InDoubt);
}

#[test]
fn restart_for_a_changed_input_is_no_relapse() {
    let mut case = completed();
    case.change_input(true);
    case.decide(change());
    assert_eq!(case.phase_after(complete(false)), RolloutPhase::Complete);
}

#[test]
fn relapse_narrows_the_limit_unless_it_looks_like_an_eviction_in_a_proven_rollout() {
    assert!(completed().trial_after(complete(false)).setback.is_failure());
    assert!(completed().proven().trial_after(FAILED).setback.is_failure());
    assert!(!completed().proven().trial_after(complete(false)).setback.is_failure());
}

#[test]
fn sentinel_that_has_crashed_relapses_although_it_is_ready() {
    let mut case = completed();
    case.slots.report_crash(case.key.clone());
    assert_eq!(case.phase_after(complete(true)), RolloutPhase::Progressing);
}

#[test]
fn paused_holder_that_fails_retakes_its_slot_until_the_revision_is_proven() {
    for (mut case, expected) in [(admitted(), RolloutPhase::Progressing), (admitted().proven(), RolloutPhase::Waiting)]
    {
        assert_eq!(case.phase_after(PAUSED), RolloutPhase::Waiting);
        case.break_down(1);
        assert_eq!(case.phase_after(PAUSED), expected);
    }
}

#[test]
fn release_that_stops_the_pods_of_an_untouched_parent_keeps_its_slot_even_if_it_is_proven() {
    let mut case = admitted().proven();
    case.children[0].has_pods = false;
    assert_eq!(case.phase_after(complete(true)), RolloutPhase::Progressing);
}

#[test]
fn edit_that_prunes_the_workload_frees_the_slot_and_is_no_success() {
    let mut case = outdated();
    case.edit();
    case.decide(RolloutEvent::Prune);
    assert_eq!(case.phase_after(complete(true)), RolloutPhase::Complete);
    assert!(!case.state().notes.trial.is_success());
}

fn behind_a_doubtful_holder() -> Fixture {
    let mut case = outdated();
    case.cache.roles.push("Doubtful");
    case
}

#[test]
fn spare_slot_is_for_a_parent_with_pods_while_the_revision_is_unproven() {
    assert_eq!(behind_a_doubtful_holder().trial_after(change()).slot, Slot::Spare);
    assert!(!behind_a_doubtful_holder().proven().without_free_slot().decide(change()).is_allowed);
    let mut case = behind_a_doubtful_holder();
    case.children[0].has_pods = false;
    assert!(!case.decide(change()).is_allowed);
}

#[test]
fn edited_spare_parent_loses_its_slot_once_another_has_proven_the_revision() {
    let mut case = behind_a_doubtful_holder();
    case.decide(change());
    case.edit();
    case.break_down(600);
    assert_eq!(case.phase_after(complete(false)), RolloutPhase::Progressing);
    let mut case = case.proven();
    assert_eq!(case.phase_after(complete(false)), RolloutPhase::Repairing);
    assert_eq!(case.cache.count("Blamed"), 0);
}

#[test]
fn waiting_parents_are_woken_once_to_name_a_canary_that_blocks_free_slots() {
    let mut case = outdated();
    case.rules = RolloutRules::new(Rollout::new("v2").max_parents(3));
    case.cache.roles = vec!["Doubtful", "Canary"];
    case.edit();
    assert!(!case.decide(change()).is_allowed);
    assert_eq!([case.wake().len(), case.wake().len()], [1, 0]);
    assert_eq!(case.with_slots(|slots, census| slots.blockers(census)), [Key::new("ns", "other")].into());
}

#[test]
fn relapsed_parent_keeps_its_slot_without_pods_unless_it_had_none_at_its_relapse() {
    for (had_pods, expected) in [(true, RolloutPhase::Progressing), (false, RolloutPhase::Complete)] {
        let mut case = completed();
        case.children[0].has_pods = had_pods;
        case.decide(complete(false));
        case.children[0].has_pods = false;
        case.now += 3_600;
        assert_eq!(case.phase_after(complete(true)), expected);
    }
}
