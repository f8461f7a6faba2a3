//! Three candidates in virtual time, with skewed clocks, pauses, crashes, and lost and delayed messages.

use super::*;
use alloc::format;
use alloc::vec::Vec;
use proptest::test_runner::Config as ProptestConfig;
use proptest::{prop_assert_eq, proptest};

const TICK_MS: u64 = 100;
const FAULTS_END_MS: u64 = 300_000;
/// Long enough for the last pause and the last delayed write to end, and for the Lease to expire after them.
const SETTLED_MS: u64 = FAULTS_END_MS + 90_000;

struct Candidate {
    election: Election,
    clock_offset: u64,
    clock_percent: u64,
    paused_until: u64,
    /// The request's number, and its timeout on this candidate's clock.
    in_flight: Option<(u64, Time)>,
}

impl Candidate {
    fn clock(&self, now: u64) -> Time {
        Time::from_millis(self.clock_offset + now * self.clock_percent / 100)
    }
}

struct Message<T> {
    number: u64,
    arrives: u64,
    body: T,
}

struct World {
    rng: Rng,
    now: u64,
    /// Clocks run at 100 ± this many percent.
    skew: u64,
    lease: Option<Record>,
    requests: Vec<Message<Request>>,
    responses: Vec<Message<Response>>,
}

impl World {
    fn fault(&mut self, one_in: u64) -> bool {
        self.now < FAULTS_END_MS && self.rng.below(one_in) == 0
    }

    fn candidate(&mut self) -> Candidate {
        Candidate {
            election: Election::new(&format!("{:x}", self.rng.next()), Timing::default(), 0),
            clock_offset: self.rng.below(1_000_000_000),
            clock_percent: 100 - self.skew + self.skew * self.rng.below(3),
            paused_until: 0,
            in_flight: None,
        }
    }

    fn transmit<T>(&mut self, number: u64, body: T) -> Option<Message<T>> {
        let delay = if self.fault(6) { self.rng.below(12_000) } else { 0 };
        (!self.fault(15)).then_some(Message { number, arrives: self.now + delay, body })
    }

    fn serve(&mut self) {
        while let Some(at) = self.requests.iter().position(|request| request.arrives <= self.now) {
            let Message { number, body, .. } = self.requests.remove(at);
            let response = match (body, &self.lease) {
                (Request::Get, Some(lease)) => Response::Lease(lease.clone()),
                (Request::Get | Request::Update(_), None) => Response::NotFound,
                (Request::Create(_), Some(_)) => Response::Conflict,
                (Request::Update(new), Some(old)) if new.version != old.version => Response::Conflict,
                (Request::Create(new), None) | (Request::Update(new), Some(_)) => {
                    let version = Version::new(&format!("{number}"));
                    Response::Lease(self.lease.insert(Record { version, ..new }).clone())
                }
            };
            let response = self.transmit(number, response);
            self.responses.extend(response);
        }
    }

    fn drive(&mut self, candidate: &mut Candidate) {
        let now = candidate.clock(self.now);
        if let Some((number, timeout)) = candidate.in_flight {
            let arrived =
                self.responses.iter().position(|message| message.number == number && message.arrives <= self.now);
            let response = arrived.map(|at| self.responses.remove(at).body);
            if let Some(response) = response.or((now >= timeout).then_some(Response::Failed)) {
                candidate.in_flight = None;
                candidate.election.handle(now, Input::Response(response));
            }
        }
        if self.fault(20) {
            candidate.election.handle(now, Input::Watched(""));
        }
        candidate.election.handle(now, if self.fault(700) { Input::Release } else { Input::Tick });
        match candidate.election.poll_output() {
            Output::Send { request, timeout } => {
                let number = self.rng.next();
                assert_eq!(candidate.in_flight.replace((number, now + timeout)), None);
                let request = self.transmit(number, request);
                self.requests.extend(request);
            }
            Output::Wait(Some(deadline)) => assert!(deadline.at > now),
            Output::Wait(None) => assert!(candidate.in_flight.is_some()),
            Output::Ended(End::Expired | End::Displaced) if self.rng.below(4) > 0 => {
                candidate.election.handle(now, Input::Rejoin)
            }
            Output::Ended(_) => *candidate = self.candidate(),
        }
        if self.fault(500) {
            candidate.paused_until = self.now + self.rng.below(30_000);
        } else if self.fault(1_500) {
            *candidate = self.candidate();
        }
    }
}

fn simulate(seed: u64, skew: u64) -> Result<(), (&'static str, u64)> {
    let mut world =
        World { rng: Rng::new(seed), now: 0, skew, lease: None, requests: Vec::new(), responses: Vec::new() };
    let mut candidates = [(); 3].map(|()| world.candidate());
    while world.now < SETTLED_MS + 30_000 {
        world.now += TICK_MS;
        let now = world.now;
        world.serve();
        candidates.iter_mut().filter(|one| one.paused_until <= now).for_each(|one| world.drive(one));
        // A paused candidate counts, because it could resume and act at any moment.
        match candidates.iter().filter(|one| one.election.is_leader(one.clock(now))).count() {
            0 if now >= SETTLED_MS => return Err(("no leader", now)),
            0 | 1 => {}
            _ => return Err(("two leaders", now)),
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(crate::tests::case_count(256)))]

    /// 120 % against 80 % is the ratio of the default lease duration to the default renew deadline.
    #[test]
    fn at_most_one_candidate_leads_and_one_does_after_faults_end(seed: u64) {
        prop_assert_eq!(simulate(seed, 20), Ok(()));
    }
}

#[test]
fn simulation_finds_two_leaders_when_clock_rates_exceed_the_bound() {
    assert!((0..500).any(|seed| matches!(simulate(seed, 30), Err(("two leaders", _)))));
}
