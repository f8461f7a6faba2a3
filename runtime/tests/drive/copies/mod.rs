//! Random histories in which each kind of consumer keeps its own copy of the objects, across restarts.
//!
//! ```text
//! server ── watch, or a relist after an outage ──► informer ──► handler, events, items, work queue ──► copies
//!                                                   ▲   │
//!                                                   └───┘ saved, save or drain_and_save, and a restart
//! ```
//!
//! Objects are created, edited, deleted and recreated, and some do not decode. Consumers have filters, lag, overflow
//! and retry, and some are added after the sync. Whenever they have caught up, each copy must equal the cache, and the
//! cache must have no deleted object.
//!
//! A consumer can also panic on a deletion, or leave by a drop, a drain or the shutdown of its queue. Its copy must be
//! right again after the next restart, unless a newer object had the name at the save. A consumer that has this newer
//! object must never receive the older one's deletion.
//!
//! The runtime's own code runs on one thread and without sockets, so a seed always gives the same history.
//! `MODEL_SEEDS=START..END` selects the histories. A failure prints the shortest one that failed.

mod consumer;
mod history;
mod server;

use history::History;
use std::ops::Range;

const DEFAULT_SEEDS: Range<u64> = 0..50;

fn seeds() -> Range<u64> {
    let Ok(range) = std::env::var("MODEL_SEEDS") else { return DEFAULT_SEEDS };
    let (start, end) = range.split_once("..").expect("MODEL_SEEDS is START..END");
    start.parse().unwrap()..end.parse().unwrap()
}

#[test]
fn each_consumers_copy_ends_equal_to_the_cache() {
    let mut failed = Vec::new();
    for seed in seeds() {
        if let Err(steps) = History::new(seed).run() {
            failed.push((seed, steps));
        }
    }
    let Some((seed, steps)) = failed.iter().min_by_key(|(_, steps)| steps.len()) else { return };
    let all: Vec<_> = failed.iter().map(|(seed, _)| seed).collect();
    panic!("{} seeds failed: {all:?}\nseed {seed}:\n{}", all.len(), steps.join("\n"));
}
