//! [`Diagnoser`]: finds out with dry runs why the server has refused an apply, and how to get past that.
//!
//! An apply keeps what it does not own: another client's port beside ours of the same name, or the defaults of another
//! strategy. A merge patch can remove those, which is a [`Repair`]. The dry runs update the child to a [`Draft`], the
//! predicted result of the apply. Each [`Stage`] asks one question, until an answer gives the [`Diagnosis`].
//!
//! In an exact part of a child, the [`Additions`] of others are removed although the server accepts them.

mod additions;
mod compare;
mod draft;
mod facts;
mod live_values;
mod own_change;
mod path;
mod place;
mod search;

pub(super) use additions::{Additions, Obsolete};
pub(super) use draft::{applied, editable, has_contents};
pub(super) use facts::Subject;
pub(super) use own_change::ImmutableChange;

use super::coverage::is_built_in;
use super::immutable::{History, ImmutableField};
use super::ownership::Ownership;
use super::refusal::Refusal;
use super::relation::Relation;
use super::step::guarded;
use crate::fieldset::FieldSet;
use crate::json::{managed_fields, members, remove, union};
use crate::view::metadata;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use draft::{Changes, Draft, contents, merge_patch};
use facts::RefusedDraft;
use live_values::with_live_values;
use own_change::{Evidence, Verdict};
use path::{Path, describe_path, elements};
use search::{Search, SearchStep};
use serde_json::{Value, json};

/// Why an apply was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Diagnosis {
    Repair(Repair),
    /// The desired object is invalid by itself.
    Invalid,
    /// We have changed an immutable field, so only a new object can have the desired contents.
    Immutable(ImmutableChange),
    /// The update is refused, but not for a field that is known to be immutable.
    Unexplained,
    /// Manual intervention is needed, for this reason.
    Blocked(String),
}

/// The way past a refused apply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Repair {
    /// A merge patch to send first, as [`Parent::repair_manager`](super::Parent::repair_manager).
    pub(super) patch: Option<Value>,
    /// The fields of other clients, and the defaults, that the patch removes.
    pub(super) removed: Vec<String>,
    /// The desired body to continue with.
    pub(super) body: Value,
}

impl Repair {
    /// Moves the patch from `old` to the newer state `live`. Returns false if it may no longer fit: the contents have
    /// changed, or it writes `managedFields`.
    pub(super) fn rebase(&mut self, old: &Value, live: &Value) -> bool {
        let Some(patch) = &mut self.patch else { return false };
        let is_same = metadata(old).uid() == metadata(live).uid() && contents(old) == contents(live);
        let fits = is_same && patch["metadata"]["managedFields"].is_null();
        if fits {
            *patch = guarded(patch.take(), live);
        }
        fits
    }
}

/// The next dry run of a diagnosis, or its result.
pub(super) enum DiagnosisStep {
    Create(Value),
    MergePatch(Value),
    Done(Diagnosis),
}

pub(super) struct Diagnoser {
    /// The body of the refused apply.
    body: Value,
    pub(super) apply_refusal: Refusal,
    immutable_fields: Vec<(ImmutableField, History)>,
    /// What the server makes of the desired child as a new object, with defaults and mutations, if it has returned one.
    new_object: Option<Value>,
    /// `None` once the diagnosis is done.
    stage: Option<Stage>,
    /// Admission or a quota has refused a dry run, which may not last.
    pub(super) was_obstructed: bool,
}

/// The question that the dry run in flight asks, in their order.
enum Stage {
    /// Is the desired child valid as a new object?
    NewObject,
    /// Does the server accept the draft as an update?
    Update(Draft),
    /// It has refused that. Are the contents invalid in a new object too, or is it the change that is refused?
    UpdateAsNew(Draft, Refusal),
    /// Does it accept the draft without some parts of other clients?
    Searching(RefusedDraft, Box<Search>),
    /// Does it accept a second draft, which reverts no edit of another client?
    OwnChanges(Draft),
    /// It has refused that too. Is it the contents or the change?
    OwnChangesAsNew(Draft, Refusal),
    /// Does it accept the update without the change that the [`Verdict`] suspects?
    WithoutChange(ImmutableChange),
}

impl Diagnoser {
    /// Begins to diagnose the `refusal` of an apply of `body`. Returns the object of the first dry run, a create.
    pub(super) fn start(
        subject: Subject<'_>,
        body: Value,
        refusal: Refusal,
        immutable_fields: Vec<(ImmutableField, History)>,
    ) -> (Self, Value) {
        let diagnoser = Diagnoser {
            body,
            apply_refusal: refusal,
            immutable_fields,
            new_object: None,
            stage: Some(Stage::NewObject),
            was_obstructed: false,
        };
        (diagnoser, renamed(subject.desired.initial().clone()))
    }

