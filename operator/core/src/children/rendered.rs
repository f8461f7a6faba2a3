//! [`Rendered`]: the part of a desired child that depends on the stored one. `render.rs` makes it.

use super::bodies::Bodies;
use super::marker::content_hash;
use alloc::boxed::Box;
use serde_json::Value;

/// What is sent for a child, given the objects that its call has seen so far.
#[derive(Clone)]
pub(super) struct Rendered {
    pub(super) bodies: Bodies,
    /// Replaces the body of an update after a repair. It has the values that admission has stored.
    pub(super) repaired: Option<Value>,
    /// Writes name this installation's Lease, because another installation has overwritten the child.
    pub(super) names_lease: bool,
    /// The hash of the last result of `Inherited::matched_to`. While that stays the same, so does the rendering.
    pub(super) matched: Option<u64>,
    /// The rendering before `add_claim_labels`. Only the stored child needs those labels, and a new one does not.
    pub(super) without_claim_labels: Option<Box<Rendered>>,
}

impl Rendered {
    pub(super) fn new(bodies: Bodies) -> Self {
        Rendered { bodies, repaired: None, names_lease: false, matched: None, without_claim_labels: None }
    }

    /// True if the marker of `live` shows that it was applied with these bodies.
    pub(super) fn was_applied_to(&self, live: &Value) -> bool {
        content_hash(live) == Some(self.bodies.hash())
    }
}
