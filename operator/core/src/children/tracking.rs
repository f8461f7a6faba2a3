//! Tracking keys: the labels and annotations by which a deployer, such as Argo CD or Helm, recognizes the parent.
//!
//! They are only true of the parent, but reconcilers copy them into children along with the others. A deployer prunes
//! a child that has its key, and a key that changes in a template restarts Pods or is refused.

use super::marker::OWN_ANNOTATIONS;
use crate::json::{items, members, merge, text};
use crate::rollout::ROLLOUT_ANNOTATION;
use crate::view::metadata;
use alloc::vec::Vec;
use core::hash::BuildHasher;
use foldhash::quality::FixedState;
use informer_core::object::Meta;
use serde_json::{Value, json};

/// True for a tracking key, and for the library's own annotations, which are treated alike.
///
/// Argo CD can also track by `app.kubernetes.io/instance`, but that label has other uses.
pub(super) fn is_tracking_key(name: &str, value: &str) -> bool {
    match name.split_once('/') {
        Some(("kubectl.kubernetes.io", name)) => name == "last-applied-configuration",
        Some(("applyset.kubernetes.io" | "meta.helm.sh", _)) => true,
        Some(("app.kubernetes.io", name)) => name == "managed-by" && value == "Helm",
        Some(("argocd.argoproj.io", name)) => matches!(name, "tracking-id" | "instance" | "installation-id"),
        Some(("kustomize.toolkit.fluxcd.io" | "helm.toolkit.fluxcd.io", name)) => matches!(name, "name" | "namespace"),
        Some(("kapp.k14s.io", name)) => {
            matches!(name, "app" | "association" | "identity" | "original" | "original-diff-md5")
        }
        Some(_) => false,
        None => name == ROLLOUT_ANNOTATION || OWN_ANNOTATIONS.contains(&name),
    }
}

/// True if no deployer finds what to delete by this tracking key. Helm and Flux keep their own lists of objects.
pub(super) fn is_harmless(name: &str) -> bool {
    name == "app.kubernetes.io/managed-by" || name.contains(".toolkit.fluxcd.io/")
}

/// A hash of the name and value of each tracking key of a parent. A value can be as large as the parent.
pub(super) struct TrackingKeys(Vec<u64>);

impl TrackingKeys {
    pub(super) fn of(parent: &impl Meta) -> Self {
        let keys = parent.labels().chain(parent.annotations()).filter(|(name, value)| is_tracking_key(name, value));
        TrackingKeys(keys.map(|key| FixedState::default().hash_one(key)).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn contains(&self, name: &str, value: &str) -> bool {
        is_tracking_key(name, value) && self.0.contains(&FixedState::default().hash_one((name, value)))
    }
}

/// Adds to each claim template, at any depth of `stated`, the harmless tracking labels that it has only in `live`.
///
/// A StatefulSet's claim templates are immutable. So if the stored `volumeClaimTemplates[0]` has `managed-by: Helm`,
/// the stated one gets that label too, even after the parent has lost it.
pub(super) fn add_stored_claim_labels(stated: &mut Value, live: &Value) {
    for (name, member) in stated.as_object_mut().into_iter().flatten() {
        if is_claim_template(name) {
            visit_pairs(member, &live[name], add_harmless_labels);
        } else if has_claim_template(member) {
            // Pairing the items of a list takes quadratic time, so other lists are skipped.
            visit_pairs(member, &live[name], add_stored_claim_labels);
        }
    }
}

fn is_claim_template(name: &str) -> bool {
    name.starts_with("volumeClaimTemplate")
}

fn has_claim_template(value: &Value) -> bool {
    items(value).iter().any(has_claim_template)
        || members(value).any(|(name, member)| is_claim_template(name) || has_claim_template(member))
}

fn add_harmless_labels(template: &mut Value, live: &Value) {
    for (name, value) in members(&live["metadata"]["labels"]) {
        if is_tracking_key(name, text(value)) && is_harmless(name) && metadata(template).label(name).is_none() {
            merge(template, &json!({"metadata": {"labels": {name: value}}}));
        }
    }
}

/// Visits `stated` with `live`. If `stated` is a list, it visits each item with the live one of its name, or with null.
fn visit_pairs(stated: &mut Value, live: &Value, visit: fn(&mut Value, &Value)) {
    let Value::Array(list) = stated else { return visit(stated, live) };
    for item in list {
        // A claim template has its name in `metadata`. Missing names count as equal.
        let is_same = |it: &&Value| it["name"] == item["name"] && metadata(it).name() == metadata(item).name();
        let stored = items(live).iter().find(is_same).unwrap_or(&Value::Null);
        visit_pairs(item, stored, visit);
    }
}
