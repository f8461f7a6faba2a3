use super::*;
use alloc::string::ToString;

fn record(version: &str, holder: &str, seconds: u64) -> Record {
    Record { version: Version::new(version), holder: holder.into(), duration: Duration::from_secs(seconds) }
}

fn lease(version: &str, holder: &str) -> Response {
    Response::Lease(record(version, holder, 15))
}

fn claim(version: &str) -> Request {
    Request::Update(record(version, "me", 15))
}

fn standby() -> Election {
    Election::new("me", Timing::default(), 1)
}

/// A candidate that acquired the Lease at time zero, as version 2.
fn leader() -> Election {
    let mut election = standby();
    assert_eq!(exchange(&mut election, lease("1", "")), (0, Request::Get));
    assert_eq!(exchange(&mut election, lease("2", "me")), (0, claim("1")));
    election
}

/// Advances to the next request, and returns its time in milliseconds.
fn next_request(election: &mut Election) -> (u64, Request) {
    loop {
        match election.poll_output() {
            Output::Send { request, .. } => return (election.clock.now().as_millis(), request),
            Output::Wait(deadline) => election.handle(deadline.unwrap().at, Input::Tick),
            Output::Ended(end) => panic!("ended: {end}"),
        }
    }
}

fn exchange(election: &mut Election, response: Response) -> (u64, Request) {
    let sent = next_request(election);
    election.handle(election.clock.now(), Input::Response(response));
    sent
}

fn first_write(election: &mut Election, response: &Response) -> (u64, Request) {
    (0..100).map(|_| exchange(election, response.clone())).find(|(_, request)| *request != Request::Get).unwrap()
}

#[test]
fn leadership_is_counted_from_when_the_renewal_was_sent() {
    let mut election = leader();
    assert_eq!(next_request(&mut election), (2_000, claim("2")));
    election.handle(Time::from_millis(6_000), Input::Response(lease("3", "me")));
    assert!(election.is_leader(Time::from_millis(11_999)));
    assert!(!election.is_leader(Time::from_millis(12_000)));
}

#[test]
fn renewal_received_after_the_deadline_does_not_restore_leadership() {
    let mut election = leader();
    next_request(&mut election);
    election.handle(Time::from_millis(10_000), Input::Response(lease("3", "me")));
    assert_eq!(election.poll_output(), Output::Ended(End::Expired));
}

#[test]
fn acquisition_that_is_late_or_names_another_holder_does_not_lead() {
    for (received, holder) in [(10_000, "me"), (1, "rewritten by a webhook")] {
        let mut election = standby();
        exchange(&mut election, lease("1", ""));
        next_request(&mut election);
        election.handle(Time::from_millis(received), Input::Response(lease("2", holder)));
        assert_eq!((election.leading_until(), election.ended()), (None, None), "{holder}");
    }
}

#[test]
fn request_timeout_leaves_time_for_a_second_attempt() {
    let timeout = |election: &mut Election| match election.poll_output() {
        Output::Send { timeout, .. } => timeout,
        other @ (Output::Wait(_) | Output::Ended(_)) => panic!("{other:?}"),
    };
    assert_eq!(timeout(&mut standby()), Duration::from_secs(5));
    let mut election = leader();
    election.handle(Time::from_millis(7_000), Input::Tick);
    assert_eq!(timeout(&mut election), Duration::from_secs(3));
}

#[test]
fn takeover_waits_for_the_duration_in_the_lease() {
    assert_eq!(first_write(&mut standby(), &Response::Lease(record("1", "other", 40))), (40_000, claim("1")));
}

#[test]
fn own_identity_written_by_another_process_is_not_trusted() {
    assert_eq!(first_write(&mut standby(), &lease("1", "me")), (15_000, claim("1")));
}

#[test]
fn deleted_lease_is_recreated_by_the_leader_before_a_standby() {
    let create = Request::Create(record("", "me", 15));
    let mut election = leader();
    exchange(&mut election, Response::Conflict);
    assert_eq!(first_write(&mut election, &Response::NotFound), (2_000, create.clone()));

    let mut election = standby();
    exchange(&mut election, lease("1", "other"));
    let (deleted, _) = exchange(&mut election, Response::NotFound);
    assert_eq!(first_write(&mut election, &Response::NotFound), (deleted + 15_000, create));
}

#[test]
fn watched_release_is_acquired_without_delay() {
    let mut election = standby();
    exchange(&mut election, lease("1", "other"));
    election.handle(Time::from_millis(50), Input::Watched("other"));
    assert!(matches!(election.poll_output(), Output::Wait(_)));
    election.handle(Time::from_millis(100), Input::Watched(""));
    assert_eq!(first_write(&mut election, &lease("2", "")), (100, claim("2")));
}

