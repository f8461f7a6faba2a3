//! Fixed histories, for which the oracles have no exceptions.

use super::history::{CUT, Down, END, History, Recovery, SECOND, START, Trouble, Verbs, Write};
use super::trace::Trace;
use super::{informers, oracles};
use core::ops::Range;
use std::prelude::rust_2024::*;

const ALWAYS: Range<u64> = SECOND..END;

/// Times for a break: just after a bookmark, between two, and just before one.
const BREAKS: [u64; 4] = [70, 90, 110, 119];

const SLOW_LISTS: Trouble = Trouble::Queue { verbs: Verbs::List, delay: 15 * SECOND };

/// A period in seconds since the start.
fn period(start: u64, duration: u64) -> Range<u64> {
    START + start * SECOND..START + (start + duration) * SECOND
}

fn throttled_lists(retry_after_seconds: u64) -> Trouble {
    Trouble::Throttle { verbs: Verbs::List, retry_after: retry_after_seconds * SECOND }
}

fn run_without_harm(history: &History) -> Vec<Trace> {
    let traces = informers::run(history);
    let findings = oracles::check(history, &traces);
    assert!(
        findings.is_empty(),
        "{} findings\n{findings:?}\n{history}{}",
        findings.len(),
        traces[findings[0].namespace]
    );
    traces
}

#[test]
fn late_headers_alone_cause_no_probe() {
    for delay in [6 * SECOND, 9 * SECOND] {
        let traces = run_without_harm(&History::quiet(1, &[(ALWAYS, Trouble::Queue { verbs: Verbs::All, delay })]));
        assert_eq!(traces[0].probes().count(), 0);
        assert_eq!(traces[0].warnings, 0);
    }
}

#[test]
fn one_cut_makes_none_of_120_informers_list() {
    for at in [70, 119] {
        let traces = run_without_harm(&History::quiet(120, &[(period(at, 0), CUT)]));
        assert!(traces.iter().all(|trace| trace.lists.len() == 1));
    }
}

#[test]
fn lone_break_costs_one_probe_while_lists_are_throttled_or_slow() {
    for (trouble, warnings) in [(throttled_lists(1), 1), (throttled_lists(32), 1), (SLOW_LISTS, 0)] {
        for at in BREAKS {
            let control = run_without_harm(&History::quiet(1, &[(period(at, 0), CUT)]));
            let traces = run_without_harm(&History::quiet(1, &[(ALWAYS, trouble), (period(at, 0), CUT)]));
            assert_eq!(traces[0].probes().count(), 1, "{trouble:?} at {at}");
            assert_eq!(traces[0].lists.len(), 1);
            assert_eq!(traces[0].warnings, control[0].warnings + warnings);
        }
    }
}

#[test]
fn lone_break_costs_one_probe_while_all_headers_are_late() {
    for delay in [6 * SECOND, 15 * SECOND] {
        let queue = (period(1, 300), Trouble::Queue { verbs: Verbs::All, delay });
        let traces = run_without_harm(&History::quiet(1, &[queue, (period(80, 0), CUT)]));
        assert_eq!(traces[0].probes().count(), 1);
    }
}

#[test]
fn sync_is_current_although_the_watch_cache_is_behind() {
    let traces = run_without_harm(&History::quiet(1, &[(SECOND..START + 100 * SECOND, Trouble::Lag(10 * SECOND))]));
    assert_eq!(traces[0].at_sync, ["ns/a@1000"]);
    assert!(traces[0].lists[0] < START + 10 * SECOND);
}

/// Restores the server at 100 s, after an outage of `down_for` seconds. Returns the seconds until all informers have listed.
fn seconds_to_find_restore(informers: usize, down_for: u64, meanwhile: Down, others: &[(Range<u64>, Trouble)]) -> u64 {
    let mut history = History::quiet(informers, others);
    let outage = period(100 - down_for, down_for);
    let then = Recovery::Restored { age: 400 * SECOND };
    history.troubles.push((outage.clone(), Trouble::Outage { ends_cleanly: false, meanwhile, then }));
    for writes in &mut history.namespaces {
        writes.insert(3, Write { at: START + SECOND, name: "lost", deletes: false });
    }
    let traces = run_without_harm(&history);
    (traces.iter().map(|trace| trace.lists[1]).max().unwrap() - outage.end) / SECOND
}

#[test]
fn restore_is_found_at_once_after_a_lone_break() {
    assert!(seconds_to_find_restore(1, 0, Down::Refused, &[]) < 3, "a balancer's switch");
    assert!(seconds_to_find_restore(120, 0, Down::Refused, &[]) < 3, "with a spent budget");
    assert!(seconds_to_find_restore(1, 28, Down::Held, &[]) < 3, "a retrying proxy");
}

#[test]
fn restore_is_found_by_the_second_probe_if_the_first_fails() {
    for trouble in [(period(90, 30), throttled_lists(1)), (ALWAYS, SLOW_LISTS)] {
        assert!(seconds_to_find_restore(1, 0, Down::Refused, &[trouble]) < 100);
    }
    let short_watches = (ALWAYS, Trouble::IdleCuts(30 * SECOND));
    assert!(seconds_to_find_restore(1, 0, Down::Refused, &[short_watches, (period(90, 900), SLOW_LISTS)]) < 120);
}

#[test]
fn probe_after_an_outage_is_repeated_soon_even_after_another_break() {
    let throttle = (period(90, 32), throttled_lists(1));
    for meanwhile in [Down::Refused, Down::Held] {
        assert!(seconds_to_find_restore(1, 25, meanwhile, core::slice::from_ref(&throttle)) < 50, "{meanwhile:?}");
    }
    assert!(seconds_to_find_restore(1, 2, Down::Refused, &[throttle, (period(104, 0), CUT)]) < 50);
}
