//! Generates the stored JSON of a part.

use super::Case;
use serde_json::{Value, json};

impl Case {
    /// A part with a random choice of members, and with further parts down to `depth` levels.
    pub(super) fn stored_part(&mut self, depth: u32) -> Value {
        let id = self.fresh();
        let hidden = format!("hidden-{id}");
        let size = if self.one_in(2) { "size" } else { "oldSize" };
        let known = [
            ("note", if self.one_in(3) { Value::Null } else { json!("note") }),
            ("replicas", json!(self.rng.below(2))),
            ("weight", json!(self.rng.below(3))),
            ("optional", json!(self.one_in(2))),
            ("tier", json!("Plus")),
            (size, json!(7)),
            ("ratio", json!(0.123_456_789)),
            ("limits", json!({"cpu": 2})),
            ("colour", json!("red")),
            ("source", json!({"type": "Git", "url": "u"})),
            ("tags", json!(["c", "a", "b"])),
            ("items", json!([])),
        ];
        let with_hidden_data = [
            ("tier", json!(hidden)),
            ("token", json!(hidden)),
            ("newer", json!({"list": [hidden]})),
            ("limits", json!({"cpu": 1, "gpu": hidden})),
            ("source", json!({"type": "Git", "url": "u", "branch": hidden})),
        ];

        let mut part = json!({"id": id});
        for (name, value) in known {
            if self.one_in(3) {
                part[name] = value;
            }
        }
        for (name, value) in with_hidden_data {
            if self.one_in(10) {
                part[name] = value;
            }
        }
        if depth > 0 {
            self.add_parts(&mut part, depth - 1);
        }
        part
    }

    fn add_parts(&mut self, part: &mut Value, depth: u32) {
        if self.one_in(2) {
            part["items"] = (0..self.rng.below(4)).map(|_| self.stored_part(depth)).collect();
        }
        if self.one_in(2) {
            part["named"] = (0..self.rng.below(4)).map(|_| self.stored_named_part(depth)).collect();
        }
        if self.one_in(3) {
            part["byKey"] = json!({"a": self.stored_part(depth), "b": self.stored_part(0)});
        }
    }

    fn stored_named_part(&mut self, depth: u32) -> Value {
        let mut part = self.stored_part(depth);
        part["name"] = format!("name-{}", part["id"]).into();
        part
    }
}
