//! [`ReadyNotes`]: the facts behind a parent's `Ready` that the operator needs after a restart.
//!
//! They are stored in a second condition, because a status outlasts the `kubectl replace` that removes an annotation.
//! It has the status and reason of `Ready`. Its message is a stored format: the format's number,
//! and then one word for each fact. Unknown words are ignored.
//!
//! ```text
//! 1 waiting lost:informer-note-0a=renew read:secrets/shop/tls=17
//! ```
//!
//! The condition exists only while it has something to record.
//!
//! - `lost:informer-note-HASH=renew`: The child of that `created` note is missing. At most 64 are noted, and a full
//!   list stands for every child that is missing. The text `informer-note-HASH=renew` in another condition's message
//!   counts too, because it can be the only record of a loss.
//! - `read:RESOURCE/KEY=VERSION`: Under a rollout, the children were made from this input. The version is a resource
//!   version, a generation or `none`.
//! - `applied:KIND=COUNT`: Under a rollout, the last complete reconcile has applied this many workloads of a kind, which
//!   the parent owns. These are left out for an only workload, because its loss shows without them.
//! - `waiting`: Under a rollout, the reconciler has not completed. This word counts only while `ReadyNotes` and `Ready`
//!   have the same reason, because an earlier release changes `Ready` and leaves the notes.

use crate::view::{self, ConditionView, conditions};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use informer_core::object::Condition;
use serde_json::Value;

const FORMAT: &str = "1";
const WAITING: &str = "waiting";
const LOST: &str = "lost:";
const READ: &str = "read:";
const WORKLOADS: &str = "applied:";

/// Before these notes, a loss was stored only as advice in a condition's message: `kubectl annotate … NAME=renew`.
/// A release of that format looks for this ending in every condition, so a loss outlasts a downgrade.
const LOST_ENDING: &str = "=renew";

/// These two keep the message far below the 32 KiB that a standard condition may have.
const MAX_LOST: usize = 64;
const MAX_INPUTS: usize = 32;

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ReadyNotes {
    /// Under a rollout: the reconciler itself says that the parent is not ready, whatever its children say.
    pub(crate) is_waiting: bool,
    /// The children that have had data and are missing. Each is named by the parent's annotation that records its
    /// creation, `informer-note-HASH`.
    pub(crate) lost: BTreeSet<String>,
    /// Under a rollout: the other objects that the children were last made from, each as `RESOURCE/KEY` with the
    /// version that the reconciler has read.
    pub(crate) inputs: BTreeMap<String, String>,
    /// Under a rollout: how many workloads of each kind the parent should have, if it has several.
    pub(crate) workloads: BTreeMap<String, usize>,
}

impl ReadyNotes {
    /// Reads the notes of the condition `ready_type`. They are empty if they are missing or have an unknown format.
    pub(crate) fn read(parent: &Value, ready_type: &str) -> Self {
        let stored = view::condition(parent, &ReadyNotes::condition_type(ready_type));
        let ready = view::condition(parent, ready_type);
        let mut notes = ReadyNotes::parse(stored);
        // A release that does not know the notes changes `Ready` and leaves them, so `waiting` may be outdated.
        notes.is_waiting &= stored.0["reason"] == ready.0["reason"];
        notes
    }

    /// True if any condition of `parent` says that a child is [lost](Self::lost), in either format.
    pub(crate) fn records_loss(parent: &Value, annotation_name: &str) -> bool {
        conditions(parent).iter().any(|condition| {
            let has_advice = || condition.message().contains(&format!(" {annotation_name}{LOST_ENDING}"));
            let lost = ReadyNotes::parse(condition).lost;
            let may_be_cut_off = lost.len() >= MAX_LOST;
            lost.contains(annotation_name) || may_be_cut_off || has_advice()
        })
    }

    /// The condition to write together with `ready`. Empty notes remove the stored condition.
    pub(crate) fn beside(&self, ready: &Condition) -> Condition {
        let condition_type = ReadyNotes::condition_type(&ready.type_);
        if *self == ReadyNotes::default() {
            return Condition::absent(&condition_type);
        }
        let mut message = if self.is_waiting { format!("{FORMAT} {WAITING}") } else { FORMAT.into() };
        message.extend(self.lost.iter().take(MAX_LOST).map(|name| format!(" {LOST}{name}{LOST_ENDING}")));
        message.extend(self.inputs.iter().take(MAX_INPUTS).map(|(id, version)| format!(" {READ}{id}={version}")));
        message.extend(self.workloads.iter().map(|(kind, count)| format!(" {WORKLOADS}{kind}={count}")));
        let mut notes = ready.clone();
        notes.type_ = condition_type;
        notes.message = message;
        notes
    }

    /// The type of the condition with the notes. A controller may give `Ready` another type.
    pub(crate) fn condition_type(ready_type: &str) -> String {
        format!("{ready_type}Notes")
    }

    fn parse(condition: ConditionView<'_>) -> Self {
        let mut notes = ReadyNotes::default();
        let mut words = condition.message().split(' ');
        if words.next() != Some(FORMAT) {
            return notes;
        }
        for word in words {
            if word == WAITING {
                notes.is_waiting = true;
            } else if let Some(name) = word.strip_prefix(LOST).and_then(|rest| rest.strip_suffix(LOST_ENDING)) {
                notes.lost.insert(name.into());
            } else if let Some((id, version)) = word.strip_prefix(READ).and_then(|rest| rest.rsplit_once('=')) {
                notes.inputs.insert(id.into(), version.into());
            } else if let Some((kind, count)) = word.strip_prefix(WORKLOADS).and_then(|rest| rest.split_once('=')) {
                notes.workloads.extend(count.parse().ok().map(|count| (kind.into(), count)));
            }
        }
        notes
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
        let notes = ReadyNotes {
            is_waiting: true,
            lost: ["informer-note-0a".into()].into(),
            inputs,
            workloads: [("Deployment".into(), 2)].into(),
        };
        let message = notes.beside(&Condition::new("Ready", false, "NoBucket", "")).message;
        assert_eq!(message, "1 waiting lost:informer-note-0a=renew read:secrets/shop/tls=17 applied:Deployment=2");
        assert_eq!(ReadyNotes::read(&parent("NoBucket", &format!("{message} later")), "Ready"), notes);
        assert_eq!(ReadyNotes::read(&parent("Ready", &message), "Ready"), ReadyNotes { is_waiting: false, ..notes });
        assert_eq!(ReadyNotes::read(&parent("NoBucket", "2 waiting"), "Ready"), ReadyNotes::default());
    }

    #[test]
    fn loss_that_the_notes_have_no_room_for_counts() {
        let stored = |count: usize| {
            let lost = (0..count).map(|number| format!("informer-note-{number:03}")).collect();
            let ready = Condition::new("Ready", false, "NoBucket", "");
            parent("NoBucket", &ReadyNotes { lost, ..ReadyNotes::default() }.beside(&ready).message)
        };
        assert!(ReadyNotes::records_loss(&stored(70), "informer-note-069"));
        assert!(!ReadyNotes::records_loss(&stored(63), "informer-note-069"));
    }

    #[test]
    fn loss_that_is_stored_only_as_advice_counts() {
        let stored = parent("ReconcileFailed", "allow a new one with `kubectl annotate dbs a informer-note-0a=renew`");
        assert!(ReadyNotes::records_loss(&stored, "informer-note-0a"));
        assert!(!ReadyNotes::records_loss(&stored, "informer-note-0b"));
    }
}
