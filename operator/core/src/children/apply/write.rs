//! Sends a patch or an apply, and remembers that the child is up to date.

use super::state::{RefusedApply, Target};
use super::{Alteration, PatchFormat, Purpose, State, Writes};
use super::{Apply, ApplyEvent, ApplyFailure, ApplyMode, ApplyRequest, ApplyStep};
use crate::children::drift::Verified;
use crate::children::fight::Rewrites;
use crate::children::marker::content_hash;
use crate::children::memory::UpToDate;
use crate::children::refusal::Refusal;
use crate::children::rival::Rival;
use crate::children::step::Stored;
use crate::view::metadata;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use informer_core::object::{Uid, Version};
use informer_core::time::Time;
use serde::Deserialize;
use serde_json::Value;

/// [`Rewrites::add`] or [`Rewrites::add_futile`].
type AddWrite = fn(Option<Rewrites>, Time, Option<i64>, Option<Rival>) -> Rewrites;

/// All that is decoded of the response to an apply.
#[derive(Deserialize)]
struct Header {
    metadata: Revision,
}

/// Identifies one state of an object.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Revision {
    uid: String,
    resource_version: String,
    generation: Option<i64>,
}

impl Revision {
    pub(super) fn of(object: &Value) -> Self {
        let metadata = metadata(object);
        Revision {
            uid: metadata.uid().unwrap_or_default().into(),
            resource_version: metadata.resource_version().unwrap_or_default().into(),
            generation: metadata.generation(),
        }
    }
}

impl Apply<'_> {
    pub(super) fn write(&mut self, format: PatchFormat, body: Value) -> ApplyStep {
        let exists = !self.stored.object().is_null();
        if exists {
            // The object may be one that this write adopts.
            self.remember_released_values();
        }
        if self.setting.mode == ApplyMode::Plan {
            return self.rehearse(format, body);
        }
        if let Some(rival) = self.find_rival() {
            // `succeed` reports the rival if the write is delayed, and `remember_up_to_date` counts it otherwise.
            self.progress.rival = Some(rival);
            if let Some(step) = self.delay_if_contested() {
                return step;
            }
        }
        if exists && self.progress.adoption.is_none() {
            self.progress.adoption =
                self.desired.adoption(self.setting.parent, self.stored.object(), self.is_known_child());
        }
        self.progress.writes = self.progress.writes.max(Writes::Sent);
        self.history.memory.begin_write();
        self.events.push(ApplyEvent::Writing(self.alteration()));
        let state = match (format, &self.stored) {
            (PatchFormat::Merge | PatchFormat::Json, _) => State::Patching,
            (PatchFormat::Apply, Stored::Missing) => State::Applying(Target::Missing),
            (PatchFormat::Apply, Stored::Cached(_)) => State::Applying(Target::Cached),
            (PatchFormat::Apply, Stored::Read(_)) => State::Applying(Target::Read(body.clone())),
        };
        self.send(state, ApplyRequest::Patch { format, purpose: Purpose::Write, body })
    }

    /// What the next write does, as a rollout sees it.
    pub(crate) fn alteration(&self) -> Alteration {
        let live = self.stored();
        let was_applied_alike =
            content_hash(live) == Some(self.desired.hash()) && self.desired.changed_secret_key(live).is_none();
        if self.desired.policy.never_waits {
            // Whatever it does, it passes as a repair, which needs no slot.
            Alteration::Repair
        } else if live.is_null() {
            Alteration::Create
        } else if self.desired.is_create_only() || was_applied_alike {
            // It brings no new contents: it writes our metadata, or undoes another client's edit.
            Alteration::Repair
        } else {
            Alteration::Change
        }
    }

    /// The change of another client that the first write of this call would undo.
    fn find_rival(&self) -> Option<Rival> {
        if self.progress.writes != Writes::None {
            return None;
        }
        let live = self.stored();
        let is_same_child = live.is_null() || self.is_known_child();
        // Unless the desired object has changed, another client has deleted or edited the child.
        let is_contested = is_same_child && self.history.memory.last_matched(self.desired.fingerprint);
        is_contested.then(|| self.desired.rival(self.setting.parent, live))
    }

    /// Ends the call if the rival keeps undoing this write. The parent then runs again when the next one is due.
    fn delay_if_contested(&mut self) -> Option<ApplyStep> {
        let rival = self.progress.rival.as_ref()?;
        let delay = self.history.memory.writes.as_ref()?.delay(self.now, rival)?;
        self.events.push(ApplyEvent::RunAfter(delay));
        if self.stored().is_null() {
            let why = format!("{rival} again and again, so it is created after a delay");
            return Some(ApplyStep::Fail(ApplyFailure::TryAgain(why)));
        }
        Some(self.return_stored())
    }

    pub(super) fn patched(&mut self, object: Value) -> ApplyStep {
        self.progress.writes = Writes::Effective;
        self.decide_on(Stored::Read(object))
    }

    pub(super) fn applied(&mut self, result: Result<Vec<u8>, Refusal>, target: Target) -> ApplyStep {
        let response = match (result, target) {
            (Ok(response), _) => response,
            (Err(Refusal::Conflict), _) => return self.retry_after_conflict(),
            (Err(refusal), Target::Read(body)) => return self.resolve(RefusedApply { body, refusal }),
            // Resolving a refusal needs the object from the server. Even a create can meet one with a dropped version.
            (Err(Refusal::DroppedVersion), Target::Missing | Target::Cached) => return self.read(),
            (Err(refusal), Target::Cached) if self.may_resolve(&refusal) => return self.read(),
            (Err(refusal), Target::Missing | Target::Cached) => return self.give_up(&refusal),
        };
        let Ok(Header { metadata: written }) = serde_json::from_slice(&response) else {
            return ApplyStep::Fail(ApplyFailure::BadResponse);
        };
        if metadata(self.stored.object()).resource_version() != Some(&written.resource_version) {
            self.progress.writes = Writes::Effective;
        }
        self.remember_up_to_date(&written);
        self.remove_after_apply(response)
    }

    pub(super) fn retry_after_conflict(&mut self) -> ApplyStep {
        if self.progress.writes != Writes::Effective {
            self.progress.adoption = None;
        }
        self.progress.is_removal_settled = false;
        // The patches of a plan were for the older object.
        if self.unpatched.take().is_some() {
            self.progress.has_repaired = false;
        }
        self.read()
    }

    /// Remembers that this state of the child is up to date, and reports what this call did to it.
    pub(super) fn remember_up_to_date(&mut self, revision: &Revision) {
        self.set_up_to_date(revision);
        self.events.extend(self.progress.adoption.take().map(ApplyEvent::Adopted));
        if self.progress.writes == Writes::Effective {
            let rival = self.progress.rival.take();
            self.count_write(rival, Rewrites::add);
        }
    }

    pub(super) fn set_up_to_date(&mut self, revision: &Revision) {
        self.history.memory.set_up_to_date(UpToDate {
            uid: Uid::new(&revision.uid),
            version: Version::new(&revision.resource_version),
            lists: self.setting.lists,
            verified: Verified { fingerprint: self.desired.fingerprint, generation: revision.generation },
        });
    }

    /// Adds a write to those in a row, and reports them if they have become too many.
    pub(super) fn count_write(&mut self, rival: Option<Rival>, add: AddWrite) {
        let description = rival.as_ref().map(ToString::to_string);
        let writes = add(self.history.memory.writes.take(), self.now, self.setting.parent.generation, rival);
        if writes.is_newly_flagged() {
            self.events.push(ApplyEvent::Rewritten(description));
        }
        self.history.memory.writes = Some(writes);
    }
}
