//! The fields that the server derives from others, and never corrects once they are stored.
//!
//! An update would leave such a field as it was derived from an earlier spec. So an apply states it, unless the child
//! states or releases it. It is not part of the content hash, so a child whose stored value is right is not written.
//!
//! | Field | Derived from | An apply states | Another stored value |
//! |---|---|---|---|
//! | `policyTypes` of a NetworkPolicy | `egress`, unless that is released | The server's default | Is drift |
//! | `serviceAccountName` | Its older name, `serviceAccount` | The same account | Is drift, in an exact part |
//! | A pull policy in an exact part | The tag of its image | `""` if the image changes, so the server derives it again | Stays, because a correction would restart Pods |

use super::desired::Desired;
use super::exact::is_network_policy;
use super::parent::Parent;
use crate::fieldset::FieldSet;
use crate::json::{is_empty, items, managed_fields, text, union};
use crate::view::{metadata, type_of};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::{Value, json};

const POLICY_TYPES: [&str; 2] = ["spec", "policyTypes"];

/// A list of a Pod's spec whose items have an image.
struct Images {
    list: &'static str,
    /// The paths in an item.
    image: &'static [&'static str],
    pull_policy: &'static [&'static str],
}

const IMAGES: [Images; 3] = [
    Images { list: "containers", image: &["image"], pull_policy: &["imagePullPolicy"] },
    Images { list: "initContainers", image: &["image"], pull_policy: &["imagePullPolicy"] },
    Images { list: "volumes", image: &["image", "reference"], pull_policy: &["image", "pullPolicy"] },
];

/// A field with the value that a new object would get.
struct Implied {
    path: Vec<&'static str>,
    value: Value,
}

impl Desired {
    /// Adds the derived fields to the `body` of an apply to `live`, which is null for a new object.
    pub(super) fn state_implied(&self, body: &mut Value, live: &Value) {
        if let Some(Implied { path, value }) = self.implied() {
            set(body, &path, value);
        }
        if let Some(pod) = pod_template_spec(self.body()) {
            for images in &IMAGES {
                self.reset_pull_policies(body, live, pod, images);
            }
        }
    }

    /// True if an exact part of `live` has a derived field that does not follow from this child.
    ///
    /// If we own the field, we have stated the right value, and admission has changed it as it would in a new object.
    pub(super) fn has_outdated_implied(&self, parent: &Parent, live: &Value) -> bool {
        let Some(Implied { path, value }) = self.implied().filter(|it| self.is_exact_at(&it.path)) else {
            return false;
        };
        let stored = get(live, &path);
        let is_ours = || metadata(live).apply_of(&parent.manager).is_some_and(|ours| owns(ours.fields(), &path));
        // A cache may omit the field.
        !stored.is_null() && *stored != value && !is_ours()
    }

    /// Describes how a write has changed the effect of a NetworkPolicy, if the types that the server had derived for
    /// `before` did not fit its rules. No edit of the spec explains that change.
    pub(super) fn corrected_policy_types(&self, before: &Value, after: &Value) -> Option<String> {
        let old = get(before, &POLICY_TYPES);
        let new = get(after, &POLICY_TYPES);
        let was_outdated = is_network_policy(self.body()) && old.is_array() && *old != default_policy_types(before);
        if !was_outdated || restricts_egress(old) == restricts_egress(new) {
            return None;
        }
        if !is_empty(get(self.body(), &POLICY_TYPES)) || owns(&union(managed_fields(before)), &POLICY_TYPES) {
            return None;
        }
        let effect = if restricts_egress(new) { "now restricts" } else { "no longer restricts" };
        Some(format!(
            "NetworkPolicy {} {effect} egress: it states no policyTypes, and the stored {old} did not fit its rules",
            self.key
        ))
    }

    fn implied(&self) -> Option<Implied> {
        let body = self.body();
        let (implied, source) = if is_network_policy(body) {
            // Released rules are an administrator's, and types that follow only our rules would switch them off.
            (Implied { path: POLICY_TYPES.into(), value: default_policy_types(body) }, ["spec", "egress"].into())
        } else {
            let pod = pod_template_spec(body)?;
            let alias = [pod, &["serviceAccount"]].concat();
            (Implied { path: [pod, &["serviceAccountName"]].concat(), value: get(body, &alias).clone() }, alias)
        };
        let is_unstated = is_empty(get(body, &implied.path));
        let is_released = self.releases_any_of(&implied.path) || self.releases_any_of(&source);
        (is_unstated && !is_released && !is_empty(&implied.value)).then_some(implied)
    }

    fn reset_pull_policies(&self, body: &mut Value, live: &Value, pod: &[&'static str], images: &Images) {
        let list = [pod, &[images.list]].concat();
        let stated_items = list.iter().try_fold(body, |value, name| value.get_mut(name)).and_then(Value::as_array_mut);
        for item in stated_items.into_iter().flatten() {
            let Some(stored) = items(get(live, &list)).iter().find(|it| it["name"] == item["name"]) else { continue };
            let image = get(item, images.image);
            let has_new_image = image.is_string() && image != get(stored, images.image);
            let is_derived = get(item, images.pull_policy).is_null() && get(stored, images.pull_policy).is_string();
            let path = [&list[..], &[text(&item["name"])], images.pull_policy].concat();
            if has_new_image && is_derived && self.is_exact_at(&path) && !self.releases_any_of(&path) {
                set(item, images.pull_policy, "".into());
            }
        }
    }

    /// True for `policyTypes` that restrict the released egress of a NetworkPolicy. That is the only way to deny it all.
    pub(super) fn restricts_released_egress(&self, path: &[&str], value: &Value) -> bool {
        let is_types = path == POLICY_TYPES && is_network_policy(self.body());
        is_types && restricts_egress(value) && self.releases_any_of(&["spec", "egress"])
    }

    pub(super) fn is_exact_at(&self, path: &[&str]) -> bool {
        self.exact.iter().any(|part| part.contains(path))
    }

    /// True if the field at `path` is released, or a part of it.
    pub(super) fn releases_any_of(&self, path: &[&str]) -> bool {
        self.released.iter().any(|field| field.contains(path) || field.is_within(path))
    }
}

fn default_policy_types(policy: &Value) -> Value {
    if items(&policy["spec"]["egress"]).is_empty() { json!(["Ingress"]) } else { json!(["Ingress", "Egress"]) }
}

fn restricts_egress(types: &Value) -> bool {
    items(types).iter().any(|type_| type_ == "Egress")
}

/// The path of a Pod template's spec, if the kind has one that can be updated.
pub(super) fn pod_template_spec(body: &Value) -> Option<&'static [&'static str]> {
    match (type_of(body).group(), type_of(body).kind()) {
        ("apps", "Deployment" | "StatefulSet" | "DaemonSet" | "ReplicaSet") | ("", "ReplicationController") => {
            Some(&["spec", "template", "spec"])
        }
        ("batch", "CronJob") => Some(&["spec", "jobTemplate", "spec", "template", "spec"]),
        _ => None,
    }
}

fn get<'a>(object: &'a Value, path: &[&str]) -> &'a Value {
    path.iter().fold(object, |value, name| &value[name])
}

/// Does nothing if `object` has something other than a map on the way, which the server is going to refuse.
fn set(object: &mut Value, path: &[&str], value: Value) {
    match path.split_first() {
        None => *object = value,
        Some((name, rest)) if object.is_object() || object.is_null() => set(&mut object[name], rest, value),
        Some(_) => {}
    }
}

fn owns(set: &Value, path: &[&str]) -> bool {
    path.iter().fold(FieldSet(set), |set, name| set.field(name)).owns_any()
}
