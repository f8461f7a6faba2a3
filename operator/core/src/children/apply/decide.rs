//! Chooses the next request from the stored object. [`ChildStep`] says what the object needs, and the mode of the call
//! whether that is sent.

use super::state::AdoptionState;
use super::{Apply, ApplyEvent, ApplyFailure, ApplyMode, ApplyRequest, ApplyStep, PatchFormat, State};
use crate::children::inherited::InheritedKey;
use crate::children::marker::content_hash;
use crate::children::relation::Relation;
use crate::children::render::Baseline;
use crate::children::repair::has_contents;
use crate::children::step::{ChildStep, Facts, Stored};
use crate::view::metadata;
use alloc::format;
use informer_core::object::{UidRef, Version};
use informer_core::time::Duration;
use serde_json::Value;

/// Enough for an adoption, a repair or recreation, the reads that they need, and four conflicts.
const MAX_DECISIONS: u32 = 22;

/// A field that a CRD has made immutable within this time is left out of the fields annotation.
const SCHEMA_AGE_FOR_ANNOTATION: Duration = Duration::from_secs(600);

impl Apply<'_> {
    pub(super) fn decide_on(&mut self, stored: Stored) -> ApplyStep {
        self.stored = stored;
        self.decide()
    }

    pub(super) fn decide(&mut self) -> ApplyStep {
        if let Err(failure) = self.count_decision() {
            return ApplyStep::Fail(failure);
        }

        self.desired.recognize_source(UidRef::of(metadata(self.stored.object()).uid().unwrap_or_default()));
        // Which of its parent's tracking keys the child gets depends on those that it has.
        self.desired.render_for(self.setting.parent, Baseline::of(self.stored.object()));
        if self.may_hide_inherited_keys() {
            return self.read();
        }
        self.warn_about_inherited_keys();

        if let Some(step) = self.decide_about_job() {
            return step;
        }

        // If the child is deleted, its successor needs these values.
        if self.is_ours(self.stored()) {
            self.remember_released_values();
        }
        // Another installation of this operator learns only from the child whom it fights.
        if self.is_overwritten() {
            self.desired.name_lease();
        }
        let step = self.desired.next_step(self.setting.parent, &self.stored, &self.facts());
        self.remove_before(&step).unwrap_or_else(|| self.take(step))
    }

    fn take(&mut self, step: ChildStep) -> ApplyStep {
        match step {
            // A plan has patched its copy of the child, and has yet to try that on the server.
            ChildStep::Done if self.unpatched.is_some() => self.rehearse_change(None),
            ChildStep::Done => self.finish_unchanged(),
            ChildStep::Read => self.read(),
            ChildStep::NameTaken(why) => ApplyStep::Fail(ApplyFailure::NameTaken(why)),
            // Each step below writes, prepares a write, or waits until the child can be created.
            _ if self.setting.mode == ApplyMode::ReadOnly => {
                ApplyStep::Fail(ApplyFailure::TryAgain("its parent is being deleted".into()))
            }
            ChildStep::AwaitDeletion => self.await_deletion(),
            ChildStep::CheckFormerParent(uid) => self.check_former_parent(uid),
            ChildStep::ConfirmParent => {
                self.send(State::Adoption(AdoptionState::ConfirmingParent), ApplyRequest::GetParent)
            }
            ChildStep::Patch(body) => self.write(PatchFormat::Merge, body),
            ChildStep::JsonPatch(body) => self.write(PatchFormat::Json, body),
            ChildStep::Apply(_) if self.annotations().needs_schema() => self.read_schema_for_annotation(),
            ChildStep::Apply(body) => {
                self.decide_about_creation().unwrap_or_else(|| self.write(PatchFormat::Apply, body))
            }
        }
    }

    fn facts(&self) -> Facts<'_> {
        let last = self.history.memory.up_to_date().filter(|last| last.uid == *self.stored_uid());
        Facts {
            verified: last.map(|last| last.verified),
            is_known_child: self.is_known_child(),
            is_finished_job: self.is_finished_job(),
            is_parent_confirmed: self.progress.is_parent_confirmed,
            deleted_parent: self.progress.deleted_parent.as_deref(),
            carried: self.history.carried(),
            annotations: Some(self.annotations()),
        }
    }

    /// True if the stored object is our child even without a marker: this process has applied it, or it has the name of
    /// an irreplaceable child that has existed. An administrator may have put a lost password back by hand.
    pub(super) fn is_known_child(&self) -> bool {
        self.history.memory.was_applied(self.stored_uid()) || self.history.has_existed()
    }

    /// True if this process has applied the desired contents, and another installation has replaced them since.
    fn is_overwritten(&self) -> bool {
        self.history.memory.was_applied(self.stored_uid())
            && self.history.memory.last_matched(self.desired.fingerprint)
            && self.desired.is_overwritten(self.setting.parent, self.stored())
    }

    /// True if the hashes may differ only because the cache omits a template, so that the rendering lacks its keys.
    fn may_hide_inherited_keys(&self) -> bool {
        let Stored::Cached(live) = &self.stored else { return false };
        self.desired.inherited.is_some() && !live.is_null() && content_hash(live) != Some(self.desired.hash())
    }

    /// Warns once for each child.
    fn warn_about_inherited_keys(&mut self) {
        let Some(inherited) = self.desired.inherited.as_ref().filter(|_| !self.history.memory.has_warned) else {
            return;
        };
        let Some((key, harm)) = inherited.harm(self.stored(), self.desired.selector.as_ref()) else { return };
        let InheritedKey { map, name } = key;
        let child = format!("{} {}", self.setting.resource.kind, self.desired.key);
        let warning = format!("{child} copies its parent's {name} to {map}: {harm}; copy only the keys that it needs");
        self.events.push(ApplyEvent::Warning(warning));
        self.history.memory.has_warned = true;
    }

    fn await_deletion(&mut self) -> ApplyStep {
        if self.history.has_existed() {
            let why = "it is being deleted, and a new one would not have its data; save that now";
            return ApplyStep::Fail(ApplyFailure::TryAgain(why.into()));
        }
        match self.history.values_note(&self.desired) {
            Some(note) => self.send(State::NotingValues, ApplyRequest::PatchParent(self.note_patch(&note))),
            None => ApplyStep::Fail(ApplyFailure::Terminating),
        }
    }

    pub(super) fn count_decision(&mut self) -> Result<(), ApplyFailure> {
        self.progress.decisions += 1;
        if self.progress.decisions > MAX_DECISIONS {
            return Err(ApplyFailure::TryAgain("another client keeps changing it".into()));
        }
        Ok(())
    }

    /// Empty if there is no object.
    pub(super) fn stored_uid(&self) -> &str {
        metadata(self.stored.object()).uid().unwrap_or_default()
    }

    pub(super) fn read_schema_for_annotation(&mut self) -> ApplyStep {
        self.send(State::ReadingSchema(None), ApplyRequest::GetSchema { max_age: SCHEMA_AGE_FOR_ANNOTATION })
    }

    pub(super) fn remember_released_values(&mut self) {
        // A cache of metadata shows no values, which does not mean that there are none.
        if matches!(self.stored, Stored::Read(_)) || has_contents(self.stored.object()) {
            self.history.memory.carried = self.desired.carried(self.stored());
        }
    }

    /// The reconciler may not have run between the last change of the object and its deletion.
    pub(super) fn remember_deleted_values(&mut self, object: &Value) {
        let version = Version::new(metadata(object).resource_version().unwrap_or_default());
        if self.is_ours(object) && has_contents(object) && !self.history.memory.is_ahead_of(&version) {
            self.history.memory.carried = self.desired.carried(object);
        }
    }

    /// True if `object` is this parent's child, or is adopted without `Child::adopt` or a check of a former parent.
    fn is_ours(&self, object: &Value) -> bool {
        if self.desired.conflict_of_distance(self.setting.parent, object).is_some() {
            return false;
        }
        let was_applied = self.history.memory.was_applied(metadata(object).uid().unwrap_or_default());
        match Relation::of(object, self.setting.parent, was_applied) {
            Relation::Marked | Relation::Unmarked | Relation::Legacy => true,
            Relation::EarlierParent(marker) => !marker.keep,
            Relation::OtherManager(_) | Relation::Unowned | Relation::Controlled(_) | Relation::OtherOrigin(_) => false,
        }
    }
}
