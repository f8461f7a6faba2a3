//! [`Inherited`]: the places where a child has the [tracking keys](super::tracking) or the notes of its parent.
//!
//! A place is the JSON pointer of a map. Custom resources have templates and selectors too, so the pointer's text is
//! all that shows what the map is for:
//!
//! | Example | [`Place`] | A key may be left out |
//! |---|---|---|
//! | `/metadata/labels` | `Labels`, or `PodLabels` in a Pod | yes, except in a Pod |
//! | `/spec/jobTemplate/metadata/labels`, `/spec/volumeClaimTemplates/0/metadata/labels` | `Labels` | yes |
//! | `/spec/template/metadata/labels` | `PodLabels` | no, because any other child may select by it |
//! | `/spec/template/metadata/annotations`, `/spec/podAnnotations` | `Annotations` | yes |
//! | `/spec/selector/matchLabels`, `/data` | `Other` | no |

use super::note::NOTE_PREFIX;
use super::tracking::{TrackingKeys, is_harmless, is_tracking_key};
use crate::operator::json::{items, members, pointer_segment, remove, text};
use crate::operator::rollout::ROLLOUT_ANNOTATION;
use crate::operator::view::{WorkloadView, type_of};
use crate::selector::LabelSelector;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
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

/// What a map is for. The module's table has examples.
enum Place {
    Labels,
    PodLabels,
    Annotations,
    Other,
}

impl Inherited {
    /// A key that can still do harm, and a description of that. One in a selector is preferred, and then the first.
    pub(super) fn harm(&self, live: &Value, selector: Option<&LabelSelector>) -> Option<(&InheritedKey, &'static str)> {
        let harmful = self.keys.iter().filter(|key| !key.is_harmless());
        let harms = harmful.filter_map(|key| Some((key, key.harm(&self.object, live, selector)?)));
        // `false` sorts first, so a key in a selector wins.
        harms.min_by_key(|(key, _)| !key.may_select_children(&self.object))
    }
}

impl InheritedKey {
    /// Finds the `parents` tracking keys, and any notes, at any depth of `value`.
    pub(super) fn find(value: &Value, parents: &TrackingKeys) -> Vec<Self> {
        let here = |name: &str| InheritedKey { map: String::new(), name: name.into() };
        let below = |segment: &str, key: Self| InheritedKey { map: format!("/{segment}{}", key.map), ..key };
        let mut keys = Vec::new();
        // A requirement in a selector's `matchExpressions`.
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

    /// True if `child` can do without the key. `selector` is that of its informer.
    pub(super) fn may_be_left_out(&self, child: &Value, selector: Option<&LabelSelector>) -> bool {
        let is_selected = selector.is_some_and(|selector| selector.requirements().any(|one| one.key() == self.name));
        // A child may be the parent in another rollout, and be meant to be held too.
        if self.is_on_child() && (is_selected || self.name == ROLLOUT_ANNOTATION) {
            return false;
        }
        match self.place(child) {
            Place::Labels | Place::Annotations => true,
            Place::PodLabels | Place::Other => false,
        }
    }

    fn place(&self, child: &Value) -> Place {
        match self.map.strip_suffix("/metadata/labels") {
            Some("") if type_of(child).kind() != "Pod" => Place::Labels,
            Some(holder) if holder.ends_with("/jobTemplate") || holder.contains("/volumeClaimTemplate") => {
                Place::Labels
            }
            Some(_) => Place::PodLabels,
            None if self.map.ends_with("/annotations") || self.map.ends_with("Annotations") => Place::Annotations,
            None => Place::Other,
        }
    }

    /// Leaves the key in `child` only if `live` has it, and removes a map that is then empty. A template gets the
    /// stored value, since any change may restart Pods. The child's own metadata loses a key whose value differs.
    pub(super) fn match_stored(&self, child: &mut Value, live: &Value) {
        let stored = self.stored(child, live);
        let Some(map) = child.pointer_mut(&self.map).and_then(Value::as_object_mut) else { return };
        let Some(stated) = map.remove(&self.name) else { return };
        if let Some(stored) = stored.filter(|stored| !self.is_on_child() || **stored == stated) {
            map.insert(self.name.clone(), stored.clone());
        } else if map.is_empty() {
            let Some((holder, name)) = self.map.rsplit_once('/') else { return };
            if let Some(holder) = child.pointer_mut(holder) {
                remove(holder, name);
            }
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
