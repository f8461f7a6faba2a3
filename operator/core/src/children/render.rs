//! [`Desired::render_for`]: decides which of its parent's [tracking keys](super::tracking) a child is applied with.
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
use super::desired::Desired;
use super::inherited::Following;
use super::marker::ANNOTATION;
use super::parent::Parent;
use super::rendered::Rendered;
use super::tracking::add_stored_claim_labels;
use crate::json::{hash, is_empty, remove};
use crate::view::type_of;
use alloc::boxed::Box;
use serde_json::{Value, json};

/// The object that a child is rendered for.
#[derive(Clone, Copy)]
pub(super) enum Baseline<'a> {
    /// None has been seen. Each call starts with this one.
    New,
    Stored(&'a Value),
    /// This one was deleted. The new object may adopt its Pods, so the templates keep their inherited keys.
    Replaces(&'a Value),
    /// There is none. If this call has seen one, the inherited keys stay as they were rendered for that.
    Missing,
}

impl<'a> Baseline<'a> {
    pub(super) fn of(live: &'a Value) -> Self {
        if live.is_null() { Baseline::Missing } else { Baseline::Stored(live) }
    }
}

impl Desired {
    /// Makes the bodies fit `baseline`, as in the module's table. Bodies that fit already keep their repair.
    pub(super) fn render_for(&mut self, parent: &Parent, baseline: Baseline<'_>) {
        match baseline {
            // Null has no keys, so matching it leaves the harmful ones out.
            Baseline::New => self.match_keys(parent, &Value::Null, Following::Harmful),
            Baseline::Stored(live) => self.render_for_stored(parent, live),
            // Without the old `metadata`, the child's own labels and annotations are as in a new child.
            Baseline::Replaces(deleted) => self.render_for_stored(parent, &json!({"spec": deleted["spec"]})),
            Baseline::Missing => {
                if let Some(earlier) = self.rendered.without_claim_labels.take() {
                    self.rendered = *earlier;
                }
            }
        }
    }

    /// The body without any inherited key that can be left out. `None` if that is the current one.
    pub(super) fn without_inherited_keys(&self, parent: &Parent) -> Option<Value> {
        Some(self.with_matched_keys(parent, &Value::Null, Following::All)?.bodies.update)
    }

    /// Chooses the first of these renderings that `live` was applied with, or else the last:
    ///
    /// 1. The current one, from an earlier baseline of this call.
    /// 2. One with all inherited keys as stored, unless the child is a Service.
    /// 3. One with the harmless keys in the child's own metadata as stated, and the others as stored.
    /// 4. The same, with the labels that only the stored claim templates have.
    ///
    /// A create-only child always keeps the current one.
    fn render_for_stored(&mut self, parent: &Parent, live: &Value) {
        if self.is_create_only() || self.rendered.was_applied_to(live) {
            return;
        }
        // A child that differs only in inherited keys is not written, because a Pod template may have its labels or its
        // `resourceVersion`. A Service gets a harmless label at once, because monitors select by it.
        if !type_of(self.body()).is("v1", "Service") {
            let as_stored = self.with_matched_keys(parent, live, Following::All);
            if let Some(as_stored) = as_stored.filter(|rendered| rendered.was_applied_to(live)) {
                self.rendered = as_stored;
                return;
            }
        }
        self.match_keys(parent, live, Following::HarmfulOrNested);
        if !self.rendered.was_applied_to(live) {
            self.add_claim_labels(parent, live);
        }
    }

    /// Renders the `following` inherited keys as `live` has them, and the others as stated.
    fn match_keys(&mut self, parent: &Parent, live: &Value, following: Following) {
        if let Some(rendered) = self.with_matched_keys(parent, live, following) {
            self.rendered = rendered;
        }
    }

    /// The result of [`match_keys`](Self::match_keys). `None` if that is the current rendering.
    fn with_matched_keys(&self, parent: &Parent, live: &Value, following: Following) -> Option<Rendered> {
        let object = self.inherited.as_ref()?.matched_to(live, following, self.selector.as_ref());
        let matched = Some(hash(&object));
        (matched != self.rendered.matched).then(|| Rendered { matched, ..self.rendering_of(parent, object) })
    }

    /// Adds the harmless labels that only the immutable claim templates of `live` have.
    fn add_claim_labels(&mut self, parent: &Parent, live: &Value) {
        let mut object = self.initial().clone();
        add_stored_claim_labels(&mut object, live);
        if object == *self.initial() {
            return;
        }
        // The new marker's hash must not cover the old marker.
        remove(&mut object["metadata"]["annotations"], ANNOTATION);
        if is_empty(&object["metadata"]["annotations"]) {
            remove(&mut object["metadata"], "annotations");
        }
        let without_claim_labels = Some(Box::new(self.rendered.clone()));
        let matched = self.rendered.matched;
        self.rendered = Rendered { matched, without_claim_labels, ..self.rendering_of(parent, object) };
    }

    fn rendering_of(&self, parent: &Parent, object: Value) -> Rendered {
        // The released fields were checked against the stated object, whose fingerprint also stays.
        let (bodies, _) = Bodies::new(object, self.policy, &self.released, parent);
        Rendered { names_lease: self.rendered.names_lease, ..Rendered::new(bodies) }
    }
}
