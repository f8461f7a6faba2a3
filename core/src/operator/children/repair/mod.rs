//! Finds out with dry runs why the server has rejected an apply with 422, and how to get past that.
//!
//! An apply keeps what it does not own: another client's port beside ours of the same name, or the defaults of another strategy.
//! An update can remove those. No schema is needed, because the server judges each candidate.
//!
//! ```text
//! create our object under another name ── the same errors ──► Invalid
//! update to the merged object ─────────── accepted ─────────► Repair
//! create the merged object ────────────── accepted ─────────► the errors are about the change, and no removal helps
//! remove suspects, one more each time ─── accepted ─────────► put back each that can stay ─► Repair
//! update with only our own changes ────── rejected, but not in a new object ─► Immutable
//! otherwise ────────────────────────────────────────────────► Blocked
//! ```

mod cause;
mod draft;
mod search;

pub use cause::Cause;
pub(super) use draft::{applied, difference, editable};

use super::desired::Desired;
use super::fieldset::{is_apply_of, select};
use super::marker::Marker;
use super::ownership::Ownership;
use super::parent::Parent;
use super::relation::Relation;
use super::step::{ANCHOR, guarded};
use crate::operator::json::{field, managed_fields, members, remove, union};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use draft::{Changes, Draft, Path, contents, describe_path, merge_patch, set_steps, with_stored_values};
use search::Search;
use serde_json::{Value, json};

/// A claim can grow but not shrink. That is no reason to delete its data.
const CLAIM_SIZE: &str = "spec.resources.requests.storage";

/// Sends requests with `dryRun`. An error is a failure that may pass, such as a timeout.
pub trait DryRun: Sync {
    /// The error of the client.
    type Error: Send;

    /// Creates an object of the child's kind.
    fn create(&self, object: Value) -> impl Future<Output = Result<Verdict, Self::Error>> + Send;

    /// Sends a merge patch of the child.
    fn patch(&self, patch: Value) -> impl Future<Output = Result<Verdict, Self::Error>> + Send;
}

/// The result of a dry run.
#[derive(Debug)]
pub enum Verdict {
    /// The dry run succeeded. Holds the resulting object, or null if a valid new object exists already.
    Accepted(Value),
    /// Validation failed. There is at least one cause.
    Invalid(Vec<Cause>),
    /// Admission or authorization has refused it.
    Denied,
}

/// Why an apply was rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Diagnosis {
    /// The object can be repaired.
    Repair(Repair),
    /// The desired object is invalid by itself.
    Invalid,
    /// The desired object has changed these immutable fields.
    Immutable(String),
    /// Manual intervention is needed, for this reason.
    Blocked(String),
}

/// The way past a rejected apply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repair {
    /// A merge patch to send first, as [`Parent::repair_manager`].
    pub patch: Option<Value>,
    /// The fields of other clients, and the defaults, that the patch removes.
    pub removed: Vec<String>,
    body: Value,
}

impl Repair {
    /// Moves the patch from `old` to the newer state `live`. Returns false if more than the status and metadata has changed.
    pub fn rebase(&mut self, old: &Value, live: &Value) -> bool {
        let is_same = old["metadata"]["uid"] == live["metadata"]["uid"] && contents(old) == contents(live);
        let patch = self.patch.as_mut().filter(|patch| is_same && patch["metadata"]["managedFields"].is_null());
        patch.map(|patch| *patch = guarded(patch.take(), live)).is_some()
    }
}

impl Desired {
    /// Diagnoses the `causes` with which an apply of `body` to `live` was rejected. `live` is from the server.
    pub async fn diagnose<S: DryRun>(
        &self,
        parent: &Parent,
        live: &Value,
        body: &Value,
        causes: &[Cause],
        server: &S,
    ) -> Result<Diagnosis, S::Error> {
        let created = match server.create(self.renamed()).await? {
            Verdict::Invalid(own) if own.iter().any(|cause| causes.contains(cause)) => return Ok(Diagnosis::Invalid),
            Verdict::Accepted(created) => created,
            Verdict::Invalid(_) | Verdict::Denied => Value::Null,
        };
        let body = with_stored_values(body, live, &created, &parent.manager);
        let draft = Draft::new(&body, live, &parent.manager, Changes::All);
        let attempt = Attempt { desired: self, parent, live, draft: &draft };

        let causes = match server.patch(merge_patch(live, &draft.without(&draft.dropped))).await? {
            Verdict::Accepted(_) => return Ok(attempt.repair(&draft.dropped, &created)),
            Verdict::Invalid(causes) => causes,
            Verdict::Denied => return Ok(Diagnosis::Blocked("a dry run of its repair was denied".into())),
        };
        let as_new = server.create(attempt.as_new_object(&draft)).await?;

        let mut search = Search::new(&draft, live, causes.clone());
        // Before the first apply, the dropped fields are those of a previous author.
        if Relation::of(live, parent, false) != Relation::Marked {
            search.allow_keeping_dropped_fields();
        }
        if !matches!(as_new, Verdict::Accepted(_)) {
            search.allow_removing_suspects(&self.released);
        }
        if let Some(removed) = search.run(server).await? {
            return Ok(attempt.repair(&removed, &created));
        }

        let mut immutable = only_in_update(causes, &as_new);
        if !immutable.is_empty() && !draft.reverted.is_empty() {
            let own = Draft::new(&body, live, &parent.manager, Changes::OnlyOurs);
            immutable = match server.patch(merge_patch(live, &own.without(&own.dropped))).await? {
                Verdict::Invalid(causes) => only_in_update(causes, &server.create(attempt.as_new_object(&own)).await?),
                Verdict::Accepted(_) | Verdict::Denied => Vec::new(),
            };
            if immutable.is_empty() {
                return Ok(attempt.irreversible());
            }
        }
        Ok(attempt.refusal(&immutable))
    }

