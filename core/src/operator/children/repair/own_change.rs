//! [`ImmutableChange`]: the proof that an update was refused because we have changed an immutable field.
//!
//! It needs all of these:
//!
//! 1. The field is known to be immutable.
//! 2. Our own value of it has changed since we last applied it, in a way that changes what is stored.
//! 3. The server's own validation has refused that change. Admission counts only for a field that the user has named.

use super::compare::{drops_list_part, includes};
use super::draft::{Path, merge_patch, names};
use super::{Diagnoser, Diagnosis, DiagnosisStep, ImmutableChange, RepairStage, Subject};
use crate::operator::children::immutable::{History, ImmutableField};
use crate::operator::children::marker::content_hash;
use crate::operator::children::refusal::Refusal;
use crate::operator::children::relation::Relation;
use crate::operator::children::step::ANCHOR;
use crate::operator::json::field;
use crate::operator::view::{ClaimView, WorkloadView, metadata, type_of};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use serde_json::Value;

/// A claim can grow but not shrink. That is no reason to delete its data.
const CLAIM_SIZE: &str = "spec.resources.requests.storage";

/// Why the stored value of a field would change.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Author {
    /// A new object has the stored value.
    Nobody,
    Us,
    /// Nothing shows that we have changed it.
    NotUs,
    /// There is no record of our earlier value, and admission may be what makes the difference.
    Unclear,
}

impl Diagnoser {
    /// Decides why the update with only our own changes is refused.
    pub(super) fn conclude(&mut self, subject: Subject<'_>) -> DiagnosisStep {
        if type_of(subject.live).kind() == "PersistentVolumeClaim" && self.is_shrinking_claim(subject.live) {
            return blocked("a claim cannot shrink; state its stored size, or use Child::release".into());
        }
        let authors: Vec<_> =
            self.fields.iter().map(|(field, history)| (field, self.author(subject, field, *history))).collect();
        let by = |wanted: Author| authors.iter().filter(move |(_, author)| *author == wanted).map(|(field, _)| *field);
        let refused_and_by = |author: Author| Vec::from_iter(by(author).filter(|field| self.is_refused_for(field)));

        let ours = refused_and_by(Author::Us);
        if !ours.is_empty() {
            return DiagnosisStep::Done(Diagnosis::Immutable(self.change(subject, &ours)));
        }
        let named: Vec<_> = by(Author::Us).filter(|field| field.is_named()).collect();
        if !named.is_empty() {
            let mut contents = self.draft.result();
            for field in &named {
                field.pointer.copy(subject.live, &mut contents);
            }
            // The refusal is about this change if the server accepts these contents, which lack only the change.
            self.stage = RepairStage::WithoutNamed(self.change(subject, &named));
            return DiagnosisStep::MergePatch(merge_patch(subject.live, &contents));
        }
        let unclear = refused_and_by(Author::Unclear);
        if !unclear.is_empty() {
            return blocked(format!(
                "admission changes or refuses {}, and nothing records whether this controller has changed it, so the object \
                 is not recreated; if it has, delete the object by hand",
                list(&unclear)
            ));
        }
        if refused_and_by(Author::NotUs).is_empty() {
            return DiagnosisStep::Done(Diagnosis::Unexplained);
        }
        blocked(
            "the stored object differs in an immutable value that this controller has not changed, so it is not recreated; \
             state the stored value, use Child::release, or delete the object"
                .into(),
        )
    }

    fn is_shrinking_claim(&self, live: &Value) -> bool {
        let has_volume = ClaimView(live).volume_name().is_some() || ClaimView(live).phase() == "Bound";
        has_volume && self.update_causes().any(|cause| cause.field == CLAIM_SIZE)
    }

    fn is_refused_for(&self, field: &ImmutableField) -> bool {
        let may_count = matches!(self.refusal, Refusal::Invalid(_)) || field.is_named();
        may_count && self.update_causes().any(|cause| field.explains(cause))
    }

    fn author(&self, subject: Subject<'_>, field: &ImmutableField, history: History) -> Author {
        let stored = field.value(subject.live);
        let new = field.value(&self.created);
        if !self.created.is_null() && new == stored {
            return Author::Nobody;
        }
        if !subject.may_have_changed() {
            return Author::NotUs;
        }
        let stated = field.value(subject.desired.body());
        let is_dropped = |path: &Path| field.contains(&names(path)) || field.pointer.is_within(&names(path));
        match history {
            History::Changed if subject.desired.has_effective_change(field, subject.live, &self.created) => Author::Us,
            History::Changed | History::Unchanged => Author::NotUs,
            History::Unknown if self.created.is_null() || !includes(&new, &stated) => Author::Unclear,
            History::Unknown if !includes(&stored, &stated) => Author::Us,
            History::Unknown if self.draft.dropped.iter().any(is_dropped) || drops_list_part(&stored, &new) => {
                Author::Us
            }
            History::Unknown => Author::NotUs,
        }
    }

    fn change(&self, subject: Subject<'_>, fields: &[&ImmutableField]) -> ImmutableChange {
        let new = if self.created.is_null() { subject.desired.initial() } else { &self.created };
        ImmutableChange { fields: list(fields), selector: WorkloadView(new).selector().clone() }
    }
}

impl Subject<'_> {
    /// True if we have applied the stored object for this parent, and may have applied something else than what is desired now.
    fn may_have_changed(self) -> bool {
        let Subject { desired, parent, live } = self;
        match Relation::of(live, parent, false) {
            Relation::Marked => {
                // A write to `stringData` changes a value without taking it over.
                let is_theirs = |key: &str| {
                    metadata(live).managed_fields().any(|entry| !field(&entry.fields()["f:stringData"], key).is_null())
                };
                match desired.changed_secret_key(live) {
                    Some(key) => !is_theirs(key),
                    None => content_hash(live) != content_hash(desired.body()),
                }
            }
            // The hash is gone. But an entry with the anchor is from an apply, so its fields have the values that we applied.
            Relation::Unmarked | Relation::Legacy => metadata(live)
                .managed_fields()
                .any(|entry| entry.is_apply_of(&parent.manager) && !field(entry.metadata_fields(), ANCHOR).is_null()),
            Relation::Inherited(_) | Relation::OtherManager(_) | Relation::Unowned | Relation::Controlled(_) => false,
        }
    }
}

fn blocked(why: String) -> DiagnosisStep {
    DiagnosisStep::Done(Diagnosis::Blocked(why))
}

fn list(fields: &[&ImmutableField]) -> String {
    let pointers: BTreeSet<_> = fields.iter().map(|field| field.pointer.to_string()).collect();
    Vec::from_iter(pointers).join(", ")
}
