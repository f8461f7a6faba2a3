//! The two checks before an object without a controlling owner is adopted: the parent that it was kept for, if any,
//! must be gone, and this parent must still be on the server.

use super::state::AdoptionState;
use super::{Apply, ApplyEvent, ApplyFailure, ApplyRequest, ApplyStep, Setting, State};
use crate::children::former_parent::FormerParent;
use crate::children::refusal::Refusal;
use crate::view::{metadata, type_of};
use alloc::format;
use alloc::string::String;
use serde_json::Value;

impl Apply<'_> {
    pub(super) fn resume_adoption(&mut self, state: AdoptionState, result: Result<Value, Refusal>) -> ApplyStep {
        match (state, result) {
            (AdoptionState::CheckingFormerParent(uid), result) => self.former_parent_checked(uid, result),
            (AdoptionState::ConfirmingParent, Ok(parent)) if self.setting.parent.confirm(&parent).is_some() => {
                self.progress.is_parent_confirmed = true;
                self.decide()
            }
            (AdoptionState::ConfirmingParent, Ok(_) | Err(Refusal::NotFound)) => {
                ApplyStep::Fail(ApplyFailure::ParentChanged)
            }
            (AdoptionState::ConfirmingParent, Err(_)) => ApplyStep::Fail(ApplyFailure::Request),
        }
    }

    pub(super) fn check_former_parent(&mut self, uid: String) -> ApplyStep {
        let Setting { parent, parent_resource, .. } = self.setting;
        let is_our_resource = |other: &FormerParent| {
            other.resource.group == parent_resource.group && other.resource.plural == parent_resource.plural
        };
        let request = match FormerParent::of(self.stored(), &uid) {
            // The server has another parent of that name, which is confirmed before the adoption.
            Some(former) if is_our_resource(&former) && former.key == parent.key => {
                self.progress.deleted_parent = Some(uid);
                return self.decide();
            }
            // The recorded API version may no longer be served.
            Some(former) if is_our_resource(&former) => {
                ApplyRequest::GetFormerParent(FormerParent { resource: parent_resource.clone(), ..former })
            }
            Some(former) => ApplyRequest::GetFormerParent(former),
            None => ApplyRequest::FindFormerParent(uid.clone()),
        };
        self.send(State::Adoption(AdoptionState::CheckingFormerParent(uid)), request)
    }

    fn former_parent_checked(&mut self, uid: String, result: Result<Value, Refusal>) -> ApplyStep {
        let conflict = match result {
            Ok(parent) if metadata(&parent).has_uid(&uid) => {
                let name = Value::from(metadata(&parent).stated_name());
                format!("it belongs to the parent with uid {uid}, the {} {name}", type_of(&parent).kind())
            }
            Err(Refusal::Rejected(code)) if !self.desired.policy.may_adopt => format!(
                "it was applied for the parent with uid {uid}, and the request for that parent has failed with {code}; if it \
                 is gone, use Child::adopt"
            ),
            // That parent is gone, or cannot be read while the child has `adopt`.
            Ok(_) | Err(Refusal::NotFound | Refusal::Rejected(_)) => {
                self.progress.deleted_parent = Some(uid);
                return self.decide();
            }
            Err(_) => return ApplyStep::Fail(ApplyFailure::Request),
        };
        self.events.push(ApplyEvent::NameNotWatched);
        ApplyStep::Fail(ApplyFailure::NameTaken(conflict))
    }
}
