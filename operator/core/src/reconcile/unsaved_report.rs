//! What a parent's memory keeps of status fields that could not be written. Only `unsaved.rs` sets these fields.

use crate::children::Parent;
use crate::status::StatusReport;
use alloc::string::String;

/// Status fields that a run has reported but could not write, with the parent as that run saw it.
pub(super) struct UnsavedReport {
    pub(super) report: StatusReport,
    pub(super) history: SaveHistory,
    pub(super) parent_uid: String,
    pub(super) generation: Option<i64>,
    pub(super) was_leaving: bool,
}

impl UnsavedReport {
    pub(super) fn is_of(&self, parent: &Parent) -> bool {
        self.parent_uid == parent.reference.uid
    }
}

/// What the attempts to write a report have shown.
#[derive(Clone, Copy, Default)]
pub(super) struct SaveHistory {
    /// The server has rejected the fields, and accepted a status without them.
    pub(super) is_invalid: bool,
    /// The parent's spec was edited, or it has begun to leave, since the first run that could not write its fields.
    pub(super) predates_edit: bool,
}

impl SaveHistory {
    /// Records that the server has rejected the reported fields, and accepted a status without them.
    pub(super) fn report_refused(&mut self) {
        self.is_invalid = true;
    }
}
