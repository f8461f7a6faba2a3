//! [`Refusal`]: why a request has failed, and who has refused it.

use crate::json::{hash, items, text};
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::__private::errors::UNKNOWN_VERSION;
use informer_core::__private::errors::{MessageOrigin, redact};
use informer_core::wire::Status;
use serde_json::Value;

/// These two bound the memory of an error.
const MAX_CAUSES: usize = 256;
const MAX_ENDING_BYTES: usize = 512;

/// Why a request has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The requested object does not exist.
    NotFound,
    /// A create was valid, but the name is taken.
    AlreadyExists,
    /// A precondition has failed.
    Conflict,
    /// The server's own validation has refused the object. There is at least one cause.
    Invalid(Vec<Cause>),
    /// An admission webhook or policy has refused the object. A webhook can send any code and causes.
    Denied {
        /// The HTTP status.
        code: u16,
        /// Often none.
        causes: Vec<Cause>,
    },
    /// Authorization, a quota or another check has refused the request, with this HTTP status.
    Rejected(u16),
    /// The namespace is being deleted, so nothing can be created in it.
    NamespaceTerminating,
    /// An entry of `managedFields` names an API version that the CRD no longer has.
    DroppedVersion,
    /// Any other failure, such as a timeout. It says nothing about the object.
    Failed,
}

impl Refusal {
    /// Classifies the response to a request for the object `name`. `status` is parsed from `body`.
    pub fn of(status: &Status, name: &str, body: &[u8]) -> Self {
        let message = status.message.as_str();
        let code = status.code;
        if is_denial(message) {
            return Refusal::Denied { code, causes: Cause::all(body) };
        }
        match code {
            404 if status.is_missing(name) => Refusal::NotFound,
            409 if status.reason == "AlreadyExists" => Refusal::AlreadyExists,
            409 => Refusal::Conflict,
            422 if is_validation_message(message) => match Cause::all(body) {
                causes if causes.is_empty() => Refusal::Rejected(code),
                causes => Refusal::Invalid(causes),
            },
            403 if has_cause(body, "NamespaceTerminating") => Refusal::NamespaceTerminating,
            400 | 403 | 404 | 413 | 422 => Refusal::Rejected(code),
            500 if message.contains(UNKNOWN_VERSION) => Refusal::DroppedVersion,
            _ => Refusal::Failed,
        }
    }

    pub(super) fn causes(&self) -> &[Cause] {
        match self {
            Refusal::Invalid(causes) | Refusal::Denied { causes, .. } => causes,
            Refusal::NotFound
            | Refusal::AlreadyExists
            | Refusal::Conflict
            | Refusal::Rejected(_)
            | Refusal::NamespaceTerminating
            | Refusal::DroppedVersion
            | Refusal::Failed => &[],
        }
    }

    /// True if the server has judged the request, so that the same request would be refused again.
    pub(super) fn is_judgement(&self) -> bool {
        matches!(
            self,
            Refusal::Invalid(_) | Refusal::Denied { .. } | Refusal::Rejected(_) | Refusal::NamespaceTerminating
        )
    }

    /// True if admission, authorization or a quota has refused the request with this HTTP status.
    pub(super) fn has_code(&self, wanted: u16) -> bool {
        matches!(self, Refusal::Denied { code, .. } | Refusal::Rejected(code) if *code == wanted)
    }

    /// True if both are the same kinds of errors. Messages do not count, because some contain uids or memory addresses.
    pub(super) fn is_like(&self, other: &Refusal) -> bool {
        let covers = |one: &Refusal, other: &Refusal| other.causes().iter().all(|cause| one.has_cause_like(cause));
        core::mem::discriminant(self) == core::mem::discriminant(other) && covers(self, other) && covers(other, self)
    }

    pub(super) fn has_cause_like(&self, cause: &Cause) -> bool {
        self.causes().iter().any(|own| own.reason == cause.reason && own.members() == cause.members())
    }
}

fn has_cause(response: &[u8], reason: &str) -> bool {
    let status: Value = serde_json::from_slice(response).unwrap_or_default();
    items(&status["details"]["causes"]).iter().any(|cause| cause["reason"] == reason)
}

/// The server puts these words before a webhook's message, whatever the webhook has sent.
fn is_denial(message: &str) -> bool {
    message.starts_with("admission webhook ")
        || (!is_validation_message(message) && message.contains(" is forbidden: ValidatingAdmissionPolicy "))
}

/// True for the form `Job.batch "name" is invalid`.
fn is_validation_message(message: &str) -> bool {
    let Some((kind, rest)) = message.split_once(" \"") else { return false };
    !kind.contains(' ') && rest.split_once('"').is_some_and(|(_, rest)| rest.starts_with(" is invalid"))
}

/// One validation error in a Status's `details.causes`.
#[derive(Clone, Debug)]
pub struct Cause {
    /// As in `spec.ports[1].name`.
    pub(super) field: String,
    reason: String,
    /// A hash of the message without the rejected value.
    rule: u64,
    /// The end of the message.
    ending: String,
}

/// Equal if the same rule has failed at the same place.
impl PartialEq for Cause {
    fn eq(&self, other: &Self) -> bool {
        self.field == other.field && self.reason == other.reason && self.rule == other.rule
    }
}

impl Eq for Cause {}

impl Cause {
    fn all(response: &[u8]) -> Vec<Cause> {
        let status: Value = serde_json::from_slice(response).unwrap_or_default();
        let causes = items(&status["details"]["causes"]).iter();
        causes
            .filter(|cause| text(&cause["reason"]).starts_with("FieldValue"))
            .take(MAX_CAUSES)
            .map(Cause::of)
            .collect()
    }

    fn of(cause: &Value) -> Cause {
        let message = text(&cause["message"]);
        Cause {
            field: text(&cause["field"]).into(),
            reason: text(&cause["reason"]).into(),
            rule: hash(&redact(message, MessageOrigin::Secret(&Value::Null)).into()),
            ending: ending(message).into(),
        }
    }

    /// The names of the members that lead to the field, without list indexes and map keys.
    pub(super) fn members(&self) -> Vec<&str> {
        member_names(&self.field)
    }

    /// True if the error is in an item of the list at these members, and so is not about the list as a whole.
    pub(super) fn is_in_item_of(&self, list: &[&str]) -> bool {
        self.field.match_indices('[').any(|(at, _)| member_names(&self.field[..at]) == list)
    }

    /// True if the schema expects another type, as it does for a null.
    pub(super) fn is_wrong_type(&self) -> bool {
        self.reason == "FieldValueTypeInvalid"
    }

    /// True if a size or a count is too large.
    pub(super) fn is_limit(&self) -> bool {
        matches!(self.reason.as_str(), "FieldValueTooLong" | "FieldValueTooMany")
    }

    pub(super) fn ends_with(&self, message: &str) -> bool {
        self.ending.ends_with(ending(message))
    }
}

/// The names in a path such as `spec.ports[1].name`, without what is in brackets.
pub(super) fn member_names(field: &str) -> Vec<&str> {
    let outside_brackets = field.split('[').map(|part| part.rsplit(']').next().unwrap_or_default());
    // A rule on the whole object has the field `<nil>`.
    outside_brackets.flat_map(|part| part.split('.')).filter(|name| !matches!(*name, "" | "<nil>")).collect()
}

fn ending(message: &str) -> &str {
    let earliest = message.len().saturating_sub(MAX_ENDING_BYTES);
    (earliest..message.len()).find_map(|start| message.get(start..)).unwrap_or_default()
}
