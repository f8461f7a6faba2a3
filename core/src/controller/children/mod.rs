//! Decides which request, if any, brings a child to its desired state.
//!
//! ```text
//! missing ─────────────────────────────────► Apply, which fails if it exists after all
//! ours ── same marker, no drift ───────────► Done
//!   └── otherwise ─────────────────────────► Apply
//! anything else ── Read ──┬─ may be ours ──► Patch its field ownership, then Apply
//!                         └─ otherwise ────► error
//! ```
//!
//! Every write has the version that it was decided on as a precondition. After a conflict, read the object and decide again.

mod adoption;
mod child;
mod coverage;
mod desired;
mod marker;
mod parent;
#[cfg(test)]
mod tests;

pub use child::Child;
pub use desired::Desired;
pub use parent::Parent;

use super::json::{members, text};
use alloc::format;
use alloc::string::String;
use coverage::{Coverage, coverage};
use marker::{ANNOTATION, Marker};
use serde_json::{Value, json};

/// No object has this version. The server ignores an apply's version when it creates, and rejects a wrong one otherwise, so this
/// confirms a cache miss in the same request.
const MUST_NOT_EXIST: &str = "9223372036854775807";

/// A state of a child that is known to match a desired body.
#[derive(Clone, Copy, Debug)]
pub struct Verified {
    /// The [`Desired::fingerprint`].
    pub fingerprint: u64,
    /// The child's generation then.
    pub generation: Option<i64>,
}

/// What is known about the stored object.
#[derive(Clone, Debug)]
pub enum Stored {
    /// It is not in the cache, or not on the server.
    Missing,
    /// From the cache, which may be behind and may omit fields.
    Cached(Value),
    /// From the server.
    Read(Value),
}

/// The next request for a child.
#[derive(Debug, PartialEq, Eq)]
pub enum ChildStep {
    /// None is needed.
    Done,
    /// Read the object from the server.
    Read,
    /// Check that the parent [is current](Parent::is_current) on the server, and decide again.
    ConfirmParent,
    /// An object of this name is being deleted. The child can be created once it is gone.
    AwaitDeletion,
    /// Send this merge patch, and decide again with the response.
    Patch(Value),
    /// Force-apply this object. The child is then up to date.
    Apply(Value),
}

impl Desired {
    /// Returns the next request, or why the name is taken. `verified` is an earlier state of the same object.
    pub fn next_step(
        &self,
        parent: &Parent,
        stored: &Stored,
        verified: Option<Verified>,
        parent_confirmed: bool,
    ) -> Result<ChildStep, String> {
        let (Stored::Cached(live) | Stored::Read(live)) = stored else {
            return Ok(ChildStep::Apply(with_version(self.body.clone(), MUST_NOT_EXIST)));
        };
        let metadata = &live["metadata"];
        let (annotation, owner) = (&metadata["annotations"][ANNOTATION], desired::controller(metadata));
        let marker = Marker::parse(text(annotation)).filter(|marker| marker.parent_uid == parent.reference.uid);
        let is_marked = marker.as_ref().is_some_and(|marker| parent.wrote(marker));
        let is_owned = owner.is_some_and(|owner| owner["uid"] == parent.reference.uid);
        let is_terminating = !metadata["deletionTimestamp"].is_null();
        if matches!(stored, Stored::Cached(_)) && (!is_marked || !is_owned || is_terminating) {
            return Ok(ChildStep::Read);
        }
        if is_terminating {
            return Ok(ChildStep::AwaitDeletion);
        }
        if let Some(owner) = owner.filter(|_| !is_owned) {
            return Err(format!(
                "it is controlled by the {} {} with uid {}",
                text(&owner["kind"]),
                owner["name"],
                owner["uid"]
            ));
        }
        let is_adoption = !is_marked && (!is_owned || marker.is_some());
        if is_adoption && !self.options.adopt {
            let why =
                marker.map_or("exists without an owner".into(), |marker| format!("is managed by {:?}", marker.manager));
            return Err(format!("it {why}; use Child::adopt to take it over"));
        }
        // The garbage collector removes the reference when the parent is deleted with the orphan policy.
        if !is_owned && !parent_confirmed {
            return Ok(ChildStep::ConfirmParent);
        }

        let wanted = &self.body["metadata"]["annotations"][ANNOTATION];
        // The cache has only objects that match, though a transform may have removed their labels.
        let labels = if matches!(stored, Stored::Read(_)) { self.selector_labels(live) } else { Value::Null };
        let has_drifted = || match self.options.create_only {
            true => !labels.is_null(),
            false => self.has_drifted(parent, live, verified),
        };
        if is_owned && annotation == wanted && !has_drifted() {
            return Ok(ChildStep::Done);
        }
        let guarded = |body: Value| {
            let mut body = with_version(body, text(&metadata["resourceVersion"]));
            body["metadata"]["uid"] = metadata["uid"].clone();
            body
        };
        let patch = |metadata: Value| ChildStep::Patch(guarded(json!({"metadata": metadata})));
        if self.options.create_only {
            let mut changes =
                json!({"annotations": {ANNOTATION: wanted}, "ownerReferences": desired::owners_with(parent, metadata)});
            if !labels.is_null() {
                changes["labels"] = labels;
            }
            return Ok(patch(changes));
        }
        let taken_over = if is_marked { None } else { adoption::take_over(&self.body, live, parent, is_adoption) };
        Ok(match taken_over.or_else(|| adoption::without_placeholder(live)) {
            Some(entries) => patch(json!({"managedFields": entries})),
            None => ChildStep::Apply(guarded(self.body.clone())),
        })
    }

    fn has_drifted(&self, parent: &Parent, live: &Value, verified: Option<Verified>) -> bool {
        let verified = verified.filter(|verified| verified.fingerprint == self.fingerprint);
        // The marker's hash leaves these values out. The server does not normalise them.
        if self.is_secret()
            && verified.is_none()
            && members(&self.body["data"]).any(|(name, value)| live["data"][name] != *value)
        {
            return true;
        }
        let same_generation = verified.and_then(|then| Some(live["metadata"]["generation"] == then.generation?));
        match coverage(&self.body, live, &parent.manager) {
            Coverage::Complete => false,
            Coverage::Unverified => same_generation == Some(false),
            Coverage::Doubtful => same_generation != Some(true),
            Coverage::Lost => true,
        }
    }
}

fn with_version(mut body: Value, version: &str) -> Value {
    body["metadata"]["resourceVersion"] = version.into();
    body
}
