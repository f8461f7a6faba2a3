//! Compares times in a spec, such as the annotation that restarts a Deployment, by whether a step renews them.

use super::baseline::Baseline;
use super::difference::Difference;
use super::history::Outcome;
use super::plan::Plan;
use crate::state::TIME;

impl Baseline<'_> {
    /// A time in a spec that was not renewed. Whole seconds may stay the same by chance, so it must have a fraction.
    pub(super) fn omitted_time(&self, part: &Plan, outcome: &Outcome) -> Option<Difference> {
        let (field_ref, _) = outcome.fields.iter().find(|&(field_ref, field)| {
            (!part.hides_a_step()
                && field_ref.1.starts_with("spec.")
                && !self.rules.ignores(&field_ref.0, &field_ref.1))
                && field.masked.as_deref().is_some_and(|it| it.trim_matches('"') == TIME)
                && field.value.as_deref().is_some_and(has_fraction)
                && (field.existed && !field.overwritten)
                && self.runs.iter().all(|run| run[part.last].overwrites(field_ref))
        })?;
        Some(Difference::in_field(field_ref, "keeps its time instead of getting a new one"))
    }
}

/// True if a time is finer than seconds.
pub(super) fn has_fraction(time: &str) -> bool {
    let time = time.trim_matches('"');
    let is_number = time.bytes().all(|byte| byte.is_ascii_digit());
    let after_dot = time.rsplit_once('.').map(|(_, rest)| rest);
    (is_number && time.len() >= "1800000000000".len())
        || (!time.contains(' ') && after_dot.is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit())))
}
