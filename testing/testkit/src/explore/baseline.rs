//! [`Baseline`]: what the runs without faults did. It yields the faults to try, and judges their outcomes.

use super::causes;
use super::dependence::Dependence;
use super::difference::{CHILD_MARKER, Difference, FieldRef, differing, is_informational, is_secret, quote, values};
use super::history::Outcome;
use super::order;
use super::plan::{Kind, Plan};
use super::random::without_digits;
use super::replica::Subject;
use super::rules::Rules;
use crate::state::{Fields, State, TIME};
use informer_runtime::__private::FailingKey;
use informer_sim::__private::Author;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

const EXTRA_DELETE_CAUSE: &str = "the controller deletes an object that it keeps without the fault";

const OMITTED_DELETE_CAUSE: &str = "the fault makes the controller skip the replacement of an object, or that replacement is \
                                    needless without the fault";

pub(super) struct Baseline<'a> {
    /// The outcome of each step of each run.
    pub(super) runs: Vec<Vec<Outcome>>,
    /// For each step, what depends on history in the first run.
    pub(super) dependence: Vec<Dependence>,
    /// By step, how many reads the controller makes in it and in a restart after it.
    pub(super) reads: BTreeMap<usize, usize>,
    /// The steps after which the configuration of a child first differed between the runs.
    pub(super) unstable_steps: BTreeSet<usize>,
    /// The paths that differ between those runs, by id. The empty path stands for the number of objects.
    unstable: BTreeMap<String, BTreeSet<String>>,
    pub(super) random: BTreeSet<FieldRef>,
    pub(super) rules: &'a Rules,
    pub(super) subject: Subject,
}

#[derive(Clone, PartialEq)]
pub(super) enum Verdict {
    Same,
    Differs(Difference),
    /// The test's own writes had another result, so the controller had other inputs.
    Incomparable,
}

/// An object's id, and its compared fields in two states.
type Pair<'s> = (&'s String, Vec<Fields>, Vec<Fields>);

impl<'a> Baseline<'a> {
    pub(super) fn new(rules: &'a Rules) -> Self {
        Baseline {
            runs: Vec::new(),
            dependence: Vec::new(),
            reads: BTreeMap::new(),
            unstable_steps: BTreeSet::new(),
            unstable: BTreeMap::new(),
            random: BTreeSet::new(),
            rules,
            subject: Subject::default(),
        }
    }

    /// Learns from one more run without faults.
    pub(super) fn add(&mut self, run: Vec<Outcome>) {
        for (step, other) in run.iter().enumerate() {
            let first = self.runs.first().map_or(other, |first| &first[step]);
            let mut unstable = Vec::new();
            for (object_id, a, b) in self.pairs(&first.state, &other.state) {
                if a.len() != b.len() {
                    unstable.push((object_id.clone(), String::new()));
                    continue;
                }
                let paths = a.iter().chain(&b).flat_map(Fields::keys);
                let differing = paths.filter(|path| values(&a, path) != values(&b, path));
                unstable.extend(differing.map(|path| (object_id.clone(), path.clone())));
            }
            for (object_id, path) in unstable {
                if !is_informational(&path) && !path.starts_with("spec.clusterIP") {
                    self.unstable_steps.insert(step);
                }
                self.unstable.entry(object_id).or_default().insert(path);
            }
        }
        self.runs.push(run);
        self.random = super::random::find(&self.runs);
        self.random.retain(|(object_id, path)| !self.rules.ignores(object_id, path));
    }

    /// True if the user ignores the field, or it differs between runs without faults.
    pub(super) fn is_exempt(&self, (object_id, path): &FieldRef) -> bool {
        self.rules.ignores(object_id, path) || self.is_unstable(object_id, path) || self.is_unstable(object_id, "")
    }

    fn is_unstable(&self, object_id: &str, path: &str) -> bool {
        self.unstable.get(object_id).is_some_and(|paths| paths.contains(path))
    }

