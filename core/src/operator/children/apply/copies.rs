//! Keeps the parent's marks out of a child, except where the stored child has them. Earlier releases applied them, and to
//! remove one would restart Pods, change an immutable field or take a rollout slot.
//!
//! A harmless label is applied as stated, except in a stored template that lacks it, for the same reasons. A stored
//! claim template also keeps one that is no longer stated.

use super::{Apply, ApplyEvent};
use crate::operator::children::desired::Desired;
use crate::operator::children::marker::{ANNOTATION, content_hash};
use crate::operator::children::marks::{CopiedMark, add_stored_claim_labels};
use crate::operator::children::parent::Parent;
use crate::operator::json::{hash, is_empty, remove};
use crate::operator::view::type_of;
use alloc::format;
use serde_json::Value;

impl Desired {
    /// Leaves out the copied marks that `live` lacks. It is null for a new child.
    pub(super) fn match_copies(&mut self, parent: &Parent, live: &Value) {
        let live = if self.options.create_only { &Value::Null } else { live };
        // A stored child gets a harmless label with its next change, because a Pod template may have its labels or its
        // `resourceVersion`. A Service gets it at once, because monitors select by it.
        let is_service = type_of(&self.body).is("v1", "Service");
        if self.copies.is_some() && !live.is_null() && !is_service {
            let mut unchanged = self.clone();
            unchanged.match_some(parent, live, |_| true);
            if content_hash(live) == Some(unchanged.hash()) {
                *self = unchanged;
                return;
            }
        }
        self.match_some(parent, live, |mark| !mark.is_harmless() || !(live.is_null() || mark.is_on_child()));
        self.keep_claim_labels(parent, live);
    }

    /// Leaves out the chosen marks that `live` lacks, unless the contents are already those that it was applied with.
    pub(super) fn match_some(&mut self, parent: &Parent, live: &Value, is_chosen: impl Fn(&CopiedMark) -> bool) {
        let Some(copies) = self.copies.as_ref().filter(|_| content_hash(live) != Some(self.hash())) else { return };
        let mut body = copies.body.clone();
        // The marker also shows the copies that a cache or a webhook has dropped.
        if content_hash(live) != Some(copies.marker_hash) {
            for mark in copies.marks.iter().filter(|mark| is_chosen(mark) && self.may_leave_out(mark)) {
                mark.match_stored(&mut body, live);
            }
        }
        // The same contents must not undo a repair.
        if self.matched.replace(hash(&body)) != self.matched {
            // It has succeeded with the marks in place.
            _ = self.set_contents(body, parent);
        }
    }

    /// Keeps the labels of Helm and Flux in the claim templates of `live`, after the parent has lost them. A new child, for
    /// which `live` is null, does not get them. Returns true if the contents have changed.
    pub(super) fn keep_claim_labels(&mut self, parent: &Parent, live: &Value) -> bool {
        if live.is_null() {
            let Some(stated) = self.without_claim_labels.take() else { return false };
            *self = *stated;
            return true;
        }
        if self.options.create_only || content_hash(live) == Some(self.hash()) {
            return false;
        }
        let mut body = self.initial().clone();
        add_stored_claim_labels("", &mut body, live);
        if body == *self.initial() {
            return false;
        }
        // The marker is no part of the contents that it hashes.
        remove(&mut body["metadata"]["annotations"], ANNOTATION);
        if is_empty(&body["metadata"]["annotations"]) {
            remove(&mut body["metadata"], "annotations");
        }
        let stated = self.clone();
        // It has succeeded without the labels.
        _ = self.set_contents(body, parent);
        self.without_claim_labels = Some(stated.into());
        true
    }

    fn may_leave_out(&self, mark: &CopiedMark) -> bool {
        let mut required = self.selector.iter().flat_map(|selector| selector.requirements());
        mark.is_removable(&self.body) && !(mark.is_on_child() && required.any(|label| label.key() == mark.name))
    }
}

impl Apply<'_> {
    /// Warns once about the first copy that can still do harm, by preference in a selector.
    pub(super) fn warn_about_copies(&mut self) {
        let Some(copies) = self.desired.copies.as_ref().filter(|_| !self.memory.has_warned) else { return };
        let warnings = copies.marks.iter().filter(|mark| !mark.is_harmless()).filter_map(|mark| {
            let CopiedMark { map, name } = mark;
            let stated = copies.body.pointer(map).and_then(|map| map.get(name));
            let is_stored = stated.is_some() && stated == mark.stored(&copies.body, self.stored.object());
            let harm = if map.starts_with("/spec/template/metadata/") {
                "a change of what is copied there restarts its Pods"
            } else if mark.is_on_child() && is_stored && self.desired.may_leave_out(mark) {
                "the parent's deployer may delete it while it has that"
            } else if mark.may_select_children(&copies.body) {
                "that label is left out of new children, so this selector matches only Pods"
            } else {
                return None;
            };
            let child = format!("{} {}", self.setting.resource.kind, self.desired.key);
            Some((
                mark,
                format!("{child} copies its parent's {name} to {map}: {harm}; copy only the keys that it needs"),
            ))
        });
        let first = warnings.min_by_key(|(mark, _)| !mark.may_select_children(&copies.body));
        let warning = first.map(|(_, warning)| warning);
        self.memory.has_warned = warning.is_some();
        self.events.extend(warning.map(ApplyEvent::Warning));
    }
}
