//! Compares times outside a status, such as the annotation that restarts a Deployment, by whether a step renews them.

use super::baseline::{Baseline, Difference};
use super::history::{Field, Outcome, Place};
use super::plan::{Kind, Plan};
use crate::state::TIME;

impl Baseline<'_> {
    /// A time in a spec that was not renewed.
    pub(super) fn omitted_time(&self, part: &Plan, outcome: &Outcome) -> Option<Difference> {
        let (place, _) = self.fine_times(outcome).find(|&(place, field)| {
            (part.first == part.last && place.1.starts_with("spec.") && field.existed && !field.overwritten)
                && self.runs.iter().all(|run| run[part.last].overwrites(place))
        })?;
        Some(Difference::in_field(place, "keeps its time instead of getting a new one"))
    }

    /// A time that was renewed, although the runs without faults keep it.
    pub(super) fn extra_time(&self, part: &Plan, outcome: &Outcome) -> Option<Difference> {
        let restarts_when_idle = matches!(part.fault, Kind::Stale { .. } | Kind::Failover { .. });
        // Only a manager waits for fresh caches.
        if restarts_when_idle && !self.subject.is_manager {
            return None;
        }
        let (place, _) = self.fine_times(outcome).find(|&(place, field)| {
            // Outside a spec, a time that ever changes may be new with each reconcile.
            let steps = if place.1.starts_with("spec.") { part.steps() } else { 0..=self.runs[0].len() - 1 };
            // A step that was interrupted may repeat its first write with a new time.
            (field.overwritten && (field.existed || restarts_when_idle))
                && !self.runs.iter().flat_map(|run| &run[steps.clone()]).any(|clean| clean.overwrites(place))
        })?;
        let difference = Difference::in_field(place, "gets a new time instead of keeping it");
        Some(Difference { may_be_chance: true, ..difference })
    }

    /// The compared times with a fraction. Whole seconds may stay the same by chance.
    fn fine_times<'o>(&self, outcome: &'o Outcome) -> impl Iterator<Item = (&'o Place, &'o Field)> {
        let has_fraction =
            |value: &str| value.contains('.') || !value.contains(':') && value.len() >= "1800000000000".len();
        outcome.fields.iter().filter(move |((label, path), field)| {
            (!path.starts_with("status.") && !path.starts_with("metadata.") && !self.rules.ignores(label, path))
                && field.masked.as_deref().is_some_and(|it| it.trim_matches('"') == TIME)
                && field.value.as_deref().is_some_and(has_fraction)
        })
    }
}
