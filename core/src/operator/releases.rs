//! The order of an operator's releases.

use alloc::vec::Vec;

/// True if both start with a version, and that of `release` is lower.
pub(super) fn is_older(release: &str, other: &str) -> bool {
    version(release).zip(version(other)).is_some_and(|(own, other)| own < other)
}

fn version(release: &str) -> Option<Vec<u64>> {
    let numbers = release.trim_start_matches('v').split(['+', '-']).next()?;
    let mut version: Vec<u64> = numbers.split('.').map(|number| number.parse().ok()).collect::<Option<_>>()?;
    while version.last() == Some(&0) {
        version.pop();
    }
    Some(version)
}
