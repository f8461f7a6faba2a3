//! Random histories with concurrent workers, a lagging cache, lost and late writes, crashes and releases.
//!
//! The revision `bad` makes a parent unready. Each worker takes one step of the runtime's sequence at a time.

use super::*;
use crate::object::{Key, Version};
use crate::rng::Rng;
use alloc::collections::{BTreeSet, VecDeque};
use alloc::string::ToString;
use alloc::vec::Vec;

const PARENTS: usize = 6;
const WORKERS: usize = 4;
const LIMIT: usize = 2;

#[derive(Clone, Debug)]
struct Stored {
    version: u64,
    state: Option<RolloutState>,
    /// The revision that its child has.
    child: &'static str,
    is_ready: bool,
}

struct Cache<'a>(&'a [Stored]);

fn key(parent: usize) -> Key {
    Key::new("", &parent.to_string())
}

impl ParentCache for Cache<'_> {
    fn version(&self, key: &Key, _: &str) -> Option<Version> {
        Some(Version::new(&self.0[key.name().parse::<usize>().unwrap()].version.to_string()))
    }

    fn holders(&self) -> Vec<Key> {
        let holds = |parent: &usize| self.0[*parent].state.as_ref().is_some_and(|state| state.phase.is_changing());
        (0..PARENTS).filter(holds).map(key).collect()
    }
}

#[derive(Clone, Debug)]
struct Write {
    parent: usize,
    version: u64,
    state: RolloutState,
}

#[derive(Debug)]
enum Step {
    /// Decide on the cache.
    Gate,
    /// Decide on the server's object.
    Read,
    Write(Write),
    Apply,
    Finish,
}

struct World {
    rng: Rng,
    revision: &'static str,
    server: Vec<Stored>,
    cache: Vec<Stored>,
    events: VecDeque<(usize, Stored)>,
    slots: Slots,
    queue: BTreeSet<usize>,
    running: Vec<(usize, Step)>,
    /// Writes that have timed out, and may still be applied.
    late: Vec<Write>,
    has_faults: bool,
    /// The parents whose child has changed.
    touched: BTreeSet<usize>,
}

impl World {
    fn rules(&self) -> RolloutRules {
        RolloutRules::new(Rollout::new(self.revision))
    }

    fn change(&mut self, parent: usize, change: impl FnOnce(&mut Stored)) {
        change(&mut self.server[parent]);
        self.server[parent].version += 1;
        self.events.push_back((parent, self.server[parent].clone()));
    }

    fn commit(&mut self, write: Write) -> bool {
        let is_current = self.server[write.parent].version == write.version;
        if is_current {
            self.change(write.parent, |stored| stored.state = Some(write.state));
        }
        is_current
    }

    /// A new leader starts from a current cache, after the requests of the old one have ended.
    fn start(&mut self, revision: &'static str) {
        for write in core::mem::take(&mut self.late) {
            self.commit(write);
        }
        self.revision = revision;
        self.cache = self.server.clone();
        self.events.clear();
        self.slots = Slots::new(LIMIT);
        self.running.clear();
        self.queue = (0..PARENTS).collect();
    }

    fn wake(&mut self) {
        let woken = self.slots.wake(&Cache(&self.cache));
        self.queue.extend(woken.iter().map(|key| key.name().parse::<usize>().unwrap()));
    }

    /// The phase to be in, and the state to write for it.
    fn decide(&mut self, parent: usize, stored: &Stored, reserves: bool) -> (Phase, Option<RolloutState>) {
        let candidate =
            Candidate { state: stored.state.as_ref(), annotation: None, generation: Some(1), has_children: true };
        let phase = match self.rules().admit(&candidate) {
            Admittance::Pass(phase) => phase,
            Admittance::NeedsSlot if self.slots.is_free_for(&key(parent), &Cache(&self.cache)) => {
                if reserves {
                    self.slots.reserve(&key(parent), "uid", Version::new(&stored.version.to_string()));
                }
                Phase::Progressing
            }
            Admittance::NeedsSlot => Phase::Waiting,
            Admittance::Hold | Admittance::Edited => unreachable!("the model has no annotations or edits"),
        };
        (phase, self.rules().enter(&candidate, phase))
    }

    fn run_step(&mut self, parent: usize, step: Step) -> Option<Step> {
        match step {
            Step::Gate | Step::Read => {
                let is_read = matches!(step, Step::Read);
                let stored = if is_read { &self.server } else { &self.cache }[parent].clone();
                match self.decide(parent, &stored, is_read) {
                    (_, Some(state)) if is_read => Some(Step::Write(Write { parent, version: stored.version, state })),
                    (_, Some(_)) => Some(Step::Read),
                    (phase, None) => (phase != Phase::Waiting).then_some(Step::Apply),
                }
            }
            Step::Write(write) => self.send(write),
            Step::Apply => {
                let revision = self.revision;
                if self.server[parent].child != revision {
                    self.touched.insert(parent);
                    self.change(parent, |stored| {
                        stored.child = revision;
                        stored.is_ready = false;
                    });
                }
                Some(Step::Finish)
            }
            Step::Finish => {
                let stored = &self.server[parent];
                let state = stored.state.as_ref().filter(|state| state.phase.is_changing() && stored.is_ready)?;
                Some(Step::Write(Write { parent, version: stored.version, state: self.rules().complete(state) }))
            }
        }
    }

