//! Upper bounds on the request rate, checked against servers that try to exceed them.
//!
//! A round is the requests that are sent without a delay in between. Continued pages do not count, because the server
//! chooses them and they have their own limit. The longest round is [`ROUND`] requests, and at least [`MIN_DELAY`]
//! passes between two rounds.

use super::harness::{World, bookmark, config, end_marker, error_event, event, list, page, status, too_large};
use super::random::{bodies, strategy};
use crate::informer::Input;
use crate::reflector::{End, ListStrategy, Phase, Tuning};
use crate::time::{Duration, Time};
use crate::wire::Head;
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::format;
use std::string::{String, ToString};
use std::vec;
use std::vec::Vec;

/// A streaming list; another for the newest state if the first was expired or stale, or a paged list in its place; a
/// paged list of the newest state if that was expired or stale; an unpaged list if a token expired; and the watch.
const ROUND: u64 = 5;

/// One round may have an extra request: a first list that may be stale requests any state, paged and then unpaged,
/// before it requests the newest.
const FIRST: u64 = 1;

/// A version probe and the watch after it. The probe may directly follow another watch.
const PROBE: u64 = 2;

/// The first backoff step, and the pace of short-lived watches. `Retry-After` is at least a second.
const MIN_DELAY: Duration = Duration::from_millis(800);

/// The most requests in any period of this length. In the worst case the server sends an occasional event, which keeps
/// every delay at its minimum.
pub(super) fn most(span: Duration, probe: Duration) -> u64 {
    let fits = |period: Duration| (span.as_nanos() / period.as_nanos().max(1)) as u64 + 1;
    ROUND * fits(MIN_DELAY) + FIRST + PROBE * fits(probe)
}

/// The `k`th step of the backoff, before jitter.
fn step(k: u64) -> Duration {
    let tuning = Tuning::default();
    tuning.backoff.saturating_mul(1 << k.min(16)).min(tuning.backoff_cap)
}

/// Checks each window: from each request to each later one.
pub(super) fn within(sent: &[Time], most: impl Fn(Duration) -> u64) -> Result<(), String> {
    for (a, from) in sent.iter().enumerate() {
        for (b, to) in sent.iter().enumerate().skip(a) {
            let count = (b - a + 1) as u64;
            let most = most(to.since(*from));
            if count > most {
                return Err(format!("requests {a} to {b} came in {:?}: {count}, and {most} may", to.since(*from)));
            }
        }
    }
    Ok(())
}

/// Checks each window for a server whose watches never deliver anything, so the delays double up to their cap without a
/// reset. With `round` requests between two delays, `n` requests contain at least `n / round - 1` delays, and at least
/// `a / round - 1` preceded request `a`.
fn within_the_backoff(sent: &[Time], round: u64) -> Result<(), String> {
    // Sums of steps, so that a window costs one subtraction.
    let mut sums = vec![Duration::ZERO];
    for k in 0..sent.len() as u64 {
        sums.push(sums[k as usize] + step(k));
    }
    let waits = |requests: usize| (requests as u64).saturating_sub(FIRST).div_ceil(round).saturating_sub(1) as usize;
    for (a, from) in sent.iter().enumerate() {
        for (b, to) in sent.iter().enumerate().skip(a) {
            let first = waits(a + 1);
            let more = waits(b - a + 1);
            let least = sums[first + more] - sums[first];
            if to.since(*from) < least {
                return Err(format!("requests {a} to {b} came in {:?}, and need {least:?}", to.since(*from)));
            }
        }
    }
    Ok(())
}

/// How a server deals with a request.
#[derive(Clone, Debug)]
pub(super) enum Reply {
    Refused,
    Broken,
    Closed,
    /// A status code, a body, `retry-after`.
    Failing(u16, String, Option<&'static str>),
    /// 200, a body, and how it ends; with `None` it stays open.
    Good(String, Option<End>),
}

fn close(body: impl Into<String>) -> Reply {
    Reply::Good(body.into(), Some(End::Closed))
}

impl World {
    /// Sends as much of the reply as the informer accepts.
    fn reply(&mut self, reply: &Reply) {
        let id = self.id();
        if matches!(reply, Reply::Broken | Reply::Closed) {
            self.connected();
        }
        match reply {
            Reply::Refused => self.refused(),
            Reply::Broken => self.broken(),
            Reply::Closed => self.close(),
            Reply::Failing(code, body, retry) => {
                let mut head = Head::new(*code);
                head.retry_after = retry.map(ToString::to_string);
                self.head_with(&head);
                self.body(body);
                if self.current == Some(id) {
                    self.close();
                }
            }
            Reply::Good(body, end) => {
                self.head(200);
                if self.current == Some(id) && !body.is_empty() {
                    self.body(body);
                }
                if let (true, Some(end)) = (self.current == Some(id), end) {
                    self.end(end);
                }
            }
        }
    }

