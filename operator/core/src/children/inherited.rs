//! [`Inherited`]: the places where a child has the [tracking keys](super::tracking) or the notes of its parent.
//!
//! A place is the JSON pointer of a map, such as `/spec/template/metadata/labels`. Custom resources have templates and
//! selectors too, so the pointer's text is all that shows what the map is for.

use super::marker::content_hash;
use super::note::NOTE_PREFIX;
use super::tracking::{TrackingKeys, is_harmless, is_tracking_key};
use crate::json::{items, members, pointer_segment, remove, text};
use crate::rollout::ROLLOUT_ANNOTATION;
use crate::view::{WorkloadView, type_of};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::selector::LabelSelector;
use serde_json::Value;

/// A child as it is stated, with all the keys that it inherits.
#[derive(Clone)]
pub(super) struct Inherited {
    pub(super) keys: Vec<InheritedKey>,
    /// With the released fields, and without the marker.
    pub(super) object: Value,
    /// The hash in the marker of a stored child that was applied with all these keys.
    pub(super) content_hash: u64,
}

/// One label or annotation of the parent in a child.
#[derive(Clone)]
pub(super) struct InheritedKey {
    /// The JSON pointer of the map that has it.
    pub(super) map: String,
    pub(super) name: String,
}

/// Which inherited keys follow the stored child. The others are as stated.
#[derive(Clone, Copy)]
pub(super) enum Following {
    All,
    Harmful,
    /// All but the harmless keys in the child's own metadata.
    HarmfulOrNested,
}

impl Inherited {
    /// The child, with the `following` keys as `live` has them. A key that the child cannot do without stays as stated.
    /// `selector` is that of the child's informer.
    pub(super) fn matched_to(&self, live: &Value, following: Following, selector: Option<&LabelSelector>) -> Value {
        let mut object = self.object.clone();
        // The marker shows that all keys were applied, even if a cache or a webhook has dropped some.
        if content_hash(live) == Some(self.content_hash) {
            return object;
        }
        let follows_live = |key: &InheritedKey| match following {
            Following::All => true,
            Following::Harmful => !key.is_harmless(),
            Following::HarmfulOrNested => !key.is_harmless() || !key.is_on_child(),
        };
        for key in self.keys.iter().filter(|key| follows_live(key) && key.may_be_left_out(&self.object, selector)) {
            key.match_stored(&mut object, live);
        }
        object
    }

    /// The first key that can still do harm, and a description of that. A key in a selector is preferred.
    pub(super) fn harm(&self, live: &Value, selector: Option<&LabelSelector>) -> Option<(&InheritedKey, &'static str)> {
        let harmful = self.keys.iter().filter(|key| !key.is_harmless());
        let mut harms = harmful.filter_map(|key| Some((key, key.harm(&self.object, live, selector)?)));
        let in_selector = harms.clone().find(|(key, _)| key.may_select_children(&self.object));
        in_selector.or_else(|| harms.next())
    }
}

impl InheritedKey {
    /// Finds the `parents` tracking keys, and any notes, at any depth of `value`. Each `map` is relative to `value`.
    pub(super) fn find(value: &Value, parents: &TrackingKeys) -> Vec<Self> {
        let here = |name: &str| InheritedKey { map: String::new(), name: name.into() };
        let below = |segment: &str, key: Self| InheritedKey { map: format!("/{segment}{}", key.map), ..key };
        let mut keys = Vec::new();
        // A selector's `matchExpressions` name a key as in `{"key": "kapp.k14s.io/app", "operator": "Exists"}`.
        if !parents.is_empty() && value["operator"].is_string() && is_tracking_key(text(&value["key"]), "") {
            keys.push(here(text(&value["key"])));
        }
        for (name, member) in members(value) {
            if name.starts_with(NOTE_PREFIX) || parents.contains(name, text(member)) {
                keys.push(here(name));
            }
            keys.extend(Self::find(member, parents).into_iter().map(|key| below(&pointer_segment(name), key)));
        }
        for (index, item) in items(value).iter().enumerate() {
            keys.extend(Self::find(item, parents).into_iter().map(|key| below(&format!("{index}"), key)));
        }
        keys
    }