    /// Continues with the result of the last dry run: an object, null for a valid create whose name is taken, or a
    /// refusal that the same request would get again.
    pub(super) fn resume(&mut self, subject: Subject<'_>, result: Result<Value, Refusal>) -> DiagnosisStep {
        self.was_obstructed |= !matches!(result, Ok(_) | Err(Refusal::Invalid(_)));
        let Some(stage) = self.stage.take() else { return DiagnosisStep::Done(Diagnosis::Unexplained) };
        match (stage, result) {
            (Stage::NewObject, Err(refusal)) if self.repeats_an_error(&refusal) => {
                DiagnosisStep::Done(Diagnosis::Invalid)
            }
            (Stage::NewObject, result) => {
                self.new_object = result.ok().filter(|object| !object.is_null());
                let draft = self.draft(subject, Changes::All);
                self.send(update_to(subject, &draft.result()), Stage::Update(draft))
            }

            (Stage::Update(draft), Ok(_)) => self.repair(subject, &draft, &draft.obsolete),
            (Stage::Update(_), Err(Refusal::Denied { .. } | Refusal::Rejected(_))) if !self.expects_denial(subject) => {
                blocked("admission has denied a dry run of its repair".into())
            }
            (Stage::Update(draft), Err(refusal)) => {
                self.send(create(subject, &draft), Stage::UpdateAsNew(draft, refusal))
            }
            (Stage::UpdateAsNew(draft, refusal), result) => {
                self.start_search(subject, RefusedDraft { draft, refusal, as_new: result.err() })
            }
            (Stage::Searching(update, mut search), result) => {
                let step = search.resume(&update.draft, result.map(drop));
                self.continue_search(subject, update, search, step)
            }

            (Stage::OwnChanges(draft), Ok(_)) => cannot_revert(&draft),
            (Stage::OwnChanges(draft), Err(refusal)) => {
                self.send(create(subject, &draft), Stage::OwnChangesAsNew(draft, refusal))
            }
            (Stage::OwnChangesAsNew(draft, refusal), result) => {
                let update = RefusedDraft { draft, refusal, as_new: result.err() };
                if update.may_be_about_change() { self.judge(subject, &update) } else { cannot_revert(&update.draft) }
            }

            (Stage::WithoutChange(change), Ok(_)) => DiagnosisStep::Done(Diagnosis::Immutable(change)),
            (Stage::WithoutChange(_), Err(_)) => DiagnosisStep::Done(Diagnosis::Unexplained),
        }
    }

    fn repeats_an_error(&self, refusal: &Refusal) -> bool {
        refusal.causes().iter().any(|cause| self.apply_refusal.causes().contains(cause))
    }

    /// True if admission has denied the apply too, or may be what protects a field from `Child::immutable`.
    fn expects_denial(&self, subject: Subject<'_>) -> bool {
        matches!(self.apply_refusal, Refusal::Denied { .. }) || !subject.desired.named_fields.is_empty()
    }

    /// Returns `body` with the live values that are not changes of ours.
    fn with_live_values(&self, subject: Subject<'_>, body: &Value) -> Value {
        let unchanged = || self.immutable_fields.iter().filter(|(_, history)| *history == History::Unchanged);
        // A write to `stringData` changes a Secret's values without taking them over.
        let is_unchanged_immutable =
            |path: &[&str]| !subject.desired.is_secret() && unchanged().any(|(field, _)| field.contains(path));
        let new_object = self.new_object.as_ref().unwrap_or(&Value::Null);
        with_live_values(body, subject.live, new_object, &subject.parent.manager, &is_unchanged_immutable)
    }

    fn draft(&self, subject: Subject<'_>, changes: Changes) -> Draft {
        Draft::new(&self.with_live_values(subject, &self.body), subject.live, &subject.parent.manager, changes)
    }

    fn send(&mut self, dry_run: DiagnosisStep, stage: Stage) -> DiagnosisStep {
        self.stage = Some(stage);
        dry_run
    }

    fn start_search(&mut self, subject: Subject<'_>, update: RefusedDraft) -> DiagnosisStep {
        let Subject { desired, parent, live } = subject;
        let mut search = Box::new(Search::new(&update.draft, update.refusal.clone()));
        // Before the first apply, the obsolete fields are those of a previous author.
        if !Relation::is_marked(live, parent) {
            search.allow_keeping_obsolete_fields(&update.draft);
        }
        // If the same contents are valid in a new object, no part of them conflicts with ours.
        if is_built_in(live) && matches!(update.as_new, Some(Refusal::Invalid(_))) {
            search.allow_removing_suspects(&update.draft, &desired.released);
        }
        let step = search.try_next(&update.draft);
        self.continue_search(subject, update, search, step)
    }

