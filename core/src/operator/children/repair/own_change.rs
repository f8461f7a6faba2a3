//! [`ImmutableChange`]: the proof that an update was refused because we have changed an immutable field. Only that
//! proof allows a child to be deleted and created again.
//!
//! Each field that is known to be immutable gets an [`Author`]. Then the first row that fits gives the [`Verdict`]:
//!
//! | A field whose author is | And | Verdict |
//! |---|---|---|
//! | Anyone | An error names the size of a bound PersistentVolumeClaim | `Blocked` |
//! | `Us` | An error names it | **`Proven`** |
//! | `Us` | It is from `Child::immutable` | `Suspected`, and **proven** if the update without it is accepted |
//! | `Unclear` or `NotUs` | An error names it | `Blocked` |
//! | Otherwise | | `Unexplained` |
//!
//! An error counts only if a new object does not have it too. It must be from the server's own validation, except in
//! the first row and for a field from `Child::immutable`: there an admission webhook's counts as well.

use super::compare::{drops_list_part, includes};
use super::facts::{NewObject, RefusedDraft, Subject};
use super::path::{Path, names};
use crate::operator::children::immutable::{History, ImmutableField};
use crate::operator::children::marker::content_hash;
use crate::operator::children::refusal::Refusal;
use crate::operator::children::relation::Relation;
use crate::operator::children::step::ANCHOR;
use crate::operator::fieldset::FieldSet;
use crate::operator::view::{ClaimView, FieldsEntry, WorkloadView, metadata, type_of};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use serde_json::Value;

/// A claim can grow but not shrink. That is no reason to delete its data.
const CLAIM_SIZE: &str = "spec.resources.requests.storage";

/// The immutable fields that the desired object has changed. `Display` lists them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImmutableChange {
    fields: String,
    /// The `spec.selector` that a new object gets.
    pub(in crate::operator::children) selector: Value,
}

impl fmt::Display for ImmutableChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.fields)
    }
}

/// Whether an update was refused for our change of an immutable field.
pub(super) enum Verdict {
    Proven(ImmutableChange),
    /// It was, if the server accepts an update to these contents, which lack only the change.
    Suspected(ImmutableChange, Value),
    Blocked(String),
    Unexplained,
}

/// Who has made a new object differ from the live one in a field. The first row that fits decides:
///
/// | Case | Author |
/// |---|---|
/// | A new object gets the live value | `Nobody` |
/// | We have not applied the live object, or have applied these very contents | `NotUs` |
/// | It is a Secret with our marker, and its first key that differs was written through `stringData` | `NotUs` |
/// | The field's [`History`] shows a change of ours that has an effect | `Us` |
/// | It shows no change, or one without an effect | `NotUs` |
/// | It is unknown, and the server returns no new object, or changes our value in it | `Unclear` |
/// | It is unknown, and we state a value that the live object lacks | `Us` |
/// | It is unknown, and we have removed a part of the field | `Us` |
/// | Otherwise | `NotUs` |
#[derive(Clone, Copy, PartialEq, Eq)]
enum Author {
    Nobody,
    Us,
    NotUs,
    Unclear,
}

/// The facts that a [`Verdict`] follows from.
pub(super) struct Evidence<'a> {
    pub(super) subject: Subject<'a>,
    pub(super) immutable_fields: &'a [(ImmutableField, History)],
    pub(super) new_object: &'a NewObject,
    /// The update with only our own changes.
    pub(super) update: &'a RefusedDraft,
}

