//! The model's objects: releases, parents, and children whose Pods start and crash.

use crate::object::{Key, Resource};
use crate::operator::rollout::{StoredChild, child_id};
use alloc::format;
use alloc::rc::Rc;
use serde_json::{Value, json};

/// How long a Pod of a release that crashes late is ready.
const READY_SECONDS: u64 = 3;
/// It divides the time that Pods need to start, so that the loops of several parents coincide.
const LOOP_SECONDS: u64 = 90;

/// The indexes of the children, in the order in which they are applied.
pub(super) const CONFIG: usize = 0;
pub(super) const WORKLOAD: usize = 1;
pub(super) const SERVICE: usize = 2;

pub(super) static KINDS: [Resource; 3] = [
    Resource::namespaced("", "v1", "configmaps", "ConfigMap"),
    Resource::namespaced("apps", "v1", "statefulsets", "StatefulSet"),
    Resource::namespaced("", "v1", "services", "Service"),
];

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Flaw {
    NeverReady,
    CrashesLate,
    CrashLoop,
    ForgetsWorkload,
}

impl Flaw {
    /// The Pods are ready at first.
    pub(super) fn is_late(self) -> bool {
        matches!(self, Flaw::CrashesLate | Flaw::CrashLoop)
    }
}

/// A release of the operator. Equal numbers give equal children.
#[derive(Clone, Copy, Debug)]
pub(super) struct Release {
    pub(super) revision: &'static str,
    pub(super) template: u64,
    pub(super) config: u64,
    pub(super) flaw: Option<Flaw>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Spec {
    pub(super) edits: u64,
    pub(super) is_paused: bool,
    pub(super) is_scaled_to_zero: bool,
    /// Its Pods fail with any release.
    pub(super) is_wrong: bool,
}

/// A parent with its children, at one time.
#[derive(Clone)]
pub(super) struct Parent {
    pub(super) json: Rc<Value>,
    pub(super) spec: Spec,
    pub(super) children: [Option<Child>; 3],
}

impl Parent {
    pub(super) fn new(uid: u64, spec: Spec) -> Self {
        let metadata = json!({"uid": format!("{uid}"), "resourceVersion": format!("{uid}"), "generation": 1});
        Parent { json: Rc::new(json!({"metadata": metadata})), spec, children: [None, None, None] }
    }

    pub(super) fn metadata(&self, name: &str) -> &Value {
        &self.json["metadata"][name]
    }

    pub(super) fn is_ready(&self) -> bool {
        let conditions = crate::operator::json::items(&self.json["status"]["conditions"]);
        conditions.iter().any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
    }

    pub(super) fn has_ready_children(&self) -> bool {
        self.children.iter().all(|child| child.as_ref().is_some_and(|child| child.stored.is_ready))
    }
}

#[derive(Clone)]
pub(super) struct Child {
    pub(super) hash: u64,
    pub(super) stored: StoredChild,
    /// `None` unless it is a workload with replicas.
    pub(super) pods: Option<Pods>,
}

impl Child {
    /// What `release` wants for `spec`. Its Pods would be ready at `ready_at`.
    pub(super) fn new(kind: usize, key: &Key, release: Release, spec: Spec, ready_at: u64) -> Self {
        let hash = Child::hash(kind, release, spec);
        let object = json!({
            "metadata": {"annotations": {"informer-child": format!("1 uid {hash:016x} prune operator")}},
            "spec": {"replicas": u8::from(!spec.is_scaled_to_zero)},
        });
        let mut stored = StoredChild::new(child_id(key, &KINDS[kind], key), &KINDS[kind], &object);
        let flaw = if spec.is_wrong { Some(Flaw::NeverReady) } else { release.flaw };
        let pods = (kind == WORKLOAD && !spec.is_scaled_to_zero).then_some(Pods { flaw, ready_at });
        stored.is_ready = pods.is_none();
        Child { hash, stored, pods }
    }

    pub(super) fn hash(kind: usize, release: Release, spec: Spec) -> u64 {
        match kind {
            CONFIG => release.config,
            WORKLOAD => release.template << 32 | spec.edits,
            _ => 1,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Pods {
    pub(super) flaw: Option<Flaw>,
    pub(super) ready_at: u64,
}

impl Pods {
    /// Whether they are ready at `now`, and when that changes.
    pub(super) fn readiness(self, now: u64) -> (bool, Option<u64>) {
        let Some(age) = now.checked_sub(self.ready_at) else { return (false, Some(self.ready_at)) };
        let in_loop = age % LOOP_SECONDS;
        match self.flaw {
            None | Some(Flaw::ForgetsWorkload) => (true, None),
            Some(Flaw::CrashesLate) if age < READY_SECONDS => (true, Some(self.ready_at + READY_SECONDS)),
            Some(Flaw::NeverReady | Flaw::CrashesLate) => (false, None),
            Some(Flaw::CrashLoop) if in_loop < READY_SECONDS => (true, Some(now - in_loop + READY_SECONDS)),
            Some(Flaw::CrashLoop) => (false, Some(now - in_loop + LOOP_SECONDS)),
        }
    }
}
