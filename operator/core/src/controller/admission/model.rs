//! A seeded model of all admission rules together.

use super::*;
use core::cell::{Cell, RefCell};
use informer_core::controller::{ControllerConfig, Verdict};
use informer_core::rng::Rng;

const TIMEOUT: Duration = Duration::from_secs(5);
const OPEN: Conditions = Conditions { synced: true, leading: true, fresh: true };
const PER_KEY: [HoldReason; 3] = [HoldReason::Namespace, HoldReason::OwnWrites, HoldReason::Undecodable];
const EXPECTED_EVENTS: [ExpectedEvent; 4] = [
    ExpectedEvent::Recognisable,
    ExpectedEvent::MaybeFiltered,
    ExpectedEvent::Unrecognisable,
    ExpectedEvent::Uncertain,
];

#[derive(Default)]
struct World {
    other_shard: BTreeSet<Key>,
    unready: BTreeSet<Key>,
    unwatched: BTreeSet<Key>,
    undecodable: BTreeSet<Key>,
    missing: BTreeMap<u64, Key>,
    in_flight: Vec<Key>,
    asked: RefCell<BTreeSet<u64>>,
    checks: Cell<u64>,
}

impl Caches for World {
    type Write = u64;

    fn is_outside_shard(&self, key: &Key) -> bool {
        self.other_shard.contains(key)
    }
    fn is_namespace_ready(&mut self, key: &Key) -> bool {
        !self.applies(HoldReason::Namespace, key)
    }
    fn is_namespace_watched(&self, key: &Key) -> bool {
        !self.unwatched.contains(key)
    }
    fn is_undecodable(&self, key: &Key) -> bool {
        self.undecodable.contains(key)
    }
    fn contains(&self, write: &u64) -> bool {
        self.checks.set(self.checks.get() + 1);
        !self.missing.contains_key(write)
    }
    fn catch_up(&self, write: &mut u64) {
        assert!(self.asked.borrow_mut().insert(*write), "asked twice");
    }
}

impl World {
    fn applies(&self, reason: HoldReason, key: &Key) -> bool {
        match reason {
            HoldReason::Namespace => self.unready.contains(key) || self.unwatched.contains(key),
            HoldReason::OwnWrites => self.missing.values().chain(&self.in_flight).any(|other| other == key),
            HoldReason::Undecodable => self.undecodable.contains(key),
            HoldReason::Starting | HoldReason::NotLeader | HoldReason::CachesBehind => false,
        }
    }
}

struct Model {
    now: Time,
    world: World,
    conditions: Conditions,
    controller: Controller,
    admission: Admission<u64>,
    /// Enqueued, and neither run nor dropped since.
    owed: BTreeSet<Key>,
    running: Vec<Run>,
    events: Vec<KeyEvent>,
}

impl Model {
    fn new(seed: u64) -> Self {
        Model {
            now: Time::ZERO,
            world: World::default(),
            conditions: OPEN,
            controller: Controller::new(ControllerConfig::new(seed).workers(2)),
            admission: Admission::new(TIMEOUT),
            owed: BTreeSet::new(),
            running: Vec::new(),
            events: Vec::new(),
        }
    }

    fn enqueue(&mut self, key: Key) {
        self.owed.insert(key.clone());
        self.controller.enqueue(self.now, key);
    }

    fn start_write(&mut self, key: Key) {
        self.admission.write_started(&key);
        self.world.in_flight.push(key);
    }

    fn end_write(&mut self, id: u64, event: ExpectedEvent) {
        let Some(key) = self.world.in_flight.pop() else { return };
        self.admission.write_ended(self.now, &key, [(id, event)]);
        self.admission.recheck_key(self.now, &mut self.controller, &key, HoldReason::OwnWrites);
        self.world.missing.insert(id, key);
    }

    fn catch_up(&mut self) {
        self.world.missing.retain(|write, _| !self.world.asked.borrow().contains(write));
        self.admission.recheck(HoldReason::OwnWrites);
    }

    fn finish(&mut self, verdict: Verdict) {
        if let Some(run) = self.running.pop() {
            self.controller.finished(self.now, run, verdict);
        }
    }