impl Evidence<'_> {
    pub(super) fn verdict(&self) -> Verdict {
        if self.is_shrinking_claim() {
            return Verdict::Blocked("a claim cannot shrink; state its stored size, or use Child::release".into());
        }
        let authors: Vec<_> =
            self.immutable_fields.iter().map(|(field, history)| (field, self.author(field, *history))).collect();
        let by = |wanted: Author| authors.iter().filter(move |(_, author)| *author == wanted).map(|(field, _)| *field);
        let in_errors_by = |author: Author| Vec::from_iter(by(author).filter(|field| self.is_in_errors(field)));

        let proven = in_errors_by(Author::Us);
        if !proven.is_empty() {
            return Verdict::Proven(self.change(&proven));
        }
        let suspected: Vec<_> = by(Author::Us).filter(|field| field.is_named()).collect();
        if !suspected.is_empty() {
            let mut without_change = self.update.draft.result();
            for field in &suspected {
                field.pointer.copy(self.subject.live, &mut without_change);
            }
            return Verdict::Suspected(self.change(&suspected), without_change);
        }
        let unclear = in_errors_by(Author::Unclear);
        if !unclear.is_empty() {
            return Verdict::Blocked(format!(
                "admission changes or refuses {}, and nothing records whether this controller has changed it, so the object \
                 is not recreated; if it has, delete the object by hand",
                list(&unclear)
            ));
        }
        if !in_errors_by(Author::NotUs).is_empty() {
            return Verdict::Blocked(
                "the stored object differs in an immutable value that this controller has not changed, so it is not recreated; \
                 state the stored value, use Child::release, or delete the object"
                    .into(),
            );
        }
        Verdict::Unexplained
    }

    fn is_shrinking_claim(&self) -> bool {
        let live = self.subject.live;
        let is_claim = type_of(live).kind() == "PersistentVolumeClaim";
        let has_volume = ClaimView(live).volume_name().is_some() || ClaimView(live).phase() == "Bound";
        is_claim && has_volume && self.update.update_causes().any(|cause| cause.field == CLAIM_SIZE)
    }

    /// True if an error that counts names `field`.
    fn is_in_errors(&self, field: &ImmutableField) -> bool {
        let counts = matches!(self.update.refusal, Refusal::Invalid(_)) || field.is_named();
        counts && self.update.update_causes().any(|cause| field.explains(cause))
    }

    fn author(&self, field: &ImmutableField, history: History) -> Author {
        let Subject { desired, live, .. } = self.subject;
        if self.new_object.returned().is_some_and(|new| field.value(new) == field.value(live)) {
            return Author::Nobody;
        }
        if !self.subject.may_have_changed() {
            return Author::NotUs;
        }
        match history {
            History::Changed if desired.has_effective_change(field, live, self.new_object.or_null()) => Author::Us,
            History::Changed | History::Unchanged => Author::NotUs,
            History::Unknown => self.author_without_history(field),
        }
    }

    fn author_without_history(&self, field: &ImmutableField) -> Author {
        let Some(new_object) = self.new_object.returned() else { return Author::Unclear };
        let stated = field.value(self.subject.desired.body());
        let live = field.value(self.subject.live);
        let new = field.value(new_object);
        if !includes(&new, &stated) {
            return Author::Unclear;
        }
        let overlaps_field = |path: &Path| field.contains(&names(path)) || field.pointer.is_within(&names(path));
        let has_new_value = !includes(&live, &stated);
        let has_removed_part = self.update.draft.obsolete.iter().any(overlaps_field) || drops_list_part(&live, &new);
        if has_new_value || has_removed_part { Author::Us } else { Author::NotUs }
    }

    fn change(&self, fields: &[&ImmutableField]) -> ImmutableChange {
        let new = self.new_object.returned().unwrap_or(self.subject.desired.initial());
        ImmutableChange { fields: list(fields), selector: WorkloadView(new).selector().clone() }
    }
}

impl Subject<'_> {
    /// True if we have applied the live object for this parent, and possibly with other contents than are desired now.
    fn may_have_changed(self) -> bool {
        let Subject { desired, parent, live } = self;
        // With `false`, only the object can show that it is our child. What this process remembers does not count.
        match Relation::of(live, parent, false) {
            // It has our marker, the annotation with the hash of the contents that we last applied.
            Relation::Marked => {
                // We write only `data`. Another client's write to `stringData` changes a value without taking it over.
                let is_theirs = |key: &str| {
                    let owns =
                        |entry: FieldsEntry<'_>| FieldSet(entry.fields()).field("stringData").field(key).owns_any();
                    metadata(live).managed_fields().any(owns)
                };
                // The hash omits a Secret's values, so the first key whose live value differs decides, if there is one.
                match desired.changed_secret_key(live) {
                    Some(key) => !is_theirs(key),
                    None => content_hash(live) != content_hash(desired.body()),
                }
            }
            // It is our child, but lacks our marker. Only our applies state `ANCHOR`, an empty `generateName`. So an
            // entry that owns it was not merely taken over, and its fields have the values that we applied.
            Relation::Unmarked | Relation::Legacy => metadata(live).managed_fields().any(|entry| {
                entry.is_apply_of(&parent.manager) && FieldSet(entry.metadata_fields()).field(ANCHOR).owns_any()
            }),
            Relation::EarlierParent(_) | Relation::OtherManager(_) | Relation::Unowned | Relation::Controlled(_) => {
                false
            }
        }
    }
}

fn list(fields: &[&ImmutableField]) -> String {
    let pointers: BTreeSet<_> = fields.iter().map(|field| field.pointer.to_string()).collect();
    Vec::from_iter(pointers).join(", ")
}
