//! [`History`]: the writes and the troubles of half an hour. Times and durations are in milliseconds.

use crate::rng::Rng;
use core::fmt;
use core::ops::Range;
use std::prelude::rust_2024::*;
use std::vec;

pub(super) const SECOND: u64 = 1_000;

/// When the clients start. Writes, troubles and backups can be older.
pub(super) const START: u64 = 10_000 * SECOND;

/// No write or trouble begins after this, so that the clients can converge.
pub(super) const CALM: u64 = START + 1_300 * SECOND;

pub(super) const END: u64 = START + 1_800 * SECOND;

pub(super) struct History {
    pub(super) seed: u64,
    /// Other namespaces of the kind get so many writes that the watch cache keeps only 75 s of them.
    pub(super) is_busy: bool,
    /// The writes in each informer's namespace, in order.
    pub(super) namespaces: Vec<Vec<Write>>,
    pub(super) troubles: Vec<(Range<u64>, Trouble)>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Write {
    pub(super) at: u64,
    pub(super) name: &'static str,
    pub(super) deletes: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Trouble {
    /// Open responses end when it begins. One without a duration is a single cut, or a balancer's switch.
    Outage { ends_cleanly: bool, meanwhile: Down, then: Recovery },
    /// A priority queue delays the headers.
    Queue { verbs: Verbs, delay: u64 },
    /// Requests get 429.
    Throttle { verbs: Verbs, retry_after: u64 },
    /// The watch cache is this far behind the store.
    Lag(u64),
    /// A proxy breaks each response that is silent for this long.
    IdleCuts(u64),
}

/// With an empty period, it breaks each connection once.
pub(super) const CUT: Trouble =
    Trouble::Outage { ends_cleanly: false, meanwhile: Down::Refused, then: Recovery::Intact };

/// What a request gets during an outage.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Down {
    Refused,
    Status(u16),
    /// A proxy retries it until the server is back.
    Held,
}

/// The state of the server after an outage.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Recovery {
    Intact,
    /// The watch cache has no earlier events.
    Restarted,
    /// The store is also back at a backup of this age.
    Restored {
        age: u64,
    },
}

/// The requests that a trouble hits. A streaming list is a watch.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Verbs {
    All,
    List,
    Watch,
}

/// When the restored server starts, and the age of its backup then.
#[derive(Clone, Copy)]
pub(super) struct Restore {
    pub(super) at: u64,
    pub(super) age: u64,
}

impl History {
    /// True if the clients begin with a list, as on a server with TLS, and not with a streaming list.
    pub(super) fn lists_first(&self) -> bool {
        self.seed % 2 == 1
    }

    /// Each namespace of a busy kind has two objects. One is deleted just before the start, and the other changes once.
    pub(super) fn quiet(informers: usize, troubles: &[(Range<u64>, Trouble)]) -> Self {
        let writes = vec![
            Write { at: SECOND, name: "a", deletes: false },
            Write { at: 2 * SECOND, name: "b", deletes: false },
            Write { at: START - SECOND, name: "b", deletes: true },
            Write { at: CALM, name: "a", deletes: false },
        ];
        History { seed: 0, is_busy: true, namespaces: vec![writes; informers], troubles: troubles.to_vec() }
    }

    pub(super) fn random(seed: u64) -> Self {
        let rng = &mut Rng::derive(seed, "history");
        let informers = if seed % 10 == 9 { 100 } else { 1 };
        let mut history = History { seed, is_busy: rng.below(4) > 0, ..History::quiet(informers, &[]) };
        for writes in &mut history.namespaces {
            let count = if informers == 1 { pick(rng, &[0, 3, 10, 60]) } else { rng.below(4) };
            for _ in 0..count {
                let name = pick(rng, &["a", "b", "c"]);
                writes.push(Write { at: between(rng, START..CALM), name, deletes: rng.below(3) == 0 });
            }
            writes.sort_by_key(|write| write.at);
            writes.dedup_by_key(|write| write.at);
        }
        // Most troubles are near one moment, so that they overlap.
        let focus = if rng.below(5) == 0 { START } else { between(rng, START..CALM) };
        for _ in 0..=rng.below(3) {
            let (duration, trouble) = random_trouble(rng, history.restore().is_none());
            let near = if rng.below(4) == 0 { between(rng, START..CALM) } else { focus };
            let start = near - rng.below(duration.max(30 * SECOND));
            let end = (start + duration).min(CALM + 120 * SECOND);
            history.troubles.push((start..end, trouble));
        }
        history
    }

    pub(super) fn restore(&self) -> Option<Restore> {
        self.troubles.iter().find_map(|(period, trouble)| {
            let Trouble::Outage { then: Recovery::Restored { age }, .. } = *trouble else { return None };
            Some(Restore { at: period.end, age })
        })
    }

    /// The troubles at `now`, each with its end.
    pub(super) fn troubles_at(&self, now: u64) -> impl Iterator<Item = (u64, Trouble)> {
        let current = self.troubles.iter().filter(move |(period, _)| period.contains(&now));
        current.map(|(period, trouble)| (period.end, *trouble))
    }
}

/// Returns a duration and a trouble.
fn random_trouble(rng: &mut Rng, may_restore: bool) -> (u64, Trouble) {
    let lasting = between(rng, 20 * SECOND..900 * SECOND);
    let verbs = pick(rng, &[Verbs::All, Verbs::List, Verbs::Watch]);
    match rng.below(8) {
        0 | 1 => (0, CUT),
        2 => (lasting, Trouble::Queue { verbs, delay: between(rng, SECOND..15 * SECOND) }),
        3 => (lasting / 3, Trouble::Throttle { verbs, retry_after: pick(rng, &[1, 1, 4, 16]) * SECOND }),
        4 => (lasting, Trouble::Lag(between(rng, SECOND..20 * SECOND))),
        5 => (4 * lasting, Trouble::IdleCuts(between(rng, 20 * SECOND..60 * SECOND))),
        _ => {
            let longest = pick(rng, &[1, 10 * SECOND, 30 * SECOND, 120 * SECOND]);
            let duration = rng.below(longest);
            let then = if may_restore && rng.below(2) == 0 {
                Recovery::Restored { age: duration + between(rng, 30 * SECOND..900 * SECOND) }
            } else {
                pick(rng, &[Recovery::Intact, Recovery::Restarted])
            };
            let meanwhile = pick(rng, &[Down::Refused, Down::Status(500), Down::Status(503), Down::Held]);
            (duration, Trouble::Outage { ends_cleanly: rng.below(4) == 0, meanwhile, then })
        }
    }
}

fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.below(choices.len() as u64) as usize]
}

pub(super) fn between(rng: &mut Rng, range: Range<u64>) -> u64 {
    range.start + rng.below(range.end - range.start)
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{} informers, busy: {}", self.namespaces.len(), self.is_busy)?;
        for (period, trouble) in &self.troubles {
            writeln!(f, "{period:?} {trouble:?}")?;
        }
        Ok(())
    }
}
