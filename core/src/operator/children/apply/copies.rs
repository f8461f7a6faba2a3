//! Keeps the parent's marks out of a child, except where the stored child has them. Earlier releases applied them, and to
//! remove one would restart Pods, change an immutable field or take a rollout slot.

use super::{Apply, ApplyEvent};
use crate::operator::children::desired::Desired;
use crate::operator::children::marker::content_hash;
use crate::operator::children::marks::CopiedMark;
use crate::operator::children::parent::Parent;
use crate::operator::json::hash;
use alloc::format;
use serde_json::Value;

impl Desired {
    /// Leaves out the copied marks that `live` lacks.
    pub(super) fn match_copies(&mut self, parent: &Parent, live: &Value) {
        let live = if self.options.create_only { &Value::Null } else { live };
        let Some(copies) = self.copies.as_ref().filter(|_| content_hash(live) != Some(self.hash())) else { return };
        let mut body = copies.body.clone();
        // The marker also shows the copies that a cache or a webhook has dropped.
        if content_hash(live) != Some(copies.marker_hash) {
            for mark in copies.marks.iter().filter(|mark| self.may_leave_out(mark)) {
                mark.match_stored(&mut body, live);
            }
        }
        // The same contents must not undo a repair.
        if self.matched.replace(hash(&body)) != self.matched {
            // It has succeeded with the marks in place.
            _ = self.set_contents(body, parent);
        }
    }

    fn may_leave_out(&self, mark: &CopiedMark) -> bool {
        let mut required = self.selector.iter().flat_map(|selector| selector.requirements());
        mark.is_removable(&self.body) && !(mark.is_on_child() && required.any(|label| label.key() == mark.name))
    }
}

impl Apply<'_> {
    /// Warns once about the first copy that can still do harm.
    pub(super) fn warn_about_copies(&mut self) {
        let Some(copies) = self.desired.copies.as_ref().filter(|_| !self.memory.has_warned) else { return };
        let warning = copies.marks.iter().find_map(|mark| {
            let CopiedMark { map, name } = mark;
            let stated = copies.body.pointer(map).and_then(|map| map.get(name));
            let is_stored = stated.is_some() && stated == mark.stored(&copies.body, self.stored.object());
            let harm = if map.starts_with("/spec/template/metadata/") {
                "a change of what is copied there restarts its Pods"
            } else if mark.is_on_child() && is_stored && self.desired.may_leave_out(mark) {
                "the parent's deployer may delete it while it has that"
            } else if map.ends_with("/matchLabels") && copies.body["spec"]["template"].is_null() {
                "of new children, that selects only Pods"
            } else {
                return None;
            };
            let child = format!("{} {}", self.setting.resource.kind, self.desired.key);
            Some(format!("{child} copies its parent's {name} to {map}: {harm}; copy only the keys that it needs"))
        });
        self.memory.has_warned = warning.is_some();
        self.events.extend(warning.map(ApplyEvent::Warning));
    }
}
