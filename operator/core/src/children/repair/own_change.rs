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
use super::facts::{RefusedDraft, Subject};
use super::path::{Path, names};
use crate::children::immutable::{History, ImmutableField};
use crate::children::marker::{Marker, content_hash};
use crate::children::refusal::Refusal;
use crate::children::relation::Relation;
use crate::children::step::ANCHOR;
use crate::fieldset::FieldSet;
use crate::view::{ClaimView, WorkloadView, metadata, type_of};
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
    pub(in crate::children) selector: Value,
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

/// Who has made a new object differ from the live one in a field.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Author {
    /// They do not differ.
    Nobody,
    Us,
    /// Another client, a restore, or admission.
    NotUs,
    /// Admission changes or refuses our value, and nothing records what we stated before.
    Unclear,
}

/// The facts that a [`Verdict`] follows from.
pub(super) struct Evidence<'a> {
    pub(super) subject: Subject<'a>,
    pub(super) immutable_fields: &'a [(ImmutableField, History)],
    /// What the server has returned for the desired child as a new object.
    pub(super) new_object: Option<&'a Value>,
    /// The update with only our own changes.
    pub(super) update: &'a RefusedDraft,
}

impl Evidence<'_> {
    pub(super) fn verdict(&self) -> Verdict {
        if self.is_shrinking_claim() {
            return Verdict::Blocked("a claim cannot shrink; state its stored size, or use Child::release".into());
        }
        let proven = self.refused_fields_by(Author::Us);
        if !proven.is_empty() {
            return Verdict::Proven(self.change(&proven));
        }
        // The webhook that protects a field from `Child::immutable` may not say which field it objects to.
        let suspected: Vec<_> = self.fields_by(Author::Us).filter(|field| field.is_named()).collect();
        if !suspected.is_empty() {
            let mut without_change = self.update.draft.result();
            for field in &suspected {
                field.pointer.copy(self.subject.live, &mut without_change);
            }
            return Verdict::Suspected(self.change(&suspected), without_change);
        }
        let unclear = self.refused_fields_by(Author::Unclear);
        if !unclear.is_empty() {
            return Verdict::Blocked(format!(
                "admission changes or refuses {}, and nothing records whether this controller has changed it, so the object \
                 is not recreated; if it has, delete the object by hand",
                list(&unclear)
            ));
        }
        if !self.refused_fields_by(Author::NotUs).is_empty() {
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

    fn fields_by(&self, author: Author) -> impl Iterator<Item = &ImmutableField> {
        let fields =
            self.immutable_fields.iter().filter(move |(field, history)| self.author(field, *history) == author);
        fields.map(|(field, _)| field)
    }

    /// The fields of `author` that an error of the update names.
    fn refused_fields_by(&self, author: Author) -> Vec<&ImmutableField> {
        let is_from_validation = matches!(self.update.refusal, Refusal::Invalid(_));
        let fields = self.fields_by(author).filter(|field| is_from_validation || field.is_named());
        fields.filter(|field| self.update.update_causes().any(|cause| field.explains(cause))).collect()
    }

    fn author(&self, field: &ImmutableField, history: History) -> Author {
        let Subject { desired, live, .. } = self.subject;
        if self.new_object.is_some_and(|new| field.value(new) == field.value(live)) {
            return Author::Nobody;
        }
        if !self.subject.may_have_changed() {
            return Author::NotUs;
        }
        match history {
            History::Changed if desired.has_effective_change(field, live, self.new_object) => Author::Us,
            History::Changed | History::Unchanged => Author::NotUs,
            History::Unknown => self.author_without_history(field),
        }
    }

    /// We state the image `db:2`, a new object gets `db:2`, and the live one has `db:1`. Then the change is ours. If a
    /// new object got `mirror/db:2`, we could not tell which image we have stated for the live one.
    fn author_without_history(&self, field: &ImmutableField) -> Author {
        let Some(new_object) = self.new_object else { return Author::Unclear };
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
        let new = self.new_object.unwrap_or(self.subject.desired.initial());
        ImmutableChange { fields: list(fields), selector: WorkloadView(new).selector().clone() }
    }
}

impl Subject<'_> {
    /// True if we have applied the live object for this parent, and possibly with other contents than are desired now.
    fn may_have_changed(self) -> bool {
        let Subject { desired, parent, live } = self;
        // Only the object can show that it is our child. What this process remembers does not count.
        let is_known_child = false;
        // In another's namespace, a marker alone is no proof that allows a deletion.
        if desired.is_distant() && metadata(live).apply_of(&parent.manager).is_none() {
            return false;
        }
        match Relation::of(live, parent, is_known_child) {
            // A distant child outlasts a parent that is created again at once, and is then that one's.
            Relation::Marked | Relation::EarlierParent(Marker { origin: Some(_), .. }) => {
                match desired.changed_secret_key(live) {
                    // The content hash omits a Secret's values. We write only `data`, so `stringData` shows another client.
                    Some(key) => !is_written_as_string_data(live, key),
                    None => content_hash(live) != content_hash(desired.body()),
                }
            }
            // Only our applies state the anchor. An entry without it was taken over, and has another author's values.
            Relation::Unmarked | Relation::Legacy => metadata(live).managed_fields().any(|entry| {
                entry.is_apply_of(&parent.manager) && FieldSet(entry.metadata_fields()).field(ANCHOR).owns_any()
            }),
            Relation::EarlierParent(_)
            | Relation::OtherManager(_)
            | Relation::Unowned
            | Relation::Controlled(_)
            | Relation::OtherOrigin(_) => false,
        }
    }
}

fn is_written_as_string_data(secret: &Value, key: &str) -> bool {
    metadata(secret).managed_fields().any(|entry| FieldSet(entry.fields()).field("stringData").field(key).owns_any())
}

fn list(fields: &[&ImmutableField]) -> String {
    let pointers: BTreeSet<_> = fields.iter().map(|field| field.pointer.to_string()).collect();
    Vec::from_iter(pointers).join(", ")
}