    /// Continues with the body that `repair` was made for.
    pub fn accept(&mut self, repair: Repair) {
        self.body = repair.body;
    }

    /// The new object under a generated name, so that the server returns it.
    pub fn renamed(&self) -> Value {
        let mut object = self.initial().clone();
        remove(&mut object["metadata"], "name");
        object["metadata"]["generateName"] = format!("{}-", self.key.name()).into();
        object
    }
}

/// The causes that a new object with the same contents does not have.
fn only_in_update(mut causes: Vec<Cause>, as_new: &Verdict) -> Vec<Cause> {
    if let Verdict::Invalid(also_new) = as_new {
        causes.retain(|cause| !also_new.contains(cause));
    }
    causes
}

/// One diagnosis in progress.
struct Attempt<'a> {
    desired: &'a Desired,
    parent: &'a Parent,
    live: &'a Value,
    draft: &'a Draft,
}

impl Attempt<'_> {
    fn as_new_object(&self, draft: &Draft) -> Value {
        let mut object = draft.without(&draft.dropped);
        for name in ["apiVersion", "kind", "metadata"] {
            object[name] = self.desired.body[name].clone();
        }
        object
    }

    fn repair(&self, removed: &BTreeSet<Path>, created: &Value) -> Diagnosis {
        let manager = &self.parent.manager;
        let mut patch = merge_patch(self.live, &self.draft.without(removed));
        let mut ownership = Ownership::of(self.live, manager);
        let owned = union(managed_fields(self.live));
        for kept in self.draft.dropped.difference(removed) {
            ownership.disown(&select(&owned, &set_steps(kept)));
        }
        if let Some(entries) = ownership.into_entries() {
            patch["metadata"] = json!({"managedFields": entries});
        }
        let has_changes = members(&patch).next().is_some();
        Diagnosis::Repair(Repair {
            patch: has_changes.then(|| guarded(patch, self.live)),
            removed: removed.difference(&self.draft.dropped).map(|path| describe_path(path)).collect(),
            body: with_stored_values(&self.desired.body, self.live, created, manager),
        })
    }

    fn irreversible(&self) -> Diagnosis {
        let fields: Vec<_> = self.draft.reverted.iter().map(|path| describe_path(path)).collect();
        Diagnosis::Blocked(format!(
            "{} cannot be changed, and was last written by another client or a restore, so the object is not recreated; \
             state the stored value, use Child::release, or delete the object",
            fields.join(", ")
        ))
    }

    fn refusal(&self, immutable: &[Cause]) -> Diagnosis {
        if immutable.is_empty() {
            return Diagnosis::Blocked("no removal of other clients' fields makes it valid".into());
        }
        if immutable.iter().any(|cause| cause.field == CLAIM_SIZE) {
            return Diagnosis::Blocked("a claim cannot shrink; state its stored size, or use Child::release".into());
        }
        if !self.has_desired_changed() {
            let why = "the stored object differs in an immutable field that this controller has not changed, so it is not \
                       recreated; state the stored value, use Child::release, or delete the object";
            return Diagnosis::Blocked(why.into());
        }
        let fields: BTreeSet<_> = immutable.iter().map(|cause| cause.field.as_str()).collect();
        Diagnosis::Immutable(Vec::from_iter(fields).join(", "))
    }

    /// True if we have applied another object for this parent than the one that is desired now.
    fn has_desired_changed(&self) -> bool {
        match Relation::of(self.live, self.parent, false) {
            Relation::Marked => {
                let hash = |object| Marker::of(object).map(|marker| marker.hash);
                hash(self.live) != hash(&self.desired.body) || self.desired.changed_secret_key(self.live).is_some()
            }
            // The hash is gone. But an entry with the anchor is from an apply, so its fields have the values that we applied.
            Relation::Unmarked => managed_fields(self.live).iter().any(|entry| {
                is_apply_of(entry, &self.parent.manager) && !field(&entry["fieldsV1"]["f:metadata"], ANCHOR).is_null()
            }),
            Relation::Legacy
            | Relation::Inherited(_)
            | Relation::OtherManager(_)
            | Relation::Unowned
            | Relation::Controlled(_) => false,
        }
    }
}
