//! [`ReadyNotes`]: the facts behind a parent's `Ready` that a later process needs. It is a stored format; see
//! `INTERNALS.md`.
//!
//! They are a condition, because a status outlasts the `kubectl replace` that removes an annotation.

use crate::object::Condition;
use crate::operator::view::{self, ConditionView, conditions};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use serde_json::Value;

const FORMAT: &str = "1";
const WAITING: &str = "waiting";
const LOST: &str = "lost:";
const READ: &str = "read:";

/// Release 2aa2b9c looks for a note's name with this ending in every condition, so a loss outlasts a rollback.
const LOST_ENDING: &str = "=renew";

/// These two keep the message far below the 32 KiB that a standard condition may have.
const MAX_LOST: usize = 64;
const MAX_INPUTS: usize = 32;

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ReadyNotes {
    /// The reconciler itself says that the parent is not ready, whatever its children say.
    pub(crate) is_waiting: bool,
    /// The children that have had data and are missing, by the names of their notes.
    pub(crate) lost: BTreeSet<String>,
    /// Under a rollout, the version of each input that the children were last made from.
    pub(crate) inputs: BTreeMap<String, String>,
}

impl ReadyNotes {
    /// Reads the notes beside the condition `ready_type`. Those of an unknown format are empty.
    pub(crate) fn read(parent: &Value, ready_type: &str) -> Self {
        let notes = view::condition(parent, &ReadyNotes::condition_type(ready_type));
        let mut read = ReadyNotes::parse(notes);
        // An earlier release changes `Ready`, and leaves the notes.
        read.is_waiting &= notes.0["reason"] == view::condition(parent, ready_type).0["reason"];
        read
    }

    /// True if any condition of `parent` records the loss of the child that has this note.
    pub(crate) fn records_loss(parent: &Value, note: &str) -> bool {
        conditions(parent).iter().any(|condition| {
            // Release 2aa2b9c has stored only the command that allows a new child.
            let has_command = || condition.message().contains(&format!(" {note}{LOST_ENDING}"));
            ReadyNotes::parse(condition).lost.contains(note) || has_command()
        })
    }

    /// The condition to write with `ready`. It is absent if there is nothing to note.
    pub(crate) fn beside(&self, ready: &Condition) -> Condition {
        let condition_type = ReadyNotes::condition_type(&ready.type_);
        if *self == ReadyNotes::default() {
            return Condition::absent(&condition_type);
        }
        let mut message = if self.is_waiting { format!("{FORMAT} {WAITING}") } else { FORMAT.into() };
        message.extend(self.lost.iter().take(MAX_LOST).map(|note| format!(" {LOST}{note}{LOST_ENDING}")));
        message.extend(self.inputs.iter().take(MAX_INPUTS).map(|(id, version)| format!(" {READ}{id}={version}")));
        Condition { type_: condition_type, message, ..ready.clone() }
    }

    pub(crate) fn condition_type(ready_type: &str) -> String {
        format!("{ready_type}Notes")
    }

    fn parse(condition: ConditionView<'_>) -> Self {
        let mut words = condition.message().split(' ');
        if words.next() != Some(FORMAT) {
            return ReadyNotes::default();
        }
        let lost = words.clone().filter_map(|word| word.strip_prefix(LOST)?.strip_suffix(LOST_ENDING));
        let inputs = words.clone().filter_map(|word| word.strip_prefix(READ)?.rsplit_once('='));
        let inputs = inputs.map(|(id, version)| (id.into(), version.into())).collect();
        ReadyNotes { lost: lost.map(String::from).collect(), inputs, is_waiting: words.any(|word| word == WAITING) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn parent(ready: &str, message: &str) -> Value {
        let notes = json!({"type": "ReadyNotes", "reason": "NoBucket", "message": message});
        json!({"status": {"conditions": [{"type": "Ready", "reason": ready}, notes]}})
    }

    #[test]
    fn ready_notes_have_format_1() {
        let inputs = [("secrets/shop/tls".into(), "17".into())].into();
        let notes = ReadyNotes { is_waiting: true, lost: ["informer-note-0a".into()].into(), inputs };
        let message = notes.beside(&Condition::new("Ready", false, "NoBucket", "")).message;
        assert_eq!(message, "1 waiting lost:informer-note-0a=renew read:secrets/shop/tls=17");
        assert_eq!(ReadyNotes::read(&parent("NoBucket", &format!("{message} later")), "Ready"), notes);
        assert_eq!(ReadyNotes::read(&parent("Ready", &message), "Ready"), ReadyNotes { is_waiting: false, ..notes });
        assert_eq!(ReadyNotes::read(&parent("NoBucket", "2 waiting"), "Ready"), ReadyNotes::default());
    }

    #[test]
    fn loss_that_2aa2b9c_has_reported_counts() {
        let stored = parent("ReconcileFailed", "allow a new one with `kubectl annotate dbs a informer-note-0a=renew`");
        assert!(ReadyNotes::records_loss(&stored, "informer-note-0a"));
        assert!(!ReadyNotes::records_loss(&stored, "informer-note-0b"));
    }
}
