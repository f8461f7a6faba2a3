//! [`Marks`]: the labels and annotations that are only true of the parent, which reconcilers copy along with the others.
//!
//! A deployer prunes a child that has its mark, and a mark that changes in a template restarts Pods or is refused.

use super::marker::OWN_ANNOTATIONS;
use super::note::NOTE_PREFIX;
use crate::object::Meta;
use crate::operator::json::{items, members, merge, pointer_segment, remove, text};
use crate::operator::rollout::ROLLOUT_ANNOTATION;
use crate::operator::view::{WorkloadView, metadata, type_of};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::hash::BuildHasher;
use foldhash::quality::FixedState;
use serde_json::{Value, json};

/// Argo CD can also track by `app.kubernetes.io/instance`, but that label has other uses.
fn is_mark(name: &str, value: &str) -> bool {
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

/// No deployer finds what to delete by these marks. Helm and Flux keep their own lists of objects.
fn is_harmless(mark: &str) -> bool {
    mark == "app.kubernetes.io/managed-by" || mark.contains(".toolkit.fluxcd.io/")
}

/// Adds the harmless marks that a claim template has in `live`, but lacks in `body`. `field` is the name of both values.
pub(super) fn add_stored_claim_labels(field: &str, body: &mut Value, live: &Value) {
    if let Value::Array(list) = body {
        for item in list {
            let is_same = |it: &&Value| it["name"] == item["name"] && metadata(it).name() == metadata(item).name();
            let stored = items(live).iter().find(is_same).unwrap_or(&Value::Null);
            add_stored_claim_labels(field, item, stored);
        }
    } else if field.starts_with("volumeClaimTemplate") {
        for (name, value) in members(&live["metadata"]["labels"]) {
            if is_mark(name, text(value)) && is_harmless(name) && metadata(body).label(name).is_none() {
                merge(body, &json!({"metadata": {"labels": {name: value}}}));
            }
        }
    } else {
        for (name, member) in body.as_object_mut().into_iter().flatten() {
            add_stored_claim_labels(name, member, &live[name]);
        }
    }
}

/// A hash of the name and value of each mark of a parent. A value can be as large as the parent.
pub(super) struct Marks(Vec<u64>);

impl Marks {
    pub(super) fn of(parent: &impl Meta) -> Self {
        let marks = parent.labels().chain(parent.annotations()).filter(|(name, value)| is_mark(name, value));
        Marks(marks.map(|mark| FixedState::default().hash_one(mark)).collect())
    }

    /// Finds these marks, and our notes, at any depth of a child.
    pub(super) fn copies_in(&self, value: &Value) -> Vec<CopiedMark> {
        let below = |step: &str, copy: CopiedMark| CopiedMark { map: format!("/{step}{}", copy.map), ..copy };
        let mut copies = Vec::new();
        // A requirement in a selector's `matchExpressions`.
        if !self.0.is_empty() && value["operator"].is_string() && is_mark(text(&value["key"]), "") {
            copies.push(CopiedMark { map: String::new(), name: text(&value["key"]).into() });
        }
        for (name, member) in members(value) {
            let is_parents = || self.0.contains(&FixedState::default().hash_one((name.as_str(), text(member))));
            if name.starts_with(NOTE_PREFIX) || (is_mark(name, text(member)) && is_parents()) {
                copies.push(CopiedMark { map: String::new(), name: name.clone() });
            }

            copies.extend(self.copies_in(member).into_iter().map(|copy| below(&pointer_segment(name), copy)));
        }
        for (index, item) in items(value).iter().enumerate() {
            copies.extend(self.copies_in(item).into_iter().map(|copy| below(&format!("{index}"), copy)));
        }
        copies
    }
}

/// One mark of the parent in a child.
#[derive(Clone)]
pub(super) struct CopiedMark {
    /// The JSON pointer of the map that has it.
    pub(super) map: String,
    pub(super) name: String,
}

impl CopiedMark {
    /// True if it is in the child's own metadata.
    pub(super) fn is_on_child(&self) -> bool {
        self.map.starts_with("/metadata/")
    }

    /// True for a label that a new child keeps. Release 6c87e37 left it out, so a stored child may lack it.
    pub(super) fn is_harmless(&self) -> bool {
        is_harmless(&self.name)
    }

    /// True if it is in a selector that may be meant for other objects than Pods.
    pub(super) fn may_select_children(&self, body: &Value) -> bool {
        let has_pods = type_of(body).kind() == "Service" || !WorkloadView(body).template().is_null();
        let selects_pods = has_pods && ["/spec/selector", "/spec/template/"].iter().any(|it| self.map.starts_with(it));
        !selects_pods && ["/match", "/selector", "Selector"].iter().any(|part| self.map.contains(part))
    }

    /// False for a selector, and for what may be a Pod's label, because any other child may select by that.
    pub(super) fn is_removable(&self, body: &Value) -> bool {
        // A child may be the parent in another rollout, and be meant to be held too.
        if self.is_on_child() && self.name == ROLLOUT_ANNOTATION {
            return false;
        }
        match self.map.strip_suffix("/metadata/labels") {
            Some("") => type_of(body).kind() != "Pod",
            Some(template) => template.ends_with("/jobTemplate") || template.contains("/volumeClaimTemplate"),
            None => self.map.ends_with("/annotations") || self.map.ends_with("Annotations"),
        }
    }

    /// Leaves it in `body` only as `live` has it. A template keeps the stored value, since any change may restart Pods.
    pub(super) fn match_stored(&self, body: &mut Value, live: &Value) -> Option<()> {
        let stored = self.stored(body, live);
        let map = body.pointer_mut(&self.map)?.as_object_mut()?;
        let stated = map.remove(&self.name)?;
        if let Some(stored) = stored.filter(|stored| !self.is_on_child() || **stored == stated) {
            map.insert(self.name.clone(), stored.clone());
        } else if map.is_empty() {
            let (holder, name) = self.map.rsplit_once('/')?;
            remove(body.pointer_mut(holder)?, name);
        }
        Some(())
    }

    /// Its value in `live`. The items of a list are paired by name if they have one, because they may have moved.
    pub(super) fn stored<'a>(&self, mut body: &Value, mut live: &'a Value) -> Option<&'a Value> {
        for step in self.map.split('/').skip(1).map(|step| format!("/{step}")) {
            body = body.pointer(&step).unwrap_or(&Value::Null);
            live = match (live.as_array(), body.get("name")) {
                (Some(list), Some(name)) => list.iter().find(|item| item["name"] == *name)?,
                _ => live.pointer(&step)?,
            };
        }
        live.get(&self.name)
    }
}
