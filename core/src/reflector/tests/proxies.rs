//! Proxies that close idle connections, buffer responses or drop the end marker, and the probes after a broken connection.

use super::harness::{World, bookmark, config, end_marker, event, list, too_large};
use crate::__private::informer::{AnyMachine, ProbeBudget, SharedProbeBudget};
use crate::informer::Input;
use crate::object::Version;
use crate::reflector::{ListStrategy, Phase};
use crate::time::{Duration, Time};
use std::format;
use std::string::ToString;
use std::sync::{Arc, Mutex};
use std::vec::Vec;

impl World {
    fn timeout_seconds(&self) -> u64 {
        self.last.as_ref().unwrap().query_value("timeoutSeconds").unwrap().parse().unwrap()
    }

    /// Breaks the open watch after `seconds`, and opens the next one, after the probe if there is one.
    fn cut_after(&mut self, seconds: u64) {
        self.pass(seconds * 1000);
        self.broken();
        if self.phase() == Phase::Backoff {
            self.wake();
            self.head(200);
            assert_eq!(self.deadline.unwrap().why, "version probe");
            self.wake();
            self.send_response(200, &list("9", &[]));
        }
        self.head(200);
    }

    /// Ends shortened watches as the server does, until one has the full length. Returns how long that took.
    fn run_short_watches(&mut self, cut: u64) -> Duration {
        let start = self.now;
        while self.timeout_seconds() < 300 {
            assert!((cut / 2..=cut * 4 / 5).contains(&self.timeout_seconds()), "{}", self.timeout_seconds());
            self.pass(self.timeout_seconds() * 1000);
            self.body(&bookmark("6"));
            self.close();
            self.head(200);
        }
        self.now.since(start)
    }

    fn has_warned_of_buffering(&self) -> bool {
        self.log.iter().any(|line| line == "WatchBuffered")
    }
}

#[test]
fn event_that_stalls_halfway_is_reported_as_buffering() {
    let line = event("MODIFIED", "a", "6");
    for (split, pause, warns) in [(10, 5_000, true), (10, 4_000, false), (line.len(), 15_000, false)] {
        let mut world = World::watching();
        world.body(&line[..split]);
        world.pass(pause);
        world.body(&(line[split..].to_string() + &event("MODIFIED", "a", "7")));
        assert_eq!((world.has_warned_of_buffering(), world.stored()), (warns, ["ns/a@7".to_string()].into()));
    }
}

#[test]
fn idle_timeout_shortens_watches_until_the_proxy_is_reconfigured() {
    for cut in [10, 20, 35, 50] {
        let mut world = World::watching();
        world.cut_after(cut);
        assert!(world.timeout_seconds() >= 300, "one break is no pattern");
        for _ in 0..2 {
            let requests = world.attempts.len();
            world.cut_after(cut);
            assert_eq!(world.attempts.len(), requests + 1, "no probe");
            assert!((900..950).contains(&world.run_short_watches(cut).as_secs()));
        }
        assert!(world.failures.iter().all(|failure| failure.is_routine()));

        world.pass(60_000);
        world.body(&bookmark("7"));
        world.cut_after(cut);
        assert!(world.timeout_seconds() >= 300, "the watch has survived a longer silence");
    }
}

#[test]
fn idle_timeout_is_known_before_75_seconds_of_history_expire() {
    let mut world = World::watching();
    let start = world.now;
    world.cut_after(35);
    world.cut_after(35);
    assert!(world.timeout_seconds() < 35 && world.now.since(start) < Duration::from_secs(75));
}

#[test]
fn breaks_after_different_or_short_silences_shorten_no_watch() {
    let mut world = World::watching();
    for seconds in [50, 35, 50, 20, 3, 3, 3] {
        world.cut_after(seconds);
        assert!(world.timeout_seconds() >= 300);
    }
    assert!(!world.failure().is_routine());
}

#[test]
fn restore_is_probed_although_watches_are_shorter_than_the_delay() {
    let mut world = World::watching();
    world.cut_after(10);
    world.cut_after(10);
    world.broken();
    world.wake();
    for _ in 0..2 {
        world.head(200);
        world.pass(6_000);
        world.close();
    }
    world.head(200);
    world.sleep(3_000, "version probe");
}

#[derive(Default)]
pub(super) struct Budget(Mutex<ProbeBudget>);

