//! [`Diagnoser`]: finds out with dry runs why the server has refused an apply, and how to get past that.
//!
//! An apply keeps what it does not own: another client's port beside ours of the same name, or the defaults of another strategy.
//! An update can remove those. It can also keep what admission has made of our values.
//!
//! ```text
//! NewObject    create ours under another name ─── the same errors ─► Invalid
//! Merged       update to the merged object ────── accepted ────────► Repair
//! MergedAsNew  create the merged object ───────── valid ───────────► the errors are about the change, and no removal helps
//! Searching    remove what conflicts ──────────── accepted ────────► Repair
//! OwnChanges   update with only our own changes ─ accepted ────────► Blocked
//! the errors name an immutable field that we have changed ─────────► Immutable
//! WithoutNamed keep the fields the user named ─── accepted ────────► Immutable
//! otherwise ───────────────────────────────────────────────────────► Blocked or Unexplained
//! ```

mod compare;
mod draft;
mod own_change;
mod search;

pub(super) use draft::{applied, editable, has_contents};

use super::coverage::is_built_in;
use super::desired::Desired;
use super::fieldset::select;
use super::immutable::{History, ImmutableField};
use super::ownership::Ownership;
use super::parent::Parent;
use super::refusal::{Cause, Refusal};
use super::relation::Relation;
use super::step::guarded;
use crate::operator::json::{managed_fields, members, remove, union};
use crate::operator::view::metadata;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use draft::{Changes, Draft, Path, contents, describe_path, merge_patch, set_steps, with_stored_values};
use search::{Search, SearchStep};
use serde_json::{Value, json};

/// Why an apply was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Diagnosis {
    /// The object can be repaired.
    Repair(Repair),
    /// The desired object is invalid by itself.
    Invalid,
    Immutable(ImmutableChange),
    /// The update is refused, but not for a field that is known to be immutable.
    Unexplained,
    /// Manual intervention is needed, for this reason.
    Blocked(String),
}

/// The immutable fields that the desired object has changed. `Display` lists them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImmutableChange {
    fields: String,
    /// The `spec.selector` that a new object gets.
    pub(super) selector: Value,
}

impl fmt::Display for ImmutableChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.fields)
    }
}

/// The way past a refused apply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Repair {
    /// A merge patch to send first, as [`Parent::repair_manager`].
    pub(super) patch: Option<Value>,
    /// The fields of other clients, and the defaults, that the patch removes.
    pub(super) removed: Vec<String>,
    /// The desired body to continue with.
    pub(super) body: Value,
}

impl Repair {
    /// Moves the patch from `old` to the newer state `live`. Returns false if more than the status and metadata has changed.
    pub(super) fn rebase(&mut self, old: &Value, live: &Value) -> bool {
        let is_same = metadata(old).uid() == metadata(live).uid() && contents(old) == contents(live);
        let patch = self.patch.as_mut().filter(|patch| is_same && patch["metadata"]["managedFields"].is_null());
        patch.map(|patch| *patch = guarded(patch.take(), live)).is_some()
    }
}

/// What a diagnosis is about.
#[derive(Clone, Copy)]
pub(super) struct Subject<'a> {
    pub(super) desired: &'a Desired,
    pub(super) parent: &'a Parent,
    /// The child, from the server.
    pub(super) live: &'a Value,
}

/// The next dry run of a diagnosis, or its result.
pub(super) enum DiagnosisStep {
    Create(Value),
    MergePatch(Value),
    Done(Diagnosis),
}

/// One diagnosis in progress.
pub(super) struct Diagnoser {
    stage: RepairStage,
    /// The body of the refused apply.
    body: Value,
    fields: Vec<(ImmutableField, History)>,
    /// What the server makes of a new object; null if it refuses that.
    created: Value,
    /// The result of the apply, and later of only our own changes.
    draft: Draft,
    /// Why the latest update to the draft was refused.
    refusal: Refusal,
    /// The causes that a new object with the draft's contents has too.
    also_new: Vec<Cause>,
    /// Admission or a quota has refused a dry run, which may not last.
    pub(super) was_obstructed: bool,
}

