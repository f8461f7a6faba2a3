//! [`Values`]: container images and replica counts, the only values that a plan shows.

use super::ObjectName;
use crate::json::items;
use crate::view::{ContainerView, WorkloadView, type_of};
use alloc::collections::BTreeMap;
use alloc::string::String;
use serde_json::Value;

/// A container's name is unique across these lists.
const CONTAINER_LISTS: [&str; 3] = ["initContainers", "containers", "ephemeralContainers"];

/// The images and the replica count that a write changes.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Values {
    /// By the name of the container.
    pub(super) images: BTreeMap<String, Transition<String>>,
    pub(super) replicas: Option<Transition<i64>>,
}

/// A value before and after a write. It is `None` where the object, the container or the field does not exist.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Transition<T> {
    pub(super) old: Option<T>,
    pub(super) new: Option<T>,
}

impl Values {
    /// `before` is null for a creation, and `after` for a deletion.
    pub(super) fn of(object: &ObjectName, before: &Value, after: &Value) -> Self {
        let old = images(object, before);
        let new = images(object, after);
        let transition = |name: &&str| {
            let image = |images: &BTreeMap<&str, &str>| images.get(name).copied().map(String::from);
            Some((String::from(*name), Transition::between(image(&old), image(&new))?))
        };
        Values {
            images: old.keys().chain(new.keys()).filter_map(transition).collect(),
            replicas: Transition::between(replicas(before), replicas(after)),
        }
    }

    /// Adds the values of a later write to the same object.
    pub(super) fn extend(&mut self, later: Values) {
        self.images.extend(later.images);
        self.replicas = later.replicas.or(self.replicas.take());
    }
}

impl<T: PartialEq> Transition<T> {
    fn between(old: Option<T>, new: Option<T>) -> Option<Self> {
        (old != new).then_some(Transition { old, new })
    }
}

/// Empty for a custom resource, in which a field named `image` can hold anything.
fn images<'a>(name: &ObjectName, object: &'a Value) -> BTreeMap<&'a str, &'a str> {
    let spec = &object["spec"];
    let pod = match (name.group.as_str(), name.kind.as_str()) {
        ("", "Pod") => spec,
        ("apps", "Deployment" | "StatefulSet" | "DaemonSet" | "ReplicaSet")
        | ("", "ReplicationController")
        | ("batch", "Job") => &spec["template"]["spec"],
        ("batch", "CronJob") => &spec["jobTemplate"]["spec"]["template"]["spec"],
        _ => &Value::Null,
    };
    let containers = CONTAINER_LISTS.into_iter().flat_map(|list| items(&pod[list])).map(ContainerView);
    containers.filter_map(|container| Some((container.name().unwrap_or_default(), container.image()?))).collect()
}

fn replicas(object: &Value) -> Option<i64> {
    // A Scale leaves out a count of zero.
    WorkloadView(object).stated_replicas().or((type_of(object).kind() == "Scale").then_some(0))
}