    /// Runs for `requests` attempts against a server that cycles through `replies`, each after its delay in
    /// milliseconds.
    pub(super) fn run_against(&mut self, replies: &[(u64, Reply)], requests: usize) {
        self.input(Input::Start);
        self.continue_against(replies, requests, &mut 0);
    }

    /// Like `run_against`, but resumable: `turn` counts the replies so far.
    fn continue_against(&mut self, replies: &[(u64, Reply)], requests: usize, turn: &mut usize) {
        let most = *turn + 1_000 * (requests + 1);
        while self.attempts.len() < requests && self.pages <= 20 * requests {
            let (after, reply) = &replies[*turn % replies.len()];
            *turn += 1;
            assert!(*turn < most, "{} does not get on", self.informer.reflector().state_name());
            // An open body waits for its deadline.
            while !self.informer.reflector().awaits_head() {
                self.now = self.deadline.expect("there is a deadline").at;
                self.input(Input::Tick);
            }
            if *after > 0 {
                self.pass(*after);
            }
            if self.informer.reflector().awaits_head() {
                self.reply(reply);
            }
        }
    }
}

fn reply() -> impl Strategy<Value = Reply> {
    let codes = prop::sample::select(vec![301, 400, 401, 403, 404, 405, 410, 422, 429, 500, 502, 503, 504]);
    let retry = prop::sample::select(vec![
        None,
        None,
        Some("0"),
        Some("-1"),
        Some("1"),
        Some("3"),
        Some("1000000000"),
        Some("99999999999999999999999"),
        Some("Fri, 31 Dec 9999 23:59:59 GMT"),
        Some("soon"),
    ]);
    let text = prop::sample::select(vec![String::new(), "<html>".into(), status(410, "Expired"), too_large()]);
    let ends = prop::sample::select(vec![Some(End::Closed), Some(End::Broken("reset".into())), None]);
    let good = (0..bodies().len(), prop::option::of(0..bodies().len()), ends);
    prop_oneof![
        1 => Just(Reply::Refused),
        1 => Just(Reply::Broken),
        1 => Just(Reply::Closed),
        4 => (codes, text, retry).prop_map(|(code, text, retry)| Reply::Failing(code, text, retry)),
        8 => good.prop_map(|(one, two, end)| {
            let bodies = bodies();
            Reply::Good(bodies[one].clone() + two.map_or("", |two| &bodies[two]), end)
        }),
    ]
}

fn delay() -> impl Strategy<Value = u64> {
    prop_oneof![
        6 => Just(0u64),
        1 => prop::sample::select(vec![1, 799, 800, 999, 1_000, 5_000, 61_000, 149_000]),
    ]
}

proptest! {
    #![proptest_config(crate::tests::cases(256))]

    #[test]
    fn request_rate_is_bounded_in_every_window_for_any_server(
        strategy in strategy(), seed: u64, probe: bool, replies in prop::collection::vec((delay(), reply()), 1..6),
    ) {
        let mut config = config(strategy);
        if probe {
            config.reflector.tuning.version_probe = Duration::from_secs(3);
        }
        let probe = config.reflector.tuning.version_probe;
        let mut world = World::with(config, seed);
        world.run_against(&replies, 120);
        let kept = within(&world.attempts, |span| most(span, probe));
        prop_assert!(kept.is_ok(), "{kept:?}");
    }

    #[test]
    fn request_rate_to_a_failing_server_follows_the_backoff_in_every_window(
        strategy in strategy(), seed: u64, pattern in prop::collection::vec(0usize..14, 1..5),
    ) {
        // A connection that closes at once counts as refused, and has its own steps.
        let delayed = |reply| (if matches!(reply, Reply::Broken | Reply::Closed) { 1_000 } else { 0 }, reply);
        let replies: Vec<_> = pattern.iter().map(|which| delayed(failing()[*which].clone())).collect();
        let mut world = World::with(config(strategy), seed);
        world.run_against(&replies, 120);
        let kept = within_the_backoff(&world.attempts, ROUND);
        prop_assert!(kept.is_ok(), "{kept:?}");
        if world.attempts.len() == 120 {
            let took = world.now.since(world.attempts[0]);
            prop_assert!(took > Duration::from_secs(400), "24 waits have reached their cap: {took:?}");
        }
    }
}

/// Replies with which no watch makes progress, and whose `Retry-After` is not shorter than the backoff.
fn failing() -> Vec<Reply> {
    vec![
        Reply::Failing(500, String::new(), None),
        Reply::Failing(403, String::new(), None),
        Reply::Failing(410, status(410, "Expired"), None),
        Reply::Failing(504, too_large(), None),
        Reply::Failing(422, String::new(), None),
        Reply::Failing(429, String::new(), Some("1000000000")),
        Reply::Failing(503, String::new(), Some("-1")),
        Reply::Broken,
        Reply::Closed,
        close("<html>"),
        close(page("5", "again", &[])),
        close(list("5", &[])),
        close(error_event(410, "Expired")),
        close(status(200, "")),
    ]
}

#[test]
fn longest_possible_round_equals_the_bound() {
    let mut config = config(ListStrategy::Auto);
    config.reflector.allow_stale_first_list = true;
    let mut world = World::with(config, 7);
    world.input(Input::Start);
    let expires_behind_its_first_page = |world: &mut World| {
        world.send_response(200, &page("5", "next", &[]));
        world.send_response(410, "");
    };
    world.send_response(500, "");
    for _ in 0..3 {
        expires_behind_its_first_page(&mut world);
    }
    world.send_response(200, &list("5", &[]));
    assert_eq!((world.phase(), world.attempts.len() as u64), (Phase::Opening, ROUND + FIRST));
    assert!(world.attempts.iter().all(|at| *at == world.attempts[0]));
    world.reply(&Reply::Good(bookmark("6") + &error_event(410, "Expired"), None));
    world.back_off(800);
    world.attempts.clear();
    // The first request after the delay is in flight.
    world.attempts.push(world.now);
    world.send_response(500, "");
    for _ in 0..2 {
        expires_behind_its_first_page(&mut world);
    }
    world.send_response(200, &list("7", &[]));
    assert_eq!((world.phase(), world.attempts.len() as u64), (Phase::Opening, ROUND));
    assert!(world.attempts.iter().all(|at| *at == world.now));
}

/// Failures seen in real clusters, each with its steady-state number of requests between two delays.
#[test]
fn persistent_failures_are_retried_ever_more_rarely() {
    let always = |reply: Reply| vec![(0, reply)];
    let listed = |watch: Reply| vec![(0, close(list("5", &[("a", "4")]))), (0, watch)];
    #[rustfmt::skip]
    let servers = [
        ("410 for everything", 1, always(Reply::Failing(410, status(410, "Expired"), None))),
        ("every version is too large", 1, always(Reply::Failing(504, too_large(), Some("1")))),
        ("a list that never ends", 1, always(close(page("5", "again", &[])))),
        ("a list is a Status with 200", 1, always(close(status(500, "InternalError")))),
        ("every watch is expired in the stream", 2, listed(close(error_event(410, "Expired")))),
        ("every watch is expired in the head", 2, listed(Reply::Failing(410, status(410, "Expired"), None))),
        ("there is no watch", 2, listed(Reply::Failing(405, String::new(), None))),
        ("every watch ends at once", 2, listed(close(""))),
        ("every watch is a web page", 2, listed(close("<html>"))),
    ];
    for (name, round, replies) in servers {
        let mut world = World::with(config(ListStrategy::Paged), 3);
        // A `Retry-After` of one second replaces the longer backoff.
        let asks = name.contains("too large");
        world.run_against(&replies, 60);
        let kept = if asks { Ok(()) } else { within_the_backoff(&world.attempts, round) };
        assert_eq!(kept, Ok(()), "{name}");
        let first_minutes = world.attempts.iter().filter(|at| at.since(world.attempts[0]).as_secs() < 600).count();
        let most = if asks { 600 } else { 30 * round as usize };
        assert!(first_minutes <= most, "{name}: {first_minutes} requests in ten minutes");
    }
}

#[test]
fn watch_that_closes_after_one_event_is_reopened_every_800ms() {
    for (n, body) in [event("MODIFIED", "a", "6"), bookmark("6")].into_iter().enumerate() {
        let mut world = World::opening();
        let start = world.now;
        while world.now < start + Duration::from_secs(80) {
            if world.current.is_some() {
                world.reply(&close(body.clone()));
            } else {
                world.now = world.deadline.unwrap().at;
                world.input(Input::Tick);
            }
        }
        let watches = world.attempts.iter().filter(|at| **at >= start).count();
        // The list was sent at the start, too.
        assert_eq!(watches, 102, "{n}");
        assert!(world.attempts[2..].windows(2).all(|two| two[1].since(two[0]) == MIN_DELAY));
        assert!(world.failures.is_empty());
    }
}

#[test]
fn lists_followed_by_expired_watches_are_applied_and_still_back_off() {
    let mut world = World::listing();
    for round in 0..200 {
        world.send_response(200, &list(&format!("{}", 10 + round), &[("a", &format!("{}", 5 + round))]));
        assert_eq!(world.stored(), [format!("ns/a@{}", 5 + round)], "each list is progress");
        world.send_response(200, &error_event(410, "Expired"));
        let wait = world.failure().retry_in.unwrap();
        assert!(wait >= step(round) && wait < 2 * step(round), "{round}: {wait:?}");
        world.pass(wait.as_millis() as u64 + 1);
    }
    world.send_response(200, &list("900", &[("a", "899")]));
    world.head(200);
    world.body(&event("MODIFIED", "a", "901"));
    assert_eq!(world.stored(), ["ns/a@901"], "the first successful watch continues normally");
}

#[test]
fn paging_with_unique_tokens_stops_at_the_page_limit() {
    let mut config = config(ListStrategy::Paged);
    config.reflector.tuning.pages = 50;
    let mut world = World::with(config, 1);
    world.input(Input::Start);
    let mut lists = 0;
    for n in 0..500 {
        if world.current.is_none() {
            lists += 1;
            world.now = world.deadline.unwrap().at;
            world.input(Input::Tick);
        }
        world.send_response(200, &page("5", &format!("t{n}"), &[]));
    }
    assert_eq!((lists, world.failures.len()), (9, 10));
    assert!(world.failure().message.contains("it has too many pages (50 pages read)"), "{}", world.failure());
    assert_eq!(within_the_backoff(&world.attempts, 1), Ok(()));
}

/// Many informers and one server, which responds instantly.
struct Fleet {
    worlds: Vec<World>,
    /// The deadlines, each with the index of its informer.
    deadlines: BTreeMap<(Time, usize), ()>,
}

impl Fleet {
    /// Creates informers that are all watching.
    fn new(machines: usize) -> Self {
        let mut worlds = Vec::new();
        for seed in 0..machines {
            let mut world = World::with(config(ListStrategy::Paged), seed as u64 * 7_919 + 1);
            world.input(Input::Start);
            world.send_response(200, &list("5", &[("a", "4")]));
            world.head(200);
            assert_eq!(world.phase(), Phase::Watching);
            world.attempts.clear();
            worlds.push(world);
        }
        Fleet { worlds, deadlines: BTreeMap::new() }
    }