/// The dry run in flight. The module's diagram explains them.
enum RepairStage {
    NewObject,
    Merged,
    MergedAsNew,
    Searching(Box<Search>),
    OwnChanges,
    OwnChangesAsNew,
    WithoutNamed(ImmutableChange),
}

impl Diagnoser {
    /// Begins to diagnose the `refusal` of an apply of `body`, and returns the object of the first dry run, which is a create.
    pub(super) fn start(
        subject: Subject<'_>,
        body: Value,
        refusal: Refusal,
        fields: Vec<(ImmutableField, History)>,
    ) -> (Self, Value) {
        let diagnoser = Diagnoser {
            stage: RepairStage::NewObject,
            body,
            fields,
            created: Value::Null,
            draft: Draft::default(),
            refusal,
            also_new: Vec::new(),
            was_obstructed: false,
        };
        (diagnoser, renamed(subject.desired.initial().clone()))
    }

    /// Continues with the result of the last dry run: an object, or the server's [judgement](Refusal::is_judgement).
    pub(super) fn resume(&mut self, subject: Subject<'_>, result: Result<Value, Refusal>) -> DiagnosisStep {
        self.was_obstructed |= !matches!(result, Ok(_) | Err(Refusal::Invalid(_)));
        let admission_may_count =
            matches!(self.refusal, Refusal::Denied { .. }) || !subject.desired.named_fields.is_empty();
        match (&mut self.stage, result) {
            (RepairStage::NewObject, Err(own))
                if own.causes().iter().any(|cause| self.refusal.causes().contains(cause)) =>
            {
                DiagnosisStep::Done(Diagnosis::Invalid)
            }
            (RepairStage::NewObject, created) => {
                self.created = created.unwrap_or_default();
                self.body = self.with_stored_values(subject, &self.body);
                self.update(subject, Changes::All, RepairStage::Merged)
            }
            (RepairStage::Merged, Ok(_)) => self.repair(subject, &self.draft.dropped),
            (RepairStage::Merged, Err(Refusal::Denied { .. } | Refusal::Rejected(_))) if !admission_may_count => {
                DiagnosisStep::Done(Diagnosis::Blocked("admission has denied a dry run of its repair".into()))
            }
            (RepairStage::Merged, Err(refusal)) => self.create_draft(subject, refusal, RepairStage::MergedAsNew),
            (RepairStage::MergedAsNew, as_new) => self.start_search(subject, as_new.err()),
            (RepairStage::Searching(search), result) => {
                let step = search.resume(&self.draft, result.map(drop));
                self.continue_search(subject, step)
            }
            (RepairStage::OwnChanges, Ok(_)) => self.irreversible(),
            (RepairStage::OwnChanges, Err(refusal)) => {
                self.create_draft(subject, refusal, RepairStage::OwnChangesAsNew)
            }
            (RepairStage::OwnChangesAsNew, as_new) => {
                self.also_new = as_new.err().map(|refusal| refusal.causes().to_vec()).unwrap_or_default();
                if self.is_refused_as_update() { self.conclude(subject) } else { self.irreversible() }
            }
            (RepairStage::WithoutNamed(change), Ok(_)) => DiagnosisStep::Done(Diagnosis::Immutable(change.clone())),
            (RepairStage::WithoutNamed(_), Err(_)) => DiagnosisStep::Done(Diagnosis::Unexplained),
        }
    }

    /// Returns `body` with the stored values that are not changes of ours.
    fn with_stored_values(&self, subject: Subject<'_>, body: &Value) -> Value {
        let unchanged = || self.fields.iter().filter(|(_, history)| *history == History::Unchanged);
        // A write to `stringData` changes a Secret's values without taking them over.
        let is_settled =
            |path: &[&str]| !subject.desired.is_secret() && unchanged().any(|(field, _)| field.contains(path));
        with_stored_values(body, subject.live, &self.created, &subject.parent.manager, &is_settled)
    }

    fn update(&mut self, subject: Subject<'_>, changes: Changes, stage: RepairStage) -> DiagnosisStep {
        self.stage = stage;
        self.draft = Draft::new(&self.body, subject.live, &subject.parent.manager, changes);
        DiagnosisStep::MergePatch(merge_patch(subject.live, &self.draft.result()))
    }

