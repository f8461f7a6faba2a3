//! [`Baseline`]: what the runs without faults did. It yields the faults to try, and judges their outcomes.

use super::plan::{Kind, Plan};
use super::run::Outcome;
use crate::error::Error;
use crate::state::{Fields, State};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// The most characters of a value that a finding quotes.
const QUOTED: usize = 200;

pub(super) struct Baseline<'a> {
    /// The outcome of each step of each run.
    runs: Vec<Vec<Outcome>>,
    /// The paths that differ between those runs, by label.
    unstable: BTreeMap<String, BTreeSet<String>>,
    ignored: &'a [(String, String)],
    transient: bool,
}

impl<'a> Baseline<'a> {
    pub(super) fn learn(
        runs: Vec<Vec<Outcome>>,
        ignored: &'a [(String, String)],
        transient: bool,
    ) -> Result<Self, Error> {
        let mut baseline = Baseline { runs, unstable: BTreeMap::new(), ignored, transient };
        let mut unstable = BTreeMap::<String, BTreeSet<String>>::new();
        for (first, other) in baseline.runs[1..].iter().flat_map(|run| baseline.runs[0].iter().zip(run)) {
            for (label, a, b) in baseline.pairs(&first.state, &other.state) {
                if a.len() != b.len() {
                    return Err(Error::Setup(format!(
                        "runs without faults disagree on how many of {label} exist: the controller has a race, or uses \
                         random names (see Explorer::ignore)"
                    )));
                }
                let paths = a.iter().chain(&b).flat_map(Fields::keys);
                let differing = paths.filter(|path| values(&a, path) != values(&b, path));
                unstable.entry(label.clone()).or_default().extend(differing.cloned());
            }
        }
        baseline.unstable = unstable;
        Ok(baseline)
    }

    pub(super) fn plans(&self) -> Vec<Plan> {
        let mut plans = Vec::new();
        for (step, outcome) in self.runs[0].iter().enumerate() {
            for write in 1..=self.most(step..=step, |outcome| Some(outcome.writes as usize)) as u64 {
                plans.extend([Kind::LostResponse { write }, Kind::Crash { write }].map(|it| Plan::at(step, it)));
            }
            let previous = step.saturating_sub(1);
            for resource in outcome.changes.keys() {
                let changes = |first| self.most(first..=step, |outcome| outcome.changes.get(resource).copied());
                plans.extend((changes(step) > 0).then(|| Plan::at(step, Kind::Lag { resource: resource.clone() })));
                let stale = |behind| Plan::at(step, Kind::Stale { resource: resource.clone(), behind });
                plans.extend((1..=changes(previous)).map(stale));
            }
            for first in previous.max(1)..=step {
                plans.extend([Kind::Missed, Kind::Down].map(|fault| Plan { first, last: step, fault }));
            }
        }
        plans
    }

    /// The first object that differs after `steps`, and how.
    pub(super) fn compare(&self, steps: RangeInclusive<usize>, outcome: &Outcome) -> Option<(String, String)> {
        let expected = &self.runs[0][*steps.end()].state;
        let differs = |(label, expected, found): (&String, Vec<Fields>, Vec<Fields>)| {
            Some((label.clone(), difference(label, &expected, &found)?))
        };
        let excess = |verb: &str, counts: fn(&Outcome) -> &BTreeMap<String, usize>| {
            counts(outcome).iter().filter(|(label, _)| !self.ignores(label, "")).find_map(|(label, &count)| {
                let usual = self.most(steps.clone(), |outcome| counts(outcome).get(label).copied());
                (count > usual).then(|| (label.clone(), format!("it was {verb} {count} time(s) instead of {usual}")))
            })
        };
        excess("deleted", |outcome| &outcome.deleted)
            .or_else(|| self.pairs(expected, &outcome.state).into_iter().find_map(differs))
            .or_else(|| excess("created", |outcome| &outcome.created).filter(|_| self.transient))
    }

    /// The highest total over `steps` in any run.
    fn most(&self, steps: RangeInclusive<usize>, count: impl Fn(&Outcome) -> Option<usize>) -> usize {
        self.runs.iter().map(|run| run[steps.clone()].iter().filter_map(&count).sum()).max().unwrap_or(0)
    }

    fn ignores(&self, label: &str, path: &str) -> bool {
        self.ignored.iter().any(|(object, field)| label.starts_with(object) && path.starts_with(field))
            || self.unstable.get(label).is_some_and(|paths| paths.contains(path))
    }

    /// For each label, the compared fields of its objects in both states.
    fn pairs<'s>(&self, a: &'s State, b: &'s State) -> Vec<(&'s String, Vec<Fields>, Vec<Fields>)> {
        let compared = |state: &State, label: &str| {
            let mut group = state.get(label).cloned().unwrap_or_default();
            group.iter_mut().for_each(|fields| fields.retain(|path, _| !self.ignores(label, path)));
            group.sort();
            group
        };
        let labels: BTreeSet<&String> = a.keys().chain(b.keys()).filter(|label| !self.ignores(label, "")).collect();
        labels.into_iter().map(|label| (label, compared(a, label), compared(b, label))).collect()
    }
}

fn values<'a>(group: &'a [Fields], path: &str) -> Vec<Option<&'a String>> {
    let mut values: Vec<_> = group.iter().map(|fields| fields.get(path)).collect();
    values.sort_unstable();
    values
}

fn difference(label: &str, expected: &[Fields], found: &[Fields]) -> Option<String> {
    match (expected.len(), found.len()) {
        (1, 0) => return Some("it is missing".into()),
        (0, 1) => return Some("it exists but should not".into()),
        (expected, found) if expected != found => return Some(format!("there are {found} instead of {expected}")),
        _ => {}
    }
    let (expected, found) = expected.iter().zip(found).find(|(expected, found)| expected != found)?;
    let path = expected.keys().chain(found.keys()).find(|&path| expected.get(path) != found.get(path))?;
    if label.starts_with("secrets ") {
        return Some(format!("{path} differs"));
    }
    let [expected, found] = [expected, found].map(|fields| fields.get(path).map_or("absent", String::as_str));
    Some(format!("{path} is {found:.QUOTED$} instead of {expected:.QUOTED$}"))
}