    /// Breaks every watch at once, and responds with `reply` for the duration of `outage`. Returns the request times.
    fn cut(&mut self, outage: Duration, reply: &Reply) -> Vec<Time> {
        let start = self.worlds[0].now;
        for (n, world) in self.worlds.iter_mut().enumerate() {
            world.broken();
            self.deadlines.insert((world.deadline.expect("a backoff").at, n), ());
        }
        let end = start + outage;
        while let Some(((now, n), ())) = self.deadlines.pop_first() {
            let world = &mut self.worlds[n];
            world.now = now;
            world.input(Input::Tick);
            if now >= end {
                // The server is back. An informer that received five internal errors lists first.
                if world.phase() == Phase::Listing {
                    world.send_response(200, &list("5", &[("a", "4")]));
                }
                world.head(200);
                assert_eq!((world.phase(), world.stored().len()), (Phase::Watching, 1));
                continue;
            }
            world.reply(reply);
            self.deadlines.insert((world.deadline.expect("a backoff").at, n), ());
        }
        let mut sent: Vec<Time> = self.worlds.iter().flat_map(|world| world.attempts.iter().copied()).collect();
        sent.sort();
        sent
    }
}

/// The most of `sent`, from `from` on, in any 100 ms.
fn max_per_100ms(sent: &[Time], from: Time) -> usize {
    let sent: Vec<_> = sent.iter().filter(|at| **at >= from).collect();
    let window = |a: usize| sent[a..].iter().take_while(|at| at.since(*sent[a]) < Duration::from_millis(100)).count();
    (0..sent.len()).map(window).max().unwrap_or(0)
}

#[test]
fn reconnects_of_many_informers_are_spread_out() {
    const MACHINES: usize = 200;
    let cases = [
        // Delays of [3, 6) s give 4.4 requests per 100 ms on average.
        ("refused", Reply::Refused, Duration::from_secs(20), MACHINES * 8 / 100),
        // Delays of [30, 60) s give 0.44.
        ("503", Reply::Failing(503, String::new(), None), Duration::from_secs(300), MACHINES * 4 / 100),
    ];
    for (name, reply, grown, most) in cases {
        let mut fleet = Fleet::new(MACHINES);
        let start = fleet.worlds[0].now;
        let sent = fleet.cut(grown + Duration::from_secs(300), &reply);
        // The first retries fall in [0.8, 1.6) s, so 100 ms hold an eighth of them, plus a margin for randomness.
        let first: Vec<_> = sent.iter().take(MACHINES).copied().collect();
        assert!(
            max_per_100ms(&first, start) <= MACHINES / 5,
            "{name}: {} at the first retry",
            max_per_100ms(&first, start)
        );
        assert!(first[0].since(start) >= MIN_DELAY && first[MACHINES - 1].since(start) < 2 * MIN_DELAY, "{name}");
        let late = max_per_100ms(&sent, start + grown);
        assert!(late <= most, "{name}: {late} of {MACHINES} in 100 ms once the backoff has grown");
        let lists = fleet.worlds.iter().map(|world| world.informer.stats().lists).max();
        assert!(lists <= Some(if name == "refused" { 1 } else { 2 }), "{name}: {lists:?} lists");
    }
}

#[test]
fn traces_depend_only_on_the_seed_and_the_informer() {
    let replies = |n: u64| {
        [
            (n, close(list("5", &[("a", "4")]))),
            (0, Reply::Failing(500, String::new(), None)),
            (n, close(event("MODIFIED", "a", "6"))),
            (0, Reply::Refused),
            (n, Reply::Good(bookmark("7"), None)),
            (0, close(error_event(410, "Expired"))),
            (n, Reply::Good(event("ADDED", "a", "8") + &end_marker("9"), None)),
        ]
    };
    let of = |selector: &str| {
        let mut config = config(ListStrategy::Auto);
        config.reflector.label_selector = Some(selector.into());
        World::with(config, 5)
    };
    let alone = |selector: &str, n: u64| {
        let mut world = of(selector);
        world.run_against(&replies(n), 60);
        (world.log, world.attempts)
    };
    let a = alone("app=a", 3);
    let b = alone("app=b", 3);
    assert_eq!((&a, &b), (&alone("app=a", 3), &alone("app=b", 3)), "twice the same");
    assert_ne!(a.1, b.1, "two informers of one seed draw different delays");
    // Now interleave the two, one request at a time.
    let mut one = of("app=a");
    let mut two = of("app=b");
    let mut turn_of_one = 0;
    let mut turn_of_two = 0;
    one.input(Input::Start);
    two.input(Input::Start);
    for requests in 1..=60 {
        one.continue_against(&replies(3), requests, &mut turn_of_one);
        two.continue_against(&replies(3), requests, &mut turn_of_two);
    }
    assert_eq!((one.attempts, two.attempts), (a.1, b.1), "they do not affect each other");
    assert_eq!((one.log, two.log), (a.0, b.0));
}