    /// True if the key is in the child's own metadata, and not in a template or a selector.
    pub(super) fn is_on_child(&self) -> bool {
        self.map.starts_with("/metadata/")
    }

    pub(super) fn is_harmless(&self) -> bool {
        is_harmless(&self.name)
    }

    /// True if `child` can do without the key. That holds for annotations, and for labels that nothing selects by.
    fn may_be_left_out(&self, child: &Value, selector: Option<&LabelSelector>) -> bool {
        let is_selected = selector.is_some_and(|selector| selector.requirements().any(|one| one.key() == self.name));
        // A child may be the parent in another rollout, and be meant to be held too.
        if self.is_on_child() && (is_selected || self.name == ROLLOUT_ANNOTATION) {
            return false;
        }
        if self.map == "/metadata/labels" {
            // Any other child may select by the labels of a Pod.
            type_of(child).kind() != "Pod"
        } else if let Some(template) = self.map.strip_suffix("/metadata/labels") {
            // Any other template may be that of a Pod.
            template.ends_with("/jobTemplate") || template.contains("/volumeClaimTemplate")
        } else {
            // `/spec/podAnnotations` can lose a key, but `/spec/selector/matchLabels` and `/data` cannot.
            self.map.ends_with("/annotations") || self.map.ends_with("Annotations")
        }
    }

    /// Leaves the key in `child` only if `live` has it.
    fn match_stored(&self, child: &mut Value, live: &Value) {
        let stored = self.stored(child, live);
        let Some(map) = child.pointer_mut(&self.map).and_then(Value::as_object_mut) else { return };
        let Some(stated) = map.remove(&self.name) else { return };
        // A template keeps the stored value, since any change may restart Pods. The child itself loses a changed key.
        let kept = if self.is_on_child() { stored.filter(|stored| **stored == stated) } else { stored };
        if let Some(kept) = kept {
            map.insert(self.name.clone(), kept.clone());
        } else if map.is_empty() {
            remove_at(child, &self.map);
        }
    }

    /// Its value in `live`. The items of a list are paired by name if they have one, because they may have moved.
    fn stored<'a>(&self, mut child: &Value, mut live: &'a Value) -> Option<&'a Value> {
        for segment in self.map.split('/').skip(1).map(|segment| format!("/{segment}")) {
            child = child.pointer(&segment).unwrap_or(&Value::Null);
            live = match (live.as_array(), child.get("name")) {
                (Some(list), Some(name)) => list.iter().find(|item| item["name"] == *name)?,
                _ => live.pointer(&segment)?,
            };
        }
        live.get(&self.name)
    }

    fn harm(&self, child: &Value, live: &Value, selector: Option<&LabelSelector>) -> Option<&'static str> {
        let stated = child.pointer(&self.map).and_then(|map| map.get(&self.name));
        let is_stored = stated.is_some() && stated == self.stored(child, live);
        if self.map.starts_with("/spec/template/metadata/") {
            Some("a change of what is copied there restarts its Pods")
        } else if self.is_on_child() && is_stored && self.may_be_left_out(child, selector) {
            Some("the parent's deployer may delete it while it has that")
        } else if self.may_select_children(child) {
            Some("that label is left out of new children, so this selector matches only Pods")
        } else {
            None
        }
    }

    /// True for a selector that may be meant for other objects than Pods. `/spec/selector/matchLabels` is one in a
    /// ServiceMonitor, but not in a Deployment.
    fn may_select_children(&self, child: &Value) -> bool {
        let is_selector = ["/match", "/selector", "Selector"].iter().any(|part| self.map.contains(part));
        let has_pods = type_of(child).kind() == "Service" || !WorkloadView(child).template().is_null();
        let selects_pods = has_pods && ["/spec/selector", "/spec/template/"].iter().any(|it| self.map.starts_with(it));
        is_selector && !selects_pods
    }
}

fn remove_at(object: &mut Value, pointer: &str) -> Option<Value> {
    let (holder, name) = pointer.rsplit_once('/')?;
    remove(object.pointer_mut(holder)?, name)
}
