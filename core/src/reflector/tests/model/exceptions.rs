//! The accepted exceptions to the oracles, each with its reason.

use super::history::{Down, History, Recovery, SECOND, Trouble, Verbs};
use super::oracles::{Finding, Harm};
use super::server::{BOOKMARK_INTERVAL, Request};
use super::trace::Trace;

/// How long after a request or a trouble its effects can show.
const AFTERMATH: u64 = 90 * SECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Exception {
    /// The watch has ended cleanly, and the next was at most late. A busy server looks the same.
    RestoreWithoutFailure,
    /// The restored server can pass our version before a probe reaches it.
    RestoreOvertaken,
    /// A streaming list that breaks or gets a 5xx is followed by a list at version 0, as in client-go.
    FallbackAfterOutage,
    /// Five 5xx in a row cause a list, because the fault may be in that watch's version.
    RepeatedServerErrors,
    /// An outage, a second break or a queue for watches has delayed the bookmark, and the probe delays it further.
    ProbeOfAnAgedVersion,
    /// Two breaks after the same silence shorten the watches. Each further watch is a request, which can be queued or refused.
    ShortenedWatches,
}

pub(super) fn find(history: &History, finding: &Finding, trace: &Trace) -> Option<Exception> {
    match finding.harm {
        Harm::WrongCache => missed_restore(history),
        Harm::StaleSync => {
            let (synced_at, _) = trace.versions[0];
            outages_before(history, synced_at).next().map(|_| Exception::FallbackAfterOutage)
        }
        Harm::MoreLists => trace.lists[1..].iter().find_map(|at| interruption(history, trace, *at)),
        Harm::LateEvent { written_at } => interruption(history, trace, trace.reached(written_at)),
        Harm::ManyRequests => shortened_watches(trace).next().map(|_| Exception::ShortenedWatches),
    }
}

fn missed_restore(history: &History) -> Option<Exception> {
    history.troubles.iter().find_map(|(outage, trouble)| {
        let Trouble::Outage { ends_cleanly, meanwhile, then: Recovery::Restored { age } } = *trouble else {
            return None;
        };
        if ends_cleanly && (meanwhile == Down::Held || outage.end - outage.start < SECOND) {
            return Some(Exception::RestoreWithoutFailure);
        }
        let mut probed_by = outage.end + 20 * SECOND;
        for (period, trouble) in &history.troubles {
            let delays_probe = matches!(
                trouble,
                Trouble::Queue { .. } | Trouble::Throttle { .. } | Trouble::Outage { meanwhile: Down::Status(_), .. }
            );
            if delays_probe && !period.is_empty() && period.start < probed_by && period.end >= outage.start {
                probed_by = probed_by.max(period.end + AFTERMATH);
            }
        }
        let passed_at = outage.start - BOOKMARK_INTERVAL + age;
        (passed_at < probed_by).then_some(Exception::RestoreOvertaken)
    })
}

/// Why the informer had no watch shortly before `now`, although a plain reflector may have had one.
fn interruption(history: &History, trace: &Trace, now: u64) -> Option<Exception> {
    let is_recent = |at: &u64| (now - AFTERMATH..now).contains(at);
    // The backoff between five attempts takes at least this long.
    let has_five_errors = |(duration, meanwhile)| duration >= 12 * SECOND && matches!(meanwhile, Down::Status(_));
    if outages_before(history, now).any(has_five_errors) {
        Some(Exception::RepeatedServerErrors)
    } else if trace.probes().filter(is_recent).any(|at| has_aged_version(history, at)) {
        Some(Exception::ProbeOfAnAgedVersion)
    } else if shortened_watches(trace).filter(is_recent).any(|at| hinders_watches(history, at)) {
        Some(Exception::ShortenedWatches)
    } else {
        None
    }
}

/// False after a lone break, unless watches are slow to open, and without any break.
fn has_aged_version(history: &History, now: u64) -> bool {
    let has_idle_cuts = history.troubles_at(now).any(|(_, trouble)| matches!(trouble, Trouble::IdleCuts(_)));
    let breaks = outages_before(history, now).count() + usize::from(has_idle_cuts);
    let was_down = outages_before(history, now).any(|(duration, _)| duration > 0);
    was_down || breaks > 1 || (breaks == 1 && hinders_watches(history, now))
}

/// True if watches were queued or throttled shortly before `now`.
fn hinders_watches(history: &History, now: u64) -> bool {
    troubles_before(history, now).any(|(_, trouble)| {
        matches!(trouble, Trouble::Queue { verbs, .. } | Trouble::Throttle { verbs, .. } if verbs != Verbs::List)
    })
}

/// The duration of each outage shortly before `now`, and what requests got.
fn outages_before(history: &History, now: u64) -> impl Iterator<Item = (u64, Down)> {
    troubles_before(history, now).filter_map(|(duration, trouble)| {
        let Trouble::Outage { meanwhile, .. } = trouble else { return None };
        Some((duration, meanwhile))
    })
}

/// Each trouble shortly before `now`, after its duration.
fn troubles_before(history: &History, now: u64) -> impl Iterator<Item = (u64, Trouble)> {
    let recent =
        history.troubles.iter().filter(move |(period, _)| (period.start..period.end + AFTERMATH).contains(&now));
    recent.map(|(period, trouble)| (period.end - period.start, *trouble))
}

/// When each watch with a shortened timeout was sent.
fn shortened_watches(trace: &Trace) -> impl Iterator<Item = u64> {
    let is_shortened = |request: &Request| matches!(request, Request::Watch { timeout, .. } if *timeout < 60 * SECOND);
    trace.requests.iter().filter(move |(_, request)| is_shortened(request)).map(|(at, _)| *at)
}
