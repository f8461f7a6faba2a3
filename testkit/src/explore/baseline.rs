//! [`Baseline`]: what the runs without faults did. It yields the faults to try, and judges their outcomes.

use super::history::{Outcome, Place};
use super::plan::{Kind, Plan};
use super::random::without_digits;
use super::replica::Subject;
use super::rules::Rules;
use crate::error::Error;
use crate::state::{Fields, State, TIME};
use informer_runtime::__private::FailingKey;
use informer_sim::__private::Author;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// The most characters of a value that a finding quotes.
const QUOTED: usize = 200;

pub(super) struct Baseline<'a> {
    /// The outcome of each step of each run.
    pub(super) runs: Vec<Vec<Outcome>>,
    /// The paths that differ between those runs, by label.
    unstable: BTreeMap<String, BTreeSet<String>>,
    pub(super) random: BTreeSet<Place>,
    pub(super) rules: &'a Rules,
    pub(super) subject: Subject,
}

/// How a run differs from the runs without faults.
#[derive(Clone, PartialEq)]
pub(super) struct Difference {
    /// The path is empty if the whole object is meant.
    pub(super) place: Place,
    pub(super) how: String,
    /// Timing alone can cause it, whatever the fault: a rollback, or a number in a status, which may be an elapsed time.
    pub(super) may_be_chance: bool,
}

#[derive(Clone, PartialEq)]
pub(super) enum Verdict {
    Same,
    Differs(Difference),
    /// The test's own writes had another result, so the controller had other inputs.
    Incomparable,
}

/// An object's label, and its compared fields in two states.
type Pair<'s> = (&'s String, Vec<Fields>, Vec<Fields>);

impl<'a> Baseline<'a> {
    pub(super) fn new(rules: &'a Rules) -> Self {
        let (runs, unstable, random, subject) = Default::default();
        Baseline { runs, unstable, random, rules, subject }
    }

    /// Learns from one more run without faults.
    pub(super) fn add(&mut self, run: Vec<Outcome>) -> Result<(), Error> {
        let mut unstable = Vec::new();
        for (first, other) in self.runs.first().into_iter().flatten().zip(&run) {
            for (label, a, b) in self.pairs(&first.state, &other.state) {
                if a.len() != b.len() {
                    return Err(Error::Setup(format!(
                        "runs without faults disagree on how many of {label} exist: the controller has a race, or uses \
                         random names (see Explorer::ignore)"
                    )));
                }
                let paths = a.iter().chain(&b).flat_map(Fields::keys);
                let differing = paths.filter(|path| values(&a, path) != values(&b, path));
                unstable.extend(differing.map(|path| (label.clone(), path.clone())));
            }
        }
        unstable.into_iter().for_each(|(label, path)| _ = self.unstable.entry(label).or_default().insert(path));
        self.runs.push(run);
        self.random = super::random::find(&self.runs);
        self.random.retain(|(label, path)| !self.rules.ignores(label, path));
        Ok(())
    }

    pub(super) fn plans(&self, has_invariants: bool) -> Vec<Plan> {
        let mut plans = Vec::new();
        for (step, outcome) in self.runs[0].iter().enumerate() {
            let mut add = |fault| plans.push(Plan::at(step, fault));
            for write in 1..=self.most(step..=step, |outcome| Some(outcome.writes as usize)) as u64 {
                // Only an invariant can see what happened outside the cluster before the write.
                if has_invariants {
                    add(Kind::CrashBefore { write });
                }
                add(Kind::LostResponse { write });
                add(Kind::Crash { write });
                add(Kind::Rejected { write });
            }
            let previous = step.saturating_sub(1);
            for resource in outcome.changes.keys() {
                let changes = |first| self.most(first..=step, |outcome| outcome.changes.get(resource).copied());
                if changes(step) > 0 {
                    add(Kind::Lag { resource: resource.clone() });
                }
                if self.subject.has_election && step > 0 {
                    (1..=changes(previous.max(1)))
                        .for_each(|behind| add(Kind::Failover { resource: resource.clone(), behind }));
                } else if self.subject.can_restart_stale() {
                    (1..=changes(previous)).for_each(|behind| add(Kind::Stale { resource: resource.clone(), behind }));
                }
            }
            for first in previous.max(1)..=step {
                plans.extend([Kind::Missed, Kind::Down].map(|fault| Plan { first, last: step, fault }));
            }
        }
        plans
    }

