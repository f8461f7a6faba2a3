//! Tracking keys: the labels and annotations by which a deployer, such as Argo CD or Helm, recognizes the parent.
//!
//! They are only true of the parent, but reconcilers copy them into children along with the others. A deployer prunes
//! a child that has its key, and a key that changes in a template restarts Pods or is refused.

use super::marker::OWN_ANNOTATIONS;
use crate::object::Meta;
use crate::operator::json::{items, members, merge, text};
use crate::operator::rollout::ROLLOUT_ANNOTATION;
use crate::operator::view::metadata;
use alloc::vec::Vec;
use core::hash::BuildHasher;
use foldhash::quality::FixedState;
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

    /// True if the parent has this tracking key with this value.
    pub(super) fn contains(&self, name: &str, value: &str) -> bool {
        is_tracking_key(name, value) && self.0.contains(&FixedState::default().hash_one((name, value)))
    }
}

/// Adds to each claim template in `child` the harmless tracking labels that only its counterpart in `live` has.
///
/// A StatefulSet's claim templates are immutable, so they must keep Helm's label after the parent has lost it.
pub(super) fn add_stored_claim_labels(child: &mut Value, live: &Value) {
    add_labels_below("", child, live);
}

/// `field` is the name of both `stated` and `live`, or of the lists that they are items of.
fn add_labels_below(field: &str, stated: &mut Value, live: &Value) {
    if let Value::Array(list) = stated {
        for item in list {
            // Items are paired by `name`, or by `metadata.name` as claim templates are. Missing names count as equal.
            let is_same = |it: &&Value| it["name"] == item["name"] && metadata(it).name() == metadata(item).name();
            let stored = items(live).iter().find(is_same).unwrap_or(&Value::Null);
            add_labels_below(field, item, stored);
        }
    } else if field.starts_with("volumeClaimTemplate") {
        for (name, value) in members(&live["metadata"]["labels"]) {
            if is_tracking_key(name, text(value)) && is_harmless(name) && metadata(stated).label(name).is_none() {
                merge(stated, &json!({"metadata": {"labels": {name: value}}}));
            }
        }
    } else {
        for (name, member) in stated.as_object_mut().into_iter().flatten() {
            add_labels_below(name, member, &live[name]);
        }
    }
}
