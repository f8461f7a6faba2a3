//! Generates stored objects and a program's edits of them, to test that an update changes only what was edited.
//!
//! Each edit is made twice: in the typed value that the program has read, and by hand in the stored JSON. The second
//! is the oracle. Every stored value that the type cannot write back starts with `hidden`.

mod edit;
mod stored;

use informer_core::rng::Rng;
use informer_core::{LossyObjectMeta, Resource};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// A custom resource whose spec has the serde attributes that users write.
#[derive(Clone, Deserialize, Serialize)]
pub struct Edited {
    metadata: LossyObjectMeta,
    spec: Part,
}
informer_core::impl_object!(Edited, Resource::namespaced("example.com", "v1", "widgets", "Widget"), LossyObjectMeta);

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct Part {
    id: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    note: Option<String>,
    #[serde(default)]
    replicas: u64,
    #[serde(default = "default_weight")]
    weight: u64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    optional: bool,
    #[serde(default)]
    tier: Tier,
    #[serde(alias = "oldSize", skip_serializing_if = "Option::is_none")]
    size: Option<u64>,
    #[serde(skip_serializing)]
    token: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ratio: Option<f32>,
    #[serde(default)]
    limits: Limits,
    #[serde(flatten)]
    look: Look,
    #[serde(skip_serializing_if = "Option::is_none")]
    source: Option<Source>,
    #[serde(default)]
    tags: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    by_key: BTreeMap<String, Part>,
    #[serde(default)]
    items: Vec<Part>,
    /// Each has a `name`.
    #[serde(default)]
    named: Vec<Part>,
}

fn default_weight() -> u64 {
    1
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
enum Tier {
    #[default]
    Basic,
    Plus,
    #[serde(other)]
    Unknown,
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
struct Limits {
    cpu: u64,
    #[serde(default)]
    memory: u64,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
struct Look {
    #[serde(skip_serializing_if = "Option::is_none")]
    colour: Option<String>,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
#[serde(tag = "type")]
enum Source {
    Git {
        url: String,
        #[serde(default)]
        depth: u64,
    },
    Image {
        url: String,
        depth: u64,
    },
}

/// One stored object, and the edits of one update.
pub struct Case {
    seed: u64,
    rng: Rng,
    last_id: u64,
    stored: Value,
    expected: Value,
    edits: Vec<String>,
    /// An edit has changed a list whose items have hidden data and no names, or has renamed such an item.
    may_be_refused: bool,
    /// An edit has added, removed or moved an item.
    has_rearranged: bool,
    /// That was in a list with hidden data. Together with another edit, it can look like a change of any item.
    has_rearranged_hidden_data: bool,
}

impl Case {
    /// Generates the stored object.
    pub fn new(seed: u64) -> Self {
        let mut case = Case {
            seed,
            rng: Rng::new(seed),
            last_id: 100,
            stored: Value::Null,
            expected: Value::Null,
            edits: Vec::new(),
            may_be_refused: false,
            has_rearranged: false,
            has_rearranged_hidden_data: false,
        };
        case.stored = case.stored_part(2);
        case
    }

    /// The object to create.
    pub fn object(&self) -> Value {
        json!({"metadata": {"name": format!("case-{}", self.seed)}, "spec": self.stored})
    }

    /// Makes up to three edits in `read`, which the program has read from the server.
    pub fn edit(&mut self, read: &mut Edited) {
        let mut expected = self.stored.clone();
        for _ in 0..self.rng.below(4) {
            self.edit_part(&mut read.spec, &mut expected, "spec");
        }
        self.expected = expected;
    }

    /// Checks the spec that the server has after the update. `refusal` is the error if the update was not sent.
    ///
    /// # Panics
    ///
    /// If the spec differs from the stored one in anything but the edits, or a safe update was refused.
    pub fn check(&self, refusal: Option<String>, spec: &Value) {
        let context = format!("seed {}, edits {:?}\nstored {}", self.seed, self.edits, self.stored);
        if let Some(refusal) = refusal {
            let is_ambiguous = self.has_rearranged_hidden_data && self.edits.len() > 1;
            assert!(self.may_be_refused || is_ambiguous, "refused: {refusal}\n{context}");
            assert!(refusal.contains(" spec."), "the refusal names no field: {refusal}\n{context}");
            assert!(*spec == self.stored, "a refused update has changed the object\n{context}");
            return;
        }
        // After several changes of a list, nothing says which item a default belongs to.
        let is_right = if self.has_rearranged && self.edits.len() > 1 {
            meaning(spec) == meaning(&self.expected)
        } else {
            *spec == self.expected
        };
        assert!(is_right, "{context}\nwanted {}\nfound  {spec}", self.expected);
    }

    fn one_in(&mut self, chances: u64) -> bool {
        self.rng.below(chances) == 0
    }

    fn index_below(&mut self, len: usize) -> usize {
        self.rng.below(len as u64) as usize
    }

    /// A number that no other value of the case has.
    fn fresh(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }
}

/// What the program reads, and each hidden value with the id of its part.
fn meaning(spec: &Value) -> (Part, BTreeSet<(u64, String)>) {
    fn collect(value: &Value, id: u64, found: &mut BTreeSet<(u64, String)>) {
        match value {
            Value::Object(members) => {
                let id = value["id"].as_u64().unwrap_or(id);
                for member in members.values() {
                    collect(member, id, found);
                }
            }
            Value::Array(items) => {
                for item in items {
                    collect(item, id, found);
                }
            }
            Value::String(text) if text.starts_with("hidden") => _ = found.insert((id, text.clone())),
            Value::String(_) | Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
    let mut hidden = BTreeSet::new();
    collect(spec, 0, &mut hidden);
    (serde_json::from_str(&spec.to_string()).unwrap(), hidden)
}
