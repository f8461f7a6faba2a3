//! The checks that a restart, or one more reconcile, changes nothing at an idle point.
//!
//! A value that changes only the first time was out of date: the controller had missed a change. One that keeps changing
//! does not follow from the inputs. That is allowed in a status and in annotations.

use super::difference::{CHILD_MARKER, Difference, FieldRef, differing, is_informational, is_secret, quote};
use super::order;
use super::times::has_fraction;
use crate::error::Error;
use crate::state::{Fields, Names, TIME};
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

/// Two items of a `HashMap` keep their order through this many restarts once in 4,096 tries.
pub(super) const THOROUGH_RESTARTS: usize = 12;

const UNSTABLE_CAUSE: &str = "the same inputs give another object each time: the reconciler puts a time, a random value or \
                              the order of a HashMap into it";

const MEMORY_CAUSE: &str = "the controller had missed a change, or its result depends on what it keeps in memory";

/// The unmasked fields of each object, by `resource key`.
pub(super) type Snapshot = BTreeMap<String, Fields>;

/// What happened when an idle controller was made to reconcile again.
pub(super) struct Repetition {
    /// As in "a restart".
    pub(super) trigger: &'static str,
    /// The idle state, and the state after each repetition.
    pub(super) snapshots: Vec<Snapshot>,
    /// Names the change that the controller may have missed.
    pub(super) suspect: Option<String>,
    /// A key requeues itself, and so may write a heartbeat.
    pub(super) is_periodic: bool,
}

/// The changes of one field or object.
struct Changed<'a> {
    /// The object before and after the first of them.
    before: Option<&'a Fields>,
    after: Option<&'a Fields>,
    /// It changed in the first repetition, and in no other.
    was_outdated: bool,
}

/// Calls `repeat` at least `times` times, and returns `idle` and its results.
pub(super) fn observe(
    idle: Snapshot,
    times: usize,
    mut repeat: impl FnMut() -> Result<Snapshot, Error>,
) -> Result<Vec<Snapshot>, Error> {
    if has_coarse_time(&idle) {
        let fraction = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().subsec_nanos();
        std::thread::sleep(Duration::from_secs(1) - Duration::from_nanos(fraction.into()));
    }
    let mut snapshots = vec![idle, repeat()?];
    let times = if snapshots[0] == snapshots[1] { times } else { times.max(2) };
    while snapshots.len() <= times {
        snapshots.push(repeat()?);
    }
    Ok(snapshots)
}

/// A time in whole seconds shows that it is renewed only once the clock has moved on.
fn has_coarse_time(snapshot: &Snapshot) -> bool {
    let objects = snapshot.iter().filter(|(object_id, _)| !object_id.starts_with("customresourcedefinitions."));
    objects.flat_map(|(_, fields)| fields).any(|(path, value)| {
        !path.starts_with("status.")
            && !path.starts_with("metadata.")
            && !has_fraction(value)
            && Names::default().mask(value).contains(TIME)
    })
}

impl Repetition {
    /// The most telling change that is not exempt.
    pub(super) fn judge(&self, is_exempt: impl Fn(&FieldRef) -> bool) -> Option<Difference> {
        let changes =
            self.changes().into_iter().filter(|(field_ref, _)| field_ref.1 != CHILD_MARKER && !is_exempt(field_ref));
        let differences = changes.filter_map(|(field_ref, changed)| self.judge_change(&field_ref, &changed));
        differences.min_by_key(|it| (is_informational(&it.field_ref.1), it.field_ref.1.starts_with("metadata.")))
    }

    fn changes(&self) -> BTreeMap<FieldRef, Changed<'_>> {
        let mut changes = BTreeMap::<FieldRef, Changed<'_>>::new();
        for (round, pair) in self.snapshots.windows(2).enumerate() {
            for object_id in pair[0].keys().chain(pair[1].keys().filter(|&object_id| !pair[0].contains_key(object_id)))
            {
                let before = pair[0].get(object_id);
                let after = pair[1].get(object_id);
                let paths = match before.zip(after) {
                    Some((a, b)) if a.get("metadata.uid") == b.get("metadata.uid") => {
                        differing(a, b).cloned().collect()
                    }
                    Some(_) | None => vec![String::new()],
                };
                for path in paths {
                    let entry = changes.entry((object_id.clone(), path)).and_modify(|it| it.was_outdated = false);
                    entry.or_insert(Changed { before, after, was_outdated: round == 0 });
                }
            }
        }
        changes
    }

    fn judge_change(&self, field_ref: &FieldRef, changed: &Changed<'_>) -> Option<Difference> {
        let (object_id, path) = field_ref;
        let trigger = self.trigger;
        let missed = self.suspect.as_deref().unwrap_or(MEMORY_CAUSE);
        let cause = if changed.was_outdated { missed } else { UNSTABLE_CAUSE };
        let (before, after) = match (changed.before, changed.after) {
            (None, _) => return Some(Difference::new(object_id, format!("{trigger} creates it")).because(missed)),
            (_, None) => return Some(Difference::new(object_id, format!("{trigger} deletes it")).because(missed)),
            _ if path.is_empty() => {
                let cause = "the controller deletes an object that is up to date when it reconciles again, or had missed a change";
                let cause = self.suspect.as_deref().filter(|_| changed.was_outdated).unwrap_or(cause);
                return Some(Difference::new(object_id, format!("{trigger} replaces it")).because(cause));
            }
            (Some(before), Some(after)) => (before, after),
        };

        let [old, new] = [before, after].map(|fields| fields.get(path).map(|value| Names::default().mask(value)));
        let is_clock = old == new && old.as_ref().is_some_and(|value| value.contains(TIME));
        let reordered = order::reordered(before, after, path);
        if is_informational(path) && (is_clock || reordered.is_some() || !changed.was_outdated) {
            return None;
        }
        if let Some(list) = reordered {
            let how = format!("{trigger} changes the order in {list}");
            return Some(Difference { how, ..Difference::in_field(field_ref, "") }.because(order::CAUSE));
        }
        let is_bare_time = is_clock && old.is_some_and(|value| value.trim_matches('"') == TIME);
        if is_bare_time && self.is_periodic && !path.starts_with("spec.") {
            return None;
        }
        let how = match is_secret(object_id) {
            true => format!("{trigger} changes {path}"),
            false => format!("{trigger} changes {path} from {} to {}", quote(before.get(path)), quote(after.get(path))),
        };
        let cause = Some(if is_clock { UNSTABLE_CAUSE } else { cause }.into());
        Some(Difference { field_ref: field_ref.clone(), how, cause, may_be_chance: is_informational(path) })
    }
}
