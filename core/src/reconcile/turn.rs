//! [`Turn`]: one reconcile's part in the rollout.
//!
//! ```text
//! Undecided ─┬─► Admitted      a deleted claim makes any of them Refused
//!            └─► Refused
//! ```

use crate::object::Condition;
use crate::operator::Readiness;
use crate::operator::rollout::Decision;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

#[derive(Default)]
pub(super) struct Turn {
    admission: Admission,
    /// `may_roll_out` has returned.
    has_asked: bool,
    has_refused_a_call: bool,
    is_untouched: bool,
    parent: Option<Value>,
    deferred: Option<Condition>,
    stall: Option<Readiness>,
    deleted_claim: Option<String>,
    inputs: BTreeMap<String, String>,
}

#[derive(Default, PartialEq)]
enum Admission {
    /// Each call is decided on its own.
    #[default]
    Undecided,
    /// Every call may go ahead.
    Admitted,
    /// With the details of the first refusal.
    Refused { obstacle: Option<Readiness>, missing: Vec<String> },
}

impl Turn {
    /// Takes the decision about a write, a deletion, or with `is_question` a call of `may_roll_out`.
    pub(super) fn decided(&mut self, decision: Decision, is_question: bool) {
        self.has_refused_a_call |= !decision.is_allowed && !is_question;
        if decision.is_admitted {
            self.admission = Admission::Admitted;
            self.is_untouched = decision.takes_slot && is_question;
        } else if !decision.is_allowed && !self.is_waiting() {
            self.admission = Admission::Refused { obstacle: decision.obstacle, missing: decision.missing };
        }
    }

    /// Takes the decision about the end of the reconcile.
    pub(super) fn ended(&mut self, decision: Decision) {
        self.stall = decision.obstacle;
    }

    /// `may_roll_out` returns.
    pub(super) fn asked(&mut self) {
        self.has_asked = true;
    }

    /// A child is written or deleted.
    pub(super) fn touched(&mut self) {
        self.is_untouched = false;
    }

    /// A fresh read has found a claim that is being deleted, so the call fails. `rescue` is its message.
    pub(super) fn refuse_for_claim(&mut self, rescue: String) {
        self.deleted_claim = Some(rescue);
        self.admission = Admission::Refused { obstacle: None, missing: Vec::new() };
        self.has_refused_a_call = true;
    }

    /// A write has changed what the rollout reads of the parent.
    pub(super) fn parent_written(&mut self, parent: Value) {
        self.parent = Some(parent);
    }

    /// Leaves `state` to the write of the status. `parent` has it already, so later decisions take it for stored.
    pub(super) fn defer(&mut self, parent: Value, state: Condition) {
        self.parent = Some(parent);
        self.deferred = Some(state);
    }

    /// The reconciler reads an input. Its first version counts.
    pub(super) fn input_read(&mut self, id: String, version: String) {
        self.inputs.entry(id).or_insert(version);
    }

    pub(super) fn is_admitted(&self) -> bool {
        self.admission == Admission::Admitted
    }

    pub(super) fn is_waiting(&self) -> bool {
        matches!(self.admission, Admission::Refused { .. })
    }

    /// Why the parent was refused, unless its children may show its readiness.
    pub(super) fn obstacle(&self) -> Option<&Readiness> {
        if let Admission::Refused { obstacle, .. } = &self.admission { obstacle.as_ref() } else { None }
    }

    /// The children that a refused parent has had, and lacks.
    pub(super) fn missing(&self) -> &[String] {
        if let Admission::Refused { missing, .. } = &self.admission { missing } else { &[] }
    }

    pub(super) fn has_asked(&self) -> bool {
        self.has_asked
    }

    /// True if a call has failed because the parent has to wait.
    pub(super) fn has_refused_a_call(&self) -> bool {
        self.has_refused_a_call
    }

    /// True if `may_roll_out` has taken a slot, and no child was written since.
    pub(super) fn is_untouched(&self) -> bool {
        self.is_untouched
    }

    /// What the rollout reads of the parent, after its last write in this reconcile.
    pub(super) fn parent(&self) -> Option<&Value> {
        self.parent.as_ref()
    }

    /// The state that is to be written with the status.
    pub(super) fn deferred(&self) -> Option<&Condition> {
        self.deferred.as_ref()
    }

    /// Why the parent keeps its slot although its children are ready.
    pub(super) fn stall(&self) -> Option<&Readiness> {
        self.stall.as_ref()
    }

    /// The message of [`refuse_for_claim`](Self::refuse_for_claim).
    pub(super) fn deleted_claim(&self) -> Option<&String> {
        self.deleted_claim.as_ref()
    }

    /// The version of each input that the reconciler has read.
    pub(super) fn inputs(&self) -> &BTreeMap<String, String> {
        &self.inputs
    }
}