    /// True if the plan's second step writes a child that the controller writes in the first, as when a test marks a
    /// changed Deployment as ready. That cannot happen before the controller has acted.
    pub(super) fn reorders_steps(&self, plan: &Plan) -> bool {
        let depends =
            |run: &Vec<Outcome>| !run[plan.first].written_children.is_disjoint(&run[plan.last].written_by_test);
        plan.first < plan.last && self.runs.iter().any(depends)
    }

    /// Judges the outcome of the steps of `part`, in a run with `fault`.
    pub(super) fn compare(&self, fault: &Plan, part: &Plan, outcome: &Outcome, masked: impl FnMut(String)) -> Verdict {
        let damage = (self.rules.panic(outcome))
            .or_else(|| self.excess("deleted", part, outcome, |outcome| &outcome.deleted))
            .or_else(|| self.regenerated(part, outcome))
            .or_else(|| self.rollback(fault, part, outcome, masked));
        if let Some(difference) = damage {
            return Verdict::Differs(difference);
        }
        let expected = &self.runs[0][part.last];
        let pairs = self.pairs(&expected.state, &outcome.state);
        if pairs.iter().any(|pair| differs_through_test(pair, [expected, outcome])) {
            return Verdict::Incomparable;
        }
        let transient = || self.excess("created", part, outcome, |outcome| &outcome.created);
        let difference = (pairs.iter().find_map(difference))
            .or_else(|| self.omitted_delete(part, outcome))
            .or_else(|| self.omitted_time(part, outcome))
            .or_else(|| self.extra_time(part, outcome))
            .or_else(|| self.random_difference(part, outcome))
            .or_else(|| transient().filter(|_| self.rules.transient))
            .or_else(|| self.rules.failure(outcome, |key| self.may_fail(key, part.last), None));
        difference.map_or(Verdict::Same, Verdict::Differs)
    }

    /// True if a run without faults also leaves this key failing after the step, and that is not the last one.
    fn may_fail(&self, key: &FailingKey, step: usize) -> bool {
        let mut usual = self.runs.iter().flat_map(|run| &run[step].failing);
        step + 1 < self.runs[0].len() && usual.any(|it| it.resource == key.resource && it.key == key.key)
    }

    fn excess(
        &self,
        verb: &str,
        part: &Plan,
        outcome: &Outcome,
        counts: fn(&Outcome) -> &BTreeMap<String, usize>,
    ) -> Option<Difference> {
        counts(outcome).iter().filter(|(label, _)| !self.rules.ignores(label, "")).find_map(|(label, &count)| {
            let usual = self.most(part.steps(), |outcome| counts(outcome).get(label).copied());
            (count > usual).then(|| Difference::new(label, format!("it was {verb} {count} time(s) instead of {usual}")))
        })
    }

    /// An object that was not replaced, such as a Pod that was not restarted.
    fn omitted_delete(&self, part: &Plan, outcome: &Outcome) -> Option<Difference> {
        // A controller that sees two steps at once may need fewer deletes, or none.
        let labels = self.runs[0][part.last].deleted.keys().filter(|_| part.first == part.last);
        labels.filter(|label| !self.rules.ignores(label, "")).find_map(|label| {
            let deletes = |outcome: &Outcome| outcome.deleted.get(label).copied().unwrap_or(0);
            let (count, usual) = (deletes(outcome), self.runs.iter().map(|run| deletes(&run[part.last])).min()?);
            (count < usual)
                .then(|| Difference::new(label, format!("it was deleted {count} time(s) instead of {usual}")))
        })
    }

