//! [`StatusFight`]: slows down the writes to a status that another client keeps changing back.
//!
//! A *part* of a status is a top-level field or one condition.
//!
//! | The parts that a write changes | The write is | [`StatusTurn`] |
//! |---|---|---|
//! | None | No change | `Write` |
//! | One was not stated with this value before | The controller's own change | `Write` |
//! | Each was stated with this value before | A correction of drift | `Repair`, or `Wait` after too many in a row |

use super::{StatusUpdate, StatusWrite};
use crate::children::{Rewrites, Rival};
use crate::fieldset::{field_element, item_element};
use crate::json::{hash, members};
use crate::view::{conditions, metadata};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::time::{Duration, Time};
use serde_json::{Value, json};
use xxhash_rust::xxh64::xxh64;

/// How many parts are remembered for one object, in case a controller keeps inventing condition types.
const MAX_PARTS: usize = 128;

/// What a controller has stated in one object's status, and how often it had to correct that.
#[derive(Default)]
pub struct StatusFight {
    /// The parts of the successful calls, the latest last.
    stated: Vec<StatedPart>,
    corrections: Option<Box<Rewrites>>,
}

/// Whether a status may be written now.
#[derive(Debug, PartialEq, Eq)]
pub enum StatusTurn {
    /// It is the controller's own change, or no change.
    Write,
    /// It corrects this drift. Report it with [`StatusFight::repaired`] if it has an effect.
    Repair(Rival),
    /// Send nothing, and reconcile again after this delay.
    Wait(Duration),
}

#[derive(Clone, Copy)]
enum Part<'a> {
    Field(&'a str),
    Condition(&'a str),
}

impl Part<'_> {
    fn id(self) -> PartId {
        let hash = |name: &str| xxh64(name.as_bytes(), 0) as u32;
        match self {
            Part::Field(name) => PartId::Field(hash(name)),
            Part::Condition(type_) => PartId::Condition(hash(type_)),
        }
    }
}

/// A [`Part`] with its name hashed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PartId {
    Field(u32),
    Condition(u32),
}

/// A part and its value, as hashes because they are kept for every object.
#[derive(Clone, Copy, PartialEq, Eq)]
struct StatedPart {
    id: PartId,
    value: u64,
}

impl StatusFight {
    /// Decides from the object as the server has it. Call it before each request sequence of `write`.
    pub fn turn(&mut self, now: Time, write: &StatusWrite, live: &Value) -> StatusTurn {
        let update = &write.update;
        self.forget_changed(update);
        let patch = write.changes(live);
        let fields = patch.keys().filter(|name| *name != "conditions").map(|name| Part::Field(name));
        let conditions = update.conditions.differing(conditions(live).0).map(Part::Condition);

        let mut rivals = Vec::new();
        for part in fields.chain(conditions) {
            let id = part.id();
            if !self.stated.iter().any(|stated| stated.id == id) {
                return StatusTurn::Write;
            }
            let path = match part {
                Part::Field(name) => path_in_patch(name, &patch[name]),
                Part::Condition(type_) => {
                    [field_element("status"), field_element("conditions"), item_element(&json!({"type": type_}))].into()
                }
            };
            let others = metadata(live).managed_fields().filter(|entry| !entry.is_of(&update.manager));
            rivals.push(Rival::at(&path, others));
        }

        // A named rival comes first: a part without another owner may differ only because the server prunes it.
        let Some(rival) = rivals.into_iter().min_by_key(|rival| !rival.is_named()) else { return StatusTurn::Write };
        match self.corrections.as_ref().and_then(|corrections| corrections.delay(now, &rival)) {
            Some(delay) => StatusTurn::Wait(delay),
            None => StatusTurn::Repair(rival),
        }
    }

    /// Records that the status is as `write` has stated it.
    pub fn stated(&mut self, write: &StatusWrite) {
        self.forget_changed(&write.update);
        let new: Vec<_> = parts(&write.update).filter(|part| !self.stated.contains(part)).collect();
        self.stated.reserve_exact(new.len());
        self.stated.extend(new);
        self.stated.drain(..self.stated.len().saturating_sub(MAX_PARTS));
    }

    /// Counts a correction. Returns true if the fight should be reported now.
    pub fn repaired(&mut self, now: Time, generation: Option<i64>, rival: Rival) -> bool {
        let earlier = self.corrections.take().map(|earlier| *earlier);
        let corrections = Rewrites::add(earlier, now, generation, Some(rival));
        self.corrections.insert(Box::new(corrections)).is_newly_flagged()
    }

    /// The number of corrections in a row and the latest rival, while they count as a fight.
    pub fn flagged(&self, now: Time) -> Option<(u32, &Rival)> {
        let corrections = self.corrections.as_ref()?;
        corrections.flagged(now).zip(corrections.rival())
    }

