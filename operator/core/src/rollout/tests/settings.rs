//! Revisions.

use super::*;

#[test]
fn revision_that_cannot_be_stored_is_refused() {
    let is_valid = |revision: &str| rules(revision).check().is_ok();
    assert!(is_valid("1.2.3+sha256:ab->") && is_valid(&"x".repeat(128)));
    assert!(!["", "none", "a b", "a\n", &"x".repeat(129)].into_iter().any(is_valid));
}

#[test]
fn is_older_than_compares_leading_versions() {
    for (older, newer) in [("1.9.0", "1.10.0"), ("v1", "v2-bad"), ("1.2+ff", "1.2.1+00"), ("0", "0.0.1")] {
        assert!(rules(older).is_older_than(newer) && !rules(newer).is_older_than(older), "{older} {newer}");
    }
    for (one, other) in
        [("1.2", "1.2.0"), ("1.2+a", "1.2+b"), ("1.2-rc1", "1.2"), ("9c0085d", "1"), ("1", "none"), ("1", "")]
    {
        assert!(!rules(one).is_older_than(other) && !rules(other).is_older_than(one), "{one} {other}");
    }
}

#[test]
fn repair_counts_until_its_timeout_in_a_bounded_number_of_periods() {
    let since = 1_000_000;
    for timeout in [1, 31, 600, 86_400] {
        let rules = RolloutRules::new(Rollout::new("v2").repair_timeout(Duration::from_secs(timeout)));
        let periods = |age: u64| rules.recent_repair_periods(Duration::from_secs(since + age));
        let counts = |age| periods(age).contains(&rules.repair_period(since));
        assert!(counts(0) && counts(timeout - 1) && !counts(timeout + timeout / 16), "{timeout}");
        assert!(periods(0).count() <= 64, "{timeout}");
    }
}
