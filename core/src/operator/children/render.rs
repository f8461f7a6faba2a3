//! [`Renderer`]: decides which of its parent's [tracking keys](super::tracking) a child is applied with.
//!
//! A reconciler that copies all labels of its parent also copies Argo CD's, and Argo CD then deletes the child. So a
//! new child does not get them. But a stored child may have them already, and a change of its templates would restart
//! Pods or be refused. The bodies therefore depend on the stored child, which is the [`Baseline`].
//!
//! An *inherited* key is a tracking key or a note of the parent in the child. It is *harmless* if no deployer deletes
//! by it, as with Flux's labels and `managed-by: Helm`.
//!
//! | Inherited key | Place | New child | Stored child |
//! |---|---|---|---|
//! | any | a selector, or a Pod's labels | as stated | as stated |
//! | harmful | the child's metadata | left out | as stated if it has that value, otherwise left out |
//! | harmful | a template | left out | as stored |
//! | harmless | the child's metadata | as stated | as stated from its next change on; in a Service at once |
//! | harmless | a template | as stated | as stored |
//! | harmless, and no longer stated | a claim template | left out | as stored |
//!
//! A create-only child is always rendered like a new one. The child's metadata always keeps a label that its informer
//! selects by, and the annotation that holds a rollout.

use super::bodies::Bodies;
use super::inherited::{Inherited, InheritedKey};
use super::marker::{ANNOTATION, content_hash};
use super::parent::Parent;
use super::policy::Policy;
use super::release::Released;
use super::tracking::add_stored_claim_labels;
use crate::operator::json::{hash, is_empty, remove};
use crate::operator::view::type_of;
use crate::selector::LabelSelector;
use alloc::boxed::Box;
use serde_json::Value;

/// The object that a child is rendered for.
#[derive(Clone, Copy)]
pub(super) enum Baseline<'a> {
    /// None has been seen. Each call starts with this one.
    New,
    Stored(&'a Value),
    /// There is none now. A new object may adopt the Pods of an earlier baseline, so it keeps the inherited keys that
    /// were rendered for that. It only loses the claim labels that are no longer stated. For a child that the cache saw
    /// deleted, `Apply::follow_deleted` has first rendered with the last `spec` as `Stored`.
    Gone,
}

impl<'a> Baseline<'a> {
    /// `live` is null if there is no object.
    pub(super) fn of(live: &'a Value) -> Self {
        if live.is_null() { Baseline::Gone } else { Baseline::Stored(live) }
    }
}

/// A child as it is applied to one baseline.
#[derive(Clone)]
pub(super) struct Rendered {
    pub(super) bodies: Bodies,
    /// Replaces the body of an update after a repair. It has the values that admission has stored.
    pub(super) repaired: Option<Value>,
    /// Writes name this installation's Lease, because another installation has overwritten the child.
    pub(super) names_lease: bool,
    /// The hash of the child after `with_keys_of` has chosen its inherited keys; `None` before that. The same hash
    /// again means that this rendering, and its repair, can stay.
    choice: Option<u64>,
    /// The rendering to return to once the stored child is gone, if this one has labels that only that child's
    /// immutable `volumeClaimTemplates` require. `None` if no such label was added.
    without_claim_labels: Option<Box<Rendered>>,
}

impl Rendered {
    pub(super) fn new(bodies: Bodies) -> Self {
        Rendered { bodies, repaired: None, names_lease: false, choice: None, without_claim_labels: None }
    }

    /// The body of an update.
    pub(super) fn body(&self) -> &Value {
        self.repaired.as_ref().unwrap_or(&self.bodies.update)
    }

    pub(super) fn hash(&self) -> u64 {
        content_hash(self.body()).unwrap_or(0)
    }

    /// True if the marker of `live` shows that it was applied with these bodies.
    fn was_applied_to(&self, live: &Value) -> bool {
        content_hash(live) == Some(self.hash())
    }
}

