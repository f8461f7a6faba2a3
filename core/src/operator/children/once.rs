//! The rules for a Job that runs once.
//!
//! ```text
//! create without the TTL ─► it succeeds ─► note that on the parent ─► set the TTL ─► the Job is deleted
//! ```
//!
//! Nothing deletes the Job before the note exists, so the result is not missed even if the controller is down.

use super::desired::Desired;
use super::marker::ANNOTATION;
use super::note::Note;
use super::parent::Parent;
use super::relation::Relation;
use crate::operator::json::{hash, items};
use serde_json::{Value, json};

impl Desired {
    /// The note that records this Job's success; `None` if the child does not run once.
    pub fn success_note(&self) -> Option<Note> {
        let keep = self.options.keep || self.options.outlive_parent;
        self.options.run_once.then(|| Note::Succeeded { template: hash(&self.body["spec"]["template"]), keep })
    }

    /// True if `note` means that this Job need not run.
    pub fn has_run(&self, note: &Note) -> bool {
        let Note::Succeeded { template, .. } = note else { return false };
        self.options.create_only || *template == hash(&self.body["spec"]["template"])
    }

    /// True if `live` is a Job of this parent that has succeeded, perhaps with an earlier spec.
    pub fn has_succeeded(&self, parent: &Parent, live: &Value) -> bool {
        let is_complete = |condition: &Value| condition["type"] == "Complete" && condition["status"] == "True";
        Relation::of(live, parent, false) == Relation::Marked
            && items(&live["status"]["conditions"]).iter().any(is_complete)
    }

    /// True if `live` was applied as it is desired now.
    pub fn is_applied(&self, live: &Value) -> bool {
        live["metadata"]["annotations"][ANNOTATION] == *self.marker()
    }

    /// The merge patch that gives the Job its TTL, unless it has one.
    pub fn ttl_patch(&self, live: &Value) -> Option<Value> {
        let ttl = self.ttl.as_ref().filter(|_| live["spec"]["ttlSecondsAfterFinished"].is_null())?;
        Some(json!({"metadata": {"uid": live["metadata"]["uid"]}, "spec": {"ttlSecondsAfterFinished": ttl}}))
    }

    /// What the reconciler receives in place of a Job that has succeeded and is gone.
    pub fn completed_job(&self) -> Value {
        let mut job = self.initial().clone();
        let succeeded = job["spec"]["completions"].as_i64().unwrap_or(1);
        job["status"] = json!({"succeeded": succeeded, "conditions": [{"type": "Complete", "status": "True"}]});
        job
    }
}
