//! What a parent takes from one revision to the next, and back.

use super::*;

impl Fixture {
    fn at(mut self, revision: &str) -> Self {
        self.rules = rules(revision);
        self.slots = Slots::default();
        self.cache.own = self.rules.index_values(&self.parent);
        for child in &mut self.children {
            child.is_applied = false;
        }
        self
    }
}

/// It has failed in its slot at `v2`.
fn victim() -> Fixture {
    let mut case = admitted();
    case.break_down(1);
    case
}

/// It has relapsed at `v2`, is ready at the moment, and waits at `v3`.
fn waiting_heir() -> Fixture {
    let mut case = relapsed().at("v3").without_free_slot();
    assert_eq!(case.phase_after(change()), RolloutPhase::Waiting);
    case
}

#[test]
fn crashes_of_the_last_release_are_no_excuse_for_the_next() {
    let mut case = victim().at("v3");
    case.last_restart = Some(case.now);
    let trial = case.trial_after(change());
    assert!(trial.blame == Blame::Revision && trial.history == History::Steady);
    assert_eq!(case.state().phase, RolloutPhase::Progressing);
}

#[test]
fn edited_victim_stays_in_doubt() {
    let mut case = victim().at("v3");
    case.edit();
    assert_eq!(case.trial_after(change()).blame, Blame::InDoubt);
    case.parent["status"]["conditions"][1]["observedGeneration"] = 2.into();
    assert_eq!(case.at("v4").trial_after(change()).blame, Blame::InDoubt);
}

#[test]
fn holder_whose_reconciles_fail_inherits_its_slot() {
    let mut case = admitted().at("v3").without_free_slot();
    case.set_ready("False", "ReconcileFailed");
    case.decide(change());
    assert!(case.state().notes.failed_in_earlier_slot);
}

#[test]
fn victim_that_waits_for_its_unchanged_workload_keeps_its_slot() {
    let mut case = victim().at("v3");
    case.children[0].is_applied = true;
    assert_eq!(case.phase_after(RolloutEvent::End(RolloutEnding::Waiting)), RolloutPhase::Progressing);
}

#[test]
fn return_to_the_revision_that_has_failed_is_no_completion() {
    assert_eq!(waiting_heir().at("v2").phase_after(complete(false)), RolloutPhase::Progressing);
}

#[test]
fn holders_go_back_without_a_slot_although_they_are_ready() {
    for case in [admitted(), waiting_heir()] {
        assert_eq!(case.at("v1").without_free_slot().phase_after(change()), RolloutPhase::Progressing);
    }
}

#[test]
fn rollback_shows_at_each_step_of_a_parent() {
    assert_eq!(victim().at("v3").cache.count("Returning"), 0);
    assert_eq!(victim().at("v1").cache.count("Returning"), 1);
    let mut case = completed().at("v1");
    assert_eq!(case.cache.count("Returning"), 1);
    case.break_down(1);
    case.decide(change());
    assert_eq!(case.cache.count("Returning"), 1);
    case.children[0].is_applied = true;
    case.decide(complete(true));
    assert_eq!(case.cache.count("Returning"), 0);
}

#[test]
fn way_back_outlasts_a_wait_between_two_slots() {
    let mut paused = admitted();
    paused.decide(RolloutEvent::End(RolloutEnding::Paused));
    for case in [paused, victim()] {
        let mut case = case.at("v3").without_free_slot();
        assert_eq!(case.phase_after(change()), RolloutPhase::Waiting);
        case.cache.progressing = 0;
        case.decide(change());
        assert_eq!(case.state().message(), "v1 -> v3");
    }
}

#[test]
fn rollback_reads_the_sentinels_for_a_ready_parent_and_no_pods_for_an_unready_one() {
    for (is_ready, lists) in [(true, 2), (false, 0)] {
        let mut case = completed().at("v1");
        case.cache.roles.push("Sentinel");
        case.children[0].is_ready = is_ready;
        let mut candidate = case.candidate();
        candidate.restarts = Restarts::NotRead;
        let key = case.key.clone();
        let decision = case.with_slots(|slots, census| census.decide(&key, &candidate, &change(), slots));
        assert_eq!((decision.read_pods_of.len(), decision.is_allowed), (lists, !is_ready));
    }
}

/// Law: a revision at which a parent has never been ready is not one to which it can be rolled back.
#[test]
fn revision_that_has_never_worked_is_no_way_back() {
    for seed in 0..2_000 {
        let mut rng = informer_core::rng::Rng::new(seed);
        let mut case = Fixture::new("v1");
        let mut worked = vec!["v1"];
        // The revision that has last written the children.
        let mut running = "v1";
        for _ in 0..8 {
            let revision = ["v1", "v2", "v3", "v4"][rng.below(4) as usize];
            case = case.at(revision);
            case.cache.progressing = rng.below(2) as usize;
            let is_ready = rng.below(2) == 0;
            case.children[0].is_ready = is_ready;
            case.set_ready(if is_ready { "True" } else { "False" }, "InProgress");
            case.now += [1, 10_000][rng.below(2) as usize];
            if !worked.contains(&revision) {
                assert_eq!(case.cache.count("Returning"), 0, "seed {seed}: {revision} after {:?}", case.state());
            }

            if running != revision && !case.decide(change()).is_allowed {
                continue;
            }
            running = revision;
            case.children.iter_mut().for_each(|child| child.is_applied = true);
            let succeeds = rng.below(3) == 0;
            case.decide(complete(succeeds));
            worked.extend(succeeds.then_some(revision));
            let state = case.state();
            assert!(worked.contains(&state.completed.as_str()), "seed {seed}: {state:?}");
        }
    }
}

#[test]
fn held_parent_gets_its_edits_after_a_rollback_to_the_revision_of_its_unfinished_turn() {
    let mut case = Fixture::new("v1").at("v2");
    assert!(case.decide(change()).is_allowed);
    case.annotate("hold");
    case = case.at("v3");
    case.children[0].is_ready = true;
    case.set_ready("True", "Ready");
    assert!(!case.decide(change()).is_allowed);
    assert_eq!(case.state().phase, RolloutPhase::Held);

    case = case.at("v2");
    assert!(case.decide(change()).is_allowed);
}
