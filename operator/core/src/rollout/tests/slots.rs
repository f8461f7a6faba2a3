//! The order of the waiting parents, and the work that they cause.

use super::super::slots::Rank;
use super::*;

impl Fixture {
    fn queue(&mut self, name: &str, rank: Rank) -> bool {
        self.with_slots(|slots, census| slots.request(census, &Key::new("ns", name), rank, true).is_some())
    }
}

#[test]
fn slots_go_to_canaries_relapsed_edited_ready_failing_and_broken_parents_in_turn() {
    let kinds: [fn(&mut Fixture); 6] = [
        |case| case.break_down(600),
        |case| case.set_ready("False", "ReconcileFailed"),
        |_| {},
        Fixture::edit,
        |case| {
            case.store(&RolloutState {
                notes: Notes::parse("1 v2 relapsed", "v2"),
                ..state(RolloutPhase::Progressing, "v2")
            });
            case.children[0].is_ready = false;
        },
        |case| case.parent["metadata"]["labels"][ROLLOUT_ANNOTATION] = "canary".into(),
    ];
    let mut fleet = Fixture::new("v3");
    for (index, prepare) in kinds.into_iter().enumerate() {
        let mut case = Fixture::new("v3").without_free_slot();
        case.key = Key::new("ns", &format!("{index}"));
        case.slots = fleet.slots;
        prepare(&mut case);
        // The second decision has only what the first has stored.
        assert!(!case.decide(change()).is_allowed && !case.decide(change()).is_allowed);
        fleet.slots = case.slots;
    }
    for name in ["5", "4", "3", "2", "1", "0"] {
        assert_eq!(fleet.wake(), [Key::new("ns", name)]);
        fleet.slots.forget(&Key::new("ns", name));
    }
}

#[test]
fn canary_that_was_failing_does_not_wait_for_itself() {
    let mut case = outdated();
    case.parent["metadata"]["labels"][ROLLOUT_ANNOTATION] = "canary".into();
    case.set_ready("False", "ReconcileFailed");
    assert!(case.decide(change()).takes_slot);
}

#[test]
fn held_parent_leaves_the_queue() {
    let mut case = outdated().without_free_slot();
    case.decide(change());
    case.annotate("hold");
    case.decide(change());
    case.slots.reconciled(Duration::ZERO, &case.key, true);
    case.cache.progressing = 0;
    assert!(case.wake().is_empty());
}

#[test]
fn repair_times_out_only_after_a_proof_or_if_no_ready_parent_waits() {
    for (mut case, rank, is_free) in
        [(outdated(), Rank::Ready, false), (outdated(), Rank::Broken, true), (completed(), Rank::Ready, true)]
    {
        case.cache.repairing = 2;
        case.now += 700;
        assert_eq!(case.queue("other", rank), is_free);
    }
}

#[test]
fn new_leader_gives_out_no_slot_while_its_first_pass_goes_on() {
    let mut case = outdated();
    let names = ["a", "b", "c", "d", "hangs"];
    case.slots.begin_term(Duration::from_secs(case.now), names.map(|name| Key::new("ns", name)).into());
    for name in &names[..4] {
        case.now += 20;
        assert!(!case.queue(name, Rank::Ready) && case.wake().is_empty());
    }
    case.now += 30;
    assert_eq!(case.wake(), [Key::new("ns", "a")]);
}

/// Lets the canary wait ten minutes in the work queue, and then hang in its reconcile.
fn assert_canary_is_awaited_while_queued(mut case: Fixture) {
    for _ in 0..10 {
        case.slots.wait_for_queued(Duration::from_secs(case.now), |key| key.name() == "canary");
        assert!(case.wake().is_empty());
        case.now += 60;
        assert!(!case.decide(change()).takes_slot);
    }
    for seconds in [29, 1] {
        case.slots.wait_for_queued(Duration::from_secs(case.now), |_| false);
        assert!(case.wake().is_empty());
        case.now += seconds;
    }
    assert_eq!(case.wake(), [Key::new("ns", "db")]);
}

#[test]
fn canary_keeps_its_rank_while_its_first_reconcile_is_queued() {
    let mut case = outdated();
    let parents = ["a-hangs", "canary", "db"].map(|name| Key::new("ns", name));
    case.slots.begin_term(Duration::from_secs(case.now), parents.into());
    assert_canary_is_awaited_while_queued(case);
}

#[test]
fn canary_keeps_its_rank_while_it_is_queued_to_take_its_slot() {
    let mut case = outdated();
    case.queue("canary", Rank::Canary);
    assert_eq!(case.wake(), [Key::new("ns", "canary")]);
    assert_canary_is_awaited_while_queued(case);
}

#[test]
fn woken_parent_that_does_not_come_loses_its_place() {
    let mut case = outdated();
    case.queue("a", Rank::Ready);
    case.queue("b", Rank::Ready);
    assert_eq!(case.wake(), [Key::new("ns", "a")]);
    assert!(case.wake().is_empty());
    case.now += 30;
    assert_eq!(case.wake(), [Key::new("ns", "b")]);
}

#[test]
fn reservation_counts_until_each_of_its_writes_is_rejected() {
    let mut case = outdated();
    for _ in 0..2 {
        case.reserve();
    }
    case.slots.cancel(&case.key);
    assert!(!case.queue("other", Rank::Ready));
    case.slots.cancel(&case.key);
    assert!(case.queue("other", Rank::Ready));
}

/// Counts the calls of the cache, and the entries of the queue that are looked at.
#[test]
fn work_of_a_waiting_decision_and_of_wake_does_not_grow_with_the_fleet() {
    let work = |parents: usize, progressing: usize| {
        let mut case = outdated();
        case.cache.waiting = parents;
        case.cache.progressing = progressing;
        for index in 0..parents {
            case.queue(&format!("{index}"), Rank::Ready);
        }
        case.cache.calls.set(0);
        case.slots.visits.set(0);
        assert!(!case.decide_only(&change()).is_allowed);
        assert_eq!(case.wake().len(), 1 - progressing);
        (case.cache.calls.get(), case.slots.visits.get())
    };
    assert_eq!([work(10, 0), work(10, 1)], [work(5_000, 0), work(5_000, 1)]);
    assert_eq!(work(10, 0).1, 2);
}

#[test]
fn parent_with_a_reservation_gets_the_same_slot_again() {
    for slot in [Slot::Regular, Slot::Spare] {
        let mut case = outdated().without_free_slot();
        let notes = Trial { slot, ..Trial::default() }.into();
        let admission = RolloutState { notes, ..state(RolloutPhase::Progressing, "v1") };
        case.slots.reserve(&case.rules, &case.key, &case.candidate(), &admission);
        assert!(case.decide(change()).takes_slot);
        assert_eq!(case.state().notes.trial.slot, slot);
    }
}
