//! The check that runs without faults agree on which objects exist, on deletes, and on the order of a child's lists.

use super::baseline::Baseline;
use super::difference::{Difference, differing, is_informational};
use super::history::Outcome;
use super::order;
use super::plan::{Kind, Plan};
use std::collections::BTreeSet;

const RACE_CAUSE: &str = "the same inputs give another result from run to run: the controller has a race with its caches, \
                          depends on the order of a HashMap, or makes up random names";

impl Baseline<'_> {
    /// The first difference between the runs without faults that no kept child or early return explains, with its step.
    pub(super) fn disagreement(&self) -> Option<(usize, Difference)> {
        let mut found = Vec::new();
        for run in &self.runs[1..] {
            for (step, (first, other)) in self.runs[0].iter().zip(run).enumerate() {
                // The controller may or may not see the state between two writes of a step, as if it had been down.
                let race = Plan { first: step.saturating_sub(1), last: step, fault: Kind::Down };
                let is_exempt = |difference: &Difference| {
                    let (object_id, path) = &difference.field_ref;
                    self.rules.ignores(object_id, path) || self.is_intended(&race, step, other, &difference.field_ref)
                };
                let differences = counts(first, other).into_iter().filter(|it| !is_exempt(it));
                let orders =
                    orders(first, other).into_iter().filter(|it| !self.rules.ignores(&it.field_ref.0, &it.field_ref.1));
                found.extend(differences.chain(orders).next().map(|difference| (step, difference)));
            }
        }
        found.into_iter().min_by_key(|(step, _)| *step)
    }
}

fn counts(first: &Outcome, other: &Outcome) -> Vec<Difference> {
    let object_ids: BTreeSet<&String> =
        [first, other].into_iter().flat_map(|it| it.state.keys().chain(it.deleted.keys())).collect();
    let difference = |object_id: &String| {
        let existing = [first, other].map(|outcome| outcome.state.get(object_id).map_or(0, Vec::len));
        let deleted = [first, other].map(|outcome| outcome.deleted.get(object_id).copied().unwrap_or(0));
        let how = match (existing, deleted) {
            (_, [a, b]) if a != b => {
                format!("it was deleted {a} time(s) in one run without faults, and {b} in another")
            }
            ([a, b], _) if a != b => format!("there are {a} in one run without faults, and {b} in another"),
            _ => return None,
        };
        Some(Difference::new(object_id, how).because(RACE_CAUSE))
    };
    object_ids.into_iter().filter_map(difference).collect()
}

fn orders(first: &Outcome, other: &Outcome) -> Vec<Difference> {
    let mut found = Vec::new();
    for object_id in &first.children {
        let groups = [first, other].map(|outcome| outcome.state.get(object_id).map_or(&[][..], Vec::as_slice));
        let [[a], [b]] = groups else { continue };
        if first.stated_child(object_id).is_some_and(|child| child.keeps_values) {
            continue;
        }
        let lists = differing(a, b).filter(|path| !is_informational(path)).filter_map(|it| order::reordered(a, b, it));
        for list in lists {
            let how = "has another order in each of two runs without faults";
            found.push(Difference::in_field(&(object_id.clone(), list.into()), how).because(order::CAUSE));
        }
    }
    found
}
