//! Compares the rollout with a frozen copy of it, on generated histories. `ROLLOUT_CASES` sets their number.

mod generated {
    use crate::operator::rollout::*;

    const UNREADABLE: Restarts = Restarts::Unreadable;

    fn new_rules(settings: Rollout, gates_every_write: bool) -> RolloutRules {
        RolloutRules::new(settings, if gates_every_write { Gating::EveryWrite } else { Gating::MayRollOut })
    }

    fn completion(readiness: Readiness, has_skipped: bool, is_slot_unused: bool) -> RolloutEnding {
        RolloutEnding::Complete { readiness, has_skipped, is_slot_unused }
    }

    fn runs_nothing(parent: &Candidate) -> bool {
        parent.runs_nothing()
    }

    include!("generator.rs");
}

#[test]
fn rollout_decides_as_its_frozen_copy() {
    for seed in 0..std::env::var("ROLLOUT_CASES").map_or(1_000, |count| count.parse().unwrap()) {
        let expected = super::frozen::generated::history(seed);
        let actual = generated::history(seed);
        for (line, (actual, expected)) in actual.iter().zip(&expected).enumerate() {
            assert_eq!(actual, expected, "seed {seed}, line {line}");
        }
        assert_eq!(actual.len(), expected.len(), "seed {seed}");
    }
}
