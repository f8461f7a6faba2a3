use super::*;
use crate::controller::backoff::Backoff;
use alloc::format;
use alloc::string::ToString;
use informer_core::controller::ControllerConfig;
use informer_core::object::Version;

/// One key, whose first run has started.
struct World {
    now: Time,
    controller: Controller,
    echoes: Echoes,
    run: Option<Run>,
}

fn key() -> Key {
    Key::new("ns", "a")
}

fn failure() -> Verdict {
    Verdict::Retry("no".into())
}

impl World {
    fn new() -> Self {
        World::with(ControllerConfig::new(1))
    }

    fn with(config: ControllerConfig) -> Self {
        let mut controller = Controller::new(config);
        controller.open();
        controller.enqueue_from(Time::ZERO, key(), Priority::Normal, 0);
        let mut world = World { now: Time::ZERO, controller, echoes: Echoes::default(), run: None };
        assert!(world.starts());
        world
    }

    /// Starts a run if the key is ready now.
    fn starts(&mut self) -> bool {
        self.run = self.controller.next(self.now).inspect(|run| self.echoes.run_started(run.key()));
        self.run.is_some()
    }

    fn retry(&mut self) {
        self.now = self.controller.next_deadline().unwrap().at;
        assert!(self.starts());
    }

    fn send(&mut self, body: &str, result: u32) {
        self.echoes.written(&key(), ParentWrite::new(body.as_bytes(), Version::new(&result.to_string())));
    }

