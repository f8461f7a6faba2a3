use super::Activity::{Busy, Idle, Stopped};
use super::TermAction::{Abandon, Abort, Cancel, Rejoin, Release, StopInformers};
use super::*;

const TIMEOUT: Duration = Duration::from_secs(30);
const HOLDERS: [Holder; 2] = [Holder::Manager, Holder::Shard];

fn at(seconds: u64) -> Time {
    Time::from_millis(seconds * 1_000)
}

fn exiting(holder: Holder) -> Term {
    Term::new(holder, false)
}

fn rejoining(holder: Holder) -> Term {
    Term::new(holder, true)
}

fn draining(mut term: Term) -> Term {
    term.leave(at(0), TIMEOUT);
    term
}

#[track_caller]
fn assert_overdue_from(term: &Term, seconds: u64) {
    assert!(!term.is_overdue(Time::from_millis(seconds * 1_000 - 1)), "{term:?}");
    assert!(term.is_overdue(at(seconds)), "{term:?}");
}

#[test]
fn handover_stops_the_work_then_the_informers_and_then_releases() {
    for mut term in HOLDERS.map(exiting) {
        assert_eq!(term.poll(at(0), Idle), None);
        assert!(!term.is_ending());
        term.leave(at(0), TIMEOUT);
        assert!(term.is_ending());
        assert_eq!(term.poll(at(1), Busy), None);
        assert_eq!(term.poll(at(2), Idle), Some(StopInformers));
        assert_eq!(term.poll(at(29), Busy), None);
        assert_eq!(term.poll(at(30), Stopped), Some(Release));
        assert!(!term.is_ending());
    }
}

#[test]
fn drain_timeout_aborts_and_is_not_extended_by_leaving_again() {
    for mut term in HOLDERS.map(exiting).map(draining) {
        term.leave(at(29), TIMEOUT);
        assert_eq!(term.poll(at(30), Busy), Some(Abort));
        assert_overdue_from(&term, 31);
        assert_eq!(term.poll(at(30), Stopped), Some(Abandon));
    }
}

#[test]
fn informers_get_a_second_after_work_that_used_up_the_timeout() {
    for mut term in HOLDERS.map(exiting).map(draining) {
        assert_eq!(term.poll(at(40), Idle), Some(StopInformers));
        assert_eq!(term.poll(at(40), Busy), None);
        assert_eq!(term.poll(at(41), Busy), Some(Abort));
        assert_eq!(term.poll(at(50), Idle), Some(StopInformers));
        assert_overdue_from(&term, 51);
    }
}

#[test]
fn lost_lease_gives_a_manager_a_second_and_a_shard_the_timeout() {
    let cases = [
        (exiting(Holder::Manager), 11),
        (draining(exiting(Holder::Manager)), 11),
        (exiting(Holder::Shard), 40),
        (draining(exiting(Holder::Shard)), 30),
    ];
    for (mut term, overdue_at) in cases {
        assert_eq!(term.lose_lease(at(10), TIMEOUT), Some(Abort));
        assert_eq!(term.lose_lease(at(11), TIMEOUT), None);
        assert_overdue_from(&term, overdue_at);
    }
}

#[test]
fn rejoin_waits_for_the_cancelled_work_and_the_next_term_can_release() {
    for mut term in HOLDERS.map(rejoining) {
        assert_eq!(term.lose_lease(at(0), TIMEOUT), Some(Cancel));
        assert_eq!(term.lose_lease(at(1), TIMEOUT), None);
        assert_eq!(term.poll(at(1), Busy), None);
        assert_overdue_from(&term, 30);
        assert_eq!(term.poll(at(2), Idle), Some(Rejoin));
        term.leave(at(3), TIMEOUT);
        assert_eq!(term.poll(at(3), Stopped), Some(Release));
    }
}

#[test]
fn cancelled_work_gets_a_second_even_without_a_timeout() {
    for mut term in [rejoining(Holder::Manager), rejoining(Holder::Shard), exiting(Holder::Shard)] {
        assert!(term.lose_lease(at(5), Duration::ZERO).is_some());
        assert_overdue_from(&term, 6);
    }
}

#[test]
fn lost_lease_aborts_a_draining_shard_but_not_a_manager_that_would_rejoin() {
    let mut shard = draining(rejoining(Holder::Shard));
    assert_eq!(shard.lose_lease(at(10), TIMEOUT), Some(Cancel));
    assert_eq!(shard.poll(at(10), Busy), Some(Abort));
    assert_overdue_from(&shard, 30);

    let mut manager = draining(rejoining(Holder::Manager));
    assert_eq!(manager.lose_lease(at(10), TIMEOUT), Some(Cancel));
    assert_eq!(manager.lose_lease(at(11), TIMEOUT), None);
    assert_eq!(manager.poll(at(29), Busy), None);
    assert_eq!(manager.poll(at(29), Stopped), Some(Abandon));
}

#[test]
fn leaving_after_a_loss_restarts_the_timeout_of_a_manager_but_not_of_a_shard() {
    let [mut manager, mut shard] = HOLDERS.map(rejoining);
    for term in [&mut manager, &mut shard] {
        assert_eq!(term.lose_lease(at(0), TIMEOUT), Some(Cancel));
        term.leave(at(10), TIMEOUT);
    }
    assert_eq!(manager.poll(at(39), Busy), None);
    assert_eq!(manager.poll(at(40), Busy), Some(Abort));
    assert_eq!(shard.poll(at(10), Busy), Some(Abort));
    assert_overdue_from(&shard, 30);
}

#[test]
fn abort_happens_once_and_not_after_the_end() {
    for mut term in HOLDERS.map(rejoining) {
        assert_eq!(term.abort(at(0)), Some(Abort));
        assert_eq!(term.abort(at(5)), None);
        assert_overdue_from(&term, 1);
        assert_eq!(term.poll(at(5), Stopped), Some(Abandon));
        assert_eq!(term.abort(at(5)), None);
        assert_eq!(term.lose_lease(at(5), TIMEOUT), None);
        assert_eq!(term.state(), TermState::Ended);
    }
}