    fn dispatch_and_check(&mut self) {
        let Conditions { synced, leading, fresh } = self.conditions;
        let is_open = synced && leading && fresh;
        while let Some(run) =
            self.admission.next(self.now, &mut self.controller, self.conditions, Priority::Low, &mut self.world)
        {
            assert!(is_open && !self.world.other_shard.contains(run.key()));
            assert!(!PER_KEY.iter().any(|reason| self.world.applies(*reason, run.key())));
            self.owed.remove(run.key());
            self.running.push(run);
        }
        for (key, event) in self.admission.take_events() {
            self.events.push(event);
            assert!(match event {
                KeyEvent::Dropped(DropReason::OtherShard) => self.world.other_shard.contains(&key),
                KeyEvent::Dropped(DropReason::NamespaceNotWatched) => self.world.unwatched.contains(&key),
                KeyEvent::Held(reason) => self.world.applies(reason, &key),
                KeyEvent::WritesTimedOut => self.world.applies(HoldReason::OwnWrites, &key),
            });
            if matches!(event, KeyEvent::Dropped(_)) {
                assert_eq!(self.controller.queue().retries(&key), 0);
                self.owed.remove(&key);
            }
        }
        for key in &self.owed {
            let mut reasons =
                PER_KEY.iter().filter(|reason| self.admission.held(**reason).any(|(held, _)| held == key));
            match reasons.next() {
                Some(reason) => assert!(!is_open || self.world.applies(*reason, key), "{key} is held without cause"),
                None => assert!(self.controller.unfinished().any(|queued| queued == key), "{key} was lost"),
            }
            assert_eq!(reasons.next(), None);
        }
        assert!(!is_open || self.running.len() == 2 || self.controller.queue().is_empty());
    }
}

#[test]
fn admission_runs_holds_or_drops_every_key_for_a_true_reason() {
    let mut seen = BTreeSet::new();
    for seed in 0..200 {
        let mut rng = Rng::new(seed);
        let mut model = Model::new(seed);
        model.conditions.synced = false;
        for step in 0..300 {
            let key = Key::new("ns", ["a", "b", "c", "d", "e"][rng.below(5) as usize]);
            let fails = rng.below(4) == 0;
            let set = |keys: &mut BTreeSet<Key>| _ = if fails { keys.insert(key.clone()) } else { keys.remove(&key) };
            match rng.below(18) {
                0 => model.conditions = Conditions { synced: true, leading: !fails, fresh: rng.below(4) > 0 },
                1 => set(&mut model.world.other_shard),
                which @ (2 | 3) => {
                    set(if which == 2 { &mut model.world.unready } else { &mut model.world.unwatched });
                    model.admission.recheck(HoldReason::Namespace);
                }
                4 => {
                    set(&mut model.world.undecodable);
                    model.admission.recheck_key(model.now, &mut model.controller, &key, HoldReason::Undecodable);
                }
                5 => model.start_write(key),
                6 | 7 => model.end_write(step, EXPECTED_EVENTS[rng.below(4) as usize]),
                8 => model.catch_up(),
                9 => model.now = model.now + rng.span(2 * TIMEOUT),
                10..=12 => model.finish(if fails { Verdict::Retry("failed".into()) } else { Verdict::Done }),
                _ => model.enqueue(key),
            }
            model.dispatch_and_check();
        }

        // The faults end, but a write still arrives only if its cache is asked to catch up.
        (300..600).for_each(|id| model.end_write(id, ExpectedEvent::Recognisable));
        let World { missing, asked, .. } = mem::take(&mut model.world);
        model.world = World { missing, asked, ..World::default() };
        model.conditions = OPEN;
        PER_KEY.iter().for_each(|reason| _ = model.admission.recheck(*reason));
        for _ in 0..20 {
            model.now = model.now + Duration::from_secs(30);
            model.finish(Verdict::Done);
            model.catch_up();
            model.dispatch_and_check();
        }
        assert!(model.owed.is_empty() && model.admission.writes.is_empty(), "seed {seed}: {:?}", model.owed);
        seen.extend(model.events.iter().map(|event| alloc::format!("{event:?}")));
    }
    assert_eq!(seen.len(), 6, "{seen:?}");
}

#[test]
fn own_write_evidence_sets_when_the_cache_is_asked_to_catch_up() {
    for (event, millis) in EXPECTED_EVENTS.into_iter().zip([5_000, 250, 0, 5_000]) {
        let mut model = Model::new(1);
        let key = Key::new("ns", "a");
        model.start_write(key.clone());
        model.end_write(1, event);
        model.enqueue(key);
        model.dispatch_and_check();
        if model.world.asked.borrow().is_empty() {
            model.now = model.admission.deadline().unwrap();
            model.dispatch_and_check();
        }
        assert_eq!((model.now, model.world.asked.borrow().len()), (Time::from_millis(millis), 1));
        assert_eq!(model.events.contains(&KeyEvent::WritesTimedOut), millis == 5_000);
        assert_eq!((model.running.len(), model.admission.deadline()), (0, None));
        model.catch_up();
        model.dispatch_and_check();
        assert_eq!(model.running.len(), 1);
    }
}

