//! [`StatusFight`]: slows down the repair of a status that another client keeps changing.
//!
//! A *part* is a top-level field or one condition. A write is a *repair* if each part that it changes was stated with the same
//! value before. Any other write is the controller's own change, and is never delayed.

use super::fields::Ownership;
use super::{StatusUpdate, StatusWrite};
use crate::operator::children::{Rewrites, Rival};
use crate::operator::json::{hash, members};
use crate::operator::view::{conditions, metadata};
use crate::time::{Duration, Time};
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::{Value, json};
use xxhash_rust::xxh64::xxh64;

/// How many parts are remembered for one object, in case a controller keeps inventing condition types.
const MAX_PARTS: usize = 128;

/// What a controller has stated in one object's status, and how often it had to repair that.
#[derive(Default)]
pub struct StatusFight {
    /// The parts of the successful calls, the latest last.
    stated: Vec<Stated>,
    repairs: Option<Box<Rewrites>>,
}

/// Whether a status may be written now.
#[derive(Debug, PartialEq, Eq)]
pub enum StatusTurn {
    /// It is the controller's own change, or no change.
    Write,
    /// It is a repair. Report it with [`StatusFight::repaired`] if it has an effect.
    Repair(Rival),
    /// Send nothing, and reconcile again after this delay.
    Wait(Duration),
}

#[derive(Clone, Copy)]
enum Part<'a> {
    Field(&'a str),
    Condition(&'a str),
}

/// A part and its value, as hashes because they are kept for every object.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Stated {
    is_field: bool,
    name: u32,
    value: u64,
}

impl StatusFight {
    /// Decides from the object as the server has it. Call it before each request sequence of `write`.
    pub fn turn(&mut self, now: Time, write: &StatusWrite, live: &Value) -> StatusTurn {
        let update = &write.update;
        self.forget_changed(update);
        let ownership = Ownership::of(live, &update.manager);
        let patch = write.changes(live, &ownership, write.earlier.as_ref().unwrap_or(&Value::Null));
        let fields = patch.keys().filter(|name| *name != "conditions").map(|name| Part::Field(name));
        let conditions = update.conditions.differing(conditions(live).0).map(Part::Condition);
        let mut rivals = Vec::new();
        for part in fields.chain(conditions) {
            let path = match part {
                _ if !self.stated.iter().any(|stated| stated.is(part)) => return StatusTurn::Write,
                Part::Field(name) => path_in_patch(name, &patch[name]),
                Part::Condition(name) => {
                    ["f:status".into(), "f:conditions".into(), format!("k:{}", json!({"type": name}))].into()
                }
            };
            let others = metadata(live).managed_fields().filter(|entry| !entry.is_of(&update.manager));
            rivals.push(Rival::at(&path, others));
        }
        // A part without another owner may differ only because the server prunes it.
        let Some(rival) = rivals.into_iter().min_by_key(|rival| !rival.is_named()) else { return StatusTurn::Write };
        match self.repairs.as_ref().and_then(|repairs| repairs.delay(now, &rival)) {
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

    /// Counts a repair. Returns true if the fight should be reported now.
    pub fn repaired(&mut self, now: Time, generation: Option<i64>, rival: Rival) -> bool {
        let repairs = Rewrites::add(self.repairs.take().map(|repairs| *repairs), now, generation, Some(rival));
        self.repairs.insert(Box::new(repairs)).is_newly_flagged()
    }

    /// The number of repairs in a row and the latest rival, while they count as a fight.
    pub fn flagged(&self, now: Time) -> Option<(u32, &Rival)> {
        let repairs = self.repairs.as_ref()?;
        repairs.flagged(now).zip(repairs.rival())
    }

    /// Lets the next repair go ahead, as if its delay had passed. For the test kit.
    pub fn skip_delay(&mut self) {
        if let Some(repairs) = &mut self.repairs {
            repairs.skip_delay();
        }
    }

    /// Forgets the parts to which `update` gives another value, and the fields that it drops.
    fn forget_changed(&mut self, update: &StatusUpdate) {
        let parts: Vec<_> = parts(update).collect();
        self.stated.retain(|old| match parts.iter().find(|new| (new.is_field, new.name) == (old.is_field, old.name)) {
            Some(new) => new == old,
            None => !(old.is_field && update.states_all_fields()),
        });
    }
}

impl Stated {
    fn new(part: Part<'_>, value: &Value) -> Self {
        let (Part::Field(name) | Part::Condition(name)) = part;
        Stated { is_field: matches!(part, Part::Field(_)), name: xxh64(name.as_bytes(), 0) as u32, value: hash(value) }
    }

    fn is(self, part: Part<'_>) -> bool {
        Stated { value: self.value, ..Stated::new(part, &Value::Null) } == self
    }
}

fn parts(update: &StatusUpdate) -> impl Iterator<Item = Stated> {
    let fields = members(&update.fields).map(|(name, value)| Stated::new(Part::Field(name), value));
    let generation = (update.fields.is_object() && update.writes_generation)
        .then(|| Stated::new(Part::Field("observedGeneration"), &update.generation.into()));
    let conditions = update.conditions.stated().map(|(name, value)| Stated::new(Part::Condition(name), value));
    fields.chain(generation).chain(conditions)
}

/// The `fieldsV1` path of the first value that the merge patch of the field `name` sets or removes.
fn path_in_patch(name: &str, mut patch: &Value) -> Vec<String> {
    let mut path = Vec::from(["f:status".into(), format!("f:{name}")]);
    while let Some((name, below)) = members(patch).next() {
        path.push(format!("f:{name}"));
        patch = below;
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::Condition;
    use alloc::string::ToString;

    fn write(fields: &Value, conditions: &[Condition]) -> StatusWrite {
        let update = StatusUpdate::new(fields, conditions.into(), None, "c").unwrap();
        StatusWrite::new(update, None, &Value::Null, "now".into())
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
            (write(&Value::Null, &ready), theirs.clone(), by_type, condition),
            (write(&Value::Null, &[Condition::absent("Ready")]), theirs, json!({"f:conditions": {}}), condition),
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
        for (between, is_own) in [(json!({"n": 3}), true), (json!({}), true), (Value::Null, false)] {
            let (mut fight, _) = fight(&contested, &live);
            fight.stated(&write(&between, &condition));
            assert_eq!(fight.turn(Time::ZERO, &contested, &live) == StatusTurn::Write, is_own, "{between}");
        }
    }
}