impl SharedProbeBudget for Budget {
    fn try_start(&self, now: Time, cursor: &Version) -> bool {
        self.0.lock().unwrap().try_start(now, cursor)
    }
}

#[test]
fn thousand_informers_share_a_probe_budget_and_the_newest_cursor_does_not_wait() {
    let budget = Arc::new(Budget::default());
    let mut worlds = Vec::new();
    for seed in 0..1000 {
        let mut world = World::with(config(ListStrategy::Paged), seed);
        world.informer.share_probe_budget(budget.clone());
        world.input(Input::Start);
        world.send_response(200, &list(if seed == 999 { "60" } else { "5" }, &[]));
        world.head(200);
        world.broken();
        world.pass(2_000);
        world.head(200);
        world.pass(15_000);
        worlds.push(world);
    }
    assert_eq!(worlds[999].phase(), Phase::Listing);
    worlds.retain(|world| world.phase() == Phase::Watching);
    assert_eq!(worlds.len(), 979);
    for world in &mut worlds {
        world.sleep(70_000, "version probe");
    }
    worlds.retain(|world| world.phase() == Phase::Watching);
    assert_eq!(worlds.len(), 959, "the others have had time for a bookmark");
}

#[test]
fn forbidden_probe_leaves_the_watch_time_for_a_bookmark() {
    let mut world = World::watching();
    world.broken();
    world.wake();
    world.refused();
    let mut watched = Duration::ZERO;
    for _ in 0..9 {
        world.wake();
        world.head(200);
        watched = world.wake();
        if watched > Duration::from_secs(61) {
            break;
        }
        world.send_response(403, "");
    }
    assert!(watched > Duration::from_secs(61), "{watched:?}");
}

#[test]
fn buffering_is_named_if_headers_are_missing_or_late() {
    for mut world in [World::streaming(), World::opening()] {
        world.connected();
        world.wake();
        assert!(world.failure().to_string().contains("proxy_buffering off"), "{}", world.failure());
    }
    let mut unreachable = World::opening();
    unreachable.wake();
    assert!(!unreachable.failure().to_string().contains("proxy"));

    for (delay, is_late) in [(15_000, false), (29_000, true)] {
        let mut world = World::opening();
        world.connected();
        world.pass(delay);
        world.head(200);
        assert_eq!((world.has_warned_of_buffering(), world.failures.len()), (is_late, 0));
    }
}

#[test]
fn buffering_is_named_if_a_streaming_list_stalls_before_or_inside_an_object() {
    let whole = event("ADDED", "a", "4");
    for (body, is_buffered) in [("", true), (&format!("{whole}{}", &whole[..20]), true), (&whole, false)] {
        let mut world = World::streaming();
        world.head(200);
        world.body(body);
        world.wake();
        assert!(world.failure().is_routine() && !world.has_warned_of_buffering());
        world.send_response(200, &list("5", &[("a", "4")]));
        assert_eq!(world.has_warned_of_buffering(), is_buffered, "{body}");
    }
}

#[test]
fn slow_streaming_list_with_ascending_versions_syncs() {
    let mut world = World::streaming();
    world.head(200);
    for n in 1..=400 {
        world.pass(250);
        world.body(&event("ADDED", &format!("pod-{n:03}"), &n.to_string()));
    }
    world.body(&end_marker("400"));
    assert_eq!((world.stored().len(), world.attempts.len()), (400, 1));
}

#[test]
fn store_that_cannot_stream_is_routine_unless_only_streaming_is_allowed() {
    for (code, body) in [(500, "".into()), (422, "".into()), (504, too_large())] {
        for (strategy, phase) in [(ListStrategy::Auto, Phase::Listing), (ListStrategy::Streaming, Phase::Backoff)] {
            let mut world = World::new(strategy);
            world.input(Input::Start);
            world.send_response(code, &body);
            assert_eq!((world.phase(), world.failure().is_routine()), (phase, strategy == ListStrategy::Auto));
        }
    }
}

#[test]
fn deletion_at_the_version_of_an_event_in_the_same_chunk_is_no_restore() {
    let mut world = World::watching();
    world.body(&[event("MODIFIED", "a", "6"), event("ADDED", "b", "7"), event("DELETED", "a", "6")].concat());
    assert_eq!(world.stored(), ["ns/b@7"]);
    assert_eq!((world.store.version().as_str(), world.failures.len()), ("7", 0));
}