#[test]
fn held_key_is_reported_once_for_each_reason() {
    let mut model = Model::new(1);
    let key = Key::new("ns", "a");
    assert!(!model.admission.recheck(HoldReason::Undecodable));
    model.world.undecodable.insert(key.clone());
    for round in 0..4 {
        model.world.unready.extend((round == 2).then(|| key.clone()));
        model.enqueue(key.clone());
        model.dispatch_and_check();
    }
    assert_eq!(model.events, [HoldReason::Undecodable, HoldReason::Namespace].map(KeyEvent::Held));
    assert_eq!(PER_KEY.map(|reason| model.admission.recheck(reason)), [true, false, false]);
}

#[test]
fn keys_of_a_namespace_that_became_ready_run_after_other_released_keys() {
    let mut model = Model::new(1);
    let backlog = Key::new("new", "a");
    let written = Key::new("ns", "b");
    model.world.unready.insert(backlog.clone());
    model.start_write(written.clone());
    model.end_write(1, ExpectedEvent::Recognisable);
    [&backlog, &written].into_iter().for_each(|key| model.enqueue(key.clone()));
    model.dispatch_and_check();

    model.world.unready.clear();
    model.world.missing.clear();
    PER_KEY.iter().for_each(|reason| _ = model.admission.recheck(*reason));
    model.dispatch_and_check();
    assert!(model.running.iter().map(Run::key).eq([&written, &backlog]));
}

#[test]
fn forgotten_writes_hold_no_key_but_those_in_flight_do() {
    let mut model = Model::new(1);
    let ended = Key::new("ns", "a");
    let in_flight = Key::new("ns", "b");
    [&in_flight, &ended].into_iter().for_each(|key| model.start_write(key.clone()));
    model.end_write(1, ExpectedEvent::Recognisable);
    [&ended, &in_flight].into_iter().for_each(|key| model.enqueue(key.clone()));
    model.dispatch_and_check();

    model.admission.forget_writes();
    let mut next = || model.admission.next(model.now, &mut model.controller, OPEN, Priority::Low, &mut model.world);
    assert_eq!([next(), next()].map(|run| run.map(|run| run.key().clone())), [Some(ended), None]);
}

#[test]
fn cache_changes_check_many_held_keys_at_a_bounded_rate() {
    let mut model = Model::new(1);
    let keys = 2_032;
    for id in 0..keys {
        let key = Key::new("ns", &alloc::format!("{id}"));
        model.start_write(key.clone());
        model.end_write(id, ExpectedEvent::Recognisable);
        model.enqueue(key);
    }
    let next = |model: &mut Model| {
        model.admission.next(model.now, &mut model.controller, OPEN, Priority::Low, &mut model.world)
    };
    assert!(next(&mut model).is_none());
    model.world.checks.set(0);
    for _ in 0..1_000 {
        model.now = model.now + Duration::from_millis(1);
        model.admission.cache_changed();
        assert!(next(&mut model).is_none());
    }
    assert_eq!(model.world.checks.get(), 10 * keys);

    model.world.missing.remove(&7);
    model.now = model.admission.deadline().unwrap();
    assert_eq!(next(&mut model).unwrap().key().name(), "7", "the last change is not lost");
}

#[test]
fn held_key_does_not_await_a_worker_when_an_event_queues_it() {
    let mut model = Model::new(1);
    let key = Key::new("forbidden", "a");
    model.world.unready.insert(key.clone());
    model.enqueue(key.clone());
    assert!(model.admission.awaits_worker(&model.controller, &key));
    model.dispatch_and_check();
    model.enqueue(key.clone());
    assert!(!model.admission.awaits_worker(&model.controller, &key));
}

#[test]
fn debounced_key_awaits_a_worker_unless_it_is_running() {
    let admission = Admission::<()>::new(Duration::ZERO);
    let debounce = Duration::from_secs(1);
    let mut config = ControllerConfig::new(1);
    config.debounce = debounce;
    let mut controller = Controller::new(config);
    controller.open();
    let key = Key::new("ns", "a");
    controller.enqueue(Time::ZERO, key.clone());
    assert!(admission.awaits_worker(&controller, &key));
    let _run = controller.next(Time::ZERO + debounce).unwrap();
    controller.enqueue(Time::ZERO + debounce, key.clone());
    assert!(!admission.awaits_worker(&controller, &key));
}