    fn write(&mut self, replaced: u32, result: u32) {
        self.send(&format!(r#"{{"metadata": {{"resourceVersion": "{replaced}"}}, "status": {{}}}}"#), result);
    }

    fn update(&mut self, old: u32, new: u32) {
        let [old, new] = [old, new].map(|version| Version::new(&version.to_string()));
        let update = ParentUpdate { old, new, changes_generation: false, source: 2 };
        self.echoes.updated(self.now, &mut self.controller, key(), update);
    }

    fn end(&mut self, verdict: Verdict) -> Option<StatusLoop> {
        let mut run = self.run.take().unwrap();
        Backoff::default().apply(&mut run, &verdict, |_, _| None);
        let status_loop = self.echoes.run_ended(self.now, &mut self.controller, &mut run, &verdict);
        self.controller.finished(self.now, run, verdict);
        status_loop
    }
}

#[test]
fn echo_runs_the_key_only_after_a_success_whenever_it_arrives() {
    for (verdict, runs) in [(Verdict::Done, true), (failure(), false), (Verdict::GiveUp("no".into()), false)] {
        for order in ["update write end", "write update end", "write end update"] {
            let mut world = World::new();
            for step in order.split(' ') {
                match step {
                    "update" => world.update(1, 2),
                    "write" => world.write(1, 2),
                    _ => drop(world.end(verdict.clone())),
                }
            }
            assert_eq!(world.starts(), runs, "{verdict:?}: {order}");
        }
    }
}

/// Pairs of a replaced version and its successor.
type Versions = &'static [(u32, u32)];

/// True if the key runs at once after a failed run that has made `writes`, and during which `updates` have arrived.
fn runs_after_failure(writes: Versions, updates: Versions) -> bool {
    let mut world = World::new();
    for (replaced, result) in writes {
        world.write(*replaced, *result);
    }
    for (old, new) in updates {
        world.update(*old, *new);
    }
    world.end(failure());
    world.starts()
}

#[test]
fn update_that_includes_a_change_of_another_client_runs_the_key() {
    let cases: [(&str, Versions, Versions); 5] = [
        ("before the write", &[(2, 3)], &[(1, 3)]),
        ("after the write", &[(1, 2)], &[(1, 3)]),
        ("in an update of its own", &[(1, 2)], &[(1, 2), (2, 3)]),
        ("between two writes", &[(1, 2), (3, 4)], &[(1, 4)]),
        ("before a write without effect", &[(2, 2)], &[(1, 2)]),
    ];
    for (place, writes, updates) in cases {
        assert!(runs_after_failure(writes, updates), "the other client's change is {place}");
    }
}

#[test]
fn update_that_has_only_the_writes_of_a_failed_run_is_dropped() {
    assert!(!runs_after_failure(&[(1, 2), (2, 3)], &[(1, 3)]), "one update stands for two writes");
    assert!(!runs_after_failure(&[(1, 2), (2, 2), (2, 3)], &[(1, 2), (2, 3)]), "one write had no effect");
}

#[test]
fn late_echo_is_dropped_only_between_failures() {
    for (first, second, runs) in
        [(failure(), failure(), false), (failure(), Verdict::Done, true), (Verdict::Done, failure(), true)]
    {
        let mut world = World::new();
        world.write(1, 2);
        world.end(first);
        world.controller.enqueue(world.now, key());
        assert!(world.starts());
        world.end(second);
        world.update(1, 2);
        assert_eq!(world.starts(), runs);
    }
}

#[test]
fn write_without_a_precondition_has_an_echo_only_if_it_is_new() {
    for (second, runs) in [(r#"{"status": {"error": "a"}}"#, true), (r#"{"status": {"error": "b"}}"#, false)] {
        let mut world = World::new();
        world.send(r#"{"status": {"error": "a"}}"#, 2);
        world.update(1, 2);
        world.end(Verdict::GiveUp("no".into()));
        assert!(world.starts());
        world.send(second, 3);
        world.update(2, 3);
        world.end(Verdict::GiveUp("no".into()));
        assert_eq!(world.starts(), runs);
        if !runs {
            world.retry();
            assert_eq!(world.now, Time::ZERO + LONGEST_DELAY);
        }
    }
}

#[test]
fn json_patch_can_have_a_precondition() {
    let mut world = World::new();
    world.send(r#"[{"op": "replace", "path": "/metadata/resourceVersion", "value": "1"}]"#, 2);
    world.end(failure());
    world.update(1, 2);
    assert!(!world.starts());
}

#[test]
fn failures_that_each_change_the_parent_run_four_times_in_ten_seconds() {
    let mut world = World::new();
    let mut seconds = Vec::new();
    for version in 1..=6 {
        seconds.push(world.now.since(Time::ZERO).as_secs());
        world.write(version, version + 1);
        world.update(version, version + 1);
        world.end(failure());
        world.retry();
    }
    assert_eq!(seconds, [0, 0, 1, 5, 21, 37]);
    let before = world.now;
    world.end(failure());
    world.retry();
    assert!(world.now.since(before) < Duration::from_secs(1), "a failure without a write has the usual backoff");
}

#[test]
fn forgotten_writes_have_no_echo_and_deferred_updates_stay() {
    let mut world = World::new();
    world.write(1, 2);
    world.update(1, 2);
    world.echoes.forget(&key());
    world.end(failure());
    assert!(world.echoes.0.is_empty() && world.starts());
}

#[test]
fn debounce_of_a_deferred_update_begins_at_its_arrival() {
    let mut config = ControllerConfig::new(1);
    config.debounce = Duration::from_secs(5);
    let mut world = World::with(config);
    world.update(1, 2);
    world.now = Time::from_millis(3_000);
    world.end(Verdict::Done);
    world.retry();
    assert_eq!((world.now, world.run.unwrap().source()), (Time::from_millis(5_000), 2));
}

fn change() -> StatusChange {
    StatusChange { field: "status.checked".into(), may_be_clock: true }
}

#[test]
fn status_loop_is_reported_although_a_second_source_repeats_each_echo() {
    let mut world = World::new();
    let mut loops = Vec::new();
    for version in 1..30 {
        world.write(version, version + 1);
        world.echoes.status_changed(&key(), change());
        loops.extend(world.end(Verdict::Done));
        world.update(version, version + 1);
        world.now = world.now + Duration::from_millis(1);
        world.update(version, version + 1);
        if !world.starts() {
            world.retry();
        }
    }
    assert_eq!(loops, [StatusLoop::Own("status.checked".into())]);
}

/// Runs the parents in turn, `rounds` times. Each run changes the status, and the parent `reader` reads the parent
/// `input` if `reads(reader, input)`. Returns the number of warnings.
fn peer_warnings(parents: usize, rounds: usize, reads: fn(usize, usize) -> bool) -> usize {
    let key = |index: usize| Key::new("ns", &index.to_string());
    let mut controller = Controller::new(ControllerConfig::new(1));
    controller.open();
    let mut echoes = Echoes::default();
    let mut warnings = 0;
    for parent in (0..parents).cycle().take(parents * rounds) {
        controller.enqueue(Time::ZERO, key(parent));
        let mut run = controller.next(Time::ZERO).unwrap();
        echoes.run_started(run.key());
        echoes.written(run.key(), ParentWrite::new(b"{}", Version::new("1")));
        echoes.status_changed(run.key(), change());
        warnings += usize::from(echoes.run_ended(Time::ZERO, &mut controller, &mut run, &Verdict::Done).is_some());
        controller.finished(Time::ZERO, run, Verdict::Done);
        let readers = (0..parents).filter(|reader| *reader != parent && reads(*reader, parent));
        echoes.peer_updated(&key(parent), &readers.map(key).collect::<Vec<_>>());
    }
    warnings
}

#[test]
fn peers_are_reported_once_and_only_if_they_keep_running_each_other() {
    assert_eq!(peer_warnings(2, 300, |_, _| true), 2, "a pair");
    assert_eq!(peer_warnings(3, 300, |reader, input| reader == (input + 1) % 3), 3, "a ring");
    assert_eq!(peer_warnings(3, 300, |reader, input| reader == input + 1), 0, "followers of a busy parent");
    assert_eq!(peer_warnings(2, 100, |_, _| true), 0, "a pair that advances by phases");
    assert_eq!(peer_warnings(120, 3, |_, _| true), 0, "a fleet that starts");
}
