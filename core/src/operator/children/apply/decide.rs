//! Decides from the stored object, and asks the server for what that does not show.

use super::{Apply, ApplyEvent, ApplyFailure, ApplyMode, ApplyRequest, ApplyStep, PatchFormat, Schema, Setting, State};
use crate::object::Version;
use crate::operator::children::former_parent::FormerParent;
use crate::operator::children::immutable::ImmutableField;
use crate::operator::children::marker::content_hash;
use crate::operator::children::note::Carried;
use crate::operator::children::refusal::Refusal;
use crate::operator::children::relation::Relation;
use crate::operator::children::repair::has_contents;
use crate::operator::children::step::{ChildStep, Stored};
use crate::operator::view::{metadata, type_of};
use crate::time::Duration;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// Enough for an adoption, a repair or recreation, the reads that they need, and four conflicts.
const MAX_DECISIONS: u32 = 22;

/// A field that a CRD has made immutable within this time is left out of a record.
const SCHEMA_AGE_FOR_RECORD: Duration = Duration::from_secs(600);

impl Apply<'_> {
    pub(super) fn decide_on(&mut self, stored: Stored) -> ApplyStep {
        self.stored = stored;
        self.decide()
    }

    pub(super) fn decide(&mut self) -> ApplyStep {
        if let Err(failure) = self.count_decision() {
            return ApplyStep::Fail(failure);
        }
        if self.desired.copies.is_some() && !self.stored.object().is_null() {
            self.desired.match_copies(self.setting.parent, self.stored.object());
            self.prepare_records();
            // The cache may omit a template that has copies.
            if matches!(&self.stored, Stored::Cached(live) if content_hash(live) != Some(self.desired.hash())) {
                return self.read();
            }
        } else if self.desired.keep_claim_labels(self.setting.parent, self.stored.object()) {
            self.prepare_records();
        }
        self.warn_about_copies();
        if let Some(step) = self.decide_about_job() {
            return step;
        }
        if self.is_ours(self.stored.object()) {
            self.remember_released_values();
        }
        let last = self.memory.last.as_ref().filter(|last| last.uid == *self.stored_uid());
        self.known.verified = last.filter(|_| !self.memory.is_unsettled).map(|last| last.verified);
        let is_repair = last.is_some_and(|last| last.verified.fingerprint == self.desired.fingerprint);
        if is_repair && self.desired.is_overwritten(self.setting.parent, self.stored.object()) {
            // Only this shows the other installation whom it fights.
            self.desired.records.lease = self.desired.lease.as_ref().map(|lease| format!("1 {lease}"));
        }
        // An administrator may have put a lost password back by hand.
        self.known.was_applied = last.is_some() || self.has_existed();
        self.known.has_run = self.has_finished_job();
        self.known.carried = if self.stored.object().is_null() { self.carried().cloned() } else { None };

        match self.desired.next_step(self.setting.parent, &self.stored, &self.known) {
            ChildStep::NameTaken(why) => ApplyStep::Fail(ApplyFailure::NameTaken(why)),
            ChildStep::Done if self.unpatched.is_some() => self.rehearse_change(None),
            ChildStep::Done => self.rest(),
            ChildStep::Read => self.read(),
            _ if self.setting.mode == ApplyMode::ReadOnly => {
                ApplyStep::Fail(ApplyFailure::TryAgain("its parent is being deleted".into()))
            }
            ChildStep::AwaitDeletion if self.has_existed() => ApplyStep::Fail(ApplyFailure::TryAgain(
                "it is being deleted, and a new one would not have its data; save that now".into(),
            )),
            ChildStep::AwaitDeletion => match self.values_note() {
                Some(note) => self.send(State::NotingValues, ApplyRequest::PatchParent(self.note_patch(&note))),
                None => ApplyStep::Fail(ApplyFailure::Terminating),
            },
            ChildStep::ConfirmParent => self.send(State::ConfirmingParent, ApplyRequest::GetParent),
            ChildStep::CheckFormerParent(uid) => self.check_former_parent(uid),
            ChildStep::Apply(_) if self.needs_schema() => self.read_schema_for_record(),
            ChildStep::Apply(body) => {
                self.decide_about_creation().unwrap_or_else(|| self.write(PatchFormat::Apply, body))
            }
            ChildStep::Patch(body) => self.write(PatchFormat::Merge, body),
            ChildStep::JsonPatch(body) => self.write(PatchFormat::Json, body),
        }
    }

    /// Bounds the requests of a call.
    pub(super) fn count_decision(&mut self) -> Result<(), ApplyFailure> {
        self.effort.decisions += 1;
        if self.effort.decisions > MAX_DECISIONS {
            return Err(ApplyFailure::TryAgain("another client keeps changing it".into()));
        }
        Ok(())
    }

    /// Empty if there is no object.
    pub(super) fn stored_uid(&self) -> &str {
        metadata(self.stored.object()).uid().unwrap_or_default()
    }

    pub(super) fn parent_read(&mut self, parent: &Value) -> ApplyStep {
        if self.setting.parent.confirm(parent).is_none() {
            return ApplyStep::Fail(ApplyFailure::ParentChanged);
        }
        self.known.is_parent_confirmed = true;
        self.decide()
    }

    fn check_former_parent(&mut self, uid: String) -> ApplyStep {
        let Setting { parent, parent_resource, .. } = self.setting;
        let is_our_resource = |other: &FormerParent| {
            other.resource.group == parent_resource.group && other.resource.plural == parent_resource.plural
        };
        let request = match FormerParent::of(self.stored.object(), &uid) {
            // The server has another parent of that name, which is confirmed before the adoption.
            Some(former) if is_our_resource(&former) && former.key == parent.key => {
                self.known.deleted_parent = Some(uid);
                return self.decide();
            }
            // The recorded API version may no longer be served.
            Some(former) if is_our_resource(&former) => {
                ApplyRequest::GetFormerParent(FormerParent { resource: parent_resource.clone(), ..former })
            }
            Some(former) => ApplyRequest::GetFormerParent(former),
            None => ApplyRequest::FindFormerParent(uid.clone()),
        };
        self.send(State::CheckingFormerParent(uid), request)
    }

    pub(super) fn former_parent_checked(&mut self, uid: String, result: Result<Value, Refusal>) -> ApplyStep {
        let conflict = match result {
            Ok(parent) if metadata(&parent).has_uid(&uid) => {
                let name = Value::from(metadata(&parent).stated_name());
                format!("it belongs to the parent with uid {uid}, the {} {name}", type_of(&parent).kind())
            }
            Err(Refusal::Rejected(code)) if !self.desired.options.adopt => format!(
                "it was applied for the parent with uid {uid}, and the request for that parent has failed with {code}; if it \
                 is gone, use Child::adopt"
            ),
            Ok(_) | Err(Refusal::NotFound | Refusal::Rejected(_)) => {
                self.known.deleted_parent = Some(uid);
                return self.decide();
            }
            Err(_) => return ApplyStep::Fail(ApplyFailure::Request),
        };
        self.events.push(ApplyEvent::NameNotWatched);
        ApplyStep::Fail(ApplyFailure::NameTaken(conflict))
    }

    /// Sets the annotations that are written with the child, besides its marker.
    pub(super) fn prepare_records(&mut self) {
        if !self.desired.has_owner() {
            self.desired.records.parent = Some(FormerParent::record(self.setting.parent, self.setting.parent_resource));
        }
        if self.desired.recreation().is_some() {
            let fields = self.immutable_fields();
            // An empty record would say that the schema has no such field.
            let is_known = !fields.is_empty() || !matches!(self.schema, Schema::Unavailable);
            self.desired.records.fields = is_known.then(|| self.desired.fields_record(&fields));
        }
    }

    pub(super) fn immutable_fields(&self) -> Vec<ImmutableField> {
        match &self.schema {
            Schema::Fields(fields) => self.desired.immutable_fields(fields),
            Schema::Unread | Schema::Unavailable => self.desired.immutable_fields(&[]),
        }
    }

    /// True if the record of the immutable fields is not complete yet.
    pub(super) fn needs_schema(&self) -> bool {
        self.desired.recreation().is_some() && matches!(self.schema, Schema::Unread)
    }

    pub(super) fn read_schema_for_record(&mut self) -> ApplyStep {
        self.send(State::ReadingSchema(None), ApplyRequest::GetSchema { max_age: SCHEMA_AGE_FOR_RECORD })
    }

    /// The values that a new object gets.
    pub(super) fn carried(&self) -> Option<&Carried> {
        self.memory.carried.as_ref().or(self.noted.as_ref())
    }

    pub(super) fn remember_released_values(&mut self) {
        // A cache of metadata shows no values, which does not mean that there are none.
        if matches!(self.stored, Stored::Read(_)) || has_contents(self.stored.object()) {
            self.memory.carried = self.desired.carried(self.stored.object());
        }
    }

    /// The reconciler may not have run between the last change of the object and its deletion.
    pub(super) fn remember_deleted(&mut self, object: &Value) {
        let version = Version::new(metadata(object).resource_version().unwrap_or_default());
        let is_outdated = self.memory.last.as_ref().is_some_and(|last| version.is_before(&last.version));
        if self.is_ours(object) && has_contents(object) && !is_outdated {
            self.memory.carried = self.desired.carried(object);
        }
    }

    /// True if `object` is this parent's child, or becomes that without a further condition.
    fn is_ours(&self, object: &Value) -> bool {
        let was_applied = self.memory.was_applied(metadata(object).uid().unwrap_or_default());
        match Relation::of(object, self.setting.parent, was_applied) {
            Relation::Marked | Relation::Unmarked | Relation::Legacy => true,
            Relation::Inherited(marker) => !marker.keep,
            Relation::OtherManager(_) | Relation::Unowned | Relation::Controlled(_) => false,
        }
    }
}
