//! The objects on the server, and their random changes.

use crate::object;
use informer_core::object::Meta;
use informer_core::rng::Rng;
use informer_core::{DynamicObject, Obj, Object};
use std::collections::BTreeMap;

/// Few names, so that they are often reused.
const NAMES: [&str; 3] = ["a", "b", "c"];

/// The label of an object that passes the consumers' filter.
const MATCHING: &str = "matching";
/// The label of an object that the informer's transform rejects.
const UNDECODABLE: &str = "undecodable";
const LABELS: [&str; 6] = [MATCHING, MATCHING, MATCHING, MATCHING, "other", UNDECODABLE];

pub(super) fn matches_filter(pod: &Obj<DynamicObject>) -> bool {
    pod.metadata().label("l") == Some(MATCHING)
}

pub(super) fn is_undecodable(pod: &DynamicObject) -> bool {
    pod.metadata().label("l") == Some(UNDECODABLE)
}

#[derive(Clone, Copy)]
pub(super) struct Pod {
    name: &'static str,
    /// The version at which it was created.
    created: u32,
    pub(super) version: u32,
    label: &'static str,
}

impl Pod {
    pub(super) fn uid(&self) -> String {
        format!("{}{}", self.name, self.created)
    }

    pub(super) fn decodes(&self) -> bool {
        self.label != UNDECODABLE
    }

    pub(super) fn json(&self) -> String {
        object(self.name, &self.version.to_string(), self.label).replace(&format!("u-{}", self.name), &self.uid())
    }
}

impl std::fmt::Display for Pod {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{}, {}", self.uid(), self.version, self.label)
    }
}

pub(super) struct Server {
    pods: BTreeMap<&'static str, Pod>,
    version: u32,
}

impl Server {
    pub(super) fn new() -> Self {
        Server { pods: BTreeMap::new(), version: 1 }
    }

    pub(super) fn pods(&self) -> impl Iterator<Item = &Pod> {
        self.pods.values()
    }

    pub(super) fn version(&self) -> String {
        self.version.to_string()
    }

    pub(super) fn list(&self) -> Vec<String> {
        self.pods().map(Pod::json).collect()
    }

    /// Creates, edits or deletes one object. Returns the type and the object of the watch event.
    pub(super) fn change(&mut self, rng: &mut Rng) -> (&'static str, Pod) {
        self.version += 1;
        let version = self.version;
        let name = NAMES[rng.below(NAMES.len() as u64) as usize];
        let label = LABELS[rng.below(LABELS.len() as u64) as usize];
        let (kind, pod) = match self.pods.remove(name) {
            None => ("ADDED", Pod { name, created: version, version, label }),
            Some(old) if rng.below(3) == 0 => ("MODIFIED", Pod { version, label, ..old }),
            Some(old) => return ("DELETED", Pod { version, ..old }),
        };
        self.pods.insert(name, pod);
        (kind, pod)
    }
}