    /// Lets the next correction go ahead, as if its delay had passed. For the test kit.
    pub fn skip_delay(&mut self) {
        if let Some(corrections) = &mut self.corrections {
            corrections.skip_delay();
        }
    }

    /// Forgets the parts to which `update` gives another value.
    fn forget_changed(&mut self, update: &StatusUpdate) {
        let parts: Vec<_> = parts(update).collect();
        self.stated.retain(|old| parts.iter().find(|new| new.id == old.id).is_none_or(|new| new.value == old.value));
    }
}

/// The parts that `update` states.
fn parts(update: &StatusUpdate) -> impl Iterator<Item = StatedPart> {
    let stated = |part: Part<'_>, value: &Value| StatedPart { id: part.id(), value: hash(value) };
    let fields = members(&update.fields).map(move |(name, value)| stated(Part::Field(name), value));
    let generation =
        update.writes_generation.then(|| stated(Part::Field("observedGeneration"), &update.generation.into()));
    let conditions = update.conditions.stated().map(move |(type_, value)| stated(Part::Condition(type_), value));
    fields.chain(generation).chain(conditions)
}

/// The `fieldsV1` path of the first value that the merge patch of the field `name` sets or removes.
fn path_in_patch(name: &str, mut patch: &Value) -> Vec<String> {
    let mut path = Vec::from([field_element("status"), field_element(name)]);
    while let Some((name, below)) = members(patch).next() {
        path.push(field_element(name));
        patch = below;
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;
    use alloc::string::ToString;
    use informer_core::object::Condition;

    fn write(fields: &Value, conditions: &[Condition]) -> StatusWrite {
        StatusWrite::new(StatusUpdate::new(fields.clone(), conditions.into(), None, "c"), "now".into())
    }

    fn written_by_rival(status: Value, set: Value) -> Value {
        json!({"metadata": {"managedFields": [{"manager": "rival", "fieldsV1": {"f:status": set}}]}, "status": status})
    }

    /// Repairs until that is delayed. Returns the fight, and what was reported.
    fn fight(write: &StatusWrite, live: &Value) -> (StatusFight, Vec<String>) {
        let mut fight = StatusFight::default();
        let mut reports = Vec::new();
        assert_eq!(fight.turn(Time::ZERO, write, live), StatusTurn::Write);
        for _ in 0..5 {
            fight.stated(write);
            let StatusTurn::Repair(rival) = fight.turn(Time::ZERO, write, live) else { panic!("not a repair") };
            if fight.repaired(Time::ZERO, None, rival.clone()) {
                reports.push(rival.to_string());
            }
        }
        assert_eq!(fight.turn(Time::ZERO, write, live), StatusTurn::Wait(Duration::from_millis(500)));
        (fight, reports)
    }

    #[test]
    fn status_fight_is_delayed_and_names_the_rival_and_the_part() {
        let ready = [Condition::new("Ready", true, "Ours", "")];
        let theirs = json!({"conditions": [{"type": "Ready", "status": "False"}]});
        let by_type = json!({"f:conditions": {"k:{\"type\":\"Ready\"}": {"f:status": {}}}});
        let condition = "conditions[type=\"Ready\"]";
        for (write, status, set, part) in [
            (write(&json!({"list": [1]}), &[]), json!({"list": [2]}), json!({"f:list": {}}), "list"),
            (write(&json!({"a": "pruned", "n": 1}), &[]), json!({"n": 2}), json!({"f:n": {}}), "n"),
            (write(&json!({"m": {"a": 1}}), &[]), json!({"m": {"a": 2}}), json!({"f:m": {"f:a": {}}}), "m.a"),
            (write(&json!({}), &ready), theirs.clone(), by_type, condition),
            (write(&json!({}), &[Condition::absent("Ready")]), theirs, json!({"f:conditions": {}}), condition),
        ] {
            let (_, reports) = fight(&write, &written_by_rival(status, set));
            assert_eq!(reports, [format!("the field manager \"rival\" changes status.{part}")]);
        }
    }

    #[test]
    fn own_status_change_is_not_delayed_by_a_fight() {
        let live = written_by_rival(json!({"n": 2}), json!({"f:n": {}}));
        let contested = write(&json!({"n": 1}), &[]);
        let condition = [Condition::new("Ready", true, "Ours", "")];
        for own in
            [write(&json!({"n": 3}), &[]), write(&json!({"n": 1, "m": 1}), &[]), write(&json!({"n": 1}), &condition)]
        {
            assert_eq!(fight(&contested, &live).0.turn(Time::ZERO, &own, &live), StatusTurn::Write);
        }
        // Returning to an earlier value is a change too, but a call about other parts does not hide the fight.
        for (between, is_own) in [(json!({"n": 3}), true), (json!({}), false)] {
            let (mut fight, _) = fight(&contested, &live);
            fight.stated(&write(&between, &condition));
            assert_eq!(fight.turn(Time::ZERO, &contested, &live) == StatusTurn::Write, is_own, "{between}");
        }
    }
}
