//! The order of an operator's releases.

use alloc::vec::Vec;

/// The names of the stages before a release, in their order.
const STAGES: [&str; 3] = ["alpha", "beta", "rc"];

/// True if both start with a version, and that of `release` is lower.
pub(super) fn is_older(release: &str, other: &str) -> bool {
    version(release).zip(version(other)).is_some_and(|(own, other)| own < other)
}

/// Like [`is_older`], but `2.0.0-rc.1` is also lower than `2.0.0-rc.2` and `2.0.0`. The printed policy of a CRD has the
/// same order, in CEL.
pub(super) fn is_lower_release(release: &str, other: &str) -> bool {
    let rank = |release| Some((version(release)?, stage(release).unwrap_or((STAGES.len(), Vec::new()))));
    rank(release).zip(rank(other)).is_some_and(|(own, other)| own < other)
}

fn version(release: &str) -> Option<Vec<u64>> {
    numbers(release.trim_start_matches('v').split(['+', '-']).next()?.split('.'))
}

/// The position in [`STAGES`] and the numbers of a suffix such as `-rc.1`. Any other suffix has no order: `git
/// describe` writes `2.0.0-27-gabc123` for a commit after the release.
fn stage(release: &str) -> Option<(usize, Vec<u64>)> {
    let suffix = release.split('+').next()?.split_once('-')?.1;
    let (name, rest) = suffix.split_at(suffix.find(|it: char| !it.is_ascii_alphabetic()).unwrap_or(suffix.len()));
    let position = STAGES.iter().position(|stage| stage.eq_ignore_ascii_case(name))?;
    let digits = rest.split(|it: char| !it.is_ascii_digit() && it != '.').next()?;
    Some((position, numbers(digits.split('.').filter(|number| !number.is_empty()))?))
}

/// Without the trailing zeros, so that 1.2.0 equals 1.2.
fn numbers<'a>(parts: impl Iterator<Item = &'a str>) -> Option<Vec<u64>> {
    let mut numbers: Vec<u64> = parts.map(|number| number.parse().ok()).collect::<Option<_>>()?;
    while numbers.last() == Some(&0) {
        numbers.pop();
    }
    Some(numbers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stages_are_below_their_release_and_other_suffixes_have_no_order() {
        let ranks = [
            ["1.9", "v1.9.0-27-gabc123", "1.9.0+a-rc.1"],
            ["2-alpha", "2.0.0-alpha.0", "2-alpha+1"],
            ["2-beta.9", "2-beta9", "2-beta.9-3-gabc"],
            ["2-beta.10", "2-Beta10", "2-beta.10.0"],
            ["2-rc.1", "2.0-RC1", "2-rc.1+2"],
            ["2", "2-rcs", "2-hotfix.rc.1"],
        ];
        let ranked = || ranks.iter().enumerate().flat_map(|(rank, releases)| releases.map(|release| (rank, release)));
        for (rank, release) in ranked() {
            for (other_rank, other) in ranked() {
                assert_eq!(is_lower_release(release, other), rank < other_rank, "{release} {other}");
            }
            assert!(!is_lower_release(release, "main") && !is_lower_release("0a1b2c3-rc.1", release));
        }
    }
}
