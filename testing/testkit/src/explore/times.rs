//! Compares times in a spec, such as the annotation that restarts a Deployment, by whether a step renews them.

use super::baseline::Baseline;
use super::difference::Difference;
use super::history::{Field, Outcome};
use super::plan::Plan;
use crate::state::TIME;

/// The digits of a Unix time in milliseconds. One in seconds has ten.
const MILLISECOND_DIGITS: usize = 13;

impl Baseline<'_> {
    /// Finds a time in a spec that every run without faults renews, and that `outcome` has kept.
    pub(super) fn omitted_time(&self, part: &Plan, outcome: &Outcome) -> Option<Difference> {
        if part.hides_a_step() {
            return None;
        }
        for (field_ref, field) in &outcome.fields {
            let (object_id, path) = field_ref;
            if !path.starts_with("spec.") || self.rules.ignores(object_id, path) {
                continue;
            }
            let is_kept = field.existed && !field.overwritten;
            if is_kept && is_precise_time(field) && self.runs.iter().all(|run| run[part.last].overwrites(field_ref)) {
                return Some(Difference::in_field(field_ref, "keeps its time instead of getting a new one"));
            }
        }
        None
    }
}

/// True if the field is a time that changes whenever it is renewed. Whole seconds can repeat.
fn is_precise_time(field: &Field) -> bool {
    let is_time = field.masked.as_deref().is_some_and(|masked| masked.trim_matches('"') == TIME);
    is_time && field.value.as_deref().is_some_and(has_fraction)
}

/// True if a time is finer than seconds.
pub(super) fn has_fraction(time: &str) -> bool {
    let time = time.trim_matches('"');
    let is_unix_time = time.bytes().all(|byte| byte.is_ascii_digit());
    if is_unix_time {
        return time.len() >= MILLISECOND_DIGITS;
    }
    if time.contains(' ') {
        return false;
    }
    time.rsplit_once('.').is_some_and(|(_, fraction)| fraction.starts_with(|first: char| first.is_ascii_digit()))
}