/// What a rendering depends on, besides the baseline.
pub(super) struct Renderer<'a> {
    pub(super) parent: &'a Parent,
    pub(super) policy: Policy,
    pub(super) released: &'a [Released],
    pub(super) inherited: Option<&'a Inherited>,
    /// The label selector of the child's informer.
    pub(super) selector: Option<&'a LabelSelector>,
    pub(super) current: &'a Rendered,
}

impl Renderer<'_> {
    /// Follows the module's table. Returns `None` if the current rendering fits `baseline`, so that its repair stays.
    pub(super) fn render(&self, baseline: Baseline<'_>) -> Option<Rendered> {
        match baseline {
            // Null has no keys, so following it leaves the harmful keys out.
            Baseline::New => self.with_keys_of(&Value::Null, |key| !key.is_harmless()),
            Baseline::Stored(live) if self.policy.is_create_only() || self.current.was_applied_to(live) => None,
            Baseline::Stored(live) => self.render_for_stored(live),
            Baseline::Gone => self.current.without_claim_labels.as_deref().cloned(),
        }
    }

    /// The child without any inherited key that can be left out. `None` if that is the current rendering.
    pub(super) fn without_inherited_keys(&self) -> Option<Rendered> {
        self.with_keys_of(&Value::Null, |_| true)
    }

    fn render_for_stored(&self, live: &Value) -> Option<Rendered> {
        // A harmless label alone is no reason for a write, because a Pod template may have the child's labels or its
        // `resourceVersion`. A Service gets it at once, because monitors select by it.
        if !type_of(self.current.body()).is("v1", "Service") {
            // If the child was applied like this, it differs from the stated one only in inherited keys.
            let as_stored = self.with_keys_of(live, |_| true);
            if as_stored.as_ref().is_some_and(|rendered| rendered.was_applied_to(live)) {
                return as_stored;
            }
        }
        // The harmless keys in the child's own metadata are as stated. All others follow `live`.
        let rendered = self.with_keys_of(live, |key| !(key.is_harmless() && key.is_on_child()));
        self.with_claim_labels(rendered.as_ref().unwrap_or(self.current), live).or(rendered)
    }

    /// Renders the keys that `follows_live` chooses as `live` has them, and the others as stated. A chosen key that
    /// `live` lacks is left out, unless something may select by it or it holds a rollout. `None` means that the current
    /// rendering stays: there are no inherited keys, or it has resulted from the same object.
    fn with_keys_of(&self, live: &Value, follows_live: impl Fn(&InheritedKey) -> bool) -> Option<Rendered> {
        let inherited = self.inherited?;
        let mut object = inherited.object.clone();
        // The marker shows that all keys were applied, even if a cache or a webhook has dropped some.
        let has_all_keys = content_hash(live) == Some(inherited.content_hash);
        if !has_all_keys {
            for key in &inherited.keys {
                if follows_live(key) && key.may_be_left_out(&inherited.object, self.selector) {
                    key.match_stored(&mut object, live);
                }
            }
        }
        let choice = Some(hash(&object));
        (choice != self.current.choice).then(|| Rendered { choice, ..self.rendering_of(object) })
    }

    /// Adds the harmless labels that only the claim templates of `live` have. `None` if `rendered` can stay.
    fn with_claim_labels(&self, rendered: &Rendered, live: &Value) -> Option<Rendered> {
        if rendered.was_applied_to(live) {
            return None;
        }
        let mut object = rendered.bodies.create().clone();
        add_stored_claim_labels(&mut object, live);
        if object == *rendered.bodies.create() {
            return None;
        }
        // The marker is not part of the contents that it hashes.
        remove(&mut object["metadata"]["annotations"], ANNOTATION);
        if is_empty(&object["metadata"]["annotations"]) {
            remove(&mut object["metadata"], "annotations");
        }
        let without_claim_labels = Some(Box::new(rendered.clone()));
        Some(Rendered { choice: rendered.choice, without_claim_labels, ..self.rendering_of(object) })
    }

    fn rendering_of(&self, object: Value) -> Rendered {
        // The released fields were checked against the stated object, whose fingerprint also stays.
        let (bodies, _) = Bodies::new(object, self.policy, self.released, self.parent);
        Rendered { names_lease: self.current.names_lease, ..Rendered::new(bodies) }
    }
}
