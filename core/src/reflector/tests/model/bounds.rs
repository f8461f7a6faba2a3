//! How much harm each exception may excuse. Without a bound, a regression that fits an exception would pass.
//!
//! The model is deterministic, so each bound is the count itself. A change of the histories or of the jitter moves the
//! counts a little. Before you raise a bound, compare the seeds that the test prints with and without your change.

use super::exceptions::Exception;
use core::ops::Range;
use std::collections::BTreeMap;
use std::format;
use std::prelude::rust_2024::*;

/// The histories of `cargo test`.
pub(super) const DEFAULT_SEEDS: Range<u64> = 0..40;

/// The histories of `.ci/run`. Later seeds have no bound.
const CI_SEEDS: Range<u64> = 0..1_000;

/// How many findings one exception has excused, by seed.
pub(super) type Excused = BTreeMap<u64, usize>;

struct Bound {
    seeds: Range<u64>,
    histories: usize,
    findings: usize,
}

fn bounds(exception: Exception) -> [Bound; 2] {
    let by_default = |histories, findings| Bound { seeds: DEFAULT_SEEDS, histories, findings };
    let in_ci = |histories, findings| Bound { seeds: CI_SEEDS, histories, findings };
    match exception {
        Exception::RestoreWithoutFailure => [by_default(1, 23), in_ci(4, 103)],
        Exception::RestoreOvertaken => [by_default(0, 0), in_ci(0, 0)],
        Exception::FallbackAfterOutage => [by_default(0, 0), in_ci(0, 0)],
        Exception::RepeatedServerErrors => [by_default(0, 0), in_ci(4, 4)],
        Exception::ProbeOfAnAgedVersion => [by_default(0, 0), in_ci(4, 4)],
        Exception::ShortenedWatches => [by_default(0, 0), in_ci(5, 14)],
    }
}

/// Describes each bound that the exception exceeds.
pub(super) fn exceeded(exception: Exception, excused: &Excused) -> Vec<String> {
    let mut messages = Vec::new();
    for bound in bounds(exception) {
        let counts = Vec::from_iter(excused.range(bound.seeds.clone()).map(|(_, count)| *count));
        let histories = counts.len();
        let findings: usize = counts.iter().sum();
        if histories > bound.histories || findings > bound.findings {
            messages.push(format!(
                "{exception:?}, seeds {:?}: {histories} histories and {findings} findings; the bounds are {} and {}",
                bound.seeds, bound.histories, bound.findings
            ));
        }
    }
    messages
}
