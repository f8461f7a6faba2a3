//! Judges the informers' traces by the user's harm.

use super::history::{END, History, SECOND, START, Trouble};
use super::plain;
use super::server::Server;
use super::trace::Trace;
use std::format;
use std::prelude::rust_2024::*;

/// Whether a version expires depends on jitter. So a result counts as worse only if it is worse than this many plain runs.
const PLAIN_RUNS: u64 = 200;

/// How much later than the plain reflector an event may arrive: one short probe, and a backoff.
const LATENESS: u64 = 10 * SECOND;

#[derive(Debug, PartialEq)]
pub(super) struct Finding {
    pub(super) namespace: usize,
    pub(super) harm: Harm,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Harm {
    /// The cache ends different from the store.
    WrongCache,
    /// The sync lacks a write from before the start.
    StaleSync,
    MoreLists,
    LateEvent {
        written_at: u64,
    },
    ManyRequests,
}

pub(super) fn check(history: &History, traces: &[Trace]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (namespace, trace) in traces.iter().enumerate() {
        let harms = harms(Server { history, namespace }, trace);
        findings.extend(harms.into_iter().map(|harm| Finding { namespace, harm }));
    }
    findings
}

fn harms(server: Server<'_>, ours: &Trace) -> Vec<Harm> {
    let mut harms = compare(server, ours, &plain::run(server, 0));
    for seed in 1..PLAIN_RUNS {
        if harms.is_empty() {
            break;
        }
        let again = compare(server, ours, &plain::run(server, seed));
        harms.retain(|harm| again.contains(harm));
    }
    let stored = server.stored(END);
    if ours.at_end != Vec::from_iter(stored.iter().map(|(name, version)| format!("ns/{name}@{version}"))) {
        harms.push(Harm::WrongCache);
    }
    let (synced_at, version) = ours.versions[0];
    if server.events(synced_at).iter().any(|event| event.written_at < START && event.version > version) {
        harms.push(Harm::StaleSync);
    }
    harms
}

fn compare(server: Server<'_>, ours: &Trace, plain: &Trace) -> Vec<Harm> {
    let mut harms = Vec::new();
    if ours.requests.len() > max_requests(server.history, plain) {
        harms.push(Harm::ManyRequests);
    }
    // The plain reflector is wrong after a restore.
    if server.history.restore().is_some() {
        return harms;
    }
    if ours.lists.len() > plain.lists.len() {
        harms.push(Harm::MoreLists);
    }
    for event in server.events(END) {
        // A relist can overtake a lagging watch cache, which no watch can.
        let expected = plain.reached(event.version).max(server.cached_at(event.written_at));
        if ours.reached(event.version) > expected + LATENESS + queue_delay(server.history) {
            harms.push(Harm::LateEvent { written_at: event.written_at });
        }
    }
    harms
}

/// The watch after a probe waits in the priority queue again.
fn queue_delay(history: &History) -> u64 {
    let delays = history.troubles.iter().filter_map(|(_, trouble)| {
        let Trouble::Queue { delay, .. } = trouble else { return None };
        Some(*delay)
    });
    delays.max().unwrap_or(0)
}

/// Twice the plain reflector's requests, and those that each trouble explains.
fn max_requests(history: &History, plain: &Trace) -> usize {
    let mut explained = 0;
    for (period, trouble) in &history.troubles {
        let duration = period.end - period.start;
        explained += match *trouble {
            // A refused connection is retried every 3 s.
            Trouble::Outage { .. } => 4 + duration / (3 * SECOND),
            // The plain reflector may have had no request to retry.
            Trouble::Throttle { retry_after, .. } => 4 + duration / retry_after,
            // Watches are shortened, also while they deliver events.
            Trouble::IdleCuts(timeout) => (END - START) / (timeout / 2),
            Trouble::Queue { .. } | Trouble::Lag(_) => 0,
        };
    }
    2 * plain.requests.len() + explained as usize
}