    fn send(&mut self, write: Write) -> Option<Step> {
        let Write { parent, .. } = write;
        let phase = write.state.phase;
        let was_changing = self.server[parent].state.as_ref().is_some_and(|state| state.phase.is_changing());
        match if self.has_faults { self.rng.below(6) } else { 2 } {
            0 => self.late.push(write),
            1 if phase == Phase::Progressing && !was_changing => self.slots.cancel(&key(parent)),
            _ if self.commit(write.clone()) => {
                let is_finished = phase == Phase::Complete && was_changing;
                return (phase != Phase::Waiting && !is_finished).then_some(Step::Apply);
            }
            _ => {}
        }
        self.queue.insert(parent);
        None
    }

    /// Performs one random step. Returns false if nothing is left to do.
    fn step(&mut self) -> bool {
        let is_starting = |parent: &usize| !self.server[*parent].is_ready && self.server[*parent].child != "bad";
        let starting = (0..PARENTS).find(is_starting);
        // `read_own_writes` holds a key until the cache has its writes.
        let may_run = |parent: &&usize| {
            self.running.iter().all(|(running, _)| running != *parent)
                && self.events.iter().all(|(changed, _)| changed != *parent)
        };
        let runnable: Vec<_> = self.queue.iter().filter(may_run).copied().collect();
        match self.rng.below(10) {
            0 => {
                if let Some((parent, stored)) = self.events.pop_front() {
                    self.cache[parent] = stored;
                    self.queue.insert(parent);
                    self.wake();
                }
            }
            1 => starting.into_iter().for_each(|parent| self.change(parent, |stored| stored.is_ready = true)),
            2 => _ = self.late.pop().map(|write| self.commit(write)),
            3 | 4 if !runnable.is_empty() && self.running.len() < WORKERS => {
                let parent = runnable[self.rng.below(runnable.len() as u64) as usize];
                self.queue.remove(&parent);
                self.running.push((parent, Step::Gate));
            }
            _ if !self.running.is_empty() => {
                let (parent, step) = self.running.swap_remove(self.rng.below(self.running.len() as u64) as usize);
                match self.run_step(parent, step) {
                    Some(step) => self.running.push((parent, step)),
                    None => self.wake(),
                }
            }
            _ => {}
        }
        let unready = self.server.iter().filter(|stored| !stored.is_ready).count();
        assert!(unready <= LIMIT, "{:#?}", self.server);
        let is_starting = self.server.iter().any(|stored| !stored.is_ready && stored.child != "bad");
        is_starting
            || !(self.events.is_empty() && self.queue.is_empty() && self.running.is_empty() && self.late.is_empty())
    }

    /// Runs a release under faults and crashes, and then without them until it rests. Returns the parents that it changed.
    fn deploy(&mut self, revision: &'static str) -> BTreeSet<usize> {
        self.start(revision);
        self.has_faults = true;
        for _ in 0..self.rng.below(400) {
            self.step();
            if self.rng.below(60) == 0 {
                self.start(revision);
            }
        }
        self.has_faults = false;
        assert!((0..100_000).any(|_| !self.step()), "the rollout does not converge");
        core::mem::take(&mut self.touched)
    }
}

#[test]
fn limit_holds_and_rollouts_finish_in_every_history() {
    for seed in 0..500 {
        let stored = Stored { version: 1, state: None, child: "v1", is_ready: true };
        let mut world = World {
            rng: Rng::new(seed),
            revision: "v1",
            server: alloc::vec![stored; PARENTS],
            cache: Vec::new(),
            events: VecDeque::new(),
            slots: Slots::new(LIMIT),
            queue: BTreeSet::new(),
            running: Vec::new(),
            late: Vec::new(),
            has_faults: false,
            touched: BTreeSet::new(),
        };
        assert_eq!(world.deploy("v1").len(), 0, "seed {seed}");
        let broken = world.deploy("bad");
        assert_eq!(broken.len(), LIMIT, "seed {seed}");
        assert_eq!(world.deploy("v1"), broken, "seed {seed}");
        assert_eq!(world.deploy("v2").len(), PARENTS, "seed {seed}");
        let is_complete = |stored: &Stored| stored.state.as_ref().is_some_and(|state| state.message() == "v2");
        assert!(world.server.iter().all(is_complete), "seed {seed}");
        let versions = |world: &World| world.server.iter().map(|stored| stored.version).sum::<u64>();
        let before = versions(&world);
        world.deploy("v2");
        assert_eq!(versions(&world), before, "seed {seed}");
    }
}
