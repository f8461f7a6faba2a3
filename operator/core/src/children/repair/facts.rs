//! What a diagnosis is about, and what its dry runs have shown.

use super::draft::Draft;
use crate::children::desired::Desired;
use crate::children::parent::Parent;
use crate::children::refusal::{Cause, Refusal};
use serde_json::Value;

#[derive(Clone, Copy)]
pub(in crate::children) struct Subject<'a> {
    pub(crate) desired: &'a Desired,
    pub(crate) parent: &'a Parent,
    /// The child, from the server.
    pub(crate) live: &'a Value,
}

/// A draft that the server has refused as an update, and has then judged as a new object.
pub(super) struct RefusedDraft {
    pub(super) draft: Draft,
    pub(super) refusal: Refusal,
    /// Why a new object with the same contents is refused, if it is.
    pub(super) as_new: Option<Refusal>,
}

impl RefusedDraft {
    /// The errors that only the update has. They are about a change, such as "field is immutable".
    pub(super) fn update_causes(&self) -> impl Iterator<Item = &Cause> {
        let as_new = self.as_new.as_ref().map(Refusal::causes).unwrap_or_default();
        self.refusal.causes().iter().filter(move |cause| !as_new.contains(cause))
    }

    /// False if a new object has each of the errors too, so that they are about the contents.
    pub(super) fn may_be_about_change(&self) -> bool {
        self.refusal.causes().is_empty() || self.update_causes().next().is_some()
    }
}