    fn continue_search(
        &mut self,
        subject: Subject<'_>,
        update: RefusedDraft,
        search: Box<Search>,
        step: SearchStep,
    ) -> DiagnosisStep {
        match step {
            SearchStep::Try(contents) => self.send(update_to(subject, &contents), Stage::Searching(update, search)),
            SearchStep::Found(removed) => self.repair(subject, &update.draft, &removed),
            SearchStep::NotFound if !update.may_be_about_change() => blocked(
                "no field of another client is shown to conflict with the desired ones, so none is removed".into(),
            ),
            // The draft already has only our own changes.
            SearchStep::NotFound if update.draft.reverted.is_empty() => self.judge(subject, &update),
            SearchStep::NotFound => {
                let draft = self.draft(subject, Changes::OnlyOurs);
                self.send(update_to(subject, &draft.result()), Stage::OwnChanges(draft))
            }
        }
    }

    /// Decides why `update`, which has only our own changes, is refused.
    fn judge(&mut self, subject: Subject<'_>, update: &RefusedDraft) -> DiagnosisStep {
        let new_object = self.new_object.as_ref();
        let evidence = Evidence { subject, immutable_fields: &self.immutable_fields, new_object, update };
        match evidence.verdict() {
            Verdict::Proven(change) => DiagnosisStep::Done(Diagnosis::Immutable(change)),
            Verdict::Suspected(change, without_change) => {
                self.send(update_to(subject, &without_change), Stage::WithoutChange(change))
            }
            Verdict::Blocked(why) => blocked(why),
            Verdict::Unexplained => DiagnosisStep::Done(Diagnosis::Unexplained),
        }
    }

    /// The server has accepted `draft` without the parts `removed`: obsolete fields of ours, and any parts of others.
    fn repair(&self, subject: Subject<'_>, draft: &Draft, removed: &BTreeSet<Path>) -> DiagnosisStep {
        let Subject { desired, parent, live } = subject;
        let mut patch = merge_patch(live, &draft.without(removed));

        // The apply would remove an obsolete field that has to stay, unless we disown it.
        let mut ownership = Ownership::of(live, &parent.manager);
        let owned = union(managed_fields(live));
        for kept in draft.obsolete.difference(removed) {
            ownership.disown(&FieldSet(&owned).select(&elements(kept)));
        }
        if let Some(entries) = ownership.into_entries() {
            patch["metadata"] = json!({"managedFields": entries});
        }

        let has_changes = members(&patch).next().is_some();
        DiagnosisStep::Done(Diagnosis::Repair(Repair {
            patch: has_changes.then(|| guarded(patch, live)),
            removed: removed.difference(&draft.obsolete).map(|path| describe_path(path)).collect(),
            body: self.with_live_values(subject, desired.body()),
        }))
    }
}

fn update_to(subject: Subject<'_>, contents: &Value) -> DiagnosisStep {
    DiagnosisStep::MergePatch(merge_patch(subject.live, contents))
}

/// The dry run of a new object with the contents of `draft`.
fn create(subject: Subject<'_>, draft: &Draft) -> DiagnosisStep {
    let mut object = draft.result();
    for name in ["apiVersion", "kind", "metadata"] {
        object[name] = subject.desired.body()[name].clone();
    }
    DiagnosisStep::Create(object)
}

/// Ends a diagnosis in which the server refuses to revert the edits of another client.
fn cannot_revert(draft: &Draft) -> DiagnosisStep {
    let fields: Vec<_> = draft.reverted.iter().map(|path| describe_path(path)).collect();
    blocked(format!(
        "{} cannot be changed, and was last written by another client or a restore, so the object is not recreated; \
         state the stored value, use Child::release, or delete the object",
        fields.join(", ")
    ))
}

fn blocked(why: String) -> DiagnosisStep {
    DiagnosisStep::Done(Diagnosis::Blocked(why))
}

/// Gives a new object a generated name, so that the server returns it from a dry run.
pub(super) fn renamed(mut object: Value) -> Value {
    let name = remove(&mut object["metadata"], "name").unwrap_or_default();
    object["metadata"]["generateName"] = format!("{}-", name.as_str().unwrap_or_default()).into();
    object
}
