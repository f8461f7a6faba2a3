//! Compares random values, such as generated passwords, by whether they change and whether they equal each other.

use super::baseline::Baseline;
use super::difference::{Difference, FieldRef};
use super::history::Outcome;
use super::plan::Plan;
use crate::state::TIME;
use base64::Engine as _;
use std::collections::BTreeSet;

/// Parts of the names of fields that are computed from others, and so follow every passing change of their inputs.
const DIGEST_NAMES: [&str; 9] =
    ["informer-child", "hash", "checksum", "digest", "sha1", "sha256", "fingerprint", "revision", "version"];

/// A decimal number with this many digits is too long for a counter, a duration or a resource version.
const RANDOM_DIGITS: usize = 10;

/// The fields that have another value in each run without faults, and do not look like a clock or a counter.
pub(super) fn find(runs: &[Vec<Outcome>]) -> BTreeSet<FieldRef> {
    let mut random = BTreeSet::new();
    for (step, outcome) in runs[0].iter().enumerate() {
        for field_ref in outcome.fields.keys() {
            let value = |run: &Vec<Outcome>| match is_secret_data(field_ref) {
                true => text(&run[step], field_ref).filter(|text| !is_timestamp(text)),
                false => run[step].fields.get(field_ref)?.masked.clone(),
            };
            let values: BTreeSet<String> = runs.iter().filter_map(value).collect();
            if values.len() == runs.len() && (is_secret_data(field_ref) || looks_random(&values)) {
                random.insert(field_ref.clone());
            }
        }
    }
    random
}

fn is_secret_data((object_id, path): &FieldRef) -> bool {
    object_id.starts_with("secrets ") && path.starts_with("data.")
}

/// Unix times finer than milliseconds are left out, because tests make passwords from them.
fn is_timestamp(text: &str) -> bool {
    match text.bytes().all(|byte| byte.is_ascii_digit()) {
        true => matches!(text.len(), 10 | 13),
        false => crate::state::Names::default().mask(text) == TIME,
    }
}

/// Clocks, durations and counters differ only in their last digits, and perhaps in a unit.
fn looks_random(values: &BTreeSet<String>) -> bool {
    let start_of_long_number = |value: &String| {
        let mut numbers = value.split(|c: char| !c.is_ascii_digit() && c != '.');
        let number = numbers.find(|number| number.len() >= RANDOM_DIGITS && !number.contains('.'));
        number.filter(|_| !value.contains(TIME)).map(|number| number[..RANDOM_DIGITS / 2].to_owned())
    };
    values.iter().map(|value| without_digits(value)).collect::<BTreeSet<_>>().len() >= 3
        || values.iter().filter_map(start_of_long_number).collect::<BTreeSet<_>>().len() >= 3
}

pub(super) fn without_digits(value: &str) -> String {
    value.replace(|c: char| c.is_ascii_digit() || c == '.', "")
}

/// A value without its JSON quotes and, in a Secret, without its encoding.
fn text(outcome: &Outcome, field_ref: &FieldRef) -> Option<String> {
    let json = outcome.fields.get(field_ref)?.value.as_ref()?;
    let text = serde_json::from_str(json).unwrap_or_else(|_| json.clone());
    let bytes =
        is_secret_data(field_ref).then(|| base64::engine::general_purpose::STANDARD.decode(&text).ok()).flatten();
    Some(bytes.map_or(text, |bytes| bytes.into_iter().map(char::from).collect()))
}

impl Baseline<'_> {
    /// A random value that was generated again, although the runs without faults keep it.
    pub(super) fn regenerated(&self, plan: &Plan, outcome: &Outcome) -> Option<Difference> {
        let may_change = |field_ref: &FieldRef| {
            let changes = |steps: &[Outcome]| steps.iter().any(|outcome| outcome.overwrites(field_ref));
            if is_secret_data(field_ref) {
                // A few runs without faults may have hit the same bug through a race.
                return self.runs.iter().filter(|run| changes(&run[plan.steps()])).count() * 2 > self.runs.len();
            }
            // Elsewhere, a value that ever changes may be new with each write, as a trace id is.
            let path = field_ref.1.to_lowercase();
            DIGEST_NAMES.iter().any(|name| path.contains(name)) || self.runs.iter().any(|run| changes(run))
        };
        let field_ref = self.random.iter().find(|field_ref| outcome.overwrites(field_ref) && !may_change(field_ref))?;
        Some(Difference::in_field(field_ref, "was overwritten with a new random value"))
    }

    /// A random value that is missing, was not renewed, or does not relate to the others as it should.
    pub(super) fn random_difference(
        &self,
        plan: &Plan,
        outcome: &Outcome,
        is_compared: impl Fn(&FieldRef) -> bool,
    ) -> Option<Difference> {
        let clean: Vec<&Outcome> = self.runs.iter().map(|run| &run[plan.last]).collect();
        let mut present = Vec::new();
        for field_ref in self.random.iter().filter(|field_ref| is_compared(field_ref)) {
            let usual: Vec<String> = clean.iter().filter_map(|outcome| text(outcome, field_ref)).collect();
            // Changes may cancel out when the controller sees two steps at once.
            let must_change = plan.first == plan.last
                && clean.iter().all(|it| it.fields.get(field_ref).is_some_and(|it| it.existed && it.overwritten));
            match text(outcome, field_ref) {
                None if usual.len() == clean.len() => return Some(Difference::in_field(field_ref, "is missing")),
                Some(_) if usual.is_empty() => return Some(Difference::in_field(field_ref, "exists but should not")),
                Some(_) if must_change && !outcome.overwrites(field_ref) => {
                    return Some(Difference::in_field(
                        field_ref,
                        "keeps its random value instead of getting a new one",
                    ));
                }
                Some(found) if usual.len() == clean.len() => present.push((field_ref, usual, found)),
                Some(_) | None => {}
            }
        }
        let pairs = present.iter().flat_map(|a| present.iter().map(move |b| (a, b)));
        pairs.into_iter().find_map(|((field_ref, usual, found), ((object_id, path), other_usual, other))| {
            let always = |holds: fn(&String, &String) -> bool| usual.iter().zip(other_usual).all(|(a, b)| holds(a, b));
            let how = if always(|a, b| a == b) {
                (found != other).then_some("differs from")
            } else if always(|a, b| a.contains(b)) {
                (!found.contains(other)).then_some("does not contain")
            } else {
                (found == other && always(|a, b| a != b)).then_some("equals")
            };
            Some(Difference::in_field(
                field_ref,
                &format!("{} {path} of {object_id}, unlike in runs without faults", how?),
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clocks_and_counters_do_not_look_random() {
        for (values, is_random) in [
            (["2113582016", "2113582019", "2113582023"], false),
            (["until 2113599999123", "until 2113600001456", "until 2113600003789"], false),
            (["980µs", "1.2ms", "1.31ms"], false),
            (["id-8231776540912", "id-1900345871123", "id-5512098734456"], true),
            (["3fa9c01b", "77de2a90", "b04c11ef"], true),
        ] {
            assert_eq!(looks_random(&values.map(String::from).into()), is_random, "{values:?}");
        }
    }
}