    pub(super) fn plans(&self, has_invariants: bool) -> Vec<Plan> {
        let mut plans = Vec::new();
        for (step, outcome) in self.runs[0].iter().enumerate() {
            let mut add = |fault| plans.push(Plan::at(step, fault));
            let writes = 1..=self.most(step..=step, |outcome| Some(outcome.writes as usize)) as u64;
            for write in writes.clone() {
                // Only an invariant can see what happened outside the cluster before the write.
                if has_invariants {
                    add(Kind::CrashBefore { write });
                }
                add(Kind::LostResponse { write });
                add(Kind::Crash { write });
                add(Kind::Rejected { write });
            }
            for write in 1..=self.most(step..=step, |outcome| Some(outcome.conditional_writes as usize)) as u64 {
                add(Kind::Conflict { write });
            }
            let reads = self.reads.get(&step).copied().unwrap_or_else(|| self.most(step..=step, |it| Some(it.reads)));
            for read in 1..=reads as u64 {
                add(Kind::FailedRead { read });
            }
            let previous = step.saturating_sub(1);
            for resource in outcome.changes.keys() {
                let changes = |first| self.most(first..=step, |outcome| outcome.changes.get(resource).copied());
                // The watches of an optional kind cannot be held before the step has installed it.
                if changes(step) > 0 && self.runs[0][previous].changes.contains_key(resource) {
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
            // After the step's last write, this is the same as being down during the next step.
            for write in (1..*writes.end()).filter(|_| step + 1 < self.runs[0].len()) {
                plans.push(Plan { first: step, last: step + 1, fault: Kind::LongCrash { write } });
            }
        }
        plans
    }

    /// True if the plan's second step cannot happen before the controller has acted on the first. It writes a child that the
    /// controller writes in the first, as when a test marks a changed Deployment as ready. Or it deletes a child that the first
    /// has edited, as when a finished Job expires.
    pub(super) fn reorders_steps(&self, plan: &Plan) -> bool {
        let depends = |run: &Vec<Outcome>| {
            let first = &run[plan.first];
            let last = &run[plan.last];
            last.written_by_test.iter().any(|object_id| {
                let was_edited = first.children.contains(object_id) && first.written_by_test.contains(object_id);
                first.written_children.contains(object_id) || (was_edited && last.deleted_by_others.contains(object_id))
            })
        };
        plan.hides_a_step() && self.runs.iter().any(depends)
    }

    /// Judges the outcome of the steps of `part`, in a run with `fault`.
    pub(super) fn compare(&self, fault: &Plan, part: &Plan, outcome: &Outcome, masked: impl FnMut(String)) -> Verdict {
        if let Kind::Restart { .. } = fault.fault {
            let is_exempt = |field_ref: &FieldRef| {
                self.rules.ignores(&field_ref.0, &field_ref.1)
                    || (is_informational(&field_ref.1) && self.is_exempt(field_ref))
            };
            let changed = outcome.repetitions.iter().find_map(|repetition| repetition.judge(is_exempt));
            return changed.map_or(Verdict::Same, |changed| Verdict::Differs(causes::of_repetition(changed, outcome)));
        }
        if fault.hides_a_step() && self.avoids_failure(part.last, outcome) {
            return Verdict::Incomparable;
        }
        let follows_fault = part.first > fault.last;
        let previous = &self.runs[0][part.first.saturating_sub(1)];
        // An extra object that was tolerated while its parent waited is pruned now.
        let is_surplus =
            |object_id: &str| follows_fault && fault.changes_view() && !previous.state.contains_key(object_id);
        // What a hidden step calls for may be done in any later one.
        let part = &Plan { first: if fault.hides_a_step() { fault.first } else { part.first }, ..part.clone() };
        let extra_delete = || {
            let difference = self
                .excess("deleted", part, outcome, |outcome| &outcome.deleted)
                .find(|it| !is_surplus(&it.field_ref.0))?;
            Some(difference.because(format!("{EXTRA_DELETE_CAUSE}: {}", fault.likely_cause())))
        };
        let damage = (self.rules.panic(outcome))
            .or_else(extra_delete)
            .or_else(|| self.regenerated(part, outcome))
            .or_else(|| self.rollback(fault, part, outcome, masked));
        if let Some(difference) = damage {
            return Verdict::Differs(difference);
        }
        let expected = &self.runs[0][part.last];
        let mut pairs = self.pairs(&expected.state, &outcome.state);
        // A missing or extra object is reported before a field.
        pairs.sort_by_key(|(_, expected, found)| expected.len() == found.len());
        if pairs.iter().any(|pair| differs_through_test(pair, [expected, outcome])) {
            return Verdict::Incomparable;
        }
        let is_compared = |field_ref: &FieldRef| !self.may_depend_on(fault, part.last, outcome, field_ref);
        let transient = || self.excess("created", part, outcome, |outcome| &outcome.created).next();
        let difference = (pairs.iter().find_map(|pair| self.difference(pair, part.last, is_compared)))
            .or_else(|| self.omitted_delete(part, outcome).filter(|it| is_compared(&it.field_ref)))
            .or_else(|| self.omitted_time(part, outcome).filter(|it| is_compared(&it.field_ref)))
            .or_else(|| self.random_difference(part, outcome, is_compared))
            .or_else(|| transient().filter(|_| self.rules.transient))
            .or_else(|| self.rules.failure(outcome, |key| self.may_fail(key, part.last), None));
        difference.map_or(Verdict::Same, Verdict::Differs)
    }

    /// Calls the value of the runs without faults the right one only if its inputs also give it afresh.
    fn difference(
        &self,
        (object_id, expected, found): &Pair<'_>,
        step: usize,
        is_compared: impl Fn(&FieldRef) -> bool,
    ) -> Option<Difference> {
        let field_ref = |path: &str| (object_id.to_string(), path.to_owned());
        if expected.len() != found.len() {
            let how = match (expected.len(), found.len(), self.is_confirmed(step, &field_ref(""))) {
                (1, 0, true) => "it is missing".into(),
                (0, 1, true) => "it exists but should not".into(),
                (expected, found, true) => format!("there are {found} instead of {expected}"),
                (expected, found, false) => format!("there are {found} with the fault, and {expected} without it"),
            };
            return is_compared(&field_ref(""))
                .then(|| causes::of_count(Difference::new(object_id, how), expected, found));
        }
        let (expected, found, path) = expected.iter().zip(found).find_map(|(expected, found)| {
            let paths = differing(expected, found).filter(|path| is_compared(&field_ref(path)));
            // The marker has a hash of the fields that matter.
            let paths = paths.filter(|path| *path != CHILD_MARKER);
            // A message only describes what another field says.
            Some((expected, found, paths.min_by_key(|path| (path.ends_with(".message"), *path))?))
        })?;
        if let Some(difference) = causes::of_conditions(&field_ref(path), expected, found) {
            return Some(difference);
        }
        if let Some(list) = order::reordered(expected, found, path) {
            return Some(
                Difference::in_field(&field_ref(list), "has another order than without the fault")
                    .because(order::CAUSE),
            );
        }
        let [usual, value] = [expected, found].map(|fields| quote(fields.get(path)));
        let how = match self.is_confirmed(step, &field_ref(path)) {
            _ if is_secret(object_id) => "differs".into(),
            true => format!("is {value} instead of {usual}"),
            false => format!("is {value} with the fault, and {usual} without it"),
        };
        let may_be_chance = path.starts_with("status.") && without_digits(&usual) == without_digits(&value);
        Some(Difference { may_be_chance, ..Difference::in_field(&field_ref(path), &how) })
    }

    /// True if a key succeeds that fails without faults, as when the change of an immutable field comes before the creation.
    fn avoids_failure(&self, step: usize, outcome: &Outcome) -> bool {
        let fails =
            |key: &FailingKey| outcome.failing.iter().any(|it| it.resource == key.resource && it.key == key.key);
        !self.runs[0][step].failing.iter().all(fails)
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
    ) -> impl Iterator<Item = Difference> {
        counts(outcome).iter().filter(|(object_id, _)| !self.rules.ignores(object_id, "")).filter_map(
            move |(object_id, &count)| {
                let usual = self.most(part.steps(), |outcome| counts(outcome).get(object_id).copied());
                (count > usual)
                    .then(|| Difference::new(object_id, format!("it was {verb} {count} time(s) instead of {usual}")))
            },
        )
    }

    /// An object that was not replaced, such as a Pod that was not restarted.
    fn omitted_delete(&self, part: &Plan, outcome: &Outcome) -> Option<Difference> {
        // A controller that sees two steps at once may need fewer deletes, or none.
        let object_ids = self.runs[0][part.last].deleted.keys().filter(|_| part.first == part.last);
        object_ids.filter(|object_id| !self.rules.ignores(object_id, "")).find_map(|object_id| {
            let deletes = |outcome: &Outcome| outcome.deleted.get(object_id).copied().unwrap_or(0);
            let (count, usual) = (deletes(outcome), self.runs.iter().map(|run| deletes(&run[part.last])).min()?);
            (count < usual).then(|| {
                Difference::new(
                    object_id,
                    format!("it was deleted {count} time(s) instead of {usual} as without the fault"),
                )
                .because(OMITTED_DELETE_CAUSE)
            })
        })
    }

    /// One line for each field that is not compared by its value.
    pub(super) fn masked(&self) -> BTreeSet<String> {
        let mut reasons = BTreeMap::new();
        for (object_id, group) in self.runs[0].iter().flat_map(|outcome| &outcome.state) {
            let is_servers = |path: &str| matches!(path, "metadata.creationTimestamp" | "metadata.deletionTimestamp");
            let times = group.iter().flatten().filter(|(path, value)| value.contains(TIME) && !is_servers(path));
            let times = times.filter(|(path, _)| !path.starts_with("metadata.annotations.informer-note-"));
            // The server writes the conditions of a CRD.
            for (path, _) in times.filter(|_| !object_id.starts_with("customresourcedefinitions.")) {
                reasons.insert((object_id, path), "has a time, which is not compared");
            }
        }
        for (object_id, paths) in &self.unstable {
            reasons.extend(paths.iter().map(|path| ((object_id, path), "differs between runs without faults")));
        }
        for (object_id, path) in &self.random {
            reasons.insert((object_id, path), "is random, and is compared by when it changes and what it equals");
        }
        reasons.into_iter().map(|((object_id, path), reason)| format!("{object_id}: {path} {reason}")).collect()
    }

    /// The highest total over `steps` in any run.
    fn most(&self, steps: RangeInclusive<usize>, count: impl Fn(&Outcome) -> Option<usize>) -> usize {
        self.runs.iter().map(|run| run[steps.clone()].iter().filter_map(&count).sum()).max().unwrap_or(0)
    }

    /// The objects that are not the same in both states.
    fn pairs<'s>(&self, a: &'s State, b: &'s State) -> Vec<Pair<'s>> {
        let compared = |state: &State, object_id: &str| {
            let mut group = state.get(object_id).cloned().unwrap_or_default();
            for fields in &mut group {
                fields.retain(|path, _| !self.rules.ignores(object_id, path) && !self.is_unstable(object_id, path));
            }
            group.sort();
            group
        };
        let object_ids: BTreeSet<&String> = a.keys().chain(b.keys()).collect();
        let object_ids = object_ids.into_iter().filter(|&object_id| {
            a.get(object_id) != b.get(object_id) && !self.is_exempt(&(object_id.clone(), String::new()))
        });
        object_ids.map(|object_id| (object_id, compared(a, object_id), compared(b, object_id))).collect()
    }
}

/// True if a field differs that the test wrote last, and that the controller wrote last in neither run.
fn differs_through_test((object_id, expected, found): &Pair<'_>, outcomes: [&Outcome; 2]) -> bool {
    let ([expected], [found]) = (&expected[..], &found[..]) else { return false };
    differing(expected, found).any(|path| {
        let field_ref = (object_id.to_string(), path.clone());
        let authors = outcomes.map(|outcome| outcome.fields.get(&field_ref)?.author);
        authors.contains(&Some(Author::Test)) && !authors.contains(&Some(Author::Client))
    })
}