    /// One line for each field that is not compared by its value.
    pub(super) fn masked(&self) -> BTreeSet<String> {
        let mut reasons = BTreeMap::new();
        for (label, group) in self.runs[0].iter().flat_map(|outcome| &outcome.state) {
            let is_servers = |path: &str| matches!(path, "metadata.creationTimestamp" | "metadata.deletionTimestamp");
            let times = group.iter().flatten().filter(|(path, value)| value.contains(TIME) && !is_servers(path));
            // The server writes the conditions of a CRD.
            for (path, _) in times.filter(|_| !label.starts_with("customresourcedefinitions.")) {
                reasons.insert((label, path), "has a time, which is not compared");
            }
        }
        for (label, paths) in &self.unstable {
            reasons.extend(paths.iter().map(|path| ((label, path), "differs between runs without faults")));
        }
        for (label, path) in &self.random {
            reasons.insert((label, path), "is random, and is compared by when it changes and what it equals");
        }
        reasons.into_iter().map(|((label, path), reason)| format!("{label}: {path} {reason}")).collect()
    }

    /// The highest total over `steps` in any run.
    fn most(&self, steps: RangeInclusive<usize>, count: impl Fn(&Outcome) -> Option<usize>) -> usize {
        self.runs.iter().map(|run| run[steps.clone()].iter().filter_map(&count).sum()).max().unwrap_or(0)
    }

    /// The objects that are not the same in both states.
    fn pairs<'s>(&self, a: &'s State, b: &'s State) -> Vec<Pair<'s>> {
        let compared = |state: &State, label: &str| {
            let is_unstable = |path: &str| self.unstable.get(label).is_some_and(|paths| paths.contains(path));
            let mut group = state.get(label).cloned().unwrap_or_default();
            for fields in &mut group {
                fields.retain(|path, _| !self.rules.ignores(label, path) && !is_unstable(path));
            }
            group.sort();
            group
        };
        let labels: BTreeSet<&String> = a.keys().chain(b.keys()).collect();
        let labels = labels.into_iter().filter(|&label| a.get(label) != b.get(label) && !self.rules.ignores(label, ""));
        labels.map(|label| (label, compared(a, label), compared(b, label))).collect()
    }
}

impl Difference {
    pub(super) fn new(label: &str, how: String) -> Self {
        Difference { place: (label.into(), String::new()), how, may_be_chance: false }
    }

    pub(super) fn in_field(place: &Place, how: &str) -> Self {
        Difference { place: place.clone(), how: format!("{} {how}", place.1), may_be_chance: false }
    }
}

pub(super) fn quote(value: Option<&String>) -> String {
    value.map_or("absent".into(), |value| format!("{value:.QUOTED$}"))
}

fn values<'a>(group: &'a [Fields], path: &str) -> Vec<Option<&'a String>> {
    let mut values: Vec<_> = group.iter().map(|fields| fields.get(path)).collect();
    values.sort_unstable();
    values
}

fn differing<'a>(a: &'a Fields, b: &'a Fields) -> impl Iterator<Item = &'a String> {
    a.keys().chain(b.keys()).filter(|&path| a.get(path) != b.get(path))
}

/// True if a field differs that the test wrote last, and that the controller wrote last in neither run.
fn differs_through_test((label, expected, found): &Pair<'_>, outcomes: [&Outcome; 2]) -> bool {
    let ([expected], [found]) = (&expected[..], &found[..]) else { return false };
    differing(expected, found).any(|path| {
        let place = (label.to_string(), path.clone());
        let authors = outcomes.map(|outcome| outcome.fields.get(&place)?.author);
        authors.contains(&Some(Author::Test)) && !authors.contains(&Some(Author::Client))
    })
}

fn difference((label, expected, found): &Pair<'_>) -> Option<Difference> {
    let whole = |how: String| Some(Difference::new(label, how));
    match (expected.len(), found.len()) {
        (1, 0) => return whole("it is missing".into()),
        (0, 1) => return whole("it exists but should not".into()),
        (expected, found) if expected != found => return whole(format!("there are {found} instead of {expected}")),
        _ => {}
    }
    let (expected, found) = expected.iter().zip(found).find(|(expected, found)| expected != found)?;
    let path = differing(expected, found).next()?;
    let how = match label.starts_with("secrets ") {
        true => "differs".into(),
        false => format!("is {} instead of {}", quote(found.get(path)), quote(expected.get(path))),
    };
    let [expected, found] = [expected, found].map(|fields| fields.get(path).map(|value| without_digits(value)));
    let may_be_chance = path.starts_with("status.") && expected == found;
    Some(Difference { may_be_chance, ..Difference::in_field(&(label.to_string(), path.clone()), &how) })
}