#[test]
fn watched_release_that_overtakes_a_read_is_not_lost() {
    let mut election = standby();
    next_request(&mut election);
    election.handle(Time::ZERO, Input::Watched(""));
    election.handle(Time::ZERO, Input::Response(lease("1", "other")));
    assert_eq!(first_write(&mut election, &lease("2", "")), (0, claim("2")));
}

#[test]
fn leader_stops_when_it_reads_another_holder() {
    let mut election = leader();
    election.handle(Time::from_millis(100), Input::Watched("other"));
    exchange(&mut election, Response::Conflict);
    assert_eq!(exchange(&mut election, lease("3", "other")), (100, Request::Get));
    assert_eq!(election.ended(), Some(End::Displaced));
}

#[test]
fn release_frees_a_lease_whose_acquisition_had_no_response() {
    let mut election = standby();
    exchange(&mut election, lease("1", ""));
    next_request(&mut election);
    election.handle(Time::ZERO, Input::Release);
    election.handle(Time::ZERO, Input::Response(Response::Failed));
    assert_eq!(exchange(&mut election, lease("2", "me")), (0, Request::Get));
    assert_eq!(exchange(&mut election, lease("3", "")), (0, Request::Update(record("2", "", 1))));
    assert_eq!(election.ended(), Some(End::Released));
}

#[test]
fn release_ends_leadership_first_and_does_not_wait_for_an_unreachable_server() {
    let mut election = leader();
    election.handle(Time::ZERO, Input::Release);
    assert!(!election.is_leader(Time::ZERO));
    exchange(&mut election, Response::Failed);
    assert_eq!(exchange(&mut election, Response::Failed), (0, Request::Get));
    assert_eq!(election.ended(), Some(End::Abandoned));
}

#[test]
fn release_of_a_standby_that_never_wrote_sends_nothing() {
    let mut election = standby();
    exchange(&mut election, lease("1", "other"));
    election.handle(Time::ZERO, Input::Release);
    assert_eq!(election.poll_output(), Output::Ended(End::Released));
}

#[test]
fn release_is_not_undone_by_a_renewal_in_flight_and_times_out() {
    let mut election = leader();
    next_request(&mut election);
    election.handle(Time::from_millis(2_000), Input::Release);
    election.handle(Time::from_millis(2_001), Input::Response(lease("3", "me")));
    assert_eq!(election.leading_until(), None);
    assert_eq!(next_request(&mut election), (2_001, Request::Update(record("3", "", 1))));
    election.handle(Time::from_millis(11_999), Input::Tick);
    assert_eq!(election.ended(), None);
    election.handle(Time::from_millis(12_000), Input::Tick);
    assert_eq!(election.ended().unwrap().to_string(), "it was left to expire");
}

#[test]
fn failing_writes_are_spaced_by_the_retry_period() {
    let mut election = leader();
    let times = [(); 4].map(|()| {
        let (sent, _) = exchange(&mut election, Response::Failed);
        exchange(&mut election, lease("2", "me"));
        sent
    });
    assert_eq!(times, [2_000, 2_000, 4_000, 6_000]);
}

#[test]
fn timing_is_validated_and_the_lease_duration_is_rounded_up() {
    let timing = |millis: [u64; 3]| {
        let [lease, renew, retry] = millis.map(Duration::from_millis);
        Timing::new(lease, renew, retry)
    };
    assert_eq!(timing([14_001, 10_000, 2_000]), Ok(Timing::default()));
    let longest = timing([86_400_000, 3_000, 1_000]).unwrap();
    assert_eq!([longest.renew_deadline(), longest.retry_period()], [3, 1].map(Duration::from_secs));
    for (millis, rule) in [
        ([86_400_001, 10_000, 2_000], "24 hours"),
        ([u64::MAX, 10_000, 2_000], "24 hours"),
        ([10_000, 10_000, 2_000], "longer than the renew deadline"),
        ([15_000, 2_400, 2_000], "1.2 retry periods"),
        ([15_000, 10_000, 0], "10 ms"),
    ] {
        assert!(timing(millis).unwrap_err().to_string().contains(rule), "{millis:?}");
    }
}

#[test]
fn rejoin_renews_an_own_lease_at_once_and_waits_for_that_of_another() {
    for (holder, claimed_at) in [("me", 60_000), ("other", 75_000)] {
        let mut election = leader();
        next_request(&mut election);
        election.handle(Time::from_millis(10_000), Input::Response(Response::Failed));
        assert_eq!(election.ended(), Some(End::Expired));
        election.handle(Time::from_millis(60_000), Input::Rejoin);
        assert!(!election.is_leader(Time::from_millis(60_000)));
        assert_eq!(first_write(&mut election, &lease("3", holder)), (claimed_at, claim("3")));
    }
}

#[test]
fn rejoin_does_not_undo_a_release() {
    let mut election = leader();
    election.handle(Time::ZERO, Input::Abandon);
    election.handle(Time::ZERO, Input::Rejoin);
    assert_eq!(election.ended(), Some(End::Abandoned));
}