    fn create_draft(&mut self, subject: Subject<'_>, refusal: Refusal, stage: RepairStage) -> DiagnosisStep {
        self.stage = stage;
        self.refusal = refusal;
        let mut object = self.draft.result();
        for name in ["apiVersion", "kind", "metadata"] {
            object[name] = subject.desired.body()[name].clone();
        }
        DiagnosisStep::Create(object)
    }

    fn start_search(&mut self, subject: Subject<'_>, as_new: Option<Refusal>) -> DiagnosisStep {
        let Subject { desired, parent, live } = subject;
        let mut search = Search::new(&self.draft, self.refusal.clone(), is_built_in(live));
        // Before the first apply, the dropped fields are those of a previous author.
        if Relation::of(live, parent, false) != Relation::Marked {
            search.allow_keeping_dropped_fields(&self.draft);
        }
        if matches!(as_new, Some(Refusal::Invalid(_))) {
            search.allow_removing_suspects(&self.draft, &desired.released);
        }
        self.also_new = as_new.map(|refusal| refusal.causes().to_vec()).unwrap_or_default();
        let step = search.start(&self.draft);
        self.stage = RepairStage::Searching(Box::new(search));
        self.continue_search(subject, step)
    }

    fn continue_search(&mut self, subject: Subject<'_>, step: SearchStep) -> DiagnosisStep {
        match step {
            SearchStep::Try(contents) => DiagnosisStep::MergePatch(merge_patch(subject.live, &contents)),
            SearchStep::Found(removed) => self.repair(subject, &removed),
            SearchStep::NotFound if !self.is_refused_as_update() => DiagnosisStep::Done(Diagnosis::Blocked(
                "no field of another client is shown to conflict with the desired ones, so none is removed".into(),
            )),
            SearchStep::NotFound if self.draft.reverted.is_empty() => self.conclude(subject),
            SearchStep::NotFound => self.update(subject, Changes::OnlyOurs, RepairStage::OwnChanges),
        }
    }

    /// The causes that a new object with the same contents does not have.
    fn update_causes(&self) -> impl Iterator<Item = &Cause> {
        self.refusal.causes().iter().filter(|cause| !self.also_new.contains(cause))
    }

    fn is_refused_as_update(&self) -> bool {
        self.refusal.causes().is_empty() || self.update_causes().next().is_some()
    }

    fn repair(&self, subject: Subject<'_>, removed: &BTreeSet<Path>) -> DiagnosisStep {
        let Subject { desired, parent, live } = subject;
        let mut patch = merge_patch(live, &self.draft.without(removed));
        let mut ownership = Ownership::of(live, &parent.manager);
        let owned = union(managed_fields(live));
        for kept in self.draft.dropped.difference(removed) {
            ownership.disown(&select(&owned, &set_steps(kept)));
        }
        if let Some(entries) = ownership.into_entries() {
            patch["metadata"] = json!({"managedFields": entries});
        }
        let has_changes = members(&patch).next().is_some();
        DiagnosisStep::Done(Diagnosis::Repair(Repair {
            patch: has_changes.then(|| guarded(patch, live)),
            removed: removed.difference(&self.draft.dropped).map(|path| describe_path(path)).collect(),
            body: self.with_stored_values(subject, desired.body()),
        }))
    }

    fn irreversible(&self) -> DiagnosisStep {
        let fields: Vec<_> = self.draft.reverted.iter().map(|path| describe_path(path)).collect();
        DiagnosisStep::Done(Diagnosis::Blocked(format!(
            "{} cannot be changed, and was last written by another client or a restore, so the object is not recreated; \
             state the stored value, use Child::release, or delete the object",
            fields.join(", ")
        )))
    }
}

/// Gives a new object a generated name, so that the server returns it from a dry run.
pub(super) fn renamed(mut object: Value) -> Value {
    let name = remove(&mut object["metadata"], "name").unwrap_or_default();
    object["metadata"]["generateName"] = format!("{}-", name.as_str().unwrap_or_default()).into();
    object
}
